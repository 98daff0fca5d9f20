#![allow(clippy::unwrap_used)]

use std::time::{Duration, SystemTime};

use holdfast_crds::ids::NodeId;
use tempfile::TempDir;

use super::*;

const BLOCK: &str = "ab/cd/abcd000000000000000000000000000000000000000000000000000000000000.zst";

/// The old volumes of a member, empty new ones, and the task that copies both.
fn member() -> (TempDir, Copying) {
    let home = tempfile::tempdir().unwrap();
    let block = format!("data/{BLOCK}");
    for name in [
        "metadata/node_key",
        "metadata/db.lmdb/data.mdb",
        "data/garage-marker",
        "data/.holdfast-probe",
        &block,
    ] {
        let path = home.path().join("old").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, [7; 64]).unwrap();
        File::open(path).unwrap().set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(1000)).unwrap();
    }
    let path = |set: &str, volume: &str| home.path().join(set).join(volume).display().to_string();
    let pairs = ["metadata", "data"].map(|it| (path("old", it), path("new", it))).to_vec();
    for (_, new) in &pairs {
        fs::create_dir_all(new).unwrap();
    }
    let (old_metadata, metadata) = pairs[0].clone();
    (
        home,
        Copying {
            pairs,
            metadata,
            old_metadata,
            identity: NodeId::from_bytes([7; 32]),
            stamp: "one".to_owned(),
        },
    )
}

fn copied(task: &Copying) -> Result<(), String> {
    run(task, &Progress::default(), &mut Vec::new()).map_err(|error| error.to_string())
}

#[test]
fn a_repeated_copy_replaces_a_file_that_has_lost_its_content() {
    let (home, task) = member();
    let block = home.path().join("new/data").join(BLOCK);
    copied(&task).unwrap();
    let time = fs::metadata(&block).unwrap().modified().unwrap();
    fs::write(&block, [0; 64]).unwrap();
    File::open(&block).unwrap().set_modified(time).unwrap();
    copied(&task).unwrap();
    assert_eq!((fs::read(&block).unwrap(), fs::metadata(&block).unwrap().mtime()), (vec![7; 64], 1000));
    assert_eq!(identity(task.metadata.as_ref()).unwrap(), Some(task.identity));
    assert!(
        home.path().join("old/data").join(BLOCK).exists()
            && [PROBE, UNFINISHED_COPY].iter().all(|it| !home.path().join("new/data").join(it).exists())
    );
}

#[test]
fn garage_cannot_start_on_a_copy_that_has_failed() {
    let (home, task) = member();
    std::os::unix::net::UnixListener::bind(home.path().join("old/data/socket")).unwrap();
    assert!(copied(&task).unwrap_err().contains("is not a regular file"));
    assert!(
        ["db.lmdb/data.mdb", UNFINISHED_COPY].iter().all(|it| home
            .path()
            .join("new/metadata")
            .join(it)
            .exists())
    );
    assert!(
        !home.path().join("new/metadata/node_key").exists()
            && !home.path().join("new/data").join(DATA_MARKER).exists()
    );
}

#[test]
fn it_overwrites_no_other_member_and_copies_no_other_disk() {
    let (home, task) = member();
    let other = Copying { identity: NodeId::from_bytes([8; 32]), ..task.clone() };
    assert!(copied(&other).unwrap_err().contains("does not have the identity"));
    copied(&task).unwrap();
    let later = Copying { stamp: "two".to_owned(), ..task.clone() };
    assert!(copied(&later).unwrap_err().contains("is not a new disk"));
    fs::remove_dir_all(home.path().join("old/data")).unwrap();
    fs::create_dir(home.path().join("old/data")).unwrap();
    assert!(copied(&task).unwrap_err().contains("Mount the old disk again"));
}
