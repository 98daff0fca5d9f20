//! Reads a live cluster for `lint --context`.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use holdfast_crds::buckets::{GarageBucket, GarageKey, GarageReferenceGrant, Name};
use holdfast_crds::lint::Live;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::validate::{Fact, StoredMember};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DynamicObject, GetParams, ListParams, ObjectList};
use kube::config::KubeConfigOptions;
use kube::core::Request;
use kube::{Client, Config, Resource};

/// The JSON of each object in a list.
type Objects = Rc<BTreeMap<Name, String>>;

/// Objects in one answer.
const PAGE: u32 = 500;

const UNREADABLE: Cow<'static, str> = Cow::Borrowed("the cluster could not be read");

/// Deadline of one read.
const DEADLINE: Duration = Duration::from_secs(10);

/// Reads from the cluster of one kubeconfig context.
pub(crate) struct Cluster {
    runtime: tokio::runtime::Runtime,
    client: Client,
    /// The context's namespace, for objects that specify none.
    namespace: String,
    /// Each list by its path, so that it is read once.
    lists: RefCell<BTreeMap<String, Fact<Objects>>>,
    /// A read got no answer. Each further one would wait for the deadline too.
    is_silent: Cell<bool>,
}

impl Cluster {
    /// Prepares the client; the error says what is wrong with the context.
    pub(crate) fn connect(context: &str) -> Result<Self, String> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| format!("the runtime could not be started: {error}"))?;
        let options = KubeConfigOptions { context: Some(context.to_owned()), ..KubeConfigOptions::default() };
        let (client, namespace) = runtime.block_on(async {
            let mut config = Config::from_kubeconfig(&options)
                .await
                .map_err(|error| format!("context {context:?} of the kubeconfig cannot be used: {error}"))?;
            config.default_retry = false;
            config.connect_timeout = Some(DEADLINE);
            // An empty value counts as unset, as in kubectl.
            let namespace = match config.default_namespace.as_str() {
                "" => "default".to_owned(),
                named => named.to_owned(),
            };
            let client = garage_holdfast::proxy::client(config)
                .map_err(|error| format!("context {context:?}: {error}"))?;
            Ok::<_, String>((client, namespace))
        })?;
        Ok(Self { runtime, client, namespace, lists: RefCell::default(), is_silent: Cell::new(false) })
    }

    /// One read; what cannot be read is unknown, and its rule stays unchecked.
    fn read<T>(&self, call: impl Future<Output = kube::Result<T>>) -> Fact<Option<T>> {
        if self.is_silent.get() {
            return Fact::Unknown(UNREADABLE);
        }
        match self.runtime.block_on(async { tokio::time::timeout(DEADLINE, call).await }) {
            Ok(Ok(value)) => Fact::Known(Some(value)),
            Ok(Err(kube::Error::Api(status))) if status.is_not_found() => Fact::Known(None),
            Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
                Fact::Unknown(Cow::Borrowed("the cluster does not permit reading it"))
            }
            other => {
                self.is_silent.set(other.is_err());
                Fact::Unknown(UNREADABLE)
            }
        }
    }

    fn objects<K: Resource<DynamicType = ()>>(&self, namespace: Option<&str>) -> Fact<Objects> {
        let mut lists = self.lists.borrow_mut();
        lists.entry(K::url_path(&(), namespace)).or_insert_with_key(|path| self.read_list(path)).clone()
    }

    fn read_list(&self, path: &str) -> Fact<Objects> {
        let (mut all, mut params) = (BTreeMap::new(), ListParams::default().limit(PAGE));
        loop {
            let Ok(request) = Request::new(path).list(&params) else { return Fact::Unknown(UNREADABLE) };
            let page = match self.read(self.client.request::<ObjectList<DynamicObject>>(request)) {
                Fact::Known(Some(page)) => page,
                // The CRD is not installed.
                Fact::Known(None) => return Fact::Known(Rc::default()),
                Fact::Unknown(why) => return Fact::Unknown(why),
            };
            for mut object in page.items {
                object.metadata.managed_fields = None;
                all.insert(Name::of(&object), serde_json::json!(object).to_string());
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Fact::Known(Rc::new(all));
            }
        }
    }

    /// One object, from the first of these lists that the user may read, or else on its own.
    fn listed<K: Resource<DynamicType = ()>>(
        &self,
        lists: &[Option<&str>],
        namespace: &str,
        name: &str,
    ) -> Fact<Option<String>> {
        for scope in lists {
            if let Fact::Known(all) = self.objects::<K>(*scope) {
                return Fact::Known(all.get(&Name::new(namespace, name)).cloned());
            }
        }
        self.json::<K>(namespace, name)
    }

    fn json<K: Resource<DynamicType = ()>>(&self, namespace: &str, name: &str) -> Fact<Option<String>> {
        let path = K::url_path(&(), Some(namespace));
        match Request::new(path).get(name, &GetParams::default()) {
            Ok(request) => self.read(self.client.request_text(request)),
            Err(_) => Fact::Known(None),
        }
    }
}

impl Live for Cluster {
    fn default_namespace(&self) -> Option<&str> {
        Some(&self.namespace)
    }

    fn cluster(&self, namespace: &str, name: &str) -> Fact<Option<String>> {
        self.json::<GarageCluster>(namespace, name)
    }

    fn node(&self, namespace: &str, name: &str) -> Fact<Option<String>> {
        self.listed::<GarageNode>(&[Some(namespace)], namespace, name)
    }

    fn stored(&self, kind: &str, namespace: &str, name: &str) -> Fact<Option<String>> {
        match kind {
            "GarageBucket" => self.listed::<GarageBucket>(&[None, Some(namespace)], namespace, name),
            "GarageKey" => self.listed::<GarageKey>(&[None, Some(namespace)], namespace, name),
            _ => Fact::Known(None),
        }
    }

    fn list(&self, kind: &str, namespace: Option<&str>) -> Fact<Vec<String>> {
        let objects = match kind {
            "GarageBucket" => self.objects::<GarageBucket>(namespace),
            "GarageKey" => self.objects::<GarageKey>(namespace),
            "GarageReferenceGrant" => self.objects::<GarageReferenceGrant>(namespace),
            "Namespace" => self.objects::<Namespace>(None),
            _ => Fact::default(),
        };
        match objects {
            Fact::Known(all) => Fact::Known(all.values().cloned().collect()),
            Fact::Unknown(why) => Fact::Unknown(why),
        }
    }

    fn members(&self, namespace: &str, cluster: &str) -> Fact<Vec<StoredMember>> {
        let all = match self.objects::<GarageNode>(Some(namespace)) {
            Fact::Known(all) => all,
            Fact::Unknown(why) => return Fact::Unknown(why),
        };
        let nodes: Result<Vec<GarageNode>, _> = all.values().map(|json| serde_json::from_str(json)).collect();
        let Ok(nodes) = nodes else { return Fact::Unknown(UNREADABLE) };
        Fact::Known(
            nodes.iter().filter_map(|node| holdfast_webhook::member(node, namespace, cluster)).collect(),
        )
    }
}
