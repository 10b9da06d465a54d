//! The result of checking a workload.

use super::kind::Kind;
use crate::decide::Decision;
use crate::transactions::Phenomenon;
use std::collections::{BTreeMap, BTreeSet};

/// Whether a history satisfies a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It has no anomaly that is a violation.
    Holds,
    /// It has one.
    Violated,
    /// It shows too little to tell, for this reason. This is not a pass.
    Undecided(String),
}

/// A verdict, and what it rests on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict,
    /// One anomaly for each kind that occurred: first the violations, then those that are allowed.
    pub anomalies: Vec<Anomaly>,
    /// The kinds of transaction anomalies found that violate the isolation level, most serious
    /// first.
    pub phenomena: Vec<Phenomenon>,
    /// Those anomalies in the words of [`Decider::transactions`](crate::decide::Decider::transactions).
    pub(super) explanation: String,
    /// How much was checked, such as `acknowledged` and `reads`.
    pub counts: BTreeMap<&'static str, usize>,
    /// What might explain a violation.
    pub remarks: Vec<String>,
}

/// All cases of one kind of anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Anomaly {
    /// The kind.
    pub kind: Kind,
    /// Whether it is a violation. If not, it is allowed.
    pub is_violation: bool,
    /// For each case, what was lost, duplicated or read, in EDN; after its key, if it has one.
    pub values: Vec<String>,
    /// One case in words.
    pub sentence: String,
    /// The operations of that case, by their index in the history.
    pub operations: Vec<usize>,
}

impl Report {
    /// Returns the result in the form that all checks share.
    #[doc(hidden)]
    pub fn decision(&self) -> Decision {
        let violations = || self.anomalies.iter().filter(|anomaly| anomaly.is_violation);
        let decision = match &self.verdict {
            Verdict::Holds => Decision::default(),
            Verdict::Undecided(why) => Decision::undecided(why),
            Verdict::Violated if !self.explanation.is_empty() => Decision::violated(self.explanation.clone()),
            Verdict::Violated => {
                Decision::violated(Vec::from_iter(violations().map(Anomaly::describe)).join("\n"))
            }
        };
        let operations =
            |anomaly: Option<&Anomaly>| anomaly.map(|it| it.operations.clone()).unwrap_or_default();
        Decision {
            remarks: self.remarks.clone(),
            contradiction: operations(violations().next()),
            focus: operations(self.anomalies.first()),
            phenomena: self.phenomena.clone(),
            found: self.anomalies.clone(),
            ..decision
        }
    }
}

impl Anomaly {
    /// Describes one case. If there are several, a second line gives their number and up to ten values.
    #[doc(hidden)]
    pub fn describe(&self) -> String {
        const MOST: usize = 10;
        let Anomaly { kind, sentence, values, .. } = self;
        if values.len() < 2 {
            return format!("{kind}: {sentence}");
        }
        let mut seen = BTreeSet::new();
        let mut different = values.iter().filter(|value| seen.insert(*value));
        let first: Vec<String> = different.by_ref().take(MOST).map(|value| format!("{value:.60}")).collect();
        let more = if different.next().is_some() { ", …" } else { "" };
        format!("{kind}: {sentence}\n  ({} cases: {}{more})", values.len(), first.join(", "))
    }
}

/// An operation that does not fit the workload.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}")]
#[non_exhaustive]
pub struct Malformed {
    /// The index of the operation in the history.
    pub operation: usize,
    /// What should have been there.
    pub expected: String,
}
