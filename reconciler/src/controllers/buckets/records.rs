//! Reads and writes the records of buckets and keys (B15).

use holdfast_crds::buckets::{GarageBucket, GarageKey, Name, names};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::DeleteParams;

use super::filing::Cataloged;
use super::kubernetes::post;
use super::{Kind, Shared, lock};
use crate::buckets::Failure;
use crate::buckets::record::{self, Record, Recorded};

/// Files a version of a record's Secret, unless a newer one is known. `None` removes the record.
pub(super) fn take(shared: &Shared, name: &Name, stored: Option<Secret>) {
    // Held to the end, so that versions are filed in their order.
    let mut versions = lock(&shared.versions);
    match stored.as_ref().and_then(|secret| secret.resource_version()?.parse::<u64>().ok()) {
        Some(version) if versions.get(name).is_some_and(|known| *known >= version) => return,
        Some(version) => versions.insert(name.clone(), version),
        None => versions.remove(name),
    };
    let kind = stored.as_ref().and_then(|secret| secret.labels().get(names::RECORD)).cloned();
    let is_bucket = kind.as_deref() == Some(Kind::Bucket.name());
    let (bucket, key) = if is_bucket { (stored, None) } else { (None, stored) };
    file::<GarageBucket>(shared, name, bucket.as_ref());
    file::<GarageKey>(shared, name, key.as_ref());
}

fn file<K: Recorded + Cataloged>(shared: &Shared, name: &Name, stored: Option<&Secret>) {
    let record = stored.and_then(Record::<K>::parse);
    if stored.is_some() && record.is_none() {
        tracing::warn!(secret = %name, "ignoring a record that is malformed or in the wrong place");
    }
    let mut directory = shared.edit();
    let old = directory.set_record(name, record.clone());
    if K::QUEUE == Kind::Key && (old.is_some() || record.is_some()) {
        shared.queues[Kind::Record as usize].set(name, record.is_some());
        shared.enqueue(Kind::Record, name);
    }
    let Some(Record { object, .. }) = record.as_ref().or(old.as_ref()).filter(|_| shared.queues[0].is_open())
    else {
        return;
    };
    match object.garage_id().and_then(|id| directory.owner::<K>(&object.cluster_name(), id)) {
        // Its object writes the record again if it needs one.
        Some(owner) if record.is_none() => shared.enqueue(K::QUEUE, &Name::of(owner)),
        Some(_) => {}
        None => object.enqueue_related(shared, &directory),
    }
}

impl Shared {
    /// Stores a record, unless it is stored already.
    pub(super) async fn write_record<K: Recorded>(&self, record: &Record<K>) -> Result<(), Failure> {
        let name = record.name();
        if self.decide(|directory| directory.records::<K>().get(&name) == Some(record)) {
            return Ok(());
        }
        let what = format!("write the record {name}");
        let secret = record.render().map_err(|error| Failure::new(format!("could not {what}: {error}")))?;
        let api = self.secrets(&name.namespace);
        let write = async {
            match api.replace(&name.name, &post(), &secret).await {
                Err(kube::Error::Api(status)) if status.code == 404 => api.create(&post(), &secret).await,
                result => result,
            }
        };
        take(self, &name, Some(self.write(&what, write).await?));
        Ok(())
    }

    /// Removes the record of a bucket or key, if it has one.
    pub(super) async fn remove_record<K: Recorded + Cataloged>(
        &self,
        cluster: &Name,
        id: &str,
    ) -> Result<(), Failure> {
        let name = record::name::<K>(cluster, id);
        if !self.decide(|directory| directory.records::<K>().contains_key(&name)) {
            return Ok(());
        }
        let api = self.secrets(&name.namespace);
        let delete = async {
            match api.delete(&name.name, &DeleteParams::default()).await {
                Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
                result => result.map(drop),
            }
        };
        self.write(&format!("delete the record {name}"), delete).await?;
        // Its version stays, so that a late event does not bring it back.
        file::<K>(self, &name, None);
        Ok(())
    }
}
