//! The kinds of anomalies.

use std::fmt::{Display, Formatter};

/// A kind of anomaly. [`Workload::forbids`](super::Workload::forbids) says for which workloads it is a
/// violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    /// The registers of `lin-kv` are not linearizable.
    NotLinearizable,
    /// Transactions have an anomaly that their isolation level forbids.
    NotIsolated,
    /// An echo returned another payload.
    WrongEcho,
    /// An echo failed, or has no reply.
    Unanswered,
    /// One offset of a log has two messages.
    InconsistentOffsets,
    /// Something that was acknowledged or read is missing in the end.
    Lost,
    /// Something was returned more often than it was put in.
    Duplicated,
    /// Something was returned that no operation put in.
    Unexpected,
    /// Something was returned whose operation failed.
    AbortedRead,
    /// Two reads saw two writes in opposite orders.
    LongFork,
    /// A read has an account without a balance.
    NilBalance,
    /// The balances of a read do not add up to the total.
    WrongTotal,
    /// A read has a balance below zero.
    NegativeBalance,
    /// A client's polls left out a message.
    PollSkip,
    /// A client's polls went back, or returned a message again.
    NonmonotonicPoll,
    /// A client's later message has an earlier offset.
    NonmonotonicSend,
    /// After an empty poll, a client skipped messages or went back. This applies only to polls without a start offset.
    JumpAfterEmptyPoll,
    /// Something was acknowledged, and no read came far enough to see it.
    Unseen,
    /// Final reads differ.
    Diverged,
    /// A read missed something that had been acknowledged or read before it began.
    Stale,
    /// No read succeeded that the workload checks, so its pass says nothing.
    NoRead,
    /// A compare-and-set was refused with `precondition-failed`, although it must have found its value.
    WrongRefusal,
}

impl Kind {
    /// Returns the name in results and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Kind::NotLinearizable => "not-linearizable",
            Kind::NotIsolated => "not-isolated",
            Kind::WrongEcho => "wrong-echo",
            Kind::Unanswered => "unanswered",
            Kind::InconsistentOffsets => "inconsistent-offsets",
            Kind::Lost => "lost",
            Kind::Duplicated => "duplicated",
            Kind::Unexpected => "unexpected",
            Kind::AbortedRead => "aborted-read",
            Kind::LongFork => "long-fork",
            Kind::NilBalance => "nil-balance",
            Kind::WrongTotal => "wrong-total",
            Kind::NegativeBalance => "negative-balance",
            Kind::PollSkip => "poll-skip",
            Kind::NonmonotonicPoll => "nonmonotonic-poll",
            Kind::NonmonotonicSend => "nonmonotonic-send",
            Kind::JumpAfterEmptyPoll => "jump-after-empty-poll",
            Kind::Unseen => "unseen",
            Kind::Diverged => "diverged",
            Kind::Stale => "stale",
            Kind::NoRead => "no-read",
            Kind::WrongRefusal => "wrong-refusal",
        }
    }
}

impl Display for Kind {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}
