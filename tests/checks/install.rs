//! Installs the programs and builds the image as the manual says, and runs the results.

use std::path::Path;
use std::process::Command;

use holdfast_tests::bed::tools::workspace;

const CLUSTER: &str = "apiVersion: garage.rajsingh.info/v1beta2\nkind: GarageCluster\nmetadata:\n  name: site-a\n  namespace: objects\n\
                       spec:\n  replication: {factor: 3}\n  storage:\n    replicas: 0\n";

#[test]
#[ignore = "soak: it builds the operator once more, with every dependency"]
fn cargo_installs_from_git_what_works_without_a_checkout() {
    let folder = tempfile::tempdir().unwrap();
    let installed = Command::new(env!("CARGO"))
        .args(["install", "--locked", "--debug", "garage-holdfast", "--git"])
        .arg(format!("file://{}", workspace().display()))
        .arg("--root")
        .arg(folder.path())
        .env_remove("CARGO_TARGET_DIR")
        .current_dir(folder.path())
        .status()
        .unwrap();
    assert!(installed.success());

    std::fs::write(folder.path().join("site.yaml"), CLUSTER).unwrap();
    for (line, expected) in [
        ("garage-holdfast lint site.yaml", ""),
        ("garage-holdfast convert --to v1beta1 -f site.yaml", "garage.rajsingh.info/v1beta1"),
        ("garage-holdfast crds", "garageclusters.garage.rajsingh.info"),
        ("kubectl-holdfast --help", "hold"),
    ] {
        let mut words = line.split(' ');
        let output = Command::new(folder.path().join("bin").join(words.next().unwrap()))
            .args(words)
            .current_dir(folder.path())
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && printed.contains(expected), "{line}: {output:?}");
    }
}

#[test]
#[ignore = "soak: it builds the programs with the release profile"]
fn make_image_leaves_the_archive_and_both_programs() {
    let output = Command::new("make").arg("image").current_dir(workspace()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8(output.stdout).unwrap();
    let archive = printed.lines().find(|line| line.ends_with("image/garage-holdfast.tar")).unwrap();
    let archive = Path::new(archive);
    assert!(archive.is_file(), "{printed}");
    for program in ["garage-holdfast", "kubectl-holdfast"] {
        let output =
            Command::new(archive.with_file_name("bin").join(program)).arg("--help").output().unwrap();
        assert!(output.status.success(), "{program}: {output:?}");
    }
}
