//! V49: Kubernetes must accept the names that the operator derives from that of a GarageCluster or a GarageNode.

use serde::Deserialize;

use super::about::{About, Findings};
use super::group::group_size;
use super::view::{ClusterView, NodeView};
use super::{Change, Lookup, Rule};
use crate::ids::{Quoted, is_dns_subdomain};
use crate::names::{ClusterId, LONGEST_SERVICE, LONGEST_STATEFUL_SET};
use crate::operations::gateways;
use crate::storage::claims::slot_name;

const NAME: About = About::Field(&["metadata", "name"]);

/// The longest name that works, and the derived object that decides it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Limit {
    longest: usize,
    derived: String,
}

#[derive(Deserialize)]
struct GatewayTier {
    replicas: Option<i64>,
}

fn last_ordinal(replicas: i64) -> Option<usize> {
    usize::try_from(replicas).ok()?.checked_sub(1)
}

/// The StatefulSet of gateways with the longest name, without the name of its cluster.
fn last_gateway(cluster: &ClusterView<'_>) -> Option<String> {
    let tier = cluster.annotations.gateway_carrier.as_deref().or(cluster.raw?.gateway);
    let tier = tier.filter(|text| *text != "false")?;
    if !cluster.storage {
        return Some(gateways::tier_name(""));
    }
    let replicas = serde_json::from_str::<GatewayTier>(tier).ok()?.replicas.unwrap_or(1);
    Some(gateways::slot_name("", last_ordinal(replicas)?))
}

/// `None` for a cluster that only connects to another, and has no Pods.
fn limit(cluster: &ClusterView<'_>) -> Option<Limit> {
    let limit = |kind: &str, longest: usize, suffix: String| Limit {
        longest: longest - suffix.len(),
        derived: format!("the {kind} NAME{suffix} can have {longest}"),
    };
    let gateway = last_gateway(cluster);
    let service = (cluster.storage || gateway.is_some())
        .then(|| limit("Service", LONGEST_SERVICE, ClusterId::new("", "", "").headless_service()));
    let member = last_ordinal(group_size(cluster)).map(|ordinal| slot_name("", ordinal));
    let sets =
        member.into_iter().chain(gateway).map(|suffix| limit("StatefulSet", LONGEST_STATEFUL_SET, suffix));
    sets.chain(service).min()
}

/// `is_new`: the limit did not apply to the stored object. Otherwise an edit passes with a warning (V3).
fn check(name: &str, limit: &Limit, is_new: bool) -> Findings {
    let Limit { longest, derived } = limit;
    // Kubernetes refuses any other name itself, and in lint it may be a placeholder.
    let why = if !is_dns_subdomain(name) {
        return Ok(Vec::new());
    } else if name.contains('.') {
        "has a dot, which Kubernetes does not allow in a Service or a StatefulSet; use a name without one"
            .to_owned()
    } else if name.len() > *longest {
        format!("has {} characters, and {derived}; use a name of at most {longest}", name.len())
    } else {
        return Ok(Vec::new());
    };
    if is_new {
        return Err(NAME.refuse(Rule::V49, format_args!("{} {why}", Quoted(name))));
    }
    Ok(vec![NAME.warn(format!("Pods may fail to start, also at a later rollout: {} {why}", Quoted(name)))])
}

pub(super) fn of_cluster(old: Option<&ClusterView<'_>>, new: &ClusterView<'_>, lookup: &Lookup) -> Findings {
    // Most names fit whatever the spec is.
    let is_usual = new.name.len() < 32 && !new.name.contains('.') && !new.name.starts_with(char::is_numeric);
    let Some(now) = (!is_usual && !lookup.unmanaged).then(|| limit(new)).flatten() else {
        return Ok(Vec::new());
    };
    let is_new = old.and_then(limit).is_none_or(|before| now.longest < before.longest);
    let mut warnings = check(&new.name, &now, is_new)?;
    if old.is_none() && new.name.starts_with(char::is_numeric) {
        warnings.push(NAME.warn(format!(
            "{} begins with a digit, so its Services need the feature gate RelaxedServiceNameValidation; use a name that begins with a letter",
            Quoted(&new.name)
        )));
    }
    Ok(warnings)
}

pub(super) fn of_node(change: &Change<NodeView<'_>>, lookup: &Lookup) -> Findings {
    let has_set = |node: &&NodeView<'_>| !node.pool_backed && !node.external && !lookup.unmanaged;
    let Some(new) = change.new.as_ref().filter(has_set).filter(|_| change.old.is_none()) else {
        return Ok(Vec::new());
    };
    let derived = format!("its StatefulSet can have {LONGEST_STATEFUL_SET}");
    check(&new.name, &Limit { longest: LONGEST_STATEFUL_SET, derived }, true)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::validate::{Kind, Operation, Request, Verdict, Version, validate};

    fn verdict(kind: Kind, version: Version, name: &str, old: Option<&Value>, new: &Value) -> Verdict {
        let api = format!(
            "garage.rajsingh.info/{}",
            if version == Version::V1beta1 { "v1beta1" } else { "v1beta2" }
        );
        let text = |spec: &Value| {
            json!({"apiVersion": api, "metadata": {"name": name, "namespace": "b"}, "spec": spec}).to_string()
        };
        let operation = if old.is_some() { Operation::Update } else { Operation::Create };
        let (old, new) = (old.map(text), text(new));
        validate(
            &Request::from_json(kind, operation, version, "", old.as_deref(), Some(&new)).unwrap(),
            &Lookup::default(),
        )
    }

    #[rstest]
    #[case(Kind::GarageCluster, Version::V1beta2, json!({"storage": {"replicas": 10}}), 42)]
    #[case(Kind::GarageCluster, Version::V1beta2, json!({"storage": {"replicas": 11}}), 41)]
    #[case(Kind::GarageCluster, Version::V1beta1, json!({"replicas": 3, "storage": {}}), 42)]
    #[case(Kind::GarageCluster, Version::V1beta2, json!({"storage": {"replicas": 0}}), 54)]
    #[case(Kind::GarageCluster, Version::V1beta2, json!({"storage": {"replicas": 0}, "gateway": {"replicas": 2}}), 42)]
    #[case(Kind::GarageCluster, Version::V1beta2, json!({"gateway": {"replicas": 20}, "connectTo": {}}), 44)]
    #[case(Kind::GarageCluster, Version::V1beta1, json!({"gateway": true, "replicas": 2, "connectTo": {}}), 44)]
    #[case(Kind::GarageNode, Version::V1beta1, json!({"clusterRef": {"name": "a"}, "gateway": true}), 52)]
    fn a_refusal_states_the_longest_name_and_a_stored_object_stays_editable(
        #[case] kind: Kind,
        #[case] version: Version,
        #[case] spec: Value,
        #[case] longest: usize,
    ) {
        let of = |name: &str, old| verdict(kind, version, name, old, &spec);
        assert_eq!(of(&"a".repeat(longest), None).message(), "");
        let long = "a".repeat(longest + 1);
        assert!(of(&long, None).message().ends_with(&format!("at most {longest}")), "{:?}", of(&long, None));
        assert_eq!(of("a.b", None).rule(), Some(Rule::V49));
        assert_eq!(of(&long, Some(&spec)).message(), "");
    }

    #[test]
    fn an_edit_may_not_add_workloads_for_which_the_name_is_too_long() {
        let (name, pools) = ("a".repeat(50), json!({"storage": {"replicas": 0}}));
        let with_gateways = json!({"storage": {"replicas": 0}, "gateway": {"replicas": 1}});
        let edit = |old, new| verdict(Kind::GarageCluster, Version::V1beta2, &name, Some(old), new);
        assert_eq!(edit(&pools, &with_gateways).rule(), Some(Rule::V49));
        assert!(edit(&with_gateways, &with_gateways).warnings[0].contains("at a later rollout"));
    }

    #[rstest]
    #[case(Kind::GarageCluster, Version::V1beta2, json!({"connectTo": {}}))]
    #[case(Kind::GarageNode, Version::V1beta1, json!({"clusterRef": {"name": "a"}, "external": {}}))]
    fn an_object_without_pods_can_have_any_name(
        #[case] kind: Kind,
        #[case] version: Version,
        #[case] spec: Value,
    ) {
        assert_eq!(verdict(kind, version, &"a.b".repeat(20), None, &spec).message(), "");
    }
}
