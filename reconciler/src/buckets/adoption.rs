//! The checks that every existing bucket or key passes before an object gets it, however it was found (B21, B23, B24).

use holdfast_crds::buckets::names::NEW_KEY;
use holdfast_crds::buckets::{GarageBucket, GarageKey, Name};
use holdfast_crds::reports::conditions::AccessReason;
use holdfast_crds::reports::status::Time;

use super::directory::{Directory, Indexed};
use super::evidence::{Elsewhere, Ledger, Subject, ask, is_confirmed};
use super::tenancy::Held;
use super::{Failure, record};

/// How an object has found a bucket or key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Basis {
    /// The record of this deleted object names it.
    Record(Name),
    /// The ledger names it for this object.
    Evidence(Name),
    /// It has the credentials that the object derives or imports.
    Credentials,
    /// `spec.bucketId` names it, which needs a grant of its own.
    BucketId,
    /// Only an annotation of the GarageCluster names it.
    Confirmation,
}

/// An existing bucket or key that an object is about to get.
#[derive(Debug, Clone)]
pub(crate) struct Found {
    pub id: String,
    pub created: Option<Time>,
    pub basis: Basis,
    /// The object imports its secret key, so the namespace learns nothing from the adoption.
    pub is_known: bool,
}

/// Why the namespace of the GarageCluster must confirm an adoption.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Objection {
    /// The status names this other bucket or key, which Garage lacks.
    Replaced(String),
    /// This object of an earlier namespace had it.
    Former(Name),
    /// Another GarageCluster has evidence for it.
    Foreign(Elsewhere),
    /// Nothing says that it belongs to the object.
    Unconfirmed,
}

/// The object that last had a bucket or key, if its namespace was an earlier one of that name.
pub(crate) fn former_owner<K: Indexed>(
    object: &K,
    (id, created): (&str, Option<Time>),
    ledger: &Ledger,
    directory: &Directory,
) -> Option<Name> {
    let cluster = object.cluster_name();
    let is_former = |owner: &Name, held| directory.identities.is_former(&cluster, &owner.namespace, held);
    match (directory.record::<K>(&cluster, id), ledger.held(Subject::of::<K>(), id)) {
        (Some(record), _) if record.is_former(directory) => Some(Name::of(&record.object)),
        (_, Some((evidence, held))) => {
            (evidence.is_former || is_former(&evidence.owner, held)).then(|| evidence.owner.clone())
        }
        (Some(_), None) => None,
        (None, None) => Some(Name::of(object))
            .filter(|own| created.is_some_and(|created| is_former(own, Held::At(created.timestamp())))),
    }
}

/// The evidence for a key under GarageClusters that B5 does not cover. That rule sees those beside the object's own.
fn unseen<'a>(
    cluster: &'a Name,
    id: &str,
    ledger: &'a Ledger,
    directory: &'a Directory,
) -> impl Iterator<Item = &'a Elsewhere> + use<'a> {
    let is_beside = |other: &Name| {
        other.namespace == cluster.namespace && directory.identities.clusters.contains_key(other)
    };
    ledger.elsewhere(id).iter().filter(move |other| other.site.is_some() || !is_beside(&other.cluster))
}

pub(crate) fn objection<K: Indexed>(
    object: &K,
    found: &Found,
    ledger: &Ledger,
    directory: &Directory,
) -> Option<Objection> {
    let (cluster, id) = (object.cluster_name(), &found.id);
    if found.basis == Basis::BucketId || is_confirmed(object, id, directory) {
        return None;
    }
    let is_own = ledger.has(Subject::of::<K>(), id) || directory.record::<K>(&cluster, id).is_some();
    let foreign = if found.is_known {
        unseen(&cluster, id, ledger, directory).next()
    } else {
        ledger.elsewhere(id).first()
    };
    let lost = object.garage_id().filter(|_| matches!(found.basis, Basis::Evidence(_)));
    let former = || former_owner(object, (id, found.created), ledger, directory).filter(|_| !found.is_known);
    (foreign.filter(|_| !is_own).cloned().map(Objection::Foreign))
        .or_else(|| former().map(Objection::Former))
        .or_else(|| lost.map(|lost| Objection::Replaced(lost.to_owned())))
        .or_else(|| (found.basis == Basis::Confirmation).then_some(Objection::Unconfirmed))
}

impl Objection {
    /// The question, which ends with the command that confirms the adoption. `instead` is the way to a new bucket or key.
    pub(crate) fn ask<K: Indexed>(&self, object: &K, found: &Found) -> Failure {
        let (subject, id) = (Subject::of::<K>(), &found.id);
        let Name { namespace, name } = Name::of(object);
        let (word, instead, content) = match subject {
            Subject::Bucket => {
                ("bucket", "For a new bucket, set another spec.globalAlias".to_owned(), "its content")
            }
            Subject::Key if found.is_known => {
                ("key", "For a separate key, import other credentials".to_owned(), "its permissions")
            }
            Subject::Key => (
                "key",
                format!(
                    "For new credentials, which leave that key working, use: kubectl annotate garagekey {name} -n {namespace} {NEW_KEY}=true"
                ),
                "its secret and its permissions",
            ),
        };
        let question = match self {
            Self::Replaced(lost) => format!(
                "Garage lacks {word} {lost}, but has {word} {id}, which this object had earlier. Garage may have been restored from an \
                 old snapshot. {instead}. To return to the earlier one"
            ),
            Self::Former(owner) => format!(
                "{word} {id} belonged to {} {owner}, but namespace {} was deleted since, and the new one may be somebody else's. \
                 {instead}. To adopt that {word} with {content}",
                K::kind(&()),
                owner.namespace
            ),
            Self::Foreign(other) => format!(
                "Garage's ledger gives {word} {id} to {}, which may still use it. {instead}. To adopt that {word}, so that deleting \
                 this object deletes it for both",
                other.title()
            ),
            Self::Unconfirmed => format!(
                "Garage has no evidence that {word} {id} belongs to this object. {instead}. To adopt it"
            ),
        };
        ask(object, id, &question)
    }
}

/// B23: a key that another GarageCluster may use is deleted only after a confirmation.
pub(crate) fn check_deletion(key: &GarageKey, ledger: &Ledger, directory: &Directory) -> Result<(), Failure> {
    let exists =
        directory.find::<GarageKey>(&Name::of(key)).is_some_and(|it| it.metadata.uid == key.metadata.uid);
    let instead = if exists {
        "To leave it to that one, set spec.deletionPolicy to Retain".to_owned()
    } else {
        let record = record::name::<GarageKey>(&key.cluster(), key.id().unwrap_or_default());
        format!("To leave it to that one, delete its record, the Secret {record}")
    };
    let cluster = key.cluster();
    let steps = format!("{instead}. To delete it for both");
    key.ids().try_for_each(|id| {
        check_unshared(key, id, &steps, unseen(&cluster, id, ledger, directory).next(), directory)
    })
}

/// Whether another GarageCluster may use a key. Its operator would undo an expiry, so a confirmed deletion destroys the key at once.
pub(crate) fn is_shared(key: &GarageKey, ledger: &Ledger, directory: &Directory) -> bool {
    key.ids().any(|id| unseen(&key.cluster(), id, ledger, directory).next().is_some())
}

/// The same check for a key whose grant for the cluster is withdrawn (B35).
pub(crate) fn check_withdrawal(
    key: &GarageKey,
    ledger: &Ledger,
    directory: &Directory,
) -> Result<(), Failure> {
    let (cluster, steps) = (
        key.cluster(),
        "Its grant is withdrawn only here. To stop it for both, withdraw the other grant too, and then",
    );
    key.ids().try_for_each(|id| {
        check_unshared(key, id, steps, unseen(&cluster, id, ledger, directory).next(), directory)
    })
}

/// B33: the same for a bucket that another site has too.
pub(crate) fn check_bucket_deletion(
    bucket: &GarageBucket,
    id: &str,
    ledger: &Ledger,
    directory: &Directory,
) -> Result<(), Failure> {
    let Some(other) = ledger.elsewhere(id).first().filter(|_| !is_confirmed(bucket, id, directory)) else {
        return Ok(());
    };
    let question = format!(
        "bucket {id} stays, because Garage's ledger also gives it to {}. To leave it to that one, set spec.deletionPolicy to Retain. \
         To delete it for both",
        other.title()
    );
    Err(ask(bucket, id, &question))
}

/// The same for the key that a rotation has replaced.
pub(crate) fn check_retirement(
    key: &GarageKey,
    id: &str,
    ledger: &Ledger,
    directory: &Directory,
) -> Result<(), Failure> {
    let (cluster, steps) = (
        key.cluster(),
        "The Secret already has the new credentials. Rotate that GarageKey too. To delete it for both",
    );
    // B33: two sites that have both rotated the key would wait for each other.
    let user = unseen(&cluster, id, ledger, directory).find(|it| it.site.is_none() || it.id == id);
    check_unshared(key, id, steps, user, directory)
}

fn check_unshared(
    key: &GarageKey,
    id: &str,
    steps: &str,
    other: Option<&Elsewhere>,
    directory: &Directory,
) -> Result<(), Failure> {
    let Some(other) = other.filter(|_| !is_confirmed(key, id, directory)) else {
        return Ok(());
    };
    let question =
        format!("key {id} still works, because Garage's ledger also gives it to {}. {steps}", other.title());
    Err(Failure { reason: AccessReason::KeyShared, ..ask(key, id, &question) })
}
