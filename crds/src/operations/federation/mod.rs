//! What the sites of a federation tell each other, and the requests about their turn. The rules are in `docs/src/internals/rules/federation.md`.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ids::{LayoutVersion, NodeId};
use crate::names::annotation::cluster::{LOST_NODES, REQUEST_TURN, SKIP_SITE, UNMANAGED_NODES};
use crate::names::h16;
use crate::operations::rebuild;
use crate::operations::requests::InvalidRequest;
use crate::reports::status::Time;
use crate::resources::node::GarageNode;
use crate::resources::schema;
use crate::resources::spec::SiteRole;
use crate::resources::v1beta2::GarageCluster;

/// The value of `request-turn` that asks again after each turn.
pub const ALWAYS: &str = "always";

/// A disk replacement repeats a proof that is older than this many seconds, on every site, before it stops the member.
pub const PROOF_SECONDS: i64 = 24 * 3600;

/// `status.federation`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Federation {
    /// Whether every storage node belongs to a site that reports, or is listed in `unmanaged-nodes`.
    pub coordinated: bool,
    /// What this site reports to the others.
    #[schemars(schema_with = "schema::object")]
    pub own: SiteReport,
    /// The last report of each other site.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::objects")]
    pub others: Vec<SiteReport>,
    /// Since when this site has allowed no disruption. Unset while it may allow one.
    pub closed_since: Option<Time>,
    /// What became of the value of `request-turn`.
    pub requested_turn: Option<RequestedTurn>,
    /// A List of the external GarageNodes that the Writer needs for the members of this site.
    #[schemars(schema_with = "schema::object")]
    pub for_writer: Option<Value>,
    /// The identities in `lost-nodes` whose roles this site is giving to new members.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost_nodes: Vec<NodeId>,
    /// Since when every node has acknowledged the layout version without them, or was skipped.
    pub acknowledged_at: Option<Time>,
    /// A recent time at which no site could report, because no majority of all roles was up.
    pub no_majority_at: Option<Time>,
    /// The zones of the sites without which no majority of all roles would remain. Empty with fewer than three sites.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub essential_sites: Vec<String>,
}

/// One site's entry in the ledger. Other releases read it too, so unknown fields are ignored.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SiteReport {
    /// The UID of its GarageCluster.
    pub id: String,
    /// `NAMESPACE/NAME` of that.
    pub name: String,
    /// Its `spec.zone`.
    pub zone: String,
    /// The zones that the roles of its members should have.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub zones: BTreeSet<String>,
    /// Its `siteRole`.
    pub role: Option<SiteRole>,
    /// Rises with each new report.
    pub sequence: i64,
    /// When it was made, by that site's clock.
    pub reported_at: Option<Time>,
    /// The identities of its members.
    pub nodes: BTreeSet<NodeId>,
    /// The identities in its annotation `unmanaged-nodes`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unmanaged_nodes: BTreeSet<NodeId>,
    /// The version of its layout.
    pub layout_version: LayoutVersion,
    /// A digest of that layout.
    pub layout_digest: String,
    /// The sites have begun to take turns.
    pub takes_turns: bool,
    /// It sees every storage node up, and its members have caught up.
    pub caught_up: bool,
    /// When its valid proof was completed.
    pub verified_at: Option<Time>,
    /// When that proof began.
    pub proof_started_at: Option<Time>,
    /// The identities of its members whose removal is requested.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub leaving_nodes: BTreeSet<NodeId>,
    /// Its removal needs a proof of every site that began at or after this time.
    pub needs_proofs_after: Option<Time>,
    /// The storage nodes that one of its members does not see, and its members that may have lost their metadata.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub doubted_nodes: BTreeSet<NodeId>,
    /// Since when its disk replacement has needed a proof of every site.
    pub needs_proofs_since: Option<Time>,
    /// The turn that it asks for or has.
    pub turn: Option<Turn>,
    /// The IDs of the other sites' requests for which it has voted.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub votes: BTreeSet<String>,
    /// The codes in its annotation `skip-site`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub skips: BTreeSet<String>,
    /// The change of identity that it needs from the Writer.
    pub swap: Option<Swap>,
    /// Why it, the Writer, has not made such a change.
    pub objection: Option<String>,
    /// The changes that the roles of its gateways need from the Writer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gateway_roles: Vec<GatewayRole>,
}

/// An identity with the zone and the tags of its role. Without them, the role is to be removed.
pub type GatewayRole = (NodeId, Option<(String, Vec<String>)>);

/// A request for the turn.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Turn {
    /// Random, and never used again.
    pub id: String,
    /// How far it is.
    pub phase: TurnPhase,
    /// When the site first asked or, once it has the turn, when it got it.
    pub since: Time,
}

/// How far a request for the turn is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TurnPhase {
    /// It waits for votes.
    Asking,
    /// Every other site has voted for it.
    Held,
    /// A member went down or the layout changed during it, so it allows no further drain or restart.
    Used,
}

impl Turn {
    /// A request that has no votes yet.
    pub fn new(id: &str, since: Time) -> Self {
        Self { id: id.to_owned(), phase: TurnPhase::Asking, since }
    }
}

/// A member's role goes from one identity to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Swap {
    /// The identity that loses the role.
    pub old: NodeId,
    /// The identity that gets it.
    pub new: NodeId,
    /// The zone, capacity and tags of the new role. Unset while the site's own checks do not allow the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<(String, u64, Vec<String>)>,
}

impl Swap {
    /// The swap of these identities.
    pub const fn new(old: NodeId, new: NodeId, role: Option<(String, u64, Vec<String>)>) -> Self {
        Self { old, new, role }
    }
}

/// `status.federation.requestedTurn`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RequestedTurn {
    /// The value of the annotation.
    pub token: String,
    /// When `DisruptionAllowed` became True for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub granted_at: Option<Time>,
    /// Whether its turn is over.
    pub spent: bool,
}

impl SiteReport {
    /// How messages name the site. Sites can share a namespace and a name, but not a zone.
    pub fn title(&self) -> String {
        format!("site {} ({})", self.zone, self.name)
    }

    /// The value of `skip-site` for this report. It has no effect once the site reports again.
    pub fn skip_code(&self) -> String {
        format!("site-{:.12}", h16(&format!("{} {}", self.id, self.sequence)))
    }

    /// Whether it is too old to be believed. Each site repeats its report after `heartbeat` seconds.
    pub fn is_outdated(&self, heartbeat: i64, now: Time) -> bool {
        self.reported_at.is_none_or(|at| now.seconds_since(at) > 3 * heartbeat)
    }

    /// Its turn, unless it only asks for one.
    pub fn held_turn(&self) -> Option<&Turn> {
        self.turn.as_ref().filter(|turn| turn.phase != TurnPhase::Asking)
    }
}

impl Federation {
    /// All sites, this one first.
    pub fn sites(&self) -> impl Iterator<Item = &SiteReport> {
        std::iter::once(&self.own).chain(&self.others)
    }

    /// Whether an administrator has declared that this site is gone.
    pub fn is_skipped(&self, site: &SiteReport) -> bool {
        let code = site.skip_code();
        site.id != self.own.id && self.sites().any(|it| it.skips.contains(&code))
    }

    /// The site that has the turn. Of two that report so, the report about the earlier turn is outdated.
    pub fn holder(&self) -> Option<(&SiteReport, &Turn)> {
        let holders = self.sites().filter(|site| !self.is_skipped(site));
        holders.filter_map(|site| Some((site, site.held_turn()?))).max_by_key(|(_, turn)| turn.since)
    }
}

fn words(value: &str) -> impl Iterator<Item = &str> {
    value.split(|c: char| c == ',' || c.is_whitespace()).filter(|word| !word.is_empty())
}

/// Reads the value of `unmanaged-nodes` or `lost-nodes`.
pub(crate) fn unmanaged_nodes(value: &str) -> Result<BTreeSet<NodeId>, InvalidRequest> {
    let read = |word: &str| {
        word.parse().map_err(|reason| InvalidRequest::Segment { value: word.to_owned(), reason })
    };
    words(value).map(read).collect()
}

/// Reads the value of `skip-site`.
pub(crate) fn skipped_sites(value: &str) -> Result<BTreeSet<String>, InvalidRequest> {
    let read = |word: &str| {
        let code = word.to_ascii_lowercase();
        let digits = code
            .strip_prefix("site-")
            .filter(|it| it.len() == 12 && it.bytes().all(|b| b.is_ascii_hexdigit()));
        digits
            .is_some()
            .then(|| code.clone())
            .ok_or_else(|| InvalidRequest::NotASiteCode { value: word.to_owned() })
    };
    words(value).map(read).collect()
}

impl GarageNode {
    /// Whether it declares a storage node of another site, and is not being deleted.
    pub fn is_external_storage(&self) -> bool {
        self.spec.external.is_some()
            && self.spec.gateway != Some(true)
            && self.metadata.deletion_timestamp.is_none()
    }
}

impl GarageCluster {
    /// What the site knows of its federation.
    pub fn federation(&self) -> Option<&Federation> {
        self.status.as_ref()?.federation.as_ref()
    }

    /// The token in `request-turn`.
    pub fn turn_token(&self) -> Option<&str> {
        rebuild::token(self.annotation(REQUEST_TURN))
    }

    /// The identities in `unmanaged-nodes`.
    pub fn unmanaged_nodes(&self) -> Result<BTreeSet<NodeId>, InvalidRequest> {
        unmanaged_nodes(self.annotation(UNMANAGED_NODES).unwrap_or_default())
    }

    /// The identities in `lost-nodes`.
    pub fn lost_nodes(&self) -> Result<BTreeSet<NodeId>, InvalidRequest> {
        unmanaged_nodes(self.annotation(LOST_NODES).unwrap_or_default())
    }

    /// The codes in `skip-site`.
    pub fn skipped_sites(&self) -> Result<BTreeSet<String>, InvalidRequest> {
        skipped_sites(self.annotation(SKIP_SITE).unwrap_or_default())
    }
}
