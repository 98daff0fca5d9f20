//! `kubectl delete pod`, with a wait that recognizes a Pod by its UID.
//!
//! kubectl 1.34 reads each Pod and then watches its name. If a StatefulSet replaces the Pod between these two requests, kubectl waits
//! for the deletion of the new Pod, which never comes.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};

use crate::bed::Bed;
use crate::deadline::Deadline;
use crate::error::{Doing as _, Result};

const NO_WAIT: &str = "--wait=false";
const WITHIN: Duration = Duration::from_secs(600);

/// If these arguments of kubectl delete Pods and wait for that, returns the arguments that print the UIDs of those Pods.
pub(crate) fn uid_query<'a>(args: &[&'a str]) -> Option<Vec<&'a str>> {
    let verb = args.windows(2).position(|words| matches!(words, ["delete", "pod" | "pods"]))?;
    if args.contains(&NO_WAIT) {
        return None;
    }
    let mut query = args.to_vec();
    query[verb] = "get";
    query.retain(|word| {
        let flag = word.split_once('=').map_or(*word, |(flag, _)| flag);
        !["--all", "--force", "--grace-period", "--timeout"].contains(&flag)
    });
    query.extend(["--ignore-not-found", "--no-headers", "--output=custom-columns=UID:.metadata.uid"]);
    Some(query)
}

impl Bed {
    /// Runs the deletion `args`, and waits until the Pods that `query` found before it are gone.
    pub(super) async fn delete_pods(&self, args: &[&str], query: &[&str]) -> Result<(String, String)> {
        let (uids, _) = self.run_kubectl(query, None).await?;
        let printed = self.run_kubectl(&[args, &[NO_WAIT]].concat(), None).await?;
        let pods: Api<Pod> = Api::all(self.client.clone());
        let deadline = Deadline::new(WITHIN, Duration::from_millis(200));
        loop {
            let all = pods.list_metadata(&ListParams::default()).await.doing(|| "listing the Pods")?;
            let left =
                all.iter().find(|pod| uids.lines().any(|uid| pod.uid().as_deref() == Some(uid.trim())));
            let Some(left) = left else { return Ok(printed) };
            deadline
                .pause(format!("kubectl {}: Pod {} still exists", args.join(" "), left.name_any()))
                .await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(line: &str) -> Option<String> {
        let query = uid_query(&line.split(' ').collect::<Vec<_>>())?.join(" ");
        query.split(" --ignore-not-found").next().map(str::to_owned)
    }

    #[test]
    fn the_query_selects_the_pods_that_the_deletion_selects() {
        for (deletion, expected) in [
            ("-n a delete pods --all --timeout=5m", "-n a get pods"),
            ("delete pod b --force --grace-period=0", "get pod b"),
            ("delete pods --all-namespaces -l a=b", "get pods --all-namespaces -l a=b"),
        ] {
            assert_eq!(query(deletion).as_deref(), Some(expected));
        }
    }

    #[test]
    fn other_commands_are_left_to_kubectl() {
        for line in ["delete pod a --wait=false", "delete pvc pod", "get pods", "wait --for=delete pod a"] {
            assert_eq!(query(line), None, "{line}");
        }
    }
}
