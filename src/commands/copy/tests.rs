#![allow(clippy::unwrap_used)]

use clap::Parser as _;
use garage_holdfast::restore_target::RestoreTarget;
use holdfast_crds::operations::off_site::{Permit, Verdict};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use rstest::rstest;
use serde_json::json;

use super::check::Evidence;
use super::layout::{Entries, Layout, Recorded};
use super::permit::Permits;
use super::plan::{Extent, Finding, Limits, Origin, Row, can_be_copied, is_another_site};
use super::rclone::{Lines, Stamp, encoded};
use super::{Command, rehearse, setup};

const RUN: &str = "20260102T030000Z";

fn at(time: &str) -> Timestamp {
    format!("2026-01-02T{time}Z").parse().unwrap()
}

fn entries(all: &[(&str, &str)]) -> Entries {
    all.iter().map(|&(run, bucket)| (run.to_owned(), bucket.to_owned())).collect()
}

#[test]
fn a_key_is_settled_only_if_both_sides_are_as_recorded() {
    let stamp = |time: i64, size: u64| Some(Stamp { time, size });
    let recorded = Some(Recorded { site_time: 1, copy_time: 2, size: 5, md5: None });
    for (site, copy, expected) in [
        (stamp(1, 5), stamp(2, 5), Finding::Settled),
        (stamp(3, 5), stamp(2, 5), Finding::Undecided),
        (stamp(1, 5), stamp(3, 5), Finding::Undecided),
        (stamp(1, 6), stamp(2, 6), Finding::Undecided),
        (stamp(1, 6), stamp(2, 5), Finding::Changed),
        (stamp(1, 5), None, Finding::New),
        (None, stamp(2, 5), Finding::Deleted),
        (None, None, Finding::Ignored),
    ] {
        let row = Row { site, copy, recorded };
        assert_eq!((row.finding("a"), row.finding("a//b")), (expected, Finding::Ignored), "{row:?}");
    }
    assert_eq!(Row { site: stamp(1, 5), copy: stamp(2, 5), recorded: None }.finding("a"), Finding::Undecided);
}

#[test]
fn only_keys_that_rclone_can_restore_are_copied() {
    for key in ["a", "a/b c", ".a/..b", "-rf $(id)", "a‛␀", "a.245e9e52.partial"] {
        assert!(can_be_copied(key), "{key}");
    }
    for key in ["", "/a", "a/", "a//b", "a/．/b", "．．/a", "a‛‛b", "a.245e9e52.holdfast-part"] {
        assert!(!can_be_copied(key), "{key}");
    }
}

#[test]
fn a_bucket_that_was_created_again_is_another_one() {
    let mut layout = Layout { lists: entries(&[(RUN, "a")]), ..Layout::default() };
    let [before, after] = ["02:00:00", "04:00:00"].map(|it| at(it).as_second() * 1_000_000_000);
    assert_eq!(Origin::of(&layout, "a", None), Origin::Gone);
    assert_eq!(Origin::of(&layout, "a", Some(before)), Origin::Same);
    assert_eq!(Origin::of(&layout, "a", Some(after)), Origin::Other);
    assert_eq!(Origin::of(&layout, "never-copied", Some(after)), Origin::Same);
    layout.origins.insert("a".to_owned(), after);
    assert_eq!(Origin::of(&layout, "a", Some(after)), Origin::Same);
    assert_eq!(Origin::of(&layout, "a", Some(before)), Origin::Other);
}

#[rstest]
#[case(Origin::Same, 20, 20, false)]
#[case(Origin::Same, 21, 20, true)]
#[case(Origin::Same, 1, 0, true)]
#[case(Origin::Same, 100, 100, false)]
#[case(Origin::Other, 1, 100, true)]
#[case(Origin::Other, 0, 0, false)]
#[case(Origin::Gone, 100, 100, true)]
fn a_run_may_replace_up_to_the_limit_and_nothing_of_another_bucket(
    #[case] origin: Origin,
    #[case] replaced: usize,
    #[case] limit: u8,
    #[case] is_refused: bool,
) {
    assert_eq!(Extent { origin, existing: 100, replaced }.refusal(limit).is_some(), is_refused);
}

#[test]
fn a_site_is_another_one_if_no_copied_bucket_continues_on_it() {
    let gone = Extent { origin: Origin::Gone, existing: 5, replaced: 5 };
    let [other, same] = [Origin::Other, Origin::Same].map(|origin| Extent { origin, ..gone });
    let new = Extent { origin: Origin::Same, existing: 0, replaced: 0 };
    assert!(is_another_site([gone, other, new].into_iter()));
    assert!(!is_another_site([gone, same].into_iter()));
    assert!(!is_another_site([gone, Extent { replaced: 0, ..other }].into_iter()), "one was restored");
    assert!(!is_another_site(std::iter::once(new)));
}

#[test]
fn the_last_expired_list_of_a_bucket_stays_unless_its_versions_expire() {
    let lists = entries(&[("1", "a"), ("2", "a"), ("4", "a"), ("1", "b"), ("1", "c")]);
    let layout = Layout { lists, kept: entries(&[("3", "b"), ("2", "c")]), ..Layout::default() };
    assert_eq!(layout.expired_lists("3").cloned().collect::<Entries>(), entries(&[("1", "a"), ("1", "c")]));
}

#[test]
fn a_misspelled_bucket_is_not_reported_as_a_missing_key() {
    let layout = Layout {
        buckets: ["photos".to_owned()].into(),
        lists: entries(&[("20260101T000000Z", "empty")]),
        kept: entries(&[("20260101T000000Z", "deleted")]),
        ..Layout::default()
    };
    for bucket in ["photos", "empty", "deleted"] {
        assert!(super::restore::not_found(&layout, bucket, "a").contains("no version of \"a\""), "{bucket}");
    }
    assert!(super::restore::not_found(&layout, "fotos", "a").contains("no bucket \"fotos\""));
}

#[test]
fn a_new_run_is_the_last_one_even_if_the_clock_is_behind() {
    let mut layout = Layout::default();
    assert_eq!(layout.next_run(at("03:00:00")), RUN);
    layout.lists = entries(&[(RUN, "a")]);
    assert_eq!(layout.next_run(at("04:00:00")), "20260102T040000Z");
    assert_eq!(layout.next_run(at("03:00:00.5")), "20260102T030001Z");
    layout.kept = entries(&[("20260102T050000Z", "a")]);
    assert_eq!(layout.next_run(at("01:00:00")), "20260102T050001Z");
}

#[rstest]
#[case("far:bucket/copy", true, None)]
#[case("/destination/copy", true, None)]
#[case("disk:/destination", true, None)]
#[case("/mnt/copy", false, None)]
#[case("/mnt/copy", true, Some("not a destination"))]
#[case("disk:/tmp", true, Some("not a destination"))]
#[case("far", false, Some("not a destination"))]
#[case("near:bucket", true, Some("[near], which is missing"))]
#[case("site:bucket", true, Some("the site itself"))]
#[case("far:CHANGE-ME", true, Some("placeholder: remote"))]
fn the_copy_needs_a_destination_that_lasts(
    #[case] remote: &str,
    #[case] is_in_pod: bool,
    #[case] words: Option<&str>,
) {
    let remotes = json!({"copy": {"remote": remote}, "site": {"type": "s3"}, "far": {"type": "s3"}, "disk": {"type": "local"}});
    let error = setup::check(&serde_json::from_value(remotes).unwrap(), Some("site"), is_in_pod).err();
    assert_eq!(error.is_some(), words.is_some(), "{error:?}");
    assert!(error.unwrap_or_default().contains(words.unwrap_or_default()));
}

#[test]
fn the_remote_of_the_site_is_required_only_where_it_is_used() {
    let remotes: setup::Remotes = serde_json::from_value(json!({"copy": {"remote": "/mnt"}})).unwrap();
    assert_eq!(setup::check(&remotes, None, false), Ok(()));
    assert!(setup::check(&remotes, Some("site"), false).unwrap_err().contains("[site]"));
    assert!(setup::check(&setup::Remotes::new(), None, false).unwrap_err().contains("[copy]"));
}

#[test]
fn secrets_are_found_in_options_tokens_and_addresses_the_longest_first() {
    let token = r#"{"access_token":"0123456789abcdef"}"#;
    let options = [
        ("type", "sftp"),
        ("url", "https://me:pw@host"),
        ("SFTP_PASS", "hunter22"),
        ("key_use_agent", "true"),
        ("token", token),
    ];
    let found = setup::secrets(options.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
    assert_eq!(found, [token, "0123456789abcdef", "hunter22", "me:pw"]);
}

#[test]
fn an_encoded_key_is_one_line_and_differs_from_one_that_has_the_symbols() {
    assert_eq!(encoded("a b/ü\n\t\x7f"), "a b/ü␊␉␡");
    assert_eq!(encoded("␊␡"), "‛␊‛␡");
}

#[test]
fn a_listing_has_objects_and_markers_but_no_directories() {
    let with_sum = format!("7;5;{};a;b", "ab".repeat(16));
    let lines = Lines::of([with_sum.as_str(), "8;0;0;empty", "0;-1;;marker/", "9;-1;;directory/"]).unwrap();
    let mut found = Vec::new();
    lines.objects(|key, stamp, sum| found.push((key.to_owned(), stamp, sum))).unwrap();
    let expected = [
        ("a;b".to_owned(), Some(Stamp { time: 7, size: 5 }), Some([0xab_u8; 16])),
        ("empty".to_owned(), Some(Stamp { time: 8, size: 0 }), None),
        ("marker/".to_owned(), None, None),
    ];
    assert_eq!(found, expected);
    assert!(Lines::of(["2026-01-02 03:00:00;5;;a"]).unwrap().objects(|_, _, _| {}).is_err());
}

#[test]
fn a_sample_fits_its_budget_or_is_the_smallest_object() {
    let all = [("a", 6), ("b", 5), ("c", 4)];
    assert_eq!(rehearse::within(&all, 10), [("a", 6), ("c", 4)]);
    assert_eq!(rehearse::within(&all, 3), [("c", 4)]);
    assert!(rehearse::within(&[], 3).is_empty());
}

#[test]
fn a_withdrawn_permit_ends_the_work() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let permits = Permits(Some(file.path().to_owned()));
    let write = |verdict: Verdict| {
        let permit = Permit { at: Time::new(at("03:00:00")), verdict };
        std::fs::write(file.path(), json!(permit).to_string()).unwrap();
    };
    Permits(None).begin().unwrap();
    permits.check().unwrap();
    write(Verdict::Go);
    permits.begin().unwrap();
    write(Verdict::Stop("of a loss".to_owned()));
    assert_eq!(permits.check().unwrap_err().0.message, "The run was stopped, because of a loss.");
    assert!(permits.begin().is_err() && permits.confirm().is_err());
}

#[test]
fn the_words_of_a_restore_target_parse_back() {
    let text = |it: &str| Some(it.to_owned());
    let object = RestoreTarget {
        bucket: text("a"),
        key: text("-rf $(id)"),
        version: text(RUN),
        to: text("b"),
        ..RestoreTarget::default()
    };
    for given in [object, RestoreTarget { all: true, run: text(RUN), ..RestoreTarget::default() }] {
        let words =
            ["garage-holdfast", "copy", "restore"].map(str::to_owned).into_iter().chain(given.words());
        let parsed = crate::cli::Cli::try_parse_from(words).unwrap();
        let crate::cli::Command::Copy(args) = parsed.command else { unreachable!() };
        let Command::Restore { target, .. } = args.command else { unreachable!() };
        assert_eq!(format!("{target:?}"), format!("{given:?}"));
    }
}

#[rstest]
#[case::nothing_accepted("", "a b", 70, true)]
#[case::one("--accept=a", "b", 30, false)]
#[case::all("--accept=* --accept-at-most=70", "", 0, false)]
#[case::more_than_was_refused("--accept=a --accept-at-most=39", "a b", 70, true)]
#[case::another_bucket("--accept=c", "a b", 70, true)]
fn an_acceptance_covers_only_what_was_refused(
    #[case] flags: &str,
    #[case] refused: &str,
    #[case] replaced: usize,
    #[case] is_another: bool,
) {
    #[derive(clap::Parser)]
    struct Flags {
        #[command(flatten)]
        limits: Limits,
    }
    let limits = Flags::parse_from(["run"].into_iter().chain(flags.split_whitespace())).limits;
    let extent = |replaced| Extent { origin: Origin::Other, existing: 100, replaced };
    let judged = limits.judge(&[("a", extent(40)), ("b", extent(30))]);
    let names: Vec<&str> = judged.refused.iter().map(|it| it.0).collect();
    assert_eq!((&*names.join(" "), judged.replaced, judged.is_another_site), (refused, replaced, is_another));
}

#[test]
fn only_a_key_that_no_client_has_touched_is_recorded_skipped_or_damaged() {
    let stamp = |size: u64| Some(Stamp { time: 7, size });
    let [copied, missing, shorter] =
        [stamp(5), None, stamp(4)].map(|copy| Row { site: stamp(5), copy, recorded: None });
    let mut evidence = Evidence { sample: [("a".to_owned(), None)].into(), ..Evidence::default() };
    for (site_time, md5, is_stable) in [(0, None, false), (7, Some([1; 16]), true)] {
        assert_eq!(evidence.recorded("a", &copied), Some(Recorded { site_time, copy_time: 7, size: 5, md5 }));
        assert_eq!(
            [copied, missing, shorter].map(|row| evidence.is_skipped("a", &row)),
            [false, is_stable, is_stable]
        );
        assert_eq!(!evidence.damaged().is_empty(), is_stable);
        assert_eq!(evidence.recorded("a", &shorter).unwrap().site_time, 0);
        evidence.stable.insert("a".to_owned(), Some([1; 16]));
    }
    assert!(evidence.is_skipped("a//b", &missing) && evidence.recorded("a", &missing).is_none());
}
