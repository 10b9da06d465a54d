//! Defines the workloads that Stormglass can generate for story files and `stormglass maelstrom`.
//! Each is one entry in [`WORKLOADS`].

use stormglass_checker::workloads::Workload;

use stormglass_harness::internal::history::{BuiltIn, ModelName};
use stormglass_harness::internal::workloads::generator::Mix;

/// A workload whose operations Stormglass generates.
pub(crate) struct Generated {
    /// The checker for this workload's history. The workload has the same name as its checker.
    pub(crate) checker: BuiltIn,
    /// Which kinds of operation are generated, both during the run and for the final reads.
    pub(crate) mix: Mix,
    /// The operation names that are sent to a story file's adapter.
    pub(crate) verbs: Verbs,
}

/// The names of a workload's read and write operations, such as `get` and `put`.
#[derive(Clone, Copy)]
pub(crate) struct Verbs {
    pub(crate) read: &'static str,
    pub(crate) write: &'static str,
}

const fn model(model: ModelName, mix: Mix, read: &'static str, write: &'static str) -> Generated {
    Generated { checker: BuiltIn::Model(model), mix, verbs: Verbs { read, write } }
}

const fn workload(workload: Workload, mix: Mix, read: &'static str, write: &'static str) -> Generated {
    Generated { checker: BuiltIn::Workload(workload), mix, verbs: Verbs { read, write } }
}

pub(crate) const WORKLOADS: &[Generated] = &[
    model(ModelName::Register, Mix::Registers, "read", "write"),
    model(ModelName::Kv, Mix::Registers, "get", "put"),
    model(ModelName::CasRegister, Mix::CasRegisters, "read", "write"),
    model(ModelName::Set, Mix::OnlyAdds, "read", "add"),
    model(ModelName::AppendList, Mix::Set, "read", "append"),
    model(ModelName::Counter, Mix::GCounter, "read", "add"),
    model(ModelName::Bank, Mix::Bank, "read", "transfer"),
    model(ModelName::ListAppend, Mix::ListAppend, "txn", "txn"),
    model(ModelName::RwRegister, Mix::RwRegister, "txn", "txn"),
    workload(Workload::LinKv, Mix::CasRegisters, "read", "write"),
    workload(Workload::Set, Mix::OnlyAdds, "read", "add"),
    workload(Workload::SetFull, Mix::Set, "read", "add"),
    workload(Workload::GSet, Mix::Set, "read", "add"),
    workload(Workload::Broadcast, Mix::Broadcast, "read", "broadcast"),
    workload(Workload::TotalQueue, Mix::OnlyAdds, "drain", "enqueue"),
    workload(Workload::Counter, Mix::GCounter, "read", "add"),
    workload(Workload::GCounter, Mix::GCounter, "read", "add"),
    workload(Workload::PnCounter, Mix::PnCounter, "read", "add"),
    workload(Workload::Bank, Mix::Bank, "read", "transfer"),
    workload(Workload::TxnListAppend, Mix::ListAppend, "txn", "txn"),
    workload(Workload::TxnRwRegister, Mix::RwRegister, "txn", "txn"),
    workload(Workload::UniqueIds, Mix::UniqueIds, "generate", "generate"),
    workload(Workload::Echo, Mix::Echo, "echo", "echo"),
    workload(Workload::Kafka, Mix::Kafka, "poll", "send"),
];

impl Generated {
    /// Returns the workload that is generated for a checker, if there is one.
    pub(crate) fn of(checker: BuiltIn) -> Option<&'static Generated> {
        WORKLOADS.iter().find(|workload| workload.checker == checker)
    }
}
