//! The decision of a checker, and its conversion to failures.

use serde::{Deserialize, Serialize};
use stormglass_checker::decide::{Conclusion, Decision};
use stormglass_checker::{self as checker, Counterexample, Model};

use super::{AnomalyClass, CheckRules, IndexedOp, ServerDisks, symptoms};
use crate::outcome::Failure;

/// What a checker has found.
#[derive(Default)]
pub struct Checked {
    pub decision: Decision,
    /// All operations, reduced to reads and writes of values. It is empty unless linearizability is violated.
    pub entries: Vec<IndexedOp>,
}

impl From<Decision> for Checked {
    fn from(decision: Decision) -> Checked {
        Checked { decision, entries: Vec::new() }
    }
}

impl Checked {
    /// Joins a decision with the history of a model that it is about.
    pub fn of<M: Model>(
        decision: Decision,
        model: &M,
        history: &[checker::Operation<M::Input, M::Output>],
    ) -> Checked {
        let entries = IndexedOp::all_of(model, if decision.counterexample.is_some() { history } else { &[] });
        Checked { decision, entries }
    }

    /// Returns a failure for each symptom or independent anomaly. Reads from the time `final_from` on are final.
    pub(crate) fn failures(
        &self,
        rules: &CheckRules,
        final_from: Option<u64>,
        disks: &ServerDisks,
    ) -> Vec<Failure> {
        let decision = &self.decision;
        let advice = rules.beyond_jepsen(decision);
        let lines =
            decision.lost_writes.iter().chain(&decision.sentence).chain(&decision.remarks).chain(&advice);
        let witness = Vec::from_iter(lines.map(String::as_str)).join("\n");
        match decision.conclusion {
            Conclusion::Holds => Vec::new(),
            Conclusion::Undecided => vec![rules.undecided(&witness)],
            Conclusion::Violated if rules.claims_linearizability() => {
                symptoms::split(rules.violated(&witness), &self.entries, final_from, disks)
            }
            Conclusion::Violated => rules.violated(&witness).split(AnomalyClass::signatures(decision)),
        }
    }

    /// Returns the evidence of a violation.
    pub(crate) fn contradiction(&self) -> Option<Contradiction> {
        let decision = &self.decision;
        let culprit = decision.counterexample.as_ref().map(|found| found.culprit);
        let headline = decision.lost_writes.as_ref().or(decision.sentence.as_ref())?;
        (decision.conclusion == Conclusion::Violated).then(|| {
            let named = Contradiction::among(decision.named_operations());
            Contradiction { order: decision.order.clone(), culprit, ..named }.with_headline_of(headline)
        })
    }
}

/// The operations that a checker cites as the evidence of a violation, as indices into the checked history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[doc(hidden)]
pub struct Contradiction {
    pub operations: Vec<usize>,
    /// The operations that the checker could still explain, in a valid order.
    pub order: Vec<usize>,
    /// The operation whose result cannot be explained, if the check singles one out.
    pub culprit: Option<usize>,
    /// The first line of the witness. A report prefers to follow a value that it quotes.
    #[serde(skip)]
    pub headline: String,
}

impl Contradiction {
    pub fn among(operations: Vec<usize>) -> Contradiction {
        Contradiction { operations, ..Contradiction::default() }
    }

    pub fn of(found: &Counterexample) -> Contradiction {
        let Counterexample { operations, explained: order, culprit, .. } = found.clone();
        Contradiction { operations, order, culprit: Some(culprit), headline: String::new() }
    }

    pub(crate) fn with_headline_of(self, witness: &str) -> Contradiction {
        Contradiction { headline: witness.lines().next().unwrap_or_default().to_owned(), ..self }
    }
}
