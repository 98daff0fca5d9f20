//! The standalone commands on real Garage processes, without Kubernetes.
//!
//! The program of the suites is also the program under test. Given a command name, it acts as `garage-holdfast` with short waits, which the
//! released program does not offer.

mod access;
mod calls;
mod content;
mod due;
#[path = "../../../standalone/src/bin/holdfast-try/garages.rs"]
mod garages;
mod growth;
mod long_queue;
mod lost_metadata;
mod missing;
mod quotas;
mod refused;
mod renamed;
mod replacing;
mod sizes;
mod stopping;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Output, Stdio};
use std::time::Duration;

use clap::{Parser as _, Subcommand as _};
use holdfast_reconciler::garage::Nodes;
use holdfast_reconciler::operations::proof::{Timings, Workers};
use holdfast_tests::bed::assets;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Store, content};
use holdfast_tests::suite::{StandaloneBody, Suite, Test, Tier};
use holdfast_tests::times::let_pass;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;

use garages::{Error, Garage, Garages, RPC_TIMEOUT, TOKEN};

/// The timeout of a proof that has something to repair, with short waits on a busy machine.
const PROOF: Duration = Duration::from_secs(600);
/// Too large for Garage to store inline, so each object has one block.
const OBJECT: usize = 40_000;
const OBJECTS: u64 = 30;

#[derive(clap::Parser)]
#[command(args_override_self = true)]
enum Program {
    Verify(holdfast_standalone::cli::Verify),
    Replace(holdfast_standalone::cli::Replace),
    Status(holdfast_standalone::cli::Status),
    MayStop(holdfast_standalone::cli::MayStop),
    MissingBlocks(holdfast_standalone::cli::MissingBlocks),
}

/// Acts as `garage-holdfast` if the command line names one of its standalone commands.
pub(crate) fn command() -> Option<ExitCode> {
    std::env::args().nth(1).filter(|word| Program::has_subcommand(word))?;
    Some(match Program::parse() {
        Program::Verify(args) => holdfast_standalone::verify(&args, &Timings::short()),
        Program::Replace(args) => holdfast_standalone::replace(&args, &Timings::short()),
        Program::Status(args) => holdfast_standalone::status(&args),
        Program::MayStop(args) => holdfast_standalone::may_stop(&args, &Timings::short()),
        Program::MissingBlocks(args) => holdfast_standalone::missing_blocks(&args),
    })
}

/// Makes a test of an `async fn() -> Result<(), Error>`.
macro_rules! test {
    ($tier:ident, $function:path) => {{
        let body: StandaloneBody =
            Box::new(|| Box::pin(async { $function().await.map_err(|error| error.to_string().into()) }));
        Test { name: stringify!($function).rsplit("::").next().unwrap().trim(), tier: Tier::$tier, body }
    }};
}

pub(crate) fn suite() -> Suite {
    Suite::standalone(vec![
        test!(Ci, replacing::a_dead_node_is_replaced_with_one_command),
        test!(Soak, replacing::a_node_that_keeps_its_identity_is_verified_and_then_refilled),
        test!(Ci, access::one_address_is_enough_and_each_access_problem_names_its_cause),
        test!(Soak, content::the_last_intact_copy_is_passed_on_before_its_node_is_wiped),
        test!(Soak, content::corrupt_blocks_of_one_node_are_found_across_restarts_and_stay_visible),
        test!(Soak, content::a_block_that_is_corrupt_on_every_node_is_not_verified),
        test!(Ci, lost_blocks_come_back_on_two_nodes),
        test!(Ci, missing::a_block_that_no_node_has_is_listed_with_its_objects),
        test!(Soak, lost_metadata::block_files_survive_a_change_of_the_database_engine),
        test!(Soak, lost_metadata::a_scrub_on_a_shared_disk_is_no_loss_but_a_later_empty_database_is),
        test!(Soak, lost_metadata::block_files_survive_a_restore_of_snapshots_on_all_nodes),
        test!(Ci, lost_metadata::a_first_proof_deletes_nothing_on_a_guess),
        test!(Ci, refused::bad_input_gets_one_clear_sentence_and_launches_nothing),
        test!(Ci, renamed::renamed_metrics_and_workers_are_unread_and_another_major_version_gets_a_warning),
        test!(Ci, a_node_may_stop_only_while_the_others_carry_the_cluster),
        test!(Soak, stopping::a_node_that_left_the_layout_may_not_stop_while_it_has_blocks),
        test!(Soak, stopping::a_node_with_a_smaller_capacity_is_rebalancing_and_not_being_refilled),
        test!(Soak, stopping::no_node_may_stop_until_another_has_the_writes_that_it_missed),
        test!(
            Soak,
            stopping::a_busy_cluster_gets_yes_and_one_with_an_empty_node_gets_no_until_it_is_refilled
        ),
        test!(Soak, calls::a_program_that_is_killed_at_every_call_goes_on_and_ends_proven),
        test!(Soak, calls::a_replacement_that_is_killed_at_every_call_resumes),
        test!(Soak, calls::a_replacement_that_is_killed_at_every_call_resumes_on_the_oldest_garage),
        test!(Soak, replacing::each_case_is_handled_on_the_oldest_garage),
        test!(Soak, replacing::one_of_four_nodes_is_replaced_with_a_scoped_token),
        test!(
            Soak,
            replacing::nothing_is_replaced_while_a_second_node_is_down_or_with_a_disk_that_has_a_past
        ),
        test!(Soak, replacing::with_two_copies_the_administrator_moves_the_role),
        test!(
            Soak,
            growth::a_node_that_died_while_a_fourth_was_added_is_removed_after_the_steps_of_the_runbook
        ),
        test!(Soak, access::access_problems_name_their_cause_on_the_oldest_garage),
        test!(Soak, a_garage_that_restarts_or_hangs_in_the_middle_is_noticed_and_the_proof_ends_true),
        test!(Soak, three_programs_at_once_do_not_interfere),
        test!(Soak, with_an_address_too_few_nothing_is_proven_and_the_node_is_named),
        test!(Soak, lost_metadata::an_accepted_loss_lets_the_oldest_garage_delete_its_old_blocks),
        test!(Soak, a_run_that_was_interrupted_weeks_ago_scans_again),
        test!(Soak, content::corrupt_blocks_are_found_on_the_oldest_garage),
        test!(Soak, lost_blocks_come_back_on_the_oldest_garage),
        test!(Soak, lost_blocks_come_back_on_the_newest_garage),
        test!(Soak, missing::missing_blocks_are_listed_on_four_nodes_of_the_oldest_garage),
        test!(Soak, purging_a_block_also_deletes_an_object_that_was_written_again),
        test!(Soak, stopping::a_node_that_left_the_layout_may_stop_once_its_blocks_are_handed_over),
        test!(Soak, stopping::a_proof_ends_the_wait_for_missed_writes_and_does_not_cover_later_ones),
    ])
}

pub(crate) fn long_queue() -> Suite {
    Suite::standalone(vec![test!(
        Bench,
        long_queue::a_queue_of_millions_makes_no_node_silent_and_a_proof_ends_beside_it
    )])
}

pub(crate) fn sizes() -> Suite {
    Suite::standalone(vec![test!(Bench, sizes::sites_of_three_sizes_are_proven_with_one_scan_of_each_node)])
}

/// Garage processes with some objects, and a place for evidence.
pub(crate) struct Fixture {
    pub garages: Garages,
    pub load: Load,
    pub folder: TempDir,
}

impl Fixture {
    pub(crate) async fn new(version: &str, count: usize) -> Result<Self, Error> {
        let folder = tempfile::tempdir()?;
        let garages = Garages::start(&assets::garage(version)?, folder.path(), count).await?;
        let fixture = Self::empty(garages, folder, count).await?;
        fixture.load.write(OBJECTS, OBJECT).await?;
        Ok(fixture)
    }

    /// Adds a bucket to a new cluster, whose clients use the first `endpoints` nodes.
    ///
    /// It waits for two things that `status` would rightly report. Nodes exchange their free space only every ten seconds, and writes
    /// that overlap the table sync of the first layout look like a refill.
    pub(crate) async fn empty(garages: Garages, folder: TempDir, endpoints: usize) -> Result<Self, Error> {
        let endpoints: Vec<_> = garages.nodes.iter().take(endpoints).map(|node| node.s3).collect();
        let store = Store::create(garages.nodes[0].admin, TOKEN, "alone", &endpoints).await?;
        for (n, node) in garages.nodes.iter().enumerate() {
            let client = garages.client(n);
            stopping::until("the new cluster has settled", async || {
                let (_, peers) = client.status().await?;
                let workers = client.list_workers(Nodes::Itself).await?.into_one(node.id)?;
                let tables = Workers::read(&workers).and_then(|workers| workers.tables);
                Ok(peers.values().all(|peer| peer.data_partition.is_some())
                    && tables.is_some_and(|tables| tables.idle_and_empty))
            })
            .await?;
        }
        Ok(Self { garages, load: Load::new(store.into()), folder })
    }

    pub(crate) fn state(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// `verify` of all nodes, with the evidence in a file of this name.
    pub(crate) fn verify(&self, state: &str) -> Command {
        let mut command = program("verify", &self.garages.addresses(), &self.state(state));
        command.arg("--rpc-timeout").arg(format!("{RPC_TIMEOUT}s"));
        command
    }

    /// Waits until the first node's running peers have its layout, with its staged changes. Garage answers a change before it has
    /// told the other nodes, and a command may read the layout from any of them.
    pub(crate) async fn wait_for_layout(&self) -> Result<(), Error> {
        let first = self.garages.client(0);
        let (changed, (_, peers)) = (first.layout().await?, first.status().await?);
        let is_connected = |node: &Garage| node.pid().is_some() && peers.contains_key(&node.id);
        for (n, _) in self.garages.nodes.iter().enumerate().filter(|(_, node)| is_connected(node)) {
            let client = self.garages.client(n);
            stopping::until("each node has the layout", async || Ok(client.layout().await? == changed))
                .await?;
        }
        Ok(())
    }

    /// Repairs of blocks that each node lists.
    pub(crate) async fn repairs(&self) -> Result<Vec<usize>, Error> {
        let mut all = Vec::new();
        for (n, node) in self.garages.nodes.iter().enumerate() {
            let workers = self.garages.client(n).list_workers(Nodes::Itself).await?.into_one(node.id)?;
            all.push(workers.iter().filter(|worker| worker.name == "Block repair worker").count());
        }
        Ok(all)
    }

    /// Waits until the evidence shows this phase.
    pub(crate) async fn phase(&self, state: &str, phase: &str) -> Result<(), Error> {
        let deadline = Deadline::new(PROOF, Duration::from_millis(300));
        loop {
            let seen = evidence(&self.state(state))["redundancy"]["verification"]["phase"].clone();
            if seen == phase {
                return Ok(());
            }
            deadline.pause(format!("{phase} did not come: {seen}")).await?;
        }
    }
}

/// This program as `garage-holdfast`, with an empty environment. A first proof is confirmed.
fn bare(name: &str) -> Command {
    let mut command = unconfirmed(name);
    command.args((name == "verify").then_some("--yes"));
    command
}

fn unconfirmed(name: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.arg(name).env_clear().stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// The same with addresses, a state file and the token.
fn program(name: &str, nodes: &str, state: &Path) -> Command {
    let mut command = bare(name);
    command.args(["--nodes", nodes, "--config", "/dev/null", "--state"]).arg(state);
    command.env("GARAGE_ADMIN_TOKEN", TOKEN);
    command
}

/// Runs a command, and checks its exit code and that its output has these words. On an overbusy machine Garage answers late and the
/// command fails closed; only then is it repeated.
pub(crate) async fn expect_output(mut command: Command, code: i32, words: &[&str]) -> Result<String, Error> {
    let mut tries = 5;
    loop {
        let (ended, output, log) = end(command.spawn()?).await?;
        let all = log + &output;
        if ended == Some(code) && words.iter().all(|word| all.contains(word)) {
            return Ok(all);
        }
        tries -= 1;
        let is_late = is_late(&all);
        if ended == Some(0) || tries == 0 || !is_late {
            return Err(unexpected(&command, ended, code, words, &all));
        }
    }
}

/// The command's own reasons come first, because the summary of a run keeps only the first lines of a failure.
pub(crate) fn unexpected(
    command: &Command,
    ended: Option<i32>,
    code: i32,
    words: &[&str],
    output: &str,
) -> Error {
    let reasons = reasons(output).collect::<Vec<_>>().join("\n");
    format!("ended with {ended:?}, not with {code} and {words:?}\n{reasons}\n{command:?}:\n{output}").into()
}

fn reasons(output: &str) -> impl Iterator<Item = &str> {
    output.lines().filter(|line| line.starts_with("error: ") || line.starts_with("NO  "))
}

/// Whether a command ended because Garage answered late.
pub(crate) fn is_late(output: &str) -> bool {
    reasons(output).any(|line| stopping::LATE.iter().any(|late| line.contains(late)))
}

pub(crate) fn evidence(path: &Path) -> Value {
    std::fs::read(path).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default()
}

/// Waits for the exit, and returns the exit code, standard output and standard error.
pub(crate) async fn end(child: Child) -> Result<(Option<i32>, String, String), Error> {
    let pid = child.id();
    let mut waiting = tokio::task::spawn_blocking(move || child.wait_with_output());
    let in_time = tokio::time::timeout(PROOF, &mut waiting).await;
    let is_late = in_time.is_err();
    let output = if let Ok(output) = in_time {
        output
    } else {
        kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL)?;
        waiting.await
    };
    let Output { status, stdout, stderr } = output??;
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let (printed, log) = (text(stdout), text(stderr));
    if is_late {
        return Err(format!("the program did not end: {printed}{log}").into());
    }
    Ok((status.code(), printed, log))
}

async fn lost_blocks_come_back_on_two_nodes() -> Result<(), Error> {
    due::a_timer_starts_a_proof_only_when_one_is_due(refilled(assets::GARAGE, 2).await?).await
}

async fn lost_blocks_come_back_on_the_oldest_garage() -> Result<(), Error> {
    restart_invalidates_the_proof(refilled(assets::OLDEST_GARAGE, 3).await?).await
}

async fn lost_blocks_come_back_on_the_newest_garage() -> Result<(), Error> {
    restart_invalidates_the_proof(refilled(assets::GARAGE, 3).await?).await
}

/// A data disk loses everything, no health, queue or error shows it, and a proof brings it back.
async fn refilled(version: &str, count: usize) -> Result<Fixture, Error> {
    let fixture = Fixture::new(version, count).await?;
    let victim = &fixture.garages.nodes[count - 1];
    let blocks = victim.blocks()?;
    assert_eq!(blocks.len() as u64, OBJECTS);
    for block in &blocks {
        std::fs::remove_file(block)?;
    }
    // The timer of the quiet period would outlast the test.
    let early = if count == 2 { &["--end-early", "--rpc-timeout", "1h"][..] } else { &[] };
    let (code, output, log) = end(fixture.verify("state.json").args(early).spawn()?).await?;
    assert_eq!(code, Some(0), "{output}{log}");
    let whole =
        format!("Verified: Full redundancy verified on layout version 1 for all {count} storage nodes");
    assert!(output.starts_with(&whole), "{output}");
    assert!(output.lines().last().is_some_and(|line| line.starts_with("Repaired: ")), "{output}");
    assert!(
        log.contains("resync-tranquility") && log.contains("state.json") && log.contains("blocks"),
        "{log}"
    );
    assert_eq!(victim.blocks()?.len() as u64, OBJECTS, "the blocks are back");
    assert_eq!(fixture.repairs().await?, vec![1; count]);
    assert_eq!(fixture.load.verify().await? as u64, OBJECTS);
    let mut status = program("status", &fixture.garages.addresses(), &fixture.state("state.json"));
    let (code, output, _) = end(status.args(["-o", "json"]).spawn()?).await?;
    let seen: Value = serde_json::from_str(&output)?;
    assert_eq!((code, &seen["proof"]["stands"]), (Some(0), &Value::Bool(true)), "{output}");
    Ok(fixture)
}

async fn a_run_that_was_interrupted_weeks_ago_scans_again() -> Result<(), Error> {
    fn backdate(value: &mut Value) {
        match value {
            Value::Object(fields) => fields.values_mut().for_each(backdate),
            Value::String(text) => {
                if let Ok(at) = text.parse::<jiff::Timestamp>() {
                    *text = (at - jiff::SignedDuration::from_hours(21 * 24)).to_string();
                }
            }
            _ => {}
        }
    }
    let fixture = Fixture::new(assets::GARAGE, 2).await?;
    let mut first = fixture.verify("state.json").spawn()?;
    fixture.phase("state.json", "Settling").await?;
    first.kill()?;
    first.wait()?;
    let mut state = evidence(&fixture.state("state.json"));
    backdate(&mut state);
    std::fs::write(fixture.state("state.json"), state.to_string())?;
    let node = &fixture.garages.nodes[0];
    std::fs::remove_file(&node.blocks()?[0])?;

    let resumed = jiff::Timestamp::now();
    let (code, output, log) = end(fixture.verify("state.json").args(["-o", "json"]).spawn()?).await?;
    assert!(code == Some(0) && log.contains("so it starts again"), "{output}{log}");
    assert_eq!((node.blocks()?.len() as u64, fixture.repairs().await?), (OBJECTS, vec![2, 2]));
    let outcome: Value = serde_json::from_str(&output)?;
    assert!(outcome["oldestScanAt"].as_str().ok_or("no oldest scan")?.parse::<jiff::Timestamp>()? > resumed);
    Ok(())
}

/// A node lacks the writes from its downtime, and nothing reports that.
async fn restart_invalidates_the_proof(mut fixture: Fixture) -> Result<(), Error> {
    fixture.garages.nodes[1].kill()?;
    fixture.garages.begin(1).await?;
    fixture.garages.connect().await?;
    fixture.garages.wait_healthy().await?;
    let mut status = program("status", &fixture.garages.addresses(), &fixture.state("state.json"));
    let (_, output, _) = end(status.spawn()?).await?;
    assert!(
        output.contains("not proven: storage node") && output.contains("after the last proof"),
        "{output}"
    );
    Ok(())
}

async fn a_garage_that_restarts_or_hangs_in_the_middle_is_noticed_and_the_proof_ends_true()
-> Result<(), Error> {
    let mut fixture = Fixture::new(assets::GARAGE, 3).await?;
    let mut ended = std::pin::pin!(end(fixture.verify("state.json").spawn()?));
    tokio::select! {
        disturbed = restart_two_nodes_and_freeze_the_third(&mut fixture) => disturbed?,
        early = &mut ended => return Err(format!("verify ended before its proof: {:?}", early?).into()),
    }
    let (code, output, log) = ended.await?;
    assert_eq!(code, Some(0), "{output}{log}");
    assert_eq!(fixture.load.verify().await? as u64, OBJECTS);
    Ok(())
}

async fn restart_two_nodes_and_freeze_the_third(fixture: &mut Fixture) -> Result<(), Error> {
    for (n, phase) in [(0, "SyncingMetadata"), (1, "ScanningBlocks")] {
        fixture.phase("state.json", phase).await?;
        let before =
            evidence(&fixture.state("state.json"))["runs"][fixture.garages.nodes[n].id.to_string()].clone();
        fixture.garages.nodes[n].kill()?;
        fixture.garages.begin(n).await?;
        fixture.garages.connect().await?;
        let deadline = Deadline::new(PROOF, Duration::from_millis(300));
        while evidence(&fixture.state("state.json"))["runs"][fixture.garages.nodes[n].id.to_string()]
            == before
        {
            deadline.pause(format!("the restart in {phase} was not noticed")).await?;
        }
    }
    fixture.phase("state.json", "Settling").await?;
    let frozen = Pid::from_raw(fixture.garages.nodes[2].pid().ok_or("it does not run")?.cast_signed());
    kill(frozen, Signal::SIGSTOP)?;
    let_pass(Duration::from_secs(40)).await;
    let seen = evidence(&fixture.state("state.json"));
    assert_ne!(seen["redundancy"]["verification"]["phase"], "Verified", "{seen}");
    Ok(kill(frozen, Signal::SIGCONT)?)
}

/// If two programs share a state file, the second reports its owner. With separate files, as on two machines, each waits while the
/// other's repair runs.
async fn three_programs_at_once_do_not_interfere() -> Result<(), Error> {
    let fixture = Fixture::new(assets::GARAGE, 3).await?;
    let first = fixture.verify("one.json").spawn()?;
    let elsewhere = fixture.verify("two.json").spawn()?;
    fixture.phase("one.json", "SyncingMetadata").await?;
    let (code, _, output) = end(fixture.verify("one.json").spawn()?).await?;
    assert_eq!(code, Some(3), "{output}");
    assert!(output.contains(&format!("(process {})", first.id())) && output.lines().count() == 1, "{output}");
    for program in [first, elsewhere] {
        let (code, output, log) = end(program).await?;
        assert_eq!(code, Some(0), "{output}{log}");
    }
    // Each program scans each node once, and no scan interrupts another.
    assert!(
        fixture.repairs().await?.iter().all(|repairs| (2..=4).contains(repairs)),
        "{:?}",
        fixture.repairs().await?
    );
    Ok(())
}

async fn with_an_address_too_few_nothing_is_proven_and_the_node_is_named() -> Result<(), Error> {
    let fixture = Fixture::new(assets::GARAGE, 3).await?;
    let nodes = &fixture.garages.nodes;
    let two = format!("{},{}", nodes[0].admin, nodes[1].admin);
    let mut command = program("verify", &two, &fixture.state("state.json"));
    let program = command
        .args(["--no-discovery", "-o", "json", "--rpc-timeout"])
        .arg(format!("{RPC_TIMEOUT}s"))
        .spawn()?;
    let (code, output, log) = end(program).await?;
    assert_eq!(code, Some(6), "{output}{log}");
    let unasked = nodes[2].id.short();
    assert!(
        log.starts_with(&format!("warning: redundancy cannot be verified, because storage node {unasked}")),
        "{log}"
    );
    assert!(log.contains(&format!("not proven: {unasked} could not be queried directly")), "{log}");
    let outcome: Value = serde_json::from_str(&output)?;
    assert_eq!(
        (&outcome["proven"], &outcome["reason"]),
        (&Value::Bool(false), &Value::from("Partial")),
        "{output}"
    );
    assert_eq!(fixture.repairs().await?, [1, 1, 0], "whoever is not asked is left alone");
    Ok(())
}

/// Blocks are named after their content. That is why users are not advised to purge a block that can be written again.
async fn purging_a_block_also_deletes_an_object_that_was_written_again() -> Result<(), Error> {
    let fixture = Fixture::new(assets::GARAGE, 3).await?;
    let (store, nodes) = (fixture.load.store(), &fixture.garages.nodes);
    let (before, content) = (nodes[0].blocks()?, content("damaged", OBJECT));
    store.put("damaged", content.clone()).await?;
    let lost = nodes[0].blocks()?.into_iter().find(|block| !before.contains(block)).ok_or("no new block")?;
    let hash = lost.file_stem().unwrap().to_string_lossy().into_owned();
    let of_it = |block: &PathBuf| block.to_string_lossy().contains(&hash);
    let deadline = Deadline::new(PROOF, Duration::from_millis(100));
    for node in nodes {
        // The last one gets it after the client has its answer.
        while !node.blocks()?.iter().any(of_it) {
            deadline.pause("a node did not get the block").await?;
        }
        node.blocks()?.iter().filter(|block| of_it(block)).try_for_each(std::fs::remove_file)?;
    }
    assert!(store.get("damaged").await.is_err(), "no node has its block");
    store.put("damaged", content.clone()).await?;
    assert_eq!(store.get("damaged").await?, content);

    let url = format!("http://{}/v2/PurgeBlocks?node=self", nodes[0].admin);
    let purge = holdfast_tests::http::client().post(url).bearer_auth(TOKEN).json(&[&hash]).send().await?;
    let output = purge.error_for_status()?.text().await?;
    assert!(store.get("damaged").await.is_err(), "{output}");
    Ok(())
}

async fn a_node_may_stop_only_while_the_others_carry_the_cluster() -> Result<(), Error> {
    let mut fixture = Fixture::new(assets::GARAGE, 3).await?;
    let state = fixture.state("state.json");
    let ids: Vec<String> = fixture.garages.nodes.iter().map(|node| node.id.short()).collect();
    let ask = |node: &str, nodes: &str| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["may-stop", node, "--nodes", nodes, "--config", "/dev/null", "--state"]).arg(&state);
        command.arg("--no-discovery").env_clear().env("GARAGE_ADMIN_TOKEN", TOKEN);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    };
    let all = fixture.garages.addresses();
    let (code, output, log) = end(ask(&ids[0], &all)?).await?;
    assert_eq!(code, Some(0), "{output}{log}");
    assert!(output.starts_with("yes: ") && output.contains("leave its disk as it is"), "{output}");
    let (code, output, _) = end(program("status", &all, &state).spawn()?).await?;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("not proven: no proof is recorded on this machine"), "{output}");

    let two = format!("{},{}", fixture.garages.nodes[0].admin, fixture.garages.nodes[1].admin);
    let (code, output, _) = end(ask(&ids[0], &two)?).await?;
    assert!(
        code == Some(3) && output.starts_with("no: node") && output.contains("was not queried directly"),
        "{output}"
    );
    let (code, _, output) = end(ask("nobody", &all)?).await?;
    assert!(code == Some(2) && output.contains("no node matches"), "{output}");

    fixture.garages.nodes[1].kill()?;
    let (code, output, log) = end(ask(&ids[0], &all)?).await?;
    assert!(code == Some(3) && output.starts_with("no: "), "{output}{log}");
    assert!(output.contains(&ids[1]), "{output}");
    Ok(())
}
