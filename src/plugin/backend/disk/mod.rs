//! `disk`: prepares the disks of a held member, with a shell command for its Node or with a Job.

#[cfg(test)]
mod aside_tests;
#[cfg(test)]
mod tests;

pub(crate) use holdfast_reconciler::operations::replace_disk::backend::disk::{New, access, helper, text};

/// The value of `disk --new`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum NewDisks {
    /// The metadata disk and all data disks. The member gets a new identity
    All,
    /// Only a data disk. The member keeps its identity
    Data,
    /// Only the metadata database, which Garage restores from the other nodes. The member keeps its identity
    Database,
}

impl From<NewDisks> for New {
    fn from(new: NewDisks) -> Self {
        match new {
            NewDisks::All => Self::All,
            NewDisks::Data => Self::Data,
            NewDisks::Database => Self::Database,
        }
    }
}
