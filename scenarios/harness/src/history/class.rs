//! Classifies the anomalies of a history, and decides which are only side effects of a more serious one.

use stormglass_checker::transactions::Phenomenon;
use stormglass_checker::workloads::Kind;

use super::Level;
use crate::outcome::FailureSignature;

/// The kind of an anomaly, without run-specific details such as values and times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnomalyClass {
    /// A history without transactions violates this consistency level.
    Level(Level),
    /// An anomaly of transactions.
    Isolation(Phenomenon),
    /// An anomaly found by the checker for a Maelstrom or Jepsen workload.
    Workload(Kind),
}

impl AnomalyClass {
    /// Returns the signatures of the classes that are no side effects. `classes` has the most serious first.
    pub(super) fn signatures(classes: &[AnomalyClass]) -> Vec<FailureSignature> {
        let mut signatures = Vec::new();
        for (index, class) in classes.iter().enumerate() {
            if !classes[..index].iter().any(|cause| cause.explains(*class)) {
                signatures.extend(class.signature());
            }
        }
        signatures
    }

    /// Returns `None` for a violated consistency level, because the check's claim already names the level.
    fn signature(self) -> Option<FailureSignature> {
        let class = match self {
            AnomalyClass::Level(_) => return None,
            AnomalyClass::Isolation(phenomenon) => phenomenon.name(),
            AnomalyClass::Workload(kind) => kind.name(),
        };
        Some(FailureSignature::Anomaly { class: class.to_owned(), fate: None })
    }

    fn explains(self, other: AnomalyClass) -> bool {
        use AnomalyClass::{Isolation, Workload};
        match (self, other) {
            (Isolation(cause), Isolation(effect)) => explains_phenomenon(cause, effect),
            (Workload(cause), Workload(effect)) => consequences(cause).contains(&effect),
            (Isolation(_), Workload(Kind::NotIsolated)) => true,
            _ => false,
        }
    }
}

/// Returns whether a bug that produces the anomaly `cause` usually produces the less serious `effect` too.
fn explains_phenomenon(cause: Phenomenon, effect: Phenomenon) -> bool {
    use Phenomenon::*;
    match cause {
        // A read of a value that no client wrote also disagrees with other reads of the key.
        GarbageRead => matches!(effect, IncompatibleOrder | Internal | NonRepeatableRead),
        // A write that is applied twice appears twice in the version order, which can look like a dependency cycle.
        DuplicateElements => matches!(effect, IncompatibleOrder | Internal | G1b | G0 | G1c),
        // Dependencies are inferred from the order of versions. If reads disagree on that order,
        // only the anomalies that involve aborted writes are independent evidence.
        IncompatibleOrder | Internal => !matches!(effect, DirtyUpdate | G1a),
        DirtyUpdate | G1a => matches!(effect, G1a | G1b | G1c | NonRepeatableRead),
        // A violation of one isolation level usually comes with the anomalies that only stronger levels forbid.
        G1b | G0 | G1c | NonRepeatableRead | LostUpdate | GSingle | LongFork | GNonadjacent | WriteSkew
        | G2Item => true,
    }
}

/// Returns the less serious workload anomalies that usually accompany `cause`.
fn consequences(cause: Kind) -> &'static [Kind] {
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
