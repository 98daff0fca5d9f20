//! Lints a GarageCluster: its requests, its pools and the conversion annotations.

use std::borrow::Cow;

use serde_json::{Value, json};

use super::kustomize::Role;
use super::sites::{IMAGE, Site};
use super::subject::Parsed;
use super::{Severity, Subject, snapshots};
use crate::ids::Quoted;
use crate::names::annotation::cluster as key;
use crate::names::overlap;
use crate::operations::requests::{Acknowledgement, HoldRequest, ReplaceRequest, RequestKind};
use crate::resources::convert::{Problem, Version, convert_value};
use crate::resources::extras;
use crate::resources::spec::PodFields;
use crate::text::manifest::{Node, Position, has_placeholder};
use crate::text::version;
use crate::validate::{
    About, Change, ClusterView, Fact, Findings, Kind, Lookup, Operation, Refused, Request, Rule,
    StoredMember, Subject as AdmissionSubject, findings, stored_requests,
};

const RESERVED: [&str; 4] =
    [key::V1BETA2_NODE_LOCAL_POOLS, key::V1BETA2_GATEWAY_TIER, key::HOLDFAST_CARRIED, key::V1BETA2_ONLY];

pub(super) fn check_object(subject: &mut Subject<'_>) {
    let value = subject.value();
    let json = value.to_string();
    let view = match ClusterView::from_json("object", &json) {
        Ok(view) => view,
        Err(error) => {
            subject.report_unparsable(&error);
            return;
        }
    };
    let convertible = converts(subject, &value, view.version);
    pools(subject);
    subject.parsed = Parsed::Cluster(Site::of(subject, &view));
    let stored = subject.live().cluster(subject.namespace(), subject.name());
    snapshots::check(subject, &view, &stored);
    match stored {
        Fact::Known(old) => live(subject, value, old.as_deref(), view.version),
        Fact::Unknown(_) => offline(subject, &view, convertible),
    }
}

/// An object without a view in the other version breaks every list of its kind.
fn converts(subject: &mut Subject<'_>, value: &Value, version: Version) -> bool {
    let other = match version {
        Version::V1beta1 => Version::V1beta2,
        Version::V1beta2 => Version::V1beta1,
    };
    let Err(error) = convert_value(value, other) else { return true };
    let at = match &error.problem {
        Problem::DamagedAnnotation(annotation, _) => subject.annotation_at(annotation),
        Problem::PoolsWithoutStorage => subject.annotation_at(key::V1BETA2_NODE_LOCAL_POOLS),
        Problem::GatewayWithoutTier => subject.annotation_at(key::V1BETA2_GATEWAY_TIER),
        _ => subject.object.at,
    };
    subject.error(at, "conversion", format!("cannot be converted to {other}: {}", error.problem));
    false
}

pub(super) fn report(subject: &mut Subject<'_>, findings: Findings) {
    match findings {
        // They follow from defaults, which the base may override.
        Ok(_) if subject.role == Role::Patch => {}
        Ok(warnings) => {
            for warning in warnings {
                // A value that is filled in later may be fine.
                if let About::Field(path) = warning.about
                    && subject.object.get(path).and_then(Node::as_str).is_some_and(has_placeholder)
                {
                    continue;
                }
                // `sites` reports the version, also of a site that admission does not see.
                if warning.about == About::Field(&IMAGE)
                    && version::Version::of_image(subject.text(&IMAGE)).is_some()
                {
                    continue;
                }
                subject.add(position(subject, warning.about), Severity::Warning, "V13", warning.text);
            }
        }
        Err(Refused { about, refusal }) => subject.refuse(position(subject, about), refusal),
    }
}

/// The position of a finding's subject, or of the object if the manifest does not contain the subject.
fn position(subject: &Subject<'_>, about: About) -> Position {
    match about {
        About::Annotation(key) => subject.annotation_at(key),
        About::Field(path) => subject.object.get(path).map_or(subject.object.at, |field| field.at),
        About::Object => subject.object.at,
    }
}

/// Reports the problems of pools that do not depend on the cluster: overlapping directories within a pool, and two pools that
/// select the same Nodes. Two pools may use the same directories, because a Node belongs to only one.
fn pools(subject: &mut Subject<'_>) {
    let pools = subject.object.get(&["spec", "storage", "nodeLocalPools"]).map(Node::elements);
    let pools = pools.unwrap_or_default();
    let name =
        |pool: &Node| Quoted(pool.get(&["name"]).and_then(Node::as_str).unwrap_or_default()).to_string();
    for (index, pool) in pools.iter().enumerate() {
        let several = pool.get(&["dataPaths"]).map_or_default(Node::elements);
        let places = ["metadata", "data"].into_iter().filter_map(|place| pool.get(&[place])).chain(several);
        let mut before: Vec<&str> = Vec::new();
        for node in places.filter_map(|place| place.get(&["hostPath"])) {
            let Some(path) = node.as_str() else { continue };
            if let Some(other) = before.iter().find(|other| overlap(path, other)) {
                let message = format!(
                    "{} and {} of pool {} overlap; choose directories that do not contain each other",
                    Quoted(path),
                    Quoted(other),
                    name(pool)
                );
                subject.error(node.at, "pools", message);
            }
            before.push(path);
        }
        if let Some(template) = pool.get(&["podTemplate"])
            && let Ok(pod) = serde_json::from_value::<PodFields>(template.to_value())
            && let Err(why) = extras::check(&pod)
        {
            subject.error(template.at, "pools", format!("podTemplate of pool {}: {why}", name(pool)));
        }
        let Some(selector) = selector_of(pool) else { continue };
        for other in pools.iter().take(index) {
            let Some(others) = selector_of(other) else { continue };
            if selects_all_of(selector, others) || selects_all_of(others, selector) {
                let message = format!(
                    "one of the pools {} and {} selects every Node of the other, but a Node can belong to only one pool; \
                     change a selector",
                    name(other),
                    name(pool)
                );
                subject.error(selector.at, "pools", message);
            }
        }
    }
}

/// The selector of a pool, unless a part of it is filled in later.
fn selector_of(pool: &Node) -> Option<&Node> {
    let selector = pool.get(&["selector"])?;
    let is_filled = |part: &[&str]| selector.get(part).is_none_or(|part| part.as_str().is_none());
    [&[][..], &["matchLabels"], &["matchExpressions"]].into_iter().all(is_filled).then_some(selector)
}

/// Whether a label selector asks for nothing that `narrow` does not ask for.
fn selects_all_of(wide: &Node, narrow: &Node) -> bool {
    let parts = |selector: &Node| {
        let labels = selector.get(&["matchLabels"]).map_or_default(Node::members);
        let expressions = selector.get(&["matchExpressions"]).map_or_default(Node::elements);
        let labels = labels.iter().map(|(name, value)| (name.text.clone(), value.to_value()));
        labels.chain(expressions.iter().map(|one| (String::new(), one.to_value()))).collect::<Vec<_>>()
    };
    let narrow = parts(narrow);
    parts(wide).iter().all(|part| narrow.contains(part))
}

/// A stored object in another version.
fn stored(json: &str, version: Version) -> Result<Value, String> {
    let object: Value = serde_json::from_str(json).map_err(|error| error.to_string())?;
    convert_value(&object, version).map_err(|error| error.problem.to_string())
}

/// With the stored object, the verdict is exactly that of the webhook, which gets both objects in the request's version.
fn live(subject: &mut Subject<'_>, mut new: Value, old: Option<&str>, version: Version) {
    let old = match old.map(|old| stored(old, version)).transpose() {
        Ok(old) => old,
        Err(why) => {
            subject.error(
                subject.object.at,
                "conversion",
                format!("the stored object cannot be converted to {version}: {why}"),
            );
            return;
        }
    };
    // An apply preserves the conversion annotations that the manifest omits.
    let kept = |name: &&str| {
        Some(((*name).to_owned(), old.as_ref()?["metadata"]["annotations"].get(*name)?.clone()))
    };
    let kept: Vec<_> = RESERVED.iter().filter_map(kept).collect();
    if !kept.is_empty()
        && let Some(metadata) = new.get_mut("metadata").and_then(Value::as_object_mut)
        && let Some(annotations) = metadata.entry("annotations").or_insert_with(|| json!({})).as_object_mut()
    {
        for (name, value) in kept {
            annotations.entry(name).or_insert(value);
        }
    }
    let (old, new) = (old.map(|old| old.to_string()), new.to_string());
    let operation = if old.is_some() { Operation::Update } else { Operation::Create };
    match Request::from_json(Kind::GarageCluster, operation, version, "", old.as_deref(), Some(&new)) {
        Ok(request) => {
            let members = subject.members(subject.name());
            report(
                subject,
                findings(&request, &Lookup { members, site: Fact::Known(None), ..Lookup::default() }),
            );
        }
        Err(error) => subject.report_unparsable(&error),
    }
}

fn offline(subject: &mut Subject<'_>, view: &ClusterView<'_>, convertible: bool) {
    // The rules that also apply to a new object: the token and the conversion annotations.
    let mut plain = view.clone();
    // A request that requires another one is validated with it, if that one is set.
    plain.annotations.remove_requests(|kind| {
        let spec = kind.spec();
        spec.names_member && spec.requires.is_none_or(|required| view.annotations.request(required).is_some())
    });
    if !convertible {
        // Already reported, and the size of an object that does not convert cannot be checked.
        plain.raw = None;
    }
    let create = Request {
        operation: Operation::Create,
        addressed: view.version,
        subject: AdmissionSubject::Cluster(Box::new(Change { old: None, new: Some(plain) })),
    };
    report(subject, findings(&create, &Lookup::default()));
    if let (Some(hold), Some(replace)) = (&view.annotations.hold, &view.annotations.replace)
        && hold.parse::<HoldRequest>().is_ok()
        && replace.parse::<ReplaceRequest>().is_ok()
    {
        report(subject, as_if_known(view));
    }
    for kind in RequestKind::all().filter(|kind| subject.has_annotation(kind.key())).collect::<Vec<_>>() {
        let Some((rules, what)) = kind.spec().unchecked_offline else { continue };
        let mut one = view.clone();
        one.annotations.remove_requests(|other| other != kind && other.spec().unchecked_offline.is_some());
        let found = as_if_known(&one);
        let malformed = found.as_ref().is_err_and(|refused| refused.refusal.rule == Rule::V1);
        report(subject, found);
        if !malformed {
            subject.unchecked(subject.annotation_at(kind.key()), rules, what);
        }
    }
}

/// Validates the requests as if their member existed, with the identity that they name.
fn as_if_known(view: &ClusterView<'_>) -> Findings {
    let request = view.annotations.replace.as_deref().and_then(|v| v.parse::<ReplaceRequest>().ok());
    let hold = view.annotations.hold.as_deref().and_then(|v| v.parse::<HoldRequest>().ok());
    let acknowledged =
        view.annotations.acknowledge.as_deref().and_then(|v| v.parse::<Acknowledgement>().ok());
    let member = |member_name: &crate::ids::MemberName, id: Option<String>| StoredMember {
        pool: member_name.key().0.to_owned(),
        kubernetes_node: member_name.key().1.to_owned(),
        node_id: id,
        ..StoredMember::default()
    };
    let members = request
        .iter()
        .map(|r| member(&r.pair, Some(r.old_node_id.to_string())))
        .chain(hold.iter().map(|h| member(&h.0, acknowledged.map(|id| id.0.to_string()))))
        .filter(|member| !member.pool.is_empty() || view.declares_claims())
        .collect();
    let mut stored_request = stored_requests(view);
    // The conversion annotations and their size are validated separately.
    if let AdmissionSubject::Cluster(change) = &mut stored_request.subject {
        for side in [&mut change.old, &mut change.new].into_iter().flatten() {
            side.raw = None;
        }
        if let (Some(old), Some(new)) = (&mut change.old, &change.new) {
            let verify: Option<Cow<'_, str>> = new.annotations.verify.clone();
            old.annotations.verify = verify;
        }
    }
    findings(&stored_request, &Lookup { members: Fact::Known(members), ..Lookup::default() })
}
