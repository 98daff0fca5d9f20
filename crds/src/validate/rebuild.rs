//! V35: requests for a rolling rebuild, and the changes that it permits.

use std::fmt;

use super::about::{About, Findings, Refused};
use super::view::ClusterView;
use super::{Change, Fact, Lookup, Rule, StoredSite, group, operations};
use crate::ids::Quoted;
use crate::names::annotation::cluster::REBUILD;
use crate::operations::operation::{Kind, Start};
use crate::operations::rebuild::check::{self, Target};
use crate::operations::rebuild::{self, State};
use crate::operations::remedies::{Remedies, Remedy};
use crate::operations::requests::RequestKind;
use crate::storage::claims::Volumes;

const REQUEST: About = About::Annotation(REBUILD);

/// The fields of `status.memberRebuild` that admission reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// The token, once the rebuild is complete.
    pub(super) completed_token: Option<String>,
    pub(super) has_turn: bool,
    pub(super) is_partial: bool,
    /// U11: it copies volumes, and is not complete.
    pub(super) copies: bool,
}

impl ClusterView<'_> {
    pub(super) fn remedies(&self) -> Remedies {
        let is_federated = self.follower || self.remote_clusters || self.other_sites;
        Remedies::new(self.factor, &self.consistency_mode, self.running.as_ref(), is_federated)
            .with_group(group::group_size(self) > 0)
    }
}

/// The state after an update. The status is that of the stored object.
pub(super) fn state(old: &ClusterView<'_>, new: &ClusterView<'_>) -> State {
    let completed = old.rebuild_progress.completed_token.as_deref();
    State {
        is_requested: old.running.is_some()
            && rebuild::open_token(token(new), &old.spent, completed).is_some(),
        is_paused: rebuild::pauses(new.annotations.request(RequestKind::RebuildPaused)),
        has_turn: old.rebuild_progress.has_turn,
        is_partial: old.rebuild_progress.is_partial,
    }
}

fn token<'v>(cluster: &'v ClusterView<'_>) -> Option<&'v str> {
    rebuild::token(cluster.annotations.request(RequestKind::Rebuild))
}

/// The token that this update sets.
fn new_token<'v>(old: &ClusterView<'_>, new: &'v ClusterView<'_>) -> Option<&'v str> {
    token(new).filter(|value| token(old) != Some(value))
}

fn changes_target(old: &ClusterView<'_>, new: &ClusterView<'_>) -> bool {
    old.engine != new.engine || group::group_texts(old) != group::group_texts(new)
}

fn is_checked(old: &ClusterView<'_>, new: &ClusterView<'_>) -> bool {
    let state = state(old, new);
    !new.deleting
        && (state.is_requested && new_token(old, new).is_some()
            || state.allows_changes() && changes_target(old, new))
}

/// The site that [`of_cluster`] needs.
pub(super) fn needs_site<'r>(change: &'r Change<ClusterView<'_>>) -> Option<(&'r str, &'r str)> {
    let (old, new) = (change.old.as_ref()?, change.new.as_ref()?);
    is_checked(old, new).then_some((&*new.namespace, &*new.name))
}

/// What a refusal by V24 or V26 adds: how to request the rebuild, or why the request that is set does not count.
pub(super) fn advice(new: &ClusterView<'_>) -> String {
    let request = if token(new).is_some() {
        "give the annotation rebuild a new token for another rolling rebuild, because its token is spent"
    } else {
        "request a rolling rebuild with `kubectl holdfast rebuild` or a token in the annotation rebuild"
    };
    format!("; or {}", new.remedies().advise(Remedy::Rebuild, request))
}

pub(super) fn of_cluster(old: &ClusterView<'_>, new: &ClusterView<'_>, lookup: &Lookup) -> Findings {
    let (state, set) = (state(old, new), new_token(old, new));
    let refuse = |why: fmt::Arguments<'_>| {
        REQUEST.refuse(Rule::V35, format_args!("the members cannot be rebuilt: {why}"))
    };
    if let Some(token) = set.filter(|_| !state.is_requested) {
        if old.running.is_none() {
            return Err(refuse(format_args!(
                "this operator has not run a member of this site; remove {REBUILD}"
            )));
        }
        // A Git tool may apply an old manifest again, and must not be blocked by it.
        let warning = format!(
            "{REBUILD}: {} is spent, so nothing is rebuilt; use another token to request a rebuild",
            Quoted(token)
        );
        return Ok(vec![REQUEST.warn(warning)]);
    }
    if !is_checked(old, new) {
        return Ok(Vec::new());
    }
    let StoredSite { cluster, nodes } = match &lookup.site {
        Fact::Known(Some(site)) => site,
        Fact::Known(None) => {
            return Err(REQUEST.undecided(Rule::V35, "the operator has not seen this GarageCluster yet"));
        }
        Fact::Unknown(why) => return Err(REQUEST.undecided(Rule::V35, why)),
    };
    let group = group::group_texts(new).and_then(|texts| group::group_volumes(texts).ok());
    let record = cluster.member_rebuild().filter(|_| set.is_none() && old.engine == new.engine);
    // Without another engine or a new request, only a smaller claim can make a member that is already rebuilt need another turn.
    // Without a request no turn follows, so a revert needs no space in a pool.
    let affected = nodes.iter().filter(|node| {
        node.member().is_some_and(|member| {
            node.spec.storage.is_some()
                || state.is_requested && record.is_none_or(|it| it.remaining.contains(&member.to_string()))
        })
    });
    let copies = if set.is_some() { cluster.new_rebuild_copies() } else { cluster.copies_volumes() };
    let mut checked =
        check::possible(cluster, affected, Target { engine: &new.engine, group: group.as_ref(), copies });
    if set.is_some() && !state.has_turn {
        let open = operations::open(old, new, REBUILD);
        checked = checked
            .and_then(|()| Start::of(Kind::Rebuild).may_be_requested(&open))
            .and_then(|()| check::idle(cluster, nodes));
    }
    checked.map_err(|why| refuse(format_args!("{why}")))?;
    let warning = format!(
        "{REBUILD}: the operator now rebuilds one member at a time, and rollouts wait until that is complete or paused. Follow \
         it with `kubectl holdfast rebuild -n {} {}`",
        new.namespace, new.name
    );
    let downtime = (copies && !new.remedies().permit(Remedy::Hold)).then(|| {
        format!("{REBUILD}: a disk is full, so each member is stopped while its volumes are copied, and clients get errors meanwhile")
    });
    Ok([warning].into_iter().chain(downtime).filter(|_| set.is_some()).map(|it| REQUEST.warn(it)).collect())
}

/// Whether a rebuild permits that the GarageNode with this name gets another storage class or a smaller size. If the site is not
/// known, none does.
pub(super) fn permits_volumes(name: &str, wanted: &Volumes, lookup: &Lookup) -> Result<bool, Refused> {
    let Fact::Known(Some(StoredSite { cluster, nodes })) = &lookup.site else { return Ok(false) };
    if !cluster.rebuild().allows_changes() {
        return Ok(false);
    }
    let stored = nodes.iter().find(|node| node.metadata.name.as_deref() == Some(name));
    stored
        .map_or(Ok(()), |node| check::fits(cluster, node, wanted))
        .map_err(|why| About::Field(&["spec", "storage"]).refuse(Rule::V35, format_args!("{why}")))?;
    Ok(true)
}
