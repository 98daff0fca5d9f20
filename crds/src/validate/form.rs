//! V1: says what is wrong with a request that names a member, and how to write it on this site.

use super::edit::Edit;
use super::view::ClusterView;
use super::{Fact, Lookup};
use crate::ids::{MemberName, NodeId, Quoted};
use crate::names::annotation::cluster::{OUT_OF_SERVICE, REPLACE_DISK_REQUEST, REPLACE_IDENTITY};
use crate::operations::requests::{HoldRequest, InvalidRequest};
use crate::storage::claims::slot_name;
use crate::text::shell::quote;

/// A request, and the site on which it is set.
pub(super) struct Form<'a> {
    cluster: &'a ClusterView<'a>,
    key: &'static str,
    value: &'a str,
    /// Sorted. Empty if they are not known, as on creation and in `lint`.
    members: Vec<MemberName>,
}

impl<'a> Form<'a> {
    pub(super) fn of(cluster: &'a ClusterView<'a>, edit: Edit<'a>, lookup: &Lookup) -> Self {
        let known = match &lookup.members {
            Fact::Known(members) => &members[..],
            Fact::Unknown(_) => &[],
        };
        let names = known.iter().filter_map(|it| {
            let node = it.kubernetes_node.as_str();
            MemberName::of_record(it.pool.is_empty().then_some(node), &it.pool, node)
        });
        let mut members: Vec<MemberName> = names.collect();
        members.sort();
        Self { cluster, key: edit.key, value: edit.new.unwrap_or_default(), members }
    }

    /// The fault and its remedy. Where the site adds nothing, these are the parser's words.
    pub(super) fn explain(&self, error: &InvalidRequest) -> String {
        if ![OUT_OF_SERVICE, REPLACE_IDENTITY, REPLACE_DISK_REQUEST].contains(&self.key) {
            return error.to_string();
        }
        let (words, advice) = (self.words(), self.advice());
        let fault = match error {
            InvalidRequest::Empty { .. } => {
                return format!("the value is empty: {advice}, or remove the annotation");
            }
            _ if words.len() > 1 && words.iter().all(|word| self.split(word).is_some()) => {
                &format!("names {} members, but only one can be out of service at a time", words.len())
            }
            InvalidRequest::Segments { value, .. } => match self.split(value) {
                _ if value.parse::<NodeId>().is_ok() => "lacks the member",
                None => "does not name a member of this site",
                Some(_) if self.key == OUT_OF_SERVICE => "has text after the member",
                Some((_, "" | "/")) => "lacks the member's identity",
                Some(_) => "does not end with an identity of 64 hexadecimal characters",
            },
            _ => return error.to_string(),
        };
        format!("{} {fault}: {advice}", Quoted(self.value))
    }

    /// How to write the request: for the member that it names, or else with an example.
    pub(super) fn advice(&self) -> String {
        let identity = if self.key == OUT_OF_SERVICE { "" } else { "/IDENTITY" };
        let named = self.words().first().and_then(|word| self.split(word)).map(|(member, _)| member);
        let named = named.filter(|it| self.members.is_empty() || self.members.contains(it));
        let value = named.as_ref().map_or_else(|| self.pattern(identity), |it| format!("{it}{identity}"));
        match self.key {
            REPLACE_DISK_REQUEST => {
                let word = |text: &str| quote(&text.escape_debug().to_string());
                let namespace = Some(&*self.cluster.namespace).filter(|it| !it.is_empty());
                format!(
                    "write {value}, which `kubectl holdfast replace-disk {}{} {} --dry-run` prints",
                    namespace.map_or_default(|it| format!("-n {} ", word(it))),
                    word(&self.cluster.name),
                    named.map_or_else(|| "MEMBER".to_owned(), |it| it.to_string()),
                )
            }
            REPLACE_IDENTITY => {
                format!("write {value}, with the old identity from status.nodeId of its GarageNode")
            }
            _ => format!("write {value}"),
        }
    }

    /// The forms that this site has, with one of its members.
    fn pattern(&self, identity: &str) -> String {
        let cluster = self.cluster;
        let forms = match (self.has_claims(), !cluster.pools.is_empty()) {
            (true, false) => format!("garage-node{identity}"),
            (false, true) => format!("pool/kubernetes-node{identity}"),
            _ => format!("pool/kubernetes-node{identity} or garage-node{identity}"),
        };
        let likely = self.members.iter().find(|it| self.value.split('/').any(|part| part == it.key().1));
        let declared = MemberName::on_claims(&slot_name(&cluster.name, 0))
            .filter(|_| cluster.declares_claims() && !cluster.manual);
        match likely.or(self.members.first()).or(declared.as_ref()) {
            Some(member) => format!("{forms}, such as {member}{identity}"),
            None => forms,
        }
    }

    fn has_claims(&self) -> bool {
        self.cluster.declares_claims() || self.members.iter().any(|it| it.garage_node().is_some())
    }

    /// The value as a list of members. What follows a space in a disk request is an option.
    fn words(&self) -> Vec<&'a str> {
        let each = if self.key == REPLACE_DISK_REQUEST { 1 } else { usize::MAX };
        self.value.split([',', ';']).flat_map(|item| item.split_whitespace().take(each)).collect()
    }

    /// The name with which a word begins, if a member of this site could have it, and the rest.
    fn split<'w>(&self, word: &'w str) -> Option<(MemberName, &'w str)> {
        [1, 0].into_iter().find_map(|slashes| {
            let end = word.match_indices('/').nth(slashes).map_or(word.len(), |(at, _)| at);
            let (name, rest) = word.split_at(end);
            let HoldRequest(member) = name.parse().ok()?;
            let fits = match &member {
                MemberName::Pool { pool, .. } => self.cluster.pools.iter().any(|it| it == pool.as_str()),
                MemberName::Claims { .. } => self.has_claims() && name.parse::<NodeId>().is_err(),
            };
            fits.then_some((member, rest))
        })
    }
}
