//! Decides from the answered operations of a run whether the check of its history could have found a violation.

use stormglass_sim::activity::{Activity, Phase};

use super::MissingEvidence;

/// A summary of the answered operations, which shows whether a check could have found a violation.
#[derive(Clone, Copy, Debug, Default)]
pub struct AnswerSummary {
    /// The number of operations that were answered.
    pub answered: u64,
    /// The phase (before, during or after the storm) of the last answered operation that read data.
    pub last_read: Option<Phase>,
    /// Whether any client has attempted a write, successfully or not.
    pub has_called_write: bool,
    /// The phase of the first acknowledged write.
    pub first_write: Option<Phase>,
    /// The number of acknowledged writes.
    pub writes: u64,
    /// The number of acknowledged writes whose key was not read afterwards.
    pub unread_writes: u64,
}

impl AnswerSummary {
    /// Returns the most basic evidence that the answers lack. Their phases matter only if `has_faults` is set.
    pub(super) fn gap(self, activity: &Activity, has_faults: bool) -> Option<MissingEvidence> {
        let early = activity.operations(Phase::Before).ok + activity.operations(Phase::Storm).ok;
        Some(match self {
            Self { answered: 0, .. } => MissingEvidence::NoAnswer,
            Self { last_read: None, .. } => MissingEvidence::NoRead,
            Self { first_write: None, has_called_write: true, .. } => MissingEvidence::NoWrite,
            _ if self.writes > 0 && self.unread_writes == self.writes => MissingEvidence::NoWriteReadBack,
            _ if !has_faults => return None,
            Self { last_read: Some(Phase::Before), .. } => MissingEvidence::NoReadAfterFaults,
            // No operation, or no write, succeeded until the storm was over.
            _ if early == 0 || self.first_write == Some(Phase::Calm) => MissingEvidence::LateOperations,
            _ => return None,
        })
    }
}
