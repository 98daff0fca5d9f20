//! Reads what shows whether a status is current: the operator's Lease, and the site's Nodes and Pods.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use tokio::time::Instant;

use crate::Failure;
use crate::cluster::{Cluster, SiteView};
use crate::operator::{LeaseName, Renewals, State, locate};
use holdfast_reconciler::site_requests::machines::down_by_status;
use holdfast_reconciler::site_requests::notice::{Notice, Reason};

/// Between two reads of a Lease whose next renewal is awaited.
const POLL: Duration = Duration::from_millis(400);
/// With reads that take longer, a renewal might never be seen while it still counts.
const SLOW: Duration = Duration::from_secs(7);

/// Checks sites, and remembers what it has seen of their operators.
pub(crate) struct Checker<'a> {
    api: &'a Cluster,
    /// `--operator-lease`.
    named: Option<LeaseName>,
    deployments: Option<Vec<Deployment>>,
    leases: BTreeMap<LeaseName, Renewals>,
    started: Instant,
}

impl<'a> Checker<'a> {
    /// Without a `named` Lease, it is found through the operator's Deployment.
    pub(crate) fn new(api: &'a Cluster, named: Option<LeaseName>) -> Self {
        Self { api, named, deployments: None, leases: BTreeMap::new(), started: Instant::now() }
    }

    /// For `status`, which shows a site whatever can be read: a check that fails becomes a notice.
    pub(crate) async fn annotate(&mut self, sites: &mut [SiteView]) {
        let unchecked = |failure: Failure| Notice::new(Reason::NotChecked, unchecked(&failure));
        // Before the Lease, which takes seconds: Pods that change meanwhile would make a current status look outdated.
        for site in &mut *sites {
            site.notices = match self.api.machines(site).await {
                Ok(machines) => machines.notices(site),
                Err(failure) => down_by_status(site).into_iter().chain([unchecked(failure)]).collect(),
            };
        }
        for site in sites {
            let operator = self.operator(site.namespace()).await;
            site.notices.extend(operator.unwrap_or_else(|failure| Some(unchecked(failure))));
            site.notices.extend(Notice::of_older_operator(&site.cluster));
            site.notices.sort();
        }
    }

    /// A site that was read after its operator was checked. A check that cannot be made is a failure.
    pub(crate) async fn site(&mut self, name: &str) -> Result<SiteView, Failure> {
        Box::pin(self.site_or_advice(
            name,
            "Ask for the roles that 'Roles for users' in the manual lists for this command",
        ))
        .await
    }

    /// The same for `wait`, which changes nothing and so can do without the check.
    pub(crate) async fn site_to_wait_for(&mut self, name: &str) -> Result<SiteView, Failure> {
        Box::pin(
            self.site_or_advice(
                name,
                "To wait without this check, use `kubectl holdfast wait --trust-status`",
            ),
        )
        .await
    }

    async fn site_or_advice(&mut self, name: &str, advice: &str) -> Result<SiteView, Failure> {
        let closed = |failure: Failure| {
            if failure.unavailable {
                return failure;
            }
            Failure::error(format!("{}. {advice}", unchecked(&failure)))
        };
        let api = self.api;
        let operator = self.operator(api.namespace()).await;
        if !matches!(operator, Ok(None)) {
            // It may come back as another Deployment.
            self.deployments = None;
        }
        let mut site = api.site(name).await?;
        let operator = operator.map_err(closed)?;
        site.machines = api.machines(&site).await.map_err(closed)?;
        site.notices = site.machines.notices(&site);
        site.notices.extend(operator.into_iter().chain(Notice::of_older_operator(&site.cluster)));
        site.notices.sort();
        Ok(site)
    }

    /// Why no operator is known to maintain the sites of a namespace; `None` if one does.
    async fn operator(&mut self, namespace: &str) -> Result<Option<Notice>, Failure> {
        let name = if let Some(named) = &self.named {
            named.clone()
        } else {
            if self.deployments.is_none() {
                self.deployments = Some(self.api.operators().await?);
            }
            match locate(self.deployments.as_deref().unwrap_or_default(), namespace) {
                Ok(name) => name,
                Err(notice) => return Ok(Some(notice)),
            }
        };
        let renewals = self.leases.entry(name.clone()).or_default();
        loop {
            let asked = self.started.elapsed();
            let lease = self.api.lease(&name).await?;
            match renewals.see(&name, lease.as_ref(), asked, self.started.elapsed()) {
                State::Running => return Ok(None),
                State::Absent(notice) => return Ok(Some(notice)),
                State::Undecided if self.started.elapsed().saturating_sub(asked) > SLOW => {
                    return Err(Failure::unavailable(format!(
                        "the API server answers too slowly to follow Lease {name}"
                    )));
                }
                State::Undecided => tokio::time::sleep(POLL).await,
            }
        }
    }
}

fn unchecked(failure: &Failure) -> String {
    format!(
        "Do not rely on this status: the plugin cannot check that it is current ({}). The check needs permission to list the site's \
         Pods, to get Nodes and the operator's Lease, and to list Deployments unless --operator-lease names the Lease",
        failure.what
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::convert::Infallible;

    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;
    use crate::cli::Goal;
    use crate::fixtures::{node, pod, status};
    use crate::operator::tests::{deployment, lease};
    use crate::report::tests::{cluster, member};
    use crate::table;
    use crate::wait::{self, WaitOptions};
    use holdfast_terminal::code;
    use holdfast_terminal::style::Style;

    /// A site whose status says `DisruptionAllowed=True`.
    #[derive(Clone, Copy)]
    struct World {
        operator_runs: bool,
        first_node_ready: &'static str,
        forbidden: &'static str,
    }

    const HEALTHY: World = World { operator_runs: true, first_node_ready: "True", forbidden: "nothing" };

    fn api(world: World) -> Cluster {
        let started = Instant::now();
        let answer = move |request: http::Request<Body>| {
            let list = |items: Value| json!({"metadata": {}, "items": items});
            let path = request.uri().path();
            let renewals = if world.operator_runs { started.elapsed().as_millis() / 100 } else { 0 };
            let body = match path.rsplit('/').next().unwrap() {
                _ if path.contains(world.forbidden) => {
                    json!({"kind": "Status", "status": "Failure", "code": 403, "message": format!("{} is forbidden", world.forbidden)})
                }
                "site-a" => json!(cluster(&json!({}), &status("DisruptionAllowed", "True"))),
                "garagenodes" => list(json!([member(1), member(2), member(3)])),
                "pods" => list(json!([pod(1), pod(2), pod(3)])),
                "deployments" => list(json!([deployment("system", 2, &["serve", "--lease=ours"])])),
                "ours" if path.contains("/system/") => lease("a", 100 + i64::try_from(renewals).unwrap()),
                "kn-1" => node(world.first_node_ready),
                "kn-2" | "kn-3" => node("True"),
                _ => json!({"kind": "Status", "status": "Failure", "code": 404, "reason": "NotFound"}),
            };
            let code = body["code"].as_u64().map_or(200, |code| u16::try_from(code).unwrap());
            let response =
                http::Response::builder().status(code).body(Body::from(body.to_string().into_bytes()));
            std::future::ready(Ok::<_, Infallible>(response.unwrap()))
        };
        Cluster::with(kube::Client::new(tower::service_fn(answer), "objects"), "objects")
    }

    async fn waited(world: World, lease: Option<&str>, trust: bool) -> Result<(), Failure> {
        let api = api(world);
        let checker = (!trust).then(|| Checker::new(&api, lease.map(|lease| lease.parse().unwrap())));
        let options =
            WaitOptions { goal: Goal::Next, timeout: Some(Duration::from_millis(1)), keep_waiting: false };
        Box::pin(wait::run(&api, Some("site-a"), options, checker)).await
    }

    async fn first_line(world: World) -> String {
        let api = api(world);
        let mut sites = api.sites(Some("site-a"), false).await.unwrap();
        Checker::new(&api, None).annotate(&mut sites).await;
        let text = table::show(&sites, &[], None, true, Style::PLAIN, jiff::Timestamp::UNIX_EPOCH).unwrap();
        text.lines().next().unwrap().to_owned()
    }

    #[tokio::test]
    async fn a_maintained_status_is_an_answer_however_short_the_timeout() {
        waited(HEALTHY, None, false).await.unwrap();
        assert_eq!(first_line(HEALTHY).await, "objects/site-a");
    }

    #[tokio::test]
    async fn a_status_that_no_operator_maintains_is_no_answer() {
        let world = World { operator_runs: false, ..HEALTHY };
        let (end, line) = tokio::join!(waited(world, None, false), first_line(world));
        let end = end.unwrap_err();
        let console =
            "No operator is running: Lease system/ours has not been renewed since 1970-01-01T00:18:20Z";
        assert!(end.code == code::TIMEOUT && end.what.contains(console), "{end:?}");
        assert!(line.contains(console), "{line}");
        let elsewhere = waited(HEALTHY, Some("other/ours"), false).await.unwrap_err();
        assert!(elsewhere.what.contains("Lease other/ours does not exist"), "{elsewhere:?}");
    }

    #[tokio::test]
    async fn a_status_from_before_a_machine_went_down_is_no_answer() {
        let world = World { first_node_ready: "Unknown", ..HEALTHY };
        let end = waited(world, None, false).await.unwrap_err();
        assert!(end.code == code::TIMEOUT && end.what.contains("Node kn-1 is not Ready"), "{end:?}");
        let line = first_line(world).await;
        assert!(line.starts_with("objects/site-a: Node kn-1 of member fast/kn-1 is down"), "{line}");
    }

    #[tokio::test]
    async fn a_status_without_details_is_reported_as_that_of_an_older_operator() {
        let api = api(HEALTHY);
        let mut reported = status("FullyReplicated", "True");
        for expected in [vec![Reason::OlderOperator], vec![]] {
            let mut sites = api.sites(Some("site-a"), false).await.unwrap();
            sites[0].cluster.status = Some(serde_json::from_value(reported.clone()).unwrap());
            Checker::new(&api, None).annotate(&mut sites).await;
            assert_eq!(sites[0].notices.iter().map(|it| it.reason).collect::<Vec<_>>(), expected);
            reported["details"] = json!({});
        }
    }

    #[tokio::test]
    async fn a_status_that_cannot_be_checked_is_an_answer_only_on_request() {
        for forbidden in ["deployments", "leases", "pods", "v1/nodes"] {
            let world = World { forbidden, ..HEALTHY };
            let end = waited(world, None, false).await.unwrap_err();
            assert!(
                end.code == code::ERROR && end.what.contains(&format!("{forbidden} is forbidden")),
                "{end:?}"
            );
            assert!(first_line(world).await.contains("cannot check that it is current"), "{forbidden}");
            waited(world, None, true).await.unwrap();
        }
        waited(World { forbidden: "deployments", ..HEALTHY }, Some("system/ours"), false).await.unwrap();
    }
}
