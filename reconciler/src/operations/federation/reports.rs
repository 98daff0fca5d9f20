//! F11: the sites' reports as entries of the ledger. Each site has one entry, which it overwrites.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::h32;
use holdfast_crds::operations::federation::SiteReport;

use crate::garage::ledger::Write;
use crate::garage::ledger::{Entry, Stored};
use crate::observe::Layout;

const KIND: &str = "site";
/// The kind of the entries for the identities of a lost site (F23).
const LOST: &str = "lost";

/// A report, and the ID of the token that holds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Published {
    pub(super) token: String,
    pub(super) report: SiteReport,
}

/// A report that cannot be read is left out, so its nodes belong to no site.
pub(super) fn read(ledger: &[Stored]) -> Vec<Published> {
    let read = |stored: &Stored| {
        let report: SiteReport = serde_json::from_str(&stored.entry.value).ok()?;
        (report.id == stored.entry.subject).then(|| Published { token: stored.token.clone(), report })
    };
    ledger.iter().filter(|stored| stored.entry.kind == KIND).filter_map(read).collect()
}

pub(super) fn entry(report: &SiteReport) -> Entry {
    let value = serde_json::json!(report).to_string();
    Entry { cluster: report.name.clone(), kind: KIND.to_owned(), subject: report.id.clone(), value }
}

/// The identities that a Writer has given up with their site.
pub(super) fn lost(ledger: &[Stored]) -> BTreeSet<NodeId> {
    ledger.iter().filter(|it| it.entry.kind == LOST).filter_map(|it| it.entry.subject.parse().ok()).collect()
}

pub(super) fn lost_entry(writer: &SiteReport, id: NodeId) -> Entry {
    Entry {
        cluster: writer.name.clone(),
        kind: LOST.to_owned(),
        subject: id.to_string(),
        value: writer.id.clone(),
    }
}

/// The writes that leave `report` as the only one of these entries. A write whose answer was lost can have left several.
pub(super) fn writes(report: &SiteReport, own: &[Published]) -> Vec<Write> {
    let Some((kept, others)) = own.split_first() else { return vec![Write::Create(entry(report))] };
    let overwrite = (kept.report != *report).then(|| Write::Overwrite(kept.token.clone(), entry(report)));
    overwrite.into_iter().chain(others.iter().map(|it| Write::Delete(it.token.clone()))).collect()
}

/// Differs between two layouts with one version, also if only their tags do.
pub(super) fn digest(layout: &Layout) -> String {
    let roles = layout.roles.iter().map(|(id, role)| (id, &role.zone, role.capacity, &role.tags));
    let topology = crate::operations::proof::topology_hash(layout);
    h32(&serde_json::json!([roles.collect::<Vec<_>>(), topology]).to_string())
}
