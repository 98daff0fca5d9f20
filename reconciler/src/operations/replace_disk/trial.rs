//! H50: checks the whole plan of a replacement, and tries what it will need, while its member still runs.

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::operations::replace_disk::Record;
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::core::v1::{PersistentVolume, Pod};
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::backend::claims::copy;
use super::backend::{self, Objects, Preview};
use super::check::{self, CONTAINER};
use super::helper_pod::task::Task;
use super::helper_pod::{self, State, state};
use super::next::{self, Next};
use super::{begin, successor};
use crate::act::Action;
use crate::backend::image_trial;
use crate::backend::trial_pod::{self, Outcome};
use crate::controller_runtime::admission::Freed;
use crate::site_requests::backend::is_pod_of;
use crate::site_requests::machines::Machine;
use crate::site_requests::{Api, Error, SiteView};

/// The seconds that a Node may take to pull the image and to run it.
const WITHIN: i64 = 120;

/// What a replacement will need.
pub struct Trial<'a> {
    api: &'a Api,
    site: &'a SiteView,
    record: &'a Record,
    /// The state of its member's Node.
    machine: Machine,
    /// The objects behind the member's disks.
    pub objects: Objects,
    /// The Pod that tries the image.
    pub pod: Option<Pod>,
}

/// How far the trial of the image is.
#[derive(Debug, PartialEq)]
pub enum Tried {
    /// It runs, or no Pod will be needed.
    Passed,
    /// It cannot be tried, as this warning says.
    Skipped(String),
    /// This is next.
    Pending(Next),
}

/// The name of the Pod that tries the image.
pub fn name(site: &SiteView) -> String {
    format!("{}-image-trial", site.cluster.name_any())
}

impl<'a> Trial<'a> {
    /// Reads the objects.
    pub async fn read(
        api: &'a Api,
        site: &'a SiteView,
        record: &'a Record,
        machine: Machine,
    ) -> Result<Self, Error> {
        let objects = Box::pin(Objects::read(api, site, record)).await?;
        Ok(Self { api, site, record, machine, objects, pod: Box::pin(api.get(&name(site))).await? })
    }

    fn refuse(&self, why: &str) -> Error {
        Error::refused(format!("nothing was changed on {}, because {why}", self.record.member))
    }

    /// Checks the options against the Nodes and the disks. The warnings are about `volumes`.
    pub async fn check_plan(&self, volumes: &[PersistentVolume]) -> Result<Preview, Error> {
        let Self { api, site, record, machine, .. } = *self;
        let target = match &record.to_node {
            Some(node) => Box::pin(api.node(node.as_str())).await?,
            None => None,
        };
        begin::check_nodes(site, record, machine, target.as_ref())?;
        let preview = self.objects.preview(site, &record.swap(), volumes)?;
        if let (None, Objects::Claims(member)) = (&record.successor, &self.objects) {
            Box::pin(member.check_users(api, &record.new, &check::name(record))).await?;
        }
        if let (Some(name), Objects::Claims(member)) = (&record.successor, &self.objects) {
            Box::pin(successor::claims::check_plan(api, site, record, member, name)).await?;
        } else if preview.may_get_same_disk
            && !record.pause
            && !record.is_rebuild
            && machine == Machine::Ready
        {
            return Err(Error::refused(format!(
                "nothing was changed, because the provisioner would probably create the new volumes of {} on the same disk as the old \
                 ones. Add --pause to swap that disk while the member is stopped, or name another Node with --to-node",
                record.member
            )));
        }
        if let (true, Objects::Claims(member), Some(node)) =
            (record.copies, &self.objects, site.record_of(&record.member))
            && let Some(why) =
                member.declared.as_ref().and_then(|(_, wanted)| copy::same_disk(site, member, node, wanted))
        {
            return Err(self.refuse(&why));
        }
        Ok(preview)
    }

    /// Creates the Pod and the new claims as dry runs.
    pub async fn ask_admission(&self) -> Result<(), Error> {
        let Some(spec) = self.objects.task(self.site, self.record, self.machine)? else { return Ok(()) };
        let mut running = self.site.machines.pods.iter().filter(|pod| is_pod_of(pod, &self.record.member));
        let freed = running.find_map(|pod| pod.spec.as_ref()).map_or(Freed::Nothing, Freed::Pod);
        let pod = check::pod(self.site, &check::name(self.record), &spec, &Value::Null)?;
        let refusal = match Box::pin(self.api.refusal(&pod, freed)).await {
            Some(why) => Some(format!("the Pod that works on its disks ({why})")),
            None => Box::pin(self.objects.refusal(self.api, self.record)).await,
        };
        refusal.map_or(Ok(()), |what| {
            Err(self.refuse(&format!(
                "the API server would refuse {what}; change the site's spec, or that policy or quota"
            )))
        })
    }

    /// Runs the image on the Node that will need it. The operator accepts the Pod that the plugin has run for the same request.
    pub async fn run_image(&self, now: Time) -> Result<Tried, Error> {
        let Self { site, record, machine, .. } = *self;
        let Some(spec) = self.objects.task(site, record, machine)? else { return Ok(Tried::Passed) };
        let image = spec["containers"][0]["image"].as_str().unwrap_or_default();
        let skipped = |why: String| {
            Tried::Skipped(format!(
                "the image {image} was not tried, because {why}. The replacement will need it on the Node with the new disks"
            ))
        };
        let own = record.node.as_ref().filter(|_| machine == Machine::Ready);
        let Some(node) = record.to_node.as_ref().or(own) else {
            return Ok(skipped(format!("the Node of {} is not Ready", record.member)));
        };
        let subject = json!([record.request, record.identity, node, image, backend::image(site, record)]);
        let wanted = |is_small| {
            let mut spec = beside_garage(&spec, node, is_small);
            // N161 covers only the Node that the member runs on.
            let moved = self.objects.template().filter(|_| record.to_node.is_some());
            if let Some((template, all)) = moved.zip(spec["containers"].as_array_mut()) {
                all.extend(trial_pod::containers(
                    template,
                    &image_trial::other_images(template, [image]),
                    is_small,
                ));
            }
            check::pod(site, &name(site), &spec, &subject)
        };
        let Some(pod) = &self.pod else {
            let mut refusal = None;
            // A LimitRange may require more than the small amounts.
            for pod in [wanted(true)?, wanted(false)?] {
                match Box::pin(self.api.refusal(&pod, Freed::Nothing)).await {
                    Some(why) => drop(refusal.get_or_insert(why)),
                    None => return Ok(Tried::Pending(Next::Do(vec![Action::CreatePod(Box::new(pod))]))),
                }
            }
            return Ok(skipped(format!(
                "the API server admits no further Pod now ({})",
                refusal.unwrap_or_default()
            )));
        };
        let is_late = next::age(pod, now) > WITHIN;
        let fails = |why: String| {
            // The cause may have been removed since.
            if is_late {
                Ok(Tried::Pending(next::remove(pod, now)))
            } else {
                Err(self.refuse(&format!("on Node {node}, {why}")))
            }
        };
        let of_member = trial_pod::outcome(pod);
        match check::state(Some(pod), Some(&wanted(true)?)) {
            State::Absent => Ok(Tried::Pending(next::remove(pod, now))),
            State::Passed if of_member.is_some() => match of_member {
                Some(Outcome::Failed(why)) => fails(format!(
                    "the kubelet {why}; correct the image, load it on the Node, or add its pull secret to spec.imagePullSecrets"
                )),
                _ => Ok(Tried::Passed),
            },
            State::NoImage(_) => fails(state::no_image(pod, CONTAINER)),
            // The kubelet rejected the Pod for lack of resources.
            State::Failed(why) if state::container(pod, CONTAINER).terminated.is_none() => {
                Ok(skipped(format!("Node {node} did not run its Pod ({why})")))
            }
            State::Failed(why) | State::Refused(why) | State::NotStarted(why) => fails(format!(
                "the Pod that will work on its disks cannot run ({why}); --image selects an image with the tools of BusyBox"
            )),
            _ if is_late => Ok(skipped(format!("Node {node} did not run it within {WITHIN} s"))),
            _ => Ok(Tried::Pending(Next::Wait(format!("trying the image on Node {node}")))),
        }
    }
}

/// The same Pod without its volumes and its task. It bypasses the scheduler, whose rules keep it apart from Garage.
fn beside_garage(spec: &Value, node: &KubernetesNodeName, is_small: bool) -> Value {
    let mut spec = spec.clone();
    for field in ["affinity", "nodeSelector", "priorityClassName", "topologySpreadConstraints", "volumes"] {
        spec[field] = Value::Null;
    }
    spec["nodeName"] = node.as_str().into();
    spec["terminationGracePeriodSeconds"] = 0.into();
    spec["activeDeadlineSeconds"] = helper_pod::DEADLINE_SECONDS.into();
    let container = &mut spec["containers"][0];
    container["volumeMounts"] = Value::Null;
    container["resources"] = trial_pod::resources(&container["resources"], is_small);
    helper_pod::assign(&mut spec, &Task::Nothing);
    spec
}
