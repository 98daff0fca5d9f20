//! Finds the objects and uploads that use a block, and the names of their buckets.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::text::units::count;
use serde::Deserialize;

use super::{Block, Call, Object, State, ask};
use crate::garage::{Error, Multi, wire};

/// Garage cuts a block's references at this length without saying so.
const MAX_REFERENCES: usize = 10_000;
/// Look-ups of one kind end after this many failures in a row, because each may take a whole deadline.
const MAX_FAILURES: usize = 4;

#[derive(Deserialize)]
struct BlockInfo {
    versions: Vec<Reference>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reference {
    version_id: String,
    ref_deleted: bool,
    version_deleted: bool,
    backlink: Option<Backlink>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
enum Backlink {
    Object { bucket_id: String, key: String },
    Upload { upload_id: String, upload_deleted: bool, bucket_id: Option<String>, key: Option<String> },
}

#[derive(Deserialize)]
struct ObjectInfo {
    versions: Vec<Version>,
}

#[derive(Deserialize)]
struct Version {
    uuid: String,
    uploading: bool,
    aborted: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BucketInfo {
    global_aliases: Vec<String>,
    keys: Vec<BucketKey>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BucketKey {
    bucket_local_aliases: Vec<String>,
}

impl Reference {
    /// The object or upload, with its version; `None` if it was deleted.
    fn into_user(self) -> Option<(Object, String)> {
        let (bucket_id, key, state, upload_id) = match self.backlink? {
            _ if self.ref_deleted || self.version_deleted => return None,
            Backlink::Object { bucket_id, key } => (bucket_id, key, State::Unknown, None),
            Backlink::Upload { upload_deleted: true, .. } => return None,
            Backlink::Upload { upload_id, bucket_id, key, .. } => {
                (bucket_id?, key?, State::Uploading, Some(upload_id))
            }
        };
        Some((Object { bucket_names: Vec::new(), bucket_id, key, state, upload_id }, self.version_id))
    }
}

impl ObjectInfo {
    fn state(&self, version: &str) -> State {
        match self.versions.iter().find(|known| known.uuid == version) {
            Some(Version { uploading: true, .. }) => State::Uploading,
            Some(Version { aborted: false, .. }) => State::Stored,
            _ => State::Obsolete,
        }
    }
}

impl BucketInfo {
    fn into_names(self) -> Vec<String> {
        if !self.global_aliases.is_empty() {
            return self.global_aliases;
        }
        let local: BTreeSet<_> = self.keys.into_iter().flat_map(|key| key.bucket_local_aliases).collect();
        local.into_iter().collect()
    }
}

/// The calls that remain for one kind of look-up.
struct Budget {
    left: usize,
    failures: usize,
    last_error: Option<String>,
}

impl Budget {
    const fn new(calls: usize) -> Self {
        Self { left: calls, failures: 0, last_error: None }
    }

    async fn ask<T>(
        &mut self,
        call: &impl AsyncFn(Call) -> Result<Vec<u8>, String>,
        what: Call,
        parse: impl FnOnce(&[u8]) -> Result<T, Error>,
    ) -> Option<T> {
        if self.left == 0 || self.failures >= MAX_FAILURES {
            return None;
        }
        match ask(call, what, parse).await {
            Ok(answer) => {
                (self.left, self.failures) = (self.left - 1, 0);
                Some(answer)
            }
            Err(why) => {
                (self.last_error, self.failures) = (Some(why), self.failures + 1);
                None
            }
        }
    }

    /// Says that `what` is unknown for this many things, and why.
    fn warning(self, what: &str, unknown: usize, noun: &str) -> Option<String> {
        let limit = (self.left == 0).then(|| "the limit was reached; raise --limit".to_owned());
        let why: Vec<String> = self.last_error.into_iter().chain(limit).collect();
        (unknown > 0)
            .then(|| format!("{what} of {} could not be read: {}", count(unknown, noun), why.join("; ")))
    }
}

/// Sets the objects of each block. Returns a warning for each kind of look-up that is incomplete.
pub(super) async fn fill_in(
    call: &impl AsyncFn(Call) -> Result<Vec<u8>, String>,
    blocks: &mut [Block],
    limit: usize,
) -> Vec<String> {
    let mut warnings = Vec::new();
    let (mut of_blocks, mut of_objects, mut of_buckets) =
        (Budget::new(usize::MAX), Budget::new(limit), Budget::new(limit));
    let mut failed_nodes = BTreeSet::new();
    let mut objects: BTreeMap<(String, String), Option<ObjectInfo>> = BTreeMap::new();
    let mut buckets: BTreeMap<String, Option<Vec<String>>> = BTreeMap::new();
    for block in blocks.iter_mut() {
        let Some(info) = block_info(call, block, &mut of_blocks, &mut failed_nodes).await else { continue };
        if info.versions.len() >= MAX_REFERENCES {
            warnings.push(format!(
                "more objects may use block {}: Garage shows only {MAX_REFERENCES} references",
                block.hash
            ));
        }
        let mut users = BTreeSet::new();
        for (mut user, version) in info.versions.into_iter().filter_map(Reference::into_user) {
            if user.state == State::Unknown {
                let name = (user.bucket_id.clone(), user.key.clone());
                if !objects.contains_key(&name) {
                    let what = Call::Object { bucket_id: name.0.clone(), key: name.1.clone() };
                    objects.insert(name.clone(), of_objects.ask(call, what, wire::json).await);
                }
                user.state = objects[&name].as_ref().map_or(State::Unknown, |info| info.state(&version));
            }
            if !buckets.contains_key(&user.bucket_id) {
                let info =
                    of_buckets.ask(call, Call::Bucket { id: user.bucket_id.clone() }, wire::json).await;
                buckets.insert(user.bucket_id.clone(), info.map(BucketInfo::into_names));
            }
            user.bucket_names = buckets[&user.bucket_id].clone().unwrap_or_default();
            users.insert(user);
        }
        block.objects = Some(users.into_iter().collect());
    }
    let unread = blocks.iter().filter(|block| block.objects.is_none()).count();
    warnings.extend(of_blocks.warning("the objects", unread, "block"));
    warnings.extend(of_objects.warning(
        "the state",
        objects.values().filter(|it| it.is_none()).count(),
        "object",
    ));
    warnings.extend(of_buckets.warning(
        "the name",
        buckets.values().filter(|it| it.is_none()).count(),
        "bucket",
    ));
    warnings
}

/// Only a node that should store a block knows its references. Nodes that have failed before are asked last.
async fn block_info(
    call: &impl AsyncFn(Call) -> Result<Vec<u8>, String>,
    block: &Block,
    budget: &mut Budget,
    failed: &mut BTreeSet<NodeId>,
) -> Option<BlockInfo> {
    let mut nodes = block.missing_on.clone();
    nodes.sort_by_key(|node| failed.contains(node));
    for node in nodes {
        let parse =
            |body: &[u8]| Multi(wire::multi(body, |info| wire::json(info.as_bytes()))?).into_one(node);
        if let Some(info) = budget.ask(call, Call::Block { node, hash: block.hash.clone() }, parse).await {
            return Some(info);
        }
        failed.insert(node);
    }
    None
}
