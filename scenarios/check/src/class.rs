//! Classifies the anomalies in a history, and decides which are reported as separate failures and
//! which are only side effects of another anomaly.

use stormglass_checker::transactions::Phenomenon;
use stormglass_checker::workloads::Kind;
use stormglass_harness::internal::cluster::side_effects::{consequences, explains_phenomenon};
use stormglass_harness::internal::{Identified, Identity};

use super::Level;

/// The kind of an anomaly, without run-specific details such as values and times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnomalyClass {
    /// A history without transactions violates this consistency level.
    Level(Level),
    /// An anomaly of transactions.
    Isolation(Phenomenon),
    /// An anomaly found by the checker for a Maelstrom or Jepsen workload.
    Workload(Kind),
    /// Acknowledged writes are missing from the reads at the end of a run.
    ReadBack(Kind),
}

impl AnomalyClass {
    /// Returns a failure identity for each class, skipping classes that are a usual side effect of
    /// a more serious one. `classes` must be sorted with the most serious first.
    pub(super) fn identities(classes: &[AnomalyClass]) -> Vec<Identified> {
        let is_separate = |at: &usize| !classes[..*at].iter().any(|cause| cause.explains(classes[*at]));
        let separate = (0..classes.len()).filter(is_separate).filter_map(|at| classes[at].identity());
        separate.map(|identity| Identified { identity, former: None }).collect()
    }

    /// Returns the identity of the failure. Returns `None` for a violated consistency level,
    /// because the check's claim already names the level.
    pub(super) fn identity(self) -> Option<Identity> {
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
