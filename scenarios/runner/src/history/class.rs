//! Classifies the anomalies of a history, and decides which are only side effects of a more serious one.

use stormglass_checker::decide::Decision;
use stormglass_checker::transactions::Phenomenon;
use stormglass_checker::workloads::Kind;

use super::{CheckRules, Level, Producer};
use crate::outcome::FailureSignature;

/// A way in which a scan can be wrong, although each of its keys is linearizable.
#[derive(Clone, Copy)]
pub(crate) enum ScanFault {
    Range,
    Order,
    Atomicity,
}

// Users have stored hashes of these keys, so the keys stay when a message is reworded.
impl ScanFault {
    pub(super) fn signature(self) -> FailureSignature {
        let key = match self {
            ScanFault::Range => "claim: a scan returns only keys of its range, and each at most once",
            ScanFault::Order => "claim: a scan returns its keys in ascending order",
            ScanFault::Atomicity => "claim: a scan reads all its keys at one instant",
        };
        FailureSignature::Rule { key: key.to_owned() }
    }
}

impl CheckRules {
    /// Returns the signature of a violated level.
    pub(super) fn signature(&self) -> FailureSignature {
        let key = match (self.level, self.producer) {
            (Level::Linearizable, _) => "linearizable: the history is linearizable".to_owned(),
            (level, Producer::RustTest) => {
                format!("history: the history has the consistency level {}", level.name())
            }
            (level, _) => format!("history: the history is {}", level.adjective()),
        };
        FailureSignature::Rule { key }
    }
}

/// The kind of an anomaly, without run-specific details such as values and times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnomalyClass {
    /// An anomaly of transactions.
    Isolation(Phenomenon),
    /// An anomaly found by the checker for a Maelstrom or Jepsen workload.
    Workload(Kind),
}

impl AnomalyClass {
    /// Returns the signatures of the violations that are no side effects of a more serious one.
    pub(super) fn signatures(decision: &Decision) -> Vec<FailureSignature> {
        let kinds =
            decision.found.iter().filter(|it| it.is_violation).map(|it| AnomalyClass::Workload(it.kind));
        let classes =
            Vec::from_iter(decision.phenomena.iter().copied().map(AnomalyClass::Isolation).chain(kinds));
        let mut signatures = Vec::new();
        for (index, class) in classes.iter().enumerate() {
            let name = match class {
                _ if classes[..index].iter().any(|cause| cause.explains(*class)) => continue,
                AnomalyClass::Isolation(phenomenon) => phenomenon.name(),
                AnomalyClass::Workload(kind) => kind.name(),
            };
            signatures.push(FailureSignature::Anomaly { class: name.to_owned(), fate: None });
        }
        signatures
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violated_level_keeps_the_key_that_users_have_stored() {
        let key = |producer, level| CheckRules::new(producer, None, level).violated("why").key();
        let of_story_files = [
            (Level::Sequential, "sequentially consistent"),
            (Level::Convergence, "convergent"),
            (Level::ForkLinearizable, "fork-linearizable"),
            (Level::ReadYourWrites, "reading its writes"),
            (Level::MonotonicReads, "monotonic in reads"),
            (Level::MonotonicWrites, "monotonic in writes"),
            (Level::WritesFollowReads, "writing after reads"),
            (Level::Causal, "causal"),
        ];
        for (level, stored) in of_story_files {
            assert_eq!(key(Producer::StoryFile, level), format!("history: the history is {stored}"));
        }
        assert_eq!(
            key(Producer::RustTest, Level::Causal),
            "history: the history has the consistency level causal"
        );
    }
}
