//! Raft servers with the list service in a simulated world. The properties of the specification are checked after every event.

mod calls;
mod cluster;

use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim};
use stormglass_systems::list::client::Clerk;
use stormglass_systems::raft::message::ServerId;
use stormglass_systems::raft::protocol::{Change, ReadProof};
use stormglass_systems::raft::server::SnapshotPolicy;

use cluster::{Cluster, Plan};

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn every(entries: u64) -> SnapshotPolicy {
    SnapshotPolicy { entries: Some(entries), bytes: None }
}

/// Runs `test` on a few seeds, with a cluster of three servers and `spare` others that can be added to it.
fn run<F>(spare: u64, snapshots: SnapshotPolicy, test: fn(Rc<Cluster>) -> F)
where
    F: Future<Output = ()> + 'static,
{
    for seed in 0..8 {
        let outcome = Sim::new(Seed(seed)).run(|world| async move {
            let plan = Plan { all: 3 + spare, snapshots, ..Plan::default() };
            let cluster = Rc::new(Cluster::start(world, &plan));
            let watched = cluster.probe.clone();
            world.watch("raft", move || watched.verdict());
            test(cluster.clone()).await;
            cluster.check();
        });
        outcome.unwrap();
    }
}

async fn append(clerk: &mut Clerk, values: std::ops::Range<u64>) {
    for value in values {
        clerk.append(&value.to_string()).await.unwrap();
    }
}

fn strings(values: std::ops::Range<u64>) -> Vec<String> {
    values.map(|value| value.to_string()).collect()
}

#[test]
fn elects_replicates_and_reads() {
    run(0, SnapshotPolicy::default(), |cluster| async move {
        cluster.leader().await;
        let mut clerk = cluster.clerk();
        append(&mut clerk, 0..20).await;
        assert_eq!(clerk.read().await.unwrap(), strings(0..20));
        cluster.converge().await;
    });
}

#[test]
fn survives_the_crash_of_its_leader() {
    run(0, every(8), |cluster| async move {
        let mut clerk = cluster.clerk();
        for round in 0..4 {
            append(&mut clerk, round * 10..round * 10 + 10).await;
            let leader = cluster.node(cluster.leader().await);
            cluster.world.crash(leader);
            append(&mut clerk, 100 + round..101 + round).await;
            cluster.world.restart(leader);
        }
        assert_eq!(clerk.read().await.unwrap().len(), 44);
        cluster.leader().await;
        cluster.converge().await;
    });
}

#[test]
fn survives_a_power_loss_of_all_servers() {
    run(0, every(8), |cluster| async move {
        let mut clerk = cluster.clerk();
        for round in 0..4 {
            append(&mut clerk, round * 10..round * 10 + 10).await;
            cluster.power_off_all();
            sleep(ms(50)).await;
            cluster.restart_all();
            assert_eq!(clerk.read().await.unwrap(), strings(0..round * 10 + 10));
        }
        cluster.converge().await;
    });
}

#[test]
fn follower_that_lags_behind_receives_a_snapshot() {
    run(0, every(8), |cluster| async move {
        let mut clerk = cluster.clerk();
        append(&mut clerk, 0..4).await;
        let leader = cluster.leader().await;
        let follower = (1..=3).find(|id| *id != leader).unwrap();
        cluster.world.crash(cluster.node(follower));
        append(&mut clerk, 4..60).await;
        let first = cluster.queue(leader).status().unwrap().first_index;
        assert!(first > 40, "{first}");
        assert!(cluster.queue(leader).status().unwrap().log_bytes < 2000);
        cluster.world.restart(cluster.node(follower));
        // `converge` does not wait for a server that is still opening its log.
        cluster.caught_up(leader, follower).await;
        cluster.converge().await;
        assert!(cluster.queue(follower).status().unwrap().snapshot > 40);
    });
}

#[test]
fn membership_changes_singly_and_jointly() {
    run(3, every(16), |cluster| async move {
        let mut clerk = cluster.clerk();
        append(&mut clerk, 0..20).await;
        let leader = cluster.leader_of(3).await;
        cluster.queue(leader).change(Change::AddLearner(4)).await.unwrap();
        append(&mut clerk, 20..30).await;
        cluster.caught_up(leader, 4).await;
        cluster.queue(leader).change(Change::Promote(4)).await.unwrap();
        append(&mut clerk, 30..40).await;
        let others = [4, 5, 6].into_iter().collect();
        cluster.queue(leader).change(Change::Replace(others)).await.unwrap();
        append(&mut clerk, 40..50).await;
        for id in 1..=3 {
            cluster.world.crash(cluster.node(id));
        }
        append(&mut clerk, 50..60).await;
        assert_eq!(clerk.read().await.unwrap(), strings(0..60));
        cluster.converge().await;
        let voters: Vec<ServerId> = cluster.up()[0].configuration.voters.iter().copied().collect();
        assert_eq!(voters, [4, 5, 6]);
    });
}

#[test]
fn leadership_transfer_keeps_reads_available() {
    run(0, SnapshotPolicy::default(), |cluster| async move {
        let mut clerk = cluster.clerk();
        append(&mut clerk, 0..5).await;
        let leader = cluster.leader().await;
        let target = (1..=3).find(|id| *id != leader).unwrap();
        cluster.queue(leader).transfer(Some(target)).await.unwrap();
        assert_eq!(cluster.leader().await, target);
        for proof in [ReadProof::Quorum, ReadProof::Lease] {
            assert!(cluster.queue(target).read(Vec::new(), proof).await.is_ok());
            let refused = cluster.queue(leader).read(Vec::new(), proof).await.unwrap_err();
            assert_eq!(refused.leader(), Some(target));
        }
        append(&mut clerk, 5..10).await;
        assert_eq!(clerk.read().await.unwrap(), strings(0..10));
        cluster.converge().await;
    });
}
