//! The tests of 6.5840 lab 4A, and the one of 4C about the same module: a replicated counter, and the answers
//! to clients that submit commands to it. The network is reliable in all of them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::rsm::{decode, encode};
use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::server::{self, SnapshotPolicy, StateMachine, SubmitError};
use stormglass_sim::task::spawn;
use stormglass_sim::time::{Instant, sleep};
use stormglass_stories_raft::{Plan, RaftCluster, millis};

/// The time in which all counters must become equal.
const EQUAL: Duration = Duration::from_secs(10);
/// The maximum size of a log in bytes: twice the labs' limit for a snapshot, as there.
const LOG: u64 = 2000;

pub(super) fn stories() -> Vec<Story> {
    let replies = "A submitted command is executed once on every server, and its client receives the result";
    let away = "A server that was cut off catches up when it is reconnected";
    let trap = "Commands that a deposed leader accepted are answered, and never as executed";
    let replay = "After a restart, replaying the log leads to the same state";
    let ends = "Callers of a server that stops are answered";
    let small = "Snapshots keep the log short and lose nothing";
    [
        Story::new("kvraft/lab_rsm_basic", replies, basic),
        Story::new("kvraft/lab_rsm_concurrent", replies, concurrent),
        Story::new("kvraft/lab_rsm_leader_failure", away, leader_failure),
        Story::new("kvraft/lab_rsm_leader_partition", trap, leader_partition),
        Story::new("kvraft/lab_rsm_restart_replay", replay, restart_replay),
        Story::new("kvraft/lab_rsm_shutdown", ends, shutdown),
        Story::new("kvraft/lab_rsm_restart_submit", ends, restart_submit),
        Story::new("kvraft/lab_rsm_snapshot", small, snapshot).sometimes("a log was compacted"),
    ]
    .into()
}

/// The commands of the labs' test service.
const NOTHING: u8 = 0;
const INC: u8 = 1;
/// A command that no server must execute.
const DEC: u8 = 2;

/// The counters of all servers, and the number of executed [`DEC`] commands.
#[derive(Default)]
struct Book {
    counters: BTreeMap<ServerId, u64>,
    downs: u64,
}

struct Counter {
    id: ServerId,
    value: u64,
    book: Rc<RefCell<Book>>,
}

impl Counter {
    fn is(&mut self, value: u64) {
        self.value = value;
        self.book.borrow_mut().counters.insert(self.id, value);
    }
}

impl StateMachine for Counter {
    fn apply(&mut self, _: Index, _: Term, command: &[u8]) -> Vec<u8> {
        match command {
            [INC] => self.is(self.value + 1),
            [DEC] => self.book.borrow_mut().downs += 1,
            _ => {}
        }
        encode(&self.value)
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        encode(&self.value)
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(&self.value)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.is(decode(snapshot)?);
        Ok(())
    }
}

/// The cluster of one run.
struct Cluster {
    raft: RaftCluster,
    book: Rc<RefCell<Book>>,
    last: Cell<usize>,
}

/// A batch of submitted commands: how many wait for an answer, and how many were executed.
struct Batch {
    waiting: Rc<Cell<usize>>,
    done: Rc<Cell<usize>>,
}

impl Cluster {
    /// Starts three servers. As in the labs, a leader does not step down when it loses contact to the
    /// majority.
    fn new(stage: &Stage, snapshots: bool) -> Cluster {
        let mut plan = Plan::of(stage, 3);
        plan.protocol.check_quorum = false;
        plan.protocol.heartbeat = millis(100);
        plan.protocol.election = millis(300)..=millis(600);
        plan.segment = 256;
        let snapshots = SnapshotPolicy { entries: snapshots.then_some(20), bytes: None };
        let book: Rc<RefCell<Book>> = Rc::default();
        let entered = book.clone();
        let raft = RaftCluster::of(stage, plan, move |protocol, peers| {
            let (id, book) = (protocol.id, entered.clone());
            let machine = move || {
                let mut counter = Counter { id, value: 0, book: book.clone() };
                counter.is(0);
                counter
            };
            server::Config { snapshots, ..server::Config::new(protocol, peers, machine) }
        });
        Profile::LabReliable.among(stage.world(), &raft.nodes());
        Cluster { raft, book, last: Cell::new(0) }
    }

    /// The labs' `onePartition`: submits a command to the connected servers until one executes it, for at
    /// most 10 s. Returns the result.
    async fn inc(&self) -> u64 {
        let start = Instant::now();
        while start.elapsed() < Duration::from_secs(10) {
            for place in 0..3 {
                let at = (self.last.get() + place) % 3;
                if !self.raft.connected().contains(&at) {
                    continue;
                }
                if let Ok(result) = self.raft.servers[at].queue.submit(vec![INC]).await {
                    self.last.set(at);
                    return decode(&result).unwrap_or_default();
                }
            }
            sleep(millis(50)).await;
        }
        self.raft.stalled("a command is executed within 10 s", &self.raft.all()).await;
        0
    }

    /// Checks the reply, and that this number of servers have the same counter.
    async fn counts(&self, reply: u64, expected: u64, servers: usize) {
        self.raft.stage.claim(reply == expected, "the reply is the counter", || {
            format!("the counter should be {expected}, but the reply was {reply}")
        });
        let equal = || {
            let book = self.book.borrow();
            let up = self.raft.all().into_iter().filter(|&at| self.raft.status(at).is_some());
            let ids = up.map(|at| self.raft.servers[at].id);
            ids.filter(|id| book.counters.get(id) == Some(&expected)).count() >= servers
        };
        let seen = || format!("{:?}; {}", self.book.borrow().counters, self.raft.standing(&self.raft.all()));
        self.raft.stage.converges(EQUAL, "the counters are equal", equal, seen).await;
    }

    /// Submits this number of commands at the same time.
    fn submit(&self, at: usize, command: u8, count: usize) -> Batch {
        let batch = Batch { waiting: Rc::new(Cell::new(count)), done: Rc::default() };
        for _ in 0..count {
            let queue = self.raft.servers[at].queue.clone();
            let (waiting, done) = (batch.waiting.clone(), batch.done.clone());
            drop(spawn(async move {
                let result: Result<Vec<u8>, SubmitError> = queue.submit(vec![command]).await;
                waiting.set(waiting.get() - 1);
                done.set(done.get() + usize::from(result.is_ok()));
            }));
        }
        batch
    }

    async fn returned(&self, batch: &Batch, within: Duration) {
        let waits = || format!("{} commands wait", batch.waiting.get());
        let claim = "every submitted command is answered";
        self.raft.stage.converges(within, claim, || batch.waiting.get() == 0, waits).await;
    }

    async fn leader(&self) -> usize {
        self.raft.elected(&self.raft.connected(), Duration::from_secs(5)).await
    }

    fn stop_all(&self) {
        self.raft.all().into_iter().for_each(|at| self.raft.crash(at));
    }

    async fn restart_all(&self) {
        self.stop_all();
        sleep(millis(200)).await;
        self.raft.restart_all();
    }
}

/// `TestBasic4A`.
async fn basic(stage: Stage) {
    let cluster = Cluster::new(&stage, false);
    for expected in 1..=10 {
        cluster.counts(cluster.inc().await, expected, 3).await;
    }
}

/// `TestConcurrent4A`.
async fn concurrent(stage: Stage) {
    let cluster = Cluster::new(&stage, false);
    let batch = cluster.submit(cluster.leader().await, INC, 50);
    cluster.returned(&batch, Duration::from_secs(10)).await;
    cluster.counts(50, batch.done.get() as u64, 3).await;
}

/// `TestLeaderFailure4A`.
async fn leader_failure(stage: Stage) {
    let cluster = Cluster::new(&stage, false);
    cluster.counts(cluster.inc().await, 1, 3).await;
    let leader = cluster.leader().await;
    cluster.raft.isolate(leader);
    cluster.counts(cluster.inc().await, 2, 2).await;
    cluster.raft.reconnect(leader);
    cluster.counts(2, 2, 3).await;
}

/// `TestLeaderPartition4A`.
async fn leader_partition(stage: Stage) {
    let cluster = Cluster::new(&stage, false);
    cluster.counts(cluster.inc().await, 1, 3).await;
    let leader = cluster.leader().await;
    cluster.raft.isolate(leader);
    let batch = cluster.submit(leader, DEC, 100);
    sleep(millis(10)).await;
    cluster.counts(cluster.inc().await, 2, 2).await;
    sleep(millis(1000)).await;
    stage.claim(
        batch.waiting.get() > 0,
        "a leader that is cut off does not answer before it knows the outcome",
        || "all were answered within a second".into(),
    );
    cluster.raft.reconnect(leader);
    cluster.returned(&batch, millis(1000)).await;
    let (done, downs) = (batch.done.get(), cluster.book.borrow().downs);
    stage.claim((done, downs) == (0, 0), "commands of a deposed leader are not executed", || {
        format!("{done} callers were told that their command was executed, and {downs} commands were")
    });
    cluster.counts(2, 2, 3).await;
}

/// `TestRestartReplay4A`, with 40 commands.
async fn restart_replay(stage: Stage) {
    let cluster = Cluster::new(&stage, false);
    for expected in 1..=40 {
        cluster.counts(cluster.inc().await, expected, 3).await;
    }
    cluster.restart_all().await;
    cluster.counts(cluster.inc().await, 41, 3).await;
}

/// `TestShutdown4A`.
async fn shutdown(stage: Stage) {
    let cluster = Cluster::new(&stage, false);
    let batch = cluster.submit(cluster.leader().await, NOTHING, 100);
    sleep(millis(cluster.raft.world.stream("shutdown").below(20))).await;
    cluster.stop_all();
    cluster.returned(&batch, Duration::from_secs(11)).await;
}

/// `TestRestartSubmit4A`, with 40 commands.
async fn restart_submit(stage: Stage) {
    let cluster = Cluster::new(&stage, false);
    for expected in 1..=40 {
        cluster.counts(cluster.inc().await, expected, 3).await;
    }
    cluster.restart_all().await;
    cluster.counts(cluster.inc().await, 41, 3).await;
    let batch = cluster.submit(cluster.leader().await, NOTHING, 100);
    sleep(millis(cluster.raft.world.stream("shutdown").below(20))).await;
    cluster.stop_all();
    cluster.returned(&batch, Duration::from_secs(11)).await;
    cluster.restart_all().await;
    cluster.counts(cluster.inc().await, 42, 3).await;
}

/// `TestSnapshot4C`.
async fn snapshot(stage: Stage) {
    let cluster = Cluster::new(&stage, true);
    for expected in 1..=100 {
        cluster.counts(cluster.inc().await, expected, 3).await;
    }
    for at in cluster.raft.all() {
        let bytes = cluster.raft.status(at).map_or(0, |status| status.log_bytes);
        stage.claim(bytes <= LOG, "the log is kept short", || {
            format!("the log has {bytes} bytes; {LOG} are allowed")
        });
    }
    cluster.restart_all().await;
    cluster.counts(cluster.inc().await, 101, 3).await;
    cluster.raft.report_events();
}
