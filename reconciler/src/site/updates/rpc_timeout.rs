//! N169: the RPC timeouts that the members have or recently had. The spec says nothing about a member that has not restarted yet.

use holdfast_crds::reports::running::RpcTimeout;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Pod;

use super::mounted::{Source, setting};
use super::running_config::recorded;
use crate::observe::KubernetesView;
use crate::site::pods;

/// The timeout of each Pod whose Garage has started, in milliseconds. `None` where its configuration cannot be read.
fn of_pods(view: &KubernetesView) -> impl Iterator<Item = Option<u32>> {
    let of = |pod: &Pod| match setting(Source::of(pod.spec.as_ref()?)?.text(view)?, "rpc_timeout_msec") {
        Some(millis) => millis.parse().ok(),
        None => u32::try_from(RpcTimeout::OF_GARAGE.seconds * 1000).ok(),
    };
    view.pods
        .iter()
        .filter(|pod| pods::garage_status(pod).is_some_and(pods::was_started))
        .map(move |pod| of(pod))
}

/// The shortest timeout that a Pod runs with, in seconds. `None` unless every configuration can be read.
pub(crate) fn shortest(view: &KubernetesView) -> Option<i64> {
    of_pods(view).min()?.map(|millis| i64::from(millis / 1000))
}

/// The next `status.runningConfig.rpcTimeout`. A site that ran under a release without this record may have had Garage's default.
pub(crate) fn observe(view: &KubernetesView, now: Time) -> RpcTimeout {
    let previous = recorded(&view.cluster).map(|it| it.rpc_timeout.unwrap_or(RpcTimeout::OF_GARAGE));
    let known = previous.unwrap_or(RpcTimeout::OF_GARAGE);
    let unread = known.seconds.max(RpcTimeout::OF_GARAGE.seconds);
    let seconds = of_pods(view).map(|millis| millis.map_or(unread, |it| it.div_ceil(1000).into())).max();
    let seconds = seconds.unwrap_or(known.seconds);
    previous.map_or(RpcTimeout::new(seconds), |it| it.follow(seconds, now))
}

/// What a wait must assume. Nothing is recorded for members that another operator runs, so any of them may have had Garage's default.
pub(crate) fn assumed(view: &KubernetesView, now: Time) -> RpcTimeout {
    let observed = observe(view, now);
    match recorded(&view.cluster) {
        Some(_) => observed,
        None => RpcTimeout::new(observed.seconds.max(RpcTimeout::OF_GARAGE.seconds)),
    }
}

/// A recorded timeout, in seconds, that is longer than Garage's default. The fixed waits cover any other.
pub(crate) fn above_default(cluster: &GarageCluster) -> Option<i64> {
    Some(recorded(cluster)?.rpc_timeout?.longest()).filter(|it| *it > RpcTimeout::OF_GARAGE.seconds)
}
