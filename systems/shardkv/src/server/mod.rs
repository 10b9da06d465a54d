//! The servers of a group and of the replicated controller, each a state machine of [`raft`].
//!
//! | file | content |
//! | --- | --- |
//! | `group` | the server of a group: its state machine, and the handlers of requests |
//! | `mover` | the part of a group's server that follows a controller: adopts configurations and sends shards to other groups |
//! | `controller` | the server of the controller: its state machine, and the handlers of requests |

mod controller;
mod group;
mod mover;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::rsm::Reply;
use stormglass_raft as raft;
use stormglass_raft::message::ServerId;
use stormglass_raft::protocol::ReadProof;

use crate::bugs::Bugs;
use crate::message::{
    ChangeConfig, Config, ControllerId, Delete, Freeze, Get, GetReply, Gid, Identify, Identity, Install,
    InvalidChange, Num, Part, Poll, Query, Received, StepResult, Write, WriteReply,
};
use crate::protocol::Limits;
use crate::spec::Probe;

pub use controller::ControllerMachine;
pub use group::GroupMachine;
pub(super) use group::GroupQuery;

requests! {
    Get -> Reply<GetReply>;
    Write -> Reply<WriteReply>;
    Freeze -> Reply<StepResult<Part>>;
    Install -> Reply<StepResult<Received>>;
    Delete -> Reply<StepResult<()>>;
    ChangeConfig -> Reply<Result<Num, InvalidChange>>, as "Decree";
    Query -> Reply<Config>;
    Poll -> Reply<(ControllerId, Config)>;
    Identify -> Identity, as "Who";
}

/// The configuration of a group, the same on all its servers.
#[derive(Debug, Clone)]
pub struct GroupConfig {
    /// The id of the group, from 1.
    pub gid: Gid,
    /// The number of shards into which the keys are divided. The same in all groups and the controller.
    pub shards: usize,
    /// Whether the group serves all shards from the start. Only for groups that follow no controller.
    pub founder: bool,
    /// The addresses of the controller that the group follows; empty if controllers move its shards.
    pub controller: Vec<String>,
    /// The interval at which the group asks the controller for the next configuration.
    pub poll: Duration,
    /// The timeout of the first message to another group. It grows with each message that is not answered.
    pub patience: Duration,
    /// How reads are made linearizable; `None`: by an entry in the log.
    pub reads: Option<ReadProof>,
    /// The limits of a shard, the same on all servers of the group.
    pub limits: Limits,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl GroupConfig {
    /// Creates the recommended configuration: reads are confirmed by a round of heartbeats.
    pub fn new(gid: Gid, shards: usize) -> Self {
        GroupConfig {
            gid,
            shards,
            founder: false,
            controller: Vec::new(),
            poll: Duration::from_millis(100),
            patience: Duration::from_millis(500),
            reads: Some(ReadProof::Quorum),
            limits: Limits::default(),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }

    /// Returns the configuration of server `protocol.id`. `peers` has the addresses of all servers of the
    /// group.
    pub fn server(
        &self,
        protocol: raft::protocol::Config,
        peers: BTreeMap<ServerId, String>,
    ) -> raft::server::Config<GroupMachine> {
        group::config(self, protocol, peers)
    }
}

/// The reason why a group's server stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// See [`raft::server::Error`].
    #[error(transparent)]
    Raft(#[from] raft::server::Error),
    /// The controller has another number of shards.
    #[error(
        "the group divides the keys into {ours} shards, and the controller that it follows into {theirs}"
    )]
    Shards {
        /// The number of shards of the group.
        ours: usize,
        /// The number of shards of the controller.
        theirs: usize,
    },
}

/// Runs a group's server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`Error`].
pub fn run(
    group: GroupConfig,
    server: raft::server::Config<GroupMachine>,
) -> LocalBoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        let raft = server.door.clone();
        stormglass_sim::select! {
            ended = raft::server::run(server) => Ok(ended?),
            error = mover::follow(group, raft) => Err(error),
        }
    })
}

/// The configuration of the controller, the same on all its servers.
#[derive(Debug, Clone)]
pub struct ControllerConfig {
    /// The number of shards into which the keys are divided. The same in all groups.
    pub shards: usize,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl ControllerConfig {
    /// Creates the recommended configuration.
    pub fn new(shards: usize) -> Self {
        ControllerConfig { shards, bugs: Bugs::NONE, probe: Probe::disabled() }
    }

    /// Returns the configuration of server `protocol.id`. `peers` has the addresses of all servers of the
    /// controller.
    pub fn server(
        &self,
        protocol: raft::protocol::Config,
        peers: BTreeMap<ServerId, String>,
    ) -> raft::server::Config<ControllerMachine> {
        controller::config(self, protocol, peers)
    }
}
