//! The evidence in Garage's ledger that a bucket or key belongs to a namespace and name (B19), and what happens without it (B20).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use holdfast_crds::buckets::names::{ADOPT, NEW_KEY};
use holdfast_crds::buckets::{
    BucketScope, FromKind, GarageBucket, GarageBucketStatus, GarageKey, GarageKeyStatus, Name, PreviousKey,
    Recovery, Referrer,
};
use holdfast_crds::reports::conditions::{AccessReason, Condition, RecoveryReason};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::directory::{Directory, Indexed, Link};
use super::handover::{Origin, key_predecessor, renamed_from};
use super::import::{MASK, is_generated_id};
use super::record::Record;
use super::site::Site;
use super::tenancy::{Held, Tenancy};
use super::{Failure, Listing, annotate, rotation, with_alias};
use crate::garage::Error;
use crate::garage::ledger::{Entry, Stored};

/// No entry is added to a ledger of this size. Garage lists 10,000 admin tokens, and members need entries too.
const FULL: usize = 9000;
/// The kind of the entry with the salt of a GarageCluster's keys (B9).
const SALT: &str = "salt";

/// What an entry is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Subject {
    Bucket,
    Key,
}

impl Subject {
    pub(crate) fn of<K: Referrer>() -> Self {
        if K::KIND == FromKind::GarageKey { Self::Key } else { Self::Bucket }
    }

    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Bucket => "bucket",
            Self::Key => "key",
        }
    }
}

/// The statement that a bucket or key belongs to an object. It contains no secret and no confidential ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Evidence {
    pub subject: Subject,
    pub owner: Name,
    pub id: String,
    /// The object named the bucket in `spec.bucketId`, so it was its own only while a grant said so.
    is_pinned: bool,
    revision: Option<i64>,
    /// The keys that a rotation has replaced and that still exist.
    previous: Vec<String>,
    /// The Secret that the key was imported from.
    source: Option<String>,
    pub tenancy: Option<Tenancy>,
    /// A later namespace of the owner's name has asked for it (B24).
    pub is_former: bool,
    /// The zone of the federated site that wrote it (B33).
    pub site: Option<String>,
    /// The start of that site's UID, which outlasts a change of its zone.
    pub site_uid: Option<String>,
}

/// The evidence that another GarageCluster has for a key, or another site for a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Elsewhere {
    pub subject: Subject,
    /// The ID that the object has now.
    pub id: String,
    pub cluster: Name,
    /// The zone of that GarageCluster, if it is another site.
    pub site: Option<String>,
    pub owner: Name,
    pub token: String,
}

impl Elsewhere {
    /// The object, as messages name it.
    pub(crate) fn title(&self) -> String {
        let kind = if self.subject == Subject::Key { "GarageKey" } else { "GarageBucket" };
        let site = self.site.as_ref().map_or_default(|zone| format!(" on site {zone}"));
        format!("{kind} {} of GarageCluster {}{site}", self.owner, self.cluster)
    }
}

/// The entry that stores a salt.
pub(crate) fn salt_entry(cluster: &Name, salt: String) -> Entry {
    Entry { cluster: cluster.to_string(), kind: SALT.to_owned(), subject: "keys".to_owned(), value: salt }
}

fn source(key: &GarageKey) -> Option<&String> {
    Some(&key.spec.import_key.as_ref()?.secret_ref.as_ref()?.name)
}

impl Evidence {
    const fn new(subject: Subject, owner: Name, id: String) -> Self {
        Self {
            subject,
            owner,
            id,
            is_pinned: false,
            revision: None,
            previous: Vec::new(),
            source: None,
            tenancy: None,
            is_former: false,
            site: None,
            site_uid: None,
        }
    }

    pub(crate) fn of_bucket(bucket: &GarageBucket, status: &GarageBucketStatus) -> Self {
        let id = status.bucket_id.clone().unwrap_or_default();
        Self { is_pinned: bucket.pinned_id().is_some(), ..Self::new(Subject::Bucket, Name::of(bucket), id) }
    }

    /// Evidence leads to the key's secret, so a status alone does not get another namespace any (B12).
    pub(crate) fn of_key(
        key: &GarageKey,
        status: &GarageKeyStatus,
        is_verified: bool,
        directory: &Directory,
    ) -> Result<Self, Unstored> {
        let id = status.access_key_id.clone().unwrap_or_default();
        if id.starts_with(MASK) {
            return Err(Unstored::Confidential);
        }
        if rotation::is_preparing(status) {
            return Err(Unstored::Rotating);
        }
        let is_trusted = directory.scope(key) == Some(BucketScope::Cluster);
        if !is_verified && !is_trusted && !Record::of(key, directory).is_verified {
            return Err(Unstored::Unverified);
        }
        let previous = status.previous_keys.iter().map(|previous| previous.access_key_id.clone());
        Ok(Self {
            revision: status.revision,
            previous: previous.filter(|id| !id.starts_with(MASK)).collect(),
            source: source(key).cloned(),
            ..Self::new(Subject::Key, Name::of(key), id)
        })
    }

    /// A key that an administrator has given to this object. It counts as the current revision.
    pub(crate) fn confirmed(key: &GarageKey, id: &str) -> Self {
        Self { revision: rotation::revision(key), ..Self::new(Subject::Key, Name::of(key), id.to_owned()) }
    }

    /// Its ID, and those of the previous keys.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &String> {
        self.previous.iter().chain([&self.id])
    }

    /// Keeps naming a replaced key, which a restore has brought back (B27).
    pub(crate) fn keep_previous(&mut self, id: String) {
        self.previous.push(id);
    }

    /// Words that it does not know are ignored.
    fn read(entry: &Entry) -> Option<Self> {
        let subject = [Subject::Bucket, Subject::Key].into_iter().find(|one| one.word() == entry.kind)?;
        let ((namespace, name), mut words) = (entry.subject.split_once('/')?, entry.value.split(' '));
        let mut evidence = Self::new(subject, Name::new(namespace, name), words.next()?.to_owned());
        for word in words {
            match word.split_once('=') {
                None if word == "pinned" => evidence.is_pinned = true,
                None => evidence.is_former |= word == "former",
                Some(("uids", uids)) => {
                    evidence.tenancy = uids.split_once('/').map(|(cluster, namespace)| Tenancy {
                        cluster: cluster.to_owned(),
                        namespace: namespace.to_owned(),
                    });
                }
                Some(("revision", revision)) => evidence.revision = Some(revision.parse().ok()?),
                Some(("previous", id)) => evidence.previous.push(id.to_owned()),
                Some(("site", zone)) => evidence.site = Some(zone.to_owned()),
                Some(("site-uid", uid)) => evidence.site_uid = Some(uid.to_owned()),
                Some(("source", name)) => evidence.source = Some(name.to_owned()),
                Some(_) => {}
            }
        }
        Some(evidence)
    }

    fn value(&self) -> String {
        let mut value = self.id.clone();
        value.extend(
            [(self.is_pinned, " pinned"), (self.is_former, " former")]
                .iter()
                .filter(|flag| flag.0)
                .map(|flag| flag.1),
        );
        let fields = (self.revision.iter().map(|revision| ("revision", revision.to_string())))
            .chain(self.previous.iter().map(|id| ("previous", id.clone())))
            .chain(self.source.iter().map(|name| ("source", name.clone())))
            .chain(self.site.iter().map(|zone| ("site", zone.clone())))
            .chain(self.site_uid.iter().map(|uid| ("site-uid", uid.clone())))
            .chain(
                self.tenancy
                    .iter()
                    .map(|Tenancy { cluster, namespace }| ("uids", format!("{cluster}/{namespace}"))),
            );
        for (field, text) in fields {
            let _ = write!(value, " {field}={text}");
        }
        value
    }

    pub(crate) fn entry(&self, cluster: &Name) -> Entry {
        Entry {
            cluster: cluster.to_string(),
            kind: self.subject.word().to_owned(),
            subject: self.owner.to_string(),
            value: self.value(),
        }
    }

    /// Makes the status name this key. An overlap goes on until the expiry that Garage has for the previous key.
    pub(crate) fn restore(&self, key: &GarageKey, status: &mut GarageKeyStatus, now: Timestamp) {
        (status.key_id, status.access_key_id) = (Some(self.id.clone()), Some(self.id.clone()));
        status.revision = self.revision;
        status.import_checked = key.spec.import_key.is_some().then_some(true);
        let replaced =
            |id: &String| PreviousKey { access_key_id: id.clone(), replaced_at: Some(Time::new(now)) };
        status.previous_keys = self.previous.iter().map(replaced).collect();
    }
}

/// Why the ledger does not match an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unstored {
    NotAllowed,
    Unread(Option<Error>),
    Unwritten(Error),
    Full,
    Confidential,
    Rotating,
    Unverified,
}

impl Unstored {
    pub(crate) fn condition(self) -> Condition {
        let why = match self {
            Self::NotAllowed => {
                let message = "The admin token may not list or create admin tokens, so Garage keeps no evidence for this object, and a \
                               rebuild needs a confirmation. To avoid that, add ListAdminTokens, CreateAdminToken and DeleteAdminToken \
                               to its scope";
                return Condition::no(RecoveryReason::EvidenceNotAllowed, message.to_owned()).written();
            }
            Self::Unread(None) => "Garage gave no reliable answer".to_owned(),
            Self::Unread(Some(error)) => format!("ListAdminTokens failed: {error}"),
            Self::Unwritten(error) => format!("changing an admin token failed: {error}"),
            Self::Full => format!(
                "the ledger has {FULL} entries; delete the admin tokens of those that you no longer need"
            ),
            Self::Confidential => {
                "the access key ID may be confidential; see the CredentialsCurrent condition".to_owned()
            }
            Self::Rotating => "the Secret does not have the new credentials yet".to_owned(),
            Self::Unverified => {
                "the object has not shown that the key is its own; see the Ready condition".to_owned()
            }
        };
        Condition::no(RecoveryReason::EvidenceNotStored, format!("The evidence is not stored, because {why}"))
            .written()
    }
}

/// The condition of an object whose evidence is in the ledger, and its data.
pub(crate) fn stored(evidence: &Evidence) -> (Condition, Recovery) {
    let evidence = format!("{} {}", evidence.subject.word(), evidence.value());
    let message = format!("Garage's ledger names this object for {evidence}");
    (
        Condition::yes(RecoveryReason::EvidenceStored, message).written(),
        Recovery { evidence: Some(evidence), loss_code: None },
    )
}

#[derive(Debug, Clone)]
struct Written {
    token: String,
    at: Timestamp,
    evidence: Evidence,
}

/// The evidence for the buckets and keys of one GarageCluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ledger {
    /// The entries for each ID, oldest first.
    entries: BTreeMap<(Subject, String), Vec<Written>>,
    /// The IDs that an entry has named for each object.
    named: BTreeMap<(Subject, Name), BTreeSet<String>>,
    /// The keys that have evidence for any GarageCluster.
    keys: BTreeSet<String>,
    /// The entries of other GarageClusters for each key, and of other sites for each bucket.
    elsewhere: BTreeMap<String, Vec<Elsewhere>>,
    /// The salt of new keys. Two writes can leave two, and the older counts.
    pub salt: Option<String>,
    /// All salts of this GarageCluster.
    pub own_salts: Vec<String>,
    /// The salts of all GarageClusters.
    pub salts: Vec<String>,
    /// How many entries Garage has, of any cluster and kind.
    size: usize,
    site: Site,
}

/// How the ledger comes to match an object. The entry is added before any is removed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Upkeep {
    pub adds: bool,
    /// Tokens.
    pub removes: Vec<String>,
}

impl Ledger {
    /// `all` may have an entry once for each member.
    pub(crate) fn of_site(cluster: &Name, site: Site, mut all: Vec<Stored>) -> Self {
        all.sort_by(|one, other| (one.created, &one.token).cmp(&(other.created, &other.token)));
        all.dedup_by(|one, other| one.token == other.token);
        let mut ledger = Self { site, ..Self::default() };
        for stored in all {
            ledger.insert(cluster, stored);
        }
        ledger
    }

    #[cfg(test)]
    pub(crate) fn new(cluster: &Name, all: Vec<Stored>) -> Self {
        Self::of_site(cluster, Site::default(), all)
    }

    /// The evidence as this site writes it. An entry that names the site keeps doing so.
    pub(crate) fn signed(&self, evidence: &Evidence) -> Evidence {
        let known =
            || self.latest(evidence.subject, &evidence.id).map(|it| (it.site.clone(), it.site_uid.clone()));
        let (site, site_uid) = self.site.mark().or_else(known).unwrap_or_default();
        Evidence { site, site_uid, ..evidence.clone() }
    }

    /// Adds the newest entry.
    pub(crate) fn insert(&mut self, cluster: &Name, stored: Stored) {
        self.size += 1;
        let Stored { token, created, entry } = stored;
        let is_own = entry.cluster == cluster.to_string();
        if entry.kind == SALT {
            if is_own {
                self.salt.get_or_insert_with(|| entry.value.clone());
                self.own_salts.push(entry.value.clone());
            }
            return self.salts.push(entry.value);
        }
        let Some(evidence) = Evidence::read(&entry) else { return };
        if evidence.subject == Subject::Key {
            self.keys.extend(evidence.ids().cloned());
        }
        let site = self.site.other_author(&evidence);
        if is_own && site.is_none() {
            let (subject, id) = (evidence.subject, evidence.id.clone());
            self.named.entry((subject, evidence.owner.clone())).or_default().insert(id.clone());
            let entries = self.entries.entry((subject, id)).or_default();
            entries.retain(|one| one.token != token);
            entries.push(Written { token, at: created, evidence });
        } else if let Some((namespace, name)) = entry.cluster.split_once('/')
            && (evidence.subject == Subject::Key || site.is_some())
        {
            let (subject, cluster, owner) =
                (evidence.subject, Name::new(namespace, name), evidence.owner.clone());
            let other = Elsewhere { subject, id: evidence.id.clone(), cluster, site, owner, token };
            evidence.ids().for_each(|id| self.elsewhere.entry(id.clone()).or_default().push(other.clone()));
        }
    }

    /// Removes the token of an entry for one of these IDs.
    pub(crate) fn remove<'a>(
        &mut self,
        subject: Subject,
        ids: impl Iterator<Item = &'a String>,
        token: &str,
    ) {
        self.size = self.size.saturating_sub(1);
        for id in ids {
            if let Some(entries) = self.entries.get_mut(&(subject, id.clone())) {
                entries.retain(|one| one.token != token);
            }
            if let Some(others) = self.elsewhere.get_mut(id) {
                others.retain(|one| one.token != token);
            }
        }
    }

    fn all(&self, subject: Subject, id: &str) -> &[Written] {
        self.entries.get(&(subject, id.to_owned())).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn tokens(&self, subject: Subject, id: &str) -> Vec<String> {
        self.all(subject, id).iter().map(|one| one.token.clone()).collect()
    }

    /// The entry that counts. A handover that was interrupted leaves an older one.
    pub(crate) fn latest(&self, subject: Subject, id: &str) -> Option<&Evidence> {
        self.all(subject, id).last().map(|one| &one.evidence)
    }

    /// That entry, and what it says of its namespace.
    pub(crate) fn held(&self, subject: Subject, id: &str) -> Option<(&Evidence, Held<'_>)> {
        let Written { at, evidence, .. } = self.all(subject, id).last()?;
        Some((evidence, evidence.tenancy.as_ref().map_or(Held::At(*at), Held::By)))
    }

    /// The entry which says that `owner` had this bucket or key in an earlier namespace.
    pub(crate) fn as_former(&self, subject: Subject, id: &str, owner: &Name) -> Evidence {
        let known = self.latest(subject, id).cloned();
        Evidence {
            is_former: true,
            ..known.unwrap_or_else(|| Evidence::new(subject, owner.clone(), id.to_owned()))
        }
    }

    pub(crate) fn elsewhere(&self, key: &str) -> &[Elsewhere] {
        self.elsewhere.get(key).map_or(&[], Vec::as_slice)
    }

    /// Whether any GarageCluster has evidence for this key.
    pub(crate) fn names_key(&self, id: &str) -> bool {
        self.keys.contains(id)
    }

    /// The keys that only other GarageClusters have for an object of this name. One of them may be this one under an earlier name.
    pub(crate) fn keys_elsewhere<'a>(&'a self, owner: &'a Name) -> impl Iterator<Item = &'a String> {
        let named = self.elsewhere.iter().filter(move |(_, others)| {
            others.iter().any(|other| other.subject == Subject::Key && other.owner == *owner)
        });
        named.map(|(id, _)| id).filter(|id| !self.has(Subject::Key, id))
    }

    /// Every key that has evidence, with its object.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&String, &Name)> {
        let latest = self.entries.values().filter_map(|all| Some(&all.last()?.evidence));
        latest.filter(|one| one.subject == Subject::Key).flat_map(|one| one.ids().map(|id| (id, &one.owner)))
    }

    /// The replaced keys that the ledger names, and `wanted` no longer does.
    pub(crate) fn retired(&self, wanted: &Evidence) -> Vec<String> {
        let known = self.latest(wanted.subject, &wanted.id).into_iter().flat_map(|known| &known.previous);
        known.filter(|id| !wanted.previous.contains(id)).cloned().collect()
    }

    pub(crate) fn has(&self, subject: Subject, id: &str) -> bool {
        self.latest(subject, id).is_some()
    }

    /// What belongs to this name, except for keys that a rotation or a later namespace has replaced.
    fn of(&self, subject: Subject, owner: &Name) -> Vec<Evidence> {
        let ids = self.named.get(&(subject, owner.clone())).into_iter().flatten();
        let own: Vec<_> =
            ids.filter_map(|id| self.latest(subject, id)).filter(|one| one.owner == *owner).collect();
        let replaces = |other: &Evidence, one: &Evidence| {
            other.previous.contains(&one.id) || (subject == Subject::Key && one.is_former && !other.is_former)
        };
        let current = own.iter().filter(|one| !own.iter().any(|other| replaces(other, one)));
        current.map(|one| (*one).clone()).collect()
    }

    /// An entry of the same object for another ID stays. It may be that of a retained bucket, or of another Kubernetes cluster.
    ///
    /// Once the object `has_written` its UIDs, it leaves those of others. Two Kubernetes clusters would otherwise take turns forever.
    pub(crate) fn upkeep(&self, wanted: &Evidence, has_written: bool) -> Result<Upkeep, Unstored> {
        let adds = self.latest(wanted.subject, &wanted.id).is_none_or(|known| {
            let tenancy = wanted.tenancy.clone().filter(|_| !has_written).or_else(|| known.tenancy.clone());
            *known != Evidence { tenancy, ..wanted.clone() }
        });
        let mut removes = self.tokens(wanted.subject, &wanted.id);
        if !adds {
            removes.pop();
        }
        removes.extend(wanted.previous.iter().flat_map(|id| self.tokens(wanted.subject, id)));
        if adds && removes.is_empty() && self.size >= FULL {
            Err(Unstored::Full)
        } else {
            Ok(Upkeep { adds, removes })
        }
    }
}

/// Whether no other object has this ID. If a record has it, the record decides (B14).
fn is_free<K: Indexed>(object: &K, id: &str, directory: &Directory) -> bool {
    let owner = directory.last_owner::<K>(&object.cluster_name(), id);
    owner.is_none_or(|owner| owner.meta().uid == object.meta().uid)
}

/// The buckets that a GarageBucket adopts if they have its alias.
pub(crate) fn buckets(bucket: &GarageBucket, ledger: &Ledger, directory: &Directory) -> Vec<String> {
    if bucket.id().is_some_and(|id| ledger.has(Subject::Bucket, id)) {
        // It was deleted in this Garage.
        return Vec::new();
    }
    // Without the ID in its spec, removing it from the grant would no longer end the access.
    let is_trusted = directory.scope(bucket) == Some(BucketScope::Cluster);
    let own = ledger.of(Subject::Bucket, &Name::of(bucket)).into_iter();
    own.filter(|one| (is_trusted || !one.is_pinned) && is_free(bucket, &one.id, directory))
        .map(|one| one.id)
        .collect()
}

/// The keys that a GarageKey may have had. It adopts one only if Garage has no second.
pub(crate) fn keys(
    key: &GarageKey,
    origin: &Origin,
    ledger: &Ledger,
    directory: &Directory,
) -> Vec<Evidence> {
    if key.id().is_some_and(|id| ledger.has(Subject::Key, id)) {
        return Vec::new();
    }
    let renamed = renamed_from(key);
    let mut all = ledger.of(Subject::Key, &Name::of(key));
    if all.is_empty()
        && let Some(named) = &renamed
        && !directory.keys.contains_key(named)
        && directory.may_take_over(key, named)
    {
        all = ledger.of(Subject::Key, named);
    }
    let predecessor = key_predecessor(key, origin, directory).filter(|_| key.id().is_none());
    all.retain(|one| {
        // A restored record may be older than the evidence.
        let is_ahead = predecessor.as_ref().is_none_or(|other| {
            other.is_gone && renamed != Some(Name::of(&other.key)) && other.key.ids().all(|id| id != one.id)
        });
        is_ahead
            && one.ids().all(|id| {
                directory.owner::<GarageKey>(&key.cluster(), id).is_none_or(|owner| owner.uid() == key.uid())
            })
            && is_free(key, &one.id, directory)
    });
    match origin {
        Origin::Derived => {}
        Origin::Imported(id) if all.iter().any(|one| one.id == *id) => all.retain(|one| one.id == *id),
        // The Secret was deleted after the import, or has credentials that no rotation has asked for yet.
        Origin::Imported(_) | Origin::Unknown => {
            all.retain(|one| one.source.is_some() && one.source.as_ref() == source(key));
        }
    }
    all
}

/// Whether the ledger gives this key to a namespace that has not consented to a handover. Its credentials may still be derived here.
pub(crate) fn has_moved(key: &GarageKey, id: &str, ledger: &Ledger, directory: &Directory) -> bool {
    let owner = ledger.latest(Subject::Key, id).map(|evidence| &evidence.owner);
    owner.is_some_and(|owner| *owner != Name::of(key) && !directory.may_take_over(key, owner))
}

/// Whether the ledger names this key for the object. [`keys`] then decides, and derived credentials do not overrule that.
pub(crate) fn is_named_for(key: &GarageKey, id: &str, ledger: &Ledger) -> bool {
    ledger.latest(Subject::Key, id).is_some_and(|evidence| evidence.owner == Name::of(key))
}

/// The annotation that confirms the adoption of a bucket or key.
pub(crate) fn annotation(id: &str) -> String {
    format!("{ADOPT}{id:.32}")
}

/// Whether the namespace of the GarageCluster has given this bucket or key to the object.
pub(crate) fn is_confirmed(object: &impl Indexed, id: &str, directory: &Directory) -> bool {
    directory.confirmation(&object.cluster_name(), &annotation(id)) == Some(&Name::of(object).to_string())
}

pub(super) fn ask(object: &impl Indexed, id: &str, question: &str) -> Failure {
    let command = annotate(&object.cluster_name(), &annotation(id), &Name::of(object).to_string());
    Failure { reason: AccessReason::EvidenceMissing, ..Failure::new(format!("{question}, run: {command}")) }
}

/// Asks what to do if the object's own bucket lacks its alias. A new, empty bucket would look like a successful restore.
pub(crate) fn ask_for_alias(bucket: &GarageBucket, id: &str, aliases: &[String]) -> Failure {
    let question = format!(
        "Garage's ledger names bucket {id} for this object, but its aliases are {aliases:?} and not {}. Correct spec.globalAlias, or \
         give the GarageBucket another name for a new bucket. To adopt that bucket with the alias of this spec",
        bucket.alias()
    );
    ask(bucket, id, &question)
}

/// The bucket that has the alias of a GarageBucket, and neither an object nor a record.
pub(crate) fn unclaimed<'a>(
    bucket: &GarageBucket,
    listing: &'a Listing,
    directory: &Directory,
) -> Option<&'a str> {
    with_alias(listing, bucket.alias())
        .filter(|id| directory.last_owner::<GarageBucket>(&bucket.cluster(), id).is_none())
}

/// An alias alone is not enough to adopt a bucket.
pub(crate) fn check_alias(
    bucket: &GarageBucket,
    listing: &Listing,
    ledger: &Ledger,
    directory: &Directory,
) -> Result<(), Failure> {
    let Some(id) = unclaimed(bucket, listing, directory) else { return Ok(()) };
    let whose = match ledger.latest(Subject::Bucket, id) {
        Some(other) if other.is_pinned && other.owner == Name::of(bucket) => {
            "this object had it only through spec.bucketId".to_owned()
        }
        Some(other) => format!("it belonged to GarageBucket {}", other.owner),
        None => ledger.elsewhere(id).first().map_or_else(
            || "Garage has no evidence that it belongs to this object".to_owned(),
            |other| format!("it belongs to {}", other.title()),
        ),
    };
    let question = format!(
        "another bucket has the alias {}: {id}, and {whose}. For a new bucket, set another spec.globalAlias. To adopt that one, \
         with the quotas and the website of this spec",
        bucket.alias()
    );
    Err(ask(bucket, id, &question))
}

/// The keys that a new, derived GarageKey may have had: those of its name that nothing claims. `listing` has the names of all keys.
pub(crate) fn namesakes(
    key: &GarageKey,
    listing: &Listing,
    ledger: &Ledger,
    directory: &Directory,
) -> Vec<String> {
    let named = listing.iter().filter(|(_, names)| names.iter().any(|name| name == key.display_name()));
    // Another form of ID may be confidential (B17), and was not derived.
    let unclaimed = named.map(|(id, _)| id).filter(|id| {
        let link = Link::Id((*id).clone());
        is_generated_id(id)
            && !ledger.keys.contains(*id)
            && directory.linked::<GarageKey>(&link).next().is_none()
            && directory.linked_records::<GarageKey>(&link).next().is_none()
    });
    unclaimed.cloned().collect()
}

/// Whether a GarageKey asks for new credentials whatever keys of its name exist.
pub(crate) fn wants_new(key: &GarageKey) -> bool {
    key.spec.import_key.is_some() || key.annotations().get(NEW_KEY).is_some_and(|value| value == "true")
}

/// Asks whether `newest` or one of the `others` is the key of this object.
pub(crate) fn ask_for_key(key: &GarageKey, newest: &str, others: &[&str]) -> Failure {
    let Name { namespace, name } = Name::of(key);
    let others = match others {
        [] => String::new(),
        _ => format!(" (or put one of the older keys {} in the command)", others.join(", ")),
    };
    let question = format!(
        "Garage has key {newest} named {:?}, but no clear evidence that it belongs to this object. For new credentials, which leave \
         that key working, use: kubectl annotate garagekey {name} -n {namespace} {NEW_KEY}=true. To adopt that key with its \
         permissions{others}",
        key.display_name()
    );
    ask(key, newest, &question)
}
