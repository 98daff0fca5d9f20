//! The file operations that the tasks share. Each error names its path.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use holdfast_crds::stored::REFUSAL;
use nix::sys::statvfs::statvfs;

use super::read::{at, is_open};

pub(crate) const NODE_KEY: &str = "node_key";

/// A check of a task has failed, for this reason.
#[derive(Debug, thiserror::Error)]
#[error("{REFUSAL}{0}")]
pub struct Refusal(String);

/// Ends the task with this reason unless the condition holds.
pub(crate) fn require(holds: bool, otherwise: impl std::fmt::Display) -> io::Result<()> {
    if holds { Ok(()) } else { Err(io::Error::other(Refusal(otherwise.to_string()))) }
}

/// The scheduler already keeps the Pod apart from Garage. So a lock that cannot be read, as in a damaged database, stops no repair.
pub(crate) fn require_stopped(metadata: &Path) -> io::Result<()> {
    let is_running = is_open(metadata).unwrap_or_else(|error| {
        eprintln!("It is not known whether the database is open: {error}");
        false
    });
    require(!is_running, format_args!("Garage is running on {}. Hold the member first.", metadata.display()))
}

/// The names in a directory, sorted.
pub(crate) fn names(directory: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(directory).map_err(|error| at(directory, &error))?;
    let names = entries.map(|entry| {
        entry?.file_name().into_string().map_err(|name| at(Path::new(&name), &"the name is not UTF-8"))
    });
    let mut names = names.collect::<io::Result<Vec<_>>>().map_err(|error| at(directory, &error))?;
    names.sort();
    Ok(names)
}

/// The files and directories of the database, whatever engine made it.
pub(crate) fn databases(metadata: &Path) -> io::Result<Vec<String>> {
    Ok(names(metadata)?.into_iter().filter(|name| name.starts_with("db.")).collect())
}

pub(crate) fn create(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory).map_err(|error| at(directory, &error))
}

/// Waits until a file, or the entries of a directory, are on the disk.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    File::open(path).and_then(|file| file.sync_all()).map_err(|error| at(path, &error))
}

/// Moves an entry to another directory, and waits until that is on the disk.
pub(crate) fn move_entry(name: &str, from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from.join(name), to.join(name)).map_err(|error| at(&from.join(name), &error))?;
    sync(to)?;
    sync(from)
}

/// The available and the total size of a directory's file system, in KiB.
pub(crate) fn space(directory: &Path) -> io::Result<(u128, u128)> {
    let found = statvfs(directory).map_err(|error| at(directory, &error))?;
    let kib = |blocks| u128::from(blocks) * u128::from(found.fragment_size()) / 1024;
    Ok((kib(found.blocks_available()), kib(found.blocks())))
}
