//! N214: keeps the snapshots of a database that was emptied, which Garage would replace with snapshots of the empty one.

use std::fs;
use std::io;
use std::path::Path;

use jiff::Timestamp;

use super::change::{create, names, sync};
use super::read::{at, database_files, if_present};

/// Garage deletes only the entries with more than eight characters in their names.
pub const KEPT: &str = "kept";

/// Links each snapshot that is more than twice as large as the database into [`KEPT`], and returns their names. That takes no space
/// until Garage deletes the original.
pub fn keep(metadata: &Path, snapshots: &Path) -> io::Result<Vec<String>> {
    if !snapshots.is_dir() {
        return Ok(Vec::new());
    }
    let database = database_files(metadata).map_err(|error| at(metadata, &error))?;
    // The size of a Fjall database is not that of one file.
    if database.iter().any(fs::Metadata::is_dir) {
        return Ok(Vec::new());
    }
    let size: u64 = database.iter().map(fs::Metadata::len).sum();
    // The plugin has reset or restored the database at this time, and has kept the previous one.
    let reset =
        names(metadata)?.iter().filter_map(|name| name.strip_prefix("damaged-")?.parse::<i64>().ok()).max();
    let mut kept = Vec::new();
    for name in names(snapshots)? {
        let (from, to) = (snapshots.join(&name), snapshots.join(KEPT).join(&name));
        if !name.parse::<Timestamp>().is_ok_and(|time| Some(time.as_second()) > reset) || !from.is_dir() {
            continue;
        }
        for file in names(&from)? {
            let (original, link) = (from.join(&file), to.join(&file));
            let is_larger = if_present(&original, fs::metadata(&original))?
                .is_some_and(|it| it.is_file() && it.len() / 2 > size);
            if is_larger && !link.exists() {
                create(&to)?;
                fs::hard_link(&original, &link).map_err(|error| at(&link, &error))?;
                sync(&to)?;
                kept.push(name.clone());
            }
        }
    }
    Ok(kept)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_snapshots_of_an_emptied_database_outlast_garage_s_rotation() {
        const OLD: &str = "2026-01-01T00:00:00Z";
        let home = tempfile::tempdir().unwrap();
        let (metadata, snapshots) = (home.path(), home.path().join("snapshots"));
        let write = |name: &str, bytes: usize| {
            fs::create_dir_all(metadata.join(name).parent().unwrap()).unwrap();
            fs::write(metadata.join(name), vec![1; bytes]).unwrap();
        };
        assert_eq!(keep(metadata, &snapshots).unwrap(), [""; 0]);
        write(&format!("snapshots/{OLD}/db.lmdb"), 9000);
        write("db.lmdb/data.mdb", 10_000);
        assert_eq!(keep(metadata, &snapshots).unwrap(), [""; 0]);

        write("db.lmdb/data.mdb", 100);
        write("damaged-1800000000/db.lmdb", 1);
        assert_eq!(keep(metadata, &snapshots).unwrap(), [""; 0], "it was reset on purpose");
        fs::rename(metadata.join("damaged-1800000000"), metadata.join("damaged-1700000000")).unwrap();
        assert_eq!(keep(metadata, &snapshots).unwrap(), [OLD]);
        assert_eq!(keep(metadata, &snapshots).unwrap(), [""; 0]);
        fs::remove_dir_all(snapshots.join(OLD)).unwrap();
        assert_eq!(fs::read(snapshots.join(KEPT).join(OLD).join("db.lmdb")).unwrap().len(), 9000);
    }
}
