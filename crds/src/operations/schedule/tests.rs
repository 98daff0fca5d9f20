#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn cadence(spec: Value) -> Option<Result<Cadence, Invalid>> {
    Plan::of(&serde_json::from_value(spec).unwrap()).cadence
}

fn at(text: &str) -> Time {
    Time::new(text.parse().unwrap())
}

#[test]
fn a_schedule_fires_at_its_local_time_and_once_when_daylight_saving_skips_or_repeats_it() {
    for (schedule, zone, after, expected) in [
        ("0 3 * * 0", "", "2026-01-01T00:00:00Z", ["2026-01-04T03:00:00Z", "2026-01-11T03:00:00Z"]),
        (" 0  3 ? * sun\n", "", "2026-01-04T03:00:00Z", ["2026-01-11T03:00:00Z", "2026-01-18T03:00:00Z"]),
        ("@weekly", "Asia/Tokyo", "2026-01-01T00:00:00Z", ["2026-01-03T15:00:00Z", "2026-01-10T15:00:00Z"]),
        ("0 2/12 * * *", "Etc/UTC", "2026-01-01T00:00:00Z", ["2026-01-01T02:00:00Z", "2026-01-01T14:00:00Z"]),
        ("0 0 13 * 5", "", "2026-01-08T00:00:00Z", ["2026-01-09T00:00:00Z", "2026-01-13T00:00:00Z"]),
        ("0 0 29 2 *", "", "2026-01-01T00:00:00Z", ["2028-02-29T00:00:00Z", "2032-02-29T00:00:00Z"]),
        (
            "30 2 * * *",
            "Europe/Paris",
            "2026-03-28T12:00:00Z",
            ["2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z"],
        ),
        (
            "30 2 * * *",
            "Europe/Paris",
            "2026-10-24T12:00:00Z",
            ["2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"],
        ),
    ] {
        let cadence = cadence(json!({"schedule": schedule, "timeZone": zone})).unwrap().unwrap();
        let first = cadence.next(at(after), 0).unwrap();
        assert_eq!([first, cadence.next(first, 0).unwrap()], expected.map(at), "{schedule} {zone}");
    }
}

#[test]
fn a_bad_value_is_named_with_its_field_and_the_next_step() {
    for (spec, words) in [
        (json!({"interval": "7d"}), r#"interval: "7d" is not a duration; write it in hours, such as 168h"#),
        (json!({"interval": "-24h"}), "is not a duration"),
        (json!({"interval": "59m"}), r#"interval: "59m" is shorter than 1h; use a longer"#),
        (json!({"interval": "0"}), "is shorter than 1h"),
        (json!({"interval": "9000h"}), "is longer than a year; use at most"),
        (json!({"interval": "24h", "schedule": "@daily"}), r#"with schedule "@daily"; remove one"#),
        (json!({"schedule": "weekly"}), r#"schedule: "weekly" is not a cron schedule; write minute"#),
        (json!({"schedule": "0 0 3 * * 0"}), "is not a cron schedule"),
        (json!({"schedule": "0 24 * * *"}), "is not a cron schedule"),
        (json!({"schedule": "@reboot"}), "is not a cron schedule"),
        (json!({"schedule": "@every 24h"}), "use interval instead"),
        (json!({"schedule": "CRON_TZ=UTC 0 3 * * 0"}), "move it to timeZone"),
        (json!({"schedule": "* 3 * * 0"}), "fires more than once an hour; put a single number"),
        (json!({"schedule": "0,59 0 1 1 *"}), "fires more than once an hour"),
        (json!({"schedule": "0 3 30 2 *"}), "never comes; correct the day"),
        (
            json!({"schedule": "@daily", "timeZone": "Paris"}),
            r#"timeZone: "Paris" is not a known time zone; use"#,
        ),
        (json!({"schedule": "@daily", "timeZone": "Local"}), "is not a known time zone"),
    ] {
        let message = cadence(spec).unwrap().unwrap_err().to_string();
        assert!(message.starts_with("spec.layoutManagement.redundancyVerification."), "{message}");
        assert!(message.contains(words), "{message}");
    }
}

#[test]
fn empty_and_null_values_are_unset_and_the_spelling_of_a_value_does_not_change_it() {
    assert!(cadence(json!({"interval": "", "schedule": null, "timeZone": "Europe/Paris"})).is_none());
    let text = |spec| cadence(spec).unwrap().unwrap().to_string();
    assert_eq!(text(json!({"interval": "168h0m0s", "schedule": " "})), "every 168h");
    assert_eq!(text(json!({"interval": "1h"})), text(json!({"interval": "60m"})));
    assert_eq!(text(json!({"schedule": "0  3 * * 0\n"})), "0 3 * * 0 (UTC)");
}

#[test]
fn admission_validates_a_changed_schedule_in_both_versions_and_leaves_an_unchanged_one() {
    use crate::resources::convert::{Version, convert_value};
    use crate::validate::{Kind, Lookup, Operation, Request, validate};
    let bad =
        json!({"schedule": "* * * * *", "timeZone": "Europe/Paris", "interval": "", "afterOutage": true});
    for version in [Version::V1beta1, Version::V1beta2] {
        let object = |verification: &Value| {
            let written = json!({
                "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "a"},
                "spec": {"storage": {"replicas": 0}, "layoutManagement": {"redundancyVerification": verification}},
            });
            let converted = convert_value(&written, version).unwrap();
            for object in [&converted, &convert_value(&converted, Version::V1beta2).unwrap()] {
                assert_eq!(object["spec"]["layoutManagement"], written["spec"]["layoutManagement"]);
            }
            converted.to_string()
        };
        let verdict = |old: &Value, new: &Value| {
            let (old, new) = (object(old), object(new));
            let request = Request::from_json(
                Kind::GarageCluster,
                Operation::Update,
                version,
                "",
                Some(&old),
                Some(&new),
            );
            validate(&request.unwrap(), &Lookup::default())
        };
        assert!(verdict(&json!({}), &bad).refusal.unwrap().message.starts_with("V33 "));
        assert_eq!(verdict(&bad, &bad).refusal, None);
        assert_eq!(verdict(&bad, &json!({})).refusal, None);
        let unused = verdict(&json!({}), &json!({"interval": "24h", "timeZone": "Europe/Paris"}));
        assert!(unused.refusal.is_none() && unused.warnings[0].contains("has no effect"), "{unused:?}");
    }
}

proptest! {
    #[test]
    fn an_accepted_schedule_has_a_later_time_and_never_two_within_an_hour(
        fields in proptest::collection::vec(r"\*|\*|[0-6]|[1-6]|[1-3][0-9]|\*/[0-9]|[0-3]-[2-6]|[1-3],[2-6]|L|[0-6]#[0-6]", 5),
        second in 0..4_000_000_000_i64,
    ) {
        if let Ok(cadence) = cadence(json!({"schedule": fields.join(" ")})).unwrap() {
            let now = Time::new(jiff::Timestamp::from_second(second).unwrap());
            let first = cadence.next(now, 0).unwrap();
            prop_assert!(first > now);
            prop_assert!(cadence.next(first, 0).unwrap().seconds_since(first) >= SHORTEST);
        }
    }

    #[test]
    fn any_text_is_parsed_or_refused_in_one_short_line(text in r"[-0-9*/,?#LW@+ a-z.é\n]{0,24}|\PC{0,300}") {
        for spec in [json!({"schedule": text}), json!({"interval": text}), json!({"schedule": "@daily", "timeZone": text})] {
            if let Some(Err(invalid)) = cadence(spec) {
                let message = invalid.to_string();
                prop_assert!(!message.contains('\n') && message.chars().count() < 1024);
            }
        }
    }
}
