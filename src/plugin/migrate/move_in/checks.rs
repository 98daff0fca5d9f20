//! Decides what forbids the move, and what it is waiting for. Pure.

use holdfast_crds::lint::{self, Offline, Severity};
use holdfast_crds::names::annotation::node::MOVED_IN;
use holdfast_crds::names::overlap;
use holdfast_crds::storage::claims::Volumes;
use holdfast_crds::text::version::Version;
use serde_json::{Value, json};

use super::config::{Config, set};
use super::controller::{self, Controller};
use super::facts::Facts;
use super::members::Member;
use super::workload::{Kind, SECRETS, Source, Workload, value};
use super::{manifests, services};
use crate::migrate::checks::Findings;
use crate::migrate::inventory::{Inventory, is_deleted, items, name, text, title};
use crate::migrate::{image, network};

/// Garage 1 has neither the command nor the API that the move needs.
pub(crate) fn version(workload: &Workload<'_>, config: Option<&Config>) -> Result<(), String> {
    let running = workload.facts.answers.values().flatten().find_map(|it| Version::parse(&it.version));
    let version = running.or_else(|| Version::of_image(text(&workload.garage["image"])));
    let lacks_command =
        workload.facts.answers.values().any(|it| it.as_ref().is_err_and(|why| why.contains("'json-api'")));
    match version {
        Some(version) if version.is_from(2, 0) && !version.is_tested() => {
            Err(format!("it runs Garage {version}, which this operator does not know"))
        }
        Some(version) if version.is_tested() => Ok(()),
        None if !lacks_command && config.is_none_or(|it| it.get("replication_mode").is_null()) => Ok(()),
        _ => Err(
            "it runs Garage 1 or an older one; upgrade it to Garage 2 first, as Garage's manual describes"
                .to_owned(),
        ),
    }
}

/// A secret of which the site has no copy yet.
pub(crate) struct Uncopied<'a> {
    pub kind: &'static Kind,
    pub source: Source<'a>,
}

/// Names the copy of each secret in the spec, and returns those that are missing.
pub(crate) fn secrets<'a>(
    workload: &Workload<'a>,
    config: &'a Config,
    spec: &mut Value,
    found: &mut Findings,
) -> Vec<Uncopied<'a>> {
    let (facts, mut missing) = (workload.facts, Vec::new());
    // From then on, the copy is in use, whatever becomes of its source.
    let has_moved = facts.answers.keys().any(|pod| facts.old_pods().all(|it| name(it) != pod));
    for kind in &SECRETS {
        let source = workload.secret(kind, config).map_err(|why| found.blockers.push(why));
        let (Ok(Some(source)), copy) = (source, kind.copy(&facts.site)) else { continue };
        set(spec, kind.field, json!({"name": copy, "key": kind.key}));
        let trimmed = |source: &Source<'_>| value(facts, source).map(|it| it.trim().to_owned());
        if facts.get("Secret", &copy).is_none() {
            found
                .blockers
                .extend(rewritten(facts, &source).filter(|_| kind.key == "rpc-secret" && !has_moved));
            missing.push(Uncopied { kind, source });
        } else if !has_moved && trimmed(&source) != trimmed(&Source::Entry("Secret", &copy, kind.key)) {
            found.blockers.push(format!(
                "the entry {} of Secret {copy} is not what Garage runs with; delete that Secret",
                kind.key
            ));
        }
    }
    missing
}

/// The chart makes up a new RPC secret whenever it is rendered without the cluster, as Argo CD does, and restarts no Pod for that.
fn rewritten(facts: &Facts, source: &Source<'_>) -> Option<String> {
    let Source::Entry(kind, object, _) = *source else { return None };
    let writes = items(&facts.get(kind, object)?["metadata"]["managedFields"])
        .filter(|it| it["fieldsV1"]["f:data"].is_object());
    let written = writes.map(|it| text(&it["time"])).max()?;
    let newest = facts.old_pods().max_by_key(|it| text(&it["status"]["startTime"]))?;
    (written > text(&newest["status"]["startTime"]) && facts.old_pods().count() > 1).then(|| {
        format!(
            "{kind} {object} was written after every Pod had started, so Garage may run with another RPC secret. Delete Pod {}; if its \
             successor does not connect, delete the other Pods too",
            name(newest)
        )
    })
}

/// What would lose a claim, or start a member differently from its old Pod.
pub(crate) fn objects(
    workload: &Workload<'_>,
    config: &Config,
    members: &[Member<'_>],
    found: &mut Findings,
) {
    let (facts, spec, mut blockers) = (workload.facts, &workload.object["spec"], Vec::new());
    for when in ["whenScaled", "whenDeleted"]
        .into_iter()
        .filter(|it| spec["persistentVolumeClaimRetentionPolicy"][it] == "Delete")
    {
        blockers.push(format!("persistentVolumeClaimRetentionPolicy.{when} is Delete, so the move would delete the claims; set it to Retain"));
    }
    if spec["ordinals"]["start"].as_u64() > Some(0) {
        blockers.push(
            "its ordinals do not start at 0, which this command needs; write the GarageNodes yourself"
                .to_owned(),
        );
    }
    if facts.kind == Controller::Deployment
        && (spec["replicas"].as_u64() > Some(1) || facts.old_pods().count() > 1)
    {
        blockers.push(format!(
            "Deployment {} has several Pods, which would all run one identity on its claims; scale it to 1, and wait until one Pod is left",
            facts.name
        ));
    }
    if controller::stop_overlap(facts, workload.object, "").is_some() {
        found.warnings.push(
            "a rolling update runs two Pods with one identity, which can damage the metadata; set spec.strategy.type to Recreate before \
             you change the Pods".to_owned(),
        );
    }
    if facts.inventory.previous_runs() {
        blockers.push(
            "garage-operator runs, and would act on the manifests; run `kubectl holdfast migrate` first"
                .to_owned(),
        );
    }
    let is_manual = |cluster: &Value| cluster["spec"]["storage"]["layoutPolicy"] == "Manual";
    let is_other = |node: &&Value| members.iter().all(|it| it.node != Some(*node));
    let other = facts.garage_nodes().find(is_other).or_else(|| facts.cluster().filter(|it| !is_manual(it)));
    blockers.extend(other.map(|it| {
        format!(
            "{} is not part of this move; correct or delete it, or choose another name with --name",
            title(it)
        )
    }));
    for member in members {
        for claim in member.distinct_claims() {
            let why = match facts.get("PersistentVolumeClaim", claim) {
                None => "does not exist; restore it",
                Some(it) if is_deleted(it) => {
                    "is being deleted, and goes when its Pod ends; set its volume to Retain, and create the claim again"
                }
                Some(it) if items(&it["metadata"]["ownerReferences"]).next().is_some() => {
                    "has an owner, and would be deleted with it; remove its ownerReferences"
                }
                Some(_) => continue,
            };
            blockers.push(format!("claim {claim} {why}"));
        }
        blockers.extend(other_user(facts, member));
        blockers.extend(of_member(workload, config, member));
    }
    found.blockers.extend(blockers);
}

/// N153: the operator would not start the member, and the policies would keep its old Pod from returning.
fn other_user(facts: &Facts, member: &Member<'_>) -> Option<String> {
    let is_other = |pod: &&Value| {
        !facts.kind.owns(&facts.name, pod)
            && !["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"]))
    };
    facts.all("Pod").filter(is_other).filter(|_| member.new.is_none()).find_map(|pod| {
        let mut used = items(&pod["spec"]["volumes"]).map(|it| text(&it["persistentVolumeClaim"]["claimName"]));
        let claim = used.find(|claim| member.claims.iter().any(|it| it == claim))?;
        Some(format!(
            "Pod {} uses claim {claim} too, and no member starts while another Pod does; stop that Pod, or give it a claim of its own",
            name(pod)
        ))
    })
}

fn of_member(workload: &Workload<'_>, config: &Config, member: &Member<'_>) -> Option<String> {
    let (pod, node) = (member.old_name(), member.node_name());
    let [metadata, data] =
        member.sub_paths.each_ref().map(|it| format!("/{}", it.as_deref().unwrap_or_default()));
    if member.claims[0] == member.claims[1] && overlap(&metadata, &data) {
        return Some(format!(
            "Pod {pod} has its metadata at {metadata} and its data at {data} of claim {}, which are inside each other; stop Garage, and move \
             them into two directories side by side",
            member.claims[0]
        ));
    }
    if member.old.is_some_and(|it| !controller::is_current(workload.facts, workload.object, it)) {
        return Some(format!(
            "Pod {pod} does not run the current template of the {}; finish or revert that rollout",
            workload.facts.kind
        ));
    }
    let answer = member.answer().ok();
    if answer.is_some_and(|it| !it.engine.to_ascii_lowercase().contains(config.engine())) {
        return Some(format!(
            "the node of Pod {pod} runs another db_engine than garage.toml has now; revert that change"
        ));
    }
    let declared = member.node?;
    let apply = "delete it, and apply the manifests that this command prints";
    if declared["spec"]["storage"]["data"]["existingClaim"] != *member.claims[1] {
        return Some(format!(
            "GarageNode {node} does not have claim {} as its data volume; {apply}",
            member.claims[1]
        ));
    }
    let paths = |storage: &Value| {
        Some(Volumes::of_node(Some(storage)).ok()?.all().map(|it| it.sub_path.clone()).collect::<Vec<_>>())
    };
    if paths(&declared["spec"]["storage"]).is_none_or(|it| it != member.sub_paths) {
        return Some(format!(
            "GarageNode {node} does not have the subPath of each directory of Pod {pod}; {apply}"
        ));
    }
    let Some((id, _)) = member.declared().filter(|(_, uid)| uid == member.claim_uid()) else {
        return Some(format!("GarageNode {node} has no annotation {MOVED_IN} for its claim; {apply}"));
    };
    if let Some(answer) = answer.filter(|it| it.id != id) {
        return Some(format!(
            "GarageNode {node} expects the identity {}, but its claim has {}; {apply}",
            id.short(),
            answer.id.short()
        ));
    }
    let role = member.role()?;
    let capacity =
        serde_json::from_value::<holdfast_crds::text::units::Quantity>(declared["spec"]["capacity"].clone());
    (declared["spec"]["zone"] != *role.zone || capacity.ok().and_then(|it| it.bytes().ok()) != role.capacity)
        .then(|| format!("GarageNode {node} has another zone or capacity than its role, which would move data; apply the manifests that this command prints"))
}

/// Checks the layout against the members. Returns the problems that end with time, or once a node is back.
pub(crate) fn garage(workload: &Workload<'_>, members: &[Member<'_>], found: &mut Findings) -> Vec<String> {
    let mut waits: Vec<String> = members.iter().filter_map(|it| it.answer().err()).collect();
    let Some(newest) = workload.facts.garage() else { return waits };
    let layout = &newest.layout;
    for member in members.iter().filter(|it| it.id().is_some()) {
        let why = match member.role() {
            None => "has no role; assign it one, or lower the replicas",
            Some(role) if role.capacity.is_none() => {
                "is a gateway; remove its role and its Pod, and add gateways after the move"
            }
            Some(_) => continue,
        };
        found.blockers.push(format!("the node of Pod {} {why}", member.old_name()));
    }
    if members.iter().all(|it| it.id().is_some()) {
        let outside = layout.roles.iter().filter(|role| members.iter().all(|it| it.id() != Some(role.id)));
        found.blockers.extend(outside.map(|role| {
            let next = if newest.sees(role.id) {
                format!("runs outside of the {}, and this command moves only a whole Garage; remove its role first", workload.facts.kind)
            } else {
                "is down; raise the replicas again if it was one of the Pods, or else remove its role".to_owned()
            };
            format!("node {} of the layout {next}", role.id.short())
        }));
    }
    if !layout.staged_role_changes.is_empty() || layout.staged_parameters.is_some() {
        waits.push("the layout has staged changes; apply or revert them".to_owned());
    }
    let answers = || members.iter().filter_map(|it| Some((it, it.answer().ok()?)));
    if answers().any(|(_, it)| it.is_draining || it.layout.version != layout.version) {
        waits.push(format!(
            "layout version {} has not settled; wait until `garage layout history` shows no draining version",
            layout.version
        ));
    }
    let unseen =
        answers().find_map(|(viewer, view)| Some((viewer, answers().find(|(_, it)| !view.sees(it.id))?.0)));
    let pod = |member: &Member<'_>| member.pod().map_or_default(name).to_owned();
    waits.extend(
        unseen.map(|(viewer, other)| format!("Pod {} is not connected to Pod {}", pod(viewer), pod(other))),
    );
    let unserved = answers().filter(|(it, _)| it.old.is_none() && !it.serves());
    waits.extend(unserved.map(|(it, _)| {
        format!(
            "the operator does not count member {} as serving yet, which can take five minutes",
            it.node_name()
        )
    }));
    waits
}

/// What admission would refuse.
pub(crate) fn manifests(text: &str, found: &mut Findings) {
    let errors = lint::lint("manifests", text, &Offline)
        .findings
        .into_iter()
        .filter(|it| it.severity == Severity::Error);
    found.blockers.extend(errors.map(|it| format!("{} would be refused: {}", it.object, it.message)));
}

/// The inventory as it would be with a member in the place of each old Pod.
pub(crate) fn as_moved(workload: &Workload<'_>, config: &Config) -> Inventory {
    let (mut inventory, labels) = (workload.facts.inventory.clone(), services::member_labels(workload));
    let ports: Value =
        config.ports().map(|(name, number)| json!({"name": name, "containerPort": number})).collect();
    inventory.pods.extend(workload.facts.old_pods().map(|pod| {
        let metadata = json!({"name": name(pod), "namespace": workload.facts.namespace, "labels": labels});
        json!({"metadata": metadata, "spec": {"nodeName": pod["spec"]["nodeName"], "containers": [{"name": "garage", "ports": ports}]}})
    }));
    inventory
}

/// N102: what the members need and the old Pods did not.
pub(crate) fn needs(workload: &Workload<'_>, config: &Config, spec: &Value, found: &mut Findings) {
    let (inventory, cluster) = (as_moved(workload, config), manifests::cluster(workload.facts, spec));
    found.warnings.extend(network::warnings(&inventory, &cluster));
    image::check(&inventory, &cluster, &workload.facts.site, found);
}
