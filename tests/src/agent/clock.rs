//! Sets a Node's clock days ahead, to simulate a machine that was down for that long.

use std::path::PathBuf;

use crate::error::{Error, Result};

/// Where distributions put the library; containers see the machine's `/usr/lib`.
const FOLDERS: [&str; 2] = ["/usr/lib", "/usr/lib64"];
const LIBRARY: &str = "faketime/libfaketime.so.1";

/// The environment variables for each program that starts.
pub(crate) fn environment(days_ahead: u32) -> Result<Vec<(String, String)>> {
    if days_ahead == 0 {
        return Ok(Vec::new());
    }
    let library = library().ok_or_else(|| {
        Error::other("libfaketime is missing, without which no clock is moved: install it (Debian: apt-get install faketime)")
    })?;
    Ok(vec![
        ("LD_PRELOAD".to_owned(), library.display().to_string()),
        ("FAKETIME".to_owned(), format!("+{days_ahead}d")),
    ])
}

fn library() -> Option<PathBuf> {
    let below =
        |folder: &str| std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let folders =
        FOLDERS.iter().flat_map(|folder| std::iter::once(PathBuf::from(folder)).chain(below(folder)));
    folders.map(|folder| folder.join(LIBRARY)).find(|library| library.is_file())
}
