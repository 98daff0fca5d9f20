//! H45: the state of the member whose disk is to be replaced. Pure functions.

use holdfast_crds::ids::MemberName;
use holdfast_crds::reports::conditions::{ConditionType, PoolsReason};
use holdfast_crds::reports::status::NodeLocalService;
use holdfast_crds::resources::node::GarageNode;

use crate::site_requests::SiteView;
use crate::site_requests::machines::{Machine, has_other_identity};

/// Why no proof of the site can complete with a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Its Node object does not exist.
    NodeDeleted,
    /// Its Node is not Ready, or is declared off.
    NodeDown,
    /// It runs on another disk than its own.
    OtherIdentity,
    /// Its Garage does not run, or its peers do not see it.
    Down,
    /// It runs, but fails requests.
    Fails,
    /// It runs, but a volume has failed.
    DiskFailed,
}

impl Fault {
    /// What is wrong with a member whose Node is in this state.
    pub fn of(site: &SiteView, member: &MemberName, machine: Machine) -> Option<Self> {
        let node = site.record_of(member);
        let (name, cluster) = (member.to_string(), &site.cluster);
        let has_failed_disk = cluster.failed_disks().iter().any(|it| it.member == name);
        // U11: a full metadata disk makes it fail, and is what the copy resolves.
        let is_enlarged = cluster.copies_volumes() && cluster.is_full(&name) && !has_failed_disk;
        let fails = failing(site).is_some_and(|members| members.contains(&name)) && !is_enlarged;
        match machine {
            Machine::Deleted => Some(Self::NodeDeleted),
            Machine::Down | Machine::DeclaredOff => Some(Self::NodeDown),
            _ if !site.machines.runs(member) => Some(Self::Down),
            _ if node.is_some_and(has_other_identity) => Some(Self::OtherIdentity),
            _ if !node.is_some_and(is_connected) => Some(Self::Down),
            _ if has_failed_disk => Some(Self::DiskFailed),
            _ => fails.then_some(Self::Fails),
        }
    }

    /// As the end of a sentence about the member.
    pub const fn words(self) -> &'static str {
        match self {
            Self::NodeDeleted => "has lost its Node",
            Self::NodeDown => "is on a Node that is down",
            Self::OtherIdentity => "runs with another identity, so its own disk is not mounted",
            Self::Down => "is down",
            Self::Fails => "fails client requests",
            Self::DiskFailed => "has a volume that has failed",
        }
    }
}

/// Whether a member fails, and the operator is too old to say which in `status.details`.
pub(super) fn has_unnamed_failure(site: &SiteView) -> bool {
    failing(site).is_some_and(<[String]>::is_empty)
}

/// `None` unless the reason says that a member fails, because after a rollback the details are those that a later release has left.
fn failing(site: &SiteView) -> Option<&[String]> {
    let fails = site.cluster.has_reason(ConditionType::NodeLocalPoolsReady, PoolsReason::MemberFails);
    fails.then(|| site.cluster.details().map_or(&[][..], |it| &it.failing_members))
}

/// Whether its peers see a member.
pub(crate) fn is_connected(node: &GarageNode) -> bool {
    node.status.as_ref().is_some_and(|status| status.connected)
}

/// The record of a hold of this member.
pub(crate) fn hold_of<'s>(site: &'s SiteView, member: &MemberName) -> Option<&'s NodeLocalService> {
    site.cluster
        .service()
        .filter(|maintenance| maintenance.is_hold() && maintenance.member_name().as_ref() == Some(member))
}

/// Whether the operator is stopping the member, or has stopped it.
pub fn is_off(site: &SiteView, member: &MemberName) -> bool {
    hold_of(site, member).is_some_and(NodeLocalService::is_off)
}

/// The Node on which a member runs or last ran.
pub fn node_of<'s>(site: &'s SiteView, member: &MemberName) -> Option<&'s str> {
    let held_on =
        hold_of(site, member).filter(|hold| hold.is_off()).map(|hold| hold.kubernetes_node.as_str());
    held_on.filter(|node| !node.is_empty()).or_else(|| site.record_of(member)?.last_node())
}

/// Another member with a role that is down.
pub(crate) fn other_down(site: &SiteView, member: &MemberName) -> Option<MemberName> {
    site.members().filter(|node| node.status.as_ref().is_some_and(|status| status.in_layout)).find_map(
        |node| {
            let other = node.member().filter(|other| other != member)?;
            let machine =
                node.last_node().map_or(Machine::Unknown, |name| Machine::of(site.machines.nodes.get(name)));
            Fault::of(site, &other, machine).map(|_| other)
        },
    )
}
