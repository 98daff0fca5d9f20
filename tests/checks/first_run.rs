//! The scripts behind `make try`, `make demo` and `make test`, on a machine that has only what each test gives it.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use holdfast_tests::bed::tools::workspace;

/// What every Linux system has.
const BASICS: &str = "awk bash cat chmod cp cut date dirname env find flock grep head ln mkdir mktemp mv paste readlink realpath rm \
                      sed sleep sort tail tee touch tr uname wc";

/// A mock conda client. It records its arguments, and creates a Garage that reports a commit, as that of conda-forge does.
const CONDA: &str = r#"echo "$*" >>"$HOME/conda.log"
while [ "$1" != --prefix ]; do shift; done
mkdir -p "$2/bin" "$2/conda-meta"
touch "$2/conda-meta/garage-2.2.0-build_0.json"
printf '#!/bin/sh\necho garage git:23647ad-modified\n' >"$2/bin/garage"
chmod +x "$2/bin/garage""#;

struct Machine(tempfile::TempDir);

impl Machine {
    fn new() -> Self {
        let machine = Self(tempfile::tempdir().unwrap());
        fs::create_dir(machine.at("bin")).unwrap();
        let path = std::env::var_os("PATH").unwrap();
        for name in BASICS.split_whitespace() {
            let real = std::env::split_paths(&path)
                .map(|directory| directory.join(name))
                .find(|file| file.is_file());
            symlink(real.expect(name), machine.at("bin").join(name)).unwrap();
        }
        machine.program("id", "echo 1000");
        machine.program("cargo", "echo cargo was run; exit 1");
        machine
    }

    fn at(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Written by a child: a file that this process has open for writing cannot be run while another test forks.
    fn program(&self, name: &str, script: &str) {
        let write = r#"printf '#!/usr/bin/env bash\n%s\n' "$1" >"$0" && chmod +x "$0""#;
        let written =
            Command::new("sh").args(["-c", write]).arg(self.at("bin").join(name)).arg(script).status();
        assert!(written.unwrap().success());
    }

    /// Whether the script succeeded, and all that it printed.
    fn run(&self, script: &str, args: &[&str], variables: &[(&str, &str)]) -> (bool, String) {
        let output = Command::new(workspace().join("tests").join(script))
            .args(args)
            .current_dir(self.0.path())
            .env_clear()
            .envs([("PATH", self.at("bin")), ("HOME", self.at("")), ("HOLDFAST_SBIN", self.at("bin"))])
            .envs(variables.iter().copied())
            .stdin(Stdio::null())
            .output()
            .unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.at(name)).unwrap_or_default().trim().to_owned()
    }
}

#[test]
fn an_installed_garage_of_any_supported_version_is_used_before_conda() {
    let machine = Machine::new();
    machine.program("garage", "echo 'garage v2.1.0 [features: lmdb]'");
    machine.program("micromamba", CONDA);
    let (found, output) = machine.run("programs.sh", &["try", "links"], &[]);
    assert!(found, "{output}");
    assert_eq!((&*machine.read("links/garage.version"), &*machine.read("conda.log")), ("2.1.0", ""));
}

#[test]
fn an_unsupported_garage_is_passed_over_and_any_conda_client_downloads_one_once() {
    for client in ["micromamba", "mamba", "conda"] {
        let machine = Machine::new();
        machine.program("garage", "echo 'garage v1.3.0'");
        machine.program(client, CONDA);
        for _ in 0..2 {
            let (found, output) = machine.run("programs.sh", &["try", "links"], &[]);
            assert!(found, "{output}");
        }
        assert_eq!(machine.read("links/garage.version"), "2.2.0");
        let calls = machine.read("conda.log");
        assert!(
            calls.lines().count() == 1 && calls.contains("--override-channels --channel conda-forge"),
            "{calls}"
        );
    }
}

#[test]
fn garage_is_compiled_last_and_only_after_saying_how_to_avoid_it() {
    let machine = Machine::new();
    machine.program("micromamba", "exit 1");
    for name in ["cc", "setpriv"] {
        machine.program(name, "");
    }
    let (_, output) = machine.run("programs.sh", &["try", "links"], &[]);
    let (advice, compiler) = (output.find("To avoid that"), output.find("cargo was run"));
    assert!(advice.is_some() && advice < compiler, "{output}");
}

#[test]
fn the_demo_takes_an_installed_control_plane_unless_it_is_too_old() {
    for (version, taken) in [("1.31.4", true), ("1.29.4", false)] {
        let machine = Machine::new();
        for name in ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"] {
            machine.program(name, &format!("echo Kubernetes v{version}"));
        }
        machine.program("etcd", "echo etcd Version: 3.5.16");
        machine.program("helm", "echo v3.19.0");
        machine.program("garage", "echo garage cargo:2.0.0");
        let (found, output) = machine.run("programs.sh", &["demo", "links"], &[]);
        assert_eq!(found, taken, "{output}");
        assert_eq!(machine.read("links/kubernetes.version"), if taken { version } else { "" });
    }
}

#[test]
fn missing_packages_are_installed_or_named_in_one_line() {
    let machine = Machine::new();
    machine.program("apt-get", r#"echo "$*" >>"$HOME/apt.log""#);
    let (ready, output) = machine.run("needs.sh", &["ci"], &[]);
    let lines: Vec<&str> = output.lines().filter(|line| line.contains("sudo apt-get install")).collect();
    assert!(!ready && lines.len() == 1, "{output}");
    for package in ["build-essential", "iproute2", "util-linux", "jq", "shellcheck"] {
        assert!(lines[0].contains(package), "{output}");
    }
    assert!(output.contains("real kubelets will be skipped: it needs root"), "{output}");

    machine.program("id", "echo 0");
    assert!(!machine.run("needs.sh", &["try"], &[("HOLDFAST_NO_INSTALL", "1")]).0);
    assert!(!Path::exists(&machine.at("apt.log")));
    let (ready, output) = machine.run("needs.sh", &["try"], &[]);
    assert!(ready && machine.read("apt.log").contains("build-essential"), "{output}");
}

#[test]
fn the_first_tier_asks_for_no_package_that_the_demo_does_not_need() {
    let machine = Machine::new();
    for name in ["cc", "setpriv", "unshare", "nsenter", "ip", "make"] {
        machine.program(name, "");
    }
    let (_, output) = machine.run("run.sh", &["quick"], &[]);
    assert!(output.contains("minutes in a new clone") && output.contains("cargo was run"), "{output}");
    // The build has failed, and no test has run.
    assert!(output.trim_end().ends_with("0 passed, 1 failed"), "{output}");
}

#[test]
fn the_first_tier_counts_each_of_its_concurrent_steps_and_fails_with_any() {
    let machine = Machine::new();
    for name in ["cc", "setpriv", "unshare", "nsenter", "ip", "make"] {
        machine.program(name, "");
    }
    let script = r#"case "${0##*/} $*" in
        'cargo build'*) ;;
        *--no-run*) echo '{"name":"smoke","executable":"smoke"}' ;;
        *--table) echo smoke quick a_test ;;
        *"$FAILING"*) echo 'test result: FAILED. 0 passed; 1 failed'; exit 1 ;;
        *) echo 'test result: ok. 1 passed; 0 failed' ;;
    esac"#;
    machine.program("cargo", script);
    machine.program("smoke", script);
    let run = |failing| machine.run("run.sh", &["quick"], &[("FAILING", failing)]);
    let (passed, output) = run("nothing");
    assert!(passed && output.ends_with("3 passed, 0 failed\n"), "{output}");
    for failing in ["--exclude", "--package", "smoke"] {
        let (passed, output) = run(failing);
        assert!(!passed && output.ends_with("2 passed, 1 failed\n"), "{output}");
    }
}

#[test]
fn a_machine_that_cannot_run_real_kubelets_fails_at_once_where_they_are_required() {
    let machine = Machine::new();
    let (ready, output) = machine.run("needs.sh", &["ci"], &[("HOLDFAST_KUBELET", "required")]);
    assert!(!ready && output.contains("cannot run: it needs root"), "{output}");
}
