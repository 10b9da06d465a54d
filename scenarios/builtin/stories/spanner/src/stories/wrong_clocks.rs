//! The assumption on which all of Spanner relies (section 3): the error of a clock is within its stated uncertainty. Here it is
//! not, and external consistency falls, in every run.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::ClockFault;
use stormglass_spanner::message::{Ending, Op};
use stormglass_spanner::protocol::group_of;
use stormglass_spanner::spec::{self, Budget, Probe};

use super::cluster::{Cluster, Plan, millis};

pub(super) fn story() -> Story {
    Story::new(
        "spanner/wrong_clocks",
        "Clocks outside of their uncertainty break external consistency: a read misses a transaction that had ended",
        run,
    )
    .requires_fair_schedule()
}

/// One after another, a client appends in the group whose clock is ahead, then in the one whose clock is behind, and then reads
/// both. It finds the second number without the first.
async fn run(stage: Stage) {
    let world = stage.world();
    let probe = Probe::new(move || world.now());
    let error = 200 + world.stream("plan").below(300);
    let plan = Plan::new(2, 1, millis(5), Duration::from_secs(5));
    let cluster = Cluster::with_probe(&stage, plan, probe.clone());
    let errors = [error as i64, -(error as i64)];
    for (servers, error) in cluster.groups.iter().zip(errors) {
        world.skew(servers[0], ClockFault::Offset(error * 1_000_000));
    }
    cluster.client_named("client", |mut client| async move {
        let keys = [0, 1].map(|group| {
            let mut keys = super::KEYS.iter().filter(|key| group_of(key, 2) == group);
            (*keys.next().unwrap_or(&"")).to_owned()
        });
        for key in &keys {
            let append = [client.append(key)];
            while !matches!(client.transact(&append).await, Some(Ending::Committed { .. })) {}
        }
        client.transact(&keys.map(|key| Op::Read { key })).await;
    });
    stage.clients_finish(Duration::from_secs(60)).await;
    let violated = probe.violation().map(|(_, violation)| violation.clause);
    // The client's next transaction seems to be older than its last commit.
    stage.claim(violated == Some("S12 identities_are_new"), "the timestamps are wrong", || {
        format!("the first violation is {violated:?}")
    });
    let verdict = spec::strictly_serializable(&probe, Budget::default());
    stage.claim(!verdict.anomalies().is_empty(), "the client sees it", || format!("{verdict:?}"));
}
