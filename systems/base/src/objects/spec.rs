//! The history of the clients' operations, in the checker's form.

use stormglass_checker as checker;
use stormglass_checker::models::kv::{Input, Kv, Output};

use super::message::{Change, Update};
use crate::history;
use crate::probe::{Ghost, Operation, Probe};

pub use stormglass_checker::{Budget, Verdict};

/// One operation in the checker's form.
pub type Checkable = checker::Operation<Input, Output>;

/// An operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Reads the object with this key.
    Get(String),
    /// Changes an object.
    Update(Update),
}

/// Checks whether the clients' results are those of one map that executes operations one by one.
pub fn linearizable<G>(probe: &Probe<G>, budget: Budget) -> Verdict
where
    G: Ghost<Op = Op, Outcome = Option<String>>,
{
    let history = probe.history();
    history::check(&Kv::default(), &history, &checkable(&history), budget)
}

/// Converts a history.
pub fn checkable(history: &[Operation<Op, Option<String>>]) -> Vec<Checkable> {
    let input = |op: &Op| match op {
        Op::Get(key) => Input::get(key),
        Op::Update(Update { key, change: Change::Put(value), .. }) => Input::put(key, value),
        Op::Update(Update { key, change: Change::Append(value), .. }) => Input::append(key, value),
    };
    let output = |op: &Op, found: &Option<String>| match op {
        Op::Get(_) => Output::value(found.as_deref()),
        Op::Update(_) => Output::Done,
    };
    history::checkable(history, |op| Some(input(op)), |op, found| Some(output(op, found)))
}

/// Describes an operation, and its result if there is one.
pub fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
    history::describe(&Kv::default(), checkable, op, outcome).unwrap_or_default()
}
