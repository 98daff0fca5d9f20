//! Terminal input and output that the standalone commands and the kubectl plugin share.

pub mod buckets;
pub mod code;
pub mod disks;
pub mod nodes;
pub mod progress;
pub mod prompt;
pub mod screen;
pub use holdfast_crds::text::shell;
pub mod style;

use std::time::Duration;

/// Parses a flag's value such as `90s` or `1h30m`. The error says how to write one.
pub fn duration(text: &str) -> Result<Duration, String> {
    let wrong = || format!("{text:?} is not a duration; use a value such as 90s, 30m or 12h");
    let span: jiff::Span = text.parse().map_err(|_| wrong())?;
    let duration = span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).map_err(|_| wrong())?;
    if duration.is_zero() {
        return Err(wrong());
    }
    duration.try_into().map_err(|_| wrong())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_timeout_is_a_positive_duration_with_a_unit() {
        assert_eq!(duration("1h30m").unwrap().as_secs(), 5400);
        assert_eq!(duration("90s").unwrap().as_secs(), 90);
        assert_eq!(duration("2d").unwrap().as_secs(), 172_800);
        for bad in ["", "1mo", "12", "0s", "-5m", "soon"] {
            assert!(duration(bad).unwrap_err().contains("12h"), "{bad}");
        }
    }
}
