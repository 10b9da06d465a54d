//! Defines the workloads that Stormglass can generate for story files and `stormglass maelstrom`.
//! Each is one entry in [`WORKLOADS`].

use stormglass_checker::workloads::Workload;
use stormglass_harness::internal::history::{BuiltIn, ModelName};
use stormglass_harness::internal::workloads::generator::OpMix;

/// A workload whose operations Stormglass generates.
pub(crate) struct Generated {
    /// The checker for this workload's history. The workload has the same name as its checker.
    pub(crate) checker: BuiltIn,
    /// Which kinds of operation are generated, both during the run and for the final reads.
    pub(crate) mix: OpMix,
    /// The operation names that are sent to a story file's adapter.
    pub(crate) verbs: Verbs,
}

/// The names of a workload's read and write operations, such as `get` and `put`.
#[derive(Clone, Copy)]
pub(crate) struct Verbs {
    pub(crate) read: &'static str,
    pub(crate) write: &'static str,
}

const fn model(model: ModelName, mix: OpMix, read: &'static str, write: &'static str) -> Generated {
    Generated { checker: BuiltIn::Model(model), mix, verbs: Verbs { read, write } }
}

const fn workload(workload: Workload, mix: OpMix, read: &'static str, write: &'static str) -> Generated {
    Generated { checker: BuiltIn::Workload(workload), mix, verbs: Verbs { read, write } }
}

pub(crate) const WORKLOADS: &[Generated] = &[
    model(ModelName::Register, OpMix::Registers, "read", "write"),
    model(ModelName::Kv, OpMix::Registers, "get", "put"),
    model(ModelName::CasRegister, OpMix::CasRegisters, "read", "write"),
    model(ModelName::Set, OpMix::OnlyAdds, "read", "add"),
    model(ModelName::AppendList, OpMix::Set, "read", "append"),
    model(ModelName::Counter, OpMix::GCounter, "read", "add"),
    model(ModelName::Bank, OpMix::Bank, "read", "transfer"),
    model(ModelName::ListAppend, OpMix::ListAppend, "txn", "txn"),
    model(ModelName::RwRegister, OpMix::RwRegister, "txn", "txn"),
    workload(Workload::LinKv, OpMix::CasRegisters, "read", "write"),
    workload(Workload::Set, OpMix::OnlyAdds, "read", "add"),
    workload(Workload::SetFull, OpMix::Set, "read", "add"),
    workload(Workload::GSet, OpMix::Set, "read", "add"),
    workload(Workload::Broadcast, OpMix::Broadcast, "read", "broadcast"),
    workload(Workload::TotalQueue, OpMix::OnlyAdds, "drain", "enqueue"),
    workload(Workload::Counter, OpMix::GCounter, "read", "add"),
    workload(Workload::GCounter, OpMix::GCounter, "read", "add"),
    workload(Workload::PnCounter, OpMix::PnCounter, "read", "add"),
    workload(Workload::Bank, OpMix::Bank, "read", "transfer"),
    workload(Workload::TxnListAppend, OpMix::ListAppend, "txn", "txn"),
    workload(Workload::TxnRwRegister, OpMix::RwRegister, "txn", "txn"),
    workload(Workload::UniqueIds, OpMix::UniqueIds, "generate", "generate"),
    workload(Workload::Echo, OpMix::Echo, "echo", "echo"),
    workload(Workload::Kafka, OpMix::Kafka, "poll", "send"),
];

impl Generated {
    /// Returns the workload that is generated for a checker, if there is one.
    pub(crate) fn of(checker: BuiltIn) -> Option<&'static Generated> {
        WORKLOADS.iter().find(|workload| workload.checker == checker)
    }
}
