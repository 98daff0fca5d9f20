//! The spec types that both versions of GarageCluster, and GarageNode, share.
//!
//! An unset field is `None`. The schema has the same defaults as garage-operator's, and a method provides the default for
//! old objects that lack it. The API server keeps fields that are not described here (`preserve-unknown`). The operator
//! never writes a spec back from these types.

mod catch_up;
mod config;
mod disk_watch;
mod layout;
mod off_site_copy;
mod pod;

pub use catch_up::CatchUp;
pub(crate) use config::{
    AdminSpec, BlocksSpec, DatabaseSpec, DiscoverySpec, K2vApiSpec, LoggingSpec, NetworkSpec, S3ApiSpec,
    SecuritySpec, WebApiSpec, WorkersSpec,
};
pub use config::{
    ConsistencyMode, DatabaseEngine, RefillSpeed, ReplicationSpec, SecretKeyRef, ZoneRedundancyMode,
};
pub use disk_watch::DiskWatch;
pub use layout::{ConnectTo, ConnectToClusterRef, LayoutPolicy, RemoteCluster, SiteRole, UpdateStrategyType};
pub(crate) use layout::{
    DeletionPolicy, LayoutManagement, MaintenanceSpec, RedundancyVerification, UpdateStrategy, ZoneFrom,
};
pub use off_site_copy::{BucketCopySpec, OffSiteCopySpec};
pub use pod::{HostPathType, PodDisruptionBudgetSpec, PodFields, PvcRetention};
pub(crate) use pod::{LocalSecretRef, PvcRetentionPolicy, VolumeSpec, VolumeType};
