//! Parses the values of the request annotations, and explains why a value is invalid.

mod table;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub(crate) use self::table::RequestSpec;
pub use self::table::{Disruptive, RemovalRequestKind, RequestKind};
use crate::ids::{InvalidId, KubernetesNodeName, MemberName, NodeId, PoolName, Quoted, Whole};
use crate::names::{annotation, h16, meant_annotation};
use crate::reports::status::Time;

/// Longest `verify-redundancy` token, in characters.
pub(crate) const REQUEST_TOKEN_MAX: usize = 253;

/// Why an annotation's value is refused. The message names the rule and the value, and gives the correct form. The caller
/// prefixes it with the annotation's name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRequest {
    /// Present, but empty.
    #[error("the value is empty: write {form}, or remove the annotation")]
    Empty {
        /// How a value is written.
        form: &'static str,
    },
    /// White space around the value, most often the newline of a YAML block scalar.
    #[error("{} has {what} {place}: write it on one line, without `|` or `>`: {}", Quoted(.value), Whole(.value.trim()))]
    SurroundingWhiteSpace {
        /// The value as written.
        value: String,
        /// `a newline` or `white space`.
        what: &'static str,
        /// `before it`, `after it`, `around it`.
        place: &'static str,
    },
    /// Not the right number of segments, or an empty one.
    #[error("{} does not have the right form: write {form}", Quoted(.value))]
    Segments {
        /// The value as written.
        value: String,
        /// How many it has.
        found: usize,
        /// How many it needs.
        expected: usize,
        /// Whether one of them is empty.
        empty: bool,
        /// How a value is written.
        form: &'static str,
    },
    /// A segment that is not a valid pool name, Node name or identity.
    #[error("{} cannot be read: {reason}", Quoted(.value))]
    Segment {
        /// The value as written.
        value: String,
        /// What is wrong with the segment.
        reason: InvalidId,
    },
    /// A token that is too long.
    #[error(
        "the token has {length} characters, but at most {REQUEST_TOKEN_MAX} are allowed: use a shorter one, such as a date"
    )]
    TooLong {
        /// Characters that it has.
        length: usize,
    },
    /// Neither `true` nor `false`.
    #[error("{} is not \"true\" or \"false\": write one of them, or remove the annotation", Quoted(.value))]
    NotASwitch {
        /// The value as written.
        value: String,
    },
    /// Not an RFC 3339 time.
    #[error("{} is not a time with a zone: write one such as 2030-01-31T22:00:00Z", Quoted(.value))]
    NotATime {
        /// The value as written.
        value: String,
    },
    /// Not two replication factors.
    #[error("{} does not name two factors from 1 to 7: write the old and the new one, such as 1-to-3", Quoted(.value))]
    NotTwoFactors {
        /// The value as written.
        value: String,
    },
    /// A word after the member is not a valid option.
    #[error("the option {} cannot be read: {why}", Quoted(.word))]
    Option {
        /// The word as written.
        word: String,
        /// What is wrong with it.
        why: String,
    },
    /// The new replication factor is not higher than the old one.
    #[error(
        "{to} is not higher than {from}, and the factor can only be raised: for a lower one, copy the objects to a new site"
    )]
    NotHigher {
        /// The old factor.
        from: u8,
        /// The new factor.
        to: u8,
    },
    /// Not the code of a site.
    #[error("{} is not the code of a site: copy one, such as site-0123456789ab, from the condition FederationReady", Quoted(.value))]
    NotASiteCode {
        /// The word as written.
        value: String,
    },
}

const HOLD_FORM: &str = "pool/kubernetes-node (or garage-node for a member on claims)";
const REPLACE_FORM: &str =
    "pool/kubernetes-node/old-64-hex-id (or garage-node/old-64-hex-id for a member on claims)";
const ACKNOWLEDGEMENT_FORM: &str = "the member's 64-hex-id";

/// Splits into exactly `N` non-empty segments, after the rules that both requests share.
fn segments<'a, const N: usize>(value: &'a str, form: &'static str) -> Result<[&'a str; N], InvalidRequest> {
    if value.is_empty() {
        return Err(InvalidRequest::Empty { form });
    }
    let trimmed = value.trim();
    if trimmed != value {
        let (before, after) = (!value.starts_with(trimmed), !value.ends_with(trimmed));
        return Err(InvalidRequest::SurroundingWhiteSpace {
            value: value.to_owned(),
            what: if value.contains(['\n', '\r']) { "a newline" } else { "white space" },
            place: match (before, after) {
                (true, true) => "around it",
                (true, false) => "before it",
                _ => "after it",
            },
        });
    }
    let parts: Vec<&str> = value.split('/').collect();
    let empty = parts.iter().any(|p| p.is_empty());
    let found = parts.len();
    <[&str; N]>::try_from(parts).ok().filter(|_| !empty).ok_or_else(|| InvalidRequest::Segments {
        value: value.to_owned(),
        found,
        expected: N,
        empty,
        form,
    })
}

fn pool_member(value: &str, pool: &str, node: &str) -> Result<MemberName, InvalidRequest> {
    let segment = |reason| InvalidRequest::Segment { value: value.to_owned(), reason };
    Ok(MemberName::Pool {
        pool: pool.parse::<PoolName>().map_err(segment)?,
        node: node.parse::<KubernetesNodeName>().map_err(segment)?,
    })
}

/// Value of `node-local-out-of-service`: the member to hold.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct HoldRequest(pub MemberName);

impl FromStr for HoldRequest {
    type Err = InvalidRequest;
    fn from_str(value: &str) -> Result<Self, Self::Err> {
        if let Some(member) = MemberName::on_claims(value) {
            return Ok(Self(member));
        }
        let [pool, node] = segments::<2>(value, HOLD_FORM)?;
        pool_member(value, pool, node).map(Self)
    }
}

impl fmt::Display for HoldRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Value of `node-local-replace-identity`: the member, and the identity to replace.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ReplaceRequest {
    /// Which member.
    pub pair: MemberName,
    /// Which identity of it.
    pub old_node_id: NodeId,
}

impl FromStr for ReplaceRequest {
    type Err = InvalidRequest;
    fn from_str(value: &str) -> Result<Self, Self::Err> {
        // `fast/kn-1` is a member of a pool without its identity, not a member on claims with a malformed one.
        let is_hex = |id: &str| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let on_claims = value.split_once('/').filter(|(_, id)| is_hex(id));
        let (member, id) =
            if let Some(found) = on_claims.and_then(|(name, id)| Some((MemberName::on_claims(name)?, id))) {
                found
            } else {
                let [pool, node, id] = segments::<3>(value, REPLACE_FORM)?;
                (pool_member(value, pool, node)?, id)
            };
        Ok(Self {
            pair: member,
            old_node_id: id
                .parse()
                .map_err(|reason| InvalidRequest::Segment { value: value.to_owned(), reason })?,
        })
    }
}

impl fmt::Display for ReplaceRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.pair, self.old_node_id)
    }
}

/// Value of `node-local-out-of-service-acknowledge-unverified`: the one identity that may be stopped without a proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Acknowledgement(pub NodeId);

impl FromStr for Acknowledgement {
    type Err = InvalidRequest;
    fn from_str(value: &str) -> Result<Self, Self::Err> {
        let [id] = segments::<1>(value, ACKNOWLEDGEMENT_FORM)?;
        id.parse().map(Self).map_err(|reason| InvalidRequest::Segment { value: value.to_owned(), reason })
    }
}

/// Value of `verify-redundancy`: any token of 1 to 253 characters. It is compared byte for byte and never interpreted.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RequestToken(String);

impl RequestToken {
    /// Reads the annotation: an empty value is ignored, a too long one refused.
    pub fn parse(value: &str) -> Result<Option<Self>, InvalidRequest> {
        let length = value.chars().count();
        match length {
            0 => Ok(None),
            1..=REQUEST_TOKEN_MAX => Ok(Some(Self(value.to_owned()))),
            _ => Err(InvalidRequest::TooLong { length }),
        }
    }

    /// Whether a token asks for a proof that the recorded one did not ask for. The white space around it does not count: a block
    /// scalar in Git ends with a line end, and another operator records it without.
    pub fn is_new(token: &str, recorded: Option<&str>) -> bool {
        recorded.map(str::trim).is_none_or(|recorded| {
            recorded != token.trim() && Self::displaced_by(recorded).is_none_or(|it| it != h16(token.trim()))
        })
    }

    /// The token of a request that the plugin or the operator makes at this time. `displaced` is the token that it overwrites, if a
    /// manifest may bring that back. It is then no longer [new](Self::is_new).
    pub fn generated(millisecond: i64, displaced: Option<&str>) -> String {
        let digest = displaced.map(|it| Self::displaced_by(it).map_or_else(|| h16(it.trim()), str::to_owned));
        format!("kubectl-{millisecond}{}", digest.map_or_default(|it| format!("-after-{it}")))
    }

    /// The digest of the token that a generated one has overwritten.
    fn displaced_by(token: &str) -> Option<&str> {
        Some(token.strip_prefix("kubectl-")?.split_once("-after-")?.1)
    }

    /// The token.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The key of the request that a misspelled annotation of a GarageCluster may mean.
pub fn meant_request(key: &str) -> Option<&'static str> {
    meant_annotation(key, annotation::cluster::ALL, RequestKind::validated().map(RequestKind::key))
}

impl fmt::Display for RequestToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Value of `restart-at`: the members whose Pods were created before this time are restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartRequest(pub Time);

impl RestartRequest {
    /// Reads the annotation. An empty value is ignored, and so is white space around the time.
    pub fn parse(value: &str) -> Result<Option<Self>, InvalidRequest> {
        let time = Some(value.trim()).filter(|time| !time.is_empty()).map(str::parse).transpose();
        let time = time.map_err(|_| InvalidRequest::NotATime { value: value.to_owned() })?;
        Ok(time.map(|time| Self(Time::new(time))))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    fn hold(value: &str) -> String {
        value.parse::<HoldRequest>().unwrap_err().to_string()
    }

    #[test]
    fn a_restart_needs_a_time_with_a_zone() {
        let time = |value: &str| RestartRequest::parse(value).unwrap().map(|request| request.0.to_string());
        for value in ["2030-01-31T22:00:00Z", "2030-01-31T22:00:00.9Z\n", "2030-01-31 23:00:00+01:00"] {
            assert_eq!(time(value).as_deref(), Some("2030-01-31T22:00:00Z"), "{value}");
        }
        assert_eq!(time(""), None);
        for value in ["now", "true", "2030-01-31", "2030-01-31T22:00:00", "1896127200"] {
            let refusal = RestartRequest::parse(value).unwrap_err().to_string();
            assert!(refusal.contains(value) && refusal.contains("write one such as"), "{refusal}");
        }
    }

    #[test]
    fn an_empty_value_is_refused_and_says_what_to_write() {
        assert_eq!(hold(""), format!("the value is empty: write {HOLD_FORM}, or remove the annotation"));
        assert!(matches!("".parse::<ReplaceRequest>(), Err(InvalidRequest::Empty { .. })));
    }

    #[test]
    fn the_newline_of_a_block_scalar_is_refused_by_name() {
        assert_eq!(
            hold("fast/kn-1\n"),
            r#""fast/kn-1\n" has a newline after it: write it on one line, without `|` or `>`: "fast/kn-1""#
        );
        assert!(hold(" fast/kn-1").contains("white space before it"));
        assert!(hold("\tfast/kn-1 ").contains("white space around it"));
        assert!(hold(" \n").contains("newline"));
    }

    #[test]
    fn segments_are_counted_and_none_is_empty() {
        assert_eq!(hold("Fast"), format!(r#""Fast" does not have the right form: write {HOLD_FORM}"#));
        for value in ["fast/kn-1/0f", "/kn-1", "fast/"] {
            assert!(hold(value).contains("does not have the right form"), "{value}");
        }
        assert!(matches!(
            "fast/kn-1".parse::<ReplaceRequest>(),
            Err(InvalidRequest::Segments { found: 2, .. })
        ));
        assert!(matches!(
            "fast//0f".parse::<ReplaceRequest>(),
            Err(InvalidRequest::Segments { empty: true, .. })
        ));
    }

    #[test]
    fn a_member_on_claims_is_named_by_its_garage_node() {
        let held: HoldRequest = "garage-storage-1".parse().unwrap();
        assert_eq!(held.0.garage_node(), Some("garage-storage-1"));
        let text = format!("garage-storage-1/{}", "0f".repeat(32));
        let replaced: ReplaceRequest = text.parse().unwrap();
        assert_eq!((&replaced.pair, replaced.to_string()), (&held.0, text));
        assert!(hold("garage-storage-1\n").contains("a newline after it"));
        let short = "garage-storage-1/0f0f".parse::<ReplaceRequest>().unwrap_err().to_string();
        assert!(short.contains("64 hexadecimal characters"), "{short}");
    }

    #[test]
    fn inner_white_space_and_capitals_are_no_names() {
        assert!(hold("fast /kn-1").contains("a pool name is a DNS label"));
        assert!(hold("fast/KN-1").contains("a Kubernetes Node name is a DNS subdomain"));
        assert!(hold("a.b/kn-1").contains("a pool name is a DNS label"));
    }

    #[test]
    fn an_identity_is_64_hexadecimal_characters_of_either_case() {
        let upper: ReplaceRequest = format!("fast/kn-1.example/{}", "0F".repeat(32)).parse().unwrap();
        assert_eq!(upper.to_string(), format!("fast/kn-1.example/{}", "0f".repeat(32)));
        for bad in ["0f".repeat(31), "0g".repeat(32), format!("{}é", "0f".repeat(31))] {
            let text = format!("fast/kn-1/{bad}").parse::<ReplaceRequest>().unwrap_err().to_string();
            assert!(text.contains("64 hexadecimal characters"), "{text}");
        }
    }

    #[test]
    fn an_acknowledgement_is_one_identity_and_nothing_else() {
        let id = "0f".repeat(32);
        assert_eq!(id.to_uppercase().parse::<Acknowledgement>().unwrap().0.to_string(), id);
        for (bad, why) in [
            (String::new(), "the value is empty"),
            (format!("{id}\n"), "has a newline after it"),
            (format!("fast/kn-1/{id}"), "write the member's 64-hex-id"),
            ("kn-1".to_owned(), "64 hexadecimal characters"),
        ] {
            let text = bad.parse::<Acknowledgement>().unwrap_err().to_string();
            assert!(text.contains(why), "{text}");
        }
    }

    #[test]
    fn a_token_may_have_253_characters_and_an_empty_one_is_ignored() {
        assert_eq!(RequestToken::parse("").unwrap(), None);
        assert!(RequestToken::parse(&"é".repeat(253)).unwrap().is_some());
        assert_eq!(RequestToken::parse(&"x".repeat(254)), Err(InvalidRequest::TooLong { length: 254 }));
    }

    proptest! {
        #[test]
        fn every_valid_hold_reads_back_as_it_was_written(pool in "[a-z0-9]([a-z0-9-]{0,20}[a-z0-9])?", node in "[a-z0-9]([a-z0-9-]{0,20}[a-z0-9])?(\\.[a-z0-9]{1,9}){0,3}") {
            let text = format!("{pool}/{node}");
            prop_assert_eq!(text.parse::<HoldRequest>().unwrap().to_string(), text);
        }

        #[test]
        fn no_value_at_all_makes_a_parser_fail_otherwise_than_by_a_short_refusal(value in "\\PC*|[ \\n\\t]*[a-z/]*[ \\n]*") {
            for refusal in [
                value.parse::<HoldRequest>().err(),
                value.parse::<ReplaceRequest>().err(),
                RequestToken::parse(&value).err(),
            ].into_iter().flatten() {
                let text = refusal.to_string();
                prop_assert!(text.chars().count() < 900 && !text.contains('\n'), "{}", text);
            }
        }

        #[test]
        fn what_is_accepted_has_no_white_space(value in "[a-z ]{0,3}/[a-z \\n]{1,4}") {
            if value.parse::<HoldRequest>().is_ok() {
                prop_assert!(!value.contains(char::is_whitespace));
            }
        }

        #[test]
        fn a_node_id_reads_in_either_case_and_is_shown_in_lower_case(bytes in any::<[u8; 32]>()) {
            let id = NodeId::from_bytes(bytes);
            prop_assert_eq!(id.to_string().to_uppercase().parse::<NodeId>().unwrap(), id);
            prop_assert_eq!(id.to_string(), hex::encode(bytes));
        }
    }
}
