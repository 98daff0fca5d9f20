//! The admission rules, as pure functions over plain data. `docs/src/internals/rules/admission.md` gives the reason for each.
//!
//! The webhook runs them at apply time. The reconciler runs them again before it acts, so a bad request has no effect even
//! if the webhook was down. A caller takes these steps:
//!
//! 1. build a [`Request`] ([`Request::from_json`], or [`stored_requests`] for what is already stored);
//! 2. ask [`needs`] which facts the rules want, and fetch them;
//! 3. call [`validate`] with a [`Lookup`].
//!
//! An unavailable fact is [`Fact::Unknown`]. A rule that needs it refuses the request (fail closed).

mod about;
mod acknowledge;
mod claim_members;
mod cluster;
mod destructive;
mod disks;
mod edit;
mod factor;
mod federation;
mod flux;
mod form;
mod group;
mod image;
mod members;
mod names;
mod node;
mod operations;
mod rebuild;
mod removal;
mod replace_disk;
mod resources;
mod rpc_secret;
mod schedule;
mod sent;
mod settings;
#[cfg(test)]
mod tests;
mod transport;
mod view;
mod volumes;

use std::borrow::Cow;
use std::fmt;

pub(crate) use about::{About, Findings, Refused, ascii};
pub(crate) use federation::federation_slips;
pub use federation::{external_node_warning, site_of_external_node};
pub use flux::takes_back;
pub(crate) use rebuild::Progress as RebuildProgress;
pub use removal::StoredSite;
pub(crate) use resources::unit_slips;
pub use view::{Annotations, ClusterView, NodeView, Service, Unreadable};

use crate::ids::MemberName;
use crate::names::annotation::node::RECOVERY_PIN;
pub use crate::resources::convert::Version;
use crate::resources::node::GarageNode;

/// The longest message, in characters. Kubernetes shows it on one line of a terminal.
pub const MAX_MESSAGE: usize = 480;

/// The rule that a refusal or an unknown fact belongs to; its name is a metric label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    /// Syntax.
    V1,
    /// Hold and replace are never present together.
    V2,
    /// The member is declared and has a GarageNode.
    V4,
    /// The old ID is the current identity.
    V5,
    /// One hold at a time.
    V6,
    /// Not in the middle of a replacement.
    V7,
    /// Sites that may.
    V8,
    /// Write quorum by arithmetic.
    V9,
    /// The recovery pin.
    V10,
    /// The identity in status.
    V11,
    /// Reserved transport annotations.
    V12,
    /// The disks of a pool's members.
    V14,
    /// An acknowledgement goes with its hold and names exactly its member.
    V17,
    /// The database engine and the replication factor of a site with members.
    V24,
    /// The volumes of a member on claims can keep data.
    V25,
    /// The volumes of a member on claims that has data.
    V26,
    /// One claim for one member.
    V27,
    /// Lowering the replicas of the default group.
    V28,
    /// The nodes that remain after a removal.
    V30,
    /// A removal and any other operation exclude each other.
    V31,
    /// The acknowledgement of a lost member.
    V32,
    /// The interval or the schedule of proofs.
    V33,
    /// Raising the replication factor.
    V34,
    /// A rolling rebuild.
    V35,
    /// A disk replacement.
    V36,
    /// The request to change the RPC secret.
    V37,
    /// Settings that destroy data.
    V45,
    /// The names that are derived from that of an object.
    V49,
}

impl Rule {
    /// Every rule that can refuse.
    pub const ALL: [Self; 28] = [
        Self::V1,
        Self::V2,
        Self::V4,
        Self::V5,
        Self::V6,
        Self::V7,
        Self::V8,
        Self::V9,
        Self::V10,
        Self::V11,
        Self::V12,
        Self::V14,
        Self::V17,
        Self::V24,
        Self::V25,
        Self::V26,
        Self::V27,
        Self::V28,
        Self::V30,
        Self::V31,
        Self::V32,
        Self::V33,
        Self::V34,
        Self::V35,
        Self::V36,
        Self::V37,
        Self::V45,
        Self::V49,
    ];

    /// The code of the rule, such as `V1`.
    pub const fn id(self) -> &'static str {
        match self {
            Self::V1 => "V1",
            Self::V2 => "V2",
            Self::V4 => "V4",
            Self::V5 => "V5",
            Self::V6 => "V6",
            Self::V7 => "V7",
            Self::V8 => "V8",
            Self::V9 => "V9",
            Self::V10 => "V10",
            Self::V11 => "V11",
            Self::V12 => "V12",
            Self::V14 => "V14",
            Self::V17 => "V17",
            Self::V24 => "V24",
            Self::V25 => "V25",
            Self::V26 => "V26",
            Self::V27 => "V27",
            Self::V28 => "V28",
            Self::V30 => "V30",
            Self::V31 => "V31",
            Self::V32 => "V32",
            Self::V33 => "V33",
            Self::V34 => "V34",
            Self::V35 => "V35",
            Self::V36 => "V36",
            Self::V37 => "V37",
            Self::V45 => "V45",
            Self::V49 => "V49",
        }
    }

    /// The rule's summary, which begins each of its messages.
    pub const fn words(self) -> &'static str {
        match self {
            Self::V1 => "the value must be well-formed",
            Self::V2 => "a hold and a replacement cannot be requested together",
            Self::V4 => "a request must name a known member",
            Self::V5 => "a replacement must name the member's current identity",
            Self::V6 => "one hold at a time",
            Self::V7 => "a replacement in progress cannot be interrupted",
            Self::V8 => "holds and replacements need a storage tier, and a federation that is coordinated",
            Self::V9 => "the remaining nodes must keep the write quorum",
            Self::V10 => "a recovery pin changes only with an authorized replacement",
            Self::V11 => "a pinned member's identity changes only with an authorized replacement",
            Self::V12 => "conversion annotations cannot be edited manually",
            Self::V14 => "members of a pool keep their disks",
            Self::V17 => "an acknowledgement belongs to one hold",
            Self::V24 => "members keep their database engine and replication factor",
            Self::V25 => "volumes must be able to keep data",
            Self::V26 => "members on claims keep their volumes",
            Self::V27 => "a claim belongs to one member",
            Self::V28 => "the default group keeps its members",
            Self::V30 => "a removal must leave a site with enough nodes, zones and free space",
            Self::V31 => "a removal runs alone",
            Self::V32 => "a dead member is removed only by its exact identity, and never with missing data",
            Self::V33 => "a schedule or an interval must be valid",
            Self::V34 => "the replication factor is raised alone, on a site that can take it",
            Self::V35 => "a rolling rebuild needs a site that can spare a member, and enough space",
            Self::V36 => "a disk replacement runs to its end as it was requested",
            Self::V37 => "the RPC secret is changed alone",
            Self::V45 => "no setting may make Garage destroy data",
            Self::V49 => "Kubernetes must accept the names that are derived from this one",
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Which rule.
    pub rule: Rule,
    /// The rule in words, the value, the fact, the next step (V13). At most [`MAX_MESSAGE`] characters.
    pub message: String,
    /// The rule could not be evaluated because a fact was unknown. A retry may succeed.
    pub undecided: bool,
}

impl Refusal {
    pub(crate) fn new(rule: Rule, what: fmt::Arguments<'_>) -> Self {
        Self { rule, message: cut(format!("{rule} ({}): {what}", rule.words())), undecided: false }
    }

    fn undecided(rule: Rule, why: &str) -> Self {
        let message = format!(
            "{rule} ({}): refused because it cannot be validated now: {why}; apply again in a few seconds",
            rule.words()
        );
        Self { rule, message: cut(message), undecided: true }
    }
}

/// Cuts a message to [`MAX_MESSAGE`] characters.
fn cut(mut message: String) -> String {
    if let Some((end, _)) = message.char_indices().nth(MAX_MESSAGE - 1) {
        message.truncate(end);
        message.push('…');
    }
    message
}

/// The outcome of one request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Why not, if not.
    pub refusal: Option<Refusal>,
    /// Warnings about an allowed request, each at most a few hundred characters.
    pub warnings: Vec<String>,
}

impl Verdict {
    /// Whether the request passes.
    pub const fn allowed(&self) -> bool {
        self.refusal.is_none()
    }

    /// The rule that refused it.
    pub fn rule(&self) -> Option<Rule> {
        self.refusal.as_ref().map(|r| r.rule)
    }

    /// The message of the refusal; empty when allowed.
    pub fn message(&self) -> &str {
        self.refusal.as_ref().map_or("", |r| &r.message)
    }
}

impl From<Result<(), Refusal>> for Verdict {
    fn from(result: Result<(), Refusal>) -> Self {
        Self { refusal: result.err(), warnings: Vec::new() }
    }
}

/// The operation on the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operation {
    /// It is made.
    Create,
    /// It is changed: update, patch, server-side apply.
    Update,
    /// It is deleted.
    Delete,
    /// A connection to it is opened.
    Connect,
}

impl Operation {
    /// From the word of an AdmissionReview.
    pub fn from_word(word: &str) -> Option<Self> {
        match word {
            "CREATE" => Some(Self::Create),
            "UPDATE" => Some(Self::Update),
            "DELETE" => Some(Self::Delete),
            "CONNECT" => Some(Self::Connect),
            _ => None,
        }
    }
}

/// Which kind a request is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// GarageCluster, both versions.
    GarageCluster,
    /// GarageNode, v1beta1.
    GarageNode,
}

/// An object before and after.
#[derive(Debug, Clone, Default)]
pub struct Change<T> {
    /// Before; absent on create.
    pub old: Option<T>,
    /// After; absent on delete.
    pub new: Option<T>,
}

impl<T> Change<T> {
    fn read<'a>(
        old: Option<&'a str>,
        new: &'a str,
        view: fn(&'static str, &'a str) -> Result<T, Unreadable>,
    ) -> Result<Box<Self>, Unreadable> {
        let old = old.map(|old| view("oldObject", old)).transpose()?;
        Ok(Box::new(Self { old, new: Some(view("object", new)?) }))
    }
}

/// The object that a request changes.
#[derive(Debug, Clone)]
pub enum Subject<'a> {
    /// A GarageCluster.
    Cluster(Box<Change<ClusterView<'a>>>),
    /// A GarageNode.
    Node(Box<Change<NodeView<'a>>>),
    /// Nothing that a rule reads, such as a deletion.
    Nothing,
}

/// A request to validate.
#[derive(Debug, Clone)]
pub struct Request<'a> {
    /// The operation.
    pub operation: Operation,
    /// The version that the client addressed (`requestKind`). V12 depends on it.
    pub addressed: Version,
    /// The object before and after.
    pub subject: Subject<'a>,
}

impl<'a> Request<'a> {
    /// Reads what rules need from the JSON of the objects.
    ///
    /// `subresource` is that of the review ("status", "scale") or empty. A deletion changes nothing that a rule
    /// protects, so its objects are not read.
    ///
    /// # Errors
    /// An object that the operation needs is absent, broken, or of another version.
    pub fn from_json(
        kind: Kind,
        operation: Operation,
        addressed: Version,
        subresource: &str,
        old: Option<&'a str>,
        new: Option<&'a str>,
    ) -> Result<Self, Unreadable> {
        if let (Kind::GarageCluster, "scale", Some(old), Some(new)) = (kind, subresource, old, new) {
            let subject = Subject::Cluster(Change::read(Some(old), new, ClusterView::from_scale)?);
            return Ok(Self { operation, addressed, subject });
        }
        let is_validated = matches!(operation, Operation::Create | Operation::Update)
            && matches!(subresource, "" | "status");
        if !is_validated {
            return Ok(Self { operation, addressed, subject: Subject::Nothing });
        }
        let new = new.ok_or(Unreadable::Missing { what: "object" })?;
        let old = match operation {
            Operation::Create => None,
            _ => Some(old.ok_or(Unreadable::Missing { what: "oldObject" })?),
        };
        let subject = match kind {
            Kind::GarageCluster => Subject::Cluster(Change::read(old, new, ClusterView::from_json)?),
            Kind::GarageNode => Subject::Node(Change::read(old, new, NodeView::from_json)?),
        };
        Ok(Self { operation, addressed, subject })
    }
}

/// Builds an update that sets the requests of a stored GarageCluster as if they were new.
///
/// The reconciler uses it before it acts: [`validate`] on the result runs V1, V2, V4 to V9 and V17 on the annotations that are
/// present, whether or not they changed. Spent requests are ignored.
pub fn stored_requests<'a>(cluster: &ClusterView<'a>) -> Request<'a> {
    let mut old = cluster.clone();
    old.annotations.remove_requests(|kind| kind.spec().names_member);
    let mut new = cluster.clone();
    let value_of = |kind| cluster.annotations.request(kind);
    new.annotations.remove_requests(|kind| {
        kind.spec().names_member && kind.in_effect(&value_of, &cluster.spent).is_none()
    });
    Request {
        operation: Operation::Update,
        addressed: cluster.version,
        subject: Subject::Cluster(Box::new(Change { old: Some(old), new: Some(new) })),
    }
}

/// A fact from outside the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact<T> {
    /// It is so.
    Known(T),
    /// The fact is unavailable. The reason may be shown to users ("the cache is not filled yet").
    Unknown(Cow<'static, str>),
}

impl<T> Default for Fact<T> {
    fn default() -> Self {
        Self::Unknown(Cow::Borrowed("it was not looked up"))
    }
}

/// The GarageNode of a storage member. Its first two fields are the member's name, as in [`MemberName`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredMember {
    /// `spec.nodeLocalPoolName`; empty for a member on claims.
    pub pool: String,
    /// `spec.kubernetesNodeName`; for a member on claims, the name of the GarageNode.
    pub kubernetes_node: String,
    /// `status.nodeId`; empty counts as absent.
    pub node_id: Option<String>,
    /// The recovery pin; empty counts as absent.
    pub pin: Option<String>,
    /// `spec.storage` of a member on claims.
    pub storage: Option<serde_json::Value>,
    /// `status.boundVolumes`.
    pub bound_volumes: crate::storage::claims::BoundVolumes,
    /// `status.snapshots.state`, which only lint reads.
    pub snapshots: Option<crate::reports::snapshots::SnapshotState>,
}

impl StoredMember {
    /// The member that a GarageNode describes; `None` for a gateway or an external node.
    pub fn of(node: &GarageNode) -> Option<Self> {
        let member: MemberName = node.member()?;
        let (pool, name) = member.key();
        Some(Self {
            pool: pool.to_string(),
            kubernetes_node: name.to_string(),
            node_id: node.node_id().map(|id| id.to_string()),
            pin: node.annotation(RECOVERY_PIN).filter(|pin| !pin.is_empty()).map(str::to_owned),
            storage: node.spec.storage.clone(),
            bound_volumes: node.status.as_ref().map_or_default(|status| status.bound_volumes.clone()),
            snapshots: node.status.as_ref().and_then(|status| Some(status.snapshots.as_ref()?.state)),
        })
    }
}

impl From<&NodeView<'_>> for StoredMember {
    fn from(node: &NodeView<'_>) -> Self {
        let text = |t: &Option<Cow<'_, str>>| t.as_deref().filter(|t| !t.is_empty()).map(str::to_owned);
        Self {
            pool: if node.pool_backed { node.pool.to_string() } else { String::new() },
            kubernetes_node: if node.pool_backed { &node.kubernetes_node } else { &node.name }.to_string(),
            node_id: text(&node.node_id),
            pin: text(&node.pin),
            storage: volumes::storage(node),
            bound_volumes: node.bound_volumes.clone(),
            snapshots: None,
        }
    }
}

/// The fields of the parent GarageCluster that a GarageNode's rules need, from a live read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Parent {
    /// Its `node-local-replace-identity`.
    pub replace: Option<String>,
    /// Its `status.nodeLocalService`.
    pub service: Option<Service>,
}

impl From<&ClusterView<'_>> for Parent {
    fn from(cluster: &ClusterView<'_>) -> Self {
        Self {
            replace: cluster.annotations.replace.as_deref().map(str::to_owned),
            service: cluster.service.clone(),
        }
    }
}

/// Facts for [`validate`]; only what [`needs`] names has to be filled.
#[derive(Debug, Clone, Default)]
pub struct Lookup {
    /// The cluster's storage members (V4, V5, V14); a cache will do.
    pub members: Fact<Vec<StoredMember>>,
    /// The GarageNode's parent as the API server has it at this moment (V10, V11); `None`: there is none.
    pub parent: Fact<Option<Parent>>,
    /// Another operator runs the members, so its rules for volumes apply in place of V25 to V28.
    pub unmanaged: bool,
    /// The stored cluster with its GarageNodes (V30 to V32, V34); `None`: there is no such cluster.
    pub site: Fact<Option<StoredSite>>,
}

/// The facts that [`validate`] needs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Needs<'r> {
    /// The members of the cluster with this namespace and name.
    pub members: Option<(&'r str, &'r str)>,
    /// A live read of the GarageCluster with this namespace and name.
    pub parent: Option<(&'r str, &'r str)>,
}

/// Which facts a request needs; most need none.
pub fn needs<'r>(request: &'r Request<'_>) -> Needs<'r> {
    match &request.subject {
        Subject::Cluster(change) => Needs { members: cluster::needs_members(change), parent: None },
        Subject::Node(change) => {
            let members = volumes::needs_cluster(change);
            Needs { members, parent: node::needs_parent(change).or(members.filter(|_| change.old.is_some())) }
        }
        Subject::Nothing => Needs::default(),
    }
}

/// The namespace and name of the cluster for which [`Lookup::site`] must be filled: only to remove or to rebuild members, or
/// to raise the replication factor.
pub fn needs_site<'r>(request: &'r Request<'_>) -> Option<(&'r str, &'r str)> {
    match &request.subject {
        Subject::Cluster(change) => removal::needs_site_of_cluster(change)
            .or_else(|| rebuild::needs_site(change))
            .or_else(|| factor::needs_site(change)),
        Subject::Node(change) => removal::needs_site(change).or_else(|| volumes::needs_site(change)),
        Subject::Nothing => None,
    }
}

/// Validates a request by every rule. Dry runs get the same verdict: nothing here has an effect.
pub fn validate(request: &Request<'_>, lookup: &Lookup) -> Verdict {
    about::verdict(findings(request, lookup))
}

/// As [`validate`], but keeps the subject of each refusal and warning.
pub(crate) fn findings(request: &Request<'_>, lookup: &Lookup) -> Findings {
    match &request.subject {
        Subject::Cluster(change) => cluster::validate(request.addressed, change, lookup),
        Subject::Node(change) => {
            node::validate(change, lookup)
                .and_then(|()| removal::of_node(change, lookup))
                .map_err(|refusal| Refused { about: About::Object, refusal })?;
            names::of_node(change, lookup)?;
            destructive::of_node(change, lookup)?;
            volumes::of_node(change, lookup)
        }
        Subject::Nothing => Ok(Vec::new()),
    }
}
