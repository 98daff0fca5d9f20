//! An administrator who has filled in the example, runs its Jobs, and follows the manual.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_tests::bed::{Bed, tools::workspace};
use holdfast_tests::load::content;
use serde_json::{Value, json};

use super::client::Client;
use super::sites;
use crate::kubelet_claims::SECOND;
use crate::steps::{Admin, Result, eventually};

/// The bucket that the manual names.
pub(crate) const BUCKET: &str = "documents";
/// The exit codes of a run.
pub(crate) const SUCCEEDED: u8 = 0;
pub(crate) const FAILED: u8 = 1;
pub(crate) const REFUSED: u8 = 3;

pub(crate) type Variables<'v> = &'v [(&'v str, &'v str)];

pub(crate) struct Fixture {
    pub admin: Admin,
    pub client: Client,
    /// The example as it was filled in.
    pub manifest: String,
    pub password: String,
    /// What [`BUCKET`] should contain.
    pub objects: BTreeMap<String, Bytes>,
    /// What no log may contain.
    secrets: Vec<String>,
    directory: tempfile::TempDir,
}

pub(crate) fn example() -> Result<String> {
    let example = fs::read_to_string(workspace().join("examples/off-site-copy.yaml"))?;
    // No scheduled run may fall into the test.
    let hour = (jiff::Zoned::now().hour() + 12) % 24;
    assert!(example.contains("0 3 * * *"));
    Ok(example.replace("0 3 * * *", &format!("0 {hour} * * *")))
}

/// The code block with this index after a heading of the manual.
pub(crate) fn manual(heading: &str, index: usize) -> String {
    let page = fs::read_to_string(workspace().join("docs/src/off-site-copies.md")).unwrap();
    let section = page.split_once(&format!("# {heading}\n")).unwrap().1;
    section.split("```").nth(2 * index + 1).unwrap().split_once('\n').unwrap().1.to_owned()
}

/// The name of the run that wrote a log.
pub(crate) fn run_of(log: &str) -> &str {
    log.rsplit_once("Run ").unwrap().1.split_once(' ').unwrap().0
}

impl Fixture {
    /// Starts the destination beside a running source, and fills in the example.
    pub(crate) async fn new(bed: &Arc<Bed>) -> Result<Self> {
        let (admin, destination) = (sites::source(bed), sites::destination(bed));
        let start = async {
            sites::start(&destination, SECOND).await?;
            sites::add_buckets(&destination, &["copies"]).await
        };
        let (remote, client) = tokio::try_join!(start, sites::add_buckets(&admin, &[BUCKET, "earlier"]))?;
        let password = bed.shell("openssl rand -hex 32 | rclone obscure -").await?.trim().to_owned();
        let values = [
            ("URL", remote.endpoint.as_str()),
            ("REGION", "garage"),
            ("KEY-ID", &remote.id),
            ("SECRET-KEY", &remote.secret),
            ("BUCKET", "copies"),
            ("PASSWORD", &password),
        ];
        let manifest = values
            .iter()
            .fold(example()?, |text, (name, value)| text.replace(&format!("CHANGE-ME-{name}"), value));
        // The last one begins every token of a ServiceAccount.
        let secrets = vec![remote.secret, password.clone(), "eyJhbGci".into()];
        Ok(Self {
            admin,
            client,
            manifest,
            password,
            objects: BTreeMap::new(),
            secrets,
            directory: tempfile::tempdir()?,
        })
    }

    /// Follows "Set up" with a file that was saved on Windows, and returns the log of the first run.
    pub(crate) async fn set_up(&mut self) -> Result<String> {
        fs::write(self.directory.path().join("off-site-copy.yaml"), self.manifest.replace('\n', "\r\n"))?;
        let output = self.shell(&format!("exec 2>&1\n{}", manual("Set up", 0))).await?;
        assert!(!output.contains("Warning"), "{output}");
        self.secrets.push(sites::secret(&self.admin, "off-site-copy-source", "secret-access-key").await?);
        self.ends("first-copy", SUCCEEDED, "succeeded").await
    }

    /// Runs commands on the administrator's machine, which has the saved `rclone.conf`.
    pub(crate) async fn shell(&self, commands: &str) -> Result<String> {
        let secret: Value = serde_norway::from_str(self.manifest.split_once("\n---\n").unwrap().0)?;
        let Client { endpoint, id, secret: key, .. } = &self.client;
        let site =
            manual("Restore", 1).replace("URL", endpoint).replace("KEY-ID", id).replace("SECRET-KEY", key);
        let directory = self.directory.path();
        fs::write(
            directory.join("rclone.conf"),
            format!("{}\n{site}", secret["stringData"]["rclone.conf"].as_str().unwrap()),
        )?;
        fs::write(directory.join("commands"), commands)?;
        Ok(self.admin.bed.shell(&format!("cd '{}' && sh -e commands", directory.display())).await?)
    }

    pub(crate) async fn rclone(&self, arguments: &str) -> Result<String> {
        self.shell(&format!("rclone --config rclone.conf {arguments}")).await
    }

    /// Runs a block of a section of "Restore", after the preparation that they share.
    pub(crate) async fn restore(
        &self,
        heading: &str,
        block: usize,
        variables: Variables<'_>,
    ) -> Result<String> {
        let set =
            variables.iter().map(|(name, value)| format!("{name}='{}'\n", value.replace('\'', r"'\''")));
        let commands =
            set.chain([format!("bucket={BUCKET}\n"), manual("Restore", 2), manual(heading, block)]);
        self.shell(&commands.collect::<String>()).await
    }

    /// Every stored object of the copy but the lists of the runs, with the time when it was written.
    pub(crate) async fn stored(&self) -> Result<String> {
        self.rclone("lsf -R --files-only --format pst --use-server-modtime --exclude '/runs/**' copy: >stored && sort stored").await
    }

    /// Creates a Job from the CronJob, with other settings and without retries.
    pub(crate) async fn start(&self, name: &str, settings: Variables<'_>) -> Result<()> {
        let job = self
            .admin
            .kubectl(&format!("create job {name} --from=cronjob/off-site-copy --dry-run=client -o json"))
            .await?;
        let mut job: Value = serde_json::from_str(&job)?;
        job["spec"]["backoffLimit"] = 0.into();
        let env = job["spec"]["template"]["spec"]["containers"][0]["env"].as_array_mut().unwrap();
        for (name, value) in settings {
            env.retain(|it| it["name"] != *name);
            env.push(json!({"name": name, "value": value}));
        }
        self.admin.bed.kubectl_with(&["-n", "objects", "create", "-f", "-"], Some(&job.to_string())).await?;
        Ok(())
    }

    /// Waits until a `kubectl get` prints something.
    pub(crate) async fn await_value(&self, what: &str, path: &str) -> Result<String> {
        eventually(&format!("{what} has {path}"), async || {
            let value = self.admin.kubectl(&format!("get {what} -o jsonpath={{{path}}}")).await?;
            if value.is_empty() { Err("it is empty".into()) } else { Ok(value) }
        })
        .await
    }

    /// Waits for a Job, asserts its exit code and a part of its log, deletes it, and returns the log.
    pub(crate) async fn ends(&self, name: &str, code: u8, says: &str) -> Result<String> {
        let (job, pods) = (format!("job/{name}"), format!("pods -l job-name={name}"));
        let ended = self
            .await_value(&pods, ".items[*].status.containerStatuses[0].state.terminated.exitCode")
            .await?;
        let log = self.admin.kubectl(&format!("logs {job}")).await?;
        assert!(
            ended == code.to_string() && log.contains(says),
            "expected {code} and {says:?}, but got {ended}:\n{log}"
        );
        assert!(self.secrets.iter().all(|secret| !log.contains(secret)), "the log has a secret:\n{log}");
        if code == REFUSED {
            assert_eq!(self.await_value(&job, ".status.conditions[0].reason").await?, "PodFailurePolicy");
        } else if code == SUCCEEDED {
            // The alerts depend on this field.
            self.await_value("cronjob/off-site-copy", ".status.lastSuccessfulTime").await?;
        }
        self.admin.kubectl(&format!("delete {job} --cascade=foreground")).await?;
        Ok(log)
    }

    pub(crate) async fn run(&self, settings: Variables<'_>, code: u8, says: &str) -> Result<String> {
        self.start("run", settings).await?;
        self.ends("run", code, says).await
    }

    /// All versions have the same size.
    pub(crate) async fn put(&mut self, key: &str, version: u8) -> Result<()> {
        let bytes = content(&format!("{key} {version}"), 4096);
        self.objects.insert(key.to_owned(), bytes.clone());
        self.client.put(&format!("{BUCKET}/{key}"), bytes).await
    }

    pub(crate) async fn put_in_parts(&mut self, key: &str, version: u8) -> Result<()> {
        let bytes = content(&format!("{key} {version}"), 6 << 20);
        self.objects.insert(key.to_owned(), bytes.clone());
        self.client.put_in_parts(&format!("{BUCKET}/{key}"), bytes).await
    }

    pub(crate) async fn delete(&mut self, key: &str) -> Result<()> {
        self.objects.remove(key);
        self.client.delete(&format!("{BUCKET}/{key}")).await
    }

    /// Asserts that a bucket has exactly these objects.
    pub(crate) async fn expect(&self, bucket: &str, objects: &BTreeMap<String, Bytes>) -> Result<()> {
        assert_eq!(self.client.count(bucket).await?, objects.len(), "in {bucket}");
        for (key, content) in objects {
            self.client.expect(&format!("{bucket}/{key}"), content).await?;
        }
        Ok(())
    }

    /// The content of an object in `current`.
    pub(crate) async fn copy_of(&self, key: &str) -> Result<Bytes> {
        self.rclone(&format!("cat copy:current/{BUCKET}/{key} >download")).await?;
        Ok(fs::read(self.directory.path().join("download"))?.into())
    }
}
