//! The interface that Rust tests and story files implement for the phases of a cluster test: their servers, their
//! clients, and their own steps between the phases.

use std::future::ready;
use std::rc::Rc;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, Shared, join_all};
use stormglass_sim::{NodeId, World};

use super::{Driver, ProbeLog};
use crate::recovery::ProbeScope;
use crate::weather::{Kind, Weather};

/// The participants of a run.
#[derive(Clone)]
pub struct Participants {
    /// The servers.
    pub servers: Vec<Rc<dyn Server>>,
    /// The clients that work during the storm.
    pub clients: Vec<StartedClient>,
    /// The source of generated operations, if any client performs them.
    pub driver: Option<Rc<Driver>>,
}

impl Participants {
    pub(super) fn server_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.servers.iter().map(|server| server.id())
    }

    /// Returns whether no client chooses its own operations.
    pub(super) fn are_all_generated(&self) -> bool {
        self.clients.iter().all(|client| client.work == OpSource::Generated)
    }

    /// Returns the groups of the servers that can describe their state.
    pub(super) fn groups_with_state(&self) -> Vec<Vec<Rc<dyn Server>>> {
        let mut servers = self.servers.clone();
        servers.retain(|server| server.describes_state());
        Self::groups(&servers).collect()
    }

    /// Splits the servers into their groups, in the order of each group's first server.
    pub(super) fn groups(servers: &[Rc<dyn Server>]) -> impl Iterator<Item = Vec<Rc<dyn Server>>> {
        servers.iter().filter_map(|first| {
            let group: Vec<_> =
                servers.iter().filter(|server| server.group() == first.group()).cloned().collect();
            (group[0].id() == first.id()).then_some(group)
        })
    }
}

/// A node under test.
pub trait Server {
    /// Returns its node.
    fn id(&self) -> NodeId;

    /// Returns the name of its group, the servers that replicate the same data.
    fn group(&self) -> &str;

    /// Returns whether the group was guessed from the servers' names instead of being declared.
    fn is_group_guessed(&self) -> bool {
        false
    }

    /// Waits until it can serve clients.
    fn ready(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Returns why it is not ready, while [`ready`](Server::ready) waits.
    fn obstacle(&self) -> Option<String> {
        None
    }

    /// Returns whether its program has exited by itself, so that the node stays down.
    fn has_finished(&self) -> bool {
        false
    }

    /// Returns whether the test expects that it may exchange no message.
    fn may_be_idle(&self) -> bool;

    /// Returns whether the test says that it need not hold the data of its group.
    fn is_spare(&self) -> bool {
        self.may_be_idle()
    }

    /// Returns whether the test has a way to get its [`state`](Server::state).
    fn describes_state(&self) -> bool;

    /// Returns whether the test says that writes need not change that state.
    fn has_static_state(&self) -> bool;

    /// Returns a text that is equal on replicas with the same data, or an error such as "refused the operation".
    fn state(&self) -> LocalBoxFuture<'_, Result<String, String>>;

    /// Brings the evidence about its processes up to date.
    fn observe(&self) {}
}

/// The steps in which the kinds of cluster tests differ.
pub trait ClusterFrontEnd {
    /// Injects the faults, and returns when all have ended.
    fn inject_faults(&self) -> LocalBoxFuture<'_, ()>;

    /// Returns the random faults of the storm, or `None` if it has a fixed sequence or there is none.
    fn weather(&self) -> Option<Weather>;

    /// Returns the servers that the storm may strike with this kind of fault.
    fn targets_of(&self, kind: Kind) -> Vec<NodeId>;

    /// Returns what can be probed: the clients, the servers to which they can be directed, and the kinds of operations.
    fn scope(&self, keep: ProbeLog) -> ProbeScope;

    /// Returns whether each server was asked for a read and a write just before the storm.
    fn has_surveyed(&self) -> bool {
        false
    }

    /// Returns an operation that still runs in a server's process, although its client has given up.
    fn pending_call(&self) -> Option<PendingCall> {
        None
    }

    /// Returns whether final reads or checks follow the storm. Otherwise the test ends with its clients.
    fn has_final_phase(&self) -> bool {
        true
    }

    /// Stops the endless work that is not generated.
    fn end_storm(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Returns whether the test has an administrator of its own, which may have removed a member.
    fn may_change_members(&self) -> bool;

    /// Returns whether a program has asked for a period without faults that is not over.
    fn is_quiet(&self) -> bool {
        false
    }

    /// Turns the final reads so far into ordinary ones, because further writes and final reads will follow.
    fn reopen_history(&self) {}

    /// Returns whether [`final_checks`](ClusterFrontEnd::final_checks) looks at the servers.
    fn has_final_checks(&self) -> bool {
        false
    }

    /// Returns whether the history would pass its check if the run ended now, after complete final reads.
    fn is_history_valid(&self) -> bool;

    /// Runs the checks that follow the final reads.
    fn final_checks(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Records the evidence that only the front end has, at the end of the run.
    fn record_end(&self);
}

/// A call of an embedded library that has not returned.
pub struct PendingCall {
    pub(crate) node: NodeId,
    /// Whether it may be waiting for something that need not happen, such as a message of another node.
    pub(crate) may_wait: bool,
}

/// Who chooses the operations of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpSource {
    /// The client itself.
    Own,
    /// The [`Driver`].
    Generated,
}

/// A client that has started.
#[derive(Clone)]
pub struct StartedClient {
    /// Its name in the history.
    pub name: String,
    /// The node on which it runs.
    pub host: NodeId,
    /// Whether that node is a server, so that the client goes down with it.
    pub is_guest: bool,
    /// Who chooses its operations.
    pub work: OpSource,
    /// Completes when it has ended.
    pub end: Shared<LocalBoxFuture<'static, ()>>,
}

impl StartedClient {
    /// Returns whether it has finished or was stopped.
    pub fn has_ended(&self) -> bool {
        self.end.clone().now_or_never().is_some()
    }
}

/// Returns the names of the clients that still run.
pub(super) fn unfinished(clients: &[StartedClient]) -> Vec<String> {
    clients.iter().filter(|client| !client.has_ended()).map(|client| client.name.clone()).collect()
}

pub(super) async fn all_end(clients: &[StartedClient]) {
    join_all(clients.iter().map(|client| client.end.clone())).await;
}

/// Describes why the servers are not ready. Consecutive servers with the same reason are reported together.
pub(super) fn describe_obstacles(world: World, servers: &[Rc<dyn Server>]) -> String {
    let mut waiting =
        servers.iter().filter_map(|server| Some((world.name(server.id()), server.obstacle()?))).peekable();
    let mut clauses = Vec::new();
    while let Some((name, obstacle)) = waiting.next() {
        let alike = std::iter::from_fn(|| waiting.next_if(|(_, other)| *other == obstacle));
        clauses.push(match &alike.map(|(name, _)| name).collect::<Vec<_>>()[..] {
            [] => format!("{name} {obstacle}"),
            others => format!("{name} (like {}) {obstacle}", others.join(", ")),
        });
    }
    clauses.join("; ")
}

/// Returns the names of the servers that are not ready, without those that only wait for others to start.
pub(super) fn unready(world: World, servers: &[Rc<dyn Server>]) -> Vec<String> {
    let unready =
        servers.iter().filter(|server| server.obstacle().is_some() && world.starts(server.id()) > 0);
    unready.map(|server| world.name(server.id())).collect()
}
