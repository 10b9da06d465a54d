//! The workload of transactions on lists.

use serde_json::json;
use stormglass_checker::Phrase;
use stormglass_checker::format::edn::Value;
use stormglass_checker::transactions::Isolation;
use stormglass_checker::workloads::{self, Operation, Settings};

use super::{check_as, is_behind, number, phrase, read_back, session_names};
use crate::Stage;
use crate::cluster::Workload;
use crate::cluster::built_in::Decoded;
use crate::cluster::engine::Ending;
use crate::cluster::engine::availability::Access;
use crate::cluster::engine::final_reads::Data;
use crate::cluster::engine::generator::{Mix, Op};
use crate::cluster::records::{Check, Progress, Record};
use crate::outcome::Failure;
use crate::support::history_file::HistoryNote;

/// A step of a transaction of [`Workload::transactions`].
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum TxnOp {
    /// Reads a list, the oldest element first. A missing list is empty.
    Read {
        /// The key of the list.
        key: String,
    },
    /// Adds an element at the end of a list.
    Append {
        /// The key of the list.
        key: String,
        /// A number that no other step appends.
        element: u64,
    },
}

type Lists = Vec<Vec<u64>>;

impl Workload<Vec<TxnOp>, Vec<Vec<u64>>> {
    /// Creates transactions of up to four steps on lists that start empty, and checks them at an isolation
    /// [`Level`](crate::checker::transactions::Level). The reply has one list for each read, in their order. A
    /// transaction that has certainly aborted is [`Refused`](crate::cluster::OpError::Refused).
    pub fn transactions(level: impl Into<Isolation>) -> Self {
        let access = |steps: &Vec<TxnOp>| {
            let keys = std::collections::BTreeSet::from_iter(steps.iter().filter_map(|step| match step {
                TxnOp::Append { key, .. } => Some(key.clone()),
                TxnOp::Read { .. } => None,
            }));
            if keys.is_empty() { Access::Read } else { Access::Write(Vec::from_iter(keys)) }
        };
        Workload::recorded(Decoded::new(Mix::ListAppend, decode), access, level.into()).distinctive_values()
    }
}

fn decode(op: Op) -> Vec<TxnOp> {
    let Op::Txn(steps) = op else { unreachable!("{op:?} is no transaction") };
    let step = |step: &serde_json::Value| match (format!("k{}", step[1]), step[2].as_u64()) {
        (key, Some(element)) => TxnOp::Append { key, element },
        (key, None) => TxnOp::Read { key },
    };
    steps.as_array().into_iter().flatten().map(step).collect()
}

impl Check<Vec<TxnOp>, Lists> for Isolation {
    fn title(&self) -> String {
        format!("the history (list-append, {self})")
    }

    fn describe(&self, steps: &Vec<TxnOp>, reply: Option<&Lists>) -> Phrase {
        phrase("txn", encode(steps, reply.map_or(&[], Vec::as_slice)).to_json().replace('"', ""))
    }

    fn accept(&self, steps: &Vec<TxnOp>, reply: &Lists) -> Result<Ending, &'static str> {
        let reads = steps.iter().filter(|step| matches!(step, TxnOp::Read { .. })).count();
        if reply.len() == reads { Ok(Ending::Answered) } else { Err("one list for each read") }
    }

    fn is_behind(&self, history: &[Record<Vec<TxnOp>, Lists>], read: usize) -> bool {
        is_behind(
            Data::Elements,
            history.iter().filter(|it| !it.is_final).map(untyped),
            &untyped(&history[read]),
        )
    }

    fn export(&self, history: &[Record<Vec<TxnOp>, Lists>], note: HistoryNote) -> String {
        let line = |record: &Record<Vec<TxnOp>, Lists>| {
            let steps = encode(&record.op, record.reply.as_deref().unwrap_or_default()).to_json();
            let steps: serde_json::Value = serde_json::from_str(&steps).expect("`to_json` returns JSON");
            let outcome = match record.reply {
                Some(_) => "ok",
                None if record.is_refused => "fail",
                None => "info",
            };
            record.line(json!({"txn": steps, "type": outcome}))
        };
        let arguments = ["--model", "list-append", "--level", self.name()].map(String::from);
        note.file(&arguments, &String::from_iter(history.iter().map(line)))
    }

    fn check(
        &self,
        stage: &Stage,
        history: &[Record<Vec<TxnOp>, Lists>],
        progress: Progress,
    ) -> Option<Vec<Failure>> {
        let (mut operations, mut settings) =
            (Vec::from_iter(history.iter().map(untyped)), Settings::default());
        (settings.level, settings.clients) = (*self, session_names(history));
        let lost = read_back(stage, Data::Elements, &operations, &settings.clients, progress);
        operations
            .iter_mut()
            .zip(history)
            .for_each(|(operation, record)| operation.client = record.session_number());
        let claim = format!("the transactions have the isolation level {self}");
        Some(
            check_as(stage, workloads::Workload::TxnListAppend, &operations, &settings, &claim)
                .into_iter()
                .chain(lost)
                .collect(),
        )
    }
}

fn untyped(record: &Record<Vec<TxnOp>, Lists>) -> Operation {
    record.untyped("txn", None, encode(&record.op, &[]), |lists| encode(&record.op, lists))
}

fn encode(steps: &[TxnOp], lists: &[Vec<u64>]) -> Value {
    let mut lists = lists.iter().map(|list| Value::List(list.iter().copied().map(number).collect()));
    let step = |verb: &str, key: &String, value| {
        Value::List(vec![Value::Text(verb.into()), Value::Text(key.clone()), value])
    };
    let steps = steps.iter().map(|op| match op {
        TxnOp::Read { key } => step("r", key, lists.next().unwrap_or(Value::Nil)),
        TxnOp::Append { key, element } => step("append", key, number(*element)),
    });
    Value::List(steps.collect())
}
