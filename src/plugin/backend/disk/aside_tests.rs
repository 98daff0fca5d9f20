//! U10 on real files.
#![allow(clippy::unwrap_used)]
use std::fs;
use std::path::Path;

use holdfast_crds::ids::NodeId;
use holdfast_reconciler::operations::replace_disk::backend::disk::aside::{Direction, directory, task};

use crate::helper_pod::tests::{BOTH, Program};

const OLD: [&str; 5] = [".garage-volume-id", "cluster_layout", "db.lmdb", "node_key", "node_key.pub"];

fn identity() -> NodeId {
    "0a".repeat(32).parse().unwrap()
}

fn disk() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for file in OLD {
        fs::write(folder.path().join(file), [0x0a; 32]).unwrap();
    }
    folder
}

fn run(program: Program, direction: Direction, metadata: &Path) -> Result<String, String> {
    program.run(&task(direction, metadata.to_str().unwrap(), identity()), tempfile::tempdir().unwrap().path())
}

fn names(folder: &Path) -> Vec<String> {
    let all = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut all: Vec<String> = all.collect();
    all.sort();
    all
}

#[test]
fn the_metadata_moves_aside_and_back_however_often_that_is_interrupted() {
    for program in BOTH {
        let folder = disk();
        let (metadata, aside) = (folder.path(), folder.path().join(directory(identity())));
        run(program, Direction::Back, metadata).unwrap();
        for interrupted in [false, true] {
            run(program, Direction::Aside, metadata).unwrap();
            if interrupted {
                fs::rename(aside.join("db.lmdb"), metadata.join("db.lmdb")).unwrap();
            }
            run(program, Direction::Aside, metadata).unwrap();
            assert_eq!(names(metadata), [OLD[0].to_owned(), directory(identity())]);
            assert_eq!(names(&aside), OLD[1..]);
            if interrupted {
                fs::rename(aside.join("db.lmdb"), metadata.join("db.lmdb")).unwrap();
            }
            run(program, Direction::Back, metadata).unwrap();
            assert_eq!(names(metadata), OLD);
        }
    }
}

#[test]
fn the_files_of_another_identity_are_never_moved() {
    for program in BOTH {
        let folder = disk();
        let metadata = folder.path();
        run(program, Direction::Aside, metadata).unwrap();
        // Garage has started, and a Pod that was left waiting runs when it next stops.
        for file in ["node_key", "node_key.pub"] {
            fs::write(metadata.join(file), [0x0b; 32]).unwrap();
        }
        let before = names(metadata);
        assert!(run(program, Direction::Aside, metadata).unwrap_err().contains("does not have the identity"));
        assert!(run(program, Direction::Back, metadata).unwrap_err().contains("a new identity"));
        assert_eq!(names(metadata), before);
        let unmounted = tempfile::tempdir().unwrap();
        assert!(run(program, Direction::Aside, unmounted.path()).unwrap_err().contains("has no identity"));
    }
}
