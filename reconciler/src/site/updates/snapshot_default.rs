//! Gives a new site automatic metadata snapshots, and leaves the configuration of a running site as it is (N91).

use std::collections::BTreeSet;

use holdfast_crds::reports::snapshots::DEFAULT_INTERVAL;
use holdfast_crds::resources::v1beta2::GarageCluster;

use super::running_config::{self, Source};
use super::upgrade::mount_of;
use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::desired::toml::quoted;
use crate::site::render::config::KEY;
use crate::site::render::pod::Mounted;
use crate::site::resources::secrets::{self, Ready};

/// The key in garage.toml.
pub(crate) const INTERVAL: &str = "metadata_auto_snapshot_interval";
const DIRECTORY: &str = "metadata_snapshots_dir";

/// Whether the spec leaves the interval to the operator. An empty one turns snapshots off.
pub(crate) fn is_unset(cluster: &GarageCluster) -> bool {
    cluster.spec.storage.as_ref().is_some_and(|storage| storage.metadata_auto_snapshot_interval.is_none())
}

/// The site with the default, where the names of its Secrets depend on that: with a Consul token.
pub(crate) fn other_form(site: &Site, cluster: &GarageCluster) -> Option<Site> {
    (is_unset(cluster) && !site.secrets.consul.is_empty()).then(|| with_default(site))
}

fn with_default(site: &Site) -> Site {
    let mut site = site.clone();
    add(&mut site);
    site
}

/// The line goes where an interval from the spec would, so that writing the default into the spec restarts nothing.
fn add(site: &mut Site) {
    let lines = &mut site.toml.after_consistency_mode;
    let before =
        lines.iter().take_while(|(key, _)| ["metadata_fsync", "data_fsync", DIRECTORY].contains(key));
    lines.insert(before.count(), (INTERVAL, quoted(DEFAULT_INTERVAL)));
    site.has_default_snapshots = true;
}

/// How to ask the backends about the workloads of a site.
pub(crate) struct Workloads {
    /// The names of their configurations.
    pub(crate) configuration_names: fn(&Site, &Ready) -> Vec<String>,
    pub(crate) disks: fn(&Site) -> Vec<Disks<'_>>,
}

/// Where one workload can write.
pub(crate) struct Disks<'a> {
    /// Its lines of garage.toml that replace the site's.
    pub(crate) own_settings: &'a [(&'static str, String)],
    pub(crate) mounts: Vec<String>,
}

/// Applies the default unless the site already runs without it. Runs after everything else that changes garage.toml.
pub(crate) fn keep(site: &mut Site, view: &KubernetesView, workloads: &Workloads) {
    if !is_unset(&view.cluster) || !has_usable_directories(site, workloads) {
        return;
    }
    let has_interval = |text: &str| running_config::setting(text, INTERVAL).is_some();
    let mounted: BTreeSet<Source<'_>> = running_config::sources(view).collect();
    let readable: Vec<&str> = mounted.iter().filter_map(|source| source.text(view)).collect();
    let applies = if mounted.is_empty() {
        stored(view).all(has_interval)
    } else if readable.is_empty() {
        // The objects were deleted, but the name of each is a hash of its text.
        let names = names(&with_default(site), view, workloads);
        let is_named = |(Source::ConfigMap(name) | Source::Secret(name)): &Source<'_>| {
            names.iter().any(|known| known == name)
        };
        mounted.iter().any(is_named)
    } else {
        readable.into_iter().all(has_interval)
    };
    if applies {
        add(site);
    }
}

/// Every garage.toml of the site, mounted or not.
fn stored(view: &KubernetesView) -> impl Iterator<Item = &str> {
    let maps = view.config_maps.values().filter_map(|map| map.data.as_ref()?.get(KEY).map(String::as_str));
    maps.chain(view.secrets.keys().filter_map(|name| Source::Secret(name).text(view)))
}

fn names(site: &Site, view: &KubernetesView, workloads: &Workloads) -> Vec<String> {
    let annotations = view.cluster.metadata.annotations.clone().unwrap_or_default();
    let ready = match secrets::plan(site, &annotations, &view.secrets, &[0; 32], "") {
        secrets::Plan::Ready(ready, _) => ready,
        _ => Ready { mounted: Mounted { files: Vec::new() }, token_key: None, consul_token: None },
    };
    (workloads.configuration_names)(site, &ready)
}

/// After each snapshot Garage deletes other entries of the directory (G62), so it must be a subdirectory of a disk.
fn has_usable_directories(site: &Site, workloads: &Workloads) -> bool {
    let find = |lines: &[(&str, String)]| {
        let (_, value) = lines.iter().find(|(key, _)| *key == DIRECTORY)?;
        Some(serde_json::from_str::<String>(value).unwrap_or_default())
    };
    let shared = find(&site.toml.after_consistency_mode);
    (workloads.disks)(site).iter().all(|disks| {
        let directory = find(disks.own_settings).or_else(|| shared.clone());
        directory.is_none_or(|directory| mount_of(&disks.mounts, &directory).is_some())
    })
}
