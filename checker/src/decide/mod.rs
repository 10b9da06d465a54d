//! Decides a history and words the result, for simulated runs and for files alike.

mod convergence;
mod linearizable;
mod transactions;
mod weaker;

pub use transactions::{DescribedAnomaly, Edge, in_words};

use crate::client_names::ClientNames;
use crate::consistency::Guarantee;
use crate::explain::{Clock, Explainer};
use crate::history::Operation;
use crate::model::Model;
use crate::object::Modelled;
use crate::transactions::Phenomenon;
use crate::verdict::{Budget, Counterexample, Why};
use crate::workloads;
use serde::Serialize;

/// The line number of an operation that was not read from a file.
pub const NO_LINE: u64 = 0;

/// The maximum number of operations that one message lists.
pub const NAMED: usize = 12;

/// A consistency level for histories without transactions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// One order explains all operations, and respects real time.
    Linearizable,
    /// One order explains all operations, and keeps the order of each client.
    Sequential,
    /// After the last write, all reads agree and contain every acknowledged write.
    Convergence,
    /// The server may show its clients different linearizable histories, but those never merge again.
    ForkLinearizable,
    /// These session guarantees hold, such as "read your writes".
    Sessions(&'static [Guarantee]),
}

/// The verdict of a check.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Conclusion {
    /// The history satisfies the consistency level.
    #[default]
    Holds,
    /// The check could not tell. This is not a pass.
    Undecided,
    /// The history violates the consistency level.
    Violated,
}

/// The result of any check. Operations are indices into the history.
#[derive(Clone, Default, Serialize)]
pub struct Decision {
    /// The verdict.
    #[serde(skip)]
    pub conclusion: Conclusion,
    /// The message that explains a violation, or why the check is undecided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sentence: Option<String>,
    /// What else the user should know, such as what might explain a violation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// The key whose operations are wrong, or too hard to check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The operations whose replies contradict each other, reduced to as few as the check could find.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub contradiction: Vec<usize>,
    /// The lines on which the operations of `contradiction` begin.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<u64>,
    /// Whether `contradiction` is minimal: without any one of its replies, there would be no violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minimal: Option<bool>,
    /// The number of instants at which several clients received replies and called again, so that their order is unknown.
    #[serde(skip_serializing_if = "is_zero")]
    pub coarse_instants: usize,
    /// Whether `order` keeps the order of each client at those instants, too.
    #[serde(skip)]
    pub keeps_client_order: bool,
    /// The anomalies of transactions, the most serious first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<DescribedAnomaly>,
    /// The kind of each of the `anomalies`.
    #[serde(skip)]
    pub phenomena: Vec<Phenomenon>,
    /// The anomalies of a workload: first the violations, then those that are allowed.
    #[serde(skip)]
    pub found: Vec<workloads::Anomaly>,
    /// An order that explains the history, or its longest prefix that can be explained.
    pub order: Vec<usize>,
    /// The operations to show if there is no `contradiction`, or in place of a large one that is not minimal.
    #[serde(skip)]
    pub focus: Vec<usize>,
    /// A suffix for the headline, such as ", no fork".
    #[serde(skip)]
    pub detail: String,
    /// The option that the user can raise to get a verdict: "budget" or "memory".
    #[serde(skip)]
    pub limit: Option<&'static str>,
    /// The evidence that the history is not linearizable.
    #[serde(skip)]
    pub counterexample: Option<Box<Counterexample>>,
    /// A message that lists the acknowledged elements that are missing from the wrong read of a set or list.
    #[serde(skip)]
    pub lost_writes: Option<String>,
}

fn is_zero<T: Default + PartialEq>(count: &T) -> bool {
    *count == T::default()
}

impl Decision {
    /// Returns a violation.
    pub fn violated(sentence: String) -> Self {
        Self { conclusion: Conclusion::Violated, sentence: Some(sentence), ..Self::default() }
    }

    /// Returns the result of a check without a verdict.
    pub fn undecided(why: impl Into<String>) -> Self {
        Self { conclusion: Conclusion::Undecided, sentence: Some(why.into()), ..Self::default() }
    }

    fn holds(order: Vec<usize>) -> Self {
        Self { order, ..Self::default() }
    }

    /// Returns the operations that reports mark as contradicting each other.
    pub fn named_operations(&self) -> Vec<usize> {
        let is_unclear = self.minimal == Some(false) && !self.focus.is_empty()
            || self.contradiction.is_empty() && self.conclusion == Conclusion::Violated;
        match self.anomalies.first() {
            Some(anomaly) => anomaly.transactions.clone(),
            None if is_unclear => self.focus.clone(),
            None => self.contradiction.clone(),
        }
    }
}

/// Runs checks within a budget, and explains their results with the given client names and line numbers.
#[derive(Clone, Copy)]
pub struct Decider<'a> {
    /// The names of the clients.
    pub clients: &'a ClientNames,
    /// The line number of each operation. The slice is empty if the history has no file.
    pub lines: &'a [u64],
    /// Whether times are nanoseconds. If not, they count events.
    pub is_timed: bool,
    /// The limits of a search.
    pub budget: Budget,
    /// Called when a weaker level is known to be violated. A model program may take long to explain that.
    pub on_violation: &'a dyn Fn(),
}

impl<'a> Decider<'a> {
    /// Creates a decider for a history whose times are nanoseconds, and that has no file.
    pub fn new(clients: &'a ClientNames, budget: Budget) -> Self {
        Self { clients, lines: &[], is_timed: true, budget, on_violation: &|| {} }
    }

    /// Checks a history against a model. `history` is mutable because ties between times are broken for the check;
    /// the original times are restored afterwards.
    pub fn decide<M: Model>(
        &self,
        model: &M,
        history: &mut [Operation<M::Input, M::Output>],
        level: Consistency,
    ) -> Decision {
        if level == Consistency::Linearizable {
            return self.linearizable(model, history);
        }
        let refined = crate::refine(history);
        let mut decision = match level {
            Consistency::Sessions(guarantees) => self.sessions(model, history, guarantees),
            Consistency::Convergence => self.convergence(&Modelled::new(model, history)),
            Consistency::ForkLinearizable => self.forks(model, history),
            _ => self.sequential(model, history),
        };
        // The other levels do not depend on real time.
        if matches!(level, Consistency::Convergence | Consistency::ForkLinearizable) {
            decision.coarse_instants = refined.coarse;
        }
        refined.restore(history);
        decision
    }

    /// Returns an [`Explainer`] that uses this decider's client names and unit of time.
    pub fn explainer<'h, M: Model>(
        &self,
        model: &'h M,
        history: &'h [Operation<M::Input, M::Output>],
    ) -> Explainer<'h, M> {
        let clock = if self.is_timed { Clock::Nanoseconds } else { Clock::Events };
        Explainer::new(model, history).clock(clock).clients(self.clients.clone())
    }

    fn line(&self, index: usize) -> u64 {
        self.lines.get(index).copied().unwrap_or(NO_LINE)
    }

    /// Returns "line 7", or "operation 6" without a file.
    fn place(&self, index: usize) -> String {
        match self.line(index) {
            NO_LINE => format!("operation {index}"),
            line => format!("line {line}"),
        }
    }

    /// Returns the violation that these operations show.
    fn contradiction(&self, sentence: String, operations: Vec<usize>) -> Decision {
        let lines = operations.iter().map(|index| self.line(*index)).collect();
        Decision { lines, contradiction: operations, ..Decision::violated(sentence) }
    }

    /// Returns the result of a search that has ended without a verdict.
    fn stopped(&self, why: Why, explored: u64) -> Decision {
        let limited = |limit| Decision { limit: Some(limit), ..Decision::undecided(why.after(explored)) };
        Decision::undecided(match why {
            Why::States => return limited("budget"),
            Why::Memo => return limited("memory"),
            Why::Malformed { operation } => {
                let place = self.place(operation);
                format!("{place} returned before it was called; all times must come from one clock")
            }
            Why::Overlapping { operations } => {
                format!(
                    "{} are of one client and overlap, so their order is unknown",
                    self.places(operations)
                )
            }
            Why::TooWide { .. } => why.to_string(),
        })
    }

    /// Returns "lines 3 and 7", or "operations 2 and 6" without a file.
    fn places(&self, [one, other]: [usize; 2]) -> String {
        match self.line(one) {
            NO_LINE => format!("operations {one} and {other}"),
            line => format!("lines {line} and {}", self.line(other)),
        }
    }
}

/// Adds the line number to the description of an operation, if it has one.
pub fn with_line(operation: String, line: u64) -> String {
    if line == NO_LINE { operation } else { format!("{operation} (line {line})") }
}

/// Returns a number of things with its unit: "1 operation", "7 transactions, 2 of unknown outcome".
pub fn count(unit: &str, count: usize, unknown: usize) -> String {
    let plural = if count == 1 { "" } else { "s" };
    match unknown {
        0 => format!("{count} {unit}{plural}"),
        unknown => format!("{count} {unit}{plural}, {unknown} of unknown outcome"),
    }
}
