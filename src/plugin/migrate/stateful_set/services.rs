//! Keeps the Services of the StatefulSet working during and after the move. Pure.

use holdfast_crds::names::{ClusterId, label};
use holdfast_reconciler::site::render::labels;
use serde_json::{Value, json};

use super::config::{Config, set};
use super::facts::Facts;
use super::workload::{Workload, filtered, is_empty};
use crate::migrate::checks::Findings;
use crate::migrate::inventory::{items, label_of, name, text};
use crate::migrate::steps::{word, words};

/// The labels that every member's Pod has.
pub(crate) fn member_labels(workload: &Workload<'_>) -> Value {
    let mut all = workload.pod_labels();
    all.extend(labels::cluster(&ClusterId::new("", workload.facts.site.clone(), "")));
    all.extend(
        [(label::APP_COMPONENT, label::COMPONENT_NODE), (label::TIER, label::TIER_STORAGE)]
            .map(|(key, value)| (key.into(), value.into())),
    );
    all.into()
}

fn selector(service: &Value) -> impl Iterator<Item = (&String, &Value)> {
    service["spec"]["selector"]
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, _)| *key != label::API_SERVING)
}

/// The Services that lead to the old Pods, and that the operator has not taken over.
pub(crate) fn of_old_pods<'a>(workload: &Workload<'a>) -> Vec<&'a Value> {
    let facts = workload.facts;
    let selects = |service: &&Value| {
        let mut pods = facts.old_pods().chain([&workload.set["spec"]["template"]]);
        selector(service).next().is_some()
            && pods.any(|pod| selector(service).all(|(key, value)| pod["metadata"]["labels"][key] == *value))
    };
    facts.all("Service").filter(selects).filter(|it| label_of(it, label::CLUSTER).is_none()).collect()
}

/// The names of the operator's two Services.
fn own_names(facts: &Facts) -> [String; 2] {
    [facts.site.clone(), ClusterId::new("", facts.site.clone(), "").headless_service()]
}

fn is_headless(service: &Value) -> bool {
    service["spec"]["clusterIP"] == "None"
}

/// The name that the operator has for the port of Garage that a Service's port leads to.
fn own_name(config: &Config, port: &Value) -> Option<&'static str> {
    config
        .ports()
        .find(|(name, number)| port["targetPort"] == *number || port["targetPort"] == *name)
        .map(|(name, _)| name)
}

/// Checks that each Service reaches the members too, and gives the spec the settings of the one that the operator takes over.
pub(crate) fn check(workload: &Workload<'_>, config: &Config, spec: &mut Value, found: &mut Findings) {
    let (facts, labels, old) = (workload.facts, member_labels(workload), of_old_pods(workload));
    for service in &old {
        let title = format!("Service {}", name(service));
        if let Some((key, value)) = selector(service).find(|(key, value)| labels[*key] != **value) {
            found.blockers.push(format!(
                "{title} selects {key}={}, which the members cannot have, so its clients would not reach them; select the Pods by other labels",
                text(value)
            ));
        }
        let is_lost = |port: &&Value| port["targetPort"].is_string() && own_name(config, port).is_none();
        found.blockers.extend(items(&service["spec"]["ports"]).filter(is_lost).map(|port| {
            format!(
                "{title} has the targetPort {}, and the members name their ports differently; use its number",
                port["targetPort"]
            )
        }));
    }
    let [api, headless] = own_names(facts);
    for (wanted, must_be_headless) in [(&api, false), (&headless, true)] {
        let Some(service) = facts.get("Service", wanted) else { continue };
        let is_ours = label_of(service, label::CLUSTER) == Some(&facts.site);
        if !is_ours && (!old.contains(&service) || is_headless(service) != must_be_headless) {
            found.blockers.push(format!(
                "Service {wanted} has a name that the site needs, but cannot become that Service; give the site another name with --name"
            ));
        } else if must_be_headless {
            found.blockers.extend(routes(facts, service).into_iter().map(|(ingress, _)| {
                format!("Ingress {ingress} leads to Service {wanted}, which keeps only the port for RPC; let it lead to another Service")
            }));
        } else {
            take_settings(service, spec);
            let is_public = service["spec"]["type"].as_str().is_some_and(|it| it != "ClusterIP");
            if is_public && items(&service["spec"]["ports"]).any(|it| own_name(config, it) == Some("admin")) {
                set(spec, "network.service.exposeAdmin", true);
            }
            if !is_ours {
                check_ports(facts, config, service, found);
            }
        }
    }
}

fn take_settings(service: &Value, spec: &mut Value) {
    let is_of_tool = |key: &str| {
        ["helm.sh/", "kubectl.kubernetes.io/", "argoproj.io/", "fluxcd.io/"].iter().any(|it| key.contains(it))
    };
    let annotations = Value::from(filtered(&service["metadata"]["annotations"], |key| !is_of_tool(key)));
    let fields = ["type", "loadBalancerIP", "loadBalancerSourceRanges", "externalTrafficPolicy"]
        .map(|key| (key, &service["spec"][key]));
    for (key, value) in fields
        .into_iter()
        .chain([("annotations", &annotations)])
        .filter(|(_, it)| !is_empty(it) && **it != "ClusterIP")
    {
        set(spec, &format!("network.service.{key}"), value.clone());
    }
}

/// Each Ingress that leads to a Service, with its backend.
fn routes<'a>(facts: &'a Facts, service: &Value) -> Vec<(&'a str, &'a Value)> {
    let rules = facts.all("Ingress").flat_map(|ingress| {
        let paths = items(&ingress["spec"]["rules"])
            .flat_map(|it| items(&it["http"]["paths"]))
            .map(|it| &it["backend"]);
        paths.chain([&ingress["spec"]["defaultBackend"]]).map(move |it| (name(ingress), &it["service"]))
    });
    rules.filter(|(_, backend)| backend["name"] == name(service)).collect()
}

/// The operator gives its Service the ports of Garage, under its own names.
fn check_ports(facts: &Facts, config: &Config, service: &Value, found: &mut Findings) {
    let title = format!("Service {}", name(service));
    let routes = routes(facts, service);
    for port in items(&service["spec"]["ports"]) {
        let new = own_name(config, port).filter(|it| *it != "rpc");
        if !config.ports().any(|(name, number)| Some(name) == new && port["port"] == number) {
            found.blockers.push(format!(
                "{title} would lose its port {}, because the operator's Service has only the ports of Garage's APIs; move that port to another Service",
                port["port"]
            ));
        }
        let by_name = routes.iter().filter(|(_, it)| {
            port["name"].is_string() && it["port"]["name"] == port["name"] && port["name"].as_str() != new
        });
        found.blockers.extend(by_name.map(|(ingress, _)| {
            format!(
                "Ingress {ingress} names the port {} of {title}, which gets another name; use the number {}",
                port["name"], port["port"]
            )
        }));
    }
}

/// The commands that hand over the Services with the operator's names, and keep the others away from members that cannot serve.
pub(crate) fn hand_over(workload: &Workload<'_>, config: &Config, kubectl: &str) -> Vec<String> {
    let (facts, mut commands) = (workload.facts, Vec::new());
    let (own, others): (Vec<&Value>, Vec<&Value>) =
        of_old_pods(workload).into_iter().partition(|it| own_names(facts).iter().any(|own| own == name(it)));
    for service in
        own.iter().filter(|it| items(&it["spec"]["ports"]).any(|port| port["nodePort"].is_number()))
    {
        // Kubernetes keeps the nodePort of a port whose name stays.
        let rename = |(index, port)| json!({"op": "add", "path": format!("/spec/ports/{index}/name"), "value": own_name(config, port)});
        let patch: Value = items(&service["spec"]["ports"]).enumerate().map(rename).collect();
        commands.push(format!(
            "{kubectl} patch service {} --type=json -p {}",
            word(name(service)),
            word(&patch.to_string())
        ));
    }
    if !own.is_empty() {
        let (names, site) = (words(own.into_iter().map(name)), word(&facts.site));
        let labels =
            format!("{}={site} {}={}", label::CLUSTER, label::APP_MANAGED_BY, label::MANAGED_BY_WORKLOAD);
        commands.push(format!("{kubectl} label service {names} --overwrite {labels}"));
    }
    let is_for_clients = |service: &&Value| {
        let mut ports = items(&service["spec"]["ports"]).filter_map(|port| own_name(config, port));
        !is_headless(service)
            && ports.any(|it| !["rpc", "admin"].contains(&it))
            && service["spec"]["selector"][label::API_SERVING].is_null()
    };
    let patch = word(&json!({"spec": {"selector": {label::API_SERVING: "true"}}}).to_string());
    let narrow =
        |service: &Value| format!("{kubectl} patch service {} --type=merge -p {patch}", word(name(service)));
    commands.extend(others.into_iter().filter(is_for_clients).map(narrow));
    commands
}
