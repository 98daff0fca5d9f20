//! `report`: writes an archive for a bug report (N141).
//!
//! [`collect`] reads objects and logs, and [`secrets`] reads the values that must not appear. [`redact`] removes the fields of objects
//! in which people put secrets, and [`logs`] the parts of logs. Last, [`scrub`] searches all remaining text.

mod collect;
mod logs;
mod redact;
mod scrub;
mod secrets;
#[cfg(test)]
mod tests;

use std::io::{IsTerminal as _, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use holdfast_crds::text::manifest::to_yaml;
use jiff::Timestamp;

use self::collect::Collected;
use self::scrub::Scrubber;
use crate::cluster::Cluster;
use crate::{Failure, print};

/// The arguments of `report`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Name of the GarageCluster [default: the only one in the namespace]
    cluster: Option<String>,
    /// Report only on the operator
    #[arg(long, conflicts_with = "cluster")]
    operator: bool,
    /// Namespace of the operator [default: search all namespaces]
    #[arg(long, value_name = "NAMESPACE")]
    operator_namespace: Option<String>,
    /// The archive, which must not exist yet, or - for standard output [default: holdfast-report-SITE-TIME.tar.gz]
    #[arg(short = 'f', long)]
    file: Option<PathBuf>,
    /// Only log lines that are newer than this, such as 30m or 12h
    #[arg(long, value_parser = holdfast_terminal::duration)]
    since: Option<Duration>,
    /// Only this many of the last lines of each log. With 0, the archive has no logs
    #[arg(long, value_name = "LINES", default_value_t = 20_000)]
    tail: u32,
}

/// Writes the archive. What cannot be read is listed in it, and is no failure.
pub(crate) async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let to_stdout = arguments.file.as_deref() == Some(Path::new("-"));
    if to_stdout && std::io::stdout().is_terminal() {
        return Err(Failure::error(
            "the archive is not written to a terminal; redirect it, or name a file with --file",
        ));
    }
    let site = if arguments.operator {
        None
    } else {
        Some(crate::operands::site(api, arguments.cluster.as_deref()).await?)
    };
    let now = Timestamp::now();
    let collected = Box::pin(collect::read(api, site.as_deref(), arguments)).await?;
    let (omitted, unread_secrets) = (collected.omitted.len(), collected.unread_secrets);
    let name = format!(
        "holdfast-report-{}-{}",
        site.as_deref().unwrap_or("operator"),
        now.strftime("%Y%m%dT%H%M%SZ")
    );
    let archive = pack(&name, &files(collected, arguments, now)?, now)
        .map_err(|error| Failure::error(format!("the archive could not be built: {error}")))?;
    if omitted > 0 {
        eprintln!("warning: the report is incomplete; its file omitted.txt lists what is missing, and why");
    }
    if unread_secrets {
        eprintln!(
            "warning: not all Secrets could be read, so the logs were not searched for their values. Read the logs before you share \
             the report, or leave them out with --tail 0"
        );
    }
    if to_stdout {
        let mut out = std::io::stdout().lock();
        let written = out.write_all(&archive).and_then(|()| out.flush());
        return written.map_err(|error| Failure::error(format!("standard output: {error}")));
    }
    let path = arguments.file.clone().unwrap_or_else(|| format!("{name}.tar.gz").into());
    save(&path, &archive)?;
    print(&format!(
        "wrote {}\n  Secrets are removed. It still shows names and addresses, including those of buckets, objects and clients.\n",
        path.display()
    ))
}

/// The path and the text of each file. Everything that was read from the cluster passes the scrubber here.
fn files(
    collected: Collected,
    arguments: &Arguments,
    now: Timestamp,
) -> Result<Vec<(String, String)>, Failure> {
    let Collected { mut objects, texts, logs, mut omitted, mut secrets, .. } = collected;
    let (filter, mut names) = (logs::Filter::new()?, Vec::new());
    for (_, object) in &mut objects {
        redact::last_lines(object, &filter);
        redact::object(object, &mut secrets);
        names.extend(
            ["name", "namespace"]
                .iter()
                .filter_map(|key| object["metadata"][key].as_str())
                .map(str::to_owned),
        );
    }
    let scrubber = Scrubber::new(&secrets, &names)?;
    omitted.sort();
    omitted.dedup();
    let omitted = if omitted.is_empty() { "Nothing was omitted.".to_owned() } else { omitted.join("\n") };
    let mut files = vec![("README.txt".to_owned(), readme(arguments, now))];
    let logs = logs.into_iter().map(|(path, container, log)| (path, filter.log(&container, &log)));
    let texts = texts.into_iter().chain(logs).chain([("omitted.txt".to_owned(), omitted + "\n")]);
    files.extend(texts.map(|(path, text)| (path, scrubber.text(&text))));
    for (folder, mut object) in objects {
        let [kind, namespace, name] =
            [&object["kind"], &object["metadata"]["namespace"], &object["metadata"]["name"]]
                .map(|part| part.as_str().unwrap_or_default().replace('/', "_"));
        let name = if namespace.is_empty() { name } else { format!("{namespace}_{name}") };
        scrubber.value(&mut object);
        files.push((format!("{folder}/{kind}/{name}.yaml"), to_yaml(&object)));
    }
    files.sort();
    // A kept volume that is still bound is read twice.
    files.dedup_by(|a, b| a.0 == b.0);
    Ok(files)
}

fn readme(arguments: &Arguments, now: Timestamp) -> String {
    let since =
        arguments.since.map_or_default(|since| format!(", and none older than {} s", since.as_secs()));
    format!(
        "Written by kubectl-holdfast {} at {now:.0}.\n\
         \n\
         omitted.txt    what could not be read or was left out, and why\n\
         status.txt     the status of the site, as the plugin prints it\n\
         events.txt     the Events, oldest first\n\
         site/          the objects of the site\n\
         operator/      the objects of the operator\n\
         cluster/       Nodes, volumes and the version of Kubernetes\n\
         logs/          at most the last {} lines of each container{since}\n\
         \n\
         {} marks a value that was removed because it is or may be a secret.\n",
        garage_holdfast::VERSION,
        arguments.tail,
        scrub::REDACTED,
    )
}

/// A gzip-compressed tar archive with the files in one folder.
fn pack(folder: &str, files: &[(String, String)], now: Timestamp) -> std::io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (path, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(now.as_second().unsigned_abs());
        archive.append_data(&mut header, format!("{folder}/{path}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}

/// Creates the file, readable only by its owner. It replaces no file, and leaves no partial one.
fn save(path: &Path, archive: &[u8]) -> Result<(), Failure> {
    let failure = |error| {
        Failure::error(format!(
            "{} could not be written: {error}; name another file with --file",
            path.display()
        ))
    };
    let mut file =
        std::fs::File::options().write(true).create_new(true).mode(0o600).open(path).map_err(failure)?;
    file.write_all(archive).map_err(|error| match std::fs::remove_file(path) {
        Ok(()) => failure(error),
        Err(kept) => Failure::error(format!(
            "{} is incomplete ({error}), and could not be removed: {kept}",
            path.display()
        )),
    })
}
