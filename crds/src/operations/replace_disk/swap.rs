//! Which disks of which member are replaced.

use std::fmt;
use std::str::FromStr;

use crate::ids::{MemberName, NodeId, PoolName};

/// The name of the metadata volume in a member's Pod.
pub const METADATA: &str = "metadata";

/// The value of `new`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    /// The metadata disk and all data disks.
    All,
    /// All data disks.
    Data,
    /// One volume: `metadata` or `data-K`.
    One(String),
}

impl FromStr for Selection {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        match word {
            "all" => Ok(Self::All),
            "data" => Ok(Self::Data),
            volume if is_storage(volume) => Ok(Self::One(volume.to_owned())),
            _ => Err("use all, metadata, data, or data-0, data-1 and so on for one of several data paths"
                .to_owned()),
        }
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::All => "all",
            Self::Data => "data",
            Self::One(volume) => volume,
        })
    }
}

impl Selection {
    /// Refuses a selection that includes none of a member's volumes.
    pub fn check<'v>(
        &self,
        member: &MemberName,
        volumes: impl Iterator<Item = &'v str>,
    ) -> Result<(), String> {
        let volumes: Vec<&str> = volumes.collect();
        if volumes.iter().any(|volume| self.includes(volume)) {
            return Ok(());
        }
        Err(format!("{member} has no such volume; it has {}", volumes.join(", ")))
    }

    /// Whether it includes a volume of the Pod.
    pub fn includes(&self, volume: &str) -> bool {
        match self {
            Self::All => true,
            Self::Data => volume != METADATA,
            Self::One(one) => one == volume,
        }
    }
}

/// Whether a volume of a member's Pod holds Garage's metadata or data, and is not one that the user added.
pub fn is_storage(volume: &str) -> bool {
    matches!(volume, METADATA | "data")
        || volume.strip_prefix("data-").is_some_and(|k| k.parse::<u16>().is_ok())
}

/// The disks that are to be new.
#[derive(Debug, Clone, Copy)]
pub struct Swap<'a> {
    /// Their member.
    pub member: &'a MemberName,
    /// Which of its disks.
    pub new: &'a Selection,
    /// The Node that has the new disks, if the member moves.
    pub to_node: Option<&'a str>,
    /// The directories of a pool that need no disk of their own.
    pub on_system_disk: &'a [String],
    /// U10: no disk of a pool is swapped. The metadata of this identity moves into a subdirectory instead.
    pub in_place: Option<NodeId>,
}

impl<'a> Swap<'a> {
    /// These disks of a member that stays on its Node.
    pub const fn new(member: &'a MemberName, new: &'a Selection) -> Self {
        Self { member, new, to_node: None, on_system_disk: &[], in_place: None }
    }

    /// The pool of the member. One on claims has none.
    fn pool(&self) -> Option<&str> {
        self.member.pool().map(PoolName::as_str)
    }

    /// Whether the member is tied to its Node. Its disks are then swapped physically, and it can move only by leaving its role to
    /// the member of another Node (R12). Otherwise its volumes are set aside, and new ones may be anywhere.
    pub fn is_tied_to_node(&self) -> bool {
        self.pool().is_some()
    }

    /// The member that takes over the role, if that is another one.
    pub fn successor(&self) -> Option<MemberName> {
        MemberName::in_pool(self.pool()?, self.to_node?)
    }

    /// The word for one of its disks.
    pub fn noun(&self) -> &'static str {
        if self.is_tied_to_node() { "disk" } else { "volume" }
    }
}
