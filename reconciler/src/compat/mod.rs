//! The paths and names of earlier releases. New code uses the modules that they point to.
//!
//! `tests/checks/public_paths.rs` checks that they resolve.
#![allow(deprecated)]

pub(crate) mod hold_inputs;
pub(crate) mod member;
pub mod pool;
pub(crate) mod site_paths;

pub use crate::controller_runtime::requeue as pace;
pub use crate::controller_runtime::{admission, clock, lease, requeue};
pub use crate::controllers::cluster as controller;
pub use crate::operations::maintenance::member as serviced;
#[doc(hidden)]
pub use crate::operations::replace_disk;
pub use crate::operations::{content, disruption, health, last_check, maintenance, proof, rollout};
pub use crate::site_objects::load as reading;
pub use crate::site_objects::{caches, load};
pub use crate::site_plan as operate;
#[doc(hidden)]
pub use crate::site_requests as client;
#[cfg(any(test, feature = "simulation"))]
pub use crate::testing::sim;

/// Moved to [`crate::operations::maintenance`].
pub mod service {
    use holdfast_crds::ids::MemberName;
    use holdfast_crds::reports::conditions::ConditionStatus;
    use holdfast_crds::reports::status::NodeLocalService;

    pub use crate::operations::maintenance::*;

    /// The status, reason and message of a condition.
    #[deprecated(note = "use `holdfast_crds::reports::conditions::Condition`")]
    pub type Said = (ConditionStatus, &'static str, String);

    /// The member that a record is about.
    #[deprecated(note = "use `NodeLocalService::member_name`")]
    pub fn pair_of(service: &NodeLocalService) -> Option<MemberName> {
        service.member_name()
    }
}

/// Moved to [`crate::operations::maintenance::hold`].
pub mod hold {
    use holdfast_crds::reports::conditions::{ConditionStatus, OutOfServiceReason};

    pub use crate::operations::maintenance::hold::*;

    /// The status, reason and message of a condition.
    #[deprecated(note = "use `holdfast_crds::reports::conditions::Condition`")]
    pub type Said = (ConditionStatus, OutOfServiceReason, String);
}

/// Moved to [`crate::operations::maintenance::refill`].
pub mod refill {
    use holdfast_crds::reports::conditions::{ConditionStatus, IdentityReplacedReason};

    pub use crate::operations::maintenance::refill::*;

    /// The status, reason and message of a condition.
    #[deprecated(note = "use `holdfast_crds::reports::conditions::Condition`")]
    pub type Said = (ConditionStatus, IdentityReplacedReason, String);
}

/// Items that a module which still exists re-exports at their original path.
pub(crate) mod items {
    use holdfast_crds::ids::NodeId;
    use jiff::SignedDuration;

    use crate::garage::{Client, Error, FailedCalls, Layout, Secret, Silence, wire};
    pub use crate::observe::evaluate as judge;
    use crate::observe::{GarageView, KubernetesView};
    pub use crate::operations::disruption::needs_peer_views as is_judged;
    pub use crate::operations::maintenance::live_member as looked_at;
    pub use crate::site::desired::toml;
    pub use crate::site::render::config::MemberConfig as PoolConfig;
    pub use crate::site_objects::load::{admin_address, admin_token, endpoints, load, read_identities};

    pub(crate) mod disruption {
        pub use crate::operations::disruption::DisruptionDecision as Step;
    }

    pub(crate) mod proof {
        pub use crate::operations::proof::ProofDecision as Step;
    }

    pub(crate) mod swap {
        pub use crate::operations::maintenance::refill::swap::SwapStep as Step;
    }

    pub(crate) mod rollout {
        pub use crate::operations::rollout::RolloutDecision as Step;
    }

    /// Whether a member is being refilled.
    #[deprecated(note = "read `status.refill` of the GarageNodes")]
    pub fn is_refilling(kubernetes: &KubernetesView) -> bool {
        let mut nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
        nodes.any(|node| node.status.as_ref().is_some_and(|status| status.refill.is_some()))
    }

    /// The shortest time between two rewrites of `status.redundancy.nodes` when nothing else changes.
    #[deprecated(note = "use `proof::Timings::progress_step`")]
    pub const NODES_INTERVAL: SignedDuration = SignedDuration::from_secs(60);

    /// A node's failed table-sync calls since it started.
    #[deprecated(note = "use `FailedCalls::syncs`")]
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct FailedSyncs(FailedCalls);

    impl FailedSyncs {
        /// Parses a metrics page. Returns `None` if it is not Garage's, or if a line of these counters is malformed.
        pub fn read(page: &str) -> Option<Self> {
            Some(Self(FailedCalls { syncs: FailedCalls::read(page)?.syncs, ..FailedCalls::default() }))
        }

        /// The number of failed calls to these peers, plus those whose peer the page does not name.
        pub fn to(&self, peers: impl Iterator<Item = NodeId>) -> u64 {
            self.0.syncs.to(peers)
        }

        /// The one of these peers with the most failed calls.
        pub fn most(&self, peers: impl Iterator<Item = NodeId>) -> Option<NodeId> {
            self.0.syncs.most(peers)
        }
    }

    impl Client {
        /// Reads this process's failed table-sync calls from `/metrics`. `token` is the metrics token, if the page needs one.
        #[deprecated(note = "use `metrics`")]
        pub async fn failed_table_syncs(&self, token: Option<&Secret>) -> Result<FailedSyncs, Error> {
            FailedSyncs::read(&self.metrics_page(token).await?).ok_or(Error::Malformed)
        }

        /// `RevertClusterLayout`: discards all staged changes, whoever staged them.
        #[deprecated(note = "the operator never discards staged changes")]
        pub async fn revert_layout(&self) -> Result<Layout, Error> {
            wire::layout(&self.post("RevertClusterLayout", None::<&()>).await?)
        }
    }

    /// Checks that both the workers and the block errors of a node were read.
    #[deprecated(note = "use `proof::Facts::reporting`")]
    pub fn reporting(view: &GarageView, node: NodeId) -> Result<(), Silence> {
        view.workers.get(&node).ok_or(Silence::Missing)?.as_ref().map_err(|silence| *silence)?;
        view.block_errors.get(&node).ok_or(Silence::Missing)?.as_ref().map_err(|silence| *silence)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::garage::{Client, Deadlines, FailedSyncs, Http, Secret};
    use crate::testing::fixtures::garage::{Fake, Reply, TOKEN, metrics_page};
    use crate::testing::fixtures::node;

    #[tokio::test]
    async fn reverting_a_layout_calls_garage_and_returns_its_layout() {
        let fake = Fake::start(1, 3).await;
        fake.set("RevertClusterLayout", Reply::json(&serde_json::json!({"version": 7, "roles": [], "parameters": {"zoneRedundancy": "maximum"}, "partitionSize": 0, "stagedRoleChanges": [], "stagedParameters": null})));
        let patient = std::time::Duration::from_secs(300);
        let http = Http::new(Deadlines { connect: patient, read: patient, write: patient }).unwrap();
        let layout = Client::new(&http, fake.address, Secret::new(TOKEN)).revert_layout().await.unwrap();
        assert_eq!(layout.version.0, 7);
        assert_eq!(fake.requests(), ["POST /v2/RevertClusterLayout"]);
    }

    #[test]
    fn a_quantity_is_read_only_as_a_whole_number_of_bytes() {
        use crate::pool::compare::bytes;
        let valid = ["2Ti", " 1.5k", "2000m", "7"].map(bytes);
        assert_eq!(valid, [2 << 40, 1500, 2, 7].map(Some));
        assert_eq!(["1500m", "0.5", "-1", "1Xi", ""].map(bytes), [None; 5]);
    }

    #[test]
    fn a_pools_condition_has_the_status_of_its_first_problem() {
        use holdfast_crds::reports::conditions::{ConditionStatus, PoolsReason};

        use crate::pool::condition::{PoolsCondition, Problem};
        let of = |reason: Option<PoolsReason>| {
            let problems = reason.map(|reason| Problem::new(reason, "why".to_owned()));
            let condition = PoolsCondition::from_problems(problems.into_iter().collect(), 3);
            (condition.status(), condition.is_failure())
        };
        assert_eq!(of(None), (ConditionStatus::True, false));
        assert_eq!(of(Some(PoolsReason::NotObserved)), (ConditionStatus::Unknown, false));
        assert_eq!(of(Some(PoolsReason::HostPathConflict)), (ConditionStatus::False, true));
    }

    #[test]
    fn failed_syncs_count_only_table_syncs() {
        let line = |endpoint: &str, count: u8| {
            format!("rpc_timeout_counter{{rpc_endpoint=\"{endpoint}\",to=\"{}\"}} {count}\n", node(2).short())
        };
        let page = line("garage_table/sync.rs/Rpc:object", 3) + &line("garage_block/manager.rs/Rpc", 5);
        let failed = FailedSyncs::read(&metrics_page(&page)).unwrap();
        assert_eq!(failed.to([node(1), node(2)].into_iter()), 3);
        assert_eq!(failed.most([node(1), node(2)].into_iter()), Some(node(2)));
        assert_eq!(FailedSyncs::read("<html>"), None);
    }
}
