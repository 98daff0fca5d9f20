//! A token and where it came from. No message contains the token itself.

use std::path::Path;

use holdfast_crds::text::encoding::decode;
use holdfast_reconciler::garage::Secret;

use super::config::placeholder;

/// What messages may say about a token.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    /// Such as `the variable GARAGE_ADMIN_TOKEN`.
    pub from: String,
    /// The form of the placeholder that it looks like. Garage accepts one if its own configuration has the same text.
    pub placeholder: Option<&'static str>,
    /// It contains a dot, so Garage looks it up among the tokens of `garage admin-token create`, which have scopes.
    pub scoped: bool,
    /// Another likely reason for a refusal, with the fix.
    pub doubt: Option<&'static str>,
}

#[derive(Debug, Clone)]
pub(crate) struct Token {
    pub secret: Secret,
    pub origin: Origin,
}

impl Token {
    pub(super) fn new(text: &str, from: String) -> Self {
        let text = text.trim();
        let doubt = if text.contains(['\n', '\r']) {
            Some("it has several lines: give only the token")
        } else if text.starts_with("GARAGE_") && text.contains('=') {
            Some("it has the form NAME=VALUE: give only the value")
        } else if text.starts_with(['"', '\'']) {
            Some("it is in quotes: remove them")
        } else {
            None
        };
        let origin = Origin { from, placeholder: placeholder(text), scoped: text.contains('.'), doubt };
        Self { secret: Secret::new(text), origin }
    }

    /// `named_by` is the flag or the setting that names the file.
    pub(crate) fn read(file: &Path, named_by: &str) -> Result<Self, String> {
        let from = format!("{} ({named_by})", file.display());
        let bytes = std::fs::read(file).map_err(|error| format!("{from}: {error}"))?;
        let text = decode(&bytes).map_err(|why| format!("{from}: {why}"))?;
        if text.trim().is_empty() {
            return Err(format!("{from}: the token is empty"));
        }
        Ok(Self::new(&text, from))
    }

    /// The token that Garage's configuration at `path` sets with the key `key`, or `key_file`.
    pub(super) fn configured(
        inline: Option<&str>,
        file: Option<&Path>,
        key: &str,
        path: &str,
    ) -> Option<Result<Self, String>> {
        let Some(text) = inline.filter(|text| !text.trim().is_empty()) else {
            return Some(Self::read(file?, &format!("{key}_file in {path}")));
        };
        let mut token = Self::new(text, format!("{key} in {path}"));
        if file.is_some() {
            token.origin.doubt = Some(
                "that file sets both the token and a token file, which Garage accepts only if its environment overrides both: \
                 pass the token from Garage's environment",
            );
        }
        Some(Ok(token))
    }
}
