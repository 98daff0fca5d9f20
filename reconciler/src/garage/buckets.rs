//! Admin API calls for buckets, keys and permissions.

use std::fmt::{self, Write as _};
use std::time::Duration;

use holdfast_crds::buckets::names::Credentials;
use holdfast_crds::buckets::{
    KeyPermissions, LifecycleFilter, LifecycleRule, Permissions, SecretKey, WebsiteConfig,
};
use holdfast_crds::reports::status::Time;
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Client, Error, StatusKind};

/// Garage cuts a list at this length without saying so.
pub(super) const LIST_LIMIT: usize = 10_000;
/// Garage abandons a call when its client disconnects. Within `CreateBucket`, that can leave a bucket without a name.
const CREATION_DEADLINE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BucketInfo {
    pub id: String,
    pub created: Option<Time>,
    pub global_aliases: Vec<String>,
    pub website_config: Option<WebsiteConfig>,
    pub keys: Vec<BucketKey>,
    pub objects: i64,
    pub bytes: i64,
    #[serde(default)]
    pub unfinished_uploads: i64,
    pub unfinished_multipart_uploads: i64,
    pub unfinished_multipart_upload_parts: i64,
    pub unfinished_multipart_upload_bytes: i64,
    pub quotas: Quotas,
    /// Unset if there are none, and always before Garage 2.3.0.
    pub lifecycle_rules: Option<Vec<Value>>,
}

impl BucketInfo {
    pub(crate) fn key(&self, id: &str) -> Option<&BucketKey> {
        self.keys.iter().find(|key| key.access_key_id == id)
    }

    /// Whether the bucket has exactly these lifecycle rules.
    pub(crate) fn has_rules(&self, rules: &[LifecycleRule]) -> bool {
        let stored = self.lifecycle_rules.iter().flatten().map(|rule| without_nulls(rule.clone()));
        stored.eq(rules.iter().map(rule_on_the_wire))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BucketKey {
    pub access_key_id: String,
    pub name: String,
    pub permissions: Permissions,
    pub bucket_local_aliases: Vec<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Quotas {
    pub max_size: Option<i64>,
    pub max_objects: Option<i64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KeyInfo {
    pub access_key_id: String,
    pub name: String,
    pub created: Option<Time>,
    pub expiration: Option<Time>,
    pub secret_access_key: Option<SecretKey>,
    pub permissions: KeyPermissions,
    pub buckets: Vec<KeyBucket>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KeyBucket {
    pub id: String,
    pub global_aliases: Vec<String>,
    pub local_aliases: Vec<String>,
    pub permissions: Permissions,
}

/// An entry of `ListBuckets` or `ListKeys`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listed {
    pub id: String,
    #[serde(default)]
    pub global_aliases: Vec<String>,
    /// Only a key has one.
    pub name: Option<String>,
}

/// A change to a bucket or a key. An alias with a `key` is local to that key.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Call {
    CreateBucket { alias: String },
    UpdateBucket { bucket: String, website: Option<WebsiteConfig>, quotas: Quotas },
    SetLifecycle { bucket: String, rules: Vec<LifecycleRule> },
    AddAlias { bucket: String, alias: String, key: Option<String> },
    RemoveAlias { bucket: String, alias: String, key: Option<String> },
    CleanUploads { bucket: String, older_than_secs: u64 },
    DeleteBucket { bucket: String },
    Allow { bucket: String, key: String, permissions: Permissions },
    Deny { bucket: String, key: String, permissions: Permissions },
    ImportKey { credentials: Credentials, name: String },
    UpdateKey { key: String, name: String, expires: Option<Time>, create_bucket: bool },
    ExpireKey { key: String, at: Time },
    DeleteKey { key: String },
}

/// The state after a [`Call`].
#[derive(Debug)]
pub(crate) enum Reply {
    Bucket(BucketInfo),
    Key(KeyInfo),
    Done,
}

impl Call {
    /// The name of the endpoint.
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::CreateBucket { .. } => "CreateBucket",
            Self::UpdateBucket { .. } | Self::SetLifecycle { .. } => "UpdateBucket",
            Self::AddAlias { .. } => "AddBucketAlias",
            Self::RemoveAlias { .. } => "RemoveBucketAlias",
            Self::CleanUploads { .. } => "CleanupIncompleteUploads",
            Self::DeleteBucket { .. } => "DeleteBucket",
            Self::Allow { .. } => "AllowBucketKey",
            Self::Deny { .. } => "DenyBucketKey",
            Self::ImportKey { .. } => "ImportKey",
            Self::UpdateKey { .. } | Self::ExpireKey { .. } => "UpdateKey",
            Self::DeleteKey { .. } => "DeleteKey",
        }
    }

    /// The existing key that it concerns.
    pub(crate) const fn key_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::AddAlias { key, .. } | Self::RemoveAlias { key, .. } => key.as_mut(),
            Self::Allow { key, .. }
            | Self::Deny { key, .. }
            | Self::UpdateKey { key, .. }
            | Self::ExpireKey { key, .. }
            | Self::DeleteKey { key } => Some(key),
            _ => None,
        }
    }

    /// The bucket and the key, if it concerns both.
    pub(crate) fn pair(&self) -> Option<(&str, &str)> {
        match self {
            Self::Allow { bucket, key, .. }
            | Self::Deny { bucket, key, .. }
            | Self::AddAlias { bucket, key: Some(key), .. }
            | Self::RemoveAlias { bucket, key: Some(key), .. } => Some((bucket, key)),
            _ => None,
        }
    }

    /// The `id` parameter and the body.
    fn request(&self) -> (Option<&str>, Option<Value>) {
        let (id, body) = match self {
            Self::CreateBucket { alias } => (None, json!({"globalAlias": alias})),
            Self::UpdateBucket { bucket, website, quotas } => {
                let mut access = website.as_ref().map_or_else(|| json!({}), |website| json!(website));
                access["enabled"] = website.is_some().into();
                (Some(bucket), json!({"websiteAccess": access, "quotas": quotas}))
            }
            Self::SetLifecycle { bucket, rules } => (
                Some(bucket),
                json!({"lifecycleRules": rules.iter().map(rule_on_the_wire).collect::<Vec<_>>()}),
            ),
            Self::AddAlias { bucket, alias, key } | Self::RemoveAlias { bucket, alias, key } => match key {
                Some(key) => (None, json!({"bucketId": bucket, "localAlias": alias, "accessKeyId": key})),
                None => (None, json!({"bucketId": bucket, "globalAlias": alias})),
            },
            Self::CleanUploads { bucket, older_than_secs } => {
                (None, json!({"bucketId": bucket, "olderThanSecs": older_than_secs}))
            }
            Self::Allow { bucket, key, permissions } | Self::Deny { bucket, key, permissions } => {
                (None, json!({"bucketId": bucket, "accessKeyId": key, "permissions": permissions}))
            }
            Self::ImportKey { credentials, name } => (
                None,
                json!({"accessKeyId": credentials.id, "secretAccessKey": credentials.secret, "name": name}),
            ),
            Self::UpdateKey { key, name, expires, create_bucket } => {
                let change = if *create_bucket { "allow" } else { "deny" };
                let body = json!({
                    "name": name, "expiration": expires, "neverExpires": expires.is_none(), change: {"createBucket": true},
                });
                (Some(key), body)
            }
            Self::ExpireKey { key, at } => (Some(key), json!({"expiration": at})),
            Self::DeleteBucket { bucket: id } | Self::DeleteKey { key: id } => return (Some(id), None),
        };
        (id.map(String::as_str), Some(body))
    }
}

/// The change in words, for Events and conditions. It contains no secret.
impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scope = |key: &Option<String>| key.as_ref().map_or_default(|key| format!(" for key {key}"));
        let limit =
            |limit: Option<i64>| limit.map_or_else(|| "unlimited".to_owned(), |limit| limit.to_string());
        match self {
            Self::CreateBucket { .. } => f.write_str("create the bucket"),
            Self::UpdateBucket { website, quotas, .. } => write!(
                f,
                "set the quotas to {} bytes and {} objects, and the website to {}",
                limit(quotas.max_size),
                limit(quotas.max_objects),
                website.as_ref().map_or_else(
                    || "off".to_owned(),
                    |website| format!("on with {}", website.index_document)
                )
            ),
            Self::SetLifecycle { rules, .. } if rules.is_empty() => f.write_str("remove the lifecycle rules"),
            Self::SetLifecycle { .. } => f.write_str("set the lifecycle rules"),
            Self::AddAlias { alias, key, .. } => write!(f, "add the alias {alias}{}", scope(key)),
            Self::RemoveAlias { alias, key, .. } => write!(f, "remove the alias {alias}{}", scope(key)),
            Self::CleanUploads { .. } => f.write_str("remove incomplete uploads"),
            Self::DeleteBucket { .. } => f.write_str("delete the bucket"),
            Self::Allow { bucket, key, permissions } => {
                write!(f, "grant {permissions} on bucket {bucket:.16} to key {key}")
            }
            Self::Deny { bucket, key, permissions } => {
                write!(f, "revoke {permissions} on bucket {bucket:.16} from key {key}")
            }
            Self::ImportKey { credentials, .. } => write!(f, "create key {}", credentials.id),
            Self::UpdateKey { name, expires, create_bucket, .. } => write!(
                f,
                "set the key's name to {name:?}, its expiry to {} and createBucket to {create_bucket}",
                expires.map_or_else(|| "never".to_owned(), |time| time.to_string())
            ),
            Self::ExpireKey { key, .. } => write!(f, "set the expiry of key {key}"),
            Self::DeleteKey { key } => write!(f, "delete key {key}"),
        }
    }
}

/// A rule with S3's field names, in the form in which Garage returns it.
pub(crate) fn rule_on_the_wire(rule: &LifecycleRule) -> Value {
    let LifecycleFilter { prefix, object_size_greater_than, object_size_less_than } =
        rule.filter.clone().unwrap_or_default();
    let conditions = without_nulls(json!({
        "Prefix": prefix.filter(|prefix| !prefix.is_empty()),
        "ObjectSizeGreaterThan": object_size_greater_than,
        "ObjectSizeLessThan": object_size_less_than,
    }));
    let is_several = conditions.as_object().is_some_and(|all| all.len() > 1);
    without_nulls(json!({
        "ID": rule.id,
        "Status": rule.status,
        "Filter": if is_several { json!({"And": conditions}) } else { conditions },
        "Expiration": {"Days": rule.expiration_days, "Date": rule.expiration_date},
        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": rule.abort_incomplete_multipart_upload_days},
    }))
}

/// Removes null members, and objects that are empty without them.
fn without_nulls(value: Value) -> Value {
    let Value::Object(members) = value else { return value };
    let members = members.into_iter().map(|(name, member)| (name, without_nulls(member)));
    let members: serde_json::Map<_, _> = members.filter(|(_, member)| !member.is_null()).collect();
    if members.is_empty() { Value::Null } else { Value::Object(members) }
}

pub(super) fn with_id(call: &str, id: &str) -> String {
    with_parameter(call, "id", id)
}

pub(super) fn with_parameter(call: &str, name: &str, value: &str) -> String {
    let separator = if call.contains('?') { '&' } else { '?' };
    value.bytes().fold(format!("{call}{separator}{name}="), |mut path, byte| {
        if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
            path.push(char::from(byte));
        } else {
            let _ = write!(path, "%{byte:02X}");
        }
        path
    })
}

pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(body).map_err(|_| Error::Malformed)
}

/// Only Garage's own error code means "not found". A proxy's 404 does not.
fn found<T: DeserializeOwned>(
    answer: Result<Vec<u8>, Error>,
    missing: StatusKind,
) -> Result<Option<T>, Error> {
    match answer {
        Err(Error::Status { code: 404, kind }) if kind == missing => Ok(None),
        answer => parse(&answer?).map(Some),
    }
}

/// Adds a page to a list, and returns the ID at which the next one starts. An older Garage ignores that, and repeats the first page.
fn add_page(all: &mut Vec<Listed>, page: Vec<Listed>) -> Result<Option<String>, Error> {
    if all.last().zip(page.first()).is_some_and(|(last, first)| first.id < last.id) {
        return Err(Error::Malformed);
    }
    let next = page.last().filter(|_| page.len() >= LIST_LIMIT).map(|last| last.id.clone());
    all.extend(page);
    all.dedup_by(|one, other| one.id == other.id);
    Ok(next)
}

impl Client {
    /// `GetBucketInfo`.
    pub(crate) async fn bucket(&self, id: &str) -> Result<Option<BucketInfo>, Error> {
        found(self.get(&with_id("GetBucketInfo", id)).await, StatusKind::NoSuchBucket)
    }

    /// `GetBucketInfo` through the table of global aliases.
    pub(crate) async fn bucket_by_alias(&self, alias: &str) -> Result<Option<BucketInfo>, Error> {
        found(
            self.get(&with_parameter("GetBucketInfo", "globalAlias", alias)).await,
            StatusKind::NoSuchBucket,
        )
    }

    /// `GetKeyInfo`, with the secret. It may take `patience` longer than other reads.
    pub(crate) async fn key(&self, id: &str, extra_timeout: Duration) -> Result<Option<KeyInfo>, Error> {
        let (path, deadline) =
            (with_id("GetKeyInfo", id) + "&showSecretKey=true", self.http.deadlines().read + extra_timeout);
        found(self.call(Method::GET, &path, None::<&()>, deadline).await, StatusKind::NoSuchAccessKey)
    }

    /// `ListBuckets` or `ListKeys`. A list that may be incomplete is an error.
    pub(crate) async fn list(&self, call: &str) -> Result<Vec<Listed>, Error> {
        let (mut all, mut path) = (Vec::new(), call.to_owned());
        loop {
            let Some(offset) = add_page(&mut all, parse(&self.get(&path).await?)?)? else { return Ok(all) };
            path = with_parameter(call, "offset", &offset);
        }
    }

    /// When the oldest bucket in `ListBuckets` was created; `None` if there is none.
    pub(crate) async fn oldest_bucket(&self) -> Result<Option<jiff::Timestamp>, Error> {
        #[derive(Deserialize)]
        struct Bucket {
            created: jiff::Timestamp,
        }
        let all: Vec<Bucket> = parse(&self.get("ListBuckets").await?)?;
        Ok(all.into_iter().map(|bucket| bucket.created).min())
    }

    /// Makes one change. It may take `patience` longer than others.
    pub(crate) async fn change(&self, call: &Call, extra_timeout: Duration) -> Result<Reply, Error> {
        let (id, body) = call.request();
        let path = id.map_or_else(|| call.name().to_owned(), |id| with_id(call.name(), id));
        let is_creation = matches!(call, Call::CreateBucket { .. });
        let deadline =
            if is_creation { CREATION_DEADLINE } else { self.http.deadlines().write + extra_timeout };
        let answer = self.call(Method::POST, &path, body.as_ref(), deadline).await?;
        match call {
            Call::CleanUploads { .. } | Call::DeleteBucket { .. } | Call::DeleteKey { .. } => Ok(Reply::Done),
            Call::ImportKey { .. } | Call::UpdateKey { .. } | Call::ExpireKey { .. } => {
                parse(&answer).map(Reply::Key)
            }
            _ => parse(&answer).map(Reply::Bucket),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_page_is_followed_by_the_next_unless_garage_cannot_page() {
        let page = |ids: std::ops::Range<usize>| {
            ids.map(|id| Listed { id: format!("{id:05}"), global_aliases: Vec::new(), name: None }).collect()
        };
        let mut all = Vec::new();
        assert_eq!(add_page(&mut all, page(0..LIST_LIMIT)), Ok(Some("09999".to_owned())));
        assert_eq!(add_page(&mut all, page(0..LIST_LIMIT)), Err(Error::Malformed));
        assert_eq!(add_page(&mut all, page(LIST_LIMIT - 1..LIST_LIMIT + 5)), Ok(None));
        assert_eq!(all.len(), LIST_LIMIT + 5);
    }
}
