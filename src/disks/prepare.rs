//! H20, H46: checks and prepares the directories of a member.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::change::{NODE_KEY, create, databases, move_entry, require, require_stopped, space, sync};
use super::read::{
    DATA_LAYOUT, DATA_MARKER, REPLACED_DATA_LAYOUT, at, has, has_blocks, has_database, if_present,
};
use holdfast_reconciler::operations::replace_disk::helper_pod::task::Step;

const MARKER: &str = ".garage-volume-id";
/// Image-based systems such as Talos keep their writable state in /var, apart from /.
const SYSTEM: [&str; 8] = ["/", "/usr", "/var", "/var/lib", "/var/lib/kubelet", "/run", "/tmp", "/media"];

/// The root directory of the Node is visible at `node`.
pub(crate) fn run(step: &Step, node: &str, now: Timestamp, lines: &mut Vec<String>) -> io::Result<()> {
    match step {
        Step::RequireStopped(path) => require_stopped(path.as_ref()),
        Step::RequireIdentity(path) => require(
            has(path.as_ref(), NODE_KEY)?,
            format_args!(
                "{path} contains no identity of a member. Mount the old metadata disk, or use --new all."
            ),
        ),
        Step::RequireNoIdentity(path) => require(
            !has(path.as_ref(), NODE_KEY)?,
            format_args!("The old metadata disk is still mounted at {path}. Mount the new one first."),
        ),
        Step::RequireDisk(path) => require_disk(path, node),
        Step::RequireUnused(path) => require(
            !was_used(path.as_ref())?,
            format_args!(
                "{path} contains files of Garage, so it is not a new disk. A proof would delete its blocks. Mount an empty disk, \
                 or see 'A data disk stays' in the manual."
            ),
        ),
        Step::Create(path) => create(path.as_ref()),
        Step::Chown { path, user, group } => {
            let id = |number: i64| u32::try_from(number).map_err(io::Error::other);
            let changed = chown(path, Some(id(*user)?), group.map(id).transpose()?);
            changed.map_err(|error| at(path.as_ref(), &format_args!("chown: {error}")))
        }
        Step::Mark(path) => {
            let marker = Path::new(path).join(MARKER);
            if !has(path.as_ref(), MARKER)? {
                File::create(&marker).map_err(|error| at(&marker, &error))?;
                sync(path.as_ref())?;
            }
            Ok(())
        }
        Step::ForgetData(path) => forget_data(path.as_ref()),
        Step::MoveDatabase(path) => {
            let aside = move_database(path.as_ref(), now)?;
            lines.push(format!("The database is now in {}", aside.display()));
            Ok(())
        }
        Step::ShowSpace(path) => {
            let (free, total) = space(path.as_ref())?;
            lines.push(format!("{path} has {} MiB free of {} MiB.", free / 1024, total / 1024));
            Ok(())
        }
        Step::Done => {
            lines.push("Done. Release the hold next.".to_owned());
            Ok(())
        }
    }
}

/// The member may go back to any of its earlier disks, so their records stay.
fn forget_data(metadata: &Path) -> io::Result<()> {
    let (record, earlier) = (metadata.join(DATA_LAYOUT), metadata.join(REPLACED_DATA_LAYOUT));
    let Some(bytes) = if_present(&record, fs::read(&record))? else { return Ok(()) };
    let opened = File::options().create(true).append(true).open(&earlier);
    opened
        .and_then(|mut it| it.write_all(&bytes).and_then(|()| it.sync_all()))
        .map_err(|error| at(&earlier, &error))?;
    fs::remove_file(&record).map_err(|error| at(&record, &error))?;
    sync(metadata)
}

pub(super) fn was_used(directory: &Path) -> io::Result<bool> {
    Ok(has(directory, ".")?
        && (has(directory, NODE_KEY)?
            || has(directory, DATA_MARKER)?
            || has_database(directory)?
            || has_blocks(directory)?))
}

fn move_database(metadata: &Path, now: Timestamp) -> io::Result<PathBuf> {
    let (files, aside) = (databases(metadata)?, metadata.join(format!("damaged-{}", now.as_second())));
    require(!files.is_empty(), format_args!("There is no database at {}.", metadata.join("db.*").display()))?;
    fs::create_dir(&aside).map_err(|error| at(&aside, &error))?;
    files.iter().try_for_each(|name| move_entry(name, metadata, &aside))?;
    Ok(aside)
}

/// The mount that contains a directory.
struct Mount {
    id: String,
    /// Unlike `st_dev`, it is the same for all subvolumes of one btrfs.
    device: String,
}

fn mount_of(directory: &Path) -> io::Result<Mount> {
    let text = |path: &str| {
        let bytes = fs::read(path).map_err(|error| at(path.as_ref(), &error))?;
        io::Result::Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    let opened = File::open(directory).map_err(|error| at(directory, &error))?;
    let (about, mounts) =
        (text(&format!("/proc/self/fdinfo/{}", opened.as_raw_fd()))?, text("/proc/self/mountinfo")?);
    let id = about.lines().find_map(|line| line.strip_prefix("mnt_id:")).map(str::trim);
    let found = mounts.lines().find_map(|line| {
        let mut fields = line.split(' ');
        let id = fields.next().filter(|first| Some(*first) == id)?;
        Some(Mount { id: id.to_owned(), device: fields.nth(1)?.to_owned() })
    });
    found.ok_or_else(|| at(directory, &"its file system cannot be determined"))
}

/// A mount point on another file system than the system's is recognized only by its line in fstab.
fn require_disk(path: &str, node: &str) -> io::Result<()> {
    let missing = |why: String| {
        format!(
            "No disk is mounted for {path}: {why}. Mount the disk first. If this is intended, add --allow-system-disk {path}"
        )
    };
    let on_node = |path: &str| PathBuf::from(format!("{node}{path}"));
    let existing = Path::new(path).ancestors().find(|it| it.is_dir()).unwrap_or(Path::new("/"));
    let device = mount_of(existing)?.device;
    for system in SYSTEM.into_iter().filter(|system| on_node(system).is_dir()) {
        let is_apart = mount_of(&on_node(system))?.device != device;
        require(is_apart, missing(format!("it is on the same file system as {system}")))?;
    }
    let fstab = on_node("/etc/fstab");
    let fstab = if_present(&fstab, fs::read(&fstab))?.unwrap_or_default();
    for line in String::from_utf8_lossy(&fstab).lines().filter(|line| !line.trim_start().starts_with('#')) {
        let Some(point) = line.split_whitespace().nth(1).map(|point| point.replace("\\040", " ")) else {
            continue;
        };
        if point != "/" && Path::new(path).starts_with(&point) {
            let seen = on_node(&point);
            let is_mounted = seen.is_dir() && mount_of(&seen)?.id != mount_of(&seen.join(".."))?.id;
            require(is_mounted, missing(format!("/etc/fstab lists {point}, which is not mounted")))?;
        }
    }
    Ok(())
}
