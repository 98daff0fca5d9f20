//! One row for every spec field. A test compares these tables with the CRDs.

use serde_json::Value;

use super::Values::{Any, Missing, Only, Present};
use super::gateways::is_edge;
use super::{Limit, Row, Support, Values, asks_for_something, may_generate_admin_token};

type Names = &'static [&'static str];

const TOP: Names = &[""];

const fn run(parents: Names, fields: Names) -> Row {
    remark(parents, fields, "")
}

const fn remark(parents: Names, fields: Names, text: &'static str) -> Row {
    Row { parents, fields, support: Support::Run(text) }
}

/// A limit that leaves a running site intact.
const fn ignored(parents: Names, fields: Names, values: Values, effect: &'static str) -> Row {
    let limit = Limit { values, effect, forbids_migration: false, when: "", applies: |_| true };
    Row { parents, fields, support: Support::Limited(limit) }
}

/// A limit that can break a running site, or its restore.
const fn breaks(parents: Names, fields: Names, values: Values, effect: &'static str) -> Row {
    let limit = Limit { values, effect, forbids_migration: true, when: "", applies: |_| true };
    Row { parents, fields, support: Support::Limited(limit) }
}

impl Row {
    /// The operator runs the field, except in the case that `when` describes.
    const fn when(mut self, when: &'static str, applies: fn(&Value) -> bool) -> Self {
        if let Support::Limited(limit) = &mut self.support {
            limit.when = when;
        }
        self.only_if(applies)
    }

    /// The field means nothing in other objects, so they get no warning.
    const fn only_if(mut self, applies: fn(&Value) -> bool) -> Self {
        if let Support::Limited(limit) = &mut self.support {
            limit.applies = applies;
        }
        self
    }
}

fn has_storage(object: &Value) -> bool {
    object["spec"]["storage"].is_object()
}

fn runs_members(object: &Value) -> bool {
    has_storage(object) && object["spec"]["connectTo"].is_null()
}

/// As [`crate::storage::claims::group_size`], for a spec that may hold placeholders.
fn has_default_group(object: &Value) -> bool {
    let spec = &object["spec"];
    let of_tier = spec["storage"]["layoutPolicy"].as_str().filter(|policy| !policy.is_empty());
    runs_members(object)
        && spec["storage"]["replicas"] != 0
        && of_tier.or_else(|| spec["layoutPolicy"].as_str()) != Some("Manual")
}

fn has_other_type(object: &Value) -> bool {
    matches!(object["spec"]["publicEndpoint"]["type"].as_str(), Some("ExternalIP" | "Headless"))
}

/// F22: whether no member would advertise the addresses of the GarageCluster, because they are shared or are only for claims.
fn advertises_nothing(object: &Value) -> bool {
    let (storage, endpoint) = (&object["spec"]["storage"], &object["spec"]["publicEndpoint"]);
    let is_per_node = endpoint["type"] == "LoadBalancer" && endpoint["loadBalancer"]["perNode"] == true;
    if is_edge(object) {
        is_per_node
    } else if has_default_group(object) {
        storage["replicas"] != 1
            && storage["rpcPublicAddr"].as_str().is_none_or(str::is_empty)
            && !is_per_node
    } else {
        !runs_members(object) || has_pools(object) || is_per_node
    }
}

fn has_pools(object: &Value) -> bool {
    object["spec"]["storage"]["nodeLocalPools"].as_array().is_some_and(|pools| !pools.is_empty())
}

fn has_only_pools_with_addresses(object: &Value) -> bool {
    let mut pools = object["spec"]["storage"]["nodeLocalPools"].as_array().into_iter().flatten();
    has_pools(object)
        && !has_default_group(object)
        && pools.all(|pool| asks_for_something(&pool["network"]["rpcPublicAddrTemplate"]))
}

fn is_storage_node(object: &Value) -> bool {
    object["spec"]["gateway"] != true && object["spec"]["external"].is_null()
}

fn names_another_namespace(object: &Value) -> bool {
    let own = &object["metadata"]["namespace"];
    own.is_string() && *own != object["spec"]["clusterRef"]["namespace"]
}

const IMAGE: Names =
    &["image", "imageRepository", "imagePullPolicy", "imagePullSecrets", "serviceAccountName"];
const POD: Names = &[
    "resources",
    "tolerations",
    "affinity",
    "topologySpreadConstraints",
    "podAnnotations",
    "podLabels",
    "priorityClassName",
    "securityContext",
    "containerSecurityContext",
    "initContainers",
    "extraContainers",
    "extraVolumes",
    "env",
    "envFrom",
];
const DURABILITY: Names =
    &["metadataFsync", "dataFsync", "metadataSnapshotsDir", "metadataAutoSnapshotInterval"];
const CLAIM: Names =
    &["size", "storageClassName", "accessModes", "selector", "labels", "annotations", "dataSourceRef"];
const GROUP_VOLUMES: Names = &["storage.metadata", "storage.data", "storage.data.paths[].volume"];
const NODE_VOLUMES: Names = &["storage.metadata", "storage.data", "storage.dataPaths[]"];

const EMPTY_DIR: &str =
    "the operator does not run a member whose data is erased with its Pod; use PersistentVolumeClaim";
const CLAIM_TEMPLATE: &str = "claims are created without it; use the other fields of the volume";
const ATTRIBUTES_CLASS: &str =
    "existing claims keep their class, and new claims get none; set it on the claims";
const PUBLIC_ENDPOINT: &str = "no member advertises this endpoint; use the type LoadBalancer with perNode for the default group, or a \
                               pool's network.rpcPublicAddrTemplate";
const OTHER_KUBERNETES: &str = "the operator works only in its own Kubernetes cluster; remove the field";
const JOURNALD: &str =
    "Garage exits without the journal's socket, which its Pod does not have; remove the field";

/// The fields of a GarageCluster, as in v1beta2.
pub(crate) static CLUSTER: &[Row] = &[
    run(TOP, IMAGE),
    run(TOP, &["zone", "defaultNodeTags"]),
    run(&["zoneFrom"], &["nodeLabel"]),
    run(&["storage"], &["replicas", "capacityReservePercent"]),
    run(&["storage"], DURABILITY),
    remark(&["storage"], POD, "For members on claims. A pool has its own `podTemplate`."),
    remark(&["storage"], &["nodeSelector", "rpcPublicAddr"], "For members on claims."),
    run(GROUP_VOLUMES, CLAIM),
    run(&["storage.data.paths[]"], &["path", "capacity", "readOnly"]),
    run(&["storage.pvcRetentionPolicy", "gateway.pvcRetentionPolicy"], &["whenDeleted", "whenScaled"]),
    run(&["storage.podDisruptionBudget", "gateway.podDisruptionBudget"], &["enabled", "minAvailable", "maxUnavailable"]),
    run(&["storage.nodeLocalPools[]"], &["name", "selector", "capacity"]),
    run(&["storage.nodeLocalPools[].metadata", "storage.nodeLocalPools[].data"], &["hostPath", "hostPathType"]),
    run(&["storage.nodeLocalPools[].dataPaths[]"], &["path", "hostPath", "hostPathType", "capacity", "readOnly"]),
    run(&["storage.nodeLocalPools[].network"], &["rpcPublicAddrTemplate"]),
    run(&["storage.nodeLocalPools[].podTemplate"], POD),
    run(&["replication"], &["factor", "consistencyMode", "allowSharedNodes"]),
    run(
        &["network"],
        &[
            "rpcBindPort",
            "rpcBindAddress",
            "rpcPublicAddrSubnet",
            "rpcBindOutgoing",
            "rpcSecretRef",
            "rpcPingTimeout",
            "rpcTimeout",
            "bootstrapPeers",
        ],
    ),
    run(
        &["network.service"],
        &["type", "labels", "annotations", "loadBalancerIP", "loadBalancerSourceRanges", "externalTrafficPolicy", "exposeAdmin"],
    ),
    run(&["s3Api"], &["bindPort", "bindAddress", "region", "rootDomain", "publicEndpoint", "publicEndpointPathStyle"]),
    run(&["k2vApi"], &["bindPort", "bindAddress", "publicEndpoint"]),
    run(&["webApi"], &["enabled", "rootDomain", "bindPort", "bindAddress", "addHostToMetrics"]),
    run(&["admin"], &["bindPort", "bindAddress", "metricsTokenSecretRef", "metricsRequireToken", "traceSink"]),
    run(&["database"], &["engine", "lmdbMapSize", "fjallBlockCacheSize"]),
    run(
        &["blocks"],
        &[
            "size",
            "ramBufferMax",
            "maxConcurrentReads",
            "maxConcurrentWritesPerRequest",
            "compressionLevel",
            "disableScrub",
            "useLocalTZ",
        ],
    ),
    remark(
        &["discovery.kubernetes"],
        &["enabled", "namespace", "serviceName", "skipCRD"],
        "You grant the Pods' ServiceAccount its permissions.",
    ),
    run(
        &["discovery.consul"],
        &[
            "enabled",
            "api",
            "httpAddr",
            "serviceName",
            "caCert",
            "caCertSecretRef",
            "clientCertSecretRef",
            "clientKeySecretRef",
            "tokenSecretRef",
            "tlsSkipVerify",
            "tags",
            "meta",
            "datacenters",
        ],
    ),
    run(&["security"], &["allowInsecureSecretPermissions", "allowPunycode"]),
    run(&["logging"], &["level", "syslog"]),
    remark(&["remoteClusters[]"], &["name", "zone"], "Roles are not imported: declare them as external GarageNodes."),
    run(
        &["remoteClusters[].connection"],
        &["adminApiEndpoint", "adminTokenSecretRef", "storageRpcEndpointTemplate", "gatewayRpcEndpointTemplate"],
    ),
    remark(&["layoutManagement"], &["autoApply"], "With `false`, you assign the role of every new member yourself."),
    run(&["layoutManagement"], &["siteRole"]),
    run(&["layoutManagement.redundancyVerification"], &["onTopologyChange", "interval", "schedule", "timeZone", "afterOutage"]),
    remark(&["connectTo"], &["adminApiEndpoint", "adminTokenSecretRef", "rpcSecretRef"], "For a handle or edge gateways."),
    remark(&["connectTo.clusterRef"], &["name", "namespace"], "For a handle or edge gateways, in its own namespace."),
    run(&["monitoring"], &["enabled", "interval", "additionalLabels", "metricRelabelings"]),
    run(&["maintenance"], &["suspended"]),
    run(
        &["offSiteCopy"],
        &["secretName", "schedule", "timeZone", "suspend", "unverified", "maxChangePercent", "keepDays", "sampleSize", "maxSkippedKeys", "buckets", "claimName", "image",
          "env", "resources", "securityContext", "serviceAccountName", "nodeSelector", "tolerations", "podLabels", "podAnnotations"],
    ),
    run(&["diskWatch"], &["enabled", "letDisksSleep", "resources"]),
    remark(&[""], &["catchUp"], "A federation always waits for the timers."),
    run(&["updateStrategy"], &["type"]),
    run(&["workers"], &["scrubTranquility", "resyncWorkerCount", "resyncTranquility", "refillSpeed"]),
    run(&["gateway"], &["replicas", "rpcPublicAddr", "readinessProbe", "nodeSelector"]),
    run(&["gateway"], POD),
    run(&["gateway.metadata"], &["size", "storageClassName", "accessModes", "selector", "labels", "annotations"]),
    ignored(
        &["gateway.metadata"],
        &["paths", "dataSourceRef", "volumeClaimTemplateSpec", "volumeAttributesClassName"],
        Any,
        "the claims of gateways are created without it; remove the field",
    ),
    ignored(
        &["gateway.metadata"],
        &["type"],
        Only("EmptyDir"),
        "the gateways run, but each new Pod loses its identity and changes the layout; use PersistentVolumeClaim",
    ),
    breaks(TOP, &["publicEndpoint"], Any, PUBLIC_ENDPOINT)
        .when("for ExternalIP, Headless, pools, or one address for several members", |it| has_other_type(it) || advertises_nothing(it)),
    breaks(
        &["network"],
        &["rpcPublicAddr"],
        Any,
        "only a single member on claims advertises this address; use spec.storage.rpcPublicAddr, or a pool's network.rpcPublicAddrTemplate",
    )
    .when("for several members, or pools without their own addresses", |object| {
        advertises_nothing(object) && !has_only_pools_with_addresses(object)
    }),
    breaks(TOP, &["connectTo"], Present, "together with spec.storage, it makes the operator run no member; remove one of the two")
        .when("with `spec.storage`", has_storage),
    breaks(
        &["admin"],
        &["adminTokenSecretRef"],
        Missing,
        "the operator generates an admin token only for a new site, and starts no member without one; create a Secret with one and name it there",
    )
    .only_if(|object| runs_members(object) && !may_generate_admin_token(object)),
    breaks(GROUP_VOLUMES, &["type"], Only("EmptyDir"), EMPTY_DIR).only_if(has_default_group),
    breaks(
        TOP,
        &["deletionPolicy"],
        Only("Drain"),
        "deleting the GarageCluster stops its members without moving their data; remove their roles first",
    ),
    ignored(
        &["replication"],
        &["zoneRedundancyMode"],
        Only("AtLeast"),
        "the layout keeps its current zone redundancy; set it with garage layout config",
    ),
    ignored(&["replication"], &["zoneRedundancyMinZones"], Any, "the layout keeps its current zone redundancy")
        .only_if(|object| object["spec"]["replication"]["zoneRedundancyMode"] != "AtLeast"),
    ignored(
        &["layoutManagement"],
        &["minNodesHealthy"],
        Any,
        "the operator's own checks decide when the layout changes; remove the field",
    ),
    ignored(
        &["layoutManagement.drain"],
        &["unverifiedPeersPolicy"],
        Only("AssumeConsistent"),
        "the operator never assumes that a peer holds its data; remove the field",
    ),
    ignored(&["", "storage"], &["layoutPolicy"], Only("Manual"), "the operator assigns no role to a new pool member; assign it yourself")
        .when("with pools", has_pools),
    ignored(GROUP_VOLUMES, &["volumeClaimTemplateSpec"], Any, CLAIM_TEMPLATE),
    ignored(GROUP_VOLUMES, &["volumeAttributesClassName"], Any, ATTRIBUTES_CLASS),
    ignored(&["storage.metadata"], &["paths"], Any, "Garage has one metadata directory; remove the field"),
    ignored(
        &["storage.nodeLocalPools[].podTemplate"],
        &["nodeSelector"],
        Any,
        "only the pool's selector chooses its Nodes; move the labels there",
    ),
    ignored(&["remoteClusters[]"], &["defaultCapacity"], Any, "the operator assigns no roles to other sites; remove the field"),
    ignored(&["connectTo"], &["bootstrapPeers"], Any, "only gateways would use these peers; remove the field")
        .when("for a handle", |object| !is_edge(object)),
    ignored(&["connectTo.clusterRef"], &["kubeConfigSecretRef"], Any, OTHER_KUBERNETES),
    ignored(&["security"], &["tls"], Any, "Garage has no TLS settings; terminate TLS in a proxy"),
    ignored(&["logging"], &["journald"], Any, JOURNALD),
    ignored(&["admin"], &["webUI"], Any, "the operator creates and updates no Ingress or route for the web UI; manage it yourself"),
    ignored(&["webApi"], &["scheme"], Only("https"), "it has no effect on Garage or on the URLs that the operator reports"),
    ignored(
        &["network.service"],
        &["ipFamilies", "ipFamilyPolicy"],
        Any,
        "an existing Service keeps its IP families, and a new one gets the default; set them on the Service",
    ),
];

/// The fields of a GarageNode.
pub(crate) static NODE: &[Row] = &[
    run(&["clusterRef"], &["name"]),
    run(TOP, &["zone", "capacity", "tags", "nodeSelector"]),
    run(&["zoneFrom"], &["nodeLabel"]),
    remark(
        TOP,
        &["backing", "kubernetesNodeName", "nodeLocalPoolName"],
        "The operator sets them for pool members.",
    ),
    run(TOP, &["nodeId"]),
    run(TOP, IMAGE),
    run(TOP, POD),
    run(&["storage"], DURABILITY),
    run(NODE_VOLUMES, CLAIM),
    run(NODE_VOLUMES, &["existingClaim"]),
    remark(
        &["storage.metadata", "storage.data"],
        &["subPath"],
        "Only with `existingClaim`, in a hand-written GarageNode.",
    ),
    run(&["storage.dataPaths[]"], &["path", "capacity", "readOnly"]),
    run(&["network"], &["rpcPublicAddr"]),
    run(&["maintenance"], &["suspended"]),
    run(&["logging"], &["level", "syslog"]),
    ignored(
        TOP,
        &["gateway"],
        Any,
        "this object gives no role, because the gateways of a Follower need none on the Writer; delete it",
    )
    .when("with `external`", |object| object["spec"]["external"].is_object()),
    remark(
        &["external"],
        &["address", "port"],
        "Only the Writer gives the node its role. Deleting the object removes none.",
    ),
    ignored(
        &["external"],
        &["remoteClusterRef"],
        Any,
        "the operator finds the node's site by its zone; remove the field",
    ),
    breaks(TOP, &["publicEndpoint"], Any, PUBLIC_ENDPOINT)
        .when("for ExternalIP and Headless", has_other_type),
    breaks(
        &["clusterRef"],
        &["namespace"],
        Any,
        "the operator runs a GarageNode only in the namespace of its GarageCluster; create it there",
    )
    .when("for another namespace", names_another_namespace),
    breaks(NODE_VOLUMES, &["type"], Only("EmptyDir"), EMPTY_DIR).only_if(is_storage_node),
    ignored(NODE_VOLUMES, &["volumeClaimTemplateSpec"], Any, CLAIM_TEMPLATE),
    ignored(NODE_VOLUMES, &["volumeAttributesClassName"], Any, ATTRIBUTES_CLASS),
    ignored(&["clusterRef"], &["kubeConfigSecretRef"], Any, OTHER_KUBERNETES),
    ignored(&["logging"], &["journald"], Any, JOURNALD),
];
