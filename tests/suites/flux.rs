//! A manual hold on a site that Flux applies. Before each apply, Flux takes over the fields of managers whose name begins with
//! `kubectl`, and the apply removes them. The test imitates that.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::service::HOLD;
use holdfast_tests::site::{Site, condition, yaml};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

const FLUX: &str = "kustomize-controller";
/// The field manager with which the operator preserves requests.
const OURS: &str = "garage-holdfast";
/// The timeout of one step of a hold, on a busy machine.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);

pub fn suite() -> Suite {
    Suite::sequence(
        bed::Options::default(),
        vec![
            test!(Ci, a_hold_survives_flux_whoever_set_it_and_is_released_manually),
            test!(Soak, a_disk_that_plain_kubectl_freed_stays_free_when_flux_comes),
        ],
    )
}

/// Runs the plugin and returns both output streams.
async fn plugin(
    bed: &Bed,
    args: &str,
    code: i32,
) -> Result<String, Box<dyn std::error::Error + Send + Sync>> {
    let output = bed.plugin(&args.split(' ').collect::<Vec<_>>()).await?;
    assert_eq!(output.code, Some(code), "{args}: {}{}", output.out, output.err);
    Ok(output.out + &output.err)
}

async fn managed_fields(bed: &Bed, site: &Site) -> Result<Vec<ManagedFieldsEntry>, holdfast_tests::Error> {
    Ok(site.get(&bed.client).await?.metadata.managed_fields.unwrap_or_default())
}

async fn write_managed_fields(bed: &Bed, site: &Site, entries: &[ManagedFieldsEntry]) -> TestResult {
    let patch = json!([{"op": "replace", "path": "/metadata/managedFields", "value": entries}]);
    let patch: Patch<()> = Patch::Json(serde_json::from_value(patch)?);
    let flux = PatchParams { field_manager: Some(FLUX.to_owned()), ..PatchParams::default() };
    site.api(bed.client.clone()).patch(&site.name, &flux, &patch).await?;
    Ok(())
}

/// What Flux has in Git, as it applies it.
async fn apply(bed: &Bed, site: &Site) -> TestResult {
    let mut cluster = site.garage_cluster();
    cluster["metadata"]["labels"] = json!({"kustomize.toolkit.fluxcd.io/name": "objects"});
    let apply = ["apply", "--server-side", "--force-conflicts", "--field-manager", FLUX, "-f", "-"];
    bed.kubectl_with(&apply, Some(&yaml(&[cluster])?)).await?;
    Ok(())
}

/// One reconciliation of Flux: the fields of every manager that is named after kubectl become its own, and so do those of the
/// managers that its flag `--override-manager` names. Then what it has in Git is applied.
async fn reconcile(bed: &Bed, site: &Site, overridden: &[&str]) -> TestResult {
    let (taken, mut left): (Vec<_>, Vec<_>) =
        managed_fields(bed, site).await?.into_iter().partition(|entry| {
            let name = entry.manager.as_deref().unwrap_or_default();
            entry.subresource.as_deref().unwrap_or_default().is_empty()
                && (name.starts_with("kubectl") || overridden.contains(&name))
        });
    if !taken.is_empty() {
        let own = left.iter_mut().find(|entry| {
            entry.manager.as_deref() == Some(FLUX) && entry.operation.as_deref() == Some("Apply")
        });
        let own = own.expect("Flux applied it").fields_v1.as_mut().unwrap();
        for entry in taken {
            json_patch::merge(&mut own.0, &entry.fields_v1.unwrap().0);
        }
        write_managed_fields(bed, site, &left).await?;
    }
    apply(bed, site).await
}

async fn held(bed: &Bed, site: &Site) -> Result<Value, holdfast_tests::Error> {
    Ok(json!(site.get(&bed.client).await?.metadata.annotations.unwrap_or_default().get(HOLD)))
}

/// The site that Flux applies.
async fn ensure_site(bed: &Bed) -> Result<Site, Box<dyn std::error::Error + Send + Sync>> {
    let mut site = Site::new(assets::GARAGE);
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    if site.get(&bed.client).await.is_err() {
        site.prepare(bed).await?;
        bed.install(&[]).await?;
        bed.apply(&site.manifest()?).await?;
        apply(bed, &site).await?;
    }
    site.wait_up(bed).await?;
    Ok(site)
}

/// Without a proof, the hold only waits. It must merely be acknowledged before Flux runs.
async fn a_hold_survives_flux_whoever_set_it_and_is_released_manually(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    let before = site.get(&bed.client).await?;
    for by_plugin in [true, false] {
        if by_plugin {
            plugin(&bed, "hold -n objects site-a fast/kn-2", 0).await?;
        } else {
            site.annotate(&bed, HOLD, Some("fast/kn-2")).await?;
        }
        site.wait_reason(&bed, "NodeLocalOutOfService", "WaitingForProof", STEP_TIMEOUT).await?;
        reconcile(&bed, &site, &[]).await?;
        let object = site.get(&bed.client).await?;
        assert_eq!(held(&bed, &site).await?, "fast/kn-2", "by the plugin: {by_plugin}");
        assert_eq!(object.data["spec"], before.data["spec"]);
        assert_eq!(object.metadata.generation, before.metadata.generation);

        // Removing the annotation removes it for all field managers.
        if by_plugin {
            site.annotate(&bed, HOLD, None).await?;
        } else {
            plugin(&bed, "release -n objects site-a", 0).await?;
        }
        assert_eq!(held(&bed, &site).await?, Value::Null, "by the plugin: {by_plugin}");
        site.wait(&bed, "the answer to go", STEP_TIMEOUT, |object| {
            let reported = condition(object, "NodeLocalOutOfService");
            if reported.is_null() { Ok(()) } else { Err(reported.to_string()) }
        })
        .await?;
        // A stale read does not restore it.
        let late = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"uid": object.metadata.uid, "resourceVersion": object.metadata.resource_version,
                         "annotations": {HOLD: "fast/kn-2"}},
        });
        let late = site
            .api(bed.client.clone())
            .patch(&site.name, &PatchParams::apply(OURS), &Patch::Apply(&late))
            .await;
        assert!(matches!(&late, Err(kube::Error::Api(status)) if status.code == 409), "{late:?}");
    }
    Ok(())
}

async fn a_disk_that_plain_kubectl_freed_stays_free_when_flux_comes(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    plugin(&bed, "verify -n objects site-a", 0).await?;
    plugin(&bed, "wait -n objects site-a --timeout 10m", 0).await?;
    site.annotate(&bed, HOLD, Some("fast/kn-2")).await?;
    plugin(&bed, "wait -n objects site-a --for hold --timeout 5m", 0).await?;
    reconcile(&bed, &site, &[]).await?;
    bed.wait_until_idle(&site, STEP_TIMEOUT).await?;
    assert_eq!(held(&bed, &site).await?, "fast/kn-2");
    let object = site.get(&bed.client).await?.data;
    assert_eq!(condition(&object, "NodeLocalOutOfService")["reason"], "SafeToService");
    assert!(
        site.members(&bed).await?.iter().all(|member| member.node != "kn-2"),
        "Garage runs on a held disk"
    );

    // The hold is lost if Flux also takes over the operator's field manager, which shows that this ownership preserves it.
    reconcile(&bed, &site, &[OURS]).await?;
    assert_eq!(held(&bed, &site).await?, Value::Null);
    site.wait_reason(&bed, "NodeLocalOutOfService", "InService", STEP_TIMEOUT).await?;
    site.member(&bed, "kn-2").await?;
    Ok(())
}
