//! The responses of calls that take `node=`: one value or one error for each node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::Read;

use holdfast_crds::ids::NodeId;
use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::{Entries, json};
use crate::garage::answers::{BlockError, BlockErrors, Silence, Worker, WorkerState};
use crate::garage::error::Error;

#[derive(Deserialize)]
struct MultiAnswer<V> {
    success: Entries<V>,
    error: Entries<String>,
}

/// Parses a multi-node response. A malformed value or a duplicate entry affects only that node, which gets [`Silence::Failed`].
pub(crate) fn multi<T>(
    body: &[u8],
    read: impl Fn(&str) -> Result<T, Error>,
) -> Result<BTreeMap<NodeId, Result<T, Silence>>, Error> {
    let answer: MultiAnswer<Box<RawValue>> = json(body)?;
    Ok(by_node(answer, |value| read(value.get()).ok()))
}

/// Whether a node refused `CreateMetadataSnapshot` because it is writing another one. Garage has no error code for that.
pub(crate) fn is_snapshot_locked(body: &[u8], node: NodeId) -> Result<bool, Error> {
    let answer: MultiAnswer<Box<RawValue>> = json(body)?;
    let mut errors = answer.error.0.into_iter();
    Ok(errors
        .any(|(id, text)| id == node.to_string() && text.contains("another snapshot might be in progress")))
}

/// The answer to `GetBlockInfo`, in which only the text of an error says that a node has no reference to the block.
pub(crate) fn knows_block(body: &[u8]) -> Result<BTreeMap<NodeId, bool>, Error> {
    let answer: MultiAnswer<Box<RawValue>> = json(body)?;
    let lacking = answer.error.0.into_iter().filter(|(_, text)| text.contains("Block not found"));
    let all =
        answer.success.0.into_iter().map(|(id, _)| (id, true)).chain(lacking.map(|(id, _)| (id, false)));
    Ok(all.filter_map(|(id, knows)| Some((id.parse().ok()?, knows))).collect())
}

fn by_node<V, T>(
    answer: MultiAnswer<V>,
    read: impl Fn(V) -> Option<T>,
) -> BTreeMap<NodeId, Result<T, Silence>> {
    let mut answers: BTreeMap<NodeId, Result<T, Silence>> = BTreeMap::new();
    let values = answer.success.0.into_iter().map(|(id, value)| (id, read(value).ok_or(Silence::Failed)));
    let errors = answer.error.0.into_iter().map(|(id, text)| (id, Err(silence(&text))));
    for (id, answer) in values.chain(errors) {
        // An invalid node ID is ignored, so the intended node counts as missing.
        let Ok(id) = id.parse::<NodeId>() else { continue };
        answers.entry(id).and_modify(|seen| *seen = Err(Silence::Failed)).or_insert(answer);
    }
    answers
}

/// What an `error` entry means. Only Garage's own refusal before anything was sent counts as not connected:
/// a remote node's error may quote the same words about a third one.
fn silence(text: &str) -> Silence {
    if ["Not connected", "Network error: Not connected"].iter().any(|known| text.starts_with(known)) {
        Silence::NotConnected
    } else if text.trim() == "Timeout" {
        Silence::TimedOut
    } else {
        Silence::Failed
    }
}

// ---- ListWorkers

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WorkerAnswer {
    id: u64,
    name: String,
    state: serde_json::Value,
    errors: u64,
    consecutive_errors: u64,
    last_error: Option<LastErrorAnswer>,
    progress: Option<String>,
    queue_length: Option<u64>,
    persistent_errors: Option<u64>,
    #[serde(default)]
    freeform: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LastErrorAnswer {
    secs_ago: u64,
    message: Option<String>,
}

/// `"idle"`, `"busy"`, `"done"`, or an object whose one key is the state (`throttled` with its duration).
fn worker_state(state: &serde_json::Value) -> WorkerState {
    let name = match state {
        serde_json::Value::String(name) => name.as_str(),
        serde_json::Value::Object(object) if object.len() == 1 => {
            object.keys().next().map_or("", String::as_str)
        }
        _ => "",
    };
    match (name, state.is_string()) {
        ("idle", true) => WorkerState::Idle,
        ("busy", true) => WorkerState::Busy,
        ("done", true) => WorkerState::Done,
        ("throttled", _) => WorkerState::Throttled,
        _ => WorkerState::Unknown,
    }
}

/// One node's workers, in the order of their IDs. The same ID twice is a contradiction.
pub(crate) fn workers(value: &str) -> Result<Vec<Worker>, Error> {
    let mut workers: Vec<Worker> = json::<Vec<WorkerAnswer>>(value.as_bytes())?
        .into_iter()
        .map(|w| Worker {
            id: w.id,
            name: w.name.into(),
            state: worker_state(&w.state),
            errors: w.errors,
            consecutive_errors: w.consecutive_errors,
            last_error_secs_ago: w.last_error.as_ref().map(|e| e.secs_ago),
            last_error: w
                .last_error
                .and_then(|e| e.message)
                .as_deref()
                .map(crate::garage::error_text::printable),
            progress: w.progress,
            queue_length: w.queue_length,
            persistent_errors: w.persistent_errors,
            freeform: w.freeform,
        })
        .collect();
    workers.sort_by_key(|w| w.id);
    if workers.windows(2).any(|pair| pair[0].id == pair[1].id) {
        return Err(Error::Malformed);
    }
    Ok(workers)
}

// ---- ListBlockErrors

/// Counts each node's block errors while streaming, with bounded memory.
pub(crate) fn block_errors(
    answer: impl Read,
) -> Result<BTreeMap<NodeId, Result<BlockErrors, Silence>>, Error> {
    let answer: MultiAnswer<Counted> = serde_json::from_reader(answer).map_err(|_| Error::Malformed)?;
    Ok(by_node(answer, |Counted(list)| list))
}

/// The hashes of all blocks that one node lists as missing.
pub(crate) fn missing_hashes(value: &str) -> Result<BTreeSet<String>, Error> {
    let entries: Vec<&RawValue> = serde_json::from_str(value).map_err(|_| Error::Malformed)?;
    let missing =
        |entry: &RawValue| block_error(entry.get()).map(|block| block.is_missing().then_some(block.hash));
    entries.into_iter().map(missing).filter_map(Result::transpose).collect()
}

/// One node's list; `None` where it, or an entry of it, cannot be read.
struct Counted(Option<BlockErrors>);

impl<'de> Deserialize<'de> for Counted {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Count;
        impl<'de> Visitor<'de> for Count {
            type Value = Counted;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a list of blocks in error")
            }
            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
                let mut errors = Some([].into_iter().collect::<BlockErrors>());
                while let Some(entry) = list.next_element::<Box<RawValue>>()? {
                    match (&mut errors, block_error(entry.get())) {
                        (Some(errors), Ok(block)) => errors.add(block),
                        _ => errors = None,
                    }
                }
                Ok(Counted(errors))
            }
            // Any other value fails only this node.
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
                Ok(Counted(None))
            }
            fn visit_unit<E>(self) -> Result<Self::Value, E> {
                Ok(Counted(None))
            }
            fn visit_bool<E>(self, _: bool) -> Result<Self::Value, E> {
                Ok(Counted(None))
            }
            fn visit_i64<E>(self, _: i64) -> Result<Self::Value, E> {
                Ok(Counted(None))
            }
            fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
                Ok(Counted(None))
            }
            fn visit_f64<E>(self, _: f64) -> Result<Self::Value, E> {
                Ok(Counted(None))
            }
            fn visit_str<E>(self, _: &str) -> Result<Self::Value, E> {
                Ok(Counted(None))
            }
        }
        deserializer.deserialize_any(Count)
    }
}

fn block_error(entry: &str) -> Result<BlockError, Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct BlockErrorAnswer {
        block_hash: String,
        refcount: u64,
        error_count: u64,
        last_try_secs_ago: u64,
        next_try_in_secs: u64,
    }
    let e: BlockErrorAnswer = json(entry.as_bytes())?;
    if e.block_hash.len() != 64 || !e.block_hash.bytes().all(|b| b.is_ascii_hexdigit()) {
        return Err(Error::Malformed);
    }
    Ok(BlockError {
        hash: e.block_hash,
        refcount: e.refcount,
        error_count: e.error_count,
        last_try_secs_ago: e.last_try_secs_ago,
        next_try_in_secs: e.next_try_in_secs,
    })
}

// ---- GetNodeInfo, worker variables, launches

/// A node's information about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeInfo {
    /// Its identity.
    pub node_id: NodeId,
    /// Garage's version string, e.g. `cargo:2.5.0`.
    pub version: String,
    /// Its metadata engine in Garage's words, e.g. `LMDB (using Heed crate)`.
    pub database: Option<String>,
    /// Its `rpc_timeout`, where it shows it. 2.5.0's `connectionParameters` are about S3 alone; a release
    /// that adds the timeout is read under the name that the configuration gives it.
    pub rpc_timeout: Option<std::time::Duration>,
}

/// One node's `GetNodeInfo`.
pub(crate) fn node_info(value: &str) -> Result<NodeInfo, Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct NodeInfoAnswer {
        node_id: NodeId,
        garage_version: String,
        db_engine: Option<String>,
        connection_parameters: Option<serde_json::Value>,
    }
    let a: NodeInfoAnswer = json(value.as_bytes())?;
    let rpc_timeout = a
        .connection_parameters
        .and_then(|p| p.get("rpcTimeoutMsec").and_then(serde_json::Value::as_u64))
        .map(std::time::Duration::from_millis);
    Ok(NodeInfo { node_id: a.node_id, version: a.garage_version, database: a.db_engine, rpc_timeout })
}

/// One node's worker variables.
pub(crate) fn variables(value: &str) -> Result<BTreeMap<String, String>, Error> {
    json(value.as_bytes())
}

/// One node's answer to a changed worker variable: the variable and the value it has now.
pub(crate) fn variable_set(value: &str) -> Result<(String, String), Error> {
    #[derive(Deserialize)]
    struct Set {
        variable: String,
        value: String,
    }
    let a: Set = json(value.as_bytes())?;
    Ok((a.variable, a.value))
}
