//! Manual requests on an object that Flux applies.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::admission_api::{namespace, prepare};
use holdfast_tests::admission_cases::load;
use holdfast_tests::bed::Bed;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::suite::TestResult;

const HOLD: &str = "garage.rajsingh.info/node-local-out-of-service";

/// As Flux applies a manifest from Git.
const APPLY: [&str; 6] =
    ["apply", "--server-side", "--force-conflicts", "--field-manager=kustomize-controller", "-f", "-"];

pub(crate) async fn a_hold_by_plain_kubectl_gets_a_warning_that_flux_reverts_it(bed: Arc<Bed>) -> TestResult {
    let mut case = load()?.into_iter().find(|case| case.name == "v1-hold-well-formed").unwrap();
    "from-git".clone_into(&mut case.name);
    prepare(&bed.client, &case).await?;
    let namespace = namespace(&case);
    let mut manifest = case.old_object()?.unwrap();
    manifest["metadata"]["namespace"] = namespace.as_str().into();
    manifest.as_object_mut().unwrap().remove("status");
    bed.kubectl_with(&APPLY, Some(&manifest.to_string())).await?;

    let hold = format!("{HOLD}=fast/kn-1");
    let annotate = async |more: &[&str]| {
        let args = ["-n", &namespace, "annotate", "--overwrite", "garagecluster", "site-a"];
        bed.kubectl_with_warnings(&[&args, more].concat(), None).await
    };
    // The replica that answers may not have read the members yet.
    let deadline = Deadline::new(Duration::from_secs(30), Duration::from_millis(100));
    let (_, warned) = deadline.retry("the hold", || async { annotate(&[&hold]).await }).await?;
    assert!(
        warned.contains(
            "Flux applies this object and removes changes made with plain kubectl at its next reconciliation"
        ),
        "{warned}"
    );
    assert!(warned.contains("do not drain, reboot or work on another Node"), "{warned}");

    annotate(&[&format!("{HOLD}-")]).await?;
    let (_, warned) = annotate(&[&hold, "--field-manager=holdfast"]).await?;
    assert!(!warned.contains("Flux"), "{warned}");
    Ok(())
}
