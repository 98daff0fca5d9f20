//! Finds the released volumes of claims that wait for a volume, as after the deletion of their namespace (N166).

use std::collections::BTreeMap;

use holdfast_crds::names::annotation::volume::KEPT_FOR;
use holdfast_crds::operations::replace_disk::KeptRecord;
use holdfast_crds::text::list;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolume};
use kube::ResourceExt as _;

use super::{switch, volumes};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;

/// How many claims one message covers. It names the next ones when these are bound.
const AT_ONCE: usize = 20;
const RESERVE: &str = r#"--type=merge -p '{"spec":{"claimRef":{"uid":null,"resourceVersion":null}}}'"#;

/// The key in [`KubernetesView::refused_pods`] for the advice about a claim.
pub(super) fn key(claim: &str) -> String {
    format!("released/{claim}")
}

/// The claims without a volume, of the members that are to run.
pub(crate) fn waiting(view: &KubernetesView) -> impl Iterator<Item = String> {
    let running =
        view.stateful_sets.values().filter(|set| !is_of_gateway(&set.metadata) && switch::replicas(set) != 0);
    running
        .flat_map(|set| volumes::mounted_claims(set))
        .filter(|name| view.claims.get(name).is_some_and(|it| !volumes::is_bound(it)))
}

/// The entries for [`KubernetesView::refused_pods`], given all PersistentVolumes.
pub(crate) fn advice(view: &KubernetesView, all: &[PersistentVolume]) -> BTreeMap<String, String> {
    let mut released: BTreeMap<String, Vec<&PersistentVolume>> =
        waiting(view).map(|claim| (claim, Vec::new())).collect();
    for volume in
        all.iter().filter(|it| it.status.as_ref().is_some_and(|it| it.phase.as_deref() == Some("Released")))
    {
        if let Some(claim) = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref())
            && claim.namespace == view.cluster.metadata.namespace
            && !was_replaced(view, volume, claim)
            && let Some(volumes) = claim.name.as_ref().and_then(|name| released.get_mut(name))
        {
            volumes.push(volume);
        }
    }
    let (mut advice, mut certain) = (BTreeMap::new(), BTreeMap::new());
    for (claim, volumes) in &mut released {
        volumes.sort_by_key(|it| released_at(it));
        match volumes[..] {
            [] => {}
            [only] => drop(certain.insert(key(claim), only.name_any())),
            _ => drop(advice.insert(key(claim), ambiguous(claim, volumes))),
        }
    }
    let subject = match certain.len() {
        1 => "a released volume still holds".to_owned(),
        count => format!("{count} released volumes still hold"),
    };
    let names: Vec<&str> = certain.values().take(AT_ONCE).map(String::as_str).collect();
    let message = format!(
        "claims of this site wait for a volume, while {subject} the data of earlier claims with their names. New volumes would start \
         empty. To use that data again, run `kubectl patch persistentvolume {} {RESERVE}`",
        names.join(" ")
    );
    advice.extend(certain.into_keys().map(|key| (key, message.clone())));
    advice
}

fn ambiguous(claim: &str, volumes: &[&PersistentVolume]) -> String {
    let named = volumes.iter().rev().map(|it| match released_at(it) {
        Some(time) => format!("{} (released at {time})", it.name_any()),
        None => it.name_any(),
    });
    format!(
        "claim {claim} waits for a volume, and several released ones had a claim of that name: {}. After a disk replacement, the last \
         to be released has the current data. To use it again, run `kubectl patch persistentvolume VOLUME {RESERVE}`",
        list::separated(named, 4, ", ")
    )
}

fn released_at(volume: &PersistentVolume) -> Option<Timestamp> {
    Some(volume.status.as_ref()?.last_phase_transition_time.as_ref()?.0)
}

/// Whether a disk replacement has set the volume aside, so that its data is outdated.
fn was_replaced(view: &KubernetesView, volume: &PersistentVolume, claim: &ObjectReference) -> bool {
    let listed = view.cluster.status.as_ref().and_then(|it| it.kept_volumes.get(&volume.name_any()));
    let marked: Option<KeptRecord> =
        volume.annotations().get(KEPT_FOR).and_then(|it| serde_json::from_str(it).ok());
    marked.iter().chain(listed).any(|record| claim.uid.as_ref() == Some(&record.claim_uid))
}
