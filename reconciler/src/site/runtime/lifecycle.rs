//! Garage's record of the last day that its lifecycle worker completed: the file `lifecycle_worker_state` next to its
//! tables (N23).
//!
//! If the record is from an earlier day, Garage runs the lifecycle worker at startup. A member that was down would run
//! it on stale tables. A later day in the record postpones the work until the tables have been compared.

use jiff::civil::Date;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

/// The record's file name in `metadata_dir`.
pub const FILE: &str = "lifecycle_worker_state";
/// An upper bound on the length of Garage's record.
pub const LONGEST: usize = 256;

/// The bytes before the date: Garage's format marker, a MessagePack map of one entry, its key, and the header of a ten-byte
/// string.
const BEFORE_THE_DAY: &[u8] = b"G09lwp\x81\xaelast_completed\xaa";

/// The tables of a member that returned are compared within minutes, and filled within hours.
const MIN_DELAY: SignedDuration = SignedDuration::from_hours(12);
/// The largest time zone offset, for a Garage that counts days in local time.
const EASTERNMOST: SignedDuration = SignedDuration::from_hours(14);

/// What becomes of the note.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Note {
    /// The new record: completed up to and including this day. Garage resumes after it.
    Later(Vec<u8>, Date),
    /// It stays: it names a day that is late enough.
    LateEnough(Date),
    /// It stays: it is not in the form that Garage 2 gives it.
    Foreign,
}

/// Postpones the lifecycle worker's next run far enough. `local_days`: Garage counts days in local time.
pub fn put_off(note: &[u8], now: Timestamp, local_days: bool) -> Note {
    // Garage writes the file in place, so a power cut can leave it empty or zeroed.
    let day = if note.iter().all(|byte| *byte == 0) {
        None
    } else {
        let day = note.strip_prefix(BEFORE_THE_DAY).and_then(|day| std::str::from_utf8(day).ok());
        match day.and_then(|day| day.parse::<Date>().ok().filter(|date| date.to_string() == day)) {
            Some(day) => Some(day),
            None => return Note::Foreign,
        }
    };
    let room = if local_days { MIN_DELAY + EASTERNMOST } else { MIN_DELAY };
    let until = Offset::UTC.to_datetime(now.saturating_add(room).unwrap_or(now)).date();
    match day {
        Some(day) if day >= until => Note::LateEnough(day),
        _ => Note::Later([BEFORE_THE_DAY, until.to_string().as_bytes()].concat(), until),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use super::*;

    /// As Garage 2.0.0 and 2.5.0 write it.
    fn note(day: &str) -> Vec<u8> {
        [b"G09lwp\x81\xaelast_completed\xaa", day.as_bytes()].concat()
    }

    fn at(time: &str) -> Timestamp {
        time.parse().unwrap()
    }

    #[rstest::rstest]
    #[case::after_days("2026-03-01", "2026-03-05T09:00:00Z", Some("2026-03-05"))]
    #[case::over_midnight("2026-03-04", "2026-03-05T00:01:00Z", Some("2026-03-05"))]
    #[case::of_today("2026-03-05", "2026-03-05T09:00:00Z", None)]
    #[case::shortly_before_midnight("2026-03-05", "2026-03-05T23:50:00Z", Some("2026-03-06"))]
    #[case::put_off_already("2026-03-06", "2026-03-05T23:55:00Z", None)]
    #[case::at_the_end_of_a_year("2026-12-30", "2026-12-31T18:00:00Z", Some("2027-01-01"))]
    #[case::with_a_clock_that_is_behind("2026-03-05", "1970-01-01T00:00:10Z", None)]
    fn the_next_run_is_at_least_half_a_day_away(
        #[case] day: &str,
        #[case] now: &str,
        #[case] later: Option<&str>,
    ) {
        let expected = match later {
            Some(later) => Note::Later(note(later), later.parse().unwrap()),
            None => Note::LateEnough(day.parse().unwrap()),
        };
        assert_eq!(put_off(&note(day), at(now), false), expected);
    }

    /// Garage's day may be up to 14 hours ahead of UTC and 12 behind it; its next run comes when the noted day is over.
    #[test]
    fn in_no_time_zone_is_the_next_run_sooner() {
        for hour in 0..48 {
            let now = at("2026-03-05T00:30:00Z") + SignedDuration::from_hours(hour);
            let Note::Later(_, day) = put_off(&note("2026-03-01"), now, true) else { panic!("{now}") };
            for zone in -12..=14 {
                let next = day.tomorrow().unwrap().at(0, 0, 0, 0);
                let next = Offset::constant(zone).to_timestamp(next).unwrap();
                assert!(next.duration_since(now) >= MIN_DELAY, "{now}, {zone}: {next}");
            }
        }
    }

    #[test]
    fn what_a_power_cut_left_of_the_note_counts_as_no_day() {
        for left in [&b""[..], &[0; 32]] {
            let written = put_off(left, at("2026-03-05T09:00:00Z"), false);
            assert_eq!(written, Note::Later(note("2026-03-05"), "2026-03-05".parse().unwrap()));
        }
    }

    #[test]
    fn a_note_in_another_form_stays() {
        let other = |change: fn(&mut Vec<u8>)| {
            let mut note = note("2026-03-01");
            change(&mut note);
            note
        };
        for foreign in [
            b"text".to_vec(),
            other(|note| note[1] = b'1'),
            other(|note| note[6] = 0x82),
            other(|note| note.push(0)),
            other(|note| note.truncate(20)),
            other(|note| *note.last_mut().unwrap() = b'x'),
            other(|note| note[30] = b'9'),
            b"G09lwp\x81\xaelast_completed\xc0".to_vec(),
        ] {
            let evaluated = put_off(&foreign, at("2026-03-05T09:00:00Z"), false);
            assert_eq!(evaluated, Note::Foreign, "{:?}", String::from_utf8_lossy(&foreign));
        }
    }
}
