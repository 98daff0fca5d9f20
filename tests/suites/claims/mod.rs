//! Members on claims on the simulated kubelet: what an administrator does to them, also by mistake.
//!
//! The tests of the default group continue where the one before ended. The last one has a site of its own.

use std::sync::{Arc, OnceLock};

use crate::steps::{Admin, Result, WITHIN, eventually};
use holdfast_tests::bed::tools::workspace;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims::{self, CLASS, FIRST};
use holdfast_tests::load::Load;
use holdfast_tests::site::{Member, Pool, Site, condition, yaml};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use nix::sys::signal::Signal;
use serde_json::json;

/// An image of the simulated kubelet that has a shell.
const SHELL: &str = "--image docker.io/alpine/kubectl:1.34.2";
const OBJECTS: usize = 20;
const FROZEN: &str = "no claim may be created now";

/// What was written to the default group before anything happened.
static WRITTEN: OnceLock<Load> = OnceLock::new();

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Soak, the_example_comes_up_and_its_members_find_each_other_after_a_restart_of_all),
            test!(Soak, a_new_data_claim_is_refilled_and_the_old_volume_outlives_its_reclaim_policy),
            test!(Soak, claims_that_were_replaced_by_hand_lead_to_a_replacement_of_the_identity),
            test!(Soak, claims_are_expanded_and_the_group_grows_but_does_not_lose_members),
            test!(Soak, an_existing_claim_beside_a_pool_is_replaced_when_its_node_is_deleted),
        ],
    )
}

fn admin(bed: &Arc<Bed>) -> Admin {
    Admin { bed: bed.clone(), site: Site::on_claims(assets::GARAGE) }
}

/// Writes objects of one block each.
async fn write(admin: &Admin) -> Result<Load> {
    let load = Load::new(Arc::new(admin.site.store(&admin.site.members(&admin.bed).await?, "before").await?));
    load.write(OBJECTS as u64, 40_000).await?;
    Ok(load)
}

/// Reads them back through the Pods that run now.
fn written() -> Result<&'static Load> {
    Ok(WRITTEN.get().ok_or("not run: an earlier test failed")?)
}

fn blocks(bed: &Bed, node: &str, set: &str) -> Result<usize> {
    Ok(bed.disks.blocks(node, &claims::path(set, "data"))?.len())
}

/// Runs `step` once the hold has noticed that Garage on `node` is frozen, and then lets Garage continue.
async fn while_frozen<T, F: Future<Output = Result<T>>>(
    admin: &Admin,
    node: &str,
    step: impl FnOnce() -> F,
) -> Result<T> {
    let member = admin.site.member(&admin.bed, node).await?;
    admin.bed.signal(&admin.site.namespace, &member, Signal::SIGSTOP)?;
    let outcome = async {
        admin.hold_reason("QuorumLost").await?;
        step().await
    }
    .await;
    admin.bed.signal(&admin.site.namespace, &member, Signal::SIGCONT)?;
    outcome
}

async fn the_example_comes_up_and_its_members_find_each_other_after_a_restart_of_all(
    bed: Arc<Bed>,
) -> TestResult {
    bed.ensure_operator().await?;
    let admin = admin(&bed);
    let site = &admin.site;
    site.prepare(&bed).await?;
    admin.kubectl("create namespace objects").await?;
    admin
        .kubectl(&format!("create secret generic site-a-admin --from-literal=admin-token={}", site.token))
        .await?;
    // A proof waits for two RPC timeouts, which are 60 s by default.
    let example = std::fs::read_to_string(workspace().join("examples/claims.yaml"))?
        + "  network: {rpcTimeout: 10s}\n  admin: {adminTokenSecretRef: {name: site-a-admin, key: admin-token}}\n";
    let (_, warnings) =
        bed.kubectl_with_warnings(&["apply", "--server-side", "-f", "-"], Some(&example)).await?;
    assert_eq!(warnings, "");
    site.wait_up_within(&bed, WITHIN).await?;
    let load = write(&admin).await?;

    let identity = site.identity(&bed, &site.garage_node(0)).await?;
    admin.restart_all().await?;
    assert_eq!(site.identity(&bed, &site.garage_node(0)).await?, identity);
    admin.read_back_from_members(WRITTEN.get_or_init(|| load)).await
}

async fn a_new_data_claim_is_refilled_and_the_old_volume_outlives_its_reclaim_policy(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(&bed);
    let (member, other) = (admin.member_on("kn-2").await?, admin.member_on("kn-3").await?);
    let (identity, old) = (admin.site.identity(&bed, &member).await?, "kn-2-first-data");
    admin
        .kubectl(&format!(
            r#"patch pv {old} --patch {{"spec":{{"persistentVolumeReclaimPolicy":"Delete"}}}}"#
        ))
        .await?;
    let replace_claims = format!("replace-claims {member}-0 --new data {SHELL}");
    assert!(admin.run(&format!("{replace_claims} --yes"), 3).await?.contains("is not out of service"));

    admin.prove().await?;
    admin.run(&format!("hold {member}"), 0).await?;
    admin.wait_for("hold").await?;
    assert!(admin.eviction_is_refused(&other).await?);
    assert!(admin.run(&format!("{replace_claims} --dry-run"), 0).await?.contains(old));
    assert!(admin.run(&replace_claims, 3).await?.contains("add --yes"));
    let command = format!("{replace_claims} --yes");
    let reason = format!("the site may need the disks of {member}, because another member is down");
    // Another member answers late. The command changes nothing until it answers again.
    let mut running = while_frozen(&admin, "kn-3", async || {
        let mut running = admin.start(&command)?;
        running.prints(&format!("for the hold to allow this: {reason}")).await?;
        assert_eq!(admin.volume_of(&format!("data-{member}-0")).await?, old);
        Ok(running)
    })
    .await?;
    running.prints("is deleted and created again").await?;
    running.ends(0).await?;
    // A member that stays silent is a reason to refuse.
    let refusal = while_frozen(&admin, "kn-3", async || admin.run(&command, 3).await).await?;
    assert!(refusal.contains(&format!("error: {reason}")), "{refusal}");
    admin.wait_for("hold").await?;
    assert!(admin.run(&command, 0).await?.contains("is already deleted"));
    assert_eq!(
        admin.kubectl(&format!("get pv {old} -o jsonpath={{.spec.persistentVolumeReclaimPolicy}}")).await?,
        "Retain"
    );

    // No volume is free yet.
    admin.run("release", 0).await?;
    let claim = format!("data-{member}-0");
    let names_the_claim = |object: &serde_json::Value| {
        let ready = condition(object, "NodeLocalPoolsReady").to_string();
        if ready.contains(&claim) { Ok(()) } else { Err(ready) }
    };
    admin.site.wait(&bed, "a condition that names the pending claim", WITHIN, names_the_claim).await?;
    admin.run("status", 0).await?;
    claims::add_volumes(&bed, "kn-2", "second").await?;
    admin.wait_for("release").await?;
    assert_eq!(admin.site.identity(&bed, &member).await?, identity);

    admin.kept(&[old], "Needed").await?;
    admin.prove().await?;
    admin.kept(&[old], "MayBeDeleted").await?;
    assert_eq!((blocks(&bed, "kn-2", FIRST)?, blocks(&bed, "kn-2", "second")?), (OBJECTS, OBJECTS));
    admin.kubectl(&format!("delete pv {old} kn-2-second-metadata")).await?;
    admin.await_eviction_allowed(&other).await?;
    admin.read_back_from_members(written()?).await
}

async fn claims_that_were_replaced_by_hand_lead_to_a_replacement_of_the_identity(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(&bed);
    let (member, other) = (admin.member_on("kn-3").await?, admin.member_on("kn-1").await?);
    let old = admin.site.identity(&bed, &member).await?;
    claims::add_volumes(&bed, "kn-3", "second").await?;
    admin.lift_protection().await?;
    admin.kubectl(&format!("delete pvc metadata-{member}-0 data-{member}-0 --wait=false")).await?;
    admin.kubectl(&format!("delete pod {member}-0")).await?;
    let request = format!("node-local-replace-identity={member}/{old}");
    let names_the_request = |object: &serde_json::Value| {
        let conditions = object["status"]["conditions"].to_string();
        if conditions.contains(&request) { Ok(()) } else { Err(conditions) }
    };
    admin.site.wait(&bed, "a condition that names the request", WITHIN, names_the_request).await?;
    admin.run("status", 0).await?;
    assert!(admin.eviction_is_refused(&other).await?);
    assert_eq!(admin.site.identity(&bed, &member).await?, old, "only a replacement changes the record");
    admin.replace(&member).await?;
    admin.prove().await?;
    assert_eq!(blocks(&bed, "kn-3", "second")?, OBJECTS);
    admin.read_back_from_members(written()?).await
}

async fn claims_are_expanded_and_the_group_grows_but_does_not_lose_members(bed: Arc<Bed>) -> TestResult {
    let mut admin = admin(&bed);
    claims::add_volumes(&bed, "kn-4", FIRST).await?;
    admin.site.claim_nodes.push("kn-4".to_owned());
    admin.kubectl("scale garagecluster site-a --replicas=4").await?;
    let fourth = admin.site.garage_node(3);
    eventually("the fourth member has a role", async || {
        let identity = admin.site.identity(&bed, &fourth).await?;
        let roles = admin.site.role_ids(&admin.site.member(&bed, "kn-1").await?).await?;
        if roles.contains(&identity) { Ok(()) } else { Err(format!("{roles:?}").into()) }
    })
    .await?;
    admin.site.wait_up_within(&bed, WITHIN).await?;
    let lowered = admin.kubectl("scale garagecluster site-a --replicas=2").await;
    assert!(lowered.as_ref().is_err_and(|error| error.to_string().contains("V31")), "{lowered:?}");

    let pods = |members: Vec<Member>| members.into_iter().map(|member| member.uid).collect::<Vec<_>>();
    let before = pods(admin.site.members(&bed).await?);
    admin.edit(json!({"storage": {"data": {"size": "6Gi"}}})).await?;
    eventually("every data claim is expanded", async || {
        let sizes = admin.kubectl("get pvc -o jsonpath={.items[*].spec.resources.requests.storage}").await?;
        if sizes == "6Gi 6Gi 6Gi 6Gi 1Gi 1Gi 1Gi 1Gi" { Ok(()) } else { Err(sizes.into()) }
    })
    .await?;
    assert_eq!(pods(admin.site.members(&bed).await?), before, "an expansion restarts no member");
    admin.read_back_from_members(written()?).await?;

    admin.kubectl("delete garagecluster site-a --cascade=foreground --timeout=10m").await?;
    assert_eq!(admin.kubectl("get pvc -o name").await?.lines().count(), 8, "claims are retained by default");
    Ok(())
}

/// Refuses the creation of claims, except in a dry run. Returns when that applies to a copy of the claim `existing`.
async fn freeze_claims(admin: &Admin, existing: &str) -> Result<()> {
    let version = "admissionregistration.k8s.io/v1";
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["persistentvolumeclaims"]});
    let policy = json!({
        "apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "frozen"},
        "spec": {"matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "request.dryRun", "reason": "Forbidden", "message": FROZEN}]},
    });
    let binding = json!({
        "apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": "frozen"},
        "spec": {"policyName": "frozen", "validationActions": ["Deny"]},
    });
    admin.bed.apply(&yaml(&[policy, binding])?).await?;
    // Admission comes before the check for an object of the same name, so this never creates one.
    let copy = admin.kubectl(&format!("get pvc {existing} -o json")).await?;
    eventually("the policy applies", async || {
        match admin.bed.kubectl_with(&["create", "-f", "-"], Some(&copy)).await {
            Err(error) if error.to_string().contains(FROZEN) => Ok(()),
            other => Err(format!("{other:?}").into()),
        }
    })
    .await
}

async fn an_existing_claim_beside_a_pool_is_replaced_when_its_node_is_deleted(bed: Arc<Bed>) -> TestResult {
    bed.ensure_operator().await?;
    let mut site = Site::new(assets::GARAGE);
    "mixed".clone_into(&mut site.namespace);
    site.pools = vec![Pool::new("fast", &["kn-11"])];
    site.claim_nodes = vec!["kn-12".to_owned(), "kn-13".to_owned()];
    // Without `layoutPolicy: Manual`, with which the pool's member would get no role.
    site.spec = json!({"storage": {"replicas": 0}, "network": {"rpcTimeout": "10s"}});
    site.prepare(&bed).await?;
    bed.apply(&site.manifest()?).await?;
    for (name, node) in [("attic", "kn-12"), ("cellar", "kn-13")] {
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": format!("{name}-disk"), "namespace": "mixed"},
            "spec": {"storageClassName": CLASS, "accessModes": ["ReadWriteOnce"], "volumeName": format!("{node}-first-data"),
                "resources": {"requests": {"storage": "5Gi"}}},
        });
        let member = json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode", "metadata": {"name": name, "namespace": "mixed"},
            "spec": {"clusterRef": {"name": site.name}, "zone": "rack-1", "capacity": "1Gi", "storage": {
                "metadata": {"size": "1Gi", "storageClassName": CLASS}, "data": {"existingClaim": format!("{name}-disk")}}},
        });
        bed.apply(&yaml(&[claim, member])?).await?;
    }
    site.wait_up_within(&bed, WITHIN).await?;
    let admin = Admin { bed: bed.clone(), site };
    let load = write(&admin).await?;

    bed.agent("kn-13")?.power_off().await;
    admin.kubectl("delete node kn-13").await?;
    admin.run("hold cellar --unverified --yes", 0).await?;
    admin.kubectl("wait --for=delete pod/cellar-0 --timeout=10m").await?;
    admin.hold_reason("TerminationUnconfirmed").await?;
    admin.run("status", 0).await?;
    assert!(admin.run("replace-claims cellar --new data --yes", 3).await?.contains("--new all"));

    // The command learns of a quota from a dry run, and deletes nothing.
    let command = "replace-claims cellar --new all --yes";
    admin.kubectl("create quota none --hard=persistentvolumeclaims=0").await?;
    admin
        .kubectl("wait quota/none --for=jsonpath={.status.hard.persistentvolumeclaims}=0 --timeout=10m")
        .await?;
    assert!(admin.run(command, 3).await?.contains("exceeded quota"));
    assert_eq!(admin.volume_of("metadata-cellar-0").await?, "kn-13-first-metadata");
    assert_eq!(admin.volume_of("cellar-disk").await?, "kn-13-first-data");
    admin.kubectl("delete quota none").await?;

    // A refusal that the dry run does not show interrupts the command after it has deleted the old claims.
    freeze_claims(&admin, "cellar-disk").await?;
    assert!(eventually("the command is interrupted", || admin.run(command, 1)).await?.contains(FROZEN));
    assert_eq!(admin.kubectl("get pvc cellar-disk --ignore-not-found -o name").await?, "");
    admin.kubectl("delete validatingadmissionpolicybinding frozen").await?;
    eventually("the command continues", || admin.run(command, 0)).await?;

    claims::add_volumes(&bed, "kn-14", FIRST).await?;
    admin.release_and_replace("cellar").await?;
    assert_eq!(admin.volume_of("cellar-disk").await?, "kn-14-first-data");
    admin.prove().await?;
    admin.kept(&["kn-13-first-data", "kn-13-first-metadata"], "MayBeDeleted").await?;
    assert_eq!(blocks(&bed, "kn-14", FIRST)?, OBJECTS);
    admin.read_back_from_members(&load).await
}
