//! The block files of the node on this machine.

use std::io;
use std::path::{Path, PathBuf};

use holdfast_crds::ids::NodeId;
use tokio::fs;

/// Each file costs one call of the Admin API. A sample would not do, because it can miss the few files that a restored database lacks.
const MAX_FILES: usize = 1000;

/// Where Garage's configuration file says that the node keeps its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Directories {
    pub(crate) metadata: PathBuf,
    pub(crate) data: Vec<PathBuf>,
}

/// What those directories hold.
#[derive(Debug)]
pub(crate) struct BlockFiles {
    pub(crate) node: NodeId,
    pub(crate) hashes: Vec<String>,
}

impl Directories {
    pub(crate) async fn read(&self) -> io::Result<BlockFiles> {
        let key = fs::read(self.metadata.join("node_key.pub")).await?;
        let key = key.try_into().map_err(|_| io::Error::other("node_key.pub does not hold an identity"))?;
        let mut hashes = Vec::new();
        for root in &self.data {
            for outer in prefixes(root).await? {
                for inner in prefixes(&outer).await? {
                    list(&inner, &mut hashes).await?;
                }
            }
        }
        Ok(BlockFiles { node: NodeId::from_bytes(key), hashes })
    }
}

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The subdirectories that are named after one byte of a hash.
async fn prefixes(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut entries, mut found) = (fs::read_dir(directory).await?, Vec::new());
    while let Some(entry) = entries.next_entry().await? {
        found.extend(is_hex(&entry.file_name().to_string_lossy(), 2).then(|| entry.path()));
    }
    Ok(found)
}

async fn list(directory: &Path, hashes: &mut Vec<String>) -> io::Result<()> {
    let mut entries = fs::read_dir(directory).await?;
    while let Some(entry) = entries.next_entry().await? {
        let name = entry.file_name().to_string_lossy().into_owned();
        let hash = name.strip_suffix(".zst").unwrap_or(&name);
        hashes.extend(is_hex(hash, 64).then(|| hash.to_owned()));
        if hashes.len() > MAX_FILES {
            return Err(io::Error::other(format!("there are more than {MAX_FILES}")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn every_block_file_is_listed_or_none() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            Directories { metadata: home.path().to_owned(), data: vec![home.path().join("data")] };
        assert!(directories.read().await.is_err());
        std::fs::write(home.path().join("node_key.pub"), [7; 32]).unwrap();
        let (blocks, hash) = (home.path().join("data/00/00"), |number: usize| format!("{number:064x}"));
        std::fs::create_dir_all(&blocks).unwrap();
        let create = |name: String| std::fs::write(blocks.join(name), "").unwrap();
        create(format!("{}.zst.corrupted", hash(1)));
        create(format!("{}.tmp0a1b2c3d", hash(2)));
        create("../../garage-marker".into());
        for number in 0..MAX_FILES {
            create(hash(number) + if number % 2 == 0 { ".zst" } else { "" });
        }
        let mut found = directories.read().await.unwrap();
        found.hashes.sort();
        assert_eq!(found.node, NodeId::from_bytes([7; 32]));
        assert_eq!(found.hashes, (0..MAX_FILES).map(hash).collect::<Vec<_>>());
        create(hash(MAX_FILES));
        assert_eq!(directories.read().await.unwrap_err().to_string(), "there are more than 1000");
    }
}
