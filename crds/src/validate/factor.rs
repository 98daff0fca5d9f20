//! V34: the request to raise the replication factor, its withdrawal, and what waits for it.

use std::fmt;

use super::about::{About, Findings, Refused};
use super::view::ClusterView;
use super::{Change, Fact, Lookup, Rule, StoredSite, operations};
use crate::names::annotation::cluster::RAISE_FACTOR;
use crate::operations::factor::{FactorChange, FactorPhase, FactorRequest, fit};
use crate::operations::operation::{Kind, Start};
use crate::operations::requests::RequestKind;
use crate::resources::convert::Version;
use crate::resources::v1beta2::GarageCluster;
use crate::text::units::count;

const REQUEST: About = About::Annotation(RAISE_FACTOR);
const FIELD: About = About::Field(&["spec", "replication", "factor"]);

/// V1 has refused a new value that is malformed.
fn request(cluster: &ClusterView<'_>) -> Option<FactorRequest> {
    cluster.annotations.request(RequestKind::RaiseFactor)?.parse().ok()
}

fn open<'c>(cluster: &'c ClusterView<'_>) -> Option<&'c FactorChange> {
    cluster.factor_change.as_deref().filter(|change| change.phase.is_open())
}

fn running(cluster: &ClusterView<'_>) -> i64 {
    cluster.running.as_ref().map_or(cluster.factor, |running| running.replication_factor)
}

/// The request after an update. A revert in Git restores that of the previous change, which counts as none (X8).
fn request_after(old: &ClusterView<'_>, new: &ClusterView<'_>) -> Option<FactorRequest> {
    let current = open(old).map(FactorChange::request).or_else(|| pending(old));
    request(new).filter(|request| current.is_none_or(|current| request.to != current.from))
}

/// The request that this update adds.
fn added(old: &ClusterView<'_>, new: &ClusterView<'_>) -> Option<FactorRequest> {
    request_after(old, new).filter(|request| Some(*request) != self::request(old))
}

/// The request that the operator has yet to see, or has refused.
fn pending(cluster: &ClusterView<'_>) -> Option<FactorRequest> {
    request(cluster).filter(|request| running(cluster) == i64::from(request.from))
}

/// Whether this rule decides about the factor in place of V24.
pub(super) fn governs(old: &ClusterView<'_>, new: &ClusterView<'_>) -> bool {
    added(old, new).is_some() || open(old).is_some() || pending(old).is_some()
}

/// Whether this update withdraws a request before any member has a role in a new layout.
pub(super) fn is_withdrawn(old: &ClusterView<'_>, new: &ClusterView<'_>) -> bool {
    let is_reversible =
        |change: &FactorChange| change.phase.is_reversible() || change.phase == FactorPhase::RollingBack;
    request_after(old, new).is_none() && open(old).map_or_else(|| pending(old).is_some(), is_reversible)
}

/// The site that the rule needs for this change.
pub(super) fn needs_site<'r>(change: &'r Change<ClusterView<'_>>) -> Option<(&'r str, &'r str)> {
    let (old, new) = (change.old.as_ref()?, change.new.as_ref()?);
    added(old, new).map(|_| (&*new.namespace, &*new.name))
}

fn refuse<T>(about: About, what: fmt::Arguments<'_>) -> Result<T, Refused> {
    Err(about.refuse(Rule::V34, what))
}

pub(super) fn validate(old: &ClusterView<'_>, new: &ClusterView<'_>, lookup: &Lookup) -> Findings {
    let is_touched = request(old) != request(new) || old.factor != new.factor;
    let asked = request_after(old, new);
    match (open(old), added(old, new)) {
        _ if !is_touched || new.deleting => Ok(Vec::new()),
        (Some(change), _) => during(change, asked, new),
        (None, Some(request)) => begin(request, old, new, lookup),
        (None, None) => pending(old).map_or(Ok(Vec::new()), |request| before_layout(request, asked, new)),
    }
}

/// An update while a change is open.
fn during(change: &FactorChange, asked: Option<FactorRequest>, new: &ClusterView<'_>) -> Findings {
    let (what, own) = (change.describe(), change.request());
    let is_old = new.factor == i64::from(own.from);
    let is_new = new.factor == i64::from(own.to);
    match (change.phase, asked) {
        (phase, Some(other)) if other != own && phase.is_reversible() => refuse(
            REQUEST,
            format_args!(
                "{RAISE_FACTOR} cannot become {other} while {what}. To roll that back, remove the annotation and set the factor to {} in \
                 one change",
                own.from
            ),
        ),
        (_, Some(other)) if other != own => refuse(
            REQUEST,
            format_args!("{RAISE_FACTOR} cannot become {other} while {what}; wait until that has ended"),
        ),
        // X10: only the administrator may know whether the change was finished.
        (FactorPhase::Restarting | FactorPhase::RollingBack, asked)
            if change.evidence.is_recovered && (is_new || is_old && asked.is_none()) =>
        {
            Ok(Vec::new())
        }
        (FactorPhase::RollingBack, None) if is_old => Ok(Vec::new()),
        (FactorPhase::RollingBack, _) => refuse(
            FIELD,
            format_args!(
                "{what}; wait until status.factorChange.phase is RolledBack, then request the change again"
            ),
        ),
        (phase, _) if phase.is_reversible() => before_layout(own, asked, new),
        (_, Some(_)) if is_new => Ok(Vec::new()),
        (_, None) if is_new => Ok(vec![REQUEST.warn(format!(
            "{RAISE_FACTOR}: the new layout is applied, so the change to factor {} continues",
            own.to
        ))]),
        (phase, _) => refuse(
            FIELD,
            format_args!(
                "spec.replication.factor cannot become {}: {what}, and in phase {phase} that can no longer be rolled back; set it to {}",
                new.factor, own.to
            ),
        ),
    }
}

/// The request and the new factor stay together, or are both taken back.
fn before_layout(own: FactorRequest, asked: Option<FactorRequest>, new: &ClusterView<'_>) -> Findings {
    let FactorRequest { from, to } = own;
    match asked {
        Some(_) if new.factor == i64::from(to) => Ok(Vec::new()),
        None if new.factor == i64::from(from) => Ok(Vec::new()),
        _ => refuse(
            FIELD,
            format_args!(
                "{RAISE_FACTOR}={own} and spec.replication.factor {to} belong together. To roll back, remove the annotation and set the \
                 factor to {from} in one change, or run `kubectl holdfast raise-factor --roll-back`"
            ),
        ),
    }
}

fn begin(request: FactorRequest, old: &ClusterView<'_>, new: &ClusterView<'_>, lookup: &Lookup) -> Findings {
    let cannot = |why: &str| {
        REQUEST.refuse(Rule::V34, format_args!("{RAISE_FACTOR} cannot be set to {request}: {why}"))
    };
    let is_done =
        |change: &FactorChange| change.phase == FactorPhase::Completed && change.request() == request;
    if old.factor_change.as_deref().is_some_and(is_done) && old.factor == new.factor {
        return Ok(vec![REQUEST.warn(format!(
            "{RAISE_FACTOR}: {request} is completed, so this does nothing; remove the annotation"
        ))]);
    }
    if lookup.unmanaged || !new.storage || new.connect_to {
        return Err(cannot("this operator does not run members for this GarageCluster"));
    }
    Start::of(Kind::Factor)
        .may_be_requested(&operations::open(old, new, RAISE_FACTOR))
        .and_then(|()| operations::records(old, new, RAISE_FACTOR).check_no_gateways())
        .map_err(|why| cannot(&why))?;
    let mut warnings = vec![format!("{RAISE_FACTOR}: {}", fit::UNSUPPORTED)];
    match &lookup.site {
        Fact::Unknown(why) => return Err(REQUEST.undecided(Rule::V34, why)),
        Fact::Known(Some(site)) => {
            warnings.extend(of_site(request, site, old, new).map_err(|why| cannot(&why))?);
        }
        // Lint has no GarageNodes.
        Fact::Known(None) => {
            let cluster = requested(new).unwrap_or_else(|| {
                GarageCluster::new("", crate::resources::v1beta2::GarageClusterSpec::default())
            });
            fit::check_request(&with_factor(cluster, new), request, running(old))
                .map_err(|why| cannot(&why))?;
        }
    }
    Ok(warnings.into_iter().map(|text| REQUEST.warn(text)).collect())
}

/// The object as it is sent.
fn requested(new: &ClusterView<'_>) -> Option<GarageCluster> {
    serde_json::from_str(new.raw.filter(|_| new.version == Version::V1beta2)?.object).ok()
}

/// A body of the other version is not converted here, so only these two fields are taken from it.
fn with_factor(mut cluster: GarageCluster, new: &ClusterView<'_>) -> GarageCluster {
    cluster.spec.replication.get_or_insert_default().factor = i32::try_from(new.factor).ok();
    if let Some(tier) = cluster.spec.storage.as_mut().filter(|_| new.version != Version::V1beta2) {
        tier.replicas = i32::try_from(new.replicas).ok();
    }
    cluster
}

/// Checks the numbers, and returns the warnings about this site.
fn of_site(
    request: FactorRequest,
    site: &StoredSite,
    old: &ClusterView<'_>,
    new: &ClusterView<'_>,
) -> Result<Vec<String>, String> {
    let mut cluster = site.cluster.clone();
    if let Some(sent) = requested(new) {
        cluster.spec = sent.spec;
    }
    let cluster = with_factor(cluster, new);
    // Only the reconciler knows which Nodes another selector matches.
    let pools = |cluster: &ClusterView<'_>| cluster.raw.and_then(|raw| raw.pools).map(str::to_owned);
    let may_gain_members = !new.pools.is_empty() && pools(old) != pools(new);
    let nodes: Vec<_> = site.nodes.iter().collect();
    let members = fit::check_site(&cluster, &nodes, request, may_gain_members)?;
    let mut warnings = vec![format!("{RAISE_FACTOR}: {}", fit::downtime(&cluster, request, members.len()))];
    let shared = crate::storage::placement::shared_node(nodes.iter().filter_map(|node| node.last_node()));
    warnings.extend(shared.map(|why| format!("{RAISE_FACTOR}: {why}")));
    let zones = fit::zones(&members);
    if (2..usize::from(request.to)).contains(&zones) {
        warnings.push(format!(
            "{RAISE_FACTOR}: the members are in {}, so one zone gets several of the {} copies",
            count(zones, "zone"),
            request.to
        ));
    }
    Ok(warnings)
}
