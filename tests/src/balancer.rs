//! Implements the Services of type `LoadBalancer`. The test environment has no DNS and no Service addresses, so these are its only
//! addresses that outlast a Pod.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::bed::Bed;
use crate::error::Doing as _;
use crate::{Error, Result};

/// The addresses that reach only each other.
type Island = watch::Receiver<BTreeSet<IpAddr>>;

/// A running load balancer. It ends when it is dropped.
pub struct Balancer {
    island: watch::Sender<BTreeSet<IpAddr>>,
    _task: JoinSet<()>,
}

impl Balancer {
    /// Gives each such Service its `loadBalancerIP`, or else a new address.
    pub fn start(bed: Arc<Bed>) -> Self {
        let (island, seen) = watch::channel(BTreeSet::new());
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut served = BTreeMap::new();
            loop {
                if let Err(error) = reconcile(&bed, &mut served, &seen).await {
                    println!("the load balancer tries again: {error}");
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        });
        Self { island, _task: task }
    }

    /// Stands in for the cluster IP of a Service's S3 port: each connection goes to the next endpoint.
    pub async fn for_clients(bed: &Bed, namespace: &str, service: &str) -> Result<(Self, SocketAddr)> {
        let listener =
            TcpListener::bind((crate::network::HOST_IP, 0)).await.doing(|| "listening for clients")?;
        let address = listener.local_addr().doing(|| "listening for clients")?;
        let ((island, seen), mut task) = (watch::channel(BTreeSet::new()), JoinSet::new());
        let (namespace, service, port) = (namespace.to_owned(), service.to_owned(), "s3".to_owned());
        task.spawn(
            Route { client: bed.client.clone(), namespace, service, port, island: seen, turn: Some(0) }
                .serve(listener),
        );
        Ok((Self { island, _task: task }, address))
    }

    /// Ends and refuses every connection between one of these addresses and any other.
    pub fn cut_off(&self, addresses: BTreeSet<IpAddr>) {
        self.island.send_replace(addresses);
    }
}

async fn reconcile(bed: &Bed, served: &mut BTreeMap<String, JoinSet<()>>, island: &Island) -> Result<()> {
    let all: Api<Service> = Api::all(bed.client.clone());
    let of_type = ListParams::default().fields("spec.type=LoadBalancer");
    let services = all.list(&of_type).await.doing(|| "listing Services")?.items;
    served.retain(|uid, _| services.iter().any(|service| service.metadata.uid.as_ref() == Some(uid)));
    for service in services {
        let (uid, spec) = (service.uid().unwrap_or_default(), service.spec.clone().unwrap_or_default());
        if served.contains_key(&uid) {
            continue;
        }
        let ip = spec.load_balancer_ip.map_or_else(|| bed.network.add_host().map(|ip| ip.to_string()), Ok)?;
        let mut listeners = JoinSet::new();
        for port in spec.ports.unwrap_or_default() {
            let address = format!("{ip}:{}", port.port);
            let listener = TcpListener::bind(&address).await.doing(|| format!("listening at {address}"))?;
            let route = Route {
                client: bed.client.clone(),
                namespace: service.namespace().unwrap_or_default(),
                service: service.name_any(),
                port: port.name.unwrap_or_default(),
                island: island.clone(),
                turn: None,
            };
            listeners.spawn(route.serve(listener));
        }
        let api: Api<Service> = Api::namespaced(bed.client.clone(), &service.namespace().unwrap_or_default());
        let status = Patch::Merge(json!({"status": {"loadBalancer": {"ingress": [{"ip": ip}]}}}));
        api.patch_status(&service.name_any(), &PatchParams::default(), &status)
            .await
            .doing(|| "publishing an address")?;
        served.insert(uid, listeners);
    }
    Ok(())
}

/// One port of a Service.
#[derive(Clone)]
struct Route {
    client: Client,
    namespace: String,
    service: String,
    port: String,
    island: Island,
    /// The number of the connection. Without it, all go to the first endpoint.
    turn: Option<usize>,
}

impl Route {
    async fn serve(mut self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        while let Ok((stream, from)) = listener.accept().await {
            while connections.try_join_next().is_some() {}
            self.turn = self.turn.map(|turn| turn + 1);
            let route = self.clone();
            connections.spawn(async move {
                if let Err(error) = route.forward(stream, from.ip()).await {
                    tracing::debug!(%error, "a connection through the load balancer has ended");
                }
            });
        }
    }

    async fn forward(mut self, mut stream: TcpStream, from: IpAddr) -> Result<()> {
        let to = self.endpoint().await?;
        let copy = async {
            let mut onward = TcpStream::connect(to).await?;
            stream.set_nodelay(true)?;
            onward.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut stream, &mut onward).await
        };
        tokio::select! {
            biased;
            _ = self.island.wait_for(|island| island.contains(&from) != island.contains(&to.ip())) => Ok(()),
            copied = copy => copied.map(drop).doing(|| format!("forwarding to {to}")),
        }
    }

    async fn endpoint(&self) -> Result<SocketAddr> {
        let api: Api<EndpointSlice> = Api::namespaced(self.client.clone(), &self.namespace);
        let ours = ListParams::default().labels(&format!("kubernetes.io/service-name={}", self.service));
        let slices = api.list(&ours).await.doing(|| format!("listing the endpoints of {}", self.service))?;
        let first = |slice: &EndpointSlice| {
            let port = slice
                .ports
                .iter()
                .flatten()
                .find(|port| port.name.as_deref().unwrap_or_default() == self.port)?;
            let ready = slice
                .endpoints
                .iter()
                .filter(|it| it.conditions.as_ref().and_then(|it| it.ready) != Some(false))
                .cycle()
                .nth(self.turn.unwrap_or(0))?;
            Some(SocketAddr::new(ready.addresses.first()?.parse().ok()?, u16::try_from(port.port?).ok()?))
        };
        slices.iter().find_map(first).ok_or_else(|| Error::other(format!("{} has no endpoint", self.service)))
    }
}
