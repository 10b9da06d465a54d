//! Isolation levels of transactions: the anomalies that break them, and the cycles that show them.

use super::{Decider, Decision, NO_LINE};
use crate::sort::CollectByInsert;
use crate::transactions::{self, Dependency, Initial, Isolation, Status, Step, Transaction, Verdict, Why};
use serde::Serialize;
use std::collections::BTreeSet;

/// The maximum number of reads and writes that the description of one transaction lists.
const MAX_STEPS: usize = 12;

/// An anomaly of transactions.
#[derive(Clone, Serialize)]
pub struct DescribedAnomaly {
    /// The usual name, such as `G-single`.
    pub name: String,
    /// A description.
    pub sentence: String,
    /// The transactions that take part.
    pub transactions: Vec<usize>,
    /// The lines on which they begin.
    pub lines: Vec<u64>,
    /// The edges of the dependency cycle in order, such as T1 -> T2 and T2 -> T1. Some anomalies have no cycle.
    pub cycle: Vec<Edge>,
}

/// The reason why the transaction `from` stands before `to`.
#[derive(Clone, Serialize)]
#[expect(missing_docs, reason = "the fields are those of a `Step`")]
pub struct Edge {
    pub from: usize,
    pub to: usize,
    dependency: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    pub sentence: String,
}

impl Decider<'_> {
    /// Decides a history of transactions.
    pub fn transactions(&self, initial: &Initial, history: &[Transaction], level: Isolation) -> Decision {
        let found = match transactions::check_from(initial, history, level, self.budget) {
            Verdict::Holds { order } => return Decision::holds(order),
            Verdict::Undecided { why, .. } => {
                let limit = matches!(why, Why::States | Why::RepeatedWrite { .. }).then_some("budget");
                return Decision { limit, ..Decision::undecided(why.to_string()) };
            }
            Verdict::Violated { anomalies } => anomalies,
        };
        let anomalies = Vec::from_iter(found.iter().map(|anomaly| self.described(anomaly, history)));
        let sentence = self.sentence(&anomalies, history);
        Decision {
            phenomena: found.iter().map(|anomaly| anomaly.phenomenon).collect(),
            detail: anomalies.iter().flat_map(|anomaly| [", ", &anomaly.name]).collect(),
            anomalies,
            ..Decision::violated(sentence)
        }
    }

    fn described(&self, anomaly: &transactions::Anomaly, history: &[Transaction]) -> DescribedAnomaly {
        let edge = |&Step { from, to, dependency, ref key, ref sentence }| Edge {
            from,
            to,
            dependency: match dependency {
                Dependency::WriteWrite => "ww",
                Dependency::WriteRead => "wr",
                Dependency::ReadWrite => "rw",
                Dependency::Process => "process",
                Dependency::RealTime => "realtime",
            },
            key: key.as_ref().map(ToString::to_string),
            sentence: match dependency {
                // The sentence of the step has only the number of the client.
                Dependency::Process => {
                    format!("{} ran T{from} before T{to}", self.clients.show(history[from].client))
                }
                Dependency::RealTime if !self.is_timed => format!("T{from} returned before T{to} began"),
                _ => sentence.clone(),
            },
        };
        let cycle: Vec<Edge> = anomaly.cycle.iter().map(edge).collect();
        let reasons: Vec<&str> = cycle.iter().map(|edge| edge.sentence.as_str()).collect();
        DescribedAnomaly {
            name: anomaly.name(),
            sentence: if cycle.is_empty() { anomaly.sentence.clone() } else { reasons.join("; ") },
            lines: anomaly.transactions.iter().map(|txn| self.line(*txn)).collect(),
            transactions: anomaly.transactions.clone(),
            cycle,
        }
    }

    /// Describes each anomaly, a cycle edge by edge, and then the transactions that take part.
    fn sentence(&self, anomalies: &[DescribedAnomaly], history: &[Transaction]) -> String {
        let mut lines = Vec::new();
        for DescribedAnomaly { name, sentence, cycle, .. } in anomalies {
            let of_cycle = "each transaction must come before the next, and the last before the first";
            lines.push(format!("{name}: {}", if cycle.is_empty() { sentence } else { of_cycle }));
            for Edge { from, to, dependency, sentence, .. } in cycle {
                lines.push(format!("  T{from} -> T{to}  {dependency:<8}  {sentence}"));
            }
        }
        lines.push("where".to_owned());
        let involved: BTreeSet<usize> = anomalies.iter().flat_map(|it| &it.transactions).collect_by_insert();
        for txn in involved {
            let line =
                if self.line(txn) == NO_LINE { String::new() } else { format!(" is {}", self.place(txn)) };
            let client = self.clients.show(history[txn].client);
            lines.push(format!("  T{txn}{line}: {client} {}", in_words(&history[txn])));
        }
        lines.join("\n")
    }
}

/// Returns what a transaction did: "read x = [1 2], appended 3 to x".
pub fn in_words(transaction: &Transaction) -> String {
    let mut ops: Vec<String> = transaction.ops.iter().take(MAX_STEPS).map(ToString::to_string).collect();
    if transaction.ops.len() > MAX_STEPS {
        ops.push(format!("{} more", transaction.ops.len() - MAX_STEPS));
    }
    let ended = match transaction.status {
        Status::Ok => "",
        Status::Fail => "; it aborted",
        Status::Unknown => "; its outcome is unknown",
    };
    format!("{}{ended}", ops.join(", "))
}
