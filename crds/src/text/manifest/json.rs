//! Finds the position of each key and value in valid JSON.

use serde_json::Value;

use super::tree::Builder;
use super::{Data, Position, SyntaxError, scalar};

pub(super) fn parse(mut text: &str, mut at: Position, builder: &mut Builder) -> Result<(), SyntaxError> {
    while let Some(first) = text.bytes().next() {
        let mut length = 1;
        match first {
            b'{' => builder.open(at, Data::Map(indexmap::IndexMap::new()), None)?,
            b'[' => builder.open(at, Data::List(Vec::new()), None)?,
            b'}' | b']' => builder.close()?,
            b',' | b':' | b' ' | b'\t' | b'\r' | b'\n' => {}
            _ => {
                let mut values = serde_json::Deserializer::from_str(text).into_iter();
                let value = match values.next() {
                    Some(Ok(Value::Number(number))) => scalar::whole_if_possible(number).into(),
                    Some(Ok(value)) => value,
                    _ => return Err(at.error("the number is too large, or the string is not valid Unicode")),
                };
                builder.scalar(at, value, None)?;
                length = values.byte_offset();
            }
        }
        let (token, rest) = text.split_at(length);
        (at, text) = (at.after(token), rest);
    }
    Ok(())
}
