//! F9 and F10: which nodes of other sites are dialed, where, and which are not. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::tag;
use holdfast_crds::operations::federation::SiteReport;
use holdfast_crds::reports::conditions::FederationReason as Reason;
use holdfast_crds::resources::spec::SiteRole;

use super::external;
use super::probe::{Probe, Remote};
use super::report::Findings;
use super::survey::Survey;
use crate::act::Dial;
use crate::garage::{Dialed, Endpoint};
use crate::observe::{Core, Observation, Role, evaluate};

/// The most members that dial in one round. Garage passes the addresses on to the others.
const MAX_DIALING: usize = 4;

/// How the attempts of the last round ended, by node and address.
pub(crate) type Attempts = BTreeMap<(NodeId, String), Dialed>;

/// The inputs of [`Self::plan`].
pub(super) struct Connector<'a> {
    pub(super) observation: &'a Observation,
    pub(super) survey: &'a Survey,
    pub(super) probes: &'a [Probe],
    pub(super) attempts: &'a Attempts,
    /// The running members.
    pub(super) endpoints: &'a [Endpoint],
    pub(super) factor: usize,
}

impl Connector<'_> {
    pub(super) fn plan(&self, findings: &mut Findings) -> Vec<Dial> {
        let cluster = &self.observation.kubernetes.cluster;
        let members: Vec<(NodeId, SocketAddr)> = (self.endpoints.iter())
            .filter_map(|endpoint| Some((endpoint.node?, endpoint.address)))
            .filter(|(id, _)| {
                !cluster.has_retired(*id) && !self.is_outdated(*id) && self.survey.given_up().is_none()
            })
            .collect();
        let (mut new, mut refused) = (BTreeSet::new(), BTreeSet::new());
        for probe in self.probes {
            let Ok(remote) = &probe.answer else { continue };
            match self.first_connection(probe, remote) {
                Ok(nodes) => new.extend(nodes),
                Err((reason, why)) => {
                    refused.extend(up_nodes(remote));
                    findings.problem(reason, why);
                }
            }
        }
        let mut missing: BTreeSet<NodeId> =
            self.core().into_iter().flat_map(|it| it.layout.roles.keys()).copied().collect();
        missing.extend(new);
        let own = &self.survey.record.own.nodes;
        missing.retain(|id| {
            !own.contains(id) && !refused.contains(id) && members.iter().all(|(member, _)| member != id)
        });

        let mut dials = Vec::new();
        let dialing = members.iter().filter(|(member, _)| missing.iter().any(|id| self.lacks(*member, *id)));
        for (member, at) in dialing.take(MAX_DIALING) {
            for id in missing.iter().copied().filter(|id| self.lacks(*member, *id)) {
                dials.extend(self.addresses(id).into_iter().map(|address| Dial { at: *at, id, address }));
            }
        }
        let is_down =
            |id: &NodeId| self.observation.garage.core.as_ref().is_ok_and(|core| !evaluate::is_up(core, *id));
        for id in missing.iter().copied().filter(is_down) {
            self.report_down(id, findings);
        }
        self.report_unverifiable(&missing, &refused, findings);
        dials
    }

    /// The observation, if it has a layout.
    fn core(&self) -> Option<&Core> {
        self.observation.garage.core.as_ref().ok().filter(|core| !core.layout.roles.is_empty())
    }

    /// N122: whether the member runs on a disk that has missed the removal of its role.
    fn is_outdated(&self, id: NodeId) -> bool {
        let own = self.core().map(|core| &core.layout).filter(|layout| layout.roles.contains_key(&id));
        own.is_some_and(|own| {
            let related = self.probes.iter().filter(|probe| probe.knows_any(own.roles.keys()));
            related
                .filter_map(Probe::layout)
                .any(|it| it.version > own.version && !it.roles.contains_key(&id))
        })
    }

    /// Whether this member should dial this node.
    fn lacks(&self, member: NodeId, id: NodeId) -> bool {
        let garage = &self.observation.garage;
        let Ok(core) = &garage.core else { return true };
        let view = garage.peer_views.as_ref().and_then(|views| views.get(&member)?.as_ref().ok());
        let is_local = self.endpoints.iter().any(|it| it.node.is_some() && it.node == core.answering);
        if core.answering == Some(member) {
            !evaluate::is_up(core, id)
        } else {
            // While the answering member lacks it too, that one dials.
            view.map_or(!is_local, |view| !view.up.contains(&id) && (!is_local || evaluate::is_up(core, id)))
        }
    }

    /// F9: the nodes of this site that may be dialed although they have no role in our layout, or why none may be dialed at all.
    fn first_connection(&self, probe: &Probe, remote: &Remote) -> Result<BTreeSet<NodeId>, (Reason, String)> {
        let (view, site) = (&self.observation.kubernetes, probe.title());
        if let Some(factor) = remote.factor.filter(|factor| *factor != self.factor) {
            let why = format!(
                "{site} has the replication factor {factor}, and this site {}. They are not connected, because the nodes with the lower \
                 one would exit",
                self.factor
            );
            return Err((Reason::FactorDiffers, why));
        }
        let unrelated = |other: &str| {
            let why = format!(
                "{site} and {other} each have a layout of their own. They are not connected, because one layout would be discarded; see \
                 'Two sites that each have a layout' in the manual"
            );
            Err((Reason::UnrelatedLayout, why))
        };
        let may_dial = |id: &NodeId| remote.factor.is_some() && !self.survey.retired.contains(id);
        let nodes = up_nodes(remote).filter(may_dial);
        let is_declared = |id: &NodeId| external::declared(view).any(|it| it.spec.node_id == Some(*id));
        let is_writer = self.survey.record.own.role == Some(SiteRole::Writer);
        match (self.core(), probe.layout()) {
            (Some(core), Some(_)) if !probe.knows_any(core.layout.roles.keys()) => unrelated("this site"),
            // A site without a layout dials by itself. As a Writer it could otherwise create one just as it is connected.
            (Some(_), None) => Ok(nodes.filter(is_declared).collect()),
            // Its nodes have roles that this site has not heard of yet.
            (Some(_), Some(layout)) => Ok(nodes.filter(|id| layout.roles.contains_key(id)).collect()),
            (None, Some(_)) if probe.is_of_our_federation(view) => Ok(nodes.collect()),
            (None, Some(_)) if super::had_a_layout(view) => unrelated("this site"),
            (None, _) if super::had_a_layout(view) || self.observation.garage.core.is_err() => {
                Ok(BTreeSet::new())
            }
            (None, None) if self.probes.iter().any(|it| it.layout().is_some()) => Ok(BTreeSet::new()),
            (None, None) => Ok(nodes.filter(|id| !is_writer || is_declared(id)).collect()),
            // A member that was connected to both would bring them together.
            (None, Some(layout)) => {
                let other =
                    self.probes.iter().find(|it| it.layout().is_some() && !it.knows_any(layout.roles.keys()));
                other.map_or_else(|| Ok(nodes.collect()), |other| unrelated(&other.title()))
            }
        }
    }

    fn remotes(&self) -> impl Iterator<Item = (&Probe, &Remote)> {
        self.probes.iter().filter_map(|probe| Some((probe, probe.answer.as_ref().ok()?)))
    }

    /// Its role in our layout, or else in that of another site.
    fn role_of(&self, id: NodeId) -> Option<&Role> {
        let own = self.core().map(|core| &core.layout);
        own.into_iter()
            .chain(self.probes.iter().filter_map(Probe::layout))
            .find_map(|layout| layout.roles.get(&id))
    }

    /// The entry of `spec.remoteClusters` for the site of this node.
    fn site_of(&self, id: NodeId) -> Option<&Probe> {
        let zone = self.role_of(id).map(|role| &role.zone);
        let by_zone = self.probes.iter().find(|probe| Some(&probe.entry.zone) == zone);
        by_zone.or_else(|| self.remotes().find(|(_, it)| it.nodes.contains_key(&id)).map(|(probe, _)| probe))
    }

    /// F10: every address at which the node may listen. The handshake proves its identity, so a wrong one does no harm.
    fn addresses(&self, id: NodeId) -> BTreeSet<String> {
        let view = &self.observation.kubernetes;
        let network = view.cluster.spec.network.as_ref();
        let role = self.role_of(id);
        let tags = role.map_or_default(|role| role.tags.as_slice());
        let states =
            || self.remotes().filter_map(|(_, remote)| remote.nodes.get(&id)).filter(|node| node.is_up);

        let mut all: BTreeSet<String> =
            tags.iter().filter_map(|it| it.strip_prefix(tag::RPC_ADDRESS)).map(str::to_owned).collect();
        all.extend(
            external::declared(view).filter(|it| it.spec.node_id == Some(id)).filter_map(external::address),
        );
        let peers = network
            .into_iter()
            .flat_map(|it| &it.bootstrap_peers)
            .filter_map(|peer| peer.trim().split_once('@'));
        all.extend(peers.filter(|(peer, _)| peer.parse() == Ok(id)).map(|(_, address)| address.to_owned()));
        all.extend(states().filter_map(|node| Some(node.addr?.to_string())));
        if let Some(probe) = self.site_of(id) {
            let connection = &probe.entry.connection;
            let names: Vec<&String> =
                tags.iter().chain(states().filter_map(|node| node.hostname.as_ref())).collect();
            for (tier, template) in [
                ("-storage-", &connection.storage_rpc_endpoint_template),
                ("-gateway-", &connection.gateway_rpc_endpoint_template),
            ] {
                let ordinal = names
                    .iter()
                    .find_map(|name| name.rsplit_once(tier)?.1.split('-').next()?.parse::<u16>().ok());
                let template = template.as_ref().filter(|it| !it.is_empty());
                all.extend(
                    template.zip(ordinal).map(|(it, ordinal)| it.replace("{ordinal}", &ordinal.to_string())),
                );
            }
            // A single machine, such as a NAS, usually has one host name for both ports.
            let url = connection.admin_api_endpoint.parse::<crate::garage::AdminUrl>().ok();
            let is_named = tags.iter().any(|it| it.starts_with(tag::RPC_ADDRESS));
            let port = network.and_then(|it| it.rpc_bind_port).unwrap_or(external::DEFAULT_PORT);
            all.extend(url.filter(|_| !is_named).map(|url| external::join(url.host(), port)));
        }
        all
    }

    /// Says why a node that should be connected is not.
    fn report_down(&self, id: NodeId, findings: &mut Findings) {
        let (record, probe) = (&self.survey.record, self.site_of(id));
        let report = record.others.iter().find(|site| site.nodes.contains(&id));
        let site = report.map(SiteReport::title).or_else(|| probe.map(Probe::title));
        let node = format!("node {} of {}", id.short(), site.as_deref().unwrap_or("another site"));
        if report.is_some_and(|site| {
            site.held_turn().is_some() && !self.survey.is_silent(site) && !record.is_skipped(site)
        }) {
            return findings.remark(format!("{node} is down during the turn of that site"));
        }
        let addresses = self.addresses(id);
        let tried = addresses
            .iter()
            .filter_map(|address| Some((address, *self.attempts.get(&(id, address.clone()))?)));
        let runs = self.remotes().any(|(_, remote)| up_nodes(remote).any(|it| it == id));
        for (address, _) in tried.clone().filter(|(_, result)| *result == Dialed::Rejected) {
            if let Some(other) = self.listener(address).filter(|other| *other != id) {
                let why = format!(
                    "{address}, the address of {node}, reaches node {}; give each node an address of its own",
                    other.short()
                );
                return findings.problem(Reason::WrongIdentity, why);
            }
        }
        // A load balancer without a backend also accepts a connection and ends it.
        if let Some((address, _)) = tried.clone().find(|(_, result)| runs && *result == Dialed::Rejected) {
            let why = format!(
                "{node} runs, but the handshake at {address} fails: that site has another RPC secret, or the address reaches another node"
            );
            return findings.problem(Reason::HandshakeFailed, why);
        }
        let outcomes: Vec<String> = tried
            .map(|(address, result)| match result {
                Dialed::Unresolved => format!("{address} is not found in DNS"),
                Dialed::Rejected => format!("{address} ends the handshake"),
                Dialed::Connected | Dialed::Unreachable => format!("{address} does not answer"),
            })
            .collect();
        let why = match (addresses.is_empty(), outcomes.is_empty()) {
            (true, _) => ", and no address of it is known: add its site to spec.remoteClusters".to_owned(),
            (false, true) => String::new(),
            (false, false) => format!(" ({})", outcomes.join(", ")),
        };
        findings.problem(Reason::SiteUnreachable, format!("{node} is not connected{why}"));
    }

    /// The running node that is known to have this address.
    fn listener(&self, address: &str) -> Option<NodeId> {
        let local = self.observation.garage.core.iter().map(|core| &core.nodes);
        let mut nodes = local
            .chain(self.remotes().map(|(_, remote)| &remote.nodes))
            .flatten()
            .filter(|(_, node)| node.is_up);
        let tag = format!("{}{address}", tag::RPC_ADDRESS);
        let is_tagged = |id: &NodeId| {
            self.core().and_then(|core| core.layout.roles.get(id)).is_some_and(|it| it.tags.contains(&tag))
        };
        nodes
            .find(|(id, node)| is_tagged(id) || node.addr.is_some_and(|it| it.to_string() == address))
            .map(|(id, _)| *id)
    }

    /// Reports the sites and the external nodes that are not dialed, because nothing shows that this would be safe.
    fn report_unverifiable(
        &self,
        dialed: &BTreeSet<NodeId>,
        refused: &BTreeSet<NodeId>,
        findings: &mut Findings,
    ) {
        let Ok(core) = &self.observation.garage.core else { return };
        for probe in self.probes {
            let why = match &probe.answer {
                Ok(remote) if remote.factor.is_some() => continue,
                Ok(_) => "it does not show its replication factor",
                Err(why) => why,
            };
            let why = format!("the Admin API of {} cannot be used: {why}", probe.title());
            let has_roles = core.layout.roles.values().any(|role| role.zone == probe.entry.zone);
            if has_roles || self.survey.record.others.iter().any(|site| site.zone == probe.entry.zone) {
                findings.remark(why);
            } else {
                findings.problem(
                    Reason::SiteUnreachable,
                    format!("{why}. The sites are connected only after it has answered"),
                );
            }
        }
        let view = &self.observation.kubernetes;
        for node in external::declared(view)
            .filter(|node| external::outdated(node, self.survey, view, core).is_none())
        {
            let is_open =
                |id: &NodeId| !evaluate::is_up(core, *id) && !dialed.contains(id) && !refused.contains(id);
            if let Some(id) = node.spec.node_id.filter(is_open) {
                let why = format!(
                    "no site in spec.remoteClusters runs the identity {} of GarageNode {}, so it is not dialed; check its spec.nodeId, \
                     and list its site",
                    id.short(),
                    node.metadata.name.as_deref().unwrap_or_default()
                );
                findings.problem(Reason::SiteUnreachable, why);
            }
        }
    }
}

fn up_nodes(remote: &Remote) -> impl Iterator<Item = NodeId> + '_ {
    remote.nodes.iter().filter(|(_, node)| node.is_up).map(|(id, _)| *id)
}
