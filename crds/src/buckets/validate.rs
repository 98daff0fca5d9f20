//! Validates one bucket, key or grant on its own (B1), and a change to it (B2).

use std::collections::BTreeSet;
use std::fmt;

use kube::core::Selector;
use serde::Deserialize as _;
use serde_json::Value;

use super::names::{Credentials, RESERVATION_PREFIX, import_snapshot};
use super::{
    BucketScope, Catalog, FromKind, GarageBucket, GarageKey, GarageReferenceGrant, GrantFrom, ImportKey,
    LifecycleRule, Name, SecretTemplate, ToKind, namespace_of, set,
};
use crate::ids::{Quoted, is_dns_label, is_dns_subdomain};
use crate::names::PREFIX;
use crate::reports::conditions::{ConditionType, RecoveryReason};

/// An admission rule of buckets, keys and grants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// Values are well-formed.
    B1,
    /// An object keeps its cluster, its bucket and its credentials.
    B2,
    /// A reference to another namespace needs a grant.
    B3,
    /// `bucketScope` limits which buckets another namespace reaches.
    B4,
    /// One object manages each bucket or key.
    B5,
}

impl Rule {
    /// The code of the rule.
    pub const fn id(self) -> &'static str {
        match self {
            Self::B1 => "B1",
            Self::B2 => "B2",
            Self::B3 => "B3",
            Self::B4 => "B4",
            Self::B5 => "B5",
        }
    }
}

/// Why an object is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The rule.
    pub rule: Rule,
    /// The field of `spec`.
    pub field: &'static str,
    /// The field, the reason and the next step. It never contains a secret.
    pub message: String,
    /// The names and namespaces that it depends on, which may come from other fields.
    pub(crate) names: Vec<String>,
}

impl Problem {
    pub(super) fn new(rule: Rule, field: &'static str, what: &str) -> Self {
        Self { rule, field, message: format!("spec.{field} {what}"), names: Vec::new() }
    }

    pub(super) fn about(mut self, name: impl fmt::Display) -> Self {
        self.names.push(name.to_string());
        self
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule.id(), self.message)
    }
}

/// An object of one of the three kinds.
#[derive(Debug, Clone)]
#[allow(missing_docs)]
pub enum Object {
    Bucket(Box<GarageBucket>),
    Key(Box<GarageKey>),
    Grant(Box<GarageReferenceGrant>),
}

impl Object {
    /// The kinds.
    pub const KINDS: [&str; 3] = ["GarageBucket", "GarageKey", "GarageReferenceGrant"];

    /// Parses an object. The parser's message is dropped because it could quote a secret.
    pub fn parse(kind: &str, value: &Value) -> Option<Self> {
        let mut value = value.clone();
        drop_nulls(&mut value);
        match kind {
            "GarageBucket" => GarageBucket::deserialize(&value).ok().map(|one| Self::Bucket(one.into())),
            "GarageKey" => GarageKey::deserialize(&value).ok().map(|one| Self::Key(one.into())),
            "GarageReferenceGrant" => {
                GarageReferenceGrant::deserialize(&value).ok().map(|one| Self::Grant(one.into()))
            }
            _ => None,
        }
    }

    /// Every reason to refuse this object, which replaces `old`. References are checked only with a `catalog`.
    ///
    /// A problem that `old` has too is left out, so that an existing object can always be corrected step by step.
    pub fn problems(&self, old: Option<&Self>, catalog: Option<&Catalog>) -> Vec<Problem> {
        let problems_of = |object: &Self| {
            let mut all = match object {
                Self::Bucket(bucket) => check_bucket(bucket),
                Self::Key(key) => check_key(key),
                Self::Grant(grant) => check_grant(grant),
            };
            all.extend(catalog.into_iter().flat_map(|catalog| object.forbidden(catalog)));
            all
        };
        let before = old.map_or_default(problems_of);
        let mut all = old.map_or_default(|old| changes(old, self));
        all.extend(old.zip(catalog).and_then(|(old, catalog)| check_unpinning(old, self, catalog).err()));
        all.extend(problems_of(self).into_iter().filter(|problem| !before.contains(problem)));
        all
    }

    /// What is allowed but has no effect, with the field of `spec`.
    pub fn warnings(&self) -> Vec<(&'static str, &'static str)> {
        let mut all = Vec::new();
        let labels = match self {
            Self::Bucket(bucket) => {
                if bucket.spec.website_exposure.is_some() {
                    all.push(("websiteExposure", "spec.websiteExposure is not supported and has no effect; create an Ingress or HTTPRoute for the web port"));
                }
                &bucket.metadata.labels
            }
            Self::Key(key) => &key.metadata.labels,
            Self::Grant(grant) => {
                if grant.spec.from.iter().any(|entry| entry.kind == FromKind::GarageAdminToken) {
                    all.push((
                        "from",
                        "GarageAdminToken is not supported, so its entry in spec.from has no effect",
                    ));
                }
                &None
            }
        };
        if labels
            .as_ref()
            .and_then(|labels| labels.get(super::names::COSI_MANAGED))
            .is_some_and(|value| value == "true")
        {
            all.push(("clusterRef", "COSI is not supported, so the operator does not start to manage an object with the label garage.rajsingh.info/cosi-managed"));
        }
        all
    }
}

fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(drop_nulls);
        }
        Value::Array(elements) => elements.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// B4 for removing `spec.bucketId`. The status keeps the ID, so the object would manage that bucket as its own.
fn check_unpinning(old: &Object, new: &Object, catalog: &Catalog) -> Result<(), Problem> {
    match (old, new) {
        (Object::Bucket(old), Object::Bucket(new)) if old.id().is_some() && new.pinned_id().is_none() => {
            if old.pinned_id().is_none() || catalog.scope(&**old) == Some(BucketScope::Cluster) {
                return Ok(());
            }
            let what = "cannot be removed without bucketScope: Cluster in the GarageReferenceGrant, because this namespace would then \
                        keep the bucket whatever the grant says; keep the field";
            Err(Problem::new(Rule::B4, "bucketId", what))
        }
        _ => Ok(()),
    }
}

/// Whether the operator has found that the recorded bucket is missing, or the stored object already has this `bucketId`.
fn may_rebind(old: &GarageBucket, new: &GarageBucket) -> bool {
    let missing = [RecoveryReason::Vanished, RecoveryReason::NotInGarage].map(RecoveryReason::as_str);
    let mut conditions = old.status.iter().flat_map(|status| &status.conditions);
    old.pinned_id() == new.pinned_id()
        || conditions
            .any(|one| one.type_ == ConditionType::Recoverable.as_str() && missing.contains(&&*one.reason))
}

fn changes(old: &Object, new: &Object) -> Vec<Problem> {
    let changed: [(bool, &'static str); 2] = match (old, new) {
        (Object::Bucket(old), Object::Bucket(new)) => {
            let rebinds = match new.pinned_id() {
                // Until the bucket is found, a mistyped ID can be corrected.
                Some(id) => old.id().is_some_and(|managed| managed != id) && !may_rebind(old, new),
                None => false,
            };
            [(old.cluster() != new.cluster(), "clusterRef"), (rebinds, "bucketId")]
        }
        (Object::Key(old), Object::Key(new)) => [
            (old.cluster() != new.cluster(), "clusterRef"),
            (old.spec.import_key != new.spec.import_key, "importKey"),
        ],
        _ => return Vec::new(),
    };
    let refuse =
        |(_, field)| Problem::new(Rule::B2, field, "cannot be changed; create another object instead");
    changed.into_iter().filter(|(is_changed, _)| *is_changed).map(refuse).collect()
}

#[derive(Default)]
struct Problems(Vec<Problem>);

impl Problems {
    fn require(&mut self, holds: bool, field: &'static str, what: impl fmt::Display) {
        self.require_of("", holds, field, what);
    }

    /// For a `name` that may default to the name or the namespace of the object.
    fn require_of(
        &mut self,
        name: impl fmt::Display,
        holds: bool,
        field: &'static str,
        what: impl fmt::Display,
    ) {
        if !holds {
            self.0.push(Problem::new(Rule::B1, field, &what.to_string()).about(name));
        }
    }

    fn name(&mut self, field: &'static str, name: &Name) {
        let is_valid =
            is_dns_subdomain(&name.name) && (name.namespace.is_empty() || is_dns_label(&name.namespace));
        self.require_of(
            name,
            is_valid,
            field,
            format_args!("names {}, which is not a valid object name", Quoted(&name.to_string())),
        );
    }

    fn cluster(&mut self, name: &Name, has_kubeconfig: bool) {
        self.name("clusterRef", name);
        self.require(
            !has_kubeconfig,
            "clusterRef",
            "has kubeConfigSecretRef, which is not supported; use a handle",
        );
    }

    fn alias(&mut self, field: &'static str, alias: &str) {
        let is_edge = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let is_address =
            alias.split('.').count() == 4 && alias.split('.').all(|part| part.parse::<u8>().is_ok());
        let is_valid = (3..=63).contains(&alias.len())
            && alias.chars().all(|c| is_edge(c) || c == '.' || c == '-')
            && alias.starts_with(is_edge)
            && alias.ends_with(is_edge);
        let is_reserved = is_address
            || alias.split('.').any(|label| label.starts_with("xn--"))
            || alias.ends_with("-s3alias")
            || alias.starts_with(RESERVATION_PREFIX);
        let (name, alias) = (alias, Quoted(alias));
        self.require_of(name, is_valid, field, format_args!("needs a bucket name of 3 to 63 lowercase letters, digits, dots and hyphens that starts and ends with a letter or digit, not {alias}"));
        self.require_of(
            name,
            !is_reserved,
            field,
            format_args!(
                "cannot be {alias}: IP addresses, xn--, -s3alias and {RESERVATION_PREFIX} are reserved"
            ),
        );
    }

    fn bucket_id(&mut self, field: &'static str, id: &str) {
        let is_valid = id.len() == 64 && id.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        self.require(
            is_valid,
            field,
            format_args!("needs a full bucket ID of 64 lowercase hexadecimal characters, not {}", Quoted(id)),
        );
    }

    fn rule(&mut self, rule: &LifecycleRule) {
        let mut require = |holds: bool, what: &str| {
            self.require(holds, "lifecycle", format_args!("rule {} {what}", Quoted(&rule.id)));
        };
        let (days, date, abort) =
            (rule.expiration_days, rule.expiration_date, rule.abort_incomplete_multipart_upload_days);
        require(!rule.id.is_empty(), "needs an id");
        require(
            days.is_some() || date.is_some() || abort.is_some(),
            "needs expirationDays, expirationDate or abortIncompleteMultipartUploadDays",
        );
        require(days.is_none() || date.is_none(), "has both expirationDays and expirationDate; remove one");
        require(
            [days, abort].iter().flatten().all(|days| *days >= 1),
            "needs a number of days of at least 1",
        );
        require(
            date.is_none_or(|date| date.as_second() % 86_400 == 0),
            "needs an expirationDate at 00:00:00Z",
        );
        let filter = rule.filter.clone().unwrap_or_default();
        let lower = filter.object_size_greater_than.unwrap_or(0);
        require(
            lower >= 0 && filter.object_size_less_than.is_none_or(|upper| lower < upper),
            "needs 0 <= objectSizeGreaterThan < objectSizeLessThan",
        );
    }

    fn import(&mut self, key: &GarageKey, import: &ImportKey) {
        let secret = import.secret_access_key.as_ref().filter(|secret| !secret.0.is_empty());
        match (&import.secret_ref, set(import.access_key_id.as_ref()), secret) {
            (Some(source), None, None) => {
                let source = source.resolve(key);
                self.name("importKey", &source);
                self.require(
                    source.namespace == namespace_of(key),
                    "importKey",
                    format_args!(
                        "names Secret {source}; only a Secret in the key's own namespace can be imported"
                    ),
                );
                let [id, secret] = import.entries();
                self.require(
                    id != secret,
                    "importKey",
                    format_args!(
                        "reads the access key ID and the secret key from one entry, {}; name two entries",
                        Quoted(id)
                    ),
                );
                self.require_of(&source, source.name != key.secret_name(), "importKey", format_args!("names Secret {source}, which is also the generated Secret; set another spec.secretTemplate.name"));
            }
            (None, Some(id), Some(secret)) => {
                self.require(
                    key.spec.rotation.is_none(),
                    "rotation",
                    "cannot replace inline credentials; create a second GarageKey, and delete this one when it is unused",
                );
                if let Err(what) =
                    check_key_material(&Credentials { id: id.to_owned(), secret: secret.clone() })
                {
                    self.require(false, "importKey", format_args!("is invalid: {what}"));
                }
            }
            _ => self.require(
                false,
                "importKey",
                "needs either secretRef, or both accessKeyId and secretAccessKey",
            ),
        }
    }

    fn template(&mut self, key: &GarageKey, template: &SecretTemplate) {
        let is_word = |text: &str| {
            !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
        };
        let name = key.secret_name();
        let is_snapshot = name == import_snapshot(&Name::of(key).name);
        let what = format_args!("cannot name the Secret {}; choose another name", Quoted(name));
        self.require_of(name, is_dns_subdomain(name) && !is_snapshot, "secretTemplate", what);
        let mut require = |holds: bool, what: fmt::Arguments<'_>| self.require(holds, "secretTemplate", what);
        // Kubernetes turns these into credentials for the cluster itself.
        let kind = template.secret_type();
        let is_token =
            ["kubernetes.io/service-account-token", "bootstrap.kubernetes.io/token"].contains(&kind);
        require(!is_token, format_args!("cannot have the type {kind}; use Opaque"));
        let mut seen = BTreeSet::new();
        for (entry, _) in template.entries() {
            require(
                is_word(entry) && entry.len() <= 253,
                format_args!("has the entry {}; use only letters, digits and -_.", Quoted(entry)),
            );
            require(seen.insert(entry), format_args!("uses the entry {} twice; rename one", Quoted(entry)));
        }
        let profile = template.profile();
        let is_valid = is_word(profile)
            && profile.len() <= 128
            && profile.starts_with(|c: char| c.is_ascii_alphanumeric());
        require(
            is_valid,
            format_args!(
                "has the credentialsFileProfile {}; use at most 128 letters, digits and -_.",
                Quoted(profile)
            ),
        );
        for reserved in
            template.labels.keys().chain(template.annotations.keys()).filter(|key| key.starts_with(PREFIX))
        {
            require(
                false,
                format_args!("sets {}, but the prefix {PREFIX} is reserved; remove it", Quoted(reserved)),
            );
        }
    }
}

/// Whether any supported Garage accepts these credentials. The error does not quote them.
pub fn check_key_material(credentials: &Credentials) -> Result<(), &'static str> {
    let (id, secret) = (&credentials.id, &credentials.secret.0);
    if id.len() < 8 || !id.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b)) {
        return Err("the access key ID must have at least 8 letters, digits or -_.");
    }
    if secret.len() < 16 || !secret.bytes().all(|b| b.is_ascii_graphic()) {
        return Err("the secret key must have at least 16 visible ASCII characters");
    }
    Ok(())
}

const NO_FLAG: &str = "needs at least one of read, write and owner";

/// B1 for a bucket.
pub fn check_bucket(bucket: &GarageBucket) -> Vec<Problem> {
    let (mut all, spec) = (Problems::default(), &bucket.spec);
    all.cluster(&bucket.cluster(), spec.cluster_ref.kube_config_secret_ref.is_some());
    let before = all.0.len();
    all.alias("globalAlias", bucket.alias());
    if set(spec.global_alias.as_ref()).is_none() {
        for problem in &mut all.0[before..] {
            problem.message.push_str("; it defaults to the object's name, so set it or rename the object");
        }
    }
    if let Some(id) = bucket.pinned_id() {
        all.bucket_id("bucketId", id);
    }
    if let Some(quotas) = &spec.quotas {
        let is_size = quotas
            .max_size
            .as_ref()
            .is_none_or(|size| size.bytes().is_ok_and(|size| i64::try_from(size).is_ok()));
        all.require(is_size, "quotas", "needs a maxSize that is a non-negative size, such as 10Gi");
        all.require(
            quotas.max_objects.is_none_or(|count| count >= 0),
            "quotas",
            "needs a maxObjects of at least 0",
        );
    }
    let mut keys = BTreeSet::new();
    for entry in &spec.key_permissions {
        let key = entry.key_ref.resolve(bucket);
        all.name("keyPermissions", &key);
        all.require(
            entry.permissions.any(),
            "keyPermissions",
            format_args!("{NO_FLAG} for {}", Quoted(&key.name)),
        );
        all.require(
            keys.insert(key.clone()),
            "keyPermissions",
            format_args!("names {} twice; merge the entries", Quoted(&key.name)),
        );
    }
    let mut aliases = BTreeSet::new();
    for entry in &spec.local_aliases {
        all.name("localAliases", &Name::new(namespace_of(bucket), &entry.key_ref));
        all.alias("localAliases", &entry.alias);
        all.require(
            aliases.insert((&entry.key_ref, &entry.alias)),
            "localAliases",
            format_args!("has {} twice for one key; remove one", Quoted(&entry.alias)),
        );
    }
    let mut ids = BTreeSet::new();
    for rule in spec.lifecycle.iter().flat_map(|lifecycle| &lifecycle.rules) {
        all.rule(rule);
        all.require(
            ids.insert(&rule.id),
            "lifecycle",
            format_args!("has two rules with the id {}; rename one", Quoted(&rule.id)),
        );
    }
    all.0
}

/// B1 for a key.
pub fn check_key(key: &GarageKey) -> Vec<Problem> {
    let (mut all, spec) = (Problems::default(), &key.spec);
    all.cluster(&key.cluster(), spec.cluster_ref.kube_config_secret_ref.is_some());
    let mut targets = BTreeSet::new();
    for (index, entry) in spec.bucket_permissions.iter().enumerate() {
        let (field, number) = ("bucketPermissions", index + 1);
        all.require(entry.permissions.any(), field, format_args!("{NO_FLAG} in entry {number}"));
        let Some(target) = entry.target(key) else {
            all.require(
                false,
                field,
                format_args!("needs exactly one of bucketRef, bucketId and globalAlias in entry {number}"),
            );
            continue;
        };
        match &target {
            super::BucketTarget::Object(name) => all.name(field, name),
            super::BucketTarget::Id(id) => all.bucket_id(field, id),
            super::BucketTarget::Alias(alias) => all.alias(field, alias),
        }
        all.require(
            targets.insert(target),
            field,
            format_args!("names the bucket of entry {number} twice; merge the entries"),
        );
    }
    all.require(spec.all_buckets.is_none_or(super::Permissions::any), "allBuckets", NO_FLAG);
    all.require(
        spec.expires_at.is_none() || !spec.never_expires,
        "expiresAt",
        "cannot be set with neverExpires; remove one",
    );
    if let Some(import) = &spec.import_key {
        all.import(key, import);
    }
    if let Some(previous) = &spec.renamed_from {
        all.name("renamedFrom", &previous.resolve(key));
        all.require(
            previous.resolve(key) != Name::of(key),
            "renamedFrom",
            "names this GarageKey; name the previous one",
        );
    }
    if let Some(rotation) = &spec.rotation {
        all.require(rotation.revision >= 1, "rotation", "needs a revision of at least 1");
        if let Some(overlap) = rotation.overlap.as_ref().filter(|overlap| overlap.duration().is_err()) {
            let overlap = Quoted(overlap.as_str());
            all.require(
                false,
                "rotation",
                format_args!("needs an overlap such as 30m or 24h, not {overlap}"),
            );
        }
    }
    if let Some(template) = &spec.secret_template {
        all.template(key, template);
    }
    all.0
}

/// B1 for a grant.
pub fn check_grant(grant: &GarageReferenceGrant) -> Vec<Problem> {
    let mut all = Problems::default();
    all.require(!grant.spec.from.is_empty(), "from", "needs at least one entry");
    for entry in &grant.spec.from {
        match (set(entry.namespace.as_ref()), &entry.namespace_selector) {
            (Some(name), None) => all.require(
                is_dns_label(name),
                "from",
                format_args!(
                    "names {}, which is not a namespace; use namespaceSelector for several",
                    Quoted(name)
                ),
            ),
            (None, Some(selector)) => all.require(
                Selector::try_from(selector.clone()).is_ok(),
                "from",
                "has an invalid namespaceSelector; use the operators In, NotIn, Exists and DoesNotExist",
            ),
            _ => all.require(
                false,
                "from",
                "needs exactly one of namespace and namespaceSelector in each entry",
            ),
        }
    }
    for entry in &grant.spec.to {
        all.require(
            entry.bucket_scope.is_none() || entry.kind == ToKind::GarageCluster,
            "to",
            "can have bucketScope only on a GarageCluster entry",
        );
        all.require(
            entry.bucket_ids.is_empty() || entry.kind == ToKind::GarageCluster,
            "to",
            "can have bucketIds only on a GarageCluster entry",
        );
        for id in &entry.bucket_ids {
            all.bucket_id("to", id);
        }
        if entry.hand_over == Some(true) {
            all.require(
                entry.kind != ToKind::GarageCluster && set(entry.name.as_ref()).is_some(),
                "to",
                "can have handOver only for one GarageBucket or GarageKey; set the entry's kind and name",
            );
            let is_successor = |from: &GrantFrom| {
                set(from.namespace.as_ref()).is_some()
                    && matches!(
                        (from.kind, entry.kind),
                        (FromKind::GarageBucket, ToKind::GarageBucket)
                            | (FromKind::GarageKey, ToKind::GarageKey)
                    )
            };
            all.require(
                entry.kind == ToKind::GarageCluster || grant.spec.from.iter().any(is_successor),
                "from",
                format_args!(
                    "needs an entry with kind: {:?} and a namespace for handOver; a selector does not count",
                    entry.kind
                ),
            );
        }
    }
    all.0
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn removing_a_recorded_bucket_id_needs_cluster_scope() {
        let is_allowed = |namespace: &str, pinned: Option<&str>, recorded: Option<&str>| {
            let bucket = |pinned: Option<&str>| {
                let object = json!({
                    "metadata": {"name": "data", "namespace": namespace},
                    "spec": {"clusterRef": {"name": "garage", "namespace": "garage"}, "bucketId": pinned},
                    "status": {"bucketId": recorded},
                });
                Object::parse("GarageBucket", &object).unwrap()
            };
            let problems = bucket(None).problems(Some(&bucket(pinned)), Some(&Catalog::default()));
            !problems.iter().any(|problem| problem.message.contains("cannot be removed"))
        };
        assert!(!is_allowed("apps", Some("B"), Some("B")));
        assert!(is_allowed("garage", Some("B"), Some("B")));
        assert!(is_allowed("apps", Some("B"), None), "a mistyped ID can be removed");
        assert!(is_allowed("apps", None, Some("B")));
    }
}
