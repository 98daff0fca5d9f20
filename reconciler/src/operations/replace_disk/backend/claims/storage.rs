//! H40: whether something else uses the storage behind a PersistentVolume. Pure functions.

use holdfast_crds::names::{HostPathClaim, PREFIX, overlap};
use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm, PersistentVolume};
use kube::ResourceExt as _;
use kube::api::ObjectMeta;
use serde_json::{Value, json};

/// The kinds of volume that name a disk or a share: the field of the spec, and the field in it that identifies the storage.
const DISKS: [(&str, &str); 9] = [
    ("awsElasticBlockStore", "volumeID"),
    ("azureDisk", "diskName"),
    ("azureFile", "shareName"),
    ("cinder", "volumeID"),
    ("gcePersistentDisk", "pdName"),
    ("glusterfs", "path"),
    ("portworxVolume", "volumeID"),
    ("rbd", "image"),
    ("vsphereVolume", "volumePath"),
];

/// Why storage is not known to be free, as a phrase about it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shared {
    /// Something else uses it.
    Yes(String),
    /// That cannot be ruled out.
    Maybe(String),
}

/// Where a volume keeps its files. A CSI volume can have two descriptions.
enum Place<'v> {
    /// A directory or a device on the Nodes that match one of the terms, or on any Node if there is no term.
    Host { path: String, terms: &'v [NodeSelectorTerm] },
    /// A directory on a file server.
    Remote { server: String, path: String },
    /// A handle of a CSI driver. Some drivers put a path in it.
    Handle { driver: String, handle: String },
    /// A disk or a share of a built-in kind.
    Disk { kind: &'static str, name: String },
}

/// Whether one of `others` uses this volume's storage, or a pool on one of `nodes`. The error says why the Nodes are not known.
pub(crate) fn shared<'v>(
    volume: &PersistentVolume,
    others: impl Iterator<Item = &'v PersistentVolume>,
    nodes: Result<&[ObjectMeta], &str>,
) -> Option<Shared> {
    let own = places(volume);
    if own.is_empty() {
        return Some(Shared::Maybe("its kind of volume cannot be compared with others".to_owned()));
    }
    let of_volumes = others.filter_map(|other| {
        let theirs = places(other);
        let is_certain = own.iter().flat_map(|a| theirs.iter().filter_map(move |b| meet(a, b))).max()?;
        let claim = other.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
        let claim =
            claim.and_then(|it| Some(format!(" (claim {}/{})", it.namespace.as_ref()?, it.name.as_ref()?)));
        let who = format!("volume {}{}", other.name_any(), claim.unwrap_or_default());
        Some(if is_certain {
            Shared::Yes(format!("{who} uses the same storage"))
        } else {
            Shared::Maybe(format!("{who} may name the same storage in another way"))
        })
    });
    of_volumes.chain(own.iter().filter_map(|place| with_a_pool(place, nodes))).min()
}

/// Whether [`shared`] needs the Nodes for this volume.
pub fn is_on_a_host(volume: &PersistentVolume) -> bool {
    places(volume).iter().any(|place| matches!(place, Place::Host { .. }))
}

fn places(volume: &PersistentVolume) -> Vec<Place<'_>> {
    let Some(spec) = &volume.spec else { return Vec::new() };
    let required = spec.node_affinity.as_ref().and_then(|affinity| affinity.required.as_ref());
    let terms = required.map_or(&[][..], |selector| &selector.node_selector_terms);
    let spec = json!(spec);
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let on_host = text(&spec["local"]["path"]).or_else(|| text(&spec["hostPath"]["path"]));
    let mut all: Vec<Place<'_>> = on_host.map(|path| Place::Host { path, terms }).into_iter().collect();
    let remote = |server: String, path: String| Place::Remote {
        server: server.to_lowercase(),
        path: format!("/{path}"),
    };
    all.extend(
        text(&spec["nfs"]["server"])
            .zip(text(&spec["nfs"]["path"]))
            .map(|(server, path)| remote(server, path)),
    );
    if let Some(monitor) = text(&spec["cephfs"]["monitors"][0]) {
        all.push(remote(monitor, text(&spec["cephfs"]["path"]).unwrap_or_default()));
    }
    if let Some((driver, handle)) = text(&spec["csi"]["driver"]).zip(text(&spec["csi"]["volumeHandle"])) {
        all.push(Place::Handle { driver, handle: handle.replace(':', "/") });
    }
    // The drivers for NFS and SMB give each volume a handle of its own, even for the same directory.
    let attribute = |name: &str| {
        let mut attributes = spec["csi"]["volumeAttributes"].as_object()?.iter();
        text(attributes.find(|(key, _)| key.eq_ignore_ascii_case(name))?.1)
    };
    let of_smb = || {
        let source = attribute("source")?;
        let (server, share) = source.strip_prefix("//")?.split_once('/')?;
        Some((server.to_owned(), share.to_owned()))
    };
    if let Some((server, share)) = attribute("server").zip(attribute("share")).or_else(of_smb) {
        all.push(remote(server, format!("{share}/{}", attribute("subdir").unwrap_or_default())));
    }
    let disks = DISKS
        .into_iter()
        .filter_map(|(kind, field)| Some((kind, last_part(&text(&spec[kind][field])?).to_owned())));
    let iscsi =
        text(&spec["iscsi"]["iqn"]).map(|target| ("iscsi", format!("{target} {}", spec["iscsi"]["lun"])));
    all.extend(disks.chain(iscsi).map(|(kind, name)| Place::Disk { kind, name }));
    all
}

/// The name of a disk without its zone or project.
fn last_part(name: &str) -> &str {
    name.rsplit('/').find(|part| !part.is_empty()).unwrap_or(name)
}

/// `None` if two places are different, and otherwise whether their descriptions say that they are the same.
fn meet(one: &Place<'_>, other: &Place<'_>) -> Option<bool> {
    match (one, other) {
        (Place::Host { path: a, terms: on_a }, Place::Host { path: b, terms: on_b }) => {
            let apart = !on_a.is_empty()
                && !on_b.is_empty()
                && on_a.iter().all(|a| on_b.iter().all(|b| exclude(a, b)));
            (overlap(a, b) && !apart).then_some(true)
        }
        // One server can have several names and addresses.
        (Place::Remote { server: at_a, path: a }, Place::Remote { server: at_b, path: b }) => {
            overlap(a, b).then_some(at_a == at_b)
        }
        (Place::Handle { driver: of_a, handle: a }, Place::Handle { driver: of_b, handle: b }) => {
            (of_a == of_b && overlap(a, b)).then_some(true)
        }
        (Place::Disk { kind: of_a, name: a }, Place::Disk { kind: of_b, name: b }) => {
            (of_a == of_b && a == b).then_some(true)
        }
        // A disk that was moved from a built-in kind to its CSI driver.
        (Place::Disk { name, .. }, Place::Handle { handle, .. })
        | (Place::Handle { handle, .. }, Place::Disk { name, .. }) => {
            (last_part(handle) == name).then_some(false)
        }
        _ => None,
    }
}

/// The requirements that list the values which a Node may have.
fn listed(requirements: Option<&Vec<NodeSelectorRequirement>>) -> impl Iterator<Item = (&str, &[String])> {
    let lists = requirements.into_iter().flatten().filter(|it| it.operator == "In");
    lists.map(|it| (it.key.as_str(), it.values.as_deref().unwrap_or_default()))
}

/// Whether no Node can match both terms.
fn exclude(one: &NodeSelectorTerm, other: &NodeSelectorTerm) -> bool {
    let both = [(&one.match_expressions, &other.match_expressions), (&one.match_fields, &other.match_fields)];
    both.into_iter().any(|(one, other)| {
        listed(one.as_ref()).any(|(key, values)| {
            listed(other.as_ref())
                .any(|(same, theirs)| key == same && !values.iter().any(|it| theirs.contains(it)))
        })
    })
}

/// Whether a Node may match a term.
fn may_match(node: &ObjectMeta, term: &NodeSelectorTerm) -> bool {
    let allows = |values: &[String], value: Option<&String>| value.is_none_or(|value| values.contains(value));
    let label = |key: &str| node.labels.as_ref().and_then(|labels| labels.get(key));
    listed(term.match_expressions.as_ref()).all(|(key, values)| allows(values, label(key)))
        && listed(term.match_fields.as_ref()).all(|(_, names)| allows(names, node.name.as_ref()))
}

/// Every pool of every site records its directories on its Nodes before a member starts there.
fn with_a_pool(place: &Place<'_>, nodes: Result<&[ObjectMeta], &str>) -> Option<Shared> {
    let Place::Host { path, terms } = place else { return None };
    let nodes = match nodes {
        Ok(nodes) => nodes,
        Err(why) => {
            return Some(Shared::Maybe(format!(
                "the directories of pools cannot be read from the Nodes ({why})"
            )));
        }
    };
    let hosts =
        nodes.iter().filter(|node| terms.is_empty() || terms.iter().any(|term| may_match(node, term)));
    let records = hosts.flat_map(|node| {
        let all = node.annotations.iter().flatten();
        let records = all.filter(|(key, _)| key.starts_with(PREFIX) && key.ends_with("-hostpath-claim"));
        records.map(|(_, value)| (node.name.as_deref().unwrap_or_default(), HostPathClaim::parse(value)))
    });
    let shared = records.filter_map(|(node, record)| match record {
        Ok(pool) => pool.overlap(std::slice::from_ref(path)).map(|directory| {
            Shared::Yes(format!(
                "pool {} of {}/{} uses {directory:?} on Node {node}",
                pool.node_local_pool_name, pool.cluster_namespace, pool.cluster_name
            ))
        }),
        Err(_) => {
            Some(Shared::Maybe(format!("the record of a pool's directories on Node {node} cannot be read")))
        }
    });
    shared.min()
}
