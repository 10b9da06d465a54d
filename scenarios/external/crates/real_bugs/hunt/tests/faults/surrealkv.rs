//! The faults found in surrealkv 1.2.0.

use hunt::stores::surrealkv::Surrealkv;
use stormglass::Stage;
use stormglass::sim::fs::Fault;

use crate::one_fault::{Strike, one_fault};

/// Recovery takes an error of a read for damage. In the last segment of the log it cuts off what no later mark shows to be synced,
/// such as an acknowledged commit that is alone in its segment. Opening succeeds; a copy of the segment is kept.
#[stormglass::story(from = 11, seeds = 500)]
#[should_panic(expected = "an acknowledged commit is missing")]
async fn loses_a_commit_if_a_read_fails_in_recovery(stage: Stage) {
    one_fault::<Surrealkv>(stage, 0, Strike::InRecovery(Fault::ReadError)).await;
}
