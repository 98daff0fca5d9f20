//! The command line. Every flag of `serve` also has an environment variable.

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::commands::{
    check_disks, choose_engine, convert, disk_task, lint, postpone, switch_layout, watch_disks,
};
use clap::{Args, Parser, Subcommand, ValueEnum};

/// A Kubernetes operator and command-line tool that make it safe to replace the disks of a Garage cluster
#[derive(Debug, Parser)]
#[command(name = "garage-holdfast", version = garage_holdfast::VERSION, arg_required_else_help = true)]
#[command(after_help = "Examples:
  # Validate manifests before you apply them
  garage-holdfast lint site-a.yaml

  # Verify redundancy without Kubernetes
  garage-holdfast verify --nodes 10.0.0.1,10.0.0.2,10.0.0.3")]
pub(crate) struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the operator. Every replica serves the webhooks, and the leader reconciles.
    #[command(after_help = "Examples:
  # The Helm chart normally runs this command
  garage-holdfast serve --namespace objects --log-format text")]
    Serve(Box<ServeArgs>),
    /// Print the CustomResourceDefinitions as YAML.
    #[command(after_help = "Examples:
  garage-holdfast crds | kubectl apply --server-side -f -")]
    Crds(CrdsArgs),
    /// Convert GarageCluster manifests between v1beta1 and v1beta2.
    Convert(convert::Args),
    /// Validate manifests before you apply them, and find what the operator cannot run.
    Lint(lint::Args),
    // The six below need no Kubernetes.
    Verify(holdfast_standalone::cli::Verify),
    Replace(holdfast_standalone::cli::Replace),
    Status(holdfast_standalone::cli::Status),
    MayStop(holdfast_standalone::cli::MayStop),
    MissingBlocks(holdfast_standalone::cli::MissingBlocks),
    #[command(name = holdfast_crds::operations::off_site::COMMAND)]
    Copy(crate::commands::copy::Args),
    /// Refuse a disk on which Garage would harm the site. Runs as an init container.
    #[command(hide = true)]
    CheckDisks(check_disks::Args),
    /// Check or change the disks of a stopped member. Runs in the Pods that the plugin starts.
    #[command(hide = true, name = holdfast_reconciler::operations::replace_disk::helper_pod::task::COMMAND)]
    DiskTask(disk_task::Args),
    /// Delay Garage's lifecycle worker so that it does not act on outdated tables. Runs as an init container.
    #[command(hide = true)]
    PostponeLifecycle(postpone::Args),
    /// Write garage.toml with the database engine that is on the metadata disk. Runs as an init container.
    #[command(hide = true)]
    ChooseEngine(choose_engine::Args),
    /// Set a layout with another replication factor aside, or restore it. Runs as an init container.
    #[command(hide = true)]
    SwitchLayout(switch_layout::Args),
    /// Test the volumes of a member, and answer the operator's questions about them. Runs beside Garage.
    #[command(hide = true, name = holdfast_crds::storage::watch::COMMAND)]
    WatchDisks(watch_disks::Args),
    /// Do nothing until killed. Runs in the Pod that makes a drain wait for a member of a pool.
    #[command(hide = true)]
    GuardDrains,
}

/// Where the serving certificate comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CertsSource {
    /// The operator keeps a CA in a Secret, rotates it and injects its bundle.
    SelfSigned,
    /// `tls.crt` and `tls.key` in a directory that another tool, such as cert-manager, renews.
    Files,
}

/// Log format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// One JSON object per line.
    Json,
    /// Human-readable text.
    Text,
}

/// Flags of `serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Listen address of the webhooks (TLS).
    #[arg(long, env = "HOLDFAST_WEBHOOK_LISTEN", default_value = "[::]:8443")]
    pub webhook_listen: SocketAddr,
    /// Listen address of /healthz, /readyz and /metrics (plain HTTP).
    #[arg(long, env = "HOLDFAST_METRICS_LISTEN", default_value = "[::]:8080")]
    pub metrics_listen: SocketAddr,
    /// Namespace of this Pod, which also contains the Lease and the CA Secret.
    #[arg(long, env = "POD_NAMESPACE", default_value = "default")]
    pub pod_namespace: String,
    /// Name of this Pod, used in leader election and in events.
    #[arg(long, env = "POD_NAME", default_value = "garage-holdfast")]
    pub pod_name: String,
    /// Namespace to watch (repeatable) [default: all namespaces]
    #[arg(long = "namespace", env = "HOLDFAST_NAMESPACES", value_delimiter = ',')]
    pub namespaces: Vec<String>,
    /// Run the members, in node-local pools and on claims. Set to false if another operator of this API group runs them.
    #[arg(long, env = "HOLDFAST_POOLS_MANAGE", default_value_t = true, action = clap::ArgAction::Set)]
    pub pools_manage: bool,
    /// Manage GarageBuckets, GarageKeys, GarageReferenceGrants and handles [default: the value of --pools-manage]
    #[arg(long, env = "HOLDFAST_BUCKETS_MANAGE")]
    pub buckets_manage: Option<bool>,
    /// Garage image tag for new sites whose spec sets no image. Existing sites keep their image.
    #[arg(long, env = "HOLDFAST_GARAGE_TAG", default_value = "v2.5.0")]
    pub garage_tag: String,
    /// The operator's image, used for the init container of Garage Pods [default: no init container]
    #[arg(long, env = "HOLDFAST_IMAGE")]
    pub image: Option<String>,
    /// Name of the leader election Lease.
    #[arg(long, env = "HOLDFAST_LEASE", default_value = "garage-holdfast")]
    pub lease: String,
    /// Name of the Service through which the API server calls the webhooks. The certificate is issued for it.
    #[arg(long, env = "HOLDFAST_SERVICE", default_value = "garage-holdfast")]
    pub service: String,
    /// Where the serving certificate comes from.
    #[arg(long, env = "HOLDFAST_CERTS_SOURCE", value_enum, default_value = "self-signed")]
    pub certs_source: CertsSource,
    /// Name of the Secret that holds the CA (self-signed).
    #[arg(long, env = "HOLDFAST_CERTS_SECRET", default_value = "garage-holdfast-ca")]
    pub certs_secret: String,
    /// Directory with tls.crt and tls.key (files).
    #[arg(long, env = "HOLDFAST_CERTS_DIR", default_value = "/var/run/certs")]
    pub certs_dir: PathBuf,
    /// Lifetime of a serving certificate in seconds (self-signed). It is renewed when a third remains.
    #[arg(long, env = "HOLDFAST_CERTS_LEAF_LIFETIME", default_value_t = 7 * 86_400, value_parser = clap::value_parser!(i64).range(60..=90 * 86_400))]
    pub certs_leaf_lifetime: i64,
    /// ValidatingWebhookConfiguration that gets the CA bundle (self-signed) [default: none]
    #[arg(long, env = "HOLDFAST_INJECT_WEBHOOK_CONFIGURATION")]
    pub inject_webhook_configuration: Option<String>,
    /// CustomResourceDefinition whose conversion stanza gets the CA bundle (self-signed) [default: none]
    #[arg(long, env = "HOLDFAST_INJECT_CRD")]
    pub inject_crd: Option<String>,
    /// The cluster's DNS domain, for the addresses in status.endpoints and in Secrets [default: that of this Pod, or cluster.local]
    #[arg(long, env = "HOLDFAST_CLUSTER_DOMAIN")]
    pub cluster_domain: Option<String>,
    /// Log level: error, warn, info, debug, trace, or a filter such as info,holdfast_reconciler=debug.
    #[arg(long, env = "HOLDFAST_LOG", default_value = "info")]
    pub log: String,
    /// Log format.
    #[arg(long, env = "HOLDFAST_LOG_FORMAT", value_enum, default_value = "json")]
    pub log_format: LogFormat,
    /// OTLP/HTTP endpoint for traces, such as http://collector.monitoring:4318 [default: tracing is off]
    #[arg(
        long,
        env = "OTEL_EXPORTER_OTLP_ENDPOINT",
        value_name = "URL",
        default_value = "",
        hide_default_value = true
    )]
    pub otlp_endpoint: String,
    /// Do not use with real data. Shortens the waits of the proof and of CA rotation, for tests.
    #[arg(long, env = "HOLDFAST_UNSAFE_SHORT_WAITS", hide = true, default_value_t = false, action = clap::ArgAction::Set)]
    pub unsafe_short_waits: bool,
}

/// Flags of `crds`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct CrdsArgs {
    /// Something else than printing them.
    #[command(subcommand)]
    pub command: Option<CrdsCommand>,
    /// Service of the conversion webhook. Without this flag, the CRDs have no conversion settings. Applying them over the chart's
    /// CRDs then keeps the existing webhook and CA bundle. A new installation gets no conversion, which is enough if you use only
    /// v1beta2.
    #[arg(long, value_name = "NAMESPACE/NAME")]
    pub conversion_service: Option<String>,
}

/// Subcommands of `crds`.
#[derive(Debug, Subcommand)]
pub(crate) enum CrdsCommand {
    /// Add this operator's fields to the CRDs of another operator, and print the result.
    #[command(after_help = "Examples:
  kubectl get crd garageclusters.garage.rajsingh.info -o yaml | garage-holdfast crds merge | kubectl replace -f -")]
    Merge {
        /// YAML or JSON file with the other operator's CRDs; `-` is standard input.
        #[arg(short = 'f', long = "filename", value_name = "FILE", default_value = "-")]
        file: PathBuf,
    },
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_command_is_well_formed() {
        <super::Cli as clap::CommandFactory>::command().debug_assert();
    }
}
