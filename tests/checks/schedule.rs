//! Checks when `tests/schedule.bash` starts the suites of `make ci`, with a simulated clock and load.

use std::process::{Command, Output};

use holdfast_tests::bed::tools::workspace;

fn bash(script: &str, args: &str) -> Output {
    let folder = tempfile::tempdir().unwrap();
    Command::new("bash")
        .args(["-uc", &format!("source \"$0\"; {script}")])
        .arg(workspace().join("tests/schedule.bash"))
        .args(args.split(' '))
        .envs([("HOLDFAST_CLUSTERS", "3"), ("HOLDFAST_MAX_CLUSTERS", "5")])
        .current_dir(folder.path())
        .output()
        .unwrap()
}

/// No suite ends for this many seconds. It returns those that run then, and checks that each has run once in the end.
fn running_after(seconds: u32, busy_percent: u32, suites: &str) -> String {
    let script = format!(
        r#"now=0
        ticks() {{ echo "$((now * {busy_percent})) $((now * 100))"; }}
        sleep() {{
          if ((++now == {seconds})); then printf '%s\n' "${{running[@]}}" | sort | paste -sd' '; touch end; fi
          ((now < {seconds})) || command sleep 0.01
        }}
        suite() {{ until [ -e end ]; do command sleep 0.01; done; echo "$1" >>ran; }}
        schedule suite "$@" && diff <(sort ran) <(printf '%s\n' "$@" | sort)"#
    );
    let output = bash(&script, suites);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn further_suites_start_one_at_a_time_and_only_on_a_calm_machine() {
    for (seconds, busy_percent, running) in
        [(10, 0, "a b c"), (30, 0, "a b c d"), (200, 60, "a b c d e"), (200, 80, "a b c")]
    {
        assert_eq!(running_after(seconds, busy_percent, "a b c d e f"), running);
    }
}

#[test]
fn a_heavy_suite_gets_fewer_neighbours() {
    assert_eq!(running_after(200, 0, "admission b c d"), "admission b");
    assert_eq!(running_after(200, 0, "kubelet_a kubelet_b c"), "c kubelet_a");
}

#[test]
fn a_failure_does_not_keep_the_later_suites_from_running() {
    let script =
        r#"sleep() { command sleep 0.01; }; suite() { echo "$1"; [ "$1" != a ]; }; schedule suite "$@""#;
    let output = bash(script, "a b c d e");
    assert_eq!((output.status.code(), String::from_utf8_lossy(&output.stdout).lines().count()), (Some(1), 5));
}

#[test]
fn the_shards_have_each_suite_once_and_none_is_empty() {
    let shard = |share: &str| bash(r#"shard "$@""#, &format!("{share} a b c d e"));
    let shards = ["1/3", "2/3", "3/3"].map(|share| String::from_utf8(shard(share).stdout).unwrap());
    assert_eq!(shards, ["a\nd\n", "b\ne\n", "c\n"]);
    for share in ["0/3", "4/3", "6/6", "3", "1/3x"] {
        let output = shard(share);
        assert!(!output.status.success() && output.stderr.starts_with(b"SHARD is "), "{output:?}");
    }
}
