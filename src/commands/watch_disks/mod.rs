//! `garage-holdfast watch-disks`: runs beside Garage in each Pod of a member (N210). It changes only its own file on each volume.

mod probe;
mod survey;
#[cfg(test)]
mod tests;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use holdfast_crds::operations::replace_disk::METADATA;
use holdfast_crds::reports::status::Time;
use holdfast_crds::storage::watch::{self, Report, Survey, SurveyRequest};
use holdfast_reconciler::garage::Secret;
use http::{HeaderMap, StatusCode, header};
use jiff::Timestamp;
use tokio::signal::unix::{SignalKind, signal};

use self::probe::{Disk, Status};
use self::survey::Surveys;

/// Flags of `watch-disks`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The address of the Pod.
    #[arg(long, env = "POD_IP")]
    address: IpAddr,
    /// The port on which the operator asks.
    #[arg(long)]
    port: u16,
    /// A volume that Garage writes to. The last part of the path is its name.
    #[arg(long)]
    write: Vec<PathBuf>,
    /// A volume that Garage only reads.
    #[arg(long)]
    read: Vec<PathBuf>,
    /// Test a volume only after something else was written to it.
    #[arg(long)]
    let_sleep: bool,
    /// Do the work, instead of running a process that does.
    #[arg(long)]
    worker: bool,
}

pub(crate) fn main(args: &Args) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(2).enable_all().build();
    match runtime.and_then(|it| if args.worker { it.block_on(serve(args)) } else { it.block_on(supervise()) })
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => crate::fail(error),
    }
}

/// A container that ends makes its Pod unready. So this process only starts the worker, again and again.
async fn supervise() -> io::Result<()> {
    let (mut terminate, program) = (signal(SignalKind::terminate())?, std::env::current_exe()?);
    let restart = async {
        loop {
            let mut worker = tokio::process::Command::new(&program);
            match worker.args(std::env::args_os().skip(1)).arg("--worker").kill_on_drop(true).status().await {
                Ok(end) => eprintln!("The watcher has ended ({end}), and starts again"),
                Err(error) => eprintln!("The watcher does not start: {error}"),
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    };
    tokio::select! {
        _ = terminate.recv() => Ok(()),
        never = restart => never,
    }
}

struct Watcher {
    volumes: Vec<Arc<Mutex<Status>>>,
    surveys: Arc<Surveys>,
    admin_token: Secret,
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn serve(args: &Args) -> io::Result<()> {
    let listener = tokio::net::TcpListener::bind(SocketAddr::new(args.address, args.port)).await?;
    let paths = || args.write.iter().map(|it| (it, true)).chain(args.read.iter().map(|it| (it, false)));
    let volumes: Vec<_> = paths()
        .map(|(path, is_written)| Disk::new(path.clone(), is_written, args.let_sleep).watch())
        .collect();
    let data = paths().map(|(path, _)| path.clone()).filter(|path| !path.ends_with(METADATA)).collect();
    let admin_token = Secret::new(&std::env::var("GARAGE_ADMIN_TOKEN").unwrap_or_default());
    let watcher = Arc::new(Watcher { volumes, surveys: Arc::new(Surveys::new(data)), admin_token });
    // Seconds are counted and not measured, so that a process without CPU time takes no disk for hanging.
    let count = async {
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            watcher.volumes.iter().for_each(|it| lock(it).tick());
        }
    };
    tokio::select! {
        ended = axum::serve(listener, routes(watcher.clone())) => ended,
        never = count => never,
    }
}

fn routes(watcher: Arc<Watcher>) -> Router {
    let router = Router::new().route(watch::VOLUMES, get(volumes)).route(watch::BLOCKS, post(blocks));
    router
        .route(watch::HAS_BLOCK, post(has_block))
        .layer(axum::extract::DefaultBodyLimit::max(1024))
        .with_state(watcher)
}

async fn volumes(State(watcher): State<Arc<Watcher>>) -> Json<Report> {
    Json(Report {
        now: Time::new(Timestamp::now()),
        volumes: watcher.volumes.iter().map(|it| lock(it).volume.clone()).collect(),
    })
}

/// The name of a block reveals whether the site stores a given file, so only the operator may ask.
async fn for_operator<T: Send + 'static>(
    watcher: &Watcher,
    headers: &HeaderMap,
    read: impl FnOnce(&Arc<Surveys>) -> io::Result<T> + Send + 'static,
) -> Result<Json<T>, StatusCode> {
    let key = headers.get(header::AUTHORIZATION).and_then(|it| it.to_str().ok()?.strip_prefix("Bearer "));
    if !key.is_some_and(|key| watcher.admin_token.admits_to_watcher(key)) {
        return Err(StatusCode::FORBIDDEN);
    }
    let surveys = watcher.surveys.clone();
    let answer =
        tokio::task::spawn_blocking(move || read(&surveys)).await.unwrap_or_else(|error| Err(error.into()));
    answer.map(Json).inspect_err(|error| eprintln!("{error}")).or(Err(StatusCode::INTERNAL_SERVER_ERROR))
}

async fn blocks(
    State(watcher): State<Arc<Watcher>>,
    headers: HeaderMap,
    Json(request): Json<SurveyRequest>,
) -> Result<Json<Survey>, StatusCode> {
    for_operator(&watcher, &headers, move |it| it.answer(request)).await
}

async fn has_block(
    State(watcher): State<Arc<Watcher>>,
    headers: HeaderMap,
    Json(hash): Json<String>,
) -> Result<Json<bool>, StatusCode> {
    for_operator(&watcher, &headers, move |it| it.has(&hash)).await
}
