//! N163: a new site does not take the clients of another Garage, whose Service selects Pods by the same common labels.

use holdfast_crds::names::label;
use holdfast_crds::reports::conditions::PoolsReason;
use k8s_openapi::api::core::v1::{Pod, Service, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::site::members::moved_in;
use crate::site::problem::Problem;
use crate::site::recovery;
use crate::site::render::labels;

/// The key in [`KubernetesView::refused_pods`] for the result of [`find`].
pub(crate) const KEY: &str = "ForeignService";

/// Whether nothing shows that the site has ever had a member or a gateway.
pub(crate) fn is_new(view: &KubernetesView) -> bool {
    let mut nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    view.pods.is_empty()
        && !view.claims.values().any(|claim| claim.labels().contains_key(label::CLUSTER))
        && !nodes.any(|node| node.member().is_some() && node.status.as_ref().is_some_and(|it| it.in_layout))
        && view.cluster.id().is_some_and(|id| !recovery::has_pool_disks(&id, view))
}

/// Whether the Services of the namespace must be read. The cache has only those with the label of the site.
pub(crate) fn is_possible(view: &KubernetesView) -> bool {
    let (spec, Some(id)) = (&view.cluster.spec, view.cluster.id()) else { return false };
    let has_both = [id.headless_service(), id.name].iter().all(|name| view.services.contains_key(name));
    if view.cluster.runs_edge_gateways() {
        return spec.gateway_replicas() > 0 && is_new(view);
    }
    spec.storage.is_some() && spec.connect_to.is_none() && (!has_both || is_new(view))
}

/// Describes a Service that has a name which the site needs, or that would send the S3 clients of other `pods` to its members.
pub(crate) fn find(view: &KubernetesView, services: &[Service], pods: &[Pod]) -> Option<String> {
    let id = view.cluster.id()?;
    let foreign = || services.iter().filter(|it| it.labels().get(label::CLUSTER) != Some(&id.name));
    if let Some(name) =
        foreign().map(Service::name_any).find(|it| *it == id.name || *it == id.headless_service())
    {
        return Some(format!("Service {name} exists and does not belong to this GarageCluster"));
    }
    let own = labels::cluster(&id);
    let s3 = view.cluster.spec.s3_api.as_ref().and_then(|it| it.bind_port).unwrap_or(3900);
    let is_s3 = |port: &ServicePort| match &port.target_port {
        Some(IntOrString::String(name)) => name == "s3",
        Some(IntOrString::Int(number)) => *number == s3,
        None => port.port == s3,
    };
    foreign().find_map(|service| {
        let spec = service.spec.as_ref().filter(|spec| spec.ports.iter().flatten().any(is_s3))?;
        let selector = spec.selector.as_ref().filter(|it| !it.is_empty())?;
        let is_selected =
            |pod: &&Pod| selector.iter().all(|(key, value)| pod.labels().get(key) == Some(value));
        let other =
            pods.iter().filter(is_selected).find(|it| it.labels().get(label::CLUSTER) != Some(&id.name))?;
        selector.iter().all(|(key, value)| own.get(key).is_some_and(|it| it == value)).then(|| {
            format!(
                "Service {} would select its members as well as Pod {}",
                service.name_any(),
                other.name_any()
            )
        })
    })
}

/// Why a new site starts no member.
pub(crate) fn pause(view: &KubernetesView) -> Option<Problem> {
    let why = view.refused_pods.get(KEY).filter(|_| is_new(view) && !moved_in::is_whole_site(view))?;
    let message = format!(
        "this site starts no Pod, because {why}. The clients of another Garage could reach an empty one. Create the site under \
         another name or in another namespace, or remove that Service. To take that Garage over, use `kubectl holdfast migrate` \
         with --statefulset or --deployment"
    );
    Some(Problem::new(PoolsReason::ConfigurationInvalid, message))
}

/// N175: whether the site still shares the Services of the workload that its members come from.
pub(crate) fn is_shared(view: &KubernetesView) -> bool {
    view.refused_pods.contains_key(KEY) && moved_in::is_whole_site(view)
}

/// A site that has members keeps running.
pub(crate) fn note(warnings: &mut Vec<String>, view: &KubernetesView) {
    if is_shared(view) {
        warnings.push("the site uses the Services of its old Pods until its move is complete".to_owned());
    } else if let Some(why) = view.refused_pods.get(KEY).filter(|_| !is_new(view)) {
        warnings.push(format!("{why}, so its clients may reach another Garage or a member that cannot serve them: remove or rename it"));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{from_value, json};

    use super::*;
    use crate::testing::sim::pools::World;

    #[test]
    fn a_service_of_another_garage_stops_only_a_new_site() {
        let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3"]);
        let labels = json!({label::APP_NAME: "garage"});
        let other = [from_value(json!({"metadata": {"name": "old-0", "labels": labels}})).unwrap()];
        for (name, port, pods, is_found) in [
            ("site-a", 80, &[][..], true),
            ("s3", 3900, &other, true),
            ("s3", 3900, &[], false),
            ("metrics", 3903, &other, false),
        ] {
            let service =
                json!({"metadata": {"name": name}, "spec": {"selector": labels, "ports": [{"port": port}]}});
            assert_eq!(
                find(&world.kubernetes(), &[from_value(service).unwrap()], pods).is_some(),
                is_found,
                "{name}"
            );
        }
        for runs in [false, true] {
            let mut observation = world.observe();
            observation.kubernetes.refused_pods.insert(KEY.to_owned(), "Service site-a exists".to_owned());
            let condition = world.plan_on(&observation).condition.unwrap();
            assert!(
                condition.is_true() == runs && condition.message.contains("Service site-a"),
                "{condition:?}"
            );
            world.settle();
        }
    }
}
