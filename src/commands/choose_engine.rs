//! `garage-holdfast choose-engine`: runs before Garage while the members of a site may have different database engines (U3).
//!
//! Garage creates an empty database if the configured one is missing. So this fails, and keeps Garage from starting, unless it knows
//! which databases the disk has.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use super::postpone::TERMINATION_LOG;

const SETTING: &str = "db_engine";
/// Each engine, with the files that it writes. The first is the database.
const ENGINES: [(&str, &[&str]); 3] =
    [("lmdb", &["db.lmdb/data.mdb"]), ("sqlite", &["db.sqlite", "db.sqlite-wal"]), ("fjall", &["db.fjall"])];

/// Flags of `choose-engine`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Garage's metadata directory.
    metadata_dir: PathBuf,
    /// The garage.toml with the engine for an empty directory.
    input: PathBuf,
    /// The garage.toml to write.
    output: PathBuf,
    /// Of several databases, take the one that was written last, even if that of the configured engine is among them.
    #[arg(long)]
    newest: bool,
}

/// Writes garage.toml with the engine whose database is on the disk. The termination message tells the operator which that is.
pub(crate) fn main(args: &Args) -> ExitCode {
    match run(args) {
        Ok(engine) => {
            println!("{SETTING} is {engine}");
            // The file is never created: outside of a Pod there is none.
            let log = File::options().write(true).truncate(true).open(TERMINATION_LOG);
            if let Err(error) = log.and_then(|mut log| log.write_all(engine.as_bytes())) {
                println!("{TERMINATION_LOG}: {error}");
            }
            ExitCode::SUCCESS
        }
        Err(why) => crate::fail(format_args!(
            "Garage is not started, because its database engine is not known: {why}"
        )),
    }
}

fn run(args: &Args) -> Result<String, String> {
    let at = |path: &Path, error: io::Error| format!("{}: {error}", path.display());
    let text = fs::read_to_string(&args.input).map_err(|error| at(&args.input, error))?;
    let setting = |line: &str| {
        let (_, value) = line.split_once('=').filter(|(key, _)| key.trim() == SETTING)?;
        Some(value.trim().trim_matches('"').to_owned())
    };
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let (line, configured) = (lines.iter_mut())
        .find_map(|line| setting(line).map(|engine| (line, engine)))
        .ok_or_else(|| format!("{} has no {SETTING}", args.input.display()))?;
    let found = databases(&args.metadata_dir).map_err(|error| at(&args.metadata_dir, error))?;
    let engine = choose(&found, &configured, args.newest).to_owned();
    *line = format!("{SETTING} = \"{engine}\"");
    fs::write(&args.output, lines.join("\n") + "\n").map_err(|error| at(&args.output, error))?;
    Ok(engine)
}

/// The engines that have a database in this directory, each with the time of its last write.
fn databases(directory: &Path) -> io::Result<Vec<(&'static str, SystemTime)>> {
    let modified = |file: &str| match fs::metadata(directory.join(file)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other?.modified().map(Some),
    };
    // A directory that is missing is not an empty one.
    fs::metadata(directory)?;
    let mut found = Vec::new();
    for (engine, files) in ENGINES {
        let times = files.iter().map(|file| modified(file)).collect::<io::Result<Vec<_>>>()?;
        if times.first().is_some_and(Option::is_some) {
            found.extend(times.into_iter().flatten().max().map(|time| (engine, time)));
        }
    }
    Ok(found)
}

fn choose<'a>(found: &[(&'a str, SystemTime)], configured: &'a str, newest: bool) -> &'a str {
    let rank = |(engine, time): &&(&str, SystemTime)| {
        (!newest && *engine == configured, *time, *engine == configured)
    };
    found.iter().max_by_key(rank).map_or(configured, |(engine, _)| engine)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use super::*;

    const CONFIG: &str =
        "metadata_dir = \"/data/metadata\"\n\ndb_engine = \"sqlite\"\nlmdb_map_size = 1024\n";

    fn args(folder: &Path, newest: bool) -> Args {
        fs::write(folder.join("in"), CONFIG).unwrap();
        Args {
            metadata_dir: folder.join("meta"),
            input: folder.join("in"),
            output: folder.join("out"),
            newest,
        }
    }

    /// The engine for a directory with these files, which were written in this order.
    fn chosen(files: &[&str], newest: bool) -> String {
        let folder = tempfile::tempdir().unwrap();
        let args = args(folder.path(), newest);
        fs::create_dir(&args.metadata_dir).unwrap();
        for (second, file) in (1..).zip(files) {
            let path = args.metadata_dir.join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            File::create(path)
                .unwrap()
                .set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second))
                .unwrap();
        }
        let engine = run(&args).unwrap();
        assert_eq!(fs::read_to_string(&args.output).unwrap(), CONFIG.replace("sqlite", &engine));
        engine
    }

    #[test]
    fn the_database_on_the_disk_decides_the_engine_and_an_empty_disk_gets_the_configured_one() {
        for newest in [false, true] {
            assert_eq!(chosen(&["db.lmdb/data.mdb", "node_key"], newest), "lmdb");
            assert_eq!(chosen(&["db.sqlite"], newest), "sqlite");
            assert_eq!(chosen(&["before-rebuild-0a/db.lmdb/data.mdb"], newest), "sqlite");
            assert_eq!(chosen(&["db.lmdb/data.mdb", "db.sqlite-wal"], newest), "lmdb");
        }
    }

    #[test]
    fn of_two_databases_a_rebuild_takes_the_one_that_was_written_last() {
        assert_eq!(chosen(&["db.sqlite", "db.lmdb/data.mdb"], true), "lmdb");
        assert_eq!(chosen(&["db.sqlite", "db.lmdb/data.mdb", "db.sqlite-wal"], true), "sqlite");
        assert_eq!(chosen(&["db.lmdb/data.mdb", "db.sqlite", "db.lmdb/lock.mdb"], true), "sqlite");
        assert_eq!(chosen(&["db.sqlite", "db.lmdb/data.mdb"], false), "sqlite");
    }

    #[test]
    fn a_directory_that_cannot_be_read_keeps_garage_from_starting() {
        let folder = tempfile::tempdir().unwrap();
        let args = args(folder.path(), true);
        assert_eq!(main(&args), ExitCode::FAILURE);
        fs::write(&args.metadata_dir, "").unwrap();
        assert_eq!(main(&args), ExitCode::FAILURE);
        assert!(!args.output.exists());
    }
}
