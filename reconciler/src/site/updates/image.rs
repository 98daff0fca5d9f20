//! Chooses the Garage image of the members (N19). A site that names no image keeps the running one. No member starts
//! an older Garage than the one that wrote its disk, because the older one may be unable to read it.

use std::collections::BTreeMap;

use holdfast_crds::conditions::PoolsReason;
use holdfast_crds::ids::Pair;
use k8s_openapi::api::core::v1::Pod;

use crate::garage::Version;
use crate::garage::version::{repository, tag};
use crate::observe::KubernetesView;
use crate::site::desired::model::{AskedImage, Site};
use crate::site::members::record::Record;
use crate::site::members::template_scope;
use crate::site::pods::{self, garage_image, garage_status, was_started};
use crate::site::problem::Problem;

/// Gives each workload its image, and says where that is not the one that the spec names.
pub fn keep(
    site: &mut Site,
    kubernetes: &KubernetesView,
    records: &BTreeMap<Pair, Record>,
    problems: &mut Vec<Problem>,
) {
    let wrote = newest(kubernetes, records);
    let by_hand = site.by_hand;
    for choice in template_scope::choices(site) {
        let in_template = choice.scope.template_to_follow(kubernetes).and_then(garage_image);
        let asked = choice.asked.of_pool(in_template);
        let newest =
            wrote.iter().filter(|(pair, _)| choice.scope.has(pair)).max_by_key(|(_, version)| *version);
        *choice.newest = newest.map(|(_, version)| version.clone());
        let Some((pair, version)) = newest else {
            *choice.image = asked;
            continue;
        };
        // Two major versions cannot run together. All members must switch at once, which the administrator does manually.
        let is_other = |image: &str| Version::of_image(image).is_some_and(|other| !other.works_with(version));
        let is_older = is_before(&asked, version);
        if !is_older && (by_hand || !is_other(&asked)) {
            *choice.image = asked;
            continue;
        }
        let fits = |image: &&str| {
            Version::of_image(image).is_some() && !is_before(image, version) && !is_other(image)
        };
        *choice.image = match in_template.filter(fits) {
            Some(in_template) => in_template.to_owned(),
            None => format!("{}:v{version}", repository(&asked)),
        };
        if !matches!(choice.asked, AskedImage::Named(_)) {
            continue;
        }
        let why = if is_older {
            format!(
                "but Garage {version} has written the disk of {pair}, and an older version may be unable \
                 to read it. {} keeps {}; set spec.image to Garage {version} or newer",
                choice.scope, choice.image
            )
        } else {
            format!(
                "which has a different major version from Garage {version}, and different major versions \
                 cannot work together. {} keeps {}. Follow Garage's migration guide; with \
                 spec.updateStrategy.type OnDelete, each Pod starts the new version when you delete it",
                choice.scope, choice.image
            )
        };
        problems.push(Problem::new(PoolsReason::UnsafeChange, format!("spec.image is {asked}, {why}")));
    }
}

impl AskedImage {
    /// The image for a pool whose DaemonSet has this one.
    fn of_pool(&self, in_template: Option<&str>) -> String {
        match (self, in_template) {
            (Self::Default(_), Some(in_template)) => in_template.to_owned(),
            (Self::From(image), Some(in_template)) => match tag(in_template) {
                Some(tag) => format!("{}:{tag}", repository(image)),
                None => image.clone(),
            },
            _ => self.as_str().to_owned(),
        }
    }
}

/// Whether an image certainly has an older Garage. An image whose tag has no version is accepted.
pub fn is_before(image: &str, version: &Version) -> bool {
    Version::of_image(image).is_some_and(|of_image| of_image.is_before(version))
}

/// Whether two images may have different Garage versions. Two that name no version may.
pub(crate) fn is_another_version(one: &str, other: &str) -> bool {
    let version = Version::of_image(one);
    one != other && (version.is_none() || version != Version::of_image(other))
}

/// The newest Garage that is known to have run as each member.
pub(crate) fn newest(
    kubernetes: &KubernetesView,
    records: &BTreeMap<Pair, Record>,
) -> BTreeMap<Pair, Version> {
    let recorded = records.iter().filter_map(|(pair, record)| Some((pair.clone(), record.newest_version()?)));
    let running = kubernetes.pods.iter().filter(|pod| pods::is_member_pod(pod)).filter_map(|pod| ran(pod));
    let mut newest: BTreeMap<Pair, Version> = BTreeMap::new();
    for (pair, version) in recorded.chain(running) {
        let known = newest.entry(pair).or_insert_with(|| version.clone());
        *known = version.max(known.clone());
    }
    newest
}

/// The version that ran in a member's Pod, according to its image. A process that has exited has used the disk too.
fn ran(pod: &Pod) -> Option<(Pair, Version)> {
    Some((pods::member_of(pod)?, started(pod)?))
}

/// The version of the Garage that was started in a Pod, at any time.
pub fn started(pod: &Pod) -> Option<Version> {
    garage_status(pod).filter(|container| was_started(container))?;
    Version::of_image(garage_image(pod.spec.as_ref()?)?)
}
