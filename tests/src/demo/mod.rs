//! The demo: a disk replacement on one terminal. Each step shows the command that an administrator would type, and a step
//! that fails ends the demo with an error.

mod display;
mod service;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::bed::{self, Bed, tools};
use crate::deadline::Deadline;
use crate::error::{Doing as _, Error, Result};
use crate::load::{Load, Store};
use crate::site::{Site, condition};
use display::Display;

/// The options of the demo.
#[derive(Debug, Clone)]
pub struct Options {
    /// Leave the test environment running at the end.
    pub keep: bool,
    /// Use the production waits instead of short ones.
    pub real_times: bool,
    /// Garage's version.
    pub garage: String,
}

const OBJECTS: u64 = 200;
const OBJECT_SIZE: usize = 64 << 10;

/// Runs the scenario in the folder `root`. An error includes the state of the test environment.
pub async fn run(root: &Path, options: &Options) -> Result<()> {
    let mut show = Display::new(11);
    if !options.real_times {
        println!("The operator's waits are shortened here. REAL_TIMES=1 uses the production waits.");
    }
    show.step("Start a Kubernetes control plane");
    let bed_options = bed::Options { real_times: options.real_times, ..bed::Options::default() };
    let bed = Arc::new(Bed::start(root, &bed_options).await?);
    show.done(&format!("Kubernetes {} is ready", bed.control_plane.version()));
    match scenario(&bed, options, &mut show).await {
        Ok(()) => {}
        Err(error) => {
            let logs = bed::beside_the_program("bed-logs").join("demo");
            let kept = match bed::keep_logs(&bed.logs, &logs) {
                Ok(()) => format!("Logs: {}", logs.display()),
                Err(error) => format!("The logs could not be saved: {error}"),
            };
            return Err(Error::other(format!(
                "{error}\n\nThe cluster at that moment:\n{}\n{kept}",
                bed.state().await
            )));
        }
    }
    show.end("The disks were replaced, and no object was lost.");
    if options.keep { keep(&bed).await } else { Ok(()) }
}

async fn scenario(bed: &Bed, options: &Options, show: &mut Display) -> Result<()> {
    let mut site = Site::on_claims(&options.garage);
    if !options.real_times {
        // Garage checks a new block reference twice this time after it arrived; the default is 60 s.
        site.spec = serde_json::json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    }

    show.step("Prepare three Nodes, each with a metadata volume and a data volume");
    site.prepare(bed).await?;
    show.command("kubectl get nodes,persistentvolumes");
    show.text(&bed.kubectl(&["get", "nodes,persistentvolumes"]).await?);
    show.done("the Nodes are ready");

    show.step("Install the operator");
    show.command("helm install garage-holdfast charts/garage-holdfast -n garage-holdfast --create-namespace");
    bed.install(&[]).await?;
    show.text(&bed.kubectl(&["-n", "garage-holdfast", "get", "pods", "-o", "wide"]).await?);
    show.done("two replicas are running");

    show.step(&format!("Create a Garage {} site from one manifest", options.garage));
    show.text(&site.manifest()?);
    show.command("kubectl apply -f site-a.yaml");
    show.text(&bed.apply(&site.manifest()?).await?);
    site.wait(bed, "the site", Duration::from_secs(300), |object| {
        show.progress(&progress(object));
        let ready = condition(object, "NodeLocalPoolsReady");
        if ready["status"] == "True" { Ok(()) } else { Err(ready.to_string()) }
    })
    .await?;
    site.wait_up(bed).await?;
    show.command(&format!("kubectl -n {} get garagecluster,garagenode,pods", site.namespace));
    show.text(&bed.kubectl(&["-n", &site.namespace, "get", "garagecluster,garagenode,pods"]).await?);
    show.done("the site is up, and Garage reports healthy on every node");

    show.step(&format!("Write {OBJECTS} objects and read them back"));
    let members = site.members(bed).await?;
    let first = members.first().ok_or_else(|| Error::other("the site has no Pods"))?;
    let endpoints: Vec<_> = members.iter().map(crate::site::Member::s3).collect();
    let store = Store::create(first.admin(), &site.token, "demo", &endpoints).await?;
    let mut load = Load::new(Arc::new(store));
    load.write(OBJECTS, OBJECT_SIZE).await?;
    let read = load.verify().await?;
    show.done(&format!("{read} objects are intact"));

    show.step("Show the site's status");
    show.command(&format!("kubectl -n {} get garagecluster {}", site.namespace, site.name));
    show.text(&bed.kubectl(&["-n", &site.namespace, "get", "garagecluster", &site.name]).await?);
    let words = ["status", "-n", &site.namespace, &site.name, "--view", "short"];
    // The plugin does not rely on the status of an operator that has only just started.
    let status = Deadline::new(Duration::from_secs(120), Duration::from_secs(1))
        .retry("status says that clients are served", async || {
            let output = bed.plugin(&words).await?;
            if output.out.contains("Clients served:  yes") {
                Ok(output.out)
            } else {
                Err(Error::other(format!("{output:?}")))
            }
        })
        .await?;
    show.command(&format!("kubectl holdfast {}", words.join(" ")));
    show.text(&status);
    show.done("the site serves clients, but its redundancy is not verified yet");

    both_versions(bed, &site, show).await?;
    service::refusals(bed, &site, show).await?;
    service::replace_disk(bed, &site, show, &mut load, time_limit(options)).await?;
    service::read_back(show, &load).await
}

/// One stored object, whose number of members is in another field in each version.
async fn both_versions(bed: &Bed, site: &Site, show: &mut Display) -> Result<()> {
    const COLUMNS: &str =
        "custom-columns=VERSION:.apiVersion,REPLICAS:.spec.replicas,STORAGE.REPLICAS:.spec.storage.replicas";
    show.step("Read the site in both API versions");
    for (version, expected) in [("v1beta2", ["<none>", "3"]), ("v1beta1", ["3", "<none>"])] {
        let resource = format!("garageclusters.{version}.garage.rajsingh.info");
        let words = ["-n", &site.namespace, "get", &resource, &site.name, "-o", COLUMNS];
        show.command(&format!("kubectl {}", words.join(" ")));
        let table = bed.kubectl(&words).await?;
        show.text(&table);
        if !table.split_whitespace().collect::<Vec<_>>().ends_with(&expected) {
            return Err(Error::other(format!("{version} does not have the replicas in its own field")));
        }
    }
    show.done("the conversion webhook serves one object in both forms");
    Ok(())
}

/// The timeout of the replacement: minutes with short waits, and hours with the production waits.
const fn time_limit(options: &Options) -> &'static str {
    if options.real_times { "8h" } else { "30m" }
}

/// The state of a site that comes up, on one line.
fn progress(object: &Value) -> String {
    let nodes = object["status"]["redundancy"]["storageNodes"]["total"].as_u64();
    let ready = condition(object, "NodeLocalPoolsReady");
    if ready.is_null() {
        return "waiting for the first reconcile".to_owned();
    }
    let nodes = nodes.map_or_default(|nodes| format!("{nodes} storage nodes; "));
    format!("{nodes}{}", sentence(ready))
}

fn sentence(condition: &Value) -> String {
    if condition.is_null() {
        return "not reconciled yet".to_owned();
    }
    let text = |field: &str| condition[field].as_str().unwrap_or_default().to_owned();
    format!("{}={}/{}: {}", text("type"), text("status"), text("reason"), text("message"))
}

/// Prints how to reach the test environment from outside, and waits for Ctrl-C.
pub async fn keep(bed: &Bed) -> Result<()> {
    let script = bed::beside_the_program("bed-kubectl");
    let text = tools::wrapper(bed)?;
    std::fs::write(&script, text).doing(|| format!("writing {}", script.display()))?;
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&script, executable)
        .doing(|| format!("making {} executable", script.display()))?;
    println!(
        "\nThe cluster runs until Ctrl-C. From another terminal:\n  {kubectl} get pods -A\n  \
         {kubectl} holdfast status -n objects\n  {kubectl} --shell   # a shell inside the demo; logs are in {}\n\
         docs/src/demo.md explains how to write objects and swap a disk.",
        bed.logs.display(),
        kubectl = script.display(),
    );
    std::future::pending().await
}
