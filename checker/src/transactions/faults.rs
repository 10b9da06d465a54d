//! Faults that the checker's own tests plant, to show that the comparison with brute force notices each.

/// A planted fault; `None` is the check as it should be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fault {
    /// No fault.
    #[default]
    None,
    /// Ignores anti-dependencies and stale reads.
    AntiDependenciesForgotten,
    /// Ignores real time.
    RealTimeForgotten,
    /// Ignores the order of a client's transactions.
    ProcessForgotten,
    /// Takes every shorter list for a prefix of a longer one.
    ShorterTakenAsPrefix,
    /// Ignores appends that no read saw.
    UnobservedForgotten,
    /// Takes transactions of unknown outcome for failed although a read saw them.
    UnknownTakenAsFailed,
    /// Takes aborted transactions for committed.
    AbortedTakenAsCommitted,
    /// Orders two transactions of which one returns when the other is called.
    OpenIntervals,
    /// Accepts reads of values that their own writer overwrote.
    IntermediateTakenAsFinal,
    /// Accepts concurrent transactions that write the same key.
    WriteConflictsIgnored,
    /// Reports a violation when the first choice of an order of writes fails.
    NeverBacksUp,
    /// Of two orders of writes, takes the one that closes a cycle.
    InferredReversed,
    /// Takes an order that satisfies a weaker level for one that satisfies a stronger one.
    WeakerTakenAsStronger,
    /// With repeated values: takes every serial order for one that respects real time.
    SerialTakenAsRealTime,
    /// Ignores a transaction's own writes.
    InternalIgnored,
}
