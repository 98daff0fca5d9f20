//! Chooses the Garage image of each workload (N19). A site that names no image keeps the running one. No member starts an older
//! Garage than the one that wrote its disk, or another version before it has a metadata snapshot (N51).

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::reports::conditions::PoolsReason;
use k8s_openapi::api::core::v1::Pod;

use super::scope::{self, Choice};
use crate::garage::Version;
use crate::garage::version::{repository, tag};
use crate::observe::KubernetesView;
use crate::site::desired::model::{AskedImage, Site};
use crate::site::members::record::Record;
use crate::site::pods::{self, garage_image};
use crate::site::problem::Problem;
use crate::site::updates::image::{self, is_before, newest};
use crate::site::updates::upgrade::is_waived;

/// Gives each workload its image, and says where that is not the one that the spec names.
pub(crate) fn keep(
    site: &mut Site,
    kubernetes: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
    problems: &mut Vec<Problem>,
) {
    let wrote = newest(kubernetes, records);
    let by_hand = site.by_hand;
    for choice in scope::choices(site) {
        let current = choice.scope.image_to_follow(kubernetes);
        let current = current.as_deref();
        let asked = choice.asked.given(current);
        let newest =
            wrote.iter().filter(|(member, _)| choice.scope.has(member)).max_by_key(|(_, version)| *version);
        *choice.newest = newest.map(|(_, version)| version.clone());
        let Some((member, version)) = newest else {
            *choice.image = asked;
            continue;
        };
        // Members of two major versions do not work together: the administrator must restart all of them at once.
        let is_other = |image: &str| Version::of_image(image).is_some_and(|other| !other.works_with(version));
        let is_older = is_before(&asked, version);
        if !is_older && (by_hand || !is_other(&asked)) {
            *choice.image = asked;
            continue;
        }
        let fits = |image: &&str| {
            Version::of_image(image).is_some() && !is_before(image, version) && !is_other(image)
        };
        *choice.image = match current.filter(fits) {
            Some(current) => current.to_owned(),
            None => format!("{}:v{version}", repository(&asked)),
        };
        if !matches!(choice.asked, AskedImage::Named(_)) {
            continue;
        }
        let why = if is_older {
            format!(
                "but Garage {version} has written the disk of {member}, and an older version may be unable \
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
    /// The image for a workload whose template has `current`.
    pub(super) fn given(&self, current: Option<&str>) -> String {
        match (self, current) {
            (Self::Default(_), Some(current)) => current.to_owned(),
            (Self::From(image), Some(current)) => match tag(current) {
                Some(tag) => format!("{}:{tag}", repository(image)),
                None => image.clone(),
            },
            _ => self.as_str().to_owned(),
        }
    }
}

/// Moves each workload's image to its `withheld_image` if it is not prepared. Runs after everything else that chooses the image.
pub(super) fn withhold_unprepared(
    site: &mut Site,
    kubernetes: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
) {
    let rollout = kubernetes.cluster.status.as_ref().and_then(|status| status.member_rollout.as_ref());
    let prepared = rollout.and_then(|rollout| rollout.prepared_image.as_deref());
    let wrote = newest(kubernetes, records);
    let by_hand = site.by_hand;
    for choice in scope::choices(site) {
        let in_template = choice.scope.image(kubernetes);
        let in_template = in_template.as_deref();
        if choice.stays {
            if let Some(image) = in_template {
                image.clone_into(choice.image);
            }
            continue;
        }
        let version = Version::of_image(choice.image);
        let is_new_to = |(member, record): (&MemberName, &Record)| {
            let has_data = choice.scope.has(member) && record.has_data();
            has_data && (version.is_none() || wrote.get(member) != version.as_ref())
        };
        if prepared == Some(choice.image.as_str())
            || is_waived(kubernetes, choice.image)
            || !records.iter().any(is_new_to)
        {
            continue;
        }
        let current = current_image(&choice, in_template, by_hand, kubernetes);
        if let Some(current) = current.filter(|current| image::is_another_version(current, choice.image)) {
            *choice.withheld_image = Some(std::mem::replace(choice.image, current));
        }
    }
}

/// The image that new Pods get in the meantime: that of the template, unless it is gone or may not start on these disks (N19, N36).
fn current_image(
    choice: &Choice<'_>,
    in_template: Option<&str>,
    by_hand: bool,
    kubernetes: &KubernetesView,
) -> Option<String> {
    let fits = |image: &&str| match (Version::of_image(image), &*choice.newest) {
        (Some(version), Some(newest)) => {
            !version.is_before(newest) && (by_hand || version.works_with(newest))
        }
        _ => true,
    };
    let pods = || kubernetes.pods.iter().map(AsRef::as_ref).filter(|pod| choice.scope.owns(pod));
    let has_started = |pod: &&Pod| pods::garage_status(pod).is_some_and(pods::was_started);
    let started = || pods().filter(has_started).filter_map(|pod| garage_image(pod.spec.as_ref()?));
    // An image that the spec has dropped and that no member ever started may be a typo: no member could return with it.
    let is_usable = |image: &&str| {
        !image::is_another_version(image, choice.image)
            || started().any(|other| other == *image)
            || choice.newest.is_some() && *choice.newest == Version::of_image(image)
    };
    let usable = in_template.filter(is_usable).into_iter().chain(started());
    let in_pods = pods().filter_map(|pod| garage_image(pod.spec.as_ref()?));
    let found = usable.chain(in_template).chain(in_pods).find(fits).map(str::to_owned);
    found.or_else(|| Some(format!("{}:v{}", repository(choice.image), choice.newest.as_ref()?)))
}

/// The image of each workload, and the one that is withheld from it.
pub(crate) fn of_workloads(site: &Site) -> Vec<(&String, Option<&String>)> {
    let pools = site.pools.iter().map(|pool| (&pool.image, pool.withheld_image.as_ref()));
    pools.chain(site.claims.iter().map(|member| (&member.image, member.withheld_image.as_ref()))).collect()
}
