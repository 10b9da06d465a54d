//! Decides which anomalies of a history are only side effects of a more serious one.

use stormglass_checker::transactions::Phenomenon;
use stormglass_checker::workloads::Kind;

/// Returns whether a bug that produces the anomaly `cause` is also expected to produce the less
/// serious anomaly `effect`.
pub fn explains_phenomenon(cause: Phenomenon, effect: Phenomenon) -> bool {
    use Phenomenon::*;
    match cause {
        // A read of a value that no client wrote also disagrees with other reads of the key.
        GarbageRead => matches!(effect, IncompatibleOrder | Internal | NonRepeatableRead),
        // A write that is applied twice appears twice in the key's version order, which can look
        // like a dependency cycle.
        DuplicateElements => matches!(effect, IncompatibleOrder | Internal | G1b | G0 | G1c),
        // Dependencies are inferred from the order of versions. If reads disagree on that order,
        // only the anomalies that involve aborted writes are independent evidence.
        IncompatibleOrder | Internal => !matches!(effect, DirtyUpdate | G1a),
        DirtyUpdate | G1a => matches!(effect, G1a | G1b | G1c | NonRepeatableRead),
        // A system that violates one isolation level is expected to show the anomalies that only
        // stronger levels forbid, too.
        G1b | G0 | G1c | NonRepeatableRead | LostUpdate | GSingle | LongFork | GNonadjacent | WriteSkew
        | G2Item => true,
    }
}

/// Returns the less serious workload anomalies that usually accompany `cause`.
pub fn consequences(cause: Kind) -> &'static [Kind] {
    use Kind::*;
    match cause {
        NotLinearizable => &[WrongRefusal],
        InconsistentOffsets => {
            &[Lost, Duplicated, PollSkip, NonmonotonicPoll, NonmonotonicSend, JumpAfterEmptyPoll, Unseen]
        }
        Lost => &[PollSkip, JumpAfterEmptyPoll, Unseen, Diverged, Stale],
        Unexpected => &[WrongTotal, Diverged],
        NilBalance => &[WrongTotal],
        WrongTotal => &[NegativeBalance],
        PollSkip | NonmonotonicPoll => &[JumpAfterEmptyPoll],
        Unseen | Diverged => &[Diverged, Stale],
        _ => &[],
    }
}
