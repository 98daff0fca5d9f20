//! U10: moves the files of a metadata directory into a subdirectory, or back. The key leaves first and returns last, so the old
//! identity never starts without its database.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::change::{NODE_KEY, create, databases, move_entry, names, require, require_stopped, space};
use super::read::{at, has, identity};
use holdfast_reconciler::operations::replace_disk::helper_pod::task::Aside;

pub(crate) fn set_aside(files: &Aside) -> io::Result<()> {
    let metadata = Path::new(&files.metadata);
    let aside = metadata.join(&files.directory);
    require_stopped(metadata)?;
    if has(metadata, NODE_KEY)? {
        require(
            identity(metadata)? == Some(files.identity),
            format_args!("The metadata directory does not have the identity {}.", files.identity),
        )?;
        require(
            !has(&aside, NODE_KEY)?,
            format_args!("{} in the metadata directory already has an identity.", files.directory),
        )?;
        let used =
            databases(metadata)?.iter().map(|name| kib_of(&metadata.join(name))).sum::<io::Result<u128>>()?;
        let (free, _) = space(metadata)?;
        require(
            free > used,
            format_args!(
                "The new database may need {used} KiB beside the old one, but the metadata disk has {free} KiB free."
            ),
        )?;
        create(&aside)?;
        move_entry(NODE_KEY, metadata, &aside)?;
    } else {
        require(
            has(&aside, NODE_KEY)?,
            "The metadata directory has no identity. Mount the member's metadata disk.",
        )?;
    }
    // The marker file is hidden.
    let stays =
        |name: &str| name.starts_with('.') || name == "lost+found" || name.starts_with("before-rebuild-");
    names(metadata)?
        .iter()
        .filter(|name| !stays(name))
        .try_for_each(|name| move_entry(name, metadata, &aside))
}

pub(crate) fn put_back(files: &Aside) -> io::Result<()> {
    let metadata = Path::new(&files.metadata);
    let aside = metadata.join(&files.directory);
    if !has(&aside, NODE_KEY)? {
        return Ok(());
    }
    require(
        !has(metadata, NODE_KEY)?,
        "Garage has already created a new identity in the metadata directory.",
    )?;
    names(&aside)?
        .iter()
        .filter(|name| *name != NODE_KEY)
        .try_for_each(|name| move_entry(name, &aside, metadata))?;
    move_entry(NODE_KEY, &aside, metadata)?;
    fs::remove_dir(&aside).map_err(|error| at(&aside, &error))
}

/// The space that a file or a directory takes.
fn kib_of(path: &Path) -> io::Result<u128> {
    let found = fs::symlink_metadata(path).map_err(|error| at(path, &error))?;
    let entries = if found.is_dir() { names(path)? } else { Vec::new() };
    let below = entries.iter().map(|name| kib_of(&path.join(name))).sum::<io::Result<u128>>()?;
    Ok(u128::from(found.blocks()) / 2 + below)
}
