//! A token that is kept out of logs and messages.

use std::fmt;

use secrecy::{ExposeSecret as _, SecretString};

/// A bearer token. `Debug` redacts it, it has no `Display`, and its memory is zeroed on drop.
#[derive(Clone)]
pub struct Secret(SecretString);

impl Secret {
    /// Trims surrounding white space, such as the newline at the end of a file.
    pub fn new(token: &str) -> Self {
        Self(token.trim().into())
    }

    /// The token. Use it only for the `Authorization` header.
    pub(super) fn expose(&self) -> &str {
        self.0.expose_secret()
    }
}

/// Not constant-time: it compares configured tokens, and authenticates nobody.
impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.0.expose_secret() == other.0.expose_secret()
    }
}

impl Eq for Secret {}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}
