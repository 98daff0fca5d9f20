//! The manual's objects for an installation with Flux.

use std::process::Command;

use holdfast_tests::chart::{of_kind, template_of};
use serde_json::Value;

/// With `reconcileStrategy: Revision`, Flux appends `+COMMIT` to the chart's version, and a label may not contain a plus sign.
#[test]
fn the_release_renders_valid_labels_from_a_chart_version_with_a_commit() {
    let page = std::fs::read_to_string(super::root().join("docs/src/gitops.md")).unwrap();
    let manifest = page.split_once("kind: HelmRelease\n").unwrap().1.split("```").next().unwrap();
    let spec = &serde_norway::from_str::<Value>(manifest).unwrap()["spec"];
    let folder = tempfile::tempdir().unwrap();
    let (source, chart) =
        (super::root().join(spec["chart"]["spec"]["chart"].as_str().unwrap()), folder.path().join("chart"));
    assert!(Command::new("cp").arg("-rL").args([&source, &chart]).status().unwrap().success());
    let file = chart.join("Chart.yaml");
    let mut described: Value = serde_norway::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
    described["version"] = "1.2.3+0123abcd".into();
    std::fs::write(&file, described.to_string()).unwrap();

    let image = format!("image={}", spec["values"]["image"]);
    let Some(documents) = template_of(&chart, &[&image]).unwrap() else { return };
    let labels = &of_kind(&documents, "Deployment")[0]["metadata"]["labels"];
    assert_eq!(labels["helm.sh/chart"], "garage-holdfast-1.2.3_0123abcd");
}
