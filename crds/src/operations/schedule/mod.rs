//! When proofs start automatically: the parsed form of `spec.layoutManagement.redundancyVerification` (V33).

mod cron;
#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use self::cron::Cron;
use crate::ids::Quoted;
use crate::reports::status::Time;
use crate::resources::spec::RedundancyVerification;
use crate::text::units::DurationText;

/// The shortest time between two scheduled proofs, in seconds. Even the proof of an empty site takes a quarter of that.
pub const SHORTEST: i64 = 3600;

/// The longest interval, in seconds.
const LONGEST: i64 = 366 * 24 * 3600;

/// Which proofs start automatically. By default, none does.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The interval or the cron schedule, or why it cannot be used.
    pub cadence: Option<Result<Cadence, Invalid>>,
    /// Whether a proof follows an outage that invalidated the last one.
    pub after_outage: bool,
}

impl Plan {
    /// Reads the spec. An empty text counts as unset, because that is what an unset variable of a Git tool leaves.
    pub fn of(spec: &RedundancyVerification) -> Self {
        let cadence = match written(spec) {
            [None, None, _] => None,
            [Some(interval), None, _] => Some(Cadence::parse_interval(interval)),
            [None, Some(schedule), zone] => Some(Cadence::parse_cron(schedule, zone)),
            [Some(interval), Some(schedule), _] => Some(Err(Invalid::new(
                Field::Interval,
                format!(
                    "{} is set together with schedule {}; remove one of them",
                    Quoted(interval),
                    Quoted(schedule)
                ),
            ))),
        };
        Self { cadence, after_outage: spec.after_outage.unwrap_or(false) }
    }

    /// Whether nothing is asked for.
    pub const fn is_off(&self) -> bool {
        self.cadence.is_none() && !self.after_outage
    }
}

/// The interval, the schedule and the time zone.
pub(crate) fn written(spec: &RedundancyVerification) -> [Option<&str>; 3] {
    [&spec.interval, &spec.schedule, &spec.time_zone]
        .map(|text| text.as_deref().map(str::trim).filter(|text| !text.is_empty()))
}

/// An interval or a cron schedule. It is displayed in a normalized form, which changes only if its times may change.
#[derive(Debug, Clone)]
pub struct Cadence {
    rule: Rule,
    text: String,
}

#[derive(Debug, Clone)]
enum Rule {
    /// Seconds after the end of the last proof.
    Interval(i64),
    Cron(Box<Cron>),
}

impl Cadence {
    /// A proof this long after the last one. The error says what is wrong with the value.
    pub fn every(interval: Duration) -> Result<Self, &'static str> {
        match i64::try_from(interval.as_secs()) {
            Ok(..SHORTEST) => Err("is shorter than 1h; use a longer interval, such as 168h for a week"),
            Ok(seconds @ ..=LONGEST) => Ok(Self {
                rule: Rule::Interval(seconds),
                text: format!("every {:#}", jiff::SignedDuration::from_secs(seconds)),
            }),
            _ => Err("is longer than a year; use at most 8784h"),
        }
    }

    /// The schedule of `spec.offSiteCopy`.
    pub fn of_copies(schedule: Option<&str>, zone: Option<&str>) -> Result<Self, Invalid> {
        let [schedule, zone] =
            [schedule, zone].map(|text| text.map(str::trim).filter(|text| !text.is_empty()));
        Self::parse_cron(schedule.unwrap_or(super::off_site::SCHEDULE), zone).map_err(
            |Invalid { field, why }| {
                Invalid::new(
                    if field == Field::TimeZone { Field::CopyTimeZone } else { Field::CopySchedule },
                    why,
                )
            },
        )
    }

    fn parse_interval(text: &str) -> Result<Self, Invalid> {
        let duration = text.parse::<DurationText>().and_then(|text| text.duration());
        duration
            .map_err(|_| "is not a duration; write it in hours, such as 168h for a week")
            .and_then(Self::every)
            .map_err(|why| Invalid::new(Field::Interval, format!("{} {why}", Quoted(text))))
    }

    fn parse_cron(text: &str, zone: Option<&str>) -> Result<Self, Invalid> {
        let rule = Rule::Cron(Box::new(Cron::parse(text, zone)?));
        let fields = text.split_whitespace().collect::<Vec<_>>().join(" ");
        Ok(Self { rule, text: format!("{fields} ({})", zone.unwrap_or("UTC")) })
    }

    /// The first time for a proof after `time`, but more than `at_least` seconds later. `None` beyond the end of the calendar.
    pub fn next(&self, time: Time, at_least: i64) -> Option<Time> {
        match &self.rule {
            Rule::Interval(seconds) => Some(time.plus_seconds(at_least.max(*seconds))),
            Rule::Cron(cron) => cron.next(time.plus_seconds(at_least)),
        }
    }
}

impl fmt::Display for Cadence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A field of `redundancyVerification` or `offSiteCopy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    Interval,
    Schedule,
    TimeZone,
    CopySchedule,
    CopyTimeZone,
}

impl Field {
    pub(crate) const fn path(self) -> &'static [&'static str] {
        match self {
            Self::Interval => &["spec", "layoutManagement", "redundancyVerification", "interval"],
            Self::Schedule => &["spec", "layoutManagement", "redundancyVerification", "schedule"],
            Self::CopySchedule => &["spec", "offSiteCopy", "schedule"],
            Self::CopyTimeZone => &["spec", "offSiteCopy", "timeZone"],
            Self::TimeZone => &["spec", "layoutManagement", "redundancyVerification", "timeZone"],
        }
    }
}

/// A value that cannot be used. The message has the field, the value and the next step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {why}", field.path().join("."))]
pub struct Invalid {
    pub(crate) field: Field,
    why: String,
}

impl Invalid {
    const fn new(field: Field, why: String) -> Self {
        Self { field, why }
    }
}
