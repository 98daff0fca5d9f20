//! Reads what the members need from a GarageCluster, and applies the defaults.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::{clean_path, tag};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::reports::status::ServicePhase;
use holdfast_crds::resources::extras;
use holdfast_crds::resources::spec::{
    LayoutPolicy, PodDisruptionBudgetSpec, PodFields, SecretKeyRef, SiteRole, UpdateStrategyType,
};
use holdfast_crds::resources::v1beta2::{GarageCluster, GarageClusterSpec, NodeLocalPool};
use holdfast_crds::text::units::InvalidUnit;
use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar};
use serde::Serialize;
use serde_json::Value;

use super::garage_config;
use super::model::{
    AskedImage, Logging, PodTemplate, Pool, SecretKey, SecretSources, ServiceInput, Settings, Site,
};

/// The queries that the planners make about a GarageCluster.
pub(crate) struct ClusterView<'a> {
    cluster: &'a GarageCluster,
    empty: BTreeMap<String, String>,
}

impl<'a> ClusterView<'a> {
    /// Of a cluster.
    pub(crate) const fn new(cluster: &'a GarageCluster) -> Self {
        Self { cluster, empty: BTreeMap::new() }
    }

    pub(crate) const fn is_deleted(&self) -> bool {
        self.cluster.metadata.deletion_timestamp.is_some()
    }

    pub(crate) const fn is_handle(&self) -> bool {
        self.cluster.spec.connect_to.is_some()
    }

    pub(crate) fn has_pools(&self) -> bool {
        !self.cluster.spec.node_local_pools().is_empty()
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.cluster.spec.is_suspended()
    }

    pub(crate) fn annotations(&self) -> &BTreeMap<String, String> {
        self.cluster.metadata.annotations.as_ref().unwrap_or(&self.empty)
    }

    pub(crate) fn resource_version(&self) -> &str {
        self.cluster.metadata.resource_version.as_deref().unwrap_or_default()
    }

    /// Whether the administrator assigns a member's role. That is so with `layoutManagement.autoApply: false`, and with
    /// `layoutPolicy: Manual` in either place if the member's backend `has_manual_roles`.
    pub(crate) fn layout_is_manual(&self, has_manual_roles: bool) -> bool {
        let spec = &self.cluster.spec;
        // In v1beta1 the tier's value can be any string, and conversion preserves it.
        let of_tier = json(spec.storage.as_ref().and_then(|storage| storage.layout_policy.as_ref()));
        let is_manual = spec.layout_policy == Some(LayoutPolicy::Manual)
            || of_tier.is_some_and(|policy| policy == "Manual");
        is_manual && has_manual_roles
            || spec.layout_management.as_ref().and_then(|management| management.auto_apply) == Some(false)
    }

    /// Why another site of a federation decides about the layout, and not this one; `None`: this one does.
    /// `has_other_sites`: the layout shows the federation.
    pub(crate) fn layout_is_elsewhere(&self, has_other_sites: bool) -> Option<&'static str> {
        let spec = &self.cluster.spec;
        match spec.site_role() {
            Some(SiteRole::Writer) => None,
            Some(SiteRole::Follower) => Some(
                "this site is a Follower: assign their roles on the Writer site, as FederationReady says",
            ),
            None if spec.remote_clusters.is_empty() && !has_other_sites => None,
            None => Some(
                "no site of this federation is known to manage the layout: set \
                 spec.layoutManagement.siteRole, with Writer on exactly one site",
            ),
        }
    }

    /// What another operator is doing with the layout.
    pub(crate) fn other_operations(&self) -> Vec<&'static str> {
        self.cluster.external_layout_operation().into_iter().collect()
    }

    /// A hold or a refill that is not finished.
    pub(crate) fn maintenance_in_progress(&self) -> Option<&'static str> {
        if self.cluster.exclusive_removal().is_some() {
            return Some("a removal");
        }
        // A request that still waits for its gate has changed nothing yet.
        let maintenance = self.cluster.service().filter(|maintenance| maintenance.is_under_way())?;
        Some(if maintenance.is_hold() { "a hold" } else { "a replacement" })
    }

    /// The member that returns from a hold just now.
    pub(crate) fn returning_member(&self) -> Option<MemberName> {
        self.cluster
            .service()
            .filter(|maintenance| maintenance.phase == ServicePhase::Restoring)?
            .member_name()
    }

    pub(crate) fn status_layout_version(&self) -> Option<i64> {
        self.cluster.status.as_ref()?.layout_version
    }
}

type Invalid = (PoolsReason, String);

fn invalid(message: String) -> Invalid {
    (PoolsReason::ConfigurationInvalid, message)
}

/// Reads the site; the error is the condition to show.
pub(crate) fn read(cluster: &ClusterView<'_>, settings: &Settings) -> Result<Site, Invalid> {
    let spec = &cluster.cluster.spec;
    let Some(id) = cluster.cluster.id() else {
        return Err(invalid("the GarageCluster has no uid yet".to_owned()));
    };
    let factor = spec.replication_factor();
    let Ok(factor) =
        usize::try_from(factor).map_err(|_| ()).and_then(|f| if f == 0 { Err(()) } else { Ok(f) })
    else {
        return Err(invalid(format!("spec.replication.factor is {factor}; it must be 1 to 7")));
    };
    let (ports, mut toml) = garage_config::read(cluster.cluster, &id.name, &id.namespace).map_err(invalid)?;
    let logging = spec.logging.clone().unwrap_or_default();
    let image = asked_image(spec.image.as_ref(), spec.image_repository.as_ref(), settings);
    let pools = spec
        .node_local_pools()
        .iter()
        .map(|declared| pool(declared, image.as_str()))
        .collect::<Result<Vec<_>, _>>()?;
    let destructive = garage_config::omit_destructive(&mut toml, spec, &pools).map_err(invalid)?;
    Ok(Site {
        is_federated: spec.is_federated(),
        destructive,
        generation: cluster.cluster.metadata.generation.unwrap_or_default(),
        pools,
        claims: Vec::new(),
        factor,
        zone: spec.zone.clone().filter(|zone| !zone.is_empty()).unwrap_or_else(|| "default".to_owned()),
        zone_from: spec.zone_from.as_ref().map(|from| from.node_label.clone()),
        tags: spec.default_node_tags.iter().filter(|t| !tag::is_reserved(t)).cloned().collect(),
        ports,
        image,
        own_image: settings.own_image.clone(),
        has_gateway_address: spec.gateway.iter().flat_map(|it| &it.rpc_public_addr).any(|it| !it.is_empty()),
        engine_chooser: None,
        layout_switch: None,
        is_closed: false,
        disk_watch: spec.disk_watch.clone().unwrap_or_default(),
        local_days: spec.blocks.as_ref().is_some_and(|blocks| blocks.use_local_tz == Some(true)),
        image_pull_policy: spec.image_pull_policy.clone(),
        image_pull_secrets: list(&spec.image_pull_secrets),
        service_account_name: spec.service_account_name.clone().filter(|name| !name.is_empty()),
        logging: Logging {
            level: logging.level.filter(|level| !level.is_empty()),
            syslog: logging.syslog.unwrap_or(false),
            journald: logging.journald.unwrap_or(false),
        },
        by_hand: spec.update_strategy() == UpdateStrategyType::OnDelete,
        worker_variables: worker_variables(spec),
        refill_speed: spec.workers.as_ref().and_then(|workers| workers.refill_speed).unwrap_or_default(),
        toml,
        has_default_snapshots: false,
        service: service(spec),
        secrets: secret_sources(spec),
        id,
    })
}

/// `minAvailable` and `maxUnavailable` of a tier's `podDisruptionBudget`; `None` unless that asks for a budget.
pub(crate) fn budget_limits(
    budget: Option<&PodDisruptionBudgetSpec>,
) -> Option<(Option<Value>, Option<Value>)> {
    let budget = budget.filter(|it| it.enabled.unwrap_or(true))?;
    Some((json(budget.min_available.as_ref()), json(budget.max_unavailable.as_ref())))
}

/// The image that these two fields ask for.
pub(crate) fn asked_image(
    image: Option<&String>,
    repository: Option<&String>,
    settings: &Settings,
) -> AskedImage {
    let given = |text: Option<&String>| text.filter(|text| !text.is_empty()).cloned();
    let of_this_release = |repository: &str| format!("{repository}:{}", settings.image_tag);
    match (given(image), given(repository)) {
        (Some(image), _) => AskedImage::Named(image),
        (None, Some(repository)) => AskedImage::From(of_this_release(&repository)),
        (None, None) => AskedImage::Default(of_this_release(&settings.image_repository)),
    }
}

fn json<T: Serialize>(value: Option<&T>) -> Option<Value> {
    value.and_then(|value| serde_json::to_value(value).ok())
}

pub(crate) fn list<T: Serialize>(values: &[T]) -> Option<Value> {
    if values.is_empty() { None } else { serde_json::to_value(values).ok() }
}

/// Whether a clean path is, or lies below, another one.
fn lies_in(inner: &str, outer: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn pool(pool: &NodeLocalPool, image: &str) -> Result<Pool, Invalid> {
    let unit = |what: &str, error: InvalidUnit| invalid(format!("{what} of pool {}: {error}", pool.name));
    let capacity = pool.capacity.bytes().map_err(|error| unit("capacity", error))?;
    if capacity < 1024 {
        return Err(invalid(format!(
            "capacity of pool {} is {capacity} bytes; Garage requires at least 1Ki",
            pool.name
        )));
    }
    let single_data = pool.data_paths.is_empty();
    let Some(disks) = pool.disk_layout() else {
        return Err(invalid(format!(
            "pool {} needs exactly one of data and a non-empty dataPaths",
            pool.name
        )));
    };
    let mut path_capacity = BTreeMap::new();
    for path in &pool.data_paths {
        if let Some(capacity) = &path.capacity {
            let bytes = capacity.bytes().map_err(|error| unit("a data path's capacity", error))?;
            path_capacity.insert(path.path.clone(), bytes);
        }
    }
    for path in std::iter::once(&disks.metadata_host_path)
        .chain(disks.data_paths().iter().map(|path| &path.host_path))
    {
        if !path.starts_with('/')
            || path.trim_matches('/').is_empty()
            || path.split('/').any(|part| part == "..")
        {
            return Err(invalid(format!(
                "{path:?} of pool {} is not an absolute directory below /",
                pool.name
            )));
        }
    }
    // Nested directories would be treated as independent ones.
    let directories: Vec<String> = std::iter::once(&disks.metadata_host_path)
        .chain(disks.data_paths().iter().map(|path| &path.host_path))
        .map(|path| clean_path(path))
        .collect();
    for (index, one) in directories.iter().enumerate() {
        let mut others = directories.iter().take(index);
        if let Some(other) = others.find(|other| lies_in(one, other) || lies_in(other, one)) {
            let message = format!(
                "{one} and {other} of pool {} overlap; choose directories that are not inside each other",
                pool.name
            );
            return Err((PoolsReason::HostPathConflict, message));
        }
    }
    if let Some(template) = &pool.pod_template {
        extras::check(&template.pod)
            .map_err(|why| invalid(format!("podTemplate of pool {}: {why}", pool.name)))?;
    }
    Ok(Pool {
        name: pool.name.clone(),
        selector: pool.selector.clone(),
        capacity,
        capacity_text: pool.capacity.as_str().to_owned(),
        disks,
        path_capacity,
        single_data,
        rpc_public_addr_template: pool
            .network
            .as_ref()
            .and_then(|network| network.rpc_public_addr_template.clone()),
        template: pool.pod_template.as_ref().map_or_default(|it| template(&it.pod, &it.env, &it.env_from)),
        image: image.to_owned(),
        withheld_image: None,
        newest: None,
        stays: false,
    })
}

/// The Pod fields of a spec, as they are rendered.
pub(crate) fn template(pod: &PodFields, env: &[EnvVar], env_from: &[EnvFromSource]) -> PodTemplate {
    PodTemplate {
        labels: pod.pod_labels.clone(),
        annotations: pod.pod_annotations.clone(),
        resources: json(pod.resources.as_ref()),
        tolerations: list(&pod.tolerations),
        affinity: json(pod.affinity.as_ref()),
        topology_spread_constraints: list(&pod.topology_spread_constraints),
        priority_class_name: pod.priority_class_name.clone(),
        security_context: json(pod.security_context.as_ref()),
        container_security_context: json(pod.container_security_context.as_ref()),
        env: env.iter().filter_map(|env| json(Some(env))).collect(),
        env_from: list(env_from),
        init_containers: pod.init_containers.clone(),
        extra_containers: pod.extra_containers.clone(),
        extra_volumes: pod.extra_volumes.clone(),
    }
}

fn worker_variables(spec: &GarageClusterSpec) -> BTreeMap<&'static str, String> {
    let workers = spec.workers.clone().unwrap_or_default();
    [
        ("scrub-tranquility", workers.scrub_tranquility),
        ("resync-worker-count", workers.resync_worker_count),
        ("resync-tranquility", workers.resync_tranquility),
    ]
    .into_iter()
    .filter_map(|(name, value)| value.map(|value| (name, value.to_string())))
    .collect()
}

fn service(spec: &GarageClusterSpec) -> ServiceInput {
    let maintenance = spec.network.as_ref().and_then(|network| network.service.clone()).unwrap_or_default();
    let mut rest: Vec<(&'static str, Value)> = Vec::new();
    rest.extend(maintenance.load_balancer_ip.map(|ip| ("loadBalancerIP", ip.into())));
    rest.extend(
        list(&maintenance.load_balancer_source_ranges).map(|ranges| ("loadBalancerSourceRanges", ranges)),
    );
    rest.extend(maintenance.external_traffic_policy.map(|policy| ("externalTrafficPolicy", policy.into())));
    let is_public = maintenance.r#type.as_deref().is_some_and(|it| it != "ClusterIP");
    ServiceInput {
        hides_admin: is_public && !maintenance.expose_admin.unwrap_or_else(|| spec.is_federated()),
        service_type: maintenance.r#type,
        labels: maintenance.labels,
        annotations: maintenance.annotations,
        rest,
    }
}

fn secret_sources(spec: &GarageClusterSpec) -> SecretSources {
    let key = |reference: Option<&SecretKeyRef>, default: &str| {
        reference.filter(|reference| !reference.name.is_empty()).map(|reference| SecretKey {
            name: reference.name.clone(),
            key: if reference.key.is_empty() { default.to_owned() } else { reference.key.clone() },
        })
    };
    let admin = spec.admin.as_ref();
    let consul = spec
        .discovery
        .as_ref()
        .and_then(|discovery| discovery.consul.as_ref())
        .filter(|consul| consul.enabled.unwrap_or(false));
    let mut consul_keys = BTreeMap::new();
    if let Some(consul) = consul {
        for (name, reference) in [
            ("ca.crt", &consul.ca_cert_secret_ref),
            ("tls.crt", &consul.client_cert_secret_ref),
            ("tls.key", &consul.client_key_secret_ref),
            ("consul-token", &consul.token_secret_ref),
        ] {
            if let Some(source) = key(reference.as_ref(), name) {
                consul_keys.insert(name, source);
            }
        }
    }
    SecretSources {
        rpc: key(spec.network.as_ref().and_then(|network| network.rpc_secret_ref.as_ref()), "rpc-secret")
            .or_else(|| key(spec.connect_to.as_ref()?.rpc_secret_ref.as_ref(), "rpc-secret")),
        admin_token: key(admin.and_then(|admin| admin.admin_token_secret_ref.as_ref()), "admin-token"),
        metrics_token: key(admin.and_then(|admin| admin.metrics_token_secret_ref.as_ref()), "metrics-token"),
        consul: consul_keys,
    }
}
