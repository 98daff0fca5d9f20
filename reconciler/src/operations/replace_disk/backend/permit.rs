//! H30: whether the hold of a stopped member allows a step on its disks. Pure.

use holdfast_crds::ids::MemberName;
use holdfast_crds::reports::conditions::{ConditionType, OutOfServiceReason as Reason};
use holdfast_crds::resources::node::GarageNode;

use crate::site_requests::verdict::words;
use crate::site_requests::{Error, SiteView, notice};

/// The reasons that a stopped member's hold reports only while the others answer, keep their quorum, and need nothing from it.
const ALLOWING: [Reason; 3] = [Reason::SafeToService, Reason::Stopped, Reason::NotProven];

/// Checks what the hold says about the other members. The caller checks that this member's process has ended.
pub fn hold_allows(site: &SiteView, member: &MemberName) -> Result<(), Error> {
    let is_unconfirmed = site.has_hold_reason(Reason::TerminationUnconfirmed);
    // With that reason, the hold does not report on the other members.
    let down = site.members().filter(|it| it.status.as_ref().is_some_and(|it| it.in_layout && !it.connected));
    let other = down.filter_map(GarageNode::member).find(|other| is_unconfirmed && other != member);
    let contradicts = |it: &&notice::Notice| it.is_stale() || it.reason == notice::Reason::NodeDown;
    let why = if let Some(other) = other {
        format!("another member, {other}, is down")
    } else if site.has_hold_reason(Reason::QuorumLost) {
        "another member is down or does not answer".to_owned()
    } else if !is_unconfirmed && !ALLOWING.into_iter().any(|reason| site.has_hold_reason(reason)) {
        let reported = site.cluster.condition(ConditionType::NodeLocalOutOfService);
        format!("its hold reports {}", reported.map_or_else(|| "nothing".to_owned(), words))
    } else if let Some(notice) = site.notices.iter().find(contradicts) {
        format!("its hold may be out of date: {}", notice.message)
    } else {
        return Ok(());
    };
    let arguments = site.arguments();
    Err(Error::refused(format!(
        "the site may need the disks of {member}, because {why}. Run `kubectl holdfast wait{arguments} --for hold` and follow its \
         message, or run `kubectl holdfast release{arguments}`"
    )))
}
