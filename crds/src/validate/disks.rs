//! V14: a spec change must not move the members of a pool to other disks.

use serde::Deserialize;

use super::about::{About, Findings, Refused};
use super::view::ClusterView;
use super::{Fact, Lookup, Rule};
use crate::ids::Quoted;
use crate::names::DiskLayout;
use crate::resources::convert::Version;
use crate::resources::v1beta2::{HostPathSpec, PoolDataPath};
use crate::storage::disks::{disk_layout, moves, retired};

/// The directories of one of `nodeLocalPools`; the rest is skipped.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Pool {
    name: String,
    metadata: HostPathSpec,
    data: Option<HostPathSpec>,
    #[serde(default)]
    data_paths: Vec<PoolDataPath>,
}

/// Pools of both objects whose directories can be compared, by name, before and after.
fn changed(old: &ClusterView<'_>, new: &ClusterView<'_>) -> Vec<(String, DiskLayout, DiskLayout)> {
    let (was, is) = (text(old), text(new));
    if was == is {
        return Vec::new();
    }
    // The API server has validated both against the schema. A pool that does not match it is never run.
    let read =
        |text: Option<&str>| serde_json::from_str::<Vec<Pool>>(text.unwrap_or("[]")).unwrap_or_default();
    let layout = |pool: &Pool| disk_layout(&pool.metadata, pool.data.as_ref(), &pool.data_paths);
    let is = read(is);
    let pairs = read(was).into_iter().filter_map(|was| {
        let is = is.iter().find(|is| is.name == was.name)?;
        Some((layout(&was)?, layout(is)?)).map(|(old, new)| (was.name, old, new))
    });
    pairs.filter(|(_, old, new)| old != new).collect()
}

fn text<'v>(cluster: &'v ClusterView<'_>) -> Option<&'v str> {
    match cluster.version {
        Version::V1beta2 => cluster.raw.as_ref()?.pools,
        Version::V1beta1 => cluster.annotations.pools_carrier.as_deref(),
    }
}

/// Whether a change needs to know which pools have members.
pub(super) fn move_in(old: &ClusterView<'_>, new: &ClusterView<'_>) -> bool {
    changed(old, new).iter().any(|(_, old, new)| !moves(old, new).is_empty())
}

/// Refuses a change that moves members to other disks, and warns when a data directory is removed.
pub(super) fn validate(old: &ClusterView<'_>, new: &ClusterView<'_>, lookup: &Lookup) -> Findings {
    let mut warnings = Vec::new();
    for (pool, old, new) in changed(old, new) {
        let first = moves(&old, &new).into_iter().next();
        if let Some(first) = first
            && has_members(&pool, lookup)?
        {
            return Err(About::POOLS.refuse(Rule::V14, format_args!("pool {}: {first}", Quoted(&pool))));
        }
        warnings.extend(retired(&old, &new).into_iter().map(|gone| {
            About::POOLS.warn(format!(
                "spec.storage.nodeLocalPools: this removes the data directory {} of pool {}; blocks that `garage repair --yes \
                 rebalance` has not moved off it are missing until you add it again",
                Quoted(&gone.host_path),
                Quoted(&pool)
            ))
        }));
    }
    Ok(warnings)
}

/// A member counts as having data as soon as it has an identity.
fn has_members(pool: &str, lookup: &Lookup) -> Result<bool, Refused> {
    match &lookup.members {
        Fact::Known(members) => {
            Ok(members.iter().any(|m| m.pool == pool && (m.node_id.is_some() || m.pin.is_some())))
        }
        Fact::Unknown(why) => Err(About::POOLS.undecided(Rule::V14, why)),
    }
}
