//! A site of three members of either kind, at any step of a replacement. The plugin's tests include this file too.
#![allow(clippy::unwrap_used, dead_code, reason = "each program uses a part")]

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::names::label;
use holdfast_crds::operations::replace_disk::{DiskRequest, Record, Step};
use holdfast_crds::reports::status::Time;
use serde_json::{Value, from_value, json};

use super::fixtures::{cluster, id, member, node, pod};
use super::site_requests::machines::Machine;
use super::site_requests::request::Plan;
use super::site_requests::{Error, SiteView};
use super::{Consent, begin};

pub(crate) const CLAIMS: &str = "n2";
pub(crate) const POOL: &str = "fast/kn-2";

pub(crate) fn at(minute: i64) -> Time {
    Time::new("2026-01-02T03:00:00Z".parse().unwrap()).plus_seconds(60 * minute)
}

/// A site whose second member is the subject. Every member is healthy until it is changed.
#[derive(Clone)]
pub(crate) struct World {
    pub name: &'static str,
    pub annotations: Value,
    pub status: Value,
    pub members: Vec<Value>,
    pub machine: Machine,
}

impl World {
    pub(crate) fn new(name: &'static str) -> Self {
        let members = (1..=3).map(|n| {
            let mut node = json!(member(n));
            if name == CLAIMS {
                node["spec"] = json!({"clusterRef": {"name": "site-a"}, "zone": "z"});
                node["metadata"]["annotations"] = json!({});
                node["status"]["kubernetesNode"] = json!(format!("kn-{n}"));
            }
            node
        });
        let status = json!({"conditions": []});
        Self { name, annotations: json!({}), status, members: members.collect(), machine: Machine::Ready }
    }

    pub(crate) fn member(&self) -> MemberName {
        self.name.parse::<holdfast_crds::operations::requests::HoldRequest>().unwrap().0
    }

    pub(crate) fn site(&self) -> SiteView {
        let members = self.members.iter().map(|node| from_value(node.clone()).unwrap()).collect();
        let mut site = SiteView::new(cluster(&self.annotations, &self.status), members);
        site.cluster.metadata.uid = Some("uid".to_owned());
        for n in 1..=3 {
            let mut pod = pod(n);
            pod["metadata"]["labels"][label::NODE] = json!(format!("n{n}"));
            site.machines.pods.push(from_value(pod).unwrap());
            site.machines.nodes.insert(format!("kn-{n}"), from_value(node("True")).unwrap());
        }
        site
    }

    pub(crate) fn with_condition(mut self, kind: &str, status: &str, reason: &str) -> Self {
        let conditions = self.status["conditions"].as_array_mut().unwrap();
        conditions.retain(|it| it["type"] != kind);
        conditions.push(json!({"type": kind, "status": status, "reason": reason, "message": "m", "lastTransitionTime": at(0)}));
        self
    }

    pub(crate) fn with_failing(mut self, members: &[&str]) -> Self {
        self.status["details"] = json!({"failingMembers": members});
        self.with_condition("NodeLocalPoolsReady", "False", "MemberFails")
    }

    /// The member at this index is not seen by its peers.
    pub(crate) fn with_down(mut self, index: usize) -> Self {
        self.members[index]["status"]["connected"] = json!(false);
        self
    }

    pub(crate) fn with_other_identity(mut self) -> Self {
        self.members[1]["status"]["conditions"] = json!([{"type": "Ready", "status": "False", "reason": "ReconcileFailed", "message": "", "lastTransitionTime": at(0)}]);
        self.with_down(1)
    }

    pub(crate) fn with_machine(self, machine: Machine) -> Self {
        Self { machine, ..self }
    }

    pub(crate) fn with_service(mut self, operation: &str, phase: &str) -> Self {
        let (garage_node, pool, _) = self.member().to_record();
        self.status["nodeLocalService"] = json!({"pool": pool, "garageNode": garage_node, "kubernetesNode": "kn-2",
            "operation": operation, "phase": phase, "startedAt": at(5)});
        self
    }

    /// The member is held, and the condition of the hold has this reason.
    pub(crate) fn held(mut self, reason: &str) -> Self {
        self.annotations[key::OUT_OF_SERVICE] = json!(self.name);
        let phase = match reason {
            "Terminating" | "TerminationUnconfirmed" => "Terminating",
            "WaitingForProof" | "WaitingForHealth" => "Waiting",
            _ => "OutOfService",
        };
        let status = if reason == "SafeToService" { "True" } else { "False" };
        self.with_service("OutOfService", phase).with_condition("NodeLocalOutOfService", status, reason)
    }

    /// The last proof completed at this minute, and has answered the current request.
    pub(crate) fn verified(mut self, minute: i64) -> Self {
        let token = &self.annotations[key::VERIFY_REDUNDANCY];
        self.status["redundancy"] = json!({"verification": {"phase": "Verified", "requestToken": token,
            "startedAt": at(minute - 14), "verifiedAt": at(minute)}});
        self.with_condition("FullyReplicated", "True", "Verified")
    }

    /// `words` are options of the request, and the confirmations `--unverified` and `--swapped`.
    pub(crate) fn request(&self, words: &str) -> (DiskRequest, Consent) {
        let consent = Consent {
            unverified: words.contains("--unverified"),
            swapped: words.contains("--swapped"),
            node_is_off: false,
        };
        let options: Vec<&str> = words.split_whitespace().filter(|word| !word.starts_with("--")).collect();
        (format!("{}/{} {}", self.name, id(2), options.join(" ")).parse().unwrap(), consent)
    }

    pub(crate) fn plan(&self, words: &str) -> Result<Record, Error> {
        let (request, consent) = self.request(words);
        begin::plan(&self.site(), &request, self.machine, consent, at(0))
    }

    /// With a replacement that has reached this step.
    pub(crate) fn replacing(mut self, flags: &str, step: Step) -> Self {
        let mut record = Self::new(self.name).plan(flags).unwrap().at(step, at(6));
        if step > Step::Hold {
            record.hold_started_at = Some(at(5));
            record
                .old_volumes
                .extend((self.name == CLAIMS).then(|| ("data-n2-0".to_owned(), "old".to_owned())));
        }
        self.annotations[key::REPLACE_DISK_REQUEST] = json!(self.request(flags).0.to_string());
        self.with_record(|_| record)
    }

    pub(crate) fn with_record(mut self, change: impl FnOnce(Option<Record>) -> Record) -> Self {
        self.annotations[key::REPLACE_DISK] = json!(change(self.site().cluster.disk_replacement()).text());
        self
    }

    pub(crate) fn record(&self) -> Record {
        Record::of(&self.site().cluster).unwrap().unwrap()
    }

    pub(crate) fn apply(mut self, plan: &Plan) -> Self {
        for (key, value) in
            plan.also.iter().map(|(key, value)| (*key, value)).chain([(plan.key, &plan.value)])
        {
            let annotations = self.annotations.as_object_mut().unwrap();
            annotations.remove(key);
            annotations.extend(value.iter().map(|value| (key.to_owned(), json!(value))));
        }
        self
    }

    pub(crate) fn with_identity(mut self, n: u8) -> Self {
        self.members[1]["status"]["nodeId"] = json!(id(n));
        self
    }
}
