//! The sends, polls and assignments of a history.

use crate::format::edn::Value;
use crate::workloads::operation::Element;
use crate::workloads::report::Malformed;
use crate::workloads::run::Entry;
use std::collections::BTreeSet;

/// What an operation did to one key, or to the assignment.
pub(super) struct Step<'a> {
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

pub(super) fn of<'a>(entries: &[Entry<'a>]) -> Result<Vec<Step<'a>>, Malformed> {
    let mut steps = Vec::new();
    for &entry in entries {
        let (actions, shape) = match &*entry.f {
            "send" => (send(entry), "[[:send key message]], and at its end [[:send key [offset message]]]"),
            "poll" if entry.is_ok() => (poll(entry.seen()), "[[:poll {key [[offset message] …]}]]"),
            "assign" if !entry.has_failed() => (assign(&entry.value), "a list of keys"),
            _ => continue,
        };
        let actions = actions.ok_or_else(|| {
            let value = entry.answer().unwrap_or(&entry.value).shown();
            entry.expected(format!("the value of the {} to be {shape}; it is {value}", entry.f))
        })?;
        steps.extend(actions.into_iter().map(|action| Step { entry, action }));
    }
    Ok(steps)
}

/// Returns the arguments of the only micro-operation.
fn arguments<'a>(value: &'a Value, name: &str) -> Option<&'a [Value]> {
    let [only] = value.items()? else { return None };
    let (first, rest) = only.items()?.split_first()?;
    (first.name()? == name).then_some(rest)
}

fn record(pair: &Value) -> Option<Record> {
    let [Value::Int(offset), message] = pair.items()? else { return None };
    Some(Record { offset: Some(*offset), message: Element::of(message) })
}

fn send(entry: Entry<'_>) -> Option<Vec<Action>> {
    let [key, message] = arguments(&entry.operation.value, "send")? else { return None };
    let sent = Record { offset: None, message: Element::of(message) };
    let record = match entry.answer().map(|answer| arguments(answer, "send")) {
        None => sent,
        Some(Some([same, pair])) if same == key => {
            record(pair).filter(|record| record.message == sent.message)?
        }
        Some(_) => return None,
    };
    Some(vec![Action::Send { key: key_of(key), record }])
}

fn poll(answer: &Value) -> Option<Vec<Action>> {
    let of_key = |(key, pairs): &(Value, Value)| {
        let pairs = if *pairs == Value::Nil { &[] } else { pairs.items()? };
        Some(Action::Poll { key: key_of(key), records: pairs.iter().map(record).collect::<Option<_>>()? })
    };
    match arguments(answer, "poll")? {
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

/// Returns the least offset that a poll has asked for, if its call names one: `[[:poll key offset]]`.
pub(super) fn requested_offset(entry: Entry<'_>) -> Option<i64> {
    let [_, Value::Int(offset)] = arguments(&entry.operation.value, "poll")? else { return None };
    Some(*offset)
}
