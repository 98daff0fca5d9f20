//! Finds the Admin API of a GarageCluster: its running members, or the URL of a handle.

use holdfast_crds::buckets::{Name, set};
use holdfast_crds::names::{ClusterId, annotation, parse_rpc_secret, rpc_fingerprint};
use holdfast_crds::reports::conditions::{AccessReason, ConditionType, FederationReason};
use holdfast_crds::resources::spec::{ConnectTo, ConnectToClusterRef, SecretKeyRef};
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use kube::core::ObjectMeta;

use super::{Kind, Shared, running};
use crate::buckets::secret::{Addresses, entry};
use crate::buckets::{Failure, may_clean_up, trust};
use crate::controllers::admin::endpoint_client;
use crate::controllers::admin_clients;
use crate::garage::{Client, Health};

/// A cluster whose Admin API has just answered.
#[derive(Debug, Clone)]
pub(super) struct Connection {
    /// The GarageCluster that objects name.
    pub named: GarageCluster,
    /// The one that says where Garage runs: the same, or the target of `connectTo.clusterRef`.
    pub target: GarageCluster,
    /// Every endpoint. The first one has a layout, and a quorum if any has. It gets the writes.
    pub clients: Vec<Client>,
    pub health: Health,
    pub addresses: Addresses,
    /// The spec has other addresses than the Pods.
    pub awaits_restart: bool,
}

impl Connection {
    /// Creating needs a quorum for every partition. Revoking does not (B16).
    pub(super) fn check_quorum(&self) -> Result<(), Failure> {
        if trust::has_quorum(&self.health) {
            return Ok(());
        }
        Err(Failure::cluster(format!(
            "the Admin API of GarageCluster {} reports no quorum",
            Name::of(&self.target)
        )))
    }
}

pub(super) fn parse(stored: DynamicObject) -> Result<GarageCluster, Failure> {
    let name = Name::of(&stored);
    stored
        .try_parse()
        .map_err(|_| Failure::cluster(format!("GarageCluster {name} cannot be parsed; see its conditions")))
}

/// `connectTo`, if the cluster has no storage of its own.
pub(super) fn remote(cluster: &GarageCluster) -> Option<&ConnectTo> {
    cluster.spec.connect_to.as_ref().filter(|_| cluster.spec.storage.is_none())
}

async fn find(shared: &Shared, name: &Name) -> Result<Option<DynamicObject>, Failure> {
    shared.get(Kind::Handle, name).await.map_err(|failure| Failure::cluster(failure.message))
}

async fn read(shared: &Shared, name: &Name) -> Result<GarageCluster, Failure> {
    let missing = || Failure::cluster(format!("GarageCluster {name} does not exist; create it"));
    let cluster = parse(find(shared, name).await?.ok_or_else(missing)?)?;
    if cluster.metadata.deletion_timestamp.is_some() {
        let failure = Failure::cluster(format!("GarageCluster {name} is being deleted"));
        return Err(Failure { reason: AccessReason::ClusterDeleting, ..failure });
    }
    Ok(cluster)
}

/// A handle cannot be used as it is written. `is_waiting` tells this from a Garage that does not answer.
fn misconfigured(name: &Name, what: &str) -> Failure {
    Failure { is_waiting: false, ..Failure::cluster(format!("GarageCluster {name}: {what}")) }
}

/// The GarageCluster that a handle refers to.
fn sibling(handle: &GarageCluster) -> Option<&ConnectToClusterRef> {
    remote(handle).filter(|to| set(to.admin_api_endpoint.as_ref()).is_none())?.cluster_ref.as_ref()
}

/// The name of that cluster, unless it is invalid.
fn sibling_name(handle: &GarageCluster) -> Option<Name> {
    let other = sibling(handle).filter(|other| holdfast_crds::ids::is_dns_subdomain(&other.name))?;
    Some(Name::new(&Name::of(handle).namespace, &other.name))
}

/// The UID and generation of a GarageCluster, and of the one that it refers to. One that does not exist has no entry.
pub(super) type Generations = Vec<(Option<String>, Option<i64>)>;

pub(super) async fn generations(shared: &Shared, name: &Name) -> Result<Generations, Failure> {
    let of = |stored: &DynamicObject| (stored.metadata.uid.clone(), stored.metadata.generation);
    let Some(stored) = find(shared, name).await? else { return Ok(Vec::new()) };
    let mut generations = vec![of(&stored)];
    // `connect` reports a cluster that cannot be parsed, and an invalid name.
    if let Some(other) = parse(stored).ok().as_ref().and_then(sibling_name) {
        generations.extend(find(shared, &other).await?.as_ref().map(of));
    }
    Ok(generations)
}

/// F23: why a site has no say about buckets and keys. Its successor has the same evidence.
fn given_up(cluster: &GarageCluster) -> Option<String> {
    let ready = cluster.condition(ConditionType::FederationReady)?;
    (ready.reason == FederationReason::SiteReplaced.as_str()).then(|| {
        format!("the site of GarageCluster {} was declared lost; see its FederationReady", Name::of(cluster))
    })
}

/// Why deleting `object` must change nothing in Garage, if so (B11).
pub(super) async fn leaving(
    shared: &Shared,
    object: &ObjectMeta,
    cluster: &Name,
) -> Result<Option<String>, Failure> {
    let gone = |name: &Name| Some(format!("GarageCluster {name} is gone or being deleted"));
    let Some(stored) =
        shared.get(Kind::Handle, cluster).await?.filter(|stored| may_clean_up(object, &stored.metadata))
    else {
        return Ok(gone(cluster));
    };
    // Kubernetes deletes the objects of a namespace in no fixed order.
    if shared.is_terminating(&cluster.namespace).await? {
        return Ok(Some(format!("the namespace of GarageCluster {cluster} is being deleted")));
    }
    let named = parse(stored)?;
    let Some(other) = sibling_name(&named) else { return Ok(given_up(&named)) };
    let target = shared.get(Kind::Handle, &other).await?;
    Ok(gone(&other).filter(|_| target.is_none_or(|target| target.metadata.deletion_timestamp.is_some())))
}

pub(super) async fn connect(shared: &Shared, name: &Name) -> Result<Connection, Failure> {
    let named = read(shared, name).await?;
    let target = match sibling(&named) {
        // No grant can allow this, and it would give a namespace every bucket of another's cluster (B13).
        Some(other) if set(other.namespace.as_ref()).is_some_and(|namespace| namespace != name.namespace) => {
            let what = "spec.connectTo.clusterRef names another namespace; name that cluster in each clusterRef, with a GarageReferenceGrant";
            return Err(misconfigured(name, what));
        }
        Some(other) if !holdfast_crds::ids::is_dns_subdomain(&other.name) => {
            return Err(misconfigured(name, "spec.connectTo.clusterRef.name is not a valid name"));
        }
        Some(other) => read(shared, &Name::new(&name.namespace, &other.name)).await?,
        None => named.clone(),
    };
    let there = Name::of(&target);
    if let Some(why) = given_up(&target) {
        return Err(Failure::cluster(why));
    }
    // X5: a member that lacks its tables reports that a bucket or key does not exist.
    if let Some(change) = target.factor_change().filter(|change| change.phase.is_closed()) {
        return Err(Failure::cluster(format!("GarageCluster {there} is closed while {}", change.describe())));
    }
    let mut clients = if let Some(to) = remote(&target) {
        vec![handle_client(shared, &there, to).await?]
    } else {
        let members = admin_clients(&shared.context, &there.namespace, &there.name).await;
        members.map_err(|error| Failure::cluster(format!("{there}: {error}")))?
    };
    let (mut why, mut best) = (String::new(), None);
    for (index, client) in clients.iter().enumerate() {
        shared.metrics.called("GetClusterHealth");
        match client.health().await {
            Ok(health) if trust::has_quorum(&health) => {
                best = Some((index, health));
                break;
            }
            // A member that is cut off from the others sees the fewest.
            Ok(health) if trust::has_layout(&health) => {
                best = best
                    .into_iter()
                    .chain([(index, health)])
                    .min_by_key(|(_, health)| std::cmp::Reverse(health.storage_nodes_up));
            }
            Ok(_) => "reports no layout".clone_into(&mut why),
            Err(error) => why = format!("is not usable: {error}"),
        }
    }
    let (index, health) =
        best.ok_or_else(|| Failure::cluster(format!("the Admin API of GarageCluster {there} {why}")))?;
    clients[..=index].rotate_right(1);
    let serving = if has_own_service(&named) { &named } else { &target };
    let declared = addresses(serving, &shared.settings.cluster_domain);
    let running = if has_own_service(serving) {
        Box::pin(running::configurations(shared, serving)).await?
    } else {
        Vec::new()
    };
    let addresses = declared.as_running(&running);
    Ok(Connection { named, target, clients, health, awaits_restart: addresses != declared, addresses })
}

async fn handle_client(shared: &Shared, name: &Name, to: &ConnectTo) -> Result<Client, Failure> {
    let secret = match &to.admin_token_secret_ref {
        Some(source) => shared.secret(&Name::new(&name.namespace, &source.name)).await?,
        None => None,
    };
    endpoint_client(&shared.context, to, secret.as_ref()).map_err(|why| misconfigured(name, &why))
}

/// Whether clients use the Service of this GarageCluster. Edge gateways with a public endpoint are found there.
fn has_own_service(cluster: &GarageCluster) -> bool {
    let public = cluster.spec.s3_api.as_ref().and_then(|s3| set(s3.public_endpoint.as_ref()));
    remote(cluster).is_none()
        || cluster.runs_edge_gateways() && cluster.spec.gateway_replicas() > 0 && public.is_none()
}

fn addresses(cluster: &GarageCluster, domain: &str) -> Addresses {
    let Name { namespace, name } = Name::of(cluster);
    let (s3, web) =
        (cluster.spec.s3_api.clone().unwrap_or_default(), cluster.spec.web_api.clone().unwrap_or_default());
    let is_local = has_own_service(cluster);
    let local = || format!("http://{name}.{namespace}.svc.{domain}:{}", s3.bind_port.unwrap_or(3900));
    let web_domain = set(web.root_domain.as_ref())
        .map(str::to_owned)
        .or_else(|| is_local.then(|| format!(".{name}.{namespace}.svc")));
    Addresses {
        s3: if is_local {
            Some(local())
        } else {
            set(s3.public_endpoint.as_ref()).map(|url| url.trim_end_matches('/').to_owned())
        },
        region: set(s3.region.as_ref()).unwrap_or("garage").to_owned(),
        web_domain: web_domain.filter(|_| web.enabled != Some(false)),
        is_web_disabled: is_local && web.enabled == Some(false),
    }
}

/// The secret from which keys are derived. The one that the site runs with wins over its source, which may have changed.
pub(super) async fn rpc_secret(shared: &Shared, connection: &Connection) -> Result<[u8; 32], Failure> {
    for cluster in [&connection.named, &connection.target] {
        let name = Name::of(cluster);
        let id = ClusterId::new(&name.namespace, &name.name, "");
        let own =
            |name: String| SecretKeyRef { name, key: ClusterId::RPC_SECRET_KEY.to_owned(), optional: None };
        let network = cluster.spec.network.as_ref().and_then(|network| network.rpc_secret_ref.clone());
        let in_use = cluster
            .annotations()
            .get(annotation::cluster::RPC_IDENTITY_SHA256)
            .filter(|_| remote(cluster).is_none());
        let sources = match network.or_else(|| cluster.spec.connect_to.as_ref()?.rpc_secret_ref.clone()) {
            Some(source) if in_use.is_some() => {
                vec![own(id.rpc_secret_snapshot()), own(id.rpc_secret()), source]
            }
            None if in_use.is_some() => vec![own(id.rpc_secret_snapshot()), own(id.rpc_secret())],
            Some(source) => vec![own(id.rpc_secret_snapshot()), source],
            None if remote(cluster).is_none() => vec![own(id.rpc_secret())],
            None => continue,
        };
        let mut wanted = String::new();
        for source in sources {
            wanted = format!("entry {} of Secret {}/{}", source.key, name.namespace, source.name);
            if let Some(secret) = shared.secret(&Name::new(&name.namespace, &source.name)).await? {
                let invalid = || {
                    Failure::new(format!(
                        "{wanted} is not an RPC secret; it must be 64 hexadecimal characters"
                    ))
                };
                let rpc =
                    entry(&secret, &source.key).as_deref().and_then(parse_rpc_secret).ok_or_else(invalid)?;
                if in_use.is_none_or(|fingerprint| *fingerprint == rpc_fingerprint(&rpc)) {
                    return Ok(rpc);
                }
            }
        }
        return Err(Failure::cluster(format!(
            "keys are derived from {wanted}, which does not exist or is not the one that the cluster uses; restore it"
        )));
    }
    Err(Failure::new(format!(
        "the handle {} has no secret to derive keys from; set its spec.connectTo.rpcSecretRef, or use spec.importKey",
        Name::of(&connection.named)
    )))
}
