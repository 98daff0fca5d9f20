//! Which members share a Node or a file system (N157, N158).

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{MemberName, Quoted};
use crate::names::annotation::cluster::SHARE_NODE;
use crate::operations::removal::fit::{Disk, Holder};
use crate::resources::node::GarageNode;
use crate::resources::v1beta2::GarageCluster;
use crate::text::units::coarse_size;

/// N157: the Nodes on which the new disks of `member` must not be, each with the member that is there. A member can stay on a Node
/// that it already shares.
pub fn occupied_nodes<'n>(
    cluster: &GarageCluster,
    nodes: impl IntoIterator<Item = &'n GarageNode>,
    member: &MemberName,
) -> BTreeMap<&'n str, MemberName> {
    let with_role = nodes.into_iter().filter(|node| node.status.as_ref().is_some_and(|it| it.in_layout));
    let placed: Vec<(&str, MemberName)> =
        with_role.filter_map(|node| Some((node.identity_node()?, node.member()?))).collect();
    let own = placed.iter().find(|(_, it)| it == member).map(|(node, _)| *node);
    let confirmed = cluster.annotation(SHARE_NODE).map(str::trim);
    placed.into_iter().filter(|(node, _)| ![own, confirmed].contains(&Some(*node))).collect()
}

/// Why a member does not go to an occupied Node, and how to confirm it.
pub fn sharing(node: &str, other: &MemberName) -> String {
    format!(
        "{other} runs on Node {node}, and two members on one Node would fail together. Use another Node, or accept that with the \
         annotation {SHARE_NODE}={node}"
    )
}

/// The warning for a higher factor if two of these Nodes, one for each member, are the same.
pub fn shared_node<'n>(nodes: impl IntoIterator<Item = &'n str>) -> Option<String> {
    let mut seen = BTreeSet::new();
    let node = nodes.into_iter().find(|node| !seen.insert(*node))?;
    Some(format!("several members run on Node {node}, so their copies would be lost together"))
}

/// Where the disks of the members are, by the name of each [`Holder`].
#[derive(Debug, Clone, Default)]
pub struct Locations(BTreeMap<String, (String, Option<u64>)>);

impl Locations {
    /// What the GarageNodes record, by the quoted names of their members.
    pub(crate) fn of<'n>(nodes: impl IntoIterator<Item = &'n GarageNode>) -> Self {
        let entry = |node: &GarageNode| {
            Some((Quoted(&node.member()?.to_string()).to_string(), (node.last_node()?.to_owned(), None)))
        };
        Self(nodes.into_iter().filter_map(entry).collect())
    }

    /// Records the Node of a member, and the device number of its disk if that is known.
    pub fn insert(&mut self, holder: String, node: &str, device: Option<u64>) {
        self.0.insert(holder, (node.to_owned(), device));
    }

    /// Garage reports only sizes. Equal ones show one file system unless they are those of empty disks of one model, or of two copies
    /// of the same data on different Nodes.
    fn is_shared(&self, (one, disk): (&Holder, Disk), (other, second): (&Holder, Disk)) -> bool {
        let Some(((node, device), (other_node, other_device))) =
            self.0.get(&one.name).zip(self.0.get(&other.name))
        else {
            return false;
        };
        let difference = disk.available.abs_diff(second.available);
        // An empty ext4 shows 5 % as used.
        let is_used = disk.total.saturating_sub(disk.available) > disk.total / 16;
        if disk.total != second.total {
            false
        } else if node == other_node {
            device.is_some() && device == other_device || is_used && difference <= disk.total / 100
        } else {
            is_used && (disk.stored == 0) != (second.stored == 0) && difference <= disk.total / 1000
        }
    }

    /// N158: the members of the first file system that cannot take what they need together, as the start of a sentence, and what it has.
    /// `needs` are the bytes that each member gains. One part in a hundred stays free.
    pub(crate) fn lacking_space(&self, needs: &[(&Holder, Disk, u128)]) -> Option<(String, String)> {
        needs.iter().find_map(|(holder, disk, _)| {
            let sharing = needs.iter().filter(|(other, second, _)| {
                std::ptr::eq(*holder, *other) || self.is_shared((holder, *disk), (other, *second))
            });
            let needed =
                sharing.clone().map(|(.., bytes)| bytes).sum::<u128>() + u128::from(disk.total / 100);
            (needed > disk.available.into()).then(|| {
                let names: Vec<&str> = sharing.map(|(holder, ..)| holder.name.as_str()).collect();
                let together = if names.len() > 1 { " share a file system, which" } else { "" };
                let who =
                    format!("{}{together} would need about {}", names.join(" and "), coarse_size(needed));
                (who, coarse_size(disk.available.into()))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::operations::factor::FactorRequest;
    use crate::operations::factor::fit::check_space;
    use crate::operations::removal::fit::check;

    const MB: u64 = 1 << 20;

    /// Members on disks of 200 MB, each given with its Node, its device, and the megabytes that it stores and that are free.
    fn site(members: &[(&str, Option<u64>, u64, u64)]) -> (Vec<Holder>, Locations) {
        let mut locations = Locations::default();
        let mut holders = Vec::new();
        for (index, (node, device, stored, available)) in members.iter().enumerate() {
            let disk = Some(Disk { stored: stored * MB, available: available * MB, total: 200 * MB });
            locations.insert(format!("m{index}"), node, *device);
            holders.push(Holder { name: format!("m{index}"), zone: "a".into(), capacity: 200 * MB, disk });
        }
        (holders, locations)
    }

    #[rstest]
    #[case::one_disk(&[("a", None, 82, 118), ("a", None, 0, 118), ("a", None, 0, 118)], false)]
    #[case::one_server(&[("a", None, 82, 118), ("b", None, 0, 118), ("c", None, 0, 118)], false)]
    #[case::one_empty_disk(&[("a", Some(1), 120, 80), ("b", Some(1), 0, 199), ("b", Some(1), 0, 199)], false)]
    #[case::empty_disks_of_one_model(&[("a", Some(1), 120, 80), ("a", Some(2), 0, 199), ("a", Some(3), 0, 199)], true)]
    #[case::equal_machines(&[("a", Some(1), 82, 118), ("b", Some(1), 0, 150), ("c", Some(1), 0, 150)], true)]
    fn new_copies_on_one_file_system_must_fit_together(
        #[case] members: &[(&str, Option<u64>, u64, u64)],
        #[case] fits: bool,
    ) {
        let (holders, locations) = site(members);
        let checked = check_space(FactorRequest { from: 1, to: 3 }, "data", &holders, &locations);
        assert_eq!(checked.is_ok(), fits, "{checked:?}");
        assert!(checked.err().is_none_or(|why| why.contains("m1 and m2 share a file system")));
    }

    #[test]
    fn what_a_removed_member_hands_over_must_fit_on_a_shared_file_system() {
        for (nodes, fits) in [(["a", "a", "a"], false), (["a", "b", "c"], true)] {
            let (holders, locations) =
                site(&[&nodes.map(|node| (node, None, 51, 40))[..], &[("d", None, 51, 40)]].concat());
            assert_eq!(check(3, None, &holders[3], &holders[..3], &locations).is_ok(), fits);
        }
    }

    #[test]
    fn the_nodes_of_the_other_members_are_occupied_unless_the_member_shares_one_already_or_it_is_confirmed() {
        let occupied = |homes: [&str; 3], confirmed: &str| {
            let nodes = homes.iter().enumerate().map(|(index, home)| {
                json!({
                    "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode", "metadata": {"name": format!("m{index}")},
                    "spec": {"clusterRef": {"name": "site-a"}, "zone": "a"},
                    // The first member already runs on its new disks, beside the second.
                    "status": {"inLayout": true, "identityNode": home, "kubernetesNode": homes[index.max(1)]},
                })
            });
            let nodes: Vec<GarageNode> = serde_json::from_value(nodes.collect()).unwrap();
            let mut cluster =
                GarageCluster::new("site-a", crate::resources::v1beta2::GarageClusterSpec::default());
            cluster.metadata.annotations = Some([(SHARE_NODE.to_owned(), confirmed.to_owned())].into());
            occupied_nodes(&cluster, &nodes, &MemberName::on_claims("m0").unwrap())
                .into_keys()
                .collect::<String>()
        };
        assert_eq!(occupied(["a", "b", "c"], ""), "bc");
        assert_eq!(occupied(["a", "b", "c"], "b"), "c");
        assert_eq!(occupied(["a", "b", "b"], ""), "b");
        assert_eq!(occupied(["b", "b", "c"], ""), "c");
    }
}
