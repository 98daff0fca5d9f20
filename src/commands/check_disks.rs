//! `garage-holdfast check-disks`: runs before Garage in each Pod of a member. It reads the disks, and does what
//! [`holdfast_crds::storage::start::decide`] says. It calls no API.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use garage_holdfast::disks::read::{
    DATA_LAYOUT, DATA_MARKER, REPLACED_DATA_LAYOUT, UNFINISHED_COPY, any, at, has, has_blocks, has_database,
    identity, if_present, is_open,
};
use garage_holdfast::disks::snapshots;
use holdfast_crds::ids::NodeId;
use holdfast_crds::names::ClusterId;
use holdfast_crds::reports::status::Time;
use holdfast_crds::storage::start::{
    self, AUTHORITIES_FILE, Content, Disks, LIST_FILE, List, Memory, Place, Report,
};
use jiff::Timestamp;
use serde::Deserialize;

use super::postpone::TERMINATION_LOG;
use super::switch_layout::{FILE as LAYOUT, MARKER};
/// What the check keeps in the metadata directory.
const MEMORY: &str = "holdfast-start.json";
/// The addresses that Garage dials when it starts, and where they are kept after a move.
const PEERS: &str = "peer_list";
const PEERS_ASIDE: &str = "peer_list.before-move";

/// Flags of `check-disks`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Garage's metadata directory.
    metadata_dir: PathBuf,
    /// Its data directories.
    #[arg(required = true)]
    data_dirs: Vec<PathBuf>,
    /// The directory with the list of retired identities and the certificate authorities of Kubernetes.
    #[arg(long)]
    list_dir: PathBuf,
    /// The namespace of the Pod.
    #[arg(long, env = "POD_NAMESPACE")]
    namespace: String,
    /// The name of the GarageCluster.
    #[arg(long)]
    cluster: String,
    /// Its UID.
    #[arg(long)]
    cluster_uid: String,
    /// Garage has fixed addresses or discovery, or the site is federated.
    #[arg(long)]
    fixed_peers: bool,
    /// The Pod runs a gateway.
    #[arg(long)]
    gateway: bool,
    /// The directory of Garage's metadata snapshots.
    #[arg(long)]
    snapshots: Option<PathBuf>,
}

/// A refusal keeps Garage from starting.
pub(crate) fn main(args: &Args) -> ExitCode {
    let report = check(args, Time::new(Timestamp::now()));
    match (&report.refusal, &report.incomplete) {
        (Some(why), _) => eprintln!("Garage does not start: {why}"),
        (None, Some(why)) => println!("Garage may start, but the check is incomplete: {why}"),
        (None, None) => println!("Garage may start"),
    }
    if let Some(at) = report.blocks_found_at {
        println!("At {at}, the metadata disk was empty while the data disks held blocks");
    }
    // The file is never created: outside of a Pod there is none.
    let log = File::options().write(true).truncate(true).open(TERMINATION_LOG);
    if let Err(error) = log.and_then(|mut log| write!(log, "{}", serde_json::json!(report))) {
        eprintln!("{TERMINATION_LOG}: {error}");
        // Only this report keeps the operator from deleting such blocks.
        if report.blocks_found_at.is_some() {
            return ExitCode::FAILURE;
        }
    }
    if report.refusal.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn check(args: &Args, now: Time) -> Report {
    // A file that cannot be read counts as missing, which `decide` reports.
    let mounted = |name: &str| fs::read_to_string(args.list_dir.join(name)).unwrap_or_default();
    let list: Option<List> = serde_json::from_str(&mounted(LIST_FILE)).ok();
    let cluster = ClusterId::new(args.namespace.clone(), args.cluster.clone(), args.cluster_uid.clone());
    let here = Place::new(&cluster, &mounted(AUTHORITIES_FILE));
    run(args, &here, list.as_ref(), now)
        .unwrap_or_else(|error| start::failed(&error.to_string(), &here, list.as_ref()))
}

fn run(args: &Args, here: &Place, list: Option<&List>, now: Time) -> io::Result<Report> {
    if any(args.data_dirs.iter().chain([&args.metadata_dir]), |it| has(it, UNFINISHED_COPY))? {
        let why = "a volume has an unfinished copy, and the data is still on the old one. Delete the claims whose names end with -copied, \
           and see 'Go back to an old volume' in the manual";
        return Err(io::Error::other(why));
    }
    let (metadata, disks) = (&args.metadata_dir, read(args)?);
    let decision = if args.gateway {
        start::decide_for_gateway(&disks, here)
    } else {
        start::decide(&disks, here, list, args.fixed_peers, now)
    };
    let mut report = decision.report;
    if decision.sets_peers_aside {
        let peers = metadata.join(PEERS);
        if if_present(&peers, fs::rename(&peers, metadata.join(PEERS_ASIDE)))?.is_some() {
            println!("The disk is a copy or has moved, so its saved peers are now in {PEERS_ASIDE}");
        }
    }
    match decision.memory.map(|memory| store(metadata, &memory)) {
        None | Some(Ok(())) => {}
        Some(Err(error)) if disks.content == Content::OnlyBlocks => {
            return Err(at(&metadata.join(MEMORY), &error));
        }
        // A member with a full metadata disk must start.
        Some(Err(error)) => report.incomplete = Some(format!("{MEMORY} could not be written ({error})")),
    }
    match args.snapshots.as_ref().filter(|_| report.refusal.is_none()).map(|it| snapshots::keep(metadata, it))
    {
        Some(Ok(kept)) if !kept.is_empty() => {
            println!(
                "The database is far smaller than the snapshots {}, so those are also in {}",
                kept.join(", "),
                snapshots::KEPT
            );
        }
        Some(Err(error)) => {
            report.incomplete =
                Some(format!("its snapshots could not be compared with its database ({error})"));
        }
        _ => {}
    }
    let device = |path: &PathBuf| fs::metadata(path).ok().map(|found| found.dev());
    report.devices = device(metadata).zip(args.data_dirs.first().and_then(device)).map(Into::into);
    Ok(report)
}

fn read(args: &Args) -> io::Result<Disks> {
    let metadata = &args.metadata_dir;
    let (memory, layout) = (metadata.join(MEMORY), metadata.join(LAYOUT));
    let mut disks = Disks { identity: identity(metadata)?, ..Disks::default() };
    if let Some(text) = if_present(&memory, fs::read(&memory))? {
        disks.memory = serde_json::from_slice(&text).map_err(|error| at(&memory, &error))?;
    }
    disks.roles = if_present(&layout, fs::read(&layout))?.and_then(|bytes| roles(&bytes)).unwrap_or_default();
    disks.content = if is_open(metadata)? {
        Content::OpenDatabase
    } else if has_database(metadata)? || has(metadata, LAYOUT)? {
        Content::Metadata
    } else if any(&args.data_dirs, |directory| has_blocks(directory))? {
        Content::OnlyBlocks
    } else {
        Content::Empty
    };
    disks.foreign_data = foreign_data(args)?;
    Ok(disks)
}

/// The name and the marker of a data disk that should be new, but has blocks. Without its record, Garage accepts any marker.
fn foreign_data(args: &Args) -> io::Result<Option<(String, String)>> {
    let read = |path: PathBuf| {
        io::Result::Ok(
            if_present(&path, fs::read(&path))?.map(|it| String::from_utf8_lossy(&it).into_owned()),
        )
    };
    if has(&args.metadata_dir, DATA_LAYOUT)? {
        return Ok(None);
    }
    let Some(earlier) = read(args.metadata_dir.join(REPLACED_DATA_LAYOUT))? else { return Ok(None) };
    for directory in &args.data_dirs {
        let marker = read(directory.join(DATA_MARKER))?.unwrap_or_default();
        if (marker.is_empty() || !earlier.contains(&marker)) && has_blocks(directory)? {
            return Ok(Some((directory.file_name().unwrap_or_default().display().to_string(), marker)));
        }
    }
    Ok(None)
}

/// The tags of each role in the current version. Garage ignores a layout that it cannot read, and so does the check.
fn roles(layout: &[u8]) -> Option<BTreeMap<NodeId, Vec<String>>> {
    #[derive(Deserialize)]
    struct History {
        versions: Vec<Version>,
    }
    #[derive(Deserialize)]
    struct Version {
        roles: Roles,
    }
    #[derive(Deserialize)]
    struct Roles {
        vals: Vec<([u8; 32], u64, Option<Role>)>,
    }
    #[derive(Deserialize)]
    struct Role {
        tags: Vec<String>,
    }
    let mut history: History = rmp_serde::from_slice(layout.strip_prefix(MARKER)?).ok()?;
    let entries = history.versions.pop()?.roles.vals.into_iter();
    Some(entries.filter_map(|(id, _, role)| Some((NodeId::from_bytes(id), role?.tags))).collect())
}

/// Replaces the file atomically. The peers that were set aside are on the disk first.
fn store(metadata: &Path, memory: &Memory) -> io::Result<()> {
    let (directory, next) = (File::open(metadata)?, metadata.join(MEMORY).with_extension("next"));
    directory.sync_all()?;
    let mut file = File::create(&next)?;
    file.write_all(serde_json::json!(memory).to_string().as_bytes())?;
    file.sync_all()?;
    fs::rename(&next, metadata.join(MEMORY))?;
    directory.sync_all()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use nix::fcntl::{FcntlArg, fcntl};
    use nix::libc;
    use serde_json::json;
    use tempfile::TempDir;

    use super::*;

    const OWN: NodeId = NodeId::from_bytes([0xab; 32]);

    struct Pod(TempDir);

    impl Pod {
        fn new() -> Self {
            let pod = Self(TempDir::new().unwrap());
            for directory in ["metadata", "data/lost+found", "data/0a/0b", "second"] {
                fs::create_dir_all(pod.path(directory)).unwrap();
            }
            pod.write("list.json", json!({"retired": [NodeId::from_bytes([1; 32])], "later": 1}).to_string());
            pod
        }

        fn with_a_member() -> Self {
            let pod = Self::new();
            pod.write("metadata/node_key", [[7; 32], [0xab; 32]].concat());
            for file in ["metadata/db.lmdb/lock.mdb", "metadata/peer_list"] {
                pod.write(file, "x");
            }
            pod
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn write(&self, name: &str, content: impl AsRef<[u8]>) {
            fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
            fs::write(self.path(name), content).unwrap();
        }

        fn start(&self, namespace: &str) -> Report {
            self.start_as(namespace, false)
        }

        fn start_as(&self, namespace: &str, gateway: bool) -> Report {
            let args = Args {
                metadata_dir: self.path("metadata"),
                data_dirs: vec![self.path("data"), self.path("second")],
                list_dir: self.path(""),
                namespace: namespace.to_owned(),
                cluster: "site-a".to_owned(),
                cluster_uid: "first".to_owned(),
                fixed_peers: gateway,
                gateway,
                snapshots: None,
            };
            check(&args, Time::new(Timestamp::UNIX_EPOCH))
        }
    }

    #[test]
    fn a_block_on_any_data_disk_is_found_and_remembered_but_empty_directories_are_not() {
        let pod = Pod::new();
        pod.write("data/garage-marker", "x");
        assert_eq!(pod.start("objects").blocks_found_at, None);
        pod.write(&format!("second/ff/00/{}.zst", "f".repeat(64)), "x");
        assert!(pod.start("objects").blocks_found_at.is_some());
        pod.write("metadata/db.sqlite", "x");
        assert!(pod.start("objects").blocks_found_at.is_some());
    }

    #[test]
    fn a_copy_of_a_gateway_starts_without_its_saved_peers_even_in_a_federation() {
        let pod = Pod::with_a_member();
        for (namespace, keeps_them) in [("objects", false), ("objects", true), ("drill", false)] {
            pod.write("metadata/peer_list", "x");
            assert_eq!(pod.start_as(namespace, true).refusal, None);
            assert_eq!(pod.path("metadata/peer_list").exists(), keeps_them);
        }
    }

    #[test]
    fn a_retired_disk_is_refused_by_either_of_its_key_files_and_left_unchanged() {
        let pod = Pod::with_a_member();
        pod.write("list.json", json!({"retired": [OWN]}).to_string());
        assert!(pod.start("objects").refusal.unwrap().contains("replaced or removed"));
        fs::remove_file(pod.path("metadata/node_key")).unwrap();
        pod.write("metadata/node_key.pub", [0xab; 32]);
        assert!(pod.start("objects").refusal.is_some() && !pod.path("metadata").join(MEMORY).exists());
    }

    #[test]
    fn the_saved_peers_are_set_aside_in_another_namespace_also_before_the_first_check() {
        let checked = Pod::with_a_member();
        assert_eq!(checked.start("objects").incomplete, None);
        assert!(checked.path("metadata/peer_list").exists());
        // The layout as Garage writes it: its identity is binary, and a removed role is nil.
        let unchecked = Pod::with_a_member();
        let entry = |byte, role: &[u8]| [b"\x93\xc4\x20", &[byte; 32][..], b"\x01", role].concat();
        let roles =
            [entry(0xab, b"\x82\xa4zone\xa1a\xa4tags\x91\xb6cluster:site-a/objects"), entry(1, b"\xc0")]
                .concat();
        unchecked.write(
            "metadata/cluster_layout",
            [MARKER, b"\x81\xa8versions\x91\x81\xa5roles\x81\xa4vals\x92", &roles].concat(),
        );
        for pod in [checked, unchecked] {
            assert_eq!(pod.start("drill").refusal, None);
            assert!(
                !pod.path("metadata/peer_list").exists() && pod.path("metadata").join(PEERS_ASIDE).exists()
            );
        }
    }

    #[test]
    fn a_disk_that_cannot_be_written_starts_unless_blocks_would_be_forgotten() {
        for (pod, is_refused) in [(Pod::with_a_member(), false), (Pod::new(), true)] {
            pod.write(&format!("data/0a/0b/{}", "0".repeat(64)), "x");
            fs::create_dir(pod.path("metadata/holdfast-start.next")).unwrap();
            let report = pod.start("objects");
            assert_eq!((report.refusal.is_some(), report.incomplete.is_some()), (is_refused, !is_refused));
        }
    }

    #[test]
    fn a_damaged_file_is_named() {
        for file in ["node_key", MEMORY] {
            let pod = Pod::with_a_member();
            pod.write(&format!("metadata/{file}"), "\0");
            assert!(pod.start("objects").refusal.unwrap().contains(file));
        }
    }

    /// A lock of an open file description conflicts with the process that holds it, too.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_database_that_is_open_elsewhere_is_refused_until_it_is_closed() {
        let pod = Pod::with_a_member();
        let file = File::open(pod.path("metadata/db.lmdb/lock.mdb")).unwrap();
        let shared = libc::flock {
            l_type: libc::F_RDLCK.try_into().unwrap(),
            l_whence: 0,
            l_start: 0,
            l_len: 1,
            l_pid: 0,
        };
        fcntl(&file, FcntlArg::F_OFD_SETLK(&shared)).unwrap();
        assert!(pod.start("objects").refusal.unwrap().contains("another process"));
        drop(file);
        assert_eq!(pod.start("objects").refusal, None);
    }

    #[test]
    fn a_new_data_disk_with_the_blocks_of_another_member_is_refused() {
        let pod = Pod::with_a_member();
        pod.write("metadata/data_layout.replaced", b"\xd9\x40c0ffee\xff");
        assert_eq!(pod.start("objects").refusal, None);
        pod.write(&format!("second/0a/0b/0a0b{}.zst", "0".repeat(60)), "x");
        pod.write("second/garage-marker", "c0ffee");
        assert_eq!(pod.start("objects").refusal, None, "it is the member's own disk");
        pod.write("second/garage-marker", "decade");
        assert!(pod.start("objects").refusal.unwrap().contains("its disk second should be new"));
        pod.write("metadata/data_layout", "decade");
        assert_eq!(pod.start("objects").refusal, None, "Garage has accepted it, and checks it from now on");
    }
}
