//! The server's half of a replicated service: [`RequestHandler`] passes requests to the log, and [`Sessions`] makes sure
//! that each write is executed once.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc::{Request, Server};
use stormglass_sim::sometimes;

use super::decode;
use super::log::{Index, Log, ReadProof, Refusal, ServerId, SubmitError};
use super::message::{Open, Reply, WriteId, WriteStatus};
use crate::requests;

requests! { Open -> Reply<u64>; }

/// The way in which a request is executed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Route {
    /// As this command, which is replicated in the log. Reads can take this route, too.
    Log(Vec<u8>),
    /// As this query to the leader's state machine, after a proof that no other server has committed anything newer.
    Read(Vec<u8>, ReadProof),
}

/// Answers the requests of clients at one server, whose end of the log is `L`.
#[derive(Debug, Clone)]
pub struct RequestHandler<L> {
    log: L,
    peers: Rc<BTreeMap<ServerId, String>>,
}

impl<L: Log> RequestHandler<L> {
    /// Creates the handler of a server. `peers` has the addresses to which clients are redirected.
    pub fn new(log: &L, peers: &Rc<BTreeMap<ServerId, String>>) -> Self {
        RequestHandler { log: log.clone(), peers: peers.clone() }
    }

    /// Serves the requests of one type, each on the route that `route` chooses.
    pub fn serve<R, T>(&self, server: &mut Server, route: impl Fn(R) -> Route + 'static)
    where
        R: Request<Reply = Reply<T>>,
        T: DeserializeOwned + Serialize + 'static,
    {
        let handler = self.clone();
        server.on(move |_, request: R| {
            let (handler, route) = (handler.clone(), route(request));
            async move { handler.answer(route).await }
        });
    }

    /// Executes a request and returns the reply to its client.
    pub async fn answer<T: DeserializeOwned>(&self, route: Route) -> Reply<T> {
        let result = match route {
            Route::Log(command) => self.log.submit(command).await,
            Route::Read(query, proof) => self.log.read(query, proof).await,
        };
        match result {
            Ok(bytes) => decode(&bytes).map_or(Reply::Unknown, Reply::Done),
            Err(SubmitError::Unknown) => Reply::Unknown,
            Err(SubmitError::Refused(Refusal::NotLeader(leader))) => {
                Reply::Elsewhere(leader.and_then(|leader| self.peers.get(&leader).cloned()))
            }
            Err(error) => {
                let busy = SubmitError::Refused(Refusal::Busy);
                sometimes!(error == busy, "rsm: a server is busy");
                Reply::Refused
            }
        }
    }
}

/// The session of one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Session<T> {
    /// The number of the latest write that was executed; 0 before the first.
    pub number: u64,
    /// The index of the log entry that last used the session.
    pub used: Index,
    /// The result of the latest write.
    pub last: T,
}

/// The table of client sessions, by id (Raft §8; thesis §6.3). `T` is the result of a write.
///
/// The table is part of the replicated state and of its snapshots, so that every server recognises a write that was
/// executed before. It is bounded: when it is full, the least recently used session ends, on all servers at the same log
/// entry. A client that returns to an ended session gets [`WriteStatus::Expired`], and nothing is executed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sessions<T>(BTreeMap<u64, Session<T>>);

impl<T> Default for Sessions<T> {
    fn default() -> Self {
        Sessions(BTreeMap::new())
    }
}

impl<T: Clone + Default> Sessions<T> {
    /// Opens a session at log entry `index` and returns the ids of the sessions that end to keep the table within
    /// `capacity` (at least 1, the same on all servers). An id must never be used twice; `index` itself is such an id.
    pub fn open(&mut self, id: u64, index: Index, capacity: usize) -> Vec<u64> {
        let mut ended = Vec::new();
        while self.0.len() >= capacity.max(1)
            && let Some(id) = self.least_recently_used()
        {
            self.end(id);
            ended.push(id);
        }
        self.0.insert(id, Session { number: 0, used: index, last: T::default() });
        ended
    }

    fn least_recently_used(&self) -> Option<u64> {
        self.iter().min_by_key(|(_, session)| session.used).map(|(id, _)| id)
    }

    /// Executes a write at log entry `index`, or returns the result of its first execution.
    pub fn once(&mut self, write: WriteId, index: Index, execute: impl FnOnce() -> T) -> WriteStatus<T> {
        let Some(session) = self.0.get_mut(&write.session) else { return WriteStatus::Expired };
        session.used = index;
        if write.number < session.number {
            return WriteStatus::Past;
        }
        if write.number > session.number {
            (session.number, session.last) = (write.number, execute());
        }
        WriteStatus::Done(session.last.clone())
    }

    /// Ends a session and returns it, or `None` if it is not open.
    pub fn end(&mut self, id: u64) -> Option<Session<T>> {
        self.0.remove(&id)
    }

    /// Returns the open sessions, ordered by id.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &Session<T>)> {
        self.0.iter().map(|(&id, session)| (id, session))
    }

    /// Returns the session with this id, if it is open.
    pub fn get(&self, id: u64) -> Option<&Session<T>> {
        self.0.get(&id)
    }

    /// Returns the number of open sessions.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether no session is open.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(session: u64, number: u64) -> WriteId {
        WriteId { session, number }
    }

    #[test]
    fn a_write_is_executed_once_and_its_result_repeated() {
        let mut sessions: Sessions<&str> = Sessions::default();
        sessions.open(1, 1, 4);
        assert_eq!(sessions.once(id(1, 1), 2, || "first"), WriteStatus::Done("first"));
        assert_eq!(sessions.once(id(1, 1), 3, || "again"), WriteStatus::Done("first"));
        assert_eq!(
            sessions.once(id(1, 3), 4, || "third"),
            WriteStatus::Done("third"),
            "numbers may be skipped"
        );
        assert_eq!(sessions.once(id(1, 2), 5, || "late"), WriteStatus::Past);
        assert_eq!(sessions.once(id(9, 1), 6, || "no session"), WriteStatus::Expired);
    }

    #[test]
    fn the_least_recently_used_session_ends() {
        let mut sessions: Sessions<()> = Sessions::default();
        for index in [1, 2] {
            sessions.open(index, index, 2);
        }
        sessions.once(id(1, 1), 3, || ());
        assert_eq!(sessions.open(4, 4, 2), [2]);
        assert_eq!(sessions.len(), 2);
        assert_eq!(sessions.once(id(2, 1), 5, || panic!("executed")), WriteStatus::Expired);
        assert_eq!(sessions.once(id(1, 2), 6, || ()), WriteStatus::Done(()));
        assert_eq!(sessions.open(7, 7, 1), [4, 1], "the capacity is smaller");
        assert_eq!(sessions.len(), 1);
    }
}
