//! The result of checking a workload.

use super::kind::Kind;
use crate::transactions::Phenomenon;
use std::collections::BTreeMap;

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
