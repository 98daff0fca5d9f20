//! Gateways in front of real Garage, with clients that go through their Service. The tests of the second tier run in the suite
//! `replace_disk`, whose replacement then has a gateway.

pub(crate) mod beside;
pub(crate) mod edge;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::balancer::Balancer;
use holdfast_tests::bed::{self, Bed};
use holdfast_tests::load::{Load, Pace, Store};
use holdfast_tests::site::{Member, Site, condition};
use holdfast_tests::suite::Suite;
use holdfast_tests::{claims, test};
use serde_json::{Value, json};

use self::beside::{
    a_dead_machine_with_a_member_and_a_gateway_is_replaced,
    gateways_roll_out_survive_a_prune_and_can_be_written_by_hand,
};
use self::edge::edge_gateways_of_the_old_version_follow_their_cluster;
use crate::steps::{Admin, Result, WITHIN, eventually};

const READY: &str = "GatewaysReady";

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(Soak, edge_gateways_of_the_old_version_follow_their_cluster),
            test!(Soak, gateways_roll_out_survive_a_prune_and_can_be_written_by_hand),
            test!(Soak, a_dead_machine_with_a_member_and_a_gateway_is_replaced),
        ],
    )
}

/// Adds a Node with two volumes of a class, and returns the `metadata` of gateways that use them.
pub(crate) async fn volumes(bed: &Bed, node: &str, class: &str) -> Result<Value> {
    if !bed.disks.path(node, &claims::path(class, "a")).exists() {
        claims::add_volumes_of(bed, node, class, class, [("a", 1), ("b", 1)]).await?;
    }
    Ok(json!({"size": "1Gi", "storageClassName": class}))
}

/// Waits until `GatewaysReady` has a reason and these words, for the current spec. Returns `status.gateways`.
pub(crate) async fn says(Admin { bed, site }: &Admin, reason: &str, words: &str) -> Result<Value> {
    let (generation, mut last) = (site.get(&bed.client).await?.metadata.generation, String::new());
    let fits = |object: &Value| {
        let found = condition(object, READY);
        let line = format!("{} {}", found["reason"], found["message"]);
        if line != last {
            println!("{} {}: {line}", jiff::Timestamp::now().strftime("%T"), site.name);
        }
        last = line;
        let fits = found["reason"] == reason
            && last.contains(words)
            && found["observedGeneration"].as_i64() == generation;
        if fits { Ok(object["status"]["gateways"].clone()) } else { Err(last.clone()) }
    };
    Ok(site.wait(bed, &format!("{READY}/{reason} with {words:?}"), WITHIN, fits).await?)
}

/// Waits until exactly so many gateways serve, and returns their identities.
pub(crate) async fn serving(admin: &Admin, count: usize) -> Result<BTreeSet<String>> {
    let record = says(admin, "Serving", &format!("{count} of {count}")).await?;
    Ok(record["nodes"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|it| it["nodeId"].as_str().unwrap().to_owned())
        .collect())
}

/// The roles without capacity, once the layout of a storage node has settled.
pub(crate) async fn roles(site: &Site, storage: &Member) -> Result<BTreeSet<String>> {
    eventually("the layout settles", async || {
        let history = site.admin_get(storage, "GetClusterLayoutHistory").await?;
        if history["updateTrackers"].is_null() { Ok(()) } else { Err(history.to_string().into()) }
    })
    .await?;
    let layout = site.admin_get(storage, "GetClusterLayout").await?;
    let gateways = layout["roles"].as_array().unwrap().iter().filter(|it| it["capacity"].is_null());
    Ok(gateways.map(|it| it["id"].as_str().unwrap().to_owned()).collect())
}

/// Clients that read and write through a Service.
pub(crate) struct Clients {
    address: SocketAddr,
    load: Load,
    _route: Balancer,
}

impl Clients {
    /// They begin with the first endpoint of the Service, whose first answer must already be right.
    pub(crate) async fn start(admin: &Admin, service: &str, store: &Store) -> Result<Self> {
        let (route, address) = Balancer::for_clients(&admin.bed, &admin.site.namespace, service).await?;
        let of_service = Site { name: service.to_owned(), ..admin.site.clone() };
        eventually("the Service has an endpoint", async || {
            Ok(of_service.endpoints(&admin.bed).await?.pop().ok_or("it has none")?)
        })
        .await?;
        let mut load = Load::new(Arc::new(store.at(address).through_service(address)?));
        // These objects have no blocks, which other tests count.
        load.run(Pace { object_size: 1_000, pause: Duration::from_secs(1), writers: 1 });
        Ok(Self { address, load, _route: route })
    }

    /// No request may have failed, and every object must be read back.
    pub(crate) async fn finish(mut self) -> Result<()> {
        self.load.write(1, 1_000).await?;
        let report = self.load.stop().await;
        println!("{report:?}");
        assert!(report.failures.is_empty(), "{report:?}");
        Ok(self.load.verify().await.map(drop)?)
    }
}
