//! The reads of the diagnostic commands: Pods and their logs.

use std::pin::Pin;

use futures::AsyncBufRead;
use holdfast_crds::names::label;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{ListParams, LogParams};

use super::Cluster;
use crate::Failure;

/// The container of the operator's Pod.
pub(crate) const OPERATOR: &str = "garage-holdfast";

/// The log of one container.
pub(crate) type LogStream = Pin<Box<dyn AsyncBufRead + Send>>;

impl Cluster {
    /// The Pods of a site in the selected namespace.
    pub(crate) async fn site_pods(&self, site: &str) -> Result<Vec<Pod>, Failure> {
        let own = ListParams::default().labels(&format!("{}={site}", label::CLUSTER));
        Ok(self.call("pods", "", self.api::<Pod>().list(&own)).await?.items)
    }

    /// The operator's Pods in one namespace, or in all.
    pub(crate) async fn operator_pods(&self, namespace: Option<&str>) -> Result<Vec<Pod>, Failure> {
        let ours = ListParams::default().labels(&format!("{}={}", label::APP_NAME, label::APP_NAME_HOLDFAST));
        let client = self.client.clone();
        let api: Api<Pod> = match namespace {
            Some(namespace) => Api::namespaced(client, namespace),
            None => Api::all(client),
        };
        let mut pods = self.call("pods", "", api.list(&ours)).await?.items;
        // The Pod of `helm test` has the same label.
        pods.retain(|pod| pod.spec.iter().flat_map(|spec| &spec.containers).any(|it| it.name == OPERATOR));
        Ok(pods)
    }

    /// Opens a log. The deadline of a call applies only to its start.
    pub(crate) async fn log(
        &self,
        namespace: &str,
        pod: &str,
        params: &LogParams,
    ) -> Result<LogStream, Failure> {
        let api: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        Ok(Box::pin(self.call("pods/log", pod, api.log_stream(pod, params)).await?))
    }

    /// The version of the API server.
    pub(crate) async fn kubernetes_version(&self) -> Result<String, Failure> {
        Ok(self.call("its version", "", self.client.apiserver_version()).await?.git_version)
    }
}
