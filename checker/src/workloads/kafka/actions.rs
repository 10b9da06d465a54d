//! The sends, polls and assignments of a history.

use crate::format::edn::Value;
use crate::workloads::operation::Element;
use crate::workloads::report::Malformed;
use crate::workloads::run::Entry;
use std::collections::BTreeSet;

/// What an operation did to one key, or to the assignment.
pub(super) struct ClientAction<'a> {
    pub(super) entry: Entry<'a>,
    pub(super) action: Action,
}

pub(super) enum Action {
    Send {
        key: Element,
        record: Record,
    },
    /// All that one poll returned of a key, which may be nothing.
    Poll {
        key: Element,
        /// The least offset that the call has asked for, if it names one: `[:poll key offset]`.
        from: Option<i64>,
        records: Vec<Record>,
    },
    Assign {
        keys: BTreeSet<Element>,
    },
}

pub(super) struct Record {
    /// `None` for a send that was not acknowledged.
    pub(super) offset: Option<i64>,
    pub(super) message: Element,
}

pub(super) fn of<'a>(entries: &[Entry<'a>]) -> Result<Vec<ClientAction<'a>>, Malformed> {
    let mut all = Vec::new();
    for &entry in entries {
        let (actions, shape) = match &*entry.f {
            "send" => (
                micro_operations(entry),
                "[[:send key message]], and at its end [[:send key [offset message]]]",
            ),
            "poll" if entry.is_ok() => (micro_operations(entry), "[[:poll {key [[offset message] …]}]]"),
            "txn" => (micro_operations(entry), "a list of [:send key message] and [:poll]"),
            "assign" if !entry.has_failed() => (assign(&entry.value), "a list of keys"),
            _ => continue,
        };
        let actions = actions.ok_or_else(|| {
            let value = entry.answer().unwrap_or(&entry.value).shown();
            entry.expected(format!("the value of the {} to be {shape}; it is {value}", entry.f))
        })?;
        all.extend(actions.into_iter().map(|action| ClientAction { entry, action }));
    }
    Ok(all)
}

/// Reads the sends and polls of one operation. Only a `txn` may have both.
fn micro_operations(entry: Entry<'_>) -> Option<Vec<Action>> {
    let calls = entry.value.items().unwrap_or_default();
    let ends = entry.answer().map_or(Some(calls), Value::items)?;
    if ends.len() < calls.len().max(1) {
        return None;
    }
    let mut actions = Vec::new();
    for (index, end) in ends.iter().enumerate() {
        match arguments(end, "poll").filter(|_| entry.f != "send") {
            Some(answer) if entry.is_ok() => actions.extend(poll(calls.get(index), answer)?),
            // The client may or may not have gone back to its positions before the transaction.
            Some(_) => actions.push(Action::Assign { keys: BTreeSet::new() }),
            None if entry.f == "poll" => return None,
            None => actions.push(send(calls.get(index)?, entry.is_ok().then_some(end))?),
        }
    }
    Some(actions)
}

/// Returns the arguments of a micro-operation, if it has this name.
fn arguments<'a>(micro_operation: &'a Value, name: &str) -> Option<&'a [Value]> {
    let (first, rest) = micro_operation.items()?.split_first()?;
    (first.name()? == name).then_some(rest)
}

fn record(pair: &Value) -> Option<Record> {
    let [Value::Int(offset), message] = pair.items()? else { return None };
    Some(Record { offset: Some(*offset), message: Element::of(message) })
}

fn send(call: &Value, answer: Option<&Value>) -> Option<Action> {
    let [key, message] = arguments(call, "send")? else { return None };
    let sent = Record { offset: None, message: Element::of(message) };
    let record = match answer.map(|answer| arguments(answer, "send")) {
        None => sent,
        Some(Some([same, pair])) if same == key => {
            record(pair).filter(|record| record.message == sent.message)?
        }
        Some(_) => return None,
    };
    Some(Action::Send { key: key_of(key), record })
}

fn poll(call: Option<&Value>, answer: &[Value]) -> Option<Vec<Action>> {
    let of_key = |(key, pairs): &(Value, Value)| {
        let pairs = if *pairs == Value::Nil { &[] } else { pairs.items()? };
        let from = match call.and_then(|call| arguments(call, "poll")) {
            Some([polled, Value::Int(offset)]) if key_of(polled) == key_of(key) => Some(*offset),
            _ => None,
        };
        Some(Action::Poll {
            key: key_of(key),
            from,
            records: pairs.iter().map(record).collect::<Option<_>>()?,
        })
    };
    match answer {
        [] | [Value::Nil] => Some(Vec::new()),
        [Value::Map(keys)] => keys.iter().map(of_key).collect(),
        _ => None,
    }
}

fn assign(keys: &Value) -> Option<Vec<Action>> {
    Some(vec![Action::Assign { keys: keys.items()?.iter().map(key_of).collect() }])
}

/// Returns the key of a log by its name, since the keys of a poll are strings in JSON whatever those of the sends
/// are.
fn key_of(key: &Value) -> Element {
    Element::Other(key.spelled().into_owned())
}
