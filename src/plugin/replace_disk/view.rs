//! Shows the progress of a replacement: one view on a terminal, and a line for each change in a log.

use super::next::Facts;
use super::record::Step;
use super::{estimate, text};
use crate::nodes::node_table;
use crate::refill::Refill;
use crate::report::report;
use crate::screen::{self, Screen};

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

#[derive(Default)]
pub struct View {
    screen: Screen,
    refill: Refill,
    /// The step that the log has announced.
    step: Option<Step>,
    /// The last message that was printed permanently.
    said: String,
    /// The cursor is behind a prompt.
    is_prompting: bool,
}

impl View {
    /// Takes new facts. A log gets a line when the step changes.
    pub fn observe(&mut self, facts: &Facts) {
        let Facts { site, record, now, .. } = facts;
        if self.step.replace(record.step) != Some(record.step)
            && record.step < Step::Done
            && !self.screen.live
        {
            let line =
                format!("{} (time left: {})", text::position(record), estimate::text(site, record, *now));
            self.say(&line);
        }
        if let Some(status) = site.cluster.status.as_ref().and_then(|status| status.redundancy.as_ref())
            && matches!(record.step, Step::Verify | Step::Refill)
        {
            self.refill.observe(status, &report(&site.cluster, &site.nodes).nodes);
        }
    }

    /// Shows what is being waited for.
    pub fn progress(&mut self, facts: &Facts, message: &str) {
        let Facts { site, record, now, .. } = facts;
        self.end_prompt();
        let is_proof = matches!(record.step, Step::Verify | Step::Refill);
        let nodes = if is_proof { report(&site.cluster, &site.nodes).nodes } else { Vec::new() };
        let (style, at) = (self.screen.style, now.timestamp());
        let picture = if self.screen.live {
            let table = if nodes.is_empty() { String::new() } else { node_table(&nodes, style, at) };
            format!("{}{}{table}", text::steps(site, record, style, *now), wrapped(message))
        } else if message.is_empty() {
            return;
        } else {
            screen::picture(&format!("  {message}"), None, &nodes, style, false, at)
        };
        if !message.is_empty() {
            self.said.clear();
        }
        if is_proof {
            self.refill.progress.show(&mut self.screen, picture, now.as_second());
        } else {
            self.screen.show(picture);
        }
    }

    /// Prints a message in full, unless it was the last one.
    pub fn say(&mut self, message: &str) {
        if self.said != message {
            self.end_prompt();
            self.screen.say(Some(message.to_owned()));
            message.clone_into(&mut self.said);
        }
    }

    /// Prints a question, unless it is open.
    pub fn prompt(&mut self, why: &str, prompt: &str) {
        self.say(why);
        if !self.is_prompting {
            self.screen.clear();
            eprint!("{prompt}");
            self.is_prompting = true;
        }
    }

    /// The user has ended the line.
    pub const fn answered(&mut self) {
        self.is_prompting = false;
    }

    fn end_prompt(&mut self) {
        if std::mem::take(&mut self.is_prompting) {
            eprintln!();
        }
    }

    /// Removes the view, before anything else is printed.
    pub fn clear(&mut self) {
        self.end_prompt();
        self.screen.clear();
    }

    /// What the members fetched while this process ran.
    pub fn repaired(&self) -> String {
        self.refill.repaired().unwrap_or_default()
    }
}
