//! Tells a Garage that has lost its buckets or keys from the deletion of one of them (B21).
//!
//! The objects of one incident share a random code. Each keeps it in `status.recovery` until Garage has its bucket or key again.

use holdfast_crds::buckets::names::RECREATE_MISSING;
use holdfast_crds::buckets::{GarageBucket, GarageKey, Name, Recovery};
use holdfast_crds::reports::conditions::{AccessReason, Condition, ConditionType, RecoveryReason};
use holdfast_crds::stored;

use super::directory::{Directory, Indexed, Link};
use super::evidence::{Ledger, Subject};
use super::{Failure, Listing, annotate, condition};

/// How many known buckets or keys are asked for by ID when no list has any.
const PROBES: usize = 3;

/// What an object last knew about its bucket or key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State<'a> {
    /// The ledger had this evidence.
    Evidenced(&'a str),
    Unevidenced,
    /// It waits for the confirmation of this code.
    Vanished(&'a str),
    /// It may be replaced.
    WrittenOff,
}

impl<'a> State<'a> {
    pub(crate) fn of(object: &'a impl Indexed) -> Self {
        let Some(known) = condition(object.conditions(), ConditionType::Recoverable) else {
            return Self::Unevidenced;
        };
        match RecoveryReason::ALL.iter().find(|reason| reason.as_str() == known.reason) {
            Some(RecoveryReason::EvidenceStored) => {
                Self::Evidenced(stored::evidence(object.recovery(), known).unwrap_or_default())
            }
            Some(RecoveryReason::Vanished) => {
                Self::Vanished(stored::loss_code(object.recovery(), known).unwrap_or_default())
            }
            Some(RecoveryReason::NotInGarage) => Self::WrittenOff,
            _ => Self::Unevidenced,
        }
    }

    pub(crate) const fn code(self) -> Option<&'a str> {
        if let Self::Vanished(code) = self { Some(code) } else { None }
    }

    pub(crate) const fn is_missing(self) -> bool {
        matches!(self, Self::Vanished(_) | Self::WrittenOff)
    }

    /// Whether a missing bucket or key is a loss, whatever has become of the others. A deletion leaves the entry in the ledger.
    pub(crate) const fn is_lost(self, has_entry: Option<bool>) -> bool {
        matches!(
            (self, has_entry),
            (Self::Evidenced(_), Some(false)) | (Self::Vanished(_), Some(false) | None)
        )
    }
}

/// The IDs that Garage is expected to have.
pub(crate) fn known<'a, K: Indexed>(
    cluster: &Name,
    directory: &'a Directory,
) -> impl Iterator<Item = &'a str> + use<'a, K> {
    directory.linked::<K>(&Link::Known(cluster.clone())).filter_map(K::garage_id)
}

/// Some known IDs, if all of this kind may have vanished together. They have if Garage finds none of these either.
pub(crate) fn suspects<K: Indexed>(
    cluster: &Name,
    listing: &Listing,
    ledger: &Ledger,
    directory: &Directory,
) -> Vec<String> {
    if known::<K>(cluster, directory).any(|id| listing.contains_key(id)) {
        return Vec::new();
    }
    let some: Vec<String> = known::<K>(cluster, directory).take(PROBES).map(str::to_owned).collect();
    match &some[..] {
        [only] if ledger.has(Subject::of::<K>(), only) => Vec::new(),
        _ => some,
    }
}

pub(crate) fn is_confirmed(cluster: &Name, code: &str, directory: &Directory) -> bool {
    directory.confirmation(cluster, RECREATE_MISSING) == Some(code)
}

/// A bucket or key whose loss waits for its confirmation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Waiting {
    pub subject: Subject,
    /// `None` for a new object that has noticed the loss of others.
    pub id: Option<String>,
    pub code: String,
}

/// The incident that waits for its confirmation. A confirmed code is never given to another object, because it may be that of an
/// earlier incident.
pub(crate) fn waiting(cluster: &Name, directory: &Directory) -> Option<Waiting> {
    fn of<'a, K: Indexed>(
        cluster: &'a Name,
        directory: &'a Directory,
    ) -> impl Iterator<Item = Waiting> + use<'a, K> {
        directory.linked::<K>(&Link::Vanished(cluster.clone())).filter_map(|object| {
            let code = State::of(object).code().filter(|code| !is_confirmed(cluster, code, directory))?;
            let id = object.garage_id().map(str::to_owned);
            Some(Waiting { subject: Subject::of::<K>(), id, code: code.to_owned() })
        })
    }
    let all = || of::<GarageBucket>(cluster, directory).chain(of::<GarageKey>(cluster, directory));
    all().find(|one| one.id.is_some()).or_else(|| all().next())
}

/// The condition, its data and the failure of an object that waits. After a rollback, earlier releases read the code from the end of the
/// message.
pub(crate) fn unconfirmed(
    cluster: &Name,
    (subject, id): (Subject, &str),
    code: &str,
) -> (Condition, Recovery, Failure) {
    let message = format!(
        "GarageCluster {cluster} has lost {} {id}, and not by the deletion of that one alone. This Garage may be empty, outdated or \
         another one, so nothing is created. Restore its metadata or correct its address, and the objects recover automatically. To \
         create all missing keys again, and all missing buckets empty, run: {}",
        subject.word(),
        annotate(cluster, RECREATE_MISSING, code)
    );
    let failure = Failure { reason: AccessReason::LossUnconfirmed, ..Failure::new(message.clone()) };
    let recovery = Recovery { loss_code: Some(code.to_owned()), evidence: None };
    (Condition::no(RecoveryReason::Vanished, message).written(), recovery, failure)
}

/// The condition of an object whose bucket or key may be replaced.
pub(crate) fn written_off(subject: Subject, id: &str) -> Condition {
    Condition::no(RecoveryReason::NotInGarage, format!("Garage no longer has {} {id}", subject.word()))
        .written()
}
