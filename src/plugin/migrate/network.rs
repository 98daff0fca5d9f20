//! Whether NetworkPolicies let the operator reach the Admin API and the disk watchers of a site (N102). Pure.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::names::label;
use holdfast_crds::storage::watch;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::{Selector, SelectorExt as _};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::inventory::{Inventory, garage_container, items, name, namespace, title};
use super::steps::DEFAULT_NAMESPACE;

const ADMIN_PORT_NAME: &str = "admin";
const DEFAULT_ADMIN_PORT: i64 = 3903;

/// A Pod, as a policy sees it.
struct End<'a> {
    namespace: &'a str,
    namespace_labels: Value,
    labels: &'a Value,
}

impl<'a> End<'a> {
    fn new(inventory: &Inventory, namespace: &'a str, labels: &'a Value) -> Self {
        let found = inventory.namespaces.iter().find(|it| name(it) == namespace);
        let namespace_labels = found.map_or_else(
            || json!({"kubernetes.io/metadata.name": namespace}),
            |it| it["metadata"]["labels"].clone(),
        );
        Self { namespace, namespace_labels, labels }
    }
}

/// A missing selector selects everything.
fn selects(selector: &Value, labels: &Value) -> bool {
    let labels = BTreeMap::<String, String>::deserialize(labels).unwrap_or_default();
    let parsed = LabelSelector::deserialize(selector).ok().and_then(|it| Selector::try_from(it).ok());
    selector.is_null() || parsed.is_some_and(|it| it.matches(&labels))
}

/// A missing or empty list in a rule matches everything.
fn is_listed(list: &Value, matches: impl FnMut(&Value) -> bool) -> bool {
    items(list).next().is_none() || items(list).any(matches)
}

/// The policies that isolate `own` in one direction, unless one of them allows the connection with `peer`.
fn obstacles<'a>(
    policies: &'a [Value],
    (direction, rules, peers): (&str, &str, &str),
    own: &End<'_>,
    peer: &End<'_>,
    (port_name, port): (&str, i64),
) -> Vec<&'a Value> {
    let is_peer = |entry: &Value| {
        let in_namespace = match &entry["namespaceSelector"] {
            Value::Null => peer.namespace == own.namespace,
            selector => selects(selector, &peer.namespace_labels),
        };
        // Whether an address block covers Pods depends on the network plugin.
        entry["ipBlock"].is_null() && in_namespace && selects(&entry["podSelector"], peer.labels)
    };
    let is_port = |entry: &Value| {
        let covers = match entry["port"].as_i64() {
            Some(first) => (first..=entry["endPort"].as_i64().unwrap_or(first)).contains(&port),
            None => entry["port"].is_null() || entry["port"] == port_name,
        };
        covers && entry["protocol"].as_str().is_none_or(|protocol| protocol == "TCP")
    };
    let isolates = |policy: &&Value| {
        namespace(policy) == own.namespace
            && items(&policy["spec"]["policyTypes"]).any(|it| it == direction)
            && selects(&policy["spec"]["podSelector"], own.labels)
    };
    let found: Vec<&Value> = policies.iter().filter(isolates).collect();
    let mut rules = found.iter().flat_map(|policy| items(&policy["spec"][rules]));
    let is_allowed = rules.any(|rule| is_listed(&rule[peers], is_peer) && is_listed(&rule["ports"], is_port));
    if is_allowed { Vec::new() } else { found }
}

/// A warning for each set of policies that stands between the operator and a member of this site.
pub(crate) fn warnings(inventory: &Inventory, cluster: &Value) -> BTreeSet<String> {
    // Before the installation, the operator is assumed to be where the printed steps put it.
    let planned =
        json!({label::APP_NAME: label::APP_NAME_HOLDFAST, label::APP_INSTANCE: label::APP_NAME_HOLDFAST});
    let installed =
        inventory.ours.iter().map(|it| (namespace(it), &it["spec"]["template"]["metadata"]["labels"]));
    let operators = installed.chain(inventory.ours.is_empty().then_some((DEFAULT_NAMESPACE, &planned)));
    let mut found = BTreeSet::new();
    for (place, labels) in operators {
        let operator = End::new(inventory, place, labels);
        for pod in inventory.members(cluster) {
            let member = End::new(inventory, namespace(pod), &pod["metadata"]["labels"]);
            let port = items(&garage_container(pod)["ports"]).find(|it| it["name"] == ADMIN_PORT_NAME);
            let port = port.and_then(|it| it["containerPort"].as_i64()).unwrap_or(DEFAULT_ADMIN_PORT);
            let watcher = ((watch::PORT_NAME, watch::FIRST_PORT.into()), "not verify their data");
            let needed = [((ADMIN_PORT_NAME, port), "neither reconnect them nor manage buckets"), watcher];
            for (named @ (_, port), loss) in needed {
                let mut policies =
                    obstacles(&inventory.policies, ("Ingress", "ingress", "from"), &member, &operator, named);
                policies.extend(obstacles(
                    &inventory.policies,
                    ("Egress", "egress", "to"),
                    &operator,
                    &member,
                    named,
                ));
                if policies.is_empty() {
                    continue;
                }
                found.insert(format!(
                    "{}: no rule lets this operator reach port {port} of the members, so it could {loss}. \
                     Allow that for Pods with {}={} in namespace {place}",
                    policies.into_iter().map(title).collect::<Vec<_>>().join(", "),
                    label::APP_NAME,
                    label::APP_NAME_HOLDFAST
                ));
            }
        }
    }
    found
}
