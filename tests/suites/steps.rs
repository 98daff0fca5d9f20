//! The steps of the runbook for members on claims, shared by the suites on the simulated and on real kubelets.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::claims;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::plugin::Running;
use holdfast_tests::site::{POLL_INTERVAL, Site, condition};
use holdfast_tests::times::sleep;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Api, DynamicObject, ListParams, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The deadline of each wait. It is several times what a busy machine needs.
pub(crate) const WITHIN: Duration = Duration::from_mins(15);

/// Tries until it succeeds, for what Kubernetes propagates in its own time.
pub(crate) async fn eventually<T, F: Future<Output = Result<T>>>(
    what: &str,
    attempt: impl Fn() -> F,
) -> Result<T> {
    Ok(Deadline::new(WITHIN, POLL_INTERVAL).retry(what, attempt).await?)
}

fn replacement_of(site: &DynamicObject) -> Result<Value> {
    let record = site.annotations().get("garage.rajsingh.info/replace-disk");
    Ok(record.map_or(Ok(Value::Null), |text| serde_json::from_str(text))?)
}

/// An administrator of one site.
pub(crate) struct Admin {
    pub bed: Arc<Bed>,
    pub site: Site,
}

impl Admin {
    /// Starts the site, unless an earlier test has done so.
    pub(crate) async fn with_site_up(bed: &Arc<Bed>, site: Site) -> Result<Self> {
        site.ensure_up(bed).await?;
        Ok(Self { bed: bed.clone(), site })
    }

    /// Runs `kubectl holdfast VERB SITE ARGUMENTS`, expects an exit code, and returns all that it printed.
    pub(crate) async fn run(&self, words: &str, code: i32) -> Result<String> {
        let mut args: Vec<&str> = words.split(' ').collect();
        args.splice(1..1, ["-n", &self.site.namespace, &self.site.name]);
        let output = self.bed.plugin(&args).await?;
        println!("$ kubectl holdfast {}\n{}{}", args.join(" "), output.out, output.err);
        if output.code == Some(code) {
            Ok(output.out + &output.err)
        } else {
            Err(format!("kubectl holdfast {words}: {output:?}").into())
        }
    }

    /// Starts the same, and does not wait for it.
    pub(crate) fn start(&self, words: &str) -> Result<Running> {
        let mut args: Vec<&str> = words.split(' ').collect();
        args.splice(1..1, ["-n", &self.site.namespace, &self.site.name]);
        println!("$ kubectl holdfast {} &", args.join(" "));
        Ok(Running::start(&self.bed, &args)?)
    }

    /// Applies one annotation as a Git tool would; `None` reverts that.
    pub(crate) async fn apply_annotation(&self, name: &str, value: Option<&str>) -> Result<String> {
        let mut object = json!(self.site.get(&self.bed.client).await?);
        let annotations =
            value.map_or(json!({}), |value| json!({format!("garage.rajsingh.info/{name}"): value}));
        object["metadata"] =
            json!({"name": self.site.name, "namespace": self.site.namespace, "annotations": annotations});
        object.as_object_mut().unwrap().remove("status");
        Ok(self.bed.kubectl_with_warnings(&["apply", "-f", "-"], Some(&object.to_string())).await?.1)
    }

    /// The record of the current or last disk replacement.
    pub(crate) async fn replacement(&self) -> Result<Value> {
        replacement_of(&self.site.get(&self.bed.client).await?)
    }

    /// Kills the operator whenever a replacement has reached another step, or has changed a claim or a Pod of its own, until a condition
    /// has this reason. Returns the steps.
    pub(crate) async fn kill_operator_at_each_step(&self, kind: &str, reason: &str) -> Result<Vec<String>> {
        let (mut steps, mut last) = (Vec::<String>::new(), String::new());
        loop {
            let object = self.site.get(&self.bed.client).await?;
            let (record, site) = (replacement_of(&object)?, object.data);
            let step = record["step"].as_str().unwrap_or_default();
            steps.extend(
                (!step.is_empty() && steps.last().is_none_or(|last| last != step)).then(|| step.to_owned()),
            );
            if condition(&site, kind)["reason"] == reason {
                return Ok(steps);
            }
            let mut objects = self.names::<PersistentVolumeClaim>().await?;
            objects.extend(self.names::<Pod>().await?.into_iter().filter(|it| it.ends_with("-disk-task")));
            let state = format!("{step} {} {objects:?}", site["status"]["keptVolumes"]);
            if state != std::mem::replace(&mut last, state.clone()) && !step.is_empty() {
                eventually("a leader is killed", async || Ok(self.bed.replace_leader().await?)).await?;
                println!("{step}: killed the operator");
            }
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// The objects of a kind in the site's namespace. It is for loops, in which starting kubectl would take most of the CPU time.
    async fn names<K>(&self) -> Result<Vec<String>>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug,
    {
        let api = Api::<K>::namespaced(self.bed.client.clone(), &self.site.namespace);
        Ok(api.list_metadata(&ListParams::default()).await?.iter().map(ResourceExt::name_any).collect())
    }

    /// Runs kubectl in the site's namespace. No argument may contain a space.
    pub(crate) async fn kubectl(&self, words: &str) -> Result<String> {
        let args: Vec<&str> = ["-n", &self.site.namespace].into_iter().chain(words.split(' ')).collect();
        Ok(self.bed.kubectl(&args).await?.trim().to_owned())
    }

    /// Calls Garage with the admin token that the operator has generated.
    pub(crate) async fn use_generated_token(&mut self) -> Result<()> {
        let read = format!(
            r#"kubectl -n {} get secret {}-generated-admin-token -o go-template='{{{{index .data "admin-token" | base64decode}}}}'"#,
            self.site.namespace, self.site.name
        );
        self.site.token =
            eventually("a generated admin token", async || Ok(self.bed.shell(&read).await?)).await?;
        Ok(())
    }

    /// Waits until the API server refuses to delete any claim of a member, or the namespace.
    pub(crate) async fn await_protection(&self) -> Result<()> {
        let claims = self.kubectl("get pvc -l garage.rajsingh.info/tier=storage -o name").await?;
        for object in claims.lines().chain([format!("namespace/{}", self.site.namespace).as_str()]) {
            eventually("the protection", async || {
                match self.kubectl(&format!("delete --dry-run=server {object}")).await {
                    Err(refusal) if refusal.to_string().contains("protected from deletion") => Ok(()),
                    other => Err(format!("{other:?}").into()),
                }
            })
            .await?;
        }
        Ok(())
    }

    /// Opts the site out of the protection from deletion, and waits until its claims and its namespace can be deleted.
    pub(crate) async fn lift_protection(&self) -> Result<()> {
        let name = &self.site.name;
        self.kubectl(&format!(
            "label --overwrite garagecluster {name} garage.rajsingh.info/deletion-protection=false"
        ))
        .await?;
        self.await_no_protection().await
    }

    pub(crate) async fn await_no_protection(&self) -> Result<()> {
        eventually("the protection has ended", async || {
            let left =
                self.kubectl("get pvc,garagenodes -l garage.rajsingh.info/protected-by -o name").await?;
            if !left.is_empty() {
                return Err(left.into());
            }
            self.kubectl(&format!("delete namespace {} --dry-run=server", self.site.namespace))
                .await
                .map(drop)
        })
        .await
    }

    /// Waits until the budget of a pool lets so many Nodes be drained.
    pub(crate) async fn await_drains_allowed(&self, count: usize) -> Result<()> {
        let wait =
            format!("wait pdb/{} --for=jsonpath={{.status.disruptionsAllowed}}={count}", self.site.name);
        eventually("the budget follows the site", async || self.kubectl(&wait).await.map(drop)).await
    }

    /// Drains a Node, and returns false if a budget keeps that waiting for a few seconds. The Node stays cordoned.
    pub(crate) async fn drains(&self, node: &str) -> Result<bool> {
        let drain = format!("drain {node} --ignore-daemonsets --delete-emptydir-data");
        match self.kubectl(&format!("{drain} --timeout=8s")).await {
            Ok(_) => Ok(true),
            Err(error) if error.to_string().contains("disruption budget") => Ok(false),
            // The evictions were granted.
            Err(_) => self.kubectl(&format!("{drain} --timeout=5m")).await.map(|_| true),
        }
    }

    /// Merges fields into the spec of the GarageCluster.
    pub(crate) async fn edit(&self, spec: Value) -> Result<String> {
        self.kubectl(&format!(
            "patch garagecluster {} --type=merge --patch {}",
            self.site.name,
            json!({"spec": spec})
        ))
        .await
    }

    /// On a busy machine, a member can be slow enough to need attention for a moment.
    pub(crate) async fn wait_for(&self, goal: &str) -> Result<String> {
        self.run(&format!("wait --for {goal} --keep-waiting --timeout 15m"), 0).await
    }

    pub(crate) async fn prove(&self) -> Result<()> {
        self.run("verify --again", 0).await?;
        self.wait_for("redundancy").await.map(drop)
    }

    /// Waits until the held member is out of service. If an outage has ended the proof, it asks for another, as the hold advises.
    pub(crate) async fn await_hold_proving_again(&self) -> Result<()> {
        eventually("the member is out of service", async || {
            let object = self.site.get(&self.bed.client).await?.data;
            if condition(&object, "FullyReplicated")["reason"] == "NotVerified"
                && condition(&object, "NodeLocalOutOfService")["reason"] == "WaitingForProof"
            {
                self.prove().await?;
            }
            let hold = condition(&object, "NodeLocalOutOfService");
            if hold["status"] == "True" { Ok(()) } else { Err(hold.to_string().into()) }
        })
        .await
    }

    pub(crate) async fn hold_reason(&self, reason: &str) -> Result<()> {
        self.site.wait_reason(&self.bed, "NodeLocalOutOfService", reason, WITHIN).await?;
        Ok(())
    }

    /// The GarageNode of the member on claims that runs on a Node.
    pub(crate) async fn member_on(&self, node: &str) -> Result<String> {
        let member = self.site.member(&self.bed, node).await?;
        Ok(member.garage_node().ok_or("it is a member of a pool")?.to_owned())
    }

    /// The PersistentVolume of a claim.
    pub(crate) async fn volume_of(&self, claim: &str) -> Result<String> {
        self.kubectl(&format!("get pvc {claim} -o jsonpath={{.spec.volumeName}}")).await
    }

    /// Releases a member that has a new metadata claim, and gives its role to the new identity.
    pub(crate) async fn release_and_replace(&self, member: &str) -> Result<()> {
        self.run("release", 0).await?;
        self.hold_reason("DifferentIdentity").await?;
        self.replace(member).await
    }

    pub(crate) async fn replace(&self, member: &str) -> Result<()> {
        let old = self.site.identity(&self.bed, member).await?;
        self.run(&format!("replace {member} --yes"), 0).await?;
        self.wait_for("replacement").await?;
        assert_ne!(self.site.identity(&self.bed, member).await?, old);
        Ok(())
    }

    /// Waits until `status` shows these kept volumes, and only these, in a state.
    pub(crate) async fn kept(&self, volumes: &[&str], state: &str) -> Result<()> {
        eventually(&format!("{volumes:?} are {state}"), async || {
            let output = self
                .bed
                .plugin(&["status", "-n", &self.site.namespace, &self.site.name, "-o", "json"])
                .await?;
            let sites: Value = serde_json::from_str(&output.out)?;
            let kept = sites[0]["keptVolumes"].as_array().cloned().unwrap_or_default();
            assert!(
                state == "MayBeDeleted" || kept.iter().all(|it| it["state"] != "MayBeDeleted"),
                "{kept:?}"
            );
            let shown: Vec<_> =
                kept.iter().filter(|it| it["state"] == state).map(|it| it["name"].clone()).collect();
            if kept.len() == volumes.len() && json!(shown) == json!(volumes) {
                Ok(())
            } else {
                Err(output.out.into())
            }
        })
        .await
    }

    /// Whether a disruption budget refuses to evict a member now. Nothing is evicted.
    pub(crate) async fn eviction_is_refused(&self, member: &str) -> Result<bool> {
        Ok(claims::eviction_is_refused(&self.bed, &self.site, member).await?)
    }

    pub(crate) async fn await_eviction_allowed(&self, member: &str) -> Result<()> {
        eventually(&format!("{member} may be evicted"), async || {
            if self.eviction_is_refused(member).await? { Err("a budget refuses it".into()) } else { Ok(()) }
        })
        .await
    }

    /// Deletes all Pods of the site at once, so that each comes back at a new address, and waits until they find each other.
    pub(crate) async fn restart_all(&self) -> Result<()> {
        let (bed, site) = (&self.bed, &self.site);
        let before = site.members(bed).await?;
        self.kubectl(&format!(
            "delete pods --selector=garage.rajsingh.info/cluster={} --timeout=10m",
            site.name
        ))
        .await?;
        eventually("all members are back", async || {
            let members = site.members(bed).await?;
            for member in &members {
                let health = site.admin_get(member, "GetClusterHealth").await?;
                if health["status"] != "healthy" {
                    return Err(health.to_string().into());
                }
            }
            if members.len() == before.len() { Ok(()) } else { Err(format!("{members:?}").into()) }
        })
        .await
    }

    /// Reads every object through the current members, whose addresses may have changed.
    pub(crate) async fn read_back_from_members(&self, load: &Load) -> Result<()> {
        load.store().use_members(&self.site.members(&self.bed).await?);
        self.read_back(load).await
    }

    pub(crate) async fn read_back(&self, load: &Load) -> Result<()> {
        eventually("every object is read back", async || Ok(load.verify().await?)).await.map(drop)
    }
}

/// The shell blocks of a section of the manual, each as a script that stops at an error.
pub(crate) fn manual(page: &str, heading: &str) -> Result<Vec<String>> {
    let text = std::fs::read_to_string(holdfast_tests::bed::tools::workspace().join("docs/src").join(page))?;
    let section =
        text.split("\n## ").find(|it| it.starts_with(heading)).ok_or("the manual has no such section")?;
    Ok(section
        .split("```sh\n")
        .skip(1)
        .filter_map(|rest| Some(format!("set -e\n{}", rest.split_once("```")?.0)))
        .collect())
}
