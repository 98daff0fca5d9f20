//! `status.runningConfig`: the settings that the members run with, which can differ from the spec.
//!
//! A Garage process keeps its database engine, replication factor and consistency mode from its start. Admission and the
//! reconciler both decide from these values, never from the spec alone.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::annotation::cluster::RAISE_FACTOR;
use crate::operations::factor::FactorRequest;
use crate::reports::status::Time;
use crate::resources::spec::ReplicationSpec;

/// The settings that the members run with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunningConfig {
    /// The database engine of the member that has run longest. On a partly rebuilt site, the one that differs from the spec.
    pub database_engine: String,
    /// The replication factor of the member that has run longest.
    pub replication_factor: i64,
    /// Every consistency mode that a member runs with.
    pub consistency_modes: Vec<String>,
    /// The longest RPC timeout of any member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rpc_timeout: Option<RpcTimeout>,
}

/// The longest RPC timeout of any member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RpcTimeout {
    /// Its length.
    pub seconds: i64,
    /// A longer one, whose block checks may still be queued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<EarlierTimeout>,
}

/// A longer one, whose block checks may still be queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EarlierTimeout {
    /// Its length.
    pub seconds: i64,
    /// When the last of those checks is due.
    pub until: Time,
}

impl RpcTimeout {
    /// That of a Garage whose configuration sets none.
    pub const OF_GARAGE: Self = Self::new(300);

    /// A timeout that has always applied.
    pub const fn new(seconds: i64) -> Self {
        Self { seconds, earlier: None }
    }

    /// N169: the record after an observation in which the longest timeout was `seconds`. A queued check keeps its time across a restart.
    #[must_use]
    pub fn follow(self, seconds: i64, now: Time) -> Self {
        let ended = (seconds < self.seconds)
            .then(|| EarlierTimeout { seconds: self.seconds, until: now.plus_seconds(2 * self.seconds) });
        let open = self.earlier.into_iter().filter(|it| it.until > now).chain(ended);
        let earlier = open
            .reduce(|a, b| EarlierTimeout { seconds: a.seconds.max(b.seconds), until: a.until.max(b.until) });
        Self { seconds, earlier }
    }

    /// The longest timeout with which a check that is still queued may have been scheduled.
    pub fn longest(self) -> i64 {
        self.earlier.map_or(self.seconds, |it| it.seconds.max(self.seconds))
    }

    /// G13: when the checks of all block references that had arrived at this time are due.
    pub fn checks_due(self, arrived_at: Time) -> Time {
        let due = arrived_at.plus_seconds(2 * self.seconds);
        self.earlier.map_or(due, |it| it.until.max(due))
    }
}

/// A difference between the spec and a setting that cannot be changed one member at a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Which setting differs.
    pub setting: Setting,
    /// The value that the members run with.
    pub running: String,
    /// The value in the spec.
    pub requested: String,
}

/// A setting that cannot be changed one member at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setting {
    /// `spec.database.engine`.
    Engine,
    /// `spec.replication.factor`.
    Factor,
}

impl RunningConfig {
    /// Compares the running engine and factor with those of a spec.
    pub fn differences(&self, engine: &str, factor: i64) -> Vec<Difference> {
        let all = [
            (Setting::Engine, self.database_engine.clone(), engine.to_owned()),
            (Setting::Factor, self.replication_factor.to_string(), factor.to_string()),
        ];
        let differing = all.into_iter().filter(|(_, running, requested)| running != requested);
        differing.map(|(setting, running, requested)| Difference { setting, running, requested }).collect()
    }

    /// Explains why these members need every node to be up, if they do. `next_mode` is the consistency mode of the spec,
    /// which any member takes when it restarts.
    pub fn needs_every_node(&self, next_mode: &str) -> Option<String> {
        let factor = self.replication_factor;
        let mut modes = self.consistency_modes.iter().map(String::as_str).chain([next_mode]);
        modes.find_map(|mode| {
            let why = ReplicationSpec::needs_every_node(factor, mode)?;
            Some(format!("the running replication factor {factor} with consistencyMode {mode} {why}"))
        })
    }
}

impl Difference {
    /// The spec field.
    pub(crate) const fn field(&self) -> &'static str {
        match self.setting {
            Setting::Engine => "spec.database.engine",
            Setting::Factor => "spec.replication.factor",
        }
    }

    /// What happens to a member that starts with the requested value.
    pub(crate) const fn consequence(&self) -> &'static str {
        match self.setting {
            Setting::Engine => "a member that restarts with it opens an empty database",
            Setting::Factor => "Garage exits when it meets another factor",
        }
    }

    /// What the administrator must do before any member starts with the requested value.
    pub(crate) const fn preparation(&self) -> &'static str {
        match self.setting {
            Setting::Engine => "convert each database with `garage convert-db` before its Pod restarts",
            Setting::Factor => "follow Garage's procedure for changing the replication factor",
        }
    }

    /// The request that would make this change, if it raises the factor.
    fn as_request(&self) -> Option<FactorRequest> {
        format!("{}-to-{}", self.running, self.requested)
            .parse()
            .ok()
            .filter(|_| self.setting == Setting::Factor)
    }

    /// The refusal: the values, the reason and the deliberate way.
    pub fn refusal(&self) -> String {
        if let Some(request) = self.as_request() {
            return format!(
                "set {} back to {}, which the members run with. It is {}, and {}. To raise it, also set the annotation {RAISE_FACTOR} \
                 to {request}, or run `kubectl holdfast raise-factor CLUSTER`; that needs downtime",
                self.field(),
                self.running,
                self.requested,
                self.consequence(),
            );
        }
        format!(
            "set {} back to {}, which the members run with. It is {}, and {}. To change it on purpose, set \
             spec.updateStrategy.type to OnDelete and {}",
            self.field(),
            self.running,
            self.requested,
            self.consequence(),
            self.preparation(),
        )
    }

    /// The warning for a change that `OnDelete` permits.
    pub(crate) fn warning(&self) -> String {
        format!(
            "{} changes from {} to {}, and {}: {}. With updateStrategy OnDelete every new Pod takes the new value, also \
             after an eviction, a Node shutdown or the release of a hold",
            self.field(),
            self.running,
            self.requested,
            self.consequence(),
            self.preparation(),
        )
    }
}
