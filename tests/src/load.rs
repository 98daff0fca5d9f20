//! Objects in a Garage site: a client that writes and checks them while a scenario runs.
//!
//! An object's content follows from its key and how often it was written, so a lost, mixed-up or corrupted one is seen without
//! keeping a copy. Only what Garage acknowledged must be there, and nothing whose deletion it acknowledged.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use reqwest::StatusCode;
use rusty_s3::{Bucket, Credentials, Method, S3Action as _, UrlStyle, signing};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::agent::Agent;
use crate::deadline::Deadline;
use crate::error::{Doing as _, Error, Result};
use crate::site::Member;

/// Garage's own default, and the schema's.
const REGION: &str = "garage";
/// Longer than Garage needs to notice a dead connection; a frozen node makes a request last longer.
const REQUEST_WITHIN: Duration = Duration::from_secs(30);
const SIGNATURE_VALID: Duration = Duration::from_secs(300);
/// The default number of attempts that S3 clients make after a 503 or a truncated response.
const ATTEMPTS: u32 = 3;

/// One bucket of a site, with a key of its own.
#[derive(Debug)]
pub struct Store {
    name: String,
    credentials: Credentials,
    endpoints: Mutex<Vec<SocketAddr>>,
    next: AtomicUsize,
    asked_again: AtomicU64,
    /// Whether a request that could not be sent is tried again.
    reconnects: bool,
    http: reqwest::Client,
}

impl Store {
    /// Creates a bucket and a key through a Garage Admin API and returns the bucket as seen through the S3
    /// endpoints.
    pub async fn create(
        admin: SocketAddr,
        token: &str,
        name: &str,
        endpoints: &[SocketAddr],
    ) -> Result<Self> {
        let http = crate::http::builder()
            .timeout(REQUEST_WITHIN)
            .build()
            .map_err(|error| Error::other(format!("making an HTTP client: {error}")))?;
        let post = async |call: &str, body: Value| -> Result<Value> {
            let failed = |error: reqwest::Error| Error::other(format!("{call} at {admin}: {error}"));
            let answer = http
                .post(format!("http://{admin}/v2/{call}"))
                .bearer_auth(token)
                .json(&body)
                .send()
                .await
                .map_err(failed)?;
            let status = answer.status();
            let text = answer.text().await.map_err(failed)?;
            if !status.is_success() {
                return Err(Error::other(format!("{call} at {admin}: {status}: {text}")));
            }
            serde_json::from_str(&text).map_err(|error| Error::other(format!("{call} at {admin}: {error}")))
        };
        let text = |value: &Value, field: &str| -> Result<String> {
            let found = value[field].as_str().map(str::to_owned);
            found.ok_or_else(|| Error::other(format!("Garage's answer has no {field}")))
        };
        let key = post("CreateKey", json!({"name": name})).await?;
        let bucket = post("CreateBucket", json!({"globalAlias": name})).await?;
        let (id, secret) = (text(&key, "accessKeyId")?, text(&key, "secretAccessKey")?);
        let allow = json!({
            "bucketId": text(&bucket, "id")?,
            "accessKeyId": id,
            "permissions": {"read": true, "write": true, "owner": true},
        });
        post("AllowBucketKey", allow).await?;
        let store = Self {
            name: name.to_owned(),
            credentials: Credentials::new(id, secret),
            endpoints: Mutex::new(endpoints.to_vec()),
            next: AtomicUsize::new(0),
            asked_again: AtomicU64::new(0),
            reconnects: false,
            http,
        };
        for endpoint in endpoints {
            store.wait_known(*endpoint).await?;
        }
        Ok(store)
    }

    /// An existing bucket, with an existing key.
    pub fn with_key(name: &str, id: &str, secret: &str, endpoint: SocketAddr) -> Self {
        Self {
            name: name.to_owned(),
            credentials: Credentials::new(id, secret),
            endpoints: Mutex::new(vec![endpoint]),
            next: AtomicUsize::new(0),
            asked_again: AtomicU64::new(0),
            reconnects: false,
            http: crate::http::client(),
        }
    }

    /// Another client with the same bucket and key. It keeps its connections.
    #[must_use]
    pub fn at(&self, endpoint: SocketAddr) -> Self {
        Self::with_key(&self.name, self.key_id(), self.credentials.secret(), endpoint)
    }

    /// A request that meets the end of a kept connection is sent again, as S3 clients do.
    #[must_use]
    pub fn reconnecting(self) -> Self {
        Self { reconnects: true, ..self }
    }

    /// The ID of its key.
    pub fn key_id(&self) -> &str {
        self.credentials.key()
    }

    /// The same bucket through a Service. Each request makes a new connection, so that the Service routes each one, and a failed
    /// connection is retried as S3 clients do.
    pub fn through_service(self, service: SocketAddr) -> Result<Self> {
        let http = crate::http::builder()
            .timeout(REQUEST_WITHIN)
            .connect_timeout(Duration::from_secs(10))
            .pool_max_idle_per_host(0)
            .build()
            .map_err(|error| Error::other(format!("making an HTTP client: {error}")))?;
        Ok(Self { endpoints: Mutex::new(vec![service]), reconnects: true, http, ..self })
    }

    /// Garage acknowledges a bucket and a permission that a quorum has. The others refuse the key until they have them too.
    async fn wait_known(&self, endpoint: SocketAddr) -> Result<()> {
        let deadline = Deadline::new(REQUEST_WITHIN, Duration::from_millis(100));
        loop {
            let url = self.bucket(endpoint)?.list_objects_v2(Some(&self.credentials)).sign(SIGNATURE_VALID);
            // The scenario may have stopped an endpoint on purpose.
            let Ok(answer) = self.http.get(url.as_str()).send().await else { return Ok(()) };
            if !answer.status().is_client_error() {
                return Ok(());
            }
            deadline.pause(format!("{} at {endpoint}: {}", self.name, answer.status())).await?;
        }
    }

    /// Gives the bucket a rule by which Garage aborts an upload that is not finished a day after it began.
    pub(crate) async fn abort_uploads_after_a_day(&self) -> Result<()> {
        let endpoint = self.turn()?;
        let doing = || format!("the lifecycle rule of {} at {endpoint}", self.name);
        let url = format!("http://{endpoint}/{}", self.name);
        let url = url.parse().map_err(|_| Error::other(format!("{url} is no URL")))?;
        // rusty-s3 has another version of jiff than Kubernetes' types.
        let now =
            std::time::SystemTime::now().try_into().map_err(|_| Error::other("the clock is out of range"))?;
        let url = signing::sign(
            &now,
            Method::Put,
            url,
            self.credentials.key(),
            self.credentials.secret(),
            None,
            REGION,
            SIGNATURE_VALID.as_secs(),
            std::iter::once(("lifecycle", "")),
            std::iter::empty(),
        );
        let rule = "<LifecycleConfiguration><Rule><ID>abort</ID><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>\
            <AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>\
            </Rule></LifecycleConfiguration>";
        let failed = |source| Error::Http { doing: doing(), source };
        let answer = self.http.put(url.as_str()).body(rule).send().await.map_err(failed)?;
        let status = answer.status();
        let text = answer.text().await.map_err(failed)?;
        if status.is_success() { Ok(()) } else { Err(Error::other(format!("{}: {status}: {text}", doing()))) }
    }

    /// Changes the endpoints: Pods come back with other addresses.
    pub fn set_endpoints(&self, endpoints: &[SocketAddr]) {
        *lock(&self.endpoints) = endpoints.to_vec();
    }

    /// Sends all further requests to these members.
    pub fn use_members<'m>(&self, members: impl IntoIterator<Item = &'m Member>) {
        *lock(&self.endpoints) = members.into_iter().map(Member::s3).collect();
    }

    /// The S3 endpoints in use.
    pub fn endpoints(&self) -> Vec<SocketAddr> {
        lock(&self.endpoints).clone()
    }

    /// Writes an object, using the endpoints in turn.
    pub async fn put(&self, key: &str, content: Bytes) -> Result<()> {
        let endpoint = self.turn()?;
        let bucket = self.bucket(endpoint)?;
        let url = bucket.put_object(Some(&self.credentials), key).sign(SIGNATURE_VALID);
        let failed =
            |error: &dyn std::fmt::Display| Error::other(format!("PUT {key} at {endpoint}: {error}"));
        let answer = self.answer(self.http.put(url.as_str()).body(content)).await;
        let (status, _) = answer.map_err(|error| failed(&error))?;
        if status.is_success() { Ok(()) } else { Err(failed(&status)) }
    }

    /// Writes an object through one endpoint, and runs an action after two thirds of it are sent.
    pub async fn put_around(
        &self,
        endpoint: SocketAddr,
        key: &str,
        content: &[u8],
        between: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let url = self.bucket(endpoint)?.put_object(Some(&self.credentials), key).sign(SIGNATURE_VALID);
        let doing = || format!("PUT {key} at {endpoint}");
        let (path, query) = (url.path(), url.query().unwrap_or_default());
        let head = format!(
            "PUT {path}?{query} HTTP/1.1\r\nHost: {endpoint}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
            content.len()
        );
        let (first, rest) = content.split_at(content.len() / 3 * 2);
        let mut stream = TcpStream::connect(endpoint).await.doing(doing)?;
        stream.write_all(head.as_bytes()).await.doing(doing)?;
        stream.write_all(first).await.doing(doing)?;
        // Garage has received the data and recorded the upload.
        tokio::time::sleep(Duration::from_secs(1)).await;
        between.await?;
        stream.write_all(rest).await.doing(doing)?;
        let mut answer = String::new();
        let read = tokio::time::timeout(REQUEST_WITHIN, stream.read_to_string(&mut answer)).await;
        read.map_err(|_| Error::other(format!("{}: no answer", doing())))?.doing(doing)?;
        if answer.starts_with("HTTP/1.1 200") {
            Ok(())
        } else {
            Err(Error::other(format!("{}: {answer}", doing())))
        }
    }

    /// Writes an object while a Node loses power, so that the Node knows of the upload but not of its completion. Two days later,
    /// Garage would treat the upload as abandoned.
    pub async fn finish_without(&self, agent: &Agent, key: &str) -> Result<()> {
        self.abort_uploads_after_a_day().await?;
        let content = content(key, 3 << 20);
        let without = async {
            agent.power_off().await;
            Ok(())
        };
        self.put_around(self.turn()?, key, &content, without).await?;
        let found = self.get(key).await?;
        if found == content { Ok(()) } else { Err(Error::other(format!("{key} came back different"))) }
    }

    /// Starts a multipart upload, and returns its ID.
    pub async fn begin_upload(&self, key: &str) -> Result<String> {
        let bucket = self.bucket(self.turn()?)?;
        let url = bucket.create_multipart_upload(Some(&self.credentials), key).sign(SIGNATURE_VALID);
        let failed =
            |error: &dyn std::fmt::Display| Error::other(format!("starting the upload of {key}: {error}"));
        let (status, body) =
            self.answer(self.http.post(url.as_str())).await.map_err(|error| failed(&error))?;
        let body = String::from_utf8_lossy(&body);
        let id = body.split_once("<UploadId>").and_then(|(_, rest)| rest.split_once('<'));
        id.map(|(id, _)| id.to_owned()).ok_or_else(|| failed(&status))
    }

    /// Writes the first part of a multipart upload.
    pub async fn put_part(&self, key: &str, upload: &str, content: Bytes) -> Result<()> {
        let bucket = self.bucket(self.turn()?)?;
        let url = bucket.upload_part(Some(&self.credentials), key, 1, upload).sign(SIGNATURE_VALID);
        let failed =
            |error: &dyn std::fmt::Display| Error::other(format!("writing a part of {key}: {error}"));
        let (status, _) =
            self.answer(self.http.put(url.as_str()).body(content)).await.map_err(|error| failed(&error))?;
        if status.is_success() { Ok(()) } else { Err(failed(&status)) }
    }

    /// Deletes an object, using the endpoints in turn.
    pub async fn delete(&self, key: &str) -> Result<()> {
        let endpoint = self.turn()?;
        let bucket = self.bucket(endpoint)?;
        let url = bucket.delete_object(Some(&self.credentials), key).sign(SIGNATURE_VALID);
        let failed =
            |error: &dyn std::fmt::Display| Error::other(format!("DELETE {key} at {endpoint}: {error}"));
        let answer = self.answer(self.http.delete(url.as_str())).await;
        let (status, _) = answer.map_err(|error| failed(&error))?;
        if status.is_success() { Ok(()) } else { Err(failed(&status)) }
    }

    /// Reads a whole object, using the endpoints in turn.
    pub async fn get(&self, key: &str) -> Result<Bytes> {
        self.get_at(self.turn()?, key).await
    }

    /// Reads a whole object through one endpoint. If a block is missing everywhere, Garage returns 200 with a truncated body, so
    /// only a complete body counts.
    pub async fn get_at(&self, endpoint: SocketAddr, key: &str) -> Result<Bytes> {
        let bucket = self.bucket(endpoint)?;
        let url = bucket.get_object(Some(&self.credentials), key).sign(SIGNATURE_VALID);
        let failed =
            |error: &dyn std::fmt::Display| Error::other(format!("GET {key} at {endpoint}: {error}"));
        let answer = self.answer(self.http.get(url.as_str())).await;
        let (status, body) = answer.map_err(|error| failed(&error))?;
        if status.is_success() { Ok(body) } else { Err(failed(&status)) }
    }

    /// The final response that an S3 client would use. Garage returns 503, or truncates the body, if a node that it needs times
    /// out.
    async fn answer(&self, request: reqwest::RequestBuilder) -> reqwest::Result<(StatusCode, Bytes)> {
        let whole = async |request: reqwest::RequestBuilder| {
            let answer = request.send().await?;
            reqwest::Result::Ok((answer.status(), answer.bytes().await?))
        };
        for attempt in 1..ATTEMPTS {
            // No request has a streaming body, so each can be cloned.
            let Some(request) = request.try_clone() else { break };
            match whole(request).await {
                Ok((StatusCode::SERVICE_UNAVAILABLE, _)) => {}
                Err(error) if error.is_body() || error.is_decode() => {}
                Err(error) if self.reconnects && error.is_request() => {}
                answer => return answer,
            }
            self.asked_again.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(Duration::from_millis(200) * attempt).await;
        }
        whole(request).await
    }

    fn turn(&self) -> Result<SocketAddr> {
        let endpoints = lock(&self.endpoints);
        let turn = self.next.fetch_add(1, Ordering::Relaxed) % endpoints.len().max(1);
        endpoints.get(turn).copied().ok_or_else(|| Error::other("the store has no S3 endpoint"))
    }

    fn bucket(&self, endpoint: SocketAddr) -> Result<Bucket> {
        let url = format!("http://{endpoint}").parse();
        let url = url.map_err(|_| Error::other(format!("{endpoint} makes no URL")))?;
        Bucket::new(url, UrlStyle::Path, self.name.clone(), REGION)
            .map_err(|error| Error::other(format!("the bucket at {endpoint}: {error}")))
    }
}

/// The settings of a load.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    /// Bytes of an object; from 3,073 on Garage stores it in blocks and not inline.
    pub object_size: usize,
    /// Pause between two objects of one writer.
    pub pause: Duration,
    /// Writers at once.
    pub writers: usize,
}

impl Default for Pace {
    fn default() -> Self {
        Self { object_size: 16 << 10, pause: Duration::from_millis(50), writers: 2 }
    }
}

/// The results of a load.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// Objects that Garage acknowledged.
    pub written: u64,
    /// Objects that were read back intact.
    pub read: u64,
    /// PUTs that failed or were not answered in time.
    pub failed_puts: u64,
    /// GETs that failed or were not answered in time.
    pub failed_gets: u64,
    /// Objects that were read back with different content. Must be 0.
    pub wrong: u64,
    /// Requests that were retried after a 503 or a truncated response.
    pub asked_again: u64,
    /// The longest request.
    pub slowest: Duration,
    /// The latest failures, for diagnosis.
    pub failures: Vec<String>,
}

/// Objects written before, and a writer and reader that may run.
pub struct Load {
    store: Arc<Store>,
    shared: Arc<Shared>,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    report: Mutex<Report>,
    objects: Mutex<Objects>,
    number: AtomicU64,
}

/// The changes that Garage has acknowledged. An object whose request got no response is in neither set, because it may or may not
/// exist.
#[derive(Default)]
struct Objects {
    /// Objects that must exist, and how often each was overwritten.
    there: BTreeMap<String, u32>,
    /// Objects that must not.
    deleted: BTreeSet<String>,
}

/// How many objects a writer keeps before it deletes or overwrites the oldest.
const KEPT: usize = 8;

impl Load {
    /// Creates a load without starting its writers.
    pub fn new(store: Arc<Store>) -> Self {
        Self { store, shared: Arc::default(), stop: CancellationToken::new(), tasks: Vec::new() }
    }

    /// Writes a number of objects now; fails at the first that Garage does not take.
    pub async fn write(&self, objects: u64, object_size: usize) -> Result<()> {
        for _ in 0..objects {
            let key = self.shared.next_key(object_size);
            self.store.put(&key, content(&key, object_size)).await?;
            self.shared.acknowledged(key, 0);
        }
        Ok(())
    }

    /// Begins to write objects and to read each back, to overwrite some and to delete others, until [`Self::stop`].
    pub fn run(&mut self, pace: Pace) {
        for _ in 0..pace.writers {
            let (store, shared, stop) = (self.store.clone(), self.shared.clone(), self.stop.clone());
            self.tasks.push(tokio::spawn(async move {
                let mut own = VecDeque::new();
                while !stop.is_cancelled() {
                    own.extend(shared.one(&store, pace.object_size).await);
                    if own.len() > KEPT {
                        shared.change(&store, &mut own).await;
                    }
                    tokio::select! {
                        () = stop.cancelled() => {}
                        () = tokio::time::sleep(pace.pause) => {}
                    }
                }
            }));
        }
    }

    /// Stops after the requests in flight, and returns the results.
    pub async fn stop(&mut self) -> Report {
        self.stop.cancel();
        for task in self.tasks.drain(..) {
            // A panic in a writer is a failed load.
            if let Err(error) = task.await {
                lock(&self.shared.report).failures.push(format!("a writer ended: {error}"));
            }
        }
        self.stop = CancellationToken::new();
        self.report()
    }

    /// The results so far.
    pub fn report(&self) -> Report {
        let asked_again = self.store.asked_again.load(Ordering::Relaxed);
        Report { asked_again, ..lock(&self.shared.report).clone() }
    }

    /// How many objects must be there.
    pub fn objects(&self) -> usize {
        lock(&self.shared.objects).there.len()
    }

    /// The store it writes to.
    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// Reads every acknowledged object back and compares it, and looks for each that was deleted. Returns how many there were; the
    /// error names the first objects that are missing, different or back.
    pub async fn verify(&self) -> Result<usize> {
        let (there, deleted) = {
            let objects = lock(&self.shared.objects);
            (objects.there.clone(), objects.deleted.clone())
        };
        let mut bad = Vec::new();
        for (key, written) in &there {
            match self.store.get(key).await {
                Ok(got) if digest(&got) == digest(&overwritten_content(key, *written)) => {}
                Ok(got) => bad.push(format!("{key} came back different ({} bytes)", got.len())),
                Err(error) => bad.push(error.to_string()),
            }
        }
        for key in &deleted {
            match self.store.get(key).await {
                Err(error) if error.to_string().contains("404") => {}
                Err(error) => bad.push(error.to_string()),
                Ok(_) => bad.push(format!("{key} was deleted and is back")),
            }
        }
        if bad.is_empty() {
            return Ok(there.len());
        }
        let first = bad.iter().take(5).cloned().collect::<Vec<_>>().join("\n");
        Err(Error::other(format!(
            "{} of {} objects are not there as written:\n{first}",
            bad.len(),
            there.len() + deleted.len()
        )))
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        // A failed test must not leave writers behind.
        for task in &self.tasks {
            task.abort();
        }
    }
}

impl Shared {
    fn next_key(&self, object_size: usize) -> String {
        format!("object-{:06}-{object_size}", self.number.fetch_add(1, Ordering::Relaxed))
    }

    fn acknowledged(&self, key: String, written: u32) {
        lock(&self.report).written += 1;
        lock(&self.objects).there.insert(key, written);
    }

    /// Alternately deletes and overwrites the oldest object.
    async fn change(&self, store: &Store, own: &mut VecDeque<String>) {
        let Some(key) = own.pop_front() else { return };
        let Some(written) = lock(&self.objects).there.remove(&key) else { return };
        let begun = Instant::now();
        let changed = if written == 0 {
            store.put(&key, overwritten_content(&key, 1)).await
        } else {
            store.delete(&key).await
        };
        self.took(begun.elapsed());
        match changed {
            Err(error) => self.failed(&error, |report| report.failed_puts += 1),
            Ok(()) if written == 0 => {
                self.acknowledged(key.clone(), 1);
                own.push_back(key);
            }
            Ok(()) => {
                lock(&self.objects).deleted.insert(key);
            }
        }
    }

    /// Writes an object and reads it back; its key, if Garage took it.
    async fn one(&self, store: &Store, object_size: usize) -> Option<String> {
        let key = self.next_key(object_size);
        let begun = Instant::now();
        let put = store.put(&key, content(&key, object_size)).await;
        self.took(begun.elapsed());
        if let Err(error) = put {
            self.failed(&error, |report| report.failed_puts += 1);
            return None;
        }
        self.acknowledged(key.clone(), 0);
        let begun = Instant::now();
        let got = store.get(&key).await;
        self.took(begun.elapsed());
        match got {
            Ok(got) if digest(&got) == digest(&content(&key, object_size)) => lock(&self.report).read += 1,
            Ok(_) => {
                self.failed(&Error::other(format!("{key} came back different")), |report| report.wrong += 1);
            }
            Err(error) => self.failed(&error, |report| report.failed_gets += 1),
        }
        Some(key)
    }

    fn took(&self, time: Duration) {
        let mut report = lock(&self.report);
        report.slowest = report.slowest.max(time);
    }

    fn failed(&self, error: &Error, count: impl FnOnce(&mut Report)) {
        let mut report = lock(&self.report);
        count(&mut report);
        if report.failures.len() >= 10 {
            report.failures.remove(0);
        }
        report.failures.push(format!("{:.0}: {error}", Timestamp::now()));
    }
}

/// The content of an object: incompressible random bytes that depend only on the key.
pub fn content(key: &str, size: usize) -> Bytes {
    let mut bytes = vec![0; size];
    StdRng::from_seed(digest(key.as_bytes())).fill_bytes(&mut bytes);
    Bytes::from(bytes)
}

/// The content of an object after it was overwritten `times` times.
fn overwritten_content(key: &str, times: u32) -> Bytes {
    let size = size_of_key(key);
    if times == 0 { content(key, size) } else { content(&format!("{key} {times}"), size) }
}

fn size_of_key(key: &str) -> usize {
    key.rsplit('-').next().and_then(|size| size.parse().ok()).unwrap_or_default()
}

fn digest(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_objects_content_follows_from_its_key() {
        let shared = Shared::default();
        let (first, second) = (shared.next_key(5000), shared.next_key(5000));
        assert_ne!(first, second);
        assert_eq!(size_of_key(&first), 5000);
        assert_eq!(content(&first, 5000), content(&first, 5000));
        assert_ne!(content(&first, 5000), content(&second, 5000));
        assert_eq!(overwritten_content(&first, 0), content(&first, 5000));
        assert_ne!(overwritten_content(&first, 1), overwritten_content(&first, 0));
    }
}
