//! The state file, which replaces the status: the proof's progress, and the values that the next observation is compared with.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::content::ContentProof;
use holdfast_crds::reports::catch_up::QueueWatch;
use holdfast_crds::reports::status::{Redundancy, Time};
use holdfast_crds::resources::node::Refill;

use holdfast_reconciler::operations::proof::{Condition, PreviousCondition};
use holdfast_terminal::progress::Fetched;
use serde::{Deserialize, Serialize};

use crate::Failure;
use crate::replace::Replacing;
use crate::run::Run;
use holdfast_terminal::code;

/// The version of the file format. Other versions are rejected.
const FORMAT: u32 = 1;

/// What the file holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// The version of the file format.
    pub format: u32,
    /// The proof that was asked for last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The nodes that are queried directly, with their addresses as given.
    #[serde(default)]
    pub asked: BTreeMap<NodeId, String>,
    /// The last observed run of each node.
    #[serde(default)]
    pub runs: BTreeMap<NodeId, Run>,
    /// The last reported condition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub said: Option<StoredCondition>,
    /// The proof, as a GarageCluster has it in `status.redundancy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redundancy: Option<Redundancy>,
    /// The current or last proof of content, as a GarageCluster has it in `status.contentProof`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) content: Option<ContentProof>,
    /// The blocks that each node has fetched since the proof or the replacement began.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) fetched: BTreeMap<NodeId, Fetched>,
    /// The evidence for `--end-early`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) queues: Option<QueueWatch>,
    /// The unfinished replacement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replacing: Option<Replacing>,
    /// The old identity of each node to which the administrator was told to move a role, until its replacement begins.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) manual_swaps: BTreeMap<NodeId, NodeId>,
    /// The worker settings that may be raised, with the values to restore.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) speeds: BTreeMap<NodeId, Refill>,
}

/// The last reported `FullyReplicated` condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredCondition {
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// Its reason.
    pub reason: String,
    /// Its message.
    pub message: String,
    /// When its status last changed.
    pub since: Time,
}

impl StoredCondition {
    /// The new condition. It keeps the transition time if the status is unchanged.
    pub(crate) fn next(before: Option<&Self>, condition: &Condition, now: Time) -> Self {
        let status = condition.status.as_str().to_owned();
        let since = before.filter(|stored| stored.status == status).map_or(now, |stored| stored.since);
        Self {
            status,
            reason: condition.reason.as_str().to_owned(),
            message: condition.message.clone(),
            since,
        }
    }

    /// The input for the next reconciliation.
    pub(crate) fn previous(&self) -> PreviousCondition {
        PreviousCondition {
            status: self.status.clone(),
            reason: self.reason.clone(),
            message: self.message.clone(),
            summary: None,
            since: Some(self.since),
        }
    }
}

impl Record {
    /// An empty one.
    pub fn new() -> Self {
        Self { format: FORMAT, ..Self::default() }
    }

    /// Whether the record belongs to a cluster with these storage nodes: at least one was queried or proven. If all nodes were
    /// replaced, it counts as a different, unproven cluster.
    pub(crate) fn is_about(&self, storage: impl IntoIterator<Item = NodeId>) -> bool {
        let of_proof = self.redundancy.iter().flat_map(|r| r.nodes.iter().map(|node| node.node_id));
        let known: Vec<NodeId> = self.asked.keys().copied().chain(of_proof).collect();
        known.is_empty() || storage.into_iter().any(|id| known.contains(&id))
    }

    /// Reads a file; `None` where there is none.
    ///
    /// # Errors
    /// If the file is unreadable or is not a state file.
    pub fn read(path: &Path) -> Result<Option<Self>, Failure> {
        let text = match fs::read(path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Failure::error(format!("{}: {error}", path.display()))),
        };
        match serde_json::from_slice::<Self>(&text) {
            Ok(record) if record.format == FORMAT => Ok(Some(record)),
            _ => Err(Failure::error(format!(
                "{} is not a state file that this release can read: choose another file with --state, or remove it to start again",
                path.display()
            ))),
        }
    }
}

/// The default path of the state file. It derives from the storage nodes, so that each cluster has its own.
///
/// # Errors
/// If no state directory is known.
pub(crate) fn place(
    storage: &[NodeId],
    variable: impl Fn(&str) -> Option<String>,
) -> Result<PathBuf, Failure> {
    let set = |name: &str| variable(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    // What systemd makes for a unit with StateDirectory=.
    let folder = set("STATE_DIRECTORY")
        .or_else(|| set("XDG_STATE_HOME").map(|home| home.join("garage-holdfast")))
        .or_else(|| set("HOME").map(|home| home.join(".local/state/garage-holdfast")));
    let folder = folder.ok_or_else(|| {
        Failure::usage("neither HOME nor XDG_STATE_HOME is set: choose a state file with --state FILE")
    })?;
    let first = storage.iter().min().map_or_default(NodeId::short);
    let own = folder.join(format!("{first}.json"));
    Ok(if own.exists() { own } else { earlier(&folder, storage).unwrap_or(own) })
}

/// The cluster's file from before its first node was replaced. It has the record that shows lost metadata.
fn earlier(folder: &Path, storage: &[NodeId]) -> Option<PathBuf> {
    let is_about = |path: &PathBuf| {
        // A file that cannot be read may be of any cluster, and is reported when that cluster is verified.
        let record = path.extension().filter(|it| *it == "json").and_then(|_| Record::read(path).ok()?);
        record.is_some_and(|record| storage.iter().any(|id| record.asked.contains_key(id)))
    };
    let files = fs::read_dir(folder).ok()?.flatten().map(|entry| entry.path()).filter(is_about);
    files.max_by_key(|path| fs::metadata(path).and_then(|file| file.modified()).ok())
}

/// A cluster's state file, with an exclusive lock.
#[derive(Debug)]
pub(crate) struct Store {
    path: PathBuf,
    /// The lock ends with the process, however that ends.
    _lock: File,
}

impl Store {
    /// Locks and reads the file.
    ///
    /// # Errors
    /// If another process holds the lock, or the file cannot be read or created.
    pub(crate) fn open(path: &Path) -> Result<(Self, Option<Record>), Failure> {
        let failed = |error: &dyn std::fmt::Display| {
            Failure::error(format!(
                "{}: {error}; no repair was started; choose another location with --state FILE",
                path.display()
            ))
        };
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).map_err(|error| failed(&error))?;
        }
        // The lock is a separate file, because each write replaces the state file.
        let beside = path.with_extension("lock");
        let lock = File::options().create(true).truncate(false).read(true).write(true).open(&beside);
        let mut lock = lock.map_err(|error| failed(&error))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let mut who = String::new();
                let _ = (&lock).take(20).read_to_string(&mut who);
                let who = who.trim().parse::<u32>().map_or_default(|id| format!(" (process {id})"));
                return Err(Failure::with(
                    code::ACT,
                    format!(
                        "another run{who} is already verifying this cluster with {}: wait for it to finish, or stop it",
                        path.display()
                    ),
                ));
            }
            Err(TryLockError::Error(error)) => return Err(failed(&error)),
        }
        let written = lock.set_len(0).and_then(|()| writeln!(lock, "{}", std::process::id()));
        written.map_err(|error| failed(&error))?;
        let record = Record::read(path)?;
        Ok((Self { path: path.to_owned(), _lock: lock }, record))
    }

    /// Its path.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Replaces the file atomically, and syncs it to disk.
    ///
    /// # Errors
    /// If the write fails. The previous file then remains.
    pub(crate) fn write(&self, record: &Record) -> Result<(), Failure> {
        let next = self.path.with_extension("next");
        let written = serde_json::to_vec_pretty(record).map_err(io::Error::other).and_then(|text| {
            let mut file = File::create(&next)?;
            file.write_all(&text)?;
            file.sync_all()?;
            fs::rename(&next, &self.path)?;
            // The parent of a bare file name is empty, and cannot be opened.
            std::path::absolute(&self.path)?.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
        });
        written.map_err(|error| {
            let _ = fs::remove_file(&next);
            Failure::error(format!(
                "{}: {error}; no repair starts until the state is saved; free some space and run the same command again, or \
                 choose another location with --state FILE",
                self.path.display()
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn id(byte: u8) -> NodeId {
        NodeId::from_bytes([byte; 32])
    }

    fn record(byte: u8) -> Record {
        Record {
            asked: BTreeMap::from([(id(byte), "a".to_owned())]),
            request: Some("one".to_owned()),
            ..Record::new()
        }
    }

    #[test]
    fn what_was_written_is_read_and_a_second_run_is_noticed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep/er/state.json");
        let (store, before) = Store::open(&path).unwrap();
        assert_eq!(before, None);
        store.write(&record(1)).unwrap();
        let second = Store::open(&path).unwrap_err();
        assert_eq!(second.code, code::ACT);
        assert!(second.what.contains(&std::process::id().to_string()), "{}", second.what);
        assert_eq!(Record::read(&path).unwrap(), Some(record(1)), "whoever only reads needs no lock");
        drop(store);
        assert_eq!(Store::open(&path).unwrap().1, Some(record(1)));
    }

    #[test]
    fn the_file_is_found_again_after_the_node_that_named_it_was_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let of = |nodes: [u8; 2]| {
            let variable =
                |name: &str| (name == "STATE_DIRECTORY").then(|| folder.path().display().to_string());
            place(&nodes.map(id), variable).unwrap()
        };
        let first = of([1, 5]);
        Store::open(&first).unwrap().0.write(&record(5)).unwrap();
        assert_eq!(of([3, 5]), first);
        assert_ne!(of([3, 4]), first);
    }

    #[test]
    fn a_write_that_fails_leaves_what_was_there() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state.json");
        let (store, _) = Store::open(&path).unwrap();
        store.write(&record(1)).unwrap();
        // A directory at that path makes the write fail, as a full disk would.
        fs::create_dir(path.with_extension("next")).unwrap();
        let failure = store.write(&record(2)).unwrap_err();
        assert!(failure.what.contains("--state"), "{}", failure.what);
        assert_eq!(Record::read(&path).unwrap(), Some(record(1)));
    }

    #[test]
    fn half_a_file_another_release_or_another_file_is_no_evidence() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state.json");
        for text in ["", "{", "{}", "[]", "{\"format\": 2}", "key = 1"] {
            fs::write(&path, text).unwrap();
            assert!(Record::read(&path).unwrap_err().what.contains("not a state file"), "{text}");
        }
    }

    #[test]
    fn a_record_is_about_the_cluster_of_which_it_knows_a_node() {
        assert!(Record::new().is_about([id(1)]));
        assert!(record(1).is_about([id(1), id(9)]));
        assert!(!record(1).is_about([id(2), id(3)]));
        assert!(!record(1).is_about([]));
    }

    #[test]
    fn each_cluster_has_a_file_of_its_own() {
        let folder = |name: &'static str, value: &'static str| {
            move |asked: &str| (asked == name).then(|| value.to_owned())
        };
        let at = |variable: &dyn Fn(&str) -> Option<String>| place(&[id(2), id(1)], variable);
        assert_eq!(
            at(&folder("HOME", "/h")).unwrap(),
            Path::new("/h/.local/state/garage-holdfast/0101010101010101.json")
        );
        assert_eq!(at(&folder("STATE_DIRECTORY", "/v")).unwrap(), Path::new("/v/0101010101010101.json"));
        assert!(at(&|_| None).unwrap_err().what.contains("--state"));
    }
}
