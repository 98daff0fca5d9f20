//! Compares a node's block files with the metadata before its blocks repair (P55).

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::{NodeStage, Phase, Time};
use holdfast_crds::storage::watch::{Block, Survey, SurveyRequest};
use k8s_openapi::api::core::v1::Pod;

use super::Shared;

use crate::garage::{Client, Error, Http, Nodes, Watcher, printable};
use crate::observe::disks::{Files, may_be_acknowledged};
use crate::observe::kubernetes::{started_at, watcher_address};
use crate::observe::{KubernetesView, Observation, evaluate};
use crate::operations::proof_input;
use crate::site::members::{disk_check, disk_watch, identity};
use crate::site::updates::running_config;
use crate::site::{self, Incarnation};
use crate::site_objects::load;

/// The longest time that one reconcile spends on it. The next one continues.
const WITHIN: Duration = Duration::from_secs(10);

/// The blocks of one process that need not be looked up again.
pub(super) type Cleared = Option<(Incarnation, BTreeSet<String>)>;

/// A running member with a disk watcher.
struct Member<'a> {
    id: NodeId,
    run: Incarnation,
    pod: &'a Pod,
    watcher: Watcher,
    request: SurveyRequest,
}

/// The recorded identities of the members that have a disk watcher.
fn watched(view: &KubernetesView) -> impl Iterator<Item = NodeId> {
    let pods = view.pods.iter().filter(|pod| watcher_address(pod).is_some());
    let names: BTreeSet<_> = pods.filter_map(|pod| site::pods::member_of(pod)).collect();
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    nodes
        .filter(move |it| it.member().is_some_and(|name| names.contains(&name)))
        .filter_map(|it| it.node_id())
}

fn members<'a>(http: &Http, view: &'a KubernetesView, memory: &site::Memory) -> Vec<Member<'a>> {
    let member = |pod: &'a Pod| {
        let run = identity::incarnation(pod)?;
        Some(Member {
            id: *memory.identities.get(&run)?,
            run,
            pod,
            watcher: Watcher::new(http, watcher_address(pod)?, load::admin_token(view, pod).as_ref()),
            request: SurveyRequest {
                before: Time::new(started_at(pod)?),
                reads_newest: !running_config::syncs_data(pod, view),
            },
        })
    };
    disk_watch::pods(view).filter_map(member).collect()
}

/// Adds the result to an observation. Only a node whose blocks repair is next is compared, and no other with a watcher may launch one.
pub(super) async fn read(
    shared: &Shared,
    observation: &mut Observation,
    memory: &site::Memory,
    cleared: &mut Cleared,
) {
    let (view, http) = (&observation.kubernetes, &shared.context.http);
    let Some(proof) = view.cluster.verification() else { return };
    let members = members(http, view, memory);
    let unanswered =
        watched(view).map(|id| (id, Files::Unchecked("its Pod has not answered the operator".to_owned())));
    observation.garage.disks.files =
        unanswered.chain(members.iter().map(|it| (it.id, Files::Pending))).collect();
    if !matches!(proof.phase, Phase::SyncingMetadata | Phase::ScanningBlocks) {
        return;
    }

    let is_due = proof
        .evidence
        .as_ref()
        .is_some_and(|it| it.node_stage == Some(NodeStage::Blocks) && it.stage_launched_at.is_none());
    let Some(own) = members.iter().find(|it| is_due && Some(it.id) == proof.current_node_id) else {
        // The surveys run during the other turns. A failure is reported in the member's own.
        let waiting = members.iter().filter(|it| !proof.completed_node_ids.contains(&it.id));
        futures::future::join_all(waiting.map(|it| it.watcher.survey(it.request)).collect::<Vec<_>>()).await;
        return;
    };
    cleared.take_if(|(run, _)| *run != own.run);
    let (_, cleared) = cleared.get_or_insert_with(|| (own.run.clone(), BTreeSet::new()));
    let files =
        tokio::time::timeout(WITHIN, Box::pin(compare(http, observation, own, &members, cleared))).await;
    let id = own.id;
    observation.garage.disks.files.insert(id, files.unwrap_or(Files::Pending));
}

async fn compare(
    http: &Http,
    observation: &Observation,
    own: &Member<'_>,
    members: &[Member<'_>],
    cleared: &mut BTreeSet<String>,
) -> Files {
    let view = &observation.kubernetes;
    let (sample, damaged) = match own.watcher.survey(own.request).await {
        Ok(Survey::Done { sample, damaged }) => (sample, damaged),
        Ok(Survey::Running) => return Files::Pending,
        Ok(Survey::Failed(why)) => {
            return Files::Unchecked(format!("its disk watcher cannot list them: {}", printable(&why)));
        }
        Err(error) => {
            return Files::Unchecked(format!(
                "its disk watcher: {error}; see DisksHealthy, or set spec.diskWatch.enabled to false"
            ));
        }
    };
    let (Some(address), Some(token)) = (load::admin_address(own.pod), load::admin_token(view, own.pod))
    else {
        return Files::Pending;
    };
    let client = Client::new(http, address, token);
    let accepted = view.cluster.status.as_ref().and_then(|it| it.redundancy.as_ref()?.loss_accepted_at);
    // N151 decides about the files that were there when the member got empty metadata.
    let decided = accepted.max(disk_check::report(own.pod).and_then(|it| it.blocks_found_at));
    for Block { hash, written_at } in sample.into_iter().filter(|it| Some(it.written_at) > decided) {
        if cleared.contains(&hash) {
            continue;
        }
        match is_lost(&client, observation, own.id, members, &hash).await {
            Ok(true) => return Files::Unknown(written_at),
            Ok(false) => cleared.insert(hash),
            Err(error) => return Files::Unchecked(format!("GetBlockInfo: {error}")),
        };
    }
    if damaged > 0 { Files::Damaged(damaged) } else { Files::Sound }
}

/// Whether no node has a reference to a block, deleted or not, although its write may have been acknowledged.
async fn is_lost(
    client: &Client,
    observation: &Observation,
    own: NodeId,
    members: &[Member<'_>],
    hash: &str,
) -> Result<bool, Error> {
    if client.knows_block(Nodes::Itself, hash).await?.remove(&own).ok_or(Error::Malformed)? {
        return Ok(false);
    }
    let mut others = Vec::new();
    for other in observation
        .garage
        .core
        .iter()
        .flat_map(evaluate::storage_nodes)
        .filter(|id| *id != own)
        .collect::<Vec<_>>()
    {
        others.push(match members.iter().find(|it| it.id == other) {
            Some(member) => member.watcher.has_block(hash).await.ok(),
            None => None,
        });
    }
    let view = &observation.kubernetes;
    let one_is_enough = running_config::acknowledges_one_copy(view)
        || proof_input::copies(&view.cluster).is_none_or(|copies| copies < 2);
    Ok(may_be_acknowledged(one_is_enough, &others)
        && !client.knows_block(Nodes::All, hash).await?.into_values().any(|knows| knows))
}
