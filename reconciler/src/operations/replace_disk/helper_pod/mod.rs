//! The Pods that check or change files on the disks of a held member.

pub mod script;
pub mod spec;
pub mod state;
pub mod task;

pub use self::spec::{Helper, assign};
pub use self::state::State;

/// Covers scheduling, attaching the volume and the image pull.
pub const DEADLINE_SECONDS: u32 = 300;

/// The name of the Pod, and the one that earlier releases gave it. It is fixed, so that only one such Pod works on a member.
pub fn names(member: &str) -> [String; 2] {
    ["disk-task", holdfast_crds::stored::HELPER_POD_SUFFIX]
        .map(|suffix| format!("{}-{suffix}", member.replace('/', "-")))
}

/// The first of those.
pub fn name(member: &str) -> String {
    let [name, _] = names(member);
    name
}
