//! One proof with the production waits (`make soak`).

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::idle::stays_idle;
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::let_pass;
use serde_json::json;

use super::sites;

/// Two rounds of turns with their pauses, and the whole quiet period, take about 20 minutes.
const WITHIN: Duration = Duration::from_mins(40);

/// Longer than the ten minutes in which Garage itself compares its tables once.
const IDLE: Duration = Duration::from_secs(620);

pub(crate) async fn a_proof_with_production_waits_succeeds_on_the_oldest_and_the_newest_garage(
    bed: Arc<Bed>,
) -> TestResult {
    sites::install(&bed).await?;
    let one = async |garage: &str| -> Result<(), holdfast_tests::Error> {
        let mut site = sites::next(garage);
        site.spec = json!({"catchUp": "Timers"});
        let (site, load) = sites::made(&bed, site).await?;
        site.verify(&bed, "at-leisure", WITHIN).await?;
        // The last value of a proof is written with its end.
        let_pass(Duration::from_secs(90)).await;
        stays_idle(&bed, &site, IDLE).await?;
        load.verify().await.map(|_| ())
    };
    tokio::try_join!(one(assets::OLDEST_GARAGE), one(assets::GARAGE))?;
    Ok(())
}
