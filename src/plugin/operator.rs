//! H22: checks the operator's Lease to tell whether a site's status is maintained. No two clocks are compared.

use std::str::FromStr;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Container;

use holdfast_reconciler::site_requests::notice::{Notice, Reason};

/// A leader renews its Lease every 2 s, by calls that may take 4 s.
const SILENT: Duration = Duration::from_secs(7);
/// A renewal counts for as long as the Lease holds.
const VALID: Duration = Duration::from_secs(15);
/// Time for a new leader to fill its caches and reconcile every site.
const SETTLED: Duration = Duration::from_secs(30);
/// The default of `serve --lease`.
const DEFAULT_LEASE: &str = "garage-holdfast";

/// Where an operator's Lease is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LeaseName {
    pub namespace: String,
    pub name: String,
}

impl FromStr for LeaseName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_name = |part: &str| {
            part.starts_with(|c: char| c.is_ascii_alphanumeric())
                && part.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.'))
        };
        match text.split_once('/') {
            Some((namespace, name)) if is_name(namespace) && is_name(name) => {
                Ok(Self { namespace: namespace.to_owned(), name: name.to_owned() })
            }
            _ => Err("use NAMESPACE/NAME, such as garage-holdfast/garage-holdfast"),
        }
    }
}

impl std::fmt::Display for LeaseName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// The Lease of the operator that watches a namespace, from the operator's Deployments. One that is scaled to zero comes last.
pub(crate) fn locate(deployments: &[Deployment], namespace: &str) -> Result<LeaseName, Notice> {
    let candidate = |deployment: &Deployment| {
        let spec = deployment.spec.as_ref()?;
        let mut containers = spec.template.spec.as_ref()?.containers.iter();
        let serve = containers.find(|container| words(container).any(|word| word == "serve"))?;
        let watched = values(serve, "--namespace", "HOLDFAST_NAMESPACES");
        if !watched.is_empty() && !watched.iter().flat_map(|list| list.split(',')).any(|one| one == namespace)
        {
            return None;
        }
        let name = values(serve, "--lease", "HOLDFAST_LEASE").pop().unwrap_or(DEFAULT_LEASE).to_owned();
        Some((
            spec.replicas == Some(0),
            LeaseName { namespace: deployment.metadata.namespace.clone()?, name },
        ))
    };
    deployments.iter().filter_map(candidate).min().map(|(_, lease)| lease).ok_or_else(|| {
        not_running(&format!(
            "no Deployment of garage-holdfast watches namespace {namespace}. Install the operator, or name its Lease with \
             --operator-lease"
        ))
    })
}

fn words(container: &Container) -> impl Iterator<Item = &str> {
    container.command.iter().chain(&container.args).flatten().map(String::as_str)
}

/// The values of a flag, or else of its variable.
fn values<'c>(container: &'c Container, flag: &str, variable: &str) -> Vec<&'c str> {
    let mut found = Vec::new();
    let mut words = words(container);
    while let Some(word) = words.next() {
        found.extend(if word == flag {
            words.next()
        } else {
            word.strip_prefix(flag).and_then(|rest| rest.strip_prefix('='))
        });
    }
    if found.is_empty() {
        let set = container.env.iter().flatten().filter(|env| env.name == variable);
        found.extend(set.filter_map(|env| env.value.as_deref()));
    }
    found
}

fn not_running(why: &str) -> Notice {
    Notice::new(
        Reason::OperatorNotRunning,
        format!("Do not rely on this status. No operator is running: {why}"),
    )
}

/// What the reads of a Lease show so far.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// A leader is running, and has had time to reconcile.
    Running,
    /// The Lease has to be read again.
    Undecided,
    /// The status is not known to be maintained.
    Absent(Notice),
}

/// The history of one Lease. Times are of this process's monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Renewals {
    last: Option<Seen>,
}

#[derive(Debug)]
struct Seen {
    holder: String,
    renew_time: Option<Timestamp>,
    /// When the latest read began.
    asked: Duration,
    /// When this holder was first seen.
    holder_since: Duration,
    /// When this renewal was first seen.
    unchanged_since: Duration,
    /// This renewal was made after that time; `None` if it was already there at the first read.
    renewed_after: Option<Duration>,
}

impl Renewals {
    /// Takes in a read of the Lease that began at `asked` and ended at `now`.
    pub(crate) fn see(
        &mut self,
        name: &LeaseName,
        lease: Option<&Lease>,
        asked: Duration,
        now: Duration,
    ) -> State {
        let stopped = |what: &str| {
            let next = format!("Check its Pods with `kubectl -n {} get pods`", name.namespace);
            State::Absent(not_running(&format!("Lease {name} {what}. {next}")))
        };
        let before = self.last.take();
        let Some(spec) = lease.and_then(|lease| lease.spec.as_ref()) else {
            return stopped("does not exist");
        };
        let Some(holder) = spec.holder_identity.clone().filter(|holder| !holder.is_empty()) else {
            return stopped("has no holder");
        };
        let renew_time = spec.renew_time.as_ref().map(|time| time.0);
        let seen = self.last.insert(match before.filter(|before| before.holder == holder) {
            Some(before) if before.renew_time == renew_time => Seen { asked, ..before },
            before => Seen {
                holder,
                renew_time,
                asked,
                holder_since: before.as_ref().map_or(now, |before| before.holder_since),
                unchanged_since: now,
                renewed_after: before.map(|before| before.asked),
            },
        });
        if asked.saturating_sub(seen.unchanged_since) >= SILENT {
            let since = renew_time.map_or_default(|time| format!(" since {time:.0}"));
            return stopped(&format!("has not been renewed{since}"));
        }
        // Both times are of the leader's clock. This process's own covers a leader whose clock was set back.
        let led = renew_time
            .zip(spec.acquire_time.as_ref())
            .map(|(renewed, acquired)| renewed.duration_since(acquired.0));
        let led = led.and_then(|led| Duration::try_from(led).ok()).unwrap_or_default();
        if led.max(now.saturating_sub(seen.holder_since)) < SETTLED {
            let message = format!(
                "Do not rely on this status yet. The operator became leader less than {} s ago and may not have reconciled this site",
                SETTLED.as_secs()
            );
            return State::Absent(Notice::new(Reason::OperatorStarting, message));
        }
        if seen.renewed_after.is_some_and(|after| now.saturating_sub(after) <= VALID) {
            State::Running
        } else {
            State::Undecided
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    /// A Lease whose holder has led for this many seconds, by a clock that is decades off.
    pub(crate) fn lease(holder: &str, led: i64) -> Value {
        let at = |second| format!("{:.6}", Timestamp::from_second(second).unwrap());
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {},
            "spec": {"holderIdentity": holder, "acquireTime": at(1000), "renewTime": at(1000 + led)}})
    }

    /// The operator's Deployment in a namespace.
    pub(crate) fn deployment(namespace: &str, replicas: i32, args: &[&str]) -> Value {
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": namespace},
            "spec": {"replicas": replicas, "selector": {}, "template": {"spec": {"containers": [
                {"name": "sidecar", "args": ["--lease=other"]}, {"name": "operator", "args": args}]}}}})
    }

    /// The states after reads of `(second, holder, seconds led)`.
    fn states(reads: &[(u64, &str, i64)]) -> Vec<String> {
        let mut renewals = Renewals::default();
        let see = |(second, holder, led): &(u64, &str, i64)| {
            let (now, lease) =
                (Duration::from_secs(*second), serde_json::from_value(lease(holder, *led)).unwrap());
            match renewals.see(&"a/b".parse().unwrap(), Some(&lease), now, now) {
                State::Absent(notice) => format!("{:?}", notice.reason),
                state => format!("{state:?}"),
            }
        };
        reads.iter().map(see).collect()
    }

    #[test]
    fn an_operator_runs_only_while_its_lease_is_seen_to_be_renewed() {
        assert_eq!(
            states(&[
                (0, "a", 100),
                (1, "a", 100),
                (2, "a", 102),
                (4, "a", 102),
                (9, "a", 102),
                (11, "a", 111)
            ]),
            ["Undecided", "Undecided", "Running", "Running", "OperatorNotRunning", "Running"]
        );
        assert_eq!(states(&[(0, "a", 100), (7, "a", 100)]), ["Undecided", "OperatorNotRunning"]);
        assert_eq!(states(&[(0, "", 100)]), ["OperatorNotRunning"]);
    }

    #[test]
    fn a_renewal_at_some_time_during_an_outage_of_the_api_server_does_not_count() {
        assert_eq!(
            states(&[(0, "a", 100), (2, "a", 102), (300, "a", 104), (307, "a", 104)]),
            ["Undecided", "Running", "Undecided", "OperatorNotRunning"]
        );
    }

    #[test]
    fn a_new_leader_gets_time_to_reconcile() {
        assert_eq!(
            states(&[(0, "a", 100), (2, "b", 0), (28, "b", 28), (30, "b", 30)]),
            ["Undecided", "OperatorStarting", "OperatorStarting", "Running"]
        );
        let set_back = states(&[(0, "a", -900), (28, "a", -872), (30, "a", -870)]);
        assert_eq!(set_back, ["OperatorStarting", "OperatorStarting", "Running"]);
    }

    #[test]
    fn the_lease_is_that_of_the_operator_that_watches_the_namespace() {
        let all: Vec<Deployment> = serde_json::from_value(json!([
            deployment("a", 0, &["serve", "--namespace=objects", "--namespace=idle"]),
            deployment("b", 2, &["serve", "--lease=two", "--namespace=x", "--namespace=objects"]),
            deployment("c", 2, &["serve", "--lease", "three", "--namespace", "y,z"]),
        ]))
        .unwrap();
        let found = |namespace| {
            locate(&all, namespace).map(|lease| lease.to_string()).map_err(|notice| notice.reason)
        };
        assert_eq!(found("objects").unwrap(), "b/two");
        assert_eq!(found("idle").unwrap(), "a/garage-holdfast");
        assert_eq!(found("z").unwrap(), "c/three");
        assert_eq!(found("object"), Err(Reason::OperatorNotRunning));
        for bad in ["", "a", "a/", "/b", "a/b/c", "a/..", "a/b?c"] {
            assert!(bad.parse::<LeaseName>().is_err(), "{bad}");
        }
    }
}
