//! Reads the Pod template of the StatefulSet or the Deployment: where its configuration, secrets and disks are, and the fields that carry over. Pure.

use std::collections::BTreeSet;

use base64::Engine as _;
use holdfast_crds::names::{clean_path, label};
use holdfast_crds::text::version::repository;
use holdfast_reconciler::site::render::labels::is_reserved;
use serde_json::{Map, Value};

use super::config::{Config, is_placeholder, set};
use super::facts::Facts;
use crate::migrate::checks::Findings;
use crate::migrate::inventory::{items, label_of, name, text};
use crate::migrate::steps::word;

/// One of Garage's secrets.
pub(crate) struct Kind {
    /// Its key in the copy.
    pub key: &'static str,
    /// Its field in the spec.
    pub field: &'static str,
    setting: &'static str,
    variable: &'static str,
}

pub(crate) const SECRETS: [Kind; 3] = [
    Kind {
        key: "rpc-secret",
        field: "network.rpcSecretRef",
        setting: "rpc_secret",
        variable: "GARAGE_RPC_SECRET",
    },
    Kind {
        key: "admin-token",
        field: "admin.adminTokenSecretRef",
        setting: "admin.admin_token",
        variable: "GARAGE_ADMIN_TOKEN",
    },
    Kind {
        key: "metrics-token",
        field: "admin.metricsTokenSecretRef",
        setting: "admin.metrics_token",
        variable: "GARAGE_METRICS_TOKEN",
    },
];

impl Kind {
    /// The name of the copy. The Secret of a chart goes with its release, and can have a name that the operator uses.
    pub(crate) fn copy(&self, site: &str) -> String {
        format!("{site}-own-{}", self.key)
    }
}

/// Where the old Pods get a text from.
#[derive(Clone)]
pub(crate) enum Source<'a> {
    /// The kind and the name of an object, and a key in it.
    Entry(&'static str, &'a str, &'a str),
    /// It is written in the file or in the template.
    Literal(&'a str),
}

/// The fields of the Pod that carry over under their names.
const POD_FIELDS: [&str; 6] = [
    "securityContext",
    "nodeSelector",
    "tolerations",
    "affinity",
    "topologySpreadConstraints",
    "priorityClassName",
];
/// Those that a member cannot have.
const UNSUPPORTED: [&str; 7] =
    ["hostNetwork", "hostPID", "hostIPC", "hostAliases", "dnsConfig", "runtimeClassName", "nodeName"];
/// The variables that carry over. Any other could have a secret as its value.
const VARIABLES: [&str; 3] = ["TZ", "RUST_BACKTRACE", "GARAGE_ALLOW_WORLD_READABLE_SECRETS"];

/// The container that runs Garage.
pub(crate) fn container(pod: &Value) -> Option<&Value> {
    let all = || items(&pod["containers"]);
    let by_image = all().find(|it| repository(text(&it["image"])).ends_with("garage"));
    by_image.or_else(|| all().find(|it| it["name"] == "garage" || it["command"][0] == "/garage"))
}

fn words(container: &Value) -> impl Iterator<Item = &str> {
    items(&container["command"]).chain(items(&container["args"])).map(text)
}

/// The configuration file on the command line.
pub(crate) fn config_flag(container: &Value) -> Option<&str> {
    let joined = words(container).find_map(|it| it.strip_prefix("--config="));
    joined.or_else(|| words(container).skip_while(|it| !["-c", "--config"].contains(it)).nth(1))
}

/// The kind and the name of each ConfigMap and Secret that the Pod uses.
pub(crate) fn sources(pod: &Value) -> BTreeSet<(&'static str, String)> {
    let containers = || items(&pod["containers"]).chain(items(&pod["initContainers"]));
    let variables =
        containers().flat_map(|it| items(&it["env"])).filter_map(|it| reference(&it["valueFrom"], "KeyRef"));
    let whole = containers().flat_map(|it| items(&it["envFrom"])).filter_map(|it| reference(it, "Ref"));
    let all = (variables.chain(whole).map(|(kind, it)| (kind, text(&it["name"]))))
        .chain(items(&pod["volumes"]).filter_map(|it| object_of(it).map(|(kind, name, _)| (kind, name))));
    all.map(|(kind, name)| (kind, name.to_owned())).collect()
}

/// The kind of the object that a `valueFrom` or an entry of `envFrom` names, and its reference. `suffix` ends the name of that field.
fn reference<'a>(from: &'a Value, suffix: &str) -> Option<(&'static str, &'a Value)> {
    let all = [("Secret", "secret"), ("ConfigMap", "configMap")];
    all.into_iter().find_map(|(kind, field)| Some((kind, from.get(format!("{field}{suffix}"))?)))
}

/// The kind and the name of the object that a volume shows, and the list of its files.
fn object_of(volume: &Value) -> Option<(&'static str, &str, &Value)> {
    let (map, secret) = (&volume["configMap"], &volume["secret"]);
    let of_map = map["name"].as_str().map(|name| ("ConfigMap", name, &map["items"]));
    of_map.or_else(|| Some(("Secret", secret["secretName"].as_str()?, &secret["items"])))
}

/// The value of an entry in a ConfigMap or a Secret.
pub(crate) fn value(facts: &Facts, source: &Source<'_>) -> Option<String> {
    match *source {
        Source::Literal(value) => Some(value.to_owned()),
        Source::Entry("Secret", name, key) => {
            let encoded = facts.get("Secret", name)?["data"][key].as_str()?;
            String::from_utf8(base64::engine::general_purpose::STANDARD.decode(encoded).ok()?).ok()
        }
        Source::Entry(kind, name, key) => facts.get(kind, name)?["data"][key].as_str().map(str::to_owned),
    }
}

/// The StatefulSet or the Deployment, and its container that runs Garage.
#[derive(Clone, Copy)]
pub(crate) struct Workload<'a> {
    pub facts: &'a Facts,
    pub object: &'a Value,
    pub pod: &'a Value,
    pub garage: &'a Value,
}

impl<'a> Workload<'a> {
    pub(crate) fn new(facts: &'a Facts, object: &'a Value) -> Result<Self, String> {
        let pod = &object["spec"]["template"]["spec"];
        let garage =
            container(pod).ok_or("none of its containers runs Garage; name the workload that does")?;
        if garage["command"][0].as_str().is_some_and(|it| it != "/garage") {
            return Err("its container does not start with /garage, so its configuration is not known; run `/garage server` directly".to_owned());
        }
        Ok(Self { facts, object, pod, garage })
    }

    fn volume(&self, name: &Value) -> Option<&'a Value> {
        items(&self.pod["volumes"]).find(|it| it["name"] == *name)
    }

    /// The mount of the Garage container that has this path, and the path below that mount.
    fn mount(&self, path: &'a str) -> Option<(&'a Value, &'a str)> {
        let within = |mount: &'a Value| {
            let rest =
                path.trim_end_matches('/').strip_prefix(text(&mount["mountPath"]).trim_end_matches('/'))?;
            Some((mount, if rest.is_empty() { rest } else { rest.strip_prefix('/')? }))
        };
        items(&self.garage["volumeMounts"])
            .filter_map(within)
            .max_by_key(|(it, _)| text(&it["mountPath"]).len())
    }

    /// The entry that is mounted as this file.
    fn file(&self, path: &'a str) -> Option<Source<'a>> {
        let (mount, below) = self.mount(path)?;
        let inner = if below.is_empty() { text(&mount["subPath"]) } else { below };
        let (kind, name, files) = object_of(self.volume(&mount["name"])?)?;
        let key = items(files).find(|it| it["path"] == inner).map_or(inner, |it| text(&it["key"]));
        Some(Source::Entry(kind, name, key))
    }

    fn variable(&self, container: &'a Value, wanted: &str) -> Option<Source<'a>> {
        if let Some(entry) = items(&container["env"]).filter(|it| it["name"] == wanted).last() {
            let from = reference(&entry["valueFrom"], "KeyRef");
            let of_object = from.map(|(kind, it)| Source::Entry(kind, text(&it["name"]), text(&it["key"])));
            return of_object.or_else(|| entry["value"].as_str().map(Source::Literal));
        }
        self.imported(container).filter(|(name, _)| name == wanted).last().map(|(_, source)| source)
    }

    /// The variables that a container has through `envFrom`. The last one with a name counts.
    fn imported(&self, container: &'a Value) -> impl Iterator<Item = (String, Source<'a>)> {
        let facts = self.facts;
        let entries = move |from: &'a Value| {
            let (kind, it) = reference(from, "Ref")?;
            let object = facts.get(kind, text(&it["name"]))?;
            let entry = move |key: &'a String| {
                (format!("{}{key}", text(&from["prefix"])), Source::Entry(kind, name(object), key))
            };
            Some(object["data"].as_object()?.keys().map(entry))
        };
        items(&container["envFrom"]).filter_map(entries).flatten()
    }

    /// The value of a variable that is no secret.
    fn literal(&self, variable: &str) -> Option<&'a str> {
        match self.variable(self.garage, variable)? {
            Source::Literal(value) => Some(value),
            Source::Entry("ConfigMap", name, key) => self.facts.get("ConfigMap", name)?["data"][key].as_str(),
            Source::Entry(..) => None,
        }
    }

    fn config_path(&self) -> &'a str {
        config_flag(self.garage).or_else(|| self.literal("GARAGE_CONFIG_FILE")).unwrap_or("/etc/garage.toml")
    }

    /// The init container that writes the configuration file, as in the chart.
    pub(crate) fn renderer(&self) -> Option<&'a Value> {
        let (mount, _) = self.mount(self.config_path())?;
        self.volume(&mount["name"])?["emptyDir"].as_object()?;
        items(&self.pod["initContainers"])
            .find(|it| items(&it["volumeMounts"]).any(|it| it["name"] == mount["name"]))
    }

    /// The file that Garage reads, or the one from which an init container writes that.
    pub(crate) fn config_source(&self) -> Option<Source<'a>> {
        let template = |mount: &'a Value| {
            let (kind, name, _) = object_of(self.volume(&mount["name"])?)?;
            let mut keys = self.facts.get(kind, name)?["data"].as_object()?.keys();
            keys.find(|key| key.rsplit('.').take(2).any(|it| it == "toml"))
                .map(|key| Source::Entry(kind, name, key))
        };
        self.file(self.config_path()).or_else(|| items(&self.renderer()?["volumeMounts"]).find_map(template))
    }

    pub(crate) fn config(&self) -> Result<Config, String> {
        let text = self.config_source().and_then(|it| value(self.facts, &it));
        let missing = || {
            format!("{} comes from no ConfigMap or Secret that exists; mount it from one", self.config_path())
        };
        Config::parse(&text.ok_or_else(missing)?)
    }

    /// Where Garage gets a secret from, in its own order of precedence. `None` if it has none.
    pub(crate) fn secret(&self, kind: &Kind, config: &'a Config) -> Result<Option<Source<'a>>, String> {
        let unknown =
            || format!("its {} comes from no Secret that exists; set {} from one", kind.key, kind.variable);
        let file = self.literal(&format!("{}_FILE", kind.variable));
        let source =
            match (self.variable(self.garage, kind.variable), file, config.get(kind.setting).as_str()) {
                (Some(Source::Literal(text)), ..) if is_placeholder(text) => None,
                (Some(source), ..) => Some(source),
                _ if items(&self.garage["env"]).any(|it| it["name"] == kind.variable) => None,
                (None, Some(path), _) => self.file(path),
                (None, None, Some(text)) if is_placeholder(text) => {
                    // The chart replaces `__RPC_SECRET_REPLACE__` with the variable `RPC_SECRET`.
                    let variable =
                        text.trim_matches(['_', '$', '{', '}', '(', ')']).trim_end_matches("_REPLACE");
                    self.renderer().and_then(|it| self.variable(it, variable))
                }
                (None, None, Some(text)) => Some(Source::Literal(text)),
                (None, None, None) => match config.get(&format!("{}_file", kind.setting)).as_str() {
                    Some(path) => self.file(path),
                    None if kind.key == "rpc-secret" => None,
                    None => return Ok(None),
                },
            };
        source.filter(|it| value(self.facts, it).is_some()).map(Some).ok_or_else(unknown)
    }

    /// The shell command that prints a secret; `None` if it is written in a form that no simple command reads.
    pub(crate) fn read_command(&self, kind: &Kind, source: &Source<'_>, kubectl: &str) -> Option<String> {
        match *source {
            Source::Entry(of, name, key) => {
                let decode = if of == "Secret" { " | base64decode" } else { "" };
                let template = word(&format!("go-template={{{{index .data {}{decode}}}}}", Value::from(key)));
                Some(format!("{kubectl} get {} {} -o {template}", of.to_lowercase(), word(name)))
            }
            Source::Literal(secret) => {
                let (file, key) = (self.config_source()?, kind.setting.rsplit('.').next()?);
                // What the expression below finds in a line.
                let assigned = |line: &str| {
                    let (_, rest) = line.split_once(key).filter(|(before, _)| !before.contains('#'))?;
                    let quoted = rest.trim_start_matches(' ').strip_prefix('=')?.trim_start_matches(' ');
                    Some(quoted.strip_prefix('"')?.split_once('"')?.0.to_owned())
                };
                let expression = format!(r#"'s/^[^#]*{key} *= *"\([^"]*\)".*/\1/p'"#);
                let is_found = value(self.facts, &file)?.lines().filter_map(assigned).eq([secret]);
                let read = self.read_command(kind, &file, kubectl).filter(|_| is_found)?;
                Some(format!(r"{read} | sed -n {expression} | tr -d '\n'"))
            }
        }
    }

    /// The claim on which the Pod with this ordinal has the directory of a setting, and its path there unless that is the root.
    pub(crate) fn claim(
        &self,
        config: &'a Config,
        setting: &str,
        ordinal: usize,
    ) -> Result<(String, Option<String>), String> {
        let path = config.get(setting).as_str().ok_or_else(|| {
            format!("{setting} is not one directory, which this command needs; write the GarageNodes yourself, or copy the objects")
        })?;
        let no_claim = |what: &str| {
            format!(
                "{setting} is on {what}, not on a claim, so no member can take it over; copy the objects to a new site"
            )
        };
        let (mount, below) = self.mount(path).ok_or_else(|| no_claim("the container's own file system"))?;
        let mut templates = items(&self.object["spec"]["volumeClaimTemplates"]);
        let claim = match self.volume(&mount["name"]) {
            _ if templates.any(|it| it["metadata"]["name"] == mount["name"]) => {
                format!("{}-{}-{ordinal}", text(&mount["name"]), name(self.object))
            }
            Some(volume) if volume["emptyDir"].is_object() => return Err(no_claim("an emptyDir")),
            volume => {
                let claim = volume.and_then(|it| it["persistentVolumeClaim"]["claimName"].as_str());
                claim.ok_or_else(|| no_claim("a volume of another kind"))?.to_owned()
            }
        };
        if !mount["subPathExpr"].is_null() {
            return Err(format!(
                "{setting} is mounted with a subPathExpr, which a member cannot have; write its result as subPath"
            ));
        }
        let path = clean_path(&format!("./{}/{below}", text(&mount["subPath"])));
        Ok((claim, Some(path).filter(|it| it != ".")))
    }

    /// The labels that carry over. Other Services and NetworkPolicies may select them.
    pub(crate) fn pod_labels(&self) -> Map<String, Value> {
        let is_kept = |key: &str| !is_reserved(key) && key != "helm.sh/chart" && !key.ends_with("/version");
        filtered(&self.object["spec"]["template"]["metadata"]["labels"], is_kept)
    }

    /// Adds the fields of the Pod to the spec.
    pub(crate) fn fill(&self, spec: &mut Value, found: &mut Findings) {
        let Self { pod, garage, facts, .. } = *self;
        let is_stamp = |key: &str| key.starts_with("checksum/") || key.ends_with("/restartedAt");
        let annotations =
            filtered(&self.object["spec"]["template"]["metadata"]["annotations"], |key| !is_stamp(key));
        // The ServiceAccount of a release goes with it.
        let account = &pod["serviceAccountName"];
        let is_of_chart =
            label_of(self.object, label::APP_MANAGED_BY) == Some("Helm") && *account == *facts.name;
        let is_removed = is_of_chart
            || facts
                .permissions
                .iter()
                .any(|it| it["kind"] == "ServiceAccount" && it["metadata"]["name"] == *account);
        let is_kept = |it: &&Value| VARIABLES.contains(&text(&it["name"]));
        let fields = [
            ("image", garage["image"].clone()),
            ("imagePullPolicy", garage["imagePullPolicy"].clone()),
            ("imagePullSecrets", pod["imagePullSecrets"].clone()),
            ("serviceAccountName", if is_removed { Value::Null } else { account.clone() }),
            ("logging.level", self.literal("RUST_LOG").into()),
            ("storage.resources", garage["resources"].clone()),
            ("storage.containerSecurityContext", garage["securityContext"].clone()),
            ("storage.env", items(&garage["env"]).filter(is_kept).cloned().collect()),
            ("storage.podLabels", self.pod_labels().into()),
            ("storage.podAnnotations", annotations.into()),
        ];
        let fields = fields.into_iter().map(|(path, value)| (path.to_owned(), value));
        for (path, value) in fields.chain(POD_FIELDS.map(|key| (format!("storage.{key}"), pod[key].clone())))
        {
            if !is_empty(&value) {
                set(spec, &path, value);
            }
        }

        let host_port = items(&garage["ports"]).any(|it| it["hostPort"].is_number()).then_some("hostPort");
        let used = UNSUPPORTED.into_iter().filter(|key| !is_empty(&pod[key]) && pod[key] != false);
        found.blockers.extend(used.chain(host_port).map(|key| {
            format!("its Pods use {key}, for which a GarageCluster has no field; remove that, and let the Pods restart")
        }));
        let is_read = |it: &str| {
            let it = it.trim_end_matches("_FILE");
            ["RUST_LOG", "GARAGE_CONFIG"].contains(&it) || SECRETS.iter().any(|kind| kind.variable == it)
        };
        let variables = items(&garage["env"]).filter(|it| !is_kept(it)).map(|it| text(&it["name"]));
        let others = items(&pod["containers"]).chain(items(&pod["initContainers"]));
        let others = others.filter(|it| *it != garage && Some(*it) != self.renderer());
        let variables = variables.map(str::to_owned).chain(self.imported(garage).map(|(name, _)| name));
        let left: Vec<String> = (variables.filter(|it| !is_read(it)).map(|it| format!("the variable {it}")))
            .chain(others.map(|it| format!("the container {}", text(&it["name"]))))
            .collect();
        if !left.is_empty() {
            found.warnings.push(format!(
                "the manifests leave out {}; add what you need under spec.storage",
                left.join(", ")
            ));
        }
    }
}

pub(crate) fn filtered(map: &Value, keeps: impl Fn(&str) -> bool) -> Map<String, Value> {
    let entries = map.as_object().into_iter().flatten().filter(|(key, _)| keeps(key));
    entries.map(|(key, value)| (key.clone(), value.clone())).collect()
}

pub(crate) fn is_empty(value: &Value) -> bool {
    value.is_null()
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(Map::is_empty)
}
