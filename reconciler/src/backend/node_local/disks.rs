//! Keeps the members' directories unchanged (N22). A different directory is a different disk, and a Pod that starts
//! there finds it empty.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::{self, DiskLayout, annotation::workload};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::disks::{DiskMove, moves};
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::members::record::Record;
use crate::site::problem::Problem;

/// Keeps each pool as it runs if its spec would move its members to other disks, and reports that.
pub(crate) fn keep(
    site: &mut Site,
    kubernetes: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
    problems: &mut Vec<Problem>,
) {
    for pool in &mut site.pools {
        // These disks are empty until a member has an identity, so a mistyped path can still be corrected.
        let has_data =
            |(member, record): (&MemberName, &Record)| member.pool() == Some(&pool.name) && record.has_data();
        let set = kubernetes.daemon_sets.get(&names::daemon_set_name(&site.id.name, &pool.name));
        let runs = set.and_then(|set| {
            serde_json::from_str::<DiskLayout>(set.annotations().get(workload::DISK_LAYOUT)?).ok()
        });
        let Some(runs) = runs.filter(|_| records.iter().any(has_data)) else { continue };
        let moved = moves(&runs, &pool.disks);
        if moved.is_empty() {
            continue;
        }
        let moved: Vec<String> = moved.iter().map(DiskMove::to_string).collect();
        problems.push(Problem::new(
            PoolsReason::UnsafeChange,
            format!(
                "pool {} keeps its current disks, because its spec would start members on other disks: {}",
                pool.name,
                moved.join("; ")
            ),
        ));
        pool.disks = runs;
        pool.stays = true;
    }
}
