//! Reads from Garage's logs which repairs ran, regardless of who started them.

use crate::bed::Bed;
use crate::error::{Doing as _, Result};
use crate::site::Site;

/// What Garage 2.x logs when a repair starts, and when it deletes a block.
const TABLES: &str = "Launching a full sync of tables";
const BLOCKS: &str = "Repairing the stored blocks";
const DELETION: &str = "Deleting unneeded block";

/// Repairs that were begun.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Launches {
    /// `tables`
    pub tables: usize,
    /// `blocks`
    pub blocks: usize,
}

impl Site {
    /// The repairs that were begun on this site until now.
    pub fn launches(&self, bed: &Bed) -> Result<Launches> {
        let mut launches = Launches::default();
        for (_, log) in self.garage_logs(bed)? {
            launches.tables += log.matches(TABLES).count();
            launches.blocks += log.matches(BLOCKS).count();
        }
        Ok(launches)
    }

    /// The first log line about the deletion of an unreferenced block.
    pub fn deleted_block(&self, bed: &Bed) -> Result<Option<String>> {
        Ok(self.deleted_blocks(bed)?.into_iter().next())
    }

    /// All such log lines. Each has the first 16 digits of the block's hash.
    pub fn deleted_blocks(&self, bed: &Bed) -> Result<Vec<String>> {
        let logs = self.garage_logs(bed)?;
        let lines = logs.iter().flat_map(|(name, log)| log.lines().map(move |line| (name, line)));
        let deletions = lines.filter(|(_, line)| line.contains(DELETION));
        Ok(deletions.map(|(name, line)| format!("{name}: {line}")).collect())
    }

    fn garage_logs(&self, bed: &Bed) -> Result<Vec<(String, String)>> {
        let folder = bed.logs.join("pods");
        let doing = || format!("reading the logs in {}", folder.display());
        let mut logs = Vec::new();
        for log in std::fs::read_dir(&folder).doing(doing)? {
            let path = log.doing(doing)?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if name.starts_with(&format!("{}_", self.namespace)) && name.contains("_garage.") {
                logs.push((name, std::fs::read_to_string(&path).doing(doing)?));
            }
        }
        Ok(logs)
    }
}
