#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

use std::sync::atomic::{AtomicU64, Ordering};

use super::invariants::Broken;
use super::observe::ReadFault;
use super::*;

/// `HOLDFAST_SIM_SCHEDULES` scales it: 300,000 in `make soak`.
fn schedules() -> u64 {
    std::env::var("HOLDFAST_SIM_SCHEDULES").ok().and_then(|s| s.parse().ok()).unwrap_or(2_000)
}

/// The seeded bugs that each family of invariants must catch, which shows that it can fail.
fn bugs(broken: &Broken) -> &'static [Mutation] {
    use Mutation as M;
    match broken {
        Broken::FalseTrue { .. } => &[
            M::NoQuietPeriod,
            M::IgnoreRoom,
            M::IgnoreFileSystems,
            M::IgnoreBlockErrors,
            M::IgnoreResync,
            M::ForgetUnscrubbed,
            M::IgnoreSyncErrors,
            M::IgnoreMissedWrites,
        ],
        Broken::TrueOverTrouble => &[M::RollBack],
        Broken::TwoRepairs => &[M::OverlapRepairs],
        Broken::RemoteRepair => &[M::RepairRemote],
        Broken::UnrecordedLaunch => &[M::LaunchWithoutWrite],
        Broken::TooManyLaunches => &[M::UncountedLaunch],
        Broken::UnaskedLaunch => &[M::RepairUnasked],
        Broken::LaunchWhilePaused => &[M::IgnorePreconditions],
        // Chance seldom gets past `ScanTooEarly`: a schedule below does.
        Broken::DeletedBlock(..) => &[M::BlocksFirst],
        Broken::IgnoredLostMetadata(_) => &[M::ForgetDatabases],
        Broken::NotDeterministic => &[M::OwnClock],
        Broken::RolledBack => &[M::WriteOverFresh],
        Broken::ScanTooEarly => &[
            M::BlocksFirst,
            M::TrustOneView,
            M::ForgetRestarts,
            M::NoRecheck,
            M::KeepCompletion,
            M::BelieveDown,
            M::IgnoreHashing,
        ],
        Broken::NoProgress(_) => &[M::EndlessQuietPeriod],
        Broken::NotQuiet => &[M::WriteAlways],
    }
}

/// Processor time of this thread so far, in nanoseconds.
fn spent() -> u64 {
    let schedstat = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    schedstat.split(' ').next().and_then(|n| n.parse().ok()).unwrap_or(0)
}

/// Runs seeds on two threads; the first seed that fails, with a seeded bug as it must, if any.
fn first_failure(from: u64, count: u64, mutation: Mutation) -> Option<u64> {
    let next = AtomicU64::new(from);
    let failed = AtomicU64::new(u64::MAX);
    let took = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= from + count || failed.load(Ordering::Relaxed) < u64::MAX {
                        took.fetch_add(spent(), Ordering::Relaxed);
                        return;
                    }
                    let meant =
                        |broken: &Broken| mutation == Mutation::None || bugs(broken).contains(&mutation);
                    if run(&Schedule::new(seed), mutation).is_err_and(|violation| meant(&violation.broken)) {
                        failed.fetch_min(seed, Ordering::Relaxed);
                    }
                }
            });
        }
    });
    if mutation == Mutation::None {
        let ran = (next.into_inner() - from).min(count);
        let each_second = ran * 1_000_000_000 / took.into_inner().max(1);
        println!("{ran} schedules, {each_second} in a second of processor time");
    }
    Some(failed.into_inner()).filter(|s| *s < u64::MAX)
}

#[test]
#[ignore = "soak: it takes minutes of CPU time"]
fn no_schedule_of_faults_breaks_an_invariant_and_all_converge_when_the_faults_stop() {
    let from = std::env::var("HOLDFAST_SIM_FROM").ok().and_then(|s| s.parse().ok()).unwrap_or(0);
    if let Some(seed) = first_failure(from, schedules(), Mutation::None) {
        let (schedule, violation) = shrink(&Schedule::new(seed), Mutation::None);
        panic!("seed {seed}: {violation:?} in {schedule:#?}");
    }
}

/// A disk of an old release is full, misses a block, is freed, and a whole
/// proof follows without a scrub.
fn a_full_disk_that_an_old_release_did_not_notice() -> Schedule {
    let pass = Event::Pass(700);
    let mut events = vec![Event::Pass(60), Event::Fill(1, true, true), Event::Pass(60), Event::Write];
    events.extend([Event::Pass(60), Event::Fill(1, true, false), Event::Request, pass, pass, pass, pass]);
    Schedule {
        seed: 7,
        old: true,
        local: 3,
        remote: 0,
        follower: false,
        anti_entropy: false,
        busy: false,
        metrics: true,
        rpc_timeout: 300,
        events,
    }
}

/// A node missed a write, and a proof is asked for as soon as it is back: what its tables bring is checked only when
/// all turns are over.
fn a_node_whose_blocks_are_due_after_the_last_turn(missed: Event) -> Schedule {
    let pass = Event::Pass(700);
    let mut events = vec![Event::Pass(60), Event::Kill(2), Event::Pass(60), missed, Event::Start(2, false)];
    events.extend([Event::Pass(60), Event::Request, pass, pass, pass, pass, pass]);
    Schedule { old: false, rpc_timeout: 900, events, ..a_full_disk_that_an_old_release_did_not_notice() }
}

#[test]
fn blocks_that_are_due_after_the_last_turn_are_waited_for() {
    for missed in [Event::Write, Event::Burst(400)] {
        let schedule = a_node_whose_blocks_are_due_after_the_last_turn(missed);
        run(&schedule, Mutation::None).unwrap_or_else(|violation| panic!("{violation:?}"));
        let caught = run(&schedule, Mutation::NoQuietPeriod).expect_err("a bug that was not caught");
        assert!(matches!(caught.broken, Broken::FalseTrue { node: 2, .. }), "{caught:?}");
    }
}

/// The responding node is one end of the broken link and reports the other end down, while the second local node sees both.
/// The first misses the writes that are made through the other site meanwhile.
#[test]
fn a_node_that_does_not_reach_another_sites_node_is_scanned_only_after_the_others_pushed_again() {
    let pass = Event::Pass;
    let before =
        [pass(60), Event::Request, pass(300), pass(700), pass(60), Event::Cut(2, 0), pass(30), pass(300)];
    let then = [Event::Request, pass(700), Event::Write, Event::Away(30), pass(60), pass(300)];
    let schedule = Schedule {
        seed: 241_948,
        local: 2,
        remote: 1,
        follower: true,
        anti_entropy: true,
        busy: true,
        rpc_timeout: 900,
        events: [before.as_slice(), &then].concat(),
        ..a_full_disk_that_an_old_release_did_not_notice()
    };
    run(&schedule, Mutation::None).unwrap_or_else(|violation| panic!("{violation:?}"));
}

/// The only node that has the missed items has just restarted, and does not count as up yet.
#[test]
fn a_node_is_not_scanned_while_one_that_must_push_to_it_again_restarts() {
    let fault =
        PassFault { read: ReadFault::NoView(2), launch: LaunchFault::Refused, ..PassFault::default() };
    let writes =
        [Event::Request, Event::Cut(0, 1), Event::Pass(120), Event::Write, Event::Write, Event::Write];
    let then = [Event::Restart(2, false), Event::Pass(1), Event::Faulty(fault)];
    let schedule = Schedule {
        seed: 719_342,
        old: false,
        rpc_timeout: 900,
        events: [writes.as_slice(), &then].concat(),
        ..a_full_disk_that_an_old_release_did_not_notice()
    };
    run(&schedule, Mutation::None).unwrap_or_else(|violation| panic!("{violation:?}"));
}

/// A node has a block and not its item, and who could push it comes after the scan.
#[test]
fn a_scan_that_comes_before_the_tables_turns_deletes_what_it_should_keep() {
    let pass = Event::Pass;
    let before = [pass(60), Event::Fill(0, false, true), pass(60), Event::Write, pass(60)];
    let then = [Event::Fill(0, false, false), Event::Kill(2), pass(60), Event::Request, pass(700), pass(700)];
    let events = [before.as_slice(), &then].concat();
    let schedule = Schedule { old: false, events, ..a_full_disk_that_an_old_release_did_not_notice() };
    run(&schedule, Mutation::None).unwrap_or_else(|violation| panic!("{violation:?}"));
    let caught = run(&schedule, Mutation::BlocksFirst).expect_err("a bug that was not caught");
    assert!(matches!(caught.broken, Broken::DeletedBlock(0, _)), "{caught:?}");
}

#[test]
fn items_that_are_hashed_after_a_sync_are_waited_for() {
    let schedule = a_node_whose_blocks_are_due_after_the_last_turn(Event::Burst(400));
    let caught = run(&schedule, Mutation::IgnoreHashing).expect_err("a bug that was not caught");
    assert!(matches!(caught.broken, Broken::FalseTrue { node: 2, .. } | Broken::ScanTooEarly), "{caught:?}");
}

#[test]
fn a_disk_that_an_old_release_filled_without_a_word_is_not_proven_without_a_scrub() {
    let schedule = a_full_disk_that_an_old_release_did_not_notice();
    run(&schedule, Mutation::None).unwrap_or_else(|violation| panic!("{violation:?}"));
    let caught = run(&schedule, Mutation::ForgetUnscrubbed).expect_err("a bug that was not caught");
    assert!(matches!(caught.broken, Broken::FalseTrue { node: 1, .. }), "{caught:?}");
}

#[test]
#[ignore = "soak: it takes minutes of CPU time"]
fn every_seeded_bug_is_caught_by_the_invariant_that_is_there_for_it() {
    let mut missed = Vec::new();
    for mutation in Mutation::ALL {
        match first_failure(0, 3_000, mutation) {
            None => missed.push(mutation),
            Some(seed) => {
                let (schedule, violation) = shrink(&Schedule::new(seed), mutation);
                println!(
                    "{mutation:?}: seed {seed}, {} events, {:?}",
                    schedule.events.len(),
                    violation.broken
                );
            }
        }
    }
    assert!(missed.is_empty(), "not caught: {missed:?}");
}

/// The node that speaks for all was cut off, took the others for dead, and was about to be scanned when they were there
/// again: without the items of a write that it had missed.
#[test]
fn a_node_that_alone_takes_the_others_for_dead_is_not_scanned() {
    let mut events = vec![Event::Request, Event::Pass(300), Event::Cut(1, 0), Event::Cut(0, 2)];
    events.extend([Event::Pass(120), Event::Write, Event::Heal, Event::Pass(1)]);
    let schedule = Schedule {
        seed: 165_861,
        old: true,
        local: 3,
        remote: 0,
        follower: true,
        anti_entropy: false,
        busy: false,
        metrics: true,
        rpc_timeout: 300,
        events,
    };
    assert_eq!(super::schedule::run(&schedule, Mutation::None).err(), None);
}

/// Each member misses something while its Pod is renewed, one after the other, and the proof had begun before.
#[test]
fn a_rollout_that_comes_through_a_proof_hides_nothing_from_it() {
    for between in [10, 300, 2400] {
        let pass = Event::Pass(700);
        let events = vec![Event::Request, Event::Pass(300), Event::Roll(between), pass, pass, pass];
        let schedule = Schedule { old: false, events, ..a_full_disk_that_an_old_release_did_not_notice() };
        run(&schedule, Mutation::None).unwrap_or_else(|violation| panic!("{between}: {violation:?}"));
    }
}

#[test]
fn a_site_that_lost_its_databases_keeps_its_blocks_until_they_are_restored() {
    for other_engine in [false, true] {
        let mut events = vec![Event::Pass(60), Event::EmptyDatabases(other_engine), Event::Pass(60)];
        events.extend([Event::Write, Event::Request, Event::Pass(3000), Event::RestoreDatabases]);
        let schedule = Schedule { old: false, events, ..a_full_disk_that_an_old_release_did_not_notice() };
        let world = run(&schedule, Mutation::None).unwrap_or_else(|violation| panic!("{violation:?}"));
        assert_eq!(world.site.accepted_loss, None);
        let caught = run(&schedule, Mutation::ForgetDatabases).expect_err("a bug that was not caught");
        assert!(matches!(caught.broken, Broken::IgnoredLostMetadata(_)), "{caught:?}");
    }
}
