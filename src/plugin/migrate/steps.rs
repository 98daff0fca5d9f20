//! The commands that an administrator runs for a migration. Pure.

use holdfast_crds::conditions::{ConditionType, FullyReplicatedReason};
use holdfast_crds::names::{flux, previous};
use serde_json::Value;

use super::inventory::{
    Inventory, annotation, belongs_to, condition, has_pods, items, name, namespace, text,
};
use crate::cli::Target;

const KEEP: &str = "helm.sh/resource-policy";
const INJECT_CA: &str = "cert-manager.io/inject-ca-from";

/// What to do, and its commands.
#[derive(Debug, Clone)]
pub struct Step {
    pub what: String,
    pub commands: Vec<String>,
}

fn step(what: &str, commands: Vec<String>) -> Step {
    Step { what: what.to_owned(), commands }
}

/// The flags that make a printed command reach the cluster that was checked.
#[derive(Debug, Default)]
pub struct Tools {
    kubectl: String,
    helm: String,
}

impl Tools {
    pub fn new(target: &Target) -> Self {
        let flag = |name: &str, value: Option<&str>| {
            value.map(|it| format!(" --{name} {}", word(it))).unwrap_or_default()
        };
        let file =
            flag("kubeconfig", target.kubeconfig.as_ref().map(|file| file.to_string_lossy()).as_deref());
        let context = target.context.as_deref();
        Self {
            kubectl: format!("{file}{}", flag("context", context)),
            helm: format!("{file}{}", flag("kube-context", context)),
        }
    }
}

/// One word of a shell command.
fn word(text: &str) -> String {
    if !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./=,:@".contains(c)) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace(char::is_control, " ").replace('\'', r"'\''"))
    }
}

/// The namespace and name of an object's Helm release.
fn release(object: &Value) -> Option<(&str, &str)> {
    annotation(object, "meta.helm.sh/release-namespace").zip(annotation(object, "meta.helm.sh/release-name"))
}

/// Whether `helm uninstall` keeps a CRD. Helm reads the annotation from the release's manifest, so one that was added by hand does
/// not count.
fn is_kept(crd: &Value) -> bool {
    let sets_it = |entry: &Value| {
        entry["manager"] == "helm"
            && !entry["fieldsV1"]["f:metadata"]["f:annotations"][format!("f:{KEEP}")].is_null()
    };
    annotation(crd, KEEP) == Some("keep") && items(&crd["metadata"]["managedFields"]).any(sets_it)
}

/// The tool that would restore a Deployment.
fn gitops_tool(deployment: &Value) -> Option<&'static str> {
    let has_label = |key: &str| !deployment["metadata"]["labels"][key].is_null();
    if has_label("helm.toolkit.fluxcd.io/name") || has_label(flux::KUSTOMIZATION) {
        Some("Flux")
    } else if has_label("argocd.argoproj.io/instance")
        || annotation(deployment, "argocd.argoproj.io/tracking-id").is_some()
    {
        Some("Argo CD")
    } else {
        None
    }
}

/// The steps that have not been run yet.
pub fn remaining(inventory: &Inventory, tools: &Tools) -> Vec<Step> {
    let Tools { kubectl, helm } = tools;
    let (mut steps, mut uninstalled) = (Vec::new(), Vec::new());
    for deployment in inventory.previous.iter().filter(|it| has_pods(it)) {
        let tool = gitops_tool(deployment);
        let keeps_crds =
            |own: &(&str, &str)| inventory.crds.iter().all(|crd| release(crd) != Some(*own) || is_kept(crd));
        if let Some(own) = release(deployment).filter(|own| tool.is_none() && keeps_crds(own)) {
            let (place, release) = (word(own.0), word(own.1));
            let command =
                format!("helm{helm} uninstall {release} --namespace {place} --cascade foreground --wait");
            steps.push(step("Uninstall garage-operator. Its CRDs and your objects stay.", vec![command]));
            uninstalled.push(own);
            continue;
        }
        steps.extend(tool.map(|tool| {
            let what = format!(
                "Suspend garage-operator in {tool}, or {tool} will start it again. Do not remove it from Git yet: pruning its CRDs \
                 deletes every site."
            );
            step(&what, Vec::new())
        }));
        let labels = deployment["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
        let selector: Vec<String> = labels.map(|(key, value)| format!("{key}={}", text(value))).collect();
        let kubectl = format!("kubectl{kubectl} -n {}", word(namespace(deployment)));
        steps.push(step(
            "Stop garage-operator. Do not uninstall it: that may delete its CRDs, and every site with them.",
            vec![
                format!("{kubectl} scale deployment {} --replicas=0", word(name(deployment))),
                format!(
                    "{kubectl} wait pods --selector {} --for=delete --timeout=5m",
                    word(&selector.join(","))
                ),
            ],
        ));
    }
    steps.extend(delete_webhooks(inventory, tools, &uninstalled));
    let is_ours = |from: &&str| {
        inventory.ours.iter().any(|it| *from == format!("{}/{}-webhook", namespace(it), name(it)))
    };
    if let Some(crd) =
        inventory.cluster_crd().filter(|crd| annotation(crd, INJECT_CA).is_some_and(|from| !is_ours(&from)))
    {
        steps.push(step(
            "Stop cert-manager from writing garage-operator's CA into the CRD.",
            vec![format!("kubectl{kubectl} annotate crd {} {INJECT_CA}-", name(crd))],
        ));
    }
    if inventory.ours.is_empty() {
        steps.push(step(
            "Install garage-holdfast. Replace CHART with the chart's location, and add your values.",
            vec![format!(
                "helm{helm} install garage-holdfast CHART --namespace garage-holdfast --create-namespace --take-ownership --wait"
            )],
        ));
    }
    steps
}

/// Deletes the webhook configurations that the `uninstalled` releases do not take with them.
pub fn delete_webhooks(inventory: &Inventory, tools: &Tools, uninstalled: &[(&str, &str)]) -> Vec<Step> {
    let left =
        inventory.webhooks.iter().filter(|it| release(it).is_none_or(|own| !uninstalled.contains(&own)));
    let delete = |it: &Value| {
        format!("kubectl{} delete {} {}", tools.kubectl, text(&it["kind"]).to_lowercase(), word(name(it)))
    };
    let commands: Vec<String> = left.map(delete).collect();
    if commands.is_empty() {
        return Vec::new();
    }
    vec![step("Delete garage-operator's webhook configurations.", commands)]
}

pub fn confirm(tools: &Tools) -> Step {
    step("Confirm the result.", vec![format!("kubectl holdfast{} migrate --verify", tools.kubectl)])
}

/// What is left to do on sites that were adopted.
pub fn afterwards(inventory: &Inventory, tools: &Tools) -> Vec<Step> {
    let flags = &tools.kubectl;
    let (mut proofs, mut tokens) = (Vec::new(), Vec::new());
    for cluster in inventory.clusters.iter().filter(|it| !it["spec"]["storage"].is_null()) {
        let place = namespace(cluster);
        let redundancy = condition(cluster, ConditionType::FullyReplicated.as_str());
        if redundancy.is_none_or(|it| it["reason"] == FullyReplicatedReason::NotVerified.as_str()) {
            proofs.push(format!("kubectl holdfast{flags} verify -n {place} {}", name(cluster)));
        }
        let secret = inventory.token_secrets.iter().find(|it| belongs_to(it, cluster));
        let pod = inventory.pods.iter().find(|it| belongs_to(it, cluster));
        // Garage takes a prefix of the ID, so an empty one must never be printed.
        let id = annotation(cluster, previous::ADMIN_TOKEN_ID).filter(|id| id.len() >= 16);
        if let (Some(secret), Some(pod), Some(id)) = (secret, pod, id) {
            let kubectl = format!("kubectl{flags} -n {place}");
            tokens.push(format!(
                "{kubectl} exec {} -c garage -- /garage admin-token delete --yes {}",
                name(pod),
                word(id)
            ));
            tokens.push(format!("{kubectl} delete secret {}", name(secret)));
        }
    }
    let steps = [
        step("Request a first proof. A hold needs one.", proofs),
        step("When you no longer plan to go back, revoke garage-operator's admin token.", tokens),
    ];
    steps.into_iter().filter(|step| !step.commands.is_empty()).collect()
}
