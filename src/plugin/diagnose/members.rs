//! Chooses the member in which a command of Garage runs.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::names::label;
use holdfast_crds::operations::rollout::RenewedMember;
use holdfast_crds::resources::node::GarageNode;
use holdfast_reconciler::observe::kubernetes::has_ready_condition;
use holdfast_reconciler::site::members::identity::incarnation;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::backend::is_pod_of;
use crate::cluster::SiteView;
use crate::{Failure, request};
use holdfast_terminal::code;

/// The container of a member's Pod that runs Garage.
pub(crate) const GARAGE: &str = "garage";

/// A member in which Garage runs.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Chosen {
    pub member: MemberName,
    pub pod: String,
    /// Why its answers may be wrong. Only a member that was named can have a fault.
    pub fault: Option<&'static str>,
}

/// The member that is named, or else a healthy one. Members that have caught up and are not about to restart come first.
pub(crate) fn choose(site: &SiteView, pods: &[Pod], named: Option<&str>) -> Result<Chosen, Failure> {
    let named = named.map(|word| request::member_named(site, word)).transpose()?;
    let mut members: Vec<(MemberName, &GarageNode)> =
        site.members().filter_map(|node| Some((node.member()?, node))).collect();
    members.retain(|(member, _)| named.as_ref().is_none_or(|named| named == member));
    members.sort_by(|a, b| a.0.cmp(&b.0));
    let (mut usable, mut faults) = (Vec::new(), Vec::new());
    for (member, node) in members {
        let Some(pod) = pods.iter().find(|pod| is_pod_of(pod, &member) && incarnation(pod).is_some()) else {
            faults.push(format!("{member} is not running"));
            continue;
        };
        match fault(site, &member, node, pod) {
            Some(fault) if named.is_none() => faults.push(format!("{member} {fault}")),
            fault => usable
                .push((drawbacks(site, &member, node, pod), Chosen { member, pod: pod.name_any(), fault })),
        }
    }
    if let Some((_, chosen)) = usable.into_iter().min_by_key(|(drawbacks, _)| *drawbacks) {
        return Ok(chosen);
    }
    let (name, faults, status) =
        (site.name(), faults.join("; "), format!("`kubectl holdfast status{}`", site.arguments()));
    let what = match named {
        Some(_) => format!("{name}: {faults}. Name another member, or check {status}"),
        None if faults.is_empty() => format!("{name} has no members; check {status}"),
        None => format!(
            "{name} has no healthy member: {faults}. Check {status}, or name a running member with --member"
        ),
    };
    Err(Failure::with(code::ACT, what))
}

/// Why a running member is not healthy.
fn fault(site: &SiteView, member: &MemberName, node: &GarageNode, pod: &Pod) -> Option<&'static str> {
    let maintenance = site.cluster.service().filter(|maintenance| maintenance.is_under_way());
    let is_serviced = site.cluster.annotation(key::OUT_OF_SERVICE) == Some(member.to_string().as_str())
        && !holdfast_reconciler::site_requests::pending::is_spent(&site.cluster, key::OUT_OF_SERVICE)
        || maintenance.is_some_and(|maintenance| {
            [maintenance.member_name(), maintenance.successor()].iter().flatten().any(|it| it == member)
        });
    let is_ready = has_ready_condition(pod);
    let status = node.status.clone().unwrap_or_default();
    let faults = [
        (is_serviced, "is held or being replaced"),
        (
            node.removal_annotation().is_some() || site.cluster.excluded_members().contains(member),
            "is being removed",
        ),
        (!status.in_layout, "has no role in the layout"),
        (!status.connected, "is not connected"),
        (!is_ready, "has a Pod that is not ready"),
        (
            status.observed_pod_uid != pod.metadata.uid,
            "has a Pod whose identity the operator has not confirmed",
        ),
    ];
    faults.into_iter().find_map(|(applies, fault)| applies.then_some(fault))
}

/// What makes a healthy member a worse choice, the worst first.
fn drawbacks(site: &SiteView, member: &MemberName, node: &GarageNode, pod: &Pod) -> [bool; 3] {
    [
        node.status.as_ref().is_some_and(|status| status.refill.is_some()),
        !pod.labels().contains_key(label::CAUGHT_UP),
        site.cluster.renewed_member().and_then(RenewedMember::member_name).as_ref() == Some(member),
    ]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    use crate::report::tests::{cluster, member};

    /// The objects of a healthy site with three members, and the names of these.
    struct World {
        cluster: Value,
        nodes: Vec<Value>,
        pods: Vec<Value>,
        names: Vec<String>,
    }

    impl World {
        fn new(on_claims: bool) -> Self {
            let cluster = json!(cluster(&json!({}), &json!({})));
            let mut world = Self { cluster, nodes: Vec::new(), pods: Vec::new(), names: Vec::new() };
            for n in 1..=3 {
                let mut node = json!(member(n));
                node["status"] =
                    json!({"inLayout": true, "connected": true, "observedPodUid": format!("uid-{n}")});
                let mut labels = json!({label::CAUGHT_UP: "true"});
                if on_claims {
                    node["spec"] = json!({"clusterRef": {"name": "site-a"}, "zone": "z"});
                    node["metadata"]["annotations"] = json!({});
                    labels[label::NODE] = node["metadata"]["name"].clone();
                } else {
                    labels[label::NODE_LOCAL_POOL] = json!("fast");
                }
                world.names.push(if on_claims { format!("n{n}") } else { format!("fast/kn-{n}") });
                world.nodes.push(node);
                world.pods.push(json!({
                    "metadata": {"name": format!("pod-{n}"), "uid": format!("uid-{n}"), "labels": labels},
                    "spec": {"nodeName": format!("kn-{n}"), "containers": []},
                    "status": {"phase": "Running", "podIP": "10.0.0.1", "conditions": [{"type": "Ready", "status": "True"}],
                        "containerStatuses": [{"name": "garage", "containerID": "c", "image": "", "imageID": "", "ready": true,
                            "restartCount": 0, "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}}]},
                }));
            }
            world
        }

        fn choose(&self, named: Option<&str>) -> Result<Chosen, Failure> {
            let nodes = serde_json::from_value(json!(self.nodes)).unwrap();
            let site = SiteView::new(serde_json::from_value(self.cluster.clone()).unwrap(), nodes);
            choose(&site, &serde_json::from_value::<Vec<Pod>>(json!(self.pods)).unwrap(), named)
        }
    }

    type Change = fn(&mut World);

    #[test]
    fn a_member_with_a_fault_is_used_only_if_it_is_named() {
        let faults: [Change; 6] = [
            |it| it.cluster["metadata"]["annotations"][key::OUT_OF_SERVICE] = json!(it.names[0]),
            |it| it.nodes[0]["metadata"]["annotations"]["garage.rajsingh.info/drain"] = json!("true"),
            |it| it.nodes[0]["status"]["inLayout"] = json!(false),
            |it| it.nodes[0]["status"]["connected"] = json!(false),
            |it| it.pods[0]["status"]["conditions"][0]["status"] = json!("False"),
            |it| it.pods[0]["metadata"]["uid"] = json!("another"),
        ];
        for (on_claims, fault) in [true, false].into_iter().flat_map(|kind| faults.map(|fault| (kind, fault)))
        {
            let mut world = World::new(on_claims);
            assert_eq!(world.choose(None).unwrap().pod, "pod-1");
            fault(&mut world);
            assert_eq!(world.choose(None).unwrap().pod, "pod-2");
            let named = world.choose(Some(&world.names[0])).unwrap();
            assert!(named.pod == "pod-1" && named.fault.is_some(), "{named:?}");

            world.pods.truncate(1);
            let none = world.choose(None).unwrap_err();
            assert!(none.code == code::ACT && none.what.contains(named.fault.unwrap()), "{none:?}");
            let stopped = world.choose(Some(&world.names[1])).unwrap_err().what;
            assert!(stopped.contains(&format!("{} is not running", world.names[1])), "{stopped}");
        }
    }

    #[test]
    fn a_member_that_may_be_behind_is_the_last_choice() {
        let mut world = World::new(true);
        world.pods[0]["metadata"]["labels"].as_object_mut().unwrap().remove(label::CAUGHT_UP);
        assert_eq!(world.choose(None).unwrap().pod, "pod-2");
        world.pods.truncate(1);
        assert_eq!(world.choose(None).unwrap().pod, "pod-1");
    }
}
