//! Shows the plan of a replacement, asks for the confirmations, and hands over to [`Run`].

use std::time::Duration;

use holdfast_crds::ids::KubernetesNodeName;
use tokio::time::{Instant, sleep};

use super::case::{self, Fault};
use super::question::{Consent, Input, Question};
use super::record::{Record, Step};
use super::run::{PATIENCE, POLL, Run, machine, now};
use super::trial::Trial;
use super::view::View;
use super::{Arguments, begin, check, requests, text};
use crate::backend::swap::Preview;
use crate::cluster::{Cluster, Site};
use crate::freshness::Checker;
use crate::machines::Machine;
use crate::request::{self, Plan};
use crate::style::span;
use crate::{Failure, code, helper_pod, print};

/// How often the first write is tried on a site that keeps changing.
const ATTEMPTS: u32 = 5;

/// What an invocation is about to do.
#[derive(Debug)]
struct Intent {
    /// The record to store.
    record: Record,
    /// The write that stores it; `None` if it is stored already.
    write: Option<Plan>,
    /// The plan is new or changed, so it must be confirmed.
    is_new: bool,
    /// The record is stored already, and so are the confirmations that it contains.
    is_resumed: bool,
    /// The case, or what a cancellation does.
    case: String,
    machine: Machine,
}

/// Runs the command.
pub async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let cluster = arguments.of.site(api).await?;
    let mut start =
        Start { api, arguments, checker: Checker::new(api, arguments.operator.lease.clone()), cluster };
    let begun = Instant::now();
    let (site, intent) = Box::pin(start.intent()).await?;
    Box::pin(start.show(&site, &intent)).await?;
    let trial = Trial { api, site: &site, record: &intent.record, machine: intent.machine };
    let needs_trial = intent.record.is_untouched() && (intent.is_new || arguments.image.is_some());
    if needs_trial {
        Box::pin(trial.ask_admission()).await?;
    }
    if arguments.dry_run {
        if let Some(plan) = &intent.write {
            api.write(&site, plan, true, false).await?;
        }
        return print("Dry run: nothing was changed.\n");
    }
    let limit = arguments.timeout.map(|timeout| timeout.saturating_sub(begun.elapsed()));
    let mut input = Input::new();
    let consent = confirm(&intent, arguments, &mut input).await?;
    if needs_trial {
        Box::pin(trial.run_image()).await?;
    }
    let record = Box::pin(start.commit(site, intent)).await?;

    let Start { cluster, checker, .. } = start;
    let (keep_waiting, has_timeout) = (arguments.keep_waiting, limit.is_some());
    let mut run = Run {
        api,
        cluster,
        checker,
        record,
        consent,
        input,
        view: View::default(),
        keep_waiting,
        has_timeout,
        unscheduled_since: None,
    };
    let end = tokio::select! {
        end = Box::pin(run.finish()) => Ok(end),
        () = expiry(limit) => Err(code::TIMEOUT),
        Ok(()) = tokio::signal::ctrl_c() => Err(code::INTERRUPTED),
    };
    run.view.clear();
    let position = format!("at {}. {}", text::position(&run.record), run.how_to_resume());
    match end {
        Ok(end) => print(&end?),
        Err(code::TIMEOUT) => {
            let waited = span(i64::try_from(begun.elapsed().as_secs()).unwrap_or(i64::MAX));
            Err(Failure::with(code::TIMEOUT, format!("timed out after {waited} {position}")))
        }
        Err(code) => Err(Failure::expected(code, format!("Interrupted {position}"))),
    }
}

/// Ends when the time is over.
pub async fn expiry(limit: Option<Duration>) {
    match limit {
        Some(limit) => sleep(limit).await,
        None => std::future::pending().await,
    }
}

struct Start<'a> {
    api: &'a Cluster,
    arguments: &'a Arguments,
    checker: Checker<'a>,
    cluster: String,
}

impl Start<'_> {
    /// A site whose status is current. The operator may have run on the Node that has just died.
    async fn current_site(&mut self) -> Result<Site, Failure> {
        let (begun, mut view) = (Instant::now(), View::default());
        loop {
            let site = Box::pin(self.checker.site(&self.cluster)).await?;
            let Some(stale) = site.notices.iter().find(|notice| notice.is_stale()) else { return Ok(site) };
            let what = format!("nothing was changed: {}", stale.message);
            if self.arguments.timeout.is_some_and(|timeout| begun.elapsed() >= timeout) {
                return Err(Failure::with(code::TIMEOUT, what));
            }
            if begun.elapsed() >= PATIENCE && !self.arguments.keep_waiting {
                return Err(Failure::with(code::ACT, what));
            }
            view.say(&format!("Waiting for a current status. {}", stale.message));
            sleep(POLL).await;
        }
    }

    async fn intent(&mut self) -> Result<(Site, Intent), Failure> {
        let (api, arguments, word) = (self.api, self.arguments, self.arguments.of.member());
        if arguments.cancel {
            let site = api.site(&self.cluster).await?;
            let (record, case) = begin::cancellation(&site, word, now())?;
            let is_stored = Record::of(&site.cluster)?.as_ref() == Some(&record);
            let write = (!is_stored).then(|| requests::store(Some(&record)));
            return Ok((
                site,
                Intent { record, write, is_new: true, is_resumed: true, case, machine: Machine::Unknown },
            ));
        }
        let site = Box::pin(self.current_site()).await?;
        let member = request::member_named(&site, word);
        let state =
            machine(api, member.as_ref().ok().and_then(|member| case::node_of(&site, member))).await?;
        let fault = member.as_ref().ok().and_then(|member| Fault::of(&site, member, state));
        let mut intent = if let Some(stored) = begin::resumed(&site, arguments, fault.is_some(), now())? {
            let record = begin::amended(&site, &stored, arguments, now())?;
            if arguments.swapped && record.step < Step::NewDisks && !(record.pause && record.unverified) {
                return Err(begin::swapped_too_early(&record));
            }
            let case = if record.is_over(&site.cluster) {
                "This replacement is complete. To begin another one, add --again.".to_owned()
            } else if let Some(flag) = begin::changed_flag(&stored, arguments) {
                format!(
                    "{flag} changes the plan of the replacement that began at {}. This is the new plan.",
                    record.started_at
                )
            } else {
                format!(
                    "This replacement began at {}, and resumes at {}.",
                    record.started_at,
                    text::position(&record)
                )
            };
            let machine = machine(api, record.node.as_ref().map(KubernetesNodeName::as_str)).await?;
            let write = (record != stored).then(|| requests::store(Some(&record)));
            Intent {
                is_new: begin::changed_flag(&stored, arguments).is_some(),
                is_resumed: true,
                record,
                write,
                case,
                machine,
            }
        } else {
            let member = member?;
            let record = begin::plan(&site, &member, state, arguments, now())?;
            let is_stopped = record.was_held
                && case::is_off(&site, &member)
                && matches!(state, Machine::Ready | Machine::Unknown);
            let case = text::case(&record, fault.filter(|_| !is_stopped));
            Intent {
                write: Some(begin::first_write(&site, &record, now())?),
                record,
                is_new: true,
                is_resumed: false,
                case,
                machine: state,
            }
        };
        if arguments.content {
            intent.write = begin::content_write(&site, &intent.record)?.or(intent.write);
        }
        if intent.is_new {
            let target = match &intent.record.to_node {
                Some(node) => api.node(node.as_str()).await?,
                None => None,
            };
            begin::check_nodes(&site, &intent.record, intent.machine, target.as_ref())?;
            if arguments.node_is_off && intent.machine == Machine::Ready {
                let what = format!(
                    "--node-is-off is not true: the Node of {} is Ready. Check that you named the right member",
                    intent.record.member
                );
                return Err(Failure::with(code::ACT, what));
            }
        }
        Ok((site, intent))
    }

    /// Prints the plan. It refuses a user who would lack a permission later, when the member is stopped.
    async fn show(&self, site: &Site, intent: &Intent) -> Result<(), Failure> {
        let Intent { record, case, .. } = intent;
        if record.step == Step::Cancel || record.is_over(&site.cluster) {
            return print(&format!("{}: {case}\n", site.name()));
        }
        let swap = record.swap();
        let preview = if record.is_untouched() {
            Box::pin(swap.preview(self.api, site)).await?
        } else {
            Preview::default()
        };
        if preview.may_get_same_disk && intent.is_new && !record.pause && intent.machine == Machine::Ready {
            return Err(Failure::with(
                code::ACT,
                format!(
                    "nothing was changed, because the provisioner would probably create the new volumes of {} on the same disk as the old \
                     ones. Add --pause to swap that disk while the member is stopped, or name another Node with --to-node",
                    record.member
                ),
            ));
        }
        let mut needed = if record.step < Step::Release { swap.permissions() } else { Vec::new() };
        needed.extend(intent.needs_taint().then_some(("patch", "nodes", false)));
        for permission @ (verb, resource, _) in needed {
            if !self.api.may(permission).await? {
                return Err(Failure::error(format!(
                    "you may not {verb} {resource}, which this replacement needs; nothing was changed. See 'Roles for users' in the manual"
                )));
            }
        }
        print(&text::plan(site, record, case, &preview.old, now()))?;
        print(&text::content(site, record, self.arguments.content, now()))?;
        for warning in preview.warnings {
            eprintln!("warning: {warning}");
        }
        Ok(())
    }

    /// Stores the record. The site may have changed while the user answered, so only the plan that was shown is stored.
    async fn commit(&mut self, mut site: Site, mut intent: Intent) -> Result<Record, Failure> {
        let shown = (intent.record.clone(), intent.case.clone());
        for left in (0..ATTEMPTS).rev() {
            let Some(plan) = &intent.write else { break };
            if self.api.write(&site, plan, false, left == 0).await? {
                // A Pod that waits for an image would keep waiting for the old one.
                if intent.record.step == Step::NewDisks {
                    helper_pod::remove(self.api, &check::name(&intent.record)).await?;
                }
                break;
            }
            (site, intent) = Box::pin(self.intent()).await?;
            if intent.is_new && !(intent.record.has_plan_of(&shown.0) && intent.case == shown.1) {
                return Err(Failure::error(format!(
                    "{} changed in the meantime, so nothing was done: run it again",
                    site.name()
                )));
            }
        }
        Ok(intent.record)
    }
}

impl Intent {
    /// Whether Kubernetes must be told that the member's machine is off.
    fn needs_taint(&self) -> bool {
        self.machine == Machine::Down
            && self.record.step <= Step::Hold
            && !self.record.swap().is_tied_to_node()
    }
}

/// Asks all that is known to be needed now, so that the rest runs unattended.
async fn confirm(intent: &Intent, arguments: &Arguments, input: &mut Input) -> Result<Consent, Failure> {
    let mut consent = Consent {
        unverified: arguments.unverified,
        node_is_off: arguments.node_is_off,
        swapped: arguments.swapped,
    };
    let is_begun_without_proof = !intent.is_resumed && intent.record.unverified;
    let open = [
        (Question::Unverified, is_begun_without_proof && !consent.unverified),
        (Question::NodeIsOff, intent.needs_taint() && intent.record.unverified && !consent.node_is_off),
    ];
    let open: Vec<Question> =
        open.into_iter().filter_map(|(question, is_open)| is_open.then_some(question)).collect();
    let asks_plan = intent.is_new && !arguments.yes;
    if !input.is_open() && !open.is_empty() {
        let each: Vec<String> = open.iter().map(|question| question.by_flag()).collect();
        let plan = if asks_plan { " Add --yes to confirm the plan." } else { "" };
        return Err(Failure::with(
            code::ACT,
            format!(
                "nothing was changed, because standard input is not a terminal. {}{plan}",
                each.join(" ")
            ),
        ));
    }
    for question in open {
        eprint!("\n{}", question.prompt());
        if !input.line().await.is_some_and(|line| question.is_confirmed_by(&line)) {
            return Err(Failure::expected(code::ACT, "nothing was changed"));
        }
        consent.give(question);
    }
    if asks_plan {
        request::ask(if arguments.cancel {
            "\nThe replacement ends."
        } else {
            "\nYou can interrupt the command with Ctrl-C, and resume it later."
        })?;
    }
    Ok(consent)
}
