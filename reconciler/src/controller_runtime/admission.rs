//! Interprets the API server's answer to the dry run of a creation (N159). Pure.

use std::collections::BTreeMap;

use holdfast_crds::reports::conditions::cut;
use holdfast_crds::text::units::amount;
use k8s_openapi::api::core::v1::{Container, PersistentVolumeClaim, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

/// The count of one object, in the unit of [`amount`].
const ONE: i128 = 1_000_000_000;
/// The bytes of a refusal that are quoted. Pod Security needs about 900 to list what a Pod without any settings lacks.
const LONGEST: usize = 1200;

/// The object that is deleted before the new one is created, and whose share of a quota the new one therefore gets.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Freed<'a> {
    /// There is none.
    Nothing,
    /// A Pod with this spec.
    Pod(&'a PodSpec),
    /// This claim.
    Claim(&'a PersistentVolumeClaim),
}

/// Why the API server would refuse the object. `None` if it would admit it, and also if the error does not tell.
///
/// The API server looks for an object of the same name only after admission, so a conflict means that the object was admitted.
pub(crate) fn refusal(error: &kube::Error, freed: Freed<'_>) -> Option<String> {
    let kube::Error::Api(status) = error else { return None };
    let message = status.message.as_str();
    let is_refused = if message.starts_with("admission webhook") {
        message.contains("denied the request")
    } else {
        // The permissions of the caller say nothing about those of the controller that creates the real object.
        let is_about_caller = message.contains("cannot create resource");
        let is_quota_unknown = message.contains("status unknown for quota");
        matches!(status.code, 403 | 422) && !is_about_caller && !is_quota_unknown
    };
    let why = message.split_once("\" is forbidden: ").map_or(message, |(_, why)| why);
    let fits =
        why.strip_prefix("exceeded quota: ").is_some_and(|excess| exceeds(excess, freed) != Some(true));
    let words: Vec<&str> = why.split_whitespace().collect();
    (is_refused && !fits).then(|| cut(words.join(" ").trim_end_matches('.').to_owned(), LONGEST))
}

/// What may be shown of the refusal of a Secret. Any other than that of a quota may quote its contents.
pub(crate) fn of_secret(message: &str) -> &str {
    let why = message
        .strip_prefix("secrets \"")
        .and_then(|it| it.split_once("\" is forbidden: "))
        .map_or(message, |it| it.1);
    if why.starts_with("exceeded quota: ") { why } else { "see its audit log" }
}

/// Whether the quota is still exceeded without the freed object. The text is `NAME, requested: A=1, used: A=3, limited: A=3`.
fn exceeds(excess: &str, freed: Freed<'_>) -> Option<bool> {
    let (_, rest) = excess.split_once(", requested: ")?;
    let (requested, rest) = rest.split_once(", used: ")?;
    let (used, limited) = rest.split_once(", limited: ")?;
    let (used, limited) = (amounts(used)?, amounts(limited)?);
    let mut is_exceeded = false;
    for (resource, wanted) in amounts(requested)? {
        is_exceeded |= used.get(resource)? - freed.share(resource) + wanted > *limited.get(resource)?;
    }
    Some(is_exceeded)
}

fn amounts(list: &str) -> Option<BTreeMap<&str, i128>> {
    let entries = list.split(',').map(|entry| entry.split_once('='));
    entries.map(|entry| Some((entry?.0, amount(entry?.1)?))).collect()
}

impl Freed<'_> {
    /// How much of a quota's resource the object uses.
    fn share(self, resource: &str) -> i128 {
        match self {
            Self::Nothing => 0,
            Self::Pod(_) if matches!(resource, "pods" | "count/pods") => ONE,
            Self::Pod(pod) => of_pod(pod, resource),
            Self::Claim(claim) => of_claim(claim, resource).unwrap_or(0),
        }
    }
}

fn entry(list: Option<&BTreeMap<String, Quantity>>, name: &str) -> i128 {
    list.and_then(|list| amount(&list.get(name)?.0)).unwrap_or(0)
}

/// The containers and the sidecars run together. Each other init container runs beside the sidecars that start before it.
fn of_pod(pod: &PodSpec, resource: &str) -> i128 {
    let limited = resource.strip_prefix("limits.");
    let name = limited.or_else(|| resource.strip_prefix("requests.")).unwrap_or(resource);
    let given = |resources: Option<&ResourceRequirements>| {
        let list = resources
            .and_then(|it| if limited.is_some() { it.limits.as_ref() } else { it.requests.as_ref() });
        entry(list, name)
    };
    let own = |container: &Container| given(container.resources.as_ref());
    let (mut sidecars, mut peak) = (0, given(pod.resources.as_ref()));
    for init in pod.init_containers.iter().flatten() {
        peak = peak.max(sidecars + own(init));
        if init.restart_policy.as_deref() == Some("Always") {
            sidecars += own(init);
        }
    }
    peak.max(sidecars + pod.containers.iter().map(own).sum::<i128>()) + entry(pod.overhead.as_ref(), name)
}

fn of_claim(claim: &PersistentVolumeClaim, resource: &str) -> Option<i128> {
    let spec = claim.spec.as_ref()?;
    let name = match resource.split_once(".storageclass.storage.k8s.io/") {
        Some((class, name)) => (spec.storage_class_name.as_deref() == Some(class)).then_some(name)?,
        None => resource,
    };
    match name {
        "persistentvolumeclaims" | "count/persistentvolumeclaims" => Some(ONE),
        "requests.storage" => Some(entry(spec.resources.as_ref()?.requests.as_ref(), "storage")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use kube::core::Status;
    use serde_json::{from_value, json};

    use super::*;

    fn answer(code: u16, message: &str, freed: Freed<'_>) -> Option<String> {
        refusal(&kube::Error::Api(Box::new(Status::failure(message, "any").with_code(code))), freed)
    }

    #[test]
    fn only_a_decision_of_admission_is_a_refusal() {
        for (code, message, expected) in [
            (
                403,
                r#"pods "a" is forbidden: violates PodSecurity "restricted:latest": x"#,
                Some(r#"violates PodSecurity "restricted:latest": x"#),
            ),
            (
                403,
                r#"pods "a" is forbidden: failed quota: q: must specify cpu"#,
                Some("failed quota: q: must specify cpu"),
            ),
            (
                422,
                r#"pods "a" is forbidden: ValidatingAdmissionPolicy 'p' denied request: no"#,
                Some("ValidatingAdmissionPolicy 'p' denied request: no"),
            ),
            (
                409,
                "admission webhook \"w\" denied the request:\n\n no.",
                Some(r#"admission webhook "w" denied the request: no"#),
            ),
            (409, r#"pods "a" already exists"#, None),
            (403, r#"pods is forbidden: User "u" cannot create resource "pods" in API group """#, None),
            (403, r#"pods "a" is forbidden: status unknown for quota: q, resources: pods"#, None),
            (403, r#"pods "a" is forbidden: exceeded quota: in a form that is not known"#, None),
            (400, r#"admission webhook "w" does not support dry run"#, None),
            (500, r#"Internal error occurred: failed calling webhook "w""#, None),
            (429, "too many requests", None),
        ] {
            assert_eq!(answer(code, message, Freed::Nothing).as_deref(), expected, "{message}");
        }
    }

    #[test]
    fn a_long_refusal_shows_that_it_was_cut() {
        let quoted = answer(403, &"forbidden ".repeat(1000), Freed::Nothing).unwrap();
        assert!(quoted.ends_with('…') && quoted.len() <= LONGEST, "{quoted}");
    }

    fn is_exceeded(freed: Freed<'_>, resource: &str, [requested, used, limited]: [&str; 3]) -> bool {
        let message = format!(
            "x \"a\" is forbidden: exceeded quota: q, requested: {resource}={requested}, used: {resource}={used}, limited: {resource}={limited}"
        );
        answer(403, &message, freed).is_some()
    }

    #[test]
    fn a_quota_counts_without_the_object_that_is_replaced() {
        let container = |memory: &str| json!({"name": "c", "resources": {"limits": {"memory": memory}, "requests": {"cpu": "250m"}}});
        let mut sidecar = container("512Mi");
        sidecar["restartPolicy"] = "Always".into();
        let pod = from_value(
            json!({"containers": [container("1Gi")], "initContainers": [container("1Gi"), sidecar]}),
        )
        .unwrap();
        let claim =
            json!({"spec": {"storageClassName": "old", "resources": {"requests": {"storage": "5Gi"}}}});
        let claim = from_value(claim).unwrap();
        let (pod, claim) = (Freed::Pod(&pod), Freed::Claim(&claim));
        for (freed, resource, amounts, expected) in [
            (Freed::Nothing, "pods", ["1", "3", "3"], true),
            (pod, "pods", ["1", "3", "3"], false),
            (pod, "count/pods", ["1", "3", "2"], true),
            (pod, "limits.memory", ["1536Mi", "4608Mi", "4608Mi"], false),
            (pod, "limits.memory", ["1537Mi", "4608Mi", "4608Mi"], true),
            (pod, "cpu", ["500m", "1500m", "1500m"], false),
            (pod, "requests.memory", ["1Mi", "1Gi", "1Gi"], true),
            (claim, "persistentvolumeclaims", ["1", "6", "6"], false),
            (claim, "requests.storage", ["6Gi", "15Gi", "15Gi"], true),
            (claim, "old.storageclass.storage.k8s.io/requests.storage", ["5Gi", "15Gi", "15Gi"], false),
            (claim, "new.storageclass.storage.k8s.io/requests.storage", ["5Gi", "15Gi", "15Gi"], true),
        ] {
            assert_eq!(is_exceeded(freed, resource, amounts), expected, "{resource} {amounts:?}");
        }
    }
}
