//! `version`: the versions of the operator and of each member's Garage.

use std::collections::BTreeSet;

use holdfast_terminal::code;
use holdfast_terminal::nodes::or_dash;
use holdfast_terminal::style::{Cell, Style, columns};
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt as _;

use crate::cluster::{Cluster, SiteView};
use crate::operator::{LeaseName, locate};
use crate::{Failure, print};

/// Prints the operators first, because a namespace may have no site.
pub(crate) async fn run(
    api: &Cluster,
    name: Option<&str>,
    all: bool,
    named: Option<LeaseName>,
) -> Result<(), Failure> {
    let sites = match api.sites(name, all).await {
        Err(failure) if failure.code == code::NOTHING => Vec::new(),
        sites => sites?,
    };
    let leases: BTreeSet<LeaseName> = if let Some(named) = named {
        [named].into()
    } else {
        let deployments = api.operators().await?;
        let namespaces =
            sites.iter().map(SiteView::namespace).chain(sites.is_empty().then(|| api.namespace()));
        namespaces.filter_map(|namespace| locate(&deployments, namespace).ok()).collect()
    };
    if leases.is_empty() {
        print(
            "Operator: none watches this namespace; select another with -n, or name a Lease with --operator-lease\n",
        )?;
    }
    for lease in leases {
        let version = of_leader(api.lease(&lease).await?.as_ref());
        print(&format!("Operator: {version}, in namespace {}\n", lease.namespace))?;
    }
    print(&members(&sites, Style::of_stdout()))
}

/// The identity of a leader is its Pod, a number and its version.
fn of_leader(lease: Option<&Lease>) -> String {
    let holder =
        lease.and_then(|lease| lease.spec.as_ref()?.holder_identity.as_deref()).filter(|it| !it.is_empty());
    holder
        .map_or("no replica leads", |holder| holder.splitn(3, '_').nth(2).unwrap_or("0.1.0"))
        .escape_debug()
        .to_string()
}

fn members(sites: &[SiteView], style: Style) -> String {
    let rows = sites.iter().flat_map(|site| {
        site.members().filter(|node| node.spec.external.is_none()).map(move |node| {
            let name = node.member().map_or_else(|| node.name_any(), |member| member.to_string());
            let version = node.status.as_ref().and_then(|status| status.version.as_deref());
            vec![
                format!("{}/{}", site.namespace(), site.cluster.name_any()).into(),
                name.into(),
                or_dash(version),
            ]
        })
    });
    let heading = ["SITE", "MEMBER", "GARAGE"].map(Cell::from).to_vec();
    let table: Vec<Vec<Cell>> = std::iter::once(heading).chain(rows).collect();
    if table.len() == 1 { String::new() } else { format!("\n{}", columns(&table, "", style)) }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::operator::tests::lease;

    #[test]
    fn a_leader_that_names_no_version_is_of_the_first_one() {
        let of = |holder| of_leader(Some(&serde_json::from_value(lease(holder, 0)).unwrap()));
        assert_eq!(of("pod-1_0000002a_0.2.0 (commit 0f0f)"), "0.2.0 (commit 0f0f)");
        assert_eq!(of("pod-1_0000002a"), "0.1.0");
        assert_eq!((of(""), of_leader(None)), ("no replica leads".to_owned(), "no replica leads".to_owned()));
    }
}
