//! One site, its administrator's shell, and what the steps so far have asked for.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::Value;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::clients::{Clients, Credentials, NOTICED_WITHIN};
use super::git::{CLUSTER, Intent, Manifests, NODE, namespace_of};
use super::invariants::Recorder;
use super::plan::{Pick, Plan, Shape, Trait};
use super::provisioner::Provisioner;
use crate::bed::{self, Bed, assets};
use crate::deadline::Deadline;
use crate::error::{Doing as _, Error, Result};
use crate::load::Load;
use crate::operator::NAMESPACE;
use crate::site::{Member, Pool, Site, condition};
use crate::times::sleep;

pub(super) const SITE: &str = "site-a";
pub(super) const POOL: &str = "fast";
pub(super) const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
pub(super) const MINUTE: Duration = Duration::from_secs(60);
/// Another site's plan can keep the operator down for minutes.
const SET_UP_WITHIN: Duration = Duration::from_mins(20);

/// The Nodes on which one plan after another is played.
#[derive(Clone)]
pub(super) struct Lane {
    pub(super) nodes: Vec<String>,
    /// Locked for writing while a plan disturbs the operator.
    pub(super) operator: Arc<RwLock<()>>,
}

impl Lane {
    pub(super) async fn add(bed: &Bed, name: char, operator: Arc<RwLock<()>>) -> Result<Self> {
        let nodes: Vec<String> = (0..4).map(|index| format!("k{name}-{index}")).collect();
        for node in &nodes {
            bed.add_node(node, &[]).await?;
        }
        Ok(Self { nodes, operator })
    }
}

pub(super) struct World {
    pub(super) bed: Arc<Bed>,
    pub(super) lane: Lane,
    pub(super) shape: Shape,
    pub(super) site: Site,
    pub(super) recorder: Arc<Recorder>,
    pub(super) provisioner: Arc<Provisioner>,
    clients: Option<Arc<Clients>>,
    tasks: JoinSet<()>,
    /// What Flux has applied.
    pub(super) applied: Manifests,
    /// The same without the mistakes.
    pub(super) intended: Manifests,
    /// The members as the plugin names them, without removed ones.
    pub(super) members: Vec<String>,
    /// The member of the last step. Steps often return to it.
    focus: usize,
    /// The one member whose data the steps may destroy.
    pub(super) damaged: Option<String>,
    /// Volumes whose claims were deleted by mistake. They are erased when their Pod ends.
    pub(super) doomed: Vec<String>,
    /// The member whose removal was requested, with its identity.
    pub(super) leaving: Option<(String, String)>,
    /// Identities whose removal has completed.
    pub(super) removed: BTreeSet<String>,
    pub(super) first_roles: BTreeSet<String>,
    /// Every admin token that the site has had.
    pub(super) tokens: Vec<String>,
    /// Commands that undo what is not in Git.
    pub(super) undo: Vec<String>,
    /// Held while a step keeps the operator down.
    outage: Option<OwnedRwLockWriteGuard<()>>,
    /// By this time, the manual promises that the operator has noticed every step so far.
    noticed_at: Instant,
}

impl World {
    pub(super) fn new(bed: Arc<Bed>, lane: Lane, plan: &Plan) -> Result<Self> {
        static RUNS: AtomicUsize = AtomicUsize::new(1);
        let (shape, run) = (plan.shape.clone(), RUNS.fetch_add(1, Ordering::Relaxed));
        let mut site = Site {
            namespace: format!("run-{run}"),
            pools: vec![Pool::new(POOL, &[])],
            ..Site::new(assets::GARAGE)
        };
        site.token = format!("first-admin-token-of-run-{run}");
        let count = shape.members();
        let members: Vec<String> = (0..count).map(|index| member_name(&shape, &lane, index)).collect();
        let (recorder, manifests) = (Arc::new(Recorder::new()), Manifests::new(&site, &shape, &members));
        let provisioner =
            Provisioner::new(bed.clone(), recorder.clone(), &site.namespace, shape.has(Trait::NamedPaths));
        std::fs::create_dir_all(bed.root.join(&site.namespace)).doing(|| "making the working directory")?;
        Ok(Self {
            tokens: vec![site.token.clone()],
            provisioner: Arc::new(provisioner),
            applied: manifests.clone(),
            intended: manifests,
            clients: None,
            tasks: JoinSet::new(),
            focus: 0,
            damaged: None,
            doomed: Vec::new(),
            leaving: None,
            removed: BTreeSet::new(),
            first_roles: BTreeSet::new(),
            undo: Vec::new(),
            outage: None,
            noticed_at: Instant::now(),
            bed,
            lane,
            shape,
            site,
            recorder,
            members,
        })
    }

    /// Starts the site and its clients.
    pub(super) async fn begin(&mut self) -> Result<()> {
        let nodes = match (self.shape.has(Trait::Pool), self.shape.has(Trait::Crowded)) {
            (true, _) => self.members.len(),
            (false, true) => 2,
            (false, false) => self.lane.nodes.len(),
        };
        for node in &self.lane.nodes[..nodes] {
            self.select(node).await?;
        }
        if !self.shape.has(Trait::Pool) {
            self.must(&format!("kubectl apply -f - <<'EOF'\n{}\nEOF", self.provisioner.class())).await?;
            self.tasks.spawn(self.provisioner.clone().serve());
        }
        let operator = self.lane.operator.clone();
        let turn = operator.read().await;
        self.retry(SET_UP_WITHIN, || async {
            if self.reconcile().await? { Ok(()) } else { Err(Error::other("the manifests are refused")) }
        })
        .await?;
        drop(turn);
        self.site.wait_condition(&self.bed, "Ready", "True", SET_UP_WITHIN).await?;
        self.first_roles = self.retry(SET_UP_WITHIN, || self.healthy_roles()).await?;
        let store = self.site.store(&self.site.members(&self.bed).await?, "witness").await?;
        let slices = Api::namespaced(self.bed.client.clone(), &self.site.namespace);
        let clients = Arc::new(Clients::new(slices, self.recorder.clone(), Load::new(Arc::new(store))));
        clients.prepare().await?;
        for app in ["photos", "orders"] {
            self.retry(SET_UP_WITHIN, || async { clients.add_app(app, &self.credentials(app).await?).await })
                .await?;
        }
        self.tasks.spawn(clients.clone().watch());
        self.clients = Some(clients);
        Ok(())
    }

    /// Gives a Node the label of the site, and for a pool its disks.
    pub(super) async fn select(&self, node: &str) -> Result<()> {
        if self.shape.has(Trait::Pool) {
            let pool = &self.site.pools[0];
            self.bed.disks.mount_marked(node, &pool.metadata(), pool.metadata_size)?;
            self.bed.disks.mount_marked(node, &pool.data(), pool.data_size)?;
        }
        self.must(&format!("kubectl label node {node} bed/{}=", self.site.namespace)).await.map(drop)
    }

    pub(super) fn clients(&self) -> Result<&Arc<Clients>> {
        self.clients.as_ref().ok_or_else(|| Error::other("the site has no clients yet"))
    }

    /// Runs a line of the script, and returns its output if it succeeds. A refusal is an ordinary event.
    pub(super) async fn run(&self, line: &str) -> Result<Option<String>> {
        match self.must(line).await {
            Ok(output) => Ok(Some(output)),
            Err(refusal @ Error::Command { .. }) => {
                self.recorder.note_refusal(&refusal);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Runs a line without which the test cannot go on.
    pub(super) async fn must(&self, line: &str) -> Result<String> {
        self.recorder.note(line);
        let is_one_command = !line.contains(['\n', '&', '|', ';', '$', '\'', '"']);
        let output = match line.split(' ').collect::<Vec<_>>().as_slice() {
            ["kubectl", args @ ..] if is_one_command && bed::pod_deletion::uid_query(args).is_some() => {
                self.bed.kubectl(args).await?
            }
            _ => {
                let folder = self.bed.root.join(&self.site.namespace);
                self.bed.shell(&format!("cd '{}'\n{line}", folder.display())).await?
            }
        };
        self.recorder.note_output(&output);
        Ok(output)
    }

    /// Runs kubectl in the site's namespace, and returns whether it succeeds.
    pub(super) async fn kubectl(&self, words: &str) -> Result<bool> {
        Ok(self.run(&format!("kubectl -n {} {words}", self.site.namespace)).await?.is_some())
    }

    /// Runs a command of the plugin for the site, and returns whether it succeeds.
    pub(super) async fn holdfast(&self, verb: &str, words: &str) -> Result<bool> {
        let line = format!("kubectl holdfast {verb} -n {} {SITE} {words}", self.site.namespace);
        Ok(self.run(line.trim_end()).await?.is_some())
    }

    /// `kubectl get` in the site's namespace. It is not part of the script.
    pub(super) async fn get(&self, words: &str) -> Result<String> {
        let args: Vec<&str> =
            ["-n", &self.site.namespace, "get"].into_iter().chain(words.split(' ')).collect();
        Ok(self.bed.kubectl(&args).await?.trim().to_owned())
    }

    /// The same as JSON, which is null for a missing object.
    pub(super) async fn json(&self, words: &str) -> Result<Value> {
        let text = self.get(&format!("{words} --ignore-not-found -o json")).await?;
        if text.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_str(&text).map_err(|error| Error::other(format!("kubectl get {words}: {error}")))
    }

    pub(super) async fn cluster(&self) -> Result<Value> {
        self.json(&format!("garagecluster {SITE}")).await
    }

    pub(super) async fn pause(&self, seconds: u64) {
        if seconds > 0 {
            self.recorder.note(&format!("sleep {seconds}"));
            sleep(Duration::from_secs(seconds)).await;
        }
    }

    /// Repeats an attempt until it succeeds, and returns its last error if the time is over.
    pub(super) async fn retry<T, F: Future<Output = Result<T>>>(
        &self,
        within: Duration,
        attempt: impl Fn() -> F,
    ) -> Result<T> {
        let deadline = Instant::now() + within;
        loop {
            match attempt().await {
                Err(_) if Instant::now() < deadline && self.recorder.fault().is_none() => {
                    sleep(Duration::from_secs(3)).await;
                }
                result => return result,
            }
        }
    }

    /// Chooses a member: in half of the cases, the one of the previous step.
    pub(super) fn member(&mut self, pick: &mut Pick) -> String {
        if pick.coin() {
            self.focus = pick.below(self.members.len());
        }
        self.members[self.focus % self.members.len()].clone()
    }

    /// Whether the steps may destroy this member's data. They may for only one, so that the site must survive.
    pub(super) fn may_damage(&mut self, member: &str) -> bool {
        let is_allowed =
            !self.shape.has(Trait::Single) && self.damaged.get_or_insert_with(|| member.to_owned()) == member;
        if !is_allowed {
            self.recorder.note("# skipped: the site cannot lose the data of this member");
        }
        is_allowed
    }

    /// The metadata claim and the data claim of a member on claims.
    pub(super) async fn claims_of(&self, member: &str) -> Result<[String; 2]> {
        let node = self.json(&format!("garagenode {}", Self::garage_node(member))).await?;
        Ok(["metadata", "data"].map(|volume| {
            let own = node["spec"]["storage"][volume]["existingClaim"].as_str();
            own.map_or_else(|| format!("{volume}-{member}-0"), str::to_owned)
        }))
    }

    /// The volumes that are bound to the claims of a member.
    pub(super) async fn volumes_of(&self, member: &str) -> Result<Vec<String>> {
        if self.shape.has(Trait::Pool) {
            return Ok(Vec::new());
        }
        let claims = self.json(&format!("pvc {}", self.claims_of(member).await?.join(" "))).await?;
        let names = claims["items"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|claim| claim["spec"]["volumeName"].as_str());
        Ok(names.map(str::to_owned).collect())
    }

    /// The Node that has a member's disks.
    pub(super) async fn node_of(&self, member: &str) -> Result<Option<String>> {
        if let Some((_, node)) = member.split_once('/') {
            return Ok(Some(node.to_owned()));
        }
        let (names, volumes) = (self.volumes_of(member).await?, self.provisioner.volumes());
        Ok(names.iter().find_map(|name| Some(volumes.get(name)?.node.clone())))
    }

    /// The Pod of a member, if it has started on a machine that is on.
    pub(super) async fn pod_of(&self, member: &str) -> Result<Option<Member>> {
        let is_its = |pod: &Member| {
            member.split_once('/').map_or(pod.pod == format!("{member}-0"), |(_, node)| pod.node == node)
        };
        let runs = |pod: &Member| {
            self.bed
                .agent(&pod.node)
                .is_ok_and(|agent| agent.pid_of(&self.site.namespace, &pod.pod).is_some())
        };
        Ok(self.site.members(&self.bed).await?.into_iter().filter(is_its).find(runs))
    }

    /// The reason of a condition of the site, or nothing.
    pub(super) async fn reason(&self, kind: &str) -> Result<String> {
        Ok(condition(&self.cluster().await?, kind)["reason"].as_str().unwrap_or_default().to_owned())
    }

    pub(super) async fn is_true(&self, kind: &str) -> Result<bool> {
        Ok(condition(&self.cluster().await?, kind)["status"] == "True")
    }

    /// Gives a site that was applied again a while to return. From then on, the operator answers for its quorum again.
    pub(super) async fn await_return(&self) -> Result<()> {
        if self.kubectl(&format!("wait garagecluster/{SITE} --for=condition=Ready --timeout=75s")).await?
            && self.clients()?.have_quorum()
        {
            self.clients()?.set_deleted(false);
        }
        Ok(())
    }

    /// If the requested removal has completed, forgets the member and deletes its GarageNode from Git.
    pub(super) async fn notice_removal(&mut self) -> Result<()> {
        let Some((member, identity)) =
            self.leaving.clone().filter(|(member, _)| self.members.contains(member))
        else {
            return Ok(());
        };
        let removal = &self.cluster().await?["status"]["memberRemoval"];
        if !is_removing(removal)
            && removal["removed"].as_array().into_iter().flatten().any(|one| one["nodeId"] == *identity)
        {
            self.recorder.note(&format!("# {member} is removed"));
            self.members.retain(|other| *other != member);
            self.removed.insert(identity);
            self.commit(Intent::Meant, |git| git.remove(NODE, &member)).await?;
        }
        Ok(())
    }

    /// Switches every machine on, and lets Pods run there again.
    pub(super) async fn restore_nodes(&self) -> Result<()> {
        for node in &self.lane.nodes {
            self.power(node, true).await?;
            let spec = &self.json(&format!("node {node}")).await?["spec"];
            if spec["unschedulable"] == true {
                self.must(&format!("kubectl uncordon {node}")).await?;
            }
            if spec["taints"].to_string().contains(OUT_OF_SERVICE) {
                let line = format!("kubectl taint nodes {node} {OUT_OF_SERVICE}-");
                self.retry(MINUTE, || self.must(&line)).await?;
            }
        }
        Ok(())
    }

    /// The name of a member's GarageNode.
    pub(super) fn garage_node(member: &str) -> String {
        member
            .split_once('/')
            .map_or_else(|| member.to_owned(), |(pool, node)| format!("{SITE}-node-local-{pool}-{node}"))
    }

    pub(super) fn has_site(&self) -> bool {
        self.applied.get(CLUSTER, SITE).is_some()
    }

    /// The administrator stops members without being told that this is safe, and so answers for an outage and for doomed volumes.
    pub(super) fn force(&mut self) -> Result<()> {
        self.answer_for(self.doomed.clone())
    }

    /// The same for what runs on one Node. The doomed volumes of other Nodes must survive.
    pub(super) fn force_on(&mut self, node: &str) -> Result<()> {
        let volumes = self.provisioner.volumes();
        let is_there = |name: &&String| volumes.get(*name).is_some_and(|volume| volume.node == node);
        self.answer_for(self.doomed.iter().filter(is_there).cloned().collect())
    }

    fn answer_for(&mut self, volumes: Vec<String>) -> Result<()> {
        self.clients()?.force();
        self.provisioner.give_up(volumes);
        self.noticed_within(NOTICED_WITHIN);
        Ok(())
    }

    pub(super) fn noticed_within(&mut self, time: Duration) {
        self.noticed_at = self.noticed_at.max(Instant::now() + time);
    }

    /// Waits for as long as the manual allows the operator to be wrong.
    pub(super) async fn await_notice(&self) {
        self.pause(self.noticed_at.saturating_duration_since(Instant::now()).as_secs()).await;
    }

    pub(super) async fn power(&self, node: &str, is_on: bool) -> Result<()> {
        let agent = self.bed.agent(node)?;
        if agent.is_online() != is_on {
            self.recorder.note(&format!("# switch {node} {}", if is_on { "on" } else { "off" }));
            if is_on { agent.power_on() } else { agent.power_off().await }
        }
        Ok(())
    }

    /// The credentials in the Secret of an application.
    pub(super) async fn credentials(&self, app: &str) -> Result<Credentials> {
        let secrets: Api<Secret> = Api::namespaced(self.bed.client.clone(), &namespace_of(&self.site, app));
        let data = secrets
            .get(&format!("{app}-s3"))
            .await
            .doing(|| format!("reading the Secret of {app}"))?
            .data
            .unwrap_or_default();
        let entry = |key: &str| -> Result<String> {
            let value =
                data.get(key).ok_or_else(|| Error::other(format!("the Secret of {app} has no {key}")))?;
            Ok(String::from_utf8_lossy(&value.0).into_owned())
        };
        Ok(Credentials { id: entry("access-key-id")?, secret: entry("secret-access-key")? })
    }

    /// The identities that have a role, if Garage itself is healthy on every member.
    pub(super) async fn healthy_roles(&self) -> Result<BTreeSet<String>> {
        let members = self.site.members(&self.bed).await?;
        for member in &members {
            let health = self.site_as_known_to(member).await?.admin_get(member, "GetClusterHealth").await?;
            if health["status"] != "healthy" || health["storageNodes"] != members.len() {
                return Err(Error::other(format!(
                    "{} Pods run, and {} says {health}",
                    members.len(),
                    member.pod
                )));
            }
        }
        let first = members.first().ok_or_else(|| Error::other("no member runs"))?;
        self.site_as_known_to(first).await?.role_ids(first).await
    }

    /// The site with the admin token that a member accepts. Until its restart, that is an earlier one.
    pub(super) async fn site_as_known_to(&self, member: &Member) -> Result<Site> {
        for token in self.tokens.iter().rev() {
            let site = Site { token: token.clone(), ..self.site.clone() };
            if site.admin_get(member, "GetClusterHealth").await.is_ok() {
                return Ok(site);
            }
        }
        Err(Error::other(format!("{} answers to none of the admin tokens", member.pod)))
    }

    /// Waits until no other plan is in the middle of a step.
    pub(super) async fn begin_outage(&mut self) {
        if self.outage.is_none() {
            self.outage = Some(self.lane.operator.clone().write_owned().await);
        }
    }

    pub(super) fn is_operator_down(&self) -> bool {
        self.outage.is_some()
    }

    /// Reinstalls or restarts the operator, if a step has removed or stopped it.
    pub(super) async fn restore_operator(&mut self) -> Result<()> {
        if self.is_operator_down() { self.install_operator(&[]).await } else { Ok(()) }
    }

    pub(super) async fn install_operator(&mut self, set: &[&str]) -> Result<()> {
        self.begin_outage().await;
        let values: String = set.iter().flat_map(|value| [" --set ", value]).collect();
        self.recorder.note(&format!("helm upgrade --install {NAMESPACE} charts/{NAMESPACE} -n {NAMESPACE} --force-conflicts --wait{values}"));
        self.bed.reinstall(set).await?;
        self.outage = None;
        self.noticed_within(MINUTE);
        Ok(())
    }

    /// The logs of the Pods in these namespaces, by name.
    pub(super) fn logs(&self, namespaces: &[&str]) -> Vec<(String, PathBuf)> {
        let is_wanted = |name: &str| {
            namespaces.iter().any(|namespace| name.split(['/', '_']).any(|part| part == *namespace))
        };
        bed::logs_below(&self.bed.logs.join("pods")).into_iter().filter(|(name, _)| is_wanted(name)).collect()
    }

    /// Saves the script, the objects and the logs of a run in a directory of its own.
    pub(super) async fn keep_evidence(&self, parent: &Path) -> Result<()> {
        let (namespace, to) = (&self.site.namespace, parent.join(&self.site.namespace));
        std::fs::create_dir_all(&to).doing(|| format!("making {}", to.display()))?;
        let write =
            |name: &str, text: &[u8]| std::fs::write(to.join(name), text).doing(|| format!("saving {name}"));
        let kinds = "garageclusters,garagenodes,garagebuckets,garagekeys,pods,pvc,statefulsets,daemonsets,pdb,endpointslices,events";
        for namespace in [namespace.clone(), namespace_of(&self.site, "orders")] {
            let objects = self.bed.kubectl(&["-n", &namespace, "get", kinds, "-o", "json"]).await;
            write(
                &format!("{namespace}.json"),
                objects.unwrap_or_else(|error| error.to_string()).as_bytes(),
            )?;
        }
        for (name, log) in self.logs(&[NAMESPACE, namespace]) {
            write(&name.replace('/', "_"), &std::fs::read(log).unwrap_or_default())?;
        }
        self.recorder.note(&format!("# the objects and logs are in {}", to.display()));
        write("script.sh", self.recorder.script().as_bytes())
    }

    /// A script that begins to delete a namespace on purpose, whether or not the operator runs.
    pub(super) fn tear_down(namespace: &str) -> String {
        format!(
            "(for attempt in $(seq 30); do
  kubectl -n {namespace} label --overwrite garageclusters --all garage.rajsingh.info/deletion-protection=false &&
  kubectl -n {namespace} label pvc,garagenodes --all garage.rajsingh.info/protected-by- &&
  kubectl delete namespace {namespace} --ignore-not-found --wait=false &&
  kubectl -n {namespace} label pvc --all garage.rajsingh.info/protected-by- && exit
  sleep 1
done; exit 1)"
        )
    }

    /// Removes the site, and leaves the Nodes as they were before it.
    pub(super) async fn clear(mut self) -> Result<()> {
        self.tasks.shutdown().await;
        let (namespace, nodes) = (&self.site.namespace, self.lane.nodes.join(" "));
        for node in &self.lane.nodes {
            self.power(node, true).await?;
        }
        let tear_down = Self::tear_down(namespace);
        let script = format!(
            r#"set -e
{tear_down}
kubectl delete namespace {namespace}-shop --ignore-not-found --wait=false
for namespace in {namespace} {namespace}-shop; do
  for object in $(kubectl -n $namespace get garageclusters,garagenodes,garagebuckets,garagekeys -o name); do
    kubectl -n $namespace patch $object --type=merge -p '{{"metadata":{{"finalizers":null}}}}'
  done
done
kubectl wait --for=delete namespace/{namespace} --timeout=30s
kubectl delete pv --selector=bed/site={namespace}
kubectl get nodes {nodes} -o json | jq '.items[] |= (.spec.unschedulable = false | .spec.taints = [.spec.taints[]? | select(.key != "{OUT_OF_SERVICE}")]
  | (.metadata.labels, .metadata.annotations) |= with_entries(select(.key | test("^(garage|bed/)") | not)))' | kubectl replace -f -"#
        );
        self.retry_anyway(&script).await?;
        let pool = &self.site.pools[0];
        for node in &self.lane.nodes {
            let volumes = std::fs::read_dir(self.bed.disks.path(node, &format!("/srv/{namespace}")))
                .into_iter()
                .flatten()
                .flatten();
            let volumes =
                volumes.map(|entry| format!("/srv/{namespace}/{}", entry.file_name().to_string_lossy()));
            for path in volumes
                .chain([pool.metadata(), pool.data()])
                .filter(|path| self.bed.disks.path(node, path).exists())
            {
                self.bed.disks.unmount(node, &path)?;
                std::fs::remove_dir_all(self.bed.disks.path(node, &path))
                    .doing(|| format!("removing {path} of {node}"))?;
            }
        }
        Ok(())
    }

    /// Unlike [`Self::retry`], this goes on after a fault.
    async fn retry_anyway(&self, script: &str) -> Result<()> {
        let deadline = Deadline::new(SET_UP_WITHIN, Duration::from_secs(3));
        deadline.retry("a script", || self.bed.shell(script)).await.map(drop)
    }
}

/// The member with this index, as the plugin names it.
pub(super) fn member_name(shape: &Shape, lane: &Lane, index: usize) -> String {
    if shape.has(Trait::Pool) {
        format!("{POOL}/{}", lane.nodes[index])
    } else if shape.has(Trait::Group) {
        format!("{SITE}-storage-{index}")
    } else {
        format!("disk-{index}")
    }
}

/// Whether `status.memberRemoval` shows a removal that has not ended.
pub(super) fn is_removing(removal: &Value) -> bool {
    removal["current"]["phase"].as_str().is_some_and(|phase| !["Removed", "Withdrawn"].contains(&phase))
}
