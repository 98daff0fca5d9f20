//! Launches the table sync that follows an outage (N168).

use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::CatchUp;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::memory::Memory;
use super::read::{self, Live};
use super::status_write::write;
use super::{Error, Shared};
use crate::act::{Clients, Endpoints};
use crate::operations::disruption::evidence::{Outcome, Record};
use crate::status::Parts;

/// Call it after the record was stored. Unless every node accepts its launch, the next reconcile repeats all of them.
pub(super) async fn launch(
    shared: &Shared,
    live: &Live,
    evidence: &Outcome,
    clients: &Clients<Endpoints>,
    memory: &mut Memory,
) -> Result<(), Error> {
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    for launch in &evidence.launches {
        let outcome = shared.context.perform(launch, clients).await?;
        tracing::info!(cluster = %name, ?launch, ?outcome, "table sync requested");
        if !outcome.executed() {
            return Ok(());
        }
    }
    let fresh = read::live(&shared.context.client, &namespace, &name).await?;
    let Some(fresh) = fresh.filter(|it| Record::of(&it.cluster).as_ref() == Some(&evidence.record)) else {
        return Ok(());
    };
    let (mut parts, now) = (Parts::default(), Timestamp::now());
    parts
        .remember(CatchUp::FIELD, Some(&evidence.record.clone().launched(Time::new(now))))
        .map_err(Error::Status)?;
    write(shared, &fresh, &parts, memory, now).await.map(drop)
}
