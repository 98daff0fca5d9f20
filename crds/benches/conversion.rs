//! Measures the CPU time of converting lists as whole reviews, from request to response (`make bench`).
//!
//! A controller-runtime webhook for the same kinds converts 8,700 to 11,800 objects of 1.4 KB a CPU-second.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "common/clock.rs"]
mod clock;
mod common;

use std::hint::black_box;

use common::object;
use criterion::{SamplingMode, Throughput};
use holdfast_crds::resources::convert::{Version, convert_value, review};

fn main() {
    let mut criterion = clock::criterion();
    for (size, large) in [("1.4 KB", false), ("20 KB", true)] {
        let new = object("site-a", large);
        for (to, source) in [
            (Version::V1beta1, new.clone()),
            (Version::V1beta2, convert_value(&new, Version::V1beta1).unwrap()),
        ] {
            let text = source.to_string();
            let mut group = criterion.benchmark_group(format!("{size} to {to}"));
            group.sampling_mode(SamplingMode::Flat);
            for count in [1, 50, 500] {
                let review = format!(
                    r#"{{"kind":"ConversionReview","apiVersion":"apiextensions.k8s.io/v1","request":{{"uid":"u","desiredAPIVersion":"{}","objects":[{}]}}}}"#,
                    to.api_version(),
                    vec![text.as_str(); count].join(",")
                );
                let mut out = Vec::with_capacity(2 * review.len());
                let bytes = review.len() as u64;
                group.throughput(Throughput::ElementsAndBytes { elements: count as u64, bytes });
                group.bench_function(format!("list of {count}"), |bencher| {
                    bencher.iter(|| {
                        out.clear();
                        let answer = review::answer(black_box(review.as_bytes()), &mut out).unwrap();
                        assert!(answer.failure.is_none());
                    });
                });
            }
            group.finish();
        }
    }
    criterion.final_summary();
}
