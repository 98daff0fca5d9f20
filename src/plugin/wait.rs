//! `wait`: polls a site every two seconds until an outcome is reached.

use std::time::{Duration, Instant};

use holdfast_crds::reports::status::Time;
use jiff::Timestamp;

use crate::cli::{Goal, WaitFlags};
use crate::cluster::{Cluster, SiteView};
use crate::freshness::Checker;
use crate::operations::federation::TurnRequest;
use crate::operations::replace_disk::followed::Followed;
use crate::refill::Refill;
use crate::report::report;
use crate::verdict::{Verdict, evaluate};
use crate::{Failure, estimate, print};
use holdfast_terminal::code;
use holdfast_terminal::screen::{self, Screen};
use holdfast_terminal::style::{Style, span};

/// The interval between polls.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A failure must persist this long, because the status may still refer to the previous request.
const FAILURE_GRACE: Duration = Duration::from_secs(8);
/// How long an API server outage is tolerated without `--timeout`.
pub(crate) const MAX_OUTAGE: Duration = Duration::from_secs(120);

/// The goal and limits of a wait.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WaitOptions {
    /// What is waited for.
    pub goal: Goal,
    /// The longest wait; `None` is unlimited.
    pub timeout: Option<Duration>,
    /// Keep waiting when manual action is needed.
    pub keep_waiting: bool,
}

/// Waits; the exit code is the outcome. Without a `checker` the status is taken as it is.
pub(crate) async fn run(
    api: &Cluster,
    name: Option<&str>,
    options: WaitOptions,
    mut checker: Option<Checker<'_>>,
) -> Result<(), Failure> {
    if checker.is_none() {
        eprintln!(
            "warning: with --trust-status the answer may come from a status that no operator maintains"
        );
    }
    let name = match name {
        Some(name) => name.to_owned(),
        None => api.only().await?,
    };
    let started = Instant::now();
    let mut watch = Watch::new(options);
    let mut screen = Screen::new();
    loop {
        let site = match &mut checker {
            Some(checker) => Box::pin(checker.site_to_wait_for(&name)).await,
            None => Box::pin(api.site(&name)).await,
        };
        if let Some(site) = site.as_ref().ok().filter(|_| matches!(options.goal, Goal::Next)) {
            screen.say(watch.turn.renew(api, &name, &site.cluster).await);
        }
        let end = poll(&mut watch, &mut screen, site, started.elapsed());
        let now = started.elapsed();
        if let Some(end) = end.or_else(|| watch.out_of_time(&api.full_name(&name), now)) {
            screen.clear();
            return end.and_then(|text| print(&(text + &watch.refill.repaired().unwrap_or_default())));
        }
        tokio::time::sleep(watch.pause(started.elapsed())).await;
    }
}

/// Waits for the outcome of a request, if `--wait` asks for that.
pub(crate) async fn after_request(
    api: &Cluster,
    name: &str,
    goal: Goal,
    flags: &WaitFlags,
) -> Result<(), Failure> {
    if !flags.wait {
        return Ok(());
    }
    let options = WaitOptions { goal, timeout: flags.timeout, keep_waiting: false };
    Box::pin(run(api, Some(name), options, Some(Checker::new(api, flags.operator.lease.clone())))).await
}

/// Polls once and shows the state. Returns the result if the wait is over.
fn poll(
    watch: &mut Watch,
    screen: &mut Screen,
    site: Result<SiteView, Failure>,
    now: Duration,
) -> Option<Result<String, Failure>> {
    match site {
        Ok(site) => {
            screen.say(watch.recovery_notice());
            // An operator comes back after a reboot and updates the status, so a stale one is waited out.
            let verdict = match site.notices.iter().find(|notice| notice.is_stale()) {
                Some(stale) => Verdict::Waiting(stale.message.clone()),
                None if watch.options.goal == Goal::ReplaceDisk => {
                    watch.replacement.outcome(&site.cluster, evaluate(&site, Goal::ReplaceDisk))
                }
                None => watch.turn.check(&site.cluster, evaluate(&site, watch.options.goal)),
            };
            let redundancy = site.cluster.status.as_ref().and_then(|status| status.redundancy.as_ref());
            if let Some(status) =
                redundancy.filter(|_| matches!(watch.options.goal, Goal::Redundancy | Goal::Next))
            {
                watch.refill.observe(status, &report(&site.cluster, &site.nodes).nodes);
            }
            // A message that may be final is printed only once, as the result.
            if !watch.may_end(&verdict) || screen.live {
                let (style, live) = (screen.style, screen.live);
                let mut picture = picture(&site, watch.options.goal, &verdict, style, live, Timestamp::now());
                let time = estimate::line(&site, watch.options.goal, Time::new(Timestamp::now()));
                // A log gets an estimate only if both it and the state have changed.
                if live {
                    picture.extend(time);
                } else if watch.last != verdict.message() && watch.estimate != time {
                    watch.estimate.clone_from(&time);
                    screen.show(picture.clone());
                    screen.say(time.map(|it| format!("  {}", it.trim_end())));
                }
                watch.refill.progress.show(screen, picture, Timestamp::now().as_second());
            }
            watch.answered(&site.name(), verdict, now)
        }
        Err(failure) => {
            let unavailable = failure.unavailable.then(|| watch.outage_notice(&failure)).flatten();
            let end = watch.failed(failure, now);
            if end.is_none() {
                screen.say(unavailable);
            }
            end
        }
    }
}

/// The state of a wait between polls. Times are relative to its start.
#[derive(Debug)]
struct Watch {
    options: WaitOptions,
    /// When the API server last answered.
    answered: Option<Duration>,
    /// A failure, and when it was first seen.
    bad: Option<(Verdict, Duration)>,
    /// Whether the current API server outage was reported.
    unavailable: bool,
    /// The message of the last poll.
    last: String,
    /// The estimate that the log got last.
    estimate: Option<String>,
    refill: Refill,
    turn: TurnRequest,
    replacement: Followed,
}

impl Watch {
    fn new(options: WaitOptions) -> Self {
        Self {
            options,
            answered: None,
            bad: None,
            unavailable: false,
            last: String::new(),
            estimate: None,
            refill: Refill::default(),
            turn: TurnRequest::default(),
            replacement: Followed::default(),
        }
    }

    /// Whether a verdict ends the wait, now or if it persists.
    const fn may_end(&self, verdict: &Verdict) -> bool {
        match verdict {
            Verdict::Reached(_) | Verdict::Nothing(_) => true,
            Verdict::Act(_) | Verdict::Expected(_) => !self.options.keep_waiting,
            Verdict::Waiting(_) => false,
        }
    }

    /// Records a successful poll. Returns the result if the wait is over.
    fn answered(&mut self, name: &str, verdict: Verdict, now: Duration) -> Option<Result<String, Failure>> {
        self.answered = Some(now);
        verdict.message().clone_into(&mut self.last);
        if !self.may_end(&verdict) {
            self.bad = None;
            return None;
        }
        let failure = match &verdict {
            Verdict::Act(message) => Failure::with(code::ACT, format!("{name}: {message}")),
            Verdict::Expected(message) => Failure::expected(code::ACT, format!("{name}: {message}")),
            Verdict::Nothing(message) => Failure::with(code::NOTHING, format!("{name}: {message}")),
            Verdict::Reached(message) | Verdict::Waiting(message) => {
                return Some(Ok(format!("{name}: {message}\n")));
            }
        };
        let since = self.bad.as_ref().filter(|(v, _)| *v == verdict).map_or(now, |(_, at)| *at);
        let end = (now.saturating_sub(since) >= FAILURE_GRACE).then_some(Err(failure));
        self.bad = Some((verdict, since));
        end
    }

    /// Records a failed poll. Returns the result if the wait is over.
    ///
    /// A missing object or CRD ends the wait. An unavailable API server is retried, until `--timeout` if that is set. A failure
    /// of the first poll ends the wait at once, because it suggests a wrong address.
    fn failed(&mut self, failure: Failure, now: Duration) -> Option<Result<String, Failure>> {
        let since = self.answered.map(|at| now.saturating_sub(at));
        let until_the_timeout = failure.unavailable && self.options.timeout.is_some();
        if since.is_none_or(|since| !until_the_timeout && since > MAX_OUTAGE) {
            return Some(Err(failure));
        }
        self.last = failure.what;
        None
    }

    /// The message about an API server outage, unless it was already reported.
    fn outage_notice(&mut self, failure: &Failure) -> Option<String> {
        if std::mem::replace(&mut self.unavailable, true) {
            return None;
        }
        let until = match self.options.timeout {
            Some(_) => "until --timeout expires".to_owned(),
            None => format!("for {}", span(i64::try_from(MAX_OUTAGE.as_secs()).unwrap_or(i64::MAX))),
        };
        Some(format!("the API server is unavailable ({}); retrying {until}", failure.what))
    }

    /// The message that a reported outage has ended.
    fn recovery_notice(&mut self) -> Option<String> {
        std::mem::take(&mut self.unavailable).then(|| "the API server is back".to_owned())
    }

    /// The failure when `--timeout` expires.
    fn out_of_time(&self, name: &str, now: Duration) -> Option<Result<String, Failure>> {
        self.options.timeout.filter(|timeout| now >= *timeout)?;
        let waited = span(i64::try_from(now.as_secs()).unwrap_or(i64::MAX));
        let what = format!("{name}: timed out after {waited}: {}", self.last);
        Some(Err(Failure::with(code::TIMEOUT, what)))
    }

    /// The delay until the next poll.
    fn pause(&self, now: Duration) -> Duration {
        self.options.timeout.map_or(POLL_INTERVAL, |timeout| timeout.saturating_sub(now).min(POLL_INTERVAL))
    }
}

/// What is shown while waiting.
fn picture(
    site: &SiteView,
    goal: Goal,
    verdict: &Verdict,
    style: Style,
    live: bool,
    now: Timestamp,
) -> String {
    let r = report(&site.cluster, &site.nodes);
    let title = format!("{}: {}", site.name(), verdict.message());
    if goal != Goal::Redundancy {
        return title + "\n";
    }
    let phase = r.proof.as_ref().map(|p| (p.phase, p.phase_started_at));
    screen::picture(&title, phase, &r.nodes, style, live, now)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::report::tests::{cluster, member, proving};

    fn watch(timeout: Option<u64>, keep_waiting: bool) -> Watch {
        Watch::new(WaitOptions {
            goal: Goal::Redundancy,
            timeout: timeout.map(Duration::from_secs),
            keep_waiting,
        })
    }

    const fn after(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn an_unavailable_api_server_is_retried_until_the_timeout() {
        let mut watch = watch(Some(3600), false);
        assert!(watch.answered("site", Verdict::Waiting("m".into()), after(0)).is_none());
        for second in [2, 121, 600, 3599] {
            let end = watch.failed(Failure::unavailable("connection refused"), after(second));
            assert!(end.is_none(), "{second}: {end:?}");
            assert!(watch.out_of_time("site", after(second)).is_none(), "{second}");
        }
        let end = watch.out_of_time("site", after(3600)).unwrap().unwrap_err();
        assert_eq!(end.code, code::TIMEOUT);
        assert!(end.what.contains("connection refused"), "{}", end.what);
    }

    #[test]
    fn without_a_timeout_an_outage_is_tolerated_for_two_minutes() {
        let mut watch = watch(None, false);
        assert!(watch.answered("site", Verdict::Waiting("m".into()), after(1000)).is_none());
        assert!(watch.failed(Failure::unavailable("refused"), after(1120)).is_none());
        let end = watch.failed(Failure::unavailable("refused"), after(1121)).unwrap().unwrap_err();
        assert_eq!((end.code, end.what.as_str()), (code::ERROR, "refused"));
    }

    #[test]
    fn a_missing_object_ends_the_wait() {
        let first = watch(Some(3600), false).failed(Failure::unavailable("refused"), after(1));
        assert_eq!(first.unwrap().unwrap_err().code, code::ERROR);
        let mut watch = watch(Some(3600), false);
        assert!(watch.answered("site", Verdict::Waiting("m".into()), after(0)).is_none());
        assert!(watch.failed(Failure::error("not found"), after(120)).is_none());
        assert!(watch.failed(Failure::error("not found"), after(121)).is_some());
    }

    #[test]
    fn an_outage_and_its_end_are_each_reported_once() {
        for (timeout, until) in [(Some(60), "until --timeout expires"), (None, "for 2m")] {
            let mut watch = watch(timeout, false);
            assert_eq!(watch.recovery_notice(), None);
            let text = watch.outage_notice(&Failure::unavailable("refused")).unwrap();
            assert!(text.contains("unavailable (refused)") && text.contains(until), "{text}");
            assert_eq!(watch.outage_notice(&Failure::unavailable("refused")), None);
            assert!(watch.recovery_notice().is_some());
            assert_eq!(watch.recovery_notice(), None);
            assert!(watch.outage_notice(&Failure::unavailable("refused")).is_some(), "again");
        }
    }

    #[test]
    fn a_failure_must_persist_and_manual_action_can_be_waited_for() {
        let act = || Verdict::Act("m".into());
        let mut ends = watch(None, false);
        assert!(ends.answered("site", act(), after(0)).is_none());
        assert!(ends.answered("site", Verdict::Nothing("m".into()), after(6)).is_none(), "another");
        assert!(ends.answered("site", act(), after(10)).is_none());
        assert_eq!(ends.answered("site", act(), after(18)).unwrap().unwrap_err().code, code::ACT);
        let mut waits = watch(None, true);
        for second in [0, 18, 1000] {
            assert!(waits.answered("site", act(), after(second)).is_none());
        }
        let reached = waits.answered("site", Verdict::Reached("m".into()), after(1002));
        assert_eq!(reached.unwrap().unwrap(), "site: m\n");
    }

    #[test]
    fn an_expected_outcome_keeps_its_exit_code_and_is_not_printed_as_an_error() {
        for (verdict, line) in
            [(Verdict::Expected("m".into()), "site: m"), (Verdict::Act("m".into()), "error: site: m")]
        {
            let mut watch = watch(None, false);
            assert!(watch.answered("site", verdict.clone(), after(0)).is_none());
            let end = watch.answered("site", verdict, FAILURE_GRACE).unwrap().unwrap_err();
            assert_eq!((end.code, end.line().as_str()), (code::ACT, line));
        }
    }

    /// The result is printed on standard output or after `error:`, so a combined log would show it twice.
    #[test]
    fn a_line_that_may_be_the_last_is_left_to_the_end() {
        let (ends, waits) = (watch(None, false), watch(None, true));
        let [reached, waiting] = [Verdict::Reached, Verdict::Waiting].map(|verdict| verdict("m".into()));
        let [act, nothing] = [Verdict::Act, Verdict::Nothing].map(|verdict| verdict("m".into()));
        assert!(ends.may_end(&reached) && ends.may_end(&act) && ends.may_end(&nothing));
        assert!(!ends.may_end(&waiting) && !waits.may_end(&act) && waits.may_end(&nothing));
    }

    #[test]
    fn a_log_gets_lines_that_change_only_with_the_state() {
        let site = SiteView::new(cluster(&json!({}), &proving()), vec![member(1), member(2), member(3)]);
        let verdict = evaluate(&site, Goal::Redundancy);
        let now = "2026-01-02T03:04:05Z".parse().unwrap();
        let text = picture(&site, Goal::Redundancy, &verdict, Style::PLAIN, false, now);
        assert_eq!(
            text,
            "objects/site-a: Verifying: scanning blocks of node 0202020202020202\n  \
             fast/kn-1 done 100%, fast/kn-2 blocks 71%, fast/kn-3 deferred\n"
        );
        let later = "2026-01-02T04:00:00Z".parse().unwrap();
        assert_eq!(text, picture(&site, Goal::Redundancy, &verdict, Style::PLAIN, false, later));
        let live = picture(&site, Goal::Redundancy, &verdict, Style { colour: false, bars: true }, true, now);
        assert!(live.contains("ScanningBlocks for 2m5s") && live.contains('█'), "{live}");
    }
}
