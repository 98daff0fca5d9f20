//! Locates the programs of the test environment: those that `tests/assets.sh` built, or those in the directory `HOLDFAST_PROGRAMS`.

use std::path::PathBuf;

use crate::error::{Error, Result};

/// The Kubernetes of the soak; `tests/assets.sh` builds it.
pub const KUBERNETES: &str = "1.37.2";
/// The default Garage version.
pub const GARAGE: &str = "2.5.0";
/// The Prometheus that runs the chart's queries, and whose promtool tests its alerts.
pub(crate) const PROMETHEUS: &str = "3.13.5";
/// The cert-manager that `make soak` tests with.
pub(crate) const CERT_MANAGER: &str = "1.21.3";
/// The version of `fluxcd/pkg/ssa` in `tests/flux`.
const FLUX: &str = "0.87.0";
/// The mdBook that builds the documentation.
pub(crate) const MDBOOK: &str = "0.5.2";
/// The oldest Garage that the operator supports.
pub const OLDEST_GARAGE: &str = "2.0.0";
/// The version of the stand-in for [`GARAGE`], which is also a tag of its image.
const STAND_IN_VERSION: &str = "2.2.0";

/// `${XDG_CACHE_HOME:-~/.cache}/garage-holdfast`
pub fn cache_folder() -> Result<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let cache =
        set("XDG_CACHE_HOME").or_else(|| set("HOME").map(|home| home.join(".cache"))).ok_or_else(|| {
            Error::other("neither XDG_CACHE_HOME nor HOME is set: where are the bed's binaries?")
        })?;
    Ok(cache.join("garage-holdfast"))
}

/// A binary of the control plane, such as `kube-apiserver`, of a version.
pub fn control_plane(binary: &str, version: &str) -> Result<PathBuf> {
    chosen(binary).map_or_else(|| whole(&format!("controlplane-{version}"), binary), Ok)
}

/// The version and the binary of the Garage that `tests/programs.sh` chose.
pub fn chosen_garage() -> Option<(String, PathBuf)> {
    let version = std::fs::read_to_string(chosen("garage.version")?).ok()?;
    Some((version.trim().to_owned(), chosen("garage")?))
}

/// The version of the Kubernetes to run: the one that `tests/programs.sh` chose, that of `HOLDFAST_KUBERNETES`, or [`KUBERNETES`].
pub(crate) fn kubernetes() -> String {
    let chosen = chosen("kubernetes.version").and_then(|file| std::fs::read_to_string(file).ok());
    let asked = chosen.or_else(|| std::env::var("HOLDFAST_KUBERNETES").ok());
    asked.map_or_else(|| KUBERNETES.to_owned(), |version| version.trim().to_owned())
}

/// `make demo`, the first two tiers and the suites on real kubelets run prebuilt programs.
fn chosen(file: &str) -> Option<PathBuf> {
    let directory = std::env::var_os("HOLDFAST_PROGRAMS")?;
    Some(PathBuf::from(directory).join(file)).filter(|path| path.exists())
}

/// The prebuilt Garage that the second tier runs in place of [`GARAGE`], which would have to be compiled.
fn stand_in() -> Option<PathBuf> {
    std::env::var_os("HOLDFAST_GARAGE_STAND_IN").filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// The versions that a test of every supported Garage runs, newest first. Only the soak has the oldest.
pub fn garages() -> Vec<&'static str> {
    if stand_in().is_some() { vec![GARAGE] } else { vec![GARAGE, OLDEST_GARAGE] }
}

/// The version from which a test upgrades to [`GARAGE`]. In the second tier, only the tag of the image differs.
pub fn earlier_garage() -> &'static str {
    if stand_in().is_some() { STAND_IN_VERSION } else { OLDEST_GARAGE }
}

/// Whether an image runs a Garage before 2.3.0. That stores no lifecycle rules from its Admin API, and imports only keys of its own format.
pub fn is_before_2_3(image: &str) -> bool {
    // Without a conda client, the stand-in is the newest Garage itself.
    let is_prebuilt = chosen_garage().is_some_and(|(version, _)| version == STAND_IN_VERSION);
    is_prebuilt || image.ends_with(OLDEST_GARAGE)
}

/// Garage of a version.
pub fn garage(version: &str) -> Result<PathBuf> {
    if let Some(program) = stand_in() {
        let only_in_the_soak = || Error::other(format!("Garage {version} runs only in the soak"));
        return [GARAGE, STAND_IN_VERSION].contains(&version).then_some(program).ok_or_else(only_in_the_soak);
    }
    whole(&format!("garage-{version}"), "garage").map_err(|error| match error {
        Error::NoAsset(path) => {
            Error::other(format!("{} is missing: run `tests/assets.sh garage {version}`", path.display()))
        }
        other => other,
    })
}

/// [`GARAGE`], optimized as a whole; built by `tests/assets.sh bench`.
pub(crate) fn optimized_garage() -> Result<PathBuf> {
    whole(&format!("garage-{GARAGE}-release"), "garage").map_err(|error| match error {
        Error::NoAsset(path) => Error::other(format!(
            "{} is missing: run `tests/assets.sh bench` (once, about 12 minutes)",
            path.display()
        )),
        other => other,
    })
}

/// A binary of Prometheus: `promtool` or `prometheus`.
pub fn prometheus(binary: &str) -> Result<PathBuf> {
    chosen(binary).map_or_else(|| whole(&format!("prometheus-{PROMETHEUS}"), binary), Ok)
}

/// The program `cert-manager`, or its directory `crds`; built by `tests/assets.sh cert-manager`.
pub fn cert_manager(file: &str) -> Result<PathBuf> {
    whole(&format!("cert-manager-{CERT_MANAGER}"), file).map_err(|error| match error {
        Error::NoAsset(path) => {
            Error::other(format!("{} is missing: run `tests/assets.sh cert-manager`", path.display()))
        }
        other => other,
    })
}

/// The program of `tests/flux`.
pub fn flux() -> Result<PathBuf> {
    whole(&format!("flux-{FLUX}"), "flux")
}

/// The built checkout of the last release, which `HOLDFAST_RELEASE` names.
pub fn last_release() -> Result<PathBuf> {
    let checkout = std::env::var_os("HOLDFAST_RELEASE").map(PathBuf::from);
    checkout.ok_or_else(|| Error::other("HOLDFAST_RELEASE is not set: run `make soak PART=upgrade`"))
}

/// `mdbook`.
pub fn mdbook() -> Result<PathBuf> {
    whole(&format!("mdbook-{MDBOOK}"), "mdbook")
}

fn whole(asset: &str, binary: &str) -> Result<PathBuf> {
    let path = cache_folder()?.join("assets").join(asset).join(binary);
    if path.exists() { Ok(path) } else { Err(Error::NoAsset(path)) }
}
