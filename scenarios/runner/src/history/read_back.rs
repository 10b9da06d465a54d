//! Checks that the reads at the end of a simulated run reflect every acknowledged write.
//!
//! Consistency levels that ignore real time allow arbitrarily stale reads, so their checks can miss data loss. But the
//! final reads happen after the faults have ended and the system has had time to recover, so they should be up to date.
//! A write that all of them miss is *lost*. If only some miss it, the replicas have *diverged*.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::models::Text;
use stormglass_checker::workloads::{Anomaly, Kind, Operation, Workload};
use stormglass_checker::{ClientNames, CollectByInsert};

use super::access::{KeyAccess, Verb, accesses, canonical, changes};
use super::entry::{IndexedOp, OpSpan, ReadValue, text_of};
use super::index::{HistoryIndex, IndexedWrite, KeyHistory, NEVER};
use super::{CheckRules, Level, ModelName, balances};
use crate::support::{cut, printable};

/// The maximum number of missing writes that a message lists.
const MAX_LISTED: usize = 8;

/// All cases of one kind of anomaly.
#[derive(Clone)]
pub struct FoundAnomaly {
    pub kind: Kind,
    pub cases: usize,
    /// One case in words.
    pub sentence: String,
    /// The operations of that case, as indices into the history.
    pub operations: Vec<usize>,
}

impl FoundAnomaly {
    pub(crate) fn of(Anomaly { kind, values, sentence, operations, .. }: &Anomaly) -> Self {
        Self { kind: *kind, cases: values.len(), sentence: sentence.clone(), operations: operations.clone() }
    }
}

/// The data type that is stored under each key of a history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DataType {
    Registers(WriteOrder),
    /// Sets or lists.
    Elements,
    Counters,
    Balances,
}

/// The condition under which a later write to a register must overwrite an earlier one, which
/// depends on the consistency level. Each variant includes the conditions listed before it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteOrder {
    /// No order is guaranteed, so the system may keep either write.
    Unknown,
    /// The transaction that made the second write had read the value of the first.
    Observed,
    /// One client made both writes.
    Session,
    /// The first write had been acknowledged when the second began.
    RealTime,
}

/// The writes that final reads must reflect. It stays valid when further reads are appended to its history.
pub struct DueWrites {
    data_type: DataType,
    index: HistoryIndex,
}

impl CheckRules {
    /// Returns whether the checker notices a lost write by itself, but names only the cycles that it causes.
    fn is_strict_isolation(&self) -> bool {
        matches!(self.level, Level::StrictSerializable | Level::StrongSnapshotIsolation)
    }

    /// Returns `None` if final reads need not or cannot be compared with the writes.
    fn data_type(&self) -> Option<DataType> {
        use Workload::{Bank, Broadcast, GSet, Kafka, Set, SetFull};
        match self.own_workload() {
            Some(Set | SetFull | GSet | Broadcast | Kafka) => return Some(DataType::Elements),
            Some(Bank) => return Some(DataType::Balances),
            Some(_) => return None,
            None => {}
        }
        let order = match self.level {
            // At these levels, the checker itself notices a lost write.
            Level::Linearizable | Level::Convergence => return None,
            Level::StrictSerializable | Level::StrongSnapshotIsolation => WriteOrder::RealTime,
            Level::MonotonicReads | Level::WritesFollowReads | Level::ReadUncommitted => WriteOrder::Unknown,
            Level::ReadCommitted => WriteOrder::Observed,
            Level::Sequential
            | Level::ForkLinearizable
            | Level::ReadYourWrites
            | Level::MonotonicWrites
            | Level::Causal
            | Level::RepeatableRead
            | Level::Serializable
            | Level::StrongSessionSerializable => WriteOrder::Session,
            // Snapshot isolation orders the writes to a key in real time: a transaction cannot
            // commit a write if its snapshot misses an earlier commit to that key.
            Level::SnapshotIsolation | Level::StrongSessionSnapshotIsolation => WriteOrder::RealTime,
        };
        match self.model()? {
            ModelName::Register | ModelName::CasRegister | ModelName::Kv | ModelName::RwRegister => {
                Some(DataType::Registers(order))
            }
            ModelName::Set | ModelName::AppendList | ModelName::ListAppend => Some(DataType::Elements),
            ModelName::Counter => Some(DataType::Counters),
            ModelName::Bank => Some(DataType::Balances),
            ModelName::VersionedKv
            | ModelName::Queue
            | ModelName::Stack
            | ModelName::PriorityQueue
            | ModelName::Lock => None,
        }
    }

    /// Indexes the writes of a history for the comparison with its final reads. Returns `None` if the checker itself
    /// notices every lost write, or if the data type is unknown.
    pub fn due_writes(&self, history: &[Operation]) -> Option<DueWrites> {
        if self.is_strict_isolation() { None } else { self.index_writes(history) }
    }

    /// Does the same, also for the levels of transactions at which the checker notices a lost write.
    pub(crate) fn index_writes(&self, history: &[Operation]) -> Option<DueWrites> {
        let data_type = self.data_type()?;
        // Reads keep their positions, but their results, which may be long, are not converted.
        let empty = |op| IndexedOp { span: OpSpan::of(op), effects: Vec::new(), description: String::new() };
        let entries: Vec<_> =
            history.iter().map(|op| if changes(op) { IndexedOp::of(op) } else { empty(op) }).collect();
        Some(DueWrites { data_type, index: HistoryIndex::of_writes(&entries) })
    }
}

impl DueWrites {
    /// Returns whether the completed `read` misses an acknowledged write.
    pub fn is_behind(&self, history: &[Operation], read: &Operation) -> bool {
        let mut reads = accesses(read).into_iter().filter(|access| access.verb == Verb::Read);
        reads.any(|access| !self.missed(history, read, &access).is_empty())
    }

    /// Returns the indices of the acknowledged writes that a final read misses. A wrong counter or balance does not
    /// show which are missing, so all those of its key are returned.
    fn missed(&self, history: &[Operation], reader: &Operation, read: &KeyAccess<'_>) -> BTreeSet<usize> {
        let Some(key) = self.index.keys.get(&read.key.as_ref().map(Text::from)) else {
            return BTreeSet::new();
        };
        let is_due =
            |index: &usize| OpSpan::of(&history[*index]).is_acknowledged && !history[*index].is_final;
        let unfailed = || key.writes.iter().filter(|write| !write.span.has_failed);
        let all_changes = || -> Vec<usize> {
            unfailed().map(|write| write.operation).chain(key.opaque.iter().copied()).collect()
        };
        // A read without an end counts as having followed all writes.
        let analyze =
            |seen| key.analyze_read(history.len(), OpSpan { end: None, ..OpSpan::of(reader) }, seen);
        let missed = match self.data_type {
            DataType::Elements => {
                key.missed(&analyze(ReadValue::of(read.value)), NEVER).map(|write| write.operation).collect()
            }
            DataType::Registers(order) => {
                let value = text_of(read.value);
                // At these levels, an append may have been applied to any earlier value.
                if unfailed().any(|write| !write.is_put && value.ends_with(&*write.value)) {
                    return BTreeSet::new();
                }
                let read = analyze(ReadValue::Value(value.clone()));
                let newer = key.missed(&read, NEVER).filter(|write| order.must_replace(key, write, &value));
                newer.map(|write| write.operation).collect()
            }
            DataType::Counters => {
                // All uncertain decrements may have taken effect.
                let least_effect = |write: &IndexedWrite| {
                    let amount = i128::from(write.value.parse::<i64>().ok()?);
                    Some(if is_due(&write.operation) { amount } else { amount.min(0) })
                };
                let minimum: Option<i128> = unfailed().map(least_effect).sum();
                let is_too_low = canonical(read.value).parse().is_ok_and(|count| Some(count) < minimum);
                if is_too_low { all_changes() } else { Vec::new() }
            }
            DataType::Balances => {
                let is_wrong = balances::is_possible(history, &all_changes(), read) == Some(false);
                if is_wrong { all_changes() } else { Vec::new() }
            }
        };
        missed.into_iter().filter(is_due).collect_by_insert()
    }
}

impl WriteOrder {
    /// Returns whether a write, which began after all writes of `value` had ended, must have replaced that value.
    fn must_replace(self, key: &KeyHistory, write: &IndexedWrite, value: &Text) -> bool {
        let sources = key.puts_of(value);
        // An equal value proves that a transaction has read a write only if that value is unique, and not the initial.
        let has_read = sources.len() == 1 && !value.is_empty() && write.observed.as_ref() == Some(value);
        sources.iter().all(|source| match self {
            WriteOrder::Unknown => false,
            WriteOrder::Observed => has_read,
            WriteOrder::Session => has_read || key.writes[*source].span.client == write.span.client,
            WriteOrder::RealTime => true,
        })
    }
}

/// One client's final read of a key, and the acknowledged writes that are missing from it.
struct MissedWrites<'a> {
    operation: usize,
    read: KeyAccess<'a>,
    writes: BTreeSet<usize>,
}

/// Compares each client's last final read of each key with the acknowledged writes. Returns the lost writes, or else
/// those on which the replicas have diverged.
pub(crate) fn find(due: &DueWrites, history: &[Operation], clients: &ClientNames) -> Option<FoundAnomaly> {
    // By key, and then by client. A later read replaces an earlier one.
    let mut reads: BTreeMap<Option<String>, BTreeMap<u64, MissedWrites<'_>>> = BTreeMap::new();
    let mut is_last_answered = BTreeMap::new();
    for (index, operation) in history.iter().enumerate().filter(|(_, op)| op.is_final) {
        let is_answered = operation.answer().is_some();
        // The sessions of a client share its name.
        let client =
            clients.get(operation.client).and_then(|name| clients.find(name)).unwrap_or(operation.client);
        is_last_answered.insert(client, is_answered);
        for read in accesses(operation).into_iter().filter(|access| is_answered && access.verb == Verb::Read)
        {
            let of_key = reads.entry(read.key.clone()).or_default();
            of_key.insert(client, MissedWrites { operation: index, read, writes: BTreeSet::new() });
        }
    }
    // A replica that has not answered its last final read may still have the writes, so none counts as lost then.
    let have_all_answered = is_last_answered.into_values().all(|is_answered| is_answered);
    let mut lost = Vec::new();
    let mut diverged = Vec::new();
    for of_key in reads.into_values() {
        let mut of_key: Vec<_> = of_key.into_values().collect();
        for last in &mut of_key {
            last.writes = due.missed(history, &history[last.operation], &last.read);
        }
        let mut missed_by_all = of_key[0].writes.clone();
        missed_by_all.retain(|write| of_key.iter().all(|last| last.writes.contains(write)));
        if have_all_answered && !missed_by_all.is_empty() {
            lost.push(MissedWrites { writes: missed_by_all, ..of_key.swap_remove(0) });
        } else {
            diverged.extend(of_key.into_iter().filter(|last| !last.writes.is_empty()));
        }
    }
    let (kind, wrong_reads) = if lost.is_empty() { (Kind::Diverged, diverged) } else { (Kind::Lost, lost) };
    describe(kind, &wrong_reads, due.data_type, history, clients)
}

/// Describes the first of the `wrong_reads`, if there is one, and counts the writes that any of them misses.
fn describe(
    kind: Kind,
    wrong_reads: &[MissedWrites<'_>],
    data_type: DataType,
    history: &[Operation],
    clients: &ClientNames,
) -> Option<FoundAnomaly> {
    let MissedWrites { operation, read, writes } = wrong_reads.first()?;
    let first_missed = *writes.first()?;
    let missing: BTreeSet<usize> = wrong_reads.iter().flat_map(|wrong| &wrong.writes).collect_by_insert();
    let cases = missing.len();
    let reader = clients.show(history[*operation].client);
    let key = read.key.as_ref().map(|key| format!(" of key {}", brief(key))).unwrap_or_default();
    let mut sentence = format!("{reader}'s final read{key} returned {}, ", brief(&read.value.to_json()));
    if matches!(data_type, DataType::Counters | DataType::Balances) {
        sentence += &format!("which cannot include all {} acknowledged writes", writes.len());
    } else {
        let write = &history[first_missed];
        sentence += &format!("although {}'s {write} had been acknowledged", clients.show(write.client));
        if cases > 1 {
            let listed: Vec<_> =
                missing.iter().take(MAX_LISTED).map(|at| brief(&history[*at].to_string())).collect();
            let more = if cases > MAX_LISTED { ", …" } else { "" };
            sentence += &format!("; {cases} acknowledged writes are missing: {}{more}", listed.join(", "));
        }
    }
    Some(FoundAnomaly { kind, cases, sentence, operations: vec![first_missed, *operation] })
}

/// Truncates and escapes text from the history, so that it fits into a one-line message.
fn brief(text: &str) -> String {
    const LONGEST: usize = 80;
    printable(&cut(text, LONGEST).replace('\n', "\\n"))
}
