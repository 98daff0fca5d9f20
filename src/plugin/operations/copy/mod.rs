//! `copy`: starts a Job with the Pod of the site's CronJob, and follows it. The Job does the work, so it outlasts this command.

mod follow;

use std::time::Duration;

use clap::{Args, Subcommand};
use garage_holdfast::restore_target::{self, RestoreTarget};
use holdfast_crds::names::annotation::workload::{COPY_GENERATION, COPY_UNVERIFIED};
use holdfast_crds::names::{ClusterId, label};
use holdfast_crds::operations::off_site::{self, COMMAND, Report, Task};
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::resources::spec::OffSiteCopySpec;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_reconciler::operations::off_site::{Work, escaped, job, run_arguments};
use holdfast_terminal::code;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use kube::ResourceExt as _;
use kube::api::ListParams;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::operands::OfSite;
use crate::{Failure, print, request};

/// For how many seconds the operator may take to give the CronJob the current spec.
const APPLIED_WITHIN: u32 = 30;

/// The subcommands of `copy`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Copy every bucket now, or follow the run that is under way
    #[command(after_help = "Examples:
  kubectl holdfast copy run -n objects site-a")]
    Run {
        #[command(flatten)]
        of: OfSite,
        /// Copy although metadata may be lost. The limit on changes still applies
        #[arg(long)]
        unverified: bool,
    },
    /// Start a run that may do what the last one has refused. The old objects are still kept
    #[command(after_help = "Examples:
  kubectl holdfast copy accept -n objects site-a")]
    Accept {
        #[command(flatten)]
        of: OfSite,
        /// Do not prompt for confirmation
        #[arg(short = 'y', long)]
        yes: bool,
    },
    /// Read a sample from the copy now, and compare it with what its runs recorded
    #[command(after_help = "Examples:
  kubectl holdfast copy rehearse -n objects site-a")]
    Rehearse(OfSite),
    /// List the runs that can be restored
    #[command(after_help = "Examples:
  kubectl holdfast copy runs -n objects site-a")]
    Runs(OfSite),
    /// List the versions of an object
    #[command(after_help = "Examples:
  kubectl holdfast copy versions -n objects site-a --bucket documents --key 2026/report.pdf")]
    Versions {
        #[command(flatten)]
        of: OfSite,
        /// The bucket
        #[arg(long, value_parser = restore_target::bucket)]
        bucket: String,
        /// The key of the object
        #[arg(long, allow_hyphen_values = true)]
        key: String,
    },
    /// Restore an object, a bucket or every bucket, and compare the result. Nothing is deleted
    ///
    /// Shows the plan, and asks before it overwrites an object. No copy runs meanwhile. The restore continues after an interruption, and the
    /// same command follows it again.
    #[command(after_help = "Examples:
  kubectl holdfast copy restore -n objects site-a --bucket documents --key 2026/report.pdf
  kubectl holdfast copy restore -n objects site-a --bucket documents --run 20260102T030000Z --to earlier
  kubectl holdfast copy restore -n objects site-a --all")]
    Restore(Restore),
}

/// Flags of `copy restore`.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    #[command(flatten)]
    of: OfSite,
    #[command(flatten)]
    target: RestoreTarget,
    /// Overwrite the objects that differ, without asking
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
}

/// A site with an off-site copy.
struct Site<'a> {
    api: &'a Cluster,
    id: ClusterId,
    cluster: GarageCluster,
    spec: OffSiteCopySpec,
    cron_job: Value,
}

impl<'a> Site<'a> {
    async fn read(api: &'a Cluster, of: &OfSite) -> Result<Self, Failure> {
        let name = of.site(api).await?;
        let mut waited = 0;
        loop {
            let cluster = api.site(&name).await?.cluster;
            let (Some(id), Some(spec)) = (cluster.id(), cluster.spec.off_site_copy.as_deref().cloned())
            else {
                let what = format!(
                    "{} has no off-site copy; set spec.offSiteCopy, as 'Keep an off-site copy' in the manual shows",
                    api.full_name(&name)
                );
                return Err(Failure::with(code::ACT, what));
            };
            let cron_job = api.get::<CronJob>(&off_site::name(&name)).await?;
            let generation =
                cron_job.as_ref().and_then(|it| it.annotations().get(COPY_GENERATION)?.parse().ok());
            if generation == cluster.metadata.generation {
                return Ok(Self { api, id, spec, cluster, cron_job: json!(cron_job) });
            }
            if waited == APPLIED_WITHIN {
                let why = cluster
                    .condition(ConditionType::CopiedOffSite)
                    .map_or("check that it is running", |it| &it.message);
                return Err(Failure::with(
                    code::ACT,
                    format!(
                        "the operator has not applied spec.offSiteCopy of {}: {why}",
                        api.full_name(&name)
                    ),
                ));
            }
            waited += 1;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    fn own(&self) -> ListParams {
        ListParams::default().labels(&format!("{}={}", label::OFF_SITE_COPY, self.id.name))
    }

    /// A Job with this task that has not ended.
    async fn open(&self, task: Task) -> Result<Option<Job>, Failure> {
        let jobs = (**self.api).call("jobs", "", self.api.api::<Job>().list(&self.own())).await?.items;
        Ok(jobs
            .into_iter()
            .find(|job| Work::of(job, &[]).is_some_and(|it| it.task == task && it.ended().is_none())))
    }

    fn job(&self, task: Task, arguments: Vec<String>) -> Value {
        job(&self.id, &self.cron_job, task, &jiff::Timestamp::now().to_string(), arguments).value
    }

    async fn start(&self, job: &Value) -> Result<Report, Failure> {
        let job: Job = serde_json::from_str(&job.to_string())
            .map_err(|error| Failure::error(format!("the Job cannot be built: {error}")))?;
        self.follow(&self.api.create(&job).await?).await
    }

    /// Follows the Job with this task, or else starts this one.
    async fn join(&self, task: Task, job: &Value) -> Result<Report, Failure> {
        match self.open(task).await? {
            Some(open) => self.follow(&open).await,
            None => self.start(job).await,
        }
    }

    async fn query(&self, arguments: Vec<String>) -> Result<Report, Failure> {
        self.start(&self.job(Task::Query, arguments)).await
    }

    async fn accept(&self, yes: bool) -> Result<Report, Failure> {
        let last = self.cluster.off_site_copy().and_then(|it| it.run.as_ref()).map(|it| &it.report);
        let Some((last, accepted)) = last.and_then(|it| Some((it, it.acceptance.as_ref()?))) else {
            return Err(Failure::with(
                code::NOTHING,
                "the last run has refused nothing that can be accepted",
            ));
        };
        print(&format!("The last run said: {}\n", last.message))?;
        if !yes {
            let buckets = accepted.buckets.join(", ");
            let days = self.spec.keep_days.unwrap_or(off_site::KEEP_DAYS.into());
            request::ask(&match buckets.as_str() {
                "" => "This site takes the copy over. The other site can no longer write to it.".to_owned(),
                _ => format!(
                    "The copy of {buckets} becomes equal to the site. That deletes or overwrites {} objects, which are lost after {days} days.",
                    accepted.replaced
                ),
            })?;
        }
        self.start(&self.job(Task::Copy, run_arguments(&self.spec, Some(accepted)))).await
    }

    async fn restore(&self, arguments: &Restore) -> Result<Report, Failure> {
        // A site that makes no copies does not take the copy over.
        let drill = Vec::from_iter((self.spec.suspend == Some(true)).then(|| "--drill".to_owned()));
        let words = |last: String| {
            [vec!["restore".to_owned()], arguments.target.words(), drill.clone(), vec![last]].concat()
        };
        if let Some(open) = self.open(Task::Restore).await?.filter(|_| !arguments.dry_run) {
            // Its last word is the consent.
            let pod = json!(open.spec)["template"]["spec"].take();
            let given = pod["containers"]
                .as_array()
                .into_iter()
                .flatten()
                .find(|it| it["name"] == COMMAND)
                .and_then(|it| it["args"].as_array()?.split_last());
            if given.map(|it| it.1) == escaped(words(String::new())).split_last().map(|it| it.1) {
                return self.follow(&open).await;
            }
            let (namespace, name) = (&self.id.namespace, open.name_any());
            return Err(Failure::with(
                code::ACT,
                format!(
                    "Job {name} restores something else; wait for it, or end it with `kubectl delete -n {namespace} job {name}`"
                ),
            ));
        }

        let plan = self.query(words("--dry-run".to_owned())).await?;
        if arguments.dry_run {
            return Ok(plan);
        }
        let overwrites = plan.overwrites.unwrap_or_default();
        if overwrites.count > 0 && !arguments.yes {
            request::ask(&format!(
                "This overwrites {} of the site.",
                holdfast_crds::text::units::count(overwrites.count, "object")
            ))?;
        }
        self.start(&self.job(Task::Restore, words(format!("--confirmed-until={}", overwrites.newest)))).await
    }
}

pub(crate) async fn run(api: &Cluster, command: &Command) -> Result<(), Failure> {
    let (Command::Run { of, .. }
    | Command::Accept { of, .. }
    | Command::Versions { of, .. }
    | Command::Rehearse(of)
    | Command::Runs(of)
    | Command::Restore(Restore { of, .. })) = command;
    let site = Box::pin(Site::read(api, of)).await?;
    let ended = match command {
        Command::Run { unverified: false, .. } => {
            site.join(Task::Copy, &site.job(Task::Copy, run_arguments(&site.spec, None))).await
        }
        Command::Run { unverified: true, .. } => {
            let mut job = site.job(Task::Copy, run_arguments(&site.spec, None));
            job["metadata"]["annotations"][COPY_UNVERIFIED] = "true".into();
            site.start(&job).await
        }
        Command::Accept { yes, .. } => site.accept(*yes).await,
        Command::Rehearse(_) => {
            site.join(Task::Rehearsal, &site.job(Task::Rehearsal, vec!["rehearse".to_owned()])).await
        }
        Command::Runs(_) => site.query(vec!["runs".to_owned()]).await,
        Command::Versions { bucket, key, .. } => {
            site.query(vec!["versions".to_owned(), format!("--bucket={bucket}"), format!("--key={key}")])
                .await
        }
        Command::Restore(arguments) => site.restore(arguments).await,
    };
    ended.map(drop)
}
