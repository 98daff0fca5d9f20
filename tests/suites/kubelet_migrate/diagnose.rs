//! The plugin's commands that need a real kubelet: `garage`, `logs`, `report` and `missing-blocks`.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Store, content};
use holdfast_tests::secrets::{Shown, leaks};
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::{SCENARIO, SECOND, scenario};
use crate::steps::{Admin, Result, eventually};

/// Runs a shell line in which `holdfast` stands for the plugin in the site's namespace. It names no site.
async fn shell(admin: &Admin, line: &str) -> Result<String> {
    let plugin = format!("holdfast() {{ kubectl holdfast -n {} \"$@\"; }}", admin.site.namespace);
    let output =
        admin.bed.shell(&format!("cd '{}' || exit; {plugin}; {line}", admin.bed.root.display())).await?;
    println!("$ {line}\n{}", output.chars().take(1500).collect::<String>());
    Ok(output)
}

pub(crate) async fn garage_runs_in_a_member_with_its_input_and_its_exit_code(_: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let admin = &scenario.admin;
    assert!(shell(admin, "holdfast garage -- status").await?.contains("HEALTHY NODES"));
    let input = r#"echo '{"globalAlias": "plain"}' | holdfast garage -- json-api GetBucketInfo -"#;
    assert_eq!(
        serde_json::from_str::<Value>(&shell(admin, input).await?)?["globalAliases"],
        json!(["plain"])
    );

    let member = admin.member_on("kn-3").await?;
    let id = shell(admin, &format!("holdfast garage --member {member} -- node id --quiet")).await?;
    assert!(id.starts_with(&admin.site.identity(&admin.bed, &member).await?), "{id}");
    let failure = admin.run("garage -- bucket info absent", 1).await?;
    assert!(failure.contains("NoSuchBucket") && failure.contains("exit code 1"), "{failure}");
    assert!(admin.run("garage -- server", 3).await?.contains("was not run"));
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

pub(crate) async fn logs_are_merged_and_followed_across_a_crash(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let admin = &scenario.admin;
    let all = shell(admin, "holdfast logs --all --tail 2 --timestamps").await?;
    let words: Vec<Vec<&str>> = all.lines().map(|line| line.split(' ').collect()).collect();
    let labels: BTreeSet<&str> = words.iter().map(|line| line[0]).collect();
    assert_eq!((words.len(), labels.len()), (8, 4), "three members and the operator");
    assert!(words.iter().map(|line| line[1].parse::<jiff::Timestamp>().unwrap()).is_sorted());

    let member = admin.member_on("kn-3").await?;
    admin.run(&format!("logs --member {member} --previous"), 5).await?;
    // The first line is from the running Garage. `timeout` ends the plugin if the test does not.
    let follow = format!(
        "timeout 600 kubectl holdfast -n garage logs -m {member} --follow --tail 1 >followed 2>&1 & echo $!"
    );
    let pid = shell(admin, &follow).await?;
    let followed = async |words: &str| -> Result<String> {
        let text = std::fs::read_to_string(bed.root.join("followed"))?;
        if text.contains(words) { Ok(text) } else { Err(text.into()) }
    };
    assert!(!eventually("the log is followed", async || followed("\n").await).await?.contains(STARTS));
    let id = admin
        .kubectl(&format!("get pod {member}-0 -o jsonpath={{.status.containerStatuses[0].containerID}}"))
        .await?;
    let kill = format!(
        "ctr --namespace k8s.io tasks kill --signal SIGKILL {}",
        id.trim_start_matches("containerd://")
    );
    scenario.nodes.shell("kn-3", &kill).await?;
    let text = eventually("the next container is followed", async || followed(STARTS).await).await?;
    shell(admin, &format!("kill {pid}")).await?;
    assert_eq!(text.matches(STARTS).count(), 1, "{text}");
    assert!(
        shell(admin, &format!("holdfast logs -m {member} --previous --since 2h")).await?.contains(STARTS)
    );
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

/// Garage logs this once, when it starts.
const STARTS: &str = "Loading configuration";

pub(crate) async fn a_report_has_the_site_and_its_logs_and_no_secret(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let (admin, site) = (&scenario.admin, &scenario.admin.site);
    let mut secrets = bed.secrets(site).await?;
    // These entries of a key's Secret are not secret.
    secrets.retain(|what, _| {
        ![" access-key-id", " endpoint", " host"].iter().any(|entry| what.ends_with(entry))
    });
    let secrets_of_objects = ["in-an-annotation-4711", "in-a-variable-4711"];
    secrets.extend(secrets_of_objects.map(|value| (value.to_owned(), value.to_owned())));
    admin.kubectl(&format!("annotate garagecluster garage note={}", secrets_of_objects[0])).await?;
    admin.edit(json!({"storage": {"env": [{"name": "EXTRA", "value": secrets_of_objects[1]}]}, "updateStrategy": {"type": "OnDelete"}})).await?;

    // Garage logs the path of each request, and what a client sent as its key ID.
    let member = site.member(&bed, "kn-1").await?;
    let key = &secrets["Secret garage/writer secret-access-key"];
    Store::with_key("plain", key, "swapped", member.s3())
        .get(&site.token)
        .await
        .expect_err("the key is wrong");
    eventually("the log has both secrets", async || {
        let log = admin.kubectl(&format!("logs {} -c garage --tail=200", member.pod)).await?;
        if log.contains(key) && log.contains(&site.token) { Ok(()) } else { Err(log.into()) }
    })
    .await?;

    let unpack = "holdfast report --file report.tar.gz && mkdir report && tar -xzf report.tar.gz -C report --strip-components 1";
    shell(admin, unpack).await?;
    let mut files = Shown::new();
    for path in shell(admin, "cd report && find * -type f | sort").await?.lines() {
        files.insert(path.to_owned(), std::fs::read_to_string(bed.root.join("report").join(path))?);
    }
    assert_eq!(leaks(&secrets, &files), [""; 0]);
    assert_eq!(files["omitted.txt"], "Nothing was omitted.\n");
    // In the soak, these include the two that the refill has kept.
    let volumes = admin.kubectl("get persistentvolumes -o name").await?.lines().count();
    for (start, end, count) in [
        ("site/GarageCluster/", "", 1),
        ("site/GarageNode/", "", 3),
        ("site/GarageKey/", "", 1),
        ("site/StatefulSet/", "", 3),
        ("site/PersistentVolumeClaim/", "", 6),
        ("cluster/PersistentVolume/", "", volumes),
        ("cluster/Node/", "", 3),
        ("operator/Deployment/", "", 1),
        ("operator/Lease/", "", 1),
        ("logs/", "/garage.log", 3),
        ("logs/", "/garage.previous.log", 1),
        ("logs/", "/garage-holdfast.log", 1),
    ] {
        assert_eq!(
            files.keys().filter(|path| path.starts_with(start) && path.ends_with(end)).count(),
            count,
            "{start}*{end}"
        );
    }
    assert!(files[&format!("logs/garage_{}/garage.log", member.pod)].contains("/plain/REDACTED"));
    assert!(
        files["status.txt"].contains("garage/garage") && files["events.txt"].contains("GarageCluster/garage")
    );
    assert!(files.iter().any(|(path, text)| path.starts_with("site/ConfigMap/") && text.contains("replication_factor: 3")));
    assert!(admin.run("restart", 3).await?.contains("OnDelete"));
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

/// The object whose only block is deleted on every member.
pub(super) const LOST_KEY: &str = "it's $(lost) & gone";

pub(crate) async fn a_block_that_no_member_has_is_listed_with_its_object(_: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let admin = &scenario.admin;
    eventually("every member answers", async || admin.run("missing-blocks", 0).await).await?;
    let store = scenario.load.store();
    eventually("the object is stored", async || {
        Ok(store.put(LOST_KEY, content(LOST_KEY, 300 << 10)).await?)
    })
    .await?;
    // Garage restores the block if it checks it between two of the deletions, so each attempt deletes it again.
    let text = eventually("every member reports the block", async || {
        let mut deleted = String::new();
        // Only the soak moves the member on kn-2 to its second volumes.
        for (node, set) in [("kn-1", FIRST), ("kn-2", FIRST), ("kn-2", SECOND), ("kn-3", FIRST)] {
            let delete = format!("find {} -type f -size +200k -print -delete", claims::path(set, "data"));
            deleted += &scenario.nodes.shell(node, &delete).await?;
        }
        if !deleted.trim().is_empty() {
            admin.run("garage -- repair --all-nodes --yes blocks", 0).await?;
        }
        let text = admin.run("missing-blocks", 3).await?;
        if text.contains("1 block is missing on every node") { Ok(text) } else { Err(text.into()) }
    })
    .await?;
    assert!(text.contains(&format!("object \"{LOST_KEY}\" in bucket plain")), "{text}");
    assert!(text.contains(&format!("{} (", admin.member_on("kn-2").await?)), "{text}");
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}
