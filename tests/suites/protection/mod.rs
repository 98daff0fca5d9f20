//! Ordinary mistakes on a site with members on claims cost neither data nor quorum, and can be undone.

mod policies;

use std::sync::Arc;

use crate::steps::{Admin, Result, WITHIN, eventually};
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims::{self, CLASS, FIRST};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::{Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use policies::{
    a_client_certificate_of_version_1_is_accepted, a_hold_stops_its_member_only_behind_a_closed_budget,
    a_pod_passes_restricted_with_the_profile_of_its_container,
    a_replacement_tries_its_pod_claims_and_image_before_it_stops_the_member,
    a_rollout_waits_while_the_next_pod_is_refused_and_accepts_what_a_policy_adds,
    a_sidecar_does_not_keep_a_restore_from_ending, evictions_wait_for_the_proof_of_a_replacement,
    the_administrator_of_a_namespace_can_use_the_plugin,
};
use serde_json::{Value, json};

const MEMBER: &str = "site-a-storage-0";

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options::default(),
        vec![
            test!(Ci, a_suspended_site_allows_no_eviction),
            test!(Soak, no_node_may_go_down_while_a_secret_of_the_members_is_missing),
            test!(Ci, a_pod_passes_restricted_with_the_profile_of_its_container),
            test!(Ci, a_client_certificate_of_version_1_is_accepted),
            test!(Ci, the_administrator_of_a_namespace_can_use_the_plugin),
            test!(Ci, a_replacement_tries_its_pod_claims_and_image_before_it_stops_the_member),
            // The claims keep their larger request, so this follows the test that limits storage.
            test!(Soak, a_size_that_was_never_granted_is_reported_and_can_be_taken_back),
            test!(Ci, evictions_wait_for_the_proof_of_a_replacement),
            test!(Ci, a_hold_stops_its_member_only_behind_a_closed_budget),
            test!(Ci, a_sidecar_does_not_keep_a_restore_from_ending),
            test!(Ci, a_drain_does_not_evict_a_member_whose_claim_was_deleted),
            test!(Ci, members_that_share_a_node_are_evicted_one_at_a_time),
            test!(Soak, an_existing_claim_in_the_default_group_leaves_the_site_ready),
            test!(Ci, a_rollout_waits_while_the_next_pod_is_refused_and_accepts_what_a_policy_adds),
            test!(Ci, claims_are_deleted_only_if_the_spec_says_so_when_the_site_is_deleted),
            test!(Ci, a_drain_of_a_shared_node_ends_and_a_prune_that_begins_with_the_site_erases_nothing),
        ],
    )
}

/// A site with a member on each of three Nodes.
async fn up(bed: &Arc<Bed>) -> Result<Admin> {
    let mut site = Site::on_claims(assets::GARAGE);
    site.spec = json!({"network": {"rpcTimeout": "7s"}});
    site.ensure_up(bed).await?;
    let admin = Admin { bed: bed.clone(), site };
    admin.edit(json!({"maintenance": null})).await?;
    admin.kubectl("delete resourcequotas --all").await?;
    Ok(admin)
}

/// The same site when it allows one eviction.
async fn spread(bed: &Arc<Bed>) -> Result<Admin> {
    let admin = up(bed).await?;
    admin.await_eviction_allowed(MEMBER).await?;
    Ok(admin)
}

/// The same site with its budget turned off. Its members need not have caught up.
async fn without_a_budget(bed: &Arc<Bed>) -> Result<Admin> {
    let admin = up(bed).await?;
    admin.edit(json!({"storage": {"podDisruptionBudget": {"enabled": false}}})).await?;
    prints(&admin, "get pdb -o name", "").await?;
    Ok(admin)
}

/// A site of its own with two members on `kn-11`.
async fn crowded(bed: &Arc<Bed>) -> Result<Admin> {
    let storage =
        json!({"podDisruptionBudget": {"minAvailable": 2}, "pvcRetentionPolicy": {"whenDeleted": "Delete"}});
    on_two_nodes(bed, "crowded", ["kn-11", "kn-12"], &storage).await
}

async fn on_two_nodes(
    bed: &Arc<Bed>,
    namespace: &str,
    [shared, other]: [&str; 2],
    storage: &Value,
) -> Result<Admin> {
    let mut site = Site::on_claims(assets::GARAGE);
    namespace.clone_into(&mut site.namespace);
    site.claim_nodes = [shared, shared, other].map(str::to_owned).to_vec();
    site.spec = json!({"network": {"rpcTimeout": "7s"}, "replication": {"allowSharedNodes": true}, "storage": storage});
    if site.get(&bed.client).await.is_err() {
        bed.ensure_operator().await?;
        for (node, set) in [(shared, FIRST), (shared, "second"), (other, FIRST)] {
            claims::add_volumes(bed, node, set).await?;
        }
        bed.apply(&site.manifest()?).await?;
        site.wait_up_within(bed, WITHIN).await?;
    }
    Ok(Admin { bed: bed.clone(), site })
}

/// Waits until a condition's JSON contains these words.
async fn wait_condition_contains(admin: &Admin, kind: &str, words: &[&str]) -> Result<()> {
    let has_words = |object: &Value| {
        let reported = condition(object, kind).to_string();
        if words.iter().all(|it| reported.contains(it)) { Ok(()) } else { Err(reported) }
    };
    Ok(admin.site.wait(&admin.bed, &format!("{words:?} in {kind}"), WITHIN, has_words).await?)
}

/// Waits until kubectl prints exactly this.
async fn prints(admin: &Admin, words: &str, expected: &str) -> Result<()> {
    eventually(&format!("kubectl {words} prints {expected:?}"), async || {
        let printed = admin.kubectl(words).await?;
        if printed == expected { Ok(()) } else { Err(printed.into()) }
    })
    .await
}

async fn await_eviction_refused(admin: &Admin) -> Result<()> {
    eventually("a budget refuses the eviction", async || {
        if admin.eviction_is_refused(MEMBER).await? { Ok(()) } else { Err("it is allowed".into()) }
    })
    .await
}

/// Runs one of the commands that the refusal of this deletion quotes.
async fn follow_refusal(admin: &Admin, deletion: &str, index: usize) -> Result<()> {
    let refusal = admin.kubectl(deletion).await.expect_err(deletion).to_string();
    let mut commands = refusal.split('`').filter(|it| it.starts_with("kubectl label"));
    Ok(admin.bed.shell(commands.nth(index).ok_or(refusal.clone())?).await.map(drop)?)
}

async fn a_suspended_site_allows_no_eviction(bed: Arc<Bed>) -> TestResult {
    let admin = spread(&bed).await?;
    admin.edit(json!({"maintenance": {"suspended": true}})).await?;
    await_eviction_refused(&admin).await
}

async fn no_node_may_go_down_while_a_secret_of_the_members_is_missing(bed: Arc<Bed>) -> TestResult {
    let admin = spread(&bed).await?;
    let encoded = admin.kubectl("get secret site-a-rpc-secret -o jsonpath={.data.rpc-secret}").await?;
    admin.kubectl("delete secret site-a-rpc-secret").await?;
    // Secrets are not watched.
    admin.kubectl("label garagecluster site-a secret=deleted").await?;
    let refused = async {
        wait_condition_contains(&admin, "DisruptionAllowed", &["\"False\"", "Secret site-a-rpc-secret"])
            .await?;
        await_eviction_refused(&admin).await
    };
    let refused = refused.await;
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "data": {"rpc-secret": encoded},
        "metadata": {"name": "site-a-rpc-secret", "namespace": admin.site.namespace}});
    bed.apply(&secret.to_string()).await?;
    refused?;
    admin.await_eviction_allowed(MEMBER).await
}

async fn a_size_that_was_never_granted_is_reported_and_can_be_taken_back(bed: Arc<Bed>) -> TestResult {
    let admin = spread(&bed).await?;
    let layout = "get garagecluster site-a -o jsonpath={.status.layoutVersion}";
    let before = admin.kubectl(layout).await?;
    admin.edit(json!({"storage": {"data": {"size": "5Ti"}}})).await?;
    wait_condition_contains(&admin, "NodeLocalPoolsReady", &["has 5Gi instead of 5Ti"]).await?;
    admin.edit(json!({"storage": {"data": {"size": "5Gi"}}})).await?;
    prints(&admin, "get garagenodes -o jsonpath={.items[*].spec.storage.data.size}", "5Gi 5Gi 5Gi").await?;
    assert_eq!(admin.kubectl(layout).await?, before);
    Ok(())
}

async fn a_drain_does_not_evict_a_member_whose_claim_was_deleted(bed: Arc<Bed>) -> TestResult {
    let admin = without_a_budget(&bed).await?;
    let deletion = format!("delete pvc data-{MEMBER}-0 --wait=false");
    admin.await_protection().await?;
    follow_refusal(&admin, &deletion, 0).await?;
    admin.await_no_protection().await?;
    admin.kubectl(&deletion).await?;
    wait_condition_contains(&admin, "DisruptionAllowed", &["\"False\"", "was deleted"]).await?;
    let refused = await_eviction_refused(&admin).await;
    // The tests that follow have a site of their own.
    admin.kubectl("delete garagecluster site-a").await?;
    refused
}

async fn members_that_share_a_node_are_evicted_one_at_a_time(bed: Arc<Bed>) -> TestResult {
    let admin = crowded(&bed).await?;
    wait_condition_contains(&admin, "DisruptionAllowed", &["NoSpareNode", "kn-11"]).await?;
    let budget = eventually("the budget opens", async || {
        let budget = admin
            .kubectl("get pdb site-a -o jsonpath={.spec.minAvailable}/{.status.disruptionsAllowed}")
            .await?;
        if budget.ends_with("/0") { Err(budget.into()) } else { Ok(budget) }
    });
    assert_eq!(budget.await?, "2/1");
    Ok(())
}

async fn an_existing_claim_in_the_default_group_leaves_the_site_ready(bed: Arc<Bed>) -> TestResult {
    let admin = crowded(&bed).await?;
    let member = admin.member_on("kn-12").await?;
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "own", "namespace": "crowded"},
        "spec": {"storageClassName": CLASS, "accessModes": ["ReadWriteOnce"], "volumeName": "kn-12-first-data",
            "resources": {"requests": {"storage": "5Gi"}}},
    });
    admin.run(&format!("hold {member} --unverified --yes"), 0).await?;
    admin.hold_reason("Stopped").await?;
    admin.kubectl(&format!("delete pvc data-{member}-0")).await?;
    admin.kubectl(r#"patch pv kn-12-first-data --type=merge -p {"spec":{"claimRef":null}}"#).await?;
    bed.apply(&claim.to_string()).await?;
    let existing = r#"[{"op":"replace","path":"/spec/storage/data","value":{"existingClaim":"own"}}]"#;
    admin.kubectl(&format!("patch garagenode {member} --type=json -p {existing}")).await?;
    let claim_of_template = "jsonpath={.spec.template.spec.volumes[*].persistentVolumeClaim.claimName}";
    prints(&admin, &format!("get statefulset {member} -o {claim_of_template}"), "own").await?;
    admin.run("release", 0).await?;
    admin.hold_reason("InService").await?;
    wait_condition_contains(&admin, "NodeLocalPoolsReady", &["Converged"]).await
}

async fn scale_operator(bed: &Bed, replicas: usize) -> Result<()> {
    bed.kubectl(&["-n", NAMESPACE, "scale", "deployment", NAMESPACE, &format!("--replicas={replicas}")])
        .await?;
    eventually("the operator has scaled", async || {
        let pods = bed.kubectl(&["-n", NAMESPACE, "get", "pods", "-o", "name"]).await?;
        if pods.lines().count() == replicas { Ok(()) } else { Err(pods.into()) }
    })
    .await
}

async fn claims_are_deleted_only_if_the_spec_says_so_when_the_site_is_deleted(bed: Arc<Bed>) -> TestResult {
    let admin = crowded(&bed).await?;
    let claims = "get pvc -o jsonpath={.items[*].metadata.uid}{.items[*].metadata.deletionTimestamp}";
    let before = admin.kubectl(claims).await?;
    let existing = admin.kubectl("get pvc --field-selector=metadata.name=own -o name").await?;

    scale_operator(&bed, 0).await?;
    admin.edit(json!({"storage": {"pvcRetentionPolicy": {"whenDeleted": "Retain"}}})).await?;
    admin.kubectl("delete garagecluster site-a --cascade=foreground --wait=false").await?;
    prints(&admin, "get statefulsets,pods -o name", "").await?;
    assert_eq!(admin.kubectl(claims).await?, before, "without an operator");
    scale_operator(&bed, 1).await?;
    prints(&admin, "get garageclusters -o name", "").await?;
    assert_eq!(admin.kubectl(claims).await?, before, "with whenDeleted: Retain");

    eventually("the site is applied", async || Ok(bed.apply(&admin.site.manifest()?).await?)).await?;
    prints(&admin, "get statefulsets -o jsonpath={.items[*].spec.replicas}", "1 1 1").await?;
    eventually("the site has its finalizer", async || {
        let finalizers = admin.kubectl("get garagecluster site-a -o jsonpath={.metadata.finalizers}").await?;
        if finalizers.contains("delete-claims") { Ok(()) } else { Err(finalizers.into()) }
    })
    .await?;
    admin.kubectl("delete garagecluster site-a --timeout=10m").await?;
    prints(&admin, "get pvc -o name", &existing).await
}

/// The site has no setting, and its volumes cannot move.
async fn a_drain_of_a_shared_node_ends_and_a_prune_that_begins_with_the_site_erases_nothing(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = on_two_nodes(&bed, "pruned", ["kn-21", "kn-22"], &json!({})).await?;
    admin.await_protection().await?;
    admin.run("verify --wait", 0).await?;
    admin.kubectl("drain kn-21 --ignore-daemonsets --delete-emptydir-data --timeout=5m").await?;
    assert!(!admin.drains("kn-22").await?);

    let claims = "get pvc -o jsonpath={.items[*].metadata.uid}{.items[*].metadata.deletionTimestamp}";
    let before = admin.kubectl(claims).await?;
    admin.kubectl("delete garagecluster site-a --cascade=foreground --timeout=5m").await?;
    eventually("the deletion begins", async || admin.kubectl("delete namespace pruned --wait=false").await)
        .await?;
    admin
        .kubectl("wait namespace/pruned --for=condition=NamespaceDeletionContentFailure --timeout=5m")
        .await?;
    assert_eq!(admin.kubectl(claims).await?, before);
    for claim in admin.kubectl("get pvc -o name").await?.lines() {
        follow_refusal(&admin, &format!("delete {claim} --wait=false"), 1).await?;
    }
    admin.kubectl("delete pvc --all --timeout=5m").await.map(drop)
}
