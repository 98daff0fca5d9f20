//! The shared site, namespaces that use it, and their applications.

use std::any::Any;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::load::{Store, content};
use holdfast_tests::site::{Site, condition};
use holdfast_tests::times::let_pass;
use serde_json::{Value, json};
use tokio::sync::{OnceCell, RwLock};
use tokio::task::JoinHandle;

use crate::buckets::support::{CLUSTER, GRANT, KEY, Result, World, eventually, object};

/// The size of an application's objects.
const SIZE: usize = 100;

static USE: RwLock<()> = RwLock::const_new(());
static UP: OnceCell<()> = OnceCell::const_new();

/// The site, for the time of one test.
pub(crate) struct Shared {
    world: World,
    _use: Box<dyn Any + Send + Sync>,
}

impl Deref for Shared {
    type Target = World;

    fn deref(&self) -> &World {
        &self.world
    }
}

/// The steps of a change in Git.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    /// As Flux does it.
    ApplyFirst,
    /// As Argo CD does it.
    PruneFirst,
}

impl Shared {
    pub(crate) async fn beside_others(bed: Arc<Bed>) -> Result<Self> {
        Self::new(bed, Box::new(USE.read().await)).await
    }

    pub(crate) async fn exclusive(bed: Arc<Bed>) -> Result<Self> {
        Self::new(bed, Box::new(USE.write().await)).await
    }

    async fn new(bed: Arc<Bed>, guard: Box<dyn Any + Send + Sync>) -> Result<Self> {
        let mut site =
            Site::on_claims(&std::env::var("HOLDFAST_GARAGE").unwrap_or_else(|_| assets::GARAGE.to_owned()));
        // With two copies, one member that is down takes the quorum of some partitions.
        site.spec = json!({"replication": {"factor": 2}});
        UP.get_or_try_init(|| site.ensure_up(&bed)).await?;
        let members = site.members(&bed).await?;
        Ok(Self { world: World { bed, site, members }, _use: guard })
    }

    /// Creates a namespace that may use the site, by a grant of the same name.
    pub(crate) async fn tenant(&self, name: &str) -> Result {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        self.create(&[namespace, grant(name, name, json!([{"kind": "GarageCluster"}]))]).await
    }

    /// Applies objects one after the other, without the time that starting kubectl takes.
    pub(crate) async fn create(&self, objects: &[Value]) -> Result {
        for object in objects {
            let (kind, metadata) = (object["kind"].as_str().unwrap(), &object["metadata"]);
            if !kind.starts_with("Garage") {
                self.apply(std::slice::from_ref(object)).await?;
                continue;
            }
            let api = self.api(kind, metadata["namespace"].as_str().unwrap());
            let (params, patch) =
                (kube::api::PatchParams::apply("git").force(), kube::api::Patch::Apply(object));
            let decided = eventually("a decision of the webhook", || async {
                match api.patch(metadata["name"].as_str().unwrap(), &params, &patch).await {
                    Err(kube::Error::Api(status)) if status.code >= 500 => Err(status.message.into()),
                    result => Ok(result),
                }
            });
            decided.await??;
        }
        Ok(())
    }

    /// Creates objects and waits until the buckets and keys among them are ready.
    pub(crate) async fn settle(&self, objects: &[Value]) -> Result {
        self.create(objects).await?;
        self.all_ready(objects).await
    }

    async fn all_ready(&self, objects: &[Value]) -> Result {
        for object in objects.iter().filter(|object| object["spec"]["clusterRef"].is_object()) {
            self.ready(object["kind"].as_str().unwrap(), &name(object)).await?;
        }
        Ok(())
    }

    /// Applies `new` and deletes `old`, and waits until both have taken effect.
    pub(crate) async fn commit(&self, order: Order, old: &[&Value], new: &[Value]) -> Result {
        let kind = |object: &Value| object["kind"].as_str().unwrap().to_owned();
        if order == Order::ApplyFirst {
            self.create(new).await?;
            for object in new.iter().filter(|object| object["spec"]["clusterRef"].is_object()) {
                self.until(&kind(object), &name(object), |seen| {
                    condition(seen, "Ready")["observedGeneration"] == seen["metadata"]["generation"]
                })
                .await?;
            }
        }
        for object in old {
            self.delete(&kind(object), &name(object)).await?;
        }
        if order == Order::PruneFirst {
            // Long enough for an operator that acts at once, and short against the grace period.
            let_pass(Duration::from_secs(1)).await;
            futures::future::try_join_all(new.chunks(1).map(|object| self.create(object))).await?;
        }
        for object in old {
            self.gone(&kind(object), &name(object)).await?;
        }
        self.all_ready(new).await
    }

    /// A client of all members with these credentials.
    pub(crate) fn client(&self, bucket: &str, id: &str, secret: &str) -> Store {
        let store = Store::with_key(bucket, id, secret, self.members[0].s3());
        store.use_members(&self.members);
        store
    }

    pub(crate) async fn client_of(&self, secret: &str, bucket: &str) -> Result<Store> {
        let data = eventually("the Secret", || self.data(secret)).await?;
        Ok(self.client(bucket, &data["access-key-id"], &data["secret-access-key"]))
    }

    /// Starts an application with the credentials that a Secret has now.
    pub(crate) async fn application(&self, secret: &str, bucket: &str) -> Result<Application> {
        let store = self.client_of(secret, bucket).await?;
        accepted(&store).await?;
        Ok(Application::start(store))
    }

    /// The generated Secret of a key must come to be controlled by it.
    pub(crate) async fn owns_secret(&self, key: &str, secret: &str) -> Result {
        let uid = self.get(KEY, key).await?["metadata"]["uid"].clone();
        eventually("the owner of the Secret", || async {
            let owners = json!(self.secret(secret).await?.metadata.owner_references);
            if owners[0]["uid"] == uid { Ok(()) } else { Err(owners.to_string().into()) }
        })
        .await
    }

    /// Whether Garage has a key.
    pub(crate) async fn has_key(&self, id: &str) -> Result<bool> {
        Ok(self.admin_get("ListKeys").await?.as_array().unwrap().iter().any(|key| key["id"] == id))
    }

    /// Waits until a key is retired, and makes its record say that this was long ago.
    pub(crate) async fn let_a_week_pass(&self, id: &str) -> Result {
        let name = format!("garagekey-record-{}", holdfast_crds::names::h32(&format!("site-a\0{id}")));
        let mut record = eventually("the retirement of a key", || async {
            let record: Value = serde_json::from_str(&self.data(&name).await?["record.json"])?;
            if record["stoppedAt"].is_string() { Ok(record) } else { Err(record.to_string().into()) }
        })
        .await?;
        assert!(self.has_key(id).await?, "Garage would never accept the ID again");
        record["stoppedAt"] = json!("2020-01-01T00:00:00Z");
        let patch = json!({"stringData": {"record.json": record.to_string()}}).to_string();
        self.bed.kubectl(&["-n", "objects", "patch", "secret", &name, "--patch", &patch]).await?;
        Ok(())
    }

    pub(crate) async fn key_deleted(&self, id: &str) -> Result {
        eventually("the deletion of a key", || async {
            if self.has_key(id).await? { Err("it exists".into()) } else { Ok(()) }
        })
        .await
    }
}

/// Waits until every member accepts a write.
pub(crate) async fn accepted(store: &Store) -> Result {
    eventually("access", || async {
        for _ in store.endpoints() {
            store.put("probe", "x".into()).await?;
        }
        Ok(())
    })
    .await
}

/// Waits until every member refuses a read.
pub(crate) async fn refused(store: &Store) -> Result {
    eventually("a refusal", || async {
        for endpoint in store.endpoints() {
            match store.get_at(endpoint, "probe").await {
                Err(error) if error.to_string().contains("403") => {}
                other => return Err(format!("{other:?}").into()),
            }
        }
        Ok(())
    })
    .await
}

/// A client that writes and reads all the time. Several can share a bucket.
pub(crate) struct Application {
    store: Arc<Store>,
    /// How many more objects it writes.
    left: Arc<AtomicU64>,
    task: JoinHandle<Result<Vec<String>>>,
}

impl Application {
    pub(crate) fn start(store: Store) -> Self {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        let (store, left) = (Arc::new(store), Arc::new(AtomicU64::new(u64::MAX)));
        let (client, more, own) = (store.clone(), left.clone(), STARTED.fetch_add(1, Ordering::Relaxed));
        let task = tokio::spawn(async move {
            let mut written = Vec::new();
            while more.fetch_sub(1, Ordering::Relaxed) > 0 {
                let key = format!("{own}-{}", written.len());
                client.put(&key, content(&key, SIZE)).await?;
                client.get(&key).await?;
                written.push(key);
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Ok(written)
        });
        Self { store, left, task }
    }

    /// Stops it after a write through each member. No request may have failed, and the bucket must still have every object.
    pub(crate) async fn finish(self) -> Result<Arc<Store>> {
        self.left.store(3, Ordering::Relaxed);
        for key in self.task.await?? {
            assert_eq!(self.store.get(&key).await?, content(&key, SIZE), "{key}");
        }
        Ok(self.store)
    }
}

pub(crate) fn name(object: &Value) -> String {
    format!(
        "{}/{}",
        object["metadata"]["namespace"].as_str().unwrap(),
        object["metadata"]["name"].as_str().unwrap()
    )
}

/// A grant for the buckets and keys of a namespace.
pub(crate) fn grant(name: &str, from: &str, to: Value) -> Value {
    let mut spec = json!({"from": [{"kind": "GarageKey", "namespace": from}, {"kind": "GarageBucket", "namespace": from}]});
    spec["to"] = to;
    object(GRANT, name, spec)
}

pub(crate) fn handle(name: &str, connect_to: Value) -> Value {
    let mut handle = object(CLUSTER, name, json!({}));
    (handle["apiVersion"], handle["spec"]) = (json!("garage.rajsingh.info/v1beta2"), json!({}));
    handle["spec"]["connectTo"] = connect_to;
    handle
}

/// `spec` with further fields.
pub(crate) fn with(mut spec: Value, more: &Value) -> Value {
    json_patch::merge(&mut spec, more);
    spec
}

/// Credentials that every supported Garage accepts.
pub(crate) fn credentials(seed: &str) -> (String, String) {
    let secret = holdfast_crds::names::sha256_hex(seed.as_bytes());
    (format!("GK{}", &holdfast_crds::names::sha256_hex(secret.as_bytes())[..24]), secret)
}

pub(crate) fn secret(name: &str, data: Value) -> Value {
    let (namespace, name) = name.split_once('/').unwrap();
    holdfast_tests::site::secret(namespace, name, data)
}

/// A Secret with the credentials of `seed`.
pub(crate) fn login(name: &str, seed: &str) -> Value {
    let (id, key) = credentials(seed);
    secret(name, json!({"access-key-id": id, "secret-access-key": key}))
}

pub(crate) fn importing(source: &str) -> Value {
    json!({"importKey": {"secretRef": {"name": source}}})
}
