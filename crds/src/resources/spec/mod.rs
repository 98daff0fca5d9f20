//! The spec types that both versions of GarageCluster, and GarageNode, share.
//!
//! An unset field is `None`. The schema has the same defaults as garage-operator's, and a method provides the default for
//! old objects that lack it. The API server keeps fields that are not described here (`preserve-unknown`). The operator
//! never writes a spec back from these types.

mod catch_up;
mod config;
mod layout;
mod pod;

pub use catch_up::CatchUp;
pub use config::{
    AdminSpec, BlocksSpec, ConsistencyMode, ConsulDiscovery, DatabaseEngine, DatabaseSpec, DiscoverySpec,
    K2vApiSpec, KubernetesDiscovery, LoggingSpec, NetworkSpec, RefillSpeed, ReplicationSpec, S3ApiSpec,
    SecretKeyRef, SecuritySpec, ServiceSpec, TlsSpec, WebApiSpec, WorkersSpec, ZoneRedundancyMode,
};
pub use layout::{
    ConnectTo, ConnectToClusterRef, DeletionPolicy, DrainSpec, LayoutManagement, LayoutPolicy,
    MaintenanceSpec, RedundancyVerification, RemoteCluster, RemoteConnection, SiteRole,
    UnverifiedPeersPolicy, UpdateStrategy, UpdateStrategyType, ZoneFrom,
};
pub use pod::{
    ExtraVolume, HostPathType, LocalSecretRef, PodDisruptionBudgetSpec, PodFields, PvcRetention,
    PvcRetentionPolicy, VolumeSpec, VolumeType,
};
