//! The keys that still work although no GarageKey manages them (B27).

use holdfast_crds::buckets::{GarageKey, Name};
use holdfast_crds::reports::conditions::{Condition, UnownedKeysReason};
use holdfast_crds::text::list;

use super::directory::{Directory, Link};
use super::evidence::Ledger;

/// How many keys the condition names.
pub(crate) const NAMED: usize = 30;

/// A key that has evidence, but no object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Unowned {
    /// It was deleted with `deletionPolicy: Retain`, and its namespace is still there.
    pub is_retained: bool,
    pub owner: Name,
    pub id: String,
}

/// The keys in the ledger that no object has, the unexpected ones first. Garage may have deleted them.
pub(crate) fn candidates(cluster: &Name, ledger: &Ledger, directory: &Directory) -> Vec<Unowned> {
    let unowned = |(id, owner): (&String, &Name)| {
        let record = directory.record::<GarageKey>(cluster, id);
        // The record of a deleted key is reconciled until its key is destroyed or taken over.
        let is_managed = directory.linked::<GarageKey>(&Link::Id(id.clone())).next().is_some()
            || record.is_some_and(|record| record.is_deleted);
        let is_retained = record.is_some_and(|record| !record.is_former(directory));
        (!is_managed).then(|| Unowned { is_retained, owner: owner.clone(), id: id.clone() })
    };
    let mut all: Vec<Unowned> = ledger.keys().filter_map(unowned).collect();
    all.sort();
    all.dedup();
    all
}

/// The condition `UnownedKeys`, given the candidates that Garage accepts.
pub(crate) fn condition(keys: &[Unowned]) -> Option<Condition> {
    let reason =
        if keys.first()?.is_retained { UnownedKeysReason::Retained } else { UnownedKeysReason::Unexpected };
    let each = keys.iter().map(|Unowned { is_retained, owner, id }| {
        format!("{id} ({owner}{})", if *is_retained { ", retained" } else { "" })
    });
    let message = format!(
        "These keys still work, but no GarageKey manages them: {}",
        list::separated(each, NAMED, ", ")
    );
    Some(Condition::yes(reason, message).written())
}
