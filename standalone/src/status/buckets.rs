//! `status --buckets`: the size, objects and quotas of each bucket (B22).

use std::collections::BTreeSet;

use holdfast_crds::reports::conditions::QuotaReason;
use holdfast_crds::text::units::count;
use holdfast_reconciler::garage::{Error, Http};
use holdfast_reconciler::observe::Core;
use holdfast_terminal::buckets::{Bucket, Buckets};

use super::{Check, check};
use crate::access::Access;
use crate::causes;
use crate::observation::Observation;
use crate::scopes::is_denied;

/// Reads at most `limit` buckets from one node, one call at a time. A failure ends the reading, and is part of the result.
pub(super) async fn read(
    http: &Http,
    access: &Access,
    seen: &Observation,
    core: &Core,
    limit: usize,
) -> Buckets {
    let failed = |why: String| Buckets::new(Vec::new(), 0, Some(format!("the buckets were not read: {why}")));
    let explain = |call: &str, error: Error| {
        if is_denied(error) {
            causes::lacks_scopes(access, &[call])
        } else {
            format!("{call} failed: {error}")
        }
    };
    let Some(met) = core.answering.and_then(|id| seen.met.get(&id)).or(seen.met.values().next()) else {
        return failed("no node answers".to_owned());
    };
    let client = seen.http(http).client(&met.endpoint);
    let all = match client.bucket_aliases().await {
        Ok(listed) => named(listed),
        Err(error) => return failed(explain("ListBuckets", error)),
    };
    let (mut items, mut unread) = (Vec::new(), all.len());
    let mut why = format!("the limit is {limit}; raise it with --buckets={}", all.len());
    for (name, id) in all.into_iter().take(limit) {
        match client.bucket_usage(&id).await {
            Ok(Some(usage)) => items.push(Bucket::new(name, Some(usage), None)),
            // It was deleted after it was listed.
            Ok(None) => {}
            Err(error) => {
                why = explain("GetBucketInfo", error);
                break;
            }
        }
        unread -= 1;
    }
    let error = (unread > 0).then(|| format!("{} could not be read: {why}", count(unread, "bucket")));
    let mut buckets = Buckets::new(items, limit, error);
    buckets.omitted = unread;
    buckets
}

/// A unique name and the ID of each bucket, sorted. A bucket without a global alias of its own is named by the start of its ID.
fn named(mut listed: Vec<(String, Vec<String>)>) -> Vec<(String, String)> {
    listed.sort();
    let mut taken = BTreeSet::new();
    let name = |(id, aliases): (String, Vec<String>)| {
        let alias = aliases.into_iter().min().filter(|alias| taken.insert(alias.clone()));
        (alias.unwrap_or_else(|| format!("{id:.16}")), id)
    };
    let mut all: Vec<_> = listed.into_iter().map(name).collect();
    all.sort();
    all
}

/// Fails for each bucket that has reached a quota, and if a bucket was not read.
pub(super) fn checks(buckets: &Buckets) -> Vec<Check> {
    let reached = |bucket: &Bucket| {
        let usage = bucket.usage.filter(|usage| usage.state() == Some(QuotaReason::QuotaReached))?;
        Some(format!(
            "bucket {} {}, and Garage refuses each write that would exceed a quota: raise it with `garage bucket set-quotas`, or \
             delete objects",
            bucket.name.escape_debug(),
            usage.summary()
        ))
    };
    let wrong = buckets.items.iter().filter_map(reached).chain(buckets.error.clone());
    check("quotas", "no bucket has reached a quota", wrong.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_buckets_get_the_same_name() {
        let listed = [("c", &["logs"][..]), ("a", &["www", "logs"]), ("b", &[])]
            .map(|(id, aliases)| (id.repeat(64), aliases.iter().map(|&alias| alias.to_owned()).collect()));
        let names: Vec<_> = named(listed.to_vec()).into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["b".repeat(16), "c".repeat(16), "logs".to_owned()]);
    }
}
