//! The members that share one Pod template: a pool, or a single member on claims. The guards on the image work on these.

use std::fmt;

use holdfast_crds::ids::{MemberName, PoolName};
use holdfast_crds::names::{self, label};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, PodSpec, PodTemplateSpec};
use kube::ResourceExt as _;
use kube::core::ObjectMeta;

use crate::garage::Version;
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::desired::model::{AskedImage, Site};
use crate::site::desired::template::written_image;
use crate::site::pods;

/// The members that share one Pod template.
pub(super) enum Scope {
    Pool(PoolName),
    Member(MemberName),
}

impl Scope {
    pub(super) fn of(member: &MemberName) -> Self {
        match member {
            MemberName::Pool { pool, .. } => Self::Pool(pool.clone()),
            MemberName::Claims { .. } => Self::Member(member.clone()),
        }
    }

    pub(super) fn has(&self, member: &MemberName) -> bool {
        match self {
            Self::Pool(pool) => member.pool() == Some(pool),
            Self::Member(member_name) => member == member_name,
        }
    }

    pub(super) fn owns(&self, pod: &Pod) -> bool {
        match self {
            Self::Pool(pool) => {
                pod.labels().get(label::NODE_LOCAL_POOL).is_some_and(|name| name == pool.as_str())
            }
            Self::Member(member) => pods::garage_node(pod) == member.garage_node(),
        }
    }

    /// The template as it is stored.
    pub(super) fn template<'a>(&self, view: &'a KubernetesView) -> Option<&'a PodSpec> {
        self.whole_template(view)?.spec.as_ref()
    }

    /// The same with its labels and annotations.
    pub(super) fn whole_template<'a>(&self, view: &'a KubernetesView) -> Option<&'a PodTemplateSpec> {
        Some(self.workload(view)?.1)
    }

    pub(super) fn workload<'a>(&self, view: &'a KubernetesView) -> Option<Workload<'a>> {
        match self {
            Self::Pool(pool) => {
                let set = view
                    .daemon_sets
                    .get(&names::daemon_set_name(view.cluster.metadata.name.as_ref()?, pool))?;
                Some((&set.metadata, &set.spec.as_ref()?.template))
            }
            Self::Member(member) => of_stateful_set(view.stateful_sets.get(member.garage_node()?)?),
        }
    }

    /// Garage's image in the template, without what admission has made of it.
    pub(super) fn image(&self, view: &KubernetesView) -> Option<String> {
        image(self.workload(view)?)
    }

    /// The image that counts as the running one. A new member on claims starts with that of its peers.
    pub(super) fn image_to_follow(&self, view: &KubernetesView) -> Option<String> {
        let of_peer = || {
            view.stateful_sets
                .values()
                .filter(|set| !is_of_gateway(&set.metadata))
                .find_map(|set| of_stateful_set(set))
        };
        image(self.workload(view).or_else(|| of_peer().filter(|_| matches!(self, Self::Member(_))))?)
    }
}

type Workload<'a> = (&'a ObjectMeta, &'a PodTemplateSpec);

fn of_stateful_set(set: &StatefulSet) -> Option<Workload<'_>> {
    Some((&set.metadata, &set.spec.as_ref()?.template))
}

fn image((metadata, template): Workload<'_>) -> Option<String> {
    Some(written_image(metadata, pods::garage_image(template.spec.as_ref()?)?))
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pool(pool) => write!(f, "Pool {pool}"),
            Self::Member(member) => write!(f, "Member {member}"),
        }
    }
}

/// The image of one scope, while it is being chosen.
pub(super) struct Choice<'a> {
    pub(super) scope: Scope,
    pub(super) asked: &'a AskedImage,
    pub(super) image: &'a mut String,
    pub(super) withheld_image: &'a mut Option<String>,
    pub(super) newest: &'a mut Option<Version>,
    /// Its workload stays as it is, whatever the spec says.
    pub(super) stays: bool,
}

/// Every scope of a site.
pub(super) fn choices(site: &mut Site) -> impl Iterator<Item = Choice<'_>> {
    let asked = &site.image;
    let pools = site.pools.iter_mut().map(move |pool| Choice {
        scope: Scope::Pool(pool.name.clone()),
        asked,
        image: &mut pool.image,
        withheld_image: &mut pool.withheld_image,
        newest: &mut pool.newest,
        stays: pool.stays,
    });
    pools.chain(site.claims.iter_mut().map(|member| Choice {
        scope: Scope::Member(member.member_name.clone()),
        asked: &member.asked_image,
        image: &mut member.image,
        withheld_image: &mut member.withheld_image,
        newest: &mut member.newest,
        stays: member.volumes.is_none(),
    }))
}
