//! What the operator and the disk watcher of a member say to each other (N210). The watcher can be of another release.

use serde::{Deserialize, Serialize};

use crate::reports::status::Time;

/// The name of its container.
pub const CONTAINER: &str = "holdfast-watch-disks";
/// The subcommand that runs in it.
pub const COMMAND: &str = "watch-disks";
/// Its port, unless another container of the Pod declares that.
pub const FIRST_PORT: u16 = 3909;
/// The name of its port.
pub const PORT_NAME: &str = "holdfast-disks";

/// `GET`, without a key: the [`Report`].
pub const VOLUMES: &str = "/volumes";
/// `POST` of a [`SurveyRequest`]: the [`Survey`].
pub const BLOCKS: &str = "/blocks";
/// `POST` of a block's hash: whether the member has its file.
pub const HAS_BLOCK: &str = "/has-block";

/// The state of a member's volumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// By the clock of the Node, as are all times here.
    pub now: Time,
    /// One for each volume.
    pub volumes: Vec<Volume>,
}

/// One volume of the Pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    /// `metadata`, `data` or `data-K`.
    pub name: String,
    /// The result of the last tests.
    pub state: State,
    /// When Garage's files, or the file system, were last seen to be gone or to be other ones.
    pub changed_at: Option<Time>,
    /// The last time that the Node's clock was set back by more than a minute.
    pub set_back: Option<SetBack>,
}

/// A step of a clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetBack {
    /// The latest time that the clock has shown.
    pub from: Time,
    /// The time that it showed after the step.
    pub to: Time,
}

/// The result of the last tests of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// It was written and read.
    Works,
    /// It is not tested while nothing else is written to it.
    Asleep,
    /// A block would not fit.
    Full,
    /// It works, but lacks Garage's marker, or its key or database.
    Empty,
    /// Reads or writes end with errors.
    Failed,
    /// Its file system refuses all writes.
    ReadOnly,
    /// An access has not returned.
    Hanging,
    /// The watcher may not write there.
    Forbidden,
    /// It was not tested yet.
    #[serde(other)]
    Untested,
}

/// Asks about the block files from before a start of Garage. The answer to the same request is remembered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SurveyRequest {
    /// When the running Garage started.
    pub before: Time,
    /// Also compare the content of the last files with their names.
    pub reads_newest: bool,
}

/// What is known of those files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Survey {
    /// They are being listed.
    Running,
    /// They could not be listed, for this reason. That is tried again.
    Failed(String),
    /// All were listed.
    Done {
        /// Some of them, the newest first.
        sample: Vec<Block>,
        /// How many are empty or have the wrong content, at least.
        damaged: usize,
    },
}

/// A block file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Block {
    /// When it was written.
    pub written_at: Time,
    /// Its name without an extension.
    pub hash: String,
}

/// Whether a text is the hash of a block.
pub fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
