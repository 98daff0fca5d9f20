//! Finds `request.uid` in an otherwise unreadable body, so that the caller can match the response to its request.

use std::fmt;

use holdfast_crds::resources::convert::review::is_uid;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};

/// The first `request.uid` up to where the body breaks off. `None` when there is none, or an unlikely one.
pub(crate) fn recover(body: &[u8]) -> Option<String> {
    let mut uid = None;
    // The error is expected: a `uid` that was found before it is kept.
    let _ = Find(&mut uid, "request").deserialize(&mut serde_json::Deserializer::from_slice(body));
    uid.filter(|uid| is_uid(uid))
}

/// Skips the fields of an object up to `request`, and within that up to `uid`.
struct Find<'a>(&'a mut Option<String>, &'static str);

impl<'de> DeserializeSeed<'de> for Find<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Find<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    // The default builds an error that quotes the string, however long it is.
    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Self(uid, wanted) = self;
        while let Some(key) = map.next_key::<String>()? {
            match wanted {
                _ if key != wanted => _ = map.next_value::<IgnoredAny>()?,
                "request" => return map.next_value_seed(Find(uid, "uid")),
                _ => return map.next_value().map(|found| *uid = found),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::recover;

    #[test]
    fn the_uid_is_found_in_whatever_can_be_read_before_it() {
        let found = |body: &str| recover(body.as_bytes());
        assert_eq!(found(r#"{"request":{"uid":"u-1"}}"#).as_deref(), Some("u-1"));
        assert_eq!(
            found(r#"{"kind":3,"request":{"a":[{"uid":"no"}],"uid":"u-2","object":{"#).as_deref(),
            Some("u-2")
        );
        assert_eq!(found(r#"{"request":{"uid":"u-3","uid":"u-4"}}"#).as_deref(), Some("u-3"));
        for none in [
            "",
            "x",
            "[]",
            "null",
            r#"{"request":null}"#,
            r#"{"request":{"uid":7}}"#,
            r#"{"request":{"uid":""}}"#,
        ] {
            assert_eq!(found(none), None, "{none}");
        }
        assert_eq!(found(&format!(r#"{{"request":{{"uid":"{}"}}}}"#, "u".repeat(200))), None);
    }
}
