//! Reads a request body within limits. A response body holds its share of the memory budget until it is sent.

use bytes::{Buf, Bytes};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};

use crate::limits::Share;

/// What is reserved for a body on its Content-Length alone: a long list whole. Memory that is never written to is only
/// an address.
const PROMISED: usize = 1 << 20;
/// Beyond that, so many times what has come.
const BELIEVED: usize = 16;

/// Why a body was not read to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyError {
    /// More than one body may have.
    TooLarge,
    /// More than the shared budget has left.
    Overload,
    /// The client stopped.
    Broken,
}

/// Reads the body into one piece. Memory is taken from `share` as bytes arrive, not as the header promises.
pub(crate) async fn read(mut body: Incoming, limit: usize, share: &mut Share) -> Result<Bytes, BodyError> {
    if body.size_hint().lower() > limit as u64 {
        return Err(BodyError::TooLarge);
    }
    let expected = body.size_hint().exact().and_then(|n| usize::try_from(n).ok());
    let mut first = Bytes::new();
    let mut all = Vec::new();
    let mut length = 0;
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(|_| BodyError::Broken)?.into_data() else { continue };
        length += data.len();
        if length > limit {
            return Err(BodyError::TooLarge);
        }
        if !share.grow_to(length) {
            return Err(BodyError::Overload);
        }
        if first.is_empty() && all.is_empty() {
            // Most reviews are one frame: kept as it came, without a copy.
            first = data;
            continue;
        }
        if length > all.capacity() {
            // To grow copies all that has come, and a false Content-Length must cost nothing.
            let believed = PROMISED.max(length.saturating_mul(BELIEVED));
            all.reserve(expected.unwrap_or(0).min(believed).max(length) - all.len());
            all.extend_from_slice(&std::mem::take(&mut first));
        }
        all.extend_from_slice(data.chunk());
    }
    Ok(if all.is_empty() { first } else { Bytes::from(all) })
}

/// An answer in one piece, which keeps `held` until its last byte is written or thrown away. A connection has the whole
/// text long before its client takes it: what it holds of the budget must live as long.
pub(crate) fn answer(text: impl AsRef<[u8]> + Send + 'static, held: impl Send + 'static) -> Full<Bytes> {
    struct Owned<T, H> {
        text: T,
        _held: H,
    }
    impl<T: AsRef<[u8]>, H> AsRef<[u8]> for Owned<T, H> {
        fn as_ref(&self) -> &[u8] {
            self.text.as_ref()
        }
    }
    Full::new(Bytes::from_owner(Owned { text, _held: held }))
}
