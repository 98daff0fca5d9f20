//! Lists the keys without an object in the status of their GarageCluster (B27).

use std::time::Duration;

use holdfast_crds::buckets::Name;
use holdfast_crds::reports::conditions::{ConditionType, UnownedKeysReason};
use jiff::Timestamp;
use serde_json::json;

use super::connect::parse;
use super::memory::KEYS;
use super::session::Session;
use super::{Kind, SETTLED, Shared};
use crate::buckets::pace::{Need, Priority};
use crate::buckets::unowned::{self, Unowned};
use crate::buckets::{Failure, condition, key, set_condition};

const RETRY: Duration = Duration::from_secs(60);

pub(super) async fn reconcile(shared: &Shared, name: &Name) -> Duration {
    Box::pin(report(shared, name)).await.map_or_else(
        |failure| {
            tracing::debug!(cluster = %name, failure.message, "the keys without an object were not listed");
            RETRY
        },
        |()| SETTLED,
    )
}

async fn report(shared: &Shared, name: &Name) -> Result<(), Failure> {
    let need = |_: &_| Need::alone(Priority::Routine);
    let keys = {
        let mut session = Session::enter(shared, name, (Kind::Unowned, name), need).await;
        let keys = working(&mut session).await?;
        super::adoption::mark_superseded::<holdfast_crds::buckets::GarageBucket>(shared, name).await?;
        super::adoption::mark_superseded::<holdfast_crds::buckets::GarageKey>(shared, name).await?;
        keys
    };
    shared.metrics.unowned(name, Some(&keys));
    let Some(cluster) = shared.get(Kind::Handle, name).await?.map(parse).transpose()? else { return Ok(()) };
    let stored = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let (kind, wanted) = (ConditionType::UnownedKeys, unowned::condition(&keys));
    let known = condition(stored, kind);
    if known.map(|known| &known.message) == wanted.as_ref().map(|wanted| &wanted.message) {
        return Ok(());
    }
    let mut conditions = stored.to_vec();
    set_condition(&mut conditions, kind, wanted.clone(), None, Timestamp::now());
    let patch = json!({"metadata": {"resourceVersion": cluster.metadata.resource_version}, "status": {"conditions": conditions}});
    shared.patch(Kind::Handle, name, patch).await?;
    let unexpected = UnownedKeysReason::Unexpected.as_str();
    if let Some(wanted) = wanted.filter(|wanted| wanted.reason == unexpected)
        && known.is_none_or(|known| known.reason != unexpected)
    {
        shared.event(&cluster, true, kind.as_str(), &wanted.message).await;
    }
    Ok(())
}

/// The keys without an object that Garage accepts. Only those that the condition names are checked for an expiry.
async fn working(session: &mut Session<'_>) -> Result<Vec<Unowned>, Failure> {
    let connection = session.connect().await?;
    let ledger = session.ledger(&connection).await?.unwrap_or_default();
    let mut candidates =
        session.shared.decide(|directory| unowned::candidates(&session.cluster, &ledger, directory));
    if !candidates.is_empty() {
        match session.list(&connection, KEYS).await {
            Ok(listing) => candidates.retain(|one| listing.contains_key(&one.id)),
            Err(failure) if failure.is_denied => {}
            Err(failure) => return Err(failure),
        }
    }
    let mut found = Vec::new();
    for one in candidates {
        if found.len() >= unowned::NAMED
            || session
                .key(&connection, &one.id)
                .await?
                .is_some_and(|info| key::is_accepted(&info, Timestamp::now()))
        {
            found.push(one);
        }
    }
    Ok(found)
}
