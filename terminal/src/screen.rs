//! Progress output. A terminal is redrawn in place. Any other output gets a line for each change.

use std::fmt::Write as _;
use std::io::{IsTerminal as _, Write as _};

use holdfast_crds::status::{Phase, Time};
use jiff::Timestamp;

use crate::nodes::{Node, node_table};
use crate::style::{Style, span};

/// Standard error, as it is written on.
pub struct Screen {
    /// How text may be dressed.
    pub style: Style,
    /// It is a terminal, on which a picture can be drawn over.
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
    /// As standard error is.
    pub fn new() -> Self {
        let live = std::io::stderr().is_terminal();
        let style = Style::of_stdout();
        let style = if live { style } else { Style::PLAIN };
        Self { style, live, lines: 0, last: String::new() }
    }

    /// Shows a picture in the place of the last one; where nothing can be drawn over, only one that differs.
    pub fn show(&mut self, text: String) {
        if self.live {
            self.clear();
            // Cut at the edge: what is wrapped there takes more lines than are drawn over. The end is said whole.
            eprint!("\x1b[?7l{text}\x1b[?7h");
            self.lines = text.lines().count();
        } else if text != self.last {
            eprint!("{text}");
        }
        self.last = text;
        let _ = std::io::stderr().flush();
    }

    /// A line that stays.
    pub fn say(&mut self, line: Option<String>) {
        if let Some(line) = line {
            self.clear();
            eprintln!("{line}");
        }
    }

    /// Takes the picture off the terminal.
    pub fn clear(&mut self) {
        if self.live && self.lines > 0 {
            eprint!("\x1b[{}A\x1b[J", self.lines);
            self.lines = 0;
        }
    }
}

/// Where a proof stands: the title, its phase and since when, and the nodes.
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
            let _ = writeln!(text, "{phase:?}{}", since.map(|s| format!(" for {s}")).unwrap_or_default());
        }
        text.push_str(&node_table(nodes, style, now));
        return text;
    }
    // Counters change in every pass: for a log the share of each node is enough.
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
