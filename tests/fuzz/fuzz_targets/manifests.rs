//! Manifest files: no panic in reading, linting, converting and writing.
#![no_main]

use holdfast_crds::resources::convert::Version;
use holdfast_crds::resources::convert::stream::convert_stream;
use holdfast_crds::lint::{Offline, lint};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    // The YAML library panics at a comma after a tag. The reader catches that, but the fuzzer aborts first.
    if text.split_ascii_whitespace().any(|word| word.split_once('!').is_some_and(|(_, rest)| rest.contains(','))) {
        return;
    }
    let report = lint("file", text, &Offline);
    let _ = (report.to_text(), report.to_json());
    let _ = convert_stream(text, Version::V1beta1);
    let _ = convert_stream(text, Version::V1beta2);
});
