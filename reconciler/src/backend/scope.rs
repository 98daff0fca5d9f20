//! The members that share one Pod template: a pool, or a single member on claims. The guards on the image work on these.

use std::fmt;

use holdfast_crds::ids::{MemberName, MemberRef, PoolName};
use holdfast_crds::names::{self, label};
use k8s_openapi::api::core::v1::{Pod, PodSpec, PodTemplateSpec};
use kube::ResourceExt as _;

use crate::garage::Version;
use crate::observe::KubernetesView;
use crate::site::desired::model::{AskedImage, Site};
use crate::site::pods;

/// The members that share one Pod template.
pub(super) enum Scope {
    Pool(PoolName),
    Member(MemberName),
}

impl Scope {
    pub(super) fn of(member: &MemberName) -> Self {
        match member.typed() {
            MemberRef::Pool { pool, .. } => Self::Pool(pool.clone()),
            MemberRef::Claims { .. } => Self::Member(member.clone()),
        }
    }

    pub(super) fn has(&self, member: &MemberName) -> bool {
        match self {
            Self::Pool(pool) => member.pool == *pool,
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
        match self {
            Self::Pool(pool) => {
                let name = names::daemon_set_name(view.cluster.metadata.name.as_ref()?, pool);
                Some(&view.daemon_sets.get(&name)?.spec.as_ref()?.template)
            }
            Self::Member(member) => {
                Some(&view.stateful_sets.get(member.garage_node()?)?.spec.as_ref()?.template)
            }
        }
    }

    /// The template whose image counts as the running one. A new member on claims starts with that of its peers.
    pub(super) fn template_to_follow<'a>(&self, view: &'a KubernetesView) -> Option<&'a PodSpec> {
        let of_peer =
            || view.stateful_sets.values().find_map(|set| set.spec.as_ref()?.template.spec.as_ref());
        self.template(view).or_else(|| of_peer().filter(|_| matches!(self, Self::Member(_))))
    }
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
