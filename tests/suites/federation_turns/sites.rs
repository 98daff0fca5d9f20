//! The three sites, their operators, and the clients that write throughout.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_tests::balancer::Balancer;
use holdfast_tests::bed::{Bed, assets, tools};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::network::HOST_IP;
use holdfast_tests::site::{Member, Site, condition, yaml};
use kube::Api;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::steps::{Admin, Result, eventually};

pub(crate) const READY: &str = "FederationReady";
pub(crate) const ALLOWED: &str = "DisruptionAllowed";
pub(crate) const WITHIN: Duration = Duration::from_secs(300);
const ZONES: [&str; 4] = ["east", "south", "west", "north"];

pub(crate) struct Federation {
    pub bed: Arc<Bed>,
    /// The Node whose member clients use. No test takes it down under load.
    entry: &'static str,
    /// The Writer.
    pub east: Admin,
    pub south: Admin,
    pub west: Admin,
    pub load: tokio::sync::Mutex<Load>,
    balancer: Balancer,
    /// The sites that have allowed a disruption at the same time.
    overlaps: Arc<Mutex<BTreeSet<Vec<String>>>>,
}

pub(crate) fn admin_port(zone: &str) -> usize {
    13_903 + ZONES.iter().position(|it| *it == zone).unwrap()
}

/// A Follower. The sites have one name and one list of sites, as they would with a shared Git repository.
pub(crate) fn site(bed: &Arc<Bed>, zone: &str, members: usize) -> Admin {
    let entry = |zone: &&str| {
        let endpoint = format!("http://{HOST_IP}:{}", admin_port(zone));
        json!({"name": zone, "zone": zone, "connection": {"adminApiEndpoint": endpoint}})
    };
    let spec = json!({
        "zone": zone,
        "layoutManagement": {"siteRole": "Follower"},
        "network": {"rpcPingTimeout": "3s", "rpcTimeout": "7s", "rpcSecretRef": {"name": "rpc", "key": "secret"}},
        "remoteClusters": ZONES[..3].iter().map(entry).collect::<Vec<_>>(),
        "storage": {"nodeSelector": {"site": zone}},
    });
    let claim_nodes = (1..=members).map(|number| format!("{zone}-{number}")).collect();
    let site = Site {
        namespace: zone.to_owned(),
        name: "store".to_owned(),
        claim_nodes,
        spec,
        ..Site::on_claims(assets::GARAGE)
    };
    Admin { bed: bed.clone(), site }
}

/// Prepares the machines of a site, and applies its manifests.
pub(crate) async fn apply(Admin { bed, site }: &Admin, rpc_secret: &str) -> Result<()> {
    site.prepare(bed).await?;

    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "rpc", "namespace": site.namespace},
        "stringData": {"secret": rpc_secret.repeat(32)},
    });
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "store-federation", "namespace": site.namespace},
        "spec": {
            "type": "LoadBalancer", "loadBalancerIP": HOST_IP, "publishNotReadyAddresses": true,
            "selector": {"garage.rajsingh.info/cluster": site.name, "garage.rajsingh.info/tier": "storage"},
            "ports": [{"name": "admin", "port": admin_port(&site.namespace), "targetPort": 3903}],
        },
    });
    bed.apply(&yaml(&[secret, service])?).await?;
    bed.apply(&site.manifest()?).await?;
    Ok(())
}

async fn install_operators(bed: &Bed) -> Result<()> {
    bed.add_node("infra", &[("bed/role", "infra")]).await?;
    for zone in ZONES {
        bed.kubectl(&["create", "namespace", zone]).await?;
    }
    let install = async |zone: &str, watched: &str| {
        let values = format!(
            "image.repository=garage-holdfast,image.tag=bed,replicas=1,podDisruptionBudget.enabled=false,nodeSelector.bed/role=infra,\
             crds.install={},watch.namespaces={{{watched}}}",
            zone == "east"
        );
        let (chart, namespace) = (tools::chart().display().to_string(), format!("operator-{zone}"));
        bed.helm(&[
            "install",
            zone,
            &chart,
            "-n",
            &namespace,
            "--create-namespace",
            "--wait",
            "--timeout=6m",
            "--set",
            &values,
        ])
        .await
    };
    install("east", "east").await?;
    tokio::try_join!(install("south", "south"), install("west", "west,north"))?;
    Ok(())
}

/// The objects that a Follower prints for the Writer, once it does.
pub(crate) async fn for_writer(Admin { bed, site }: &Admin) -> Result<String> {
    let list = |object: &Value| {
        let list = &object["status"]["federation"]["forWriter"];
        let without_role =
            object["spec"]["storage"]["replicas"].as_u64().filter(|_| object["status"]["layoutVersion"] == 0);
        let is_whole = list["items"].as_array().is_some_and(|it| Some(it.len() as u64) >= without_role);
        if is_whole { Ok(list.to_string()) } else { Err(condition(object, READY).to_string()) }
    };
    Ok(site.wait(bed, "the objects for the Writer", WITHIN, list).await?)
}

/// Waits until a condition of a site has a reason, and these words in its message. Returns the message.
pub(crate) async fn says(
    Admin { bed, site }: &Admin,
    kind: &str,
    reason: &str,
    words: &str,
) -> Result<String> {
    let what = format!("{kind}/{reason} with {words:?} in {}", site.namespace);
    let fits = |object: &Value| {
        let found = condition(object, kind);
        let message = found["message"].as_str().filter(|it| found["reason"] == reason && it.contains(words));
        message.map(str::to_owned).ok_or_else(|| found.to_string())
    };
    let message = site.wait(bed, &what, WITHIN, fits).await?;
    println!("{} {}: {kind}/{reason}: {message}", jiff::Timestamp::now().strftime("%T"), site.namespace);
    Ok(message)
}

/// Records every moment at which several sites allow a disruption.
async fn watch_permissions(bed: Arc<Bed>, overlaps: Arc<Mutex<BTreeSet<Vec<String>>>>) {
    let kind =
        ApiResource::from_gvk(&GroupVersionKind::gvk("garage.rajsingh.info", "v1beta2", "GarageCluster"));
    let api: Api<DynamicObject> = Api::all_with(bed.client.clone(), &kind);
    loop {
        let sites = api.list(&ListParams::default()).await.map_or_default(|list| list.items);
        let open = sites.into_iter().filter(|it| condition(&it.data, ALLOWED)["status"] == "True");
        let open: Vec<String> = open.filter_map(|it| it.metadata.namespace).collect();
        overlaps.lock().unwrap().extend((open.len() > 1).then_some(open));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

impl Federation {
    /// The federation whose Writer has two members.
    pub(crate) async fn get(bed: &Arc<Bed>) -> Result<&'static Self> {
        Self::with(bed, [2, 1, 1], "east-2").await
    }

    /// Forms the federation from its manifests, unless an earlier test did. The sites have so many members, four in all.
    pub(crate) async fn with(
        bed: &Arc<Bed>,
        members: [usize; 3],
        entry: &'static str,
    ) -> Result<&'static Self> {
        static FEDERATION: OnceCell<std::result::Result<Federation, String>> = OnceCell::const_new();
        let form =
            async || Box::pin(Self::form(bed, members, entry)).await.map_err(|error| error.to_string());
        Ok(FEDERATION.get_or_init(form).await.as_ref().map_err(String::clone)?)
    }

    async fn form(bed: &Arc<Bed>, members: [usize; 3], entry: &'static str) -> Result<Self> {
        let balancer = Balancer::start(bed.clone());
        install_operators(bed).await?;
        let (mut east, south, west) =
            (site(bed, "east", members[0]), site(bed, "south", members[1]), site(bed, "west", members[2]));
        east.site.spec["layoutManagement"]["siteRole"] = json!("Writer");
        for admin in [&south, &east, &west] {
            apply(admin, "5a").await?;
        }
        says(&south, READY, "AwaitingWriter", r#""kind":"GarageNode""#).await?;
        for list in [for_writer(&south).await?, for_writer(&west).await?] {
            bed.kubectl_with(&["-n", "east", "apply", "-f", "-"], Some(&list)).await?;
        }
        for admin in [&east, &south, &west] {
            says(admin, READY, "Coordinated", "3 sites are connected").await?;
        }
        let member = east.site.member(bed, "east-1").await?;
        let load = Load::new(Arc::new(east.site.store(&[member], "federated").await?));
        load.write(20, 40_000).await?;
        let overlaps = Arc::<Mutex<_>>::default();
        tokio::spawn(watch_permissions(bed.clone(), overlaps.clone()));
        Ok(Self { bed: bed.clone(), entry, east, south, west, load: load.into(), balancer, overlaps })
    }

    pub(crate) fn sites(&self) -> [&Admin; 3] {
        [&self.east, &self.south, &self.west]
    }

    pub(crate) async fn members(&self) -> Result<Vec<Member>> {
        let mut all = Vec::new();
        for Admin { bed, site } in self.sites() {
            all.extend(site.members(bed).await?);
        }
        Ok(all)
    }

    pub(crate) async fn entry(&self) -> Result<Member> {
        Ok(self
            .members()
            .await?
            .into_iter()
            .find(|it| it.node == self.entry)
            .ok_or("the clients' member does not run")?)
    }

    pub(crate) async fn layout(&self) -> Result<Value> {
        Ok(self.east.site.admin_get(&self.entry().await?, "GetClusterLayout").await?)
    }

    /// Gives the Writer the objects that a Follower prints, and waits until it prints none.
    pub(crate) async fn declare(&self, follower: &Admin) -> Result<()> {
        self.bed
            .kubectl_with(&["-n", "east", "apply", "-f", "-"], Some(&for_writer(follower).await?))
            .await?;
        let is_done = |object: &Value| {
            object["status"]["federation"].get("forWriter").map_or(Ok(()), |it| Err(it.to_string()))
        };
        Ok(follower.site.wait(&self.bed, "the role from the Writer", WITHIN, is_done).await?)
    }

    /// Waits until each member sees all four, as Garage itself says.
    pub(crate) async fn wait_connected(&self) -> Result<()> {
        eventually("every member sees the others", async || {
            let members = self.members().await?;
            for member in &members {
                let health = self.east.site.admin_get(member, "GetClusterHealth").await?;
                if health["status"] != "healthy" || health["storageNodes"] != 4 {
                    return Err(format!("{} says {health}", member.node).into());
                }
            }
            if members.len() == 4 { Ok(()) } else { Err(format!("{members:?}").into()) }
        })
        .await
    }

    /// Cuts the links between a site and the others, or repairs them. Its operator still reaches its own members and the API server.
    pub(crate) async fn cut_off(&self, admin: &Admin, is_cut: bool) -> Result<()> {
        let (zone, own) = (&admin.site.namespace, admin.site.members(&self.bed).await?);
        for other in self.members().await?.iter().filter(|it| !it.node.starts_with(zone)) {
            for member in &own {
                self.bed.network.isolate(&member.uid, &other.uid, is_cut)?;
            }
        }
        let operator = self
            .bed
            .shell(&format!("kubectl -n operator-{zone} get pods -o 'jsonpath={{.items[0].status.podIP}}'"))
            .await?;
        let island = own.iter().map(|member| member.ip).chain([operator.parse::<IpAddr>()?]);
        self.balancer.cut_off(island.filter(|_| is_cut).collect());
        Ok(())
    }

    /// Runs a step while clients read and write. No request may fail, and every object that was acknowledged must be read back.
    pub(crate) async fn under_load(&self, step: impl Future<Output = Result<()>>) -> Result<()> {
        let mut load = self.load.lock().await;
        load.store().set_endpoints(&[self.entry().await?.s3()]);
        let before = load.report();
        load.run(Pace { object_size: 4_000, pause: Duration::from_millis(500), writers: 1 });
        let result = step.await;
        let report = load.stop().await;
        result?;
        println!("{report:?}");
        assert!(report.written > before.written && report.failures == before.failures, "{report:?}");
        assert_eq!(
            *self.overlaps.lock().unwrap(),
            BTreeSet::new(),
            "several sites allowed a disruption at once"
        );
        self.read_back(&load).await
    }

    /// Reads every object through each site in turn.
    pub(crate) async fn read_back(&self, load: &Load) -> Result<()> {
        self.wait_connected().await?;
        load.store().use_members(&self.members().await?);
        self.east.read_back(load).await
    }
}
