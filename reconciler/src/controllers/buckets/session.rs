//! One object's turn at the Admin API of its cluster.

use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::{GarageBucket, GarageKey, Name};
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::Instant;

use super::connect::{Connection, connect, generations};
use super::gate::{Gate, Hold, Turn};
use super::memory::{BUCKETS, KEYS, LEDGER, Memory};
use super::{Kind, Shared, lock, triggers};
use crate::buckets::directory::Directory;
use crate::buckets::evidence::{Ledger, Subject};
use crate::buckets::pace::{self, Need, Priority};
use crate::buckets::site::Site;
use crate::buckets::{Failure, Listing, check_namespace, import, trust};
use crate::garage::buckets::{BucketInfo, Call, KeyInfo, Reply};
use crate::garage::{Client, Error, StatusKind};

/// How long the members, their health and the lists of buckets and keys are reused.
pub(super) const CONNECTED: Duration = Duration::from_secs(15);
/// How long a list is reused for the objects that were already waiting when it was read.
const LISTED: Duration = Duration::from_secs(120);
/// How long a failed connection is reused, so that many objects do not each wait for a timeout.
const UNREACHABLE: Duration = Duration::from_secs(5);
/// A series of changes ends after this time, so that it delays no other object for long.
const SLICE: Duration = Duration::from_secs(2);
/// A series of changes makes at least this many calls.
const SHORTEST_SERIES: usize = 10;
const BUCKET: &str = "GetBucketInfo";
const KEY: &str = "GetKeyInfo";

pub(super) struct Session<'a> {
    pub shared: &'a Shared,
    pub cluster: Name,
    /// The kind of the object.
    by: Kind,
    /// When the object began to wait.
    asked: Instant,
    /// How many buckets the key that is being reconciled has.
    pub size: usize,
    has_read_cluster: bool,
    gate: Arc<Gate>,
    turn: Option<Turn>,
    locked: Option<OwnedMutexGuard<Memory>>,
    /// Borrowed from the gate.
    pub memory: Memory,
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.unlock();
    }
}

/// A call that failed.
pub(super) struct Refused {
    /// Garage's error code, if it refused the call for good.
    pub kind: Option<StatusKind>,
    /// Garage answered with an error of its own, so the next call will not wait for a timeout either.
    is_answered: bool,
    pub failure: Failure,
}

impl From<Refused> for Failure {
    fn from(refused: Refused) -> Self {
        refused.failure
    }
}

impl From<Failure> for Refused {
    fn from(failure: Failure) -> Self {
        Self { kind: None, is_answered: false, failure }
    }
}

/// The outcome of a series of changes.
#[derive(Default)]
pub(super) struct Series {
    /// The indexes of the calls that succeeded.
    pub done: Vec<usize>,
    /// The first failure.
    pub failure: Option<Failure>,
    /// Its time ran out.
    pub is_cut_short: bool,
}

/// Asks the members in turn until `is_enough`. Otherwise all that are up must have answered (B7).
async fn ask<T, F: Future<Output = Result<T, Error>>>(
    shared: &Shared,
    connection: &Connection,
    call: &'static str,
    request: impl Fn(Client) -> F,
    is_enough: impl Fn(&T) -> bool,
) -> Result<Vec<T>, Error> {
    let (mut answers, mut last) = (Vec::new(), Error::Refused);
    for client in &connection.clients {
        shared.metrics.called(call);
        match Box::pin(request(client.clone())).await {
            Ok(answer) if is_enough(&answer) => return Ok(vec![answer]),
            Ok(answer) => answers.push(answer),
            // A member that is down says less about the call than one that is up.
            Err(Error::Refused) => {}
            Err(error) => last = error,
        }
    }
    if answers.len() >= trust::witnesses(&connection.health, connection.clients.len()) {
        Ok(answers)
    } else {
        Err(last)
    }
}

/// Whether the admin token may not make a call. A reverse proxy may refuse it too.
pub(super) const fn is_denied(error: Error) -> bool {
    matches!(error, Error::Status { code: 403, .. })
}

/// The entries that any member has for a cluster; `None` if the admin token may not read them.
pub(super) async fn read_ledger(
    shared: &Shared,
    connection: &Connection,
) -> Result<Option<Arc<Ledger>>, Error> {
    let request = |client: Client| async move { client.ledger().await };
    match ask(shared, connection, LEDGER, request, |_| false).await {
        Ok(lists) => {
            let site = Site::of(&connection.target);
            Ok(Some(Arc::new(Ledger::of_site(&Name::of(&connection.named), site, lists.concat()))))
        }
        Err(error) if is_denied(error) => Ok(None),
        Err(error) => Err(error),
    }
}

impl<'a> Session<'a> {
    /// Waits for the turn of an object.
    pub(super) async fn enter(
        shared: &'a Shared,
        cluster: &Name,
        (by, name): (Kind, &Name),
        need: impl Fn(&Directory) -> Need,
    ) -> Self {
        let (asked, changed) = (Instant::now(), Arc::new(Notify::new()));
        let gate = lock(&shared.gates).entry(cluster.clone()).or_default().clone();
        lock(&shared.waiting).insert((by, name.clone()), changed.clone());
        let turn = Turn::enter(&gate, || shared.decide(&need), &changed).await;
        lock(&shared.waiting).remove(&(by, name.clone()));
        let mut session = Self {
            shared,
            cluster: cluster.clone(),
            by,
            asked,
            size: 0,
            has_read_cluster: false,
            gate,
            turn: Some(turn),
            locked: None,
            memory: Memory::default(),
        };
        session.lock().await;
        session
    }

    /// Whether this turn is enough for an object that may have changed since it began to wait.
    pub(super) fn covers(&self, need: &Need) -> bool {
        self.turn.as_ref().is_some_and(|turn| turn.need.covers(need))
    }

    async fn lock(&mut self) {
        let mut locked = self.gate.memory.clone().lock_owned().await;
        self.memory = std::mem::take(&mut *locked);
        self.locked = Some(locked);
        self.follow_masks();
    }

    fn unlock(&mut self) {
        if let Some(mut locked) = self.locked.take() {
            *locked = std::mem::take(&mut self.memory);
        }
    }

    /// Lets the turns of independent objects go on while `work` runs (B28).
    async fn alongside<T>(&mut self, work: impl Future<Output = T>) -> T {
        self.unlock();
        let result = work.await;
        self.lock().await;
        result
    }

    /// Lets all other objects take their turns while `work` runs.
    pub(super) async fn aside<T>(&mut self, work: impl Future<Output = T>) -> T {
        self.in_background(Hold::Routine(0), work).await
    }

    /// Lets edits and revocations of any object go ahead while `work` runs, and as much routine work as `hold` leaves.
    pub(super) async fn in_background<T>(&mut self, hold: Hold, work: impl Future<Output = T>) -> T {
        let Some(turn) = self.turn.take() else { return work.await };
        let mut need = turn.need.clone();
        need.priority = Priority::Revocation;
        self.unlock();
        turn.keep_only(hold);
        let result = work.await;
        // Routine work keeps waiting until this turn has resumed, so that it can use the result.
        self.turn = Some(Turn::enter(&self.gate, || need.clone(), &Notify::new()).await);
        self.lock().await;
        result
    }

    /// Waits for a call about a key, aside if it may be slow, and counts its timeouts. No change is remembered during a quick read.
    async fn wait<T, F: Future<Output = Result<T, Error>>>(
        &mut self,
        (call, id): (&'static str, &str),
        request: impl FnOnce(Duration) -> F,
    ) -> Result<T, Error> {
        let extra_timeout = self.extra_timeout(call, id);
        let request = Box::pin(request(extra_timeout));
        let result = match call {
            _ if extra_timeout > pace::SLOW => self.aside(request).await,
            KEY => request.await,
            _ => self.alongside(request).await,
        };
        match result {
            Ok(_) => drop(self.memory.timeouts.remove(&(call, id.to_owned()))),
            Err(Error::Timeout) => *self.memory.timeouts.entry((call, id.to_owned())).or_default() += 1,
            Err(_) => {}
        }
        result
    }

    fn extra_timeout(&self, call: &'static str, id: &str) -> Duration {
        let timeouts = self.memory.timeouts.get(&(call, id.to_owned())).copied().unwrap_or_default();
        pace::extra_timeout(call == "DeleteKey", self.size, timeouts)
    }

    /// Learns which access key IDs are confidential.
    pub(super) fn follow_masks(&mut self) {
        self.memory.set_masked(self.shared.decide(Directory::masked_ids));
    }

    /// Forgets every answer if the cluster has changed, because it may name another Garage now (B7). The cluster is read from the API
    /// server, because its watch can be behind that of an object that was applied together with it.
    async fn follow_cluster(&mut self) -> Result<(), Failure> {
        let current = Box::pin(generations(self.shared, &self.cluster)).await?;
        if self.memory.generation.replace(current.clone()).is_some_and(|known| known != current) {
            self.memory.reset();
            self.memory.obsolete.clear();
            self.memory.missing.clear();
            self.memory.ledger_error = None;
            // The spec also contains the addresses that generated Secrets show.
            triggers::of_cluster(self.shared, &self.cluster);
            self.shared.enqueue(Kind::Unowned, &self.cluster);
        }
        Ok(())
    }

    pub(super) async fn connect(&mut self) -> Result<Arc<Connection>, Failure> {
        self.shared.decide(|directory| check_namespace(&self.cluster, directory))?;
        if !self.has_read_cluster {
            self.follow_cluster().await?;
            self.has_read_cluster = true;
        }
        let memory = &mut self.memory;
        if let Some((at, known)) = &memory.connection
            && at.elapsed()
                < if known.as_ref().is_ok_and(|one| trust::has_quorum(&one.health)) {
                    CONNECTED
                } else {
                    UNREACHABLE
                }
        {
            return known.clone();
        }
        // Until the next check for drift, an answer serves when only another object has changed.
        memory.forget_older_than(self.shared.period() / 2);
        let connection = Box::pin(connect(self.shared, &self.cluster)).await.map(Arc::new);
        let is_doubted =
            !connection.as_ref().is_ok_and(|one| trust::doubt(&one.target, &one.health).is_none());
        // What a member listed before it had met the others does not count afterwards.
        if std::mem::replace(&mut memory.is_doubted, is_doubted) || is_doubted {
            memory.missing.clear();
            memory.lists.clear();
        }
        if let Ok(connection) = &connection {
            match memory.addresses.replace(connection.addresses.clone()) {
                Some(before) if before != connection.addresses => {
                    triggers::of_cluster(self.shared, &self.cluster);
                }
                None if connection.awaits_restart => self.shared.enqueue(Kind::Handle, &self.cluster),
                _ => {}
            }
        }
        memory.connection = Some((Instant::now(), connection.clone()));
        connection
    }

    fn unanswered(&mut self, call: &str, error: Error) -> Failure {
        self.memory.connection = None;
        let hint = if error == Error::Malformed && call == LEDGER {
            ". Garage lists at most 10,000 admin tokens; if it has that many, delete some"
        } else {
            ""
        };
        let message = format!("{call} failed on a member of GarageCluster {}: {error}{hint}", self.cluster);
        Failure { is_denied: is_denied(error), ..Failure::cluster(message) }
    }

    fn has_list(&self, call: &str) -> bool {
        let is_current = |at: &Instant| at.elapsed() < if *at >= self.asked { LISTED } else { CONNECTED };
        self.memory.lists.get(call).is_some_and(|(at, _)| is_current(at))
    }

    /// The ledger, as reliable as a list (B7); `None` if the admin token may not read it.
    pub(super) async fn ledger(&mut self, connection: &Connection) -> Result<Option<Arc<Ledger>>, Failure> {
        if let Some((_, ledger)) = self.memory.ledger.as_ref().filter(|_| self.has_list(LEDGER)) {
            return Ok(ledger.clone());
        }
        let at = Instant::now();
        let ledger =
            read_ledger(self.shared, connection).await.map_err(|error| self.unanswered(LEDGER, error))?;
        self.memory.lists.insert(LEDGER, (at, Listing::new()));
        self.memory.ledger = Some((at, ledger.clone()));
        Ok(ledger)
    }

    /// Whether any member finds a bucket or key.
    pub(super) async fn exists(
        &mut self,
        connection: &Connection,
        subject: Subject,
        id: &str,
    ) -> Result<bool, Failure> {
        Ok(match subject {
            Subject::Bucket => self.bucket(connection, id).await?.is_some(),
            Subject::Key => self.key(connection, id).await?.is_some(),
        })
    }

    /// What any member lists for `ListBuckets` or `ListKeys`.
    pub(super) async fn list(
        &mut self,
        connection: &Connection,
        call: &'static str,
    ) -> Result<&Listing, Failure> {
        if !self.has_list(call) {
            let at = Instant::now();
            let lists = ask(
                self.shared,
                connection,
                call,
                |client| async move { client.list(call).await },
                |_| false,
            )
            .await;
            let mut all = Listing::new();
            for mut listed in lists.map_err(|error| self.unanswered(call, error))?.into_iter().flatten() {
                if call == KEYS {
                    self.memory.mask(&mut listed.id);
                }
                let aliases = all.entry(listed.id).or_default();
                aliases.extend(listed.global_aliases.into_iter().chain(listed.name));
                aliases.sort();
                aliases.dedup();
            }
            self.memory.lists.insert(call, (at, all));
        }
        Ok(&self.memory.lists.entry(call).or_insert_with(|| (Instant::now(), Listing::new())).1)
    }

    fn found(&mut self, answers: Result<Vec<Option<BucketInfo>>, Error>) -> Result<Vec<BucketInfo>, Failure> {
        let mut found: Vec<_> =
            answers.map_err(|error| self.unanswered(BUCKET, error))?.into_iter().flatten().collect();
        for info in &mut found {
            self.memory.mask_bucket(info);
        }
        Ok(found)
    }

    /// The answer of the first member that finds a bucket.
    async fn read_bucket<F: Future<Output = Result<Option<BucketInfo>, Error>>>(
        &mut self,
        connection: &Connection,
        request: impl Fn(Client) -> F,
    ) -> Result<Option<BucketInfo>, Failure> {
        let answers = ask(self.shared, connection, BUCKET, request, Option::is_some).await;
        Ok(self.found(answers)?.pop())
    }

    /// The bucket; `None` if no member finds it.
    pub(super) async fn bucket(
        &mut self,
        connection: &Connection,
        id: &str,
    ) -> Result<Option<BucketInfo>, Failure> {
        if let Some((_, info)) = self.memory.buckets.get(id) {
            return Ok(Some(info.clone()));
        }
        let info = self.read_bucket(connection, |client| async move { client.bucket(id).await }).await?;
        match &info {
            Some(info) => self.memory.remember_bucket(info.clone(), None),
            None => self.memory.unlist(BUCKETS, id),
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
        Ok(self.read_bucket(connection, request).await?.map(|info| info.id))
    }

    /// The bucket as each member that finds it sees it now.
    pub(super) async fn bucket_everywhere(
        &mut self,
        connection: &Connection,
        id: &str,
    ) -> Result<Vec<BucketInfo>, Failure> {
        // The answers are not remembered, so other turns can go on.
        let (shared, request) = (self.shared, |client: Client| async move { client.bucket(id).await });
        let answers = self.alongside(Box::pin(ask(shared, connection, BUCKET, request, |_| false))).await;
        self.found(answers)
    }

    /// The ID that Garage knows. It differs only for a confidential one, and must go nowhere but to Garage and into a Secret.
    pub(super) async fn unmask(&mut self, connection: &Connection, id: &str) -> Result<String, Failure> {
        if id.starts_with(import::MASK) && !self.memory.unmasked.contains_key(id) {
            self.list(connection, KEYS).await?;
        }
        Ok(self.memory.unmasked.get(id).map_or(id, String::as_str).to_owned())
    }

    /// The key with its secret; `None` if no member finds it.
    pub(super) async fn key(
        &mut self,
        connection: &Connection,
        id: &str,
    ) -> Result<Option<KeyInfo>, Failure> {
        if let Some((_, info)) = self.memory.keys.get(id) {
            return Ok(Some(info.clone()));
        }
        let (shared, real) = (self.shared, &self.unmask(connection, id).await?);
        let request = |extra_timeout| {
            ask(
                shared,
                connection,
                KEY,
                move |client| async move { client.key(real, extra_timeout).await },
                Option::is_some,
            )
        };
        let answers = self.wait((KEY, id), request).await;
        let mut info = answers.map_err(|error| self.unanswered(KEY, error))?.into_iter().flatten().next();
        match &mut info {
            Some(info) => {
                self.memory.mask(&mut info.access_key_id);
                self.size = self.size.max(info.buckets.len());
                self.memory.remember_key(info.clone());
            }
            None => self.memory.unlist(KEYS, id),
        }
        Ok(info)
    }

    /// Like [`Self::key`], for a key that rarely exists. One list serves many objects.
    pub(super) async fn unlikely_key(
        &mut self,
        connection: &Connection,
        id: &str,
    ) -> Result<Option<KeyInfo>, Failure> {
        match self.list(connection, KEYS).await {
            Ok(listed) if !listed.contains_key(id) => return Ok(None),
            Ok(_) => {}
            // The token may lack the scope.
            Err(failure) => tracing::debug!(failure.message, "asking for the key itself"),
        }
        self.key(connection, id).await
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
            None if self.memory.missing.entry(id.to_owned()).or_insert_with(Instant::now).elapsed()
                >= trust::CONFIRMATION =>
            {
                return Ok(());
            }
            None => format!("the operator confirms that for {} seconds first", trust::CONFIRMATION.as_secs()),
        };
        Err(Failure::cluster(format!("Garage does not find {what} {id}, but {why}")))
    }

    /// The member that gets a change. Garage makes one change at a time on each member, so a long deletion goes to another.
    async fn writer<'c>(&self, connection: &'c Connection, call: &Call) -> Result<&'c Client, Failure> {
        if matches!(call, Call::DeleteKey { key } if self.extra_timeout(call.name(), key) > pace::SLOW) {
            for client in connection.clients.iter().skip(1) {
                self.shared.metrics.called("GetClusterHealth");
                if client.health().await.is_ok_and(|health| trust::has_layout(&health)) {
                    return Ok(client);
                }
            }
        }
        connection.clients.first().ok_or_else(|| Failure::cluster("no member is running"))
    }

    pub(super) async fn change(&mut self, connection: &Connection, call: &Call) -> Result<Reply, Refused> {
        if matches!(call, Call::CreateBucket { .. } | Call::ImportKey { .. }) {
            connection.check_quorum()?;
        }
        let (client, mut sent) = (self.writer(connection, call).await?, call.clone());
        if let Some(key) = sent.key_mut() {
            *key = self.unmask(connection, key).await?;
        }
        self.shared.may_write()?;
        self.shared.metrics.called(call.name());
        let request = |extra_timeout| client.change(&sent, extra_timeout);
        let result = match call {
            Call::UpdateKey { key, .. } | Call::ExpireKey { key, .. } | Call::DeleteKey { key } => {
                self.wait((call.name(), key), request).await
            }
            _ => self.alongside(Box::pin(request(Duration::ZERO))).await,
        };
        let mut reply = result.map_err(|error| {
            let message = format!("could not {call} (Garage: {error})");
            if let Error::Status { code: 400 | 404 | 409, kind } = error {
                // Something is not as it was read.
                self.memory.forget_entries();
                return Refused { kind: Some(kind), is_answered: true, failure: Failure::new(message) };
            }
            // The change may have been made.
            self.memory.reset();
            Refused {
                kind: None,
                is_answered: matches!(error, Error::Status { .. }),
                failure: Failure::cluster(message),
            }
        })?;
        tracing::debug!(cluster = %self.cluster, change = %call, "changed");
        self.memory.remember(call, &mut reply);
        if let Some((bucket, key)) = call.pair() {
            self.enqueue_owner::<GarageBucket>(Kind::Bucket, bucket);
            self.enqueue_owner::<GarageKey>(Kind::Key, key);
        }
        Ok(reply)
    }

    /// Has the other object of a pair show a change in its status.
    pub(super) fn enqueue_owner<K: crate::buckets::directory::Indexed>(&self, kind: Kind, id: &str) {
        let owner = self.shared.decide(|directory| directory.owner::<K>(&self.cluster, id).map(Name::of));
        if let Some(owner) = owner.filter(|_| kind != self.by) {
            self.shared.enqueue(kind, &owner);
        }
    }

    /// Makes changes that do not depend on each other, for as long as one turn may take.
    pub(super) async fn change_all(&mut self, connection: &Connection, calls: &[Call]) -> Series {
        let (began, mut series) = (Instant::now(), Series::default());
        for (index, call) in calls.iter().enumerate() {
            if index >= SHORTEST_SERIES && began.elapsed() > SLICE {
                series.is_cut_short = true;
                break;
            }
            match self.change(connection, call).await {
                Ok(_) => series.done.push(index),
                Err(refused) => {
                    series.failure.get_or_insert(refused.failure);
                    // One bucket that is missing, or whose partition is down, does not hold up the others.
                    if !refused.is_answered {
                        break;
                    }
                }
            }
        }
        series
    }
}
