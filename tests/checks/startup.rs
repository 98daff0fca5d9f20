//! Measures the operator's startup time and its resource use with one idle site. `make bench` runs it with a release build.
#![allow(clippy::cast_precision_loss)]

use std::time::Duration;

use holdfast_tests::mock_cluster::MockCluster;
use holdfast_tests::times::let_pass;

const ROUNDS: usize = 3;
/// Every cluster has been reconciled by then.
const IDLE: Duration = Duration::from_secs(3);

#[tokio::test]
async fn the_operator_serves_once_ready_and_its_idle_memory_is_printed() {
    let (mut ready, mut idle) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        let operator = MockCluster::start(&[]).await.unwrap();
        ready.push(operator.ready_after);
        // Ready means that a handshake is answered now, not soon.
        tokio::net::TcpStream::connect(operator.webhooks).await.unwrap();
        let_pass(IDLE).await;
        idle.push(operator.resident().unwrap());
    }
    ready.sort();
    idle.sort_unstable();
    let (ready, idle) = (ready[ROUNDS / 2], idle[ROUNDS / 2]);
    println!(
        "garage-holdfast serve with one site, medians of {ROUNDS} starts: ready after {ready:.1?}, {:.1} MB idle",
        idle as f64 / f64::from(1 << 20)
    );
}
