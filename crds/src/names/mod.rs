//! Every name that the operator shares with the cluster: annotations, labels, tags, taints and computed names. They match
//! those of garage-operator, so each operator understands the other's objects. No other module may define such a string,
//! which `crds/tests/names.rs` checks.

pub mod buckets;
mod claim;
mod computed;
mod config;
pub mod previous;

pub use claim::{HostPathClaim, clean_path, overlap};
pub use computed::{
    ClusterId, LONGEST_SERVICE, LONGEST_STATEFUL_SET, daemon_set_name, garage_node_name, h16, h32, is_fence,
    kubernetes_node_label_value, sha256_hex, workload_token,
};
pub(crate) use config::DiskLayoutPath;
pub use config::{
    DiskLayout, StaticCredential, config_hash, config_hash_with_token, parse_rpc_secret,
    pool_config_base_name, pool_config_name, rpc_fingerprint, shared_config_name, static_credentials_name,
    static_credentials_revision,
};

/// The API group.
pub const GROUP: &str = "garage.rajsingh.info";
/// The prefix of every label and annotation of the group, slash included.
pub const PREFIX: &str = "garage.rajsingh.info/";
/// The finalizer of a GarageCluster whose claims are to be deleted with it.
pub const DELETE_CLAIMS_FINALIZER: &str = "garage.rajsingh.info/delete-claims";

/// On a GarageCluster with gateways, so that its deletion leaves no role or finalizer of theirs behind.
pub const GATEWAYS_FINALIZER: &str = "garage.rajsingh.info/gateways";
/// The operator's field manager, for server-side apply and patches.
pub const FIELD_MANAGER: &str = "garage-holdfast";
/// The field manager for manual requests. Flux takes over and removes fields that kubectl's managers wrote.
pub const HAND_FIELD_MANAGER: &str = "holdfast";

/// Whether Flux, where it applies an object, takes over the fields of this manager, and so drops what Git does not have.
pub fn is_taken_over_by_flux(manager: &str) -> bool {
    ["kubectl", "before-first-apply"].iter().any(|taken| manager.starts_with(taken))
}

/// The kind of ours that a misspelled one may mean. Another operator of this group may have kinds of its own.
pub(crate) fn meant_kind(written: &str) -> Option<&'static str> {
    let ours = ["GarageCluster", "GarageNode"];
    let near = |known: &str| known.eq_ignore_ascii_case(written) || strsim::levenshtein(known, written) <= 2;
    ours.into_iter().find(|known| *known != written && near(known))
}

/// The one of the `candidates` from which an annotation's key is one or two letters off, unless it is `known`.
pub(crate) fn meant_annotation(
    key: &str,
    known: &[&str],
    candidates: impl IntoIterator<Item = &'static str>,
) -> Option<&'static str> {
    let (_, written) = key
        .rsplit_once('/')
        .filter(|(prefix, _)| !known.contains(&key) && strsim::levenshtein(prefix, GROUP) <= 2)?;
    candidates.into_iter().find(|it| strsim::levenshtein(it.strip_prefix(PREFIX).unwrap_or(it), written) <= 2)
}

macro_rules! keys {
    ($($(#[$doc:meta])* $name:ident = $suffix:literal;)*) => {
        $($(#[$doc])* pub const $name: &str = concat!("garage.rajsingh.info/", $suffix);)*
        /// All keys of this module.
        pub const ALL: &[&str] = &[$($name),*];
    };
}

/// Annotation keys.
pub mod annotation {
    /// Annotations that an administrator or a GitOps tool sets on a GarageCluster, and those reserved for conversion.
    pub mod cluster {
        keys! {
            /// Any token of at most 253 characters. A new token requests one full proof.
            VERIFY_REDUNDANCY = "verify-redundancy";
            /// Any token of at most 253 characters. A new token requests a scrub of each member, and then a proof.
            VERIFY_CONTENT = "verify-content";
            /// `OLD-to-NEW`: raise the replication factor.
            RAISE_FACTOR = "raise-replication-factor";
            /// The code in the `FullyReplicated` message: accepts that one suspected loss of metadata.
            ACCEPT_METADATA_LOSS = "accept-metadata-loss";
            /// The codes in refusals of the disk check, separated by commas: each allows that start.
            ALLOW_START = "allow-start";
            /// The name of a Node: a replacement may put a second member on it.
            SHARE_NODE = "share-node";
            /// `pool/kubernetes-node`: hold this member out of service while present.
            OUT_OF_SERVICE = "node-local-out-of-service";
            /// The held member's identity: allows the hold without a proof.
            ACKNOWLEDGE_UNVERIFIED = "node-local-out-of-service-acknowledge-unverified";
            /// `pool/kubernetes-node/old-64-hex-id`: authorizes replacing exactly that identity, once.
            REPLACE_IDENTITY = "node-local-replace-identity";
            /// JSON: the plan and the current step of a disk replacement.
            REPLACE_DISK = "replace-disk";
            /// `MEMBER/IDENTITY` and options: replace the disks of this member.
            REPLACE_DISK_REQUEST = "replace-disk-request";
            /// Confirms that the member may be stopped without a proof.
            REPLACE_DISK_UNVERIFIED = "replace-disk-unverified";
            /// Confirms that the member's machine is powered off.
            REPLACE_DISK_NODE_IS_OFF = "replace-disk-node-is-off";
            /// Confirms that the new disks are in place.
            REPLACE_DISK_SWAPPED = "replace-disk-swapped";
            /// The image of the Pods that work on the disks during a replacement or a rebuild.
            REPLACE_DISK_IMAGE = "replace-disk-image";
            /// The exact image that may start on members without a metadata snapshot.
            UPGRADE_WITHOUT_SNAPSHOT = "upgrade-without-snapshot";
            /// An RFC 3339 time: a rollout restarts each member whose Pod was created before it.
            RESTART_AT = "restart-at";
            /// Any token of at most 253 characters. A new token requests a rolling rebuild of the members.
            REBUILD = "rebuild";
            /// `"true"`: the rolling rebuild stops after the member whose turn it is.
            REBUILD_PAUSED = "rebuild-paused";
            /// The token of a rebuild that an earlier release began: the operator continues it.
            REBUILD_RESUMED = "rebuild-resumed";
            /// A token: change the RPC secret.
            CHANGE_RPC_SECRET = "change-rpc-secret";
            /// A token: ask the other sites of the federation for one turn.
            REQUEST_TURN = "request-turn";
            /// The codes of sites that are gone.
            SKIP_SITE = "skip-site";
            /// The code of a refused off-site copy.
            ACCEPT_COPY = "accept-copy";
            /// The identities of storage nodes that no site of the federation runs.
            UNMANAGED_NODES = "unmanaged-nodes";
            /// The identities of a site whose disks are lost.
            LOST_NODES = "lost-nodes";
            /// `"true"`: a site that so far ran only node-local pools also runs its members on claims.
            RUN_CLAIM_MEMBERS = "run-claim-members";
            /// Conversion: JSON array of `spec.storage.nodeLocalPools` in a v1beta1 view.
            V1BETA2_NODE_LOCAL_POOLS = "v1beta2-node-local-pools";
            /// Conversion: JSON of `spec.gateway` in a v1beta1 view.
            V1BETA2_GATEWAY_TIER = "v1beta2-gateway-tier";
            /// Conversion: comma list of what a v1beta1 view cannot show.
            V1BETA2_ONLY = "v1beta2-only";
            /// Conversion: JSON object of JSON pointers to values without a place in the other version.
            HOLDFAST_CARRIED = "holdfast-carried";
            /// `factor=N[,force]`: requests another operator's factor migration.
            PURGE_CLUSTER_LAYOUT = "purge-cluster-layout";
            /// SHA-256 of the 32 raw bytes of the RPC secret; on the Secret and on the GarageCluster.
            RPC_IDENTITY_SHA256 = "rpc-identity-sha256";
            /// `ns/secret:key` that a copied RPC secret came from.
            RPC_IDENTITY_SOURCE = "rpc-identity-source";
            /// On the Secret with a changed RPC secret: the fingerprint of the previous one.
            RPC_IDENTITY_REPLACES = "rpc-identity-replaces";
            /// Name of the static credentials Secret in use.
            STATIC_CREDENTIALS_SECRET = "static-credentials-secret";
            /// Its revision.
            STATIC_CREDENTIALS_REVISION = "static-credentials-revision";
            /// Where its values came from.
            STATIC_CREDENTIALS_SOURCES = "static-credentials-sources";
        }
        /// The component of [`V1BETA2_ONLY`] that says that a gateway tier is carried.
        pub(crate) const GATEWAY_TIER_PRESENT: &str = "gateway-tier-present";
        /// The component of [`V1BETA2_ONLY`] that says that node-local pools are carried.
        pub(crate) const NODE_LOCAL_POOLS_PRESENT: &str = "node-local-pools-present";
    }

    /// On the Secret with the webhooks' certificate authority.
    pub mod authority {
        keys! {
            /// A new value requests a new certificate authority.
            ROTATE_WEBHOOK_CA = "rotate-webhook-ca";
        }
    }

    /// On a GarageNode.
    pub mod node {
        keys! {
            /// The recovery pin: 64 hex characters.
            RECOVERY_PIN = "node-local-pool-recovery-node-id";
            /// The exact Kubernetes Node name; on a Pod too.
            KUBERNETES_NODE = "kubernetes-node";
            /// `"true"`: requests the removal of this member.
            DRAIN = "drain";
            /// The identity whose loss an administrator acknowledged. It allows the removal of a dead member.
            ACKNOWLEDGE_LOST_SOURCE = "acknowledge-lost-source";
            /// `"true"`: requests a successor for this member.
            CYCLE = "cycle";
            /// `IDENTITY/UID`: the member takes over this identity from another StatefulSet, on the metadata claim with this UID.
            MOVED_IN = "moved-in";
            /// Another operator's work on this node is suspended.
            OPERATOR_SUSPENDED = "operator-suspended";
        }
    }

    /// On a PersistentVolume.
    pub mod volume {
        keys! {
            /// JSON: the member and the claim that used this kept volume, and when the claim was replaced.
            KEPT_FOR = "kept-for";
            /// The token of the rebuild that is about to copy this volume.
            COPIED_BY = "copied-by";
        }
    }

    /// On a DaemonSet, its Pods and the configuration they mount.
    pub mod workload {

        keys! {
            /// On the Pod of an off-site copy: whether it may work.
            COPY_PERMIT = "copy-permit";
            /// On its Job and its CronJob: a digest of the Pod's settings.
            COPY_SETTINGS = "copy-settings";
            /// On its CronJob: the generation of the GarageCluster that it was made from.
            COPY_GENERATION = "copy-generation";
            /// On its Job: `true` lets it run although metadata may be lost.
            COPY_UNVERIFIED = "copy-unverified";
            /// The key of the activation label that the DaemonSet selects.
            ACTIVATION_LABEL = "node-local-pool-activation-label";
            /// Its current token (not recomputed from the uid).
            ACTIVATION_VALUE = "node-local-pool-activation-value";
            /// The disk layout, compact JSON.
            DISK_LAYOUT = "storage-disk-layout";
            /// On a DaemonSet: a digest that the operator changes to make Kubernetes count the Nodes again.
            RESYNC_REQUESTED = "resync-requested";
            /// SHA-256 of garage.toml; 64 hex characters; on a Pod.
            CONFIG_HASH = "config-hash";
            /// On a Pod: 16 hex characters in garage-operator's format. This operator never compares it.
            POD_SPEC_HASH = "pod-spec-hash";
            /// On a Pod with user-defined containers or volumes: 16 hex characters, which reveal a removed field.
            POD_EXTRAS_HASH = "pod-extras-hash";
            /// 16 hex characters, on a Pod template whose labels or annotations were edited: older Pods are outdated.
            POD_METADATA_HASH = "pod-metadata-hash";
            /// On the Pod of a member on claims: 16 hex characters, which reveal a scheduling rule that the operator has removed.
            POD_AFFINITY_HASH = "pod-affinity-hash";
            /// On a Pod: the revision of the operator's defaults. A rollout restarts a Pod with another one, without a change of the spec.
            POD_DEFAULTS = "pod-defaults";
            /// On a workload: digests of the Pod template that the operator last wrote, and the generation that this produced.
            TEMPLATE_WRITTEN = "template-written";
            /// On a Pod: its Garage listens for no clients, because the replication factor is being raised.
            CLOSED_TO_CLIENTS = "closed-to-clients";
            /// On a gateway's Pod, always empty: the content of Garage's marker file.
            GATEWAY_DATA_MARKER = "gateway-data-marker";
            /// On a gateway's Pod that has had clients: its UID and the restart count of the process that got them.
            GATEWAY_ADMITTED = "gateway-admitted";
            /// The same on a member's Pod.
            MEMBER_ADMITTED = "member-admitted";
            /// On a running Pod: whether its Node could pull the images of its successor.
            IMAGE_TRIAL = "image-trial";
            /// On a ConfigMap: its name without the content's hash.
            CONFIG_BASE_NAME = "garage-config-base-name";
            /// On a claim: the UID of the GarageNode that it was created for.
            GARAGE_NODE_UID = "garage-node-uid";
            /// On a claim whose member runs as the default user: its ID. It tells a new StatefulSet which user can read the files.
            FILES_OWNER = "files-owner";
            /// `"true"` on a configuration that is a Secret.
            SENSITIVE_CONFIG = "sensitive-garage-config";
        }
    }
}

/// Annotations, without their prefix, that request a one-time action from garage-operator. This operator ignores them.
pub const ONE_SHOT: [&str; 14] = [
    "allow-missing-data",
    "connect-nodes",
    "force-layout-apply",
    "purge-blocks",
    "recover-storage-rollout",
    "retry-block-resync",
    "retry-migration",
    "revert-layout",
    "scrub-command",
    "scrub-tranquility",
    "skip-dead-nodes",
    "trigger-repair",
    "trigger-snapshot",
    "trigger-sync",
];

/// Label keys.
pub mod label {

    keys! {
        /// The GarageCluster's name. Never on a Pod that is not Garage.
        CLUSTER = "cluster";
        /// `storage` or `gateway`.
        TIER = "tier";
        /// The pool's name.
        NODE_LOCAL_POOL = "node-local-pool";
        /// The Kubernetes Node's name, or its hash where the name is no label value.
        KUBERNETES_NODE = "kubernetes-node";
        /// `node-local` on every object of a pool.
        STORAGE_GROUP = "storage-group";
        /// `"true"` on the immutable copy of the static credentials.
        STATIC_CREDENTIALS_SNAPSHOT = "static-credentials-snapshot";
        /// `"true"` on a Pod that serves S3 clients.
        API_SERVING = "api-serving";
        /// The GarageNode of a member on claims; on its StatefulSet, Pod and claims.
        NODE = "node";
        /// On a GarageNode of the default group: the name of the slot that it fills.
        AUTO_NODE_SLOT = "auto-node-slot";
        /// On the Pod of a member on claims. Only Pods with the same value, or with `Any`, may share a Node.
        PLACE = "place";
        /// `"true"` on a Pod whose member has caught up since the Pod started. Disruption budgets select it.
        CAUGHT_UP = "caught-up";
        /// On the Pod that stands in for a member of a pool in a drain: the GarageCluster's name.
        DRAIN_GUARD = "drain-guard";
        /// On the objects of an off-site copy: the GarageCluster's name.
        OFF_SITE_COPY = "off-site-copy";
        /// On a Job of an off-site copy: what it does.
        COPY_TASK = "copy-task";
        /// `"true"` on a PersistentVolume that was kept when its claim was replaced.
        KEPT_VOLUME = "kept-volume";
        /// On a GarageCluster, GarageBucket or GarageKey, with any value but `"false"`: the chart's policy refuses its deletion.
        /// `"false"` on a GarageCluster also ends the protection of its claims.
        DELETION_PROTECTION = "deletion-protection";
        /// On a claim and its GarageNode: the name of the GarageCluster whose protection from deletion covers it.
        PROTECTED_BY = "protected-by";
        /// Reserved on Pods.
        SCALE_TARGET = "scale-target";
    }
    /// Value of [`TIER`].
    pub const TIER_STORAGE: &str = "storage";
    /// Value of [`TIER`] for a gateway.
    pub const TIER_GATEWAY: &str = "gateway";
    /// Value of [`STORAGE_GROUP`].
    pub const STORAGE_GROUP_NODE_LOCAL: &str = "node-local";
    /// Value of [`STORAGE_GROUP`] for a member on claims.
    pub const STORAGE_GROUP_DEFAULT: &str = "default";
    /// Value of [`APP_COMPONENT`] for a member on claims.
    pub const COMPONENT_NODE: &str = "node";

    /// Kubernetes' recommended label: the application.
    pub const APP_NAME: &str = "app.kubernetes.io/name";
    /// Kubernetes' recommended label: the cluster's name.
    pub const APP_INSTANCE: &str = "app.kubernetes.io/instance";
    /// Kubernetes' recommended label.
    pub const APP_MANAGED_BY: &str = "app.kubernetes.io/managed-by";
    /// Kubernetes' recommended label.
    pub const APP_COMPONENT: &str = "app.kubernetes.io/component";
    /// Kubernetes' recommended label. On a drain guard, a digest of its image, because admission may rewrite the image itself.
    pub const APP_VERSION: &str = "app.kubernetes.io/version";
    /// Value of [`APP_NAME`] on Garage's workloads.
    pub const APP_NAME_GARAGE: &str = "garage";
    /// Value of [`APP_NAME`] on the operator's own objects.
    pub const APP_NAME_HOLDFAST: &str = "garage-holdfast";
    /// Value of [`APP_MANAGED_BY`] on a workload.
    pub const MANAGED_BY_WORKLOAD: &str = "garage-operator";
    /// Value of [`APP_MANAGED_BY`] on a GarageNode. It differs from the value on a workload.
    pub const MANAGED_BY_NODE: &str = "operator";
}

/// The gate that a pool Pod is created with and that comes off when its Node may run it.
pub const SCHEDULING_GATE: &str = "garage.rajsingh.info/node-local-pool-activation";

/// Activation label values that are not tokens in the full operator's eyes.
pub mod fence {
    /// A DaemonSet is born with it.
    pub const ADOPTION_FENCED: &str = "rollout-adoption-fenced";
    /// A Node in quarantine.
    pub(crate) const ADOPTION_QUARANTINE: &str = "rollout-adoption-quarantine";
    /// The token of old releases; also what a DaemonSet without the value annotation means.
    pub const OLD_TOKEN: &str = "true";
}

/// Prefixes of layout role tags.
pub mod tag {
    /// `cluster:<name>/<namespace>`.
    pub const CLUSTER: &str = "cluster:";
    /// `cluster-uid:<uid>`.
    pub const CLUSTER_UID: &str = "cluster-uid:";
    /// `tier:storage` or `tier:gateway`.
    pub const TIER: &str = "tier:";
    /// `node-local-pool:<pool>`.
    pub const NODE_LOCAL_POOL: &str = "node-local-pool:";
    /// `kubernetes-node:<node>`.
    pub const KUBERNETES_NODE: &str = "kubernetes-node:";
    /// `rpc-address:<host:port>`.
    pub const RPC_ADDRESS: &str = "rpc-address:";
    /// All six: user tags with one of them are dropped.
    pub const RESERVED: [&str; 6] =
        [CLUSTER, CLUSTER_UID, TIER, NODE_LOCAL_POOL, KUBERNETES_NODE, RPC_ADDRESS];

    /// Whether a user may not give this tag.
    pub fn is_reserved(tag: &str) -> bool {
        RESERVED.iter().any(|prefix| tag.starts_with(prefix))
    }
}

/// Names of Flux, which applies objects from Git.
pub mod flux {
    /// Manager of the fields that it applies from a Kustomization.
    pub(crate) const KUSTOMIZE_CONTROLLER: &str = "kustomize-controller";
    /// Manager of the fields that it applies from a Helm chart.
    pub(crate) const HELM_CONTROLLER: &str = "helm-controller";
    /// A label or annotation on an object. `Merge` preserves the fields of other managers.
    pub(crate) const SSA: &str = "kustomize.toolkit.fluxcd.io/ssa";
    /// Label on an object that it applies: the Kustomization's name.
    pub const KUSTOMIZATION: &str = "kustomize.toolkit.fluxcd.io/name";
}

/// Kubernetes' own names that rules mention.
pub mod kubernetes {
    /// The taint that says that a machine is off.
    pub const OUT_OF_SERVICE_TAINT: &str = "node.kubernetes.io/out-of-service";
}
