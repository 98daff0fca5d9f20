//! How the members run while the replication factor is raised (X4, X5). `crate::operations::factor` decides the phase.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::factor::{FactorChange, FactorPhase};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::resources::v1beta2::GarageCluster;

use super::running_config;
use crate::observe::KubernetesView;
use crate::site::desired::model::{LayoutSwitch, Site};
use crate::site::members::record::Record;
use crate::site::problem::Problem;

/// The setting without which Garage does not listen for S3 clients.
const S3_LISTENER: &str = "api_bind_addr";

/// What replaces the spec's factor in the Pod templates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mode {
    factor: u8,
    /// Garage listens for no S3, K2V or web client.
    is_closed: bool,
    switch: Option<LayoutSwitch>,
}

impl Mode {
    /// The mode of a recorded change.
    pub(crate) fn of_change(change: &FactorChange) -> Option<Self> {
        let plain = |factor| Self { factor, is_closed: false, switch: None };
        Some(match change.phase {
            FactorPhase::Waiting | FactorPhase::Proving | FactorPhase::Snapshotting => plain(change.from),
            FactorPhase::Restarting | FactorPhase::Applying | FactorPhase::Syncing | FactorPhase::Copying => {
                Self {
                    factor: change.to,
                    is_closed: true,
                    // X10: no layout is set aside without the proof and the snapshots.
                    switch: (!change.evidence.is_recovered).then_some(LayoutSwitch::SetAside),
                }
            }
            FactorPhase::Opening | FactorPhase::Verifying => plain(change.to),
            FactorPhase::RollingBack => Self { switch: Some(LayoutSwitch::Restore), ..plain(change.from) },
            FactorPhase::Completed | FactorPhase::RolledBack => return None,
        })
    }

    /// The mode of the stored cluster. A request counts before it is recorded, also with `OnDelete`.
    pub(crate) fn of(cluster: &GarageCluster) -> Option<Self> {
        cluster.factor_change().and_then(Self::of_change).or_else(|| {
            let from = cluster.factor_request()?.ok()?.from;
            let running = cluster.status.as_ref()?.running_config.as_ref()?;
            (running.replication_factor == i64::from(from)).then_some(Self {
                factor: from,
                is_closed: false,
                switch: None,
            })
        })
    }

    fn apply(self, site: &mut Site) {
        site.factor = self.factor.into();
        (site.layout_switch, site.is_closed) = (self.switch, self.is_closed);
        if self.is_closed {
            site.toml.s3_api.retain(|(key, _)| *key != S3_LISTENER);
            (site.toml.k2v_api, site.toml.s3_web) = (None, None);
        }
    }
}

/// As [`running_config::keep`], with the factor that a requested change has reached. The change restarts every member, so the engine is
/// kept even with `OnDelete`.
pub(crate) fn keep(
    site: &mut Site,
    view: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
    problems: &mut Vec<Problem>,
) {
    let Some(mode) = Mode::of(&view.cluster) else {
        return running_config::keep(site, view, records, problems);
    };
    let running = running_config::observe(view).and_then(|it| usize::try_from(it.replication_factor).ok());
    site.factor = running.unwrap_or(site.factor);
    let by_hand = std::mem::take(&mut site.by_hand);
    running_config::keep(site, view, records, problems);
    site.by_hand = by_hand;
    mode.apply(site);
    if let Some(change) = view.cluster.factor_change().filter(|_| mode.is_closed) {
        let message =
            format!("clients are not served while {}; see ReplicationFactorRaised", change.describe());
        problems.push(Problem::new(PoolsReason::WaitingForLayoutSync, message));
    }
}

/// The site as it is rendered during a change. With a Consul token, the names of its Secrets depend on that.
pub(crate) fn as_changed(site: &Site, cluster: &GarageCluster) -> Option<Site> {
    let mode = Mode::of(cluster)?;
    let mut site = site.clone();
    mode.apply(&mut site);
    Some(site)
}

/// X3: whether only the change assigns roles. A member that was added for it would otherwise first take data under the old factor.
pub(crate) fn owns_layout(cluster: &GarageCluster) -> bool {
    Mode::of(cluster).is_some()
        && cluster.factor_change().is_none_or(|change| change.phase != FactorPhase::Verifying)
}
