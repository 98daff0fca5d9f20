//! The module that was split into [`crate::site`], [`crate::site_plan`] and the node-local backend. Its planners took only pool
//! members; here they still do.

use jiff::Timestamp;

use crate::backend::node_local::roster;
pub use crate::backend::node_local::{disks, gate, membership};
use crate::site::members::member::Roster;
pub use crate::site::{
    Incarnation, Input, Memory, PoolStep, Settings, image, lifecycle, model as site, record, secrets, spec,
};
pub use crate::site_plan::{keep, secrets_to_read, step};
use membership::Members;

/// For planners that neither explain why a member is missing nor assign roles.
fn as_they_run<'a>(members: &Members<'a>) -> Roster<'a> {
    let all = members
        .all
        .iter()
        .map(|(member_name, member)| (member_name.clone(), roster::as_it_runs(member)))
        .collect();
    Roster {
        all,
        stopped: members.stopped,
        conflict: members.conflict,
        lost: members.lost,
        images: Vec::new(),
    }
}

/// See [`crate::site::clients`].
pub mod clients {
    use super::{Input, Members, PoolStep, Timestamp, as_they_run};
    pub use crate::site::clients::*;
    use crate::site::condition::Problem;

    /// Labels the Pods that serve clients.
    pub fn plan(
        members: &Members<'_>,
        input: &Input<'_>,
        now: Timestamp,
        step: &mut PoolStep,
        problems: &mut Vec<Problem>,
    ) {
        crate::site::clients::plan(&as_they_run(members), input, now, step, problems);
    }
}

/// See [`crate::site::compare`].
pub mod compare {
    pub use crate::site::compare::*;

    /// The bytes of a quantity such as `2Ti`. Returns `None` if it is malformed, negative or not a whole number of bytes.
    #[deprecated(note = "use `holdfast_crds::text::units::Quantity::bytes`, which rounds a fraction up")]
    pub fn bytes(text: &str) -> Option<u64> {
        let text = text.trim();
        let (number, suffix) =
            text.split_at(text.find(|c: char| c.is_ascii_alphabetic()).unwrap_or(text.len()));
        let power =
            |suffixes: [&str; 6]| u32::try_from(suffixes.iter().position(|known| *known == suffix)?).ok();
        let (factor, divisor) = match power(["", "k", "M", "G", "T", "P"]) {
            Some(power) => (1000_i128.pow(power), 1),
            None if suffix == "m" => (1, 1000),
            None => (1024_i128.pow(power(["", "Ki", "Mi", "Gi", "Ti", "Pi"])?), 1),
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let scale = 10_i128.checked_pow(u32::try_from(fraction.len()).ok()?)?.checked_mul(divisor)?;
        let milli = format!("{whole}{fraction}").parse::<i128>().ok()?.checked_mul(factor * 1000)? / scale;
        u64::try_from(milli / 1000).ok().filter(|_| milli % 1000 == 0)
    }
}

/// See [`crate::site::condition`].
pub mod condition {
    use std::collections::BTreeMap;

    use holdfast_crds::ids::MemberName;
    use holdfast_crds::reports::conditions::{ConditionStatus, PoolsReason};
    use jiff::SignedDuration;

    use super::membership::Member;
    use super::record::Record;
    use super::site::Site;
    use super::spec::ClusterView;
    use super::{Input, Members, Timestamp, as_they_run, connect, roster};
    use crate::observe::GarageView;
    use crate::site::condition as current;
    pub use crate::site::condition::*;

    /// The condition `NodeLocalPoolsReady`.
    #[deprecated(note = "use `Condition` and the functions of this module")]
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct PoolsCondition {
        /// The reason.
        pub reason: PoolsReason,
        /// The message.
        pub message: String,
        /// Whether the status is `Unknown`.
        pub unknown: bool,
    }

    impl From<Condition> for PoolsCondition {
        fn from(Condition { status, reason, message }: Condition) -> Self {
            Self { reason, message, unknown: status == ConditionStatus::Unknown }
        }
    }

    impl PoolsCondition {
        /// See [`from_problems`].
        pub fn from_problems(problems: Vec<Problem>, members: usize) -> Self {
            from_problems(problems, members).into()
        }

        /// See [`note_outdated`].
        pub fn note_outdated(&mut self, members: &Members<'_>) {
            self.note(|condition| note_outdated(condition, members));
        }

        /// See [`note_small`].
        pub fn note_small(&mut self, members: &Members<'_>, garage: &GarageView) {
            self.note(|condition| note_small(condition, members, garage));
        }

        /// The status of the condition.
        pub const fn status(&self) -> ConditionStatus {
            match (self.reason, self.unknown) {
                (PoolsReason::Converged, _) => ConditionStatus::True,
                (_, true) => ConditionStatus::Unknown,
                _ => ConditionStatus::False,
            }
        }

        /// Whether an administrator must act before anything continues.
        pub const fn is_failure(&self) -> bool {
            is_failure(self.reason)
        }

        fn note(&mut self, add: impl FnOnce(&mut Condition)) {
            let message = std::mem::take(&mut self.message);
            let mut condition = Condition { status: self.status(), reason: self.reason, message };
            add(&mut condition);
            self.message = condition.message;
        }
    }

    /// Adds how many members run an older template.
    pub fn note_outdated(condition: &mut Condition, members: &Members<'_>) {
        current::note_outdated(condition, &as_they_run(members));
    }

    /// Names members whose data disk is clearly smaller than their capacity.
    pub fn note_small(condition: &mut Condition, members: &Members<'_>, garage: &GarageView) {
        current::note_small(condition, &as_they_run(members), garage);
    }

    /// Names members that do not see each other.
    pub fn note_apart(condition: &mut Condition, apart: &[connect::Apart<'_>]) {
        connect::with_current(apart, |apart| current::note_apart(condition, apart));
    }

    /// The ways in which another operator has a member or the layout.
    pub fn other_hands(
        cluster: &ClusterView,
        records: &BTreeMap<MemberName, Record>,
        members: &Members<'_>,
    ) -> Vec<Problem> {
        [current::external_operations(cluster, records), roster::retiring(members)].concat()
    }

    /// Names every member that is not ready. Returns when time alone changes that.
    pub fn waiting(
        site: &Site,
        members: &Members<'_>,
        input: &Input<'_>,
        now: Timestamp,
        problems: &mut Vec<Problem>,
    ) -> Option<SignedDuration> {
        current::waiting(&roster::roster(site, members, now), input, problems)
    }

    /// What keeps a member's process from running or from being known.
    pub fn hindrance(site: &Site, member: &Member<'_>, now: Timestamp) -> Option<String> {
        roster::describe(site, member, now).hindrance().map(|problem| problem.message)
    }
}

/// Connects members to each other.
pub mod connect {
    use super::membership::Member;
    use super::{Input, Members, as_they_run, roster};
    use crate::act::Action;
    use crate::site::runtime::connect as current;

    /// A member, and those that it does not see.
    pub type Apart<'a> = (&'a Member<'a>, Vec<&'a Member<'a>>);

    pub(super) fn with_current(apart: &[Apart<'_>], use_them: impl FnOnce(&[current::Apart<'_>])) {
        let owned: Vec<_> = apart
            .iter()
            .map(|(viewer, unseen)| {
                (
                    roster::as_it_runs(viewer),
                    unseen.iter().map(|it| roster::as_it_runs(it)).collect::<Vec<_>>(),
                )
            })
            .collect();
        use_them(&owned.iter().map(|(viewer, unseen)| (viewer, unseen.iter().collect())).collect::<Vec<_>>());
    }

    /// Tells members of the peers that they do not see.
    pub fn plan(members: &Members<'_>, apart: &[Apart<'_>], input: &Input<'_>, actions: &mut Vec<Action>) {
        let Some(cluster) = input.observation.kubernetes.cluster.id() else { return };
        let recovery = crate::site::recovery::Recovery::read(&cluster, input);
        with_current(apart, |apart| current::plan(&as_they_run(members), apart, &recovery, input, actions));
    }

    /// The members that do not see each other.
    pub fn apart<'a>(members: &'a Members<'_>, input: &Input<'_>) -> Vec<Apart<'a>> {
        let all = as_they_run(members);
        let convert = |(viewer, unseen): current::Apart<'_>| {
            Some((
                members.all.get(&viewer.name)?,
                unseen.iter().filter_map(|it| members.all.get(&it.name)).collect(),
            ))
        };
        current::apart(&all, input).into_iter().filter_map(convert).collect()
    }
}

/// See [`crate::site::members::identity`].
pub mod identity {
    pub use crate::backend::node_local::records::{known, plan_record, public_address, to_record, zone};
    pub use crate::site::members::identity::*;
}

/// See [`crate::site::layout`].
pub mod layout {
    use super::site::Site;
    use super::spec::ClusterView;
    use super::{Input, Members, Timestamp, roster};
    use crate::act::Action;
    pub use crate::backend::node_local::records::desired;
    use crate::site::condition::Problem;
    pub use crate::site::layout::*;

    /// Stages and applies what the layout lacks.
    pub fn plan(
        site: &Site,
        members: &Members<'_>,
        input: &Input<'_>,
        cluster: &ClusterView,
        no_external_operation: bool,
        actions: &mut Vec<Action>,
        problems: &mut Vec<Problem>,
    ) {
        // The layout does not depend on the time.
        let members = roster::roster(site, members, Timestamp::UNIX_EPOCH);
        crate::site::layout::plan(site, &members, input, cluster, no_external_operation, actions, problems);
    }
}

/// The status of each member's GarageNode.
pub mod node_status {
    use std::collections::BTreeMap;

    use holdfast_crds::ids::MemberName;
    use holdfast_crds::resources::node::Refill;

    use super::site::Site;
    use super::{Input, Members, Timestamp, as_they_run};
    use crate::act::Action;

    /// Plans at most one write for each GarageNode.
    pub fn plan(
        site: &Site,
        members: &Members<'_>,
        input: &Input<'_>,
        refills: &BTreeMap<MemberName, Option<Refill>>,
        now: Timestamp,
        actions: &mut Vec<Action>,
    ) {
        crate::site::report::node_status::plan(site, &as_they_run(members), input, refills, now, actions);
    }
}

/// See [`crate::site::render`].
pub mod render {
    pub use crate::site::render::*;

    /// A pool's DaemonSet.
    pub mod workload {
        pub use crate::backend::node_local::render::{MARKERS, daemon_set};
        pub use crate::site::render::pod::{POSTPONE_LIFECYCLE, RESERVED_ENV};
    }
}

/// What a rollout needs to know about the members.
pub mod rolling {
    use super::site::Site;
    use super::{Members, as_they_run};
    use crate::act::Action;
    use crate::observe::Observation;
    use crate::operations::rollout::Pools;
    use crate::site::condition::Problem;

    /// Reads it. `planned` is what this reconcile is about to do.
    pub fn read(
        site: &Site,
        members: &Members<'_>,
        observation: &Observation,
        planned: &[Action],
        problems: &[Problem],
    ) -> Pools {
        let roster =
            super::Roster { images: crate::backend::images::of_workloads(site), ..as_they_run(members) };
        crate::site::updates::rollout_facts::read(site, &roster, observation, planned, problems)
    }
}

/// See [`crate::site::runtime::speed`].
pub mod speed {
    use std::collections::BTreeMap;

    use holdfast_crds::ids::MemberName;
    use holdfast_crds::resources::node::Refill;

    use super::site::Site;
    use super::{Input, Members, PoolStep, Timestamp, as_they_run};
    pub use crate::site::runtime::speed::*;

    /// Decides the refill speed of every member.
    pub fn plan(
        site: &Site,
        members: &Members<'_>,
        input: &Input<'_>,
        now: Timestamp,
        step: &mut PoolStep,
    ) -> BTreeMap<MemberName, Option<Refill>> {
        crate::site::runtime::speed::plan(site, &as_they_run(members), input, now, step)
    }
}

/// See [`crate::site::status`].
pub mod status {
    use super::site::Site;
    use super::spec::ClusterView;
    use super::{Input, Members, Timestamp, as_they_run};
    use crate::site::condition::Condition;
    pub use crate::site::status::*;

    /// Fills the fields of the cluster's status.
    pub fn fill(
        site: &Site,
        members: &Members<'_>,
        input: &Input<'_>,
        condition: &Condition,
        cluster: &ClusterView,
        now: Timestamp,
    ) -> ClusterPart {
        crate::site::status::fill(site, &as_they_run(members), input, condition, cluster, now)
    }
}

/// Garage's worker variables from `spec.workers`.
pub mod workers {
    use super::site::Site;
    use super::{Input, Members, PoolStep, as_they_run};

    /// Sets what was not set since the process started.
    pub fn plan(site: &Site, members: &Members<'_>, input: &Input<'_>, step: &mut PoolStep) {
        crate::site::runtime::workers::plan(site, &as_they_run(members), input, step);
    }
}

/// The Services, configuration and DaemonSets of a site.
pub mod workloads {
    use super::secrets::Ready;
    use super::site::Site;
    use crate::act::Action;
    use crate::backend::node_local;
    use crate::observe::KubernetesView;
    use crate::site::condition::Problem;
    use crate::site::resources::objects;
    pub use crate::site::resources::objects::budget;
    pub use crate::site::secrets::{pool_config, shared_config};

    /// Plans all of them.
    pub fn plan(
        site: &Site,
        ready: &Ready,
        kubernetes: &KubernetesView,
        actions: &mut Vec<Action>,
        problems: &mut Vec<Problem>,
    ) {
        let mut current = objects::plan_shared(site, ready, kubernetes, actions, problems);
        if node_local::workloads::plan(site, ready, kubernetes, None, &mut current, actions, problems) {
            objects::drop_old_configs(site, false, &current, kubernetes, actions);
        }
    }
}
