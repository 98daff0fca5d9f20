//! The admission cases and their preconditions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use holdfast_crds::validate::{MAX_MESSAGE, Rule};
use holdfast_tests::admission_api::{namespace, perform, prepare};
use holdfast_tests::admission_cases::{Act, Case, Outcome, load};
use holdfast_tests::bed::Bed;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::suite::TestResult;
use holdfast_tests::{Error, Result};
use kube::Client;

use super::support::{self, Place};
use super::verdict::verdict;

pub(crate) async fn the_installed_webhooks_answer_at_once_without_a_leader(bed: Arc<Bed>) -> TestResult {
    for node in ["infra-1", "infra-2"] {
        bed.add_node(node, &[("bed/role", "infra")]).await?;
    }
    support::block_leader_election(&bed).await?;
    bed.install(&["nodeSelector.bed/role=infra"]).await?;
    // The first request after `helm --wait`, with no second try.
    let refused = bed.apply(&support::probe("default", "not-a-pair").to_string()).await;
    let refused = refused.expect_err("a malformed hold was accepted").to_string();
    assert!(refused.contains("denied the request: V1 ("), "{refused}");
    let mut plain = support::probe("default", "");
    plain["metadata"].as_object_mut().unwrap().remove("annotations");
    plain["apiVersion"] = "garage.rajsingh.info/v1beta1".into();
    plain["spec"] = serde_json::json!({"replicas": 0, "gateway": false, "zone": "rack-1"});
    bed.apply(&plain.to_string()).await?;
    let zone = ["get", "garageclusters.v1beta2.garage.rajsingh.info", "probe", "-o", "jsonpath={.spec.zone}"];
    assert_eq!(bed.kubectl(&zone).await?, "rack-1");
    bed.kubectl(&["delete", "garagecluster", "probe"]).await?;
    assert!(bed.leader().await.is_err(), "somebody leads");
    Ok(())
}

pub(crate) async fn every_case_gets_its_verdict_from_the_real_api_server(bed: Arc<Bed>) -> TestResult {
    let cases: Vec<Case> = load()?.into_iter().filter(|case| !case.is_offline_only()).collect();
    assert!(cases.len() >= 60, "{} cases", cases.len());
    // An object that cannot be converted prevents the API server from listing the other version, and requests wait while it
    // retries. So these cases run last, and their objects are deleted.
    let (unlisted, listed): (Vec<Case>, Vec<Case>) =
        cases.iter().cloned().partition(|case| case.name.starts_with("v12-oversize-old"));
    assert_eq!(unlisted.len(), 2);

    support::without_admission(&bed, prepare_all(&bed, &listed)).await?;
    wait_for_the_caches(&bed, &listed).await?;
    // A deferred verdict also counts as a response.
    let client = bed.control_plane.client_without_retries().await?;
    let mut differences = Vec::new();
    let mut coverage = Coverage::default();
    ask_all(&client, &listed, &mut differences, &mut coverage).await;
    support::without_admission(&bed, prepare_all(&bed, &unlisted)).await?;
    ask_all(&client, &unlisted, &mut differences, &mut coverage).await;
    for case in &unlisted {
        let every = ["delete", "garageclusters.v1beta2.garage.rajsingh.info", "--all"];
        bed.kubectl(&[&["-n", &namespace(case)], &every[..]].concat()).await?;
    }
    assert!(differences.is_empty(), "of {} cases these differ:\n{}", cases.len(), differences.join("\n"));
    coverage.check();
    Ok(())
}

/// Sends each case to the API server, and records unexpected outcomes.
async fn ask_all(client: &Client, cases: &[Case], differences: &mut Vec<String>, coverage: &mut Coverage) {
    for case in cases {
        let found = match perform(client, case).await {
            Ok(outcome) => differs(case, &outcome),
            Err(error) => vec![error.to_string()],
        };
        if found.is_empty() {
            coverage.add(case);
        }
        differences.extend(found.into_iter().map(|one| format!("{:<45} {one}", case.name)));
    }
}

async fn prepare_all(bed: &Bed, cases: &[Case]) -> Result<()> {
    futures::stream::iter(cases.to_vec())
        .map(|case| {
            let client = bed.client.clone();
            async move {
                let prepared = prepare(&client, &case).await;
                prepared.map_err(|error| Error::other(format!("preparing {}: {error}", case.name)))
            }
        })
        .buffer_unordered(8)
        .try_collect::<()>()
        .await
}

/// Tries a hold on the member whose GarageNode was created last. Once it is accepted, the responding replica has cached them all.
async fn wait_for_the_caches(bed: &Bed, cases: &[Case]) -> Result<()> {
    let mut canary = cases.iter().find(|case| case.name == "v1-hold-well-formed").unwrap().clone();
    "canary".clone_into(&mut canary.name);
    canary.operation = Act::DryRun;
    prepare(&bed.client, &canary).await?;
    let deadline = Deadline::new(Duration::from_secs(30), Duration::from_millis(100));
    loop {
        let outcome = perform(&bed.client, &canary).await?;
        if outcome.allowed {
            return Ok(());
        }
        deadline.pause(format!("the caches are not there: {outcome:?}")).await?;
    }
}

/// How the outcome differs from the case's expectation, or from offline validation.
fn differs(case: &Case, outcome: &Outcome) -> Vec<String> {
    let mut found = Vec::new();
    // The API server warns about the deprecated version, and another webhook about unsupported fields (V40).
    let is_of_another = |text: &str| {
        let verdicts = [" is not supported: ", " is missing: ", " is unknown: "];
        text.contains("deprecated")
            || text.starts_with("spec.") && verdicts.iter().any(|it| text.contains(it))
    };
    let outcome = Outcome {
        warnings: outcome.warnings.iter().filter(|text| !is_of_another(text)).cloned().collect(),
        ..outcome.clone()
    };
    found.extend(case.differs(&outcome));
    let offline = verdict(case, None, Some(&namespace(case)));
    if offline.allowed() != outcome.allowed {
        found.push(format!("the rules alone say {:?}", offline.message()));
    }
    if outcome.allowed {
        if offline.warnings != outcome.warnings {
            found.push(format!("warned {:?}, the rules alone {:?}", outcome.warnings, offline.warnings));
        }
        return found;
    }
    let message = outcome.message.split_once("denied the request: ").map_or("", |(_, message)| message);
    // The schema's defaults count where the API server has set them.
    let without_sizes = |text: &str| match offline.rule() {
        Some(Rule::V12) if text.contains("bytes of annotations") => {
            text.replace(|c: char| c.is_ascii_digit(), "")
        }
        _ => text.to_owned(),
    };
    if without_sizes(message) != without_sizes(offline.message()) {
        found.push(format!("said {message:?}, the rules alone {:?}", offline.message()));
    }
    // A refusal fits on a terminal: one line, and not a long one.
    if message.chars().count() > MAX_MESSAGE || message.contains('\n') {
        found.push(format!("too long or of several lines: {message:?}"));
    }
    found
}

/// The cases that ran and had the expected outcome.
#[derive(Default)]
struct Coverage {
    asked: usize,
    accepted: BTreeSet<String>,
    refused: BTreeSet<String>,
    acts: BTreeMap<(String, String), usize>,
}

impl Coverage {
    fn add(&mut self, case: &Case) {
        self.asked += 1;
        *self.acts.entry((format!("{:?}", case.operation), case.version.clone())).or_default() += 1;
        let about = case.name.split('-').next().unwrap_or_default().to_uppercase();
        if case.expect.allowed {
            self.accepted.insert(about);
        } else {
            // Every refusal shows V13; what V3 does not excuse is refused by another rule.
            self.refused.insert("V13".to_owned());
            self.refused.extend((about == "V3").then_some(about));
            self.refused.extend(case.expect.rule.clone());
        }
    }

    fn check(&self) {
        println!("{} cases asked: {:?}", self.asked, self.acts);
        assert!(self.asked >= 60, "{} cases", self.asked);
        for number in 1..=14 {
            let rule = format!("V{number}");
            assert!(self.accepted.contains(&rule), "no case of {rule} was accepted");
            assert!(self.refused.contains(&rule), "no case of {rule} was refused");
        }
        let acts: BTreeSet<&str> = self.acts.keys().map(|(act, _)| act.as_str()).collect();
        for act in [
            Act::Create,
            Act::Update,
            Act::Ssa,
            Act::DryRun,
            Act::Scale,
            Act::Delete,
            Act::FinalizerRemoval,
            Act::Status,
        ] {
            assert!(acts.contains(format!("{act:?}").as_str()), "no case does {act:?}");
        }
        let versions: BTreeSet<&str> = self.acts.keys().map(|(_, version)| version.as_str()).collect();
        assert!(versions.contains("v1beta1") && versions.contains("v1beta2"), "{versions:?}");
    }
}

pub(crate) async fn the_printed_crds_applied_over_those_of_the_chart_leave_conversion_alone(
    bed: Arc<Bed>,
) -> TestResult {
    let conversion = ["get", Place::Crd.kind(), Place::Crd.name(), "-o", "jsonpath={.spec.conversion}"];
    let before = bed.kubectl(&conversion).await?;
    assert!(before.contains("caBundle"), "{before}");
    for print in [&["crds"][..], &["crds", "--conversion-service", "garage-holdfast/garage-holdfast"]] {
        let crds = bed.run_operator(print).await?;
        let (output, warned) =
            bed.kubectl_with_warnings(&["apply", "--server-side", "-f", "-"], Some(&crds)).await?;
        assert_eq!(output.matches("serverside-applied").count(), 5, "{output}");
        assert_eq!(warned, "");
        assert_eq!(bed.kubectl(&conversion).await?, before, "{print:?}");
    }
    Ok(())
}
