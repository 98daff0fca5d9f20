//! An administrator who has filled in the example, and uses the plugin.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_tests::bed::{Bed, tools::workspace};
use holdfast_tests::load::content;
use holdfast_tests::site::condition;
use serde_json::{Value, json};

use super::client::Client;
use super::sites;
use crate::kubelet_claims::SECOND;
use crate::steps::{Admin, Result, WITHIN, eventually};

/// The bucket that the manual names.
pub(crate) const BUCKET: &str = "documents";
/// The exit codes of a run.
pub(crate) const SUCCEEDED: i32 = 0;

pub(crate) const REFUSED: i32 = 3;

pub(crate) const CONDITION: &str = "CopiedOffSite";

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
    Ok(fs::read_to_string(workspace().join("examples/off-site-copy.yaml"))?)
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
        let secrets = vec![remote.secret, remote.id, password.clone()];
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

    /// Applies a Secret that was saved on Windows and the setting, and waits for the first copy and its rehearsal. Afterwards, only the test
    /// starts Jobs. Returns the name of the run.
    pub(crate) async fn set_up(&mut self) -> Result<String> {
        self.admin.bed.apply(&self.manifest.replace('\n', "\r\n")).await?;
        assert!(self.status().await?.contains("Off-site copy: none"));
        self.turn_on().await?;
        let record = self
            .record("a rehearsal has ended", |it| {
                it["rehearsal"].is_object() || it["run"]["outcome"].as_str().is_some_and(|it| it != "Done")
            })
            .await?;
        assert!(record["rehearsedAt"].is_string(), "{record}");
        self.reports("Current", "a rehearsal last passed").await?;
        let status = self.status().await?;
        assert!(status.contains("Off-site copy: yes: copied") && status.contains(", rehearsed "), "{status}");
        self.secrets.push(sites::secret(&self.admin, "site-a-copy", "secret-access-key").await?);
        self.configure(json!({"suspend": true})).await?;
        Ok(run_of(record["run"]["message"].as_str().unwrap()).to_owned())
    }

    /// No scheduled run may fall into the test.
    pub(crate) async fn turn_on(&self) -> Result<()> {
        let hour = (jiff::Timestamp::now().as_second() / 3600 + 12) % 24;
        self.configure(json!({"secretName": "off-site-copy", "schedule": format!("0 {hour} * * *")})).await
    }

    /// Merges fields into `spec.offSiteCopy`.
    pub(crate) async fn configure(&self, fields: Value) -> Result<()> {
        let mut patch = json!({"spec": {}});
        patch["spec"]["offSiteCopy"] = fields;
        self.admin
            .bed
            .kubectl(&[
                "-n",
                "objects",
                "patch",
                "garagecluster",
                "site-a",
                "--type=merge",
                "-p",
                &patch.to_string(),
            ])
            .await?;
        Ok(())
    }

    /// The short view, with single spaces.
    pub(crate) async fn status(&self) -> Result<String> {
        Ok(self.admin.run("status --view short", 0).await?.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Waits until `status.offSiteCopy` passes a test.
    pub(crate) async fn record(&self, what: &str, passes: impl Fn(&Value) -> bool) -> Result<Value> {
        let check = |object: &Value| {
            let record = &object["status"]["offSiteCopy"];
            if passes(record) {
                Ok(record.clone())
            } else {
                Err(format!("{record} {}", condition(object, CONDITION)))
            }
        };
        Ok(self.admin.site.wait(&self.admin.bed, what, WITHIN, check).await?)
    }

    /// Waits until the condition has a reason and these words.
    pub(crate) async fn reports(&self, reason: &str, words: &str) -> Result<()> {
        let check = |object: &Value| {
            let found = condition(object, CONDITION);
            self.assert_no_secret(&object["status"].to_string());
            if found["reason"] == reason && found["message"].as_str().is_some_and(|it| it.contains(words)) {
                Ok(())
            } else {
                Err(found.to_string())
            }
        };
        Ok(self.admin.site.wait(&self.admin.bed, &format!("{reason} with {words:?}"), WITHIN, check).await?)
    }

    fn assert_no_secret(&self, text: &str) {
        assert!(self.secrets.iter().all(|secret| !text.contains(secret)), "it has a secret:\n{text}");
    }

    /// Runs `kubectl holdfast copy`, asserts its exit code and a part of its output, and returns that.
    pub(crate) async fn copy(&self, words: &[&str], code: i32, says: &str) -> Result<String> {
        let begun = std::time::Instant::now();
        let output = self.admin.bed.plugin(&[&["copy"], words, &["-n", "objects"]].concat()).await?;
        let text = output.out + &output.err;
        println!("$ kubectl holdfast copy {words:?} ({} s)\n{text}", begun.elapsed().as_secs());
        assert!(
            output.code == Some(code) && text.contains(says),
            "expected {code} and {says:?}, but got {:?}",
            output.code
        );
        self.assert_no_secret(&text);
        Ok(text)
    }

    pub(crate) async fn run(&self, code: i32, says: &str) -> Result<String> {
        self.copy(&["run"], code, says).await
    }

    /// Restores objects of [`BUCKET`].
    pub(crate) async fn restore(&self, flags: &[&str], code: i32, says: &str) -> Result<String> {
        self.copy(&[&["restore", "--bucket", BUCKET], flags].concat(), code, says).await
    }

    /// Runs commands on the administrator's machine, which has the saved `rclone.conf`.
    pub(crate) async fn shell(&self, commands: &str) -> Result<String> {
        let secret: Value = serde_norway::from_str(&self.manifest)?;
        let Client { endpoint, id, secret: key, .. } = &self.client;
        let site = format!(
            "[site]\ntype = s3\nprovider = Other\nregion = garage\nendpoint = {endpoint}\naccess_key_id = {id}\nsecret_access_key = {key}\nno_check_bucket = true\n"
        );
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

    /// Every stored object of the copy but the lists of the runs, with the time when it was written.
    pub(crate) async fn stored(&self) -> Result<String> {
        self.rclone("lsf -R --files-only --format pst --use-server-modtime --exclude '/runs/**' --exclude '/records/**' --exclude /origins copy: >stored && sort stored").await
    }

    /// Waits until a `kubectl get` prints something.
    pub(crate) async fn await_value(&self, what: &str, path: &str) -> Result<String> {
        eventually(&format!("{what} has {path}"), async || {
            let value = self.admin.kubectl(&format!("get {what} -o jsonpath={{{path}}}")).await?;
            if value.is_empty() { Err("it is empty".into()) } else { Ok(value) }
        })
        .await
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
