//! V48: warns about settings with which the sites of a federation do not connect.

use serde_json::Value;

use super::resources::Slip;
use super::{StoredSite, ascii};
use crate::ids::Quoted;

fn slip(path: &[&str], message: String) -> Slip {
    Slip { path: path.iter().map(|key| (*key).to_owned()).collect(), message: ascii(message) }
}

/// Those that need no object but the GarageCluster. It knows the zone of the Writer only from its status.
pub(crate) fn federation_slips(object: &Value) -> Vec<Slip> {
    let list = |value: &'_ Value| value.as_array().cloned().unwrap_or_default();
    let (spec, mut found) = (&object["spec"], Vec::new());
    for (index, entry) in list(&spec["remoteClusters"]).iter().enumerate() {
        let url = entry["connection"]["adminApiEndpoint"].as_str().unwrap_or_default().trim();
        let has_scheme = ["http://", "https://"].iter().any(|it| url.to_ascii_lowercase().starts_with(it));
        // A placeholder can stand for the scheme too. The value may contain a password.
        if !has_scheme && !url.is_empty() && !url.starts_with('$') {
            found.push(slip(
                &["spec", "remoteClusters", &index.to_string(), "connection", "adminApiEndpoint"],
                format!(
                    "spec.remoteClusters[{index}].connection.adminApiEndpoint does not start with http:// or https://, so that site \
                     is not connected; add the scheme"
                ),
            ));
        }
    }
    let zone = zone_or_default(spec["zone"].as_str());
    let is_writer_here = |site: &Value| site["role"] == "Writer" && site["zone"] == zone;
    if spec["layoutManagement"]["siteRole"] == "Follower"
        && list(&object["status"]["federation"]["others"]).iter().any(is_writer_here)
    {
        let message = format!("spec.zone {} is the zone of the Writer; give each site its own", Quoted(zone));
        found.push(slip(&["spec", "zone"], message));
    }
    found
}

fn zone_or_default(zone: Option<&str>) -> &str {
    zone.filter(|it| !it.is_empty()).unwrap_or("default")
}

/// The namespace and name of the GarageCluster that [`external_node_warning`] needs for this object.
pub fn site_of_external_node(object: &Value) -> Option<(&str, &str)> {
    let spec = &object["spec"];
    let is_external =
        object["kind"] == "GarageNode" && spec["external"].is_object() && spec["gateway"] != true;
    object["metadata"]["namespace"].as_str().zip(spec["clusterRef"]["name"].as_str()).filter(|_| is_external)
}

/// The warning for an external GarageNode in the zone of its Writer. A new Follower meets the Writer first in this object.
pub fn external_node_warning(object: &Value, site: &StoredSite) -> Option<String> {
    let zone = zone_or_default(site.cluster.spec.zone.as_deref());
    (object["spec"]["zone"] == zone && object["status"]["inLayout"] != true).then(|| {
        ascii(format!(
            "spec.zone {} is the zone of the Writer, so this node gets no role; give its site another spec.zone, and apply the \
             objects that it prints then",
            Quoted(zone)
        ))
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn an_endpoint_without_a_scheme_is_named_but_not_repeated() {
        let urls = ["HTTP://a", "user:secret@b:3903", "${ENDPOINT}", " https://c", "d:3903/?to=http://e"];
        let entries = urls.map(|url| json!({"connection": {"adminApiEndpoint": url}}));
        let slips = federation_slips(&json!({"spec": {"remoteClusters": entries}}));
        assert_eq!(slips.iter().map(|it| it.path[2].as_str()).collect::<Vec<_>>(), ["1", "4"]);
        assert!(!slips[0].message.contains("secret"));
    }

    #[test]
    fn a_follower_in_the_zone_of_the_writer_is_named_on_both_sites() {
        let status = json!({"federation": {"others": [{"role": "Writer", "zone": "east"}]}});
        let cluster = json!({"metadata": {"name": "store"}, "spec": {"zone": "east"}});
        let writer = StoredSite { cluster: serde_json::from_value(cluster).unwrap(), nodes: Vec::new() };
        for (zone, is_named) in [("east", true), ("west", false)] {
            let spec = json!({"zone": zone, "layoutManagement": {"siteRole": "Follower"}});
            assert_eq!(!federation_slips(&json!({"spec": spec, "status": status})).is_empty(), is_named);
            assert_eq!(external_node_warning(&json!({"spec": {"zone": zone}}), &writer).is_some(), is_named);
        }
    }
}
