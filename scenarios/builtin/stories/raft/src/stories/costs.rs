//! What Raft costs while nothing fails, in messages and time. Repeated or delayed work makes no result wrong.

use std::collections::BTreeSet;
use std::future::Future;
use std::time::Duration;

use futures::future::join_all;
use stormglass_harness::{Stage, Story};
use stormglass_kit::Sizes;
use stormglass_raft::protocol::{Change, ReadProof};
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig, Tally};
use stormglass_sim::time::sleep;

use super::background::millis;
use super::checksum_machine::command;
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

/// The time that a message takes.
const LATENCY: Duration = Duration::from_millis(5);

/// The time of a message, its reply, and a write on both sides.
const ROUND_TRIP: Duration = Duration::from_millis(16);

/// The number of heartbeat intervals in which a cluster at rest is observed.
const INTERVALS: u32 = 10;

/// The maximum mean size of a heartbeat and its reply.
const HEARTBEAT_BYTES: u64 = 64;

/// The round trips that a server needs to catch up: five for a snapshot, and up to two heartbeat intervals until the leader
/// notices its return and until it learns what is committed.
const CATCHING_UP: u32 = 20;

/// The maximum size of the commands in one message.
const BATCH: usize = 32 << 10;

/// The largest size of what surrounds commands and chunks in a message.
const HEADERS: usize = 1000;

/// The chunks of a snapshot, and some that were refused.
const CHUNKS: u64 = 8;

pub(super) fn story() -> Story {
    Story::new(
        "raft/costs",
        "While nothing fails, each operation takes as many round trips as it needs",
        costs,
    )
    .requires_fair_schedule()
    .sometimes("a snapshot was installed")
}

impl RaftCluster {
    /// Waits until a cluster without requests only exchanges heartbeats: no entry is sent again, and no member writes to its
    /// disk.
    pub async fn rests(&self, within: Duration) {
        self.stage.use_fair_schedule();
        let start = self.world.now();
        while let Err(what) = self.observe_rest().await {
            if self.world.now().saturating_sub(start) > within {
                return self.stage.fail("a cluster without requests only exchanges heartbeats", what);
            }
        }
    }

    /// Observes the members for a few heartbeat intervals. The error says what they did besides heartbeats.
    async fn observe_rest(&self) -> Result<(), String> {
        let configuration = || self.leader(&self.all()).and_then(|at| Some(self.status(at)?.configuration));
        let Some(members) = configuration() else {
            sleep(self.heartbeat).await;
            return Err("no server leads".to_owned());
        };
        let members: BTreeSet<u64> = members.voters.union(&members.learners).copied().collect();
        let members: Vec<usize> =
            self.all().into_iter().filter(|&at| members.contains(&self.servers[at].id)).collect();
        let disks = || {
            members
                .iter()
                .map(|&at| self.world.disk(self.node(at), |disk| disk.revision()))
                .collect::<Vec<_>>()
        };
        let others = |from: usize| members.iter().filter(move |&&to| to != from).map(move |&to| (from, to));
        let links: Vec<(usize, usize)> = members.iter().flat_map(|&from| others(from)).collect();
        let sent = |&(from, to): &(usize, usize)| self.world.sent(self.node(from), self.node(to));
        let (leader, written) = (self.leader(&members), disks());
        let before: Vec<Tally> = links.iter().map(sent).collect();
        sleep(self.heartbeat * INTERVALS).await;
        if written != disks() {
            return Err("a server writes to its disk".to_owned());
        }
        for (link, before) in links.iter().zip(before) {
            let (&(from, to), now) = (link, sent(link));
            let (messages, bytes) = (now.messages - before.messages, now.bytes - before.bytes);
            let expected = match () {
                // Clocks may differ by a fifth.
                () if leader == Some(from) => 7..=13,
                () if leader == Some(to) => 0..=14,
                () => 0..=0,
            };
            if !expected.contains(&messages) || bytes > messages * HEARTBEAT_BYTES {
                let (from, to) = (self.servers[from].id, self.servers[to].id);
                return Err(format!(
                    "s{from} sent {messages} messages with {bytes} bytes to s{to} in {INTERVALS} heartbeat intervals"
                ));
            }
        }
        Ok(())
    }

    /// Checks that an operation takes at most this many round trips.
    async fn takes<T>(&self, round_trips: u32, operation: &str, future: impl Future<Output = T>) -> T {
        let start = self.world.now();
        let result = future.await;
        let took = self.world.now() - start;
        self.stage.claim(
            took <= ROUND_TRIP * round_trips,
            &format!("{operation} takes {round_trips} round trips"),
            || format!("it took {took:?}, and a round trip with writes {ROUND_TRIP:?}"),
        );
        result
    }

    /// Returns the number of AppendEntries and InstallSnapshot requests so far.
    fn transfers(&self) -> [u64; 2] {
        let kinds = self.world.counters().kinds;
        ["AppendEntries", "InstallSnapshot"].map(|kind| kinds.get(kind).map_or(0, |tally| tally.messages))
    }
}

async fn costs(stage: Stage) {
    let draw = stage.world().stream("size");
    let mut plan = Plan::of(&stage, 3 + 2 * draw.below(2)).snapshots(40);
    plan.joiners = 1;
    plan.bulk = 20_000;
    plan.protocol.pipeline = [1, 4][draw.below(2) as usize];
    plan.protocol.batch_bytes = BATCH;
    let (sizes, chunk) = (Sizes::observe(stage.world()), plan.protocol.chunk);
    let cluster = RaftCluster::new(&stage, plan);
    stage.world().links(LinkConfig::with_latency(Latency::Constant(LATENCY)));
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    commands(&cluster, leader).await;
    slow_disks(&cluster, leader).await;
    reads(&cluster, leader).await;
    absence(&cluster, leader).await;
    members(&cluster, leader).await;
    cluster.rests(RECOVERY).await;
    sizes.check(&stage, "AppendEntries", BATCH + HEADERS);
    sizes.check(&stage, "InstallSnapshot", chunk + HEADERS);
    cluster.report_events();
}

/// Single commands, and many at once.
async fn commands(cluster: &RaftCluster, leader: usize) {
    let (queue, followers) = (cluster.servers[leader].queue.clone(), cluster.founders - 1);
    let submit = |more| queue.submit(command(cluster.fresh(), more));
    let (start, [before, _]) = (cluster.world.now(), cluster.transfers());
    for _ in 0..20 {
        let done = cluster.takes(1, "a command", submit(0)).await;
        cluster.stage.claim(done.is_ok(), "a leader accepts commands", || format!("{done:?}"));
    }
    let heartbeats = (cluster.world.now() - start).as_nanos() / cluster.heartbeat.as_nanos() + 2;
    let (sent, most) = (cluster.transfers()[0] - before, followers * (20 + heartbeats as u64));
    cluster.stage.claim(sent <= most, "a command costs one request per follower", || {
        format!("20 commands cost {sent} requests to {followers} followers")
    });
    let [before, _] = cluster.transfers();
    cluster.takes(5, "a group of commands", join_all((0..100).map(|n| submit(10 * n)))).await;
    let sent = cluster.transfers()[0] - before;
    cluster.stage.claim(sent <= 16 * followers, "commands that arrive together are sent together", || {
        format!("100 commands cost {sent} requests to {followers} followers")
    });
}

/// The leader writes a command to its own disk while it is on its way to the followers (thesis §10.2.1).
async fn slow_disks(cluster: &RaftCluster, leader: usize) {
    let write = millis(20);
    for node in cluster.nodes() {
        cluster.world.disk(node, |disk| disk.fault(FaultRule::new(Fault::Stall(write))));
    }
    let start = cluster.world.now();
    cluster.servers[leader].queue.submit(command(cluster.fresh(), 0)).await.ok();
    let took = cluster.world.now() - start;
    // An entry takes three to four operations. One after the other, the disks would need twice as long.
    cluster.stage.claim(
        took <= ROUND_TRIP + write * 5,
        "leader and followers write at the same time",
        || format!("a command took {took:?}, and each operation of a disk takes {write:?}"),
    );
    cluster.nodes().into_iter().for_each(|node| cluster.world.disk(node, Disk::clear_faults));
}

/// Reads with each proof, alone and together.
async fn reads(cluster: &RaftCluster, leader: usize) {
    let queue = &cluster.servers[leader].queue;
    let read = |proof| queue.read(Vec::new(), proof);
    // Until then the last snapshot is written.
    sleep(millis(200)).await;
    let [before, _] = cluster.transfers();
    cluster.takes(0, "a read by lease", read(ReadProof::Lease)).await.ok();
    cluster.takes(1, "a confirmed read", read(ReadProof::Quorum)).await.ok();
    cluster.takes(2, "a group of reads", join_all((0..50).map(|_| read(ReadProof::Quorum)))).await;
    let (sent, followers) = (cluster.transfers()[0] - before, cluster.founders - 1);
    cluster.stage.claim(sent <= 6 * followers, "reads share their round of heartbeats", || {
        format!("52 reads cost {sent} requests to {followers} followers")
    });
}

/// A follower misses some entries, or so many that it needs the snapshot.
async fn absence(cluster: &RaftCluster, leader: usize) {
    let away = (leader + 1) % cluster.founders as usize;
    for missed in [10, 60] {
        cluster.crash(away);
        for _ in 0..missed {
            cluster.propose(leader, cluster.fresh()).await;
        }
        sleep(millis(100)).await;
        probes_only(cluster, leader, away).await;
        let [_, before] = cluster.transfers();
        cluster.restart(away);
        cluster.takes(CATCHING_UP, "a return", cluster.agree(&cluster.all(), RECOVERY)).await;
        let chunks = cluster.transfers()[1] - before;
        cluster.stage.claim(chunks <= CHUNKS, "a snapshot is sent once", || {
            format!("{chunks} chunks were sent after {missed} missed entries")
        });
    }
}

/// Checks that a leader sends no entries to a server that is down.
async fn probes_only(cluster: &RaftCluster, leader: usize, away: usize) {
    let names = (format!("s{}", cluster.servers[leader].id), format!("s{}", cluster.servers[away].id));
    let sent = || cluster.world.counters().links.get(&names).copied().unwrap_or_default();
    let (before, [_, chunks]) = (sent(), cluster.transfers());
    sleep(cluster.heartbeat * INTERVALS).await;
    let (now, [_, chunks_now]) = (sent(), cluster.transfers());
    let (messages, bytes) = (now.messages - before.messages, now.bytes - before.bytes);
    let is_small = bytes <= messages * HEARTBEAT_BYTES || chunks != chunks_now;
    cluster.stage.claim(is_small, "a server that is down gets no entries", || {
        format!("{messages} messages to it had {bytes} bytes")
    });
}

/// A server joins, and becomes the leader.
async fn members(cluster: &RaftCluster, leader: usize) {
    let (queue, new) = (&cluster.servers[leader].queue, cluster.founders + 1);
    let learner = cluster.founders as usize;
    cluster.crash(learner);
    let added = cluster.takes(1, "the addition of a learner", queue.change(Change::AddLearner(new))).await;
    let early = queue.change(Change::Promote(new)).await;
    cluster.stage.claim(early.is_err(), "a learner that lags does not become a voter", || {
        format!("the promotion of server {new}, which is down, returned {early:?}")
    });
    cluster.restart(learner);
    cluster.takes(CATCHING_UP, "catching up", cluster.agree(&cluster.all(), RECOVERY)).await;
    let promoted = cluster.takes(1, "a promotion", queue.change(Change::Promote(new))).await;
    cluster
        .stage
        .claim(added.is_ok() && promoted.is_ok(), "a server can join", || format!("{added:?}, {promoted:?}"));
    let term = cluster.status(leader).map(|status| status.term);
    let next = async {
        _ = queue.transfer(Some(new)).await;
        cluster.elected(&[cluster.founders as usize], RECOVERY).await
    };
    let next = cluster.takes(3, "a transfer of leadership", next).await;
    let terms = cluster.status(next).map(|status| status.term).zip(term);
    cluster.stage.claim(
        terms.is_some_and(|(new, old)| new == old + 1),
        "a transfer takes one election",
        || format!("the terms are {terms:?}"),
    );
    replacements(cluster, next).await;
}

/// The voters are replaced in two steps; then the leader is removed, and steps down.
async fn replacements(cluster: &RaftCluster, leader: usize) {
    let (queue, id) = (&cluster.servers[leader].queue, cluster.servers[leader].id);
    sleep(millis(100)).await;
    let start = cluster.world.now();
    let voters: BTreeSet<u64> = [1, 2, id].into();
    let replaced = cluster.takes(4, "a replacement", queue.change(Change::Replace(voters.clone()))).await;
    let took = cluster.world.now() - start;
    cluster.stage.claim(replaced.is_ok() && took > 3 * LATENCY, "voters are replaced in two steps", || {
        format!("{replaced:?} after {took:?}")
    });
    let found = cluster.status(leader).map(|status| status.configuration.voters);
    cluster.stage.claim(found.as_ref() == Some(&voters), "the voters are those of the change", || {
        format!("they are {found:?}")
    });
    let removed = cluster.takes(1, "a removal", queue.change(Change::Remove(id))).await;
    sleep(ROUND_TRIP).await;
    let leads = cluster.status(leader).is_some_and(|status| status.leads);
    cluster.stage.claim(removed.is_ok() && !leads, "a leader that was removed steps down", || {
        format!("{removed:?}; {}", cluster.standing(&cluster.all()))
    });
    cluster.settle(&[0, 1], RECOVERY).await;
}
