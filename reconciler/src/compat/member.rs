//! Functions of earlier releases whose work the backends do now.

use holdfast_crds::ids::{MemberName, NodeId};
use jiff::Timestamp;

use crate::backend;
pub use crate::backend::images::keep as keep_images;
pub use crate::backend::node_local::absence::{blocked as left_alone, is_gone};
use crate::backend::node_local::membership::Members;
use crate::backend::node_local::{absence, members_of};
use crate::operations::maintenance::member::{Input, LiveObjects, with_site};
use crate::site::condition::Problem;
use crate::site::model::Site;

/// The earlier name of [`LiveObjects`].
pub type Pairs = LiveObjects;

/// Reads the member under maintenance from the API server.
pub mod live {
    pub use super::Pairs;
    pub use crate::backend::live::OnClaims;
    pub use crate::backend::node_local::live::fetch;
}

/// Calls `read` with the members of the pools. The error says why they are not known.
pub fn with_members<T>(
    input: &Input<'_>,
    read: impl FnOnce(&Site, &Members<'_>, &[Problem]) -> T,
) -> Result<T, String> {
    // Only the explanations in the roster depend on the time.
    with_site(input, Timestamp::UNIX_EPOCH, |state| read(state.site, members_of(state), state.problems))
}

/// Why the pools do not have this member, with the next step; `None` if they do.
pub fn absent(
    input: &Input<'_>,
    site: &Site,
    members: &Members<'_>,
    problems: &[Problem],
    member: &MemberName,
) -> Option<String> {
    absence::absent(&input.observation.kubernetes, site, members, problems, member)
}

/// Why a member whose identity was replaced gets no role.
pub fn has_a_past(member: &MemberName, id: NodeId) -> String {
    (backend::of(member).profile().replaced_identity)(member, id)
}
