//! The client's half of a replicated service: finds the leader, keeps a session open, numbers the writes in it, and repeats
//! each request until it is answered.

use std::time::Duration;

use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::below;
use stormglass_sim::time::Instant;

use super::message::{Open, Reply, WriteId, WriteStatus};
use crate::retry::{Retry, Tries};

/// The outcome of one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallOutcome<T> {
    /// The request was executed, with this result.
    Done(T),
    /// The request was not executed. A copy that the network made of it may have been.
    Refused,
    /// No answer, or one that says *unknown*: the request may have been executed, or may be later.
    Silence,
}

/// The result of a write that was answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Written<T> {
    /// The result.
    pub result: T,
    /// Whether an earlier message, which had another number, may have been executed, too.
    pub doubt: bool,
}

/// The reason why a write has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// Not executed: no leader accepted the write in time. If the network duplicates messages, a copy may still be.
    #[error("not executed: no leader accepted the request in time")]
    NotDone,
    /// No answer in time. The write may have been executed, or may be later.
    #[error("unknown: no answer in time; the request may have been executed, or may be later")]
    Unknown,
    /// The session has ended. The write may have been executed; it will not be executed later.
    #[error(
        "unknown: the client's session has ended; the request may have been executed, but will not be later"
    )]
    Expired,
}

/// Returns the error of a write that was not answered. `sent`: some server may have accepted the write.
fn timeout_error(sent: bool) -> WriteError {
    if sent { WriteError::Unknown } else { WriteError::NotDone }
}

/// What a new number is given to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Numbering {
    /// Each operation: it is executed once, however often it is sent.
    Operation,
    /// Each message that follows one without an answer. The new message may be executed again, which is right only for a
    /// write with a condition. A message that was refused is sent again with its old number: if the network kept a copy,
    /// servers recognise the two as one.
    Message,
}

/// The idle time after which a client opens a new session. The old one may have ended, and the write that finds this out
/// has an unknown outcome.
pub(super) const SESSION_IDLE_LIMIT: Duration = Duration::from_secs(60);

/// A client of a replicated service. It has one request in progress at a time.
#[derive(Debug)]
pub struct Client {
    servers: Vec<String>,
    /// The presumed leader.
    target: String,
    /// The number of consecutive calls without a result.
    failures: usize,
    /// The id of the session, and the time of the last answer to a request in it.
    session: Option<(u64, Instant)>,
    /// The number of the last write.
    #[doc(hidden)]
    pub number: u64,
}

impl Client {
    /// Creates a client of the servers at these addresses, "name:port".
    ///
    /// # Panics
    /// Panics if there are no servers.
    pub fn new(servers: Vec<String>) -> Self {
        let target = servers[below(servers.len() as u64) as usize].clone();
        Client { servers, target, failures: 0, session: None, number: 0 }
    }

    /// Sends the first request to this server, if it is given, instead of a random one.
    #[doc(hidden)]
    pub fn starting_at(self, target: Option<String>) -> Self {
        Client { target: target.unwrap_or(self.target), ..self }
    }

    /// Returns the identity of the last write, if its session is open.
    pub fn last(&self) -> Option<WriteId> {
        self.session.map(|(session, _)| WriteId { session, number: self.number })
    }

    /// Returns the address of the server that gets the next request.
    pub fn target(&self) -> &str {
        &self.target
    }

    /// Repeats a request that changes nothing until it is answered. Returns `None` on timeout.
    pub async fn read<T, R: Request<Reply = Reply<T>>>(&mut self, request: &R, retry: Retry) -> Option<T> {
        let mut tries = Tries::start(retry);
        loop {
            if let CallOutcome::Done(answer) = self.call(request, tries.reply()).await {
                return Some(answer);
            }
            if !self.pause(&mut tries).await {
                return None;
            }
        }
    }

    /// Repeats a write until it is answered. Opens a session if none is open.
    ///
    /// # Errors
    /// See [`WriteError`], which tells *not executed* from *unknown*.
    pub async fn write<T, R: Request<Reply = Reply<WriteStatus<T>>>>(
        &mut self,
        numbering: Numbering,
        retry: Retry,
        request: impl Fn(WriteId) -> R,
    ) -> Result<Written<T>, WriteError> {
        let mut tries = Tries::start(retry);
        self.number += 1;
        self.session = self.session.filter(|(_, used)| used.elapsed() < SESSION_IDLE_LIMIT);
        // Whether any message of this write may be executed, and whether one with an earlier number may.
        let (mut sent, mut doubt) = (false, false);
        loop {
            match self.session {
                None => {
                    if let CallOutcome::Done(session) = self.call(&Open, tries.reply()).await {
                        self.session = Some((session, Instant::now()));
                        if tries.are_over() {
                            return Err(timeout_error(sent));
                        }
                        continue;
                    }
                }
                Some((session, _)) => {
                    let request = request(WriteId { session, number: self.number });
                    match self.call(&request, tries.reply()).await {
                        CallOutcome::Done(WriteStatus::Done(result)) => {
                            self.session = Some((session, Instant::now()));
                            return Ok(Written { result, doubt });
                        }
                        // Even a write that was sent once may have been executed: the network may have delivered a copy
                        // before the session ended.
                        CallOutcome::Done(WriteStatus::Expired) => {
                            self.session = None;
                            if numbering == Numbering::Operation {
                                return Err(WriteError::Expired);
                            }
                            (sent, doubt) = (true, true);
                        }
                        CallOutcome::Refused => {}
                        CallOutcome::Done(WriteStatus::Past) | CallOutcome::Silence => {
                            sent = true;
                            if numbering == Numbering::Message {
                                doubt = true;
                                self.number += 1;
                            }
                        }
                    }
                }
            }
            if !self.pause(&mut tries).await {
                return Err(timeout_error(sent));
            }
        }
    }

    /// Sends one request to the presumed leader, and chooses the target of the next request by the answer.
    pub async fn call<T, R: Request<Reply = Reply<T>>>(
        &mut self,
        request: &R,
        timeout: Duration,
    ) -> CallOutcome<T> {
        let (outcome, next) = match rpc::call(&self.target, request, timeout).await {
            Ok(Reply::Done(done)) => {
                self.failures = 0;
                return CallOutcome::Done(done);
            }
            Ok(Reply::Elsewhere(hint)) => (CallOutcome::Refused, hint.filter(|hint| *hint != self.target)),
            Ok(Reply::Refused) => (CallOutcome::Refused, Some(self.target.clone())),
            Ok(Reply::Unknown) | Err(rpc::Error::Unknown(_)) => (CallOutcome::Silence, None),
            Err(rpc::Error::Refused(_)) => (CallOutcome::Refused, None),
        };
        // Hints may lead in a circle. So the last one of each round is ignored, then the last two, and so on, until the
        // client has asked all servers in a row.
        let count = self.servers.len();
        let (round, step) = (self.failures / (count + 1), self.failures % (count + 1));
        let next = next.filter(|_| step + round % count < count);
        self.target = next.unwrap_or_else(|| self.next_server());
        self.failures += 1;
        outcome
    }

    /// Returns the server after the current target.
    fn next_server(&self) -> String {
        let at = self.servers.iter().position(|server| *server == self.target);
        self.servers[at.map_or(0, |at| (at + 1) % self.servers.len())].clone()
    }

    /// Pauses once every server has been tried. Returns `false` if no time is left for another request.
    async fn pause(&mut self, tries: &mut Tries) -> bool {
        let untried_servers = !self.failures.is_multiple_of(self.servers.len());
        (untried_servers || tries.pause().await) && !tries.are_over()
    }
}
