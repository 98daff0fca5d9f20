//! The conditions `FederationReady` and `FederationVerified`. Pure.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::cluster::{LOST_NODES, SKIP_SITE, UNMANAGED_NODES};
use holdfast_crds::operations::federation::{Federation, SiteReport};
use holdfast_crds::reports::conditions::{
    Condition, FederationReason as Reason, FederationVerifiedReason, MESSAGE_MAX, cut_message,
};
use holdfast_crds::text::units::count;

use super::survey::Survey;
use super::{NAMED, probe};
use crate::garage::AdminUrl;
use crate::observe::Observation;

/// Of several problems, the first in this order is the reason.
const ORDER: [Reason; Reason::ALL.len()] = [
    Reason::SiteReplaced,
    Reason::SplitLayout,
    Reason::TwoWriters,
    Reason::UnrelatedLayout,
    Reason::FactorDiffers,
    Reason::ConfigurationInvalid,
    Reason::ZoneUsedTwice,
    Reason::SiteLost,
    Reason::ReplacingSite,
    Reason::WrongIdentity,
    Reason::HandshakeFailed,
    Reason::NoMajority,
    Reason::SiteUnreachable,
    Reason::AwaitingWriter,
    Reason::SiteSilent,
    Reason::WaitingForLayout,
    Reason::NotObserved,
    Reason::NotCoordinated,
    Reason::NoWriter,
    Reason::Coordinated,
];

/// What `FederationReady` has to say.
#[derive(Debug, Default)]
pub(super) struct Findings {
    problems: Vec<(Reason, String)>,
    remarks: Vec<String>,
    /// The objects that the Writer needs, as JSON.
    pub(super) objects: Option<String>,
}

impl Findings {
    pub(super) fn problem(&mut self, reason: Reason, message: String) {
        self.problems.push((reason, message));
    }

    pub(super) fn remark(&mut self, message: String) {
        self.remarks.push(message);
    }

    fn of_spec(&mut self, observation: &Observation) {
        let cluster = &observation.kubernetes.cluster;
        let mut invalid = |why: String| self.problem(Reason::ConfigurationInvalid, why);
        for (key, error) in [
            (UNMANAGED_NODES, cluster.unmanaged_nodes().err()),
            (SKIP_SITE, cluster.skipped_sites().err()),
            (LOST_NODES, cluster.lost_nodes().err()),
        ] {
            if let Some(error) = error {
                invalid(format!("{key}: {error}"));
            }
        }
        for entry in probe::entries(cluster) {
            if let Err(error) = entry.connection.admin_api_endpoint.parse::<AdminUrl>() {
                invalid(format!(
                    "correct the adminApiEndpoint of {} in spec.remoteClusters: {error}",
                    entry.name
                ));
            }
        }
        let (entries, mut zones) = (&cluster.spec.remote_clusters, BTreeSet::new());
        if let Some(entry) = entries.iter().find(|entry| !zones.insert(&entry.zone)) {
            let why =
                format!("spec.remoteClusters has the zone {} twice; give each site its own", entry.zone);
            self.problem(Reason::ZoneUsedTwice, why);
        } else if let Some(entry) = entries.first().filter(|_| probe::entries(cluster).next().is_none()) {
            let why = format!(
                "the only entry of spec.remoteClusters has the zone {} of this site, so it is skipped",
                entry.zone
            );
            self.problem(Reason::ZoneUsedTwice, why);
        }
    }

    fn of_sites(&mut self, survey: &Survey, record: &Federation, observation: &Observation) {
        let core = observation.garage.core.as_ref().ok();
        let has_layout = core.is_none_or(|core| !core.layout.roles.is_empty());
        let no_layout =
            || "the Writer has not created a layout yet, or this site is not connected to it".to_owned();
        let is_known = survey.unread.is_none();
        for (reason, found) in [
            (Reason::SiteReplaced, survey.given_up()),
            (Reason::SplitLayout, survey.split()),
            (Reason::TwoWriters, survey.two_writers()),
            (Reason::WaitingForLayout, (!has_layout).then(no_layout)),
            (Reason::NotObserved, survey.not_read().filter(|_| has_layout)),
            (Reason::NotCoordinated, survey.not_coordinated().filter(|_| is_known)),
            (Reason::NoWriter, survey.no_writer().filter(|_| is_known && survey.record.coordinated)),
        ] {
            self.problems.extend(found.map(|why| (reason, why)));
        }
        let Some(core) = core else { return };
        let mut zones: BTreeMap<&str, &SiteReport> = BTreeMap::new();
        for site in survey.record.sites() {
            let own: BTreeSet<&str> =
                site.nodes.iter().filter_map(|id| Some(core.layout.roles.get(id)?.zone.as_str())).collect();
            if let Some((zone, other)) =
                own.into_iter().filter_map(|zone| Some((zone, zones.insert(zone, site)?))).last()
            {
                let why = format!(
                    "the sites {} and {} both have nodes in the zone {zone}; give each its own",
                    other.name, site.name
                );
                self.problem(Reason::ZoneUsedTwice, why);
            }
        }
        // F24: without a majority, a healthy site is silent too.
        let is_known = is_known && record.no_majority_at.is_none();
        for site in survey.record.others.iter().filter(|site| !survey.has_successor(site)) {
            if survey.record.is_skipped(site) {
                self.remark(format!("{} is skipped until it reports again", site.title()));
            } else if is_known && survey.is_silent(site) {
                let since = site.reported_at.map_or_default(|at| format!(" since {at}"));
                self.problem(
                    Reason::SiteSilent,
                    format!("{} has not reported{since}. {}", site.title(), Survey::if_gone(site)),
                );
            } else if is_known && !survey.runs(site) && site.held_turn().is_none() {
                self.remark(format!("no site gets the turn while {} cannot vote", site.title()));
            }
        }
    }

    /// The reason is that of the most serious problem.
    pub(super) fn condition(
        mut self,
        survey: &Survey,
        record: &Federation,
        observation: &Observation,
    ) -> Condition<Reason> {
        self.of_spec(observation);
        self.of_sites(survey, record, observation);
        self.problems.sort_by_key(|(reason, _)| ORDER.iter().position(|it| it == reason));
        self.problems.dedup();
        let reason = self.problems.first().map_or(Reason::Coordinated, |(reason, _)| *reason);
        let mut parts: Vec<String> =
            self.problems.into_iter().take(NAMED).map(|(_, message)| message).collect();
        if reason == Reason::Coordinated {
            parts.push(match record.others.len() {
                0 => "no other site takes turns with this one".to_owned(),
                others => format!("{} sites are connected and take turns", others + 1),
            });
        }
        parts.extend(
            record
                .holder()
                .map(|(site, turn)| format!("{} has had the turn since {}", site.title(), turn.since)),
        );
        parts.extend(self.remarks.into_iter().take(NAMED));
        let mut message = parts.join("; ");
        if let Some(objects) = self.objects.filter(|objects| message.len() + objects.len() + 64 < MESSAGE_MAX)
        {
            message = format!("{message}. The Writer needs: {objects}");
        }
        let message = cut_message(message);
        match reason {
            Reason::Coordinated => Condition::yes(reason, message),
            Reason::NotObserved => Condition::unknown(reason, message),
            _ => Condition::no(reason, message),
        }
    }
}

/// F17: whether the whole federation is verified. `own` is this site's new report.
pub(super) fn verified(survey: &Survey, own: &SiteReport) -> Condition<FederationVerifiedReason> {
    if let Some(why) = survey.unknown_proof() {
        return Condition::unknown(FederationVerifiedReason::NotObserved, why);
    }
    let lacks_proof = own.verified_at.is_none() && survey.has_storage(own);
    let sites: Vec<String> = lacks_proof
        .then_some(own)
        .into_iter()
        .chain(survey.unverified_sites())
        .map(SiteReport::title)
        .collect();
    if !sites.is_empty() {
        return Condition::no(
            FederationVerifiedReason::SitesNotVerified,
            cut_message(format!("there is no valid proof of {}", sites.join(", "))),
        );
    }
    if !survey.unmanaged.is_empty() {
        let nodes: Vec<String> = survey.unmanaged.iter().take(NAMED).map(NodeId::short).collect();
        let message =
            format!("every site is verified, but no proof covers the unmanaged nodes: {}", nodes.join(", "));
        return Condition::no(FederationVerifiedReason::UnmanagedNodes, message);
    }
    let message = format!(
        "every site has a valid proof of layout version {}, with {} in all",
        own.layout_version,
        count(survey.storage.len(), "storage node")
    );
    Condition::yes(FederationVerifiedReason::AllSitesVerified, message)
}
