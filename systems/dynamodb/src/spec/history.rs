//! The history of the clients' operations, in the checker's forms.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::history;
use stormglass_base::probe::{Operation, nanos};
use stormglass_checker::transactions::{self as checker, Level};
use stormglass_checker::{self, Returned as CheckerReturned};

use super::model::{Input, Items, Output};
use super::{Op, Probe, Returned};
use crate::message::{Change, ItemWrite, Outcome};

pub use stormglass_checker::transactions::{Transaction, Verdict as TransactionVerdict};
pub use stormglass_checker::{Budget, Verdict};

type Done = Operation<Op, Returned>;

/// Checks whether each item looks as if the operations on it were executed one by one, each between its call and its
/// return. Transactions count as operations on each of their items.
pub fn linearizable(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    let converted: Vec<_> = history.iter().flat_map(on_items).collect();
    let deleted = deleted(&history).into_iter().map(str::to_owned).collect();
    history::check(&Items { deleted }, &history, &converted, budget)
}

/// Returns the keys of all items that the clients wanted to delete.
fn deleted(history: &[Done]) -> BTreeSet<&str> {
    let writes = history.iter().flat_map(|done| writes(&done.op));
    writes.filter(|write| write.change == Change::Delete).map(|write| &*write.key).collect()
}

/// Checks whether the clients saw what they would see if all transactions were executed one by one.
pub fn serializable(probe: &Probe, budget: Budget) -> TransactionVerdict {
    checker::check(&transactions(&probe.history()), Level::Serializable, budget)
}

/// Checks whether they were executed one by one, each between its call and its return. The system does not promise this.
pub fn strictly_serializable(probe: &Probe, budget: Budget) -> TransactionVerdict {
    checker::check(&transactions(&probe.history()), Level::StrictSerializable, budget)
}

/// Converts an operation to one for each of its items. It is left out if it had no effect, or may return an earlier state.
fn on_items(done: &Done) -> Vec<stormglass_checker::Operation<Input, Output>> {
    let returned = done.ret.as_ref().map(|(at, returned)| (nanos(*at), returned));
    let convert = |input: Input, index: usize| {
        let output = match returned {
            None => None,
            Some((at, Returned::Read(lists))) => Some((at, Output::List(lists.get(index)?.clone()))),
            Some((_, Returned::Outcome(Outcome::Conflict | Outcome::Invalid))) => return None,
            Some((at, Returned::Outcome(outcome))) => Some((at, Output::Outcome(*outcome))),
        };
        let returned = output.map(|(at, output)| CheckerReturned { at, output });
        Some(stormglass_checker::Operation { client: done.client, input, call: nanos(done.call), returned })
    };
    let inputs: Vec<Input> = match &done.op {
        Op::Get(key, true) => vec![Input::Read(key.clone())],
        Op::Write(write) => vec![Input::Write(write.clone())],
        Op::TransactGet(keys) => keys.iter().cloned().map(Input::Read).collect(),
        // Which condition of several did not hold is unknown.
        Op::TransactWrite(_)
            if matches!(returned, Some((_, Returned::Outcome(Outcome::ConditionFailed)))) =>
        {
            Vec::new()
        }
        Op::TransactWrite(writes) => writes.iter().cloned().map(Input::Write).collect(),
        Op::Get(_, false) => Vec::new(),
    };
    inputs.into_iter().enumerate().filter_map(|(index, input)| convert(input, index)).collect()
}

/// Converts a history of lists that only grow. Items that are deleted are left out, which leaves a serializable history
/// serializable.
pub fn transactions(history: &[Done]) -> Vec<Transaction> {
    let deleted = deleted(history);
    let mut clients = BTreeMap::new();
    let convert = |done: &Done| {
        let next = clients.len() as u64;
        let client = *clients.entry(done.client).or_insert(next);
        let call = nanos(done.call);
        let steps = steps(done, &deleted);
        match &done.ret {
            _ if steps.is_empty() => None,
            None => Some(Transaction::unknown(client, call, steps)),
            Some((at, Returned::Read(_) | Returned::Outcome(Outcome::Written))) => {
                Some(Transaction::ok(client, call, nanos(*at), steps))
            }
            Some((at, _)) => Some(Transaction::failed(client, call, nanos(*at), steps)),
        }
    };
    history.iter().filter_map(convert).collect()
}

fn writes(op: &Op) -> &[ItemWrite] {
    match op {
        Op::Write(write) => std::slice::from_ref(write),
        Op::TransactWrite(writes) => writes,
        Op::Get(..) | Op::TransactGet(_) => &[],
    }
}

/// Returns the reads and appends of an operation. A condition that held is a read.
fn steps(done: &Done, deleted: &BTreeSet<&str>) -> Vec<checker::Op> {
    let mut steps = Vec::new();
    let keys: &[String] = match &done.op {
        Op::Get(key, true) => std::slice::from_ref(key),
        Op::TransactGet(keys) => keys,
        _ => &[],
    };
    if let Some((_, Returned::Read(lists))) = &done.ret {
        let found = keys.iter().zip(lists).filter(|(key, _)| !deleted.contains(key.as_str()));
        steps.extend(found.map(|(key, list)| checker::Op::list(key.as_str(), list.iter().copied())));
    }
    for write in writes(&done.op).iter().filter(|write| !deleted.contains(&*write.key)) {
        if let Some(expected) = &write.expected {
            steps.push(checker::Op::list(&*write.key, expected.iter().copied()));
        }
        if let Change::Append(number) = write.change {
            steps.push(checker::Op::append(&*write.key, number));
        }
    }
    steps
}
