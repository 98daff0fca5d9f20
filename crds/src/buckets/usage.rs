//! How full a bucket is (B22). The operator, the plugin and the standalone `status` all decide here.

use std::cmp::Reverse;

use serde::Serialize;

use super::GarageBucket;
use crate::reports::conditions::{Condition, QuotaReason};
use crate::text::units::{binary_size, count};

/// From this percentage on, a quota is nearly reached.
const NEARLY: u64 = 90;
/// From this percentage on, a size quota counts as reached, however small the objects have been.
const REACHED: u64 = 99;

/// The content and the quotas of a bucket, as Garage reported them.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Usage {
    /// The total size of the objects. Unfinished uploads do not count.
    pub size_bytes: u64,
    /// The number of objects.
    pub objects: u64,
    /// The size quota.
    pub quota_size_bytes: Option<u64>,
    /// The object quota.
    pub quota_objects: Option<u64>,
}

/// Rounded down. A quota of 0 is used up.
fn percent(used: u64, quota: u64) -> u64 {
    let percent = (u128::from(used) * 100).checked_div(quota.into()).unwrap_or(100);
    percent.try_into().unwrap_or(u64::MAX)
}

fn size(bytes: u64) -> String {
    binary_size(bytes.try_into().unwrap_or(i64::MAX))
}

impl Usage {
    /// From the size and the number of objects, each with its quota. Garage's counters can drift below 0, which counts as 0.
    pub fn new((bytes, max_size): (i64, Option<i64>), (objects, max_objects): (i64, Option<i64>)) -> Self {
        let natural = |number: i64| number.max(0).unsigned_abs();
        Self {
            size_bytes: natural(bytes),
            objects: natural(objects),
            quota_size_bytes: max_size.map(natural),
            quota_objects: max_objects.map(natural),
        }
    }

    /// What the status of a GarageBucket says; `None` if the bucket was never read.
    pub fn of(bucket: &GarageBucket) -> Option<Self> {
        let status = bucket.status.as_ref()?;
        let usage = status.quota_usage.as_ref()?;
        // The status leaves out each 0, so only an applied spec shows a quota of 0.
        let applied =
            bucket.spec.quotas.as_ref().filter(|_| status.observed_generation == bucket.metadata.generation);
        let max_size = applied.and_then(|quotas| i64::try_from(quotas.max_size.as_ref()?.bytes().ok()?).ok());
        let max_objects = applied.and_then(|quotas| quotas.max_objects);
        let zero = |quota: Option<i64>| quota.filter(|quota| *quota == 0);
        Some(Self::new(
            (usage.size_bytes.unwrap_or(0), usage.size_limit.or(zero(max_size))),
            (usage.object_count.unwrap_or(0), usage.object_limit.or(zero(max_objects))),
        ))
    }

    /// The used percentage of the quota that is nearest; `None` without a quota.
    pub fn percent(&self) -> Option<u64> {
        let of_size = self.quota_size_bytes.map(|quota| percent(self.size_bytes, quota));
        of_size.max(self.quota_objects.map(|quota| percent(self.objects, quota)))
    }

    fn average(&self) -> u64 {
        self.size_bytes.checked_div(self.objects).unwrap_or(0)
    }

    /// Garage refuses the write that would exceed a quota, so a bucket that refuses writes is usually below its size quota.
    fn size_state(&self) -> Option<QuotaReason> {
        let quota = self.quota_size_bytes?;
        let used = percent(self.size_bytes, quota);
        Some(state(used >= REACHED || quota.saturating_sub(self.size_bytes) < self.average(), used))
    }

    fn object_state(&self) -> Option<QuotaReason> {
        self.quota_objects.map(|quota| state(self.objects >= quota, percent(self.objects, quota)))
    }

    /// The state of the quota that is worse off; `None` without a quota.
    pub fn state(&self) -> Option<QuotaReason> {
        self.size_state().max(self.object_state())
    }

    /// A sort key that puts the buckets nearest to their quota first, and then the largest.
    pub fn rank(&self) -> impl Ord + use<> {
        Reverse((self.state(), self.percent(), self.size_bytes))
    }

    /// The numbers behind [`Self::state`], as in `uses 9.0 MiB of 10.0 MiB (90%)`.
    pub fn summary(&self) -> String {
        let of_size = self.quota_size_bytes.map(|quota| {
            let free = quota.saturating_sub(self.size_bytes);
            let too_little = (free > 0 && free < self.average()).then(|| {
                format!(
                    "; the remaining {} is less than its average object of {}",
                    size(free),
                    size(self.average())
                )
            });
            let (used, too_little) = (percent(self.size_bytes, quota), too_little.unwrap_or_default());
            format!("{} of {} ({used}%{too_little})", size(self.size_bytes), size(quota))
        });
        let of_objects = self.quota_objects.map(|quota| {
            format!("{} of {} ({}%)", self.objects, count(quota, "object"), percent(self.objects, quota))
        });
        format!("uses {}", of_size.into_iter().chain(of_objects).collect::<Vec<_>>().join(" and "))
    }

    /// The `QuotaPressure` condition of a GarageBucket; `None` without a quota.
    pub fn condition(&self) -> Option<Condition<QuotaReason>> {
        let (reason, summary) = (self.state()?, self.summary());
        let consequence = match reason {
            QuotaReason::BelowQuota => return Some(Condition::no(reason, format!("The bucket {summary}"))),
            QuotaReason::QuotaNearlyReached => "will refuse",
            QuotaReason::QuotaReached => "refuses",
        };
        let fields =
            [(self.size_state(), "spec.quotas.maxSize"), (self.object_state(), "spec.quotas.maxObjects")];
        let fields = fields.iter().filter(|(state, _)| *state > Some(QuotaReason::BelowQuota));
        let fields = fields.map(|(_, field)| *field).collect::<Vec<_>>().join(" and ");
        let message = format!(
            "The bucket {summary}. Garage {consequence} each write that would exceed a quota, with AccessDenied. Raise {fields}, or \
             delete objects"
        );
        Some(Condition::yes(reason, message))
    }
}

const fn state(is_reached: bool, percent: u64) -> QuotaReason {
    if is_reached {
        QuotaReason::QuotaReached
    } else if percent >= NEARLY {
        QuotaReason::QuotaNearlyReached
    } else {
        QuotaReason::BelowQuota
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::reports::conditions::QuotaReason::{BelowQuota, QuotaNearlyReached, QuotaReached};

    #[test]
    fn a_quota_is_reached_when_the_next_usual_write_would_exceed_it() {
        for (size, objects, wanted) in [
            ((5000, None), (9, None), None),
            ((0, Some(1000)), (0, Some(10)), Some(BelowQuota)),
            ((-5, Some(1000)), (-1, None), Some(BelowQuota)),
            ((899, Some(1000)), (899, None), Some(BelowQuota)),
            ((900, Some(1000)), (9, None), Some(QuotaNearlyReached)),
            ((989, Some(1000)), (989, None), Some(QuotaNearlyReached)),
            ((990, Some(1000)), (990, None), Some(QuotaReached)),
            // Two backups of 400: the third is refused at 80%.
            ((800, Some(1000)), (2, None), Some(QuotaReached)),
            ((500, Some(1000)), (1, None), Some(BelowQuota)),
            ((2000, Some(1000)), (2000, None), Some(QuotaReached)),
            ((1, Some(1000)), (999, Some(1000)), Some(QuotaNearlyReached)),
            ((1, Some(1000)), (1000, Some(1000)), Some(QuotaReached)),
            ((0, Some(0)), (0, None), Some(QuotaReached)),
            ((0, None), (0, Some(0)), Some(QuotaReached)),
            ((i64::MAX, Some(1)), (1, None), Some(QuotaReached)),
        ] {
            assert_eq!(Usage::new(size, objects).state(), wanted, "{size:?} {objects:?}");
        }
    }

    #[test]
    fn the_condition_has_the_numbers_and_names_only_the_quota_to_raise() {
        let condition = Usage::new((8 << 20, Some(10 << 20)), (2, Some(100))).condition().unwrap();
        assert!(condition.is_true());
        assert_eq!(
            condition.message,
            "The bucket uses 8.0 MiB of 10.0 MiB (80%; the remaining 2.0 MiB is less than its average object of 4.0 MiB) and 2 of \
             100 objects (2%). Garage refuses each write that would exceed a quota, with AccessDenied. Raise spec.quotas.maxSize, \
             or delete objects"
        );
        assert!(!Usage::new((0, None), (1, Some(5))).condition().unwrap().is_true());
    }

    #[test]
    fn a_status_without_usage_is_unknown_and_an_applied_quota_of_zero_is_reached() {
        let state = |status| {
            let spec = json!({"clusterRef": {"name": "a"}, "quotas": {"maxObjects": 0}});
            let bucket = json!({"metadata": {"generation": 2}, "spec": spec, "status": status});
            Usage::of(&serde_json::from_value(bucket).unwrap()).map(|usage| usage.state())
        };
        assert_eq!(state(json!({"observedGeneration": 2})), None);
        assert_eq!(state(json!({"observedGeneration": 1, "quotaUsage": {}})), Some(None));
        assert_eq!(state(json!({"observedGeneration": 2, "quotaUsage": {}})), Some(Some(QuotaReached)));
    }
}
