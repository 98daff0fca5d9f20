//! What one reconcile knows of the federation, and what that allows. Pure.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::cluster::{SKIP_SITE, UNMANAGED_NODES};
use holdfast_crds::operations::federation::{Federation, SiteReport, TurnPhase};
use holdfast_crds::operations::removal;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::SiteRole;
use kube::ResourceExt as _;

use super::probe::Probe;
use super::reports::{self, Published};
use super::turn;
use crate::garage::ledger::Stored;
use crate::garage::{Role, StagedChange};
use crate::observe::kubernetes::UNREAD_GARAGE_NODES;
use crate::observe::{Core, KubernetesView, Observation, OtherSites, evaluate};
use crate::operations::proof::Timings;
use crate::site::{self, recovery};

/// Whether the site has anything to do with other sites.
pub(crate) fn is_federated(view: &KubernetesView) -> bool {
    let cluster = &view.cluster;
    let mut nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    cluster.spec.storage.is_some()
        && cluster.spec.connect_to.is_none()
        && (removal::federation(cluster).is_some()
            || cluster.federation().is_some_and(|it| !it.others.is_empty())
            || nodes.any(|node| node.spec.external.is_some() && node.spec.gateway != Some(true)))
}

/// The identities that the members have on record, including both of a replacement.
pub(super) fn recorded_identities(view: &KubernetesView) -> BTreeSet<NodeId> {
    let nodes =
        view.garage_nodes.iter().flat_map(|nodes| nodes.values()).filter(|node| node.spec.external.is_none());
    let replacement =
        view.cluster.service().filter(|it| it.moves_identity()).and_then(|it| it.replacement.as_ref());
    let replaced = replacement.into_iter().flat_map(|it| [Some(it.old_node_id), it.new_node_id]);
    nodes.map(|node| node.node_id()).chain(replaced).flatten().collect()
}

/// The federation, before this reconcile decides anything.
#[derive(Debug, Clone)]
pub(crate) struct Survey {
    /// The stored record, with what was observed since.
    pub(super) record: Federation,
    /// Why the reports of the other sites are those of an earlier reconcile.
    pub(super) unread: Option<String>,
    /// The entries of this site, and after them those of its earlier GarageClusters.
    pub(super) published: Vec<Published>,
    pub(super) storage: BTreeSet<NodeId>,
    /// The storage nodes that are acknowledged, and that no site runs.
    pub(super) unmanaged: BTreeSet<NodeId>,
    /// The storage nodes that are neither acknowledged nor run by a site.
    pub(super) uncovered: BTreeSet<NodeId>,
    /// The identities that any site has replaced or removed, and the lost ones.
    pub(super) retired: BTreeSet<NodeId>,
    /// The identities without a role that were given up with their site.
    lost: BTreeSet<NodeId>,
    /// Those of them that the ledger is not known to have.
    pub(super) unrecorded: BTreeSet<NodeId>,
    up: BTreeSet<NodeId>,
    /// F25: a gateway is evicted only in a turn.
    pub(super) gateways_need_turns: bool,
    cannot_spare_a_pair: bool,
    /// The first site with another layout of the same version.
    pub(super) split_from: Option<String>,
    /// A storage node of another site that has not answered in this reconcile. Garage shows it as up for a minute or more.
    unanswered: Option<NodeId>,
    /// The zones in `spec.remoteClusters`.
    listed: BTreeSet<String>,
    heartbeat: i64,
    now: Time,
}

/// The inputs of a survey.
pub(crate) struct Sources<'a> {
    pub(crate) observation: &'a Observation,
    pub(crate) memory: &'a site::Memory,
    pub(crate) ledger: Result<&'a [Stored], &'a str>,
    pub(crate) probes: &'a [Probe],
    pub(crate) timings: &'a Timings,
}

impl Survey {
    pub(crate) fn read(sources: &Sources<'_>, now: Time) -> Self {
        let Observation { kubernetes: view, garage } = sources.observation;
        let (cluster, uid) = (&view.cluster, view.cluster.uid().unwrap_or_default());
        // A backup tool can restore the status of an earlier GarageCluster.
        let mut record = cluster.federation().filter(|it| it.own.id == uid).cloned().unwrap_or_default();
        record.own.id = uid;
        record.own.name = format!("{}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any());
        record.own.zone =
            cluster.spec.zone.clone().filter(|it| !it.is_empty()).unwrap_or_else(|| "default".to_owned());
        record.own.role = cluster.spec.site_role();
        // `FederationReady` reports a malformed value.
        record.own.unmanaged_nodes = cluster.unmanaged_nodes().unwrap_or_default();
        record.own.skips = cluster.skipped_sites().unwrap_or_default();

        let core = garage.core.as_ref().ok().filter(|core| !core.layout.roles.is_empty());
        let is_out = |id: &&NodeId| core.is_some_and(|core| !core.layout.roles.contains_key(id));
        let lost: BTreeSet<NodeId> = record.lost_nodes.iter().filter(is_out).copied().collect();
        let nodes = core.into_iter().flat_map(|core| &core.nodes);
        let mut survey = Self {
            record,
            unread: None,
            published: Vec::new(),
            storage: core.into_iter().flat_map(evaluate::storage_nodes).collect(),
            unmanaged: BTreeSet::new(),
            uncovered: BTreeSet::new(),
            retired: lost.clone(),
            unrecorded: lost.clone(),
            lost,
            up: nodes.filter(|(_, node)| node.is_up).map(|(id, _)| *id).collect(),
            gateways_need_turns: false,
            cannot_spare_a_pair: super::spread::cannot_spare_a_pair(sources.observation),
            split_from: None,
            unanswered: None,
            listed: cluster.spec.remote_clusters.iter().map(|entry| entry.zone.clone()).collect(),
            heartbeat: super::heartbeat(sources.timings),
            now,
        };
        match (core, sources.ledger) {
            _ if view.garage_nodes.is_none() => {
                survey.unread = Some(UNREAD_GARAGE_NODES.to_owned());
            }
            (Some(core), Ok(ledger)) => survey.read_ledger(sources, core, ledger),
            (_, Err(why)) => survey.unread = Some(why.to_owned()),
            (None, Ok(_)) => survey.unread = Some("there is no layout".to_owned()),
        }
        if let Some(core) = core {
            survey.compare(core, sources.probes);
        }
        survey.gateways_need_turns = !survey.is_independent()
            && super::spread::gateways_need_turns(sources.observation, &survey.record);
        let mut elsewhere = survey.storage.difference(&survey.record.own.nodes).copied();
        survey.unanswered = elsewhere.find(|id| !matches!(garage.workers.get(id), Some(Ok(_))));
        survey
    }

    fn read_ledger(&mut self, sources: &Sources<'_>, core: &Core, ledger: &[Stored]) {
        let has_role = |id: &NodeId| core.layout.roles.contains_key(id);
        let lost = reports::lost(ledger);
        self.unrecorded.retain(|id| !lost.contains(id));
        self.lost.extend(lost.into_iter().filter(|id| !has_role(id)));
        self.retired = recovery::retired_by_any_site(ledger).into_iter().chain(self.lost.clone()).collect();

        let own = &mut self.record.own;
        let running: BTreeSet<NodeId> = sources.memory.identities.values().copied().collect();
        let recorded = recorded_identities(&sources.observation.kubernetes);
        // F13: a GarageCluster that is created again takes the place of the one that had its members.
        let is_own = |it: &Published| {
            let is_idle_member = |id: &NodeId| {
                it.report.name == own.name && recorded.contains(id) && !evaluate::is_up(core, *id)
            };
            it.report.id == own.id
                || it.report.nodes.iter().any(|id| running.contains(id) || is_idle_member(id))
        };
        let (mut published, others): (Vec<_>, Vec<_>) = reports::read(ledger).into_iter().partition(is_own);
        published.sort_by_key(|it| (it.report.id != own.id, it.token.clone()));

        let mut newest: BTreeMap<String, SiteReport> = BTreeMap::new();
        for Published { report, .. } in others {
            if newest.get(&report.id).is_none_or(|known| known.sequence < report.sequence) {
                newest.insert(report.id.clone(), report);
            }
        }
        // F23: a site that was given up has no vote if it returns.
        let is_present = |site: &SiteReport| {
            site.nodes.iter().any(has_role)
                || !site.nodes.is_disjoint(&self.up) && site.nodes.is_disjoint(&self.lost)
        };
        self.record.others = newest.into_values().filter(is_present).collect();

        // The role of a member whose records are gone stays with this site.
        let earlier = published.iter().map(|it| &it.report).chain([&*own]).flat_map(|it| &it.nodes).copied();
        let earlier: Vec<NodeId> = earlier.filter(|id| core.layout.roles.contains_key(id)).collect();
        let is_unclaimed = |id: &NodeId| self.record.others.iter().all(|site| !site.nodes.contains(id));
        own.nodes = recorded.into_iter().chain(earlier).filter(is_unclaimed).chain(running).collect();

        let sequences = published.iter().filter(|it| it.report.id == own.id).map(|it| it.report.sequence);
        if let Some(sequence) = sequences.max().filter(|sequence| *sequence > own.sequence) {
            // The status is lost, or older than what the others have read.
            (own.sequence, own.turn, own.reported_at) = (sequence, None, None);
            own.votes.clear();
        }
        own.takes_turns |= published.iter().any(|it| it.report.takes_turns);
        self.published = published;
    }

    /// Compares the reports with the layout.
    fn compare(&mut self, core: &Core, probes: &[Probe]) {
        let (version, digest) = (core.layout.version, reports::digest(&core.layout));
        for id in self.storage.iter().filter(|id| self.record.sites().all(|site| !site.nodes.contains(id))) {
            let is_acknowledged = self.record.sites().any(|site| site.unmanaged_nodes.contains(id));
            if is_acknowledged { &mut self.unmanaged } else { &mut self.uncovered }.insert(*id);
        }
        let reported =
            self.voters().into_iter().find(|it| it.layout_version == version && it.layout_digest != digest);
        let answered = probes.iter().find(|probe| {
            probe.layout().is_some_and(|it| {
                it.version == version
                    && reports::digest(it) != digest
                    && it
                        .roles
                        .keys()
                        .any(|id| core.layout.roles.contains_key(id) || evaluate::is_up(core, *id))
            })
        });
        self.split_from = reported.map(SiteReport::title).or_else(|| answered.map(Probe::title));

        let Federation { own, others, coordinated, .. } = &mut self.record;
        (own.layout_version, own.layout_digest) = (version, digest);
        if self.unread.is_none() {
            *coordinated = self.uncovered.is_empty();
            // F14: a site that stopped again could not tell whether another one has the turn.
            own.takes_turns |=
                *coordinated && !others.is_empty() || others.iter().any(|site| site.takes_turns);
        }
    }

    /// The other sites, apart from those that are declared gone.
    pub(super) fn voters(&self) -> Vec<&SiteReport> {
        self.record.others.iter().filter(|site| !self.record.is_skipped(site)).collect()
    }

    /// Whether the site decides by itself, as no other site takes turns with it.
    pub(super) fn is_independent(&self) -> bool {
        !self.record.own.takes_turns || self.record.coordinated && self.voters().is_empty()
    }

    /// Whether rollouts follow the turn, and not the clock.
    pub(crate) const fn takes_turns(&self) -> bool {
        self.record.own.takes_turns || self.record.coordinated
    }

    pub(super) fn has_storage(&self, site: &SiteReport) -> bool {
        !site.nodes.is_disjoint(&self.storage)
    }

    pub(super) fn is_silent(&self, site: &SiteReport) -> bool {
        site.is_outdated(self.heartbeat, self.now)
    }

    /// Whether a node of the site is up.
    pub(super) fn runs(&self, site: &SiteReport) -> bool {
        !site.nodes.is_disjoint(&self.up)
    }

    /// F23: whether the site is down, and another one has its zone.
    pub(super) fn has_successor(&self, site: &SiteReport) -> bool {
        site.id != self.record.own.id
            && !self.runs(site)
            && self.record.sites().any(|other| other.id != site.id && other.zone == site.zone)
    }

    /// F23: why this site is one that the federation has given up. A site that has lost only a leaving member is not.
    pub(super) fn given_up(&self) -> Option<String> {
        if self.has_storage(&self.record.own) {
            return None;
        }
        Some(format!(
            "node {} of this site was declared lost, and never gets a role again. Its old data could bring deleted objects back, so \
             delete this GarageCluster and erase its disks; see 'A site is lost' in the manual",
            self.record.own.nodes.intersection(&self.lost).next()?.short()
        ))
    }

    pub(super) fn not_read(&self) -> Option<String> {
        self.unread.as_ref().map(|why| format!("the reports of the other sites cannot be read: {why}"))
    }

    pub(super) fn not_coordinated(&self) -> Option<String> {
        let all: Vec<String> = self.uncovered.iter().take(super::NAMED).map(NodeId::to_string).collect();
        Some(format!(
            "no site has reported on {}, such as {}. A site that has just joined reports within a minute, and one with an \
             earlier release needs an upgrade. Only for nodes that no site runs, set the annotation {UNMANAGED_NODES}={}",
            holdfast_crds::text::units::count(self.uncovered.len(), "storage node"),
            self.uncovered.first()?.short(),
            all.join(",")
        ))
    }

    pub(super) fn split(&self) -> Option<String> {
        let (site, version) = (self.split_from.as_ref()?, self.record.own.layout_version);
        Some(format!(
            "{site} has another layout with the same version {version}; see 'The layout is split' in the manual"
        ))
    }

    pub(super) fn writers(&self) -> Vec<&SiteReport> {
        let sites =
            self.record.sites().filter(|site| !self.record.is_skipped(site) && !self.has_successor(site));
        sites.filter(|site| site.role == Some(SiteRole::Writer)).collect()
    }

    pub(super) fn two_writers(&self) -> Option<String> {
        let [one, other, ..] = self.writers()[..] else { return None };
        Some(format!(
            "{} and {} are both the Writer; set spec.layoutManagement.siteRole to Follower on one of them",
            one.title(),
            other.title()
        ))
    }

    pub(super) fn no_writer(&self) -> Option<String> {
        let why = "no site is the Writer; set spec.layoutManagement.siteRole to Writer on exactly one";
        self.writers().is_empty().then(|| why.to_owned())
    }

    /// F16: why no site may change the layout.
    pub(super) fn conflict(&self) -> Option<String> {
        self.given_up().or_else(|| self.split()).or_else(|| self.two_writers())
    }

    /// How to continue without a site.
    pub(super) fn if_gone(site: &SiteReport) -> String {
        format!(
            "Only if nothing can take a node of {} down any more, set the annotation {SKIP_SITE}={}",
            site.title(),
            site.skip_code()
        )
    }

    /// Why the site does not have the turn. Only a turn that is stored counts, and only while every vote is still there.
    pub(super) fn lacks_turn(&self) -> Option<String> {
        if let Some(why) = self.not_read().or_else(|| self.not_coordinated()).or_else(|| self.split()) {
            return Some(why);
        }
        let (voters, own) = (self.voters(), &self.record.own);
        let missing =
            own.turn.as_ref().map_or(voters.first().copied(), |turn| turn::missing_vote(turn, &voters));
        if voters.is_empty() || missing.is_none() && own.held_turn().is_some() {
            return None;
        }
        let holder = self.record.holder().filter(|(site, _)| site.id != own.id);
        Some(match (holder, missing) {
            (Some((site, turn)), _) => format!("{} has had the turn since {}", site.title(), turn.since),
            (None, Some(site)) => self.waits_for(site, "has not voted for a turn of this site yet"),
            (None, None) => "this site is getting the turn".to_owned(),
        })
    }

    /// Why another site could not spare a node of this one.
    pub(super) fn lagging_site(&self) -> Option<String> {
        let mut sites = self.voters().into_iter().filter(|site| self.has_storage(site));
        let site =
            sites.find(|site| !site.caught_up || site.layout_digest != self.record.own.layout_digest)?;
        Some(self.waits_for(site, "has not reported that it has caught up; see its DisruptionAllowed"))
    }

    /// What a site has yet to do, unless its silence is the cause.
    fn waits_for(&self, site: &SiteReport, what: &str) -> String {
        let what = if self.is_silent(site) {
            "has stopped reporting; check its operator, and see FederationReady"
        } else {
            what
        };
        format!("{} {what}", site.title())
    }

    /// F25: why no gateway of this site may be evicted. A drain that has begun with the member can still take its gateway.
    pub(crate) fn bars_gateway_eviction(&self) -> Option<String> {
        let own = &self.record.own;
        let is_spent = own.caught_up && own.turn.as_ref().is_some_and(|turn| turn.phase == TurnPhase::Used);
        let spent = || is_spent.then(|| "this site has used its turn".to_owned());
        let pair = || {
            self.cannot_spare_a_pair
                .then(|| "no majority would remain without a gateway and the member on its Node".to_owned())
        };
        pair().or_else(|| self.lacks_turn()).or_else(spent).filter(|_| self.gateways_need_turns)
    }

    /// F15: why no member may go down even in a turn.
    fn not_answered(&self) -> Option<String> {
        self.unanswered.map(|id| format!("storage node {} of another site does not answer", id.short()))
    }

    /// F15: why the federation does not let this site drain, reboot or restart a member that runs.
    pub(crate) fn bars_disruption(&self) -> Option<String> {
        if self.is_independent() {
            return self.not_read().or_else(|| self.split());
        }
        let is_used = self.record.own.turn.as_ref().is_some_and(|turn| turn.phase == TurnPhase::Used);
        (self.lagging_site())
            .or_else(|| self.lacks_turn())
            .or_else(|| self.not_answered())
            .or_else(|| is_used.then(|| "this site has used its turn, and must ask for the next".to_owned()))
    }

    /// The other sites whose storage nodes have no valid proof of this layout.
    pub(super) fn unverified_sites(&self) -> impl Iterator<Item = &SiteReport> {
        let digest = &self.record.own.layout_digest;
        let sites = self.record.others.iter().filter(|site| self.has_storage(site));
        sites.filter(move |site| site.verified_at.is_none() || site.layout_digest != *digest)
    }

    /// Why it is not known whether the other sites are verified.
    pub(super) fn unknown_proof(&self) -> Option<String> {
        let is_outdated = |site: &&SiteReport| {
            self.has_storage(site) && (self.is_silent(site) || self.record.is_skipped(site))
        };
        let outdated = || {
            Some(format!(
                "the report of {} is outdated",
                self.record.others.iter().find(is_outdated)?.title()
            ))
        };
        self.not_read().or_else(|| self.not_coordinated()).or_else(outdated)
    }

    /// F17.
    fn proof_of_others(&self) -> Result<(), String> {
        let unverified = || {
            let site = self.unverified_sites().next()?.title();
            Some(format!(
                "{site} has no valid proof of the current layout; request one there, unless it is running"
            ))
        };
        let unmanaged = || {
            Some(format!(
                "no proof covers the unmanaged node {}; stop the member with --unverified, and keep its disk",
                self.unmanaged.first()?.short()
            ))
        };
        self.unknown_proof().or_else(unmanaged).or_else(unverified).map_or(Ok(()), Err)
    }

    /// D15: when the oldest proof of the other sites began, if there are any.
    fn proofs_since(&self) -> Result<Option<Time>, String> {
        self.unknown_proof().map_or(Ok(()), Err)?;
        if let Some(id) = self.unmanaged.first() {
            return Err(format!("no proof covers the unmanaged node {}", id.short()));
        }
        if let Some(site) = self.unverified_sites().next() {
            return Err(format!("{} has no valid proof of the current layout yet", site.title()));
        }
        let started = |site: &SiteReport| {
            site.proof_started_at.ok_or_else(|| {
                format!("{} does not report when its proof began; upgrade its operator", site.title())
            })
        };
        let all: Result<Vec<Time>, String> =
            self.record.others.iter().filter(|site| self.has_storage(site)).map(started).collect();
        Ok(all?.into_iter().min())
    }

    /// On the Writer: what the other sites ask for their gateways. A site can name no node of another.
    pub(crate) fn gateway_requests(&self) -> Vec<StagedChange> {
        let serves = self.record.own.role == Some(SiteRole::Writer) && self.unread.is_none();
        let mut all = Vec::new();
        for site in self.voters().into_iter().filter(|site| serves && !self.is_silent(site)) {
            let is_own = |id: &NodeId| {
                self.record.sites().all(|other| other.id == site.id || !other.nodes.contains(id))
            };
            // F26: a site that was given up can only return roles.
            let takes_part = self.listed.contains(&site.zone) || self.has_storage(site);
            all.extend(
                site.gateway_roles
                    .iter()
                    .filter(|(id, role)| is_own(id) && (takes_part || role.is_none()))
                    .cloned()
                    .map(|(id, role)| StagedChange {
                        id,
                        role: role.map(|(zone, tags)| Role { zone, capacity: None, tags }),
                    }),
            );
        }
        all
    }

    /// What the other decisions of this reconcile must know.
    pub(crate) fn other_sites(&self, observation: &Observation) -> OtherSites {
        let elsewhere = self.record.others.iter().flat_map(|site| &site.nodes).chain(&self.unmanaged);
        let voters = self.voters();
        OtherSites {
            nodes: elsewhere.copied().collect(),
            is_coordinated: self.takes_turns(),
            lacks_turn: self.lacks_turn().or_else(|| self.not_answered()),
            lacks_writer: self.conflict().or_else(|| self.no_writer()),
            proof: Some(self.proof_of_others()),
            proofs_since: Some(self.proofs_since()),
            doubted: voters
                .iter()
                .filter(|site| self.runs(site))
                .flat_map(|site| site.doubted_nodes.iter().map(|id| (*id, site.title())))
                .collect(),
            roles: super::external::roles(self, observation),
        }
    }
}
