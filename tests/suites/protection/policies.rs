//! Policies, quotas and restricted users stop no member that could not return, and hold up nothing without a reason.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::policies::{self, INJECTED};
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::{MEMBER, crowded, up, without_a_budget};
use crate::steps::{Admin, Result, eventually};

/// An image of the simulated kubelet that has a shell.
const SHELL: &str = "docker.io/alpine/kubectl:1.34.2";
const RECORD: &str =
    r"get garagecluster site-a -o jsonpath={.metadata.annotations.garage\.rajsingh\.info/replace-disk}";

impl Admin {
    async fn set_quota(&self, hard: Value) -> Result<()> {
        Ok(policies::set_quota(&self.bed, &self.site.namespace, &hard).await?)
    }

    /// Changes when a member's Pod is deleted.
    async fn pods(&self) -> Result<String> {
        self.kubectl("get pods -l garage.rajsingh.info/tier -o jsonpath={.items[*].metadata['uid','deletionTimestamp']}").await
    }

    /// Waits until a condition's message has one of these texts, or a member is stopped. Returns the message.
    async fn says_before_a_stop(&self, kind: &str, texts: &[&str], pods: &str) -> Result<String> {
        eventually(&format!("{kind} says {texts:?}"), async || {
            let site = json!(self.site.get(&self.bed.client).await?);
            let message = condition(&site, kind)["message"].as_str().unwrap_or_default().to_owned();
            let is_decided = texts.iter().any(|text| message.contains(text)) || self.pods().await? != pods;
            if is_decided { Ok(message) } else { Err(message.into()) }
        })
        .await
    }
}

pub(crate) async fn a_pod_passes_restricted_with_the_profile_of_its_container(bed: Arc<Bed>) -> TestResult {
    up(&bed).await?;
    let example = holdfast_tests::bed::tools::workspace().join("examples/claims.yaml");
    // Without a user, as where the cluster assigns one. No volume has the class, so no Garage starts.
    let container = json!({"runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"}});
    bed.shell(&format!(
        "set -e; kubectl create namespace strict
         kubectl label namespace strict pod-security.kubernetes.io/enforce=restricted
         sed 's/^  storage:/&\\n    containerSecurityContext: {container}/; s/namespace: objects/namespace: strict/; s/Name: local/Name: none/' '{}' | kubectl apply -f -",
        example.display()
    ))
    .await?;
    let outcome = eventually("a Pod is created or refused", async || {
        let seen = bed
            .shell("kubectl -n strict get pods -o name; kubectl -n strict get garagecluster site-a -o yaml")
            .await?;
        if seen.starts_with("pod/") || seen.contains("violates PodSecurity") {
            Ok(seen)
        } else {
            Err(seen.into())
        }
    })
    .await?;
    bed.kubectl(&["-n", "strict", "delete", "garagecluster", "site-a"]).await?;
    assert!(outcome.starts_with("pod/"), "{outcome}");
    Ok(())
}

pub(crate) async fn a_client_certificate_of_version_1_is_accepted(bed: Arc<Bed>) -> TestResult {
    let admin = up(&bed).await?;
    let (plane, folder) = (&bed.control_plane, bed.root.display());
    let authority = format!(
        "-CA '{}' -CAkey '{}' -out old.crt",
        plane.certificates.ca.display(),
        plane.certificates.ca_key.display()
    );
    // OpenSSL makes version 1 by default before 3.2, and on request since.
    let shown = bed
        .shell(&format!(
            "set -e; cd '{folder}'; openssl genrsa -out old.key 2048
             request='-new -key old.key -subj /O=system:masters/CN=old'
             openssl req $request -x509v1 {authority} || openssl req $request | openssl x509 -req -set_serial 1 {authority}
             openssl x509 -in old.crt -noout -text"
        ))
        .await?;
    assert!(shown.contains("Version: 1 "), "{shown}");
    for embed in [false, true] {
        bed.shell(&format!(
            "set -e; cd '{folder}'; cp '{}' old.yaml; export KUBECONFIG=$PWD/old.yaml
             kubectl config set-credentials old --client-certificate=old.crt --client-key=old.key --embed-certs={embed}
             kubectl config set-context --current --user=old; kubectl get nodes",
            plane.kubeconfig.display()
        ))
        .await?;
        assert!(admin.run(&format!("status --kubeconfig {folder}/old.yaml"), 0).await?.contains("site-a"));
    }
    Ok(())
}

pub(crate) async fn the_administrator_of_a_namespace_can_use_the_plugin(bed: Arc<Bed>) -> TestResult {
    let admin = up(&bed).await?;
    bed.reinstall(&["userRoles.enabled=true"]).await?;
    let may_create_keys =
        async || bed.shell("kubectl -n objects auth can-i create garagekeys --as ops; true").await;
    admin.kubectl("create rolebinding admin --clusterrole=admin --user=ops").await?;
    assert_eq!(may_create_keys().await?.trim(), "no", "the roles grant nothing until they are bound");
    admin.kubectl("create rolebinding sites --clusterrole=garage-holdfast-sites --user=ops").await?;
    let command = "replace-disk kn-2 --pause --dry-run --as ops --as-group storage";
    let refusal = eventually("the role applies", async || {
        let refusal = admin.run(command, 1).await?;
        if refusal.contains("cannot check") { Ok(refusal) } else { Err(refusal.into()) }
    })
    .await?;
    assert!(refusal.contains("Roles for users") && !refusal.contains("--trust-status"), "{refusal}");
    for role in ["status", "volumes"] {
        admin
            .kubectl(&format!(
                "create clusterrolebinding {role} --clusterrole=garage-holdfast-{role} --group=storage"
            ))
            .await?;
    }
    eventually("the plan is shown", async || admin.run(command, 0).await).await.map(drop)
}

pub(crate) async fn a_replacement_tries_its_pod_claims_and_image_before_it_stops_the_member(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = up(&bed).await?;
    let (pods, command) = (admin.pods().await?, "replace-disk kn-2 --pause --unverified --yes --timeout 20s");
    let refusal = admin.run(&format!("{command} --image unavailable:1"), 3).await?;
    assert!(refusal.contains("on Node kn-2, the image unavailable:1 cannot be pulled"), "{refusal}");
    for (quota, words) in [
        (json!({"limits.memory": "9Gi"}), "must specify limits.memory"),
        (json!({"persistentvolumeclaims": "5"}), "the new claim"),
    ] {
        admin.set_quota(quota).await?;
        let refusal = admin.run(command, 3).await?;
        assert!(refusal.contains("nothing was changed") && refusal.contains(words), "{refusal}");
    }
    // The member's own Pod and claims make room.
    admin.set_quota(json!({"pods": "3", "persistentvolumeclaims": "6", "requests.storage": "18Gi"})).await?;
    admin.run(&format!("{command} --dry-run"), 0).await?;
    assert_eq!((admin.pods().await?, admin.kubectl(RECORD).await?), (pods, String::new()));
    admin.kubectl("delete resourcequota strict").await.map(drop)
}

pub(crate) async fn a_rollout_waits_while_the_next_pod_is_refused_and_accepts_what_a_policy_adds(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = crowded(&bed).await?;
    let pods = admin.pods().await?;
    admin.set_quota(json!({"limits.memory": "9Gi"})).await?;
    admin.run("restart", 0).await?;
    let message =
        admin.says_before_a_stop("StorageRolloutReady", &["must specify limits.memory"], &pods).await?;
    assert_eq!(admin.pods().await?, pods, "{message}");
    super::await_eviction_refused(&admin).await?;

    policies::mutate(&bed, &admin.site.namespace, SHELL).await?;
    admin.kubectl("annotate statefulsets --all policy=applies").await?;
    admin.set_quota(json!({"pods": "3"})).await?;
    // The other members would each wait minutes for the one before.
    eventually("the first member has restarted", async || {
        let added = admin.kubectl("get pods -o jsonpath={.items[*].spec.imagePullSecrets[0].name}").await?;
        if added == INJECTED { Ok(()) } else { Err(added.into()) }
    })
    .await?;
    admin.site.wait_condition(&bed, "NodeLocalPoolsReady", "True", crate::steps::WITHIN).await?;
    bed.wait_until_idle(&admin.site, crate::steps::WITHIN).await?;
    admin
        .kubectl(&format!("delete resourcequota/strict mutatingwebhookconfiguration/{INJECTED}"))
        .await
        .map(drop)
}

pub(crate) async fn evictions_wait_for_the_proof_of_a_replacement(bed: Arc<Bed>) -> TestResult {
    let admin = without_a_budget(&bed).await?;
    let run = admin.start("replace-disk kn-2 --pause --yes")?;
    eventually("the replacement has begun", async || {
        if admin.kubectl(RECORD).await?.is_empty() { Err("it has no record".into()) } else { Ok(()) }
    })
    .await?;
    drop(run);
    let (is_refused, site) = eventually("evictions are refused, or the proof is over", async || {
        let is_refused = admin.eviction_is_refused(MEMBER).await?;
        let site = json!(admin.site.get(&bed.client).await?);
        if is_refused || condition(&site, "FullyReplicated")["status"] == "True" {
            Ok((is_refused, site))
        } else {
            Err("neither".into())
        }
    })
    .await?;
    admin.run("replace-disk kn-2 --cancel --yes", 0).await?;
    assert!(is_refused, "a member could be evicted during the proof");
    let message = condition(&site, "DisruptionAllowed")["message"].to_string();
    assert!(message.contains("until the proof for replace-disk has completed"), "{message}");
    Ok(())
}

/// It leaves the member on `kn-2` held.
pub(crate) async fn a_hold_stops_its_member_only_behind_a_closed_budget(bed: Arc<Bed>) -> TestResult {
    let admin = without_a_budget(&bed).await?;
    let (pods, member) = (admin.pods().await?, admin.site.member(&bed, "kn-2").await?);
    admin.site.admin_post(&member, "CreateMetadataSnapshot?node=self", Value::Null).await?;
    admin.set_quota(json!({"count/poddisruptionbudgets.policy": "0"})).await?;
    admin.run("verify --wait", 0).await?;
    admin.run("hold kn-2", 0).await?;
    let message = admin.says_before_a_stop("NodeLocalOutOfService", &["exceeded quota"], &pods).await?;
    assert_eq!(admin.pods().await?, pods, "{message}");
    admin.kubectl("delete resourcequota strict").await?;
    admin.wait_for("hold").await?;
    assert!(admin.eviction_is_refused(&admin.member_on("kn-3").await?).await?);
    Ok(())
}

/// The script in another image runs here, and the operator's image in the suite on real kubelets.
pub(crate) async fn a_sidecar_does_not_keep_a_restore_from_ending(bed: Arc<Bed>) -> TestResult {
    let admin =
        Admin { site: holdfast_tests::site::Site::on_claims(holdfast_tests::bed::assets::GARAGE), bed };
    policies::mutate(&admin.bed, &admin.site.namespace, SHELL).await?;
    let run = admin.start(&format!("restore-snapshot kn-2 --dry-run --image {SHELL}"))?;
    let output = tokio::time::timeout(std::time::Duration::from_secs(120), run.ends(0)).await??;
    assert!(output.contains("would be restored"), "{output}");
    admin.kubectl(&format!("delete mutatingwebhookconfiguration {INJECTED}")).await?;
    admin.run("release", 0).await?;
    admin.wait_for("release").await.map(drop)
}
