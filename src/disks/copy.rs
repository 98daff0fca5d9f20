//! U11: copies the volumes of a stopped member to empty ones. A run that was interrupted can be repeated.

use std::fs::{self, File, Metadata};
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::fs::{MetadataExt as _, fchown, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use holdfast_crds::text::units::decimal_size;
use holdfast_reconciler::observe::evaluate::min_free_space;
use holdfast_reconciler::operations::replace_disk::helper_pod::task::Copying;
use nix::unistd::{geteuid, syncfs};

use super::change::{NODE_KEY, require, require_stopped, space, sync};
use super::prepare::was_used;
use super::read::{DATA_MARKER, PROBE, UNFINISHED_COPY, at, identity, if_present};

/// The file in a new directory that names its copy.
const STAMP: &str = ".holdfast-copy";
const SKIPPED: [&str; 4] = [STAMP, UNFINISHED_COPY, PROBE, "lost+found"];
/// Garage does not start as this member without these, so they come when everything else is on the disk.
const LAST: [&str; 3] = [DATA_MARKER, "node_key.pub", NODE_KEY];
/// Blocks are small files, so several are in flight.
const THREADS: usize = 4;
/// The bytes that are copied between two signs of progress.
const CHUNK: u64 = 8 << 20;

/// How far a copy is.
#[derive(Debug, Default)]
pub struct Progress {
    /// Rises with every file that is listed, and with every part that is copied.
    pub steps: AtomicU64,
    /// The bytes that are copied.
    pub done: AtomicU64,
    /// Those that have been found.
    pub total: AtomicU64,
}

pub(crate) fn run(task: &Copying, progress: &Progress, lines: &mut Vec<String>) -> io::Result<()> {
    require_stopped(task.old_metadata.as_ref())?;
    require(
        identity(task.old_metadata.as_ref())? == Some(task.identity),
        format_args!("The old metadata volume does not have the identity {}.", task.identity.short()),
    )?;
    let pairs = || task.pairs.iter().map(|(old, new)| (Path::new(old), Path::new(new)));
    for (old, new) in pairs() {
        let size = check(old, new, &task.stamp, progress)?;
        progress.total.fetch_add(size, Relaxed);
    }
    for (old, new) in pairs() {
        for name in [UNFINISHED_COPY, STAMP] {
            fs::write(new.join(name), &task.stamp).map_err(|error| at(new, &error))?;
            sync(&new.join(name))?;
        }
        sync(new)?;
        copy_all(
            entries(old)?.into_iter().filter(|it| !is_among(it, &SKIPPED) && !is_among(it, &LAST)).collect(),
            new,
            progress,
        )?;
    }
    require_stopped(task.metadata.as_ref())?;
    for (old, new) in pairs() {
        copy_all(entries(old)?.into_iter().filter(|it| is_among(it, &LAST)).collect(), new, progress)?;
    }
    for (_, new) in pairs() {
        fs::remove_file(new.join(UNFINISHED_COPY)).map_err(|error| at(new, &error))?;
        sync(new)?;
    }
    lines.push(format!("Copied {}.", decimal_size(progress.done.load(Relaxed))));
    Ok(())
}

/// Returns the bytes that are to be copied.
fn check(old: &Path, new: &Path, stamp: &str, progress: &Progress) -> io::Result<u64> {
    require(
        was_used(old)?,
        format_args!("{} has no files of Garage. Mount the old disk again.", old.display()),
    )?;
    let is_continued = if_present(new, fs::read(new.join(STAMP)))?.is_some_and(|it| it == stamp.as_bytes());
    require(
        is_continued || !was_used(new)?,
        format_args!("{} contains files of Garage, so it is not a new disk.", new.display()),
    )?;
    let size = |directory: &Path| -> io::Result<u64> {
        entries(directory)?.iter().filter(|it| !is_among(it, &SKIPPED)).map(|it| size_of(it, progress)).sum()
    };
    let (needed, present) = (size(old)?, if is_continued { size(new)? } else { 0 });
    let (free, total) = space(new)?;
    let [free, total] = [free, total].map(|kib| u64::try_from(kib * 1024).unwrap_or(u64::MAX));
    let lacking = needed.saturating_sub(present).saturating_add(min_free_space(total));
    require(
        lacking <= free,
        format_args!(
            "{} has {} free, and needs {} so that it is not full at once.",
            new.display(),
            decimal_size(free),
            decimal_size(lacking)
        ),
    )?;
    Ok(needed)
}

fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let listed = fs::read_dir(directory).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    listed.map_err(|error| at(directory, &error))
}

fn is_among(path: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| path.ends_with(name))
}

fn size_of(path: &Path, progress: &Progress) -> io::Result<u64> {
    progress.steps.fetch_add(1, Relaxed);
    let found = fs::symlink_metadata(path).map_err(|error| at(path, &error))?;
    if found.is_dir() { entries(path)?.iter().map(|it| size_of(it, progress)).sum() } else { Ok(found.len()) }
}

/// Copies these entries into a directory, and waits until they are on its disk.
fn copy_all(all: Vec<PathBuf>, into: &Path, progress: &Progress) -> io::Result<()> {
    let disk = File::open(into).map_err(|error| at(into, &error))?;
    let queue = Mutex::new(all);
    let take = || queue.lock().unwrap_or_else(PoisonError::into_inner).pop();
    let work = || std::iter::from_fn(take).try_for_each(|path| copy(&path, into, progress));
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(work)).collect();
        threads.into_iter().try_for_each(|it| {
            it.join().map_err(|_| io::Error::other("a thread of the copy has panicked"))?
        })
    })?;
    syncfs(&disk).map_err(|error| at(into, &error))
}

/// It keeps the times of files, by which a proof finds the newest blocks.
fn copy(from: &Path, into: &Path, progress: &Progress) -> io::Result<()> {
    let to = into.join(from.file_name().unwrap_or_default());
    let found = fs::symlink_metadata(from).map_err(|error| at(from, &error))?;
    let failed = |error: io::Error| at(from, &format_args!("cannot be copied: {error}"));
    if found.is_dir() {
        fs::create_dir_all(&to).map_err(failed)?;
        entries(from)?.iter().try_for_each(|it| copy(it, &to, progress))?;
        return if geteuid().is_root() {
            lchown(&to, Some(found.uid()), Some(found.gid())).or_else(unless_forbidden).map_err(failed)
        } else {
            Ok(())
        };
    }
    if found.is_symlink() {
        if_present(&to, fs::remove_file(&to))?;
        return fs::read_link(from).and_then(|target| symlink(target, &to)).map_err(failed);
    }
    require(found.is_file(), format_args!("{} is not a regular file.", from.display()))?;
    copy_file(from, &to, &found, progress).map_err(failed)
}

/// Root without capabilities keeps what it creates, as Garage would.
fn unless_forbidden(error: io::Error) -> io::Result<()> {
    if error.kind() == io::ErrorKind::PermissionDenied { Ok(()) } else { Err(error) }
}

fn copy_file(from: &Path, to: &Path, found: &Metadata, progress: &Progress) -> io::Result<()> {
    if is_same(from, to, found, progress)? {
        progress.done.fetch_add(found.len(), Relaxed);
        return Ok(());
    }
    if_present(to, fs::remove_file(to))?;
    let (source, mut target) = (File::open(from)?, File::create_new(to)?);
    loop {
        let bytes = io::copy(&mut io::Read::take(&source, CHUNK), &mut target)?;
        progress.done.fetch_add(bytes, Relaxed);
        progress.steps.fetch_add(1, Relaxed);
        if bytes == 0 {
            break;
        }
    }
    target.set_permissions(found.permissions())?;
    target.set_modified(found.modified()?)?;
    if geteuid().is_root() {
        fchown(&target, Some(found.uid()), Some(found.gid())).or_else(unless_forbidden)
    } else {
        Ok(())
    }
}

/// After a power cut, a file can have its size and its time without its content, so that is compared.
fn is_same(from: &Path, to: &Path, found: &Metadata, progress: &Progress) -> io::Result<bool> {
    let Some(copied) = if_present(to, fs::symlink_metadata(to))? else { return Ok(false) };
    if copied.len() != found.len() || copied.mtime() != found.mtime() {
        return Ok(false);
    }
    let open = |path| File::open(path).map(|file| BufReader::with_capacity(256 << 10, file));
    let (mut old, mut new) = (open(from)?, open(to)?);
    loop {
        let (left, right) = (old.fill_buf()?, new.fill_buf()?);
        let length = left.len().min(right.len());
        if length == 0 || left[..length] != right[..length] {
            return Ok(left.is_empty() && right.is_empty());
        }
        old.consume(length);
        new.consume(length);
        progress.steps.fetch_add(1, Relaxed);
    }
}

#[cfg(test)]
mod tests;
