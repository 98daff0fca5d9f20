//! Finds what admission accepts, but a site cannot run: by its Garage version, its engine and its number of members.

use std::collections::{BTreeMap, BTreeSet};

use super::kustomize::Role;
use super::report::Level;
use super::subject::{ByNamespace, Parsed};
use super::{Severity, Subject, nulls};
use crate::buckets::{Name, Object};
use crate::ids::Quoted;
use crate::resources::spec::DatabaseEngine;
use crate::storage::claims::slot_name;
use crate::text::manifest::{Data, Node};
use crate::text::units::count;
use crate::text::version::{self, Version};
use crate::validate::ClusterView;

const VERSION_RULE: &str = "Garage version";
pub(super) const IMAGE: [&str; 2] = ["spec", "image"];
/// The releases that exit at startup when Kubernetes or Consul discovery is on.
const CRASH_WITH_DISCOVERY: [&str; 2] = ["2.3.0", "2.4.0"];

/// The fields that decide how many members a site has and needs.
const SIZE_FIELDS: [&[&str]; 8] = [
    &["spec", "replication", "factor"],
    &["spec", "replicas"],
    &["spec", "layoutPolicy"],
    &["spec", "remoteClusters"],
    &["spec", "layoutManagement", "siteRole"],
    &["spec", "storage", "replicas"],
    &["spec", "storage", "layoutPolicy"],
    &["spec", "storage", "nodeLocalPools"],
];

/// What a GarageCluster says about its site.
#[derive(Debug, Clone)]
pub(super) struct Site {
    /// `None` for a handle or a gateway.
    members: Option<Members>,
    /// It is a handle without an RPC secret.
    needs_imported_keys: bool,
}

#[derive(Debug, Clone)]
struct Members {
    version: Option<Version>,
    has_discovery: bool,
    uses_fjall: bool,
    /// `None` if only the cluster can tell how many members there are.
    size: Option<Size>,
}

#[derive(Debug, Clone, Copy)]
struct Size {
    factor: usize,
    /// The members of the default group.
    group: usize,
    /// The spec expects members that it does not describe.
    expects_others: bool,
}

impl Site {
    pub(super) fn of(subject: &Subject<'_>, view: &ClusterView<'_>) -> Self {
        let has = |path: &[&str]| {
            subject.is_open(path) || subject.object.get(path).is_some_and(|it| !nulls::is_null(it))
        };
        let is_on = |kind| {
            let enabled = subject.object.get(&["spec", "discovery", kind, "enabled"]);
            enabled.is_some_and(|node| matches!(&node.data, Data::Scalar(value) if *value == true))
        };
        let has_discovery = is_on("kubernetes") || is_on("consul");
        let is_counted = view.pools.is_empty()
            && !view.remote_clusters
            && !view.follower
            && !SIZE_FIELDS.iter().any(|path| subject.is_open(path));
        let peers = subject.object.get(&["spec", "network", "bootstrapPeers"]);
        let has_peers =
            peers.is_some_and(|peers| peers.as_str().is_some() || !Node::elements(peers).is_empty());
        let size = is_counted.then(|| Size {
            factor: usize::try_from(view.factor).unwrap_or_default(),
            group: if view.manual { 0 } else { usize::try_from(view.replicas).unwrap_or_default() },
            expects_others: view.manual || view.replicas == 0 || has_discovery || has_peers,
        });
        let uses_fjall = view.engine == DatabaseEngine::Fjall.as_str();
        let members = Members { version: version_of(subject), has_discovery, uses_fjall, size };
        let secret_sources: [&[&str]; 3] = [
            &["spec", "connectTo", "rpcSecretRef"],
            &["spec", "connectTo", "clusterRef"],
            &["spec", "network", "rpcSecretRef"],
        ];
        Self {
            members: (view.storage && !view.connect_to).then_some(members),
            needs_imported_keys: view.connect_to && !view.storage && !secret_sources.into_iter().any(has),
        }
    }
}

/// The version of `spec.image`, unless its tag is filled in later.
fn version_of(subject: &Subject<'_>) -> Option<Version> {
    let image = subject.text(&IMAGE);
    version::tag(image).filter(|tag| !tag.contains(['$', '}'])).and_then(|_| Version::of_image(image))
}

/// Values by the name of a GarageCluster, each with the namespace that the input gives it.
type ByCluster<'s, T> = BTreeMap<&'s str, ByNamespace<'s, T>>;

pub(super) fn check(subjects: &mut [Subject<'_>]) {
    let (mut sites, mut nodes) = (ByCluster::new(), ByCluster::new());
    for subject in &*subjects {
        match &subject.parsed {
            Parsed::Cluster(site) => {
                let site = (subject.role == Role::Whole).then(|| site.clone());
                sites.entry(subject.name()).or_default().add(subject.namespace(), site);
            }
            Parsed::Member(_) => {
                let cluster = subject.text(&["spec", "clusterRef", "name"]);
                nodes.entry(cluster).or_default().add(subject.namespace(), subject.name());
            }
            _ => {}
        }
    }
    // Only a site that the input describes once, and as a whole.
    let site = |name: &Name| {
        let mut found = sites.get(name.name.as_str())?.maybe_in(&name.namespace);
        found.next().filter(|_| found.next().is_none())?.clone()
    };
    for subject in subjects {
        match &subject.parsed {
            Parsed::Cluster(Site { members: Some(members), .. }) => {
                let members = members.clone();
                check_version(subject, members.has_discovery);
                check_engine(subject, &members);
                if let Some(size) = members.size.filter(|_| subject.role == Role::Whole) {
                    check_size(subject, size, nodes.get(subject.name()));
                }
            }
            Parsed::Member(_) => {
                let cluster = Name::new(subject.namespace(), subject.text(&["spec", "clusterRef", "name"]));
                let members = site(&cluster).and_then(|site| site.members);
                check_version(subject, members.is_some_and(|members| members.has_discovery));
            }
            Parsed::Access(Object::Bucket(bucket)) => {
                let has_rules = bucket.spec.lifecycle.as_ref().is_some_and(|it| !it.rules.is_empty());
                let version = site(&bucket.cluster()).and_then(|site| site.members?.version);
                if let Some(version) = version.filter(|version| has_rules && !version.is_from(2, 3)) {
                    let message = format!(
                        "lifecycle rules need Garage 2.3.0 or newer, but GarageCluster {} runs {version}; raise its spec.image",
                        Quoted(&bucket.cluster().name)
                    );
                    subject.add(subject.at(&["spec", "lifecycle"]), Severity::Warning, VERSION_RULE, message);
                }
            }
            Parsed::Access(Object::Key(key)) => {
                let is_derived = key.spec.import_key.is_none() && !subject.is_open(&["spec", "importKey"]);
                if is_derived && site(&key.cluster()).is_some_and(|site| site.needs_imported_keys) {
                    let message = format!(
                        "the handle {} has no secret to derive keys from; set its spec.connectTo.rpcSecretRef, or use spec.importKey",
                        Quoted(&key.cluster().name)
                    );
                    subject.missing(
                        subject.at(&["spec", "clusterRef"]),
                        Level::Blocker,
                        "derived key",
                        &message,
                    );
                }
            }
            _ => {}
        }
    }
}

fn check_version(subject: &mut Subject<'_>, has_discovery: bool) {
    let Some(version) = version_of(subject) else { return };
    let (level, what) = if !version.is_from(2, 0) {
        (
            Level::Blocker,
            "lacks the Admin API that the operator needs; upgrade the site to Garage 2 (2.0.0 or a later 2.x) first",
        )
    } else if !version.is_tested() {
        (Level::Warning, "the operator is not tested with; use Garage 2")
    } else if has_discovery && CRASH_WITH_DISCOVERY.contains(&version.to_string().as_str()) {
        (
            Level::Blocker,
            "crashes at startup when spec.discovery is enabled; use 2.5.0, or turn discovery off",
        )
    } else {
        return;
    };
    subject.add(
        subject.at(&IMAGE),
        level,
        VERSION_RULE,
        format!("spec.image is Garage {version}, which {what}"),
    );
}

fn check_engine(subject: &mut Subject<'_>, members: &Members) {
    if members.uses_fjall {
        let message = "spec.database.engine is fjall, with which Garage does not report when its queues are empty, so no proof \
                       is possible; use lmdb or sqlite, and convert existing members with garage convert-db";
        subject.add(subject.at(&["spec", "database", "engine"]), Level::Blocker, "engine", message);
    }
}

/// `nodes` are the names of the GarageNodes that name a cluster of this name.
fn check_size(subject: &mut Subject<'_>, size: Size, nodes: Option<&ByNamespace<'_, &str>>) {
    let Size { factor, group, expects_others } = size;
    if group >= factor {
        return;
    }
    let written = nodes.into_iter().flat_map(|all| all.maybe_in(subject.namespace()));
    let mut written: BTreeSet<&str> = written.copied().collect();
    // The output of `kubectl get` also has the GarageNodes of the default group.
    let in_group = |name: &str| {
        let ordinal = name.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse().ok());
        ordinal.is_some_and(|ordinal| ordinal < group && name == slot_name(subject.name(), ordinal))
    };
    written.retain(|name| !in_group(name));
    let members = group + written.len();
    // With none at all, the GarageNodes are in other files.
    if (1..factor).contains(&members) {
        let message = format!(
            "the replication factor is {factor}, but the input gives the site {}, with which Garage accepts no layout; add \
             members or lower the factor, unless the others are declared elsewhere",
            count(members, "storage member")
        );
        let at = subject.at(&["spec", "replication", "factor"]);
        subject.add(at, Level::blocker_if(!expects_others), "members", message);
    }
}
