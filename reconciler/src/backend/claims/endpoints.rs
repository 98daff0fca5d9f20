//! F22: the Services of `publicEndpoint`, and the address that each member on claims advertises to other sites.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::names::label;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::{group_size, slot_name};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt as _;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::act::{Action, Kind, Object};
use crate::backend::objects::delete;
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::desired::model::Site;
use crate::site::members::identity;
use crate::site::problem::Problem;
use crate::site::render::labels;
use crate::site::resources::{objects, owners};

const DEFAULT_NODE_PORT: u16 = 30901;

/// `publicEndpoint`, with the options of its type.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Endpoint {
    #[serde(skip)]
    is_node_port: bool,
    labels: Option<BTreeMap<String, String>>,
    annotations: Option<BTreeMap<String, String>>,
    per_node: Option<bool>,
    external_addresses: Option<Vec<String>>,
    base_port: Option<u16>,
}

impl Endpoint {
    /// `None` without one, and for the types that `UnsupportedFields` reports.
    fn read(value: Option<&Value>) -> Result<Option<Self>, String> {
        let Some(value) = value.filter(|value| !value.is_null()) else { return Ok(None) };
        let (is_node_port, options) = match value["type"].as_str() {
            Some("LoadBalancer") => (false, &value["loadBalancer"]),
            Some("NodePort") => (true, &value["nodePort"]),
            Some("ExternalIP" | "Headless") => return Ok(None),
            _ => {
                return Err(format!(
                    "publicEndpoint.type is {}; use LoadBalancer or NodePort",
                    value["type"]
                ));
            }
        };
        let endpoint = Option::<Self>::deserialize(options)
            .map_err(|error| format!("publicEndpoint cannot be read: {error}"))?;
        let endpoint = Self { is_node_port, ..endpoint.unwrap_or_default() };
        if is_node_port && endpoint.external_addresses.iter().flatten().next().is_none() {
            return Err(
                "publicEndpoint.nodePort.externalAddresses is empty; name an address of a Node".to_owned()
            );
        }
        Ok(Some(endpoint))
    }

    fn is_per_node(&self) -> bool {
        !self.is_node_port && self.per_node == Some(true)
    }

    fn node_port(&self) -> u16 {
        self.base_port.filter(|port| *port > 0).unwrap_or(DEFAULT_NODE_PORT)
    }
}

/// A Service that the spec asks for.
struct Wanted {
    name: String,
    /// The GarageNode that it selects. Without one, it selects all members on claims.
    member: Option<String>,
    endpoint: Endpoint,
}

fn members(view: &KubernetesView) -> impl Iterator<Item = &GarageNode> {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values()).map(AsRef::as_ref);
    nodes.filter(|node: &&GarageNode| node.member().is_some_and(|member| member.garage_node().is_some()))
}

/// The ordinal of a member of the default group.
fn ordinal(view: &KubernetesView, node: &GarageNode) -> Option<usize> {
    let slot = node
        .labels()
        .get(label::AUTO_NODE_SLOT)
        .filter(|_| node.labels().contains_key(label::APP_MANAGED_BY))?;
    slot.rsplit_once('-')?
        .1
        .parse()
        .ok()
        .filter(|ordinal| slot_name(&view.cluster.name_any(), *ordinal) == *slot)
}

/// All Services, or why an endpoint is invalid.
fn wanted(view: &KubernetesView) -> Result<Vec<Wanted>, String> {
    let (cluster, mut all) = (&view.cluster, Vec::new());
    if cluster.has_dormant_federation_fields() {
        return Ok(all);
    }
    let name = cluster.name_any();
    match Endpoint::read(cluster.spec.public_endpoint.as_ref()).map_err(|why| format!("spec.{why}"))? {
        Some(endpoint) if endpoint.is_per_node() => {
            // A Service outlasts a GarageNode that is created again, because its address would not come back.
            let slots =
                (0..group_size(&cluster.spec).min(super::group::LIMIT)).map(|at| (at, slot_name(&name, at)));
            let mut slots: BTreeMap<usize, String> = slots.collect();
            slots.extend(members(view).filter_map(|node| Some((ordinal(view, node)?, node.name_any()))));
            let service = |(at, member)| Wanted {
                name: format!("{name}-{at}-rpc"),
                member: Some(member),
                endpoint: endpoint.clone(),
            };
            all.extend(slots.into_iter().map(service));
        }
        Some(endpoint) => all.push(Wanted { name: format!("{name}-rpc"), member: None, endpoint }),
        None => {}
    }
    // garage-operator copies the cluster's endpoint to a generated GarageNode.
    for node in members(view).filter(|node| ordinal(view, node).is_none()) {
        let name = node.name_any();
        let endpoint = Endpoint::read(node.spec.public_endpoint.as_ref())
            .map_err(|why| format!("GarageNode {name}: spec.{why}"))?;
        all.extend(endpoint.map(|endpoint| Wanted {
            name: format!("{name}-rpc"),
            member: Some(name),
            endpoint,
        }));
    }
    Ok(all)
}

/// The names of the Services that the cache lacks. It has only those with the site's label.
pub(crate) fn not_cached(view: &KubernetesView) -> BTreeSet<String> {
    wanted(view)
        .into_iter()
        .flatten()
        .map(|it| it.name)
        .filter(|name| !view.services.contains_key(name))
        .collect()
}

/// Whether the GarageCluster or one of its GarageNodes owns the Service, or did before a restore.
fn belongs_to_site(site: &Site, view: &KubernetesView, service: &Service) -> bool {
    let is_of_site = |uid: &String| {
        *uid == site.id.uid
            || view
                .garage_nodes
                .iter()
                .flat_map(|nodes| nodes.values())
                .any(|node| node.uid().as_ref() == Some(uid))
    };
    service.owner_references().iter().any(|owner| is_of_site(&owner.uid))
        || owners::is_orphan(&site.id, &json!(service))
}

/// How other sites reach a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Address {
    /// At its Pod's address.
    None,
    /// At an address of its own, which its role also names.
    Own(String),
    /// At the address of the whole site, which no other member uses.
    OfSite(String),
    /// This Service has no address yet.
    Pending(String),
}

impl Wanted {
    /// `None` if a Service of the user has its name.
    fn address(&self, site: &Site, view: &KubernetesView, found: fn(String) -> Address) -> Option<Address> {
        let service = view.services.get(&self.name);
        if service.is_some_and(|service| !belongs_to_site(site, view, service)) {
            return None;
        }
        let (host, port) = if self.endpoint.is_node_port {
            (self.endpoint.external_addresses.iter().flatten().next(), self.endpoint.node_port())
        } else {
            let ingress =
                service.and_then(|it| it.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?.first());
            (
                ingress.and_then(|it| it.ip.iter().chain(&it.hostname).find(|it| !it.is_empty())),
                site.ports.rpc,
            )
        };
        Some(match host {
            Some(host) if host.contains(':') => found(format!("[{host}]:{port}")),
            Some(host) => found(format!("{host}:{port}")),
            None => Address::Pending(self.name.clone()),
        })
    }
}

/// The Service that the `publicEndpoint` of a gateway asks for, and its address. An edge gateway has no GarageNode.
pub(super) fn of_gateway(
    site: &Site,
    view: &KubernetesView,
    node: Option<String>,
    endpoint: Option<&Value>,
) -> Result<Option<(Object, Address)>, String> {
    let Some(endpoint) = Endpoint::read(endpoint)? else { return Ok(None) };
    let wanted =
        Wanted { name: format!("{}-rpc", node.as_ref().unwrap_or(&site.id.name)), member: node, endpoint };
    let mut service = render(site, &wanted);
    service.value["metadata"]["labels"][label::TIER] = label::TIER_GATEWAY.into();
    if wanted.member.is_none() {
        service.value["spec"]["selector"] = labels::gateway_selector(&site.id);
    }
    Ok(Some((service, wanted.address(site, view, Address::Own).unwrap_or(Address::None))))
}

/// The address of each member, by the name of its GarageNode.
pub(super) fn addresses(site: &Site, view: &KubernetesView) -> BTreeMap<String, Address> {
    // `plan` reports an invalid endpoint.
    let services = wanted(view).unwrap_or_default();
    let given = |address: Option<&String>| {
        Some(identity::with_port(site, address.filter(|it| !it.is_empty())?.clone()))
    };
    let of_service = |member: Option<String>, found: fn(String) -> Address| {
        services.iter().find(|it| it.member == member)?.address(site, view, found)
    };
    let own = |node: &GarageNode| {
        let address = given(node.spec.network.as_ref().and_then(|network| network.rpc_public_addr.as_ref()));
        address
            .map(Address::Own)
            .or_else(|| of_service(Some(node.name_any()), Address::Own))
            .unwrap_or(Address::None)
    };
    let mut all: BTreeMap<String, Address> = members(view).map(|node| (node.name_any(), own(node))).collect();
    let (spec, count) = (&view.cluster.spec, all.len());
    let mut without: Vec<&mut Address> =
        all.values_mut().filter(|address| **address == Address::None).collect();
    // Several members that advertised one address would send their peers to each other.
    if let [only] = without.as_mut_slice()
        && count >= group_size(spec)
        && !view.cluster.has_dormant_federation_fields()
    {
        let address = given(spec.network.as_ref().and_then(|network| network.rpc_public_addr.as_ref()));
        **only = address
            .map(Address::OfSite)
            .or_else(|| of_service(None, Address::OfSite))
            .unwrap_or(Address::None);
    }
    all
}

fn render(site: &Site, wanted: &Wanted) -> Object {
    let (endpoint, rpc) = (&wanted.endpoint, site.ports.rpc);
    let mut port = json!({"name": "rpc", "port": rpc, "targetPort": rpc, "protocol": "TCP"});
    if endpoint.is_node_port {
        port["nodePort"] = endpoint.node_port().into();
    }
    let selector = match &wanted.member {
        Some(member) => json!({label::CLUSTER: site.id.name, label::NODE: member}),
        None => json!({label::CLUSTER: site.id.name, label::STORAGE_GROUP: label::STORAGE_GROUP_DEFAULT}),
    };
    let service = json!({
        "metadata": {
            "name": wanted.name, "namespace": site.id.namespace, "ownerReferences": labels::owner(&site.id),
            "labels": labels::with_user(&endpoint.labels.clone().unwrap_or_default(), labels::cluster(&site.id)),
            "annotations": endpoint.annotations.clone().unwrap_or_default(),
        },
        "spec": {
            "type": if endpoint.is_node_port { "NodePort" } else { "LoadBalancer" },
            "selector": selector, "ports": [port], "publishNotReadyAddresses": true,
        },
    });
    Object::new(Kind::Service, service)
}

/// Creates and updates the Services, and deletes those that nothing asks for. One that another object owns is left alone.
pub(crate) fn plan(
    site: &Site,
    view: &KubernetesView,
    actions: &mut Vec<Action>,
    problems: &mut Vec<Problem>,
) {
    let all = match wanted(view) {
        Ok(all) => all,
        Err(why) => return problems.push(Problem::new(PoolsReason::ConfigurationInvalid, why)),
    };
    for wanted in &all {
        let found = view.services.get(&wanted.name).map(|service| json!(service.as_ref()));
        if found.as_ref().is_none_or(|it| owners::is_ours(&site.id, it) || owners::is_orphan(&site.id, it)) {
            actions.extend(objects::reconcile(&site.id, render(site, wanted), found, problems));
        }
    }
    if view.cluster.has_dormant_federation_fields()
        || view.cluster.spec.gateway.is_some() && view.cluster.has_dormant_gateways()
    {
        return;
    }
    let is_unwanted = |name: &String| {
        name.ends_with("-rpc") && *name != site.id.name && all.iter().all(|it| it.name != *name)
    };
    let unwanted = view.services.iter().filter(|(name, service)| {
        is_unwanted(name)
            && !is_of_gateway(&service.metadata)
            && owners::is_ours(&site.id, &json!(service.as_ref()))
    });
    actions.extend(unwanted.filter_map(|(_, service)| delete(Kind::Service, service.as_ref())));
}
