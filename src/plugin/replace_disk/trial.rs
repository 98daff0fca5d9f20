//! H50: tries what a replacement will need while its member still runs.

use std::time::Duration;

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_reconciler::admission::Freed;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::{Map, Value};
use tokio::time::{Instant, sleep};

use super::check;
use super::record::Record;
use crate::backend::is_pod_of;
use crate::cluster::{Cluster, Site};
use crate::disk_task::Task;
use crate::helper_pod::spec::CONTAINER;
use crate::helper_pod::{self, State, state};
use crate::machines::Machine;
use crate::{Failure, code};

/// How long a Node may take to pull the image and to run it.
const WITHIN: Duration = Duration::from_secs(120);
/// What the trial asks for instead of Garage's resources, because it runs beside Garage.
const SMALL: [(&str, &str); 3] = [("cpu", "100m"), ("memory", "64Mi"), ("ephemeral-storage", "16Mi")];

/// What a replacement will need. `machine` is the state of its member's Node.
pub struct Trial<'a> {
    pub api: &'a Cluster,
    pub site: &'a Site,
    pub record: &'a Record,
    pub machine: Machine,
}

impl Trial<'_> {
    /// The spec of the Pod that will work on the disks. A successor that the pool already selects gets none.
    async fn spec(&self) -> Result<Option<Value>, Failure> {
        let swap = self.record.swap();
        if swap.successor().is_some_and(|successor| self.site.record_of(&successor).is_some()) {
            return Ok(None);
        }
        Box::pin(swap.check(self.api, self.site, self.machine, &self.record.image)).await.map(Some)
    }

    fn refuse(&self, why: &str) -> Failure {
        Failure::with(code::ACT, format!("nothing was changed on {}, because {why}", self.record.member))
    }

    /// Creates the Pod and the new claims as dry runs.
    pub async fn ask_admission(&self) -> Result<(), Failure> {
        let Some(spec) = self.spec().await? else { return Ok(()) };
        let mut running = self.site.machines.pods.iter().filter(|pod| is_pod_of(pod, &self.record.member));
        let freed = running.find_map(|pod| pod.spec.as_ref()).map_or(Freed::Nothing, Freed::Pod);
        let refusal = match Box::pin(self.api.refusal(&check::pod(self.record, spec)?, freed)).await {
            Some(why) => Some(format!("the Pod that works on its disks ({why})")),
            None => Box::pin(self.record.swap().refusal(self.api, self.site)).await?,
        };
        refusal.map_or(Ok(()), |what| {
            Err(self.refuse(&format!(
                "the API server would refuse {what}; change the site's spec, or that policy or quota"
            )))
        })
    }

    /// Runs the image on the Node that will need it. If that cannot be done, it only warns.
    pub async fn run_image(&self) -> Result<(), Failure> {
        let Some(spec) = self.spec().await? else { return Ok(()) };
        let own = self.record.node.as_ref().filter(|_| self.machine == Machine::Ready);
        let untried = match self.record.to_node.as_ref().or(own) {
            Some(node) => Box::pin(self.run_on(node, &spec)).await?,
            None => Some(format!("the Node of {} is not Ready", self.record.member)),
        };
        if let Some(why) = untried {
            let image = spec["containers"][0]["image"].as_str().unwrap_or_default();
            eprintln!(
                "warning: the image {image} was not tried, because {why}. The replacement will need it on the Node with the new disks"
            );
        }
        Ok(())
    }

    /// Returns why the trial has no result, if it has none.
    async fn run_on(&self, node: &KubernetesNodeName, spec: &Value) -> Result<Option<String>, Failure> {
        let name = format!("{}-image-trial", self.record.member.to_string().replace('/', "-"));
        helper_pod::remove(self.api, &name).await?;
        let mut refusal = None;
        // A LimitRange may require more than the small amounts.
        for is_small in [true, false] {
            let pod = helper_pod::spec::pod(&name, &beside_garage(spec, node, is_small))?;
            match Box::pin(self.api.refusal(&pod, Freed::Nothing)).await {
                Some(why) => drop(refusal.get_or_insert(why)),
                None => return Box::pin(self.watch(&pod, node)).await,
            }
        }
        Ok(refusal.map(|why| format!("the API server admits no further Pod now ({why})")))
    }

    async fn watch(&self, pod: &Pod, node: &KubernetesNodeName) -> Result<Option<String>, Failure> {
        let created = self.api.create(pod).await?;
        eprintln!("trying the image on Node {node}");
        let begun = Instant::now();
        let result = loop {
            let Some(pod) = self.api.get::<Pod>(&created.name_any()).await? else {
                break Ok(Some("its Pod was deleted".to_owned()));
            };
            let has_ended = state::container(&pod, CONTAINER).terminated.is_some();
            match State::of(Some(&pod), CONTAINER) {
                State::Passed => break Ok(None),
                State::NoImage(_) => break Err(state::no_image(&pod, CONTAINER)),
                // The kubelet rejected the Pod for lack of resources.
                State::Failed(why) if !has_ended => {
                    break Ok(Some(format!("Node {node} did not run its Pod ({why})")));
                }
                State::Failed(why) | State::Refused(why) | State::NotStarted(why) => {
                    break Err(format!(
                        "the Pod that will work on its disks cannot run ({why}); --image selects an image with the tools of BusyBox"
                    ));
                }
                _ if begun.elapsed() > WITHIN => {
                    break Ok(Some(format!("Node {node} did not run it within {} s", WITHIN.as_secs())));
                }
                _ => sleep(helper_pod::POLL).await,
            }
        };
        self.api.delete(&created, None).await?;
        result.map_err(|why| self.refuse(&format!("on Node {node}, {why}")))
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
    for amounts in
        container["resources"].as_object_mut().into_iter().flat_map(Map::values_mut).filter(|_| is_small)
    {
        let kept = SMALL.into_iter().filter(|(name, _)| amounts.get(name).is_some());
        *amounts =
            kept.map(|(name, amount)| (name.to_owned(), Value::from(amount))).collect::<Map<_, _>>().into();
    }
    helper_pod::assign(&mut spec, &Task::Nothing);
    spec
}
