//! `garage`: runs Garage's command line in a member, through `kubectl exec`.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use clap::Args;
use holdfast_crds::reports::conditions::{ConditionType, FullyReplicatedReason};

use super::members::{self, Chosen, GARAGE};
use crate::Failure;
use crate::cli::Target;
use crate::cluster::{Cluster, SiteView};
use holdfast_terminal::code;

/// The subcommands of Garage that open the metadata database themselves, instead of calling the running process.
const OFFLINE: [&str; 3] = ["server", "offline-repair", "convert-db"];

/// The arguments of `garage`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Name of the GarageCluster [default: the only one in the namespace]
    cluster: Option<String>,
    /// Use this member, even if it is not healthy: its GarageNode, POOL/NODE, or the name of its Node
    #[arg(short = 'm', long)]
    member: Option<String>,
    /// The arguments of Garage
    #[arg(last = true, required = true, value_name = "ARGS")]
    words: Vec<OsString>,
}

/// Replaces this process with kubectl, which therefore gets the standard streams and the signals. Returns only on failure.
pub(crate) async fn run(api: &Cluster, target: &Target, arguments: &Arguments) -> Result<(), Failure> {
    if let Some(offline) = subcommand(&arguments.words).filter(|word| OFFLINE.iter().any(|it| word == it)) {
        return Err(Failure::with(
            code::ACT,
            format!(
                "`garage {}` was not run: it would open the database of a running member. Hold the member, and run it in a Pod of its \
                 own that mounts the member's disks",
                offline.display()
            ),
        ));
    }
    let (site, chosen) = choose(api, arguments.cluster.as_deref(), arguments.member.as_deref()).await?;
    let replicated = site.cluster.condition(ConditionType::FullyReplicated);
    if replicated.is_some_and(|it| may_delete_needed_blocks(&arguments.words, &it.reason)) {
        return Err(Failure::with(
            code::ACT,
            "`garage repair blocks` was not run: metadata may be lost, and the repair would delete every block that the remaining \
             metadata does not reference. See 'Metadata may be lost' in the manual",
        ));
    }
    Err(not_started(&command(target, api.namespace(), &chosen.pod).args(&arguments.words).exec()))
}

/// Whether the command is a blocks repair that a proof would not launch. `reason` is that of `FullyReplicated`.
fn may_delete_needed_blocks(words: &[OsString], reason: &str) -> bool {
    reason == FullyReplicatedReason::MetadataMayBeLost.as_str()
        && subcommand(words).is_some_and(|word| word == "repair")
        && words.iter().any(|word| word == "blocks")
}

/// Chooses the member, and names it on standard error, because some commands apply only to that node.
pub(super) async fn choose(
    api: &Cluster,
    site: Option<&str>,
    member: Option<&str>,
) -> Result<(SiteView, Chosen), Failure> {
    let name = crate::operands::site(api, site).await?;
    let (site, pods) = futures::try_join!(Box::pin(api.site(&name)), Box::pin(api.site_pods(&name)))?;
    let chosen = members::choose(&site, &pods, member)?;
    match chosen.fault {
        Some(fault) => eprintln!("warning: {} {fault}", chosen.member),
        None if member.is_none() => eprintln!("using member {} (Pod {})", chosen.member, chosen.pod),
        None => {}
    }
    Ok((site, chosen))
}

/// The kubectl command that runs Garage in a Pod. Garage's arguments follow, and no shell reads them.
pub(super) fn command(target: &Target, namespace: &str, pod: &str) -> Command {
    exec(target, namespace, pod, GARAGE)
}

/// The same for a container of any name.
pub(crate) fn exec(target: &Target, namespace: &str, pod: &str, container: &str) -> Command {
    let mut kubectl = Command::new("kubectl");
    kubectl.args(["exec", "--stdin", "--namespace", namespace, "--container", container]);
    if let Some(context) = &target.context {
        kubectl.arg("--context").arg(context);
    }
    if let Some(file) = &target.kubeconfig {
        kubectl.arg("--kubeconfig").arg(file);
    }
    kubectl.args(target.impersonation().map(|(flag, value)| format!("--{flag}={value}")));
    kubectl.args([pod, "--", "/garage"]);
    kubectl
}

/// The failure when kubectl cannot be started.
pub(super) fn not_started(error: &std::io::Error) -> Failure {
    Failure::error(format!("kubectl could not be started: {error}. This command needs it on the PATH"))
}

/// The first word that is neither a flag nor the value of one. Each of Garage's global flags that runs a command takes a value.
fn subcommand(words: &[OsString]) -> Option<&OsStr> {
    let mut words = words.iter();
    loop {
        let word = words.next()?;
        match word.as_encoded_bytes() {
            [b'-', b'-', long @ ..] if !long.is_empty() && !long.contains(&b'=') => drop(words.next()),
            [b'-', short] if *short != b'-' => drop(words.next()),
            [b'-', ..] => {}
            _ => return Some(word),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_subcommand_is_found_after_global_flags() {
        for (line, expected) in [
            ("server", Some("server")),
            ("-c /etc/server server", Some("server")),
            ("-c/etc/garage.toml --rpc-host=a offline-repair --yes", Some("offline-repair")),
            ("--config server status", Some("status")),
            ("bucket info server", Some("bucket")),
            ("--help", None),
        ] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(subcommand(&words), expected.map(OsStr::new), "{line}");
        }
    }

    #[test]
    fn a_blocks_repair_is_refused_while_metadata_may_be_lost() {
        for (line, reason, is_refused) in [
            ("repair --yes blocks", "MetadataMayBeLost", true),
            ("-c /etc/garage.toml repair -a --yes blocks", "MetadataMayBeLost", true),
            ("repair --yes tables", "MetadataMayBeLost", false),
            ("bucket info blocks", "MetadataMayBeLost", false),
            ("repair --yes blocks", "Verified", false),
        ] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(may_delete_needed_blocks(&words, reason), is_refused, "{line} with {reason}");
        }
    }

    #[test]
    fn kubectl_uses_the_cluster_in_which_the_member_was_chosen() {
        let target =
            Target { context: Some("prod".into()), kubeconfig: Some("a b".into()), ..Target::default() };
        let command = command(&target, "objects", "pod-1");
        let words: Vec<_> = command.get_args().map(OsStr::to_string_lossy).collect();
        assert_eq!(
            words.join("|"),
            "exec|--stdin|--namespace|objects|--container|garage|--context|prod|--kubeconfig|a b|pod-1|--|/garage"
        );
    }
}
