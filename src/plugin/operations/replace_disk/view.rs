//! Shows the progress of a replacement. A terminal gets one view that is redrawn. A log gets a line when the step changes, when an
//! administrator must act, and now and then while a step takes long.

use holdfast_crds::reports::status::Time;

use super::{estimate, text};
use crate::cluster::SiteView;
use crate::refill::Refill;
use crate::report::report;
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_terminal::nodes::node_table;
use holdfast_terminal::screen::Screen;
use holdfast_terminal::style::span;

/// The view cuts lines at the edge of the terminal, so a message is broken into lines of at most this many characters.
const WIDTH: usize = 79;

fn wrapped(message: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in message.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < WIDTH => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines.into_iter().map(|line| line + "\n").collect()
}

/// Decides when a log says what a step is waiting for. The pauses double, so a refill of days prints about one line an hour.
#[derive(Debug)]
struct Reminders {
    step: Step,
    since: Time,
    /// The seconds after `since` at which the next line is due.
    due: i64,
}

impl Reminders {
    const FIRST: i64 = 120;
    const LONGEST_PAUSE: i64 = 3600;

    const fn new(step: Step, since: Time) -> Self {
        Self { step, since, due: Self::FIRST }
    }

    /// Whether a line is due now. If so, it counts as printed.
    fn take(&mut self, now: Time) -> bool {
        let waited = now.seconds_since(self.since);
        let is_due = waited >= self.due;
        if is_due {
            self.due = waited + waited.min(Self::LONGEST_PAUSE);
        }
        is_due
    }
}

#[derive(Default)]
pub(crate) struct View {
    screen: Screen,
    refill: Refill,
    /// For the step that was last observed.
    reminders: Option<Reminders>,
    /// What the step is waiting for, if the log does not say so yet.
    unlogged: Option<String>,
    /// The last message that was printed permanently.
    said: String,
    /// The cursor is behind a prompt.
    is_prompting: bool,
}

impl View {
    /// Takes the record as it was read. A log gets a line for each step, also for one that began and ended between two reads.
    pub(crate) fn observe(&mut self, site: &SiteView, record: &Record, now: Time) {
        let last = self.reminders.as_ref().map(|it| it.step);
        if last != Some(record.step) {
            self.reminders = Some(Reminders::new(record.step, now));
            self.unlogged = None;
            let is_new = |step: &Step| {
                *step == record.step || last.is_some_and(|last| last < *step) && *step < record.step
            };
            for step in record
                .steps()
                .into_iter()
                .filter(is_new)
                .filter(|_| !self.screen.live && record.step <= Step::Done)
                .collect::<Vec<_>>()
            {
                let record = record.at(step, now);
                self.say(&format!(
                    "{} (time left: {})",
                    text::position(&record),
                    estimate::text(site, &record, now)
                ));
            }
        }
        if let Some(status) = site.cluster.status.as_ref().and_then(|status| status.redundancy.as_ref())
            && matches!(record.step, Step::Verify | Step::Refill)
        {
            self.refill.observe(status, &report(&site.cluster, &site.nodes).nodes);
        }
    }

    /// Shows what is being waited for.
    pub(crate) fn progress(&mut self, site: &SiteView, record: &Record, now: Time, message: &str) {
        self.end_prompt();
        if !message.is_empty() {
            self.said.clear();
        }
        let is_proof = matches!(record.step, Step::Verify | Step::Refill);
        let refill = if is_proof { self.refill.progress.lines() } else { Vec::new() };
        if self.screen.live {
            let nodes = if is_proof { report(&site.cluster, &site.nodes).nodes } else { Vec::new() };
            let style = self.screen.style;
            let table =
                if nodes.is_empty() { String::new() } else { node_table(&nodes, style, now.timestamp()) };
            let mut picture = format!("{}{}{table}", text::steps(site, record, style, now), wrapped(message));
            picture.extend(refill.into_iter().map(|line| line + "\n"));
            self.screen.show(picture);
        } else if !message.is_empty() {
            let waited = span(now.seconds_since(record.step_since));
            let parts: Vec<String> =
                [format!("  after {waited}: {message}")].into_iter().chain(refill).collect();
            self.unlogged = Some(parts.join("; "));
            if self.reminders.as_mut().is_some_and(|it| it.take(now)) {
                self.screen.say(self.unlogged.take());
            }
        }
    }

    /// Prints a message in full, unless it was the last one.
    pub(crate) fn say(&mut self, message: &str) {
        self.unlogged = None;
        if self.said != message {
            self.end_prompt();
            self.screen.say(Some(message.to_owned()));
            message.clone_into(&mut self.said);
        }
    }

    /// Prints a question, unless it is open.
    pub(crate) fn prompt(&mut self, why: &str, prompt: &str) {
        self.say(why);
        if !self.is_prompting {
            self.screen.clear();
            eprint!("{prompt}");
            self.is_prompting = true;
        }
    }

    /// The user has ended the line.
    pub(crate) const fn answered(&mut self) {
        self.is_prompting = false;
    }

    fn end_prompt(&mut self) {
        if std::mem::take(&mut self.is_prompting) {
            eprintln!();
        }
    }

    /// Removes the view, before anything else is printed.
    pub(crate) fn clear(&mut self) {
        self.end_prompt();
        self.screen.clear();
    }

    /// What the members fetched while this process ran.
    pub(crate) fn repaired(&self) -> String {
        self.refill.repaired().unwrap_or_default()
    }
}

/// A timeout or Ctrl-C drops the view in the middle of a wait. The log then ends with what it was waiting for.
impl Drop for View {
    fn drop(&mut self) {
        self.screen.say(self.unlogged.take());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use jiff::Timestamp;

    use super::*;

    fn minutes_with_a_line(polls: impl Iterator<Item = i64>) -> Vec<i64> {
        let at = |second| Time::new(Timestamp::from_second(second).unwrap());
        let mut reminders = Reminders::new(Step::Refill, at(0));
        polls.filter(|second| reminders.take(at(*second))).map(|second| second / 60).collect()
    }

    #[test]
    fn a_log_gets_no_line_for_a_short_wait_and_at_least_one_an_hour_for_a_long_one() {
        assert_eq!(minutes_with_a_line((0..119).step_by(2)), [0; 0]);
        assert_eq!(minutes_with_a_line((0..4 * 3600).step_by(2)), [2, 4, 8, 16, 32, 64, 124, 184]);
    }

    #[test]
    fn lines_that_were_due_while_the_computer_slept_are_not_printed_afterwards() {
        assert_eq!(minutes_with_a_line((36_000..36_600).step_by(2)), [600]);
    }
}
