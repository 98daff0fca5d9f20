//! N110: starts a rollout when the admin or metrics token changes, and reports the Pods that still accept the old one.

use std::collections::BTreeSet;

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::rollout::MemberRollout;
use holdfast_crds::reports::conditions::{Condition, OldTokenReason, RolloutReason};
use holdfast_crds::text::list;

use super::{Facts, Pools, RolloutDecision, is_requested};

/// `settledTokens` from a change until every member has the current tokens. The previous digest is not kept, because a change back
/// to it must be rolled out too.
const CHANGED: &str = "Changed";
/// A message names at most this many members for each token.
const NAMED: usize = 5;

/// The tokens of a site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tokens {
    /// A keyed digest of the tokens in the source Secrets.
    pub digest: String,
    /// The Pods that have other tokens.
    pub old: Vec<OldToken>,
    /// `spec.maintenance.suspended`.
    pub is_suspended: bool,
    /// The command that starts a rollout.
    pub start_command: String,
}

/// A Pod with an old token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OldToken {
    /// Its name.
    pub pod: String,
    /// Its member; `None` for any other Pod of the site, such as a gateway.
    pub member: Option<MemberName>,
    /// Its admin token is old.
    pub admin: bool,
    /// Its metrics token is old.
    pub metrics: bool,
}

impl OldToken {
    /// Whether a rollout would give it the current tokens. That is assumed while the members are not known.
    fn is_in_rollout(&self, site: &Pools) -> bool {
        self.member.as_ref().is_some_and(|member| {
            site.members.as_ref().is_none_or(|all| all.iter().any(|it| it.pair == *member && !it.is_current))
        })
    }
}

/// Updates `settledTokens`. The first digest is only recorded: a token that was changed before it starts no rollout.
pub(super) fn observe(site: &Pools, record: &mut MemberRollout) {
    let Some(tokens) = &site.tokens else { return };
    // A Pod that is not in the cache yet may be from the previous template.
    let have_pods = site.members.as_ref().is_some_and(|all| all.iter().all(|member| member.pod.is_some()));
    let is_done = have_pods && tokens.old.iter().all(|old| old.member.is_none());
    let is_changed = record.settled_tokens.as_ref().is_some_and(|settled| *settled != tokens.digest);
    record.settled_tokens = Some(if is_changed && !is_done { CHANGED } else { &tokens.digest }.to_owned());
}

/// Whether a member has yet to get an observed change.
pub(super) fn is_pending(site: &Pools, record: &MemberRollout) -> bool {
    record.settled_tokens.as_deref() == Some(CHANGED)
        && site.tokens.as_ref().is_some_and(|tokens| tokens.old.iter().any(|old| old.is_in_rollout(site)))
}

/// `OldTokenAccepted`, given the rest of the step.
pub(super) fn condition(facts: &Facts<'_>, step: &RolloutDecision) -> Option<Condition<OldTokenReason>> {
    let Some(tokens) = &facts.pools.tokens else {
        let message = "an old token may still work, but the current tokens cannot be read: check the Secrets that \
                       spec.admin names, and see NodeLocalPoolsReady";
        return Some(Condition::unknown(OldTokenReason::NotObserved, message.to_owned()));
    };
    if tokens.old.is_empty() {
        return None;
    }
    let admin = ("admin", names(tokens.old.iter().filter(|old| old.admin)));
    let metrics = ("metrics", names(tokens.old.iter().filter(|old| old.metrics)));
    let places: Vec<String> = [admin, metrics]
        .into_iter()
        .filter_map(|(which, names)| Some(format!("the old {which} token still works on {}", names?)))
        .collect();
    let places = places.join("; ");
    Some(match manual_action(facts, tokens, step) {
        Some(action) => Condition::yes(OldTokenReason::ManualActionNeeded, format!("{places}. {action}")),
        None => Condition::yes(
            OldTokenReason::RollingOut,
            format!("{places}. The operator restarts the members one at a time: see StorageRolloutReady"),
        ),
    })
}

/// What an administrator must do before the old token stops working, if anything.
fn manual_action(facts: &Facts<'_>, tokens: &Tokens, step: &RolloutDecision) -> Option<String> {
    let site = facts.pools;
    let left_out = names(tokens.old.iter().filter(|old| !old.is_in_rollout(site))).map(|names| {
        format!(
            "No rollout restarts {names}: fix what NodeLocalPoolsReady reports, or put the new token into the \
             workload and restart it yourself"
        )
    });
    let action = if tokens.is_suspended {
        "The site is suspended: unset spec.maintenance.suspended to continue".to_owned()
    } else if !tokens.old.iter().any(|old| old.is_in_rollout(site)) {
        return left_out;
    } else if step.condition.reason == RolloutReason::Refused {
        "No member restarts until you fix what StorageRolloutReady reports".to_owned()
    } else if site.by_hand || facts.no_spare.is_some() {
        "Delete their Pods one at a time, as StorageRolloutReady describes".to_owned()
    } else if is_requested(facts, &step.record) {
        return left_out;
    } else {
        format!(
            "The token was changed before this release managed the site, so no rollout starts automatically. \
             Start it with: {}",
            tokens.start_command
        )
    };
    Some(action)
}

fn names<'a>(old: impl Iterator<Item = &'a OldToken>) -> Option<String> {
    let name = |old: &OldToken| {
        old.member.as_ref().map_or_else(|| format!("Pod {}", old.pod), MemberName::to_string)
    };
    let all: BTreeSet<String> = old.map(name).collect();
    (!all.is_empty()).then(|| list::some_of(all, NAMED))
}
