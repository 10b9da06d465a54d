//! The servers and clients of a story of the key/value service.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join};
use stormglass_harness::Stage;
use stormglass_harness::weather::Profile;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::recorded::{Client, Recording};
use super::{Implementation, Running, Status};
use crate::Setup;
use crate::nodes::Nodes;

/// The time in which clients must finish once there are no more faults.
pub(super) const CALM: Duration = Duration::from_secs(30);
/// The time that the servers get to catch up after the last operation.
const REST: Duration = Duration::from_secs(1);
/// The number of bytes after which a snapshot is due, in settings with snapshots. The shortest test writes several
/// times as much.
pub(super) const SNAPSHOT: u64 = 250;
/// The maximum size of the log in bytes, by the labs' factor.
pub(super) const LOG: u64 = 8 * SNAPSHOT;

/// The cluster of a run. Clones are the same cluster.
#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) world: World,
    pub(super) clients: Rc<RefCell<Vec<NodeId>>>,
    /// See [`Setup::reply_timeout`].
    pub(super) reply_timeout: Option<Duration>,
    implementation: Implementation,
    snapshots: bool,
    nodes: Rc<Nodes<dyn Running>>,
    recording: Recording,
    inferred: Rc<RefCell<Vec<&'static str>>>,
    /// The number of the next client. One that a reduced run leaves out has a number, too.
    next_client: Rc<Cell<usize>>,
}

impl Deref for Cluster {
    type Target = Nodes<dyn Running>;

    fn deref(&self) -> &Self::Target {
        &self.nodes
    }
}

impl Implementation {
    pub(super) fn cluster(self, stage: &Stage, servers: usize, snapshots: bool) -> Cluster {
        let start = move |setup| (self.start)(setup, snapshots.then_some(SNAPSHOT));
        Cluster {
            stage: stage.clone(),
            world: stage.world(),
            clients: Rc::default(),
            reply_timeout: None,
            implementation: self,
            snapshots,
            nodes: Rc::new(Nodes::new(stage, servers, (self.observer)(stage), start)),
            recording: Recording::new(stage, self.versioned),
            inferred: Rc::default(),
            next_client: Rc::default(),
        }
    }
}

impl Cluster {
    /// Starts the next client, which runs `work` once. Returns its node, unless a reduced run leaves it out.
    pub(super) fn client(&self, work: impl AsyncFnOnce(Client) + 'static) -> Option<NodeId> {
        self.boxed_client(Box::new(|client| Box::pin(work(client))))
    }

    fn boxed_client(&self, work: Box<dyn FnOnce(Client) -> LocalBoxFuture<'static, ()>>) -> Option<NodeId> {
        let number = self.next_client.replace(self.next_client.get() + 1);
        if !self.stage.step_enabled("clients") {
            return None;
        }
        let (name, Cluster { stage, recording, implementation, .. }) = (format!("c{number}"), self.clone());
        let setup = Setup { reply_timeout: self.reply_timeout, ..self.setup(number) };
        let node = self.stage.client(&name.clone(), async move {
            work(Client { stage, name, clerk: (implementation.clerk)(setup), recording, values: 0 }).await;
        });
        self.clients.borrow_mut().push(node);
        Some(node)
    }

    /// Sets one of the labs' networks between the clients so far and the servers, and among the servers.
    pub(super) fn network(&self, profile: Profile) {
        profile.among(self.world, &self.nodes());
        profile.set(self.world, &self.clients.borrow(), &self.nodes());
    }

    /// Connects a client to these servers only.
    pub(super) fn reach(&self, client: NodeId, servers: &[usize]) {
        for at in self.all() {
            if servers.contains(&at) {
                self.world.heal_between(client, self.node(at));
            } else {
                self.world.partition(&[client], &[self.node(at)]);
            }
        }
    }

    /// Returns the status of each server; the default for one that does not run.
    pub(super) fn statuses(&self) -> Vec<Status> {
        self.all()
            .into_iter()
            .map(|at| self.server(at).map(|server| server.status()).unwrap_or_default())
            .collect()
    }

    /// Waits until a server leads. Returns the leader of the highest term.
    pub(super) async fn leader(&self) -> usize {
        let leader = || {
            let leaders = self.statuses().into_iter().enumerate().filter(|(_, status)| status.leads);
            leaders.max_by_key(|(_, status)| status.term).map(|(at, _)| at)
        };
        self.stage
            .converges(CALM, "a leader is elected", || leader().is_some(), || "no server leads".into())
            .await;
        match leader() {
            Some(leader) => leader,
            None => pending().await,
        }
    }

    /// Waits until every client has finished and the servers have caught up.
    pub(super) async fn finish(&self) {
        self.stage.clients_finish(CALM).await;
        join(self.observer().settle(self.nodes()), sleep(REST)).await;
        if !self.observer().report_events() {
            if self.statuses().iter().any(|status| status.snapshot_bytes > 0) {
                self.stage.sometimes("a log was compacted");
            }
            self.inferred.take().into_iter().for_each(|event| self.stage.sometimes(event));
        }
    }

    /// Notes an event that must have occurred, for an implementation that reports none itself.
    pub(super) fn infer(&self, event: &'static str) {
        self.inferred.borrow_mut().push(event);
    }

    /// Checks that logs are no longer than [`LOG`], and that there are snapshots only in settings with snapshots.
    pub(super) fn short_log(&self) {
        for (id, Status { log_bytes, snapshot_bytes, .. }) in (1..).zip(self.statuses()) {
            if self.snapshots {
                self.stage.claim(log_bytes <= LOG, "the log is kept short", || {
                    format!("the log of s{id} has {log_bytes} bytes; {LOG} are allowed")
                });
            } else {
                self.stage.claim(snapshot_bytes == 0, "there are no snapshots unless configured", || {
                    format!("s{id} has one of {snapshot_bytes} bytes")
                });
            }
        }
    }
}
