//! The chart, rendered by the real helm.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use serde::Deserialize as _;
use serde_json::Value;

use crate::bed::daemon::GO_SETTINGS;
use crate::bed::{assets, tools};
use crate::error::{Doing as _, Error, Result};

/// If this variable is set, a test passes without checking anything when Helm, Prometheus or mdBook is missing. Only `make check`
/// sets it, so that it works before `make assets`.
pub const SKIP_MISSING_TOOLS: &str = "HOLDFAST_SKIP_MISSING_TOOLS";

/// Values that switch on everything that is off by default.
pub const EVERYTHING: &[&str] = &[
    "networkPolicy.enabled=true",
    "metrics.podMonitor.enabled=true",
    "metrics.serviceMonitor.enabled=true",
    "metrics.prometheusRule.enabled=true",
    "metrics.dashboard.enabled=true",
];

/// Runs `helm template` with values as `--set-json` takes them, and returns the objects. `None` if Helm is missing and
/// [`SKIP_MISSING_TOOLS`] is set.
///
/// # Errors
/// Helm's error, for example by the schema.
pub fn template(values: &[&str]) -> Result<Option<Vec<Value>>> {
    // Many tests ask for the same values, and Helm needs a second for each rendering.
    static RENDERED: Mutex<BTreeMap<String, Vec<Value>>> = Mutex::new(BTreeMap::new());
    let rendered = || RENDERED.lock().unwrap_or_else(PoisonError::into_inner);
    let key = format!("{values:?}");
    if let Some(objects) = rendered().get(&key) {
        return Ok(Some(objects.clone()));
    }
    let objects = template_of(&tools::chart(), values)?;
    rendered().extend(objects.clone().map(|objects| (key, objects)));
    Ok(objects)
}

/// The same of a copy of the chart.
///
/// # Errors
/// Helm's error.
pub fn template_of(chart: &Path, values: &[&str]) -> Result<Option<Vec<Value>>> {
    let Some(helm) = built(assets::control_plane("helm", assets::KUBERNETES))? else { return Ok(None) };
    let mut command = Command::new(helm);
    command.envs(GO_SETTINGS);
    command.args(["template", "garage-holdfast"]).arg(chart).args(["--namespace", "holdfast-system"]);
    for value in values {
        command.args(["--set-json", value]);
    }
    let output = command.output().doing(|| "running helm")?;
    if !output.status.success() {
        return Err(Error::other(String::from_utf8_lossy(&output.stderr).into_owned()));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let documents = serde_norway::Deserializer::from_str(&text);
    let read: std::result::Result<Vec<Value>, _> = documents.map(Value::deserialize).collect();
    let read = read.map_err(|error| Error::other(format!("helm's output: {error}")))?;
    Ok(Some(read.into_iter().filter(|document| !document.is_null()).collect()))
}

/// The chart as `helm package` makes it, in a folder.
///
/// # Errors
/// Helm's error.
pub fn package(into: &Path) -> Result<Option<std::path::PathBuf>> {
    let Some(helm) = built(assets::control_plane("helm", assets::KUBERNETES))? else { return Ok(None) };
    let output =
        Command::new(helm).arg("package").arg(tools::chart()).arg("--destination").arg(into).output();
    let output = output.doing(|| "running helm")?;
    if !output.status.success() {
        return Err(Error::other(String::from_utf8_lossy(&output.stderr).into_owned()));
    }
    let made =
        std::fs::read_dir(into).doing(|| "reading what helm made")?.filter_map(std::result::Result::ok);
    let archive = made.map(|entry| entry.path()).find(|path| path.extension().is_some_and(|e| e == "tgz"));
    archive.map(Some).ok_or_else(|| Error::other("helm package made no archive".to_owned()))
}

/// A program from `tests/assets.sh`. A missing one is an error, or `None` if [`SKIP_MISSING_TOOLS`] is set.
pub fn built(binary: Result<std::path::PathBuf>) -> Result<Option<std::path::PathBuf>> {
    match binary {
        Ok(binary) => Ok(Some(binary)),
        Err(error) if std::env::var_os(SKIP_MISSING_TOOLS).is_some() => {
            eprintln!("skipped: {error}");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// The objects of a kind.
pub fn of_kind<'d>(documents: &'d [Value], kind: &str) -> Vec<&'d Value> {
    documents.iter().filter(|document| document["kind"] == kind).collect()
}
