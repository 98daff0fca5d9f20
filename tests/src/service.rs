//! The requests and waits of disk maintenance, shared by the demo and the suites.

use std::time::Duration;

use serde_json::{Value, json};

use crate::bed::Bed;
use crate::claims;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::site::{POLL_INTERVAL, Site, condition};

/// Requests a proof.
pub const VERIFY: &str = "garage.rajsingh.info/verify-redundancy";
/// Holds a member out of service.
pub const HOLD: &str = "garage.rajsingh.info/node-local-out-of-service";
/// Authorizes the replacement of an identity.
pub const REPLACE: &str = "garage.rajsingh.info/node-local-replace-identity";

impl Site {
    /// Requests a proof and waits until it is answered with True.
    pub async fn verify(&self, bed: &Bed, token: &str, within: Duration) -> Result<()> {
        self.annotate(bed, VERIFY, Some(token)).await?;
        self.wait(bed, "FullyReplicated=True", within, |object| answered(object, token)).await
    }

    /// Waits until a condition has a reason, and returns the condition.
    pub async fn wait_reason(&self, bed: &Bed, kind: &str, reason: &str, within: Duration) -> Result<Value> {
        self.wait(bed, &format!("{kind}/{reason} on {}", self.name), within, |object| {
            let condition = condition(object, kind);
            if condition["reason"] == reason { Ok(condition.clone()) } else { Err(condition.to_string()) }
        })
        .await
    }

    /// Puts new, empty disks into a machine, for metadata and data. Those of a pool are marked. A member on claims keeps its
    /// claims and its first PersistentVolumes.
    pub fn swap_disks(&self, bed: &Bed, node: &str) -> Result<()> {
        if self.claim_nodes.iter().any(|one| one == node) {
            return claims::disks(claims::FIRST)
                .iter()
                .try_for_each(|(path, _)| bed.disks.replace(node, path));
        }
        let pool = self.pools.iter().find(|pool| pool.nodes.iter().any(|one| one == node));
        let pool = pool.ok_or_else(|| Error::other(format!("no pool of {} has {node}", self.name)))?;
        for path in [pool.metadata(), pool.data()] {
            bed.disks.replace(node, &path)?;
            bed.disks.mark(node, &path)?;
        }
        Ok(())
    }

    /// Waits until a condition names the request that replaces a member's `old` identity, and makes it until it is answered.
    pub async fn replace_when_asked(&self, bed: &Bed, node: &str, old: &str, within: Duration) -> Result<()> {
        let request = format!("{}/{node}/{old}", self.pools[0].name);
        let wanted = format!("{REPLACE}={request}");
        self.wait(bed, "the annotation to set named", within, |object| {
            let conditions = object["status"]["conditions"].to_string();
            if conditions.contains(&wanted) { Ok(()) } else { Err(conditions) }
        })
        .await?;
        self.annotate(bed, REPLACE, Some(&request)).await?;
        self.wait_reason(bed, "NodeLocalIdentityReplaced", "Replaced", within).await?;
        self.annotate(bed, REPLACE, None).await.map(drop)
    }

    /// `resync-worker-count` and `resync-tranquility` of Garage on a Node.
    pub async fn resync_settings(&self, bed: &Bed, node: &str) -> Result<[u32; 2]> {
        let member = self.member(bed, node).await?;
        let answer =
            self.admin_post(&member, "GetWorkerVariable?node=self", json!({"variable": null})).await?;
        let variables = answer["success"].as_object().and_then(|nodes| nodes.values().next());
        let number = |name: &str| {
            let number = variables.and_then(|variables| variables[name].as_str()?.parse().ok());
            number.ok_or_else(|| Error::other(format!("no {name} in {answer}")))
        };
        Ok([number("resync-worker-count")?, number("resync-tranquility")?])
    }

    /// Waits until Garage on a Node has these settings. While it starts it has none to show.
    pub async fn wait_resync_settings(
        &self,
        bed: &Bed,
        node: &str,
        wanted: [u32; 2],
        within: Duration,
    ) -> Result<()> {
        let deadline = Deadline::new(within, POLL_INTERVAL);
        loop {
            let seen = self.resync_settings(bed, node).await;
            if seen.as_ref().is_ok_and(|seen| *seen == wanted) {
                return Ok(());
            }
            deadline.pause(format!("{wanted:?} was not set: {seen:?}")).await?;
        }
    }

    /// The identity in the status of a GarageNode, which is found by its name or by the Node of a pool member.
    pub async fn identity(&self, bed: &Bed, node: &str) -> Result<String> {
        let list = bed.kubectl(&["-n", &self.namespace, "get", "garagenode", "-o", "json"]).await?;
        let list: Value = serde_json::from_str(&list).map_err(|error| Error::other(error.to_string()))?;
        let nodes = list["items"].as_array().cloned().unwrap_or_default();
        let found = nodes.iter().find(|one| {
            (one["spec"]["kubernetesNodeName"] == node || one["metadata"]["name"] == node)
                && one["spec"]["clusterRef"]["name"] == self.name.as_str()
        });
        let id = found.and_then(|node| node["status"]["nodeId"].as_str());
        id.map(str::to_owned).ok_or_else(|| Error::other(format!("the GarageNode of {node} has no identity")))
    }
}

/// Whether the proof that a token asked for ended in True.
pub fn answered(object: &Value, token: &str) -> Result<(), String> {
    let asked = object["status"]["redundancy"]["verification"]["requestToken"] == token;
    let replicated = condition(object, "FullyReplicated");
    if asked && replicated["status"] == "True" { Ok(()) } else { Err(replicated.to_string()) }
}
