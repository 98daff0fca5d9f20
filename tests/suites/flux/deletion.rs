//! What the protection from deletion keeps, and the way back without it.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::suite::TestResult;
use serde_json::json;

use super::repository::{Repository, fails_with};
use crate::buckets::support::CLUSTER;
use crate::steps::{eventually, manual};

const REFUSAL: &str = "protected from deletion";

pub(crate) async fn a_typo_with_force_deletes_nothing(bed: Arc<Bed>) -> TestResult {
    let mut git = Repository::applied(bed).await?;
    let (load, before, correct) = (git.write().await?, git.identities().await?, git.objects.clone());
    git.serving = git.with(&json!({"force": true}));
    for (name, typo) in [
        ("photos-app", json!({"deletionPolicy": "retain"})),
        ("photos", json!({"deletionPolicy": "retain"})),
        ("site-a", json!({"replication": {"consistencyMode": "Consistent"}})),
    ] {
        git.edit(name, &json!({"spec": typo}));
        fails_with(git.apply().await, &format!("{name} garage.rajsingh.info/deletion-protection-"));
        git.objects.clone_from(&correct);
    }
    git.commit().await?;
    assert_eq!(git.identities().await?, before);
    git.admin.read_back(&load).await
}

pub(crate) async fn a_pruned_namespace_keeps_serving_also_without_the_operator(bed: Arc<Bed>) -> TestResult {
    let mut git = Repository::applied(bed.clone()).await?;
    let (load, before) = (git.write().await?, git.identities().await?);
    // Only the label is left to protect them.
    for name in ["objects", "site-a"] {
        git.edit(name, &json!({"metadata": {"annotations": null}}));
    }
    git.commit().await?;
    git.admin.await_protection().await?;
    let operator = "kubectl -n garage-holdfast";
    bed.shell(&format!("{operator} scale deployment --all --replicas=0 && {operator} wait pods --all --for=delete --timeout=5m")).await?;
    let pruned = git.flux(&git.serving, &[], &git.objects, "").await;
    let of_claims = git.admin.kubectl("delete pvc --all --wait=false").await;
    bed.shell(&format!(
        "{operator} scale deployment --all --replicas=1 && {operator} rollout status deployment --timeout=5m"
    ))
    .await?;
    fails_with(pruned, REFUSAL);
    fails_with(of_claims, REFUSAL);
    assert_eq!(
        git.admin.kubectl("get namespaces objects gallery -o jsonpath={.items[*].status.phase}").await?,
        "Active Active"
    );
    assert_eq!(git.identities().await?, before);
    git.admin.read_back(&load).await?;
    git.commit().await.map(drop)
}

pub(crate) async fn a_site_whose_namespace_was_deleted_names_its_volumes_and_returns(
    bed: Arc<Bed>,
) -> TestResult {
    let git = Repository::applied(bed.clone()).await?;
    let (admin, world) = (&git.admin, git.world().await?);
    let (load, before, credentials) =
        (git.write().await?, git.identities().await?, world.data("photos-app").await?);
    // The policies for namespaces do not apply while an API server cannot read the protected objects.
    bed.shell("kubectl get validatingadmissionpolicybindings -o name | grep namespaces-of | xargs -r kubectl delete").await?;
    eventually("the deletion", async || admin.kubectl("delete namespace objects --wait=false").await).await?;
    admin
        .kubectl("wait namespace/objects --for=condition=NamespaceDeletionContentFailure --timeout=5m")
        .await?;
    assert_eq!(git.identities().await?, before);

    for step in manual("deletion-protection.md", "The namespace is being deleted")? {
        bed.shell(&step).await?;
    }
    git.apply().await?;
    let waiting = world.wait_message(CLUSTER, "site-a", "6 released volumes").await?;
    let message = holdfast_tests::site::condition(&waiting, "Ready")["message"].as_str().unwrap();
    assert!(!message.contains("add a volume"), "{message}");
    bed.shell(message.split('`').find(|it| it.starts_with("kubectl patch")).unwrap()).await?;
    git.commit().await?;
    assert!(world.data("photos-app").await? == credentials, "the application has other credentials");
    admin.read_back_from_members(&load).await
}
