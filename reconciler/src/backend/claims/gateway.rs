//! The StatefulSets of gateways. They are rendered like that of a member, from a GarageNode and its tier (E1).

use std::collections::BTreeSet;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::workload::GATEWAY_DATA_MARKER;
use holdfast_crds::names::label;
use holdfast_crds::operations::gateways::tier_name;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::resources::node::{GarageNode, GarageNodeSpec, NodeNetwork};
use holdfast_crds::resources::spec::PvcRetention;
use holdfast_crds::resources::v1beta2::GatewayTier;
use holdfast_crds::storage::claims::{Volumes, gateway_storage};
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::endpoints::{self, Address};
use super::render::{self, Workload};
use super::spec::{self, Tier};
use super::workloads::{self, RETENTION, patch};
use super::{switch, volumes};
use crate::act::{Action, Kind};
use crate::backend::objects::delete;
use crate::backend::scope::Scope;
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::desired::model::{AskedImage, GatewayPod, OnClaims, Settings, Site};
use crate::site::desired::template;
use crate::site::members::identity;
use crate::site::pods;
use crate::site::problem::Problem;
use crate::site::render::labels;
use crate::site::resources::secrets::Ready;
use crate::site::resources::{objects, owners};

/// The site as its gateways are rendered from it.
pub(crate) fn site_for_gateways(mut site: Site) -> Site {
    // These belong to operations on the members.
    (site.engine_chooser, site.layout_switch) = (None, None);
    // E4: a gateway must not find the storage nodes before the operator has compared it with them.
    site.toml.bootstrap_peers.clear();
    (site.toml.kubernetes_discovery, site.toml.consul_discovery) = (None, None);
    site
}

/// Plans the workloads of gateways.
pub(crate) struct Planner<'a> {
    pub(crate) site: &'a Site,
    pub(crate) ready: &'a Ready,
    pub(crate) view: &'a KubernetesView,
    pub(crate) settings: &'a Settings,
    pub(crate) plan: &'a mut Plan,
}

/// What the workloads need.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) actions: Vec<Action>,
    pub(crate) problems: Vec<Problem>,
    /// Differences from the spec with which the gateways work.
    pub(crate) remarks: Vec<String>,
    /// The names of the configurations and Services that the gateways use.
    pub(crate) in_use: BTreeSet<String>,
}

impl Planner<'_> {
    /// Plans the StatefulSet of all edge gateways.
    pub(crate) fn edge(&mut self, tier: &GatewayTier, replicas: i32) {
        let spec = &self.view.cluster.spec;
        let of_network = spec.network.as_ref().and_then(|it| it.rpc_public_addr.as_ref());
        let rpc_public_addr =
            tier.rpc_public_addr.iter().chain(of_network).find(|it| !it.is_empty()).cloned();
        let as_node = GarageNodeSpec {
            storage: Some(gateway_storage(tier.metadata.as_ref())),
            network: Some(NodeNetwork { rpc_public_addr }),
            public_endpoint: spec.public_endpoint.clone(),
            ..GarageNodeSpec::default()
        };
        let mut node = GarageNode::new(&tier_name(&self.site.id.name), as_node);
        node.metadata.uid = Some(self.site.id.uid.clone());
        self.workload(&node, replicas, false);
    }

    /// Plans the StatefulSet of one GarageNode.
    pub(crate) fn workload(&mut self, node: &GarageNode, replicas: i32, is_leaving: bool) {
        if let Err(why) = self.describe(node).and_then(|gateway| self.apply(&gateway, replicas, is_leaving)) {
            let message = format!("the operator does not apply gateway {}: {why}", node.name_any());
            self.plan.problems.push(Problem::new(PoolsReason::ConfigurationInvalid, message));
        }
    }

    fn describe(&mut self, node: &GarageNode) -> Result<OnClaims, String> {
        let (site, cluster) = (self.site, &self.view.cluster.spec);
        let name = MemberName::on_claims(&node.name_any()).ok_or("its name is not valid for a Pod")?;
        let own =
            cluster.gateway.as_ref().map(|it| Tier { pod: &it.pod, env: &it.env, env_from: &it.env_from });
        let tier = own
            .or_else(|| cluster.storage.as_ref().map(Tier::from))
            .ok_or("its GarageCluster has no tier")?;
        let (volumes, empty_dir) = Volumes::of_gateway(node.spec.storage.as_ref())?;
        self.check_claim(&volumes.metadata.claim_name(&node.name_any()))?;
        let address = self.address(node)?;
        let mut gateway = spec::member(
            site,
            (tier, self.view),
            self.settings,
            (name, address, Ok(volumes)),
            node,
            &mut self.plan.problems,
        );
        let readiness_probe = cluster.gateway.as_ref().and_then(|it| it.readiness_probe.clone()).unwrap_or_else(|| {
            json!({ "tcpSocket": { "port": "s3" }, "initialDelaySeconds": 2, "periodSeconds": 5, "timeoutSeconds": 3, "failureThreshold": 6 })
        });
        let is_edge = cluster.has_remote_storage();
        gateway.gateway = Some(GatewayPod { is_edge, empty_dir, readiness_probe });
        gateway.has_own_config = !is_edge;
        gateway.template.annotations.insert(GATEWAY_DATA_MARKER.to_owned(), String::new());
        gateway.image = self.image(&gateway);
        Ok(gateway)
    }

    /// E9: a gateway on the claim of a member would take its identity, and could take the claim with it when it leaves.
    fn check_claim(&self, claim: &str) -> Result<(), String> {
        let is_labelled = self
            .view
            .claims
            .get(claim)
            .and_then(|it| it.labels().get(label::TIER))
            .is_some_and(|it| it == label::TIER_STORAGE);
        let uses_it = |member: &OnClaims| {
            member.volumes.iter().flat_map(Volumes::all).any(|it| it.claim_name(member.name()) == claim)
        };
        if is_labelled || self.site.claims.iter().any(uses_it) {
            return Err(format!(
                "claim {claim} belongs to a storage member; give the gateway another name or claim"
            ));
        }
        Ok(())
    }

    fn address(&mut self, node: &GarageNode) -> Result<Address, String> {
        let (site, view) = (self.site, self.view);
        let name = (!view.cluster.spec.has_remote_storage()).then(|| node.name_any());
        let mut address = Address::None;
        if let Some((service, of_service)) =
            endpoints::of_gateway(site, view, name, node.spec.public_endpoint.as_ref())?
        {
            address = of_service;
            self.plan.in_use.insert(service.target().name);
            // garage-operator makes the GarageNode the owner of such a Service.
            let found = view.services.get(&service.target().name).map(|it| json!(**it));
            if found.is_none_or(|it| owners::is_ours(&site.id, &it) || owners::is_orphan(&site.id, &it)) {
                self.plan.actions.extend(objects::service(&site.id, service, view, &mut self.plan.problems));
            }
        }
        let given =
            node.spec.network.as_ref().and_then(|it| it.rpc_public_addr.clone()).filter(|it| !it.is_empty());
        Ok(given.map_or(address, |it| Address::Own(identity::with_port(site, it))))
    }

    /// A gateway gets the image of the members, which has passed their guards. Without a named one, it keeps its own.
    fn image(&self, gateway: &OnClaims) -> String {
        let asked = &gateway.asked_image;
        let of_pool = self.site.pools.first().filter(|_| *asked == self.site.image).map(|pool| &pool.image);
        let of_member = of_pool
            .or_else(|| self.site.claims.iter().find(|it| it.asked_image == *asked).map(|it| &it.image));
        match (asked, of_member) {
            (AskedImage::Named(_), Some(image)) => image.clone(),
            _ => asked.given(
                Scope::of(&gateway.member_name).image(self.view).as_ref().or(of_member).map(String::as_str),
            ),
        }
    }

    fn apply(&mut self, gateway: &OnClaims, replicas: i32, is_leaving: bool) -> Result<(), String> {
        let (site, view) = (self.site, self.view);
        let found = view.stateful_sets.get(gateway.name()).map(AsRef::as_ref);
        // Both were reported when the gateway was read.
        let (Some(volumes), Some(pod), None) = (&gateway.volumes, &gateway.gateway, &gateway.pending_service)
        else {
            return Ok(());
        };
        if found.map_or(is_leaving, |set| set.metadata.deletion_timestamp.is_some()) {
            return Ok(());
        }
        if found.is_some_and(|set| !is_of_gateway(&set.metadata) || workloads::is_anothers(set, gateway)) {
            return Err(
                "a StatefulSet of that name belongs to something else; give the gateway another name"
                    .to_owned(),
            );
        }
        let has_claim = pod.empty_dir.is_none() && volumes.metadata.managed().is_some();
        if let Some(set) = found
            && self.start_over(set, volumes, has_claim)?
        {
            return Ok(());
        }
        let mut config = render::configuration(site, gateway, volumes, self.ready);
        config.object.value["metadata"]["labels"][label::TIER] = label::TIER_GATEWAY.into();
        self.plan.in_use.insert(config.name.clone());
        objects::create_config(&config.object, view, &mut self.plan.actions);
        let workload =
            Workload { site, member: gateway, volumes, config: &config, secrets: &self.ready.mounted, view };
        let mut wanted = workload.stateful_set(replicas, |_| has_claim);
        let retention = self.retention(found, is_leaving);
        wanted.value["spec"][RETENTION] = retention.clone();
        if pod.is_edge {
            wanted.value["metadata"]["ownerReferences"] = labels::owner(&site.id);
            wanted.value["spec"]["selector"]["matchLabels"] = labels::gateway_selector(&site.id);
        }
        let action = match found {
            None => Some(Action::Create(template::created(wanted))),
            // The same write sets `OnDelete`, so a new template restarts no adopted gateway.
            Some(set) => workloads::update(set, wanted, &mut self.plan.problems)?.or_else(|| {
                (stored_retention(set) != retention)
                    .then(|| patch(Kind::StatefulSet, set, |it| it.add(["spec", RETENTION], retention)))
            }),
        };
        self.plan.actions.extend(action);
        Ok(())
    }

    /// A gateway's claim holds nothing that cannot be made again, so Kubernetes applies the policy. Beside storage, a gateway that is
    /// scaled away loses its whole StatefulSet.
    fn retention(&self, found: Option<&StatefulSet>, is_leaving: bool) -> Value {
        let spec = &self.view.cluster.spec;
        let policy = spec.gateway.as_ref().and_then(|it| it.pvc_retention_policy.clone());
        let of = |policy: Option<PvcRetention>| policy.unwrap_or(PvcRetention::Retain);
        match (policy, spec.has_remote_storage()) {
            (None, true) => {
                found.map_or(json!({ "whenDeleted": "Delete", "whenScaled": "Delete" }), stored_retention)
            }
            (Some(it), true) => {
                json!({ "whenDeleted": of(it.when_deleted), "whenScaled": of(it.when_scaled) })
            }
            (policy, false) => {
                let when_deleted =
                    policy.and_then(|it| if is_leaving { it.when_scaled } else { it.when_deleted });
                json!({ "whenDeleted": of(when_deleted), "whenScaled": "Retain" })
            }
        }
    }

    /// The claim template of a StatefulSet cannot be changed. While no Garage runs from a wrong one, this deletes the StatefulSet and
    /// its claims that have no volume, and returns true.
    fn start_over(&mut self, set: &StatefulSet, wanted: &Volumes, has_claim: bool) -> Result<bool, String> {
        let has_other_kind = volumes::has_template(set, &wanted.metadata.name) != has_claim;
        if !has_other_kind && !volumes::templates_contradict(set, wanted, false) {
            return Ok(false);
        }
        let name = set.name_any();
        let is_own = |object: &str, prefix: &str| {
            object.rsplit_once('-').is_some_and(|(start, _)| start.strip_prefix(prefix) == Some(&name))
        };
        let own_pods: Vec<_> = self.view.pods.iter().filter(|pod| is_own(&pod.name_any(), "")).collect();
        let claims: Vec<_> = self
            .view
            .claims
            .iter()
            .filter(|(claim, _)| is_own(claim, "metadata-"))
            .map(|(_, it)| &**it)
            .collect();
        let is_stuck = !claims.is_empty()
            && !claims.iter().any(|it| volumes::is_bound(it))
            && own_pods.iter().all(|pod| pods::ran_on(pod).is_none());
        if is_stuck || switch::replicas(set) == 0 && own_pods.is_empty() {
            self.plan.actions.extend(delete(Kind::StatefulSet, set));
            self.plan.actions.extend(
                claims
                    .into_iter()
                    .filter(|_| is_stuck)
                    .filter_map(|it| delete(Kind::PersistentVolumeClaim, it)),
            );
            return Ok(true);
        }
        let why = format!(
            "StatefulSet {name} keeps the metadata volume that it was created with; see 'Change the volume of a gateway' in the manual"
        );
        if has_other_kind {
            return Err(why);
        }
        self.plan.remarks.push(why);
        Ok(false)
    }
}

fn stored_retention(set: &StatefulSet) -> Value {
    json!(set.spec.as_ref().and_then(|it| it.persistent_volume_claim_retention_policy.as_ref()))
}

/// Lowers the replicas of the edge gateways' StatefulSet. This needs neither a valid spec nor the Secrets.
pub(crate) fn shrink(set: &StatefulSet, replicas: i32) -> Option<Action> {
    (switch::replicas(set) > replicas)
        .then(|| patch(Kind::StatefulSet, set, |it| it.add(["spec", "replicas"], replicas)))
}
