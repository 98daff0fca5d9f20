//! The confirmations that `--yes` does not give. Each has its own flag, and its own word to type on a terminal.

use std::io::{BufRead as _, IsTerminal as _};

use tokio::sync::oneshot;

/// Something that only an administrator can know or decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    /// The member may be stopped without a proof.
    Unverified,
    /// Its machine is powered off.
    NodeIsOff,
    /// The new disks are in place.
    Swapped,
}

/// What has been confirmed to this process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Consent {
    pub unverified: bool,
    pub node_is_off: bool,
    pub swapped: bool,
}

impl Consent {
    pub const fn give(&mut self, question: Question) {
        match question {
            Question::Unverified => self.unverified = true,
            Question::NodeIsOff => self.node_is_off = true,
            Question::Swapped => self.swapped = true,
        }
    }
}

impl Question {
    pub const fn flag(self) -> &'static str {
        match self {
            Self::Unverified => "--unverified",
            Self::NodeIsOff => "--node-is-off",
            Self::Swapped => "--swapped",
        }
    }

    /// A word, so that a key that was pressed earlier confirms nothing.
    const fn word(self) -> &'static str {
        match self {
            Self::Unverified => "unverified",
            Self::NodeIsOff => "off",
            Self::Swapped => "swapped",
        }
    }

    /// What is at stake, up to the place where the way to confirm follows.
    const fn stake(self) -> &'static str {
        match self {
            Self::Unverified => {
                "Without a proof, data that only this member has is unavailable, and is lost if you wipe its old disks. To continue \
                 without a proof"
            }
            Self::NodeIsOff => {
                "Declaring the Node out of service removes all its Pods and detaches their volumes, which can corrupt data if the machine \
                 still runs. If you have made sure that it is powered off"
            }
            Self::Swapped => "When the new disks are in place",
        }
    }

    /// The question for a terminal.
    pub fn prompt(self) -> String {
        format!("{}, type {:?}: ", self.stake(), self.word())
    }

    /// How to confirm it without a terminal.
    pub fn by_flag(self) -> String {
        format!("{}, run the command again with {}.", self.stake(), self.flag())
    }

    pub fn is_confirmed_by(self, line: &str) -> bool {
        line.trim().trim_matches('"').eq_ignore_ascii_case(self.word())
    }
}

/// Reads lines from a terminal without blocking, because the site is watched while a question is open.
pub struct Input {
    is_open: bool,
    /// A read cannot be cancelled, so the next question takes it over.
    pending: Option<oneshot::Receiver<Option<String>>>,
}

impl Input {
    pub fn new() -> Self {
        Self { is_open: std::io::stdin().is_terminal(), pending: None }
    }

    /// Whether a question can be answered.
    pub const fn is_open(&self) -> bool {
        self.is_open
    }

    /// The next line; `None` at the end of the input.
    pub async fn line(&mut self) -> Option<String> {
        let pending = self.pending.get_or_insert_with(|| {
            let (sender, receiver) = oneshot::channel();
            std::thread::spawn(move || {
                sender.send(std::io::stdin().lock().lines().next().and_then(Result::ok))
            });
            receiver
        });
        let line = pending.await.ok().flatten();
        self.pending = None;
        self.is_open = line.is_some();
        line
    }
}
