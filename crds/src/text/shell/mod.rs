//! Quoting for printed commands and generated scripts.

/// Quotes `text` as one word of a POSIX shell.
///
/// No argument can contain NUL, and shells drop it, which could turn the word into the name of something else. It is therefore
/// shown as the two characters `\0`. A caller whose script runs unattended must reject such text first.
pub fn quote(text: &str) -> String {
    // NUL is the only input that shlex rejects.
    shlex::try_quote(&text.replace('\0', r"\0")).map_or_else(|_| "''".to_owned(), Into::into)
}

#[cfg(test)]
mod tests;
