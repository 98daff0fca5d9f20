//! Reads a live cluster for `lint --context`.

use std::borrow::Cow;
use std::time::Duration;

use holdfast_crds::buckets::{Catalog, GarageBucket, GarageKey, Needs};
use holdfast_crds::lint::Live;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::validate::{Fact, StoredMember};
use kube::api::{GetParams, ListParams};
use kube::config::KubeConfigOptions;
use kube::core::Request;
use kube::{Api, Client, Config, Resource};

/// Deadline of one read.
const DEADLINE: Duration = Duration::from_secs(10);

/// Reads from the cluster of one kubeconfig context.
pub(crate) struct Cluster {
    runtime: tokio::runtime::Runtime,
    client: Client,
    /// The context's namespace, for objects that specify none.
    namespace: String,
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
        Ok(Self { runtime, client, namespace })
    }

    /// One read; what cannot be read is unknown, and its rule stays unchecked.
    fn read<T>(&self, call: impl Future<Output = kube::Result<T>>) -> Fact<Option<T>> {
        match self.runtime.block_on(async { tokio::time::timeout(DEADLINE, call).await }) {
            Ok(Ok(value)) => Fact::Known(Some(value)),
            Ok(Err(kube::Error::Api(status))) if status.is_not_found() => Fact::Known(None),
            Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
                Fact::Unknown(Cow::Borrowed("the cluster does not permit reading it"))
            }
            _ => Fact::Unknown(Cow::Borrowed("the cluster could not be read")),
        }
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
        self.json::<GarageNode>(namespace, name)
    }

    fn stored(&self, kind: &str, namespace: &str, name: &str) -> Fact<Option<String>> {
        match kind {
            "GarageBucket" => self.json::<GarageBucket>(namespace, name),
            "GarageKey" => self.json::<GarageKey>(namespace, name),
            _ => Fact::Known(None),
        }
    }

    fn catalog(&self, needs: &Needs) -> Fact<Catalog> {
        match self.read(holdfast_webhook::read_catalog(&self.client, &[], needs)) {
            Fact::Known(Some(catalog)) => Fact::Known(catalog),
            Fact::Known(None) => Fact::Unknown(Cow::Borrowed("the CRDs are not installed")),
            Fact::Unknown(why) => Fact::Unknown(why),
        }
    }

    fn members(&self, namespace: &str, cluster: &str) -> Fact<Vec<StoredMember>> {
        let api: Api<GarageNode> = Api::namespaced(self.client.clone(), namespace);
        match self.read(async { api.list(&ListParams::default()).await }) {
            Fact::Known(list) => {
                let nodes = list.iter().flat_map(|list| &list.items);
                Fact::Known(
                    nodes.filter_map(|node| holdfast_webhook::member(node, namespace, cluster)).collect(),
                )
            }
            Fact::Unknown(why) => Fact::Unknown(why),
        }
    }
}
