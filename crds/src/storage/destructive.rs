//! Settings that Garage accepts, and with which it destroys data (N156). Admission refuses them, and the operator never renders them.

use crate::ids::Quoted;
use crate::names::clean_path;
use crate::storage::claims::METADATA_MOUNT;

/// Where Garage keeps its metadata snapshots unless the configuration names another directory.
pub const DEFAULT_SNAPSHOT_DIRECTORY: &str = "/data/metadata/snapshots";
/// Garage takes a first block with fewer bytes for the whole object (G71).
const SMALLEST_BLOCK: u64 = 3072;

/// The part of a clean path below another one; empty if they are the same.
fn below<'p>(path: &'p str, parent: &str) -> Option<&'p str> {
    let rest = path.strip_prefix(parent.trim_end_matches('/'))?;
    rest.strip_prefix('/').or_else(|| rest.is_empty().then_some(rest))
}

/// Why Garage must not keep its snapshots in this directory, with the next step. After each snapshot, it deletes most other entries
/// there (G62). Garage resolves a relative path from `/`.
pub fn snapshot_directory<'m>(
    directory: &str,
    data_mounts: impl IntoIterator<Item = &'m str>,
) -> Option<String> {
    let path = clean_path(&format!("/{directory}"));
    let has_files_of = |mount: &str, is_garages: fn(&str) -> bool| {
        let mount = clean_path(&format!("/{mount}"));
        let first = below(&path, &mount).and_then(|rest| rest.split('/').next());
        (below(&mount, &path).is_some() || first.is_some_and(is_garages)).then_some(mount)
    };
    let is_database = |name: &str| name.starts_with("db.") || name.starts_with("before-rebuild-");
    let has_blocks = |name: &str| name.len() == 2 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    let mount = has_files_of(METADATA_MOUNT, is_database)
        .or_else(|| data_mounts.into_iter().find_map(|mount| has_files_of(mount, has_blocks)))?;
    Some(format!(
        "Garage deletes other files in its snapshot directory, and {} has those of the disk at {}; set storage.metadataSnapshotsDir to a \
         subdirectory that nothing else uses",
        Quoted(directory),
        Quoted(&mount)
    ))
}

/// Whether a Garage that runs with this snapshot directory may have deleted data. It spares names of up to eight characters, such as those
/// at the top of a data disk and in `/data`.
pub fn has_deleted_data<'m>(directory: &str, data_mounts: impl IntoIterator<Item = &'m str>) -> bool {
    let path = clean_path(&format!("/{directory}"));
    let mounts: Vec<String> = data_mounts.into_iter().map(|mount| clean_path(&format!("/{mount}"))).collect();
    let is_spared = |mount: &str| {
        below(mount, &path).is_none_or(|rest| rest.split('/').next().is_some_and(|name| name.len() <= 8))
    };
    let is_above_disks = path != METADATA_MOUNT
        && mounts.iter().map(String::as_str).chain([METADATA_MOUNT]).any(|it| below(it, &path).is_some());
    if is_above_disks {
        !mounts.iter().all(|mount| is_spared(mount))
    } else {
        snapshot_directory(directory, mounts.iter().map(String::as_str)).is_some()
    }
}

/// Why Garage must not use this block size, with the next step.
pub fn block_size(bytes: u64) -> Option<String> {
    (bytes < SMALLEST_BLOCK).then(|| {
        format!(
            "blocks.size is {bytes} bytes, and with fewer than {SMALLEST_BLOCK}, Garage stores only the first block of each object; set it \
             to 1Mi, or remove it"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_directory_with_long_names_has_lost_data() {
        let has_lost = |directory| has_deleted_data(directory, ["/data/data", "/mnt/second-disk/"]);
        assert!(["/data/metadata/", "/data/data/0a/1b", "/mnt"].into_iter().all(has_lost));
        assert!(!["/", "/data", "/data/data", "/mnt/second-disk", "/data/data/s"].into_iter().any(has_lost));
    }

    #[test]
    fn a_snapshot_directory_is_refused_wherever_garage_has_other_files() {
        let is_refused = |directory| snapshot_directory(directory, ["/data/data", "/mnt/disks/b/"]).is_some();
        for directory in [
            "/",
            "/data",
            "/data/metadata",
            "data/metadata/",
            "/data/metadata/snapshots/..",
            "/data/metadata/db.lmdb",
            "/data/metadata/before-rebuild-11/db.lmdb",
            "/data/data",
            "/data/data/0a/1B",
            "/mnt/disks",
            "/mnt/disks/b",
        ] {
            assert!(is_refused(directory), "{directory}");
        }
        for directory in
            [DEFAULT_SNAPSHOT_DIRECTORY, "/data/data/snapshots", "/data/meta", "/mnt/disks/b/s", "/tmp"]
        {
            assert!(!is_refused(directory), "{directory}");
        }
        assert!(snapshot_directory(DEFAULT_SNAPSHOT_DIRECTORY, [DEFAULT_SNAPSHOT_DIRECTORY]).is_some());
    }
}
