//! V33: the interval or the schedule of automatic proofs, and the schedule of off-site copies.

use super::Rule;
use super::about::{About, Findings};
use super::view::ClusterView;
use crate::ids::Quoted;
use crate::operations::schedule::{Cadence, Field, Plan, written};

/// Validates the fields if one of them changed (V3).
pub(super) fn validate(old: Option<&ClusterView<'_>>, new: &ClusterView<'_>) -> Findings {
    let copies =
        new.copy_schedule.as_ref().filter(|it| old.is_none_or(|old| old.copy_schedule.as_ref() != Some(it)));
    if let Some(Err(invalid)) =
        copies.map(|it| Cadence::of_copies(it.schedule.as_deref(), it.time_zone.as_deref()))
    {
        return Err(About::Field(invalid.field.path()).refuse(Rule::V33, format_args!("{invalid}")));
    }
    let Some(spec) = &new.verification else { return Ok(Vec::new()) };
    if old.and_then(|old| old.verification.as_ref()).map(written) == Some(written(spec)) {
        return Ok(Vec::new());
    }
    if let Some(Err(invalid)) = Plan::of(spec).cadence {
        return Err(About::Field(invalid.field.path()).refuse(Rule::V33, format_args!("{invalid}")));
    }
    let [_, None, Some(zone)] = written(spec) else { return Ok(Vec::new()) };
    let path = Field::TimeZone.path();
    let text = format!("{}: {} has no effect without schedule; remove it", path.join("."), Quoted(zone));
    Ok(vec![About::Field(path).warn(text)])
}
