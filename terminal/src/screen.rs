//! Progress output. A terminal is redrawn in place. Any other output gets a line for each change.

use std::fmt::Write as _;
use std::io::{IsTerminal as _, Write as _};

use holdfast_crds::reports::status::{Phase, Time};
use jiff::Timestamp;

use crate::nodes::{Node, node_table};
use crate::style::{Style, span};

/// Progress output on standard error.
pub struct Screen {
    /// The supported formatting.
    pub style: Style,
    /// Whether it is a terminal, which can be redrawn.
    pub live: bool,
    lines: usize,
    last: String,
}

impl Default for Screen {
    fn default() -> Self {
        Self::new()
    }
}

impl Screen {
    /// Detects what standard error supports.
    pub fn new() -> Self {
        let live = std::io::stderr().is_terminal();
        let style = Style::of_stdout();
        let style = if live { style } else { Style::PLAIN };
        Self { style, live, lines: 0, last: String::new() }
    }

    /// Redraws the progress display. Without a terminal, prints it only if it changed.
    pub fn show(&mut self, text: String) {
        if self.live {
            self.clear();
            // Disable line wrapping, because wrapped lines would not be erased. The final result is printed in full.
            eprint!("\x1b[?7l{text}\x1b[?7h");
            self.lines = text.lines().count();
        } else if text != self.last {
            eprint!("{text}");
        }
        self.last = text;
        let _ = std::io::stderr().flush();
    }

    /// Prints a permanent line.
    pub fn say(&mut self, line: Option<String>) {
        if let Some(line) = line {
            self.clear();
            eprintln!("{line}");
        }
    }

    /// Erases the progress display.
    pub fn clear(&mut self) {
        if self.live && self.lines > 0 {
            eprint!("\x1b[{}A\x1b[J", self.lines);
            self.lines = 0;
        }
    }
}

/// The progress display of a proof: its title, phase, time in that phase, and nodes.
pub fn picture(
    title: &str,
    phase: Option<(Phase, Option<Time>)>,
    nodes: &[Node],
    style: Style,
    live: bool,
    now: Timestamp,
) -> String {
    let mut text = format!("{title}\n");
    if live {
        if let Some((phase, started_at)) = phase {
            let since = started_at.map(|t| span(now.as_second() - t.as_second()));
            let _ = writeln!(text, "{phase:?}{}", since.map_or_default(|s| format!(" for {s}")));
        }
        text.push_str(&node_table(nodes, style, now));
        return text;
    }
    // Counters change in every reconciliation, so a log gets only each node's percentage.
    let shares: Vec<String> = nodes
        .iter()
        .filter_map(|n| {
            let name = n.member.clone().or_else(|| n.node_id.map(|id| id.short()))?;
            Some(match n.percent {
                Some(percent) => format!("{name} {} {percent}%", n.state.word()),
                None => format!("{name} {}", n.state.word()),
            })
        })
        .collect();
    if !shares.is_empty() {
        let _ = writeln!(text, "  {}", shares.join(", "));
    }
    text
}
