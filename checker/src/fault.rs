//! Faults that the checker's own tests plant in the search and in the special algorithms, to show that the
//! comparison with brute force notices each.

/// A planted fault; `None` is the correct checker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fault {
    /// No fault.
    #[default]
    None,
    /// Treats operations of unknown outcome as failed.
    UnknownTakenAsFailed,
    /// Treats operations of unknown outcome as completed.
    UnknownTakenAsDone,
    /// Lets an operation of unknown outcome take effect only until the next return of another.
    PendingDropped,
    /// Partitions the history by client in place of key.
    SplitsByClient,
    /// Orders two operations of which one returns when the other is called.
    OpenIntervals,
    /// Places operations at once that change nothing in the current state, as if they were read-only.
    GreedyWherever,
    /// Leaves the state out of the memo's key.
    MemoWithoutState,
    /// Reuses numbers of states that the cache of transitions still has.
    NumbersUsedAgain,
    /// Lets configurations dominate that used more optional operations.
    DominationReversed,
    /// Cuts after an operation that determines the state although another one overlaps it.
    CutsAmongConcurrent,
    /// Lets an operation wait for an equivalent one that was not called yet.
    EquivalentsBeforeTheirCall,
    /// Ignores that operations of unknown outcome may still write a value or change a balance.
    UnknownMakesNothing,
    /// Trusts the result of the search without unlikely operations.
    OptimismBelieved,
    /// No fault: the breadth-first search runs alone, which otherwise only long searches reach.
    SweepsAtOnce,
    /// Lets the breadth-first search run alone, and trusts it although it has dropped or merged configurations.
    SweepBelieved,
    /// Registers: ignores conflicts with a chain that fits into one instant.
    BackwardZonesIgnored,
    /// Chains: lets a level begin before an earlier one.
    LevelsUnordered,
    /// Registers: lets other writes come between the read and the write of a compare-and-set.
    SwapsUnlinked,
    /// Registers: lets a compare-and-set fail in any state.
    FailedSwapsAnywhere,
    /// Appends: ignores completed appends that no read shows.
    UnseenAppendsDropped,
    /// Lists: accepts two reads of which neither is a prefix of the other.
    ListsUnordered,
    /// Versions: lets a put fail by its version only above that version.
    FailedPutsOnlyAbove,
    /// Queues: lets elements leave in another order than they came.
    QueueUnordered,
    /// Queues and stacks: lets them be empty at any time.
    EmptyWherever,
    /// Stacks: lets any element be the lowest.
    StackUnordered,
    /// Locks: treats a lock that is not released as free.
    LocksFreeThemselves,
    /// Counters: lets a read miss increments that returned before it was called.
    CountsUnordered,
    /// Sets: accepts reads in an order in which a growing set shrinks.
    ReadsUnordered,
    /// Sets: lets a `contains` add its element.
    ElementsComeAndGo,
    /// Priority queues: lets an element leave before one with a lower priority number.
    WorseFirst,
    /// Necessary conditions: let a reply take effect at its call only.
    RepliesAtTheirCall,
    /// Necessary conditions: let a reply take effect at its return only.
    RepliesAtTheirReturn,
}
