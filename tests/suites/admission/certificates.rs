//! Certificates change under the requests of a real API server and of clients that make a connection for each request.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use holdfast_tests::bed::{Bed, wait};
use holdfast_tests::operator::{NAMESPACE, is_operator_request};
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::sleep;
use holdfast_tests::webhook_client::{Failure, WebhookClient};
use http::Method;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::support::{
    Place, allow_leader_election, bundle, clusters, post, replicas, request, webhook_client,
};

const MINUTE: Duration = Duration::from_secs(60);
const DEPLOYMENT: &str = "deployment/garage-holdfast";
const CA_SECRET: &str = "garage-holdfast-ca";
/// The shortest lifetime that the operator accepts. A leaf is renewed when 20 s are left.
const LEAF_SECONDS: &str = "60";

pub(crate) async fn an_idle_leader_does_not_read_the_bundles(bed: Arc<Bed>) -> TestResult {
    allow_leader_election(&bed).await?;
    let begun = Instant::now();
    loop {
        let mark = bed.audit_mark()?;
        let reads = |resources: &[&str]| -> holdfast_tests::Result<usize> {
            let events = bed.audited_since(mark)?.into_iter().filter(is_operator_request);
            let events = events.filter(|event| event["verb"] == "get" || event["verb"] == "list");
            Ok(events
                .filter(|event| resources.iter().any(|resource| event["objectRef"]["resource"] == *resource))
                .count())
        };
        // Long enough for three turns of the leader's loop, each of which reads the CA Secret.
        sleep(Duration::from_secs(16)).await;
        let bundles = reads(&["customresourcedefinitions", "validatingwebhookconfigurations"])?;
        if bundles == 0 && reads(&["secrets"])? >= 6 {
            break;
        }
        assert!(begun.elapsed() < 5 * MINUTE, "the bundles were read {bundles} times in 16 s");
    }
    // An API server that has just restarted forbids everything for a moment, so only the allowed requests are checked.
    let used = bed.asked_since(0)?.used;
    for resource in ["customresourcedefinitions", "validatingwebhookconfigurations"] {
        assert!(used.iter().any(|it| it.resource == resource && it.verb == "watch"), "{resource}: {used:?}");
    }
    Ok(())
}

pub(crate) async fn a_stale_bundle_in_one_of_the_two_places_is_repaired(bed: Arc<Bed>) -> TestResult {
    allow_leader_election(&bed).await?;
    let right = bundle(&bed, Place::Crd).await?;
    assert_eq!(bundle(&bed, Place::Configuration).await?, right);
    // From an unknown CA.
    let stale = rcgen::generate_simple_self_signed(vec!["stale".to_owned()])?.cert.pem();
    let stale = base64::engine::general_purpose::STANDARD.encode(stale);
    for place in [Place::Crd, Place::Configuration] {
        let field = match place {
            Place::Crd => "/spec/conversion/webhook/clientConfig/caBundle",
            Place::Configuration => "/webhooks/0/clientConfig/caBundle",
        };
        let change = json!([{"op": "replace", "path": field, "value": stale}]).to_string();
        bed.kubectl(&["patch", place.kind(), place.name(), "--type", "json", "-p", &change]).await?;
        let begun = Instant::now();
        while bundle(&bed, place).await? != right {
            assert!(begun.elapsed() < 5 * MINUTE, "the stale bundle of the {} stays", place.kind());
            sleep(Duration::from_millis(200)).await;
        }
        println!("the {}'s bundle was repaired after {:?}", place.kind(), begun.elapsed());
    }
    // Helm cannot remove a webhook that another manager has applied.
    let how = r#"jsonpath={.metadata.managedFields[?(@.manager=="garage-holdfast-certs")].operation}"#;
    let place = Place::Configuration;
    let how = bed.kubectl(&["get", place.kind(), place.name(), "--show-managed-fields", "-o", how]).await?;
    assert_eq!(how.trim(), "Update");
    // Both work again.
    let output = bed.apply(&super::support::probe("default", "not-a-pair").to_string()).await;
    assert!(output.is_err_and(|e| e.to_string().contains("V1 (")));
    bed.kubectl(&["-n", "many", "get", "garageclusters.v1beta1.garage.rajsingh.info"]).await?;
    Ok(())
}

pub(crate) async fn certificates_rotate_under_load_without_a_failed_request(bed: Arc<Bed>) -> TestResult {
    allow_leader_election(&bed).await?;
    let load = Load::start(&bed).await?;
    // A rolling update, to leaves that live for a minute.
    let lifetime = format!("HOLDFAST_CERTS_LEAF_LIFETIME={LEAF_SECONDS}");
    bed.kubectl(&["-n", NAMESPACE, "set", "env", DEPLOYMENT, &lifetime]).await?;
    bed.kubectl(&["-n", NAMESPACE, "rollout", "status", DEPLOYMENT, "--timeout=400s"]).await?;
    allow_leader_election(&bed).await?;

    let secrets: Api<Secret> = Api::namespaced(bed.client.clone(), NAMESPACE);
    let data = |secret: &Secret, key: &str| secret.data.as_ref().and_then(|data| data.get(key)).cloned();
    let first = data(&secrets.get(CA_SECRET).await?, "ca.crt").unwrap();
    let asked = ["annotate", "secret", CA_SECRET, "garage.rajsingh.info/rotate-webhook-ca=of-the-suite"];
    bed.kubectl(&[&["-n", NAMESPACE], &asked[..]].concat()).await?;
    wait::until(secrets.clone(), "the next CA published", MINUTE, |seen| {
        let secret = seen.get(CA_SECRET).ok_or("no Secret")?;
        data(secret, "next.crt").map(drop).ok_or_else(|| "no next CA".to_owned())
    })
    .await?;
    // A replica is replaced during the rotation.
    let (leaving, _) = replicas(&bed).await?.into_iter().next().unwrap();
    bed.kubectl(&["-n", NAMESPACE, "delete", "pod", &leaving, "--wait=false"]).await?;
    wait::until(secrets, "the first CA retired", 4 * MINUTE, |seen| {
        let secret = seen.get(CA_SECRET).ok_or("no Secret")?;
        let switched = data(secret, "ca.crt").is_some_and(|now| now != first);
        if switched && data(secret, "previous.crt").is_none() && data(secret, "next.crt").is_none() {
            Ok(())
        } else {
            Err(format!("switched: {switched}"))
        }
    })
    .await?;
    load.until("one more certificate of each replica", {
        let wanted = (load.certificates() + 2).max(6);
        move |load| load.certificates() >= wanted
    })
    .await;
    let report = load.stop().await?;
    println!("{}", report.summary());
    assert!(report.failures.is_empty(), "{}", report.table());
    // Two replicas, each with leaves of the first and of the second CA, renewed.
    assert!(report.certificates >= 6, "{}", report.summary());
    let text = String::from_utf8(bundle(&bed, Place::Crd).await?)?;
    assert_eq!(text.matches("BEGIN CERTIFICATE").count(), 1, "the retired CA left the bundle");
    Ok(())
}

pub(crate) async fn a_killed_replica_is_replaced_and_no_certificate_is_refused(bed: Arc<Bed>) -> TestResult {
    let load = Load::start(&bed).await?;
    load.until_requests(20).await;
    let victim = bed.replicas().await?.into_iter().next().unwrap();
    victim.agent.signal(NAMESPACE, &victim.pod, Signal::SIGKILL)?;
    let killed = Instant::now();
    while replicas(&bed).await?.len() == 2 && killed.elapsed() < Duration::from_secs(10) {
        sleep(Duration::from_millis(50)).await;
    }
    while replicas(&bed).await?.len() < 2 {
        assert!(killed.elapsed() < MINUTE, "{} was not replaced", victim.pod);
        sleep(Duration::from_millis(200)).await;
    }
    let replaced = Instant::now();
    load.until_requests(100).await;
    let report = load.stop().await?;
    println!("replaced after {:?}; {}", replaced - killed, report.summary());
    // Requests to a terminated process fail, both those in flight and those sent before Kubernetes notices. No client may ever get
    // an untrusted certificate.
    let (during, other): (Vec<_>, Vec<_>) = report
        .failures
        .iter()
        .partition(|failure| failure.at >= killed && failure.at <= killed + Duration::from_secs(10));
    assert!(other.is_empty(), "{}", report.table());
    assert!(!during.iter().any(|failure| failure.of_certificate), "{}", report.table());
    Ok(())
}

/// A request that failed.
#[derive(Debug)]
struct Failed {
    at: Instant,
    of_certificate: bool,
    what: String,
}

#[derive(Default)]
struct Tally {
    by_api_server: AtomicU64,
    by_clients: AtomicU64,
    failures: Mutex<Vec<Failed>>,
    certificates: Mutex<BTreeSet<Vec<u8>>>,
}

impl Tally {
    fn failed(&self, what: String, of_certificate: bool) {
        self.failures.lock().unwrap().push(Failed { at: Instant::now(), of_certificate, what });
    }
}

struct Report {
    seconds: f64,
    by_api_server: u64,
    by_clients: u64,
    certificates: usize,
    failures: Vec<Failed>,
}

impl Report {
    #[allow(clippy::cast_precision_loss, reason = "printed")]
    fn summary(&self) -> String {
        format!(
            "{:.0} s, {} requests by the API server ({:.0}/s), {} by clients of their own connections ({:.0}/s), {} certificates seen, {} failures",
            self.seconds,
            self.by_api_server,
            self.by_api_server as f64 / self.seconds,
            self.by_clients,
            self.by_clients as f64 / self.seconds,
            self.certificates,
            self.failures.len()
        )
    }

    fn table(&self) -> String {
        let first = self.failures.iter().map(|failure| failure.at).min();
        let lines = self.failures.iter().take(30).map(|failure| {
            format!("+{:.2?} {}", first.map_or_default(|first| failure.at - first), failure.what)
        });
        format!("{}\n{}", self.summary(), lines.collect::<Vec<_>>().join("\n"))
    }
}

/// 50 requests a second from the API server, half of them admission and half conversion, and 10 a second of clients.
struct Load {
    tally: Arc<Tally>,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
    begun: Instant,
}

impl Load {
    async fn start(bed: &Arc<Bed>) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        if bed.kubectl(&["get", "namespace", "rotation"]).await.is_err() {
            bed.kubectl(&["create", "namespace", "rotation"]).await?;
            let object = json!({
                "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
                "metadata": {"name": "rotating"},
                "spec": {"connectTo": {"adminApiEndpoint": "http://elsewhere:3903"}, "maintenance": {"suspended": true}},
            });
            post(&bed.client, &clusters("v1beta2", "rotation"), &object).await?;
        }
        let tally = Arc::<Tally>::default();
        let stop = CancellationToken::new();
        let tasks = vec![
            tokio::spawn(by_api_server(bed.clone(), tally.clone(), stop.clone())),
            tokio::spawn(by_clients(bed.clone(), tally.clone(), stop.clone())),
        ];
        Ok(Self { tally, stop, tasks, begun: Instant::now() })
    }

    /// How many different certificates the clients have been shown.
    fn certificates(&self) -> usize {
        self.tally.certificates.lock().unwrap().len()
    }

    async fn until(&self, what: &str, holds: impl Fn(&Self) -> bool) {
        let begun = Instant::now();
        while !holds(self) {
            assert!(begun.elapsed() < 5 * MINUTE, "waited for {what}");
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Waits for this many further requests, both through the API server and directly.
    async fn until_requests(&self, more: u64) {
        let counts = |load: &Self| {
            [&load.tally.by_api_server, &load.tally.by_clients].map(|it| it.load(Ordering::Relaxed))
        };
        let before = counts(self);
        self.until("further requests", |load| {
            counts(load).iter().zip(before).all(|(now, then)| *now >= then + more)
        })
        .await;
    }

    async fn stop(self) -> Result<Report, tokio::task::JoinError> {
        let seconds = self.begun.elapsed().as_secs_f64();
        self.stop.cancel();
        for task in self.tasks {
            task.await?;
        }
        let report = Report {
            seconds,
            by_api_server: self.tally.by_api_server.load(Ordering::Relaxed),
            by_clients: self.tally.by_clients.load(Ordering::Relaxed),
            certificates: self.tally.certificates.lock().unwrap().len(),
            failures: std::mem::take(&mut *self.tally.failures.lock().unwrap()),
        };
        assert!(report.by_api_server > 0 && report.by_clients > 0, "{}", report.summary());
        Ok(report)
    }
}

/// Starts a request at each interval `every`, with at most `at_once` in flight, so that a slow machine is not overloaded.
async fn paced<F: Future<Output = ()> + Send + 'static>(
    every: Duration,
    at_once: u32,
    stop: &CancellationToken,
    mut ask: impl FnMut() -> F,
) {
    let slots = Arc::new(Semaphore::new(at_once as usize));
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    while !stop.is_cancelled() {
        ticks.tick().await;
        let Ok(slot) = slots.clone().acquire_owned().await else { return };
        let asked = ask();
        tokio::spawn(async move {
            asked.await;
            drop(slot);
        });
    }
    let _ = slots.acquire_many(at_once).await;
}

async fn by_api_server(bed: Arc<Bed>, tally: Arc<Tally>, stop: CancellationToken) {
    let number = AtomicU64::new(0);
    paced(Duration::from_millis(50), 40, &stop, || {
        let (client, tally) = (bed.client.clone(), tally.clone());
        let number = number.fetch_add(1, Ordering::Relaxed);
        async move {
            let answer = if number.is_multiple_of(2) {
                let token = format!("t-{number}");
                let annotated =
                    json!({"metadata": {"annotations": {"garage.rajsingh.info/verify-redundancy": token}}});
                let path = format!("{}/rotating?dryRun=All", clusters("v1beta2", "rotation"));
                request(&client, Method::PATCH, &path, "application/merge-patch+json", Some(&annotated)).await
            } else {
                let path = format!("{}/rotating", clusters("v1beta1", "rotation"));
                request(&client, Method::GET, &path, "application/json", None).await
            };
            tally.by_api_server.fetch_add(1, Ordering::Relaxed);
            if let Err(error) = answer {
                let what = error.to_string();
                let of_certificate = what.contains("x509") || what.contains("tls:");
                tally.failed(format!("API server: {what}"), of_certificate);
            }
        }
    })
    .await;
}

async fn by_clients(bed: Arc<Bed>, tally: Arc<Tally>, stop: CancellationToken) {
    // Like an API server, it watches the bundle and the endpoints, and so sees changes slightly late.
    let known: Arc<Mutex<(Option<WebhookClient>, Vec<std::net::SocketAddr>)>> = Arc::default();
    let refresh = {
        let (bed, known, tally, stop) = (bed.clone(), known.clone(), tally.clone(), stop.clone());
        tokio::spawn(async move {
            while !stop.is_cancelled() {
                match (webhook_client(&bed).await, replicas(&bed).await) {
                    (Ok(client), Ok(replicas)) => {
                        let addresses = replicas.into_iter().map(|(_, address)| address).collect();
                        *known.lock().unwrap() = (Some(client), addresses);
                    }
                    (Err(error), _) | (_, Err(error)) => tally.failed(format!("client: {error}"), false),
                }
                sleep(Duration::from_millis(500)).await;
            }
        })
    };
    let review = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview",
        "request": {"uid": "u", "desiredAPIVersion": "garage.rajsingh.info/v1beta1", "objects": [
            {"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "a"}, "spec": {}},
        ]},
    });
    let turn = AtomicUsize::new(0);
    paced(Duration::from_millis(100), 20, &stop, || {
        let (tally, review) = (tally.clone(), review.clone());
        let (client, addresses) = known.lock().unwrap().clone();
        let turn = turn.fetch_add(1, Ordering::Relaxed);
        async move {
            let Some((client, address)) = client.zip(addresses.get(turn % addresses.len().max(1)).copied())
            else {
                return;
            };
            tally.by_clients.fetch_add(1, Ordering::Relaxed);
            match client.post(address, "/convert", &review).await {
                Ok(answer) if answer.status == 200 => {
                    tally.certificates.lock().unwrap().insert(answer.certificate);
                }
                Ok(answer) => tally.failed(format!("client: {address} answered {}", answer.status), false),
                Err(error) => {
                    tally.failed(format!("client: {address}: {error}"), matches!(error, Failure::Tls(_)));
                }
            }
        }
    })
    .await;
    let _ = refresh.await;
}
