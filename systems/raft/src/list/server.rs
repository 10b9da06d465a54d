//! The list as Raft's state machine, and the requests served at a server's port.
//!
//! Before it appends, a client opens a session and numbers its appends in it. The table of
//! [sessions](Sessions) is part of the replicated state and of its snapshots, so that every server recognizes
//! a resend.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use stormglass_base::requests;
use stormglass_base::rsm::{Open, Reply, RequestHandler, Route, Sessions, WriteStatus, decode, encode};
use stormglass_sim::net::rpc::Server;

use super::message::{Append, Read};
use crate::bugs::{Bug, Bugs};
use crate::message::{Index, ServerId, Term};
use crate::protocol::{self, ReadProof};
use crate::server::{Config, ProposalQueue, Serve, StateMachine};

requests! {
    Append -> Reply<WriteStatus>;
    Read -> Reply<Vec<String>>;
}

/// Sessions kept by [`config`].
const SESSIONS: usize = 1024;

/// A command in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Command {
    Open,
    Append(Append),
}

/// The replicated list and its client sessions.
#[derive(Debug, Clone)]
pub struct ListMachine {
    state: State,
    max_sessions: usize,
    bugs: Bugs,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct State {
    list: Vec<String>,
    sessions: Sessions<()>,
}

impl ListMachine {
    /// Creates an empty list that keeps at most `max_sessions` sessions (at least 1), the same number on
    /// every server.
    pub fn new(max_sessions: usize, bugs: Bugs) -> Self {
        ListMachine { state: State::default(), max_sessions: max_sessions.max(1), bugs }
    }

    /// Returns the list.
    pub fn list(&self) -> &[String] {
        &self.state.list
    }

    /// Returns the number of open sessions.
    pub fn sessions(&self) -> usize {
        self.state.sessions.len()
    }

    fn append(&mut self, index: Index, Append { by, value }: Append) -> WriteStatus {
        let State { list, sessions } = &mut self.state;
        sessions.once(by, index, || list.push(value))
    }
}

impl StateMachine for ListMachine {
    fn apply(&mut self, index: Index, _: Term, command: &[u8]) -> Vec<u8> {
        match decode(command) {
            // A session's ID is the index of the entry that opened it.
            Ok(Command::Open) => {
                self.state.sessions.open(index, index, self.max_sessions);
                encode(&index)
            }
            Ok(Command::Append(append)) => encode(&self.append(index, append)),
            // Only commands of this service are proposed. An unreadable one is skipped by all servers alike.
            Err(_) => Vec::new(),
        }
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        encode(&self.state.list)
    }

    fn snapshot(&self) -> Vec<u8> {
        if self.bugs.has(Bug::SnapshotWithoutSessions) {
            return encode(&State { list: self.state.list.clone(), sessions: Sessions::default() });
        }
        encode(&self.state)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.state = decode(snapshot)?;
        Ok(())
    }
}

/// Configures server `protocol.id` as a founder of a cluster that replicates the list, with room for 1024
/// sessions.
pub fn config(protocol: protocol::Config, peers: BTreeMap<ServerId, String>) -> Config<ListMachine> {
    let bugs = protocol.bugs;
    let serve = serve(peers.clone());
    Config { serve, ..Config::new(protocol, peers, move || ListMachine::new(SESSIONS, bugs)) }
}

/// Serves the clients' requests. `peers` has the addresses to which clients are redirected.
pub fn serve(peers: BTreeMap<ServerId, String>) -> Serve {
    let peers = Rc::new(peers);
    Rc::new(move |server: &mut Server, queue: &ProposalQueue| {
        let front = RequestHandler::new(queue, &peers);
        front.serve(server, |_: Open| Route::Log(encode(&Command::Open)));
        front.serve(server, |append: Append| Route::Log(encode(&Command::Append(append))));
        front.serve(server, |read: Read| {
            Route::Read(Vec::new(), if read.lease { ReadProof::Lease } else { ReadProof::Quorum })
        });
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_base::rsm::WriteId;

    fn append(session: u64, number: u64, value: &str) -> Vec<u8> {
        encode(&Command::Append(Append { by: WriteId { session, number }, value: value.into() }))
    }

    fn result(bytes: &[u8]) -> WriteStatus {
        decode(bytes).unwrap()
    }

    #[test]
    fn resent_append_is_executed_once_after_a_restore() {
        let mut original = ListMachine::new(4, Bugs::NONE);
        original.apply(1, 1, &encode(&Command::Open));
        original.apply(2, 1, &append(1, 1, "a"));
        let mut restored = ListMachine::new(4, Bugs::NONE);
        restored.restore(&original.snapshot()).unwrap();
        for server in [&mut original, &mut restored] {
            assert_eq!(result(&server.apply(3, 1, &append(1, 1, "a"))), WriteStatus::Done(()));
            assert_eq!(result(&server.apply(4, 1, &append(1, 2, "b"))), WriteStatus::Done(()));
            assert_eq!(result(&server.apply(5, 1, &append(1, 1, "a"))), WriteStatus::Past);
            assert_eq!(server.list(), ["a", "b"]);
        }
    }

    #[test]
    fn snapshot_without_sessions_makes_replicas_diverge() {
        let mut original = ListMachine::new(4, Bugs::only(Bug::SnapshotWithoutSessions));
        original.apply(1, 1, &encode(&Command::Open));
        let mut restored = ListMachine::new(4, Bugs::NONE);
        restored.restore(&original.snapshot()).unwrap();
        for server in [&mut original, &mut restored] {
            server.apply(2, 1, &append(1, 1, "a"));
        }
        assert_ne!(original.list(), restored.list());
    }

    #[test]
    fn least_recently_used_session_expires() {
        let mut server = ListMachine::new(2, Bugs::NONE);
        for index in [1, 2] {
            server.apply(index, 1, &encode(&Command::Open));
        }
        server.apply(3, 1, &append(1, 1, "a"));
        server.apply(4, 1, &encode(&Command::Open));
        assert_eq!(server.sessions(), 2);
        assert_eq!(result(&server.apply(5, 1, &append(2, 1, "b"))), WriteStatus::Expired);
        assert_eq!(result(&server.apply(6, 1, &append(1, 2, "c"))), WriteStatus::Done(()));
        assert_eq!(server.list(), ["a", "c"]);
    }

    #[test]
    fn unreadable_commands_are_skipped() {
        let mut server = ListMachine::new(2, Bugs::NONE);
        assert!(server.apply(1, 1, &[9, 9, 9]).is_empty());
        assert!(server.restore(&[0xff; 3]).is_err());
    }
}
