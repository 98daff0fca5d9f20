//! The program is killed at its calls, before and after Garage has seen them.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_tests::bed::assets;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::garages::{Disks, Error, RPC_TIMEOUT};
use super::replacing::{fail, is_replaced, variables};
use super::stopping::until;
use super::{Fixture, OBJECTS, end, expect_output, is_late, program};

/// Substrings of the requests that a proof sends once or rarely, in order.
const SELDOM: [&str; 4] =
    ["/v2/GetWorkerInfo", "\"repairType\":\"tables\"", "\"repairType\":\"blocks\"", "/v2/ListBlockErrors"];
/// Substrings of the requests that every poll sends.
const OFTEN: [&str; 7] = [
    "/v2/GetNodeInfo?node=self",
    "/health",
    "/v2/GetClusterHealth",
    "/v2/GetClusterStatus",
    "/v2/GetClusterLayoutHistory",
    "/v2/ListWorkers",
    "/metrics",
];

/// At which request the program dies.
#[derive(Debug, Clone, Copy)]
struct Death {
    call: &'static str,
    /// How many matching requests to let through first.
    skip: usize,
    /// Garage has seen it.
    after: bool,
}

#[derive(Default)]
struct Trap {
    death: Mutex<Option<Death>>,
    victim: AtomicU32,
}

impl Trap {
    /// Whether the program dies at this request.
    fn triggered_by(&self, request: &str) -> Option<Death> {
        let mut death = self.death.lock().unwrap_or_else(PoisonError::into_inner);
        let found = death.as_mut().filter(|death| request.contains(death.call))?;
        if found.skip > 0 {
            found.skip -= 1;
            return None;
        }
        death.take()
    }

    fn kill(&self) {
        let pid = Pid::from_raw(self.victim.load(Ordering::SeqCst).cast_signed());
        kill(pid, Signal::SIGKILL).unwrap();
    }
}

pub(crate) async fn a_program_that_is_killed_at_every_call_goes_on_and_ends_proven() -> Result<(), Error> {
    let fixture = Fixture::new(assets::GARAGE, 3).await?;
    let trap = Arc::new(Trap::default());
    let mut nodes = Vec::new();
    for node in &fixture.garages.nodes {
        nodes.push(listen(node.admin, trap.clone()).await?.to_string());
    }
    let state = fixture.state("state.json");
    let mut command = program("verify", &nodes.join(","), &state);
    command.arg("--rpc-timeout").arg(format!("{RPC_TIMEOUT}s"));
    let (mut kills, mut proofs, mut went_on) = (0, 1, 0);
    for call in SELDOM.into_iter().chain(OFTEN) {
        for after in [false, true] {
            // Not always in the first poll.
            let skip = if OFTEN.contains(&call) { kills % 5 } else { 0 };
            loop {
                *trap.death.lock().unwrap() = Some(Death { call, skip, after });
                let running = command.spawn()?;
                trap.victim.store(running.id(), Ordering::SeqCst);
                let (code, output, log) = end(running).await?;
                went_on += usize::from(log.contains("Resuming the unfinished proof"));
                if code.is_none() {
                    kills += 1;
                    break;
                }
                // The proof ended before that call was repeated, so the next one starts from the beginning.
                assert_eq!(code, Some(0), "{call}: {output}{log}");
                proofs += 1;
                // A process that was asked once is not asked again.
                if call == SELDOM[0] {
                    break;
                }
            }
        }
    }
    *trap.death.lock().unwrap() = None;
    let (code, output, log) = end(command.spawn()?).await?;
    assert_eq!(code, Some(0), "{output}{log}");
    assert!(went_on > kills / 2, "{went_on} of {kills} went on");
    // Each launch whose response was lost may be repeated once.
    let repairs = fixture.repairs().await?;
    assert!(
        repairs.iter().all(|n| *n >= 1) && repairs.iter().sum::<usize>() <= 3 * proofs + 2,
        "{repairs:?}"
    );
    assert_eq!(fixture.load.verify().await? as u64, OBJECTS);
    Ok(())
}

pub(crate) async fn a_replacement_that_is_killed_at_every_call_resumes() -> Result<(), Error> {
    killed_replacement(assets::GARAGE).await
}

pub(crate) async fn a_replacement_that_is_killed_at_every_call_resumes_on_the_oldest_garage()
-> Result<(), Error> {
    killed_replacement(assets::OLDEST_GARAGE).await
}

async fn killed_replacement(version: &str) -> Result<(), Error> {
    let mut fixture = Fixture::new(version, 3).await?;
    let old = fail(&mut fixture, 2).await?;
    let role = fixture.garages.client(0).layout().await?.roles[&old].clone();
    fixture.garages.nodes[2].wipe(Disks::Both)?;
    fixture.garages.begin(2).await?;
    let trap = Arc::new(Trap::default());
    let mut nodes = Vec::new();
    for node in &fixture.garages.nodes {
        nodes.push(listen(node.admin, trap.clone()).await?.to_string());
    }
    let command = |name: &str, args: &[&str]| {
        let mut command = program(name, &nodes.join(","), &fixture.state("state.json"));
        command.args(args).args(["--no-discovery", "--rpc-timeout"]).arg(format!("{RPC_TIMEOUT}s"));
        command
    };
    let mut kills = 0;
    let mut kill_at = async |calls: &[&'static str], args: &[&str]| -> Result<(), Error> {
        for (&call, after) in calls.iter().flat_map(|call| [(call, false), (call, true)]) {
            let skip = if OFTEN.contains(&call) { kills % 2 } else { 0 };
            for tries in 1.. {
                *trap.death.lock().unwrap() = Some(Death { call, skip, after });
                let running = command("replace", args).spawn()?;
                trap.victim.store(running.id(), Ordering::SeqCst);
                let (code, output, log) = end(running).await?;
                if code.is_none() {
                    break;
                }
                assert!(tries < 5 && is_late(&log), "{call} did not come: {output}{log}");
            }
            kills += 1;
        }
        Ok(())
    };
    // Once the plan is saved, the command does not ask again.
    let (first, again) = ([nodes[2].as_str(), "--yes"], [nodes[2].as_str()]);
    kill_at(&["/v2/GetWorkerInfo", "/v2/ConnectClusterNodes", "/v2/UpdateClusterLayout"], &first).await?;
    kill_at(&["/v2/PreviewClusterLayoutChanges", "/v2/ApplyClusterLayout"], &again).await?;
    kill_at(&OFTEN, &again).await?;
    expect_output(command("status", &[]), 3, &["is not finished", "one more failure"]).await?;
    kill_at(
        &["/v2/ClusterLayoutSkipDeadNodes", SELDOM[1], "/v2/GetWorkerVariable", "/v2/SetWorkerVariable"],
        &again,
    )
    .await?;

    let usual = variables(&fixture, 0).await?;
    assert_ne!(variables(&fixture, 2).await?, usual);
    expect_output(
        command("status", &[]),
        3,
        &["may still be raised", "garage worker set resync-worker-count 1"],
    )
    .await?;
    let running = command("replace", &again).spawn()?;
    until("the refill is fast", async || Ok(variables(&fixture, 2).await?["resync-tranquility"] == "0"))
        .await?;
    kill(Pid::from_raw(running.id().cast_signed()), Signal::SIGINT)?;
    let (code, _, log) = end(running).await?;
    assert!(code == Some(130) && log.contains("are restored") && log.contains("is not finished"), "{log}");
    assert_eq!(variables(&fixture, 2).await?, usual);

    // The last of these restores a setting.
    kill_at(&[SELDOM[2], "\"value\":\"1\""], &again).await?;
    expect_output(command("replace", &again), 0, &["Resuming the replacement", "Replaced: "]).await?;
    assert_eq!(fixture.garages.nodes[2].blocks()?.len() as u64, OBJECTS);
    is_replaced(&fixture, 2, old, &role).await
}

/// Forwards connections, each of which carries one request.
async fn listen(to: SocketAddr, trap: Arc<Trap>) -> Result<SocketAddr, Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            // A client that disconnects was killed, or already has its response.
            let trap = trap.clone();
            tokio::spawn(async move { forward(client, to, &trap).await });
        }
    });
    Ok(address)
}

async fn forward(mut client: TcpStream, to: SocketAddr, trap: &Trap) -> std::io::Result<()> {
    let request = read_request(&mut client).await?;
    let death = trap.triggered_by(&String::from_utf8_lossy(&request));
    if death.is_some_and(|death| !death.after) {
        trap.kill();
        return Ok(());
    }
    let mut garage = TcpStream::connect(to).await?;
    garage.write_all(&request).await?;
    if death.is_some() {
        garage.read_u8().await?;
        trap.kill();
        return Ok(());
    }
    tokio::io::copy_bidirectional(&mut client, &mut garage).await.map(|_| ())
}

/// Head and body.
async fn read_request(client: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut request = Vec::new();
    loop {
        let mut buffer = [0; 4096];
        let read = client.read(&mut buffer).await?;
        request.extend_from_slice(&buffer[..read]);
        let text = String::from_utf8_lossy(&request).to_lowercase();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length =
                head.lines().find_map(|line| line.strip_prefix("content-length:")?.trim().parse().ok());
            if body.len() >= length.unwrap_or(0) {
                return Ok(request);
            }
        }
        if read == 0 {
            return Ok(request);
        }
    }
}
