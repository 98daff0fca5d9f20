//! Y2: what must hold before the RPC secret is changed.

use holdfast_crds::buckets::{GarageKey, Name};
use holdfast_crds::operations::operation::{Kind, Start};
use holdfast_crds::operations::removal;
use holdfast_crds::reports::conditions::{AccessReason, ConditionType, RpcSecretReason as Reason};
use holdfast_crds::text::list;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde_json::json;

use super::{Facts, absence};
use crate::backend::SiteState;
use crate::buckets::condition;
use crate::operations::{conflicts, disruption};
use crate::site::members::member::Member;
use crate::site::pods;
use crate::site::resources::{owners, rpc};
use crate::site::updates::image;

/// How long the check of the keys and of the other operations counts.
pub(super) const VALID_SECONDS: i64 = 60;

/// `Refused` if only an administrator can change it, and otherwise `Waiting`.
type Unmet = (Reason, String);

/// The GarageKeys that could not be found again without the old secret.
#[derive(Debug, Clone, Default)]
pub(crate) struct Keys(Vec<Name>);

impl Keys {
    /// `clusters` are the GarageClusters in the namespace of the site. A handle for it derives its keys from the same secret.
    pub(crate) fn at_risk(site: &Name, clusters: &[DynamicObject], keys: Vec<DynamicObject>) -> Self {
        let handles =
            clusters.iter().filter(|it| it.data["spec"]["connectTo"]["clusterRef"]["name"] == *site.name);
        let names: Vec<String> = handles.map(DynamicObject::name_any).chain([site.name.clone()]).collect();
        let of_site = keys
            .into_iter()
            .filter(|key| names.iter().any(|it| key.data["spec"]["clusterRef"]["name"] == **it));
        let at_risk = of_site.filter_map(|key| {
            let name = Name::of(&key);
            let is_safe =
                |key: GarageKey| key.cluster().namespace != site.namespace || !needs_old_secret(&key);
            (!key.try_parse().is_ok_and(is_safe)).then_some(name)
        });
        Self(at_risk.collect())
    }
}

fn needs_old_secret(key: &GarageKey) -> bool {
    let conditions = key.status.as_ref().map_or(&[][..], |status| &status.conditions);
    if key.spec.import_key.is_some() {
        false
    } else if key.id().is_some() {
        condition(conditions, ConditionType::Recoverable).is_none_or(|it| it.status != "True")
    } else {
        // It has not looked for its key yet.
        condition(conditions, ConditionType::Ready)
            .is_none_or(|it| it.status == "Unknown" || it.reason == AccessReason::ClusterNotReady.as_str())
    }
}

pub(super) fn check_keys(keys: &Result<Keys, String>) -> Result<(), Unmet> {
    let Keys(at_risk) = keys.as_ref().map_err(|why| (Reason::Waiting, why.clone()))?;
    let Some(first) = at_risk.first() else { return Ok(()) };
    let others = list::others(at_risk.len());
    Err((
        Reason::Refused,
        format!(
            "without the old secret, GarageKey {first}{others} could get other credentials after a restore; resolve what its conditions \
             say, until Recoverable is True"
        ),
    ))
}

/// Everything but the keys. Returns the fingerprint of the secret in use.
pub(super) fn check(facts: &Facts<'_>, site: &SiteState<'_>) -> Result<String, Unmet> {
    let view = &facts.site.observation.kubernetes;
    if let Some(fact) = removal::federation(&view.cluster) {
        return Err((
            Reason::Refused,
            format!("{fact}, so other sites share the secret; see 'What is not supported' in the manual"),
        ));
    }
    let open = conflicts::activities(&view.cluster, view);
    Start::of(Kind::RpcSecret).may_begin(&open).map_err(|why| (Reason::Waiting, why))?;
    conflicts::conflicting(view).map_or(Ok(()), |busy| Err((Reason::Waiting, busy.what)))?;
    check_site(facts, site)
}

/// What is checked again just before the Secret is replaced.
pub(super) fn check_site(facts: &Facts<'_>, site: &SiteState<'_>) -> Result<String, Unmet> {
    let (observation, waiting) = (facts.site.observation, |why: String| (Reason::Waiting, why));
    let view = &observation.kubernetes;
    view.cluster.check_no_gateways().map_err(|why| (Reason::Refused, why))?;
    let current = rpc::read(site.site, &view.secrets).filter(|it| it.is_recorded(&view.cluster));
    let current = current.ok_or_else(|| {
        waiting("the RPC secret in use is not in its Secret; see NodeLocalPoolsReady".to_owned())
    })?;
    if !owners::is_ours(&site.site.id, &json!({"metadata": current.secret.metadata})) {
        let why = format!(
            "Secret {} does not belong to this GarageCluster; remove its other owner",
            current.secret.name_any()
        );
        return Err((Reason::Refused, why));
    }
    rpc::next(site.site, &view.secrets, &current.fingerprint(), facts.site.entropy)
        .map_err(|why| (Reason::Refused, why))?;
    if site.members.stopped || site.members.conflict || site.members.all.is_empty() {
        return Err(waiting("the members do not match the spec; see NodeLocalPoolsReady".to_owned()));
    }
    for member in site.members.all.values() {
        absence(member, facts).or_else(|| obstacle(member)).map_or(Ok(()), |why| Err(waiting(why)))?;
        if !member.is_current {
            let (name, id) = (&member.name, &site.site.id);
            let how = if site.site.by_hand || disruption::needs_every_node(view).is_some() {
                "as StorageRolloutReady says".to_owned()
            } else {
                format!("with `kubectl holdfast restart -n {} {}`", id.namespace, id.name)
            };
            let why = format!(
                "{name} does not run the current spec, which must not reach all members at once; restart them one at a time first, {how}"
            );
            return Err(waiting(why));
        }
    }
    let core = observation
        .garage
        .core
        .as_ref()
        .map_err(|why| waiting(format!("Garage is not observed ({})", why.what)))?;
    // A node without a role does not count: it may be the one that a leaked secret has let in.
    let is_member = |id| site.members.all.values().any(|member| member.identity() == Some(id));
    match core.layout.roles.keys().find(|id| !is_member(**id)) {
        Some(id) => Err((
            Reason::Refused,
            format!(
                "node {} is not a member that this operator runs, so it would be cut off; stop it and remove its role first",
                id.short()
            ),
        )),
        None => Ok(current.fingerprint()),
    }
}

/// Why the Pod of a member must not be deleted together with all others.
pub(super) fn obstacle(member: &Member<'_>) -> Option<String> {
    let runs = member.pod.and_then(|pod| pods::garage_image(pod.spec.as_ref()?));
    let name = &member.name;
    if let Some(obstacle) = &member.obstacle {
        Some(obstacle.message.clone())
    } else if member.is_left_alone() {
        Some(format!("{name} is suspended, held or being replaced"))
    } else {
        let changes_version = runs.is_some_and(|runs| image::is_another_version(runs, member.image));
        changes_version.then(|| {
            format!("{name} would restart with another Garage version; finish or revert that upgrade")
        })
    }
}
