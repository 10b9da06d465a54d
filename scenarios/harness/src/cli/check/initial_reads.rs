//! The state before the first recorded transaction.
//!
//! The checker knows keys that were never written. So a read of an initial value becomes a read of `null`,
//! and a list loses its initial elements.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::format::value::Value;
use stormglass_checker::transactions::{Op, Recorded, Saw, Scalar, Status};

use super::initial::{Initial, show};

/// The reason why the check ends here.
pub(super) enum Problem {
    Violated(String),
    Undecided(String),
}

/// Replaces the initial state in all reads.
pub(super) fn replace(initial: &Initial, recorded: &mut Recorded) -> Result<(), Problem> {
    let first_reads = if *initial == Initial::FirstRead { first_reads(recorded) } else { BTreeMap::new() };
    let value_of = |key: &Scalar| match initial {
        Initial::Every(value) => Some(value),
        Initial::Keys(values) => values.get(&name(key)),
        Initial::FirstRead => first_reads.get(&name(key)),
    };
    let writes = writes(recorded);
    for (index, transaction) in recorded.transactions.iter_mut().enumerate() {
        if transaction.status != Status::Ok {
            continue;
        }
        for op in &mut transaction.ops {
            let description = op.to_string();
            let Op::Read { key, saw: Some(saw) } = op else { continue };
            let Some(value) = value_of(key).filter(|value| **value != Value::Null) else { continue };
            let line = recorded.lines[index];
            let lacks = || {
                let value = show(value);
                Problem::Violated(format!(
                    "T{index} {description} (line {line}), although {key} began as {value}"
                ))
            };
            match (&*saw, value) {
                (Saw::Null | Saw::List(_), Value::List(initial)) => {
                    let elements = if let Saw::List(elements) = &*saw { &elements[..] } else { &[] };
                    let begins = elements.len() >= initial.len()
                        && elements.iter().zip(initial).all(|(one, other)| Some(text(one)) == other.text());
                    if !begins {
                        return Err(lacks());
                    }
                    *saw = Saw::List(elements[initial.len()..].to_vec());
                }
                (Saw::Null, _) => return Err(lacks()),
                (Saw::Value(seen), value) if Some(text(seen)) == value.text() => {
                    if let Some(writer) = writes.get(&(name(key), text(seen))) {
                        return Err(Problem::Undecided(format!(
                            "line {writer} writes {seen} to {key}, which is its initial value; every value must be new"
                        )));
                    }
                    *saw = Saw::Null;
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// Names the values that registers must have had before the first transaction if this order is to explain the
/// history; `None` if it needs none.
pub(super) fn assumed(recorded: &Recorded, order: &[usize]) -> Option<String> {
    const MOST: usize = 5;
    let mut met: BTreeSet<&Scalar> = BTreeSet::new();
    let mut assumed: Vec<String> = Vec::new();
    for transaction in order.iter().map(|at| &recorded.transactions[*at]) {
        for op in &transaction.ops {
            match op {
                // The reads of other transactions say nothing.
                Op::Read { .. } if transaction.status != Status::Ok => {}
                Op::Read { saw: None, .. } => {}
                Op::Read { key, saw: Some(Saw::Value(value)) } if met.insert(key) => {
                    assumed.push(format!("{key} = {value}"));
                }
                _ => _ = met.insert(op.key()),
            }
        }
    }
    let more = assumed.len().saturating_sub(MOST);
    assumed.truncate(MOST);
    if more > 0 {
        assumed.push(format!("{more} more"));
    }
    let values = assumed.join(", ");
    (!assumed.is_empty())
        .then(|| format!("this holds only if registers had values before the first transaction: {values}"))
}

/// Returns the line of a transaction that wrote a value to a key.
fn writes(recorded: &Recorded) -> BTreeMap<(String, String), u64> {
    let ops = recorded.transactions.iter().zip(&recorded.lines);
    let ops = ops.flat_map(|(transaction, line)| transaction.ops.iter().map(move |op| (op, *line)));
    ops.filter_map(|(op, line)| Some(((name(op.key()), text(op.written()?)), line))).collect()
}

/// Returns what the first read of each key saw, where its transaction returned before any other that writes the
/// key was called, and had not written the key itself.
fn first_reads(recorded: &Recorded) -> BTreeMap<String, Value> {
    // By key, the first two calls of transactions that write it.
    let mut changes: BTreeMap<String, Vec<(u64, usize)>> = BTreeMap::new();
    let mut reads: BTreeMap<String, (u64, usize, Value)> = BTreeMap::new();
    for (index, transaction) in recorded.transactions.iter().enumerate() {
        let mut written = BTreeSet::new();
        for op in &transaction.ops {
            let key = name(op.key());
            match (op, transaction.returned) {
                (Op::Read { saw: Some(saw), .. }, Some(at))
                    if transaction.status == Status::Ok
                        && !written.contains(&key)
                        && reads.get(&key).is_none_or(|(first, ..)| at < *first) =>
                {
                    reads.insert(key, (at, index, value(saw)));
                }
                (Op::Append { .. } | Op::Write { .. }, _) if written.insert(key.clone()) => {
                    let first = changes.entry(key).or_default();
                    first.push((transaction.call, index));
                    first.sort_unstable();
                    first.truncate(2);
                }
                _ => {}
            }
        }
    }
    let is_first = |key: &String, at: u64, reader: usize| {
        changes.get(key).into_iter().flatten().all(|(call, by)| *by == reader || at < *call)
    };
    reads
        .into_iter()
        .filter(|(key, (at, reader, _))| is_first(key, *at, *reader))
        .map(|(key, (.., value))| (key, value))
        .collect()
}

fn value(saw: &Saw) -> Value {
    match saw {
        Saw::Null => Value::Null,
        Saw::Value(value) => Value::Text(text(value)),
        Saw::List(elements) => {
            Value::List(elements.iter().map(|element| Value::Text(text(element))).collect())
        }
    }
}

fn text(scalar: &Scalar) -> String {
    match scalar {
        Scalar::Number(number) => number.to_string(),
        Scalar::Text(text) => text.to_string(),
    }
}

/// Returns a key as it is written on the command line: `x` for `:x`.
fn name(key: &Scalar) -> String {
    let text = text(key);
    text.strip_prefix(':').map(str::to_owned).unwrap_or(text)
}
