//! `kubectl holdfast`: inspects and operates sites. The rules and explanations come from `holdfast-crds`. The plugin changes
//! annotations, which the webhook validates like any other change. Only `replace-disk`, `rebuild`, `replace-claims` and
//! `restore-snapshot` change other objects, and `copy` creates Jobs.

#[cfg(test)]
mod advice_tests;
mod backend;
mod cli;
mod cluster;
mod diagnose;
mod estimate;
mod explain;
#[cfg(test)]
#[path = "../../reconciler/src/testing/fixtures/objects.rs"]
mod fixtures;
mod freshness;
mod generate;
mod help;
mod helper_pod;
mod migrate;
mod operands;
mod operations;
mod operator;
mod overview;
mod refill;
mod report;
mod request;
mod restore;
mod table;
mod verdict;
mod version;
mod wait;

use std::io::{IsTerminal as _, Write as _};
use std::process::ExitCode;

use clap::FromArgMatches as _;
use holdfast_reconciler::site_requests;
use holdfast_terminal::{code, style};

use crate::operations::{cancel, content, factor, rebuild, removal, replace_disk, withdraw};

/// The error of a command.
#[derive(Debug)]
pub struct Failure {
    /// One line: what, where, what to do.
    what: String,
    /// The exit code.
    code: u8,
    /// The API server is unavailable, so a retry may succeed.
    unavailable: bool,
    /// It is a normal outcome, although its exit code is not 0.
    is_expected: bool,
}

impl Failure {
    /// Something could not be read, written or understood.
    pub fn error(what: impl Into<String>) -> Self {
        Self::with(code::ERROR, what)
    }

    /// The API server did not answer.
    pub fn unavailable(what: impl Into<String>) -> Self {
        Self { unavailable: true, ..Self::error(what) }
    }

    /// With an exit code of its own.
    pub fn with(code: u8, what: impl Into<String>) -> Self {
        Self { what: what.into(), code, unavailable: false, is_expected: false }
    }

    /// A normal outcome whose exit code is not 0.
    pub fn expected(code: u8, what: impl Into<String>) -> Self {
        Self { is_expected: true, ..Self::with(code, what) }
    }

    /// What is printed.
    fn line(&self) -> String {
        if self.is_expected { self.what.clone() } else { format!("error: {}", self.what) }
    }
}

impl From<site_requests::Error> for Failure {
    fn from(error: site_requests::Error) -> Self {
        match error.kind {
            site_requests::ErrorKind::Unavailable => Self::unavailable(error.what),
            site_requests::ErrorKind::Usage => Self::with(code::USAGE, error.what),
            site_requests::ErrorKind::Refused => Self::with(code::ACT, error.what),
            site_requests::ErrorKind::Nothing => Self::with(code::NOTHING, error.what),
            site_requests::ErrorKind::Failed => Self::error(error.what),
        }
    }
}

fn main() -> ExitCode {
    if holdfast_reconciler::garage::crypto_provider().install_default().is_err() {
        return end(Err(Failure::error(
            "another TLS provider was installed first; this is a bug in this build",
        )));
    }
    let mut words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    let name = words.next().unwrap_or_default();
    if std::path::Path::new(&name).file_stem().is_some_and(|name| name == generate::COMPLETER) {
        return end(print(&generate::proposals(&words.collect::<Vec<_>>())));
    }
    let parsed = cli::Cli::from_arg_matches(&help::command().get_matches());
    end(run(parsed.unwrap_or_else(|error| error.exit())))
}

fn end(result: Result<(), Failure>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("{}", failure.line());
            ExitCode::from(failure.code)
        }
    }
}

fn run(cli: cli::Cli) -> Result<(), Failure> {
    use cli::Command;
    if matches!(cli.command, Command::Version { .. }) {
        // Also if no cluster can be reached.
        print(&format!("Plugin:   {}\n", garage_holdfast::VERSION))?;
    }
    match cli.command {
        Command::Version { client: true, .. } => Ok(()),
        Command::Explain { reason } => {
            print(&explain::text(reason.as_deref(), style::Style::of_stdout()).map_err(Failure::error)?)
        }
        Command::Completions { shell } => print(&generate::completions(shell)),
        Command::Man { directory } => generate::man(&directory).map_err(Failure::error),
        command => {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .map_err(|error| Failure::error(format!("the runtime could not be started: {error}")))?;
            runtime.block_on(with_cluster(&cli.target, command))
        }
    }
}

async fn with_cluster(target: &cli::Target, command: cli::Command) -> Result<(), Failure> {
    use cli::{Command, Goal};
    use request::Mode;
    if target.all_namespaces
        && !matches!(command, Command::Status { .. } | Command::Migrate(_) | Command::Version { .. })
    {
        return Err(Failure::with(
            code::USAGE,
            "-A works only with status: other commands act on one GarageCluster, so select its namespace with -n",
        ));
    }
    let api = cluster::Cluster::connect(target).await?;
    match command {
        Command::Status { cluster, output, view, operator } => {
            let mut sites = api.sites(cluster.as_deref(), target.all_namespaces).await?;
            Box::pin(freshness::Checker::new(&api, operator.lease).annotate(&mut sites)).await;
            api.add_kept_volumes(&mut sites).await;
            let is_short = output.is_none()
                && view.map_or_else(|| std::io::stdout().is_terminal(), |view| view == cli::View::Short);
            // The long form of several sites shows no buckets.
            let has_buckets = is_short || output.is_some() || sites.len() == 1;
            let buckets = if has_buckets { Box::pin(api.buckets_of(&sites)).await } else { Vec::new() };
            let (style, now) = (style::Style::of_stdout(), jiff::Timestamp::now());
            if is_short {
                return print(&overview::show(&sites, &buckets, style, now));
            }
            print(&table::show(&sites, &buckets, output, cluster.is_some(), style, now)?)
        }
        Command::Wait { cluster, goal, timeout, keep_waiting, operator, trust_status } => {
            let checker = (!trust_status).then(|| freshness::Checker::new(&api, operator.lease));
            Box::pin(wait::run(
                &api,
                cluster.as_deref(),
                wait::WaitOptions { goal, timeout, keep_waiting },
                checker,
            ))
            .await
        }
        Command::Hold { of, unverified, yes, dry_run, wait } => {
            let (cluster, plan) =
                (of.site(&api).await?, if unverified { request::hold_unverified } else { request::hold });
            let ask = unverified && !dry_run && !yes;
            api.perform(&cluster, |site| plan(site, of.member()), ask, Mode::of(dry_run, wait.wait)).await?;
            wait::after_request(&api, &cluster, Goal::Hold, &wait).await
        }
        Command::Release { of, dry_run, wait } => {
            let cluster = of.site(&api).await?;
            api.perform(&cluster, request::release, false, Mode::of(dry_run, wait.wait)).await?;
            wait::after_request(&api, &cluster, Goal::Release, &wait).await
        }
        Command::Replace { of, withdraw, yes, dry_run, wait } => {
            let (cluster, plan) =
                (of.site(&api).await?, if withdraw { withdraw::replacement } else { request::replace });
            let ask = !withdraw && !dry_run && !yes;
            api.perform(&cluster, |site| plan(site, of.member()), ask, Mode::of(dry_run, wait.wait)).await?;
            wait::after_request(&api, &cluster, Goal::Replacement, &wait).await
        }
        Command::Withdraw { of, dry_run } => {
            let (request, cluster) = (of.request()?, of.site(&api).await?);
            Box::pin(withdraw::run(&api, &cluster, request, Mode::of(dry_run, false))).await
        }
        Command::Version { cluster, operator, .. } => {
            Box::pin(version::run(&api, cluster.as_deref(), target.all_namespaces, operator.lease)).await
        }
        Command::Copy(command) => Box::pin(operations::copy::run(&api, &command)).await,
        Command::Cancel(arguments) => Box::pin(cancel::run(&api, &arguments)).await,
        Command::ReplaceDisk(arguments) => Box::pin(replace_disk::run(&api, &arguments)).await,
        Command::Rebuild(arguments) => Box::pin(rebuild::run(&api, &arguments)).await,
        Command::Remove(arguments) => Box::pin(removal::run(&api, &arguments)).await,
        Command::RaiseFactor(arguments) => Box::pin(factor::run(&api, &arguments)).await,
        Command::Verify { of, content: true, again, dry_run, wait } => {
            let (cluster, now) = (of.site(&api).await?, jiff::Timestamp::now());
            if !wait.wait || again || !content::is_running(&api.site(&cluster).await?.cluster) {
                let plan = |site: &cluster::SiteView| content::request(site, again, now);
                api.perform(&cluster, plan, false, Mode::of(dry_run, wait.wait)).await?;
            }
            wait::after_request(&api, &cluster, Goal::Content, &wait).await
        }
        Command::Verify { of, content: false, again, dry_run, wait } => {
            let (cluster, now) = (of.site(&api).await?, jiff::Timestamp::now());
            // With --wait, a proof that is running is waited for instead of being refused.
            if !wait.wait || again || request::running_proof(&api.site(&cluster).await?).is_none() {
                let plan = |site: &cluster::SiteView| request::verify(site, again, now);
                api.perform(&cluster, plan, false, Mode::of(dry_run, wait.wait)).await?;
            }
            wait::after_request(&api, &cluster, Goal::Redundancy, &wait).await
        }
        Command::Disk { of, new, keep, allow_system_disk, job, image } => {
            let (site, _) = Box::pin(backend::held::read(&api, &of.site(&api).await?, of.member())).await?;
            let image = job.then(|| image.as_deref().unwrap_or_default());
            print(
                &backend::disk_steps(&api, &site, of.member(), new.into(), &keep, &allow_system_disk, image)
                    .await?,
            )
        }
        Command::ReplaceClaims { of, new, image, yes, dry_run } => {
            let options = backend::claims::Options { new, image: image.unwrap_or_default(), yes, dry_run };
            Box::pin(backend::claims::replace(&api, &of.site(&api).await?, of.member(), &options)).await
        }
        Command::RestoreSnapshot(arguments) => Box::pin(restore::run(&api, &arguments)).await,
        Command::Migrate(arguments) => Box::pin(migrate::run(&api, target, &arguments)).await,
        Command::Diagnose(command) => Box::pin(diagnose::run(&api, target, command)).await,
        Command::Explain { .. } | Command::Completions { .. } | Command::Man { .. } => Ok(()),
    }
}

/// Prints to standard output. A closed pipe is not an error.
pub fn print(text: &str) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(Failure::error(format!("standard output: {error}")))
        }
        _ => Ok(()),
    }
}
