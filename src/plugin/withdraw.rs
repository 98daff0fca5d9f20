//! H42: `withdraw` and `replace --withdraw`. Both remove a request from the GarageCluster, if admission allows that.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use holdfast_crds::requests::RequestKind;

use crate::cluster::Site;
use crate::request::{self, Change, Plan};
use crate::{Failure, code, writers};

/// The key of an annotation without its prefix.
pub fn short(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(_, name)| name)
}

/// Reads the name of any request in the table.
pub fn parser() -> impl TypedValueParser<Value = RequestKind> {
    PossibleValuesParser::new(RequestKind::all().map(|kind| short(kind.key())))
        .try_map(|name| named(&name).ok_or("not a request"))
}

/// The request with this name, without the prefix.
pub fn named(name: &str) -> Option<RequestKind> {
    RequestKind::all().find(|kind| short(kind.key()) == name)
}

/// Withdraws a request.
pub fn any(site: &Site, kind: RequestKind) -> Result<Plan, Failure> {
    let key = kind.key();
    if kind == RequestKind::Hold {
        return request::release(site);
    }
    if site.cluster.annotation(key).is_none() {
        return Err(Failure::with(
            code::NOTHING,
            format!("{} has no request {key} to withdraw", site.name()),
        ));
    }
    let stays = match kind {
        RequestKind::Verify => "; a proof that has begun continues",
        RequestKind::VerifyContent => "; the proof is cancelled, or its result is removed",
        RequestKind::Rebuild => {
            "; no member begins another turn, and each keeps the engine and the volumes that it has"
        }
        RequestKind::AcceptMetadataLoss => "; a loss that the operator has already accepted stays accepted",
        RequestKind::AcknowledgeUnverified => {
            "; a member that is already stopped stays stopped until its release"
        }
        RequestKind::Replace => "; a completed replacement is not undone",
        _ => "; what the operator has already done is not undone",
    };
    let means = format!("the request {} is withdrawn{stays}", short(key));
    let then = format!("run `kubectl holdfast status{}`", site.arguments());
    let mut plan = request::plan(site, Change::one(key, None), means, then)?;
    plan.warnings.extend(writers::applied_by(&site.cluster, key).map(|manager| {
        format!("{manager:?} applies {key} from a manifest: remove it there too, or the request comes back")
    }));
    Ok(plan)
}

/// Withdraws the replacement of this member, and of no other. Its GarageNode may be gone.
pub fn replacement(site: &Site, member: &str) -> Result<Plan, Failure> {
    if let Some(asked) = request::requested_replacement(site).map(|request| request.pair)
        && asked.to_string() != member
        && request::member_named(site, member)? != asked
    {
        let what =
            format!("the replacement that is requested is that of {asked}; name that member to withdraw it");
        return Err(Failure::with(code::NOTHING, what));
    }
    any(site, RequestKind::Replace)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    use crate::report::tests::{cluster, id, member, service};

    fn site(annotations: &Value, status: &Value) -> Site {
        Site::new(cluster(annotations, status), (1..=3).map(member).collect())
    }

    #[test]
    fn a_withdrawal_removes_its_request_and_needs_one() {
        for kind in RequestKind::all() {
            let site_with = |annotations: Value| site(&annotations, &json!({}));
            let asked = site_with(json!({kind.key(): "value"}));
            let patch = request::patch(&asked, &any(&asked, kind).unwrap());
            assert_eq!(patch["metadata"]["annotations"], json!({kind.key(): null}));
            assert_eq!(any(&site_with(json!({})), kind).unwrap_err().code, code::NOTHING);
        }
    }

    #[test]
    fn a_replacement_is_withdrawn_only_for_its_member_and_before_it_has_begun() {
        let in_phase = |phase: &str| {
            let asked = json!({RequestKind::Replace.key(): format!("fast/kn-2/{}", id(2))});
            site(&asked, &json!({"nodeLocalService": service("kn-2", "ReplaceIdentity", phase)}))
        };
        assert_eq!(replacement(&in_phase("Waiting"), "kn-2").unwrap().value, None);
        assert!(replacement(&in_phase("Waiting"), "kn-1").unwrap_err().what.contains("fast/kn-2"));
        assert!(replacement(&in_phase("Settling"), "kn-2").unwrap_err().what.starts_with("refused by V7"));
    }
}
