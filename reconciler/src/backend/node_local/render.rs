//! A pool's DaemonSet.

use holdfast_crds::names::{self, SCHEDULING_GATE, annotation};
use serde_json::{Map, Value, json};

use crate::act::{Kind, Object};
use crate::site::desired::model::{Pool, Site};
use crate::site::render::config::MemberConfig;
use crate::site::render::labels;
use crate::site::render::pod::{self, Mounted, Parts, Volumes};

/// Where the marker of volume `V` is mounted: `<this>/V`.
pub(crate) const MARKERS: &str = "/var/run/garage-volume-markers";

/// Renders a pool's DaemonSet with this activation token.
pub(crate) fn daemon_set(
    site: &Site,
    pool: &Pool,
    config: &MemberConfig,
    secrets: &Mounted,
    token: &str,
) -> Object {
    let id = &site.id;
    let activation_label = id.activation_label(&pool.name);
    let labels = labels::pool(id, &pool.name);
    Object::new(
        Kind::DaemonSet,
        json!({
            "metadata": {
                "name": names::daemon_set_name(&id.name, &pool.name),
                "namespace": id.namespace,
                "labels": labels,
                "annotations": {
                    annotation::workload::ACTIVATION_LABEL: activation_label,
                    annotation::workload::ACTIVATION_VALUE: token,
                    annotation::workload::DISK_LAYOUT: pool.disks.to_annotation(),
                },
                "ownerReferences": labels::owner(id),
            },
            "spec": {
                "selector": { "matchLabels": labels::pool_selector(id, &pool.name) },
                "updateStrategy": { "type": "OnDelete" },
                "template": template(site, pool, config, secrets, &activation_label, token),
            },
        }),
    )
}

fn template(
    site: &Site,
    pool: &Pool,
    config: &MemberConfig,
    secrets: &Mounted,
    activation_label: &str,
    token: &str,
) -> Value {
    let mut placement = Map::new();
    placement.insert("nodeSelector".into(), json!({ activation_label: token }));
    placement.insert("schedulingGates".into(), json!([{ "name": SCHEDULING_GATE }]));
    let parts = Parts {
        readiness_probe: None,
        image: &pool.image,
        launch: &site.launch(),
        template: &pool.template,
        config,
        secrets,
        volumes: volumes(pool, config, secrets),
        placement,
        labels: labels::pool(&site.id, &pool.name),
    };
    let mut template = pod::template(site, &parts);
    let annotations = &mut template["metadata"]["annotations"];
    annotations[annotation::workload::ACTIVATION_LABEL] = activation_label.into();
    annotations[annotation::workload::ACTIVATION_VALUE] = token.into();
    template
}

fn volumes(pool: &Pool, config: &MemberConfig, secrets: &Mounted) -> Volumes {
    let mut volumes = Volumes::with_config(config);
    for volume in pool.volumes() {
        volumes.add(
            &volume.name,
            &volume.mount,
            false,
            json!({ "hostPath": { "path": volume.host_path, "type": volume.host_path_type } }),
        );
    }
    for file in &secrets.files {
        volumes.add(
            file.volume,
            file.mount,
            true,
            json!({ "secret": { "secretName": file.secret, "items": [{ "key": file.key, "path": file.path, "mode": file.mode }] } }),
        );
    }
    // A disk that is not mounted leaves no marker, and the Pod does not start (N7).
    for volume in pool.volumes().iter().filter(|volume| volume.has_marker()) {
        volumes.add(
            &format!("verify-{}", volume.name),
            &format!("{MARKERS}/{}", volume.name),
            true,
            json!({ "hostPath": { "path": volume.marker(), "type": "File" } }),
        );
    }

    volumes
}
