//! The end of a replacement whose request is gone by then: a `cycle` goes with its GarageNode, and a cancellation withdraws the request.

use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::resources::v1beta2::GarageCluster;

use crate::verdict::Verdict;

/// The open replacement that a `wait` has seen last.
#[derive(Debug, Default)]
pub(crate) struct Followed(Option<Record>);

impl Followed {
    /// Replaces the verdict that nothing is requested with the outcome of that replacement.
    pub(crate) fn outcome(&mut self, cluster: &GarageCluster, verdict: Verdict) -> Verdict {
        if let Some(open) = cluster.disk_replacement().filter(|it| !it.is_over(cluster)) {
            self.0 = Some(open);
        }
        let is_unrequested = matches!(verdict, Verdict::Nothing(_)) && cluster.disk_request().is_none();
        match self.0.as_ref().filter(|_| is_unrequested) {
            Some(seen @ Record { member, successor: Some(successor), .. }) if seen.has_left(cluster) => {
                Verdict::Reached(format!("{successor} has taken the place of {member}"))
            }
            Some(seen) if seen.step == Step::Cancel => {
                Verdict::Nothing(format!("the replacement of {} was cancelled", seen.member))
            }
            _ => verdict,
        }
    }
}
