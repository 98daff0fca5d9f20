//! The calls to the API server for members on claims: their workloads, claims and volumes.

use std::fmt::Debug;

use holdfast_crds::names::{HAND_FIELD_MANAGER, label};
use holdfast_reconciler::admission::{self, Freed};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Resource, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Cluster, DEADLINE, Site};
use crate::Failure;
use crate::backend;
use crate::backend::claims::kept::{Inventory, Record};
use crate::backend::swap::Permission;

const VOLUMES: &str = "persistentvolumes";

/// A built-in kind whose objects are in a namespace.
pub trait Namespaced:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
}

impl<
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned,
> Namespaced for K
{
}

impl Cluster {
    /// An object of the namespace, if it exists.
    pub async fn get<K: Namespaced>(&self, name: &str) -> Result<Option<K>, Failure> {
        self.call(&K::plural(&()), name, self.api::<K>().get_opt(name)).await
    }

    /// Creates an object in the namespace.
    pub async fn create<K: Namespaced>(&self, object: &K) -> Result<K, Failure> {
        let params = PostParams { dry_run: false, field_manager: Some(HAND_FIELD_MANAGER.to_owned()) };
        self.call(&K::plural(&()), &object.name_any(), self.api::<K>().create(&params, object)).await
    }

    /// Why the API server would refuse to create an object once `freed` is gone. `None` also if its answer does not tell.
    pub async fn refusal<K: Namespaced>(&self, object: &K, freed: Freed<'_>) -> Option<String> {
        let params = PostParams { dry_run: true, field_manager: Some(HAND_FIELD_MANAGER.to_owned()) };
        let answer = tokio::time::timeout(DEADLINE, self.api::<K>().create(&params, object)).await;
        admission::refusal(&answer.ok()?.err()?, freed)
    }

    /// Deletes exactly this object, and with a `resource_version` only while it is unchanged.
    pub async fn delete<K: Namespaced>(
        &self,
        object: &K,
        resource_version: Option<String>,
    ) -> Result<(), Failure> {
        let params =
            DeleteParams::default().preconditions(Preconditions { uid: object.uid(), resource_version });
        let name = object.name_any();
        let deleted = async {
            match self.api::<K>().delete(&name, &params).await {
                Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
                answer => answer.map(drop),
            }
        };
        self.call(&K::plural(&()), &name, deleted).await
    }

    /// A Node, if it exists.
    pub async fn node(&self, name: &str) -> Result<Option<Node>, Failure> {
        self.call("nodes", name, Api::all(self.client.clone()).get_opt(name)).await
    }

    /// Applies a merge patch to a Node.
    pub async fn patch_node(&self, name: &str, patch: Value) -> Result<(), Failure> {
        let params =
            PatchParams { field_manager: Some(HAND_FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let api = Api::<Node>::all(self.client.clone());
        self.call("nodes", name, api.patch(name, &params, &Patch::Merge(patch))).await.map(drop)
    }

    /// Whether the user has a permission on a core resource.
    pub async fn may(&self, (verb, resource, is_namespaced): Permission) -> Result<bool, Failure> {
        let resource_attributes = Some(ResourceAttributes {
            verb: Some(verb.to_owned()),
            resource: Some(resource.to_owned()),
            namespace: is_namespaced.then(|| self.namespace.clone()),
            ..ResourceAttributes::default()
        });
        let spec = SelfSubjectAccessReviewSpec { resource_attributes, non_resource_attributes: None };
        let review = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };
        let (api, params) = (Api::all(self.client.clone()), PostParams::default());
        let answer = self.call("selfsubjectaccessreviews", "", api.create(&params, &review)).await?;
        Ok(answer.status.is_some_and(|status| status.allowed))
    }

    /// A PersistentVolume, if it exists.
    pub async fn volume(&self, name: &str) -> Result<Option<PersistentVolume>, Failure> {
        self.call(VOLUMES, name, Api::all(self.client.clone()).get_opt(name)).await
    }

    /// Applies a merge patch to a PersistentVolume, and returns what was stored.
    pub async fn patch_volume(&self, name: &str, patch: Value) -> Result<PersistentVolume, Failure> {
        let params =
            PatchParams { field_manager: Some(HAND_FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        self.call(VOLUMES, name, Api::all(self.client.clone()).patch(name, &params, &Patch::Merge(patch)))
            .await
    }

    /// The kept volumes of all sites.
    pub async fn kept_volumes(&self) -> Result<Vec<PersistentVolume>, Failure> {
        let kept = ListParams::default().labels(label::KEPT_VOLUME);
        Ok(self.call(VOLUMES, "", Api::all(self.client.clone()).list(&kept)).await?.items)
    }

    /// All PersistentVolumes.
    pub async fn volumes(&self) -> Result<Vec<PersistentVolume>, Failure> {
        Ok(self.call(VOLUMES, "", Api::all(self.client.clone()).list(&ListParams::default())).await?.items)
    }

    /// The long lists are read only if one of these sites has a kept volume.
    async fn volume_inventory(&self, sites: &[&mut Site]) -> Result<Inventory, Failure> {
        let mut kept = self.kept_volumes().await?;
        kept.retain(|volume| sites.iter().any(|site| Record::of(volume, site).is_some()));
        if kept.is_empty() {
            return Ok(Inventory::EMPTY);
        }
        let volumes = self.volumes().await?;
        if !Inventory::needs_nodes(&kept) {
            return Ok(Inventory { volumes, nodes: Err("they were not read".to_owned()) });
        }
        let nodes = self
            .call("nodes", "", Api::<Node>::all(self.client.clone()).list_metadata(&ListParams::default()))
            .await;
        let nodes = nodes.map(|list| list.items.into_iter().map(|node| node.metadata).collect());
        Ok(Inventory { volumes, nodes: nodes.map_err(|failure| failure.what) })
    }

    /// Adds the kept volumes, or why they cannot be listed, to the sites that have members on claims.
    pub async fn add_kept_volumes(&self, sites: &mut [Site]) {
        let sites: Vec<&mut Site> = sites.iter_mut().filter(|site| backend::may_keep_volumes(site)).collect();
        if sites.is_empty() {
            return;
        }
        let volumes = self.volume_inventory(&sites).await.map_err(|failure| failure.what);
        for site in sites {
            site.volumes.clone_from(&volumes);
        }
    }
}
