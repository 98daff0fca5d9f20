//! Reads a request body within limits. A response body holds its share of the memory budget until it is sent.

use bytes::{Buf, Bytes};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};

use crate::limits::Share;

/// The most that is allocated for a body based only on its Content-Length: enough for a long list. Memory that is never written
/// uses only address space.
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
            // Growing copies everything received so far, but a false Content-Length must not cost memory.
            let believed = PROMISED.max(length.saturating_mul(BELIEVED));
            all.reserve(expected.unwrap_or(0).min(believed).max(length) - all.len());
            all.extend_from_slice(&std::mem::take(&mut first));
        }
        all.extend_from_slice(data.chunk());
    }
    Ok(if all.is_empty() { first } else { Bytes::from(all) })
}

/// A response body that keeps `held` until its last byte is written or dropped. A connection buffers the whole body long before
/// the client reads it, so its share of the budget must live that long.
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
