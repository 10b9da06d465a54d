//! Gets and puts at the consistency levels below linearizability.

use serde_json::json;
use stormglass_checker::consistency::{self, Guarantee, Sessions};
use stormglass_checker::format::edn::Value;
use stormglass_checker::models::kv::Kv;
use stormglass_checker::workloads::Operation;
use stormglass_checker::{Budget, Explainer, Model, Phrase};

use super::{MAX_LISTED, failure, is_behind, read_back, session_names};
use crate::Stage;
use crate::cluster::engine::final_reads::{Data, WriteOrder};
use crate::cluster::records::{Check, Progress, Record};
use crate::cluster::workload::Checking;
use crate::cluster::{KvOp, Workload};
use crate::dispute::{Contradiction, Dispute};
use crate::outcome::{Failure, Verdict};
use crate::support::history_file::HistoryNote;

/// A consistency level that allows stale reads. A *session* is the operations on one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Consistency {
    /// One order explains all operations, and keeps the order of each session.
    Sequential,
    /// The four guarantees below hold together, with one order of all writes.
    Causal,
    /// A read returns what its session wrote before, or something later.
    ReadYourWrites,
    /// A read returns what its session read before, or something later.
    MonotonicReads,
    /// All see the writes of a session in their order.
    MonotonicWrites,
    /// All see what a session read before what it wrote afterwards.
    WritesFollowReads,
}

type KvRecord = Record<KvOp, Option<String>>;

impl Workload<KvOp, Option<String>> {
    /// Creates the operations of [`kv`](Workload::kv), and checks them at a weaker level. The final reads must still
    /// come to have every acknowledged write.
    pub fn kv_at(level: Consistency) -> Self {
        Workload { checking: Checking::Records(Box::new(level)), ..Workload::kv().distinctive_values() }
    }
}

impl Consistency {
    fn name(self) -> &'static str {
        match self {
            Consistency::Sequential => "sequential",
            Consistency::Causal => "causal",
            Consistency::ReadYourWrites => "read-your-writes",
            Consistency::MonotonicReads => "monotonic-reads",
            Consistency::MonotonicWrites => "monotonic-writes",
            Consistency::WritesFollowReads => "writes-follow-reads",
        }
    }

    fn guarantees(self) -> &'static [Guarantee] {
        match self {
            Consistency::Sequential | Consistency::Causal => &Guarantee::ALL,
            Consistency::ReadYourWrites => &[Guarantee::ReadYourWrites],
            Consistency::MonotonicReads => &[Guarantee::MonotonicReads],
            Consistency::MonotonicWrites => &[Guarantee::MonotonicWrites],
            Consistency::WritesFollowReads => &[Guarantee::WritesFollowReads],
        }
    }

    fn data(self) -> Data {
        Data::Registers(match self {
            Consistency::MonotonicReads | Consistency::WritesFollowReads => WriteOrder::Unknown,
            _ => WriteOrder::Session,
        })
    }

    fn violation(self, stage: &Stage, history: &[KvRecord]) -> Option<Failure> {
        let operations = Vec::from_iter(history.iter().filter(|it| !it.is_refused).map(|record| {
            let mut operation =
                record.typed(record.op.input(), record.reply.clone().map(|it| record.op.output(it)));
            operation.client = record.session_number();
            operation
        }));
        let (model, level) = (Kv::default(), self.name());
        let explainer = Explainer::new(&model, &operations).clients(session_names(history));
        let claim = format!("the history has the consistency level {level}");
        let violated = |why, named| {
            stage.keep_dispute(Dispute::of_model(&model, &operations, Contradiction::among(named)));
            Some(failure(Verdict::Safety, &claim, why))
        };
        // Sequential consistency implies the guarantees, whose violations have the shorter explanations.
        match consistency::sessions(&model, &operations, self.guarantees()) {
            Sessions::Violated(found) => {
                return violated(found.describe(|index| explainer.name(index)), found.operations);
            }
            _ if self == Consistency::Sequential => {}
            Sessions::Hold => return None,
            Sessions::Undecided(why) => return Some(failure(Verdict::Undecided, &claim, why.to_string())),
        }
        match consistency::sequential(&model, &operations, Budget::default()) {
            consistency::Verdict::Holds { .. } => None,
            consistency::Verdict::Undecided { why, .. } => {
                Some(failure(Verdict::Undecided, &claim, why.to_string()))
            }
            consistency::Verdict::Violated { explained, waiting } => {
                let names = Vec::from_iter(
                    waiting.iter().copied().take(MAX_LISTED).map(|index| explainer.name(index)),
                );
                let why = format!(
                    "after {} operations, no session can continue: {}",
                    explained.len(),
                    names.join(", ")
                );
                violated(why, waiting)
            }
        }
    }
}

impl Check<KvOp, Option<String>> for Consistency {
    fn title(&self) -> String {
        format!("the history (kv, {})", self.name())
    }

    fn describe(&self, op: &KvOp, reply: Option<&Option<String>>) -> Phrase {
        Model::describe(&Kv::default(), &op.input(), reply.map(|reply| op.output(reply.clone())).as_ref())
    }

    fn is_behind(&self, history: &[KvRecord], read: usize) -> bool {
        let of_key = history.iter().filter(|record| key_of(record) == key_of(&history[read]));
        is_behind(self.data(), of_key.map(untyped), &untyped(&history[read]))
    }

    fn export(&self, history: &[KvRecord], note: HistoryNote) -> String {
        let line = |record: &KvRecord| {
            record.line(match (&record.op, &record.reply) {
                (KvOp::Put { key, value }, _) => json!({"op": "put", "key": key, "value": value}),
                (KvOp::Get { key }, Some(found)) => json!({"op": "get", "key": key, "output": found}),
                (KvOp::Get { key }, None) => json!({"op": "get", "key": key}),
            })
        };
        let lines = String::from_iter(history.iter().filter(|it| !it.is_refused).map(line));
        note.file(&["--model", "kv", "--level", self.name()].map(String::from), &lines)
    }

    fn check(&self, stage: &Stage, history: &[KvRecord], progress: Progress) -> Option<Vec<Failure>> {
        let operations = Vec::from_iter(history.iter().map(untyped));
        let lost = read_back(stage, self.data(), &operations, &session_names(history), progress);
        Some(self.violation(stage, history).into_iter().chain(lost).collect())
    }
}

fn key_of(record: &KvRecord) -> &str {
    let (KvOp::Get { key } | KvOp::Put { key, .. }) = &record.op;
    key
}

/// Converts an operation for the comparison with the final reads. Writes are ordered by session, and reads count by client.
fn untyped(record: &KvRecord) -> Operation {
    let key = Some(Value::Text(key_of(record).to_owned()));
    let KvOp::Put { value, .. } = &record.op else {
        return record.untyped("get", key, Value::Nil, |found| found.clone().map_or(Value::Nil, Value::Text));
    };
    let mut put = record.untyped("put", key, Value::Text(value.clone()), |_| Value::Nil);
    put.client = record.session_number();
    put
}
