//! The history of the clients' transactions, in the checker's form.

use std::collections::BTreeMap;

use stormglass_checker::transactions::{self, Level};

use super::{Ending, Op};
use crate::probe::{Ghost, Operation, Probe, nanos};

pub use stormglass_checker::{
    Budget,
    transactions::{Transaction, Verdict},
};

/// Checks whether the clients saw what they would see if all transactions were executed one by one, each between its
/// call and its return.
pub fn strictly_serializable<G>(probe: &Probe<G>, budget: Budget) -> Verdict
where
    G: Ghost<Op = Vec<Op>, Outcome = Ending>,
{
    transactions::check(&checkable(&probe.history()), Level::StrictSerializable, budget)
}

/// Converts a history. A transaction that never returned may have been committed or not.
pub fn checkable(history: &[Operation<Vec<Op>, Ending>]) -> Vec<Transaction> {
    let mut clients = BTreeMap::new();
    let convert = |operation: &Operation<Vec<Op>, Ending>| {
        let next = clients.len() as u64;
        let client = *clients.entry(operation.client).or_insert(next);
        let call = nanos(operation.call);
        match &operation.ret {
            Some((at, Ending::Committed { reads })) => {
                Transaction::ok(client, call, nanos(*at), steps(&operation.op, reads.as_deref()))
            }
            Some((at, Ending::Aborted)) => {
                Transaction::failed(client, call, nanos(*at), steps(&operation.op, None))
            }
            None => Transaction::unknown(client, call, steps(&operation.op, None)),
        }
    };
    history.iter().map(convert).collect()
}

/// Describes a transaction, and its outcome if there is one.
pub fn describe(ops: &[Op], outcome: Option<&Ending>) -> String {
    let reads = match outcome {
        Some(Ending::Committed { reads }) => reads.as_deref(),
        _ => None,
    };
    let steps: Vec<String> = steps(ops, reads).iter().map(ToString::to_string).collect();
    let ending = match outcome {
        None => "",
        Some(Ending::Committed { .. }) => ": committed",
        Some(Ending::Aborted) => ": aborted",
    };
    format!("{}{ending}", steps.join(", "))
}

/// Converts the steps of a transaction with the lists that it read, if they are known.
fn steps(ops: &[Op], reads: Option<&[Vec<i64>]>) -> Vec<transactions::Op> {
    let mut reads = reads.into_iter().flatten();
    let step = |op: &Op| match op {
        Op::Append { key, value } => transactions::Op::append(key.as_str(), *value),
        Op::Read { key } => match reads.next() {
            Some(found) => transactions::Op::list(key.as_str(), found.iter().copied()),
            None => transactions::Op::Read { key: key.as_str().into(), saw: None },
        },
    };
    ops.iter().map(step).collect()
}
