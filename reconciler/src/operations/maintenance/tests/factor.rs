//! A site that needs each of its nodes for a write.

use holdfast_crds::names::annotation::cluster::ACKNOWLEDGE_UNVERIFIED;
use serde_json::json;

use super::super::*;
use super::world::{MEMBER, MaintainedSite, SERVICED, old};
use crate::act::Kind;
use crate::site::tests::world::NAME;

#[test]
fn with_factor_2_a_faulty_member_is_held_as_soon_as_it_is_down() {
    let mut world = MaintainedSite::new();
    (world.admin_is_idle, world.second_failure) = (true, true);
    world.kube.edit(Kind::GarageCluster, NAME, |cluster| cluster["spec"]["replication"]["factor"] = json!(2));
    world.annotate(ACKNOWLEDGE_UNVERIFIED, Some(&old().to_string()));
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    for _ in 0..3 {
        world.turn();
    }
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert!(reason == "Refused" && message.contains("as soon as it is down"), "{reason}: {message}");
    assert!(world.label(SERVICED).is_some());

    world.off = Some(SERVICED.to_owned());
    world.turn_to(Phase::Terminating);
    assert_eq!(world.label(SERVICED), None);
}
