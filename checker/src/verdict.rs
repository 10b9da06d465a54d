//! The result of a check.

use crate::path::Path;
use std::collections::BTreeMap;
use std::fmt::{Display, Formatter};

/// The maximum cost of a check. It counts configurations, not seconds, so that a history gets the same
/// verdict on every machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Configurations that may be explored, over all partitions. Where more than 64 operations are in flight
    /// or of unknown outcome, each counts as five.
    pub states: u64,
    /// Configurations that may be remembered at once, over all partitions, counted in the same way. Each
    /// takes about [`ENTRY`](Budget::ENTRY) bytes plus the [`weight`](crate::Model::weight) of its state. All
    /// other tables of a search count, too, as far as they are larger than the history.
    pub memo: usize,
}

impl Budget {
    /// The bytes of a remembered configuration.
    pub const ENTRY: u64 = 50;

    /// Returns the memory of `memo` in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.memo.saturating_mul(Self::ENTRY as usize)
    }
}

impl Default for Budget {
    /// A few seconds and about 200 MB at most. Nearly every history needs a thousandth of it.
    fn default() -> Self {
        Self { states: 20_000_000, memo: 4_000_000 }
    }
}

/// Whether a history is linearizable. Operations are named by their index in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history is linearizable, as this order shows.
    Linearizable {
        /// Every completed operation, and those of unknown outcome that took effect, in an order that
        /// respects real time and is legal for each key.
        witness: Vec<usize>,
    },
    /// No order explains the history.
    NotLinearizable(Box<Counterexample>),
    /// The budget ran out first. This is not a pass.
    Undecided {
        /// Configurations explored.
        explored: u64,
        /// The reason.
        why: Why,
    },
}

impl Verdict {
    /// Whether the history is linearizable.
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Verdict::Linearizable { .. })
    }

    /// Whether the history is not linearizable.
    pub fn is_violation(&self) -> bool {
        matches!(self, Verdict::NotLinearizable(_))
    }

    /// Returns the counterexample, if the history is not linearizable.
    pub fn counterexample(&self) -> Option<&Counterexample> {
        match self {
            Verdict::NotLinearizable(counterexample) => Some(counterexample),
            _ => None,
        }
    }
}

/// A verdict, and how it was reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckResult {
    /// The verdict.
    pub verdict: Verdict,
    /// The number of partitions that each algorithm decided. A check ends at the first violation, which may
    /// leave other partitions undecided: see [`refuted_by`](CheckResult::refuted_by).
    pub decided_by: BTreeMap<Path, usize>,
    /// The algorithm that found the violation, if there is one.
    pub refuted_by: Option<Path>,
}

impl CheckResult {
    /// Returns the result of an empty history.
    pub(crate) fn nothing() -> Self {
        let verdict = Verdict::Linearizable { witness: Vec::new() };
        Self { verdict, decided_by: BTreeMap::new(), refuted_by: None }
    }
}

/// Writes what decided: "decided by zones (12 keys) and search (1 key)".
impl Display for CheckResult {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        if let Some(path) = self.refuted_by {
            return write!(f, "refuted by {path}");
        }
        let ways: Vec<String> = self
            .decided_by
            .iter()
            .map(|(path, count)| format!("{path} ({count} {})", if *count == 1 { "key" } else { "keys" }))
            .collect();
        match ways.is_empty() {
            true => write!(f, "nothing was decided"),
            false => write!(f, "decided by {}", ways.join(" and ")),
        }
    }
}

/// The reason why a history is not linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The partition that is wrong, if the model splits by key.
    pub key: Option<String>,
    /// The smallest part that is still wrong, in the order of calls: these replies contradict each other,
    /// whatever all other operations did. See [`minimal`](Counterexample::minimal).
    pub operations: Vec<usize>,
    /// Whether each of `operations` is known to be needed: if its outcome were unknown, the partition would
    /// be linearizable. `false` if the budget for minimizing ran out first.
    pub minimal: bool,
    /// The one of `operations` whose reply cannot be explained.
    pub culprit: usize,
    /// The longest prefix of the partition that can be explained, in an order that does.
    pub explained: Vec<usize>,
    /// The state after `explained`.
    pub state: String,
    /// The completed operations of which one had to come next after `explained`; none is legal in that state.
    pub candidates: Vec<usize>,
    /// One sentence that names what is wrong, and one that says why no order explains it.
    pub sentence: String,
}

/// The reason why a check stayed undecided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// [`Budget::states`] ran out.
    States,
    /// [`Budget::memo`] ran out.
    Memo,
    /// More operations of one partition were in flight at once than the search can hold.
    TooWide {
        /// The number of such operations.
        operations: usize,
    },
    /// An operation returned before it was called: the history was not recorded on one clock.
    Malformed {
        /// Its index in the history.
        operation: usize,
    },
    /// Two operations of one client overlap, or both took no time at one instant, and the level depends on
    /// the order in which a client called.
    Overlapping {
        /// Their indices in the history.
        operations: [usize; 2],
    },
}

impl Why {
    /// Returns the reason in words, with the number of states that were `explored` if a limit has ended the search.
    pub fn after(self, explored: u64) -> String {
        let states = if explored == 1 { "state" } else { "states" };
        match self {
            Why::States => format!("the search stopped after {explored} {states}"),
            Why::Memo => format!("{self} after {explored} {states}"),
            _ => self.to_string(),
        }
    }
}

impl Display for Why {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Why::States => write!(f, "the search used up its budget of states"),
            Why::Memo => write!(f, "the search reached its memory limit"),
            Why::TooWide { operations } => {
                write!(f, "{operations} operations of one key in flight at once; at most 1024 can be checked")
            }
            Why::Malformed { operation } => write!(
                f,
                "operation {operation} returned before it was called; all times must come from one clock"
            ),
            Why::Overlapping { operations: [one, other] } => {
                write!(f, "operations {one} and {other} of one client overlap, so their order is unknown")
            }
        }
    }
}
