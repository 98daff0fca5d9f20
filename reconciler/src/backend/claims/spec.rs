//! Completes each GarageNode with the settings of its cluster.

use holdfast_crds::ids::MemberName;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::resources::extras;
use holdfast_crds::resources::node::{GarageNode, GarageNodeSpec};
use holdfast_crds::resources::spec::PodFields;
use holdfast_crds::resources::v1beta2::StorageTier;
use holdfast_crds::storage::claims::Volumes;
use holdfast_crds::storage::destructive;
use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar};
use kube::ResourceExt as _;
use serde_json::Value;

use super::defaults;
use super::endpoints::{self, Address};
use crate::observe::KubernetesView;
use crate::site::desired::model::{Launch, OnClaims, PodTemplate, Settings, Site};
use crate::site::desired::spec;
use crate::site::desired::toml::quoted;
use crate::site::problem::Problem;

/// Keys of a GarageNode's `storage` that override a line of garage.toml.
const SETTINGS: [(&str, &str); 4] = [
    ("metadataFsync", "metadata_fsync"),
    ("dataFsync", "data_fsync"),
    ("metadataSnapshotsDir", "metadata_snapshots_dir"),
    ("metadataAutoSnapshotInterval", "metadata_auto_snapshot_interval"),
];

/// The members on claims. One whose GarageNode cannot be rendered is reported, and its StatefulSet stays as it is.
pub(crate) fn read(
    site: &Site,
    view: &KubernetesView,
    settings: &Settings,
    problems: &mut Vec<Problem>,
) -> Vec<OnClaims> {
    let Some(tier) = &view.cluster.spec.storage else { return Vec::new() };
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let members =
        nodes.filter_map(|node| Some((node.member().filter(|it| it.garage_node().is_some())?, node)));
    let mut addresses = endpoints::addresses(site, view);
    let describe = |(member_name, node): (MemberName, &std::sync::Arc<GarageNode>)| {
        let address = addresses.remove(&node.name_any()).unwrap_or(Address::None);
        let volumes = Volumes::of_node(node.spec.storage.as_ref());
        member(site, (Tier::from(tier), view), settings, (member_name, address, volumes), node, problems)
    };
    members.map(describe).collect()
}

/// The fields that a GarageNode takes from its tier.
#[derive(Clone, Copy)]
pub(super) struct Tier<'a> {
    pub(super) pod: &'a PodFields,
    pub(super) env: &'a [EnvVar],
    pub(super) env_from: &'a [EnvFromSource],
}

impl<'a> From<&'a StorageTier> for Tier<'a> {
    fn from(tier: &'a StorageTier) -> Self {
        Self { pod: &tier.pod, env: &tier.env, env_from: &tier.env_from }
    }
}

pub(super) fn member(
    site: &Site,
    (tier, view): (Tier<'_>, &KubernetesView),
    settings: &Settings,
    (member, address, volumes): (MemberName, Address, Result<Volumes, String>),
    node: &GarageNode,
    problems: &mut Vec<Problem>,
) -> OnClaims {
    let own = &node.spec;
    let pod = pod_fields(tier.pod, &own.pod);
    let is_generated =
        node.owner_references().iter().any(|it| it.uid == site.id.uid && it.controller == Some(true));
    // N177: the group would create this GarageNode again without its subdirectories.
    let volumes = volumes.and_then(|volumes| {
        if is_generated && volumes.all().any(|it| it.sub_path.is_some()) {
            return Err(
                "only a hand-written GarageNode can have a subPath: remove it, or set layoutPolicy to Manual"
                    .to_owned(),
            );
        }
        Ok(volumes)
    });
    let volumes = extras::check(&pod).and(volumes).inspect_err(|why| {
        let message = format!("the operator does not apply GarageNode {member}: {why}");
        problems.push(Problem::new(PoolsReason::ConfigurationInvalid, message));
    });
    let volumes = volumes.ok();
    let (public_address, advertised_address, pending_service) = match address {
        Address::None => (None, None, None),
        Address::Own(address) => (Some(address.clone()), Some(address), None),
        Address::OfSite(address) => (None, Some(address), None),
        Address::Pending(service) => (None, None, Some(service)),
    };
    problems.extend(pending_service.iter().map(|service| {
        let message =
            format!("{member} waits until Service {service} has an address; check its load balancer");
        Problem::new(PoolsReason::WaitingForMembers, message)
    }));
    let mut own_settings = own_settings(own.storage.as_ref());
    if let Some(why) = keep_snapshots_apart(site, volumes.as_ref(), &mut own_settings) {
        let message = format!("the operator does not apply this setting to {member}: {why}");
        problems.push(Problem::new(PoolsReason::UnsafeChange, message));
    }
    let has_image = [&own.image, &own.image_repository].into_iter().flatten().any(|text| !text.is_empty());
    let asked_image = if has_image {
        spec::asked_image(own.image.as_ref(), own.image_repository.as_ref(), settings)
    } else {
        site.image.clone()
    };
    let mut template = template(tier, own, &pod);
    defaults::apply(&mut template, node, volumes.as_ref(), view);
    OnClaims {
        garage_node: member.to_string(),
        member_name: member,
        uid: node.uid().unwrap_or_default(),
        generation: node.metadata.generation.unwrap_or_default(),
        is_generated,
        has_own_config: own.network.is_some()
            || own.public_endpoint.is_some()
            || public_address.is_some()
            || own.logging.is_some()
            || !own_settings.is_empty()
            || volumes.as_ref().is_some_and(Volumes::has_paths),
        volumes,
        capacity: own.capacity.as_ref().and_then(|capacity| capacity.bytes().ok()),
        zone: own.zone.clone(),
        zone_from: own.zone_from.as_ref().map(|from| from.node_label.clone()),
        tags: own.tags.clone(),
        public_address,
        advertised_address,
        pending_service,
        own_settings,
        template,
        node_selector: pod.node_selector,
        launch: launch(site, own),
        image: asked_image.as_str().to_owned(),
        asked_image,
        withheld_image: None,
        newest: None,
        gateway: None,
    }
}

fn own_settings(storage: Option<&Value>) -> Vec<(&'static str, String)> {
    let line = |(field, key): (&str, &'static str)| match storage?.get(field)? {
        Value::Bool(value) => Some((key, value.to_string())),
        Value::String(value) if !value.is_empty() => Some((key, quoted(value))),
        _ => None,
    };
    SETTINGS.into_iter().filter_map(line).collect()
}

/// N156: gives a member the default snapshot directory if Garage would delete files of its disks in the one that it asks for. Returns why.
fn keep_snapshots_apart(
    site: &Site,
    volumes: Option<&Volumes>,
    own: &mut Vec<(&'static str, String)>,
) -> Option<String> {
    const KEY: &str = "metadata_snapshots_dir";
    let (_, value) = own.iter().chain(&site.toml.after_consistency_mode).find(|(key, _)| *key == KEY)?;
    let directory: String = serde_json::from_str(value).ok()?;
    let why = destructive::snapshot_directory(&directory, volumes?.data.iter().map(|it| it.mount.as_str()))?;
    own.retain(|(key, _)| *key != KEY);
    own.push((KEY, quoted(destructive::DEFAULT_SNAPSHOT_DIRECTORY)));
    Some(why)
}

/// Each field of the GarageNode replaces that of the tier whole. Labels and annotations are merged.
fn pod_fields(tier: &PodFields, own: &PodFields) -> PodFields {
    fn either<T: Clone + Default + PartialEq>(own: &T, tier: &T) -> T {
        if *own == T::default() { tier.clone() } else { own.clone() }
    }
    PodFields {
        resources: either(&own.resources, &tier.resources),
        node_selector: either(&own.node_selector, &tier.node_selector),
        tolerations: either(&own.tolerations, &tier.tolerations),
        affinity: either(&own.affinity, &tier.affinity),
        topology_spread_constraints: either(
            &own.topology_spread_constraints,
            &tier.topology_spread_constraints,
        ),
        pod_annotations: tier
            .pod_annotations
            .clone()
            .into_iter()
            .chain(own.pod_annotations.clone())
            .collect(),
        pod_labels: tier.pod_labels.clone().into_iter().chain(own.pod_labels.clone()).collect(),
        priority_class_name: either(&own.priority_class_name, &tier.priority_class_name),
        security_context: either(&own.security_context, &tier.security_context),
        container_security_context: either(&own.container_security_context, &tier.container_security_context),
        init_containers: either(&own.init_containers, &tier.init_containers),
        extra_containers: either(&own.extra_containers, &tier.extra_containers),
        extra_volumes: either(&own.extra_volumes, &tier.extra_volumes),
    }
}

/// Variables are merged by name, and the GarageNode's win.
fn template(tier: Tier<'_>, own: &GarageNodeSpec, pod: &PodFields) -> PodTemplate {
    let inherited = tier.env.iter().filter(|variable| own.env.iter().all(|it| it.name != variable.name));
    let env: Vec<_> = inherited.chain(&own.env).cloned().collect();
    spec::template(pod, &env, if own.env_from.is_empty() { tier.env_from } else { &own.env_from })
}

fn launch(site: &Site, own: &GarageNodeSpec) -> Launch {
    let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let mut launch = site.launch();
    launch.image_pull_policy = given(&own.image_pull_policy).or(launch.image_pull_policy);
    launch.image_pull_secrets = spec::list(&own.image_pull_secrets).or(launch.image_pull_secrets);
    launch.service_account_name = given(&own.service_account_name).or(launch.service_account_name);
    if let Some(logging) = &own.logging {
        launch.logging.level = given(&logging.level).or(launch.logging.level);
        launch.logging.syslog = logging.syslog.unwrap_or(launch.logging.syslog);
        // Garage exits without the journal's socket, so a GarageNode can only turn this off.
        launch.logging.journald &= logging.journald != Some(false);
    }
    launch
}
