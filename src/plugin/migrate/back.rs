//! The way back to garage-operator (N101). Pure.

use std::collections::BTreeMap;

use holdfast_crds::buckets::names::ACCEPT_DRIFT;
use holdfast_crds::names::annotation::cluster::{
    STATIC_CREDENTIALS_REVISION, STATIC_CREDENTIALS_SECRET, STATIC_CREDENTIALS_SOURCES,
};
use holdfast_crds::names::{DELETE_CLAIMS_FINALIZER, GATEWAYS_FINALIZER, label, previous};
use holdfast_crds::operations::operation::Stored;
use holdfast_crds::operations::requests::RequestKind;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::resources::parse;
use holdfast_crds::stored::listed_credential_sources;
use serde_json::{Value, json};

use super::checks::{self, Findings};
use super::installation::{self, Installation, KEEP};
use super::inventory::{Inventory, annotation, condition, items, label_of, name, namespace, text, title};
use super::steps::{FORCE, FORCE_NOTE, INJECT_CA, Instruction, Tools, step, word, words};
use super::{Report, Verdict};

/// Conditions that every supported release of garage-operator maintains.
const SHARED: [ConditionType; 8] = [
    ConditionType::InUse,
    ConditionType::LifecycleConfigured,
    ConditionType::ManagementHandleReady,
    ConditionType::NodeLocalPoolsReady,
    ConditionType::PermissionsConfigured,
    ConditionType::QuorumAtRisk,
    ConditionType::Ready,
    ConditionType::StorageRolloutReady,
];
/// Conditions that its newer releases may write, so that they do not show who wrote them.
const AMBIGUOUS: [ConditionType; 2] = [ConditionType::DeletionBlocked, ConditionType::FullyReplicated];

/// The conditions that garage-operator would leave as they are.
fn own_conditions() -> impl Iterator<Item = ConditionType> {
    ConditionType::ALL.iter().copied().filter(|kind| !SHARED.contains(kind))
}

fn has_own_condition(object: &Value) -> bool {
    own_conditions().any(|kind| !AMBIGUOUS.contains(&kind) && condition(object, kind.as_str()).is_some())
}

pub(super) fn report(inventory: &Inventory, tools: &Tools) -> Report {
    let mut found = Findings::default();
    if inventory.ours_runs() || !inventory.previous_runs() {
        check(inventory, &mut found);
    }
    let mut steps = remaining(inventory, tools);
    let stopped = installations(inventory);
    let (verdict, conclusion) = if !found.blockers.is_empty() {
        steps.clear();
        (Verdict::Blocked, "Do not go back yet. Nothing was changed.")
    } else if steps.is_empty() {
        found.warnings.extend(stopped.iter().map(Installation::hazard));
        steps.extend(stopped.iter().flat_map(|it| it.remove(tools)));
        (Verdict::Complete, "garage-operator runs, and no condition of garage-holdfast is left.")
    } else {
        steps.push(tools.confirm("--back --verify"));
        (Verdict::Ready, "Ready to go back. Nothing was changed. Run these steps without a pause:")
    };
    Report { operators: checks::installed(inventory), found, ..Report::new(verdict, conclusion, steps) }
}

fn installations(inventory: &Inventory) -> Vec<Installation<'_>> {
    inventory.ours.iter().map(|it| Installation::new(inventory, label::APP_NAME_HOLDFAST, it)).collect()
}

fn check(inventory: &Inventory, found: &mut Findings) {
    for cluster in &inventory.clusters {
        let title = title(cluster);
        let Ok(typed) = parse::cluster(cluster) else {
            found.blockers.push(format!(
                "{title}: this release cannot read it; use the plugin of the installed release"
            ));
            continue;
        };
        for it in
            Stored::new(&typed, []).activities().iter().filter(|it| it.parent.is_none() && !it.is_proof())
        {
            found.blockers.push(format!(
                "{title}: {}, and garage-operator cannot continue that; let garage-holdfast finish it, or run `kubectl holdfast cancel`",
                it.what
            ));
        }
        if typed.spec.storage.is_some() {
            found.warnings.push(format!(
                "{title}: garage-operator will restart every member whose Pod garage-holdfast created or changed. Client requests \
                 can fail meanwhile"
            ));
        }
        if typed.runs_edge_gateways() {
            found.warnings.push(format!("{title}: garage-operator will restart its gateways, and send clients to them before they have the keys"));
        }
        for member in typed.excluded_members() {
            found.warnings.push(format!(
                "{title}: the spec still describes the removed member {member}, so garage-operator will add it again"
            ));
        }
    }
    for object in &inventory.others {
        if object["spec"]["deletionPolicy"] == "Retain" {
            let deleted = if object["kind"] == "GarageKey" {
                "key with its object"
            } else {
                "bucket with its object if it is empty"
            };
            found.warnings.push(format!(
                "{}: garage-operator 0.7.5 drops deletionPolicy: Retain, and then deletes the {deleted}",
                title(object)
            ));
        }
        if object["status"]["previousKeys"].as_array().is_some_and(|keys| !keys.is_empty()) {
            found.warnings.push(format!(
                "{}: garage-operator neither finishes a rotation nor deletes the previous key; wait until the overlap has ended",
                title(object)
            ));
        }
    }
}

fn remaining(inventory: &Inventory, tools: &Tools) -> Vec<Instruction> {
    let ours = installations(inventory);
    let mut steps: Vec<Instruction> = ours.iter().flat_map(|it| it.stop(tools)).collect();
    steps.extend(installation::delete_webhooks(
        label::APP_NAME_HOLDFAST,
        &inventory.own_webhooks,
        &ours,
        tools,
    ));
    steps.extend(clean_up(inventory, tools));
    steps.extend(remove_finalizers(inventory, tools));
    steps.extend(complete_records(inventory, tools));
    let converter =
        inventory.cluster_crd().map(|crd| &crd["spec"]["conversion"]["webhook"]["clientConfig"]["service"]);
    let has_own_crd = converter.is_some_and(|it| text(&it["name"]).contains(label::APP_NAME_HOLDFAST));
    if has_own_crd {
        steps.push(release_crds(inventory, tools));
    }
    if has_own_crd || !inventory.previous_runs() {
        steps.push(start_previous(inventory, tools));
    }
    steps
}

/// Removes the conditions that nobody would update, and the requests that would take effect again without their records.
pub(crate) fn clean_up(inventory: &Inventory, tools: &Tools) -> Option<Instruction> {
    let is_shared = inventory.previous_runs();
    // While garage-operator runs, a hold or a replacement may be its own.
    let requests = RequestKind::all().filter(|kind| !is_shared || !kind.spec().names_member);
    let keys: Vec<&str> = requests.map(RequestKind::key).chain([ACCEPT_DRIFT]).collect();
    let mut namespaces: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for object in inventory.clusters.iter().chain(&inventory.others).filter(|it| has_own_condition(it)) {
        namespaces.entry(namespace(object)).or_default().push(object);
    }
    let reference = |it: &Value| word(&format!("{}/{}", text(&it["kind"]).to_lowercase(), name(it)));
    let mut commands = Vec::new();
    for (place, objects) in namespaces {
        let kubectl = tools.kubectl_in(place);
        let patch = |objects: &str, kind: &str, body: &Value| {
            format!(
                "{kubectl} patch {objects} --subresource=status --type={kind} --patch {}",
                word(&body.to_string())
            )
        };
        let annotations = objects.iter().filter_map(|object| {
            let set = keys.iter().filter(|key| annotation(object, key).is_some());
            let removals: Vec<String> = set.map(|key| format!("{key}-")).collect();
            (!removals.is_empty())
                .then(|| format!("{kubectl} annotate {} {}", reference(object), removals.join(" ")))
        });
        // The annotations go first: the conditions are what makes this step appear again after an interruption.
        commands.extend(annotations);
        if is_shared {
            commands
                .extend(objects.iter().map(|it| patch(&reference(it), "json", &without_own_conditions(it))));
        } else {
            let all: Vec<String> = objects.iter().map(|it| reference(it)).collect();
            commands.push(patch(&all.join(" "), "merge", &json!({"status": {"conditions": null}})));
        }
    }
    let what = "Remove the conditions and requests of garage-holdfast, which nothing keeps up to date. Remove such requests from Git too.";
    (!commands.is_empty()).then(|| step(what, commands))
}

/// A JSON patch that fails if the conditions have moved.
fn without_own_conditions(object: &Value) -> Value {
    let mut operations = Vec::new();
    let conditions: Vec<&Value> = items(&object["status"]["conditions"]).collect();
    for (index, condition) in conditions.into_iter().enumerate().rev() {
        if own_conditions().any(|kind| condition["type"] == kind.as_str()) {
            let path = format!("/status/conditions/{index}");
            operations
                .push(json!({"op": "test", "path": format!("{path}/type"), "value": condition["type"]}));
            operations.push(json!({"op": "remove", "path": path}));
        }
    }
    operations.into()
}

fn remove_finalizers(inventory: &Inventory, tools: &Tools) -> Option<Instruction> {
    let remove = |cluster: &Value| {
        let all: Vec<&Value> = items(&cluster["metadata"]["finalizers"]).collect();
        let others: Vec<_> = all
            .iter()
            .filter(|it| ![DELETE_CLAIMS_FINALIZER, GATEWAYS_FINALIZER].contains(&text(it)))
            .collect();
        if others.len() == all.len() {
            return None;
        }
        let list = "/metadata/finalizers";
        let patch = json!([{"op": "test", "path": list, "value": all}, {"op": "replace", "path": list, "value": others}]);
        let kubectl = tools.kubectl_in(namespace(cluster));
        Some(format!(
            "{kubectl} patch garagecluster {} --type=json --patch {}",
            word(name(cluster)),
            word(&patch.to_string())
        ))
    };
    let commands: Vec<String> = inventory.clusters.iter().filter_map(remove).collect();
    (!commands.is_empty()).then(|| {
        step("Remove the finalizer of garage-holdfast, or a deletion of the site never ends.", commands)
    })
}

/// Earlier releases wrote two records of the credentials in a form that garage-operator refuses (N82).
fn complete_records(inventory: &Inventory, tools: &Tools) -> Option<Instruction> {
    let mut commands = Vec::new();
    for cluster in &inventory.clusters {
        let kubectl = tools.kubectl_in(namespace(cluster));
        let mut annotate = |kind: &str, object: &Value, key: &str, value: &str| {
            let entry = word(&format!("{key}={value}"));
            commands.push(format!("{kubectl} annotate {kind} {} --overwrite {entry}", word(name(object))));
        };
        let copy = inventory.credentials.iter().find(|it| {
            namespace(it) == namespace(cluster)
                && Some(name(it)) == annotation(cluster, STATIC_CREDENTIALS_SECRET)
        });
        let copy = copy.filter(|it| annotation(it, STATIC_CREDENTIALS_REVISION).is_none());
        if let Some((copy, revision)) = copy.zip(annotation(cluster, STATIC_CREDENTIALS_REVISION)) {
            annotate("secret", copy, STATIC_CREDENTIALS_REVISION, revision);
        }
        if let Some(sources) =
            annotation(cluster, STATIC_CREDENTIALS_SOURCES).and_then(listed_credential_sources)
        {
            annotate("garagecluster", cluster, STATIC_CREDENTIALS_SOURCES, &json!(sources).to_string());
        }
    }
    (!commands.is_empty())
        .then(|| step("Complete the records of the tokens, or garage-operator refuses the site.", commands))
}

/// A CA bundle forbids a CRD without a conversion webhook, and a stale keep policy would make the next release look safe to uninstall.
fn release_crds(inventory: &Inventory, tools: &Tools) -> Instruction {
    let kubectl = tools.kubectl();
    let own =
        inventory.crds.iter().filter(|crd| label_of(crd, label::APP_NAME) == Some(label::APP_NAME_HOLDFAST));
    let own = words(own.map(name));
    let annotate = (!own.is_empty()).then(|| format!("{kubectl} annotate crd {own} {KEEP}- {INJECT_CA}-"));
    let patch = json!({"spec": {"conversion": {"webhook": {"clientConfig": {"caBundle": null}}}}});
    let patch = inventory.cluster_crd().map(|crd| {
        format!("{kubectl} patch crd {} --type=merge --patch {}", name(crd), word(&patch.to_string()))
    });
    step("Remove what garage-holdfast added to the CRDs.", annotate.into_iter().chain(patch).collect())
}

fn start_previous(inventory: &Inventory, tools: &Tools) -> Instruction {
    let stopped = inventory.previous.first().map(|it| Installation::new(inventory, previous::NAME, it));
    let (place, release) = match stopped {
        Some(Installation { gitops: Some(tool), .. }) => {
            let what = format!(
                "Resume garage-operator in {}, and force it to apply everything again, including the CRDs.",
                tool.name
            );
            return step(&what, Vec::new());
        }
        Some(Installation { release: None, .. }) => {
            let command =
                format!("{} apply --server-side --force-conflicts --filename MANIFEST", tools.kubectl());
            return step(
                "Apply garage-operator again. Replace MANIFEST with its manifests, including the CRDs.",
                vec![command],
            );
        }
        Some(Installation { release: Some(own), .. }) => own,
        None => ("garage-operator-system", previous::NAME),
    };
    step(
        &format!(
            "Install garage-operator. Replace CHART with its chart's location, and add your values. {FORCE_NOTE}"
        ),
        vec![format!(
            "{} upgrade --install {} CHART --namespace {} --create-namespace --reuse-values --take-ownership --wait {FORCE}",
            tools.helm(),
            word(release),
            word(place)
        )],
    )
}
