//! The result of a checker in a form that all checkers share, and its conversion to failures.

use serde::{Deserialize, Serialize};
use stormglass_checker::{
    self as checker, Budget, ClientNames, Counterexample, Explainer, Model, describe_lost_writes,
};

use super::{AnomalyClass, CheckRules, FoundAnomaly, IndexedOp, ServerDisks, symptoms};
use crate::outcome::Failure;

/// What a checker has found.
#[derive(Default)]
pub struct Decision {
    pub conclusion: CheckVerdict,
    /// The classes of the violations, the most serious first, if the checker has classes.
    pub classes: Vec<AnomalyClass>,
    /// The anomalies that are no violation.
    pub allowed: Vec<FoundAnomaly>,
    /// What might explain a violation.
    pub remarks: Vec<String>,
    /// The evidence of a violation.
    pub contradiction: Contradiction,
    /// All operations, reduced to reads and writes of values. It is empty unless linearizability is violated.
    pub entries: Vec<IndexedOp>,
}

#[derive(Default)]
pub enum CheckVerdict {
    #[default]
    Holds,
    Undecided(String),
    Violated(String),
    /// The checker has a failure in its own words, such as that of an invalid operation.
    Failed(Box<Failure>),
}

impl From<CheckVerdict> for Decision {
    fn from(conclusion: CheckVerdict) -> Decision {
        Decision { conclusion, ..Decision::default() }
    }
}

impl Decision {
    /// Returns a failure for each symptom or independent anomaly. Reads from the time `final_from` on are final.
    pub(crate) fn failures(
        &self,
        rules: &CheckRules,
        final_from: Option<u64>,
        disks: &ServerDisks,
    ) -> Vec<Failure> {
        let Decision { conclusion, classes, remarks, entries, .. } = self;
        let with_remarks =
            |text: &String| remarks.iter().fold(text.clone(), |text, remark| text + "\n" + remark);
        match conclusion {
            CheckVerdict::Holds => Vec::new(),
            CheckVerdict::Failed(failure) => vec![(**failure).clone()],
            CheckVerdict::Undecided(why) => vec![rules.undecided(&with_remarks(why))],
            CheckVerdict::Violated(why) if rules.claims_linearizability() => {
                symptoms::split(rules.violated(&with_remarks(why)), entries, final_from, disks)
            }
            CheckVerdict::Violated(why) => {
                let witness = rules
                    .beyond_jepsen(classes)
                    .iter()
                    .fold(with_remarks(why), |text, line| text + "\n" + line);
                rules.violated(&witness).split(AnomalyClass::signatures(classes))
            }
        }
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

/// Checks that a history is linearizable. The witness of a violation begins with the writes that were lost, if any.
pub(crate) fn linearizability<M: Model>(
    model: &M,
    history: &[checker::Operation<M::Input, M::Output>],
    clients: &ClientNames,
    budget: Budget,
) -> Decision {
    let verdict = checker::check(model, history, budget);
    // The checker may have captured the history for `--history`, whose file should name the clients.
    checker::export::name_clients(clients);
    match verdict {
        checker::Verdict::Linearizable { .. } => Decision::default(),
        checker::Verdict::Undecided { explored, why } => CheckVerdict::Undecided(why.after(explored)).into(),
        checker::Verdict::NotLinearizable(found) => {
            let lost = describe_lost_writes(model, history, found.culprit).map(|line| line + "\n");
            let sentence = Explainer::new(model, history).clients(clients.clone()).explain(&found);
            Decision {
                conclusion: CheckVerdict::Violated(lost.unwrap_or_default() + &sentence),
                contradiction: Contradiction::of(&found),
                entries: IndexedOp::all_of(model, history),
                ..Decision::default()
            }
        }
    }
}
