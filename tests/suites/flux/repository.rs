//! The example as a repository that Flux reconciles.

use std::path::Path;
use std::sync::Arc;

use holdfast_tests::bed::tools::workspace;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::load::Load;
use holdfast_tests::site::{Site, yaml};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::buckets::support::{World, is_undecided};
use crate::steps::{Admin, Result, eventually};

pub(crate) struct Repository {
    pub admin: Admin,
    /// The manifests of the next commit.
    pub objects: Vec<Value>,
    /// The Kustomization that applies them.
    pub serving: Value,
    /// The Kustomization that waits for the rollout.
    rolled_out: Value,
}

fn documents(file: &Path) -> Result<Vec<Value>> {
    let text = std::fs::read_to_string(file)?;
    serde_norway::Deserializer::from_str(&text).map(|it| Ok(Value::deserialize(it)?)).collect()
}

impl Repository {
    /// The example, with the operator and the volumes that it needs.
    pub(crate) async fn new(bed: Arc<Bed>) -> Result<Self> {
        let (example, mut objects) = (workspace().join("examples/gitops"), Vec::new());
        for file in std::fs::read_dir(example.join("site"))? {
            objects.extend(documents(&file?.path())?);
        }
        let [serving, rolled_out] = documents(&example.join("flux.yaml"))?.try_into().unwrap();
        let site = Site::on_claims(assets::GARAGE);
        if bed.replicas().await?.is_empty() {
            site.prepare(&bed).await?;
            bed.ensure_operator().await?;
        }
        let mut git = Self { admin: Admin { bed, site }, objects, serving, rolled_out };
        git.edit("site-a", &json!({"spec": {"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}}}));
        Ok(git)
    }

    /// The same, applied and ready.
    pub(crate) async fn applied(bed: Arc<Bed>) -> Result<Self> {
        let mut git = Self::new(bed).await?;
        git.commit().await?;
        git.admin.use_generated_token().await?;
        Ok(git)
    }

    /// Merges a patch into the manifest of this name.
    pub(crate) fn edit(&mut self, name: &str, patch: &Value) {
        json_patch::merge(self.objects.iter_mut().find(|it| it["metadata"]["name"] == name).unwrap(), patch);
    }

    /// Applies the manifests and waits until they are ready. Like Flux, it tries again after a failure.
    pub(crate) async fn commit(&self) -> Result<String> {
        eventually("the Kustomization is ready", async || {
            self.flux(&self.serving, &self.objects, &[], "").await
        })
        .await
    }

    /// Applies the manifests once, and waits for nothing.
    pub(crate) async fn apply(&self) -> Result<String> {
        self.flux(&self.with(&json!({"wait": false})), &self.objects, &[], "").await
    }

    /// Runs the health check for the rollout.
    pub(crate) async fn rolled_out(&self, timeout: &str) -> Result<String> {
        let mut kustomization = self.rolled_out.clone();
        kustomization["spec"]["timeout"] = json!(timeout);
        self.flux(&kustomization, &[], &[], "").await
    }

    /// The Kustomization with other settings.
    pub(crate) fn with(&self, spec: &Value) -> Value {
        let mut kustomization = self.serving.clone();
        json_patch::merge(&mut kustomization["spec"], spec);
        kustomization
    }

    /// One reconciliation. Flux also takes over the fields of the `overridden` field manager.
    pub(crate) async fn flux(
        &self,
        kustomization: &Value,
        objects: &[Value],
        previous: &[Value],
        overridden: &str,
    ) -> Result<String> {
        let folder = tempfile::tempdir()?;
        for (name, text) in
            [("settings", kustomization.to_string()), ("now", yaml(objects)?), ("before", yaml(previous)?)]
        {
            std::fs::write(folder.path().join(name), text)?;
        }
        let line = format!(
            "cd '{}' && '{}' settings now before {overridden}",
            folder.path().display(),
            assets::flux()?.display()
        );
        let decided =
            eventually("a decision of the webhooks", async || match self.admin.bed.shell(&line).await {
                Err(error) if is_undecided(&error.to_string()) => Err(error.into()),
                result => Ok(result),
            });
        Ok(decided.await??)
    }

    pub(crate) async fn world(&self) -> Result<World> {
        let Admin { bed, site } = &self.admin;
        Ok(World { bed: bed.clone(), site: site.clone(), members: site.members(bed).await? })
    }

    /// Writes objects with the credentials that the application has now.
    pub(crate) async fn write(&self) -> Result<Load> {
        let world = self.world().await?;
        world.put("photos-app", "photos").await?;
        let load = Load::new(Arc::new(world.s3("photos-app", "photos").await?));
        load.write(10, 40_000).await?;
        Ok(load)
    }

    /// The objects that hold data or credentials. The text changes when one is deleted.
    pub(crate) async fn identities(&self) -> Result<String> {
        self.admin
            .kubectl("get gc,gb,gk,pvc -o jsonpath={.items[*].metadata['uid','deletionTimestamp']}")
            .await
    }
}

#[track_caller]
pub(crate) fn fails_with(result: Result<String>, words: &str) {
    let failure = result.expect_err(words).to_string();
    assert!(failure.contains(words), "no {words:?} in {failure}");
}

#[track_caller]
pub(crate) fn assert_no_drift(changes: &str) {
    assert!(
        changes.contains("GarageCluster") && changes.lines().all(|line| line.ends_with(" unchanged")),
        "{changes}"
    );
}
