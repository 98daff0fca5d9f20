//! Writes and removes the evidence for buckets and keys (B19). Edits and revocations of other objects go on meanwhile.

use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::{GarageBucket, GarageKey};
use tokio::time::Instant;

use super::connect::Connection;
use super::memory::LEDGER;
use super::session::{CONNECTED, Session, is_denied, read_ledger};
use crate::buckets::evidence::{Evidence, Ledger, Subject, Unstored};
use crate::garage::{Client, Error};

/// For how long no call is made after one has failed.
pub(super) const RETRY: Duration = CONNECTED;
/// How many buckets and keys lose their evidence after one reconcile.
const TIDIED: usize = 10;

/// The ledger and its age. An outdated one costs a duplicate at most, so it is read once for each round of drift checks.
async fn recent(
    session: &mut Session<'_>,
    connection: &Connection,
) -> Result<(Duration, Arc<Ledger>), Unstored> {
    let shared = session.shared;
    if session.memory.ledger.as_ref().is_none_or(|(at, _)| at.elapsed() > shared.period()) {
        let (at, target) = (Instant::now(), session.memory.generation.clone());
        let ledger = call(session, read_ledger(shared, connection)).await;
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
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    if let Some((_, error)) = session.memory.ledger_error.filter(|(at, _)| at.elapsed() < RETRY) {
        return Err(error);
    }
    let result = session.in_background(Box::pin(request)).await;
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
        call(session, request).await.map_err(unwritten)?;
        edit(session, |ledger| ledger.remove(subject, ids.iter(), &token));
    }
    Ok(())
}

/// Makes this the only entry for its bucket or key.
pub(super) async fn keep(session: &mut Session<'_>, wanted: &Evidence) -> Result<(), Unstored> {
    session.memory.obsolete.remove(&(wanted.subject, wanted.id.clone()));
    let connection = session.connect().await.map_err(|_| Unstored::Unread(None))?;
    let (age, upkeep) = {
        let (age, ledger) = recent(session, &connection).await?;
        (age, ledger.upkeep(wanted)?)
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
        let stored = call(session, request).await.map_err(unwritten)?;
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
        let Some(due) = session.memory.obsolete.iter().find(|one| is_unowned(one)).cloned() else { return };
        let Ok(connection) = session.connect().await else { return };
        let tokens = match recent(session, &connection).await {
            Ok((_, ledger)) => ledger.tokens(due.0, &due.1),
            Err(Unstored::NotAllowed) => Vec::new(),
            Err(_) => return,
        };
        if let Err(why) = remove(session, &connection, (due.0, std::slice::from_ref(&due.1)), tokens).await {
            return tracing::debug!(%cluster, ?why, "evidence not removed");
        }
        session.memory.obsolete.remove(&due);
    }
}
