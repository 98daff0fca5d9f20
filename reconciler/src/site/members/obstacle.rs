//! Why a member would not start again if its Pod ended now (N73). `backend::restart` finds the reason.

/// Why a member would not start again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Obstacle {
    pub(crate) cause: Cause,
    /// The member, the reason and the next step.
    pub(crate) message: String,
}

/// The kinds of obstacle, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// Kubernetes deletes a claim as soon as the Pod ends.
    DeletedClaim,
    /// Garage may have deleted files that only its running process still has open.
    DeletedFiles,
    /// Something that a new Pod needs is missing.
    Missing,
    /// The API server or the disk check would refuse a new Pod.
    Refused,
    /// Its Node is not known to have the images of a new Pod.
    Image,
    /// The scheduling rules of a new Pod exclude its Node. Holding the member is a way to move it.
    Placement,
    /// Its Node is cordoned or tainted. That is how a drain begins, so it keeps only the operator from restarting the member.
    NodeClosed,
}
