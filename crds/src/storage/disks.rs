//! The directories that a pool's members use, and the spec changes that would start the members on other disks.

use crate::ids::{Quoted, Whole};
use crate::names::{DiskLayout, DiskLayoutPath, clean_path};
use crate::resources::v1beta2::{HostPathSpec, HostPathType, NodeLocalPool, PoolDataPath};

impl NodeLocalPool {
    /// The directories of its members; `None` where it has both `data` and `dataPaths`, or neither.
    pub fn disk_layout(&self) -> Option<DiskLayout> {
        disk_layout(&self.metadata, self.data.as_ref(), &self.data_paths)
    }
}

pub(crate) fn disk_layout(
    metadata: &HostPathSpec,
    data: Option<&HostPathSpec>,
    data_paths: &[PoolDataPath],
) -> Option<DiskLayout> {
    let paths = match (data, data_paths) {
        (Some(data), []) => vec![DiskLayoutPath {
            path: DiskLayout::DATA_PATH.to_owned(),
            host_path: data.host_path.clone(),
            host_path_type: data.effective_type().as_str().to_owned(),
            read_only: false,
        }],
        (None, [_, ..]) => data_paths
            .iter()
            .map(|path| DiskLayoutPath {
                path: path.path.clone(),
                host_path: path.host_path.clone(),
                host_path_type: path.effective_type().as_str().to_owned(),
                read_only: path.read_only.unwrap_or(false),
            })
            .collect(),
        _ => return None,
    };
    Some(DiskLayout::new(metadata.host_path.clone(), metadata.effective_type().as_str(), paths))
}

/// A change that would start a pool's members on another disk than the one that holds their data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskMove {
    /// What would change, in a phrase.
    pub what: String,
    /// How the same is done on purpose, in a phrase.
    pub on_purpose: String,
}

impl std::fmt::Display for DiskMove {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}; {}", self.what, self.on_purpose)
    }
}

const OTHER_DISK: &str = "keep the current path. To change the disk, hold one member at a time and mount the new disk, with a copy of the data, at \
 that path";

/// V14: the changes from `old` to `new` that would start members on other disks. Empty if `new` may be applied. Directories may
/// be added, and a read-only one may be removed.
pub fn moves(old: &DiskLayout, new: &DiskLayout) -> Vec<DiskMove> {
    let mut moves = Vec::new();
    if is_same(&old.metadata_host_path, &new.metadata_host_path) {
        moves.extend(loosened(
            &old.metadata_host_path,
            &old.metadata_host_path_type,
            &new.metadata_host_path_type,
        ));
    } else {
        moves.push(DiskMove {
            what: format!(
                "the metadata would move from {} to {}",
                Quoted(&old.metadata_host_path),
                Quoted(&new.metadata_host_path)
            ),
            on_purpose: OTHER_DISK.to_owned(),
        });
    }
    for was in old.data_paths() {
        let Some(is) = new.data_paths().iter().find(|is| is.path == was.path) else {
            moves.extend((!was.read_only).then(|| gone(was, new)));
            continue;
        };
        if is_same(&was.host_path, &is.host_path) {
            moves.extend(loosened(&was.host_path, &was.host_path_type, &is.host_path_type));
        } else {
            moves.push(DiskMove {
                what: format!(
                    "the data of {} would move from {} to {}",
                    Quoted(&was.path),
                    Quoted(&was.host_path),
                    Quoted(&is.host_path)
                ),
                on_purpose: OTHER_DISK.to_owned(),
            });
        }
    }
    moves
}

/// Data directories that Garage only read and that go with a change: blocks that are still there go with them.
pub(crate) fn retired<'a>(old: &'a DiskLayout, new: &DiskLayout) -> Vec<&'a DiskLayoutPath> {
    let stays = |was: &DiskLayoutPath| new.data_paths().iter().any(|is| is.path == was.path);
    old.data_paths().iter().filter(|was| was.read_only && !stays(was)).collect()
}

fn is_same(one: &str, other: &str) -> bool {
    clean_path(one) == clean_path(other)
}

fn gone(was: &DiskLayoutPath, new: &DiskLayout) -> DiskMove {
    if let Some(is) = new.data_paths().iter().find(|is| is_same(&is.host_path, &was.host_path)) {
        return DiskMove {
            what: format!(
                "Garage would see the data in {} at {} instead of {}",
                Quoted(&was.host_path),
                Quoted(&is.path),
                Quoted(&was.path)
            ),
            on_purpose: format!("set its path to {}", Whole(&was.path)),
        };
    }
    DiskMove {
        what: format!("the data directory {} would be removed with its blocks", Quoted(&was.host_path)),
        on_purpose:
            "keep it. To empty it first, set readOnly: true, restart the members one at a time and run `garage repair --yes \
             rebalance` on each. Remove it when the repairs finish"
                .to_owned(),
    }
}

/// From `Directory` to `DirectoryOrCreate`.
fn loosened(host_path: &str, was: &str, is: &str) -> Option<DiskMove> {
    (was == HostPathType::Directory.as_str() && is != was).then(|| DiskMove {
        what: format!(
            "hostPathType of {} would become {}, so Garage would start on an empty directory if the disk is not mounted",
            Quoted(host_path),
            Quoted(is)
        ),
        on_purpose: "keep Directory, and create a missing directory or marker file on the Node".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    fn layout(metadata: &Value, data: &Value) -> DiskLayout {
        let mut pool = json!({"name": "fast", "selector": {}, "capacity": "2Ti", "metadata": metadata});
        pool[if data.is_array() { "dataPaths" } else { "data" }] = data.clone();
        serde_json::from_value::<NodeLocalPool>(pool).unwrap().disk_layout().unwrap()
    }

    fn one(metadata: &str, data: &str) -> DiskLayout {
        layout(&json!({"hostPath": metadata}), &json!({"hostPath": data}))
    }

    fn several(paths: &[(&str, &str)]) -> DiskLayout {
        let paths =
            paths.iter().map(|(path, host)| json!({"path": path, "hostPath": host, "capacity": "1Ti"}));
        layout(&json!({"hostPath": "/m"}), &paths.collect())
    }

    fn described_moves(old: &DiskLayout, new: &DiskLayout) -> Vec<String> {
        moves(old, new).into_iter().map(|one| one.what).collect()
    }

    #[test]
    fn what_leaves_every_member_on_its_disks_may_change() {
        let old = one("/m", "/d");
        assert!(moves(&old, &old).is_empty());
        assert!(moves(&old, &one("/m/", "//d/.")).is_empty(), "another spelling of the same directory");
        let more = several(&[("/data/data", "/d"), ("/data/b", "/e")]);
        assert!(moves(&old, &more).is_empty(), "a directory is added, and data becomes dataPaths");
        assert!(
            moves(&several(&[("/b", "/b"), ("/a", "/a")]), &several(&[("/a", "/a"), ("/b", "/b")]))
                .is_empty()
        );
        let loose = layout(
            &json!({"hostPath": "/m", "hostPathType": "DirectoryOrCreate"}),
            &json!({"hostPath": "/d"}),
        );
        assert!(moves(&loose, &old).is_empty(), "tightened");
    }

    #[test]
    fn another_metadata_directory_is_another_disk() {
        assert_eq!(
            described_moves(&one("/m", "/d"), &one("/n", "/d")),
            [r#"the metadata would move from "/m" to "/n""#]
        );
    }

    #[test]
    fn a_data_directory_neither_goes_nor_moves() {
        let old = several(&[("/a", "/srv/a"), ("/b", "/srv/b")]);
        assert_eq!(
            described_moves(&old, &several(&[("/a", "/srv/a")])),
            [r#"the data directory "/srv/b" would be removed with its blocks"#]
        );
        assert_eq!(
            described_moves(&old, &several(&[("/a", "/srv/b"), ("/b", "/srv/a")])).len(),
            2,
            "two that are swapped"
        );
        let renamed = moves(&one("/m", "/d"), &several(&[("/data/d", "/d")]));
        assert_eq!(renamed[0].on_purpose, r#"set its path to "/data/data""#);
    }

    #[test]
    fn a_directory_that_garage_only_reads_may_go_and_is_named() {
        let emptied = json!([{"path": "/a", "hostPath": "/srv/a", "readOnly": true}, {"path": "/b", "hostPath": "/srv/b", "capacity": "1Ti"}]);
        let old = layout(&json!({"hostPath": "/m"}), &emptied);
        let new = several(&[("/b", "/srv/b")]);
        assert!(moves(&old, &new).is_empty());
        assert_eq!(retired(&old, &new)[0].host_path, "/srv/a");
        assert!(retired(&new, &old).is_empty());
    }

    #[test]
    fn a_directory_that_must_exist_is_never_made_by_itself() {
        let old = one("/m", "/d");
        let loose = json!({"hostPath": "/m", "hostPathType": "DirectoryOrCreate"});
        assert_eq!(moves(&old, &layout(&loose, &json!({"hostPath": "/d"}))).len(), 1);
        let loose = json!({"hostPath": "/d", "hostPathType": "DirectoryOrCreate"});
        assert_eq!(moves(&old, &layout(&json!({"hostPath": "/m"}), &loose)).len(), 1);
    }
}
