//! How an operator was installed, and how to stop and remove it without deleting the CRDs (N83, N100). Pure.

use holdfast_crds::names::{HAND_FIELD_MANAGER, flux, label};
use serde_json::Value;

use super::inventory::{
    Inventory, annotation, has_pods, is_deleted, items, label_of, name, namespace, text, title,
};
use super::steps::{Instruction, Tools, step, word, words};

pub(crate) const KEEP: &str = "helm.sh/resource-policy";
pub(crate) const RELEASE_NAME: &str = "meta.helm.sh/release-name";
pub(crate) const RELEASE_NAMESPACE: &str = "meta.helm.sh/release-namespace";

/// The namespace and name of a Helm release.
pub(crate) type Release<'a> = (&'a str, &'a str);

pub(crate) fn release(object: &Value) -> Option<Release<'_>> {
    annotation(object, RELEASE_NAMESPACE).zip(annotation(object, RELEASE_NAME))
}

/// Whether `helm uninstall` keeps a CRD. Helm reads the annotation from the release's manifest, so one that was added by hand does
/// not count.
fn is_kept(crd: &Value) -> bool {
    let sets_it = |entry: &Value| {
        entry["manager"] == "helm"
            && !entry["fieldsV1"]["f:metadata"]["f:annotations"][format!("f:{KEEP}")].is_null()
    };
    annotation(crd, KEEP) == Some("keep") && items(&crd["metadata"]["managedFields"]).any(sets_it)
}

/// A tool that restores what is in Git, and prunes what has left it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GitOps {
    pub name: &'static str,
    /// The annotation that exempts an object from pruning.
    pub protection: (&'static str, &'static str),
}

const FLUX: GitOps = GitOps { name: "Flux", protection: ("kustomize.toolkit.fluxcd.io/prune", "disabled") };
const ARGO: GitOps =
    GitOps { name: "Argo CD", protection: ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false") };

/// One Deployment of either operator, or a StatefulSet that runs Garage, with whatever installed it.
pub(crate) struct Installation<'a> {
    inventory: &'a Inventory,
    product: &'static str,
    pub deployment: &'a Value,
    pub release: Option<Release<'a>>,
    pub gitops: Option<GitOps>,
}

impl<'a> Installation<'a> {
    pub(crate) fn new(inventory: &'a Inventory, product: &'static str, deployment: &'a Value) -> Self {
        let has_label = |key| label_of(deployment, key).is_some();
        let mut managers = items(&deployment["metadata"]["managedFields"]).map(|it| text(&it["manager"]));
        let gitops = if has_label("helm.toolkit.fluxcd.io/name") || has_label(flux::KUSTOMIZATION) {
            Some(FLUX)
        } else if has_label("argocd.argoproj.io/instance")
            || annotation(deployment, "argocd.argoproj.io/tracking-id").is_some()
            || managers.any(|manager| manager.starts_with("argocd"))
        {
            Some(ARGO)
        } else {
            None
        };
        Self { inventory, product, deployment, release: release(deployment), gitops }
    }

    /// An object of the Helm release that is not part of the operator.
    fn bystander(&self) -> Option<&'a Value> {
        let Inventory { clusters, nodes, others, claims, namespaces, bystanders, .. } = self.inventory;
        let own = self.release?;
        let mut all = [clusters, nodes, others, claims, namespaces, bystanders].into_iter().flatten();
        all.find(|object| release(object) == Some(own))
    }

    /// The release, if `helm uninstall` removes only the operator. Once another release has taken the CRDs over, they no longer show
    /// what this release's manifest says.
    pub(crate) fn uninstallable(&self) -> Option<Release<'a>> {
        let own = self.release.filter(|_| self.gitops.is_none() && self.bystander().is_none())?;
        let is_its = |crd: &&Value| release(crd) == Some(own);
        let keeps_crds = self.inventory.cluster_crd().is_some_and(|crd| is_its(&crd))
            && self.inventory.crds.iter().filter(is_its).all(is_kept);
        keeps_crds.then_some(own)
    }

    /// The steps after which it has no Pod.
    pub(crate) fn stop(&self, tools: &Tools) -> Vec<Instruction> {
        let Self { product, deployment, .. } = *self;
        if !has_pods(deployment) {
            return Vec::new();
        }
        let kubectl = tools.kubectl_in(namespace(deployment));
        let labels = deployment["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
        let selector: Vec<String> = labels.map(|(key, value)| format!("{key}={}", text(value))).collect();
        let wait =
            format!("{kubectl} wait pods --selector {} --for=delete --timeout=5m", word(&selector.join(",")));
        if is_deleted(deployment) {
            return vec![step(&format!("Wait until the Pods of {product} are gone."), vec![wait])];
        }
        if let Some((place, release)) = self.uninstallable() {
            // Not `--wait`: Helm 4 sometimes fails at once, or never returns, while an object is terminating.
            let uninstall = format!(
                "{} uninstall {} --namespace {} --cascade foreground",
                tools.helm(),
                word(release),
                word(place)
            );
            return vec![step(
                &format!("Uninstall {product}. Its CRDs and your objects stay."),
                vec![uninstall, wait],
            )];
        }
        let suspend = self.gitops.map(|GitOps { name: tool, .. }| {
            let what = format!(
                "Suspend {product} in {tool}, or {tool} will start it again. Do not remove it from Git yet: pruning its CRDs \
                 deletes every site."
            );
            step(&what, Vec::new())
        });
        let scale = step(
            &format!(
                "Stop {product}. Do not uninstall it: that may delete its CRDs, and every site with them."
            ),
            vec![format!("{kubectl} scale deployment {} --replicas=0", word(name(deployment))), wait],
        );
        suspend.into_iter().chain(self.protect(tools)).chain([scale]).collect()
    }

    /// Exempts the CRDs from pruning, and the operator's namespace if it is in use.
    fn protect(&self, tools: &Tools) -> Option<Instruction> {
        let GitOps { name: tool, protection: (key, value) } = self.gitops?;
        let Inventory { crds, namespaces, clusters, others, ours, previous, .. } = self.inventory;
        let place = namespace(self.deployment);
        let mut residents = [clusters, others, ours, previous].into_iter().flatten();
        let is_used = residents.any(|it| namespace(it) == place && it != self.deployment);
        let home = namespaces.iter().filter(|it| is_used && name(it) == place);
        let annotate = |kind: &str, objects: Vec<&Value>| {
            let names = words(objects.into_iter().filter(|it| annotation(it, key) != Some(value)).map(name));
            // Flux removes fields that belong to kubectl's own managers.
            let flags = format!("--overwrite --field-manager={HAND_FIELD_MANAGER}");
            (!names.is_empty())
                .then(|| format!("{} annotate {kind} {names} {flags} {key}={value}", tools.kubectl()))
        };
        let commands = [annotate("crd", crds.iter().collect()), annotate("namespace", home.collect())];
        let commands: Vec<String> = commands.into_iter().flatten().collect();
        (!commands.is_empty())
            .then(|| step(&format!("Keep {tool} from pruning what the sites need."), commands))
    }

    /// The warning about a stopped installation.
    pub(crate) fn hazard(&self) -> String {
        format!(
            "{} is still installed ({}). Removing it in the way that it was installed can delete the CRDs, and every site with them; \
             use the steps that this command prints when the migration is complete",
            self.product,
            title(self.deployment)
        )
    }

    /// The steps that remove a stopped installation. The Deployment goes last, so that they are printed until all have run.
    pub(crate) fn remove(&self, tools: &Tools) -> Vec<Instruction> {
        let Self { product, deployment, .. } = *self;
        let kubectl = tools.kubectl_in(namespace(deployment));
        let mut commands = Vec::new();
        let what = match (self.release, self.bystander()) {
            (Some((_, release)), Some(other)) => format!(
                "Remove {product}. Its Helm release {} also contains {}, so never uninstall that release. Take {product} out of its \
                 chart or values before the next upgrade, or it starts again.",
                word(release),
                title(other)
            ),
            (Some(_), None) => {
                commands.extend(self.delete_records(tools));
                format!(
                    "Remove {product} and Helm's records of it. Never run helm uninstall: its release may contain the CRDs."
                )
            }
            (None, _) => {
                format!(
                    "Remove {product}. Never run kubectl delete -f on its manifests: they contain the CRDs."
                )
            }
        };
        if let Some(selector) = self.selector() {
            let namespaced = "services,serviceaccounts,roles,rolebindings,networkpolicies";
            commands.push(format!("{kubectl} delete {namespaced} --selector {selector}"));
            commands.push(format!(
                "{} delete clusterroles,clusterrolebindings --selector {selector}",
                tools.kubectl()
            ));
        }
        commands.push(format!("{kubectl} delete deployment {}", word(name(deployment))));
        let git = self.gitops.map(|GitOps { name: tool, .. }| {
            step(&format!("Remove {product} from Git. Keep it suspended in {tool} until then."), Vec::new())
        });
        self.protect(tools).into_iter().chain([step(&what, commands)]).chain(git).collect()
    }

    /// The command after which Helm no longer knows the release, and so can delete nothing of it.
    pub(crate) fn delete_records(&self, tools: &Tools) -> Option<String> {
        let (place, own) = self.release?;
        // Flux stores a release beside its HelmRelease.
        let storage = label_of(self.deployment, "helm.toolkit.fluxcd.io/namespace").unwrap_or(place);
        let records = words(records(self.inventory, (storage, own)).map(name));
        (!records.is_empty()).then(|| format!("{} delete secret {records}", tools.kubectl_in(storage)))
    }

    /// Selects the operator's other objects, if its labels are its own.
    fn selector(&self) -> Option<String> {
        if label_of(self.deployment, label::APP_NAME) != Some(self.product) {
            return None;
        }
        let labels = [label::APP_NAME, label::APP_INSTANCE].into_iter();
        let mut terms: Vec<String> =
            labels.filter_map(|key| Some(format!("{key}={}", label_of(self.deployment, key)?))).collect();
        terms.push(format!("!{}", label::CLUSTER));
        Some(word(&terms.join(",")))
    }
}

/// The Secrets in which Helm stores the revisions of a release.
fn records<'a>(inventory: &'a Inventory, own: Release<'a>) -> impl Iterator<Item = &'a Value> {
    inventory
        .helm_records
        .iter()
        .filter(move |it| namespace(it) == own.0 && label_of(it, "name") == Some(own.1))
}

/// The releases without an operator whose removal could delete a CRD.
pub(crate) fn abandoned(inventory: &Inventory) -> Vec<Release<'_>> {
    let has_operator = |own: &Release<'_>| {
        inventory.previous.iter().chain(&inventory.ours).any(|it| release(it) == Some(*own))
    };
    let mut found: Vec<Release<'_>> =
        inventory.crds.iter().filter(|crd| !is_kept(crd)).filter_map(release).collect();
    found.retain(|own| !has_operator(own) && records(inventory, *own).next().is_some());
    found.sort_unstable();
    found.dedup();
    found
}

/// Deletes the webhook configurations that do not go away with an uninstall of the `stopped` installations.
pub(crate) fn delete_webhooks(
    product: &str,
    webhooks: &[Value],
    stopped: &[Installation<'_>],
    tools: &Tools,
) -> Option<Instruction> {
    let running = stopped.iter().filter(|it| has_pods(it.deployment) && !is_deleted(it.deployment));
    let uninstalled: Vec<Release<'_>> = running.filter_map(Installation::uninstallable).collect();
    let left = webhooks.iter().filter(|it| release(it).is_none_or(|own| !uninstalled.contains(&own)));
    let delete = |it: &Value| {
        format!("{} delete {} {}", tools.kubectl(), text(&it["kind"]).to_lowercase(), word(name(it)))
    };
    let commands: Vec<String> = left.map(delete).collect();
    (!commands.is_empty()).then(|| step(&format!("Delete {product}'s webhook configurations."), commands))
}
