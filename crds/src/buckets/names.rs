//! The names of buckets and keys. Existing objects depend on each of them.

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

use super::{Name, SecretKey};
pub use crate::names::buckets::*;
use crate::names::{h16, h32};

/// The prefix of every reservation alias.
pub(crate) const RESERVATION_PREFIX: &str = "garage-rsv-";

/// The alias under which a bucket is created. Only this object can have created a bucket with it.
pub fn reservation_alias(bucket: &Name, uid: &str) -> String {
    format!("{RESERVATION_PREFIX}{}", h32(&format!("{}\0{}\0{uid}", bucket.namespace, bucket.name)))
}

/// The Secret that keeps a copy of imported credentials.
pub fn import_snapshot(key: &str) -> String {
    label_safe(&format!("{key}-import-snapshot"))
}

/// `name` itself if it is a DNS label, and otherwise a shortened form with a hash.
pub fn label_safe(name: &str) -> String {
    if name.len() <= 63 && !name.contains('.') {
        return name.to_owned();
    }
    let short: String = name.replace('.', "-").chars().take(46).collect();
    format!("{}-{}", short.trim_end_matches('-'), h16(name))
}

/// An access key ID with its secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The access key ID.
    pub id: String,
    /// The secret key.
    pub secret: SecretKey,
}

fn mac(secret: &[u8; 32], purpose: &str, text: &str) -> [u8; 32] {
    // HMAC pads a short key with zeros to the block size, and this constructor cannot fail.
    let mut block = [0; 64];
    block[..32].copy_from_slice(secret);
    Hmac::<Sha256>::new(&block.into()).chain_update(purpose).chain_update(text).finalize().into_bytes().into()
}

/// The secret from which the keys of one Garage are derived. Two Garages can share an RPC secret, but not a salt (B9).
pub fn salted(rpc_secret: &[u8; 32], salt: &str) -> [u8; 32] {
    mac(rpc_secret, "salt:", salt)
}

/// Derives the credentials of a GarageKey from a [`salted`] secret, or for an earlier key from the RPC secret itself (B9).
pub fn derive(rpc_secret: &[u8; 32], key: &Name, nonce: Option<&str>) -> Credentials {
    let identity = nonce.map_or_else(|| key.to_string(), |nonce| format!("{key}\0replacement:{nonce}"));
    Credentials {
        id: format!("GK{}", hex::encode(&mac(rpc_secret, "ak:", &identity)[..12])),
        secret: SecretKey(hex::encode(mac(rpc_secret, "sk:", &identity))),
    }
}
