//! `missing-blocks`: the blocks that members cannot fetch, and their objects (P46). Each call is one `garage json-api` in a member.

use std::process::{Command, Stdio};
use std::time::Duration;

use clap::{Args, ValueEnum};
use holdfast_crds::text::units::count;
use holdfast_reconciler::garage::missing_blocks::{Call, DEFAULT_LIMIT, collect};

use super::garage;
use crate::cli::Target;
use crate::cluster::Cluster;
use crate::{Failure, print};
use holdfast_terminal::code;

/// The deadline of one call, including the start of kubectl.
const DEADLINE: Duration = Duration::from_secs(60);

/// The arguments of `missing-blocks`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Name of the GarageCluster [default: the only one in the namespace]
    cluster: Option<String>,
    /// The member that asks the others, even if it is not healthy [default: a healthy one]
    #[arg(short = 'm', long)]
    member: Option<String>,
    /// Show at most this many blocks, those that more nodes lack first. Each takes up to three runs of `kubectl exec`
    #[arg(long, value_name = "BLOCKS", default_value_t = DEFAULT_LIMIT)]
    limit: usize,
    /// Output format [default: text]
    #[arg(short = 'o', long, value_enum)]
    output: Option<Output>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Output {
    /// One JSON object
    Json,
}

/// Prints the list; the exit code says whether a block is missing.
pub(crate) async fn run(api: &Cluster, target: &Target, arguments: &Arguments) -> Result<(), Failure> {
    let (site, chosen) =
        garage::choose(api, arguments.cluster.as_deref(), arguments.member.as_deref()).await?;
    let call = async |call: Call| {
        json_api(garage::command(target, api.namespace(), &chosen.pod), call.endpoint(), &call.payload())
            .await
    };
    let mut report = Box::pin(collect(call, arguments.limit)).await.map_err(|why| {
        Failure::error(format!(
            "{} could not be asked: {why}. To ask another member, use --member",
            chosen.member
        ))
    })?;
    for node in &mut report.nodes {
        let member = site.members().find(|member| member.node_id() == Some(node.node_id));
        node.name = member.and_then(|member| Some(member.member()?.to_string())).or(node.name.take());
    }
    print(&match arguments.output {
        Some(Output::Json) => report
            .json()
            .map_err(|error| Failure::error(format!("the list could not be written as JSON: {error}")))?,
        None => report.text(&format!("kubectl holdfast verify{}", site.arguments())),
    })?;
    match report.missing {
        0 if report.is_from_every_node() => Ok(()),
        0 => Err(Failure::with(code::UNASKED, "a storage node did not answer, so blocks may be missing")),
        missing => Err(Failure::expected(
            code::ACT,
            format!("{} lacks {} on at least one node", site.name(), count(missing, "block")),
        )),
    }
}

/// Makes one call with a command that runs Garage, and returns the response.
pub(crate) async fn json_api(
    mut garage: Command,
    endpoint: &str,
    payload: &serde_json::Value,
) -> Result<Vec<u8>, String> {
    // Whether an endpoint takes `null` or `{}` depends on the version of Garage, but each accepts no payload.
    let payload = (!payload.is_null()).then(|| payload.to_string());
    garage.args(["json-api", endpoint]).args(payload).stdin(Stdio::null());
    let output = tokio::process::Command::from(garage).kill_on_drop(true).output();
    match tokio::time::timeout(DEADLINE, output).await {
        Ok(Ok(output)) if output.status.success() => Ok(output.stdout),
        Ok(Ok(output)) => {
            Err(cause(&String::from_utf8_lossy(&output.stderr)).unwrap_or_else(|| output.status.to_string()))
        }
        Ok(Err(error)) => Err(garage::not_started(&error).what),
        Err(_) => Err(format!("no answer within {} s", DEADLINE.as_secs())),
    }
}

/// The error of Garage or of kubectl, without Garage's log of its connection and kubectl's line about the exit code.
fn cause(stderr: &str) -> Option<String> {
    let is_noise =
        |line: &&str| line.contains("garage_net") || line.starts_with("command terminated with exit code");
    let words: Vec<&str> =
        stderr.lines().filter(|line| !is_noise(line)).flat_map(str::split_whitespace).collect();
    (!words.is_empty()).then(|| words.join(" "))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    async fn answer(script: &str) -> Result<Vec<u8>, String> {
        let mut shell = Command::new("sh");
        shell.args(["-c", script, "garage"]);
        let call = Call::Object { bucket_id: "b".to_owned(), key: "$(a) '\0".to_owned() };
        json_api(shell, call.endpoint(), &call.payload()).await
    }

    #[tokio::test]
    async fn a_key_reaches_garage_as_it_is_and_a_failure_names_its_cause() {
        let arguments = answer(r#"printf '%s|' "$@""#).await.unwrap();
        assert_eq!(arguments, br#"json-api|InspectObject|{"bucketId":"b","key":"$(a) '\u0000"}|"#);
        let failing = r"echo {}; printf 'INFO garage_net::netapp: Connected\nError: no\nsuch key\ncommand terminated with exit code 1\n' >&2; exit 1";
        assert_eq!(answer(failing).await.unwrap_err(), "Error: no such key");
        assert_eq!(answer("exit 7").await.unwrap_err(), "exit status: 7");
    }
}
