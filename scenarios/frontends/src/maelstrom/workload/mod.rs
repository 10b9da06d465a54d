//! The workloads: `generator` draws operations, and `worker` performs them.

mod kafka;
mod worker;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use stormglass_checker::workloads;
use stormglass_harness::internal::history::BuiltIn;
use stormglass_harness::internal::workloads::generator::{Generator, GeneratorConfig, Op, OpMix};

use super::settings::Settings;
use crate::workloads::Generated;
pub(super) use worker::Worker;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Workload {
    Broadcast,
    Echo,
    GCounter,
    GSet,
    Kafka,
    LinKv,
    PnCounter,
    TxnListAppend,
    TxnRwRegister,
    UniqueIds,
}

impl Workload {
    pub(super) fn checked_as(self) -> workloads::Workload {
        match self {
            Workload::Broadcast => workloads::Workload::Broadcast,
            Workload::Echo => workloads::Workload::Echo,
            Workload::GCounter => workloads::Workload::GCounter,
            Workload::GSet => workloads::Workload::GSet,
            Workload::Kafka => workloads::Workload::Kafka,
            Workload::LinKv => workloads::Workload::LinKv,
            Workload::PnCounter => workloads::Workload::PnCounter,
            Workload::TxnListAppend => workloads::Workload::TxnListAppend,
            Workload::TxnRwRegister => workloads::Workload::TxnRwRegister,
            Workload::UniqueIds => workloads::Workload::UniqueIds,
        }
    }

    pub(super) fn name(self) -> &'static str {
        self.checked_as().name()
    }

    fn mix(self) -> OpMix {
        Generated::of(BuiltIn::Workload(self.checked_as())).expect("each workload has a record").mix
    }

    /// Returns whether Stormglass adds final reads that Maelstrom does not make for this workload.
    pub(super) fn has_extra_final_reads(self) -> bool {
        self == Workload::LinKv || self.has_transactions()
    }

    pub(super) fn is_set(self) -> bool {
        matches!(self, Workload::Broadcast | Workload::GSet)
    }

    pub(super) fn has_transactions(self) -> bool {
        matches!(self, Workload::TxnListAppend | Workload::TxnRwRegister)
    }
}

impl Settings {
    /// Returns how many clients make final reads: at most one per node for `lin-kv` and the
    /// transaction workloads, which have many keys to read, and otherwise all clients.
    pub(super) fn final_readers(&self) -> usize {
        if self.workload.has_extra_final_reads() { self.clients.min(self.nodes.len()) } else { self.clients }
    }

    /// Returns whether the clients read everything once more after the faults have ended.
    pub(super) fn has_final_reads(&self) -> bool {
        self.workload.mix().has_state() && (self.rate > 0.0 || !self.workload.has_extra_final_reads())
    }
}

/// Returns whether Maelstrom has a workload for this checker.
pub(crate) fn has_workload(checker: BuiltIn) -> bool {
    Workload::value_variants().iter().any(|workload| checker == BuiltIn::Workload(workload.checked_as()))
}

/// Creates the generator of a test.
pub(super) fn generator(settings: &Settings) -> Generator {
    let Settings { clients, key_count, max_txn_length, max_writes_per_key, .. } = *settings;
    Generator::new(GeneratorConfig {
        mix: settings.workload.mix(),
        nodes: settings.nodes.len(),
        clients,
        key_count,
        max_txn_length,
        max_writes_per_key,
    })
}
