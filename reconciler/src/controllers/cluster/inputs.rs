//! Everything that a reconcile reads before it decides.

use holdfast_crds::operations::transit::BlockTransit;
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::federation_io::{self, Reports};
use super::gateways_read::{self, GatewayReads};
use super::memory::Memory;
use super::observation::observe;
use super::read::Live;
use super::{Shared, disks_io, factor_io, files_io, ledger_io, replace_disk_io};
use crate::decision::Input;
use crate::decision::factor::FactorInput;
use crate::decision::federation::FederationInput;
use crate::decision::gateways::{self, GatewayInput};
use crate::garage::Pages;
use crate::observe::{FailedReads, Observation};
use crate::operations::federation::Survey;
use crate::operations::transit;
use crate::site::resources::monitoring::MonitorPlan;
use crate::site::runtime::layout_file;

pub(super) struct Reads {
    pub(super) observation: Observation,
    pub(super) failed: FailedReads,
    pub(super) pages: Pages,
    pub(super) factor: FactorInput,
    pub(super) transit: Option<BlockTransit>,
    pub(super) federation: Option<Reports>,
    pub(super) gateways: Option<GatewayReads>,
    /// Read after the gateways' clients are routed, which it must not delay.
    pub(super) monitor: Option<MonitorPlan>,
    pub(super) off_site: Option<Result<crate::operations::off_site::Found, String>>,
}

impl Reads {
    /// `clock` says why the clock cannot be trusted.
    pub(super) async fn gather(
        shared: &Shared,
        live: &Live,
        clock: Option<&'static str>,
        memory: &mut Memory,
        now: Timestamp,
    ) -> Self {
        let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
        let (mut observation, failed, pages) =
            observe(shared, live.cluster.clone(), clock, now, memory).await;
        if observation.kubernetes.unread.is_none() {
            Box::pin(disks_io::read(shared, &mut observation, &pages, &mut memory.pool)).await;
            Box::pin(files_io::read(shared, &mut observation, &memory.pool, &mut memory.cleared)).await;
        }
        shared.metrics.observed(&namespace, &name, &observation.garage);
        shared.metrics.members(&namespace, &name, &observation.kubernetes);
        let factor = factor_io::read(shared, &mut observation, memory).await;
        ledger_io::read(shared, &observation, memory, now).await;
        Box::pin(replace_disk_io::read_damaged(shared, &observation, memory, Time::new(now))).await;
        let federation =
            Box::pin(federation_io::read(shared, &mut observation, memory, Time::new(now))).await;
        let survey = federation.as_ref().map(|it| &it.survey);
        let gateways =
            Box::pin(read_gateways(shared, live, &mut observation, survey, memory, Time::new(now))).await;
        // Another operator makes the layout changes of members that this one does not run.
        let runs_members = shared.settings.pools.manage && live.cluster.spec.storage.is_some();
        let transit = runs_members
            .then(|| transit::observe(&mut observation, &memory.pool, &shared.timings(), Time::new(now)))
            .flatten();
        // A layout that was lost starts again at the same version.
        let garage = &observation.garage;
        memory
            .pool
            .saved_layout
            .take_if(|it| Some(*it) != layout_file::to_save(garage) || layout_file::awaits_save(garage));
        Self {
            observation,
            failed,
            pages,
            factor,
            transit,
            federation,
            gateways,
            monitor: None,
            off_site: None,
        }
    }

    pub(super) fn input<'a>(
        &'a self,
        shared: &'a Shared,
        live: &'a Live,
        memory: &'a Memory,
        now: Timestamp,
    ) -> Input<'a> {
        Input {
            observation: &self.observation,
            failed_reads: &self.failed,
            pages: &self.pages,
            stored: &live.raw,
            settings: &shared.settings.pools,
            timings: shared.timings(),
            memory: &memory.pool,
            guards: memory.guards.clone(),
            snapshots: memory.copies.now(),
            factor: &self.factor,
            transit: self.transit.as_ref(),
            federation: self.federation.as_ref().map(|it| FederationInput {
                survey: &it.survey,
                probes: &memory.remote.probes,
                attempts: memory.remote.attempts(),
            }),
            gateways: self.gateways.as_ref().map(|it| GatewayInput {
                view: &it.view,
                runs: &memory.gateways.runs,
                attempts: memory.gateways.dials.attempts(),
                refused: &memory.gateways.refused,
            }),
            monitor: self.monitor.as_ref(),
            off_site: self.off_site.as_ref(),
            disk: memory.replace_disk.clone(),
            entropy: rand::random(),
            now,
        }
    }
}

/// `None` if there are no gateways to run.
pub(super) async fn read_gateways(
    shared: &Shared,
    live: &Live,
    observation: &mut Observation,
    survey: Option<&Survey>,
    memory: &mut Memory,
    now: Time,
) -> Option<GatewayReads> {
    if !gateways::are_run(&observation.kubernetes, &shared.settings.pools, survey) {
        return None;
    }
    Some(gateways_read::read(shared, live, observation, (&memory.pool, &mut memory.gateways), now).await)
}
