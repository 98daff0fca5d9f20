//! A cluster's nodes and their progress in the proof, as data and as a table.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::status::{DeferReason, NodeStage, Phase, Redundancy, Scope, Time, Verification};
use jiff::Timestamp;
use serde::Serialize;

use crate::style::{Cell, Style, columns, span};

/// A storage node of the layout, or a member that has no role yet.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Node {
    /// Its identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<NodeId>,
    /// `pool/kubernetes-node`, or the GarageNode's name where it is of no pool.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// Its state in the proof.
    pub state: State,
    /// Share of its two turns that is done; absent where there is no proof.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub percent: Option<u8>,
    /// Whether Garage sees it up, by its GarageNode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connected: Option<bool>,
    /// Whether it answered in the last reconciliation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed: Option<bool>,
    /// Blocks in its resync queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resync_queue_length: Option<i64>,
    /// Partitions and items that its tables still have to sync.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_queue_length: Option<i64>,
    /// Blocks with resync errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block_errors: Option<i32>,
    /// Garage's progress text for the running repair.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair: Option<String>,
    /// Why it is deferred.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deferred: Option<DeferReason>,
    /// When it is tried again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after: Option<Time>,
}

/// A node's state in the proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum State {
    /// Both turns are done.
    Done,
    /// Its tables turn runs.
    Tables,
    /// Its blocks turn runs.
    Blocks,
    /// The pause after its blocks turn.
    Pause,
    /// It is waiting for its turn.
    Waiting,
    /// Its turn is deferred.
    Deferred,
    /// Another site's.
    Remote,
    /// It is not queried directly, so the proof does not cover it.
    NotAsked,
    /// It has no role in the layout.
    NoRole,
    /// No proof is running or valid.
    Unproven,
}

impl State {
    /// As the table shows it.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Tables => "tables",
            Self::Blocks => "blocks",
            Self::Pause => "pause",
            Self::Waiting => "waiting",
            Self::Deferred => "deferred",
            Self::Remote => "remote",
            Self::NotAsked => "not asked",
            Self::NoRole => "no role",
            Self::Unproven => "-",
        }
    }

    /// For the colour.
    pub(crate) const fn urgency(self) -> Option<Urgency> {
        match self {
            Self::Done => Some(Urgency::Good),
            Self::Tables | Self::Blocks | Self::Pause => Some(Urgency::Working),
            Self::Deferred | Self::NoRole | Self::NotAsked => Some(Urgency::Waiting),
            Self::Waiting | Self::Remote | Self::Unproven => None,
        }
    }
}

/// A node that is named by its GarageNode or by an address.
#[derive(Debug, Clone)]
pub struct Member {
    /// Its identity, where it is known.
    pub id: Option<NodeId>,
    /// What it is called.
    pub name: String,
    /// Whether Garage sees it up, where that is known.
    pub connected: Option<bool>,
    /// Whether it has a role in the layout.
    pub in_layout: bool,
}

/// The proof's storage nodes and the members without a role, sorted by name and then identity. `silent` means that Garage did
/// not answer in the last reconciliation.
pub fn nodes(redundancy: Option<&Redundancy>, members: &[Member], silent: bool) -> Vec<Node> {
    let of = |id: &NodeId| members.iter().find(|m| m.id == Some(*id));
    let verification = redundancy.and_then(|r| r.verification.as_ref());
    let federated = redundancy.is_some_and(|r| r.scope == Some(Scope::Local));
    let mut out: Vec<Node> = redundancy
        .into_iter()
        .flat_map(|r| &r.nodes)
        .map(|n| {
            let member = of(&n.node_id);
            let deferred = redundancy.and_then(|r| r.deferred_nodes.iter().find(|d| d.node_id == n.node_id));
            let remote = federated && member.is_none();
            let (state, percent) = match verification {
                _ if remote => (State::Remote, None),
                Some(v) if v.phase != Phase::Idle => {
                    place(v, &n.node_id, deferred.is_some(), n.block_repair_progress.as_deref())
                }
                _ => (State::Unproven, None),
            };
            let metadata = [n.metadata_sync_partitions.map(i64::from), n.metadata_queue_length];
            Node {
                node_id: Some(n.node_id),
                member: member.map(|m| m.name.clone()),
                state,
                percent,
                connected: member.and_then(|m| m.connected),
                observed: Some(n.observed && !silent),
                resync_queue_length: n.resync_queue_length,
                metadata_queue_length: metadata.into_iter().flatten().reduce(|a, b| a + b),
                block_errors: n.block_errors,
                repair: n.block_repair_progress.clone(),
                deferred: deferred.map(|d| d.reason),
                retry_after: deferred.and_then(|d| d.retry_after),
            }
        })
        .collect();
    let listed: Vec<NodeId> = out.iter().filter_map(|n| n.node_id).collect();
    out.extend(members.iter().filter(|m| m.id.is_none_or(|id| !listed.contains(&id))).map(|m| Node {
        node_id: m.id,
        member: Some(m.name.clone()),
        state: if m.in_layout { State::Unproven } else { State::NoRole },
        percent: None,
        connected: m.connected,
        observed: None,
        resync_queue_length: None,
        metadata_queue_length: None,
        block_errors: None,
        repair: None,
        deferred: None,
        retry_after: None,
    }));
    out.sort_by(|a, b| {
        (a.member.is_none(), &a.member, a.node_id).cmp(&(b.member.is_none(), &b.member, b.node_id))
    });
    out
}

/// A node's state and progress. Each of its two turns counts for half.
fn place(v: &Verification, id: &NodeId, deferred: bool, repair: Option<&str>) -> (State, Option<u8>) {
    if deferred {
        return (State::Deferred, None);
    }
    let evidence = v.evidence.as_ref();
    // Once every node is finished the evidence of single turns is gone.
    if v.completed_node_ids.contains(id) || v.phase == Phase::Verified {
        return (State::Done, Some(100));
    }
    let tables_done = evidence.is_some_and(|e| e.tables_done_node_ids.contains(id));
    let before = if tables_done { 50 } else { 0 };
    if v.current_node_id != Some(*id) {
        return (State::Waiting, Some(before));
    }
    match evidence.and_then(|e| e.node_stage) {
        Some(NodeStage::Tables) => (State::Tables, Some(before)),
        Some(NodeStage::Blocks) => (State::Blocks, Some(50 + repair.and_then(percent_in).unwrap_or(0) / 2)),
        Some(NodeStage::Pause) => (State::Pause, Some(100)),
        None => (State::Waiting, Some(before)),
    }
}

/// Parses Garage's progress text, such as `12.34%`.
fn percent_in(text: &str) -> Option<u8> {
    let end = text.find('%')?;
    let start = text[..end].rfind(|c: char| !c.is_ascii_digit() && c != '.').map_or(0, |i| i + 1);
    let whole = text[start..end].split('.').next()?;
    whole.parse::<u8>().ok().map(|p| p.min(100))
}

/// One line per node.
pub fn node_table(nodes: &[Node], style: Style, now: Timestamp) -> String {
    let number = |n: Option<i64>| n.map_or_else(|| "?".to_owned(), |n| n.to_string());
    let mut rows = vec![
        ["NODE", "IDENTITY", "STATE", "PROOF", "RESYNC", "META", "ERRORS", "NOTE"].map(Cell::from).to_vec(),
    ];
    rows.extend(nodes.iter().map(|n| {
        let errors = n.block_errors.filter(|e| *e > 0).map(|_| Urgency::Act);
        vec![
            or_dash(n.member.as_deref()),
            n.node_id.map_or_else(|| Cell::from("-"), |id| id.short().into()),
            Cell(n.state.word().to_owned(), n.state.urgency()),
            n.percent.map_or_else(|| Cell::from("-"), |p| style.progress(p).into()),
            number(n.resync_queue_length).into(),
            number(n.metadata_queue_length).into(),
            Cell(number(n.block_errors.map(i64::from)), errors),
            note(n, now).into(),
        ]
    }));
    columns(&rows, "", style)
}

fn note(n: &Node, now: Timestamp) -> String {
    let mut notes = Vec::new();
    if let Some(reason) = n.deferred {
        notes.push(match n.retry_after {
            None => format!("{reason:?}: request a new proof to retry"),
            Some(at) if at.as_second() > now.as_second() => {
                format!("{reason:?}, retried in {} or later", span(at.as_second() - now.as_second()))
            }
            Some(_) => format!("{reason:?}, retried once it is up"),
        });
    }
    match n.observed {
        // The reason for the deferral already says this.
        Some(false) if n.deferred.is_some() => {}
        Some(false) if has_counters(n) => notes.push("did not answer; counters are outdated".to_owned()),
        Some(false) => notes.push("did not answer".to_owned()),
        None if n.connected.is_none() => notes.push("not observed yet".to_owned()),
        _ => {}
    }
    if n.connected == Some(false) {
        notes.push("not connected".to_owned());
    }
    if let Some(repair) = &n.repair {
        notes.push(format!("repair {repair}"));
    }
    notes.join(", ")
}

/// Whether it was ever observed: its counters keep their values.
const fn has_counters(n: &Node) -> bool {
    n.resync_queue_length.is_some() || n.metadata_queue_length.is_some() || n.block_errors.is_some()
}

/// A cell that is never empty.
pub fn or_dash(text: Option<&str>) -> Cell {
    text.filter(|t| !t.is_empty()).unwrap_or("-").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_read_from_garages_own_words() {
        for (text, percent) in [
            ("43.21%", Some(43)),
            ("phase 1: 7%", Some(7)),
            ("0.00%", Some(0)),
            ("", None),
            ("%", None),
            ("many %", None),
            ("999%", None),
        ] {
            assert_eq!(percent_in(text), percent, "{text}");
        }
    }
}
