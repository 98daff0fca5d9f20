//! `logs`: prints the logs of a site's members and gateways, and of the operator.

mod follow;
mod reader;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::Write;
use std::time::Duration;

use clap::Args;
use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::gateways::Gateway;
use holdfast_crds::resources::node::GarageNode;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt as _;
use kube::api::LogParams;

pub(super) use self::reader::{Line, Reader};
use super::members::GARAGE;
use crate::backend::is_pod_of;
use crate::cluster::{Cluster, OPERATOR};
use crate::{Failure, request};
use holdfast_terminal::code;

/// The arguments of `logs`.
#[derive(Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Arguments {
    /// Name of the GarageCluster [default: the only one in the namespace]
    cluster: Option<String>,
    /// Only this member or gateway: its name, POOL/NODE, or the Node of a member (repeatable)
    #[arg(short = 'm', long)]
    member: Vec<String>,
    /// The operator instead of the members
    #[arg(long, conflicts_with_all = ["member", "container", "all"])]
    operator: bool,
    /// The operator as well as the members
    #[arg(long)]
    all: bool,
    /// Namespace of the operator [default: search all namespaces]
    #[arg(long, value_name = "NAMESPACE")]
    operator_namespace: Option<String>,
    /// Container of the members' Pods
    #[arg(short = 'c', long, default_value = GARAGE)]
    container: String,
    /// Keep printing new lines, also of containers and Pods that start later
    #[arg(short = 'f', long)]
    follow: bool,
    /// The log of the previous container in each Pod, after a crash
    #[arg(short = 'p', long, conflicts_with = "follow")]
    previous: bool,
    /// Only lines that are newer than this, such as 90s, 30m or 12h
    #[arg(long, value_parser = holdfast_terminal::duration)]
    since: Option<Duration>,
    /// Only this many of the last lines of each Pod
    #[arg(long, value_name = "LINES")]
    tail: Option<u32>,
    /// Start each line with the time that the kubelet recorded
    #[arg(long)]
    timestamps: bool,
}

/// The parameters that select a part of a container's log.
pub(super) fn params(
    container: &str,
    previous: bool,
    since: Option<Duration>,
    tail: Option<u32>,
) -> LogParams {
    LogParams {
        container: Some(container.to_owned()),
        previous,
        since_seconds: since.map(|since| i64::try_from(since.as_secs()).unwrap_or(i64::MAX).max(1)),
        tail_lines: tail.map(i64::from),
        ..LogParams::default()
    }
}

/// The status of a container or an init container.
pub(super) fn container_status<'p>(pod: &'p Pod, name: &str) -> Option<&'p ContainerStatus> {
    let status = pod.status.as_ref()?;
    status
        .container_statuses
        .iter()
        .chain(&status.init_container_statuses)
        .flatten()
        .find(|it| it.name == name)
}

/// Whether the Pod had an earlier container of this name.
pub(super) fn has_previous(pod: &Pod, name: &str) -> bool {
    container_status(pod, name)
        .and_then(|it| it.last_state.as_ref())
        .is_some_and(|it| it.terminated.is_some())
}

/// One container whose log is printed.
struct Source {
    /// Its member, or else its Pod.
    label: String,
    pod: Pod,
    container: String,
}

/// The Pods that the command line selects.
struct Selection<'a> {
    api: &'a Cluster,
    arguments: &'a Arguments,
    /// `None` if only the operator is selected.
    site: Option<String>,
    /// The members that were named, or else all that were known at the start.
    members: Vec<MemberName>,
    /// The same for the gateways.
    gateways: Vec<Gateway>,
}

impl<'a> Selection<'a> {
    async fn new(api: &'a Cluster, arguments: &'a Arguments) -> Result<Self, Failure> {
        if arguments.operator {
            return Ok(Self { api, arguments, site: None, members: Vec::new(), gateways: Vec::new() });
        }
        let name = crate::operands::site(api, arguments.cluster.as_deref()).await?;
        let site = api.site(&name).await?;
        let mut gateways = site.cluster.gateways().map_or_default(|it| it.nodes.clone());
        gateways.retain(|it| arguments.member.is_empty() || arguments.member.contains(&it.name));
        let members = if arguments.member.is_empty() {
            site.members().filter_map(GarageNode::member).collect()
        } else {
            arguments
                .member
                .iter()
                .filter(|word| gateways.iter().all(|it| it.name != **word))
                .map(|word| request::member_named(&site, word))
                .collect::<Result<_, _>>()?
        };
        Ok(Self { api, arguments, site: Some(name), members, gateways })
    }

    /// The containers as they are now.
    async fn sources(&self) -> Result<Vec<Source>, Failure> {
        let (api, arguments) = (self.api, self.arguments);
        let mut sources = Vec::new();
        if let Some(site) = &self.site {
            for pod in api.site_pods(site).await? {
                let member = self.members.iter().find(|member| is_pod_of(&pod, member));
                let gateway = self.gateways.iter().find(|it| it.pod == pod.name_any());
                let name = member.map(MemberName::to_string).or_else(|| Some(gateway?.name.clone()));
                // A Pod may be older than its GarageNode.
                if name.is_some() || arguments.member.is_empty() {
                    let label = name.unwrap_or_else(|| pod.name_any());
                    sources.push(Source { label, pod, container: arguments.container.clone() });
                }
            }
        }
        if arguments.operator || arguments.all {
            let namespace = arguments.operator_namespace.as_deref();
            let pods = api.operator_pods(namespace).await.map_err(|failure| match namespace {
                None if !failure.unavailable => Failure::error(format!(
                    "{}. To search only one namespace for the operator, use --operator-namespace",
                    failure.what
                )),
                _ => failure,
            })?;
            sources.extend(pods.into_iter().map(|pod| Source {
                label: pod.name_any(),
                pod,
                container: OPERATOR.to_owned(),
            }));
        }
        Ok(sources)
    }

    /// Warns of what was selected and has no Pod. A container that no member's Pod has is an error.
    fn check(&self, sources: &[Source]) -> Result<(), Failure> {
        let wanted = &self.arguments.container;
        let specs = sources.iter().filter(|it| it.container == *wanted).filter_map(|it| it.pod.spec.as_ref());
        let containers =
            specs.flat_map(|spec| spec.containers.iter().chain(spec.init_containers.iter().flatten()));
        let names: std::collections::BTreeSet<&str> = containers.map(|it| it.name.as_str()).collect();
        if !names.is_empty() && !names.contains(wanted.as_str()) {
            let names = names.into_iter().collect::<Vec<_>>().join(", ");
            return Err(Failure::error(format!("no Pod has a container {wanted:?}; use one of {names}")));
        }
        for member in
            self.members.iter().filter(|member| !sources.iter().any(|it| is_pod_of(&it.pod, member)))
        {
            eprintln!("warning: {member} has no Pod");
        }
        for gateway in
            self.gateways.iter().filter(|gateway| sources.iter().all(|it| it.label != gateway.name))
        {
            eprintln!("warning: {} has no Pod", gateway.name);
        }
        if (self.arguments.operator || self.arguments.all)
            && !sources.iter().any(|it| it.container == OPERATOR)
        {
            eprintln!("warning: the operator has no Pod");
        }
        Ok(())
    }
}

/// Writes lines in the format that the command line asks for.
struct Printer<W> {
    out: W,
    has_labels: bool,
    has_times: bool,
}

impl<W: Write> Printer<W> {
    fn line(&mut self, label: &str, line: &Line) -> std::io::Result<()> {
        if self.has_labels {
            write!(self.out, "[{label}] ")?;
        }
        self.out.write_all(if self.has_times { line.with_time() } else { line.text() })
    }
}

/// Prints the logs.
pub(crate) async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    Box::pin(print(api, arguments, std::io::stdout())).await
}

async fn print(api: &Cluster, arguments: &Arguments, out: impl Write) -> Result<(), Failure> {
    let selection = Selection::new(api, arguments).await?;
    let mut sources = selection.sources().await?;
    selection.check(&sources)?;
    let has_labels = arguments.member.len() != 1 || arguments.all;
    let mut printer = Printer { out, has_labels, has_times: arguments.timestamps };
    let written = if arguments.follow {
        follow::run(&selection, sources, &mut printer).await.map(|()| 0)
    } else {
        sources.retain(|it| !arguments.previous || has_previous(&it.pod, &it.container));
        if sources.is_empty() {
            let why =
                if arguments.previous { "no container has restarted in its Pod" } else { "no Pod exists" };
            return Err(Failure::with(code::NOTHING, format!("there is no log to print: {why}")));
        }
        merge(&selection, &sources, &mut printer).await
    };
    match written {
        Ok(0) => Ok(()),
        Ok(failed) => {
            Err(Failure::error(format!("the output is incomplete: {failed} of the logs could not be read")))
        }
        // The reader, such as `head`, has seen enough.
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        Err(error) => Err(Failure::error(format!("standard output: {error}"))),
    }
}

/// Prints the logs in the order of their times, holding one line of each in memory. Returns how many could not be read to the end.
async fn merge(
    selection: &Selection<'_>,
    sources: &[Source],
    printer: &mut Printer<impl Write>,
) -> std::io::Result<usize> {
    let Arguments { previous, since, tail, .. } = *selection.arguments;
    let opened = sources
        .iter()
        .map(|it| Reader::open(selection.api, &it.pod, params(&it.container, previous, since, tail)));
    let mut failed = 0;
    let mut warn = |index: usize, failure: &Failure| {
        failed += 1;
        eprintln!("warning: {}: {}", sources[index].label, failure.what);
    };
    let mut readers = Vec::new();
    for (index, reader) in futures::future::join_all(opened).await.into_iter().enumerate() {
        readers.push(reader.inspect_err(|failure| warn(index, failure)).ok());
    }
    let (mut heads, mut due) = (BinaryHeap::new(), (0..readers.len()).collect::<Vec<_>>());
    loop {
        for index in due.drain(..) {
            let Some(reader) = &mut readers[index] else { continue };
            match reader.next().await {
                Ok(line) => heads.extend(line.map(|line| Reverse((line, index)))),
                Err(failure) => warn(index, &failure),
            }
        }
        let Some(Reverse((line, index))) = heads.pop() else { return Ok(failed) };
        printer.line(&sources[index].label, &line)?;
        due.push(index);
    }
}
