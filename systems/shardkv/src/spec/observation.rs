//! What an observer sees of groups, controllers and clerks.

use std::ops::RangeInclusive;

use super::operations::{Op, Outcome};
use crate::message::{Config, ConfigChange, Gid, InvalidChange, Num, RequestId};
use crate::protocol::Effect;

/// An event that the observer sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A group serves all shards from configuration 1 on.
    Founded {
        /// The group.
        gid: Gid,
        /// The number of shards.
        shards: usize,
    },
    /// A server of a group applied a log entry.
    Applied {
        /// The group.
        gid: Gid,
        /// The index of the entry.
        index: u64,
        /// The effects of the command.
        seen: Vec<Effect>,
    },
    /// A server of a group took a snapshot or restored one.
    Snapshot {
        /// The group.
        gid: Gid,
        /// The index of the last entry in the snapshot.
        index: u64,
        /// The hash of the server's state.
        digest: u64,
    },
    /// One effect of a command when it was first applied. The observer derives it from
    /// [`Observation::Applied`].
    Step {
        /// The group.
        gid: Gid,
        /// The effect.
        seen: Effect,
    },
    /// A server of the replicated controller created a configuration.
    Configured {
        /// The identity of the request.
        by: RequestId,
        /// The change.
        rule: ConfigChange,
        /// The configuration.
        config: Config,
    },
    /// A controller stored a configuration in the store in which controllers meet.
    Stored {
        /// Whether it is the current configuration; otherwise it is the next one.
        current: bool,
        /// The configuration.
        config: Config,
    },
    /// The lease of controllers was stored.
    Leased {
        /// The holder; `None`: the lease was released.
        holder: Option<u64>,
    },
    /// A controller has found its lease valid, and continues to work.
    Works {
        /// The id under which the lease is stored.
        holder: u64,
    },
    /// A clerk is about to report that a write was not executed.
    Refused {
        /// The clerk.
        clerk: u64,
        /// The numbers of all messages of this write.
        numbers: RangeInclusive<u64>,
    },
    /// A client received the answer to a request to change the configuration.
    Decreed {
        /// The identity of the request.
        by: RequestId,
        /// The change.
        rule: ConfigChange,
        /// [`Ghost::current`](super::Ghost::current) when the request was first sent.
        since: Num,
        /// The number of the new configuration, or the reason why nothing was changed.
        told: Result<Num, InvalidChange>,
    },
    /// A client received a configuration from the replicated controller.
    Queried {
        /// [`Ghost::current`](super::Ghost::current) when the query was sent.
        since: Num,
        /// The requested number; `None`: the latest.
        num: Option<Num>,
        /// The configuration.
        config: Config,
    },
    /// A clerk returned a result to its client.
    Returned {
        /// The operation.
        op: Op,
        /// The result.
        outcome: Outcome,
    },
}
