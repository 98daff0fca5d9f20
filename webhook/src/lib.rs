//! Admission and conversion webhook server for `garage.rajsingh.info`.
//!
//! # How to serve
//!
//! ```no_run
//! # use std::sync::Arc;
//! # use holdfast_webhook::{CachedNodes, CertSlot, Config, KubeLookups, Server};
//! # async fn wire(client: kube::Client, nodes_of: fn(&str, &str) -> CachedNodes) -> Result<(), holdfast_webhook::Error> {
//! // The certificate manager fills and swaps this slot; the server only reads it.
//! let slot = Arc::new(arc_swap::ArcSwapOption::<rustls::sign::CertifiedKey>::empty());
//! let mut registry = prometheus_client::registry::Registry::with_prefix("garage_holdfast");
//! let lookups = Arc::new(KubeLookups::indexed(client, nodes_of, std::time::Duration::from_secs(2)));
//! let shutdown = tokio_util::sync::CancellationToken::new();
//!
//! let server = Server::bind(Config::new(([0, 0, 0, 0], 9443).into()), CertSlot::new(slot), lookups, &mut registry)?;
//! let readiness = server.readiness(); // for /readyz on another port
//! server.run(shutdown).await?; // returns after the drain
//! # let _ = readiness;
//! # Ok(())
//! # }
//! ```
//!
//! [`Server::run_here`] serves on a thread that does nothing else.
//!
//! # What the webhook configuration must say
//!
//! - [`CLUSTER_PATH`]: `garageclusters`, `CREATE` and `UPDATE`, `apiVersions: [v1beta1, v1beta2]`. With both listed,
//!   each request arrives in the version that the client wrote, so V12 compares the conversion annotations byte for
//!   byte. With only v1beta2, it compares the converted tiers. `matchConditions` in
//!   `charts/garage-holdfast/templates/webhooks.yaml` selects the changes that are sent.
//! - [`NODE_PATH`]: `garagenodes` and `garagenodes/status`, `CREATE` and `UPDATE`, `apiVersions: [v1beta1]`; its
//!   match condition is in the same file.
//! - [`BUCKETS_PATH`]: `garagebuckets`, `garagekeys` and `garagereferencegrants`, `CREATE` and `UPDATE`, `apiVersions: [v1beta1]`.
//! - [`WARN_PATH`]: changes of the spec of a GarageCluster or GarageNode, with `failurePolicy: Ignore`.
//! - [`CONVERT_PATH`]: the conversion stanza of the GarageCluster CRD, review version `v1`.
//! - If only some namespaces are watched ([`KubeLookups::only_in`]): a `namespaceSelector` for them.
//! - `failurePolicy: Fail`, `timeoutSeconds: 5`, `sideEffects: None`, `admissionReviewVersions: [v1]`.
//!
//! `/convert` needs neither leadership, nor Garage, nor a cache, nor the API server.

mod admission;
mod buckets;
mod catalog;
mod cert;
mod config;
mod connection;
mod conversion;
mod exchange;
mod limits;
mod listen;
mod log_limit;
mod lookup;
mod metrics;
mod refusal;
mod response;
mod route;
mod server;
mod spans;
mod uid;
mod warn;

pub use cert::CertSlot;
pub use config::Config;
pub use limits::{Place, Places};
pub use listen::listen;
pub use lookup::{CachedNodes, KubeLookups, Lookups, NoLookups, member};
pub use route::{CLUSTER_PATH, CONVERT_PATH, NODE_PATH};
pub use server::{Error, Readiness, Server, crypto_provider};
pub use spans::SPANS;
