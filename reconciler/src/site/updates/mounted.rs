//! Finds and reads the `garage.toml` that a Pod mounts.

use k8s_openapi::api::core::v1::PodSpec;

use crate::observe::KubernetesView;
use crate::site::render::config::KEY;

/// The object that holds the `garage.toml` of a Pod. It is a Secret when the file contains a Consul token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source<'a> {
    ConfigMap(&'a str),
    Secret(&'a str),
}

impl<'a> Source<'a> {
    pub(crate) fn of(pod: &'a PodSpec) -> Option<Self> {
        let volume = pod.volumes.iter().flatten().find(|volume| volume.name == "config")?;
        let map = volume.config_map.as_ref().map(|map| Self::ConfigMap(&map.name));
        map.or_else(|| volume.secret.as_ref()?.secret_name.as_deref().map(Self::Secret))
    }

    pub(crate) fn text(self, view: &KubernetesView) -> Option<&str> {
        match self {
            Self::ConfigMap(name) => view.config_maps.get(name)?.data.as_ref()?.get(KEY).map(String::as_str),
            Self::Secret(name) => {
                std::str::from_utf8(&view.secrets.get(name)?.data.as_ref()?.get(KEY)?.0).ok()
            }
        }
    }
}

/// The value of a top-level key of garage.toml, as it is written. Both operators write one such key on each line.
pub(crate) fn setting<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let mut pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs.find(|(name, _)| name.trim() == key).map(|(_, value)| value.trim())
}
