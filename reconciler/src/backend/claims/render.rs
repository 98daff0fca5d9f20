//! The StatefulSet, the claims and the configuration of a member on claims.

use holdfast_crds::names::{annotation, label};
use holdfast_crds::storage::claims::{ClaimSpec, Volume, Volumes};
use k8s_openapi::api::apps::v1::StatefulSet;
use serde_json::{Map, Value, json};

use super::{defaults, separation};
use crate::act::{Kind, Object};
use crate::observe::KubernetesView;
use crate::site::desired::model::{OnClaims, Site};
use crate::site::desired::toml::quoted;
use crate::site::render::config::{self, MemberConfig};
use crate::site::render::pod::{self, Mounted};
use crate::site::render::{garage_toml, labels, sub_paths};
use crate::site::resources::secrets::Ready;
use crate::site::updates::snapshot_default::INTERVAL;

/// The member's garage.toml.
pub(super) fn configuration(
    site: &Site,
    member: &OnClaims,
    volumes: &Volumes,
    ready: &Ready,
) -> MemberConfig {
    let mut input = site.toml.clone();
    // A member with its own interval has the same file with and without the default.
    if site.has_default_snapshots && member.own_settings.iter().any(|(key, _)| *key == INTERVAL) {
        input.after_consistency_mode.retain(|(key, _)| *key != INTERVAL);
    }
    for (key, value) in &member.own_settings {
        match input.after_consistency_mode.iter_mut().find(|(have, _)| have == key) {
            Some((_, have)) => have.clone_from(value),
            None => input.after_consistency_mode.push((key, value.clone())),
        }
    }
    if let Some(address) = &member.advertised_address {
        input.after_rpc_secret_file.insert(0, ("rpc_public_addr", quoted(address)));
    }
    let paths: Vec<(&str, Option<u64>)> =
        volumes.data.iter().map(|it| (it.mount.as_str(), it.capacity.filter(|_| !it.read_only))).collect();
    let paths = volumes.has_paths().then_some(paths.as_slice());
    let text = garage_toml::with_paths(&input, site.factor, paths, ready.consul_token.as_deref());
    let own = member.has_own_config.then(|| (member.name(), member.uid.as_str()));
    config::of_claims(&site.id, own, &text, ready.token_key.as_ref())
}

/// The names of the configurations of all members.
pub(crate) fn configuration_names(site: &Site, ready: &Ready) -> Vec<String> {
    let name = |member: &OnClaims| Some(configuration(site, member, member.volumes.as_ref()?, ready).name);
    site.claims.iter().filter_map(name).collect()
}

/// The labels of the StatefulSet, its Pod and its claims.
fn member_labels(site: &Site, member: &OnClaims) -> Map<String, Value> {
    let mut all = labels::cluster(&site.id);
    all.insert(label::APP_COMPONENT.into(), label::COMPONENT_NODE.into());
    all.insert(label::NODE.into(), member.name().into());
    all.insert(label::TIER.into(), tier(member).into());
    match &member.gateway {
        None => all.extend([(label::STORAGE_GROUP.into(), label::STORAGE_GROUP_DEFAULT.into())]),
        Some(gateway) if gateway.is_edge => return labels::gateways(&site.id),
        Some(_) => {}
    }
    all
}

const fn tier(member: &OnClaims) -> &'static str {
    if member.gateway.is_some() { label::TIER_GATEWAY } else { label::TIER_STORAGE }
}

/// What a StatefulSet is rendered from.
pub(super) struct Workload<'a> {
    pub(super) site: &'a Site,
    pub(super) member: &'a OnClaims,
    pub(super) volumes: &'a Volumes,
    pub(super) config: &'a MemberConfig,
    pub(super) secrets: &'a Mounted,
    pub(super) view: &'a KubernetesView,
}

impl Workload<'_> {
    /// The StatefulSet. Volumes that are not `templated` name their claim in the Pod template.
    pub(super) fn stateful_set(&self, replicas: i32, templated: impl Fn(&Volume) -> bool) -> Object {
        let Self { site, member, volumes, .. } = self;
        let of_claims = volumes
            .all()
            .filter(|volume| templated(volume))
            .filter_map(|volume| Some(claim_of(site, member, &volume.name, volume.managed()?)));
        let of_claims: Vec<Value> = of_claims.collect();
        let value = json!({
            "metadata": {
                "name": member.name(),
                "namespace": site.id.namespace,
                "labels": member_labels(site, member),
                "ownerReferences": [{
                    "apiVersion": Kind::GarageNode.api_version(),
                    "kind": Kind::GarageNode.as_str(),
                    "name": member.name(),
                    "uid": member.uid,
                    "controller": true,
                    "blockOwnerDeletion": true,
                }],
            },
            "spec": {
                "replicas": replicas,
                "serviceName": site.id.headless_service(),
                "podManagementPolicy": "Parallel",
                "updateStrategy": { "type": "OnDelete" },
                "selector": { "matchLabels": { label::APP_MANAGED_BY: label::MANAGED_BY_WORKLOAD, label::NODE: member.name() } },
                // N66, N75: neither a hold nor a deleted StatefulSet takes a claim with it.
                "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Retain", "whenScaled": "Retain" },
                "template": self.template(templated),
                "volumeClaimTemplates": of_claims,
            },
        });
        Object::new(Kind::StatefulSet, value)
    }

    fn template(&self, templated: impl Fn(&Volume) -> bool) -> Value {
        let Self { site, member, config, secrets, .. } = self;
        let mut volumes = pod::Volumes::with_config(config);
        for volume in self.volumes.all() {
            if templated(volume) {
                volumes.mount(&volume.name, &volume.mount, false);
            } else if let Some(empty_dir) = member.gateway.as_ref().and_then(|it| it.empty_dir.as_ref()) {
                volumes.add(&volume.name, &volume.mount, false, json!({ "emptyDir": empty_dir }));
            } else {
                let source =
                    json!({ "persistentVolumeClaim": { "claimName": volume.claim_name(member.name()) } });
                volumes.add(&volume.name, &volume.mount, false, source);
            }
        }
        if member.gateway.is_some() {
            volumes.add_empty_data();
        }
        for file in &secrets.files {
            let items = json!([{ "key": file.key, "path": file.path }]);
            let source =
                json!({ "secret": { "secretName": file.secret, "defaultMode": file.mode, "items": items } });
            volumes.add(file.volume, file.mount, true, source);
        }
        let mut placement = Map::new();
        if !member.node_selector.is_empty() {
            placement.insert("nodeSelector".into(), json!(member.node_selector));
        }
        let parts = pod::Parts {
            image: &member.image,
            launch: &member.launch,
            template: &member.template,
            config,
            secrets,
            volumes,
            placement,
            labels: member_labels(site, member),
            readiness_probe: member.gateway.as_ref().map(|it| &it.readiness_probe),
        };
        let mut template = pod::template(site, &parts);
        sub_paths::apply(&mut template["spec"], self.volumes);
        match member.gateway {
            None => separation::add_to_member(&mut template, self.view, member.name()),
            Some(_) => separation::add_to_gateway(&mut template, &self.view.cluster),
        }
        template
    }
}

/// A claim of the member. It is empty unless it has a `source`.
pub(super) fn claim(
    site: &Site,
    member: &OnClaims,
    name: &str,
    wanted: &ClaimSpec,
    source: Option<Value>,
) -> Object {
    let mut value = claim_of(site, member, name, wanted);
    if let Some(source) = source {
        value["spec"]["dataSourceRef"] = source;
    }
    value["metadata"]["namespace"] = site.id.namespace.clone().into();
    Object::new(Kind::PersistentVolumeClaim, value)
}

/// The empty claim that the operator would create for the member with this StatefulSet and this UID of its GarageNode.
pub(crate) fn empty_claim(workload: &StatefulSet, uid: &str, name: &str, wanted: &ClaimSpec) -> Value {
    let labels = workload.metadata.labels.iter().flatten().map(|(key, value)| (key.clone(), json!(value)));
    claim_body(labels.collect(), uid, defaults::owner_of_workload(workload), name, wanted)
}

fn claim_of(site: &Site, member: &OnClaims, name: &str, wanted: &ClaimSpec) -> Value {
    claim_body(member_labels(site, member), &member.uid, defaults::owner(&member.template), name, wanted)
}

fn claim_body(
    member_labels: Map<String, Value>,
    uid: &str,
    owner: Option<String>,
    name: &str,
    wanted: &ClaimSpec,
) -> Value {
    let mut annotations = wanted.annotations.clone();
    annotations.extend(owner.map(|it| (annotation::workload::FILES_OWNER.to_owned(), it)));
    annotations.insert(annotation::workload::GARAGE_NODE_UID.into(), uid.to_owned());
    let mut spec = json!({
        "accessModes": wanted.access_modes,
        "resources": { "requests": { "storage": wanted.size } },
    });
    if let Some(class) = &wanted.storage_class_name {
        spec["storageClassName"] = json!(class);
    }
    if let Some(selector) = &wanted.selector {
        spec["selector"] = json!(selector);
    }
    let labels = labels::with_user(&wanted.labels, member_labels);
    json!({ "metadata": { "name": name, "labels": labels, "annotations": annotations }, "spec": spec })
}
