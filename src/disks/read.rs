//! What Garage has left in a directory. The check at each start and the tasks of the plugin decide from the same readings.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use holdfast_crds::ids::NodeId;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;

/// Garage's record of its data directories, in the metadata directory. It contains the text of the marker in each of them.
pub const DATA_LAYOUT: &str = "data_layout";
/// The file that marks a data directory.
pub const DATA_MARKER: &str = "garage-marker";
/// Those records from before each replacement of a data disk, one after the other.
pub const REPLACED_DATA_LAYOUT: &str = "data_layout.replaced";

/// The file that the disk watcher writes in each volume.
pub const PROBE: &str = ".holdfast-probe";
/// U11: the file in a volume to which an old one is still being copied.
pub const UNFINISHED_COPY: &str = ".holdfast-copying";

/// The database of each engine.
const DATABASES: [&str; 3] = ["db.lmdb", "db.sqlite", "db.fjall"];
/// The files on which LMDB and SQLite hold a lock while a database is open.
const LOCKED: [&str; 3] = ["db.lmdb/lock.mdb", "db.sqlite", "db.sqlite-shm"];

/// An error with its path.
pub fn at(path: &Path, error: &dyn std::fmt::Display) -> io::Error {
    io::Error::other(format!("{}: {error}", path.display()))
}

/// `None` if the file does not exist. Any other error gets its path.
pub fn if_present<T>(path: &Path, result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(at(path, &error)),
    }
}

/// Whether the test holds for an item. It stops at the first error.
pub fn any<T>(items: impl IntoIterator<Item = T>, test: impl Fn(T) -> io::Result<bool>) -> io::Result<bool> {
    items.into_iter().map(test).find(|result| !matches!(result, Ok(false))).unwrap_or(Ok(false))
}

/// The identity is the public half of the key, which ends with it. Garage only writes the `.pub` file, but every user may read that.
pub fn identity(metadata: &Path) -> io::Result<Option<NodeId>> {
    let mut path = metadata.join("node_key");
    let mut key = fs::read(&path);
    if key.as_ref().is_err_and(|error| {
        [io::ErrorKind::NotFound, io::ErrorKind::PermissionDenied].contains(&error.kind())
    }) {
        path.set_extension("pub");
        key = fs::read(&path);
    }
    let public = |key: Vec<u8>| {
        key.last_chunk().copied().map(NodeId::from_bytes).ok_or_else(|| at(&path, &"it is too short"))
    };
    if_present(&path, key)?.map(public).transpose()
}

/// Whether a process holds a lock on any part of the file. Asking takes no lock.
fn is_locked(path: &Path) -> io::Result<bool> {
    let Some(file) = if_present(path, File::open(path))? else { return Ok(false) };
    #[allow(
        clippy::cast_possible_truncation,
        clippy::unnecessary_cast,
        reason = "the type of the constants depends on the system"
    )]
    let [write, unlocked] = [libc::F_WRLCK, libc::F_UNLCK].map(|kind| kind as libc::c_short);
    let mut lock = libc::flock { l_type: write, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
    fcntl(&file, FcntlArg::F_GETLK(&mut lock)).map_err(|error| at(path, &error))?;
    Ok(lock.l_type != unlocked)
}

/// Garage keeps each block below two levels of directories whose names are two hexadecimal digits. The search ends at the first block.
pub fn has_blocks(directory: &Path) -> io::Result<bool> {
    has_blocks_below(directory, 2)
}

fn has_blocks_below(directory: &Path, levels: u8) -> io::Result<bool> {
    any(fs::read_dir(directory).map_err(|error| at(directory, &error))?, |entry| {
        let entry = entry.map_err(|error| at(directory, &error))?;
        let name = entry.file_name();
        let digits = name.as_encoded_bytes().iter().take_while(|byte| byte.is_ascii_hexdigit()).count();
        match levels.checked_sub(1) {
            None => Ok(digits == 64),
            Some(below) if digits == 2 && name.len() == 2 && entry.path().is_dir() => {
                has_blocks_below(&entry.path(), below)
            }
            Some(_) => Ok(false),
        }
    })
}

/// Whether a directory has this entry.
pub fn has(directory: &Path, name: &str) -> io::Result<bool> {
    directory.join(name).try_exists().map_err(|error| at(directory, &error))
}

/// Whether a metadata directory has the database of any engine.
pub fn has_database(metadata: &Path) -> io::Result<bool> {
    any(DATABASES, |name| has(metadata, name))
}

/// The files that hold those databases, with their write-ahead logs.
pub fn database_files(metadata: &Path) -> io::Result<Vec<fs::Metadata>> {
    let paths =
        ["db.lmdb/data.mdb", "db.sqlite", "db.sqlite-wal", "db.fjall"].map(|name| metadata.join(name));
    let found = paths
        .iter()
        .map(fs::metadata)
        .filter(|it| !it.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound));
    found.collect()
}

/// Whether a process has that database open, also in another container.
pub fn is_open(metadata: &Path) -> io::Result<bool> {
    any(LOCKED, |name| is_locked(&metadata.join(name)))
}
