//! The slot that holds the serving certificate. Another part of the process fills it and replaces its content.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

/// Holds the current certificate. Each handshake reads it, so a rotation drops no connection. The server is not ready while it
/// is empty, and accepts no connection before the first certificate.
#[derive(Clone, Default)]
pub struct CertSlot(Arc<ArcSwapOption<CertifiedKey>>);

impl CertSlot {
    /// Wraps a slot that another component fills.
    pub const fn new(slot: Arc<ArcSwapOption<CertifiedKey>>) -> Self {
        Self(slot)
    }

    /// Whether a certificate is there.
    pub(crate) fn is_loaded(&self) -> bool {
        self.0.load().is_some()
    }

    /// Resolves when one is there.
    pub(crate) async fn loaded(&self) {
        while !self.is_loaded() {
            // Polls, because the writer sends no notification and this wait happens only once.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

impl fmt::Debug for CertSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertSlot").field("loaded", &self.is_loaded()).finish()
    }
}

impl ResolvesServerCert for CertSlot {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.0.load_full()
    }
}
