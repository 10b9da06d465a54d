//! The servers, the network and the helper functions of the Raft tests of MIT 6.5840.

use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_harness::weather::Profile;
use stormglass_raft::message::Index;
use stormglass_sim::chance::Stream;
use stormglass_sim::time::sleep;

use super::checksum_machine::command;
use super::cluster::{Plan, RaftCluster};

/// The time limit of an election in the course's instructions.
pub(super) const ELECTION: Duration = Duration::from_secs(5);

/// The time limit of one agreement.
const AGREEMENT: Duration = Duration::from_secs(10);

/// Starts servers with the settings of the course: ten heartbeats per second, and no no-op at the start of a
/// term, so that the first command has index 1.
pub(super) fn start(stage: &Stage, servers: u64, profile: Profile, snapshots: Option<u64>) -> RaftCluster {
    let mut plan = Plan::of(stage, servers);
    plan.protocol.noop = false;
    plan.protocol.heartbeat = Duration::from_millis(100);
    plan.protocol.election = Duration::from_millis(300)..=Duration::from_millis(600);
    plan.snapshots.entries = snapshots;
    plan.segment = 512;
    // Late replies still count.
    plan.patience = Duration::from_secs(2);
    let cluster = RaftCluster::new(stage, plan);
    profile.among(stage.world(), &cluster.nodes());
    cluster
}

impl RaftCluster {
    pub(super) fn stream(&self) -> Stream {
        self.world.stream("workload")
    }

    /// Returns how many servers have applied the entry at this index.
    pub(super) fn applied(&self, index: Index) -> usize {
        let log = self.applied_log.borrow();
        match log.value(index) {
            None => 0,
            Some(_) => self.servers.iter().filter(|server| log.reached(server.id) >= index).count(),
        }
    }

    /// `checkOneLeader`: waits until a connected server leads, and returns it.
    pub(super) async fn one_leader(&self) -> usize {
        self.elected(&self.connected(), ELECTION).await
    }

    /// `one`: proposes a command and waits until `expected` servers have applied it. With `retry` it is
    /// proposed again if a leader fails.
    pub(super) async fn one(&self, expected: usize, retry: bool) -> Index {
        self.one_of(0, expected, retry).await
    }

    /// Does the same with a command that has `more` extra bytes.
    pub(super) async fn one_of(&self, more: usize, expected: usize, retry: bool) -> Index {
        let (start, value) = (self.world.now(), self.fresh());
        while self.world.now() - start < AGREEMENT {
            let mut taken = None;
            for at in self.connected() {
                taken = self.propose_bytes(at, command(value, more)).await;
                if taken.is_some() {
                    break;
                }
            }
            match taken {
                None => sleep(Duration::from_millis(50)).await,
                Some((index, _)) if self.reaches(index, value, expected).await => return index,
                Some(_) if retry => {}
                Some((index, _)) => {
                    let witness = format!("{value} at index {index}: {}", self.standing(&self.all()));
                    self.stage.fail("an accepted command is applied within 2 s", witness);
                }
            }
        }
        self.stalled("a command is applied within 10 s", &self.all()).await;
        0
    }

    /// Waits for at most 2 s until `expected` servers have applied an entry. Returns whether it has this
    /// value.
    pub(super) async fn reaches(&self, index: Index, value: u64, expected: usize) -> bool {
        let start = self.world.now();
        let mut pause = Duration::from_millis(1);
        while self.world.now() - start < Duration::from_secs(2) {
            if self.applied(index) >= expected {
                return self.applied_log.borrow().value(index) == Some(value);
            }
            sleep(pause).await;
            pause = (2 * pause).min(Duration::from_millis(20));
        }
        false
    }

    /// Checks that no entry is applied at this index within 2 s.
    pub(super) async fn never_applied(&self, index: Index) {
        sleep(Duration::from_secs(2)).await;
        let applied = self.applied(index);
        self.stage.claim(applied == 0, "without a quorum nothing is applied", || {
            format!("the entry at {index} was applied by {applied} servers")
        });
    }

    /// Crashes a server, or cuts its power: the seed decides. The course's tests lose no data in either case.
    pub(super) fn stop(&self, at: usize) {
        let crashes = self.stream().below(2) == 0;
        if !self.stage.fault_enabled(if crashes { "crash" } else { "power loss" }) {
            return;
        }
        if crashes {
            self.crash(at);
        } else {
            self.power_off(at);
        }
    }

    /// Returns the number of requests between servers so far.
    pub(super) fn requests(&self) -> u64 {
        let kinds = self.world.counters().kinds;
        let requests = ["PreVote", "RequestVote", "AppendEntries", "InstallSnapshot", "TimeoutNow"];
        requests.iter().filter_map(|name| kinds.get(*name)).map(|tally| tally.messages).sum()
    }

    /// Ends a story of the course: all servers run, are connected and must agree.
    pub(super) async fn all_agree(&self) {
        let all = self.all();
        self.agree(&all, ELECTION).await;
        self.report_events();
    }
}
