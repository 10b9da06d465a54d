//! Part 3A of the course's tests: elections.

use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::{Implementation, Suite};

pub(super) fn stories(suite: Suite<'_>) -> Vec<Story> {
    vec![
        suite.story("initial_election", "A leader is elected within 5 s and remains leader", initial),
        suite.story(
            "re_election",
            "Connected servers elect a leader within 5 s if they are a majority, and none otherwise",
            again,
        ),
        suite.story(
            "many_elections",
            "With three of seven servers disconnected, the others elect a leader within 5 s",
            many,
        ),
    ]
}

fn terms(cluster: &Cluster) -> Vec<u64> {
    cluster.all().into_iter().filter_map(|at| cluster.status(at)).map(|status| status.term).collect()
}

/// `TestInitialElection3A`, which only warns if the term changes without a failure.
async fn initial(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 3, Profile::LabReliable, None);
    cluster.one_leader().await;
    sleep(Duration::from_millis(50)).await;
    let first = terms(&cluster);
    stage.claim(first.iter().all(|term| *term == first[0]) && first[0] >= 1, "the terms agree", || {
        format!("{first:?}")
    });
    sleep(Duration::from_secs(2)).await;
    let later = terms(&cluster);
    stage
        .claim(first == later, "a term lasts until something fails", || format!("{first:?}, then {later:?}"));
    cluster.one_leader().await;
}

/// `TestReElection3A`.
async fn again(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 3, Profile::LabReliable, None);
    let first = cluster.one_leader().await;
    cluster.isolate(first);
    cluster.one_leader().await;
    cluster.reconnect(first);
    let second = cluster.agree().await;
    let next = (second + 1) % 3;
    cluster.isolate(second);
    cluster.isolate(next);
    sleep(Duration::from_secs(2)).await;
    for at in cluster.all().into_iter().filter(|at| raft.steps_down || *at != second) {
        let leads = cluster.status(at).is_some_and(|status| status.leads);
        stage.claim(!leads, "no server leads without a quorum", || cluster.standing());
    }
    cluster.reconnect(next);
    cluster.one_leader().await;
    cluster.reconnect(second);
    cluster.all_agree().await;
}

/// `TestManyElections3A`, with six rounds.
async fn many(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 7, Profile::LabReliable, None);
    cluster.one_leader().await;
    for _ in 0..6 {
        let mut chosen = cluster.all();
        cluster.stream().shuffle(&mut chosen);
        chosen.truncate(3);
        chosen.iter().for_each(|&at| cluster.isolate(at));
        cluster.one_leader().await;
        chosen.iter().for_each(|&at| cluster.reconnect(at));
    }
    cluster.all_agree().await;
}
