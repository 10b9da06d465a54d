//! Requests and replies that all replicated services share.

use serde::{Deserialize, Serialize};

/// A server's reply to a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply<T> {
    /// The request was executed, with this result.
    Done(T),
    /// The request was not executed, because this server is not the leader. Holds the leader's address if it is known.
    Elsewhere(Option<String>),
    /// The request was not executed. Another attempt may succeed.
    Refused,
    /// The server does not know whether the request was executed or will be.
    Unknown,
}

/// Opens a session. The reply is the session's id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Open;

/// The identity of a write. A message that is sent again has the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WriteId {
    /// The id of the client's session.
    pub session: u64,
    /// The number of the write in its session, from 1. A session has one write in progress at a time.
    pub number: u64,
}

/// A server's answer to one copy of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteStatus<T = ()> {
    /// The write was executed, when this copy or an earlier one arrived, with this result.
    Done(T),
    /// The session has ended. This copy was not executed; whether an earlier copy was is no longer known.
    Expired,
    /// The session has executed a later write. This copy was not executed, and its client waits for no answer.
    Past,
}
