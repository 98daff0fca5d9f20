//! Parses one YAML document with libyaml. kubectl's parser is another port of it, so both accept nearly the same text.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};

use libyaml_safer::{Event, EventData, MappingStyle, Mark, Parser, ScalarStyle, SequenceStyle};

use super::tree::Builder;
use super::{Data, Position, SyntaxError, scalar};
use crate::text::encoding::false_space;

/// kubectl ends the last line, which matters to a block scalar.
fn ended(text: &str) -> Cow<'_, str> {
    if text.ends_with('\n') { text.into() } else { format!("{text}\n").into() }
}

fn events(ended: &str) -> Parser<&[u8]> {
    let mut parser = Parser::new();
    parser.set_input(ended.as_bytes());
    parser
}

fn number(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

fn between(text: &str, from: Mark, to: Mark) -> &str {
    text.get(number(from.index)..number(to.index).min(text.len())).unwrap_or_default()
}

fn position(start: Position, mark: Mark) -> Position {
    Position { line: start.line + number(mark.line), column: number(mark.column) + 1 }
}

/// `start` is the position of the text in its stream.
pub(super) fn parse(text: &str, start: Position, builder: &mut Builder) -> Result<(), SyntaxError> {
    // The library panics if a comma follows a tag in flow style.
    catch_unwind(AssertUnwindSafe(|| build(text, start, builder))).unwrap_or_else(|_| {
        Err(start.error("the document cannot be parsed; put values that begin with ! in quotes"))
    })
}

fn build(text: &str, start: Position, builder: &mut Builder) -> Result<(), SyntaxError> {
    // The number of open lists and mappings in flow style.
    let mut flow = 0_usize;
    let mut has_ended = false;
    for event in events(&ended(text)) {
        let Event { data, start_mark, end_mark, .. } = event.map_err(|error| explain(&error, text, start))?;
        let at = position(start, start_mark);
        match data {
            EventData::Scalar { anchor, tag, value, style, .. } => {
                let is_plain = style == ScalarStyle::Plain;
                // kubectl's parser is older than libyaml's support for these two forms.
                if is_plain && flow > 0 && value.contains('?') {
                    return Err(at.error("kubectl refuses a ? inside {} or []; put the value in quotes"));
                }
                if style == ScalarStyle::DoubleQuoted
                    && between(text, start_mark, end_mark).split(r"\\").any(|part| part.contains(r"\/"))
                {
                    return Err(at.error(r"kubectl refuses \/ in YAML; write / instead"));
                }
                let tag = tag.as_deref().map(|tag| tag.strip_prefix("tag:yaml.org,2002:").unwrap_or("!"));
                if value == "<<" && tag.map_or(is_plain, |tag| tag == "merge") && builder.begin_merge(at) {
                    continue;
                }
                let value = scalar::resolve(value, is_plain, tag).map_err(|why| at.error(why))?;
                builder.scalar(at, value, anchor)?;
            }
            EventData::SequenceStart { anchor, style, .. } => {
                flow += usize::from(flow > 0 || style == SequenceStyle::Flow);
                builder.open(at, Data::List(Vec::new()), anchor)?;
            }
            EventData::MappingStart { anchor, style, .. } => {
                flow += usize::from(flow > 0 || style == MappingStyle::Flow);
                builder.open(at, Data::Map(indexmap::IndexMap::new()), anchor)?;
            }
            EventData::SequenceEnd | EventData::MappingEnd => {
                flow = flow.saturating_sub(1);
                builder.close()?;
            }
            EventData::Alias { anchor } => builder.alias(at, &anchor)?,
            EventData::DocumentStart { .. } if has_ended => {
                return Err(at.error("kubectl ignores this document; begin it with a line that has only ---"));
            }
            EventData::DocumentEnd { .. } => has_ended = true,
            EventData::StreamStart { .. } | EventData::StreamEnd | EventData::DocumentStart { .. } => {}
        }
    }
    Ok(())
}

/// Adds the causes that an editor does not show, or that the parser's words do not suggest.
fn explain(error: &libyaml_safer::Error, text: &str, start: Position) -> SyntaxError {
    let Some(mark) = error.problem_mark() else {
        let before = text.split(|c: char| c.is_control() && !c.is_whitespace()).next().unwrap_or_default();
        return start.after(before).error(format!("{}; save the file as UTF-8 text", error.problem()));
    };
    let (at, context) = (position(start, mark), error.context_mark().map(|mark| position(start, mark).line));
    let mut message = error.problem().to_owned();
    if let Some((what, line)) = error.context().zip(context.filter(|line| *line != at.line)) {
        message = format!("{message} {what} that begins in line {line}");
    }
    let lines = (start.line..=at.line).zip(text.lines());
    let mut near = lines.filter(|(line, _)| line + 1 >= at.line || Some(*line) == context);
    let cause = near.find_map(|(number, line)| {
        let cause = false_space(line).or_else(|| {
            let has_tab = line.contains('\t') && (number == at.line || line.trim().is_empty());
            let tab = has_tab.then_some("a tab: replace it with spaces");
            tab.or_else(|| line.starts_with('%').then_some("a directive, which kubectl refuses: remove it"))
        });
        Some(format!("; line {number} has {}", cause?))
    });
    at.error(message + &cause.unwrap_or_default())
}

/// How many comments a valid YAML document has.
pub(crate) fn comments(text: &str) -> usize {
    let count = |part: &str| part.lines().filter(|line| line.contains('#')).count();
    let (mut all, mut from) = (0, Mark::default());
    for Event { data, start_mark, end_mark, .. } in events(&ended(text)).map_while(Result::ok) {
        match data {
            EventData::Scalar { style, .. } => {
                all += count(between(text, from, start_mark));
                if matches!(style, ScalarStyle::Literal | ScalarStyle::Folded) {
                    all += between(text, start_mark, end_mark).lines().next().map_or(0, count);
                }
                from = end_mark;
            }
            EventData::StreamEnd => all += count(between(text, from, start_mark)),
            _ => {}
        }
    }
    all
}
