//! The parts of `examples/off-site-copy.yaml` that need no cluster. The suite `kubelet_copies` runs all of it.

use std::process::Command;

use holdfast_crds::reports::conditions::FullyReplicatedReason as Reason;
use holdfast_tests::bed::tools::workspace;
use serde_json::{Value, json};

fn scripts() -> Value {
    let example = std::fs::read_to_string(workspace().join("examples/off-site-copy.yaml")).unwrap();
    serde_norway::from_str::<Value>(example.rsplit("\n---\n").next().unwrap()).unwrap()["data"].take()
}

/// Flux replaces both, if somebody drops the annotation that disables that.
#[test]
fn the_scripts_contain_nothing_that_flux_substitutes() {
    for (name, script) in scripts().as_object().unwrap() {
        assert!(["${", "$$"].iter().all(|it| !script.as_str().unwrap().contains(it)), "{name}");
    }
}

fn condition(kind: &str, reason: &str, generation: u8) -> Value {
    let message = "text\nreason: Verified\ntype: FullyReplicated";
    json!({"type": kind, "status": "True", "reason": reason, "observedGeneration": generation, "message": message})
}

/// What the guard says about a site of generation 2, whose status has these fields beside an ordinary condition.
fn doubt(fields: &Value) -> String {
    let conditions = [condition("FullyReplicated", "NotVerified", 2)];
    let mut cluster = json!({"metadata": {"generation": 2}, "status": {"conditions": conditions}});
    json_patch::merge(&mut cluster["status"], fields);
    cluster.sort_all_objects();
    let file = tempfile::NamedTempFile::new().unwrap();
    serde_norway::to_writer(&file, &cluster).unwrap();
    let output = Command::new("busybox")
        .args(["awk", scripts()["doubt.awk"].as_str().unwrap()])
        .arg(file.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "ci: it needs BusyBox"]
fn a_site_is_copied_only_with_a_current_status_that_shows_no_loss() {
    for reason in Reason::ALL {
        let doubt = doubt(&json!({"conditions": [condition("FullyReplicated", reason.as_str(), 2)]}));
        let is_refused =
            matches!(reason, Reason::MetadataMayBeLost | Reason::NotObserved | Reason::SiteRoleUnset);
        assert_eq!(!doubt.is_empty(), is_refused, "{reason:?}: {doubt}");
    }
    let beside = |kind, reason| json!({"conditions": [condition(kind, reason, 2), condition("FullyReplicated", "Verified", 2)]});
    let degraded = |factor, phase| {
        let running = json!({"consistencyModes": ["degraded"], "replicationFactor": factor});
        json!({"runningConfig": running, "disruption": {"phase": phase}})
    };
    for (fields, expected) in [
        (
            json!({"redundancy": {"databases": [{"nodeId": "a", "suspectedLoss": {"sign": "Shrunk"}}]}}),
            "may be lost",
        ),
        (Value::Null, "no condition"),
        (json!({"conditions": [condition("FullyReplicated", "OfALaterRelease", 2)]}), "OfALaterRelease"),
        (json!({"conditions": [condition("FullyReplicated", "Verified", 1)]}), "older than its spec"),
        (beside("AnotherController", "StatusContested"), "AnotherController"),
        (beside("StatusPruned", "FieldNotStored"), "StatusPruned"),
        (beside("Ready", "ReconcileFailed"), "ReconcileFailed"),
        (degraded(3, "Comparing"), "degraded"),
    ] {
        assert!(doubt(&fields).contains(expected), "{fields}");
    }
    for fields in [beside("Ready", "NotAllReplicasReady"), degraded(3, "CaughtUp"), degraded(1, "Comparing")]
    {
        assert_eq!(doubt(&fields), "", "{fields}");
    }
}
