//! Splits a stream into documents as kubectl does, so that each one is read, limited and refused on its own.

use serde_json::value::RawValue;

use super::tree::Builder;
use super::{Document, Format, Position, json, yaml};

const START: Position = Position { line: 1, column: 1 };

/// Reads a whole stream.
pub fn read(text: &str) -> (Format, Vec<Document<'_>>) {
    let (format, documents) = documents(text);
    (format, documents.collect())
}

/// Reads one document at a time. Documents without content are left out.
pub(crate) fn documents(text: &str) -> (Format, Box<dyn Iterator<Item = Document<'_>> + '_>) {
    // YAML's flow style begins in the same way as JSON.
    let values = || serde_json::Deserializer::from_str(text).into_iter::<&RawValue>().collect();
    let values: Option<serde_json::Result<Vec<_>>> = text.trim_start().starts_with(['{', '[']).then(values);
    let Some(Ok(values)) = values else { return (Format::Yaml, Box::new(yaml_documents(text))) };
    let (mut at, mut counted) = (START, 0);
    let documents = values.into_iter().filter_map(move |value| {
        let start = text.substr_range(value.get())?.start;
        at = at.after(&text[counted..start]);
        counted = start;
        Builder::document(value.get(), at, |builder| json::parse(value.get(), at, builder))
    });
    (Format::Json, Box::new(documents))
}

/// Every line that begins with `---` separates two documents, and may only have a comment after that.
fn yaml_documents(text: &str) -> impl Iterator<Item = Document<'_>> {
    let starts = text.match_indices("\n---").map(|(offset, _)| offset + 1);
    let (mut at, mut from) = (START, 0);
    starts.chain([text.len()]).filter_map(move |end| {
        let (part, start) = (&text[from..end], at);
        (at, from) = (at.after(part), end);
        let Some(rest) = part.strip_prefix("---") else {
            return Builder::document(part, start, |builder| yaml::parse(part, start, builder));
        };
        let (line, body) = rest.split_once('\n').unwrap_or((rest, &rest[rest.len()..]));
        if !line.trim().is_empty() && !line.trim_start().starts_with('#') {
            let message = "kubectl allows only a comment after ---; move the rest to the next line";
            return Some(Document { text: part, content: Err(start.error(message)), ambiguity: None });
        }
        let start = Position { line: start.line + 1, column: 1 };
        Builder::document(body, start, |builder| yaml::parse(body, start, builder))
    })
}
