//! Writes and removes the evidence for buckets and keys (B19). Edits and revocations of other objects go on meanwhile.

use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::{GarageBucket, GarageKey};
use tokio::time::Instant;

use super::connect::Connection;
use super::gate::Hold;
use super::memory::{LEDGER, Memory};
use super::session::{CONNECTED, Session, is_denied, read_ledger};
use crate::buckets::Failure;
use crate::buckets::evidence::{Evidence, Ledger, Subject, Unstored, salt_entry};
use crate::garage::{Client, Error};

/// For how long no call is made after one has failed.
pub(super) const RETRY: Duration = CONNECTED;
/// How many buckets and keys lose their evidence after one reconcile.
const TIDIED: usize = 10;

/// The ledger and its age. An outdated one costs a duplicate at most, so it is read once for each round of drift checks.
pub(super) async fn recent(
    session: &mut Session<'_>,
    connection: &Connection,
) -> Result<(Duration, Arc<Ledger>), Unstored> {
    let shared = session.shared;
    if session.memory.ledger.as_ref().is_none_or(|(at, _)| at.elapsed() > shared.period()) {
        let (at, target) = (Instant::now(), session.memory.generation.clone());
        let ledger = call(session, Hold::ALL_ROUTINE, read_ledger(shared, connection)).await;
        let ledger = ledger.map_err(|error| Unstored::Unread(Some(error)))?;
        if session.memory.generation == target
            && session.memory.ledger.as_ref().is_none_or(|(known, _)| *known < at)
        {
            session.memory.lists.remove(LEDGER);
            session.memory.ledger = Some((at, ledger));
        }
    }
    let (at, ledger) = session.memory.ledger.clone().ok_or(Unstored::Unread(None))?;
    Ok((at.elapsed(), ledger.ok_or(Unstored::NotAllowed)?))
}

/// Makes a call, unless one has just failed.
async fn call<T>(
    session: &mut Session<'_>,
    hold: Hold,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    if let Some((_, error)) = session.memory.ledger_error.filter(|(at, _)| at.elapsed() < RETRY) {
        return Err(error);
    }
    let result = session.in_background(hold, Box::pin(request)).await;
    if let Err(error) = result {
        session.memory.ledger_error = Some((Instant::now(), error));
        if !error.certainly_not_executed() {
            session.memory.ledger = None;
        }
    }
    result
}

fn writer<'c>(session: &Session<'_>, connection: &'c Connection) -> Result<&'c Client, Unstored> {
    connection.clients.first().filter(|_| session.shared.may_write().is_ok()).ok_or(Unstored::Unread(None))
}

const fn unwritten(error: Error) -> Unstored {
    if is_denied(error) { Unstored::NotAllowed } else { Unstored::Unwritten(error) }
}

fn edit(session: &mut Session<'_>, change: impl FnOnce(&mut Ledger)) {
    if let Some((_, Some(ledger))) = &mut session.memory.ledger {
        change(Arc::make_mut(ledger));
    }
}

async fn remove(
    session: &mut Session<'_>,
    connection: &Connection,
    (subject, ids): (Subject, &[String]),
    tokens: Vec<String>,
) -> Result<(), Unstored> {
    for token in tokens {
        let (shared, client) = (session.shared, writer(session, connection)?);
        let request = async {
            shared.metrics.called("DeleteAdminToken");
            match client.remove_from_ledger(&token).await {
                // A member that was down may list a deleted token. A token without this scope leaves it.
                Err(Error::Status { code: 403 | 404, .. }) => Ok(()),
                result => result,
            }
        };
        call(session, Hold::Routine(1), request).await.map_err(unwritten)?;
        edit(session, |ledger| ledger.remove(subject, ids.iter(), &token));
    }
    Ok(())
}

/// The salt of new keys, which is stored before its first use (B9); `None` if the admin token may not store one.
pub(super) async fn salt(
    session: &mut Session<'_>,
    connection: &Connection,
) -> Result<Option<String>, Failure> {
    let Some(ledger) = session.ledger(connection).await? else { return Ok(None) };
    if ledger.salt.is_some() {
        return Ok(ledger.salt.clone());
    }
    connection.check_quorum()?;
    session.shared.may_write()?;
    let client = connection.clients.first().ok_or_else(|| Failure::cluster("no member is running"))?;
    let (cluster, salt) = (session.cluster.clone(), hex::encode(rand::random::<[u8; 16]>()));
    session.shared.metrics.called("CreateAdminToken");
    match Box::pin(client.add_to_ledger(&salt_entry(&cluster, salt.clone()))).await {
        Ok(stored) => edit(session, |ledger| ledger.insert(&cluster, stored)),
        Err(error) if is_denied(error) => return Ok(None),
        Err(error) => {
            // It may have been stored.
            session.memory.reset();
            return Err(Failure::cluster(format!("could not store the salt for new keys (Garage: {error})")));
        }
    }
    Ok(Some(salt))
}

/// Removes the evidence that other GarageClusters have for a bucket or key. One that still uses it writes it again.
pub(super) async fn remove_elsewhere(session: &mut Session<'_>, id: &str) -> Result<(), Unstored> {
    let connection = session.connect().await.map_err(|_| Unstored::Unread(None))?;
    let tokens =
        recent(session, &connection).await?.1.elsewhere(id).iter().map(|other| other.token.clone()).collect();
    remove(session, &connection, (Subject::Key, &[id.to_owned()]), tokens).await
}

/// Makes this the only entry for its bucket or key. `has_written` says that the object has stored it before.
pub(super) async fn keep(
    session: &mut Session<'_>,
    wanted: &Evidence,
    has_written: bool,
) -> Result<(), Unstored> {
    session.memory.obsolete.remove(&(wanted.subject, wanted.id.clone()));
    let connection = session.connect().await.map_err(|_| Unstored::Unread(None))?;
    let (mut wanted, retired) = {
        let (_, ledger) = recent(session, &connection).await?;
        (ledger.signed(wanted), ledger.retired(wanted))
    };
    for id in retired {
        let is_deleted = session.memory.obsolete.contains(&(Subject::Key, id.clone()));
        if !is_deleted
            && session.exists(&connection, Subject::Key, &id).await.map_err(|_| Unstored::Unread(None))?
        {
            wanted.keep_previous(id);
        }
    }
    let (age, upkeep) = {
        let (age, ledger) = recent(session, &connection).await?;
        (age, ledger.upkeep(&wanted, has_written)?)
    };
    if upkeep.adds {
        // An entry in a Garage that was emptied since the last answer would make the loss look like a deletion (B21).
        if session.memory.age(&wanted.id) > age {
            session.memory.forget(&wanted.id);
        }
        if session.exists(&connection, wanted.subject, &wanted.id).await != Ok(true) {
            return Err(Unstored::Unread(None));
        }
        let (shared, cluster, target) =
            (session.shared, session.cluster.clone(), session.memory.generation.clone());
        let client = writer(session, &connection)?;
        let request = async {
            shared.metrics.called("CreateAdminToken");
            client.add_to_ledger(&wanted.entry(&cluster)).await
        };
        let stored = call(session, Hold::Routine(1), request).await.map_err(unwritten)?;
        if session.memory.generation == target {
            edit(session, |ledger| ledger.insert(&cluster, stored));
        }
    }
    let ids: Vec<String> = wanted.ids().cloned().collect();
    remove(session, &connection, (wanted.subject, &ids), upkeep.removes).await
}

/// Removes the evidence for what was deleted or given up. An entry that a crash leaves names nothing that exists.
pub(super) async fn tidy(session: &mut Session<'_>) {
    let (cluster, shared) = (session.cluster.clone(), session.shared);
    let is_unowned = |(subject, id): &(Subject, String)| {
        shared.decide(|directory| match subject {
            Subject::Bucket => directory.owner::<GarageBucket>(&cluster, id).is_none(),
            Subject::Key => directory.owner::<GarageKey>(&cluster, id).is_none(),
        })
    };
    for _ in 0..TIDIED {
        let Memory { obsolete, tidying, .. } = &mut session.memory;
        let Some(due) = obsolete.difference(tidying).find(|one| is_unowned(one)).cloned() else { return };
        tidying.insert(due.clone());
        let removed = remove_obsolete(session, &due).await;
        session.memory.tidying.remove(&due);
        if let Err(why) = removed {
            return tracing::debug!(%cluster, ?why, "evidence not removed");
        }
        session.memory.obsolete.remove(&due);
    }
}

async fn remove_obsolete(
    session: &mut Session<'_>,
    (subject, id): &(Subject, String),
) -> Result<(), Unstored> {
    let connection = session.connect().await.map_err(|_| Unstored::Unread(None))?;
    let tokens = match recent(session, &connection).await {
        Ok((_, ledger)) => ledger.tokens(*subject, id),
        Err(Unstored::NotAllowed) => Vec::new(),
        Err(why) => return Err(why),
    };
    remove(session, &connection, (*subject, std::slice::from_ref(id)), tokens).await
}
