//! Whether a replacement gets a successor, and the record with which it begins or is taken up again. Pure.

use holdfast_crds::operations::operation::{Kind, Start};
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::removal;
use holdfast_crds::operations::replace_disk::successor::{self, HANDING_OVER, Origin};
use holdfast_crds::operations::replace_disk::{DiskRequest, Record, Selection, Step};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;

use crate::operations::replace_disk::case::{self, Fault};
use crate::site_requests::{Error, SiteView};

/// The token of the request that the annotation `cycle` stands for.
const CYCLE_TOKEN: &str = "cycle";

/// A1: the record of a replacement with a successor; `None` if the member is to be held instead.
pub(in crate::operations::replace_disk) fn plan(
    site: &SiteView,
    request: &DiskRequest,
    record: &Record,
    fault: Option<Fault>,
) -> Result<Option<Record>, Error> {
    let (cluster, member, remedies) = (&site.cluster, &record.member, Remedies::of(&site.cluster));
    let refuse = |what: String| Err(Error::refused(what));
    if let Some(fault) = fault {
        let what = format!("{member} {}", fault.words());
        return match (remedies.permit(Remedy::Rescue), request.add_first) {
            (false, _) => refuse(format!(
                "{what}, and with replication factor 1 no other member has its data. If its disk can still be read, bring it back and \
                 try again. If the disk is dead, restore an off-site copy; see 'With one copy' in the manual"
            )),
            (true, true) => refuse(format!(
                "{what}, so it cannot hand over its data. Bring it back, or run `kubectl holdfast replace-disk{} {member}` without \
                 --add-first",
                site.arguments()
            )),
            (true, false) => Ok(None),
        };
    }
    let is_rescued = remedies.permit(Remedy::Rescue) && (record.was_held || record.unverified);
    if !request.add_first && (remedies.permit(Remedy::Hold) || is_rescued) {
        return Ok(None);
    }
    let cause = if request.add_first { "it is to get a successor" } else { "the site cannot spare it" };
    let options = [
        ("--new", request.new != Selection::All),
        ("--pause", request.pause),
        ("--unverified", record.unverified),
    ];
    let Some(node) = site.record_of(member) else { return Ok(None) };
    if let Err(why) = successor::check(cluster, node) {
        return refuse(format!("{member} stays as it is, because {cause}, and {why}"));
    }
    if let Some((option, _)) = options.into_iter().find(|(_, is_set)| *is_set) {
        return Err(Error::usage(format!(
            "{option} does not apply: {member} keeps running until a successor on new volumes has all its data, because {cause}. Leave \
             the option out. If there is no room for both, see 'Work on a disk with downtime' in the manual"
        )));
    }
    if let Some(other) = removal::requests(cluster, site.members()).first().and_then(|node| node.member()) {
        return refuse(format!("the removal of {other} is requested; finish or withdraw that first"));
    }
    Start::of_member(Kind::Removal, &member.to_string(), false)
        .may_begin(&site.activities())
        .map_err(Error::refused)?;
    let name = successor::name(cluster, &site.members().collect::<Vec<_>>(), member)
        .ok_or_else(|| Error::failed(format!("there is no valid name for a successor of {member}")))?;
    Ok(Some(
        record.with(|it| (it.successor, it.first, it.step) = (Some(name), Step::NewDisks, Step::NewDisks)),
    ))
}

/// A3: the request that the annotation `cycle` of a GarageNode stands for.
pub(in crate::operations::replace_disk) fn cycle_request(site: &SiteView) -> Option<DiskRequest> {
    let node = site.members().find(|node| successor::is_cycle_requested(node))?;
    let mut request = DiskRequest::new(node.member()?, node.node_id()?, CYCLE_TOKEN.to_owned());
    request.add_first = true;
    Some(request)
}

/// Whether the annotation `cycle` began this replacement, and was removed since.
pub(in crate::operations::replace_disk) fn is_cycle_withdrawn(site: &SiteView, record: &Record) -> bool {
    record.origin == Some(Origin::Cycle)
        && site.record_of(&record.member).is_some_and(|node| !successor::has_cycle_annotation(node))
}

/// A9: the record for two members that share a place without one. Whichever has the partitions stays. The error says what is awaited.
pub(in crate::operations::replace_disk) fn recovered(
    site: &SiteView,
    now: Time,
) -> Option<Result<Record, String>> {
    let (first, second) = site.cluster.shared_place()?;
    let stores = |node: &&GarageNode| {
        case::is_connected(node)
            && node
                .status
                .as_ref()
                .is_some_and(|it| it.in_layout && !it.tags.iter().any(|tag| tag == HANDING_OVER))
    };
    let identity = |member| site.record_of(member).and_then(GarageNode::node_id);
    let holder = |member| site.record_of(member).filter(stores).and_then(GarageNode::node_id);
    let (member, id, other, step) = match (holder(&first), holder(&second), identity(&first)) {
        (Some(id), ..) => (first, id, second, Step::Cancel),
        (None, Some(_), Some(id)) => (first, id, second, Step::Move),
        (None, Some(id), None) => (second, id, first, Step::Cancel),
        (None, None, _) => {
            return Some(Err(format!(
                "{first} and {second} share a place, and neither is up with a storage role yet. If that lasts, see 'A member dies \
                 meanwhile' in the manual"
            )));
        }
    };
    // A manifest that still has the request gets its result, and can cancel it.
    let own = site
        .cluster
        .disk_request()
        .and_then(Result::ok)
        .filter(|it| (&it.member, it.identity) == (&member, id));
    let origin = own.is_none().then_some(Origin::Recovery);
    let request = own.unwrap_or_else(|| DiskRequest::new(member, id, String::new()));
    Some(Ok(Record::new(&site.cluster, &request, now).with(|it| {
        (it.successor, it.origin, it.first, it.step) = (Some(other), origin, Step::NewDisks, step);
    })))
}
