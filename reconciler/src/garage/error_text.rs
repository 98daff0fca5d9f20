//! Makes an error text of Garage fit for a status, an Event and a terminal.

use holdfast_crds::reports::conditions::cut;

/// In bytes.
const LONGEST: usize = 200;
/// Garage's secrets are at least this long, and no word of an error is.
const SECRET: usize = 24;

/// One short line of printable ASCII, without anything that has the form of a secret.
pub(crate) fn printable(text: &str) -> String {
    let is_of_a_secret = |c: char| c.is_ascii_alphanumeric() || "+/=_-".contains(c);
    let mut clean = String::new();
    for part in text.split_inclusive(|c| !is_of_a_secret(c)) {
        let word = part.trim_end_matches(|c| !is_of_a_secret(c));
        clean.push_str(if word.len() >= SECRET { "..." } else { word });
        clean.extend(part[word.len()..].chars().map(|c| if c.is_ascii_graphic() { c } else { ' ' }));
        if clean.len() > LONGEST {
            break;
        }
    }
    cut(clean.trim().to_owned(), LONGEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_stays_readable_and_loses_secrets_and_control_characters() {
        for kept in ["IO error: Input/output error (os error 5)", "block 0a1b2c3d4e5f6a7b not found on node"]
        {
            assert_eq!(printable(kept), kept);
        }
        let secrets = format!("key {}, token=c2VjcmV0/c2VjcmV0+c2VjcmV0c2VjcmV0==", "ab".repeat(32));
        assert_eq!(printable(&secrets), "key ..., ...");
        assert_eq!(printable("a\u{1b}[2J\nb\u{9b}\u{202e}"), "a [2J b");
        assert!(printable(&"é word ".repeat(100_000)).len() <= LONGEST);
    }
}
