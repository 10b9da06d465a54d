//! Checks that the reads at the end of a simulated run reflect every acknowledged write.
//!
//! Consistency levels that ignore real time allow arbitrarily stale reads, so their checks can miss
//! data loss. But the final reads happen after the faults have ended and the system has had time to
//! recover, so they should be up to date. A write that all of them miss is *lost*. If only some
//! miss it, the replicas have *diverged*.

use stormglass_checker::ClientNames;
use stormglass_checker::workloads::{Kind, Operation, Workload};
use stormglass_harness::internal::Contradiction;
pub use stormglass_harness::internal::cluster::final_reads::{
    Coverage, Ledger, READ_BACK_CLAIM, attempt_of, changes, is_refusal, observes,
};
use stormglass_harness::internal::cluster::final_reads::{Data, WriteOrder, find};
use stormglass_harness::internal::cluster::logs;

use super::{Against, AnomalyClass, CheckSpec, Conclusion, Level, Report};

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
            Some(
                Workload::Set | Workload::SetFull | Workload::GSet | Workload::Broadcast | Workload::Kafka,
            ) => {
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
        let sets = (self.own_workload() == Some(Workload::Kafka)).then(|| logs::as_sets(history));
        let history = sets.as_deref().unwrap_or(history);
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
            report.contradiction = Contradiction::among(anomaly.operations);
            report.allowed.retain(|other| other.kind != anomaly.kind);
            report.remarks.clear();
        } else if report.allowed.iter().all(|other| other.kind != anomaly.kind) {
            report.allowed.push(anomaly);
        }
    }
}
