//! Finds the Admin API of a GarageCluster: its running members, or the URL of a handle.

use holdfast_crds::buckets::{Name, set};
use holdfast_crds::conditions::AccessReason;
use holdfast_crds::names::{ClusterId, parse_rpc_secret};
use holdfast_crds::spec::{ConnectTo, SecretKeyRef};
use holdfast_crds::v1beta2::GarageCluster;
use kube::api::DynamicObject;

use super::{Kind, Shared};
use crate::buckets::secret::{Addresses, entry};
use crate::buckets::{Failure, trust};
use crate::controllers::admin_clients;
use crate::garage::{self, AdminUrl, Client, Health};

/// The entry of a handle's token Secret with additional CA certificates.
const CA_ENTRY: &str = "ca.crt";

/// A cluster whose Admin API has just answered.
#[derive(Debug, Clone)]
pub(super) struct Connection {
    /// The GarageCluster that objects name.
    pub named: GarageCluster,
    /// The one that says where Garage runs: the same, or the target of `connectTo.clusterRef`.
    pub target: GarageCluster,
    /// Every endpoint. The first one has a quorum and gets the writes.
    pub clients: Vec<Client>,
    pub health: Health,
    pub addresses: Addresses,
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

async fn read(shared: &Shared, name: &Name) -> Result<GarageCluster, Failure> {
    let missing = || Failure::cluster(format!("GarageCluster {name} does not exist; create it"));
    let stored = shared.get(Kind::Handle, name).await.map_err(|failure| Failure::cluster(failure.message))?;
    let cluster = parse(stored.ok_or_else(missing)?)?;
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

pub(super) async fn connect(shared: &Shared, name: &Name) -> Result<Connection, Failure> {
    let named = read(shared, name).await?;
    let sibling = remote(&named)
        .filter(|to| set(to.admin_api_endpoint.as_ref()).is_none())
        .and_then(|to| to.cluster_ref.as_ref());
    let target = match sibling {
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
    let mut clients = if let Some(to) = remote(&target) {
        vec![handle_client(shared, &there, to).await?]
    } else {
        let members = admin_clients(&shared.context, &there.namespace, &there.name).await;
        let members = members.map_err(|error| Failure::cluster(format!("{there}: {error}")))?;
        members.into_iter().map(|member| member.client).collect()
    };
    let mut why = String::new();
    for index in 0..clients.len() {
        shared.metrics.called("GetClusterHealth");
        match clients[index].health().await {
            Ok(health) if trust::has_quorum(&health) => {
                clients[..=index].rotate_right(1);
                let addresses = addresses(&target, &shared.settings.cluster_domain);
                return Ok(Connection { named, target, clients, health, addresses });
            }
            Ok(_) => "reports no layout or no quorum".clone_into(&mut why),
            Err(error) => why = format!("is not usable: {error}"),
        }
    }
    Err(Failure::cluster(format!("the Admin API of GarageCluster {there} {why}")))
}

async fn handle_client(shared: &Shared, name: &Name, to: &ConnectTo) -> Result<Client, Failure> {
    let (Some(url), Some(source)) = (set(to.admin_api_endpoint.as_ref()), &to.admin_token_secret_ref) else {
        return Err(misconfigured(
            name,
            "set spec.connectTo.adminApiEndpoint and spec.connectTo.adminTokenSecretRef",
        ));
    };
    let url: AdminUrl = url.parse().map_err(|error| {
        misconfigured(name, &format!("spec.connectTo.adminApiEndpoint is invalid: {error}"))
    })?;
    let missing = || {
        misconfigured(
            name,
            &format!("Secret {} has no entry {} with the admin token; create it", source.name, source.key),
        )
    };
    let secret = shared.secret(&Name::new(&name.namespace, &source.name)).await?.ok_or_else(missing)?;
    let token = garage::Secret::new(entry(&secret, &source.key).ok_or_else(missing)?);
    let http = match entry(&secret, CA_ENTRY) {
        Some(pem) => shared.context.http.with_ca(pem.as_bytes()).map_err(|error| {
            misconfigured(name, &format!("entry {CA_ENTRY} of Secret {} is invalid: {error}", source.name))
        })?,
        None => shared.context.http.clone(),
    };
    Ok(Client::at(&http, url, token))
}

fn addresses(cluster: &GarageCluster, domain: &str) -> Addresses {
    let Name { namespace, name } = Name::of(cluster);
    let (s3, web) =
        (cluster.spec.s3_api.clone().unwrap_or_default(), cluster.spec.web_api.clone().unwrap_or_default());
    let is_local = remote(cluster).is_none();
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
    }
}

/// The secret from which keys are derived. The operator's copy wins over its source, which may have changed.
pub(super) async fn rpc_secret(shared: &Shared, connection: &Connection) -> Result<[u8; 32], Failure> {
    for cluster in [&connection.named, &connection.target] {
        let name = Name::of(cluster);
        let id = ClusterId::new(&name.namespace, &name.name, "");
        let own =
            |name: String| SecretKeyRef { name, key: ClusterId::RPC_SECRET_KEY.to_owned(), optional: None };
        let network = cluster.spec.network.as_ref().and_then(|network| network.rpc_secret_ref.clone());
        let sources = match network.or_else(|| cluster.spec.connect_to.as_ref()?.rpc_secret_ref.clone()) {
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
                return entry(&secret, &source.key).and_then(parse_rpc_secret).ok_or_else(invalid);
            }
        }
        return Err(Failure::cluster(format!(
            "keys are derived from {wanted}, which does not exist; create it"
        )));
    }
    Err(Failure::new(format!(
        "the handle {} has no secret to derive keys from; set its spec.connectTo.rpcSecretRef, or use spec.importKey",
        Name::of(&connection.named)
    )))
}
