//! A token that is kept out of logs and messages.

use std::fmt;

use holdfast_crds::names::sha256_hex;
use secrecy::{ExposeSecret as _, SecretString};

/// A bearer token. `Debug` redacts it, it has no `Display`, and its memory is zeroed on drop.
#[derive(Clone)]
pub struct Secret(SecretString);

impl Secret {
    /// Trims surrounding white space, such as the newline at the end of a file.
    pub fn new(token: &str) -> Self {
        Self(token.trim().into())
    }

    /// N210: what the operator presents to the disk watcher of a Pod with this admin token. Garage does not accept it.
    pub(super) fn watcher_key(&self) -> Self {
        Self::new(&sha256_hex(format!("holdfast-watch-disks {}", self.expose())))
    }

    /// Whether that key was presented. Digests are compared, so the time taken reveals nothing about it.
    pub fn admits_to_watcher(&self, presented: &str) -> bool {
        !self.expose().is_empty() && sha256_hex(presented) == sha256_hex(self.watcher_key().expose())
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
