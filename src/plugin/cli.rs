//! The plugin's command line. The connection flags match those of kubectl.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;

use crate::operands::{OfMember, OfRequest, OfSite};

/// Inspect and operate Garage sites: verify redundancy, take a member out of service, and replace its disk
///
/// Exit codes: 0 success; 1 read or write error; 2 invalid command line; 3 an administrator must act, or the request was refused; 4
/// timeout; 5 nothing to wait for.
#[derive(Debug, Parser)]
#[command(name = "kubectl-holdfast", bin_name = "kubectl holdfast", version = garage_holdfast::VERSION, arg_required_else_help = true)]
#[command(after_help = "Examples:
  # Show every site
  kubectl holdfast status -A

  # Replace the disks of a member
  kubectl holdfast replace-disk -n objects site-a site-a-storage-1

  # Verify redundancy and wait for the result
  kubectl holdfast verify -n objects site-a --wait")]
pub(crate) struct Cli {
    /// Where.
    #[command(flatten)]
    pub target: Target,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// Which cluster and namespace.
#[derive(Debug, Default, Args)]
pub(crate) struct Target {
    /// Namespace [default: the namespace of the kubeconfig context]
    #[arg(short = 'n', long, global = true)]
    pub namespace: Option<String>,
    /// Show sites in all namespaces (status and version only)
    #[arg(short = 'A', long, global = true, conflicts_with = "namespace")]
    pub all_namespaces: bool,
    /// Kubeconfig context [default: the current context]
    #[arg(long, global = true)]
    pub context: Option<String>,
    /// Kubeconfig file [default: $KUBECONFIG, or ~/.kube/config]
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// User or ServiceAccount to impersonate
    #[arg(long = "as", global = true, value_name = "USER")]
    pub as_user: Option<String>,
    /// Group to impersonate (repeatable)
    #[arg(long, global = true, value_name = "GROUP")]
    pub as_group: Vec<String>,
    /// UID to impersonate
    #[arg(long, global = true, value_name = "UID")]
    pub as_uid: Option<String>,
}

impl Target {
    /// The flags of kubectl for the same impersonation, with their values.
    pub(crate) fn impersonation(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let user = self.as_user.iter().map(|user| ("as", user));
        user.chain(self.as_group.iter().map(|group| ("as-group", group)))
            .chain(self.as_uid.iter().map(|uid| ("as-uid", uid)))
    }
}

/// How the operator is found, to check that it is running.
#[derive(Debug, Default, Args)]
pub(crate) struct Operator {
    /// The operator's Lease [default: found through the operator's Deployment]
    #[arg(long = "operator-lease", env = "HOLDFAST_OPERATOR_LEASE", value_name = "NAMESPACE/NAME")]
    pub lease: Option<crate::operator::LeaseName>,
}

/// `--wait` of a command that makes a request.
#[derive(Debug, Args)]
pub(crate) struct WaitFlags {
    /// Wait for the outcome, with the output and the exit codes of `wait`
    #[arg(long, conflicts_with = "dry_run")]
    pub wait: bool,
    /// Maximum time to wait, such as 90s, 30m or 12h [default: no limit]
    #[arg(long, value_parser = holdfast_terminal::duration, requires = "wait")]
    pub timeout: Option<std::time::Duration>,
    /// Where the operator is.
    #[command(flatten)]
    pub operator: Operator,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show whether clients are served, whether the data is verified, what is running, and the next step
    #[command(after_help = "Examples:
  kubectl holdfast status -n objects site-a
  kubectl holdfast status -n objects site-a --view long
  kubectl holdfast status -A -o json")]
    Status {
        /// Name of the GarageCluster [default: all in the namespace]
        cluster: Option<String>,
        /// Output format [default: a table]
        #[arg(short = 'o', long, value_enum)]
        output: Option<Output>,
        /// How much to show [default: short on a terminal, otherwise long]
        #[arg(long, value_enum, conflicts_with = "output")]
        view: Option<View>,
        /// Where the operator is.
        #[command(flatten)]
        operator: Operator,
    },
    /// Replace the disks of a member, from the first proof to the last
    ///
    /// Works out whether the disk works, is dead, or has lost its Node, shows the plan and asks for confirmation. Then it sets the
    /// annotation replace-disk-request, and follows the operator, which verifies redundancy, stops the member, gives it new claims or waits
    /// for the physical swap, starts it, replaces its identity and verifies again. Nothing is erased, and the command ends by saying what
    /// may be deleted. The replacement continues after an interruption, and the same command follows it again.
    ///
    /// Exit codes: 0 replaced and verified; 3 an administrator must act; 4 timeout; 5 nothing to cancel; 130 interrupted.
    #[command(after_help = "Examples:
  # New metadata and data disks
  kubectl holdfast replace-disk -n objects site-a site-a-storage-1

  # Only the data disk, which has failed, without any question
  kubectl holdfast replace-disk -n objects site-a site-a-storage-1 --new data --unverified --yes

  # Move the member to another Node
  kubectl holdfast replace-disk -n objects site-a site-a-storage-1 --to-node kn-4")]
    #[command(override_usage = "kubectl holdfast replace-disk [OPTIONS] [CLUSTER] <MEMBER>")]
    ReplaceDisk(crate::operations::replace_disk::Arguments),
    /// Rebuild the members one at a time, for another database engine, another storage class, a smaller size, or compact metadata
    ///
    /// Sets the annotation rebuild together with the spec. If a Git tool applies the GarageCluster, it prints the lines to commit instead.
    /// Then it follows the operator, which takes each member through the steps of replace-disk. Nothing is erased, and the command ends by
    /// saying what may be deleted. The rebuild continues after an interruption, and the same command follows it again.
    ///
    /// Exit codes: 0 rebuilt and verified; 3 paused, or an administrator must act; 4 timeout; 5 nothing to pause or resume; 130 interrupted.
    #[command(after_help = "Examples:
  kubectl holdfast rebuild -n objects site-a --engine sqlite --storage-class fast

  # Follow a rebuild that was requested in Git
  kubectl holdfast rebuild -n objects site-a

  # Stop after the member whose turn it is
  kubectl holdfast rebuild -n objects site-a --pause")]
    Rebuild(crate::operations::rebuild::Arguments),
    /// Copy the buckets to another place, list what the copy has, and restore it
    ///
    /// Needs spec.offSiteCopy. Each subcommand runs as a Job in the site's namespace.
    ///
    /// Exit codes: 0 success; 1 the Job has failed; 3 an administrator must act; 5 nothing to accept.
    #[command(
        subcommand,
        after_help = "Examples:
  kubectl holdfast copy runs -n objects site-a
  kubectl holdfast copy restore -n objects site-a --bucket documents"
    )]
    Copy(crate::operations::copy::Command),
    /// Wait for an outcome and show progress
    ///
    /// Exit codes: 0 reached; 3 an administrator must act; 4 timeout; 5 the outcome was not requested.
    #[command(after_help = "Examples:
  # Wait for a proof
  kubectl holdfast wait -n objects site-a --timeout 12h

  # Wait until the next machine may be rebooted
  kubectl holdfast wait -n objects site-a --for next")]
    Wait {
        /// Name of the GarageCluster [default: the only one in the namespace]
        cluster: Option<String>,
        /// What to wait for
        #[arg(long = "for", value_enum, default_value_t)]
        goal: Goal,
        /// Maximum time to wait, such as 90s, 30m or 12h [default: no limit]
        #[arg(long, value_parser = holdfast_terminal::duration)]
        timeout: Option<std::time::Duration>,
        /// Keep waiting when an administrator must act, instead of exiting with code 3
        #[arg(long)]
        keep_waiting: bool,
        /// Where the operator is.
        #[command(flatten)]
        operator: Operator,
        /// Unsafe: do not check that an operator is running and that the status matches the Nodes and Pods
        #[arg(long)]
        trust_status: bool,
    },
    /// Take a member out of service
    ///
    /// Do not touch the disk until `wait --for hold` succeeds. Sets the annotation node-local-out-of-service.
    #[command(after_help = "Examples:
  kubectl holdfast hold -n objects site-a site-a-storage-1 --wait

  # Hold a member whose disk has failed
  kubectl holdfast hold -n objects site-a site-a-storage-1 --unverified --wait")]
    #[command(override_usage = "kubectl holdfast hold [OPTIONS] [CLUSTER] <MEMBER>")]
    Hold {
        /// The site and the member.
        #[command(flatten)]
        of: OfMember,
        /// Hold a broken member without a proof. Asks for confirmation, then sets node-local-out-of-service-acknowledge-unverified
        /// to the member's identity
        #[arg(long)]
        unverified: bool,
        /// Do not prompt for confirmation
        #[arg(short = 'y', long, requires = "unverified")]
        yes: bool,
        /// Submit a server-side dry run without persisting the change
        #[arg(long)]
        dry_run: bool,
        /// Whether to wait.
        #[command(flatten)]
        wait: WaitFlags,
    },
    /// End a hold, so that the member starts again
    ///
    /// Removes the annotation node-local-out-of-service.
    #[command(after_help = "Examples:
  kubectl holdfast release -n objects site-a --wait")]
    Release {
        /// The site.
        #[command(flatten)]
        of: OfSite,
        /// Submit a server-side dry run without persisting the change
        #[arg(long)]
        dry_run: bool,
        /// Whether to wait.
        #[command(flatten)]
        wait: WaitFlags,
    },
    /// Replace the identity of a member whose metadata disk was wiped or replaced
    ///
    /// Finds the old identity, asks for confirmation, and sets the annotation node-local-replace-identity.
    #[command(after_help = "Examples:
  kubectl holdfast replace -n objects site-a site-a-storage-1 --wait")]
    #[command(
        override_usage = "kubectl holdfast replace [OPTIONS] [CLUSTER] <MEMBER>",
        visible_alias = "replace-identity"
    )]
    Replace {
        /// The site and the member.
        #[command(flatten)]
        of: OfMember,
        /// Withdraw the request. This is refused while the layout or the records are being changed
        #[arg(long, conflicts_with = "wait")]
        withdraw: bool,
        /// Do not prompt for confirmation
        #[arg(short = 'y', long)]
        yes: bool,
        /// Submit a server-side dry run without persisting the change
        #[arg(long)]
        dry_run: bool,
        /// Whether to wait.
        #[command(flatten)]
        wait: WaitFlags,
    },
    /// Give a held member new PersistentVolumeClaims, and keep its old volumes
    ///
    /// Sets the reclaim policy of the old PersistentVolumes to Retain, then deletes their claims. `status --view long` says when the volumes may be
    /// deleted. If the command is interrupted, run it again.
    #[command(after_help = "Examples:
  # New metadata and data claims, which may bind on another Node
  kubectl holdfast replace-claims -n objects site-a site-a-storage-1 --new all

  # Only a new data claim; the member keeps its identity
  kubectl holdfast replace-claims -n objects site-a site-a-storage-1 --new data")]
    #[command(override_usage = "kubectl holdfast replace-claims [OPTIONS] --new <CLAIMS> [CLUSTER] <MEMBER>")]
    ReplaceClaims {
        /// The site and the member.
        #[command(flatten)]
        of: OfMember,
        /// Which claims: all, metadata, data, or data-K for one of several data paths
        #[arg(long, value_name = "CLAIMS")]
        new: holdfast_crds::operations::replace_disk::Selection,
        /// Image of the Pod that edits the metadata if only data claims are replaced. It must provide the tools of BusyBox [default: the operator's image]
        #[arg(long)]
        image: Option<String>,
        /// Do not prompt for confirmation
        #[arg(short = 'y', long)]
        yes: bool,
        /// Show the steps without changing anything
        #[arg(long)]
        dry_run: bool,
    },
    /// Print a script that prepares the disks of a held member, to run as root on its Node
    ///
    /// For a member on claims, only --job with --new data or --new database applies; see also replace-claims.
    #[command(after_help = "Examples:
  # Print the script for a new data disk
  kubectl holdfast disk -n objects site-a fast/kn-2 --new data

  # The same if the first of two data disks stays
  kubectl holdfast disk -n objects site-a fast/kn-2 --new data --keep data-0

  # Prepare new metadata and data disks on a Node without a shell
  kubectl holdfast disk -n objects site-a fast/kn-2 --new all --job | kubectl create -f -")]
    #[command(override_usage = "kubectl holdfast disk [OPTIONS] --new <NEW> [CLUSTER] <MEMBER>")]
    Disk {
        /// The site and the member.
        #[command(flatten)]
        of: OfMember,
        /// What was replaced
        #[arg(long, value_enum)]
        new: crate::backend::disk::NewDisks,
        /// This data disk stays, and is the member's own: its directory, or data, data-0 and so on (repeatable). Any other that
        /// Garage has used is refused
        #[arg(long, value_name = "DISK")]
        keep: Vec<String>,
        /// Allow this directory of the pool to be on the system disk (repeatable)
        #[arg(long, value_name = "DIRECTORY")]
        allow_system_disk: Vec<String>,
        /// Print a Job that does the same, for a Node without a shell. Pipe it into `kubectl create -f -`
        #[arg(long)]
        job: bool,
        /// Image of the Job. It must provide the tools of BusyBox [default: the operator's image]
        #[arg(long, requires = "job")]
        image: Option<String>,
    },
    /// Restore the metadata database of a held member from one of its snapshots
    ///
    /// A Pod copies the snapshot and keeps the previous database beside it. The member keeps its identity and its blocks. If the
    /// command is interrupted, run it again.
    #[command(after_help = "Examples:
  # List the snapshots
  kubectl holdfast restore-snapshot -n objects site-a site-a-storage-1 --dry-run

  # Restore the newest one
  kubectl holdfast restore-snapshot -n objects site-a site-a-storage-1")]
    #[command(override_usage = "kubectl holdfast restore-snapshot [OPTIONS] [CLUSTER] <MEMBER>")]
    RestoreSnapshot(crate::restore::Arguments),
    /// Remove a member from a site that has more nodes than it needs
    ///
    /// Keep the disk until `wait --for removal` succeeds. Asks for confirmation, and sets the annotation drain on the member's GarageNode.
    #[command(after_help = "Examples:
  kubectl holdfast remove -n objects site-a site-a-storage-3 --wait

  # Remove a member whose machine is dead
  kubectl holdfast remove -n objects site-a site-a-storage-3 --lost")]
    #[command(override_usage = "kubectl holdfast remove [OPTIONS] [CLUSTER] <MEMBER>")]
    Remove(crate::operations::removal::Arguments),
    /// Raise the replication factor. Clients are not served for a while
    ///
    /// Sets the annotation raise-replication-factor together with spec.replication.factor, and adds the members that the default group
    /// lacks. Garage does not officially support this change, so make a backup first.
    #[command(after_help = "Examples:
  kubectl holdfast raise-factor -n objects site-a --from 1 --to 3 --dry-run
  kubectl holdfast raise-factor -n objects site-a --from 1 --to 3 --wait

  # Return to the old factor, until the new layout is applied
  kubectl holdfast raise-factor -n objects site-a --roll-back --wait")]
    RaiseFactor(crate::operations::factor::Arguments),
    /// Request a proof that every block is on every node that should store it
    ///
    /// Sets the annotation verify-redundancy to a new token, or verify-content with --content.
    #[command(after_help = "Examples:
  kubectl holdfast verify -n objects site-a --wait

  # Also read every block, before a working disk is wiped
  kubectl holdfast verify -n objects site-a --content --wait")]
    Verify {
        /// The site.
        #[command(flatten)]
        of: OfSite,
        /// First read and check every block, with a scrub of one member at a time. This can take days
        #[arg(long)]
        content: bool,
        /// Restart a running proof and discard its progress
        #[arg(long)]
        again: bool,
        /// Submit a server-side dry run without persisting the change
        #[arg(long)]
        dry_run: bool,
        /// Whether to wait.
        #[command(flatten)]
        wait: WaitFlags,
    },
    /// Withdraw a request, by removing its annotation from the GarageCluster
    ///
    /// What the operator has already done is not undone. To withdraw a removal, use `remove --withdraw`.
    #[command(after_help = "Examples:
  kubectl holdfast withdraw -n objects site-a upgrade-without-snapshot")]
    #[command(override_usage = "kubectl holdfast withdraw [OPTIONS] [CLUSTER] <REQUEST>")]
    Withdraw {
        /// The site and the request.
        #[command(flatten)]
        of: OfRequest,
        /// Submit a server-side dry run without persisting the change
        #[arg(long)]
        dry_run: bool,
    },
    /// Cancel the operation that is open, as far as it allows
    ///
    /// `status` lists the open operations. Exit codes: 0 cancelled; 2 several are open; 3 it cannot be cancelled; 5 none is open.
    #[command(after_help = "Examples:
  kubectl holdfast cancel -n objects site-a
  # Only the current turn of a rolling rebuild
  kubectl holdfast cancel -n objects site-a --operation replace-disk")]
    Cancel(crate::operations::cancel::Arguments),
    /// Diagnosis.
    #[command(flatten)]
    Diagnose(crate::diagnose::Command),
    /// Check a migration from garage-operator, a StatefulSet or a Deployment, print its steps, and confirm the result
    ///
    /// Reads all namespaces and changes nothing. Run it before you install the operator, and again afterwards. Exit codes: 0 nothing
    /// forbids the migration; 3 do not migrate yet; 4 timeout; 5 nothing to migrate.
    #[command(after_help = "Examples:
  kubectl holdfast migrate
  kubectl holdfast migrate --verify --wait
  kubectl holdfast migrate --back

  # From Garage's Helm chart, or another StatefulSet
  kubectl holdfast migrate -n garage --statefulset garage --wait

  # From a Deployment
  kubectl holdfast migrate -n garage --deployment garage --wait")]
    Migrate(crate::migrate::Arguments),
    /// Explain a condition or a reason, and what to do next
    #[command(after_help = "Examples:
  kubectl holdfast explain MarkerMissing
  kubectl holdfast explain FullyReplicated")]
    Explain {
        /// Reason or condition type [default: list all reasons]
        reason: Option<String>,
    },
    /// Print shell completions
    #[command(after_help = "Examples:
  source <(kubectl holdfast completions bash)")]
    Completions {
        /// Shell
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Show the versions of the plugin, the operator and each member's Garage
    ///
    /// A member's version is the one that the operator saw last.
    #[command(after_help = "Examples:
  kubectl holdfast version -n objects site-a
  # Every site
  kubectl holdfast version -A")]
    Version {
        /// Name of the GarageCluster [default: all in the namespace]
        cluster: Option<String>,
        /// Show only the plugin's version, which needs no cluster
        #[arg(long, conflicts_with = "cluster")]
        client: bool,
        #[command(flatten)]
        operator: Operator,
    },
    /// Write man pages into a directory
    #[command(after_help = "Examples:
  kubectl holdfast man ~/.local/share/man/man1")]
    Man {
        /// Directory
        directory: PathBuf,
    },
}

/// `-o`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// One JSON array of sites
    Json,
    /// The same as YAML
    Yaml,
}

/// `status --view`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum View {
    /// One screen: the answers, the members and one next step
    Short,
    /// Every table and every condition
    Long,
}

/// `wait --for`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Goal {
    /// FullyReplicated is True, for the latest request
    #[default]
    Redundancy,
    /// ContentVerified is True, for the latest request
    Content,
    /// The disk of the held member may be touched
    Hold,
    /// The member is back in service
    Release,
    /// The identity is replaced
    Replacement,
    /// The member is removed, and its disk is free
    Removal,
    /// The requested replacement of a member's disks is complete
    ReplaceDisk,
    /// The rolling rebuild of the members is complete
    Rebuild,
    /// The replication factor is raised and proven, or rolled back
    Factor,
    /// Every member has restarted, as `restart` requested
    Restart,
    /// The next machine may be stopped, for example to reboot. Do not wipe a disk based on this
    Next,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_flags_of_kubectl_are_taken_before_and_after_the_subcommand() {
        for line in [
            &["kubectl-holdfast", "-n", "objects", "--context", "a", "--kubeconfig", "f", "status"][..],
            &["kubectl-holdfast", "status", "--namespace=objects", "--context=a", "--kubeconfig=f"][..],
        ] {
            let cli = Cli::try_parse_from(line).unwrap();
            assert_eq!(cli.target.namespace.as_deref(), Some("objects"));
            assert_eq!(cli.target.context.as_deref(), Some("a"));
            assert_eq!(cli.target.kubeconfig.as_deref(), Some(std::path::Path::new("f")));
        }
        assert!(Cli::try_parse_from(["kubectl-holdfast", "status", "-A", "-n", "x"]).is_err());
    }
}
