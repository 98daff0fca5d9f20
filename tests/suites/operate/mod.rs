//! An administrator's tasks: install with helm, use the plugin, swap a disk, upgrade, roll back, uninstall and reinstall. Also
//! checks the operator's requests to the API server.

mod fields;
mod monitoring;
mod neighbours;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use fields::{
    a_service_monitor_follows_the_spec_once_its_crd_exists,
    an_unsupported_field_gets_a_warning_and_a_condition,
};
use holdfast_tests::Error;
use holdfast_tests::bed::tools::workspace;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::roles::Permission;
use holdfast_tests::site::{Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use monitoring::the_dashboards_and_the_alerts_find_their_metrics_on_a_real_site;
use neighbours::{
    a_node_without_a_member_causes_no_reconcile, a_second_budget_is_named_until_it_is_deleted,
    the_only_nodes_that_can_run_the_operator_are_drained,
};
use serde_json::{Value, json};
use tokio::time::Instant;

const STEP_TIMEOUT: Duration = Duration::from_secs(300);
const CRD: &str = "garageclusters.garage.rajsingh.info";
const NODE: &str = "kn-3";

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Ci, the_chart_installs_with_its_defaults_and_its_own_test_passes),
            test!(Ci, the_only_nodes_that_can_run_the_operator_are_drained),
            test!(Ci, the_plugin_shows_and_proves_a_site),
            test!(Ci, the_plugin_shows_every_version),
            test!(Ci, a_second_budget_is_named_until_it_is_deleted),
            test!(Ci, a_node_without_a_member_causes_no_reconcile),
            test!(Ci, lint_validates_against_the_cluster_what_it_cannot_offline),
            test!(Ci, a_disk_is_swapped_with_nothing_but_the_plugin),
            test!(Ci, the_plugin_gives_no_answer_while_the_operator_is_stopped),
            test!(Ci, an_upgrade_and_a_rollback_start_no_repair_and_void_nothing),
            test!(Ci, an_unsupported_field_gets_a_warning_and_a_condition),
            test!(Ci, a_service_monitor_follows_the_spec_once_its_crd_exists),
            test!(Ci, the_dashboards_and_the_alerts_find_their_metrics_on_a_real_site),
            test!(Ci, every_permission_is_used_and_nothing_else_is_needed),
            test!(Ci, beside_another_operator_a_site_is_proven_and_a_member_is_held_and_returns),
            // Runs last, because the operator's roles are removed while it still runs.
            test!(Ci, after_an_uninstall_garage_runs_on_and_a_new_installation_takes_up_the_site),
            test!(Ci, who_leaves_for_good_by_the_documentation_leaves_only_the_disks),
        ],
    )
}

fn site() -> Site {
    let mut site = Site::new(assets::GARAGE);
    site.spec = json!({
        "network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"},
        "storage": {"podDisruptionBudget": {"enabled": true}},
    });
    site
}

async fn the_chart_installs_with_its_defaults_and_its_own_test_passes(bed: Arc<Bed>) -> TestResult {
    for node in ["infra-1", "infra-2"] {
        bed.add_node(node, &[]).await?;
    }
    bed.install(&[]).await?;
    assert_eq!(bed.replicas().await?.len(), 2);
    let output = bed.helm(&["test", NAMESPACE, "--namespace", NAMESPACE, "--timeout", "3m"]).await?;
    // The test Pod succeeds only if the API server gets a verdict from the webhooks.
    assert_contains(&output, &["garage-holdfast-test", "Succeeded"]);
    assert!(!output.contains("Failed"), "{output}");
    Ok(())
}

/// Runs the plugin, checks its exit code, and returns its output.
async fn plugin(bed: &Bed, args: &str, code: i32) -> Result<String, Error> {
    let words: Vec<&str> = args.split(' ').collect();
    let output = bed.plugin(&words).await?;
    if output.code == Some(code) {
        return Ok(format!("{}{}", output.out, output.err));
    }
    Err(Error::other(format!("kubectl holdfast {args} ended with {:?}, not {code}: {output:?}", output.code)))
}

/// Asserts that a text has all of these words.
fn assert_contains(text: &str, words: &[&str]) {
    for word in words {
        assert!(text.contains(word), "{word:?} is not in:\n{text}");
    }
}

async fn annotations(bed: &Bed, site: &Site) -> Result<Value, Error> {
    let object = site.get(&bed.client).await?;
    Ok(json!(object.metadata.annotations.unwrap_or_default()))
}

async fn the_plugin_shows_every_version(bed: Arc<Bed>) -> TestResult {
    let own = plugin(&bed, "version --client --kubeconfig /nowhere", 0).await?;
    let own = own.trim().strip_prefix("Plugin:").ok_or("no version")?.trim();
    assert!(own.starts_with(concat!(env!("CARGO_PKG_VERSION"), " (commit ")), "{own}");
    assert_contains(&plugin(&bed, "version", 0).await?, &[&format!("Operator: {own}")]);
    crate::steps::eventually("the version of each member", async || {
        let all = plugin(&bed, "version -A", 0).await?;
        let known =
            all.lines().filter(|line| line.starts_with("objects/site-a  fast/kn-") && !line.ends_with('-'));
        if known.count() == 3 { Ok(()) } else { Err(all.into()) }
    })
    .await
}

async fn the_plugin_shows_and_proves_a_site(bed: Arc<Bed>) -> TestResult {
    let site = site();
    site.bring_up(&bed).await?;
    let table = plugin(&bed, "status -n objects", 0).await?;
    assert_contains(&table, &["site-a", "NotVerified"]);
    let one = plugin(&bed, "status -n objects site-a", 0).await?;
    assert_contains(&one, &["fast/kn-1", "fast/kn-2", "fast/kn-3"]);
    assert!(!one.contains('\u{1b}'), "colours without a terminal: {one}");
    let sites: Value = serde_json::from_str(&plugin(&bed, "status -A -o json", 0).await?)?;
    assert_eq!(sites.as_array().map(Vec::len), Some(1), "{sites}");
    let yaml: Value = serde_norway::from_str(&plugin(&bed, "status -n objects site-a -o yaml", 0).await?)?;
    assert_eq!(yaml[0]["name"], sites[0]["name"]);
    assert_contains(&plugin(&bed, "status -n objects site-b", 1).await?, &["site-b"]);
    assert_contains(&plugin(&bed, "status -n objects --context nobody", 1).await?, &["nobody"]);
    assert_contains(&plugin(&bed, "status -n objects --kubeconfig /nowhere", 1).await?, &["/nowhere"]);
    assert_contains(&plugin(&bed, "hold -n objects site-a", 2).await?, &["<MEMBER>"]);
    for without_namespace in ["hold site-a", "release", "verify"] {
        assert_contains(&plugin(&bed, without_namespace, 2).await?, &["-n NAMESPACE"]);
    }
    assert_contains(&plugin(&bed, "hold -n objects kn-9", 1).await?, &["kn-9", "fast/kn-3"]);

    // Nothing was requested yet.
    for goal in ["redundancy", "hold", "replacement"] {
        plugin(&bed, &format!("wait -n objects --for {goal}"), 5).await?;
    }
    plugin(&bed, "release -n objects site-a", 5).await?;

    // A site without blocks has none to scan.
    Load::new(Arc::new(site.store(&site.members(&bed).await?, "scanned").await?)).write(5, 40_000).await?;
    plugin(&bed, "verify -n objects site-a --dry-run", 0).await?;
    assert_eq!(annotations(&bed, &site).await?.get("garage.rajsingh.info/verify-redundancy"), None);
    assert_contains(
        &plugin(&bed, "verify -n objects site-a", 0).await?,
        &["kubectl holdfast wait -n objects site-a"],
    );
    assert_contains(&plugin(&bed, "wait -n objects site-a --timeout 1s", 4).await?, &["objects/site-a"]);
    let seen = bed.plugin_on_a_terminal("wait -n objects site-a --timeout 15m", "").await?;
    assert_eq!(seen.code, Some(0), "{seen:?}");
    assert_contains(&seen.out, &["Scanning", "fast/kn-1", "█", "\u{1b}[", "Verified"]);
    let kept = bed::beside_the_program("terminal-wait.txt");
    std::fs::write(&kept, &seen.out)?;
    let object = site.get(&bed.client).await?.data;
    assert_eq!(condition(&object, "FullyReplicated")["status"], "True");
    Ok(())
}

async fn lint_validates_against_the_cluster_what_it_cannot_offline(bed: Arc<Bed>) -> TestResult {
    let file = bed::beside_the_program("to-lint.json");
    let lint = async |hold: &str, more: &[&str]| {
        let mut manifest = site().garage_cluster();
        manifest["metadata"]["annotations"] = json!({"garage.rajsingh.info/node-local-out-of-service": hold});
        std::fs::write(&file, manifest.to_string()).unwrap();
        let file = file.display().to_string();
        let args = [&["lint", &file], more].concat();
        bed.run_operator_for(&args, None, Duration::from_secs(60)).await
    };
    let context = ["--context", "bed"];
    let (code, output) = lint("fast/kn-9", &[]).await?;
    assert_eq!(code, Some(0), "{output}");
    let (code, output) = lint("fast/kn-9", &context).await?;
    assert_eq!(code, Some(1), "{output}");
    assert_contains(&output, &["V4", "kn-9", "kn-1"]);
    let (code, output) = lint("fast/kn-1", &context).await?;
    assert_eq!(code, Some(0), "{output}");
    Ok(())
}

/// Users keep ownership of their annotations, or a GitOps tool would get a conflict (kubernetes issue 136919).
async fn the_operator_does_not_own_the_users_annotations(bed: &Bed, site: &Site) -> TestResult {
    let managed = site.get(&bed.client).await?.metadata.managed_fields.unwrap_or_default();
    let ours: Vec<_> = managed.iter().filter(|f| f.manager.as_deref() == Some("garage-holdfast")).collect();
    assert!(!ours.is_empty(), "the operator wrote nothing: {managed:?}");
    for entry in ours {
        let fields = json!(entry.fields_v1).to_string();
        for request in ["verify-redundancy", "node-local-out-of-service", "node-local-replace-identity"] {
            assert!(!fields.contains(request), "{fields}");
        }
    }
    Ok(())
}

/// Why Pods are not scheduled.
const SCHEDULING: &str = r#"{.items[*].status.conditions[?(@.type=="PodScheduled")].reason}"#;

/// Waits until a field of the site's Pods with a label has a value.
async fn pod_is(bed: &Bed, label: &str, path: &str, value: &str) -> TestResult {
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(1));
    loop {
        let found = bed
            .kubectl(&["-n", "objects", "get", "pods", "-l", label, "-o", &format!("jsonpath={path}")])
            .await?;
        if found.trim() == value {
            return Ok(());
        }
        deadline.pause(format!("{path} of {label} is {found:?}, not {value:?}")).await?;
    }
}

async fn a_disk_is_swapped_with_nothing_but_the_plugin(bed: Arc<Bed>) -> TestResult {
    let site = site();
    let old = site.identity(&bed, NODE).await?;
    assert_contains(&plugin(&bed, "hold -n objects site-a kn-9", 1).await?, &["kn-9", "fast/kn-3"]);
    assert_contains(&plugin(&bed, "hold -n objects site-a kn-3 --dry-run", 0).await?, &["fast/kn-3"]);
    assert_eq!(annotations(&bed, &site).await?.get("garage.rajsingh.info/node-local-out-of-service"), None);
    assert_contains(
        &plugin(&bed, "hold -n objects site-a kn-3", 0).await?,
        &["--for hold", "do not touch the disk"],
    );
    assert_contains(
        &plugin(&bed, "wait -n objects site-a --for hold --timeout 5m", 0).await?,
        &["SafeToService"],
    );
    assert_contains(&plugin(&bed, "status -n objects site-a", 0).await?, &["SafeToService", "fast/kn-3"]);
    assert!(site.members(&bed).await?.iter().all(|member| member.node != NODE));
    // A second one is refused, by the plugin already.
    plugin(&bed, "hold -n objects site-a kn-2", 3).await?;

    site.swap_disks(&bed, NODE)?;
    // A Job that still waits for its image at the release keeps Garage off the Node.
    let job =
        plugin(&bed, "disk -n objects site-a kn-3 --new database --job --image unavailable:1", 0).await?;
    let create = async || bed.kubectl_with(&["create", "-f", "-"], Some(&job)).await;
    let delete = ["-n", "objects", "delete", "jobs", "--all", "--cascade=foreground"];
    create().await?;
    pod_is(&bed, "job-name", "{.items[*].spec.nodeName}", NODE).await?;
    plugin(&bed, "release -n objects site-a", 0).await?;
    pod_is(&bed, "garage.rajsingh.info/cluster", SCHEDULING, "Unschedulable").await?;
    bed.kubectl(&delete).await?;
    // As the manual says, because the scheduler of Kubernetes 1.34 would try this Pod again only after five minutes.
    bed.kubectl(&["-n", "objects", "delete", "pods", "--field-selector=status.phase=Pending"]).await?;
    let output = plugin(&bed, "wait -n objects site-a --for release --timeout 5m", 3).await?;
    assert_contains(&output, &["DifferentIdentity", &old]);
    // One that is created after the release gets no Node.
    create().await?;
    pod_is(&bed, "job-name", SCHEDULING, "Unschedulable").await?;
    // At its deadline the runbook's wait ends.
    let runbook = std::fs::read_to_string(workspace().join("docs/src/replace-steps.md"))?;
    let wait = runbook.lines().find(|line| line.contains(r#"wait "$job" --for=jsonpath"#)).unwrap();
    let ended = format!(
        r#"set -eu
        job=$(kubectl -n objects get jobs -o name)
        kubectl -n objects patch "$job" -p '{{"spec":{{"activeDeadlineSeconds":8}}}}'
        {wait}
        kubectl -n objects get "$job" -o yaml"#
    );
    assert_contains(&bed.shell(&ended).await?, &["DeadlineExceeded"]);
    bed.kubectl(&delete).await?;
    assert_contains(&plugin(&bed, "replace -n objects site-a kn-3 --dry-run", 0).await?, &[&old]);
    assert_contains(&plugin(&bed, "replace -n objects site-a kn-3", 3).await?, &["--yes"]);
    let no = bed.plugin_on_a_terminal("replace -n objects site-a kn-3", "n\n").await?;
    assert_eq!(no.code, Some(3), "{no:?}");
    assert_contains(&no.out, &[&old, "[y/N]", "nothing was changed"]);
    let yes = bed.plugin_on_a_terminal("replace -n objects site-a kn-3", "y\n").await?;
    assert_eq!(yes.code, Some(0), "{yes:?}");
    assert_contains(
        &plugin(&bed, "wait -n objects site-a --for replacement --timeout 5m", 0).await?,
        &["Replaced"],
    );
    assert_ne!(site.identity(&bed, NODE).await?, old);

    plugin(&bed, "verify -n objects site-a", 0).await?;
    assert_contains(&plugin(&bed, "wait -n objects site-a --timeout 15m", 0).await?, &["Verified"]);
    the_operator_does_not_own_the_users_annotations(&bed, &site).await
}

/// As a user with no more than the role that the manual gives.
async fn the_plugin_gives_no_answer_while_the_operator_is_stopped(bed: Arc<Bed>) -> TestResult {
    let page = std::fs::read_to_string(workspace().join("docs/src/plugin.md"))?;
    bed.apply(page.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap()).await?;
    let kubeconfig = bed.root.join("pipeline.kubeconfig").display().to_string();
    bed.shell(&format!(
        r#"set -eu
        kubectl -n objects create serviceaccount pipeline
        kubectl create clusterrolebinding pipeline --clusterrole garage-holdfast-wait --serviceaccount objects:pipeline
        token=$(kubectl -n objects create token pipeline)
        kubectl config view --raw >'{kubeconfig}'
        export KUBECONFIG='{kubeconfig}'
        kubectl config set-credentials pipeline --token "$token"
        kubectl config set-context --current --user pipeline"#
    ))
    .await?;
    let pipeline = async |args: &str, code| {
        plugin(&bed, &format!("{args} -n objects --kubeconfig {kubeconfig}"), code).await
    };
    let scale = async |to: &str| {
        bed.kubectl(&["-n", NAMESPACE, "scale", "deployment", NAMESPACE, "--replicas", to]).await
    };
    assert_contains(&pipeline("wait --for next --timeout 5m", 0).await?, &["AllCaughtUp"]);

    scale("0").await?;
    wait_until_the_operator_is_gone(&bed).await?;
    assert_eq!(condition(&site().get(&bed.client).await?.data, "DisruptionAllowed")["status"], "True");
    for goal in ["next", "redundancy", "release", "replacement"] {
        assert_contains(
            &pipeline(&format!("wait --for {goal} --timeout 1s"), 4).await?,
            &["No operator is running"],
        );
    }
    let status = pipeline("status", 0).await?;
    assert_contains(
        status.lines().next().unwrap(),
        &["No operator is running", "garage-holdfast/garage-holdfast"],
    );

    scale("2").await?;
    assert_contains(&pipeline("wait --for next --timeout 5m", 0).await?, &["AllCaughtUp"]);
    bed.kubectl(&["-n", NAMESPACE, "rollout", "status", "deployment", NAMESPACE, "--timeout=2m"]).await?;
    Ok(())
}

/// The state of the site that a change to the operator must not affect.
#[derive(Debug, PartialEq, Eq)]
struct SiteSnapshot {
    launches: (usize, usize),
    replicated: Value,
    pods: BTreeSet<String>,
    layout: Value,
}

async fn site_snapshot(bed: &Bed, site: &Site) -> Result<SiteSnapshot, Error> {
    let object = site.get(&bed.client).await?.data;
    let members = site.members(bed).await?;
    let launches = site.launches(bed)?;
    Ok(SiteSnapshot {
        launches: (launches.tables, launches.blocks),
        replicated: condition(&object, "FullyReplicated").clone(),
        pods: members.iter().map(|member| member.uid.clone()).collect(),
        layout: site.admin_get(&members[0], "GetClusterLayout").await?["version"].clone(),
    })
}

async fn an_upgrade_and_a_rollback_start_no_repair_and_void_nothing(bed: Arc<Bed>) -> TestResult {
    let site = site();
    let before = site_snapshot(&bed, &site).await?;
    assert_eq!(before.replicated["status"], "True");
    let pods: BTreeSet<String> = bed.replicas().await?.into_iter().map(|replica| replica.pod).collect();
    bed.install(&["log.level=debug"]).await?;
    let upgraded: BTreeSet<String> = bed.replicas().await?.into_iter().map(|replica| replica.pod).collect();
    assert!(pods.is_disjoint(&upgraded), "the upgrade changed no Pod: {pods:?}");
    bed.wait_until_idle(&site, STEP_TIMEOUT).await?;
    assert_eq!(site_snapshot(&bed, &site).await?, before);

    bed.helm(&["rollback", NAMESPACE, "1", "--namespace", NAMESPACE, "--wait", "--timeout", "3m"]).await?;
    let again: BTreeSet<String> = bed.replicas().await?.into_iter().map(|replica| replica.pod).collect();
    assert!(upgraded.is_disjoint(&again), "the rollback changed no Pod: {upgraded:?}");
    bed.wait_until_idle(&site, STEP_TIMEOUT).await?;
    assert_eq!(site_snapshot(&bed, &site).await?, before);
    // Both webhooks answer with the authority that they had.
    let old = bed
        .kubectl(&[
            "-n",
            "objects",
            "get",
            "garageclusters.v1beta1.garage.rajsingh.info",
            "site-a",
            "-o",
            "name",
        ])
        .await?;
    assert_contains(&old, &["site-a"]);
    let refused =
        site.annotate(&bed, "garage.rajsingh.info/node-local-out-of-service", Some("fast/kn-9")).await;
    assert_contains(&refused.unwrap_err().to_string(), &["denied the request", "kn-9"]);
    Ok(())
}

/// With `pools.manage=false`, another operator manages the members. This test uses the existing ones.
async fn beside_another_operator_a_site_is_proven_and_a_member_is_held_and_returns(
    bed: Arc<Bed>,
) -> TestResult {
    bed.install(&["pools.manage=false"]).await?;
    plugin(&bed, "verify -n objects site-a", 0).await?;
    assert_contains(&plugin(&bed, "wait -n objects site-a --timeout 15m", 0).await?, &["Verified"]);
    // The request from the earlier disk swap is spent, and is removed automatically.
    let spent = "garage.rajsingh.info/node-local-replace-identity";
    assert!(annotations(&bed, &site()).await?.get(spent).is_some());
    assert_contains(&plugin(&bed, "hold -n objects site-a kn-3", 0).await?, &[spent, "removed"]);
    assert_eq!(annotations(&bed, &site()).await?.get(spent), None);
    assert_contains(
        &plugin(&bed, "wait -n objects site-a --for hold --timeout 5m", 0).await?,
        &["SafeToService"],
    );
    assert!(site().members(&bed).await?.iter().all(|member| member.node != NODE));
    plugin(&bed, "release -n objects site-a", 0).await?;
    // The hold puts the activation back; the Pod's gate is opened by whoever runs the pools.
    let deadline = Instant::now() + STEP_TIMEOUT;
    let reported = loop {
        let object = site().get(&bed.client).await?.data;
        let reported =
            condition(&object, "NodeLocalOutOfService")["message"].as_str().unwrap_or_default().to_owned();
        if reported.contains("scheduling gate") || Instant::now() > deadline {
            break reported;
        }
        holdfast_tests::times::sleep(Duration::from_secs(1)).await;
    };
    assert_contains(&reported, &["fast/kn-3", "waits for its scheduling gate"]);
    bed.install(&["pools.manage=true"]).await?;
    assert_contains(
        &plugin(&bed, "wait -n objects site-a --for release --timeout 5m", 0).await?,
        &["InService"],
    );
    Ok(())
}

/// Not `helm uninstall --wait`, which sometimes fails in Helm 4 while an object is terminating.
async fn uninstall(bed: &Bed) -> TestResult {
    bed.helm(&["uninstall", NAMESPACE, "--namespace", NAMESPACE]).await?;
    wait_until_the_operator_is_gone(bed).await
}

async fn wait_until_the_operator_is_gone(bed: &Bed) -> TestResult {
    let ours = "app.kubernetes.io/instance=garage-holdfast,pod-template-hash";
    bed.kubectl(&["-n", NAMESPACE, "wait", "--for=delete", "pods", "-l", ours, "--timeout=2m"]).await?;
    Ok(())
}

async fn after_an_uninstall_garage_runs_on_and_a_new_installation_takes_up_the_site(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    // If the member missed a write when it stopped, its return is followed by a proof.
    bed.wait_until_idle(&site, STEP_TIMEOUT).await?;
    if site_snapshot(&bed, &site).await?.replicated["reason"] == "Verifying" {
        assert_contains(&plugin(&bed, "wait -n objects site-a --timeout 15m", 0).await?, &["Verified"]);
    }
    let before = site_snapshot(&bed, &site).await?;
    uninstall(&bed).await?;
    let left = bed.kubectl(&["get", "crd", CRD, "-o", "name"]).await?;
    assert_contains(&left, &[CRD]);
    assert_eq!(site_snapshot(&bed, &site).await?, before, "Garage, its Pods and the object are as they were");
    // Without its webhook the other version cannot be read (upgrade.md says how to leave for good).
    let old =
        bed.kubectl(&["-n", "objects", "get", "garageclusters.v1beta1.garage.rajsingh.info", "site-a"]).await;
    assert_contains(&old.unwrap_err().to_string(), &["conversion webhook"]);

    bed.install(&[]).await?;
    bed.wait_until_idle(&site, STEP_TIMEOUT).await?;
    assert_eq!(site_snapshot(&bed, &site).await?, before);
    bed.kubectl(&["-n", "objects", "get", "garageclusters.v1beta1.garage.rajsingh.info", "site-a"]).await?;
    Ok(())
}

/// The commands under "Uninstall" in upgrade.md, word by word.
async fn who_leaves_for_good_by_the_documentation_leaves_only_the_disks(bed: Arc<Bed>) -> TestResult {
    let page = std::fs::read_to_string(workspace().join("docs/src/upgrade.md"))?;
    let (_, steps) = page.split_once("## Uninstall").unwrap();
    let blocks: Vec<&str> = steps.split("```").skip(1).step_by(2).collect();
    assert_eq!(blocks.len(), 2, "{blocks:?}");
    uninstall(&bed).await?;
    for block in blocks {
        let script = block.strip_prefix("sh\n").unwrap();
        println!("{script}\n{}", bed.shell(&format!("set -eu\n{script}")).await?);
    }
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(1));
    loop {
        let left = bed
            .kubectl(&["-n", "objects", "get", "daemonsets,pods,services,configmaps", "-o", "name"])
            .await?;
        let left: Vec<&str> = left.lines().filter(|name| !name.ends_with("kube-root-ca.crt")).collect();
        let nodes = bed.kubectl(&["get", "nodes", "-o", "json"]).await?;
        let marks = nodes.matches("garage.rajsingh.info/").count();
        if left.is_empty() && marks == 0 {
            break;
        }
        deadline.pause(format!("left: {left:?}, {marks} marks on Nodes: {nodes}")).await?;
    }
    let identity = bed.disks.path("kn-1", &site().pools[0].metadata()).join("node_key");
    assert!(identity.exists(), "the disks are the administrator's");
    Ok(())
}

/// Permissions that the scenario above does not use, each with the reason why it is granted.
const NOT_SEEN: &[(&str, &str, &str)] = &[
    // The API server checks it if OwnerReferencesPermissionEnforcement is enabled, without a separate request.
    ("garage.rajsingh.info", "garageclusters/finalizers", "update"),
    ("garage.rajsingh.info", "garagenodes/finalizers", "update"),
    // The hold of a member on claims, and the expansion of a claim; the suite `claims` has both.
    ("apps", "statefulsets", "get"),
    ("apps", "statefulsets", "patch"),
    ("", "persistentvolumeclaims", "patch"),
    // A disk replacement and a rebuild; the suites `replace_disk` and `rolling_rebuild` have them.
    ("", "persistentvolumes", "get"),
    ("", "persistentvolumes", "list"),
    ("storage.k8s.io", "storageclasses", "list"),
    ("apps", "daemonsets", "get"),
    // A Service of `publicEndpoint` that nothing asks for any more; a unit test of the endpoints has one.
    ("", "services", "delete"),
    // The authority is renewed after years; the suite `admission` makes it happen.
    ("", "secrets", "update"),
    // A Pod that was made from an older template, or came while a held member's label was back, and never ran.
    ("", "pods", "delete"),
    // Read to explain why a DaemonSet's Pod is missing.
    ("events.k8s.io", "events", "list"),
    // What is left of a machine whose successor has another name; the suite `unverified_hold` has one.
    ("garage.rajsingh.info", "garagenodes", "delete"),
];

/// A site on claims whose mistyped storage class is corrected. No volume exists, so no Garage starts.
async fn correct_a_storage_class(bed: &Bed) -> TestResult {
    let kubectl = async |words: &str| bed.shell(&format!("kubectl -n objects {words}")).await;
    for (class, label) in [("mistyped", "a"), ("corrected", "a"), ("corrected", "b")] {
        let volume = json!({"size": "1Gi", "storageClassName": class});
        let spec = json!({
            "replication": {"factor": 1},
            "admin": {"adminTokenSecretRef": {"name": "site-a-admin", "key": "admin-token"}},
            "storage": {"replicas": 1, "metadata": volume, "data": volume, "podLabels": {"edit": label}},
        });
        let metadata = json!({"name": "on-claims", "namespace": "objects"});
        let kind = ("garage.rajsingh.info/v1beta2", "GarageCluster");
        bed.apply(
            &json!({"apiVersion": kind.0, "kind": kind.1, "metadata": metadata, "spec": spec}).to_string(),
        )
        .await?;
        let state = "get pvc,statefulsets -l garage.rajsingh.info/cluster=on-claims -o \
             'jsonpath={.items[*].spec.storageClassName} {.items[*].spec.template.metadata.labels.edit}'";
        let deadline = Instant::now() + STEP_TIMEOUT;
        while kubectl(state).await?.trim() != format!("{class} {class} {label}") {
            assert!(Instant::now() < deadline, "{}", kubectl("get garagecluster on-claims -o yaml").await?);
            holdfast_tests::times::sleep(Duration::from_secs(1)).await;
        }
    }
    kubectl("delete garagecluster on-claims --cascade=foreground").await?;
    kubectl("delete pvc -l garage.rajsingh.info/cluster=on-claims").await?;
    Ok(())
}

async fn every_permission_is_used_and_nothing_else_is_needed(bed: Arc<Bed>) -> TestResult {
    correct_a_storage_class(&bed).await?;
    let site = site();
    let patch = async |kind: &str, name: &str, change: Value| {
        let change = change.to_string();
        bed.kubectl(&["-n", &site.namespace, "patch", kind, name, "--type=merge", "-p", &change]).await
    };
    // The writes that follow a change of the spec, or an external change of a managed object.
    let services = bed.kubectl(&["-n", &site.namespace, "get", "services", "-o", "name"]).await?;
    for service in services.lines().filter_map(|line| line.strip_prefix("service/")) {
        patch("service", service, json!({"spec": {"selector": {"bed/astray": "yes"}}})).await?;
    }
    // A backup tool restores these without their owners.
    let of_site = "--selector=garage.rajsingh.info/cluster=site-a";
    for object in bed
        .kubectl(&["-n", &site.namespace, "get", "configmaps,secrets", of_site, "-o", "name"])
        .await?
        .lines()
    {
        let (kind, name) = object.split_once('/').unwrap();
        patch(kind, name, json!({"metadata": {"ownerReferences": null}})).await?;
    }
    for change in [
        json!({"storage": {"podDisruptionBudget": {"enabled": true, "minAvailable": 3}}}),
        json!({"storage": {"podDisruptionBudget": {"enabled": false}}}),
        json!({"storage": {"podDisruptionBudget": {"enabled": true}}}),
        // The Pods are deleted below.
        json!({"updateStrategy": {"type": "OnDelete"}, "network": {"rpcTimeout": "11s"}}),
    ] {
        patch("garagecluster", &site.name, json!({"spec": change})).await?;
        bed.wait_until_idle(&site, STEP_TIMEOUT).await?;
    }
    // The old configuration goes when nobody mounts it any more, and Pods are replaced when they are deleted.
    let pods = "garage.rajsingh.info/cluster=site-a";
    bed.kubectl(&["-n", &site.namespace, "delete", "pods", "-l", pods, "--wait=false"]).await?;
    let excused: BTreeSet<Permission> =
        NOT_SEEN.iter().map(|(group, resource, verb)| Permission::new(group, resource, verb)).collect();
    let granted = bed.granted().await?;
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(5));
    loop {
        let asked = bed.asked_since(0)?;
        assert_eq!(asked.forbidden, BTreeSet::new(), "the roles lack something");
        let unused: Vec<String> = granted
            .difference(&asked.used)
            .filter(|permission| {
                !excused.contains(permission) && !permission.is_for_buckets() && !permission.is_for_copies()
            })
            .map(ToString::to_string)
            .collect();
        if unused.is_empty() {
            break;
        }
        deadline.pause(format!("granted, and never asked for: {unused:#?}")).await?;
    }
    let mistaken: Vec<_> = excused.difference(&granted).collect();
    assert!(mistaken.is_empty(), "excused, but not granted: {mistaken:?}");
    site.wait_up_within(&bed, STEP_TIMEOUT).await?;
    Ok(())
}
