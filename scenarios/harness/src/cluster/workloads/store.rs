//! The workload of a key/value store that offers more than get and put.

use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_checker::format::jsonl;
use stormglass_checker::models::kv::{Input, Kv, Output};
use stormglass_checker::{Model, Operation, Phrase};

use super::phrase;
use crate::cluster::Workload;
use crate::cluster::engine::Ending;
use crate::cluster::engine::availability::{Access, Task};
use crate::cluster::engine::generator::Bias;
use crate::cluster::engine::large_values::abbreviate;
use crate::cluster::engine::store::{Feature, RARE, SCAN_CLAIM, Store, StoreOp, remark_on_parts, stray_key};
use crate::cluster::engine::values::Values;
use crate::cluster::records::{Check, Progress, Record};
use crate::cluster::workload::Generate;
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};
use crate::support::history_file::HistoryNote;
use crate::{History, Stage};

/// The reply to a [`StoreOp`]. `into` converts the content of each variant to it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub enum StoreReply {
    /// Acknowledges a put, a delete, an append or a clear, as any other reply does.
    Done,
    /// The reply to a get.
    Value(Option<String>),
    /// The reply to a compare-and-set.
    Swapped(bool),
    /// The keys and values that a scan has found.
    Entries(Vec<(String, String)>),
}

impl From<()> for StoreReply {
    fn from((): ()) -> Self {
        StoreReply::Done
    }
}

impl From<Option<String>> for StoreReply {
    fn from(value: Option<String>) -> Self {
        StoreReply::Value(value)
    }
}

impl From<bool> for StoreReply {
    fn from(is_swapped: bool) -> Self {
        StoreReply::Swapped(is_swapped)
    }
}

impl From<Vec<(String, String)>> for StoreReply {
    fn from(entries: Vec<(String, String)>) -> Self {
        StoreReply::Entries(entries)
    }
}

type StoreRecord = Record<StoreOp, StoreReply>;

impl Workload<StoreOp, StoreReply> {
    /// Creates gets, puts and the operations of these features, on a key/value store that starts empty. Each seed uses
    /// some of the features.
    ///
    /// Each key must be linearizable. A scan or a clear need not be atomic across keys.
    pub fn store(supports: impl IntoIterator<Item = Feature>) -> Self {
        let access = |op: &StoreOp| match op {
            StoreOp::Get { .. } | StoreOp::Scan { .. } => Access::Read,
            _ => Access::Write(Vec::from_iter(key_of(op).cloned())),
        };
        Workload::recorded(Store::new(Vec::from_iter(supports), Values::Distinctive), access, Kv::default())
    }
}

/// Returns the name of a key. Names have the order of their numbers.
fn name(key: u64) -> String {
    format!("k{key:06}")
}

fn number_of(name: &str) -> Option<u64> {
    name.strip_prefix('k')?.parse().ok()
}

fn range(from: &str, to: &str) -> Option<Range<u64>> {
    let range = number_of(from)?..number_of(to)?;
    (name(range.start) == from && name(range.end) == to).then_some(range)
}

fn key_of(op: &StoreOp) -> Option<&String> {
    use StoreOp::*;
    match op {
        Get { key } | Put { key, .. } | Delete { key } | Cas { key, .. } | Append { key, .. } => Some(key),
        Scan { .. } | Clear => None,
    }
}

fn named(op: StoreOp<u64>) -> StoreOp {
    use StoreOp::*;
    match op {
        Get { key } => Get { key: name(key) },
        Put { key, value } => Put { key: name(key), value },
        Delete { key } => Delete { key: name(key) },
        Cas { key, from, value } => Cas { key: name(key), from, value },
        Append { key, value } => Append { key: name(key), value },
        Scan { from, to } => Scan { from: name(from), to: name(to) },
        Clear => Clear,
    }
}

impl Generate<StoreOp, StoreReply> for Store {
    fn next(&mut self, _: &str, random: u64, bias: Bias) -> StoreOp {
        named(self.next(random, bias))
    }

    fn probe(&mut self, task: &Task, random: u64) -> Option<StoreOp> {
        let task = match task {
            Task::WriteKey(key) => Task::WriteKey(number_of(key)?.to_string()),
            other => other.clone(),
        };
        self.probe(&task, random).map(named)
    }

    fn note_unknown(&mut self) {
        self.note_unknown();
    }

    fn final_reads(&self) -> Vec<StoreOp> {
        self.final_reads().into_iter().map(named).collect()
    }
}

impl Check<StoreOp, StoreReply> for Kv {
    fn title(&self) -> String {
        "the history (kv, linearizable)".to_owned()
    }

    fn describe(&self, op: &StoreOp, reply: Option<&StoreReply>) -> Phrase {
        if let Some(key) = key_of(op) {
            return Model::describe(
                self,
                &input(op, key),
                reply.map(|reply| output(op, reply, key)).as_ref(),
            );
        }
        match (op, reply) {
            (StoreOp::Scan { from, to }, Some(StoreReply::Entries(entries))) => {
                let entries = Vec::from_iter(
                    entries.iter().map(|(key, value)| format!("{key}: {}", abbreviate(value))),
                );
                phrase("scan", format!("{from}..{to} = [{}]", entries.join(", ")))
            }
            (StoreOp::Scan { from, to }, _) => phrase("scan", format!("{from}..{to}")),
            _ => phrase("clear", "all keys".to_owned()),
        }
    }

    fn rare(&self) -> &'static [&'static str] {
        RARE
    }

    fn accept(&self, op: &StoreOp, reply: &StoreReply) -> Result<Ending, &'static str> {
        match (op, reply) {
            (StoreOp::Scan { from, to }, _) if range(from, to).is_none() => {
                Err("for a range of generated keys")
            }
            (StoreOp::Cas { .. }, StoreReply::Swapped(false)) => Ok(Ending::Declined),
            (StoreOp::Get { .. }, StoreReply::Value(_))
            | (StoreOp::Cas { .. }, StoreReply::Swapped(true))
            | (StoreOp::Scan { .. }, StoreReply::Entries(_)) => Ok(Ending::Answered),
            (StoreOp::Get { .. }, _) => Err("`StoreReply::Value`"),
            (StoreOp::Cas { .. }, _) => Err("`StoreReply::Swapped`"),
            (StoreOp::Scan { .. }, _) => Err("`StoreReply::Entries`"),
            _ => Ok(Ending::Answered),
        }
    }

    fn export(&self, history: &[StoreRecord], mut note: HistoryNote) -> String {
        let mut lines = Vec::new();
        jsonl::write::<Kv>(&mut lines, &parts(history)).expect("writing to memory cannot fail");
        // Linearizability covers the final reads.
        note.final_reads.clear();
        note.extra_entry = history.iter().find_map(check_scan).map(|failure| failure.violation.witness);
        note.file(&["--model", "kv"].map(String::from), &String::from_utf8_lossy(&lines))
    }

    fn check(&self, stage: &Stage, history: &[StoreRecord], _: Progress) -> Option<Vec<Failure>> {
        let parts = parts(history);
        let calls = Vec::from_iter(parts.iter().map(|part| part.call));
        let final_from = history.iter().find(|record| record.is_final).map(Record::call_ns);
        let mut remark = None;
        let mut failures = History::of(*self, parts).check(final_from, |dispute| {
            remark = remark_on_parts(&dispute.named.operations, &calls);
            stage.keep_dispute(dispute);
        });
        failures
            .iter_mut()
            .for_each(|it| it.violation.witness.extend(remark.map(|remark| format!("\n{remark}"))));
        failures.extend(history.iter().find_map(check_scan));
        Some(failures)
    }
}

fn parts(history: &[StoreRecord]) -> Vec<Operation<Input, Output>> {
    let keys = BTreeSet::from_iter(history.iter().filter_map(|record| key_of(&record.op)));
    history.iter().filter(|it| !it.is_refused).flat_map(|it| per_key(it, &keys)).collect()
}

/// Returns what an operation does to each key. `all` has the keys of the history.
fn per_key(record: &StoreRecord, all: &BTreeSet<&String>) -> Vec<Operation<Input, Output>> {
    let Record { op, reply, .. } = record;
    let part =
        |key: &String| record.typed(input(op, key), reply.as_ref().map(|reply| output(op, reply, key)));
    match op {
        StoreOp::Scan { from, to } => {
            range(from, to).unwrap_or_default().map(|key| part(&name(key))).collect()
        }
        StoreOp::Clear => all.iter().copied().map(part).collect(),
        _ => Vec::from_iter(key_of(op).map(part)),
    }
}

fn input(op: &StoreOp, key: &str) -> Input {
    match op {
        StoreOp::Get { .. } | StoreOp::Scan { .. } => Input::get(key),
        StoreOp::Delete { .. } | StoreOp::Clear => Input::delete(key),
        StoreOp::Put { value, .. } => Input::put(key, &abbreviate(value)),
        StoreOp::Append { value, .. } => Input::append(key, value),
        StoreOp::Cas { from, value, .. } => {
            Input::cas(key, from.as_deref().map(abbreviate).as_deref(), &abbreviate(value))
        }
    }
}

fn output(op: &StoreOp, reply: &StoreReply, key: &str) -> Output {
    let found = |value: Option<&String>| Output::value(value.map(|it| abbreviate(it)).as_deref());
    match (op, reply) {
        (StoreOp::Get { .. }, StoreReply::Value(value)) => found(value.as_ref()),
        (StoreOp::Scan { .. }, StoreReply::Entries(entries)) => {
            found(entries.iter().find_map(|(other, value)| (other == key).then_some(value)))
        }
        (StoreOp::Cas { .. }, StoreReply::Swapped(is_swapped)) => Output::Swapped(*is_swapped),
        _ => Output::Done,
    }
}

fn check_scan(record: &StoreRecord) -> Option<Failure> {
    let (StoreOp::Scan { from, to }, Some(StoreReply::Entries(entries))) = (&record.op, &record.reply) else {
        return None;
    };
    let key = stray_key(range(from, to)?, name, entries.iter().map(|(key, _)| key.clone()))?;
    let witness = format!("c{}'s scan of {from}..{to} has an extra entry for the key {key:?}", record.client);
    Some(Failure::new(Verdict::Safety, Violation::new(ViolationKind::Claim.name(), SCAN_CLAIM, witness)))
}
