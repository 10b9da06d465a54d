//! Elections among servers with different logs.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::{ClockFault, sleep};

use super::background::millis;
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/figure_7",
            "Whatever logs former leaders have left behind, a quorum elects a leader and its logs become equal",
            figure_7,
        )
        .sometimes("a log was cut"),
        Story::new(
            "raft/figure_8",
            "An entry of an earlier term is committed only together with one of the leader's own term",
            figure_8,
        )
        .requires_fair_schedule() // the steps of the figure follow one another by the clock
        .sometimes("a log was cut"),
        Story::new(
            "raft/stale_candidate",
            "A server that lacks committed entries is not elected, and does not prevent another election",
            stale_candidate,
        )
        .sometimes("leadership changed"),
        Story::new("raft/halves", "Half of the servers neither elects a leader nor commits", halves),
        Story::new("raft/duplicated_replies", "A duplicated vote counts once", duplicated),
    ]
}

/// Proposes commands at a server.
async fn propose_all(cluster: &RaftCluster, at: usize, count: u64) {
    for _ in 0..count {
        cluster.propose(at, cluster.fresh()).await;
    }
}

/// Leaders are partitioned away with a minority and append entries that cannot commit. Then all servers lose
/// power. Only a quorum restarts, with logs as in Figure 7.
async fn figure_7(stage: Stage) {
    let size = stage.server_count(3, 2 * stage.world().stream("size").below(2));
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, size));
    let stream = cluster.stream();
    let size = size as usize;
    for _ in 0..3 + stream.below(3) {
        let leader = cluster.elected(&cluster.all(), RECOVERY).await;
        propose_all(&cluster, leader, stream.below(3)).await;
        let mut few = vec![leader];
        few.extend(
            cluster.all().into_iter().filter(|&at| at != leader).take(stream.below(size as u64 / 2) as usize),
        );
        let others: Vec<usize> = cluster.all().into_iter().filter(|at| !few.contains(at)).collect();
        if stage.fault_enabled("partition") {
            cluster.split(&[&few, &others]);
        }
        propose_all(&cluster, leader, 1 + stream.log_uniform(1.0, 16.0) as u64).await;
        sleep(about(stream, millis(400))).await;
        cluster.world.heal();
        if stream.below(2) == 0 {
            cluster
                .all()
                .into_iter()
                .filter(|_| stage.fault_enabled("power loss"))
                .for_each(|at| cluster.power_off(at));
            cluster.all().into_iter().for_each(|at| cluster.restart(at));
        }
    }
    cluster.all().into_iter().for_each(|at| cluster.power_off(at));
    let core = cluster.some(size / 2 + 1);
    core.iter().for_each(|&at| cluster.restart(at));
    cluster.settle(&core, RECOVERY).await;
    cluster.report_events();
}

/// The steps of Figure 8. The network's topology determines which server is elected. Leaders append no no-op.
async fn figure_8(stage: Stage) {
    let mut plan = Plan::of(&stage, 5);
    plan.protocol.noop = false;
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    let mut order = cluster.all();
    stream.shuffle(&mut order);
    let [s1, s2, s3, s4, s5] = order[..] else { return };
    cluster.star(s1, &[s2, s3, s4, s5]);
    cluster.elected(&[s1], RECOVERY).await;
    cluster.propose(s1, cluster.fresh()).await;
    sleep(millis(200)).await;
    // (a) S1 leads and replicates an entry to S2 only.
    cluster.split(&[&[s1, s2], &[s3, s4, s5]]);
    propose_all(&cluster, s1, 1 + stream.below(2)).await;
    sleep(millis(20 + stream.below(60))).await;
    // (b) S1 fails. S5 is elected by the others and appends a different entry.
    cluster.power_off(s1);
    cluster.star(s5, &[s3, s4]);
    cluster.elected(&[s5], RECOVERY).await;
    cluster.split(&[&[s5], &[s2, s3, s4]]);
    propose_all(&cluster, s5, 1 + stream.below(2)).await;
    cluster.power_off(s5);
    // (c) S1 is elected again and replicates its entry to S3. A majority has it, but it is not committed.
    cluster.restart(s1);
    cluster.star(s1, &[s2, s3]);
    cluster.elected(&[s1], RECOVERY).await;
    sleep(millis(stream.below(300))).await;
    if stream.below(2) == 0 {
        cluster.propose(s1, cluster.fresh()).await;
        sleep(millis(stream.below(40))).await;
    }
    // (d) or (e): S5 may be elected.
    cluster.power_off(s1);
    cluster.restart(s5);
    cluster.star(s5, &[s2, s3, s4]);
    sleep(millis(600 + stream.below(600))).await;
    cluster.restart(s1);
    cluster.world.heal();
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.report_events();
}

/// A server misses committed entries. Then the leader stops permanently, and the only other candidate needs
/// the vote of that server, whose clock runs fast.
async fn stale_candidate(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 3));
    let stream = cluster.stream();
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let stale = (leader + 1 + stream.below(2) as usize) % 3;
    let fresh = 3 - leader - stale;
    cluster.isolate(stale);
    if stream.below(2) == 0 {
        // The server that misses them is the old leader, whose log has more, but different entries.
        cluster.reconnect(stale);
        cluster.isolate(leader);
        propose_all(&cluster, leader, 3).await;
        let next = cluster.elected(&[stale, fresh], RECOVERY).await;
        propose_all(&cluster, next, 1).await;
        sleep(millis(200)).await;
        cluster.power_off(3 - leader - next);
        cluster.power_off(leader);
        cluster.power_off(next);
        cluster.reconnect(leader);
        cluster.restart(next);
        cluster.restart(leader);
        cluster.settle(&[leader, next], RECOVERY).await;
        return cluster.report_events();
    }
    propose_all(&cluster, leader, 1 + stream.below(4)).await;
    sleep(millis(200)).await;
    cluster.world.skew(cluster.node(stale), ClockFault::Drift(4_000_000));
    cluster.power_off(leader);
    cluster.reconnect(stale);
    cluster.settle(&[stale, fresh], RECOVERY).await;
    cluster.report_events();
}

/// Four servers are repeatedly partitioned into halves.
async fn halves(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 4));
    let stream = cluster.stream();
    let work = cluster.proposals(millis(20));
    for _ in 0..4 {
        let half = cluster.some(2);
        let other: Vec<usize> = cluster.all().into_iter().filter(|at| !half.contains(at)).collect();
        if stage.fault_enabled("partition") {
            cluster.split(&[&half, &other]);
        }
        sleep(millis(300 + stream.below(700))).await;
        cluster.world.heal();
        sleep(about(stream, millis(200))).await;
    }
    drop(work);
    cluster.settle(&cluster.all(), RECOVERY).await;
}

/// Two of five servers are partitioned from the others, on links that duplicate messages.
async fn duplicated(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 5));
    let stream = cluster.stream();
    let twice = LinkConfig {
        duplicate: Ratio::percent(60),
        reorder: Ratio::percent(20),
        loss: Ratio::percent(20),
        ..LinkConfig::default()
    };
    cluster.world.links(twice);
    for _ in 0..4 {
        let two = cluster.some(2);
        let others: Vec<usize> = cluster.all().into_iter().filter(|at| !two.contains(at)).collect();
        if stage.fault_enabled("partition") {
            cluster.split(&[&two, &others]);
        }
        sleep(about(stream, millis(700))).await;
        cluster.world.heal();
        sleep(about(stream, millis(100))).await;
    }
    cluster.world.links(LinkConfig::default());
    cluster.settle(&cluster.all(), RECOVERY).await;
}
