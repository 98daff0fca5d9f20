//! The ledger: what the operator stores in Garage, so that it outlives every Kubernetes object.
//!
//! An entry is the name of an admin token without any scope, whose secret is never read. Garage keeps that table on every node,
//! writing to it needs no layout version, and no GarageBucket or GarageKey can reach it.

use std::fmt;

use serde::Deserialize;
use serde_json::json;

use super::buckets::{LIST_LIMIT, parse, with_id};
use super::client::Client;
use super::error::Error;

/// The first word of an entry, with the version of its format.
const PREFIX: &str = "garage-holdfast/1";

/// A change to the ledger. An existing entry is named by its token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Adds an entry.
    Create(Entry),
    /// Unlike a deletion and a new entry, it leaves no tombstone.
    Overwrite(String, Entry),
    /// Removes an entry.
    Delete(String),
}

/// One statement of the ledger. No field is empty, and only `value` may contain spaces.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// `NAMESPACE/NAME` of the GarageCluster for which it was written.
    pub(crate) cluster: String,
    /// What kind of statement it is. A reader ignores the kinds that it does not know.
    pub(crate) kind: String,
    /// What it is about, such as a member.
    pub(crate) subject: String,
    /// What it says.
    pub(crate) value: String,
}

impl Entry {
    /// `None` for the name of any other token.
    fn read(name: &str) -> Option<Self> {
        let mut words = name.strip_prefix(PREFIX)?.strip_prefix(' ')?.splitn(4, ' ').map(str::to_owned);
        let mut next = || words.next().filter(|word| !word.is_empty());
        Some(Self { cluster: next()?, kind: next()?, subject: next()?, value: next()? })
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX} {} {} {} {}", self.cluster, self.kind, self.subject, self.value)
    }
}

/// An entry as Garage has it. A write whose answer was lost can leave the same entry twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The ID of its token.
    pub(crate) token: String,
    /// When it was written, by the clock of the node that stored it.
    pub(crate) created: jiff::Timestamp,
    pub(crate) entry: Entry,
}

#[derive(Deserialize)]
struct Token {
    /// The tokens of Garage's configuration have neither an ID nor a creation time.
    id: Option<String>,
    created: Option<jiff::Timestamp>,
    name: String,
}

impl Token {
    fn into_stored(self) -> Option<Stored> {
        Some(Stored { token: self.id?, created: self.created?, entry: Entry::read(&self.name)? })
    }
}

/// The entries in an answer to `ListAdminTokens`, oldest first. A list that may be incomplete is an error.
fn entries(answer: &[u8]) -> Result<Vec<Stored>, Error> {
    let tokens: Vec<Token> = parse(answer)?;
    if tokens.len() >= LIST_LIMIT {
        return Err(Error::Malformed);
    }
    let mut all: Vec<Stored> = tokens.into_iter().filter_map(Token::into_stored).collect();
    all.sort_by(|one, other| (one.created, &one.token).cmp(&(other.created, &other.token)));
    Ok(all)
}

impl Client {
    /// The entries of all GarageClusters, oldest first. Garage reads them from half of all nodes with a role, and 2.0 from a majority.
    pub(crate) async fn ledger(&self) -> Result<Vec<Stored>, Error> {
        entries(&self.get("ListAdminTokens").await?)
    }

    /// `CreateAdminToken`.
    pub(crate) async fn add_to_ledger(&self, entry: &Entry) -> Result<Stored, Error> {
        let body = json!({ "name": entry.to_string(), "scope": [], "neverExpires": true });
        let token: Token = parse(&self.post("CreateAdminToken", Some(&body)).await?)?;
        token.into_stored().ok_or(Error::Malformed)
    }

    /// `UpdateAdminToken`.
    pub(crate) async fn change_in_ledger(&self, token: &str, entry: &Entry) -> Result<(), Error> {
        let body = json!({ "name": entry.to_string() });
        self.post(&with_id("UpdateAdminToken", token), Some(&body)).await.map(|_| ())
    }

    /// `DeleteAdminToken`.
    pub(crate) async fn remove_from_ledger(&self, token: &str) -> Result<(), Error> {
        self.post(&with_id("DeleteAdminToken", token), None::<&()>).await.map(|_| ())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn token(id: &str, created: &str, name: &str) -> serde_json::Value {
        json!({ "id": id, "created": created, "name": name, "expiration": null, "expired": false, "scope": [] })
    }

    #[test]
    fn only_complete_entries_of_this_format_are_read_and_the_oldest_comes_first() {
        let answer = json!([
            { "id": null, "created": null, "name": "admin_token (from daemon configuration)", "scope": ["*"] },
            token("a", "2026-01-02T00:00:00Z", "garage-holdfast/1 objects/site-a member site-a-storage-0 two words"),
            token("b", "2026-01-01T00:00:00Z", "garage-holdfast/1 objects/site-a bucket apps/media 00ff"),
            token("c", "2026-01-01T00:00:00Z", "garage-holdfast/1 objects/site-a bucket apps/media"),
            token("d", "2026-01-01T00:00:00Z", "garage-holdfast/10 objects/site-a bucket apps/media 00ff"),
            token("e", "2026-01-01T00:00:00Z", "backup job"),
        ]);
        let read = entries(answer.to_string().as_bytes()).unwrap();
        assert_eq!(read.iter().map(|it| it.token.as_str()).collect::<Vec<_>>(), ["b", "a"]);
        assert_eq!(read[1].entry.value, "two words");
        assert_eq!(read[1].entry.to_string(), answer[1]["name"]);
    }

    #[test]
    fn a_list_at_the_limit_of_garage_is_not_taken_for_the_whole() {
        let answer = json!(vec![token("a", "2026-01-01T00:00:00Z", "other"); LIST_LIMIT]);
        assert_eq!(entries(answer.to_string().as_bytes()), Err(Error::Malformed));
    }
}
