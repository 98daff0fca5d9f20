//! The recent answers of one cluster. Losing them costs calls, never correctness.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::connect::{Connection, Generations};
use crate::buckets::evidence::{Ledger, Subject};
use crate::buckets::secret::Addresses;
use crate::buckets::{Failure, Listing, import};
use crate::garage::Error;
use crate::garage::buckets::{BucketInfo, Call, KeyBucket, KeyInfo, Reply};

pub(super) const BUCKETS: &str = "ListBuckets";
pub(super) const KEYS: &str = "ListKeys";
/// Its entry in `lists` is empty, and says when `ledger` was read for a decision.
pub(super) const LEDGER: &str = "ListAdminTokens";

#[derive(Default)]
pub(super) struct Memory {
    /// What objects were last reconciled against.
    pub generation: Option<Generations>,
    pub connection: Option<(Instant, Result<Arc<Connection>, Failure>)>,
    /// Those of the last connection that was made.
    pub addresses: Option<Addresses>,
    pub lists: HashMap<&'static str, (Instant, Listing)>,
    /// The lists were read from a cluster that was not whole.
    pub is_doubted: bool,
    /// `None` inside if the admin token may not read it.
    pub ledger: Option<(Instant, Option<Arc<Ledger>>)>,
    /// The last call about the ledger that failed, so that many objects do not each wait for a timeout.
    pub ledger_error: Option<(Instant, Error)>,
    /// The buckets and keys whose evidence is to be removed.
    pub obsolete: BTreeSet<(Subject, String)>,
    /// Those of them whose removal another turn is waiting for.
    pub tidying: BTreeSet<(Subject, String)>,
    /// The code of the incident in which each bucket or key has vanished, for the objects that have not noticed yet.
    pub vanished: HashMap<(Subject, String), String>,
    pub buckets: HashMap<String, (Instant, BucketInfo)>,
    pub keys: HashMap<String, (Instant, KeyInfo)>,
    /// Since when each recorded ID has been missing.
    pub missing: HashMap<String, Instant>,
    /// How often a call about a key has timed out since it last succeeded.
    pub timeouts: HashMap<(&'static str, String), u32>,
    /// The hashes that stand for confidential access key IDs. Nothing outside of a session sees those IDs (B17).
    masked: BTreeSet<String>,
    /// The ID behind each of them.
    pub unmasked: HashMap<String, String>,
}

impl Memory {
    /// Forgets every answer.
    pub(super) fn reset(&mut self) {
        self.connection = None;
        self.ledger = None;
        self.forget_entries();
    }

    /// Forgets every bucket and key.
    pub(super) fn forget_entries(&mut self) {
        self.lists.clear();
        self.buckets.clear();
        self.keys.clear();
    }

    /// Forgets one bucket or key, so that it is read again.
    pub(super) fn forget(&mut self, id: &str) {
        self.buckets.remove(id);
        self.keys.remove(id);
    }

    pub(super) fn forget_older_than(&mut self, age: Duration) {
        self.buckets.retain(|_, (at, _)| at.elapsed() < age);
        self.keys.retain(|_, (at, _)| at.elapsed() < age);
    }

    /// How old the answer about a bucket or key is.
    pub(super) fn age(&self, id: &str) -> Duration {
        let at = self.buckets.get(id).map(|(at, _)| at).or(self.keys.get(id).map(|(at, _)| at));
        at.map_or_default(Instant::elapsed)
    }

    pub(super) fn set_masked(&mut self, masked: BTreeSet<String>) {
        if self.masked != masked {
            self.masked = masked;
            self.forget_entries();
        }
    }

    /// Replaces an access key ID by its hash if it is confidential.
    pub(super) fn mask(&mut self, id: &mut String) {
        let hash = (!self.masked.is_empty()).then(|| import::mask(id));
        if let Some(hash) = hash.filter(|hash| self.masked.contains(hash)) {
            self.unmasked.insert(hash.clone(), std::mem::replace(id, hash));
        }
    }

    pub(super) fn mask_bucket(&mut self, info: &mut BucketInfo) {
        info.keys.iter_mut().for_each(|key| self.mask(&mut key.access_key_id));
    }

    pub(super) fn unlist(&mut self, call: &str, id: &str) {
        if let Some((_, list)) = self.lists.get_mut(call) {
            list.remove(id);
        }
    }

    pub(super) fn remember_key(&mut self, info: KeyInfo) {
        self.missing.remove(&info.access_key_id);
        self.vanished.remove(&(Subject::Key, info.access_key_id.clone()));
        if let Some((_, list)) = self.lists.get_mut(KEYS) {
            list.insert(info.access_key_id.clone(), vec![info.name.clone()]);
        }
        self.keys.insert(info.access_key_id.clone(), (Instant::now(), info));
    }

    /// A bucket lists its keys, so their entries for it are updated too. `concerned` is a key that it may no longer list.
    pub(super) fn remember_bucket(&mut self, info: BucketInfo, concerned: Option<&str>) {
        self.missing.remove(&info.id);
        self.vanished.remove(&(Subject::Bucket, info.id.clone()));
        if let Some((_, list)) = self.lists.get_mut(BUCKETS) {
            list.insert(info.id.clone(), info.global_aliases.clone());
        }
        let old = self.buckets.remove(&info.id);
        let before = old.iter().flat_map(|(_, old)| &old.keys).map(|key| key.access_key_id.as_str());
        let now: HashMap<&str, _> = info.keys.iter().map(|key| (key.access_key_id.as_str(), key)).collect();
        for id in before.chain(concerned).chain(now.keys().copied()).collect::<BTreeSet<_>>() {
            let Some((_, key)) = self.keys.get_mut(id) else { continue };
            key.buckets.retain(|bucket| bucket.id != info.id);
            key.buckets.extend(now.get(id).map(|entry| KeyBucket {
                id: info.id.clone(),
                global_aliases: info.global_aliases.clone(),
                local_aliases: entry.bucket_local_aliases.clone(),
                permissions: entry.permissions,
            }));
        }
        self.buckets.insert(info.id.clone(), (Instant::now(), info));
    }

    /// Applies the outcome of a change to what is known.
    pub(super) fn remember(&mut self, call: &Call, reply: &mut Reply) {
        match (call, reply) {
            (_, Reply::Bucket(info)) => {
                self.mask_bucket(info);
                self.remember_bucket(info.clone(), call.pair().map(|(_, key)| key));
            }
            (_, Reply::Key(info)) => {
                self.mask(&mut info.access_key_id);
                // These responses have no secret.
                let secret_access_key = match call {
                    Call::ImportKey { credentials, .. } => Some(credentials.secret.clone()),
                    _ => self.keys.remove(&info.access_key_id).and_then(|(_, known)| known.secret_access_key),
                };
                if secret_access_key.is_some() {
                    self.remember_key(KeyInfo { secret_access_key, ..info.clone() });
                }
            }
            (Call::DeleteBucket { bucket }, _) => {
                self.forget(bucket);
                self.unlist(BUCKETS, bucket);
                self.obsolete.insert((Subject::Bucket, bucket.clone()));
                self.keys.values_mut().for_each(|(_, key)| key.buckets.retain(|one| one.id != *bucket));
            }
            (Call::DeleteKey { key }, _) => {
                self.forget(key);
                self.unlist(KEYS, key);
                self.obsolete.insert((Subject::Key, key.clone()));
                self.buckets
                    .values_mut()
                    .for_each(|(_, bucket)| bucket.keys.retain(|one| one.access_key_id != *key));
            }
            (Call::CleanUploads { bucket, .. }, _) => self.forget(bucket),
            _ => {}
        }
    }
}
