//! The manual's Application for Argo CD, and its health check, run by Lua 5.1, the version that Argo CD embeds.

use std::process::Command;

use holdfast_tests::chart::{of_kind, template_of};
use serde_json::Value;

#[test]
fn the_application_names_the_chart_and_values_that_it_accepts() {
    let page = std::fs::read_to_string(super::root().join("docs/src/gitops.md")).unwrap();
    let manifest = page.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    let application: Value = serde_norway::from_str(manifest).unwrap();
    let source = &application["spec"]["source"];
    let values = source["helm"]["valuesObject"].as_object().unwrap();
    let values: Vec<String> = values.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let values: Vec<&str> = values.iter().map(String::as_str).collect();
    let chart = super::root().join(source["path"].as_str().unwrap());
    let Some(documents) = template_of(&chart, &values).unwrap() else { return };
    let pod = &of_kind(&documents, "Deployment")[0]["spec"]["template"]["spec"];
    assert_eq!(pod["containers"][0]["image"], "registry.example/garage-holdfast:0.2.0");
}

#[test]
#[ignore = "ci: it needs Lua"]
fn the_health_check_accepts_only_the_proof_of_the_current_token_and_spec() {
    let page = std::fs::read_to_string(super::root().join("docs/src/gitops.md")).unwrap();
    let check = page.split("```lua\n").nth(1).unwrap().split("```").next().unwrap();
    let site = |token: &str, generation: u8, status: &str, reason: &str| {
        format!(
            "{{metadata = {{generation = {generation}, annotations = {{['garage.rajsingh.info/verify-redundancy'] = {token}}}}},
              status = {{redundancy = {{verification = {{requestToken = 'one'}}}}, conditions = {{
                {{type = 'Ready', status = 'True', observedGeneration = 1}},
                {{type = 'FullyReplicated', status = '{status}', reason = '{reason}', observedGeneration = 1}}}}}}}}"
        )
    };
    for (object, health) in [
        (site("'one'", 1, "True", "Verified"), "Healthy"),
        (site("nil", 1, "True", "Verified"), "Healthy"),
        (site("'two'", 1, "True", "Verified"), "Progressing"),
        (site("'two'", 1, "False", "Stalled"), "Progressing"),
        (site("'one'", 2, "True", "Verified"), "Progressing"),
        (site("'one'", 1, "False", "Verifying"), "Progressing"),
        (site("'one'", 1, "False", "Stalled"), "Degraded"),
        (site("'one'", 1, "False", "MetadataMayBeLost"), "Degraded"),
        ("{metadata = {generation = 1}}".to_owned(), "Progressing"),
    ] {
        assert_eq!(health_of(check, &object), health, "{object}");
    }
}

/// Argo CD gives a check no string library.
fn health_of(check: &str, object: &str) -> String {
    let program = format!(
        "string = nil\nobj = {object}\nlocal function check()\n{check}\nend\nio.write(check().status)"
    );
    let output = Command::new("lua5.1").args(["-e", &program]).output().expect("running lua5.1");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
#[ignore = "ci: it needs Lua"]
fn the_example_checks_tell_serving_from_rolled_out_and_cover_every_kind() {
    let example = std::fs::read_to_string(super::root().join("examples/gitops/argocd-health.yaml")).unwrap();
    let example: Value = serde_norway::from_str(&example).unwrap();
    let health = |kind: &str, metadata: &str, spec: &str, conditions: &str| {
        let conditions = conditions.split_whitespace().map(|it| it.split_once('=').unwrap());
        let conditions: Vec<_> = conditions
            .map(|(kind, status)| format!("{{type = '{kind}', status = '{status}', observedGeneration = 1}}"))
            .collect();
        let object = format!(
            "{{metadata = {{{metadata}}}, spec = {{{spec}}}, status = {{conditions = {{{}}}}}}}",
            conditions.join(",")
        );
        health_of(
            example["data"][format!("resource.customizations.health.garage.rajsingh.info_{kind}")]
                .as_str()
                .unwrap(),
            &object,
        )
    };
    let (current, edited) = ("generation = 1", "generation = 2");
    for (conditions, serves, rolled_out) in [
        ("", "Progressing", "Progressing"),
        ("QuorumAtRisk=False Ready=True StorageRolloutReady=True", "Healthy", "Healthy"),
        ("QuorumAtRisk=False Ready=True StorageRolloutReady=False", "Healthy", "Progressing"),
        ("QuorumAtRisk=False Ready=False StorageRolloutReady=True", "Healthy", "Progressing"),
        (
            "QuorumAtRisk=False Ready=True StorageRolloutReady=True GatewaysReady=False",
            "Healthy",
            "Progressing",
        ),
        ("QuorumAtRisk=Unknown Ready=False", "Progressing", "Progressing"),
        ("QuorumAtRisk=True Ready=False", "Degraded", "Progressing"),
    ] {
        let annotated = format!("{current}, annotations = {{['health-check'] = 'rolled-out'}}");
        let found =
            [current, &annotated, edited].map(|metadata| health("GarageCluster", metadata, "", conditions));
        assert_eq!(found, [serves, rolled_out, "Progressing"], "{conditions}");
    }
    let check = example["data"]["resource.customizations.health.garage.rajsingh.info_GarageCluster"]
        .as_str()
        .unwrap();
    for (phase, wanted) in [("Proving", "Healthy"), ("Copying", "Progressing")] {
        let status = format!(
            "factorChange = {{phase = '{phase}'}}, conditions = {{{{type = 'QuorumAtRisk', status = 'False'}}}}"
        );
        assert_eq!(
            health_of(check, &format!("{{metadata = {{}}, spec = {{}}, status = {{{status}}}}}")),
            wanted
        );
    }
    for crd in holdfast_crds::resources::crd::all(None).unwrap() {
        let cases =
            [(current, "Ready=True"), (current, "Ready=False"), (current, ""), (edited, "Ready=True")];
        let found = cases.map(|(metadata, conditions)| {
            health(&crd.spec.names.kind, metadata, "connectTo = {}", conditions)
        });
        assert_eq!(
            found,
            ["Healthy", "Progressing", "Progressing", "Progressing"],
            "{}",
            crd.spec.names.kind
        );
    }
}
