//! The Admin API calls of the listing, in the forms that HTTP and `garage json-api` take.

use holdfast_crds::ids::NodeId;
use serde_json::{Value, json};

use crate::garage::buckets::{with_id, with_parameter};

/// One call. None of them changes anything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Call {
    /// `GetClusterLayout`.
    Layout,
    /// `GetClusterStatus`.
    Status,
    /// `ListBlockErrors`.
    BlockErrors {
        /// The node that is asked.
        node: NodeId,
    },
    /// `GetBlockInfo`.
    Block {
        /// A node that has a reference to the block.
        node: NodeId,
        /// The block.
        hash: String,
    },
    /// `InspectObject`.
    Object {
        /// The bucket.
        bucket_id: String,
        /// The key.
        key: String,
    },
    /// `GetBucketInfo`. `ListBuckets` would need another payload for each Garage version.
    Bucket {
        /// The bucket.
        id: String,
    },
}

impl Call {
    /// The endpoint's name, which is also the scope that a token needs.
    pub const fn endpoint(&self) -> &'static str {
        match self {
            Self::Layout => "GetClusterLayout",
            Self::Status => "GetClusterStatus",
            Self::BlockErrors { .. } => "ListBlockErrors",
            Self::Block { .. } => "GetBlockInfo",
            Self::Object { .. } => "InspectObject",
            Self::Bucket { .. } => "GetBucketInfo",
        }
    }

    /// The payload of `garage json-api ENDPOINT PAYLOAD`. It can contain an object's key, so never pass it through a shell.
    pub fn payload(&self) -> Value {
        match self {
            Self::Layout | Self::Status => Value::Null,
            Self::BlockErrors { node } | Self::Block { node, .. } => {
                json!({ "node": node, "body": self.body() })
            }
            Self::Object { bucket_id, key } => json!({ "bucketId": bucket_id, "key": key }),
            Self::Bucket { id } => json!({ "id": id }),
        }
    }

    /// The HTTP path below `/v2/`.
    pub(in crate::garage) fn path(&self) -> String {
        let endpoint = self.endpoint();
        match self {
            Self::Layout | Self::Status => endpoint.to_owned(),
            Self::BlockErrors { node } | Self::Block { node, .. } => format!("{endpoint}?node={node}"),
            Self::Object { bucket_id, key } => {
                with_parameter(&with_parameter(endpoint, "bucketId", bucket_id), "key", key)
            }
            Self::Bucket { id } => with_id(endpoint, id),
        }
    }

    /// The body of a POST; `None` for a GET.
    pub(in crate::garage) fn body(&self) -> Option<Value> {
        let Self::Block { hash, .. } = self else { return None };
        Some(json!({ "blockHash": hash }))
    }
}
