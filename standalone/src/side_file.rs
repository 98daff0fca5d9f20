//! Small records beside the state file, which commands share without a lock.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Reads the file with this extension beside `state`. A missing file is the default. The error says why no file can be used.
pub(crate) fn open<T: DeserializeOwned + Default>(
    state: Result<&Path, &str>,
    extension: &str,
) -> Result<(T, PathBuf), String> {
    let path = state?.with_extension(extension);
    let read = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        read => read.and_then(|text| Ok(serde_json::from_slice(&text)?)),
    };
    let record =
        read.map_err(|error| format!("{}: {error}; remove it or use another --state", path.display()))?;
    Ok((record, path))
}

/// Replaces the file in one step.
pub(crate) fn save(path: &Path, record: &impl Serialize) -> Result<(), String> {
    let next = path.with_extension(format!("next.{}", std::process::id()));
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(&next, serde_json::to_vec_pretty(record)?)?;
        fs::rename(&next, path)
    };
    write().map_err(|error: io::Error| {
        // The error of the write is the one to report.
        let _ = fs::remove_file(&next);
        format!("{}: {error}; use another --state", path.display())
    })
}
