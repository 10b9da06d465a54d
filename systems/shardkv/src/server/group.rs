//! A group's server: the state machine for Raft, and the handlers of requests.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use stormglass_base::rsm::{RequestHandler, Route, decode, encode};
use stormglass_raft as raft;
use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::server::{ProposalQueue, StateMachine};
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::state;

use super::GroupConfig;
use crate::bugs::{self, Bugs};
use crate::message::{Delete, Freeze, Get, Identify, Identity, Install, Num, Query, Shard, Write};
use crate::protocol::{Answer, Command, Group};
use crate::spec::{Observation, Probe};

/// A query to the state of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum GroupQuery {
    /// Reads a key.
    Get(Get),
    /// Asks how far the group has carried out its configuration.
    Progress,
    /// Reads a part of a shard that is frozen for a configuration. The last field is the offset of the part.
    Frozen(Shard, Num, u64),
    /// Asks whether the group serves a shard, for a planted bug.
    Serves(Shard),
    /// Reads a part of a shard that the group serves, for a planted bug. The last field is the offset of the part.
    Serving(Shard, u64),
    /// Reads the configuration that the group has adopted last.
    Config,
}

/// The state machine of a group's server.
#[derive(Debug)]
pub struct GroupMachine {
    group: Group,
    gid: u64,
    /// The index of the last entry that was applied.
    applied: Index,
    probe: Probe,
    bugs: Bugs,
    /// Bytes that a planted bug adds to snapshots.
    kept: Vec<u8>,
}

impl GroupMachine {
    fn new(config: &GroupConfig) -> Self {
        let create = if config.founder { Group::founder } else { Group::new };
        let group = create(config.gid, config.shards, config.limits, config.bugs);
        let (gid, probe, bugs) = (config.gid, config.probe.clone(), config.bugs);
        GroupMachine { group, gid, applied: 0, probe, bugs, kept: Vec::new() }
    }

    /// Shows the observer a hash of the state.
    fn observe_state(&self) {
        let (gid, index) = (self.gid, self.applied);
        self.probe.observe(|| Observation::Snapshot { gid, index, digest: self.group.digest() });
    }
}

impl StateMachine for GroupMachine {
    fn apply(&mut self, index: Index, _: Term, command: &[u8]) -> Vec<u8> {
        self.applied = index;
        // The handlers write no other commands. If there is one, all servers skip it.
        let Ok(command) = decode::<Command>(command) else { return Vec::new() };
        bugs::keep_deleted(self.bugs, &self.group, &command, &mut self.kept);
        let effects = self.group.apply(command);
        state!("shards", "serves shards {:?}", self.group.served());
        self.probe.observe(|| Observation::Applied { gid: self.gid, index, seen: effects.seen });
        match effects.answer {
            Answer::Write(answer) => encode(&answer),
            Answer::Get(answer) => encode(&answer),
            Answer::Freeze(answer) => encode(&answer),
            Answer::Install(answer) => encode(&answer),
            Answer::Delete(answer) => encode(&answer),
            Answer::Adopt(answer) | Answer::Follow(answer) => encode(&answer),
        }
    }

    fn read(&self, query: &[u8]) -> Vec<u8> {
        match decode(query) {
            Ok(GroupQuery::Get(get)) => encode(&self.group.get(&get)),
            Ok(GroupQuery::Progress) => encode(&self.group.progress()),
            Ok(GroupQuery::Frozen(shard, num, from)) => encode(&self.group.frozen(shard, num, from)),
            Ok(GroupQuery::Serves(shard)) => encode(&self.group.serves(shard)),
            Ok(GroupQuery::Serving(shard, from)) => {
                encode(&self.group.serving(shard).map(|content| self.group.part(content, from)))
            }
            Ok(GroupQuery::Config) => encode(&self.group.config),
            Err(_) => Vec::new(),
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        self.observe_state();
        let mut snapshot = encode(&(self.applied, self.group.save(), &self.group.controller));
        snapshot.extend(&self.kept);
        snapshot
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        // Format 1 ends before the controller.
        let format_1 = |_| decode(snapshot).map(|(applied, state)| (applied, state, None));
        let (applied, state, controller) = decode(snapshot).or_else(format_1)?;
        (self.applied, self.group.controller) = (applied, controller);
        self.group.load(state);
        self.observe_state();
        Ok(())
    }
}

/// Returns the Raft configuration of a group's server.
pub(super) fn config(
    group: &GroupConfig,
    protocol: raft::protocol::Config,
    peers: BTreeMap<ServerId, String>,
) -> raft::server::Config<GroupMachine> {
    let (addresses, config, served) = (Rc::new(peers.clone()), group.clone(), group.clone());
    let &GroupConfig { gid, reads, bugs, shards, .. } = group;
    let serve = Rc::new(move |server: &mut Server, raft: &ProposalQueue| {
        let handler = RequestHandler::new(raft, &addresses);
        handler.serve(server, move |get: Get| match reads {
            None => Route::Log(encode(&Command::Get(get))),
            Some(proof) => Route::Read(encode(&GroupQuery::Get(get)), proof),
        });
        handler.serve(server, |write: Write| Route::Log(encode(&Command::Write(write))));
        handler.serve(server, |freeze: Freeze| Route::Log(encode(&Command::Freeze(freeze))));
        handler.serve(server, |install: Install| Route::Log(encode(&Command::Install(install))));
        handler.serve(server, |delete: Delete| Route::Log(encode(&Command::Delete(delete))));
        serve_identity(server, raft, &addresses, &served);
        bugs::replace_handlers(bugs, server, &handler, shards);
    });
    raft::server::Config {
        serve,
        cluster: gid,
        ..raft::server::Config::new(protocol, peers, move || GroupMachine::new(&config))
    }
}

/// The timeout for a request that tests whether a server of the controller answers.
const CONTROLLER_TIMEOUT: Duration = Duration::from_millis(200);

/// Answers [`Identify`].
fn serve_identity(
    server: &mut Server,
    raft: &ProposalQueue,
    addresses: &Rc<BTreeMap<ServerId, String>>,
    group: &GroupConfig,
) {
    let (raft, addresses, group) = (raft.clone(), addresses.clone(), Rc::new(group.clone()));
    server.on_maybe(move |_, _: Identify| {
        let (raft, addresses, group) = (raft.clone(), addresses.clone(), group.clone());
        async move {
            let first = Query { num: Some(0) };
            let queries = group.controller.iter().map(|at| rpc::call(at, &first, CONTROLLER_TIMEOUT));
            let reached = join_all(queries).await.iter().any(Result::is_ok);
            let status = raft.status()?;
            let voters = status.configuration.voters.iter().chain(&status.configuration.outgoing);
            let members = voters.map(|id| (*id, addresses.get(id).cloned().unwrap_or_default())).collect();
            let &GroupConfig { gid, shards, .. } = &*group;
            let controller = group.controller.clone();
            Some(Identity { gid, shards, server: status.id, members, controller, reached })
        }
    });
}
