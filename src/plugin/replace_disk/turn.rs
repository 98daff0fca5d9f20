//! One member's turn in a rolling rebuild. It is an ordinary replacement that never continues without a proof.

use holdfast_crds::rebuild::Turn;
use holdfast_crds::status::Time;

use super::case::{self, Fault};
use super::question::{Consent, Input};
use super::record::{Record, Step, verified_at};
use super::run::Run;
use super::trial::Trial;
use super::view::View;
use super::{Arguments, begin, requests};
use crate::backend::claims::{METADATA, Selection, kept};
use crate::cluster::{Cluster, Site};
use crate::freshness::Checker;
use crate::machines::Machine;
use crate::operator::LeaseName;
use crate::request::{self, Plan};
use crate::{Failure, code};

/// A proof that completed within this many seconds, such as the last one of the previous turn, is also the first of this one.
const REUSED_FOR: i64 = 3600;

/// How the turns are run.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The image of the Pods that work on the disks.
    pub image: Option<String>,
    pub keep_waiting: bool,
    pub has_timeout: bool,
    pub lease: Option<LeaseName>,
}

/// A turn that has begun.
#[derive(Debug, Clone, PartialEq)]
pub struct Begun(Record);

/// The turn whose end is not recorded yet.
pub fn begun(site: &Site) -> Result<Option<Begun>, Failure> {
    match Record::of(&site.cluster)?.filter(|record| record.is_rebuild && record.step != Step::Done) {
        Some(record) if record.step == Step::Cancel => Err(Failure::with(
            code::ACT,
            format!(
                "the turn of {} is being cancelled; finish that with `{} --cancel`",
                record.member,
                record.command(&site.cluster)
            ),
        )),
        record => Ok(record.map(Begun)),
    }
}

/// U9: the write with which a turn begins, or why it cannot begin now.
pub fn begin(site: &Site, turn: &Turn, options: &Options, now: Time) -> Result<Plan, Failure> {
    begin::first_write(site, &plan(site, turn, options, now)?, now)
}

/// H50: tries what the turn will need.
pub async fn try_out(
    api: &Cluster,
    site: &Site,
    turn: &Turn,
    options: &Options,
    now: Time,
) -> Result<(), Failure> {
    let record = plan(site, turn, options, now)?;
    let machine = Machine::of(record.node.as_ref().and_then(|node| site.machines.nodes.get(node.as_str())));
    let trial = Trial { api, site, record: &record, machine };
    Box::pin(trial.ask_admission()).await?;
    Box::pin(trial.run_image()).await
}

fn plan(site: &Site, turn: &Turn, options: &Options, now: Time) -> Result<Record, Failure> {
    let refuse = |what: String| Err(Failure::with(code::ACT, what));
    let member = request::member_named(site, &turn.member)?;
    if let Some(other) = Record::of(&site.cluster)?.filter(|record| !record.is_over(&site.cluster)) {
        let command = other.command(&site.cluster);
        return refuse(format!(
            "the replacement of a disk of {} is not finished; resume it with `{command}`",
            other.member
        ));
    }
    let node = case::node_of(site, &member);
    let machine = node.map_or(Machine::Unknown, |name| Machine::of(site.machines.nodes.get(name)));
    if let Some(fault) = Fault::of(site, &member, machine) {
        return refuse(format!(
            "{member} {}, and a rebuild stops no member without a proof; bring it back first",
            fault.words()
        ));
    }
    let new = if turn.replaces_data { Selection::All } else { Selection::One(METADATA.to_owned()) };
    let arguments = Arguments { new: Some(new), image: options.image.clone(), ..Arguments::default() };
    let planned = begin::plan(site, &member, machine, &arguments, now)?;
    if planned.identity != turn.node_id || planned.was_held || planned.unverified {
        return refuse(format!(
            "{member} is held or has another identity; run `kubectl holdfast status{}`",
            site.arguments()
        ));
    }
    let is_recent = verified_at(&site.cluster).is_some_and(|at| now.seconds_since(at) <= REUSED_FOR);
    let first = if is_recent && kept::valid_proof(site).is_some() { Step::Hold } else { Step::Verify };
    Ok(Record { is_rebuild: true, pause: false, first, step: first, ..planned })
}

impl Begun {
    /// Its member.
    pub fn member(&self) -> String {
        self.0.member.to_string()
    }

    /// The command that cancels it, as long as its member was not asked to stop.
    pub fn cancel_before_hold(&self, site: &Site) -> Option<String> {
        (self.0.step == Step::Verify).then(|| format!("{} --cancel", self.0.command(&site.cluster)))
    }

    /// The write that gives it the image of this invocation, if that is another one.
    pub fn amended(&self, options: &Options) -> Option<Plan> {
        let image = options.image.clone().filter(|image| *image != self.0.image)?;
        Some(requests::store(Some(&Record { image, ..self.0.clone() })))
    }

    /// The Pod that works on its disks.
    pub fn pod(&self) -> String {
        super::check::name(&self.0)
    }

    /// Takes the remaining steps.
    pub async fn finish(self, api: &Cluster, cluster: &str, options: &Options) -> Result<(), Failure> {
        let mut run = Run {
            api,
            cluster: cluster.to_owned(),
            checker: Checker::new(api, options.lease.clone()),
            record: self.0,
            consent: Consent::default(),
            input: Input::new(),
            view: View::default(),
            keep_waiting: options.keep_waiting,
            has_timeout: options.has_timeout,
            unscheduled_since: None,
        };
        let end = Box::pin(run.finish()).await;
        run.view.clear();
        // Whether its proof is still valid matters only to the next turn, which checks that itself.
        if run.record.step == Step::Done { Ok(()) } else { end.map(drop) }
    }
}
