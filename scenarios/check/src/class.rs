//! The classes of anomalies in a history, and which of them are separate failures.

use stormglass_checker::transactions::Phenomenon;
use stormglass_checker::workloads::Kind;
use stormglass_harness::internal::Identity;

use super::Level;

/// What is wrong with a history, without the values and times of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnomalyClass {
    /// The operations on objects violate this consistency level.
    Level(Level),
    /// An anomaly of transactions.
    Isolation(Phenomenon),
    /// An anomaly of a workload.
    Workload(Kind),
    /// Final reads lack acknowledged writes.
    ReadBack(Kind),
}

impl AnomalyClass {
    /// Returns an identity for each class that is not a usual consequence of a more serious one.
    /// The most serious class must come first.
    pub(super) fn identities(classes: &[AnomalyClass]) -> Vec<Identity> {
        let is_separate = |at: &usize| !classes[..*at].iter().any(|cause| cause.explains(classes[*at]));
        (0..classes.len()).filter(is_separate).filter_map(|at| classes[at].identity()).collect()
    }

    /// Returns the identity of the failure. Returns `None` for a violated consistency level,
    /// because the check's claim already names the level.
    fn identity(self) -> Option<Identity> {
        let class = match self {
            AnomalyClass::Level(_) => return None,
            AnomalyClass::Isolation(phenomenon) => phenomenon.name(),
            AnomalyClass::Workload(kind) | AnomalyClass::ReadBack(kind) => kind.name(),
        };
        Some(Identity::Anomaly { class: class.to_owned() })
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

/// Returns whether a bug that produces the anomaly `cause` is also expected to produce the less
/// serious anomaly `effect`.
fn explains_phenomenon(cause: Phenomenon, effect: Phenomenon) -> bool {
    use Phenomenon::*;
    match cause {
        // A read with a wrong element also disagrees with the other reads of its key.
        GarbageRead => matches!(effect, IncompatibleOrder | Internal | NonRepeatableRead),
        // A write that is applied twice has two places in the order of its key.
        DuplicateElements => matches!(effect, IncompatibleOrder | Internal | G1b | G0 | G1c),
        // Without one order of versions, the dependencies between transactions mean little.
        IncompatibleOrder | Internal => !matches!(effect, DirtyUpdate | G1a),
        DirtyUpdate | G1a => matches!(effect, G1a | G1b | G1c | NonRepeatableRead),
        // A system that lacks one isolation level also lacks all stronger ones.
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
