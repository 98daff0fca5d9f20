//! Versions of Garage. Admission reads them too, so they are defined in `holdfast_crds`.

use holdfast_crds::ids::NodeId;
use holdfast_crds::text::version::UNTESTED;
pub use holdfast_crds::text::version::{Version, repository, tag};

use super::answers::NodeState;

/// The warning for nodes that are up with a major version that this release is not tested with (V22).
pub fn untested<'a>(nodes: impl IntoIterator<Item = (&'a NodeId, &'a NodeState)>) -> Option<String> {
    let mut untested = nodes.into_iter().filter(|(_, node)| node.is_up).filter_map(|(id, node)| {
        Some((id, Version::parse(node.version.as_deref()?).filter(|version| !version.is_tested())?))
    });
    let (id, version) = untested.next()?;
    let who = match untested.count() {
        0 => format!("node {} runs", id.short()),
        more => format!("node {} and {more} more run", id.short()),
    };
    Some(format!("{who} Garage {version}, {UNTESTED}"))
}
