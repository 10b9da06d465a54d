//! Histories of transactions: isolation levels, the anomalies that break them, and the cycles that show them.

use std::collections::BTreeSet;

use stormglass_checker::CollectByInsert;
use stormglass_checker::format::Imported;
use stormglass_checker::transactions::{
    self, Dependency, Keys, Op, Recorded, Status, Verdict, Why, check_from,
};

use super::Level;
use super::initial_reads::Problem;
use super::result::{Anomaly, Edge, FileResult, count};
use super::source::{Content, NO_LINE};
use super::stage::Stage;
use super::supervisor::{Message, tell};
use super::{AnomalyClass, CheckError, CheckSpec, Source, earlier_values, initial_reads, page};

/// The most micro-operations of a transaction that are shown.
const MOST: usize = 12;

impl CheckSpec {
    pub(super) fn transactions(&self, keys: Keys, source: Source<'_>) -> Result<FileResult, CheckError> {
        let file = source.name();
        let level = self.level();
        let isolation = level.isolation().expect("the level was validated");
        let mut imported = match source.open() {
            Content::Text(input) => self.options().read_transactions(file, keys, input)?,
            Content::Objects(objects) => self.options().read_transaction_objects(keys, objects)?,
        };
        self.name_clients(&mut imported.clients);
        source.hide_lines(&mut imported.history.lines);
        let history = &mut imported.history.transactions;
        let number = history.len();
        if history.is_empty() {
            return Err(CheckError::Empty(
                "expected transactions that committed; there is none in it".to_owned(),
            ));
        }
        let has_commit = history.iter().any(|it| it.status == Status::Ok && !it.ops.is_empty());
        let missing_evidence = missing_evidence(history);
        let unknown = history.iter().filter(|transaction| transaction.status == Status::Unknown).count();
        let size = count("transaction", number, unknown);
        self.report_read(number, unknown, &size);
        // Collect the transactions for the HTML report before the initial state is removed from the
        // reads, so that the report matches the file.
        let drawn = self.wants_page.then(|| page::transactions(&imported));
        let apply = |initial| initial_reads::apply(initial, keys, &mut imported.history);
        let mut result = match self.initial.as_ref().map(apply).transpose().map(Option::unwrap_or_default) {
            _ if !has_commit => {
                FileResult::without_success(file, level, "transaction with a read or a write")
            }
            Err(Problem::Violated(sentence)) => FileResult::violated(file, level, sentence),
            Err(Problem::Unusable(expected)) => return Err(CheckError::Initial(expected)),
            Ok(initial) => {
                match check_from(&initial, &imported.history.transactions, isolation, self.budget()) {
                    Verdict::Holds { order } => FileResult::holds(file, level, order),
                    Verdict::Undecided { why, .. } => {
                        let limit =
                            matches!(why, Why::States | Why::RepeatedWrite { .. }).then_some("budget");
                        FileResult { limit, ..FileResult::undecided(file, level, why.to_string()) }
                    }
                    Verdict::Violated { anomalies } => {
                        tell(&Message::Reached(Stage::Explaining { key: None }));
                        let mut result = violated(file, level, &anomalies, &imported);
                        if self.initial.is_none() {
                            result.remarks.extend(earlier_values::hint(keys, isolation, &imported.history));
                        }
                        result
                    }
                }
            }
        };
        result.remark = format!("{size}{}", result.remark);
        (result.operations, result.unknown_outcomes) = (number, unknown);
        result.remarks.extend(imported.remarks);
        result.missing_evidence = missing_evidence.map(str::to_owned);
        result.format = Some(imported.history.format.to_string());
        result.page =
            drawn.map(|operations| self.page(level, imported.history.timed, operations, &imported.nemesis));
        Ok(result)
    }
}

/// Returns why the committed transactions could not have shown a lost write, if they could not.
fn missing_evidence(history: &[transactions::Transaction]) -> Option<&'static str> {
    let (mut read, mut written) = (std::collections::BTreeSet::new(), std::collections::BTreeSet::new());
    for op in history.iter().filter(|it| it.status == Status::Ok).flat_map(|it| &it.ops) {
        let (key, own, other) = match op {
            Op::Append { key, .. } | Op::Write { key, .. } => (key, &mut written, &read),
            Op::Read { key, .. } => (key, &mut read, &written),
        };
        if other.contains(key) {
            return None;
        }
        own.insert(key);
    }
    if read.is_empty() {
        Some(super::weakness::NO_READ)
    } else {
        (!written.is_empty()).then_some(super::weakness::KEYS_UNREAD)
    }
}

fn violated(
    file: &str,
    level: Level,
    anomalies: &[transactions::Anomaly],
    imported: &Imported<Recorded>,
) -> FileResult {
    let classes = anomalies.iter().map(|anomaly| AnomalyClass::Isolation(anomaly.phenomenon)).collect();
    let names: Vec<String> = anomalies.iter().map(transactions::Anomaly::name).collect();
    let anomalies: Vec<Anomaly> = anomalies.iter().map(|anomaly| described(anomaly, imported)).collect();
    let sentence = sentence(&anomalies, imported);
    let remark = format!(", {}", names.join(", "));
    FileResult { anomalies, remark, classes, ..FileResult::violated(file, level, sentence) }
}

fn described(anomaly: &transactions::Anomaly, imported: &Imported<Recorded>) -> Anomaly {
    let recorded = &imported.history;
    let edges = anomaly.cycle.iter().map(|step| Edge {
        from: step.from,
        to: step.to,
        dependency: match step.dependency {
            Dependency::WriteWrite => "ww",
            Dependency::WriteRead => "wr",
            Dependency::ReadWrite => "rw",
            Dependency::Process => "process",
            Dependency::RealTime => "realtime",
        },
        key: step.key.as_ref().map(ToString::to_string),
        sentence: match step.dependency {
            // Describe this dependency here to show the client's name. The checker crate knows only
            // its number.
            Dependency::Process => {
                let client = imported.clients.show(recorded.transactions[step.from].client);
                format!("{client} ran T{} before T{}", step.from, step.to)
            }
            Dependency::RealTime if !recorded.timed => {
                format!("T{} returned before T{} began", step.from, step.to)
            }
            _ => step.sentence.clone(),
        },
    });
    let cycle: Vec<Edge> = edges.collect();
    let reasons: Vec<&str> = cycle.iter().map(|edge| edge.sentence.as_str()).collect();
    Anomaly {
        name: anomaly.name(),
        sentence: if cycle.is_empty() { anomaly.sentence.clone() } else { reasons.join("; ") },
        lines: anomaly.transactions.iter().map(|txn| recorded.lines[*txn]).collect(),
        transactions: anomaly.transactions.clone(),
        cycle,
    }
}

/// Describes each anomaly, a cycle edge by edge, and then the transactions that take part.
fn sentence(anomalies: &[Anomaly], imported: &Imported<Recorded>) -> String {
    let mut lines = Vec::new();
    for anomaly in anomalies {
        match &anomaly.cycle[..] {
            [] => lines.push(format!("{}: {}", anomaly.name, anomaly.sentence)),
            cycle => {
                lines.push(format!(
                    "{}: each transaction must come before the next, and the last before the first",
                    anomaly.name
                ));
                lines.extend(cycle.iter().map(|step| {
                    format!("  T{} -> T{}  {:<8}  {}", step.from, step.to, step.dependency, step.sentence)
                }));
            }
        }
    }
    lines.push("where".to_owned());
    let involved: BTreeSet<usize> =
        anomalies.iter().flat_map(|anomaly| anomaly.transactions.iter().copied()).collect_by_insert();
    lines.extend(involved.into_iter().map(|txn| transaction(txn, imported)));
    lines.join("\n")
}

/// Returns a transaction in words: "  T3 is line 7: c1 read x = [1 2], appended 3 to x"
fn transaction(txn: usize, imported: &Imported<Recorded>) -> String {
    let transaction = &imported.history.transactions[txn];
    let location = match imported.history.lines[txn] {
        NO_LINE => String::new(),
        line => format!(" is line {line}"),
    };
    let client = imported.clients.show(transaction.client);
    format!("  T{txn}{location}: {client} {}", in_words(transaction))
}

/// Returns what a transaction did: "read x = [1 2], appended 3 to x".
pub(super) fn in_words(transaction: &transactions::Transaction) -> String {
    let mut ops: Vec<String> = transaction.ops.iter().take(MOST).map(ToString::to_string).collect();
    if transaction.ops.len() > MOST {
        ops.push(format!("{} more", transaction.ops.len() - MOST));
    }
    let ended = match transaction.status {
        Status::Ok => "",
        Status::Fail => "; it aborted",
        Status::Unknown => "; its outcome is unknown",
    };
    format!("{}{ended}", ops.join(", "))
}
