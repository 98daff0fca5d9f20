//! Shows the plan of a replacement, asks for the confirmations, makes the request, and follows it to its end.

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::replace_disk::{Question, Record, Step};
use holdfast_crds::text::manifest::to_yaml;
use holdfast_reconciler::operations::replace_disk::backend::{self, Preview};
use holdfast_reconciler::operations::replace_disk::case::{self, Fault};
use holdfast_reconciler::operations::replace_disk::next::{self, Consent, Next};
use holdfast_reconciler::operations::replace_disk::trial::{self, Trial, Tried};
use holdfast_reconciler::operations::replace_disk::{machine, requests};
use holdfast_reconciler::site_requests::notice::{self, Notice};
use kube::ResourceExt as _;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::follow::{Flow, Follower, PATIENCE, POLL, expiry, now};
use super::intent::{self, Intent};
use super::question::{self, Input};
use super::view::View;
use super::{Arguments, text};
use crate::cluster::{Cluster, SiteView};
use crate::freshness::Checker;
use crate::request;
use crate::{Failure, helper_pod, print};
use holdfast_reconciler::site_requests::machines::Machine;
use holdfast_terminal::code;
use holdfast_terminal::style::span;

/// How often the request is tried on a site that keeps changing.
const ATTEMPTS: u32 = 5;

/// Runs the command.
pub(crate) async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let (cluster, checker) =
        (arguments.of.site(api).await?, Checker::new(api, arguments.operator.lease.clone()));
    let token = format!("kubectl-{}", jiff::Timestamp::now().as_millisecond());
    let (mut run, begun) = (Run { api, arguments, checker, cluster, token }, Instant::now());
    let planned = Box::pin(run.plan()).await?;
    for notice in planned.site.notices.iter().filter(|it| it.reason == notice::Reason::OlderOperator) {
        eprintln!("warning: {}", notice.message);
    }
    let needs_trial =
        planned.intent.record.is_untouched() && (planned.intent.is_new || arguments.image.is_some());
    Box::pin(run.show(&planned, needs_trial)).await?;
    if arguments.dry_run {
        return Box::pin(run.dry_run(&planned)).await;
    }
    let limit = arguments.timeout.map(|timeout| timeout.saturating_sub(begun.elapsed()));
    let mut input = Input::new();
    let consent = confirm(&planned, arguments, &mut input).await?;
    if needs_trial {
        Box::pin(run.try_image(&planned)).await?;
    }
    Box::pin(run.retain(&planned)).await?;
    let Planned { site, intent, .. } = Box::pin(run.commit(planned, consent)).await?;
    let mut follower = Follower::new(api, &site, consent, input, arguments.keep_waiting, limit.is_some());
    let is_own = !intent.is_begun && intent.changes.iter().any(|(key, _)| *key == key::REPLACE_DISK_REQUEST);
    let mut seen = Followed { record: intent.record, is_begun: intent.is_begun };
    let end = tokio::select! {
        end = Box::pin(run.follow(&mut follower, &mut seen)) => Ok(end),
        () = expiry(limit) => Err(code::TIMEOUT),
        Ok(()) = tokio::signal::ctrl_c() => Err(code::INTERRUPTED),
    };
    follower.view.clear();
    let (record, command) = (&seen.record, seen.record.command(&site.cluster));
    let goes_on = if record.step == Step::Cancel {
        format!("The operator continues the cancellation. To follow it, run `{command} --cancel`")
    } else {
        format!(
            "The operator continues the replacement. To follow it, run `{command}`; to cancel it, add --cancel"
        )
    };
    match end {
        Ok(Ok(text)) => print(&text),
        Ok(Err(failure)) if is_own && !seen.is_begun && Box::pin(run.withdraw(record)).await => {
            Err(Failure {
                what: format!("{}. The request is withdrawn", failure.what.trim_end_matches('.')),
                ..failure
            })
        }
        Ok(Err(failure))
            if failure.is_expected || record.halted.is_some() || record.is_over(&site.cluster) =>
        {
            Err(failure)
        }
        Ok(Err(failure)) => {
            let what = format!(
                "{}. The replacement stays open. To resume, run `{command}`; to cancel it, add --cancel",
                failure.what.trim_end_matches('.')
            );
            Err(Failure { what, ..failure })
        }
        Err(code::TIMEOUT) => {
            let waited = span(i64::try_from(begun.elapsed().as_secs()).unwrap_or(i64::MAX));
            Err(Failure::with(
                code::TIMEOUT,
                format!("timed out after {waited} at {}. {goes_on}", text::position(record)),
            ))
        }
        Err(code) => {
            Err(Failure::expected(code, format!("Interrupted at {}. {goes_on}", text::position(record))))
        }
    }
}

struct Run<'a> {
    api: &'a Cluster,
    arguments: &'a Arguments,
    checker: Checker<'a>,
    cluster: String,
    /// The token of a request that this invocation makes.
    token: String,
}

/// An intent, and what it was derived from.
struct Planned {
    site: SiteView,
    intent: Intent,
    /// The state of the member's Node, and the value that confirms that it is off.
    machine: Machine,
    if_off: String,
}

/// The replacement as it was last read.
struct Followed {
    record: Record,
    is_begun: bool,
}

impl Planned {
    /// Whether Kubernetes must be told that the member's machine is off.
    fn needs_taint(&self) -> bool {
        let record = &self.intent.record;
        self.machine == Machine::Down && record.step <= Step::Hold && !record.swap().is_tied_to_node()
    }

    /// The site with the image that this invocation names.
    fn with_image(&self) -> SiteView {
        let mut site = self.site.clone();
        for (key, value) in self.intent.changes.iter().filter(|(key, _)| *key == key::REPLACE_DISK_IMAGE) {
            site.cluster.annotations_mut().remove(*key);
            site.cluster.annotations_mut().extend(value.clone().map(|value| ((*key).to_owned(), value)));
        }
        site
    }
}

impl Run<'_> {
    /// A site whose status is current. The operator may have run on the Node that has just died.
    async fn current_site(&mut self) -> Result<SiteView, Failure> {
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

    async fn plan(&mut self) -> Result<Planned, Failure> {
        let (api, arguments, word) = (self.api, self.arguments, self.arguments.of.member());
        if arguments.cancel {
            let site = Box::pin(api.site(&self.cluster)).await?;
            let intent = intent::cancel(&site, word, now())?;
            return Ok(Planned { site, intent, machine: Machine::Unknown, if_off: String::new() });
        }
        let site = Box::pin(self.current_site()).await?;
        let member = request::member_named(&site, word);
        let mut read =
            machine(api, member.as_ref().ok().and_then(|member| case::node_of(&site, member))).await?;
        let is_broken = member.as_ref().is_ok_and(|member| Fault::of(&site, member, read.1).is_some());
        let intent = if let Some(stored) = intent::resumed(&site, arguments, is_broken, now())? {
            read = machine(api, stored.node.as_ref().map(KubernetesNodeName::as_str)).await?;
            intent::resume(&site, &stored, arguments, &self.token)?
        } else {
            let request = intent::request_of(&site, &member?, arguments, &self.token)?;
            intent::begin(&site, &request, read.1, arguments, now())?
        };
        let (node, machine) = read;
        if intent.is_new && arguments.node_is_off && machine == Machine::Ready {
            let what = format!(
                "--node-is-off is not true: the Node of {} is Ready. Check that you named the right member",
                intent.record.member
            );
            return Err(Failure::with(code::ACT, what));
        }
        Ok(Planned {
            if_off: next::answer(Question::NodeIsOff, &intent.record, node.as_ref()),
            site,
            intent,
            machine,
        })
    }

    /// Checks and prints the plan. It refuses a user who would lack a permission later, when the member is stopped.
    async fn show(&self, planned: &Planned, needs_trial: bool) -> Result<(), Failure> {
        let (site, Intent { record, case, is_new, .. }) = (&planned.with_image(), &planned.intent);
        if record.step == Step::Cancel || record.is_over(&site.cluster) {
            return print(&format!("{}: {case}\n", site.name()));
        }
        if record.successor.is_some() {
            // The operator takes every step, and may already have removed the member.
            if *is_new && !planned.intent.is_begun {
                let trial = Box::pin(Trial::read(self.api, site, record, planned.machine)).await?;
                Box::pin(trial.check_plan(&[])).await?;
            }
            return print(&text::plan(site, record, case, &[], now()));
        }
        let swap = record.swap();
        let trial = Box::pin(Trial::read(self.api, site, record, planned.machine)).await?;
        let volumes = if swap.is_tied_to_node() { Vec::new() } else { self.api.volumes().await? };
        let mut preview = Preview::default();
        if *is_new {
            preview = Box::pin(trial.check_plan(&volumes)).await?;
        }
        if !record.is_untouched() {
            preview = Preview::default();
        } else if !is_new {
            preview = trial.objects.preview(site, &swap, &volumes)?;
        }
        let mut needed = if record.step < Step::Release { backend::permissions(&swap) } else { Vec::new() };
        needed.extend(planned.needs_taint().then_some(("patch", "nodes", false)));
        for permission @ (verb, resource, _) in needed {
            if !self.api.may(permission).await? {
                return Err(Failure::error(format!(
                    "you may not {verb} {resource}, which this command needs; nothing was changed. See 'Roles for users' in the manual"
                )));
            }
        }
        print(&text::plan(site, record, case, &preview.old, now()))?;
        print(&text::content(site, record, self.arguments.content, now()))?;
        for warning in preview.warnings {
            eprintln!("warning: {warning}");
        }
        if needs_trial {
            Box::pin(trial.ask_admission()).await?;
        }
        Ok(())
    }

    async fn dry_run(&self, planned: &Planned) -> Result<(), Failure> {
        let Planned { site, intent, .. } = planned;
        if let Some(plan) = intent::write(site, &intent.changes)? {
            self.api.write(site, &plan, true, false).await?;
        }
        let request =
            intent.changes.iter().find(|(key, value)| *key == key::REPLACE_DISK_REQUEST && value.is_some());
        if let Some((key, value)) = request.filter(|_| !intent.is_begun) {
            print(&format!(
                "\nTo request this from a manifest instead:\n\n{}\n",
                to_yaml(&json!({"metadata": {"annotations": {*key: value}}}))
            ))?;
        }
        print("Dry run: nothing was changed.\n")
    }

    /// H50: runs the operator's trial now, so that a failure ends the command before it has changed anything.
    async fn try_image(&self, planned: &Planned) -> Result<(), Failure> {
        let (site, mut said) = (planned.with_image(), String::new());
        let result = loop {
            let trial =
                Box::pin(Trial::read(self.api, &site, &planned.intent.record, planned.machine)).await?;
            match Box::pin(trial.run_image(now())).await {
                Ok(Tried::Pending(Next::Do(actions))) => {
                    for action in actions {
                        self.api.execute(&action).await?;
                    }
                }
                Ok(Tried::Pending(Next::Attention(why))) => break Err(Failure::with(code::ACT, why)),
                Ok(Tried::Pending(Next::Wait(what))) if what != said => {
                    eprintln!("{what}");
                    said = what;
                }
                Ok(Tried::Pending(_)) => sleep(helper_pod::POLL).await,
                Ok(Tried::Skipped(warning)) => {
                    eprintln!("warning: {warning}");
                    break Ok(());
                }
                result => break result.map(drop).map_err(Failure::from),
            }
        };
        // The operator takes the result from the Pod when it begins.
        if result.is_err() || planned.intent.is_begun {
            helper_pod::remove(self.api, &trial::name(&site)).await?;
        }
        result
    }

    /// H51: the operator may not be permitted to do this, and the command may not be running when it is needed.
    async fn retain(&self, planned: &Planned) -> Result<(), Failure> {
        let record = &planned.intent.record;
        if record.step <= Step::SetAside {
            for action in Box::pin(backend::Objects::read(self.api, &planned.site, record))
                .await?
                .retain(&record.swap())
            {
                self.api.execute(&action).await?;
            }
        }
        Ok(())
    }

    /// Makes the request. The site may have changed while the user answered, so only the plan that was shown is requested.
    async fn commit(&mut self, mut planned: Planned, consent: Consent) -> Result<Planned, Failure> {
        let shown = (planned.intent.record.clone(), planned.intent.case.clone(), planned.if_off.clone());
        for left in (0..ATTEMPTS).rev() {
            let is_off = consent.node_is_off && planned.needs_taint() && planned.if_off == shown.2;
            planned.intent.changes.extend(is_off.then(|| (Question::NodeIsOff.key(), Some(shown.2.clone()))));
            let Some(plan) = intent::write(&planned.site, &planned.intent.changes)? else { break };
            if self.api.write(&planned.site, &plan, false, left == 0).await? {
                break;
            }
            planned = Box::pin(self.plan()).await?;
            let Intent { record, case, is_new, .. } = &planned.intent;
            // With that flag, the state of the member does not influence the plan.
            let is_same_case = self.arguments.unverified || *case == shown.1;
            if *is_new && !(record.has_plan_of(&shown.0) && is_same_case) {
                helper_pod::remove(self.api, &trial::name(&planned.site)).await?;
                return Err(Failure::error(format!(
                    "{} changed in the meantime, so nothing was done: run it again",
                    planned.site.name()
                )));
            }
        }
        Ok(planned)
    }

    /// Takes back a request that has not begun, so that it does not begin later and unexpectedly. Returns whether it did.
    async fn withdraw(&self, record: &Record) -> bool {
        let withdrawn = async {
            let site = Box::pin(self.api.site(&self.cluster)).await?;
            let is_waiting = site.cluster.new_disk_request().is_some_and(|request| record.answers(&request));
            match intent::write(&site, &[(key::REPLACE_DISK_REQUEST, None)])?.filter(|_| is_waiting) {
                Some(plan) => Ok::<_, Failure>(self.api.write(&site, &plan, false, false).await?),
                None => Ok(false),
            }
        };
        // After a failure, the message says that the request stays.
        Box::pin(withdrawn).await.unwrap_or(false)
    }

    /// Returns the text of the result.
    async fn follow(&mut self, follower: &mut Follower<'_>, seen: &mut Followed) -> Result<String, Failure> {
        loop {
            let round = Box::pin(self.round(follower, seen)).await;
            if let Some(end) = follower.conclude(round).await {
                return end;
            }
        }
    }

    async fn round(&mut self, follower: &mut Follower<'_>, seen: &mut Followed) -> Result<Flow, Failure> {
        let mut site = Box::pin(self.checker.site(&self.cluster)).await?;
        let last = &seen.record;
        let is_same = |it: &Record| {
            it.member == last.member
                && if seen.is_begun { it.started_at == last.started_at } else { it.request == last.request }
        };
        let stored = intent::stored(&site)?.filter(is_same);
        let is_waiting =
            !seen.is_begun && site.cluster.new_disk_request().is_some_and(|request| last.answers(&request));
        let is_cancelled = stored.as_ref().map_or(!is_waiting, |it| it.step >= Step::Cancel);
        if is_cancelled && !self.arguments.cancel {
            let what = format!(
                "another client has cancelled this replacement or removed its record; run `kubectl holdfast status{}`",
                site.arguments()
            );
            return Ok(Flow::End(Err(Failure::expected(code::ACT, what))));
        }
        let is_over = stored.as_ref().map_or(is_cancelled, |it| {
            it.halted.is_none()
                && it.is_over(&site.cluster)
                && (it.step != Step::Refill || it.request.is_none())
        });
        if let Some(record) = stored {
            follower.view.observe(&site, &record, now());
            *seen = Followed { record, is_begun: true };
        }
        let record = &seen.record;
        if !is_over || site.notices.iter().any(Notice::is_stale) && !is_cancelled {
            return Box::pin(follower.attend(&site, Some(record))).await;
        }
        follower.mark(&site).await;
        let (_, machine) = machine(self.api, record.node.as_ref().map(KubernetesNodeName::as_str)).await?;
        if is_cancelled {
            return Ok(Flow::End(Ok(text::cancelled(&site, record, machine))));
        }
        let reported = requests::store(Some(&record.with(|it| it.is_reported = true)));
        if record.request.is_some()
            && !record.is_reported
            && !self.api.write(&site, &reported, false, false).await?
        {
            return Ok(Flow::Continue);
        }
        self.api.add_kept_volumes(std::slice::from_mut(&mut site)).await;
        let text = follower.view.repaired() + &text::result(&site, record, machine);
        Ok(Flow::End(if next::has_succeeded(&site, record) {
            Ok(text)
        } else {
            Err(Failure::expected(
                code::ACT,
                format!("{text}  next: run `kubectl holdfast status{}`", site.arguments()),
            ))
        }))
    }
}

/// Asks all that is known to be needed now, so that the rest runs unattended.
async fn confirm(planned: &Planned, arguments: &Arguments, input: &mut Input) -> Result<Consent, Failure> {
    let intent = &planned.intent;
    let mut consent = Consent {
        unverified: arguments.unverified,
        node_is_off: arguments.node_is_off,
        swapped: arguments.swapped,
    };
    let confirms_unverified = intent.changes.iter().any(|(key, _)| *key == Question::Unverified.key());
    let open = [
        (Question::Unverified, confirms_unverified && !consent.unverified),
        (Question::NodeIsOff, planned.needs_taint() && intent.record.unverified && !consent.node_is_off),
    ];
    let open: Vec<Question> =
        open.into_iter().filter_map(|(question, is_open)| is_open.then_some(question)).collect();
    let asks_plan = intent.is_new && !arguments.yes;
    if !input.is_open() && !open.is_empty() {
        let each: Vec<String> = open.iter().copied().map(question::by_flag).collect();
        let plan = if asks_plan { " Add --yes to confirm the plan." } else { "" };
        let what = format!(
            "nothing was changed, because standard input is not a terminal. {}{plan}",
            each.join(" ")
        );
        return Err(Failure::with(code::ACT, what));
    }
    for question in open {
        eprint!("\n{}", question::prompt(question));
        if !input.line().await.is_some_and(|line| question::is_confirmed_by(question, &line)) {
            return Err(Failure::expected(code::ACT, "nothing was changed"));
        }
        *question::given(&mut consent, question) = true;
    }
    if asks_plan {
        request::ask(if arguments.cancel {
            "\nThe replacement ends."
        } else {
            "\nThe operator takes these steps, also after this command has ended."
        })?;
    }
    Ok(consent)
}
