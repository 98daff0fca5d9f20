//! Checks `rclone.conf` and the environment, and finds the values that no message may have.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::Write as _;
use std::path::Path;

use holdfast_crds::operations::off_site::DESTINATION;
use holdfast_crds::text::encoding;
use tempfile::NamedTempFile;

use super::rclone::Rclone;
use super::{Args, Result, Stop};

/// The options of each remote.
pub(super) type Remotes = BTreeMap<String, BTreeMap<String, String>>;

/// The remote that is made from the Secret of a GarageKey.
const GENERATED: &str = "holdfast-site";
/// How the variables begin with which rclone would list only some objects, or copy none.
const FILTERS: [&str; 12] = [
    "INCLUDE",
    "EXCLUDE",
    "FILTER",
    "FILES_FROM",
    "MIN_AGE",
    "MAX_AGE",
    "MIN_SIZE",
    "MAX_SIZE",
    "MAX_DEPTH",
    "HASH_FILTER",
    "METADATA_",
    "DRY_RUN",
];
/// Parts of the names of options whose values are secret.
const SECRET: [&str; 8] = ["pass", "secret", "key", "token", "sas_url", "credentials", "cookie", "headers"];

pub(super) fn rclone(args: &Args, needs_site: bool) -> Result<Rclone> {
    let variables: Vec<(String, String)> = std::env::vars_os()
        .filter_map(|(name, value)| {
            Some((name.to_str()?.strip_prefix("RCLONE_")?.to_owned(), value.into_string().ok()?))
        })
        .collect();
    if let Some((name, _)) = variables.iter().find(|(name, _)| FILTERS.iter().any(|it| name.starts_with(it)))
    {
        return Err(Stop::refused(format!(
            "RCLONE_{name} is set, so objects would look deleted or stay uncopied. Remove that variable."
        )));
    }
    let is_in_pod = args.private_directory.is_some();
    let bytes = fs::read(&args.config).map_err(|error| {
        Stop::refused(if is_in_pod {
            "The Secret in spec.offSiteCopy.secretName does not exist, or has no entry rclone.conf. Create it.".to_owned()
        } else {
            format!("{} cannot be read: {error}. Name the configuration of rclone with --config.", args.config.display())
        })
    })?;
    let mut text = encoding::decode(&bytes)
        .map_err(|error| Stop::refused(format!("rclone.conf {error}.")))?
        .into_owned();
    let key = args.key_directory.as_deref().filter(|_| needs_site);
    text.extend(key.map(site_remote).transpose()?);
    // Credentials go into a file, because a verbose rclone logs its variables. It stores renewed tokens there.
    let mut private = None;
    if is_in_pod || text.as_bytes() != bytes {
        let mut file =
            NamedTempFile::new_in(args.private_directory.clone().unwrap_or_else(std::env::temp_dir))?;
        file.write_all(text.as_bytes())?;
        private = Some(file);
    }
    let site = if key.is_some() { GENERATED } else { "site" };
    let mut rclone =
        Rclone::new(&args.rclone, private.as_ref().map_or(&*args.config, NamedTempFile::path), site);
    (rclone.private, rclone.unnamed) = (private, args.bucket_id.clone());
    let remotes = rclone.remotes()?;
    check(&remotes, needs_site.then_some(site), is_in_pod)
        .map_err(|why| Stop::refused(format!("{why}. Correct rclone.conf.")))?;
    rclone.secrets = secrets(remotes.into_values().flatten().chain(variables));
    Ok(rclone)
}

fn site_remote(directory: &Path) -> Result<String> {
    let mut section = format!("\n[{GENERATED}]\ntype = s3\nprovider = Other\n");
    for entry in ["endpoint", "region", "access-key-id", "secret-access-key"] {
        let value = fs::read_to_string(directory.join(entry)).map_err(|error| {
            Stop::failed(format!("The entry {entry} of the GarageKey's Secret cannot be read: {error}."))
        })?;
        section.extend([&entry.replace('-', "_"), " = ", value.trim(), "\n"]);
    }
    Ok(section)
}

pub(super) fn check(
    remotes: &Remotes,
    site: Option<&str>,
    is_in_pod: bool,
) -> std::result::Result<(), String> {
    let unfilled: Vec<&str> = remotes
        .values()
        .flatten()
        .filter(|(_, value)| value.contains("CHANGE-ME"))
        .map(|(name, _)| &**name)
        .collect();
    if !unfilled.is_empty() {
        return Err(format!("These options still have a placeholder: {}", unfilled.join(", ")));
    }
    if let Some(name) = ["copy"].into_iter().chain(site).find(|name| !remotes.contains_key(*name)) {
        return Err(format!("The remote [{name}] is missing"));
    }
    // A directory of the Pod would disappear with it. Without its colon, a remote is such a directory.
    let target = remotes.get("copy").and_then(|it| it.get("remote")).map_or("", String::as_str);
    let is_local =
        |name: &str| remotes.get(name).and_then(|it| it.get("type")).is_some_and(|it| it == "local");
    let remote = target.split_once(':').filter(|_| !target.starts_with('/'));
    let path = match remote.map(|(name, path)| (name.split(',').next().unwrap_or_default(), path)) {
        Some((name, _)) if !remotes.contains_key(name) => {
            return Err(format!("The remote of [copy] names [{name}], which is missing"));
        }
        Some((name, _)) if Some(name) == site => {
            return Err("The remote of [copy] is the site itself".to_owned());
        }
        Some((name, path)) if is_local(name) => path,
        Some(_) => return Ok(()),
        None => target,
    };
    if Path::new(path).starts_with(if is_in_pod { DESTINATION } else { "/" }) {
        return Ok(());
    }
    Err(format!(
        "The remote of [copy] is {target:?}, which is not a destination such as destination:BUCKET/DIRECTORY"
    ))
}

/// The longest first. A token can be JSON, and an address can have a password.
pub(super) fn secrets(options: impl Iterator<Item = (String, String)>) -> Vec<String> {
    let mut all = Vec::new();
    for (name, value) in options {
        all.extend(
            value
                .split_once("://")
                .and_then(|(_, rest)| rest.rsplit_once('@'))
                .map(|(user, _)| user.to_owned()),
        );
        if SECRET.iter().any(|it| name.to_lowercase().contains(it)) && !["true", "false"].contains(&&*value) {
            all.extend(value.split(['"', '&', '?']).filter(|part| part.len() >= 16).map(str::to_owned));
            all.push(value);
        }
    }
    all.retain(|it| it.len() >= 4);
    all.sort_by_key(|it| std::cmp::Reverse(it.len()));
    all
}

/// Keeps another command on this machine from writing with the same configuration.
pub(super) fn lock(config: &Path) -> Result<File> {
    let file = File::open(config)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Stop::failed(format!(
            "Another run or restore uses {}. Wait until it has ended.",
            config.display()
        ))),
        Err(TryLockError::Error(error)) => Err(error.into()),
    }
}
