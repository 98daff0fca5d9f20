//! The size, objects and quotas of buckets.

use holdfast_crds::buckets::Usage;

use super::buckets::BucketInfo;
use super::{Client, Error};

impl BucketInfo {
    pub(crate) fn usage(&self) -> Usage {
        Usage::new((self.bytes, self.quotas.max_size), (self.objects, self.quotas.max_objects))
    }
}

impl Client {
    /// `ListBuckets`: the ID and the global aliases of each bucket.
    pub async fn bucket_aliases(&self) -> Result<Vec<(String, Vec<String>)>, Error> {
        Ok(self.list("ListBuckets").await?.into_iter().map(|one| (one.id, one.global_aliases)).collect())
    }

    /// `GetBucketInfo`; `None` if the bucket does not exist.
    pub async fn bucket_usage(&self, id: &str) -> Result<Option<Usage>, Error> {
        Ok(self.bucket(id).await?.map(|info| info.usage()))
    }
}
