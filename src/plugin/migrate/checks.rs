//! Decides what is adopted, what forbids a migration, and what is not confirmed yet. Pure.

use std::collections::BTreeMap;

use holdfast_crds::buckets::names::COSI_MANAGED;
use holdfast_crds::buckets::{Catalog, Name, Object};
use holdfast_crds::names::{GROUP, ONE_SHOT, PREFIX, label, previous};
use holdfast_crds::reports::conditions::{ConditionType, OF_THE_FULL_OPERATOR};
use holdfast_crds::reports::status::NodeLocalService;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::parse;
use holdfast_crds::resources::support::unsupported;
use holdfast_crds::resources::v1beta2::GarageCluster;
use serde::Deserialize as _;
use serde_json::Value;

use super::installation::{self, Installation};
use super::inventory::{
    Inventory, annotation, belongs_to, condition, has_pods, is_deleted, is_gateway, items, name, namespace,
    stored_version, text, title,
};
use super::{image, network, steps};

/// The lines of the report.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// What each site consists of.
    pub sites: Vec<String>,
    /// What could break a running site.
    pub blockers: Vec<String>,
    /// What stops working or stays behind, without harm to the data.
    pub warnings: Vec<String>,
    /// What this operator has yet to confirm.
    pub pending: Vec<String>,
    /// What stays unconfirmed until the administrator acts.
    pub decisions: Vec<String>,
}

/// Which operators are installed.
pub(crate) fn installed(inventory: &Inventory) -> Vec<String> {
    let mut lines = Vec::new();
    for (product, deployments) in
        [(previous::NAME, &inventory.previous), (label::APP_NAME_HOLDFAST, &inventory.ours)]
    {
        lines.extend(deployments.is_empty().then(|| format!("{product} is not installed")));
        lines.extend(deployments.iter().map(|deployment| {
            let state = match (is_deleted(deployment), has_pods(deployment)) {
                (true, _) => "is being deleted",
                (false, true) => "runs",
                (false, false) => "is scaled to 0",
            };
            format!("{product} {state}: {}", title(deployment))
        }));
    }
    lines
}

/// The same, with the webhook configurations that a migration must remove.
pub(crate) fn operators(inventory: &Inventory) -> Vec<String> {
    let mut lines = installed(inventory);
    let effect = if inventory.previous_runs() {
        "must be removed with garage-operator"
    } else {
        "is left over, and can block changes to Garage objects and to every claim in the cluster"
    };
    lines.extend(inventory.webhooks.iter().map(|webhook| format!("{} {effect}", title(webhook))));
    lines
}

pub(crate) fn check(inventory: &Inventory) -> Findings {
    let mut found = Findings { pending: inventory.doubts.clone(), ..Findings::default() };
    if inventory.cluster_crd().is_some() && !inventory.has_usable_crd() {
        let what =
            "GarageClusters are not stored as v1beta2: upgrade garage-operator to 0.7.5 or newer first";
        found.blockers.push(what.to_owned());
    }
    for object in inventory.clusters.iter().chain(&inventory.nodes) {
        for field in unsupported(object) {
            if !field.is_known && is_set_for_previous(inventory, object, &field.path) {
                found.blockers.push(format!(
                    "{}: {} is a field of garage-operator that this operator does not have, so its effect would end without notice; \
                     remove it while garage-operator runs, or stay with that",
                    title(object),
                    field.field()
                ));
                continue;
            }
            let list = if field.forbids_migration { &mut found.blockers } else { &mut found.warnings };
            list.push(format!("{}: {field}", title(object)));
        }
    }
    for cluster in &inventory.clusters {
        site(inventory, cluster, &mut found);
    }
    let catalog = catalog(inventory);
    for object in &inventory.others {
        other(inventory, object, &mut found);
        access(inventory, &catalog, object, &mut found);
    }
    found.blockers.extend(inventory.unknown.iter().map(|object| {
        format!(
            "{}: this operator does not run this kind, so its work, such as a backup, would stop without notice; replace it with \
             spec.offSiteCopy after the move or with another tool, and delete it while garage-operator runs",
            title(object)
        )
    }));
    let stopped = steps::installations(inventory).into_iter().filter(|it| !has_pods(it.deployment));
    found.warnings.extend(stopped.map(|it| Installation::hazard(&it)));
    found.warnings.extend(installation::abandoned(inventory).into_iter().map(|(place, release)| {
        format!(
            "Helm release {place}/{release} contains CRDs of this API. Uninstalling it can delete them, and every site with them; to \
             remove it, delete its Secrets with the labels owner=helm,name={release}"
        )
    }));
    found
}

fn site(inventory: &Inventory, cluster: &Value, found: &mut Findings) {
    let site = format!("{}/{}", namespace(cluster), name(cluster));
    let own = |all: &'_ [Value]| -> Vec<Value> {
        all.iter().filter(|it| belongs_to(it, cluster)).cloned().collect()
    };
    let (nodes, claims, others) = (own(&inventory.nodes), own(&inventory.claims), own(&inventory.others));
    let typed = match parse::cluster(cluster) {
        Ok(typed) => typed,
        Err(error) => {
            return found.blockers.push(format!("{}: this release cannot read it: {error}", title(cluster)));
        }
    };
    let is_handle = typed.spec.storage.is_none();
    let count = |kind: &str| others.iter().filter(|it| it["kind"] == kind).count();
    let members = if is_handle {
        "no storage members".to_owned()
    } else {
        format!(
            "members {}, claims {}, layout version {}",
            nodes.iter().filter(|it| it["spec"]["external"].is_null() && !is_gateway(it)).count(),
            claims.len(),
            cluster["status"]["layoutVersion"]
        )
    };
    let (buckets, keys) = (count("GarageBucket"), count("GarageKey"));
    let has_gateways = typed.spec.gateway.is_some()
        || nodes.iter().any(|it| it["spec"]["external"].is_null() && is_gateway(it));
    let gateways = if has_gateways {
        format!(", gateways {}", inventory.members(cluster).filter(|it| is_gateway(it)).count())
    } else {
        String::new()
    };
    found.sites.push(format!("{site}: {members}{gateways}, buckets {buckets}, keys {keys}"));

    // Once this operator runs the site, holds and deletions are its own.
    let is_adopted = inventory.is_switched()
        && (!cluster["status"]["memberRollout"].is_null() || typed.gateways().is_some());
    let mut open: Vec<String> = typed.external_layout_operation().map(str::to_owned).into_iter().collect();
    if !is_adopted {
        open.extend(unfinished(cluster, &typed));
        let deleted = [cluster].into_iter().chain(&nodes).chain(&claims).filter(|it| is_deleted(it));
        open.extend(deleted.map(|it| format!("the deletion of {}", title(it))));
        for node in &nodes {
            member(node, &mut open, found);
        }
    }
    let wait = |what| format!("{site}: {what} is not finished; let garage-operator finish it");
    found.blockers.extend(open.into_iter().map(wait));

    for request in ONE_SHOT.into_iter().filter(|it| annotation(cluster, &format!("{PREFIX}{it}")).is_some()) {
        found.warnings.push(format!("{site}: this operator ignores the annotation {request}"));
    }
    if (!is_handle || has_gateways) && cluster["spec"]["layoutManagement"]["autoApply"] == false {
        found.warnings.push(format!(
            "{site}: spec.layoutManagement.autoApply is false, which garage-operator stores by default. This operator then leaves \
             the roles of new members and gateways to you; set it to true to have them assigned"
        ));
    }
    let has_external_nodes = nodes.iter().any(|it| !it["spec"]["external"].is_null());
    if (has_external_nodes || !typed.spec.remote_clusters.is_empty()) && typed.spec.site_role().is_none() {
        found.warnings.push(format!(
            "{site}: it is federated, and has no spec.layoutManagement.siteRole. This operator then keeps it connected, but changes \
             no layout and starts no proof. Set the roles when no site runs garage-operator any more; see 'Move a federation from \
             garage-operator' in the manual"
        ));
    }
    if let Some(secret) = inventory.token_secrets.iter().find(|it| belongs_to(it, cluster)) {
        found.warnings.push(format!(
            "{site}: garage-operator's own admin token, in {}, has full access and does not expire; revoke it after the migration",
            title(secret)
        ));
    }
    found
        .warnings
        .extend(network::warnings(inventory, cluster).into_iter().map(|what| format!("{site}: {what}")));
    image::check(inventory, cluster, &site, found);
    if has_gateways {
        check_gateways(inventory, cluster, &site, found);
    }
    if inventory.is_switched() && !is_handle {
        confirm(inventory, cluster, &site, is_adopted, found);
    }
}

/// Names the gateways that would lose their clients, and the roles that this operator would change.
fn check_gateways(inventory: &Inventory, cluster: &Value, site: &str, found: &mut Findings) {
    if inventory.is_switched() {
        return found.pending.extend(match condition(cluster, ConditionType::GatewaysReady.as_str()) {
            Some(it) if it["status"] == "True" => None,
            Some(it) => Some(format!("{site}: {}: {}", text(&it["reason"]), text(&it["message"]))),
            None => Some(format!("{site}: the operator does not run its gateways yet")),
        });
    }
    if let Some(it) = condition(cluster, "GatewayConnected").filter(|it| it["reason"] != "Connected") {
        found.blockers.push(format!(
"{site}: GatewayConnected has the reason {}. This operator gives no clients to a gateway that the storage nodes cannot dial, \
             because it accepts revoked keys; set spec.gateway.rpcPublicAddr to an address that they reach", text(&it["reason"])));
    }
    if items(&cluster["status"]["pendingGatewayTombstones"]).next().is_some() {
        found.blockers.push(format!("{site}: the layout has roles of former gateways (status.pendingGatewayTombstones); remove them first, so that the \
             migration changes no layout"));
    }
}

/// The operations of garage-operator that a cluster's status shows, apart from those that stop this operator too.
fn unfinished(cluster: &Value, typed: &GarageCluster) -> Vec<String> {
    let status = &cluster["status"];
    let is_false = |kind| condition(cluster, kind).is_some_and(|it| it["status"] != "True");
    let is_behind = status["observedGeneration"].as_i64() < cluster["metadata"]["generation"].as_i64();
    [
        (is_behind, "the latest change of the spec"),
        (
            items(&status["autoModePvcHandoffs"]).next().is_some(),
            "a handover of claims (status.autoModePvcHandoffs)",
        ),
        (items(&status["layoutHistory"]["versions"]).any(|it| it["status"] == "Draining"), "a layout change"),
        (is_false("LegacySTSMigrated"), "the move to one StatefulSet per member (LegacySTSMigrated)"),
        (is_false("StorageTopologyReady"), "a change of the members (StorageTopologyReady)"),
        (is_false("StorageRolloutReady"), "a rollout (StorageRolloutReady)"),
        (typed.service().is_some_and(NodeLocalService::is_under_way), "a hold or a replacement"),
    ]
    .into_iter()
    .filter(|(is_open, _)| *is_open)
    .map(|(_, what)| what.to_owned())
    .collect()
}

fn member(node: &Value, open: &mut Vec<String>, found: &mut Findings) {
    let title = title(node);
    match GarageNode::deserialize(node) {
        Ok(typed) => open.extend(typed.removal_annotation().map(|what| format!("the {what} of {title}"))),
        Err(error) => found.blockers.push(format!("{title}: this release cannot read it: {error}")),
    }
    let status = &node["status"];
    if !text(&status["cyclePhase"]).is_empty() {
        open.push(format!("the replacement of {title} (status.cyclePhase)"));
    }
    if status["inLayout"] != true || text(&status["nodeId"]).is_empty() {
        open.push(format!("adding {title} to the layout"));
    } else if status["connected"] != true {
        found.warnings.push(format!("{title} is down; it is adopted as it is"));
    }
}

fn confirm(inventory: &Inventory, cluster: &Value, site: &str, is_adopted: bool, found: &mut Findings) {
    let ready = condition(cluster, ConditionType::NodeLocalPoolsReady.as_str()).filter(|_| is_adopted);
    let Some(ready) = ready else {
        return found.pending.push(format!(
            "{site}: the operator does not run it yet. If that lasts, check the chart values members.manage and watch.namespaces"
        ));
    };
    if ready["status"] != "True" {
        found.pending.push(format!("{site}: {}: {}", text(&ready["reason"]), text(&ready["message"])));
    } else if let Some(kind) =
        OF_THE_FULL_OPERATOR.into_iter().find(|kind| condition(cluster, kind).is_some())
    {
        found.pending.push(format!("{site}: it still has garage-operator's condition {kind}"));
    }
    let rollout = condition(cluster, ConditionType::StorageRolloutReady.as_str());
    if let Some(rollout) = rollout.filter(|it| it["status"] != "True" && ready["status"] == "True") {
        found.warnings.push(format!("{site}: {}", text(&rollout["message"])));
    }
    // The API server writes these times, in a form that sorts.
    let created = |object: &Value| text(&object["metadata"]["creationTimestamp"]).to_owned();
    let installed = inventory.ours.iter().map(created).min().unwrap_or_default();
    let pods: Vec<&Value> = inventory.members(cluster).collect();
    let older = pods.iter().filter(|pod| created(pod) < installed).count();
    found.sites.push(format!(
        "{site}: adopted; {older} of {} Pods are older than this operator's installation",
        pods.len()
    ));
}

/// A bucket, key, grant or admin token.
fn other(inventory: &Inventory, object: &Value, found: &mut Findings) {
    let title = title(object);
    if object["kind"] == "GarageReferenceGrant" {
        return;
    }
    if object["kind"] == "GarageAdminToken" {
        return found.warnings.push(format!(
            "{title}: this kind is not run. Its Secret stays, but changes have no effect, and deleting it needs its finalizer \
             removed by hand"
        ));
    }
    if object["metadata"]["labels"][COSI_MANAGED] == "true" {
        return found.blockers.push(format!(
            "{title} belongs to garage-operator's COSI driver, which stops with it; declare it without COSI first"
        ));
    }
    if !object["spec"]["websiteExposure"].is_null() {
        found
            .warnings
            .push(format!("{title}: spec.websiteExposure is not supported; maintain its route yourself"));
    }
    let retired = format!("{GROUP}/v1alpha1");
    if items(&object["metadata"]["managedFields"]).any(|entry| entry["apiVersion"] == retired) {
        found.warnings.push(format!(
            "{title} was applied as v1alpha1, which this operator's CRDs do not serve; change its manifest to v1beta1"
        ));
    }
    match (inventory.is_switched(), condition(object, ConditionType::Adopted.as_str())) {
        (false, _) if is_deleted(object) => found.blockers.push(format!("the deletion of {title} is not finished")),
        (false, _) if object["status"]["phase"] != "Ready" => {
            found.warnings.push(format!("{title} is not Ready under garage-operator"));
        }
        (true, Some(adopted)) if adopted["status"] != "True" => {
            found.decisions.push(format!("{title}: {}", text(&adopted["message"])));
        }
        (true, None) if object["status"]["phase"] == "Ready" => found.pending.push(format!(
            "{title}: the operator has not checked it yet. If that lasts, check the chart value buckets.manage"
        )),
        _ => {}
    }
}

fn parse(object: &Value) -> Option<Object> {
    Object::parse(text(&object["kind"]), object)
}

/// Whether the installed CRD describes a field, and the object has another value than its default.
fn is_set_for_previous(inventory: &Inventory, object: &Value, path: &[String]) -> bool {
    let Some(crd) = inventory.crd(object["kind"].as_str().unwrap_or_default()) else { return false };
    let root = (&stored_version(crd)["schema"]["openAPIV3Schema"], object);
    let (schema, value) = path.iter().fold(root, |(schema, value), key| match key.parse::<usize>() {
        Ok(index) => (&schema["items"], &value[index]),
        Err(_) => (&schema["properties"][key], &value[key]),
    });
    !schema.is_null() && schema["default"] != *value
}

fn catalog(inventory: &Inventory) -> Catalog {
    let mut catalog = Catalog::default();
    for object in &inventory.others {
        let name = Name::new(namespace(object), name(object));
        match parse(object) {
            Some(Object::Bucket(it)) => drop(catalog.buckets.insert(name, it.into())),
            Some(Object::Key(it)) => drop(catalog.keys.insert(name, it.into())),
            Some(Object::Grant(it)) => drop(catalog.grants.insert(name, it.into())),
            None => {}
        }
    }
    for place in &inventory.namespaces {
        let labels = BTreeMap::deserialize(&place["metadata"]["labels"]).unwrap_or_default();
        catalog.namespaces.insert(name(place).to_owned(), labels);
    }
    catalog
}

/// The references that this operator will refuse. garage-operator allows more, because it has no `bucketScope`.
fn access(inventory: &Inventory, catalog: &Catalog, object: &Value, found: &mut Findings) {
    let is_adopted =
        condition(object, ConditionType::Adopted.as_str()).is_some_and(|it| it["status"] == "True");
    for problem in parse(object).map_or_default(|it| it.forbidden(catalog)) {
        let what = format!("{}: {}", title(object), problem.message);
        if !inventory.is_switched() {
            found
                .warnings
                .push(format!("{what}. Do that after the switch; its access does not change until then"));
        } else if !is_adopted {
            found
                .decisions
                .push(format!("{what}. Do that before you accept its differences, or it loses that access"));
        }
    }
}
