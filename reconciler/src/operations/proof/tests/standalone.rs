//! The proof without Kubernetes.

use super::*;

fn alone(local: usize, unasked: usize) -> World {
    let mut w = World::new(Garage::new(7, GarageVersion::V250, local, unasked), SiteRole::Unset);
    (w.site.alone, w.site.remote_clusters) = (true, false);
    w.request("one");
    w
}

#[test]
fn without_kubernetes_only_those_who_were_asked_are_proven() {
    let mut w = alone(3, 0);
    until(&mut w, Phase::Verified, 60);
    assert_eq!(w.reason(), "Verified");
    assert_eq!(v(&w).completed_node_ids.len(), 3);

    let mut w = alone(2, 1);
    until(&mut w, Phase::Verified, 180);
    assert_eq!((w.reason(), w.site.condition.as_ref().unwrap().status.as_str()), ("Partial", "False"));
    let unasked = identity(2).short();
    assert!(
        message(&w).starts_with(&format!("not proven: {unasked} could not be queried")),
        "{}",
        message(&w)
    );
    assert_eq!(v(&w).completed_node_ids.len(), 2);
    assert!(w.garage.nodes[2].repairs.is_empty(), "whoever is not asked is left alone");
}

#[test]
fn without_kubernetes_no_message_speaks_of_an_annotation() {
    let mut w = alone(3, 0);
    until(&mut w, Phase::Verified, 60);
    w.garage.kill(1);
    w.run(180, 60).unwrap();
    assert_eq!(w.reason(), "NotVerified");
    assert!(
        message(&w).contains("`garage-holdfast verify`") && !message(&w).contains("annotation"),
        "{}",
        message(&w)
    );
}
