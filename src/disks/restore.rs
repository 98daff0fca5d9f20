//! H43: replaces the database of a member with one of its snapshots. A run that was interrupted can be repeated.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::change::{NODE_KEY, create, move_entry, names, require, require_stopped, space, sync};
use super::read::{at, has, if_present};
use holdfast_reconciler::operations::replace_disk::helper_pod::task::Restore;

/// Where the copy is made, and where the previous database is until the copy has taken its place.
const STAGING: &str = "restoring";
const ASIDE: &str = "damaged-incomplete";
const WITHOUT_SNAPSHOT: &str = "Use `kubectl holdfast disk --new database` instead";

/// A complete snapshot.
struct Snapshot {
    name: String,
    file: PathBuf,
    size: u64,
}

pub(crate) fn run(task: &Restore, now: Timestamp, lines: &mut Vec<String>) -> io::Result<()> {
    let metadata = Path::new(&task.metadata);
    // A Pod that was left waiting must not run when Garage next stops.
    require(
        now.as_second() <= task.start_by,
        "The Pod started too late. Check the clock of its Node, and run the command again.",
    )?;
    require(
        has(metadata, NODE_KEY)?,
        "The metadata directory has no identity. Mount the member's metadata disk.",
    )?;
    let all = list(task, lines)?;
    let chosen = choose(task, &all)?;
    let outcome = if task.dry_run {
        "would be restored"
    } else {
        require_stopped(metadata)?;
        restore(task, chosen, now, lines)?
    };
    lines.push(format!("Snapshot {} {outcome}.", chosen.name));
    Ok(())
}

/// The complete snapshots, the oldest first. One that cannot be read does not keep the others from being used.
fn list(task: &Restore, lines: &mut Vec<String>) -> io::Result<Vec<Snapshot>> {
    let directory = Path::new(&task.snapshots);
    let is_time = |name: &String| {
        name.parse::<Timestamp>().is_ok_and(|time| time.strftime("%FT%TZ").to_string() == *name)
    };
    let mut all = Vec::new();
    for name in if directory.is_dir() { names(directory)? } else { Vec::new() }.into_iter().filter(is_time) {
        // Garage 2.0 names the copy of an LMDB database data.mdb.
        let oldest_form = Some(directory.join(&name).join("data.mdb"))
            .filter(|file| task.engine == "lmdb" && file.is_file());
        let file = oldest_form.unwrap_or_else(|| directory.join(&name).join(format!("db.{}", task.engine)));
        match complete_size(&file, &task.engine) {
            Ok(Some(size)) => {
                lines.push(format!("Snapshot {name} has {size} bytes."));
                all.push(Snapshot { name, file, size });
            }
            Ok(None) => {}
            Err(error) => lines.push(format!("Snapshot {name} cannot be read: {error}.")),
        }
    }
    Ok(all)
}

/// The size of a snapshot, unless it has failed and left its file behind. Both formats begin with their page size and their number of pages.
fn complete_size(path: &Path, engine: &str) -> io::Result<Option<u64>> {
    let mut journal = path.as_os_str().to_owned();
    journal.push("-journal");
    if !path.is_file() || fs::metadata(journal).is_ok_and(|found| found.len() > 0) {
        return Ok(None);
    }
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    let needed = match if engine == "lmdb" { size_of_lmdb(&file) } else { size_of_sqlite(&file) } {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => None,
        other => other?,
    };
    Ok(needed.filter(|needed| size >= 1024 && size >= *needed).map(|_| size))
}

fn bytes<const N: usize>(file: &File, offset: u64) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact_at(&mut bytes, offset).map(|()| bytes)
}

fn size_of_lmdb(file: &File) -> io::Result<Option<u64>> {
    let number = |offset| bytes(file, offset).map(u32::from_ne_bytes).map(u64::from);
    if number(16)? != 0xBEEF_C0DE {
        return Ok(None);
    }
    let page = number(40)?;
    let last = number(page + 136)?;
    Ok((last > 1).then(|| (last + 1) * page))
}

fn size_of_sqlite(file: &File) -> io::Result<Option<u64>> {
    if bytes(file, 0)? != *b"SQLite format 3" {
        return Ok(None);
    }
    let page = match u16::from_be_bytes(bytes(file, 16)?) {
        1 => 65_536,
        size => u64::from(size),
    };
    let pages = u64::from(u32::from_be_bytes(bytes(file, 28)?));
    Ok((pages > 1).then_some(pages * page))
}

fn choose<'a>(task: &Restore, all: &'a [Snapshot]) -> io::Result<&'a Snapshot> {
    let Restore { snapshots, engine, wanted, oldest, .. } = task;
    require(
        !all.is_empty(),
        format_args!("{snapshots} has no complete {engine} snapshot. {WITHOUT_SNAPSHOT}."),
    )?;
    let position = all.iter().rposition(|it| wanted.as_ref().is_none_or(|wanted| it.name == *wanted));
    let asked = wanted.as_deref().unwrap_or_default();
    require(
        position.is_some(),
        format_args!("{asked} is not a complete {engine} snapshot. Choose another with --snapshot."),
    )?;
    let chosen = &all[position.unwrap_or_default()];
    require(
        wanted.is_some() || all.iter().all(|other| chosen.size * 2 >= other.size),
        "The newest snapshot has less than half the size of another, so it may be of an emptied database. Choose one with --snapshot.",
    )?;
    require(
        oldest.as_ref().is_none_or(|oldest| chosen.name >= *oldest),
        format_args!(
            "Snapshot {} is older than 24 hours, so deleted objects could return on all members. {WITHOUT_SNAPSHOT}, or add --allow-old.",
            chosen.name
        ),
    )?;
    Ok(chosen)
}

/// The database stays in place until its successor is on the disk. Returns the outcome in words.
fn restore(
    task: &Restore,
    snapshot: &Snapshot,
    now: Timestamp,
    lines: &mut Vec<String>,
) -> io::Result<&'static str> {
    let (metadata, database) = (Path::new(&task.metadata), format!("db.{}", task.engine));
    let file = if task.engine == "lmdb" { "db.lmdb/data.mdb" } else { &database };
    let (staging, aside) = (metadata.join(STAGING), metadata.join(ASIDE));
    if_present(&staging, fs::remove_dir_all(&staging))?;
    // A database that cannot be read is the usual reason for a restore.
    if !has(metadata, &format!("{database}-wal"))?
        && is_same(&snapshot.file, &metadata.join(file)).unwrap_or(false)
    {
        keep_aside(metadata, now, lines)?;
        return Ok("is already restored");
    }
    let (needed, (free, _)) = (u128::from(snapshot.size) / 1024 + 1, space(metadata)?);
    require(
        free >= needed,
        format_args!(
            "The copy needs {needed} KiB on the metadata disk, which has {free} KiB free. Enlarge the disk."
        ),
    )?;
    copy(&snapshot.file, &staging, file)?;
    // An interrupted run has moved a database aside, and Garage has created another since.
    if has(metadata, &database)? && has(&aside, &database)? {
        keep_aside(metadata, now, lines)?;
    }
    for old in ["", "-wal", "-shm", "-journal"].map(|suffix| format!("{database}{suffix}")) {
        if has(metadata, &old)? {
            create(&aside)?;
            move_entry(&old, metadata, &aside)?;
        }
    }
    move_entry(&database, &staging, metadata)?;
    fs::remove_dir(&staging).map_err(|error| at(&staging, &error))?;
    keep_aside(metadata, now, lines)?;
    Ok("is restored")
}

fn is_same(one: &Path, other: &Path) -> io::Result<bool> {
    if fs::metadata(one)?.len() != fs::metadata(other)?.len() {
        return Ok(false);
    }
    let (mut one, mut other) = (BufReader::with_capacity(1 << 20, File::open(one)?), File::open(other)?);
    let mut buffer = Vec::new();
    loop {
        let read = one.fill_buf()?;
        buffer.resize(read.len(), 0);
        other.read_exact(&mut buffer)?;
        if read.is_empty() || read != buffer {
            return Ok(read.is_empty());
        }
        one.consume(buffer.len());
    }
}

/// Copies the snapshot to `file` below `staging`. If root does that, the copy gets the owner of the snapshot.
fn copy(snapshot: &Path, staging: &Path, file: &str) -> io::Result<()> {
    let target = staging.join(file);
    create(target.parent().unwrap_or(staging))?;
    fs::copy(snapshot, &target).map_err(|error| at(snapshot, &format_args!("cannot be copied: {error}")))?;
    let owner = fs::metadata(snapshot).map_err(|error| at(snapshot, &error))?;
    for path in target.ancestors().take_while(|path| path.starts_with(staging)) {
        if nix::unistd::geteuid().is_root() && owner.uid() != 0 {
            chown(path, Some(owner.uid()), Some(owner.gid())).map_err(|error| at(path, &error))?;
        }
        sync(path)?;
    }
    Ok(())
}

/// Gives the database that was moved aside its final name.
fn keep_aside(metadata: &Path, now: Timestamp, lines: &mut Vec<String>) -> io::Result<()> {
    if !has(metadata, ASIDE)? {
        return Ok(());
    }
    let mut number = now.as_second();
    while has(metadata, &format!("damaged-{number}"))? {
        number += 1;
    }
    let aside = metadata.join(ASIDE);
    fs::rename(&aside, metadata.join(format!("damaged-{number}"))).map_err(|error| at(&aside, &error))?;
    lines.push(format!("The previous database is in damaged-{number} in the metadata directory."));
    sync(metadata)
}
