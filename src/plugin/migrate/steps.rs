//! The commands that an administrator runs for a migration. Pure.

use holdfast_crds::names::{label, previous};
use holdfast_crds::reports::conditions::{ConditionType, FullyReplicatedReason};
use holdfast_crds::text::shell::quote;
use serde_json::Value;

use super::installation::{self, Installation, RELEASE_NAME, RELEASE_NAMESPACE, release};
use super::inventory::{
    Inventory, annotation, belongs_to, condition, containers, items, name, namespace, stored_version,
};
use super::{back, image};
use crate::cli::Target;

pub(crate) const INJECT_CA: &str = "cert-manager.io/inject-ca-from";
/// Where the printed steps install the operator.
pub(crate) const DEFAULT_NAMESPACE: &str = "garage-holdfast";
/// Helm 4 otherwise refuses to change a field of a CRD that another tool has set.
pub(crate) const FORCE: &str = "--server-side=true --force-conflicts";
pub(crate) const FORCE_NOTE: &str = "With Helm 3, leave out the last two flags.";

/// What to do, and its commands.
#[derive(Debug, Clone)]
pub(crate) struct Instruction {
    pub what: String,
    pub commands: Vec<String>,
}

pub(crate) fn step(what: &str, commands: Vec<String>) -> Instruction {
    Instruction { what: what.to_owned(), commands }
}

/// The flags that make a printed command reach the cluster that was checked.
#[derive(Debug, Default)]
pub(crate) struct Tools {
    kubectl: String,
    helm: String,
}

impl Tools {
    pub(crate) fn new(target: &Target) -> Self {
        let flag =
            |name: &str, value: Option<&str>| value.map_or_default(|it| format!(" --{name} {}", word(it)));
        let file =
            flag("kubeconfig", target.kubeconfig.as_ref().map(|file| file.to_string_lossy()).as_deref());
        let context = target.context.as_deref();
        let (mut kubectl, mut helm) =
            (file.clone() + &flag("context", context), file + &flag("kube-context", context));
        for (name, value) in target.impersonation() {
            kubectl += &flag(name, Some(value));
            // Helm cannot impersonate a UID.
            helm += &flag(
                if name == "as" { "kube-as-user" } else { "kube-as-group" },
                (name != "as-uid").then_some(value.as_str()),
            );
        }
        Self { kubectl, helm }
    }

    pub(crate) fn kubectl(&self) -> String {
        format!("kubectl{}", self.kubectl)
    }

    pub(crate) fn kubectl_in(&self, namespace: &str) -> String {
        format!("{} -n {}", self.kubectl(), word(namespace))
    }

    pub(crate) fn helm(&self) -> String {
        format!("helm{}", self.helm)
    }

    pub(crate) fn plugin(&self, arguments: &str) -> String {
        format!("kubectl holdfast{} {arguments}", self.kubectl)
    }

    pub(crate) fn confirm(&self, flags: &str) -> Instruction {
        step("Confirm the result.", vec![self.plugin(&format!("migrate {flags}"))])
    }
}

/// One word of a shell command. Control characters become spaces, so that each command stays on one line.
pub(crate) fn word(text: &str) -> String {
    quote(&text.replace(char::is_control, " "))
}

pub(crate) fn words<'a>(all: impl Iterator<Item = &'a str>) -> String {
    all.map(word).collect::<Vec<_>>().join(" ")
}

/// The installations of garage-operator.
pub(crate) fn installations(inventory: &Inventory) -> Vec<Installation<'_>> {
    inventory.previous.iter().map(|it| Installation::new(inventory, previous::NAME, it)).collect()
}

/// The steps that have not been run yet.
pub(crate) fn remaining(inventory: &Inventory, tools: &Tools) -> Vec<Instruction> {
    let Tools { kubectl, helm } = tools;
    let mut steps: Vec<Instruction> = installations(inventory).iter().flat_map(|it| it.stop(tools)).collect();
    steps.extend(delete_webhooks(inventory, tools));
    if inventory.previous_runs() && !inventory.ours_runs() {
        // What an earlier installation of this operator left would count as current.
        steps.extend(back::clean_up(inventory, tools));
    }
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
        let domain =
            cluster_domain(inventory).map_or_default(|it| format!(" --set clusterDomain={}", word(it)));
        steps.push(step(
            &format!(
                "Install garage-holdfast. Replace CHART with the chart's location, and add your values. {FORCE_NOTE} New Garage Pods \
                 will run its image as an init container, so a site needs spec.imagePullSecrets if the image is private."
            ),
            vec![format!(
                "helm{helm} install garage-holdfast CHART --namespace {DEFAULT_NAMESPACE} --create-namespace --take-ownership{domain} --wait {FORCE}"
            )],
        ));
    }
    steps.extend(replace_bucket_crds(inventory, tools));
    steps
}

/// The DNS domain that garage-operator was given, unless it is the usual one. Once its Deployment is gone, the sites still show it.
fn cluster_domain(inventory: &Inventory) -> Option<&str> {
    let mut words = inventory
        .previous
        .iter()
        .flat_map(containers)
        .flat_map(|it| items(&it["args"]))
        .filter_map(Value::as_str);
    let mut of_flag = None;
    while let Some(word) = words.next() {
        let value =
            if word == "--cluster-domain" { words.next() } else { word.strip_prefix("--cluster-domain=") };
        of_flag = value.or(of_flag);
    }
    let of_sites = || {
        inventory.clusters.iter().find_map(|cluster| {
            let (_, rest) = cluster["status"]["endpoints"]["admin"]
                .as_str()?
                .split_once(&format!(".{}.svc.", namespace(cluster)))?;
            rest.split(':').next()
        })
    };
    of_flag.or_else(of_sites).filter(|domain| !domain.is_empty() && *domain != "cluster.local")
}

pub(crate) fn delete_webhooks(inventory: &Inventory, tools: &Tools) -> Option<Instruction> {
    installation::delete_webhooks(previous::NAME, &inventory.webhooks, &installations(inventory), tools)
}

fn manages_buckets(deployment: &Value) -> bool {
    let has = |flag: &str| containers(deployment).flat_map(|it| items(&it["args"])).any(|it| it == flag);
    has("--buckets-manage=true") || !(has("--buckets-manage=false") || has("--pools-manage=false"))
}

/// The chart takes these CRDs over only together with that of GarageCluster, and its earlier releases never did (N103).
fn replace_bucket_crds(inventory: &Inventory, tools: &Tools) -> Option<Instruction> {
    let operator = inventory.ours.iter().find(|it| manages_buckets(it))?;
    let lacks = |(kind, field): (&str, &str)| {
        let pointer = format!("/schema/openAPIV3Schema/properties/spec/properties/{field}");
        inventory.crd(kind).is_some_and(|crd| stored_version(crd).pointer(&pointer).is_none())
    };
    let fields =
        [("GarageBucket", "deletionPolicy"), ("GarageReferenceGrant", "to/items/properties/bucketScope")];
    if !fields.into_iter().any(lacks) {
        return None;
    }
    let what = "Replace the CRDs of buckets, keys and grants, which lack deletionPolicy or bucketScope.";
    let operator = Installation::new(inventory, label::APP_NAME_HOLDFAST, operator);
    let Some((place, own)) =
        operator.release.filter(|own| inventory.cluster_crd().and_then(release) == Some(*own))
    else {
        return Some(step(
            &format!("{what} Apply those of this release, which `garage-holdfast crds` prints."),
            Vec::new(),
        ));
    };
    let crds = ["GarageBucket", "GarageKey", "GarageReferenceGrant"]
        .into_iter()
        .filter_map(|kind| inventory.crd(kind));
    let (kubectl, crds, place, own) = (tools.kubectl(), words(crds.map(name)), word(place), word(own));
    let mut commands = vec![
        format!("{kubectl} label crd {crds} --overwrite {}=Helm", label::APP_MANAGED_BY),
        format!("{kubectl} annotate crd {crds} --overwrite {RELEASE_NAME}={own} {RELEASE_NAMESPACE}={place}"),
    ];
    if let Some(tool) = operator.gitops {
        return Some(step(
            &format!("{what} Afterwards, force {} to upgrade garage-holdfast.", tool.name),
            commands,
        ));
    }
    commands.push(format!(
        "{} upgrade {own} CHART --namespace {place} --reuse-values --wait {FORCE}",
        tools.helm()
    ));
    Some(step(&format!("{what} Replace CHART with the chart's location. {FORCE_NOTE}"), commands))
}

/// What is left to do on sites that were adopted.
pub(crate) fn afterwards(inventory: &Inventory, tools: &Tools) -> Vec<Instruction> {
    let flags = &tools.kubectl;
    let (mut pulls, mut proofs, mut tokens) = (Vec::new(), Vec::new(), Vec::new());
    for cluster in inventory.clusters.iter().filter(|it| !it["spec"]["storage"].is_null()) {
        let place = namespace(cluster);
        pulls.extend(image::trials(inventory, cluster, tools));
        let redundancy = condition(cluster, ConditionType::FullyReplicated.as_str());
        if redundancy.is_none_or(|it| it["reason"] == FullyReplicatedReason::NotVerified.as_str()) {
            proofs.push(format!("kubectl holdfast{flags} verify -n {place} {}", name(cluster)));
        }
        let secret = inventory.token_secrets.iter().find(|it| belongs_to(it, cluster));
        let pod = inventory.members(cluster).next();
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
        step(
            "Before a member restarts, test that its Node can pull the image. Each command must print a version.",
            pulls,
        ),
        step("Request a first proof. A hold needs one.", proofs),
        step("When you no longer plan to go back, revoke garage-operator's admin token.", tokens),
    ];
    let removals = installations(inventory).into_iter().flat_map(|it| it.remove(tools));
    steps.into_iter().filter(|step| !step.commands.is_empty()).chain(removals).collect()
}
