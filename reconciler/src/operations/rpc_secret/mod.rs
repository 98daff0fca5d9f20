//! Changes the RPC secret of a site. Its rules are in `docs/src/internals/rules/rpc-secret.md`.
//!
//! [`step`] is pure. Each phase derives its actions from the objects, so a crash between any two of them changes nothing.

mod preconditions;
#[cfg(test)]
mod tests;

use holdfast_crds::ids::Quoted;
use holdfast_crds::operations::rpc_secret::{DOWNTIME, RpcSecretChange, RpcSecretPhase as Phase};
use holdfast_crds::reports::conditions::{Condition, RpcSecretReason as Reason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use sha2::{Digest as _, Sha256};

pub(crate) use self::preconditions::Keys;
use crate::act::{Action, Object};
use crate::backend::{self, SiteState, restart};
use crate::observe::KubernetesView;
use crate::site::members::member::Member;
use crate::site::resources::eviction::Guard;
use crate::site::resources::{rpc, secrets};
use crate::site::{Input, pods};

/// What [`step`] decides from, in addition to the site.
pub(crate) struct Facts<'a> {
    pub(crate) site: &'a Input<'a>,
    /// Why the operator changes nothing on this site now.
    pub(crate) paused: Option<String>,
    /// `None` until they are read, which is done only if [`Decision::needs_keys`].
    pub(crate) keys: Option<&'a Result<Keys, String>>,
    /// What the API server says to the new Secrets. `None` until it is asked about [`Decision::untried`].
    pub(crate) secrets: Option<&'a Result<(), String>>,
    /// `None` for a site whose members are never evicted.
    pub(crate) budgets: Option<&'a Guard>,
    pub(crate) now: Time,
}

/// The next record is stored before the actions are performed.
#[derive(Debug, Default)]
pub(crate) struct Decision {
    pub(crate) record: Option<RpcSecretChange>,
    pub(crate) condition: Option<Condition<Reason>>,
    pub(crate) actions: Vec<Action>,
    /// Only the check of the keys is left before the change begins.
    pub(crate) needs_keys: bool,
    /// There is no decision until these were created as dry runs.
    pub(crate) untried: Vec<Object>,
}

impl Decision {
    fn new(record: Option<RpcSecretChange>, reason: Reason, message: String) -> Self {
        Self { record, condition: Some(Condition::no(reason, message)), ..Self::default() }
    }

    fn changing(record: RpcSecretChange, what: &str, actions: Vec<Action>) -> Self {
        Self { actions, ..Self::new(Some(record), Reason::Changing, format!("{what}. {DOWNTIME}")) }
    }

    /// Whether the change has begun, and has not ended.
    pub(crate) fn is_open(&self) -> bool {
        self.record.as_ref().is_some_and(|it| it.phase != Phase::Completed)
    }
}

/// Y1.
pub(crate) fn step(facts: &Facts<'_>) -> Decision {
    let cluster = &*facts.site.observation.kubernetes.cluster;
    let last = cluster.rpc_secret_change();
    let open = last.filter(|it| it.phase != Phase::Completed);
    // Q3: the request that a new cluster came with is spent by its first status.
    let request = cluster.rpc_secret_request().filter(|_| !crate::operations::maintenance::is_new(cluster));
    if open.is_none() && request.is_none() {
        return ended(cluster, last.cloned());
    }
    let decide = |site: &SiteState<'_>| match (open, request) {
        (Some(change), _) if change.phase == Phase::Switching => switch(facts, site, change),
        (Some(change), _) => restart_members(facts, site, change),
        (None, token) => begin(facts, site, token.unwrap_or_default()),
    };
    let reason = if open.is_some() { Reason::Blocked } else { Reason::Waiting };
    (facts.paused.clone())
        .map_or_else(|| backend::with_site(facts.site, facts.now.timestamp(), decide), Err)
        .unwrap_or_else(|why| Decision::new(last.cloned(), reason, why))
}

/// The condition answers the request, and is absent without one.
fn ended(cluster: &GarageCluster, last: Option<RpcSecretChange>) -> Decision {
    let condition = cluster.rpc_secret_token().map(|token| match last.as_ref().filter(|it| it.token == token) {
        Some(change) => Condition::yes(
            Reason::Completed,
            format!(
                "every member runs with the new RPC secret since {} (token {}). No S3 credential has changed; if the old secret has \
                 leaked, rotate the keys and the admin token too",
                change.since,
                Quoted(token)
            ),
        ),
        None => Condition::no(
            Reason::Spent,
            format!("the token {} was used before, or came with the manifest that created the cluster; use another one", Quoted(token)),
        ),
    });
    Decision { record: last, condition, ..Decision::default() }
}

fn begin(facts: &Facts<'_>, site: &SiteState<'_>, token: &str) -> Decision {
    let last = facts.site.observation.kubernetes.cluster.rpc_secret_change().cloned();
    let unmet = |(reason, why)| Decision::new(last.clone(), reason, format!("nothing was changed: {why}"));
    let old = match preconditions::check(facts, site) {
        Ok(fingerprint) => fingerprint,
        Err(why) => return unmet(why),
    };
    match facts.keys.map(preconditions::check_keys) {
        None => Decision {
            needs_keys: true,
            ..unmet((Reason::Waiting, "the GarageKeys were not read".to_owned()))
        },
        Some(Err(why)) => unmet(why),
        Some(Ok(())) => unless_admitted(facts, site, &old, |why| unmet((Reason::Refused, why)))
            .unwrap_or_else(|| {
                Decision::changing(
                    RpcSecretChange::new(token, &old, facts.now),
                    "the change begins",
                    Vec::new(),
                )
            }),
    }
}

/// The decision unless the new Secrets are known to be admitted. They are tried with a random value, so no dry run shows the real one.
fn unless_admitted(
    facts: &Facts<'_>,
    site: &SiteState<'_>,
    old: &str,
    refused: impl FnOnce(String) -> Decision,
) -> Option<Decision> {
    let Some(answer) = facts.secrets else {
        let stand_in = Sha256::digest(facts.site.entropy).into();
        let untried =
            secrets::after_change(site.site, &facts.site.observation.kubernetes.secrets, &stand_in, old);
        return Some(untried.map_or_else(refused, |untried| Decision { untried, ..Decision::default() }));
    };
    let why = answer.as_ref().err()?;
    Some(refused(format!(
        "the API server does not admit the new Secrets ({why}); change that quota or policy, and leave room for two more"
    )))
}

/// Y3. The site's planner records the fingerprint of the new Secret, and puts its copy into the Pod templates.
fn switch(facts: &Facts<'_>, site: &SiteState<'_>, change: &RpcSecretChange) -> Decision {
    let view = &facts.site.observation.kubernetes;
    let current = rpc::read(site.site, &view.secrets);
    if current.as_ref().is_some_and(|it| it.replaces == Some(&change.replaces)) {
        return restart_members(facts, site, &change.at(Phase::Restarting, facts.now));
    }
    // Nothing was changed while the old Secret exists. The request may be withdrawn, and after a crash the site may be another.
    if current.is_some() {
        let is_requested = view.cluster.rpc_secret_token() == Some(&change.token);
        let is_fresh = facts.now.seconds_since(change.since) < preconditions::VALID_SECONDS;
        if !is_requested || !is_fresh || preconditions::check_site(facts, site).is_err() {
            return Decision::new(
                None,
                Reason::Waiting,
                "nothing was changed; the site is checked again".to_owned(),
            );
        }
        if facts.budgets.is_some_and(|it| it.is_closing(view, &facts.site.memory.refused)) {
            return Decision::changing(change.clone(), "the disruption budget is being closed", Vec::new());
        }
    }
    match rpc::next(site.site, &view.secrets, &change.replaces, facts.site.entropy) {
        Ok(next) => {
            let actions = rpc::replace(site.site, &view.secrets, &next, &change.replaces);
            let refused = |why| match current {
                Some(_) => Decision::new(None, Reason::Refused, format!("nothing was changed: {why}")),
                // The old Secret is gone, so nothing is lost by trying.
                None => Decision {
                    actions: actions.clone(),
                    ..Decision::new(Some(change.clone()), Reason::Blocked, why)
                },
            };
            unless_admitted(facts, site, &change.replaces, refused).unwrap_or_else(|| {
                Decision::changing(change.clone(), "the Secret gets the new value", actions)
            })
        }
        Err(why) => Decision::new(Some(change.clone()), Reason::Blocked, why),
    }
}

/// Y4.
fn restart_members(facts: &Facts<'_>, site: &SiteState<'_>, change: &RpcSecretChange) -> Decision {
    let view = &facts.site.observation.kubernetes;
    let current = rpc::read(site.site, &view.secrets).filter(|it| it.is_recorded(&view.cluster));
    if let Some(it) = current.filter(|it| it.replaces.is_none() && it.fingerprint() != change.replaces) {
        let mark = vec![rpc::mark(it.secret, &change.replaces)];
        return Decision::changing(change.clone(), "the restored Secret is marked as changed", mark);
    }
    let is_new = |spec| rpc::is_changed(view, spec, &change.replaces);
    let started = site
        .members
        .all
        .values()
        .filter_map(|member| Some((member, member.pod.filter(|pod| !pods::is_gated(pod))?)));
    let (new, old): (Vec<_>, Vec<_>) = started.partition(|(_, pod)| pod.spec.as_ref().is_some_and(is_new));
    if old.is_empty() {
        return connect(facts, site, change);
    }
    let change = change.at(Phase::Restarting, facts.now);
    if old.iter().any(|(member, _)| !restart::template(view, &member.name).is_some_and(is_new)) {
        if let Some((target, why)) = facts.site.memory.refused.first_key_value() {
            let why = format!(
                "the members keep running with the old secret, because the API server refuses {target} ({why}); change that quota or policy"
            );
            return Decision::new(Some(change), Reason::Blocked, why);
        }
        let what = "the workloads get their new templates; if that lasts, see NodeLocalPoolsReady";
        return Decision::changing(change, what, Vec::new());
    }
    let kept = old.iter().find_map(|(member, _)| preconditions::obstacle(member));
    // While all of them have the old secret, the site works. Afterwards it does only when enough of them have the new one.
    let is_whole = new.is_empty() && old.len() == site.members.all.len();
    let free = old.iter().filter(|(member, _)| preconditions::obstacle(member).is_none());
    let actions = if kept.is_some() && is_whole {
        Vec::new()
    } else {
        free.map(|(_, pod)| pods::delete(pod)).collect()
    };
    match kept {
        None => Decision::changing(change, "the members restart", actions),
        Some(why) => {
            let why =
                format!("{why}. Resolve that, or delete the Pods with the old secret yourself, all at once");
            Decision { actions, ..Decision::new(Some(change), Reason::Blocked, why) }
        }
    }
}

/// The site's planner starts and connects the members, as after any restart.
fn connect(facts: &Facts<'_>, site: &SiteState<'_>, change: &RpcSecretChange) -> Decision {
    let observation = facts.site.observation;
    let missing = still_runs(&observation.kubernetes, change)
        .or_else(|| site.members.all.values().find_map(|member| absence(member, facts)))
        .or_else(|| {
            site.members.all.is_empty().then(|| "the site has no member; see NodeLocalPoolsReady".to_owned())
        });
    match missing {
        Some(what) => Decision::changing(change.at(Phase::Connecting, facts.now), &what, Vec::new()),
        None => ended(&observation.kubernetes.cluster, Some(change.at(Phase::Completed, facts.now))),
    }
}

/// A terminating Pod on a Node that does not answer may still accept the old secret.
fn still_runs(view: &KubernetesView, change: &RpcSecretChange) -> Option<String> {
    let old = view.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_some());
    let mut old = old
        .filter(|pod| !pod.spec.as_ref().is_some_and(|spec| rpc::is_changed(view, spec, &change.replaces)));
    old.find_map(|pod| pods::member_of(pod)).map(|member| format!("the old Pod of {member} is terminating"))
}

/// Why a member does not count as running and connected.
fn absence(member: &Member<'_>, facts: &Facts<'_>) -> Option<String> {
    let Some(id) = member.identity() else {
        return Some(
            member.hindrance().map_or_else(|| format!("{} does not run", member.name), |it| it.message),
        );
    };
    let core = facts.site.observation.garage.core.as_ref().ok();
    let is_up = core.and_then(|core| core.nodes.get(&id)).is_some_and(|node| node.is_up);
    (!is_up).then(|| format!("{} is not connected to its peers", member.name))
}
