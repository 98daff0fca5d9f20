//! The settings that members run with, read from the `garage.toml` that each Pod mounts.
//!
//! A Pod can be recreated from the template at any time, so the template keeps the running database engine and replication
//! factor unless `OnDelete` says that the administrator changes them on purpose (N37).

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::reports::running::{Difference, RunningConfig};
use holdfast_crds::resources::spec::ConsistencyMode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::{Pod, PodSpec};

use super::engine;
pub(crate) use super::mounted::{Source, setting};
use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::members::record::Record;
use crate::site::pods;
use crate::site::problem::Problem;

impl Source<'_> {
    fn config(self, view: &KubernetesView) -> Option<RunningConfig> {
        let text = self.text(view)?;
        let value = |key: &str| setting(text, key).map(|value| value.trim_matches('"'));
        Some(RunningConfig {
            database_engine: value("db_engine").unwrap_or("lmdb").to_owned(),
            replication_factor: value("replication_factor")?.parse().ok()?,
            consistency_modes: vec![value("consistency_mode").unwrap_or("consistent").to_owned()],
            rpc_timeout: None,
        })
    }
}

/// Every configuration that a Pod of the site mounts or that a new Pod would mount.
pub(crate) fn sources(view: &KubernetesView) -> impl Iterator<Item = Source<'_>> {
    view.pods.iter().filter_map(|pod| pod.spec.as_ref()).chain(view.templates()).filter_map(Source::of)
}

/// The configuration of each Pod that is past its scheduling gate; `None` where it cannot be read.
fn of_pods(view: &KubernetesView) -> impl Iterator<Item = (&Pod, Option<RunningConfig>)> {
    let released = view.pods.iter().filter(|pod| !pods::is_gated(pod));
    released.filter_map(|pod| Some((pod.as_ref(), Source::of(pod.spec.as_ref()?)?.config(view))))
}

/// Whether a Pod is known to write its blocks with fsync.
pub(crate) fn syncs_data(pod: &Pod, view: &KubernetesView) -> bool {
    let text = pod.spec.as_ref().and_then(|spec| Source::of(spec)?.text(view));
    text.and_then(|text| setting(text, "data_fsync")) == Some("true")
}

pub(super) fn recorded(cluster: &GarageCluster) -> Option<&RunningConfig> {
    cluster.status.as_ref()?.running_config.as_ref()
}

/// The next `status.runningConfig`. The oldest Pod decides when members differ, because it has the settings from before the
/// edit. The record outlives the Pods, so a restart of all of them changes nothing.
pub(crate) fn observe(view: &KubernetesView) -> Option<RunningConfig> {
    let has_started = |pod: &Pod| pods::garage_status(pod).is_some_and(pods::was_started);
    let members = of_pods(view).filter(|(pod, _)| pods::is_member_pod(pod) && has_started(pod));
    let previous = recorded(&view.cluster);
    // A Pod from a change of the factor that was rolled back may never terminate.
    let is_left_over =
        |pod: &Pod| previous.is_some() && pods::is_closed(pod) && pod.metadata.deletion_timestamp.is_some();
    let oldest = members
        .filter(|(pod, _)| !is_left_over(pod))
        .min_by_key(|(pod, _)| pod.metadata.creation_timestamp.clone());
    let Some((pod, Some(mut config))) = oldest else { return previous.cloned() };
    // U3: on a partly rebuilt site, the rendered garage.toml does not show which engine a member runs.
    let may_differ = engine::is_chosen_by_disks(view) || view.cluster.rebuild().allows_changes();
    if let Some(actual) = may_differ.then(|| engine::other(view)).flatten().or_else(|| engine::chosen(pod)) {
        actual.clone_into(&mut config.database_engine);
    }
    for (_, other) in of_pods(view) {
        config
            .consistency_modes
            .extend(other.or_else(|| previous.cloned()).into_iter().flat_map(|c| c.consistency_modes));
    }
    config.consistency_modes.sort();
    config.consistency_modes.dedup();
    Some(config)
}

/// Keeps the running engine and factor in the site that is rendered, and reports each difference from the spec.
pub(crate) fn keep(
    site: &mut Site,
    view: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
    problems: &mut Vec<Problem>,
) {
    if site.by_hand || !records.values().any(Record::has_data) {
        return;
    }
    let of_template = || view.templates().find_map(|pod| Source::of(pod)?.config(view));
    let Some(mut running) = observe(view).or_else(of_template) else { return };
    if site.engine_chooser.is_some() {
        running.database_engine.clone_from(&site.toml.db_engine);
    }
    for difference in differences(site, &running) {
        let message = format!("{}. The operator keeps {}", difference.refusal(), difference.running);
        problems.push(Problem::new(PoolsReason::UnsafeChange, message));
    }
    apply(site, &running);
}

/// Whether a gated Pod has the engine and factor of the site as it is rendered. One that was created from a template which is
/// only now being corrected does not, and must not start.
pub(crate) fn fits(site: &Site, pod: &Pod, view: &KubernetesView) -> bool {
    let config = pod.spec.as_ref().and_then(|spec| Source::of(spec)?.config(view));
    config.is_none_or(|config| differences(site, &config).is_empty())
}

fn differences(site: &Site, config: &RunningConfig) -> Vec<Difference> {
    config.differences(&site.toml.db_engine, i64::try_from(site.factor).unwrap_or(i64::MAX))
}

/// The site as it is rendered while [`keep`] overrides its spec, according to the status.
pub(crate) fn as_recorded(site: &Site, cluster: &GarageCluster) -> Option<Site> {
    let running = recorded(cluster).filter(|running| !differences(site, running).is_empty())?;
    let mut kept = site.clone();
    apply(&mut kept, running);
    Some(kept)
}

fn apply(site: &mut Site, running: &RunningConfig) {
    site.toml.db_engine.clone_from(&running.database_engine);
    site.factor = usize::try_from(running.replication_factor).unwrap_or(site.factor);
}

/// Every configuration that is in effect. The record stands in for Pods that are gone or whose file cannot be read.
fn in_effect(view: &KubernetesView) -> impl Iterator<Item = RunningConfig> {
    of_pods(view).filter_map(|(_, config)| config).chain(observe(view))
}

/// Explains why the running processes need every node to be up, whatever the spec says.
pub(crate) fn needs_every_node(view: &KubernetesView) -> Option<String> {
    let next_mode = view.cluster.spec.consistency_mode();
    in_effect(view).find_map(|config| config.needs_every_node(next_mode.as_str()))
}

/// Whether any process may acknowledge a write that only one node has. A configuration that nobody can read or remember
/// counts as one that does.
pub(crate) fn acknowledges_one_copy(view: &KubernetesView) -> bool {
    let dangerous = ConsistencyMode::Dangerous;
    view.cluster.spec.consistency_mode() == dangerous
        || in_effect(view)
            .any(|config| config.consistency_modes.iter().any(|mode| mode == dangerous.as_str()))
        || recorded(&view.cluster).is_none() && of_pods(view).any(|(_, config)| config.is_none())
}

/// `logging.journald` makes Garage exit unless the journal's socket is mounted, and no field of the spec can mount it. The
/// setting stays only where a member runs with it, which takes a mutating webhook or a custom image.
pub(crate) fn keep_logging(site: &mut Site, view: &KubernetesView, problems: &mut Vec<Problem>) {
    let has_it = |pod: &PodSpec| {
        let garage = pod.containers.iter().filter(|container| container.name == "garage");
        garage
            .flat_map(|container| container.env.iter().flatten())
            .any(|env| env.name == "GARAGE_LOG_TO_JOURNALD")
    };
    let runs_with_it = |pod: &Pod| {
        pod.spec.as_ref().is_some_and(has_it) && crate::site::members::identity::incarnation(pod).is_some()
    };
    if site.logging.journald && !view.pods.iter().any(|pod| runs_with_it(pod)) {
        site.logging.journald = false;
        for member in &mut site.claims {
            member.launch.logging.journald = false;
        }
        problems.push(Problem::new(
            PoolsReason::UnsafeChange,
            "remove spec.logging.journald: Garage exits at startup because a Pod has no journal socket. The operator does not \
             apply it"
                .to_owned(),
        ));
    }
}
