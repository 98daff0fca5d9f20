//! A site comes back from its disks and its manifests after its Kubernetes objects were lost. The tests run the commands of the page
//! "Back up and restore", and read every object back with the credentials from before.

mod disks;
mod fixture;
mod losses;

use std::sync::Arc;

use fixture::{Fixture, Kind};
use holdfast_tests::bed::{self, Bed};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use losses::{Disaster, Loss};

pub(crate) fn suite() -> Suite {
    Suite::parallel(
        bed::Options { long_tests: true, ..bed::Options::default() },
        3,
        vec![
            test!(Ci, a_site_with_a_dead_member_comes_back_on_a_new_kubernetes),
            test!(Soak, the_default_group_survives_each_loss_of_its_objects),
            test!(Soak, hand_written_members_survive_each_loss_of_their_objects),
            test!(Soak, a_pool_survives_each_loss_of_its_objects),
        ],
    )
}

async fn a_site_with_a_dead_member_comes_back_on_a_new_kubernetes(bed: Arc<Bed>) -> TestResult {
    let mut fixture = Fixture::begin(bed, "objects", Kind::Group, 3).await?;
    fixture.rehearse_a_restore().await?;
    fixture.survive(Disaster::NewKubernetes, Some(Loss::Dead)).await?;
    fixture.refuse_the_replaced_disk().await?;
    fixture.refuse_blocks_without_metadata().await?;
    fixture.end().await
}

/// Each disaster, first with all members and then with a lost one. The disks of a removed member are present throughout.
async fn each_disaster(bed: Arc<Bed>, namespace: &str, kind: Kind, losses: [Loss; 2]) -> TestResult {
    let mut fixture = Fixture::begin(bed, namespace, kind, 4).await?;
    fixture.remove_a_dead_member().await?;
    let all = [Disaster::Prune, Disaster::Orphan, Disaster::NewKubernetes, Disaster::BackupTool];
    for disaster in all {
        fixture.survive(disaster, None).await?;
    }
    for (disaster, loss) in all.into_iter().zip(losses.into_iter().cycle()) {
        fixture.survive(disaster, Some(loss)).await?;
    }
    if kind != Kind::Pool {
        fixture.start_from_volume_backups().await?;
    }
    fixture.end().await
}

async fn the_default_group_survives_each_loss_of_its_objects(bed: Arc<Bed>) -> TestResult {
    each_disaster(bed, "group", Kind::Group, [Loss::Empty, Loss::Dead]).await
}

async fn hand_written_members_survive_each_loss_of_their_objects(bed: Arc<Bed>) -> TestResult {
    each_disaster(bed, "written", Kind::Written, [Loss::Dead, Loss::Empty]).await
}

async fn a_pool_survives_each_loss_of_its_objects(bed: Arc<Bed>) -> TestResult {
    each_disaster(bed, "pool", Kind::Pool, [Loss::Empty, Loss::Dead]).await
}
