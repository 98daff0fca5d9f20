//! The program is killed at its calls, before and after Garage has seen them.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_tests::bed::assets;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::garages::{Error, RPC_TIMEOUT};
use crate::{Ground, OBJECTS, end, program};

/// What is in a request of each kind that comes once in a proof or seldom, in their order.
const SELDOM: [&str; 4] =
    ["/v2/GetWorkerInfo", "\"repairType\":\"tables\"", "\"repairType\":\"blocks\"", "/v2/ListBlockErrors"];
/// And of those that every look has.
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
    /// So many of its kind pass before.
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
    fn springs(&self, request: &str) -> Option<Death> {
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

pub async fn a_program_that_is_killed_at_every_call_goes_on_and_ends_proven() -> Result<(), Error> {
    let ground = Ground::new(assets::GARAGE, 3).await?;
    let trap = Arc::new(Trap::default());
    let mut nodes = Vec::new();
    for node in &ground.garages.nodes {
        nodes.push(listen(node.admin, trap.clone()).await?.to_string());
    }
    let state = ground.state("state.json");
    let mut command = program("verify", &nodes.join(","), &state);
    command.arg("--rpc-timeout").arg(format!("{RPC_TIMEOUT}s"));
    let (mut kills, mut proofs, mut went_on) = (0, 1, 0);
    for call in SELDOM.into_iter().chain(OFTEN) {
        for after in [false, true] {
            // Not always in the first look.
            let skip = if OFTEN.contains(&call) { kills % 5 } else { 0 };
            loop {
                *trap.death.lock().unwrap() = Some(Death { call, skip, after });
                let running = command.spawn()?;
                trap.victim.store(running.id(), Ordering::SeqCst);
                let (code, said, log) = end(running).await?;
                went_on += usize::from(log.contains("Resuming the unfinished proof"));
                if code.is_none() {
                    kills += 1;
                    break;
                }
                // It ended before that call came again: the next one begins anew.
                assert_eq!(code, Some(0), "{call}: {said}{log}");
                proofs += 1;
                // A process that was asked once is not asked again.
                if call == SELDOM[0] {
                    break;
                }
            }
        }
    }
    *trap.death.lock().unwrap() = None;
    let (code, said, log) = end(command.spawn()?).await?;
    assert_eq!(code, Some(0), "{said}{log}");
    assert!(went_on > kills / 2, "{went_on} of {kills} went on");
    // Each launch whose answer nobody heard may be asked for once more.
    let repairs = ground.repairs().await?;
    assert!(
        repairs.iter().all(|n| *n >= 1) && repairs.iter().sum::<usize>() <= 3 * proofs + 2,
        "{repairs:?}"
    );
    assert_eq!(ground.load.verify().await? as u64, OBJECTS);
    Ok(())
}

/// Passes connections on, of which each has one request.
async fn listen(to: SocketAddr, trap: Arc<Trap>) -> Result<SocketAddr, Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            // Whoever hangs up is killed, or has its answer.
            let trap = trap.clone();
            tokio::spawn(async move { pass_on(client, to, &trap).await });
        }
    });
    Ok(address)
}

async fn pass_on(mut client: TcpStream, to: SocketAddr, trap: &Trap) -> std::io::Result<()> {
    let request = read_request(&mut client).await?;
    let death = trap.springs(&String::from_utf8_lossy(&request));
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
