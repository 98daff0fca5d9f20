//! Records the commit that the programs are built from.

use std::process::Command;

/// `None` outside a checkout, also if the sources lie within another repository.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("--git-dir=.git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn main() {
    // For a build without Git, such as that of the Dockerfile.
    println!("cargo::rerun-if-env-changed=HOLDFAST_COMMIT");
    let given = std::env::var("HOLDFAST_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(|| git(&["rev-parse", "HEAD"]));
    // Git appends to this file whenever HEAD names another commit.
    if let Some(log) = git(&["rev-parse", "--git-path", "logs/HEAD"]) {
        println!("cargo::rerun-if-changed={log}");
    }
    println!("cargo::rustc-env=HOLDFAST_COMMIT={:.12}", commit.as_deref().unwrap_or("unknown"));
}
