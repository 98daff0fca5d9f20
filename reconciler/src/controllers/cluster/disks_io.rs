//! Asks the members' disk watchers about their volumes, in a reconcile and between two of them (N211).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use holdfast_crds::storage::watch::Volume;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::runtime::reflector::{ObjectRef, Store};

use super::Shared;
use crate::garage::{Http, Pages, Watcher};
use crate::observe::Observation;
use crate::observe::disks::Writes;
use crate::observe::kubernetes::watcher_address;
use crate::site;
use crate::site::members::disk_watch::{self, Reports};
use crate::site_objects::caches::{ClusterMeta, Wake};
use crate::site_objects::load;

/// The time between two polls. An idle site is reconciled far less often, because each call costs Garage a slow hash.
const POLL: Duration = Duration::from_secs(5);
/// How many sites are polled at once, and how many members of each.
const AT_ONCE: usize = 32;

async fn ask(http: &Http, pods: Vec<&Pod>) -> Reports {
    let watchers = pods
        .into_iter()
        .filter_map(|pod| Some((pod.uid()?, Watcher::new(http, watcher_address(pod)?, None))));
    let asks: Vec<_> = watchers.map(|(uid, watcher)| async move { (uid, watcher.volumes().await) }).collect();
    stream::iter(asks).buffer_unordered(AT_ONCE).collect().await
}

/// Adds the findings to an observation. Call it after Garage has answered, which takes longest when a disk hangs.
pub(super) async fn read(
    shared: &Shared,
    observation: &mut Observation,
    pages: &Pages,
    memory: &mut site::Memory,
) {
    let view = &observation.kubernetes;
    let pods = disk_watch::pods(view).filter(|pod| load::is_on_ready_node(view, pod)).collect();
    let reports = ask(&shared.context.http, pods).await;
    let (disks, writes) = disk_watch::evaluate(observation, memory, &reports, &Writes::of(pages));
    observation.garage.add_disks(disks);
    memory.writes = writes;
}

/// A request for each site whose watchers answer differently than at the last poll.
pub(super) fn changes(shared: Arc<Shared>, clusters: Store<ClusterMeta>) -> impl Stream<Item = Vec<Wake>> {
    type Answers = BTreeMap<String, Vec<Volume>>;
    async fn poll(shared: &Shared, cluster: ObjectRef<ClusterMeta>) -> (ObjectRef<ClusterMeta>, Answers) {
        let pods = shared.stores.pods.of(cluster.namespace.as_deref().unwrap_or_default(), &cluster.name);
        let reports = ask(&shared.context.http, pods.values().map(AsRef::as_ref).collect()).await;
        (cluster, reports.into_iter().filter_map(|(uid, report)| Some((uid, report.ok()?.volumes))).collect())
    }
    stream::unfold(HashMap::new(), move |last| {
        let (shared, clusters) = (shared.clone(), clusters.clone());
        async move {
            tokio::time::sleep(POLL).await;
            let polls: Vec<_> =
                clusters.state().iter().map(|it| poll(&shared, ObjectRef::from(&**it))).collect();
            let now: HashMap<_, Answers> = stream::iter(polls).buffer_unordered(AT_ONCE).collect().await;
            let changed = now.iter().filter(|(cluster, answers)| {
                last.get(*cluster).map_or(!answers.is_empty(), |it| it != *answers)
            });
            Some((
                changed.map(|(cluster, _)| Wake::Cluster(cluster.clone().into_kind_unchecked(()))).collect(),
                now,
            ))
        }
    })
}
