//! The checks of Maelstrom's and Jepsen's workloads, by their names and with their verdicts.
//!
//! Most of them ask for less than linearizability, and take about linear time: that no acknowledged element is
//! lost, that no id is given twice, that the balances of a bank keep their total.
//!
//! ```
//! use stormglass_checker::format::edn::Value;
//! use stormglass_checker::workloads::{Kind, Operation, Settings, Verdict, Workload, check};
//!
//! let history = [
//!     Operation::new(0, "broadcast", Value::Int(7), 0).ok(10, Value::Nil),
//!     Operation::new(1, "read", Value::Nil, 20).ok(30, Value::List(Vec::new())),
//! ];
//! let report = check(Workload::Broadcast, &history, &Settings::default()).unwrap();
//! assert_eq!(report.verdict, Verdict::Violated);
//! assert_eq!((report.anomalies[0].kind, &*report.anomalies[0].values[0]), (Kind::Lost, "7"));
//! ```
//!
//! [`Options::read_operations`](crate::format::Options::read_operations) reads such a history from a file. A
//! [`Report`] also has the anomalies that the workload allows, such as stale reads of a broadcast;
//! [`Settings`] can forbid them.

mod bank;
mod counters;
mod details;
mod kafka;
mod kind;
mod long_fork;
mod models;
mod operation;
mod queue;
mod read;
mod replies;
mod report;
mod run;
mod sets;
mod workload;

pub use details::Details;
pub use kind::Kind;
pub use operation::{Operation, Outcome};
pub use read::Recorded;
pub use report::{Anomaly, Malformed, Report, Verdict};
pub use workload::Workload;

use crate::client_names::ClientNames;
use crate::decide::Decider;
use crate::sort::Sort;
use crate::transactions::{Isolation, Level};
use crate::verdict::Budget;
use operation::Element;
use run::{Entry, Run};
use std::collections::BTreeMap;

/// What a check needs to know besides the history.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// Anomalies that are no violation, although the workload forbids them.
    pub allowed: Vec<Kind>,
    /// Anomalies that are a violation, although the workload allows them.
    pub forbidden: Vec<Kind>,
    /// The sum of all balances of a bank. The default is 0.
    pub total: i128,
    /// The accounts of a bank, besides those that transfers name. If empty, any account may exist.
    pub accounts: Vec<String>,
    /// The isolation level of transactions. The default is strict serializability, as in Maelstrom.
    pub level: Isolation,
    /// The budget of the workloads that need a search: `lin-kv` and transactions.
    pub budget: Budget,
    /// The names of the clients, for sentences.
    pub clients: ClientNames,
    /// Whether times are nanoseconds, which is the default. If not, they count events.
    pub timed: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            allowed: Vec::new(),
            forbidden: Vec::new(),
            total: 0,
            accounts: Vec::new(),
            level: Level::StrictSerializable.into(),
            budget: Budget::default(),
            clients: ClientNames::default(),
            timed: true,
        }
    }
}

impl Settings {
    fn decider(&self) -> Decider<'_> {
        Decider { is_timed: self.timed, ..Decider::new(&self.clients, self.budget) }
    }
}

/// Checks a history, which may be in any order. Operations with keys are checked key by key.
///
/// # Errors
/// If an operation is not one of the workload's, or has values of another shape.
pub fn check(workload: Workload, history: &[Operation], settings: &Settings) -> Result<Report, Malformed> {
    let mut keys: BTreeMap<Option<Element>, Vec<Entry<'_>>> = BTreeMap::new();
    for (index, operation) in history.iter().enumerate() {
        let entry = Entry { index, operation };
        let known = workload.operations();
        if !known.contains(&&*operation.f) {
            let (known, f) = (known.join(", "), &operation.f);
            return Err(entry.expected(format!("an operation of {workload}: {known}; it is {f:.40}")));
        }
        keys.entry(operation.key.as_ref().map(Element::of)).or_default().push(entry);
    }
    let mut run = Run::new(settings);
    if let (Some(without), Some((Some(key), _))) = (keys.get(&None), keys.last_key_value()) {
        return Err(
            without[0].expected(format!("a key in every operation, or in none; another has the key {key}"))
        );
    }
    // `assign` and `crash` do not count as successful operations, because they only change the
    // local state of a `kafka` client.
    let is_local = |operation: &Operation| matches!(&*operation.f, "assign" | "crash");
    if history.iter().all(|operation| operation.answer().is_none() || is_local(operation)) {
        run.undecided("no operation succeeded, so there is nothing to check");
    }
    for (key, mut entries) in keys {
        entries.order_by_key(|entry| entry.call);
        run.key = key;
        let check = match workload {
            Workload::Echo => replies::echo,
            Workload::UniqueIds => replies::unique_ids,
            Workload::Broadcast | Workload::GSet | Workload::SetFull => sets::all_reads,
            Workload::Set => sets::last_read,
            Workload::GCounter | Workload::PnCounter => counters::final_reads,
            Workload::Counter => counters::bounds,
            Workload::LinKv => models::register,
            Workload::Kafka => kafka::check,
            Workload::TxnListAppend => models::lists,
            Workload::TxnRwRegister => models::registers,
            Workload::Bank => bank::check,
            Workload::TotalQueue => queue::check,
            Workload::LongFork => long_fork::check,
        };
        check(&mut run, &entries)?;
    }
    Ok(run.into_report(workload))
}
