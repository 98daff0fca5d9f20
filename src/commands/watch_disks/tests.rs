#![allow(clippy::unwrap_used, clippy::panic)]

use std::fs::{self, File};
use std::path::Path;
use std::time::SystemTime;

use blake2::{Blake2b512, Digest as _};
use garage_holdfast::disks::read::{DATA_MARKER, PROBE};
use holdfast_crds::storage::watch::State;
use tower::ServiceExt as _;

use super::probe::HANGS_AFTER;
use super::*;

#[test]
fn one_slow_or_failed_test_raises_no_alarm() {
    let mut status = Status::new("data".to_owned());
    for _ in 0..3 {
        status.begin();
        (1..HANGS_AFTER).for_each(|_| status.tick());
        status.end(State::Works);
        (0..HANGS_AFTER).for_each(|_| status.tick());
        status.end(State::Failed);
        assert_eq!(status.volume.state, State::Works);
    }
    status.end(State::Failed);
    assert_eq!(status.volume.state, State::Failed);
}

#[test]
fn an_access_that_does_not_return_is_reported_until_several_have() {
    let mut status = Status::new("data".to_owned());
    status.begin();
    (0..HANGS_AFTER).for_each(|_| status.tick());
    for expected in [State::Hanging, State::Hanging, State::Works] {
        status.end(State::Works);
        assert_eq!(status.volume.state, expected);
    }
}

/// Tests it twice, and returns its state and whether its files have changed.
fn test(disk: &mut Disk) -> (State, bool) {
    disk.test();
    disk.test();
    let status = lock(&disk.status);
    (status.volume.state, status.volume.changed_at.is_some())
}

#[test]
fn it_writes_only_its_own_file_and_notices_another_marker() {
    let home = tempfile::tempdir().unwrap();
    let (marker, mut disk) = (home.path().join(DATA_MARKER), Disk::new(home.path().to_owned(), true, false));
    assert_eq!(test(&mut disk), (State::Empty, false));
    fs::write(&marker, "first").unwrap();
    assert_eq!(test(&mut disk), (State::Works, false));
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 2);
    fs::write(&marker, "second").unwrap();
    assert_eq!(test(&mut disk), (State::Works, true));
    fs::remove_file(&marker).unwrap();
    assert_eq!(test(&mut disk), (State::Empty, true));
}

#[test]
fn it_notices_another_database() {
    let home = tempfile::tempdir().unwrap();
    let metadata = home.path().join(METADATA);
    fs::create_dir(&metadata).unwrap();
    for name in ["node_key", "db.sqlite", "restored"] {
        fs::write(metadata.join(name), "x").unwrap();
    }
    let mut disk = Disk::new(metadata.clone(), true, false);
    assert_eq!(test(&mut disk), (State::Works, false));
    fs::rename(metadata.join("restored"), metadata.join("db.sqlite")).unwrap();
    assert_eq!(test(&mut disk), (State::Works, true));
}

#[test]
fn it_follows_no_link_and_does_not_write_to_a_volume_that_garage_only_reads() {
    let home = tempfile::tempdir().unwrap();
    let marker = home.path().join(DATA_MARKER);
    fs::write(&marker, "first").unwrap();
    assert_eq!(test(&mut Disk::new(home.path().to_owned(), false, false)), (State::Works, false));
    std::os::unix::fs::symlink(&marker, home.path().join(PROBE)).unwrap();
    assert_eq!(test(&mut Disk::new(home.path().to_owned(), true, false)), (State::Failed, false));
    assert_eq!(fs::read(marker).unwrap(), b"first");
}

/// Stores `content` under the name of the block `of`, at a second of 1970, and returns that name.
fn store(data: &Path, of: &str, content: &str, second: u64) -> String {
    let hash = hex::encode(&Blake2b512::digest(of)[..32]);
    let directory = data.join(&hash[..2]).join(&hash[2..4]);
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join(&hash), content).unwrap();
    File::open(directory.join(&hash))
        .unwrap()
        .set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second))
        .unwrap();
    hash
}

/// The sample and the number of damaged files, for a Garage that started at second 100,000.
fn survey(surveys: &Arc<Surveys>, reads_newest: bool) -> (Vec<String>, usize) {
    let request = SurveyRequest { before: Time::new(Timestamp::from_second(100_000).unwrap()), reads_newest };
    loop {
        match surveys.answer(request).unwrap() {
            Survey::Running => std::thread::sleep(Duration::from_millis(5)),
            Survey::Failed(why) => panic!("{why}"),
            Survey::Done { sample, damaged } => {
                return (sample.into_iter().map(|it| it.hash).collect(), damaged);
            }
        }
    }
}

#[test]
fn the_sample_has_the_newest_file_and_the_last_one_before_a_pause() {
    let home = tempfile::tempdir().unwrap();
    let write = |second: u64| store(home.path(), &second.to_string(), &second.to_string(), second);
    let [before_pause, newest, later] = [50_000..50_200, 99_000..99_200, 100_001..100_002]
        .map(|it| it.map(write).collect::<Vec<_>>().pop().unwrap());
    let surveys = Arc::new(Surveys::new(vec![home.path().to_owned()]));
    let (sample, damaged) = survey(&surveys, true);
    assert_eq!((&sample[0], damaged), (&newest, 0));
    assert!(sample.contains(&before_pause) && !sample.contains(&later) && sample.len() < 30, "{sample:?}");
    assert!(
        surveys.has(&later).unwrap()
            && !surveys.has(&"0".repeat(64)).unwrap()
            && !surveys.has("../..").unwrap()
    );
}

#[test]
fn empty_files_are_damaged_and_so_are_recent_wrong_ones_without_fsync() {
    let home = tempfile::tempdir().unwrap();
    store(home.path(), "empty", "", 1000);
    store(home.path(), "cut short", "cut", 99_000);
    store(home.path(), "whole", "whole", 99_010);
    let surveys = Arc::new(Surveys::new(vec![home.path().to_owned()]));
    assert_eq!([false, true].map(|reads| survey(&surveys, reads).1), [1, 2]);
    store(home.path(), "empty", "empty", 100_500);
    assert_eq!(survey(&surveys, true).1, 1, "Garage has replaced one");
}

#[tokio::test]
async fn only_the_operator_is_told_about_block_files() {
    /// Another release of the operator derives the same key.
    const KEY: &str = "6604271fa4c210a5ab52b89759321983706b60cea3cd64d6022fa10a944ed22a";
    let admin_token = Secret::new("token");
    let router = routes(Arc::new(Watcher {
        volumes: Vec::new(),
        surveys: Arc::new(Surveys::new(Vec::new())),
        admin_token,
    }));

    for (path, body) in [
        (watch::HAS_BLOCK, r#""00""#),
        (watch::BLOCKS, r#"{"before": "2026-01-01T00:00:00Z", "readsNewest": false}"#),
    ] {
        for (key, status) in
            [("", StatusCode::FORBIDDEN), ("token", StatusCode::FORBIDDEN), (KEY, StatusCode::OK)]
        {
            let request = http::Request::post(path)
                .header(header::CONTENT_TYPE, "application/json")
                .header(header::AUTHORIZATION, format!("Bearer {key}"));
            let answer =
                router.clone().oneshot(request.body(axum::body::Body::from(body)).unwrap()).await.unwrap();
            assert_eq!(answer.status(), status, "{path} with {key:?}");
        }
    }
}

#[test]
fn a_clock_that_is_set_back_is_reported_until_it_has_caught_up() {
    let at = |seconds: i64| Time::new("2027-01-01T00:00:00Z".parse().unwrap()).plus_seconds(seconds);
    let mut text = "\0".repeat(64);
    for (now, step) in [
        (7200, None),
        (7170, None),
        (10, Some((7170, 10))),
        (500, Some((7170, 10))),
        (20, Some((7170, 20))),
        (7171, None),
    ] {
        let set_back;
        (text, set_back) = super::probe::next_text(&text, at(now));
        assert_eq!(set_back, step.map(|(from, to)| watch::SetBack { from: at(from), to: at(to) }), "{now}");
        assert_eq!(text.len(), 64);
    }
}
