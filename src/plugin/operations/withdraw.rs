//! H42: `withdraw` and `replace --withdraw`. Both remove a request from the GarageCluster, if admission allows that.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use holdfast_crds::operations::requests::RequestKind;
use holdfast_reconciler::site_requests::Error;

use crate::Failure;
use crate::cluster::{Cluster, SiteView};
use crate::operations::factor;
use crate::request::{self, Mode, Plan};
pub(crate) use crate::request::{short, withdraw as any};

/// Reads the name of any request in the table.
pub(crate) fn parser() -> impl TypedValueParser<Value = RequestKind> {
    PossibleValuesParser::new(RequestKind::all().map(|kind| short(kind.key())))
        .try_map(|name| named(&name).ok_or("not a request"))
}

/// The request with this name, without the prefix.
pub(crate) fn named(name: &str) -> Option<RequestKind> {
    RequestKind::all().find(|kind| short(kind.key()) == name)
}

/// Withdraws a request of a site. That of a higher factor goes together with the factor.
pub(crate) async fn run(
    api: &Cluster,
    cluster: &str,
    request: RequestKind,
    mode: Mode,
) -> Result<(), Failure> {
    if request == RequestKind::RaiseFactor
        && let site = Box::pin(api.site(cluster)).await?
        && factor::reversible(&site.cluster).is_some()
    {
        return Box::pin(factor::withdraw(api, &site, mode == Mode::DryRun)).await;
    }
    api.perform(cluster, |site| any(site, request), false, mode).await
}

/// Withdraws the replacement of this member, and of no other. Its GarageNode may be gone.
pub(crate) fn replacement(site: &SiteView, member: &str) -> Result<Plan, Error> {
    if let Some(asked) = request::requested_replacement(site).map(|request| request.pair)
        && asked.to_string() != member
        && request::member_named(site, member)? != asked
    {
        let what =
            format!("the replacement that is requested is that of {asked}; name that member to withdraw it");
        return Err(Error::nothing(what));
    }
    any(site, RequestKind::Replace)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    use crate::report::tests::{cluster, id, member, service};

    fn site(annotations: &Value, status: &Value) -> SiteView {
        SiteView::new(cluster(annotations, status), (1..=3).map(member).collect())
    }

    #[test]
    fn a_withdrawal_removes_its_request_and_needs_one() {
        for kind in RequestKind::all() {
            let site_with = |annotations: Value| site(&annotations, &json!({}));
            let asked = site_with(json!({kind.key(): "value"}));
            let patch = request::patch(&asked, &any(&asked, kind).unwrap());
            assert_eq!(patch["metadata"]["annotations"], json!({kind.key(): null}));
            assert_eq!(
                any(&site_with(json!({})), kind).unwrap_err().kind,
                holdfast_reconciler::site_requests::ErrorKind::Nothing
            );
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
