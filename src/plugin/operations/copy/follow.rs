//! Prints the log of a Job of an off-site copy until the Job has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::{AsyncBufReadExt as _, StreamExt as _};
use holdfast_crds::operations::off_site::{COMMAND, Outcome, Report, Task};
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::operations::off_site::Work;
use holdfast_terminal::code;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::LogParams;

use super::Site;
use crate::{Failure, print};

/// How long an ordinary start takes.
const START: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(500);

/// What has been printed of each Pod's log.
#[derive(Default)]
struct Printed {
    lines: BTreeMap<String, usize>,
    /// The Pods whose log was read after they had ended.
    whole: BTreeSet<String>,
    /// What a Pod that has not started waits for, and since when that is unsaid.
    waits: Option<(String, Option<Instant>)>,
}

impl Site<'_> {
    /// Succeeds if the Job does. An API server that is away for a while does not end it.
    pub(super) async fn follow(&self, job: &Job) -> Result<Report, Failure> {
        let (name, is_query) = (job.name_any(), Work::of(job, &[]).is_some_and(|it| it.task == Task::Query));
        if !is_query {
            eprintln!("Following Job {name}. It continues if you end this command.");
        }
        let mut printed = Printed::default();
        let ended = loop {
            match Box::pin(self.look(&name, &mut printed)).await {
                Ok(Some(report)) => break Ok(report),
                Err(failure) if !failure.unavailable => break Err(failure),
                Ok(None) | Err(_) => tokio::time::sleep(POLL).await,
            }
        };
        if is_query {
            // Without a policy, Kubernetes would leave its Pod.
            let deleted = self.api.api::<Job>().delete(&name, &kube::api::DeleteParams::background()).await;
            deleted.inspect_err(|error| eprintln!("warning: Job {name} was not deleted: {error}")).ok();
        }
        let report = ended?;
        let code = match report.outcome {
            Outcome::Done | Outcome::NoBuckets => return Ok(report),
            Outcome::Failed => code::ERROR,
            Outcome::Refused | Outcome::Restorable => code::ACT,
        };
        let site = format!("-n {} {}", self.id.namespace, self.id.name);
        Err(Failure::expected(
            code,
            match report.outcome {
                Outcome::Restorable => {
                    format!("To restore the site, run `kubectl holdfast copy restore {site} --all`.")
                }
                _ if report.acceptance.is_some() => {
                    format!("To accept that, run `kubectl holdfast copy accept {site}`.")
                }
                Outcome::Failed => format!("Job {name} has failed: {}", report.message),
                _ => format!("Job {name} needs you; see above."),
            },
        ))
    }

    async fn look(&self, name: &str, printed: &mut Printed) -> Result<Option<Report>, Failure> {
        let gone = || {
            Failure::error(format!(
                "Job {name} was deleted, as a copy is for a restore or after a change of the spec; run this command again"
            ))
        };
        let job = self.api.get::<Job>(name).await?.ok_or_else(gone)?;
        let pods = (**self.api).call("pods", "", self.api.api::<Pod>().list(&self.own())).await?.items;
        let work = Work::of(&job, &pods).ok_or_else(gone)?;
        let ended = work.ended();
        for pod in work.started() {
            let has_ended = matches!(
                pod.status.as_ref().and_then(|it| it.phase.as_deref()),
                Some("Succeeded" | "Failed")
            );
            if printed.whole.contains(&pod.name_any()) {
                continue;
            }
            let params =
                LogParams { container: Some(COMMAND.to_owned()), follow: true, ..LogParams::default() };
            // The result does not depend on the log, which is gone with its Node.
            let Ok(log) = self.api.log(&self.id.namespace, &pod.name_any(), &params).await else { continue };
            let seen = printed.lines.entry(pod.name_any()).or_default();
            let mut lines = log.lines().skip(*seen);
            while let Some(Ok(line)) = lines.next().await {
                *seen += 1;
                print(&format!("{}\n", line.replace(char::is_control, " ")))?;
            }
            printed.whole.extend(has_ended.then(|| pod.name_any()));
        }
        let what = work.waits_for();
        if printed.waits.as_ref().map(|it| &it.0) != what.as_ref() {
            printed.waits = what.map(|what| (what, Some(Instant::now())));
        }
        if let Some((what, since)) = &mut printed.waits
            && since.take_if(|it| it.elapsed() >= START).is_some()
        {
            eprintln!("The Pod waits for {what}.");
        }
        match work.obstacle(Time::new(jiff::Timestamp::now())).filter(|_| ended.is_none()) {
            Some(why) => Err(Failure::with(code::ACT, why)),
            None => Ok(ended.map(|it| it.report)),
        }
    }
}
