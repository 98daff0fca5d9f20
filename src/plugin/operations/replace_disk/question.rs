//! The confirmations that `--yes` does not give. Each has its own flag, and its own word to type on a terminal.

use std::io::{BufRead as _, IsTerminal as _};

use holdfast_crds::operations::replace_disk::Question;
use holdfast_reconciler::operations::replace_disk::next::Consent;
use tokio::sync::oneshot;

/// Whether a question has been confirmed to this process.
pub(crate) const fn given(consent: &mut Consent, question: Question) -> &mut bool {
    match question {
        Question::NodeIsOff => &mut consent.node_is_off,
        Question::Swapped => &mut consent.swapped,
        Question::Unverified => &mut consent.unverified,
    }
}

/// A word, so that a key that was pressed earlier confirms nothing.
fn word(question: Question) -> &'static str {
    question.flag().rsplit('-').next().unwrap_or_default()
}

/// The question for a terminal.
pub(crate) fn prompt(question: Question) -> String {
    format!("{}, type {:?}: ", question.stake(), word(question))
}

/// How to confirm it without a terminal.
pub(crate) fn by_flag(question: Question) -> String {
    format!("{}, run the command again with {}.", question.stake(), question.flag())
}

pub(crate) fn is_confirmed_by(question: Question, line: &str) -> bool {
    line.trim().trim_matches('"').eq_ignore_ascii_case(word(question))
}

/// Reads lines from a terminal without blocking, because the site is watched while a question is open.
pub(crate) struct Input {
    is_open: bool,
    /// A read cannot be cancelled, so the next question takes it over.
    pending: Option<oneshot::Receiver<Option<String>>>,
}

impl Input {
    pub(crate) fn new() -> Self {
        Self { is_open: std::io::stdin().is_terminal(), pending: None }
    }

    /// Whether a question can be answered.
    pub(crate) const fn is_open(&self) -> bool {
        self.is_open
    }

    /// The next line; `None` at the end of the input.
    pub(crate) async fn line(&mut self) -> Option<String> {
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
