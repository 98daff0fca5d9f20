//! Adds the state of a rolling rebuild to the status write. Its turns are the work of `replace_disk_io`.

use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;

use super::Error;
use crate::operations::rebuild;
pub(super) use crate::operations::rebuild::Input;
use crate::status::Parts;

pub(super) fn add_to_status(input: &Input<'_>, now: Timestamp, parts: &mut Parts) -> Result<(), Error> {
    let Some(decision) = rebuild::plan(input, Time::new(now)) else { return Ok(()) };
    parts.remember("memberRebuild", decision.record.as_ref()).map_err(Error::Status)?;
    parts.set_or_remove(ConditionType::MembersRebuilt, decision.condition);
    Ok(())
}
