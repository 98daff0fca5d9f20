//! `garage-holdfast switch-layout`: runs before Garage while the replication factor is raised or rolled back (X4).
//!
//! Garage refuses to start on a layout with another factor. This moves such a file aside, and never deletes one. What it does follows
//! from the files alone, because a kubelet may run it again at any time.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use rmp_serde::decode::Error;
use serde::Deserialize;

/// Garage's layout file in its metadata directory.
pub(super) const FILE: &str = "cluster_layout";
/// What precedes the MessagePack in that file, in every Garage 2.
pub(super) const MARKER: &[u8] = b"G010lh";

/// Flags of `switch-layout`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Garage's metadata directory.
    metadata_dir: PathBuf,
    /// The replication factor that Garage starts with.
    #[arg(long)]
    factor: u8,
    /// Put the kept layout of that factor back.
    #[arg(long)]
    restore: bool,
}

/// The part of a layout file that matters here.
#[derive(Deserialize)]
struct History {
    versions: Vec<Stored>,
}

/// The current version of a layout. Version 0 has no roles, only staged changes.
#[derive(Debug, Clone, Copy, Deserialize)]
struct Stored {
    version: u64,
    #[serde(rename = "replication_factor")]
    factor: u8,
}

/// A failure keeps Garage from starting.
pub(crate) fn main(args: &Args) -> ExitCode {
    match run(args) {
        Ok(summary) => {
            println!("{summary}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{}: {error}", args.metadata_dir.join(FILE).display());
            ExitCode::FAILURE
        }
    }
}

fn run(args: &Args) -> io::Result<String> {
    let file = args.metadata_dir.join(FILE);
    let kept = |factor: u8| args.metadata_dir.join(format!("{FILE}.factor-{factor}"));
    let mut done = Vec::new();
    match read(&file)? {
        Some(stored) if stored.factor == args.factor => {
            return Ok(format!("{FILE} has factor {}", args.factor));
        }
        // Data may have moved since.
        Some(Stored { factor, version: 1.. }) if args.restore || factor > args.factor => {
            return Err(io::Error::other(format!(
                "a layout with factor {factor} is applied, so the member cannot return to {}; request the change to {factor} again",
                args.factor
            )));
        }
        Some(Stored { factor, .. }) => {
            fs::rename(&file, kept(factor))?;
            done.push(format!("kept {}", kept(factor).display()));
        }
        None => {}
    }
    if args.restore && kept(args.factor).try_exists()? {
        fs::rename(kept(args.factor), &file)?;
        done.push(format!("restored the layout with factor {}", args.factor));
    }
    File::open(&args.metadata_dir)?.sync_all()?;
    Ok(if done.is_empty() { "there is no layout".to_owned() } else { done.join(", and ") })
}

/// `None` without a layout. Garage writes the file in place, so a power cut can leave it zeroed or cut short, and Garage then ignores it.
fn read(file: &Path) -> io::Result<Option<Stored>> {
    let bytes = match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    match bytes.strip_prefix(MARKER).map(rmp_serde::from_slice::<History>) {
        Some(Ok(history)) => Ok(history.versions.last().copied()),
        Some(Err(Error::InvalidMarkerRead(_) | Error::InvalidDataRead(_))) => Ok(None),
        None if bytes.iter().all(|byte| *byte == 0) => Ok(None),
        _ => Err(io::Error::other("it is not in the format of Garage 2, so it was left unchanged")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn layout(version: u8, factor: u8) -> Vec<u8> {
        let current = serde_json::json!({"version": version, "roles": {"vals": ["replication_factor"]}, "replication_factor": factor});
        let history = serde_json::json!({"versions": [current], "old_versions": [{"version": 9, "replication_factor": 9}]});
        [MARKER, &rmp_serde::to_vec_named(&history).unwrap()].concat()
    }

    struct Disk(tempfile::TempDir);

    impl Disk {
        fn with(content: &[u8]) -> Self {
            let disk = Self(tempfile::tempdir().unwrap());
            disk.write(content);
            disk
        }

        fn write(&self, content: &[u8]) {
            fs::write(self.0.path().join(FILE), content).unwrap();
        }

        /// Runs twice, as after a restart of the Node.
        fn start(&self, factor: u8, restore: bool) -> io::Result<()> {
            let args = Args { metadata_dir: self.0.path().to_owned(), factor, restore };
            run(&args).and_then(|_| run(&args)).map(drop)
        }

        fn file(&self, suffix: &str) -> Option<Vec<u8>> {
            fs::read(self.0.path().join(format!("{FILE}{suffix}"))).ok()
        }
    }

    #[test]
    fn the_old_layout_is_kept_and_the_new_one_is_never_moved() {
        let disk = Disk::with(&layout(5, 1));
        disk.start(3, false).unwrap();
        assert_eq!((disk.file(""), disk.file(".factor-1")), (None, Some(layout(5, 1))));
        disk.write(&layout(1, 3));
        disk.start(3, false).unwrap();
        assert_eq!((disk.file(""), disk.file(".factor-1")), (Some(layout(1, 3)), Some(layout(5, 1))));
    }

    #[test]
    fn the_old_layout_returns_only_until_a_new_one_is_applied() {
        for staged in [None, Some(layout(0, 3)), Some(vec![0; 300]), Some(layout(0, 3)[..30].to_vec())] {
            let disk = Disk::with(&layout(5, 1));
            disk.start(3, false).unwrap();
            if let Some(content) = &staged {
                disk.write(content);
            }
            disk.start(1, true).unwrap();
            assert_eq!(disk.file(""), Some(layout(5, 1)));
            // A second attempt does not find what the first one had staged.
            disk.start(3, false).unwrap();
            assert_eq!(disk.file(""), None);
            disk.write(&layout(1, 3));
            assert!(disk.start(1, true).unwrap_err().to_string().contains("factor 3 is applied"));
            assert!(disk.start(2, false).is_err());
            assert_eq!(disk.file(""), Some(layout(1, 3)));
        }
    }

    #[test]
    fn an_unknown_file_stays_and_keeps_garage_from_starting() {
        let disk = Disk::with(b"G099lh something else");
        assert!(disk.start(3, false).is_err());
        assert_eq!(disk.file("").unwrap(), b"G099lh something else");
    }
}
