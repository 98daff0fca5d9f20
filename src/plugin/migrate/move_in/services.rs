//! Keeps the Services of the old Pods working during and after the move. Pure.

use holdfast_crds::names::{ClusterId, HAND_FIELD_MANAGER, label};
use holdfast_reconciler::site::render::labels;
use serde_json::{Value, json};

use super::config::{Config, set};
use super::facts::Facts;
use super::workload::{Workload, filtered, is_empty};
use crate::migrate::checks::Findings;
use crate::migrate::inventory::{items, label_of, name, text};
use crate::migrate::steps::word;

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
        let mut pods = facts.old_pods().chain([&workload.object["spec"]["template"]]);
        selector(service).next().is_some()
            && pods.any(|pod| selector(service).all(|(key, value)| pod["metadata"]["labels"][key] == *value))
    };
    facts.all("Service").filter(selects).filter(|it| label_of(it, label::CLUSTER).is_none()).collect()
}

/// The names of the two Services that a site needs.
fn own_names(facts: &Facts) -> [String; 2] {
    [facts.site.clone(), ClusterId::new("", facts.site.clone(), "").headless_service()]
}

fn is_headless(service: &Value) -> bool {
    service["spec"]["clusterIP"] == "None"
}

/// The number of the port in the old Pods that a Service's port leads to.
fn target(workload: &Workload<'_>, port: &Value) -> Option<u64> {
    let mut declared = items(&workload.pod["containers"]).flat_map(|it| items(&it["ports"]));
    let by_name = || declared.find(|it| it["name"] == port["targetPort"])?["containerPort"].as_u64();
    port["targetPort"].as_u64().or_else(by_name)
}

/// The name that the operator has for the port of Garage that a Service's port leads to.
fn own_name(workload: &Workload<'_>, config: &Config, port: &Value) -> Option<&'static str> {
    let target = target(workload, port);
    let is_it = |(name, number): &(&str, u16)| {
        target.map_or_else(|| port["targetPort"] == *name, |it| it == u64::from(*number))
    };
    config.ports().find(is_it).map(|(name, _)| name)
}

/// The keys that a Service must stop selecting by, to reach the members. The error is one without which it would select too much.
fn lost_keys<'a>(
    workload: &Workload<'_>,
    service: &'a Value,
) -> Result<Vec<&'a String>, (&'a String, &'a Value)> {
    let (facts, labels) = (workload.facts, member_labels(workload));
    let (kept, lost): (Vec<_>, Vec<_>) = selector(service).partition(|(key, value)| labels[*key] == **value);
    let is_other = |pod: &&Value| {
        !facts.kind.owns(&facts.name, pod) && label_of(pod, label::CLUSTER) != Some(&facts.site)
    };
    let is_running = |pod: &&Value| !["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"]));
    let mut others = facts.all("Pod").filter(is_other).filter(is_running);
    let is_too_wide = kept.is_empty()
        || others.any(|pod| kept.iter().all(|(key, value)| pod["metadata"]["labels"][*key] == **value));
    // The instance tells this Garage from any other.
    match lost.iter().find(|(key, _)| is_too_wide || *key == label::APP_INSTANCE) {
        Some(needed) => Err(*needed),
        None => Ok(lost.into_iter().map(|(key, _)| key).collect()),
    }
}

/// The commands after which each Service reaches the members as it reaches the old Pods. Those have other names for their ports, and
/// other values for some labels.
pub(crate) fn adjust(workload: &Workload<'_>, config: &Config, kubectl: &str) -> Vec<String> {
    let command = |service: &Value| {
        let remove = |key: &String| json!({"op": "remove", "path": format!("/spec/selector/{}", key.replace('/', "~1"))});
        let mut patch: Vec<Value> = lost_keys(workload, service).ok()?.into_iter().map(remove).collect();
        for (index, port) in items(&service["spec"]["ports"]).enumerate() {
            let is_renamed = port["targetPort"].is_string()
                && port["targetPort"].as_str() != own_name(workload, config, port);
            if let Some(number) = target(workload, port).filter(|_| is_renamed) {
                let field = format!("/spec/ports/{index}/targetPort");
                patch.push(json!({"op": "test", "path": field, "value": port["targetPort"]}));
                patch.push(json!({"op": "replace", "path": field, "value": number}));
            }
        }
        (!patch.is_empty()).then(|| {
            let flags = format!("--field-manager={HAND_FIELD_MANAGER} --type=json");
            format!(
                "{kubectl} patch service {} {flags} -p {}",
                word(name(service)),
                word(&Value::from(patch).to_string())
            )
        })
    };
    of_old_pods(workload).into_iter().filter_map(command).collect()
}

/// Checks that each Service can reach the members too, and gives the spec the settings of the one that the operator takes over.
pub(crate) fn check(workload: &Workload<'_>, config: &Config, spec: &mut Value, found: &mut Findings) {
    let (facts, old) = (workload.facts, of_old_pods(workload));
    for service in &old {
        let title = format!("Service {}", name(service));
        if let Err((key, value)) = lost_keys(workload, service) {
            found.blockers.push(format!(
                "{title} selects {key}={}, which the members cannot have, so its clients would not reach them; give the Pods a label of your \
                 own, and select them by that",
                text(value)
            ));
        }
        let is_lost =
            |port: &&Value| name(service) != facts.site && own_name(workload, config, port).is_none();
        found.warnings.extend(items(&service["spec"]["ports"]).filter(is_lost).map(|port| {
            format!("port {} of {title} leads to no port of Garage, so no member answers there", port["port"])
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
        } else if !must_be_headless {
            take_settings(service, spec);
            let is_public = service["spec"]["type"].as_str().is_some_and(|it| it != "ClusterIP");
            if is_public
                && items(&service["spec"]["ports"]).any(|it| own_name(workload, config, it) == Some("admin"))
            {
                set(spec, "network.service.exposeAdmin", true);
            }
            if !is_ours {
                check_ports(workload, config, service, found);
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
fn check_ports(workload: &Workload<'_>, config: &Config, service: &Value, found: &mut Findings) {
    let title = format!("Service {}", name(service));
    let routes = routes(workload.facts, service);
    let is_internal = service["spec"]["type"].as_str().is_none_or(|it| it == "ClusterIP");
    for port in items(&service["spec"]["ports"]) {
        let own = own_name(workload, config, port);
        let new = own.filter(|it| *it != "rpc");
        // Every node is a member afterwards, so only Garage's own command can still use it.
        if own == Some("rpc") && is_internal {
            let [_, headless] = own_names(workload.facts);
            found.warnings.push(format!(
                "{title} loses its port {} for RPC; if a client needs that, use Service {headless}",
                port["port"]
            ));
        } else if !config.ports().any(|(name, number)| Some(name) == new && port["port"] == number) {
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

/// The commands that hand over the Service with the site's name, and keep the others away from members that cannot serve.
pub(crate) fn hand_over(workload: &Workload<'_>, config: &Config, kubectl: &str) -> Vec<String> {
    let (facts, mut commands, [api, headless]) = (workload.facts, Vec::new(), own_names(workload.facts));
    let (own, others): (Vec<&Value>, Vec<&Value>) =
        of_old_pods(workload).into_iter().partition(|it| name(it) == api);
    let of_site = format!("{}={}", label::CLUSTER, word(&facts.site));
    for service in own {
        let ports = || items(&service["spec"]["ports"]);
        if ports().any(|port| port["nodePort"].is_number()) {
            // Kubernetes keeps the nodePort of a port whose name stays.
            let rename = |(index, port)| json!({"op": "add", "path": format!("/spec/ports/{index}/name"), "value": own_name(workload, config, port)});
            let patch: Value = ports().enumerate().map(rename).collect();
            commands.push(format!(
                "{kubectl} patch service {} --type=json -p {}",
                word(&api),
                word(&patch.to_string())
            ));
        }
        let owner = format!("{}={}", label::APP_MANAGED_BY, label::MANAGED_BY_WORKLOAD);
        commands.push(format!("{kubectl} label service {} --overwrite {of_site} {owner}", word(&api)));
    }
    // N175: with only this label, the operator sees the Service, and neither changes it nor creates its own.
    if others.iter().any(|it| name(it) == headless) {
        commands.push(format!(
            "{kubectl} label service {} --field-manager={HAND_FIELD_MANAGER} {of_site}",
            word(&headless)
        ));
    }
    let is_for_clients = |service: &&Value| {
        let mut ports = items(&service["spec"]["ports"]).filter_map(|port| own_name(workload, config, port));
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
