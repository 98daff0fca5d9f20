//! Checks that some command runs each test.
//!
//! `tests/run.sh` finds the tests of the first two tiers by what they declare. The soak and the benchmarks name their suites in the
//! Makefile, so a suite or an ignored test could be left out there.

use std::collections::BTreeSet;
use std::process::Command;

use holdfast_tests::bed::tools::workspace;

use crate::docs::rules::{Files, read, regex};

fn files() -> Files {
    let mut files = Files::new();
    read(&workspace(), "", &mut files);
    // This file contains deliberately broken examples.
    files.remove("tests/checks/tiers.rs").unwrap();
    files
}

/// The commands of these goals, without running any.
fn commands(goals: impl IntoIterator<Item = String>) -> String {
    let mut make = Command::new("make");
    let output =
        make.arg("--dry-run").args(goals).env_remove("MAKEFLAGS").current_dir(workspace()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn soak(files: &Files) -> String {
    commands(regex(r"(?m)^(soak-[a-z]+):").captures_iter(&files["Makefile"]).map(|part| part[1].to_owned()))
}

/// The suites that are registered, and the tiers that the function of each declares.
fn suites(files: &Files) -> Vec<(String, BTreeSet<String>)> {
    let (registered, declared) =
        (regex(r#"\("(\w+)", (\w+)::(\w+)\(\)\)"#), regex(r"\w!\(\s*(Quick|Ci|Soak|Bench),"));
    let suite = |found: regex_lite::Captures<'_>| {
        let paths = [".rs", "/mod.rs"].map(|end| format!("tests/suites/{}{end}", &found[2]));
        let source = paths.iter().find_map(|path| files.get(path)).unwrap();
        let (_, rest) = source.split_once(&format!(" fn {}() -> Suite", &found[3])).unwrap();
        let (body, _) = rest.split_once("\n}\n").unwrap();
        (found[1].to_owned(), declared.captures_iter(body).map(|tier| tier[1].to_owned()).collect())
    };
    registered.captures_iter(&files["tests/suites/main.rs"]).map(suite).collect()
}

/// The suites that the commands run without a filter.
fn run_by(commands: &str) -> BTreeSet<&str> {
    let calls = commands.split("tests/suite.sh ").skip(1).map(|rest| rest.lines().next().unwrap());
    let in_full =
        calls.map(|call| call.trim_end_matches(" -- --nocapture")).filter(|call| !call.contains(" -- "));
    in_full.flat_map(|names| names.split(' ')).collect()
}

/// What no command runs. A test function that is not registered at all is dead code, which the linter refuses.
fn never_run(files: &Files, soak: &str, bench: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (suite, tiers) in suites(files) {
        let (goal, commands) = if tiers.contains("Bench") { ("bench", bench) } else { ("soak", soak) };
        if tiers.is_empty() || !run_by(commands).contains(suite.as_str()) {
            found.push(format!("make {goal} does not run the suite {suite}"));
        }
        if tiers.contains("Quick") && suite != "smoke" {
            found.push(format!("make test does not run the suite {suite}"));
        }
    }
    let ignored =
        regex(r#"#\[(?:cfg_attr\(.*)?ignore\b(?: = "(\w+): )?(?:.*\n)+?\s*(?:pub )?(?:async )?fn (\w+)"#);
    for (path, source) in
        files.iter().filter(|(path, source)| path.contains(".rs") && source.contains("ignore"))
    {
        for test in ignored.captures_iter(source) {
            let name = &test[2];
            let runs = match test.get(1).map(|tier| tier.as_str()) {
                Some("ci") => true,
                Some("soak") if path.starts_with("reconciler/src/") => soak.contains("tests/simulation.sh"),
                Some("soak") => soak.lines().any(|line| line.contains("--ignored") && line.contains(name)),
                // Another test starts it by its name.
                Some("helper") => {
                    files.values().any(|other| other.contains(&format!("\"{name}\", \"--ignored\"")))
                }
                _ => false,
            };
            if !runs {
                found.push(format!("no tier runs {name} in {path}"));
            }
        }
    }
    found
}

#[test]
fn every_test_belongs_to_a_tier_that_runs_it() {
    let files = files();
    assert!(suites(&files).len() > 30);
    let bench = commands(
        ["bench-recovery", "bench-buckets", "bench-tenants", "bench-large", "bench-standalone"]
            .map(str::to_owned),
    );
    let found = never_run(&files, &soak(&files), &bench);
    assert!(found.is_empty(), "{found:#?}\nSee \"Tiers\" in docs/src/internals/tests.md.");
}

#[test]
fn a_test_that_no_tier_runs_is_found() {
    let found = |attribute: &str, soak: &str| {
        let files = [
            ("tests/suites/main.rs", r#"("disks", disks::suite()),"#.to_owned()),
            (
                "tests/suites/disks.rs",
                "pub fn suite() -> Suite {\n    test!(Soak, a_disk_dies)\n}\n".to_owned(),
            ),
            ("crds/src/lib.rs", format!("#[test]\n{attribute}\nfn slow() {{}}\n")),
        ];
        never_run(&files.map(|(path, text)| (path.to_owned(), text)).into(), soak, "")
    };
    let soak = "tests/suite.sh other disks\n";
    assert_eq!(found("#[ignore = \"ci: it is slow\"]", soak), [""; 0]);
    for partly in ["tests/suite.sh disks_too\n", "tests/suite.sh disks -- a_disk\n"] {
        assert_eq!(found("", partly), ["make soak does not run the suite disks"]);
    }
    for attribute in [
        "#[ignore]",
        "#[ignore]\n// A comment.\n#[case(\n    1\n)]",
        "#[ignore = \"it is slow\"]",
        "#[ignore = \"soak: it is slow\"]",
        "#[ignore = \"helper: a server\"]",
    ] {
        assert_eq!(found(attribute, soak), ["no tier runs slow in crds/src/lib.rs"], "{attribute}");
    }
}

#[test]
fn a_test_of_the_first_tier_in_another_suite_than_smoke_is_found() {
    let files = [
        ("tests/suites/main.rs", r#"("disks", disks::suite()),"#),
        ("tests/suites/disks.rs", "pub fn suite() -> Suite {\n    test!(Quick, a_disk_dies)\n}\n"),
    ];
    let files = files.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
    assert_eq!(never_run(&files, "tests/suite.sh disks\n", ""), ["make test does not run the suite disks"]);
}
