//! Finds two objects of the input that ask for something that only one can have.

use std::collections::BTreeMap;

use super::Subject;
use super::kustomize::Role;
use super::report::Level;
use super::subject::{Parsed, Place};
use crate::buckets::{GarageBucket, GarageKey, Name, Object, set};
use crate::ids::Quoted;
use crate::storage::claims::Volumes;
use crate::text::manifest::has_placeholder;

/// Something that only one object can have.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Resource<'s> {
    kind: Kind,
    place: Place<'s>,
    /// The GarageCluster in that place, unless the resource belongs to the whole namespace.
    cluster: String,
    value: String,
    /// For imported credentials, the namespace of their Secret and the entry with their ID.
    source: Option<(Place<'s>, String)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Alias,
    BucketId,
    Secret,
    ImportedSecret,
    InlineKey,
    Claim,
}

impl Kind {
    /// The field of `spec`, the name of the resource, and the next step.
    const fn words(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Alias => ("globalAlias", "the bucket name", "set another spec.globalAlias"),
            Self::BucketId => ("bucketId", "the bucket", "remove one of the two objects"),
            Self::Secret => ("secretTemplate", "the Secret", "set another spec.secretTemplate.name"),
            Self::ImportedSecret => ("importKey", "the key in Secret", "import other credentials"),
            Self::InlineKey => ("importKey", "the access key", "import other credentials"),
            Self::Claim => ("storage", "the claim", "name another claim in existingClaim"),
        }
    }
}

fn in_cluster<'s>(subject: &Subject<'s>, kind: Kind, cluster: &Name, value: &str) -> Resource<'s> {
    let place = subject.place(&cluster.namespace);
    Resource { kind, place, cluster: cluster.name.clone(), value: value.to_owned(), source: None }
}

fn in_namespace<'s>(subject: &Subject<'s>, kind: Kind, value: &str) -> Resource<'s> {
    in_cluster(subject, kind, &Name::new(subject.namespace(), ""), value)
}

fn of_bucket<'s>(subject: &Subject<'s>, bucket: &GarageBucket) -> Vec<Resource<'s>> {
    let all = [(Kind::Alias, Some(bucket.alias())), (Kind::BucketId, bucket.pinned_id())];
    all.into_iter()
        .filter_map(|(kind, value)| Some(in_cluster(subject, kind, &bucket.cluster(), value?)))
        .collect()
}

fn of_key<'s>(subject: &Subject<'s>, key: &GarageKey) -> Vec<Resource<'s>> {
    let mut all = vec![in_namespace(subject, Kind::Secret, key.secret_name())];
    if let Some(import) = &key.spec.import_key {
        all.extend(import.secret_ref.iter().map(|secret| Resource {
            source: Some((subject.place(subject.namespace()), import.entries()[0].to_owned())),
            ..in_cluster(subject, Kind::ImportedSecret, &key.cluster(), &secret.name)
        }));
        let inline = set(import.access_key_id.as_ref());
        all.extend(inline.map(|id| in_cluster(subject, Kind::InlineKey, &key.cluster(), id)));
    }
    all
}

fn resources<'s>(subject: &Subject<'s>) -> Vec<Resource<'s>> {
    let mut all = match &subject.parsed {
        Parsed::Access(Object::Bucket(bucket)) => of_bucket(subject, bucket),
        Parsed::Access(Object::Key(key)) => of_key(subject, key),
        Parsed::Member(member) if member.pool.is_empty() => {
            // Volumes that cannot be read have a finding of their own.
            let volumes = Volumes::of_node(member.storage.as_ref());
            let claims =
                volumes.iter().flat_map(Volumes::all).map(|volume| volume.claim_name(subject.name()));
            claims.map(|claim| in_namespace(subject, Kind::Claim, &claim)).collect()
        }
        _ => Vec::new(),
    };
    all.retain(|resource| {
        let field = ["spec", resource.kind.words().0];
        !has_placeholder(&resource.value) && !has_placeholder(&resource.cluster) && !subject.is_open(&field)
    });
    all
}

pub(super) fn check(subjects: &mut [Subject<'_>]) {
    let mut owners = BTreeMap::new();
    for index in 0..subjects.len() {
        if subjects[index].role != Role::Whole {
            continue;
        }
        for resource in resources(&subjects[index]) {
            let (kind, value) = (resource.kind, resource.value.clone());
            let first = *owners.entry(resource).or_insert(index);
            if let Ok([owner, subject]) = subjects.get_disjoint_mut([first, index]) {
                report(subject, owner, kind, &value);
            }
        }
    }
}

fn report(subject: &mut Subject<'_>, owner: &Subject<'_>, kind: Kind, value: &str) {
    let places = [subject.place(subject.namespace()), owner.place(owner.namespace())];
    let are_named = places.iter().all(|place| matches!(place, Place::Namespace(_)));
    // Two files can describe one object, for example for two Kubernetes clusters.
    if subject.name() == owner.name() && (places[0] == places[1] || !are_named) {
        return;
    }
    let (field, what, step) = kind.words();
    let message = format!(
        "{} at {}:{} also uses {what} {}, so one of the two fails; {step}",
        owner.title(),
        owner.source.name,
        owner.object.at.line,
        Quoted(value)
    );
    let level = Level::blocker_if(are_named || places[0] == places[1]);
    subject.add(subject.at(&["spec", field]), level, "duplicate", message);
}
