//! The Admin API of one cluster, with recent answers. Losing a session costs calls, never correctness.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::Name;
use tokio::time::Instant;

use super::connect::{Connection, connect};
use super::{Metrics, Shared};
use crate::buckets::{Failure, Listing, trust};
use crate::garage::buckets::{BucketInfo, Call, KeyBucket, KeyInfo, Reply};
use crate::garage::{Client, Error, StatusKind};

/// How long the members, their health and the lists of buckets and keys are reused.
const CONNECTED: Duration = Duration::from_secs(15);
/// How long a failed connection is reused, so that many objects do not each wait for a timeout.
const UNREACHABLE: Duration = Duration::from_secs(5);
/// How long a bucket or key is reused when only another object has changed.
const RECENT: Duration = Duration::from_secs(60);

pub(super) struct Session {
    cluster: Name,
    /// The UID and generation of the GarageCluster that objects were last reconciled against.
    generation: Option<(Option<String>, Option<i64>)>,
    metrics: Metrics,
    connection: Option<(Instant, Result<Arc<Connection>, Failure>)>,
    lists: HashMap<&'static str, Listing>,
    buckets: HashMap<String, (Instant, BucketInfo)>,
    keys: HashMap<String, (Instant, KeyInfo)>,
    /// Since when each recorded ID has been missing.
    missing: HashMap<String, Instant>,
}

/// A call that failed.
pub(super) struct Refused {
    /// Garage's error code, if it refused the call for good.
    pub kind: Option<StatusKind>,
    pub failure: Failure,
}

impl From<Refused> for Failure {
    fn from(refused: Refused) -> Self {
        refused.failure
    }
}

impl Session {
    pub(super) fn new(cluster: Name, metrics: Metrics) -> Self {
        let (lists, buckets, keys, missing) = Default::default();
        Self { cluster, generation: None, metrics, connection: None, lists, buckets, keys, missing }
    }

    /// Notes the cluster's UID and generation, and returns whether they have changed.
    pub(super) fn follow(&mut self, generation: (Option<String>, Option<i64>)) -> bool {
        let is_changed = self.generation.as_ref().is_some_and(|known| *known != generation);
        self.generation = Some(generation);
        if is_changed {
            self.reset();
        }
        is_changed
    }

    /// Forgets every answer.
    fn reset(&mut self) {
        self.connection = None;
        self.buckets.clear();
        self.keys.clear();
    }

    /// Forgets one bucket or key, so that it is read again.
    pub(super) fn forget(&mut self, id: &str) {
        self.buckets.remove(id);
        self.keys.remove(id);
    }

    pub(super) async fn connect(&mut self, shared: &Shared) -> Result<Arc<Connection>, Failure> {
        if let Some((at, known)) = &self.connection
            && at.elapsed() < if known.is_ok() { CONNECTED } else { UNREACHABLE }
        {
            return known.clone();
        }
        self.lists.clear();
        self.buckets.retain(|_, (at, _)| at.elapsed() < RECENT);
        self.keys.retain(|_, (at, _)| at.elapsed() < RECENT);
        let connection = Box::pin(connect(shared, &self.cluster)).await.map(Arc::new);
        if !connection.as_ref().is_ok_and(|one| trust::doubt(&one.target, &one.health).is_none()) {
            self.missing.clear();
        }
        if let Ok(connection) = &connection {
            let named = &connection.named.metadata;
            self.generation.get_or_insert_with(|| (named.uid.clone(), named.generation));
        }
        self.connection = Some((Instant::now(), connection.clone()));
        connection
    }

    /// Asks the members in turn until `is_enough`. Otherwise all that are up must have answered (B7).
    async fn ask<T, F: Future<Output = Result<T, Error>>>(
        &mut self,
        connection: &Connection,
        call: &'static str,
        request: impl Fn(Client) -> F,
        is_enough: impl Fn(&T) -> bool,
    ) -> Result<Vec<T>, Failure> {
        let (mut answers, mut last) = (Vec::new(), Error::Refused);
        for client in &connection.clients {
            self.metrics.called(call);
            match Box::pin(request(client.clone())).await {
                Ok(answer) if is_enough(&answer) => return Ok(vec![answer]),
                Ok(answer) => answers.push(answer),
                Err(error) => last = error,
            }
        }
        if answers.len() >= trust::witnesses(&connection.health, connection.clients.len()) {
            return Ok(answers);
        }
        self.connection = None;
        Err(Failure::cluster(format!("{call} failed on a member of GarageCluster {}: {last}", self.cluster)))
    }

    /// What any member lists for `ListBuckets` or `ListKeys`.
    pub(super) async fn list(
        &mut self,
        connection: &Connection,
        call: &'static str,
    ) -> Result<&Listing, Failure> {
        if !self.lists.contains_key(call) {
            let lists = self
                .ask(connection, call, |client| async move { client.list(call).await }, |_| false)
                .await?;
            let mut all = Listing::new();
            for listed in lists.into_iter().flatten() {
                let aliases = all.entry(listed.id).or_default();
                aliases.extend(listed.global_aliases);
                aliases.sort();
                aliases.dedup();
            }
            self.lists.insert(call, all);
        }
        Ok(self.lists.entry(call).or_default())
    }

    /// The bucket; `None` if no member finds it.
    pub(super) async fn bucket(
        &mut self,
        connection: &Connection,
        id: &str,
    ) -> Result<Option<BucketInfo>, Failure> {
        if let Some((_, info)) = self.buckets.get(id) {
            return Ok(Some(info.clone()));
        }
        let answers = self
            .ask(
                connection,
                "GetBucketInfo",
                |client| async move { client.bucket(id).await },
                Option::is_some,
            )
            .await?;
        let info = answers.into_iter().flatten().next();
        match &info {
            Some(info) => self.remember_bucket(info.clone()),
            None => self.unlist("ListBuckets", id),
        }
        Ok(info)
    }

    /// The ID that a global alias leads to. A call that Garage did not finish can leave an alias that no bucket lists.
    pub(super) async fn resolve(
        &mut self,
        connection: &Connection,
        alias: &str,
    ) -> Result<Option<String>, Failure> {
        let request = |client: Client| async move { client.bucket_by_alias(alias).await };
        let answers = self.ask(connection, "GetBucketInfo", request, Option::is_some).await?;
        Ok(answers.into_iter().flatten().next().map(|info| info.id))
    }

    /// The bucket as each member that finds it sees it now.
    pub(super) async fn bucket_everywhere(
        &mut self,
        connection: &Connection,
        id: &str,
    ) -> Result<Vec<BucketInfo>, Failure> {
        let answers = self
            .ask(connection, "GetBucketInfo", |client| async move { client.bucket(id).await }, |_| false)
            .await?;
        Ok(answers.into_iter().flatten().collect())
    }

    /// The key with its secret; `None` if no member finds it.
    pub(super) async fn key(
        &mut self,
        connection: &Connection,
        id: &str,
    ) -> Result<Option<KeyInfo>, Failure> {
        if let Some((_, info)) = self.keys.get(id) {
            return Ok(Some(info.clone()));
        }
        let answers = self
            .ask(connection, "GetKeyInfo", |client| async move { client.key(id).await }, Option::is_some)
            .await?;
        let info = answers.into_iter().flatten().next();
        match &info {
            Some(info) => self.remember_key(info.clone()),
            None => self.unlist("ListKeys", id),
        }
        Ok(info)
    }

    /// Succeeds once a recorded bucket or key has been missing for long enough on a healthy cluster (B7).
    pub(super) fn confirm_missing(
        &mut self,
        connection: &Connection,
        what: &str,
        id: &str,
    ) -> Result<(), Failure> {
        let why = match trust::doubt(&connection.target, &connection.health) {
            Some(doubt) => format!("that is not reliable while {doubt}"),
            None if self.missing.entry(id.to_owned()).or_insert_with(Instant::now).elapsed()
                >= trust::CONFIRMATION =>
            {
                return Ok(());
            }
            None => format!("the operator confirms that for {} seconds first", trust::CONFIRMATION.as_secs()),
        };
        Err(Failure::cluster(format!("Garage does not find {what} {id}, but {why}")))
    }

    pub(super) async fn change(
        &mut self,
        shared: &Shared,
        connection: &Connection,
        call: &Call,
    ) -> Result<Reply, Refused> {
        let unsent = |failure| Refused { kind: None, failure };
        shared.may_write().map_err(unsent)?;
        let client =
            connection.clients.first().ok_or_else(|| unsent(Failure::cluster("no member is running")))?;
        self.metrics.called(call.name());
        let reply = match Box::pin(client.change(call)).await {
            Ok(reply) => reply,
            Err(error) => {
                let message = format!("could not {call}: Garage {error}");
                if let Error::Status { code: 400 | 404 | 409, kind } = error {
                    // Something is not as it was read.
                    self.lists.clear();
                    self.buckets.clear();
                    self.keys.clear();
                    return Err(Refused { kind: Some(kind), failure: Failure::new(message) });
                }
                // The change may have been made.
                self.reset();
                return Err(unsent(Failure::cluster(message)));
            }
        };
        tracing::debug!(cluster = %self.cluster, change = %call, "changed");
        match (call, &reply) {
            (_, Reply::Bucket(info)) => self.remember_bucket(info.clone()),
            (_, Reply::Key(info)) => {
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
                self.unlist("ListBuckets", bucket);
                self.keys.values_mut().for_each(|(_, key)| key.buckets.retain(|one| one.id != *bucket));
            }
            (Call::DeleteKey { key }, _) => {
                self.forget(key);
                self.unlist("ListKeys", key);
                self.buckets
                    .values_mut()
                    .for_each(|(_, bucket)| bucket.keys.retain(|one| one.access_key_id != *key));
            }
            (Call::CleanUploads { bucket, .. }, _) => self.forget(bucket),
            _ => {}
        }
        Ok(reply)
    }

    fn unlist(&mut self, call: &str, id: &str) {
        if let Some(list) = self.lists.get_mut(call) {
            list.remove(id);
        }
    }

    fn remember_key(&mut self, info: KeyInfo) {
        self.missing.remove(&info.access_key_id);
        if let Some(list) = self.lists.get_mut("ListKeys") {
            list.insert(info.access_key_id.clone(), Vec::new());
        }
        self.keys.insert(info.access_key_id.clone(), (Instant::now(), info));
    }

    /// A bucket lists its keys, so their entries for it are updated too.
    fn remember_bucket(&mut self, info: BucketInfo) {
        self.missing.remove(&info.id);
        if let Some(list) = self.lists.get_mut("ListBuckets") {
            list.insert(info.id.clone(), info.global_aliases.clone());
        }
        for (id, (_, key)) in &mut self.keys {
            key.buckets.retain(|bucket| bucket.id != info.id);
            key.buckets.extend(info.key(id).map(|entry| KeyBucket {
                id: info.id.clone(),
                global_aliases: info.global_aliases.clone(),
                local_aliases: entry.bucket_local_aliases.clone(),
                permissions: entry.permissions,
            }));
        }
        self.buckets.insert(info.id.clone(), (Instant::now(), info));
    }
}
