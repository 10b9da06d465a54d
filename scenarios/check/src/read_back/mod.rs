//! Checks that the reads at the end of a simulated run reflect every acknowledged write.
//!
//! Consistency levels that ignore real time allow arbitrarily stale reads, so their checks can miss
//! data loss. But the final reads happen after the faults have ended and the system has had time to
//! recover, so they should be up to date. A write that all of them miss is *lost*. If only some
//! miss it, the replicas have *diverged*.

mod access;
mod balances;
mod ledger;

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::ClientNames;
use stormglass_checker::CollectByInsert;
use stormglass_checker::workloads::{Kind, Operation, Workload};
use stormglass_harness::internal::printable;

use self::access::{Access, Verb, accesses};
pub use self::access::{Coverage, attempt_of, changes, is_refusal, observes};
pub use self::ledger::Ledger;
use self::ledger::{Data, WriteOrder};
use super::report::Anomaly;
use super::{Against, AnomalyClass, CheckSpec, Conclusion, Level, Report};

pub const READ_BACK_CLAIM: &str = "the final reads have every acknowledged write";

/// The maximum number of missing writes that a message lists.
const MAX_LISTED: usize = 8;

/// Whether the replicas must agree by the time of the final reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Replicas {
    MayLag,
    MustAgree,
}

impl CheckSpec {
    /// Returns the kind of data whose final reads must be checked. Returns `None` if the main check already
    /// notices every lost write, or if the kind is unknown.
    pub(super) fn read_back_data(&self) -> Option<Data> {
        match self.own_workload() {
            Some(Workload::Set | Workload::SetFull | Workload::GSet | Workload::Broadcast) => {
                return Some(Data::Elements);
            }
            Some(Workload::Bank) => return Some(Data::Balances),
            None if !self.has_program() => {}
            _ => return None,
        }
        let order = match self.level() {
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
        match self.model {
            Against::Register | Against::CasRegister | Against::Kv | Against::RwRegister => {
                Some(Data::Registers(order))
            }
            Against::Set | Against::AppendList | Against::ListAppend => Some(Data::Elements),
            Against::Counter => Some(Data::Counters),
            Against::Bank => Some(Data::Balances),
            Against::VersionedKv
            | Against::Queue
            | Against::Stack
            | Against::PriorityQueue
            | Against::Lock => None,
        }
    }

    /// Indexes the history's writes for comparison with the final reads. Returns `None` if that
    /// comparison is unnecessary at this consistency level, or unsupported for this data type.
    pub fn ledger(&self, history: &[Operation]) -> Option<Ledger> {
        Some(Ledger::new(self.read_back_data()?, history))
    }

    /// Checks the final reads of a finished run for missing writes, and adds any anomaly to
    /// `report`. Next to another violation, only lost writes are added.
    pub fn read_back(
        &self,
        report: &mut Report,
        history: &[Operation],
        clients: &ClientNames,
        replicas: Replicas,
    ) {
        let Some(anomaly) = self.ledger(history).and_then(|ledger| find(&ledger, history, clients)) else {
            return;
        };
        // The checks of sets call an element lost if the last read lacks it, even if another replica has it.
        if let Conclusion::Violated { identities, .. } = &mut report.conclusion
            && let [Some(lost), Some(found)] =
                [Kind::Lost, anomaly.kind].map(|kind| AnomalyClass::ReadBack(kind).identity())
            && let Some(coarse) = identities.iter_mut().find(|it| it.identity == lost && found != lost)
        {
            coarse.former = Some(std::mem::replace(&mut coarse.identity, found));
        }
        // Fork-linearizability allows a server to show its clients different views forever.
        let may_differ = replicas == Replicas::MayLag || self.level() == Level::ForkLinearizable;
        let is_allowed = self.rules.allow.iter().any(|kind| [Kind::Lost, anomaly.kind].contains(kind))
            || anomaly.kind == Kind::Diverged && may_differ;
        if !is_allowed {
            let explanation = format!("{}: {}", anomaly.kind, anomaly.sentence);
            let class = AnomalyClass::ReadBack(anomaly.kind);
            let identities = AnomalyClass::identities(&[class]);
            let violated = Conclusion::Violated { class, identities, explanation };
            if matches!(report.conclusion, Conclusion::Violated { .. }) {
                report.further = (anomaly.kind == Kind::Lost).then_some(violated);
                return;
            }
            report.conclusion = violated;
            report.allowed.retain(|other| other.kind != anomaly.kind);
            report.remarks.clear();
        } else if report.allowed.iter().all(|other| other.kind != anomaly.kind) {
            report.allowed.push(anomaly);
        }
    }
}

/// One client's final read of a key, and the acknowledged writes that are missing from it.
struct Shortfall<'a> {
    client: u64,
    read: Access<'a>,
    writes: BTreeSet<usize>,
}

/// Compares each client's last final read of each key with the acknowledged writes.
fn find(ledger: &Ledger, history: &[Operation], clients: &ClientNames) -> Option<Anomaly> {
    let mut reads: BTreeMap<Option<String>, BTreeMap<u64, Access<'_>>> = BTreeMap::new();
    let mut has_finished = BTreeMap::new();
    for operation in history.iter().filter(|operation| operation.is_final) {
        let is_answered = operation.answer().is_some();
        has_finished.insert(operation.client, is_answered);
        for read in accesses(operation).into_iter().filter(|it| is_answered && it.verb == Verb::Read) {
            reads.entry(read.key.clone()).or_default().insert(operation.client, read);
        }
    }
    // Writes count as lost only if every client's last final read got a reply, because a replica
    // that has not replied may still have them.
    let have_all_answered = has_finished.into_values().all(|has_finished| has_finished);
    let mut lost = Vec::new();
    let mut diverged = Vec::new();
    for of_key in reads.into_values() {
        let shortfall = |(client, read)| Shortfall { writes: ledger.missed(history, &read), client, read };
        let mut shortfalls = Vec::from_iter(of_key.into_iter().map(shortfall));
        let mut writes = shortfalls[0].writes.clone();
        writes.retain(|write| have_all_answered && shortfalls.iter().all(|it| it.writes.contains(write)));
        if writes.is_empty() {
            diverged.extend(shortfalls.into_iter().filter(|it| !it.writes.is_empty()));
        } else {
            lost.push(Shortfall { writes, ..shortfalls.swap_remove(0) });
        }
    }
    let (kind, shortfalls) = if lost.is_empty() { (Kind::Diverged, diverged) } else { (Kind::Lost, lost) };
    let Shortfall { client, read, writes } = shortfalls.first()?;
    let missing: BTreeSet<usize> = shortfalls.iter().flat_map(|it| &it.writes).collect_by_insert();
    let cases = missing.len();
    let write = &history[*writes.first()?];
    let reason = match ledger.data {
        Data::Counters | Data::Balances => {
            format!("which cannot include all {} acknowledged writes", writes.len())
        }
        Data::Registers(_) | Data::Elements => {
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
        clients.show(*client),
        brief(&read.value.to_json())
    );
    Some(Anomaly { kind, cases, sentence })
}

/// Truncates and escapes text from the history, so that it fits into a one-line message.
fn brief(text: &str) -> String {
    const LONGEST: usize = 80;
    let rest = if text.chars().count() > LONGEST { "…" } else { "" };
    printable(&format!("{text:.LONGEST$}{rest}").replace('\n', "\\n"))
}
