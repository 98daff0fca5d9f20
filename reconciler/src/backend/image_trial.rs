//! N161: tries the images of a member's or a gateway's next Pod on its Node, while the current Pod still runs. Pure.
//!
//! The result is an annotation of that Pod, so it survives the operator and ends with the Pod.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_crds::names::annotation::workload::IMAGE_TRIAL;
use holdfast_crds::names::h16;
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::next_pod;
use super::trial_pod::{self, Outcome, WITHIN};
use crate::act::{Action, Object, PatchBuilder};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::ready_condition;
use crate::site::pods;

/// The value of the annotation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    /// A digest of what is tried, and where.
    subject: String,
    /// The last result. It still counts while the trial is repeated.
    outcome: Option<Outcome>,
    /// Why the last repetition could not be made.
    not_repeated: Option<String>,
    /// The Pod of the trial may exist.
    is_open: bool,
    since: Time,
}

impl Record {
    fn of(pod: &Pod) -> Option<Self> {
        serde_json::from_str(pod.annotations().get(IMAGE_TRIAL)?).ok()
    }

    /// The seconds until the trial is repeated. A kubelet may remove an image that no container uses.
    const fn lasts(&self) -> i64 {
        match (&self.outcome, &self.not_repeated) {
            (None | Some(Outcome::Failed(_)), _) => 60,
            (Some(Outcome::Skipped(_)), None) => 600,
            _ => 24 * 3600,
        }
    }

    fn pod_name(&self, view: &KubernetesView) -> String {
        format!("{}-image-trial-{}", view.cluster.name_any(), self.subject)
    }
}

/// The images that the successor of a running Pod needs, and that this Pod has not run.
struct Untried<'a> {
    template: &'a PodSpec,
    containers: Vec<&'a Container>,
    subject: String,
}

impl<'a> Untried<'a> {
    fn of(view: &'a KubernetesView, pod: &'a Pod) -> Option<Self> {
        pods::ran_on(pod).filter(|_| pod.metadata.deletion_timestamp.is_none())?;
        let template = next_pod::changed_template(view, pod)?;
        let containers =
            other_images(template, pods::containers(pod.spec.as_ref()?).filter_map(|it| it.image.as_deref()));
        if containers.is_empty() {
            return None;
        }
        let images: Vec<_> = containers.iter().map(|it| (&it.image, &it.image_pull_policy)).collect();
        let subject = json!([pod.uid(), images, template.image_pull_secrets, template.service_account_name]);
        Some(Self { template, containers, subject: h16(&subject.to_string()) })
    }

    fn outcome(&self, pod: &Pod) -> Option<Outcome> {
        Record::of(pod).filter(|it| it.subject == self.subject)?.outcome
    }

    fn images(&self) -> String {
        self.containers.iter().filter_map(|it| it.image.as_deref()).collect::<Vec<_>>().join(" and ")
    }
}

/// One container for each image of a template that is not among the `known` ones.
pub(crate) fn other_images<'a>(
    template: &'a PodSpec,
    known: impl IntoIterator<Item = &'a str>,
) -> Vec<&'a Container> {
    let mut seen: BTreeSet<&str> = known.into_iter().collect();
    pods::containers(template)
        .filter(|it| it.image.as_deref().is_some_and(|image| seen.insert(image)))
        .collect()
}

/// Why the images of the Pod's successor are not known to be on its Node.
pub(crate) fn obstacle(view: &KubernetesView, pod: &Pod) -> Option<String> {
    let (untried, node) =
        (Untried::of(view, pod).filter(|_| is_on_a_ready_node(view, pod))?, pods::node_name(pod)?);
    let way_out = Record::of(pod).and_then(|it| it.not_repeated).map(|why| {
        format!(". Then remove the annotation {IMAGE_TRIAL} of Pod {}: the image cannot be tried again, because {why}", pod.name_any())
    });
    match untried.outcome(pod) {
        None => Some(format!(
            "its next Pod needs {}, which the operator is trying on Node {node}",
            untried.images()
        )),
        Some(Outcome::Failed(why)) => Some(format!(
            "Node {node} {why}, which its next Pod needs; correct the image, load it on the Node, or add its pull secret to \
             spec.imagePullSecrets{}",
            way_out.unwrap_or_default()
        )),
        Some(Outcome::Passed | Outcome::Skipped(_)) => None,
    }
}

/// Reports a trial that has failed, or else one that could not be made.
pub(crate) fn note(warnings: &mut Vec<String>, view: &KubernetesView) {
    let remark = |pod: &Arc<Pod>| match Untried::of(view, pod)?.outcome(pod)? {
        Outcome::Passed => None,
        Outcome::Failed(_) => {
            Some((0, format!("do not delete Pod {}: {}", pod.name_any(), obstacle(view, pod)?)))
        }
        Outcome::Skipped(why) => {
            Some((1, format!("the next images of Pod {} were not tried, because {why}", pod.name_any())))
        }
    };
    warnings.extend(view.pods.iter().filter_map(remark).min().map(|(_, remark)| remark));
}

/// The names of the trials' Pods that may exist.
pub(crate) fn open(view: &KubernetesView) -> BTreeSet<String> {
    view.pods
        .iter()
        .filter_map(|pod| Record::of(pod))
        .filter(|it| it.is_open)
        .map(|it| it.pod_name(view))
        .collect()
}

/// What the trial beside one Pod needs next.
#[derive(Debug, Default)]
pub(crate) struct Step {
    /// In order, up to the first that fails.
    pub(crate) actions: Vec<Action>,
    /// Follows them.
    pub(crate) start: Option<Start>,
}

/// The creation of a trial's Pod.
#[derive(Debug)]
pub(crate) struct Start {
    /// The first that the API server admits is created.
    pub(crate) pods: [Object; 2],
    beside: Arc<Pod>,
    record: Record,
}

impl Start {
    /// The write that ends the trial if the API server admits neither.
    pub(crate) fn refused(&self, why: &str) -> Action {
        let why = why.split_once("\" is forbidden: ").map_or(why, |(_, why)| why);
        let outcome = Outcome::Skipped(format!("the API server admits no further Pod ({why:.200})"));
        let ended = json!(ended(&self.record, outcome, self.record.since)).to_string();
        let patch = PatchBuilder::new().test(["metadata", "uid"], self.beside.uid());
        pods::pod_patch(&self.beside, patch.add(["metadata", "annotations", IMAGE_TRIAL], ended))
    }
}

/// One step for each trial that is open or due. `trials` are those of the [`open`] Pods that exist.
pub(crate) fn plan(view: &KubernetesView, trials: &BTreeMap<String, Arc<Pod>>, now: Time) -> Vec<Step> {
    view.pods
        .iter()
        .filter(|pod| is_on_a_ready_node(view, pod))
        .filter_map(|pod| step(view, pod, trials, now))
        .collect()
}

fn step(
    view: &KubernetesView,
    pod: &Arc<Pod>,
    trials: &BTreeMap<String, Arc<Pod>>,
    now: Time,
) -> Option<Step> {
    let stored = Record::of(pod);
    let trial = stored.as_ref().and_then(|it| trials.get(&it.pod_name(view)));
    let end = |record: Option<&Record>| {
        let actions = trial.map(|it| pods::delete(it)).into_iter().chain([store(pod, record)]).collect();
        Some(Step { actions, start: None })
    };
    let Some(untried) = Untried::of(view, pod) else { return stored.and_then(|_| end(None)) };
    let is_within = |record: &Record, seconds: i64| (0..seconds).contains(&now.seconds_since(record.since));
    let record = match stored {
        Some(it) if it.is_open && it.subject != untried.subject => return end(None),
        Some(it) if it.is_open => it,
        Some(it) if it.subject == untried.subject && is_within(&it, it.lasts()) => {
            return None;
        }
        Some(it) if it.subject == untried.subject => Record { is_open: true, since: now, ..it },
        _ => Record {
            subject: untried.subject.clone(),
            outcome: None,
            not_repeated: None,
            is_open: true,
            since: now,
        },
    };
    let overdue = || match trial.and_then(|it| it.spec.as_ref()) {
        // The kubelet pulls nothing else until an injected init container has ended.
        Some(spec) if spec.init_containers.is_none() => {
            Outcome::Failed(format!("has not pulled {} within {WITHIN} s", untried.images()))
        }
        _ => Outcome::Skipped(format!("the Pod that tries them did not start within {WITHIN} s")),
    };
    if let Some(outcome) =
        trial.and_then(|it| trial_pod::outcome(it)).or_else(|| (!is_within(&record, WITHIN)).then(overdue))
    {
        return end(Some(&ended(&record, outcome, now)));
    }
    if trial.is_some() {
        return Some(Step::default());
    }
    let pods = [true, false].map(|is_small| {
        let containers = trial_pod::containers(untried.template, &untried.containers, is_small);
        trial_pod::render(&record.pod_name(view), pod, untried.template, &containers)
    });
    Some(Step {
        actions: vec![store(pod, Some(&record))],
        start: Some(Start { pods, beside: pod.clone(), record }),
    })
}

/// A trial that could not be repeated keeps its result.
fn ended(record: &Record, outcome: Outcome, since: Time) -> Record {
    let (outcome, not_repeated) = match (&record.outcome, outcome) {
        (Some(earlier), Outcome::Skipped(why)) => (earlier.clone(), Some(why)),
        (_, outcome) => (outcome, None),
    };
    Record { subject: record.subject.clone(), outcome: Some(outcome), not_repeated, is_open: false, since }
}

/// Otherwise no trial could run, and the Pod has nothing to lose.
fn is_on_a_ready_node(view: &KubernetesView, pod: &Pod) -> bool {
    pods::node_name(pod)
        .and_then(|it| ready_condition(view.nodes.get(it)?))
        .is_some_and(|it| it.status == "True")
}

/// It fails if the cache is behind, so that no Pod is created for a trial that has ended.
fn store(pod: &Pod, record: Option<&Record>) -> Action {
    let key = ["metadata", "annotations", IMAGE_TRIAL];
    let patch = PatchBuilder::new()
        .unchanged(&pod.uid().unwrap_or_default(), &pod.resource_version().unwrap_or_default());
    let patch = match record {
        Some(record) => {
            patch.ensure_map("annotations", !pod.annotations().is_empty()).add(key, json!(record).to_string())
        }
        None => patch.remove(key),
    };
    pods::pod_patch(pod, patch)
}
