//! `garage-holdfast postpone-lifecycle`: runs before Garage in each new Pod of a pool (N23).
//!
//! It never prevents Garage from starting, and leaves anything unexpected unchanged. A failure is reported in the container's
//! termination message, which the operator copies into a condition (N56).

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use holdfast_reconciler::site::runtime::lifecycle::{FILE, LONGEST, Note, put_off};
use jiff::Timestamp;

/// The file from which a kubelet reads the termination message.
pub(super) const TERMINATION_LOG: &str = "/dev/termination-log";

/// Flags of `postpone-lifecycle`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Garage's metadata directory.
    metadata_dir: PathBuf,
    /// Garage counts days in local time (`use_local_tz`).
    #[arg(long)]
    local_days: bool,
}

/// Postpones Garage's lifecycle worker until the tables of a member that was down are synced.
pub(crate) fn main(args: &Args) -> ExitCode {
    postpone(args, Path::new(TERMINATION_LOG))
}

fn postpone(args: &Args, termination_log: &Path) -> ExitCode {
    let file = args.metadata_dir.join(FILE);
    let summary = run(&file, args.local_days, Timestamp::now()).unwrap_or_else(|error| {
        // The file is never created: outside of a Pod there is none.
        let log = File::options().write(true).truncate(true).open(termination_log);
        if let Err(unreported) = log.and_then(|mut log| write!(log, "{FILE}: {error}")) {
            println!("{}: {unreported}", termination_log.display());
        }
        format!("left unchanged ({error}): if this member was down over midnight, Garage may delete objects that were written in \
         that time")
    });
    println!("{}: {summary}", file.display());
    ExitCode::SUCCESS
}

fn run(file: &Path, local_days: bool, now: Timestamp) -> io::Result<String> {
    let before = match fs::symlink_metadata(file) {
        Ok(before) if before.is_file() => before,
        Ok(_) => return Err(io::Error::other("it is not a regular file")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok("does not exist, so Garage has no outdated tables".to_owned());
        }
        Err(error) => return Err(error),
    };
    let mut note = Vec::new();
    File::open(file)?.take(LONGEST as u64 + 1).read_to_end(&mut note)?;
    match put_off(&note, now, local_days) {
        Note::Later(note, day) => {
            replace(file, &before, &note)?;
            Ok(format!("Garage's lifecycle worker resumes after {day}"))
        }
        Note::LateEnough(day) => Ok(format!("already contains {day}, which is late enough")),
        Note::Foreign => Err(io::Error::other("it is not in the format of Garage 2")),
    }
}

/// Replaces the file atomically, and keeps its owner and mode.
fn replace(file: &Path, before: &Metadata, content: &[u8]) -> io::Result<()> {
    let next = file.with_extension("next");
    // An interrupted start may have left this file.
    let _ = fs::remove_file(&next);
    let written = write(&next, before, content).and_then(|()| fs::rename(&next, file));
    if written.is_err() {
        let _ = fs::remove_file(&next);
    }
    written?;
    file.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
}

fn write(next: &Path, before: &Metadata, content: &[u8]) -> io::Result<()> {
    let mut file = File::create_new(next)?;
    // The mode comes first: changing it for another owner would need one more capability.
    file.set_permissions(Permissions::from_mode(before.mode() & 0o7777))?;
    let made = file.metadata()?;
    if (made.uid(), made.gid()) != (before.uid(), before.gid()) {
        fchown(&file, Some(before.uid()), Some(before.gid()))?;
    }
    file.write_all(content)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use super::*;

    const OLD: &[u8] = b"G09lwp\x81\xaelast_completed\xaa2026-03-01";

    fn now() -> Timestamp {
        "2026-03-05T09:00:00Z".parse().unwrap()
    }

    fn names(folder: &Path) -> Vec<String> {
        let all = fs::read_dir(folder).unwrap();
        all.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[test]
    fn the_note_gets_a_later_day_and_keeps_its_mode_and_owner() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        fs::write(&file, OLD).unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
        let before = fs::metadata(&file).unwrap();
        // What an interrupted start left.
        fs::write(file.with_extension("next"), "half").unwrap();
        let summary = run(&file, false, now()).unwrap();
        assert!(summary.contains("resumes after 2026-03-05"), "{summary}");
        assert!(fs::read(&file).unwrap().ends_with(b"2026-03-05"));
        let after = fs::metadata(&file).unwrap();
        assert_eq!((after.mode(), after.uid(), after.gid()), (before.mode(), before.uid(), before.gid()));
        assert_eq!(names(folder.path()), [FILE]);
        assert!(run(&file, false, now()).unwrap().contains("late enough"));
    }

    #[test]
    fn only_a_failure_is_written_to_the_termination_message() {
        let (folder, log) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
        let args = Args { metadata_dir: folder.path().to_owned(), local_days: false };
        for (note, reported) in
            [(OLD, ""), (b"text", "lifecycle_worker_state: it is not in the format of Garage 2")]
        {
            fs::write(folder.path().join(FILE), note).unwrap();
            assert_eq!(postpone(&args, log.path()), ExitCode::SUCCESS);
            assert_eq!(fs::read_to_string(log.path()).unwrap(), reported);
        }
    }

    /// An emptied disk, a directory that is not mounted, and one that is not there.
    #[test]
    fn where_there_is_no_note_nothing_is_made() {
        let folder = tempfile::tempdir().unwrap();
        for directory in [folder.path().to_owned(), folder.path().join("none")] {
            let args = Args { metadata_dir: directory, local_days: false };
            assert_eq!(postpone(&args, &folder.path().join("log")), ExitCode::SUCCESS);
        }
        assert_eq!(names(folder.path()), [""; 0]);
    }

    #[test]
    fn an_unexpected_file_is_kept_and_garage_still_starts() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        let long = vec![b'x'; 1 << 20];
        for content in [&b"G10lwp\x81\xaelast_completed\xaa2026-03-01"[..], &long] {
            fs::write(&file, content).unwrap();
            assert!(run(&file, false, now()).unwrap_err().to_string().contains("not in the format"));
            assert_eq!(
                postpone(
                    &Args { metadata_dir: folder.path().to_owned(), local_days: false },
                    &folder.path().join("log")
                ),
                ExitCode::SUCCESS
            );
            assert_eq!(fs::read(&file).unwrap(), content);
        }
        fs::remove_file(&file).unwrap();
        fs::create_dir(&file).unwrap();
        assert!(run(&file, false, now()).unwrap_err().to_string().contains("not a regular file"));
        assert_eq!(names(folder.path()), [FILE]);
    }
}
