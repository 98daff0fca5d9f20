//! The Secret with a site's RPC secret: how it is read, and how it is replaced (N13, Y3).

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::names::annotation::cluster::{
    RPC_IDENTITY_REPLACES, RPC_IDENTITY_SHA256, RPC_IDENTITY_SOURCE,
};
use holdfast_crds::names::{self, ClusterId, label};
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::{PodSpec, Secret};
use kube::ResourceExt as _;
use serde_json::{Map, json};

use super::owners;
use super::secret_data::{secret_object, value};
use crate::act::{Action, Kind, Object, Target};
use crate::observe::KubernetesView;
use crate::site::desired::model::{SecretKey, Site};
use crate::site::render::labels;

type Secrets = BTreeMap<String, Arc<Secret>>;

/// The operator's Secret, which is a copy if the spec names a source.
pub(crate) struct Rpc<'a> {
    pub(crate) secret: &'a Secret,
    pub(crate) bytes: [u8; 32],
    /// The fingerprint of the secret that it has replaced.
    pub(crate) replaces: Option<&'a String>,
}

impl Rpc<'_> {
    pub(crate) fn fingerprint(&self) -> String {
        names::rpc_fingerprint(&self.bytes)
    }

    /// Whether it is the one that the GarageCluster names.
    pub(crate) fn is_recorded(&self, cluster: &GarageCluster) -> bool {
        cluster.annotation(RPC_IDENTITY_SHA256) == Some(&self.fingerprint())
    }
}

pub(crate) fn name(site: &Site) -> String {
    if site.secrets.rpc.is_some() { site.id.rpc_secret_snapshot() } else { site.id.rpc_secret() }
}

fn parse(bytes: &[u8]) -> Option<[u8; 32]> {
    names::parse_rpc_secret(std::str::from_utf8(bytes).ok()?)
}

/// `None` unless it exists and can be read.
pub(crate) fn read<'a>(site: &Site, secrets: &'a Secrets) -> Option<Rpc<'a>> {
    let secret = secrets.get(&name(site))?;
    let bytes = parse(&secret.data.as_ref()?.get(ClusterId::RPC_SECRET_KEY)?.0)?;
    Some(Rpc { secret, bytes, replaces: secret.annotations().get(RPC_IDENTITY_REPLACES) })
}

/// The value of `spec.network.rpcSecretRef`.
pub(crate) fn of_source(secrets: &Secrets, source: &SecretKey) -> Result<[u8; 32], String> {
    let SecretKey { name, key } = source;
    let bytes = value(secrets, source).ok_or_else(|| {
        format!("Secret {name}, which rpcSecretRef names, is missing or has no key {key}; create it")
    })?;
    parse(bytes).ok_or_else(|| {
        format!("key {key} of Secret {name} is not an RPC secret: it must be 64 hexadecimal characters")
    })
}

/// The value that is to replace the one with this fingerprint.
pub(crate) fn next(
    site: &Site,
    secrets: &Secrets,
    old: &str,
    entropy: &[u8; 32],
) -> Result<[u8; 32], String> {
    let Some(source) = &site.secrets.rpc else { return Ok(*entropy) };
    let (next, previous) = (of_source(secrets, source)?, read(site, secrets).and_then(|it| it.replaces));
    let which = match names::rpc_fingerprint(&next) {
        fingerprint if fingerprint == old => "still has the secret in use",
        fingerprint if previous == Some(&fingerprint) => "has the secret that the last change has replaced",
        _ => return Ok(next),
    };
    Err(format!(
        "Secret {}, which spec.network.rpcSecretRef names, {which}; put a new one in it",
        source.name
    ))
}

/// The Secret is immutable, so it is deleted and created again.
pub(crate) fn replace(site: &Site, secrets: &Secrets, next: &[u8; 32], old: &str) -> Vec<Action> {
    let target = Target::namespaced(Kind::Secret, &site.id.namespace, &name(site));
    let stored = secrets.get(&target.name).and_then(|secret| secret.uid());
    let delete = stored.map(|uid| Action::Delete { target, uid, dry_run: false });
    delete.into_iter().chain([Action::Create(object(site, next, Some(old)))]).collect()
}

/// Restores the mark of a changed Secret that somebody has created again.
pub(crate) fn mark(secret: &Secret, old: &str) -> Action {
    let mut next = json!(secret);
    next["metadata"]["annotations"][RPC_IDENTITY_REPLACES] = old.into();
    Action::Update(owners::stripped(Kind::Secret, next))
}

pub(super) fn object(site: &Site, rpc: &[u8; 32], replaces: Option<&str>) -> Object {
    let id = &site.id;
    let source = site.secrets.rpc.as_ref().map(|it| format!("{}/{}:{}", id.namespace, it.name, it.key));
    let annotations: Map<_, _> = [
        (RPC_IDENTITY_SHA256, Some(names::rpc_fingerprint(rpc))),
        (RPC_IDENTITY_SOURCE, source),
        (RPC_IDENTITY_REPLACES, replaces.map(str::to_owned)),
    ]
    .into_iter()
    .filter_map(|(key, value)| Some((key.to_owned(), value?.into())))
    .collect();
    let data = json!({ ClusterId::RPC_SECRET_KEY: hex::encode(rpc) });
    secret_object(id, &name(site), &labels::cluster(id), &annotations, &data)
}

/// The Secret from which a Pod takes its RPC secret, with the fingerprint of that if it is valid.
pub(crate) fn of_pod<'a>(view: &'a KubernetesView, pod: &PodSpec) -> Option<(&'a Secret, Option<String>)> {
    let mut variables = pod.containers.iter().flat_map(|container| container.env.iter().flatten());
    let from =
        variables.find(|it| it.name == "GARAGE_RPC_SECRET")?.value_from.as_ref()?.secret_key_ref.as_ref()?;
    let secret = view.secrets.get(&from.name)?;
    let bytes = &secret.data.as_ref()?.get(&from.key)?.0;
    Some((secret, parse(bytes).as_ref().map(names::rpc_fingerprint)))
}

/// Whether a Pod is certain to run with the recorded secret, and that is not the old one. Only the name of a copy implies its value.
pub(crate) fn is_changed(view: &KubernetesView, pod: &PodSpec, old: &str) -> bool {
    let recorded = view.cluster.annotation(RPC_IDENTITY_SHA256).filter(|recorded| *recorded != old);
    of_pod(view, pod).is_some_and(|(secret, fingerprint)| {
        secret.labels().contains_key(label::STATIC_CREDENTIALS_SNAPSHOT)
            && recorded.is_some()
            && fingerprint.as_deref() == recorded
    })
}
