//! Turns the bytes of a file that a person saved into text.

use std::borrow::Cow;

/// The bytes are not valid in the encoding that they declare.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the file is not {0} text; save it as UTF-8")]
pub struct NotText(&'static str);

/// Decodes UTF-8, or the encoding that a byte order mark names, such as PowerShell's UTF-16. The mark is removed.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);
    if has_errors { Err(NotText(encoding.name())) } else { Ok(text) }
}

/// Like [`decode`], for formats that are ASCII outside of their comments. It replaces invalid bytes.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    encoding_rs::UTF_8.decode(bytes).0
}

/// Names a character of this line that only looks like a space, as web pages and word processors insert, with the next step.
pub fn false_space(line: &str) -> Option<&'static str> {
    line.chars().find_map(|character| match character {
        '\u{a0}' => Some("a non-breaking space (U+00A0): replace it with a normal space"),
        '\u{2000}'..='\u{200b}' | '\u{202f}' | '\u{3000}' => {
            Some("a typographic or zero-width space: type the line again")
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "kind: GarageCluster # Größe\n";

    #[test]
    fn a_file_as_powershell_saves_it_is_the_same_text() {
        let marked = format!("\u{feff}{TEXT}");
        let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
        for bytes in
            [TEXT.into(), marked.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
        {
            assert_eq!(decode(&bytes), Ok(TEXT.into()));
        }
    }

    #[test]
    fn bytes_that_are_not_text_are_refused_with_the_next_step() {
        for (bytes, encoding) in [(&b"name: \xe4"[..], "UTF-8"), (b"\xff\xfek\0i", "UTF-16LE")] {
            let message = format!("the file is not {encoding} text; save it as UTF-8");
            assert_eq!(decode(bytes).map_err(|error| error.to_string()), Err(message));
        }
    }
}
