//! Proofs that start by a schedule or after an outage.

use holdfast_crds::operations::schedule::Plan;
use holdfast_crds::reports::status::{Schedule, Time};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

const HOUR: i64 = 3600;

fn plan(w: &mut World, spec: Value) {
    w.site.schedule = Plan::of(&serde_json::from_value(spec).unwrap());
    w.calm().unwrap();
}

fn record(w: &World) -> &Schedule {
    w.stored.as_ref().unwrap().schedule.as_ref().unwrap()
}

fn waits_for(w: &World) -> &str {
    record(w).waits_for.as_deref().unwrap_or_default()
}

fn maintenance(needs_proof: bool) -> Maintenance {
    Maintenance { what: "a disk is swapped".to_owned(), needs_proof }
}

/// Runs for some time, and returns the proofs that started.
fn starts(w: &mut World, seconds: i64) -> Vec<(Time, Trigger)> {
    let mut all = Vec::new();
    for _ in 0..seconds / 60 {
        let before = v(w).started_at;
        w.run(60, 60).unwrap();
        all.extend(v(w).started_at.filter(|at| Some(*at) != before).zip(v(w).trigger));
    }
    all
}

fn reboot(w: &mut World) {
    w.garage.kill(1);
    w.garage.advance(5);
    w.garage.start(1, false);
}

#[test]
fn a_new_or_changed_schedule_and_a_recreated_cluster_start_nothing_before_the_first_time() {
    let mut w = verified();
    reboot(&mut w);
    w.garage.advance(30 * 24 * HOUR);
    w.calm().unwrap();
    assert_eq!((w.phase(), &w.stored.as_ref().unwrap().schedule), (Phase::Idle, &None));
    plan(&mut w, json!({"interval": "3h", "afterOutage": true}));
    assert_eq!(starts(&mut w, 2 * HOUR), []);
    plan(&mut w, json!({"interval": "90m", "afterOutage": true}));
    assert_eq!(starts(&mut w, HOUR), []);
    (w.stored, w.site.token, w.site.condition) = (None, None, None);
    w.calm().unwrap();
    let due = time(w.garage.now + 90 * 60);
    assert_eq!(record(&w).next_at, Some(due));
    let writes = w.writes;
    assert_eq!(starts(&mut w, HOUR), []);
    assert_eq!(w.writes, writes, "a schedule causes no writes on an idle site");
    assert_eq!(starts(&mut w, HOUR + 1800), [(due, Trigger::Scheduled)]);
    assert_eq!(w.phase(), Phase::Verified);
    assert_eq!(record(&w).next_at, v(&w).verified_at.map(|at| at.plus_seconds(90 * 60)));
}

#[test]
fn many_missed_times_cause_one_proof() {
    let mut w = verified();
    plan(&mut w, json!({"schedule": "@daily"}));
    let midnight = record(&w).next_at.unwrap();
    w.garage.advance(midnight.seconds_since(time(w.garage.now)) + 9 * 24 * HOUR + HOUR);
    assert_eq!(starts(&mut w, 4 * HOUR).len(), 1);
    assert_eq!(record(&w).next_at, Some(midnight.plus_seconds(10 * 24 * HOUR)));
}

#[test]
fn a_scheduled_time_neither_restarts_a_requested_proof_nor_discards_it_within_an_hour() {
    for ahead in [300, 2400] {
        let mut w = verified();
        plan(&mut w, json!({"schedule": "@daily"}));
        let midnight = record(&w).next_at.unwrap();
        w.garage.advance(midnight.seconds_since(time(w.garage.now)) - ahead);
        w.request("two");
        let started: Vec<_> = starts(&mut w, 3 * HOUR).into_iter().map(|(_, trigger)| trigger).collect();
        assert_eq!((started, w.phase()), (vec![Trigger::Requested], Phase::Verified));
        assert_eq!(record(&w).next_at, Some(midnight.plus_seconds(24 * HOUR)));
    }
}

#[test]
fn a_due_proof_names_its_obstacle_and_starts_when_the_site_has_been_steady() {
    type Change = fn(&mut World);
    let cases: [(&str, Change, Change); 6] = [
        (
            "a disk is swapped",
            |w| w.site.maintenance = Some(maintenance(true)),
            |w| w.site.maintenance = None,
        ),
        (
            "suspended",
            |w| w.site.busy = Some(Busy { what: "suspended".to_owned(), moves_data: false }),
            |w| w.site.busy = None,
        ),
        ("the clock", |w| w.site.clock = Some("the clock is off"), |w| w.site.clock = None),
        ("is down", |w| w.garage.kill(1), |w| w.garage.start(1, false)),
        ("staged", |w| w.garage.layout.staged = true, |w| w.garage.layout.staged = false),
        ("metadata may be lost", |w| w.garage.empty_databases(false), World::accept_loss),
    ];
    for (words, begin, end) in cases {
        let mut w = verified();
        plan(&mut w, json!({"interval": "1h"}));
        begin(&mut w);
        let launched = w.launched;
        assert_eq!((starts(&mut w, 2 * HOUR), w.launched), (vec![], launched), "{words}");
        assert!(waits_for(&w).contains(words), "{words}: {}", waits_for(&w));
        end(&mut w);
        assert_eq!(starts(&mut w, 840), [], "{words}");
        assert!(waits_for(&w).contains("must stay healthy until"), "{words}: {}", waits_for(&w));
        assert_eq!(starts(&mut w, 300).len(), 1, "{words}");
    }
}

#[test]
fn a_requested_hold_keeps_the_valid_proof_that_it_is_about_to_use() {
    let mut w = verified();
    plan(&mut w, json!({"interval": "1h"}));
    w.run(HOUR - 60, 60).unwrap();
    w.site.maintenance = Some(maintenance(true));
    w.run(HOUR, 60).unwrap();
    assert_eq!((w.reason(), v(&w).trigger), ("Verified", Some(Trigger::Requested)));
}

#[test]
fn an_automatic_proof_stops_for_maintenance_unless_that_waits_for_it_and_is_repeated_afterwards() {
    let mut w = world();
    plan(&mut w, json!({"interval": "1h"}));
    until(&mut w, Phase::ScanningBlocks, 120);
    let (mut awaited, mut requested) = (w.clone(), w.clone());
    awaited.site.maintenance = Some(maintenance(true));
    until(&mut awaited, Phase::Verified, 60);
    requested.request("one");
    requested.site.maintenance = Some(maintenance(false));
    until(&mut requested, Phase::Verified, 60);

    w.site.maintenance = Some(maintenance(false));
    let launched = w.launched;
    assert_eq!((starts(&mut w, HOUR), w.phase(), w.launched), (vec![], Phase::Idle, launched));
    assert!(
        message(&w).starts_with("the automatic proof stopped, because a disk is swapped"),
        "{}",
        message(&w)
    );
    w.site.maintenance = None;
    assert_eq!((starts(&mut w, HOUR).len(), w.phase()), (1, Phase::Verified));
}

#[test]
fn a_proof_follows_an_outage_only_if_asked_and_not_a_layout_change() {
    let mut w = verified();
    let (mut off, mut changed) = (w.clone(), w.clone());
    plan(&mut off, json!({"interval": "168h"}));
    reboot(&mut off);
    assert_eq!(starts(&mut off, HOUR), []);
    plan(&mut changed, json!({"afterOutage": true}));
    changed.garage.change_layout(false);
    assert_eq!(starts(&mut changed, HOUR), []);

    plan(&mut w, json!({"afterOutage": true}));
    for _ in 0..12 {
        reboot(&mut w);
        assert_eq!(starts(&mut w, 600), []);
    }
    let started = starts(&mut w, 2 * HOUR);
    assert!(matches!(started[..], [(_, Trigger::Outage)]), "{started:?}");
    assert_eq!((w.phase(), record(&w).outage_at), (Phase::Verified, None));
}

#[test]
fn a_flapping_node_causes_no_proofs_back_to_back() {
    let mut w = verified();
    plan(&mut w, json!({"afterOutage": true}));
    reboot(&mut w);
    assert_eq!((starts(&mut w, HOUR).len(), w.phase()), (1, Phase::Verified));
    let rested = v(&w).verified_at.unwrap().plus_seconds(6 * HOUR);
    for _ in 0..5 {
        reboot(&mut w);
        assert_eq!(starts(&mut w, HOUR), []);
        assert!(waits_for(&w).ends_with(&format!("starts at {rested}")), "{}", waits_for(&w));
    }
    let started = starts(&mut w, HOUR);
    assert!(matches!(started[..], [(at, Trigger::Outage)] if at >= rested), "{started:?}");
}

#[test]
fn a_wrong_clock_starts_no_proof_and_postpones_none_for_longer_than_one_interval() {
    let mut w = verified();
    w.site.schedule = Plan::of(&serde_json::from_value(json!({"interval": "2h"})).unwrap());
    for clock in [-400 * 24 * HOUR, 0, 400 * 24 * HOUR] {
        w.pass(PassFault { clock, ..PassFault::default() }).unwrap();
    }
    assert_eq!((starts(&mut w, HOUR), v(&w).trigger), (vec![], Some(Trigger::Requested)));

    // Both clocks were a year ahead, which the operator cannot detect.
    let ahead = Some(time(w.garage.now + 365 * 24 * HOUR));
    let stored = w.stored.as_mut().unwrap().schedule.as_mut().unwrap();
    (stored.next_at, stored.steady_since) = (ahead, ahead);
    assert_eq!(starts(&mut w, 2 * HOUR), []);
    assert_eq!(starts(&mut w, 120).len(), 1);
}

#[test]
fn missed_writes_do_not_postpone_the_next_proof() {
    let mut w = verified();
    plan(&mut w, json!({"interval": "24h"}));
    let (due, verified_at) = (record(&w).next_at, v(&w).verified_at);
    w.stored.as_mut().unwrap().verification.as_mut().unwrap().phase = Phase::Settling;
    until(&mut w, Phase::Verified, 60);
    assert!(v(&w).verified_at > verified_at);
    assert_eq!(record(&w).next_at, due);
}

#[test]
fn a_bad_schedule_is_reported_and_starts_nothing() {
    let mut w = verified();
    plan(&mut w, json!({"interval": "1h"}));
    plan(&mut w, json!({"schedule": "* * * * *"}));
    assert_eq!((starts(&mut w, 2 * HOUR), record(&w).next_at), (vec![], None));
    assert!(record(&w).to_string().contains(r#""* * * * *" fires more than once an hour"#), "{}", record(&w));
}

#[test]
fn a_federated_site_needs_a_role_and_its_scheduled_proof_waits_for_other_sites() {
    for role in [SiteRole::Unset, SiteRole::Writer, SiteRole::Follower] {
        let mut w = World::new(Garage::new(7, GarageVersion::V250, 3, 2), role);
        plan(&mut w, json!({"interval": "1h"}));
        w.run(HOUR - 300, 60).unwrap();
        let remote = w.garage.nodes.iter().position(|node| node.remote).unwrap();
        w.garage.begin_blocks(remote, false, 0);
        w.run(480, 60).unwrap();
        let reason = if role == SiteRole::Unset { "SiteRoleUnset" } else { "WaitingForOtherSite" };
        assert_eq!((w.reason(), w.launched), (reason, 0), "{role:?}");
        w.run(HOUR, 60).unwrap();
        assert_eq!(w.launched > 0, role != SiteRole::Unset, "{role:?}");
    }
}

#[test]
fn a_standalone_interval_counts_from_the_last_proof_and_survives_runs_without_it() {
    let mut w = verified();
    w.site.alone = true;
    w.garage.advance(HOUR);
    plan(&mut w, json!({"interval": "24h"}));
    let due = v(&w).verified_at.map(|at| at.plus_seconds(24 * HOUR));
    assert_eq!(record(&w).next_at, due);
    plan(&mut w, json!({}));
    assert_eq!(record(&w).next_at, due);
    w.request("two");
    w.run(HOUR, 60).unwrap();
    assert_eq!((w.phase(), &w.stored.as_ref().unwrap().schedule), (Phase::Verified, &None));
    w.garage.advance(24 * HOUR);
    plan(&mut w, json!({"interval": "24h"}));
    assert_eq!(w.phase(), Phase::Pending);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "ci: the simulation is slow"]
    fn an_automatic_proof_starts_only_on_a_steady_site_and_one_always_follows(
        spec in prop_oneof![Just(json!({"interval": "1h"})), Just(json!({"schedule": "7 * * * *"}))],
        events in proptest::collection::vec((0..8_u8, 1..45_i64), 0..14),
    ) {
        let mut w = world();
        let mut spec = spec;
        spec["afterOutage"] = true.into();
        plan(&mut w, spec);
        let mut disturbed = w.garage.now;
        for (n, (event, minutes)) in events.into_iter().enumerate() {
            w.site.maintenance = matches!(event, 0 | 1).then(|| maintenance(event == 0));
            w.site.busy = (event == 2).then(|| Busy { what: "suspended".to_owned(), moves_data: false });
            match event {
                3 => reboot(&mut w),
                4 => w.request(&n.to_string()),
                _ => {}
            }
            if event == 3 {
                disturbed = w.garage.now;
            }
            for minute in 0..minutes {
                let before = v(&w).clone();
                w.garage.advance(60);
                let clock = if event == 5 && minute == 0 { 40 * HOUR } else { 0 };
                if event <= 2 || clock != 0 {
                    disturbed = w.garage.now;
                }
                w.pass(PassFault { clock, ..PassFault::default() }).unwrap();
                if v(&w).started_at != before.started_at && v(&w).trigger != Some(Trigger::Requested) {
                    prop_assert!(matches!(before.phase, Phase::Idle | Phase::Verified | Phase::Settling));
                    prop_assert!(before.phase == Phase::Idle || v(&w).verified_at > before.started_at);
                    prop_assert!(w.garage.now - disturbed >= 900);
                }
            }
        }
        (w.site.maintenance, w.site.busy) = (None, None);
        let before = v(&w).verified_at;
        w.run(3 * HOUR, 60).unwrap();
        prop_assert!(v(&w).verified_at > before, "{:?}", record(&w));
    }
}
