//! Colours, progress bars and table layout. Colours and bars are used only on a terminal.

use std::io::IsTerminal as _;

use anstream::{AutoStream, ColorChoice};
use anstyle::AnsiColor;
use comfy_table::{Table, presets};
use holdfast_crds::reports::explain::Urgency;

/// The formatting that an output supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Style {
    /// Escape sequences for colour.
    pub colour: bool,
    /// Bars of block characters.
    pub bars: bool,
}

impl Style {
    /// Nothing but text.
    pub const PLAIN: Self = Self { colour: false, bars: false };

    /// The style of standard output: plain unless it is a terminal. `NO_COLOR` keeps the bars.
    pub fn of_stdout() -> Self {
        let stdout = std::io::stdout();
        let bars = stdout.is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        Self { colour: bars && AutoStream::choice(&stdout) != ColorChoice::Never, bars }
    }

    /// Text in the colour of an urgency.
    pub fn paint(self, urgency: Option<Urgency>, text: &str) -> String {
        let style = match urgency {
            Some(Urgency::Good) => AnsiColor::Green.on_default(),
            Some(Urgency::Working) => AnsiColor::Cyan.on_default(),
            Some(Urgency::Waiting) => AnsiColor::Yellow.on_default(),
            Some(Urgency::Act) => AnsiColor::Red.on_default().bold(),
            None => return text.to_owned(),
        };
        self.apply(style, text)
    }

    /// A heading, in bold.
    pub fn heading(self, text: &str) -> String {
        self.apply(anstyle::Style::new().bold(), text)
    }

    fn apply(self, style: anstyle::Style, text: &str) -> String {
        if self.colour && !text.is_empty() { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }

    /// A percentage, with a bar if bars are enabled.
    pub fn progress(self, percent: u8) -> String {
        const WIDTH: usize = 12;
        let percent = percent.min(100);
        if !self.bars {
            return format!("{percent}%");
        }
        let full = usize::from(percent) * WIDTH / 100;
        format!("{}{} {percent:>3}%", "█".repeat(full), "░".repeat(WIDTH - full))
    }
}

/// A cell of a table: text, and its urgency for the colour.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell(pub String, pub Option<Urgency>);

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self(text.into(), None)
    }
}

/// Rows in columns, two spaces apart, nothing trailing.
pub fn columns(rows: &[Vec<Cell>], indent: &str, style: Style) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.add_rows(rows.iter().map(|row| row.iter().map(|Cell(text, urgency)| style.paint(*urgency, text))));
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.lines().map(|line| [indent, line.trim_end(), "\n"].concat()).collect()
}

/// Seconds in at most two units.
pub fn span(seconds: i64) -> String {
    let s = seconds.max(0);
    match (s / 86_400, s / 3600 % 24, s / 60 % 60, s % 60) {
        (0, 0, 0, s) => format!("{s}s"),
        (0, 0, m, s) if m < 10 && s > 0 => format!("{m}m{s}s"),
        (0, 0, m, _) => format!("{m}m"),
        (0, h, 0, _) => format!("{h}h"),
        (0, h, m, _) => format!("{h}h{m}m"),
        (d, 0, ..) => format!("{d}d"),
        (d, h, ..) => format!("{d}d{h}h"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_has_neither_colour_nor_bars() {
        assert_eq!(Style::PLAIN.paint(Some(Urgency::Act), "Stalled"), "Stalled");
        assert_eq!(Style::PLAIN.progress(50), "50%");
    }

    #[test]
    fn a_terminal_gets_both() {
        let style = Style { colour: true, bars: true };
        assert_eq!(style.paint(Some(Urgency::Act), "Stalled"), "\x1b[1m\x1b[31mStalled\x1b[0m");
        assert_eq!(style.progress(50), "██████░░░░░░  50%");
        assert_eq!(style.progress(250), "████████████ 100%");
    }

    #[test]
    fn columns_line_up_by_characters_and_leave_no_trailing_space() {
        let rows = vec![
            vec![Cell::from("NODE"), Cell::from("STATE"), Cell::from("NOTE")],
            vec![Cell::from("é"), Cell("done".to_owned(), Some(Urgency::Good)), Cell::from("")],
        ];
        let plain = columns(&rows, "  ", Style::PLAIN);
        assert_eq!(plain, "  NODE  STATE  NOTE\n  é     done\n");
        let coloured = columns(&rows, "  ", Style { colour: true, bars: false });
        assert!(coloured.ends_with("  é     \x1b[32mdone\x1b[0m\n"), "{coloured:?}");
    }

    #[test]
    fn a_time_is_shown_in_at_most_two_units() {
        let cases = [
            (-3, "0s"),
            (59, "59s"),
            (60, "1m"),
            (95, "1m35s"),
            (3600, "1h"),
            (5400, "1h30m"),
            (90_000, "1d1h"),
        ];
        for (seconds, text) in cases {
            assert_eq!(span(seconds), text);
        }
    }
}
