//! The state before the first recorded transaction.
//!
//! The checker is given the values of registers. Lists begin empty for it, so that they lose their initial
//! elements.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::decide::with_line;
use stormglass_checker::format::value::Value;
use stormglass_checker::transactions::{self, Keys, Op, Recorded, Saw, Scalar, Status};
use stormglass_checker::{CollectByInsert, Sort};

use super::initial::{Initial, show};

/// The reason why the check ends here.
pub(super) enum Problem {
    Violated(String),
    /// The state does not suit the model.
    Unusable(String),
}

/// Returns the initial values of the registers, and takes the initial elements out of all reads of lists.
pub(super) fn apply(
    initial: &Initial,
    keys: Keys,
    recorded: &mut Recorded,
) -> Result<transactions::Initial, Problem> {
    let first_reads = if *initial == Initial::FirstRead { first_reads(recorded) } else { BTreeMap::new() };
    let value_of = |key: &Scalar| match initial {
        Initial::Every(value) => Some(value),
        Initial::Keys(values) => values.get(&name(key)),
        Initial::FirstRead => first_reads.get(&name(key)),
    };
    let mut registers = transactions::Initial::new();
    let committed = recorded.transactions.iter_mut().enumerate().filter(|(_, txn)| txn.status == Status::Ok);
    for (index, op) in committed.flat_map(|(index, txn)| txn.ops.iter_mut().map(move |op| (index, op))) {
        let Op::Read { key, saw: Some(saw) } = op else { continue };
        let Some(value) = value_of(key).filter(|value| **value != Value::Null) else { continue };
        let unusable = |kind: &str| {
            Problem::Unusable(format!("expected {kind} as the initial state of {key}; it is {}", show(value)))
        };
        match (keys, value) {
            (Keys::Lists, Value::List(first)) => {
                let elements = if let Saw::List(elements) = &*saw { &elements[..] } else { &[] };
                let is_same = |(one, other): (&Scalar, &Value)| Some(text(one)) == other.text();
                if elements.len() < first.len() || !elements.iter().zip(first).all(is_same) {
                    let began = format!("{key} began as {}", show(value));
                    let read = with_line(format!("T{index} {op}"), recorded.lines[index]);
                    return Err(Problem::Violated(format!("{read}, although {began}")));
                }
                *saw = Saw::List(elements[first.len()..].to_vec());
            }
            (Keys::Lists, _) => return Err(unusable("a list, as in '[1,2]',")),
            // The command line does not tell 5 from "5": the value has the type that the reads show.
            (Keys::Registers, _) => match (&*saw, value.text().ok_or_else(|| unusable("a single value"))?) {
                (Saw::Value(seen), given) if text(seen) == given => {
                    _ = registers.insert(key.clone(), seen.clone())
                }
                (_, given) => {
                    let scalar = || given.parse().map_or_else(|_| given.as_str().into(), Scalar::Number);
                    registers.entry(key.clone()).or_insert_with(scalar);
                }
            },
        }
    }
    Ok(registers)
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
                    first.order();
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
        .collect_by_insert()
}

pub(super) fn value(saw: &Saw) -> Value {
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
pub(super) fn name(key: &Scalar) -> String {
    let text = text(key);
    text.strip_prefix(':').map(str::to_owned).unwrap_or(text)
}
