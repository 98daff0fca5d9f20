//! V25 to V28: the volumes of members on claims, and the size of the default group.

use serde_json::Value;

use super::about::{About, Findings, Refused, Warning};
use super::group::{group_size, group_texts, group_volumes};
use super::view::{ClusterView, NodeView};
use super::{Change, Fact, Lookup, Rule, StoredMember, rebuild};
use crate::ids::Quoted;
use crate::operations::remedies::{Remedies, Remedy};
use crate::operations::replace_disk::successor::is_successor_name;
use crate::resources::convert::Version;
use crate::storage::claims::{Claim, Volumes, slot_name};

const STORAGE: About = About::Field(&["spec", "storage"]);

fn is_lowered(old: &ClusterView<'_>, new: &ClusterView<'_>) -> bool {
    !new.manual && new.replicas < group_size(old)
}

/// Whether [`of_cluster`] needs the members of the site.
pub(super) fn needs_members(old: &ClusterView<'_>, new: &ClusterView<'_>) -> bool {
    is_lowered(old, new) || group_texts(new).is_some_and(|texts| group_texts(old) != Some(texts))
}

fn members(about: About, rule: Rule, lookup: &Lookup) -> Result<&[StoredMember], Refused> {
    match &lookup.members {
        Fact::Known(members) => Ok(members),
        Fact::Unknown(why) => Err(about.undecided(rule, why)),
    }
}

/// The members of the default group that have an identity, and so may have data, with their ordinals.
fn group_members<'m>(cluster: &ClusterView<'_>, members: &'m [StoredMember]) -> Vec<(i64, &'m StoredMember)> {
    let with_data = super::claim_members::on_claims(members).filter(|member| member.node_id.is_some());
    let numbered = with_data.filter_map(|member| {
        let name = &member.kubernetes_node;
        let ordinal = name.strip_prefix(&*cluster.name)?.split('-').nth(2)?.parse().ok()?;
        let rest = name.strip_prefix(&slot_name(&cluster.name, ordinal))?;
        (rest.is_empty() || is_successor_name(rest)).then_some((i64::try_from(ordinal).ok()?, member))
    });
    let mut numbered: Vec<_> = numbered.collect();
    numbered.sort_by_key(|(ordinal, _)| *ordinal);
    numbered
}

/// V25, V26 and V28 for a GarageCluster.
pub(super) fn of_cluster(old: Option<&ClusterView<'_>>, new: &ClusterView<'_>, lookup: &Lookup) -> Findings {
    if lookup.unmanaged || new.deleting {
        return Ok(Vec::new());
    }
    if let Some(old) = old.filter(|old| is_lowered(old, new) && !super::removal::is_accepted(old, lookup)) {
        keeps_members(old, new, lookup)?;
    }
    let old_texts = old.and_then(group_texts);
    let Some(texts) = group_texts(new).filter(|texts| old_texts != Some(*texts)) else {
        return Ok(Vec::new());
    };
    let before = old_texts.map(group_volumes);
    let Some(after) = usable(before.as_ref(), group_volumes(texts))? else { return Ok(Vec::new()) };
    let Some(old) = old else { return Ok(unintended_group(new, texts).into_iter().collect()) };
    let is_rebuilt = rebuild::state(old, new).allows_changes();
    let remedies = Some(new.remedies());
    // The members show what runs. The stored spec may not, if it was changed while the webhook was down.
    for (_, member) in group_members(new, members(STORAGE, Rule::V26, lookup)?) {
        let Ok(running) = Volumes::of_node(member.storage.as_ref()) else { continue };
        let running = running.as_bound(&member.bound_volumes);
        let stored =
            before.iter().flatten().flat_map(|before| running.forbidden_changes(before, false, remedies));
        let stored: Vec<String> = stored.collect();
        let first = |volumes: &Volumes| {
            volumes.forbidden_changes(&after, false, remedies).into_iter().find(|it| !stored.contains(it))
        };
        let refused = match (first(&running.clone().as_rebuilt(&after)), first(&running)) {
            (Some(change), _) => change,
            (None, Some(change)) if !is_rebuilt => change + &rebuild::advice(new),
            _ => continue,
        };
        return Err(STORAGE.refuse(Rule::V26, format_args!("{}: {refused}", Quoted(&member.kubernetes_node))));
    }
    Ok(Vec::new())
}

/// V28.
fn keeps_members(old: &ClusterView<'_>, new: &ClusterView<'_>, lookup: &Lookup) -> Result<(), Refused> {
    let about = About::Field(match new.version {
        Version::V1beta1 => &["spec", "replicas"],
        Version::V1beta2 => &["spec", "storage", "replicas"],
    });
    let group = group_members(new, members(about, Rule::V28, lookup)?);
    let Some((last, member)) =
        group.iter().rfind(|(ordinal, _)| (new.replicas..old.replicas).contains(ordinal))
    else {
        return Ok(());
    };
    Err(about.refuse(
        Rule::V28,
        format_args!(
            "replicas cannot be lowered from {} to {}, because the member {} has data and the operator does not accept removals for \
             this site yet; keep replicas at {} or more until status.memberRemoval.acceptsRequests is true",
            old.replicas,
            new.replicas,
            Quoted(&member.kubernetes_node),
            last + 1
        ),
    ))
}

/// V25. `None`: the volumes are unusable for the same reason as the stored ones, which must not block another edit.
fn usable(
    before: Option<&Result<Volumes, String>>,
    after: Result<Volumes, String>,
) -> Result<Option<Volumes>, Refused> {
    match after {
        Ok(volumes) => Ok(Some(volumes)),
        Err(why) if before.is_some_and(|before| before.as_ref().err() == Some(&why)) => Ok(None),
        Err(why) => Err(STORAGE.refuse(Rule::V25, format_args!("{why}"))),
    }
}

/// `replicas` defaults to 3, which the author of a manifest with only pools may not know.
fn unintended_group(new: &ClusterView<'_>, texts: [Option<&str>; 2]) -> Option<Warning> {
    (!new.pools.is_empty() && texts == [None, None]).then(|| {
        STORAGE.warn(format!(
            "spec.storage: replicas is {}, which asks for that many members on PersistentVolumeClaims in addition to the pools; \
             set it to 0 if you want only the pools",
            new.replicas
        ))
    })
}

/// `spec.storage` of a member on claims.
pub(super) fn storage(node: &NodeView<'_>) -> Option<Value> {
    serde_json::from_str(node.storage.filter(|_| node.on_claims)?).ok()
}

/// The new GarageNode, if the request gives a member on claims other volumes.
fn with_new_volumes<'c, 'v>(change: &'c Change<NodeView<'v>>) -> Option<&'c NodeView<'v>> {
    let new = change.new.as_ref().filter(|new| new.on_claims && !new.deleting)?;
    let old = change.old.as_ref().filter(|old| old.on_claims).and_then(|old| old.storage);
    (old != new.storage).then_some(new)
}

/// The cluster whose members [`of_node`] needs. On an update it also needs the cluster itself.
pub(super) fn needs_cluster<'r>(change: &'r Change<NodeView<'_>>) -> Option<(&'r str, &'r str)> {
    with_new_volumes(change).map(|new| (&*new.namespace, &*new.cluster))
}

/// The site, if this GarageNode cannot simply get its new volumes. It may permit a rebuild, and decides what a refusal advises.
pub(super) fn needs_site<'r>(change: &'r Change<NodeView<'_>>) -> Option<(&'r str, &'r str)> {
    let (new, old) = (with_new_volumes(change)?, change.old.as_ref().filter(|old| old.node_id.is_some())?);
    let before = Volumes::of_node(storage(old).as_ref()).ok()?.as_bound(&old.bound_volumes);
    (!before.forbidden_changes(&Volumes::of_node(storage(new).as_ref()).ok()?, false, None).is_empty())
        .then_some((&*new.namespace, &*new.cluster))
}

fn needs_rebuild(before: &Volumes, after: &Volumes) -> bool {
    before.forbidden_changes(after, false, None)
        != before.clone().as_rebuilt(after).forbidden_changes(after, false, None)
}

/// V25 to V27 for a GarageNode.
pub(super) fn of_node(change: &Change<NodeView<'_>>, lookup: &Lookup) -> Findings {
    let Some(new) = with_new_volumes(change).filter(|_| !lookup.unmanaged) else { return Ok(Vec::new()) };
    let before = change.old.as_ref().map(|old| Volumes::of_node(storage(old).as_ref()));
    let Some(after) = usable(before.as_ref(), Volumes::of_node(storage(new).as_ref()))? else {
        return Ok(Vec::new());
    };
    let before = before.and_then(Result::ok);
    let mut warnings = Vec::new();
    if let Some((before, old)) = before.clone().zip(change.old.as_ref().filter(|old| old.node_id.is_some())) {
        warnings.extend(keeps_volumes(new, &before.as_bound(&old.bound_volumes), &after, lookup)?);
    }
    own_claims(new, before.as_ref(), &after, lookup)?;
    Ok(warnings)
}

/// V26. Only the StatefulSet shows what runs, so an edit that reverts a stored mistake looks like the mistake. It is accepted
/// while the member is suspended.
fn keeps_volumes(
    new: &NodeView<'_>,
    before: &Volumes,
    after: &Volumes,
    lookup: &Lookup,
) -> Result<Option<Warning>, Refused> {
    let needs_rebuild = needs_rebuild(before, after);
    let rebuilt = (needs_rebuild && rebuild::permits_volumes(&new.name, after, lookup)?)
        .then(|| before.clone().as_rebuilt(after));
    let before = rebuilt.as_ref().unwrap_or(before);
    if before.forbidden_changes(after, false, None).is_empty() {
        return Ok(None);
    }
    let service = match &lookup.parent {
        Fact::Known(parent) => parent.as_ref().and_then(|parent| parent.service.as_ref()),
        Fact::Unknown(why) => return Err(STORAGE.undecided(Rule::V26, why)),
    };
    let is_held = service.is_some_and(|it| it.member_name() == new.name && it.phase == "OutOfService");
    let remedies = match &lookup.site {
        Fact::Known(Some(site)) => Some(Remedies::of(&site.cluster)),
        _ => None,
    };
    let Some(change) = before.forbidden_changes(after, is_held, remedies).into_iter().next() else {
        return Ok(None);
    };
    if new.suspended {
        return Ok(Some(STORAGE.warn(format!(
            "spec.storage: unless this reverts an earlier edit or the StatefulSet is deleted, the operator ignores it: {change}"
        ))));
    }
    let advice = if needs_rebuild && rebuilt.is_none() {
        let request = "first request a rolling rebuild, with a new token in the annotation rebuild of the GarageCluster";
        format!("; or {}", remedies.map_or(request, |it| it.advise(Remedy::Rebuild, request)))
    } else {
        String::new()
    };
    Err(STORAGE.refuse(Rule::V26, format_args!("{}: {change}{advice}", Quoted(&new.name))))
}

/// V27.
fn own_claims(
    new: &NodeView<'_>,
    before: Option<&Volumes>,
    after: &Volumes,
    lookup: &Lookup,
) -> Result<(), Refused> {
    let names =
        |volumes: &Volumes, member: &str| volumes.all().map(|it| it.claim_name(member)).collect::<Vec<_>>();
    let stored = before.map_or_default(|before| names(before, &new.name));
    let existing = after.all().filter(|volume| matches!(volume.claim, Claim::Existing(_)));
    for claim in existing.map(|volume| volume.claim_name(&new.name)).filter(|claim| !stored.contains(claim)) {
        let uses_it = |other: &&StoredMember| {
            let volumes = Volumes::of_node(other.storage.as_ref());
            other.kubernetes_node != new.name
                && volumes.is_ok_and(|it| names(&it, &other.kubernetes_node).contains(&claim))
        };
        if let Some(other) = members(STORAGE, Rule::V27, lookup)?.iter().find(uses_it) {
            return Err(STORAGE.refuse(
                Rule::V27,
                format_args!(
                    "{} cannot use the claim {}, because the member {} uses it; name another claim in existingClaim",
                    Quoted(&new.name),
                    Quoted(&claim),
                    Quoted(&other.kubernetes_node)
                ),
            ));
        }
    }
    Ok(())
}
