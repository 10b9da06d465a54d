//! Checks that the reads at the end of a simulated run reflect every acknowledged write.
//!
//! Consistency levels that ignore real time allow arbitrarily stale reads, so their checks can miss
//! data loss. But the final reads happen after the faults have ended and the system has had time to
//! recover, so they should be up to date. A write that all of them miss is *lost*. If only some
//! miss it, the replicas have *diverged*.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::models::Text;
use stormglass_checker::workloads::{Kind, Operation, Workload};
use stormglass_checker::{ClientNames, CollectByInsert};

use super::access::{KeyAccess, Verb, accesses, canonical, changes};
use super::entry::{IndexedOp, OpSpan, ReadValue, text_of};
use super::index::{HistoryIndex, IndexedWrite, KeyHistory, NEVER};
use super::{CheckRules, Level, ModelName, balances};
use crate::support::printable;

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

/// The writes that final reads must reflect. It need not be rebuilt when reads are appended to its history.
pub struct DueWrites {
    data: DataType,
    index: HistoryIndex,
}

impl CheckRules {
    fn data(&self) -> Option<DataType> {
        match self.own_workload() {
            Some(
                Workload::Set | Workload::SetFull | Workload::GSet | Workload::Broadcast | Workload::Kafka,
            ) => {
                return Some(DataType::Elements);
            }
            Some(Workload::Bank) => return Some(DataType::Balances),
            None => {}
            _ => return None,
        }
        let order = match self.level {
            // At these levels, the checker itself notices a lost write.
            Level::Linearizable
            | Level::Convergence
            | Level::StrictSerializable
            | Level::StrongSnapshotIsolation => return None,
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
        let entry = |op: &Operation| match changes(op) {
            true => IndexedOp::of(op),
            false => IndexedOp { span: OpSpan::of(op), effects: Vec::new(), description: String::new() },
        };
        Some(DueWrites {
            data: self.data()?,
            index: HistoryIndex::of_writes(&Vec::from_iter(history.iter().map(entry))),
        })
    }
}

impl DueWrites {
    /// Returns whether the completed `read` misses an acknowledged write.
    pub fn is_behind(&self, history: &[Operation], read: &Operation) -> bool {
        accesses(read).iter().any(|it| it.verb == Verb::Read && !self.missed(history, read, it).is_empty())
    }

    /// Returns the indices of the acknowledged writes that a final read misses. A wrong counter or balance does not
    /// show which are missing, so all those of its key are returned.
    fn missed(&self, history: &[Operation], reader: &Operation, read: &KeyAccess<'_>) -> BTreeSet<usize> {
        let Some(key) = self.index.keys.get(&read.key.as_ref().map(Text::from)) else {
            return BTreeSet::new();
        };
        let is_due =
            |index: &usize| OpSpan::of(&history[*index]).is_acknowledged && !history[*index].is_final;
        let possible = || key.writes.iter().filter(|write| !write.span.has_failed);
        let all =
            || Vec::from_iter(possible().map(|write| write.operation).chain(key.opaque.iter().copied()));
        // Returns the writes that `counts` accepts and that `seen` lacks, as if the read had followed them all.
        let lacking = |seen, counts: &dyn Fn(&IndexedWrite) -> bool| {
            let read = key.read(history.len(), OpSpan { end: None, ..OpSpan::of(reader) }, seen);
            Vec::from_iter(key.missed(&read, NEVER).filter(|it| counts(it)).map(|it| it.operation))
        };
        let missed = match self.data {
            DataType::Elements => lacking(ReadValue::of(read.value), &|_| true),
            DataType::Registers(order) => {
                let value = text_of(read.value);
                // At these levels, an append may have been applied to any earlier value.
                if possible().any(|write| !write.is_put && value.ends_with(&*write.value)) {
                    return BTreeSet::new();
                }
                lacking(ReadValue::Value(value.clone()), &|write| order.must_replace(key, write, &value))
            }
            DataType::Counters => {
                // All uncertain decrements may have taken effect.
                let least = |write: &IndexedWrite| {
                    let amount = i128::from(write.value.parse::<i64>().ok()?);
                    Some(if is_due(&write.operation) { amount } else { amount.min(0) })
                };
                let least: Option<i128> = possible().map(least).sum();
                if canonical(read.value).parse().is_ok_and(|seen| Some(seen) < least) {
                    all()
                } else {
                    Vec::new()
                }
            }
            DataType::Balances if balances::is_possible(history, &all(), read) == Some(false) => all(),
            DataType::Balances => Vec::new(),
        };
        missed.into_iter().filter(is_due).collect_by_insert()
    }
}

impl WriteOrder {
    /// Returns whether a write, which began after all writes of `value` had ended, must have replaced that value.
    fn must_replace(self, key: &KeyHistory, write: &IndexedWrite, value: &Text) -> bool {
        // `true` selects the puts of the value, as opposed to appends.
        let sources = key.writes_of(value, true);
        // Equal values prove that a transaction has read a write only if the value was written once, and is not the
        // initial one.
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

/// Compares each client's last final read of each key with the acknowledged writes.
pub(crate) fn find(due: &DueWrites, history: &[Operation], clients: &ClientNames) -> Option<FoundAnomaly> {
    let mut reads: BTreeMap<Option<String>, BTreeMap<u64, MissedWrites<'_>>> = BTreeMap::new();
    let mut has_finished = BTreeMap::new();
    for (index, operation) in history.iter().enumerate().filter(|(_, op)| op.is_final) {
        let is_answered = operation.answer().is_some();
        // The sessions of a client share its name.
        let client =
            clients.get(operation.client).and_then(|name| clients.find(name)).unwrap_or(operation.client);
        has_finished.insert(client, is_answered);
        for read in accesses(operation).into_iter().filter(|it| is_answered && it.verb == Verb::Read) {
            let of_key = reads.entry(read.key.clone()).or_default();
            of_key.insert(client, MissedWrites { operation: index, read, writes: BTreeSet::new() });
        }
    }
    // Writes count as lost only if every client's last final read got a reply, because a replica
    // that has not replied may still have them.
    let have_all_answered = has_finished.into_values().all(|has_finished| has_finished);
    let mut lost = Vec::new();
    let mut diverged = Vec::new();
    for of_key in reads.into_values() {
        let mut shortfalls = Vec::from_iter(of_key.into_values());
        shortfalls
            .iter_mut()
            .for_each(|it| it.writes = due.missed(history, &history[it.operation], &it.read));
        let mut writes = shortfalls[0].writes.clone();
        writes.retain(|write| have_all_answered && shortfalls.iter().all(|it| it.writes.contains(write)));
        if writes.is_empty() {
            diverged.extend(shortfalls.into_iter().filter(|it| !it.writes.is_empty()));
        } else {
            lost.push(MissedWrites { writes, ..shortfalls.swap_remove(0) });
        }
    }
    let (kind, shortfalls) = if lost.is_empty() { (Kind::Diverged, diverged) } else { (Kind::Lost, lost) };
    let MissedWrites { operation, read, writes } = shortfalls.first()?;
    let missing: BTreeSet<usize> = shortfalls.iter().flat_map(|it| &it.writes).collect_by_insert();
    let cases = missing.len();
    let write = &history[*writes.first()?];
    let reason = match due.data {
        DataType::Counters | DataType::Balances => {
            format!("which cannot include all {} acknowledged writes", writes.len())
        }
        DataType::Registers(_) | DataType::Elements => {
            let listed = missing.iter().take(MAX_LISTED).map(|write| brief(&history[*write].to_string()));
            let listed =
                Vec::from_iter(listed.chain((cases > MAX_LISTED).then(|| "…".to_owned()))).join(", ");
            let total = if cases > 1 {
                format!("; {cases} acknowledged writes are missing: {listed}")
            } else {
                String::new()
            };
            format!("although {}'s {write} had been acknowledged{total}", clients.show(write.client))
        }
    };
    let key = read.key.as_ref().map(|key| format!(" of key {}", brief(key))).unwrap_or_default();
    let sentence = format!(
        "{}'s final read{key} returned {}, {reason}",
        clients.show(history[*operation].client),
        brief(&read.value.to_json())
    );
    let operations = writes.first().copied().into_iter().chain([*operation]).collect();
    Some(FoundAnomaly { kind, cases, sentence, operations })
}

/// Truncates and escapes text from the history, so that it fits into a one-line message.
fn brief(text: &str) -> String {
    const LONGEST: usize = 80;
    let rest = if text.chars().count() > LONGEST { "…" } else { "" };
    printable(&format!("{text:.LONGEST$}{rest}").replace('\n', "\\n"))
}
