//! V24: the database engine and the replication factor of a site with members change only on purpose.

use super::about::{About, Findings};
use super::view::ClusterView;
use super::{Fact, Lookup, Rule, rebuild};
use crate::operations::remedies::Remedy;
use crate::reports::running::{Difference, RunningConfig, Setting};

/// The settings that this update newly requests and that differ from the running ones. A difference that the stored object
/// already has is skipped, so that unrelated edits pass, unless the update removes the `OnDelete` that permitted it.
fn requested(old: &ClusterView<'_>, new: &ClusterView<'_>) -> Vec<Difference> {
    let unguarded = old.on_delete && !new.on_delete;
    let touches = |setting: Setting| match setting {
        Setting::Engine => {
            (unguarded || old.engine != new.engine) && !rebuild::state(old, new).allows_changes()
        }
        // garage-operator changes the factor itself when that annotation requests it.
        Setting::Factor => {
            (unguarded || old.factor != new.factor)
                && !new.annotations.purge_layout
                && !super::factor::governs(old, new)
        }
    };
    if !touches(Setting::Engine) && !touches(Setting::Factor) {
        return Vec::new();
    }
    let running = old.running.clone().unwrap_or_else(|| RunningConfig {
        database_engine: old.engine.to_string(),
        replication_factor: old.factor,
        consistency_modes: Vec::new(),
        rpc_timeout: None,
    });
    let mut differences = running.differences(&new.engine, new.factor);
    differences.retain(|difference| touches(difference.setting));
    differences
}

const fn about(difference: &Difference) -> About {
    About::Field(match difference.setting {
        Setting::Engine => &["spec", "database", "engine"],
        Setting::Factor => &["spec", "replication", "factor"],
    })
}

/// Whether [`validate`] needs the members of the site.
pub(super) fn needs_members(old: &ClusterView<'_>, new: &ClusterView<'_>) -> bool {
    !requested(old, new).is_empty()
}

/// Returns the warnings of an update that is allowed.
pub(super) fn validate(old: &ClusterView<'_>, new: &ClusterView<'_>, lookup: &Lookup) -> Findings {
    let differences = requested(old, new);
    let Some(first) = differences.first() else { return Ok(Vec::new()) };
    let has_members = match &lookup.members {
        Fact::Known(members) => members.iter().any(|m| m.node_id.is_some() || m.pin.is_some()),
        Fact::Unknown(why) => return Err(about(first).undecided(Rule::V24, why)),
    };
    match (has_members, new.on_delete) {
        (false, _) => Ok(Vec::new()),
        (true, true) => Ok(differences.iter().map(|d| about(d).warn(d.warning())).collect()),
        (true, false) => {
            let rebuild = if first.setting == Setting::Engine && new.remedies().permit(Remedy::Rebuild) {
                rebuild::advice(new)
            } else {
                String::new()
            };
            Err(about(first).refuse(Rule::V24, format_args!("{}{rebuild}", first.refusal())))
        }
    }
}
