//! The controller's server: the state machine for Raft, and the handlers of requests.

use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_base::rsm::{Reply, RequestHandler, Route, decode, encode};
use stormglass_raft as raft;
use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::protocol::ReadProof;
use stormglass_raft::server::{ProposalQueue, StateMachine};
use stormglass_sim::net::rpc::Server;

use super::ControllerConfig;
use crate::bugs::{Bug, Bugs};
use crate::message::{ChangeConfig, Config, ConfigChange, ControllerId, InvalidChange, Poll, Query};
use crate::protocol::Controller;
use crate::spec::{Observation, Probe};

/// The cluster id of the controller. No group has this id.
const CLUSTER: u64 = u64::MAX;

/// The state machine of the controller's server.
#[derive(Debug)]
pub struct ControllerMachine {
    controller: Controller,
    bugs: Bugs,
    /// A number that differs between servers, for a planted bug.
    salt: u64,
    probe: Probe,
}

impl StateMachine for ControllerMachine {
    fn apply(&mut self, _: Index, _: Term, command: &[u8]) -> Vec<u8> {
        let Ok(request) = decode::<ChangeConfig>(command) else { return Vec::new() };
        let known = self.controller.configs().len();
        let answer = self.controller.change(&request, self.bugs, self.salt);
        for config in &self.controller.configs()[known..] {
            let (by, rule, config) = (request.by, request.rule.clone(), config.clone());
            self.probe.observe(move || Observation::Configured { by, rule, config });
        }
        encode(&answer)
    }

    fn read(&self, query: &[u8]) -> Vec<u8> {
        decode::<Query>(query).map_or_else(|_| Vec::new(), |query| encode(self.controller.query(&query)))
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(&self.controller)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.controller = decode(snapshot)?;
        Ok(())
    }
}

/// Returns the Raft configuration of a controller's server.
pub(super) fn config(
    controller: &ControllerConfig,
    protocol: raft::protocol::Config,
    peers: BTreeMap<ServerId, String>,
) -> raft::server::Config<ControllerMachine> {
    let (addresses, config, salt) = (Rc::new(peers.clone()), controller.clone(), protocol.id);
    let bugs = controller.bugs;
    let serve = Rc::new(move |server: &mut Server, raft: &ProposalQueue| {
        let handler = RequestHandler::new(raft, &addresses);
        serve_changes(server, handler.clone());
        serve_polls(server, handler.clone(), raft, bugs);
        // A configuration never changes. An outdated leader may miss a new one, but cannot return a wrong one.
        handler.serve(server, |query: Query| {
            let proof = if query.num.is_some() { ReadProof::Lease } else { ReadProof::Quorum };
            Route::Read(encode(&query), proof)
        });
    });
    let machine = move || ControllerMachine {
        controller: Controller::new(config.shards),
        bugs: config.bugs,
        salt,
        probe: config.probe.clone(),
    };
    raft::server::Config { serve, cluster: CLUSTER, ..raft::server::Config::new(protocol, peers, machine) }
}

/// Answers [`Poll`]. A controller without any configuration stops if the group remembers another one: it has then lost
/// its directory. One that has configurations continues, so that a group with a wrong address cannot stop it.
fn serve_polls(
    server: &mut Server,
    handler: RequestHandler<ProposalQueue>,
    raft: &ProposalQueue,
    bugs: Bugs,
) {
    let raft = raft.clone();
    server.on_maybe(move |_, Poll { gid, num, follows }| {
        let (handler, raft) = (handler.clone(), raft.clone());
        async move {
            let route = Route::Read(encode(&Query { num: Some(num) }), ReadProof::Lease);
            let config: Config = match handler.answer(route).await {
                Reply::Done(config) => config,
                Reply::Elsewhere(leader) => return Some(Reply::Elsewhere(leader)),
                Reply::Refused => return Some(Reply::Refused),
                Reply::Unknown => return Some(Reply::Unknown),
            };
            let id = ControllerId(raft.roster()?);
            let is_stranger = follows.is_some_and(|known| !known.is_same(&id));
            if is_stranger && config.num == 0 && !bugs.has(Bug::FollowsAnyController) {
                raft.condemn(format!(
                    "this controller is new, but group {gid} has followed one with another directory at this address. Stop \
                     all servers of the controller. If it is meant to be new, also stop that group, and empty this directory"
                ));
            }
            Some(Reply::Done((id, config)))
        }
    });
}

/// Answers [`ChangeConfig`]. The join of a group without servers is refused, because the groups that have to
/// hand it a shard would wait forever. The state machine accepts it: a stored log may have such a join, and
/// must lead to the same configurations whenever it is applied.
fn serve_changes(server: &mut Server, handler: RequestHandler<ProposalQueue>) {
    server.on(move |_, request: ChangeConfig| {
        let handler = handler.clone();
        async move {
            if let ConfigChange::Join(groups) = &request.rule
                && let Some((gid, _)) = groups.iter().find(|(_, servers)| servers.is_empty())
            {
                return Reply::Done(Err(InvalidChange::NoGroup(*gid)));
            }
            handler.answer(Route::Log(encode(&request))).await
        }
    });
}
