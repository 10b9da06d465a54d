//! The workloads: `generator` draws operations, and `worker` performs them.

mod kafka;
mod worker;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use stormglass_checker::workloads;

use super::settings::Settings;
use crate::generator::{Generator, Mix, Op, Shape};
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

    /// Returns whether each client reads once more after the faults have ended.
    pub(super) fn has_final_reads(self) -> bool {
        self.is_set() || matches!(self, Workload::GCounter | Workload::PnCounter | Workload::Kafka)
    }

    pub(super) fn is_set(self) -> bool {
        matches!(self, Workload::Broadcast | Workload::GSet)
    }

    pub(super) fn has_transactions(self) -> bool {
        matches!(self, Workload::TxnListAppend | Workload::TxnRwRegister)
    }
}

/// Creates the generator of a test.
pub(super) fn generator(settings: &Settings) -> Generator {
    let mix = match settings.workload {
        Workload::Broadcast => Mix::Broadcast,
        Workload::Echo => Mix::Echo,
        Workload::GCounter => Mix::GCounter,
        Workload::GSet => Mix::Set,
        Workload::Kafka => Mix::Kafka,
        Workload::LinKv => Mix::Registers,
        Workload::PnCounter => Mix::PnCounter,
        Workload::TxnListAppend => Mix::ListAppend,
        Workload::TxnRwRegister => Mix::RwRegister,
        Workload::UniqueIds => Mix::UniqueIds,
    };
    let Settings { clients, key_count, max_txn_length, max_writes_per_key, .. } = *settings;
    Generator::new(Shape {
        mix,
        nodes: settings.nodes.len(),
        clients,
        key_count,
        max_txn_length,
        max_writes_per_key,
    })
}
