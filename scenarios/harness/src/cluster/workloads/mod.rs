//! The workloads whose histories are [records](super::records), and what their checks share.

mod custom;
mod logs;
mod store;
mod transactions;
mod weak;

use serde_json::json;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{self, Kind, Operation, Settings};
use stormglass_checker::{ClientNames, Phrase};

pub use self::store::StoreReply;
pub use self::transactions::TxnOp;
pub use self::weak::Consistency;
use super::engine::final_reads::{self, Data, Ledger, READ_BACK_CLAIM};
use super::engine::side_effects::{consequences, explains_phenomenon};
use super::records::{Progress, Record};
use crate::Stage;
use crate::dispute::{Contradiction, Dispute};
use crate::outcome::{Failure, Identity, Verdict, Violation, ViolationKind};
use crate::support::history_file::HistoryNote;

/// The checker's numbers for sessions begin here, above those of the clients.
const FIRST_SESSION: u64 = 1 << 20;

/// The most operations that the witness of an anomaly lists.
const MAX_LISTED: usize = 8;

impl<Op, Reply> Record<Op, Reply> {
    fn call_ns(&self) -> u64 {
        self.called_at.as_nanos() as u64
    }

    fn end_ns(&self) -> u64 {
        self.ended_at.unwrap_or_default().as_nanos() as u64
    }

    /// Returns the checker's number for its session. An operation in flight has a session of its own.
    fn session_number(&self) -> u64 {
        FIRST_SESSION + self.session.map_or(2 * self.client + 1, |session| 2 * session)
    }

    /// Returns its line in an export, with its session as the client.
    fn line(&self, mut fields: serde_json::Value) -> String {
        let session =
            self.session.map(|number| format!("{}{number}", HistoryNote::SESSION)).unwrap_or_default();
        fields["client"] = json!(format!("c{}{session}", self.client));
        fields["call"] = json!(self.call_ns());
        if self.reply.is_some() || self.is_refused {
            fields["return"] = json!(self.end_ns());
        }
        format!("{fields}\n")
    }

    /// Converts it for the checks of models.
    fn typed<I, O>(&self, input: I, output: Option<O>) -> stormglass_checker::Operation<I, O> {
        let mut operation = stormglass_checker::Operation::pending(self.client, input, self.call_ns());
        operation.returned = output.map(|output| stormglass_checker::Returned { at: self.end_ns(), output });
        operation
    }

    /// Converts it for the checks of workloads and of the final reads.
    fn untyped(
        &self,
        name: &str,
        key: Option<Value>,
        value: Value,
        answer: impl FnOnce(&Reply) -> Value,
    ) -> Operation {
        let mut operation = Operation::new(self.client, name, value, self.call_ns());
        (operation.key, operation.is_final) = (key, self.is_final);
        match &self.reply {
            Some(reply) => operation.ok(self.end_ns(), answer(reply)),
            None if self.is_refused => operation.failed(self.end_ns()),
            None => operation,
        }
    }
}

fn number(value: u64) -> Value {
    Value::Int(value as i64)
}

fn phrase(verb: &'static str, rest: String) -> Phrase {
    Phrase { verb, past: verb, rest }
}

/// Gives each session the name of its client.
fn session_names<Op, Reply>(history: &[Record<Op, Reply>]) -> ClientNames {
    let mut names = ClientNames::default();
    history.iter().for_each(|record| names.insert(record.session_number(), format!("c{}", record.client)));
    names
}

fn failure(verdict: Verdict, claim: &str, witness: String) -> Failure {
    Failure::new(verdict, Violation::new(ViolationKind::History.name(), claim, witness))
}

fn anomaly(class: &str, claim: &str, witness: String) -> Failure {
    failure(Verdict::Safety, claim, witness).identified_as(Identity::Anomaly { class: class.to_owned() })
}

/// Runs the checker of a workload, and returns a failure for each anomaly that no more serious one explains.
fn check_as(
    stage: &Stage,
    workload: workloads::Workload,
    history: &[Operation],
    settings: &Settings,
    claim: &str,
) -> Vec<Failure> {
    let report = match workloads::check(workload, history, settings) {
        Ok(report) => report,
        Err(error) => {
            return vec![failure(Verdict::Broken, claim, format!("{}: {error}", history[error.operation]))];
        }
    };
    if let workloads::Verdict::Undecided(why) = report.verdict {
        return vec![failure(Verdict::Undecided, claim, why)];
    }
    let found = Vec::from_iter(report.anomalies.iter().filter(|it| it.is_violation));
    if let Some(first) = found.first() {
        keep_dispute(stage, history, first.operations.clone());
    }
    let mut lines = Vec::from_iter(found.iter().map(|it| format!("{}: {}", it.kind, it.sentence)));
    for &index in
        found.iter().filter(|it| it.kind == Kind::NotIsolated).flat_map(|it| &it.operations).take(MAX_LISTED)
    {
        lines.push(format!(
            "T{index} is {}'s {}",
            settings.clients.show(history[index].client),
            history[index]
        ));
    }
    let kinds = Vec::from_iter(found.iter().map(|it| it.kind).filter(|kind| *kind != Kind::NotIsolated));
    let kinds = causes(&kinds, |cause, effect| consequences(cause).contains(&effect)).map(Kind::name);
    let phenomena = causes(&report.phenomena, explains_phenomenon).map(|it| it.name());
    phenomena.chain(kinds).map(|class| anomaly(class, claim, lines.join("\n"))).collect()
}

/// Names these operations in the report, in place of any earlier ones.
fn keep_dispute(stage: &Stage, history: &[Operation], operations: Vec<usize>) {
    stage.keep_dispute(Dispute::of_workload(&Vec::from_iter(history), Contradiction::among(operations)));
}

/// Returns the anomalies that no earlier one explains.
fn causes<T: Copy>(all: &[T], explains: fn(T, T) -> bool) -> impl Iterator<Item = T> {
    (0..all.len())
        .filter(move |at| !all[..*at].iter().any(|cause| explains(*cause, all[*at])))
        .map(|at| all[at])
}

/// Compares the final reads with the acknowledged writes, for a check that allows stale reads.
fn read_back(
    stage: &Stage,
    data: Data,
    history: &[Operation],
    names: &ClientNames,
    progress: Progress,
) -> Option<Failure> {
    if progress == Progress::Unfinished {
        return None;
    }
    let found = final_reads::find(&Ledger::new(data, history), history, names)?;
    let witness = format!("{}: {}", found.kind, found.sentence);
    (found.kind == Kind::Lost || progress == Progress::Overdue).then(|| {
        keep_dispute(stage, history, found.operations);
        anomaly(found.kind.name(), READ_BACK_CLAIM, witness)
    })
}

/// Returns whether a final read lacks an acknowledged write. `history` needs only the operations on its keys.
fn is_behind(data: Data, history: impl Iterator<Item = Operation>, read: &Operation) -> bool {
    let history = Vec::from_iter(history);
    Ledger::new(data, &history).is_behind(&history, read)
}
