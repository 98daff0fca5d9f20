//! The Pod of a member. A backend supplies its disks and its placement.

use holdfast_crds::names::DiskLayout;
use holdfast_crds::names::label;
use holdfast_crds::names::{annotation, h16};
use holdfast_crds::storage::claims::METADATA_MOUNT;
use holdfast_crds::storage::watch;
use serde_json::{Map, Value, json};

use super::config::{KEY, MemberConfig};
use super::{NO_TOKEN, disk_check, disk_watch, engine, labels};
use crate::site::desired::model::{Launch, LayoutSwitch, PodTemplate, Site};

/// One file of a Secret in a Pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SecretFile {
    /// Name of the volume.
    pub volume: &'static str,
    /// Directory in the Pod.
    pub mount: &'static str,
    /// Name of the Secret.
    pub secret: String,
    /// Key in it.
    pub key: &'static str,
    /// File name in the directory.
    pub path: &'static str,
    /// Mode.
    pub mode: u32,
    /// Environment variable that carries it too.
    pub env: Option<&'static str>,
}

/// What the Pods mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mounted {
    /// In the order of the volumes and of the environment.
    pub files: Vec<SecretFile>,
}

/// Environment variables that a user cannot set; their `_FILE` forms neither.
pub(crate) const RESERVED_ENV: [&str; 8] = [
    "GARAGE_NODE_HOST",
    "RUST_LOG",
    "GARAGE_LOG_TO_SYSLOG",
    "GARAGE_LOG_TO_JOURNALD",
    "GARAGE_RPC_SECRET",
    "GARAGE_ADMIN_TOKEN",
    "GARAGE_METRICS_TOKEN",
    "GARAGE_CONFIG_FILE",
];

/// Garage's default filter without the modules that log a request's URL, which has the signature if it is presigned (N204). Garage 2.5
/// also logs it in the warning about a failed request.
const LOG_FILTER: &str =
    "netapp=info,garage=info,garage_api_common::generic_server=error,garage_web::web_server=warn";

/// The revision of the operator's defaults. Raising it restarts every member and gateway once (N205).
pub(crate) const DEFAULTS: &str = "2";

/// For this many seconds, a terminating Garage still accepts connections, while the Nodes remove it from their Services (N206).
const DRAIN_SECONDS: i64 = 5;

/// Where Kubernetes mounts the token of the ServiceAccount, unless a container has another volume there.
const TOKEN_MOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The init container, and the subcommand of this program that runs in it.
pub const POSTPONE_LIFECYCLE: &str = "postpone-lifecycle";

/// The init container that moves Garage's layout file while the replication factor changes.
const SWITCH_LAYOUT: &str = "holdfast-switch-layout";
/// What root needs to replace a file in a directory of another owner, and to give it that owner.
const FILE_CAPABILITIES: [&str; 2] = ["CHOWN", "DAC_OVERRIDE"];

/// The settings that an init container takes from Garage's container. Those of the Pod apply to it anyway.
const PROFILES: [&str; 2] = ["seccompProfile", "appArmorProfile"];

/// What a backend decides about a Pod.
pub(crate) struct Parts<'a> {
    /// The image of the `garage` container.
    pub(crate) image: &'a str,
    /// How that container is started.
    pub(crate) launch: &'a Launch,
    /// The user's Pod fields.
    pub(crate) template: &'a PodTemplate,
    /// Its garage.toml.
    pub(crate) config: &'a MemberConfig,
    /// Its Secrets.
    pub(crate) secrets: &'a Mounted,
    /// Its volumes, starting with [`Volumes::with_config`].
    pub(crate) volumes: Volumes,
    /// The fields of the Pod spec that choose its Node.
    pub(crate) placement: Map<String, Value>,
    /// The operator's labels.
    pub(crate) labels: Map<String, Value>,
    /// Only a gateway has one.
    pub(crate) readiness_probe: Option<&'a Value>,
}

impl Parts<'_> {
    fn is_gateway(&self) -> bool {
        self.labels.get(label::TIER).is_some_and(|it| it == label::TIER_GATEWAY)
    }
}

/// Renders the Pod template.
pub(crate) fn template(site: &Site, parts: &Parts<'_>) -> Value {
    let user = parts.template;
    let mut spec = pod_spec(site, parts);
    let mut annotations: Map<String, Value> =
        user.annotations.iter().map(|(k, v)| (k.clone(), json!(v))).collect();
    annotations.insert(annotation::workload::CONFIG_HASH.into(), parts.config.hash.clone().into());
    annotations.insert(annotation::workload::POD_SPEC_HASH.into(), hash(&spec).into());
    annotations.insert(annotation::workload::POD_DEFAULTS.into(), DEFAULTS.into());
    // These come after the hash, so that no Pod becomes outdated when one is added or removed.
    if let Some(image) = &site.own_image {
        // A refusal can last for days, so the lifecycle worker is postponed afterwards.
        let snapshots = (!parts.is_gateway()).then(|| parts.config.snapshot_directory());
        disk_check::add(
            &mut spec,
            site,
            snapshots.as_deref(),
            user.init_containers.len(),
            postpone_lifecycle(site, user, image),
        );
    }
    if let Some(chooser) = &site.engine_chooser {
        engine::add(&mut spec, chooser, postpone_lifecycle(site, user, &chooser.image));
    }
    if site.is_closed {
        annotations.insert(annotation::workload::CLOSED_TO_CLIENTS.into(), "true".into());
    }
    let extras = [&user.init_containers, &user.extra_containers, &user.extra_volumes];
    if extras.iter().any(|list| !list.is_empty()) {
        annotations
            .insert(annotation::workload::POD_EXTRAS_HASH.into(), h16(&json!(extras).to_string()).into());
    }
    json!({
        "metadata": {
            "labels": labels::with_user(&user.labels, parts.labels.clone()),
            "annotations": annotations,
        },
        "spec": spec,
    })
}

/// Identifies Pods with an older configuration. The image, profiles and added capabilities of the operator's containers are excluded:
/// they depend on the operator's release, and upgrading the operator must not make a member outdated.
fn hash(spec: &Value) -> String {
    let mut spec = spec.clone();
    // A Pod that has switched its layout need not restart when the template no longer asks for that.
    if let Some(inits) = spec.get_mut("initContainers").and_then(Value::as_array_mut) {
        inits.retain(|init| init["name"] != SWITCH_LAYOUT);
    }
    for (list, name) in [("initContainers", POSTPONE_LIFECYCLE), ("containers", watch::CONTAINER)] {
        for own in spec
            .get_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
            .filter(|it| it["name"] == name)
        {
            own["image"] = Value::Null;
            own["securityContext"]["capabilities"] = json!({ "drop": ["ALL"] });
            if let Some(context) = own["securityContext"].as_object_mut() {
                context.retain(|key, _| !PROFILES.contains(&key.as_str()));
            }
        }
    }
    h16(&spec.to_string())
}

fn pod_spec(site: &Site, parts: &Parts<'_>) -> Value {
    let Parts { template, launch, volumes, .. } = parts;
    let numbers = site.ports;
    let mut container_ports = vec![
        json!({ "name": "rpc", "containerPort": numbers.rpc, "protocol": "TCP" }),
        json!({ "name": "s3", "containerPort": numbers.s3, "protocol": "TCP" }),
        json!({ "name": "admin", "containerPort": numbers.admin, "protocol": "TCP" }),
    ];
    container_ports
        .extend(numbers.k2v.map(|port| json!({ "name": "k2v", "containerPort": port, "protocol": "TCP" })));
    container_ports
        .extend(numbers.web.map(|port| json!({ "name": "web", "containerPort": port, "protocol": "TCP" })));

    let mut container = Map::new();
    container.insert("name".into(), "garage".into());
    container.insert("image".into(), parts.image.into());
    put(&mut container, "imagePullPolicy", launch.image_pull_policy.clone());
    container.insert("command".into(), json!(["/garage", "server"]));
    container.insert("ports".into(), container_ports.into());
    container.insert("env".into(), env(launch, template, parts.secrets).into());
    put(&mut container, "envFrom", template.env_from.clone());
    put(&mut container, "resources", template.resources.clone());
    put(&mut container, "securityContext", template.container_security_context.clone());
    put(&mut container, "readinessProbe", parts.readiness_probe.cloned());
    container.insert("lifecycle".into(), json!({ "preStop": { "sleep": { "seconds": DRAIN_SECONDS } } }));

    let mut spec = parts.placement.clone();
    let mut volumes = volumes.clone();
    // N204: Garage uses the token only to discover its peers. The user's containers, or those injected for a ServiceAccount, may need it.
    if site.toml.kubernetes_discovery.is_none() {
        if launch.service_account_name.is_none()
            && template.init_containers.is_empty()
            && template.extra_containers.is_empty()
        {
            spec.insert("automountServiceAccountToken".into(), false.into());
        } else {
            volumes.add(NO_TOKEN, TOKEN_MOUNT, true, json!({ "emptyDir": {} }));
        }
    }
    container.insert("volumeMounts".into(), std::mem::take(&mut volumes.mounts).into());
    put(&mut spec, "tolerations", template.tolerations.clone());
    put(&mut spec, "affinity", template.affinity.clone());
    put(&mut spec, "topologySpreadConstraints", template.topology_spread_constraints.clone());
    put(&mut spec, "priorityClassName", template.priority_class_name.clone());
    put(&mut spec, "securityContext", template.security_context.clone());
    put(&mut spec, "serviceAccountName", launch.service_account_name.clone());
    put(&mut spec, "imagePullSecrets", launch.image_pull_secrets.clone());
    // The operator's init container runs last, because a user's may mount the disk that it reads.
    let ours = site.own_image.iter().flat_map(|image| {
        [Some(postpone_lifecycle(site, template, image)), switch_layout(site, template, image)]
            .into_iter()
            .flatten()
    });
    let inits: Vec<Value> = template.init_containers.iter().cloned().chain(ours).collect();
    put(&mut spec, "initContainers", Some(inits).filter(|inits| !inits.is_empty()));
    let mut containers: Vec<Value> =
        std::iter::once(container.into()).chain(template.extra_containers.iter().cloned()).collect();
    let is_watched = !parts.is_gateway() && site.disk_watch.enabled != Some(false);
    if let Some(image) = site.own_image.as_ref().filter(|_| is_watched) {
        let mut watcher = disk_watch::render(
            own_container("", &[], template, image),
            &containers,
            parts.config,
            &site.disk_watch,
        );
        // Only Garage needs the token of its discovery.
        if let Some(mounts) =
            watcher["volumeMounts"].as_array_mut().filter(|_| site.toml.kubernetes_discovery.is_some())
        {
            volumes.add(NO_TOKEN, TOKEN_MOUNT, true, json!({ "emptyDir": {} }));
            mounts.append(&mut volumes.mounts);
        }
        containers.push(watcher);
    }
    spec.insert("containers".into(), containers.into());
    let own_volumes = volumes.volumes.into_iter().chain(template.extra_volumes.iter().cloned());
    spec.insert("volumes".into(), own_volumes.collect());
    Value::Object(spec)
}

/// The init container that keeps a member from undoing changes that were made while it was down (N23).
fn postpone_lifecycle(site: &Site, template: &PodTemplate, image: &str) -> Value {
    let mut args = vec![POSTPONE_LIFECYCLE, METADATA_MOUNT];
    if site.local_days {
        args.push("--local-days");
    }
    own_container(POSTPONE_LIFECYCLE, &args, template, image)
}

/// The init container that sets the layout of another replication factor aside, or restores it (X4).
fn switch_layout(site: &Site, template: &PodTemplate, image: &str) -> Option<Value> {
    let factor = format!("--factor={}", site.factor);
    let mut args = vec!["switch-layout", METADATA_MOUNT, &factor];
    args.extend((site.layout_switch? == LayoutSwitch::Restore).then_some("--restore"));
    Some(own_container(SWITCH_LAYOUT, &args, template, image))
}

/// A container that runs this program on the metadata disk.
fn own_container(name: &str, args: &[&str], template: &PodTemplate, image: &str) -> Value {
    // Use Garage's resources. Other values could raise the Pod's requirements or violate a quota.
    let mut resources = template.resources.clone().unwrap_or_default();
    if let Some(resources) = resources.as_object_mut() {
        resources.retain(|key, _| key == "requests" || key == "limits");
    }
    let mut container = Map::new();
    container.insert("name".into(), name.into());
    container.insert("image".into(), image.into());
    container.insert("imagePullPolicy".into(), "IfNotPresent".into());
    container.insert("args".into(), json!(args));
    put(&mut container, "resources", Some(resources).filter(Value::is_object));
    container.insert("securityContext".into(), as_garage(template));
    container.insert("volumeMounts".into(), json!([{ "name": "metadata", "mountPath": METADATA_MOUNT }]));
    container.into()
}

/// Garage's user, with no right that Garage does not have.
fn as_garage(template: &PodTemplate) -> Value {
    let of_container = template.container_security_context.as_ref();
    let of_pod = template.security_context.as_ref();
    let setting =
        |key: &str| of_container.and_then(|it| it.get(key)).or_else(|| of_pod.and_then(|it| it.get(key)));
    let mut context = Map::new();
    for key in ["runAsUser", "runAsGroup", "runAsNonRoot", "seLinuxOptions"] {
        put(&mut context, key, setting(key).cloned());
    }
    for key in PROFILES {
        put(&mut context, key, of_container.and_then(|it| it.get(key)).cloned());
    }
    // Garage's image sets no user, but the operator's does. If root is forbidden, the user comes from an unknown image.
    if setting("runAsUser").is_none() && setting("runAsNonRoot") != Some(&Value::Bool(true)) {
        context.insert("runAsUser".into(), 0.into());
    }
    context.insert("allowPrivilegeEscalation".into(), false.into());
    context.insert("readOnlyRootFilesystem".into(), true.into());
    let mut capabilities = json!({ "drop": ["ALL"] });
    // Capabilities have no effect for another user than root.
    let is_root = context.get("runAsUser") == Some(&json!(0));
    let kept: Vec<&str> =
        FILE_CAPABILITIES.into_iter().filter(|name| is_root && has_capability(of_container, name)).collect();
    if !kept.is_empty() {
        capabilities["add"] = json!(kept);
    }
    context.insert("capabilities".into(), capabilities);
    context.into()
}

/// Whether a container with this security context has a capability that runtimes grant by default.
fn has_capability(context: Option<&Value>, name: &str) -> bool {
    let Some(context) = context else { return true };
    let lists = |list: &str, wanted: &str| {
        let entries =
            context["capabilities"][list].as_array().into_iter().flatten().filter_map(Value::as_str);
        entries.map(str::to_ascii_uppercase).any(|entry| entry.trim_start_matches("CAP_") == wanted)
    };
    let is_granted = lists("add", name) || lists("add", "ALL") || !lists("drop", "ALL");
    context["privileged"] == true || is_granted && !lists("drop", name)
}

/// The environment in garage-operator's order (N2).
fn env(launch: &Launch, template: &PodTemplate, secrets: &Mounted) -> Vec<Value> {
    let mut env = vec![json!({
        "name": "GARAGE_NODE_HOST",
        "valueFrom": { "fieldRef": { "fieldPath": "status.podIP" } },
    })];
    env.push(json!({ "name": "RUST_LOG", "value": launch.logging.level.as_deref().unwrap_or(LOG_FILTER) }));
    if launch.logging.syslog {
        env.push(json!({ "name": "GARAGE_LOG_TO_SYSLOG", "value": "1" }));
    }
    if launch.logging.journald {
        env.push(json!({ "name": "GARAGE_LOG_TO_JOURNALD", "value": "1" }));
    }
    env.extend(template.env.iter().filter(|entry| !is_reserved_env(entry["name"].as_str())).cloned());
    for file in &secrets.files {
        if let Some(name) = file.env {
            env.push(json!({
                "name": name,
                "valueFrom": { "secretKeyRef": { "name": file.secret, "key": file.key } },
            }));
        }
    }
    env.push(json!({ "name": "GARAGE_CONFIG_FILE", "value": "/etc/garage/garage.toml" }));
    env
}

fn is_reserved_env(name: Option<&str>) -> bool {
    name.is_some_and(|name| RESERVED_ENV.contains(&name.strip_suffix("_FILE").unwrap_or(name)))
}

fn put(map: &mut Map<String, Value>, key: &str, value: Option<impl Into<Value>>) {
    if let Some(value) = value {
        map.insert(key.to_owned(), value.into());
    }
}

/// The volumes of a Pod, each with its mount in the `garage` container.
#[derive(Clone, Default)]
pub(crate) struct Volumes {
    volumes: Vec<Value>,
    mounts: Vec<Value>,
}

impl Volumes {
    /// Only the volume with garage.toml.
    pub(crate) fn with_config(config: &MemberConfig) -> Self {
        let items = json!([{ "key": KEY, "path": KEY }]);
        let source = if config.sensitive {
            json!({ "secret": { "secretName": config.name, "items": items } })
        } else {
            json!({ "configMap": { "name": config.name, "items": items } })
        };
        let mut volumes = Self::default();
        volumes.add("config", "/etc/garage", true, source);
        volumes
    }

    /// Adds a volume and mounts it.
    pub(crate) fn add(&mut self, name: &str, mount: &str, read_only: bool, source: Value) {
        let mut volume = Map::new();
        volume.insert("name".into(), name.into());
        if let Value::Object(source) = source {
            volume.extend(source);
        }
        self.volumes.push(volume.into());
        self.mount(name, mount, read_only);
    }

    /// Adds the data directory of a gateway. It is empty at each start, so Garage finds its marker file in a volume of its own. Garage
    /// remembers the content of that file, which must therefore stay empty.
    pub(crate) fn add_empty_data(&mut self) {
        const FILE: &str = "garage-marker";
        self.add("data", DiskLayout::DATA_PATH, false, json!({ "emptyDir": {} }));
        let field = format!("metadata.annotations['{}']", annotation::workload::GATEWAY_DATA_MARKER);
        let items = json!([{ "path": FILE, "fieldRef": { "apiVersion": "v1", "fieldPath": field } }]);
        let (name, path) = ("gateway-data-marker", format!("{}/{FILE}", DiskLayout::DATA_PATH));
        self.volumes.push(json!({ "name": name, "downwardAPI": { "items": items } }));
        self.mounts.push(json!({ "name": name, "mountPath": path, "subPath": FILE, "readOnly": true }));
    }

    /// Mounts a volume that the workload adds to the Pod.
    pub(crate) fn mount(&mut self, name: &str, mount: &str, read_only: bool) {
        let mut entry = Map::new();
        entry.insert("name".into(), name.into());
        entry.insert("mountPath".into(), mount.into());
        if read_only {
            entry.insert("readOnly".into(), true.into());
        }
        self.mounts.push(entry.into());
    }
}
