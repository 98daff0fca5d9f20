//! Quantities and durations as specs write them.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use bytesize::ByteSize;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, de};

/// Why a quantity or a duration could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidUnit(String);

/// A Kubernetes quantity (`2Ti`, `500M`, `1.5Gi`, a plain number), kept as it was written.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
#[serde(transparent)]
pub struct Quantity(String);

/// What the API server checks a quantity against.
const QUANTITY_PATTERN: &str = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$";

impl Quantity {
    /// As it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// A quantity of this many bytes.
    pub fn from_bytes(bytes: u64) -> Self {
        Self(bytes.to_string())
    }

    /// Its value in whole units, bytes for a size; a fraction counts as one more.
    pub fn bytes(&self) -> Result<u64, InvalidUnit> {
        whole(&self.0).ok_or_else(|| {
            InvalidUnit(format!(
                "a quantity is a non-negative number with an optional suffix, such as 2Ti; {:?} is invalid or too large",
                self.0
            ))
        })
    }
}

/// A quantity as `digits * 10^ten * 2^two`, without its sign.
struct Scaled {
    digits: u128,
    ten: i32,
    two: u32,
}

impl Scaled {
    /// Every form that Kubernetes takes: a fraction, a suffix from `n` to `E` or from `Ki` to `Ei`, or an exponent.
    fn read(text: &str) -> Option<Self> {
        let number_end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
        let (number, suffix) = text.split_at(number_end);
        let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
        if integer.is_empty() && fraction.is_empty() || fraction.contains('.') {
            return None;
        }
        let fraction = fraction.trim_end_matches('0');
        let digits: u128 = format!("0{integer}{fraction}").parse().ok()?;
        let (ten, two) = match suffix {
            "" => (0, 0),
            "n" => (-9, 0),
            "u" => (-6, 0),
            "m" => (-3, 0),
            "k" => (3, 0),
            "M" => (6, 0),
            "G" => (9, 0),
            "T" => (12, 0),
            "P" => (15, 0),
            "E" => (18, 0),
            "Ki" => (0, 10),
            "Mi" => (0, 20),
            "Gi" => (0, 30),
            "Ti" => (0, 40),
            "Pi" => (0, 50),
            "Ei" => (0, 60),
            exponent => (exponent.strip_prefix(['e', 'E'])?.parse::<i32>().ok()?, 0),
        };
        Some(Self { digits, ten: ten.checked_sub(i32::try_from(fraction.len()).ok()?)?, two })
    }

    /// In units of `10^unit`, rounded up; `None` where it is too much to count.
    fn count(&self, unit: i32) -> Option<u128> {
        if self.digits == 0 {
            return Some(0);
        }
        let value = self.digits.checked_mul(1 << self.two)?;
        let ten = self.ten.checked_sub(unit)?;
        match (ten >= 0, 10u128.checked_pow(ten.unsigned_abs())) {
            (true, power) => value.checked_mul(power?),
            (false, Some(power)) => Some(value.div_ceil(power)),
            (false, None) => Some(1),
        }
    }
}

fn whole(text: &str) -> Option<u64> {
    u64::try_from(Scaled::read(text.strip_prefix('+').unwrap_or(text))?.count(0)?).ok()
}

/// A number with its noun: `1 object`, `2 objects`.
pub fn count<N: std::fmt::Display + Copy + TryInto<u64>>(number: N, noun: &str) -> String {
    let is_one = number.try_into().is_ok_and(|number| number == 1);
    format!("{number} {noun}{}", if is_one { "" } else { "s" })
}

/// A size in binary units with one decimal, such as `19.5 KiB`. Garage's counters are signed; a negative one is shown in bytes.
pub fn binary_size(bytes: i64) -> String {
    u64::try_from(bytes)
        .map_or_else(|_| format!("{bytes} B"), |bytes| ByteSize(bytes).display().iec().to_string())
}

/// A size in decimal units, such as `1.5 kB` or `75 GB`. It is rounded down, so that free space is never overstated.
pub fn decimal_size(bytes: u64) -> String {
    let exponent = bytes.checked_ilog10().unwrap_or(0);
    let has_decimal = exponent.is_multiple_of(3);
    let last_digit = 10u64.pow((exponent / 3 * 3).saturating_sub(has_decimal.into()));
    format!("{:.*}", usize::from(has_decimal), ByteSize(bytes - bytes % last_digit).display().si())
}

/// A size for a message, coarse enough that the message does not change with every write.
pub fn coarse_size(bytes: u128) -> String {
    if bytes >= 10 << 30 { format!("{} GiB", bytes >> 30) } else { format!("{} MiB", bytes >> 20) }
}

/// The value of a quantity in billionths, or `None` if it is invalid. The API server treats two texts with the same value as
/// equal: it normalizes the notation (`1000m` to `1`, `1024Pi` to `1Ei`), has no finer precision, and caps values at the
/// largest 64-bit number.
pub fn amount(text: &str) -> Option<i128> {
    const MOST: i128 = i64::MAX as i128 * 1_000_000_000;
    let negative = text.starts_with('-');
    let scaled = Scaled::read(text.strip_prefix(['+', '-']).unwrap_or(text))?;
    let billionths =
        scaled.count(-9).and_then(|count| i128::try_from(count).ok()).map_or(MOST, |c| c.min(MOST));
    Some(if negative { -billionths } else { billionths })
}

impl FromStr for Quantity {
    type Err = InvalidUnit;
    fn from_str(s: &str) -> Result<Self, Self::Err> {
        let quantity = Self(s.to_owned());
        quantity.bytes().map(|_| quantity)
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Quantity {
    // Lenient: a quantity that cannot be counted is found where it is counted, and is named there.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Quantity;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a quantity: a string or a number")
            }
            fn visit_str<E: de::Error>(self, v: &str) -> Result<Quantity, E> {
                Ok(Quantity(v.to_owned()))
            }
            fn visit_u64<E: de::Error>(self, v: u64) -> Result<Quantity, E> {
                Ok(Quantity(v.to_string()))
            }
            fn visit_i64<E: de::Error>(self, v: i64) -> Result<Quantity, E> {
                Ok(Quantity(v.to_string()))
            }
            fn visit_f64<E: de::Error>(self, v: f64) -> Result<Quantity, E> {
                Ok(Quantity(v.to_string()))
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

impl JsonSchema for Quantity {
    fn schema_name() -> Cow<'static, str> {
        "Quantity".into()
    }
    fn inline_schema() -> bool {
        true
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "anyOf": [{ "type": "integer" }, { "type": "string" }],
            "pattern": QUANTITY_PATTERN,
            "x-kubernetes-int-or-string": true,
        })
    }
}

/// A duration as Kubernetes objects write it (`300s`, `1h30m`, `1.5s`), kept as it was written.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DurationText(String);

impl DurationText {
    /// As it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Its length; a negative one is refused.
    pub fn duration(&self) -> Result<Duration, InvalidUnit> {
        length(&self.0).ok_or_else(|| {
            InvalidUnit(format!("a duration is written like 300s or 1h30m; {:?} is not one", self.0))
        })
    }
}

/// Reads what Go's `time.ParseDuration` reads, because stored objects may use any of its forms. jiff refuses some of them, such
/// as `0`, `.5s` and `30s5m`, and `kube::core::Duration` panics for others, such as `1h-5m`.
fn length(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    let mut total: u128 = 0;
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, tail) = rest.split_at(end);
        let (unit, nanos) = [
            ("ns", 1),
            ("us", 1_000),
            ("µs", 1_000),
            ("μs", 1_000),
            ("ms", 1_000_000),
            ("s", 1_000_000_000),
            ("m", 60_000_000_000),
            ("h", 3_600_000_000_000_u128),
        ]
        .into_iter()
        .find(|(unit, _)| tail.starts_with(unit))?;
        let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
        if integer.is_empty() && fraction.is_empty() || fraction.contains('.') {
            return None;
        }
        let digits: u128 = format!("{integer}{fraction}").parse().ok()?;
        let divisor = 10u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
        total = total.checked_add(digits.checked_mul(nanos)? / divisor)?;
        rest = &tail[unit.len()..];
    }
    // As in Go, a duration is a signed 64-bit number of nanoseconds.
    i64::try_from(total).ok().and_then(|n| u64::try_from(n).ok()).map(Duration::from_nanos)
}

impl FromStr for DurationText {
    type Err = InvalidUnit;
    fn from_str(s: &str) -> Result<Self, Self::Err> {
        let text = Self(s.to_owned());
        text.duration().map(|_| text)
    }
}

impl fmt::Display for DurationText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl JsonSchema for DurationText {
    fn schema_name() -> Cow<'static, str> {
        "Duration".into()
    }
    fn inline_schema() -> bool {
        true
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string" })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn quantities_are_counted_in_whole_units_rounded_up() {
        for (text, bytes) in [
            ("2Ti", 2_199_023_255_552),
            ("1Ki", 1024),
            ("500M", 500_000_000),
            ("1.5Gi", 1_610_612_736),
            ("1e3", 1000),
            ("1E3", 1000),
            ("1E", 1_000_000_000_000_000_000),
            ("100m", 1),
            ("0.0001Ki", 1),
            (".5k", 500),
            ("5.", 5),
            ("+7", 7),
            ("0", 0),
            ("1n", 1),
        ] {
            assert_eq!(Quantity(text.to_owned()).bytes(), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn a_quantity_amounts_to_the_same_in_every_notation() {
        for (one, other) in [
            ("500000u", "500m"),
            ("1000e6", "1e9"),
            ("1024Pi", "1Ei"),
            ("1000m", "1"),
            ("1E3", "1k"),
            ("1E", "1000P"),
            ("0.5", "500000000n"),
            ("1.50", "1500m"),
            ("0.1Ki", "102400m"),
            ("-1000m", "-1"),
            ("+1", "1"),
            ("0.1n", "1n"),
            ("100Ei", "9223372036854775807"),
            ("0", "0Ki"),
        ] {
            assert_eq!(amount(one), amount(other), "{one} and {other}");
            assert!(amount(one).is_some(), "{one}");
        }
        assert_ne!(amount("1"), amount("1Ki"));
        assert_ne!(amount("1"), amount("-1"));
        for text in ["", "-", "x", "1Zi", "1 Gi", "1e", "1.2.3", "--1"] {
            assert_eq!(amount(text), None, "{text:?}");
        }
    }

    #[test]
    fn what_is_no_countable_quantity_is_refused_by_name() {
        for text in ["", "-1", "1.2.3", "x", "1Zi", "1e", "Ki", ".", "99999999999999999999999", "100Ei"] {
            assert!(Quantity(text.to_owned()).bytes().is_err(), "{text}");
        }
    }

    #[test]
    fn a_quantity_may_be_written_as_a_number() {
        assert_eq!(serde_json::from_value::<Quantity>(json!(2048)).unwrap().bytes(), Ok(2048));
        assert_eq!(serde_json::from_value::<Quantity>(json!("2Ki")).unwrap().bytes(), Ok(2048));
    }

    #[test]
    fn durations_read_as_in_go() {
        for (text, millis) in [
            ("300s", 300_000),
            ("1h30m", 5_400_000),
            ("1.5s", 1500),
            ("0", 0),
            ("100ms", 100),
            (".5s", 500),
            ("30s5m", 330_000),
            ("1.5h30m", 7_200_000),
        ] {
            assert_eq!(DurationText(text.to_owned()).duration(), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "5", "s", "-5s", "1d", "1.2.3s", ".s", "1h-5m", "99999999999999999999h"] {
            assert!(DurationText(text.to_owned()).duration().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_a_reader_fail_otherwise_than_by_a_refusal(text in "\\PC{0,12}|[0-9.]{0,40}[a-zA-Z0-9]{0,12}") {
            let _ = (Quantity(text.clone()).bytes(), amount(&text));
            let _ = DurationText(text).duration();
        }

        #[test]
        fn whole_bytes_read_back(bytes in any::<u64>()) {
            prop_assert_eq!(Quantity::from_bytes(bytes).bytes(), Ok(bytes));
        }
    }

    #[test]
    fn a_size_is_shown_in_the_unit_that_fits() {
        for (bytes, text) in [
            (0, "0 B"),
            (999, "999 B"),
            (1500, "1.5 kB"),
            (9999, "9.9 kB"),
            (999_999, "999 kB"),
            (1_000_000_000, "1.0 GB"),
            (75_031_764_992, "75 GB"),
            (8_000_000_000_000_000, "8.0 PB"),
            (u64::MAX, "18 EB"),
        ] {
            assert_eq!(decimal_size(bytes), text);
        }
        for (bytes, text) in [
            (-2048, "-2048 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (20_000, "19.5 KiB"),
            (i64::MAX, "8.0 EiB"),
        ] {
            assert_eq!(binary_size(bytes), text);
        }
    }
}
