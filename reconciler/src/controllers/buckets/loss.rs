//! Creates nothing in a Garage that has lost its buckets or keys, until an administrator confirms that (B21).

use holdfast_crds::buckets::{GarageBucket, GarageKey, Name};

use super::connect::Connection;
use super::filing::Cataloged;
use super::memory::{BUCKETS, KEYS};
use super::object::{Managed, Run};
use super::session::Session;
use crate::buckets::directory::{Indexed, Link};
use crate::buckets::evidence::Subject;
use crate::buckets::loss::{self, State, Waiting};
use crate::buckets::{Failure, Listing};

const fn list_of(subject: Subject) -> &'static str {
    match subject {
        Subject::Bucket => BUCKETS,
        Subject::Key => KEYS,
    }
}

/// Asks Garage, whatever it has answered before.
async fn is_missing(
    session: &mut Session<'_>,
    connection: &Connection,
    (subject, id): (Subject, &str),
) -> Result<bool, Failure> {
    session.memory.forget(id);
    Ok(!session.exists(connection, subject, id).await?)
}

/// One of the known buckets or keys, if all of that kind have vanished.
async fn emptied<K: Indexed>(
    session: &mut Session<'_>,
    connection: &Connection,
) -> Result<Option<(Subject, String)>, Failure> {
    let (shared, cluster, subject) = (session.shared, session.cluster.clone(), Subject::of::<K>());
    if shared.decide(|directory| loss::known::<K>(&cluster, directory).next().is_none()) {
        return Ok(None);
    }
    let (ledger, none) = (session.ledger(connection).await?.unwrap_or_default(), Listing::new());
    // A list only saves calls, and the token may lack its scope.
    let listing = session.list(connection, list_of(subject)).await.unwrap_or(&none);
    let suspects = shared.decide(|directory| loss::suspects::<K>(&cluster, listing, &ledger, directory));
    for id in &suspects {
        if !is_missing(session, connection, (subject, id)).await? {
            return Ok(None);
        }
    }
    Ok(suspects.into_iter().next().map(|id| (subject, id)))
}

/// Has every object of this kind look for its bucket or key, and gives the code to those that will not find it.
fn spread<K: Indexed + Cataloged>(session: &mut Session<'_>, code: &str) {
    let (shared, subject, memory) = (session.shared, Subject::of::<K>(), &mut session.memory);
    let listing = memory.lists.get(list_of(subject)).map(|(_, listing)| listing);
    shared.decide(|directory| {
        for object in directory.linked::<K>(&Link::Known(session.cluster.clone())) {
            let id = object.garage_id().unwrap_or_default();
            if listing.is_none_or(|listing| !listing.contains_key(id)) {
                memory.vanished.insert((subject, id.to_owned()), code.to_owned());
                shared.enqueue(K::QUEUE, &Name::of(object));
            }
        }
    });
}

/// Succeeds if the incident in which `lost` has vanished is confirmed. `own` is the code that the object has for it.
fn confirm<K: Managed>(
    run: &mut Run<'_, K>,
    lost: &(Subject, String),
    own: Option<String>,
) -> Result<(), Failure> {
    let (shared, cluster) = (run.shared, run.object.cluster_name());
    let code = own.or_else(|| run.session.memory.vanished.get(lost).cloned()).unwrap_or_else(|| {
        let open = shared.decide(|directory| loss::waiting(&cluster, directory));
        let code = open.map_or_else(|| hex::encode(rand::random::<[u8; 6]>()), |open| open.code);
        spread::<GarageBucket>(&mut run.session, &code);
        spread::<GarageKey>(&mut run.session, &code);
        run.session.memory.vanished.insert(lost.clone(), code.clone());
        run.session.memory.forget_entries();
        code
    });
    if shared.decide(|directory| loss::is_confirmed(&cluster, &code, directory)) {
        return Ok(());
    }
    let (condition, recovery, failure) = loss::unconfirmed(&cluster, (lost.0, &lost.1), &code);
    run.set_recoverable(Some(condition), Some(recovery));
    Err(failure)
}

/// Succeeds if the object may replace its bucket or key `id`, which B7 has shown to be missing.
pub(super) async fn check_missing<K: Managed>(
    run: &mut Run<'_, K>,
    connection: &Connection,
    id: &str,
) -> Result<(), Failure> {
    let (object, lost) = (run.object.clone(), (Subject::of::<K>(), id.to_owned()));
    let reported = run.session.memory.vanished.get(&lost).cloned();
    let state = match (State::of(&object), &reported) {
        (State::WrittenOff, _) => return Ok(()),
        (State::Evidenced(_) | State::Unevidenced, Some(code)) => State::Vanished(code),
        (state, _) => state,
    };
    let has_entry = run.session.ledger(connection).await?.map(|ledger| ledger.has(lost.0, id));
    if state.is_lost(has_entry) || emptied::<K>(&mut run.session, connection).await?.is_some() {
        confirm(run, &lost, state.code().map(str::to_owned))?;
    }
    run.session.memory.vanished.remove(&lost);
    run.set_recoverable(Some(loss::written_off(lost.0, id)), None);
    Ok(())
}

/// Succeeds if something may be created for an object that has no bucket or key yet.
pub(super) async fn check_new<K: Managed>(
    run: &mut Run<'_, K>,
    connection: &Connection,
) -> Result<(), Failure> {
    let (shared, cluster) = (run.shared, run.object.cluster_name());
    if let Some(Waiting { subject, id: Some(id), code }) =
        shared.decide(|directory| loss::waiting(&cluster, directory))
        && is_missing(&mut run.session, connection, (subject, &id)).await?
    {
        return confirm(run, &(subject, id), Some(code));
    }
    let has_buckets =
        shared.decide(|directory| loss::known::<GarageBucket>(&cluster, directory).next().is_some());
    let lost = if has_buckets {
        emptied::<GarageBucket>(&mut run.session, connection).await?
    } else {
        emptied::<GarageKey>(&mut run.session, connection).await?
    };
    if let Some(lost) = lost {
        run.session.confirm_missing(connection, lost.0.word(), &lost.1)?;
        let own = State::of(&run.object).code().map(str::to_owned);
        confirm(run, &lost, own)?;
    }
    run.set_recoverable(None, None);
    Ok(())
}
