//! The invariants, the record of a run, and the checks at its end.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::clients::Expected;
use super::git::namespace_of;
use super::plan::Trait;
use super::world::World;
use crate::error::{Error, Result};
use crate::operator::NAMESPACE;
use crate::secrets::{Secrets, Shown, leaks};

/// What a fault has broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Invariant {
    /// Every acknowledged object can be read, and no volume is erased unless that was asked for.
    Data,
    /// Declared credentials work, and revoked ones do not.
    Credentials,
    /// No secret shows in an object, an Event, a log or the output of a command.
    Secrecy,
    /// The site survives what a condition, a command or a budget calls safe.
    Safe,
    /// Only the administrator takes quorum away.
    Quorum,
    /// A healthy site keeps serving through every request that states no downtime.
    Serving,
    /// After the mistakes are undone, the printed next steps end in a healthy, proven site.
    Recovery,
    /// The test itself could not go on.
    Test,
}

/// A broken invariant.
#[derive(Debug, Clone)]
pub struct Fault {
    /// Which one.
    pub invariant: Invariant,
    /// What was seen.
    pub seen: String,
}

impl Fault {
    #[expect(clippy::needless_pass_by_value, reason = "it is passed to `map`")]
    pub(super) fn of_the_test(error: Error) -> Self {
        Self { invariant: Invariant::Test, seen: error.to_string() }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.invariant, self.seen)
    }
}

#[derive(Default)]
struct Record {
    script: Vec<String>,
    /// What commands have printed.
    output: String,
    fault: Option<Fault>,
}

/// Collects the commands of a run and its first fault, from the steps, the clients and the provisioner.
pub(super) struct Recorder {
    begun: Instant,
    record: Mutex<Record>,
}

impl Recorder {
    pub(super) fn new() -> Self {
        Self { begun: Instant::now(), record: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a command or a comment to the script. A comment gets the time.
    pub(super) fn note(&self, line: &str) {
        let is_comment = line.trim_start().starts_with('#');
        let time =
            if is_comment { format!(" [{} s]", self.begun.elapsed().as_secs()) } else { String::new() };
        let line = if is_comment { format!("{line:.600}") } else { line.to_owned() };
        self.lock().script.push(line + &time);
    }

    pub(super) fn note_refusal(&self, error: &Error) {
        let printed =
            if let Error::Command { stderr, .. } = error { stderr.clone() } else { error.to_string() };
        self.note_output(&printed);
        let is_error = |line: &&str| line.to_lowercase().starts_with("error") || line.contains("is invalid");
        let line = printed.lines().find(is_error).or_else(|| printed.lines().next()).unwrap_or_default();
        self.note(&format!("#   failed: {line:.500}"));
    }

    pub(super) fn note_output(&self, output: &str) {
        self.lock().output.push_str(output);
    }

    pub(super) fn fail(&self, invariant: Invariant, seen: String) {
        if self.fault().is_none() {
            self.note(&format!("# FAULT: {}", seen.lines().next().unwrap_or_default()));
            self.lock().fault = Some(Fault { invariant, seen });
        }
    }

    pub(super) fn fault(&self) -> Option<Fault> {
        self.lock().fault.clone()
    }

    pub(super) fn script(&self) -> String {
        self.lock().script.join("\n")
    }
}

/// Checks a site that reports itself as healthy and proven.
pub(super) async fn at_the_end(world: &mut World) -> Result<()> {
    check_members(world).await?;
    check_copies(world).await?;
    let clients = world.clients()?.clone();
    if let Err(error) = world.retry(Duration::from_secs(60), || clients.read_back()).await {
        world.recorder.fail(Invariant::Data, error.to_string());
    }
    for app in clients.apps() {
        let declared = world.credentials(app.name).await?;
        if app.expected != Expected::Replaced && declared != app.credentials {
            world.recorder.fail(
                Invariant::Credentials,
                format!("the Secret of {} has other credentials than before", app.name),
            );
        }
        if let Err(error) =
            world.retry(Duration::from_secs(60), || clients.use_bucket(app.name, &declared)).await
        {
            world.recorder.fail(
                Invariant::Credentials,
                format!("the declared credentials of {} do not work: {error}", app.name),
            );
        }
        for old in &app.revoked {
            if let Err(error) =
                world.retry(Duration::from_secs(60), || clients.is_refused(app.name, old)).await
            {
                world
                    .recorder
                    .fail(Invariant::Credentials, format!("a revoked key of {}: {error}", app.name));
            }
        }
    }
    check_secrecy(world).await
}

/// Garage agrees that it is healthy, a removed identity has no role, and an undamaged member has kept its own.
async fn check_members(world: &World) -> Result<()> {
    let roles = world.retry(Duration::from_secs(60), || world.healthy_roles()).await;
    let roles = match roles {
        Ok(roles) => roles,
        Err(error) => {
            world.recorder.fail(Invariant::Recovery, format!("the site is reported as proven, but {error}"));
            return Ok(());
        }
    };
    if let Some(back) = roles.intersection(&world.removed).next() {
        world.recorder.fail(Invariant::Safe, format!("the removed identity {back:.16} has a role again"));
    }
    let was_asked_to_leave = |id: &String| world.leaving.as_ref().is_some_and(|(_, leaving)| leaving == id);
    let gone = world.first_roles.iter().filter(|id| !roles.contains(*id) && !was_asked_to_leave(id)).count();
    if gone > usize::from(world.damaged.is_some()) {
        world.recorder.fail(Invariant::Data, format!("{gone} identities have lost their roles"));
    }
    Ok(())
}

/// The proof was right: each object is one block, so the disks must have a block file for each of its copies.
async fn check_copies(world: &World) -> Result<()> {
    let mut files = 0;
    if world.shape.has(Trait::Pool) {
        for member in world.site.members(&world.bed).await? {
            files += world.bed.disks.blocks(&member.node, &world.site.pools[0].data())?.len();
        }
    } else {
        let claims =
            world.get("pods -o jsonpath={.items[*].spec.volumes[*].persistentVolumeClaim.claimName}").await?;
        let bound = world.get(&format!("pvc {claims} -o jsonpath={{.items[*].spec.volumeName}}")).await?;
        let volumes = world.provisioner.volumes();
        for volume in bound.split(' ').filter_map(|name| volumes.get(name)) {
            files += world.bed.disks.blocks(&volume.node, &volume.path)?.len();
        }
    }
    let objects = world.clients()?.written();
    let factor = world.cluster().await?["spec"]["replication"]["factor"]
        .as_u64()
        .and_then(|it| usize::try_from(it).ok());
    if files < factor.unwrap_or(3) * objects {
        world.recorder.fail(
            Invariant::Safe,
            format!("the site is proven, but its disks have {files} block files for {objects} objects"),
        );
    }
    Ok(())
}

async fn check_secrecy(world: &World) -> Result<()> {
    let namespaces = [world.site.namespace.clone(), namespace_of(&world.site, "orders")];
    let kinds = "garageclusters,garagenodes,garagebuckets,garagekeys,garagereferencegrants,events,configmaps,pods,daemonsets,\
                 statefulsets,services,pvc";
    let mut secrets: Secrets =
        world.tokens.iter().enumerate().map(|(at, it)| (format!("admin token {at}"), it.clone())).collect();
    let mut shown =
        Shown::from([("the output of a command".to_owned(), world.recorder.lock().output.clone())]);
    for namespace in &namespaces {
        shown.insert(
            format!("the objects of {namespace}"),
            world.bed.kubectl(&["-n", namespace, "get", kinds, "-o", "json"]).await?,
        );
        let template = r#"go-template={{range .items}}{{range $key, $value := .data}}{{$key}} {{$value | base64decode}}{{"\n"}}{{end}}{{end}}"#;
        let values = world.bed.kubectl(&["-n", namespace, "get", "secrets", "-o", template]).await?;
        let confidential =
            BTreeSet::from(["rpc-secret", "admin-token", "metrics-token", "secret-access-key"]);
        let entries = values
            .lines()
            .filter_map(|line| line.split_once(' '))
            .filter(|(key, _)| confidential.contains(key));
        secrets.extend(
            entries
                .enumerate()
                .map(|(at, (key, value))| (format!("{key} {at} of {namespace}"), value.to_owned())),
        );
    }
    let revoked = world.clients()?.apps().into_iter().flat_map(|app| app.revoked);
    secrets.extend(revoked.map(|old| (format!("the secret of key {}", old.id), old.secret)));
    let nodes: Value = world.json("nodes").await?;
    shown.insert("the Nodes".to_owned(), nodes.to_string());
    for (name, log) in world.logs(&[NAMESPACE, &world.site.namespace]) {
        shown.insert(
            format!("log {name}"),
            String::from_utf8_lossy(&std::fs::read(log).unwrap_or_default()).into_owned(),
        );
    }
    if let Some(leak) = leaks(&secrets, &shown).into_iter().next() {
        world.recorder.fail(Invariant::Secrecy, leak);
    }
    Ok(())
}
