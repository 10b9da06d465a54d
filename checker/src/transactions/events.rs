//! Transactions as Jepsen's list-append and rw-register tests write them.

use super::history::{Op, Saw, Scalar, Transaction};
use super::recorded::Keys;
use crate::format::edn::Value;
use crate::format::events::{Ended, Kind, is_transaction};
use crate::format::fields::Expected;

/// Returns the transaction of a call and its end.
pub(crate) fn transaction(ended: &Ended, keys: Keys) -> Result<Transaction, Expected> {
    let invoke = &ended.invoke;
    // Some workloads name transactions after what they do, such as :read.
    if invoke.f != "txn" && !is_transaction(&invoke.value) {
        return Err(Expected(format!(":f to be :txn, a transaction; it is {:.40}", invoke.f)));
    }
    let committed = matches!(ended.end, Some((Kind::Ok, _)));
    let value = if committed { &ended.answer } else { &invoke.value };
    let ops = micro_operations(":value", value, committed, Some(keys))?;
    Ok(match ended.end {
        Some((Kind::Ok, at)) => Transaction::ok(ended.client, ended.call, at, ops),
        Some((Kind::Fail, at)) => Transaction::failed(ended.client, ended.call, at, ops),
        _ => Transaction::unknown(ended.client, ended.call, ops),
    })
}

/// Returns the micro-operations in a `field`. Reads of a transaction that did not commit say nothing if they
/// saw `nil`.
pub(super) fn micro_operations(
    field: &str,
    value: &Value,
    committed: bool,
    keys: Option<Keys>,
) -> Result<Vec<Op>, Expected> {
    let Some(operations) = value.items() else {
        return Err(Expected(format!("{field} to be a list of micro-operations; it is {}", value.shown())));
    };
    each(operations.iter().enumerate(), |(at, op)| {
        let op = micro_operation(op, committed);
        let op = op.and_then(|op| keys.map_or(Ok(()), |keys| keys.check(&op)).map(|()| op));
        op.map_err(|Expected(what)| Expected(format!("micro-operation {} of {field} to be {what}", at + 1)))
    })
}

/// Reads each item. Unlike `collect`, which does not know how many will be read, this allocates no more than
/// they need.
fn each<I, T>(
    items: impl ExactSizeIterator<Item = I>,
    read: impl Fn(I) -> Result<T, Expected>,
) -> Result<Vec<T>, Expected> {
    let mut all = Vec::with_capacity(items.len());
    for item in items {
        all.push(read(item)?);
    }
    Ok(all)
}

fn micro_operation(op: &Value, committed: bool) -> Result<Op, Expected> {
    let shape = || {
        Expected(format!("[:append key value], [:w key value] or [:r key what-it-saw]; it is {}", op.shown()))
    };
    let (name, key, value) = match op.items() {
        Some([name, key]) => (name, key, None),
        Some([name, key, value]) => (name, key, Some(value)),
        _ => return Err(shape()),
    };
    let key = scalar(key)?;
    match (name.name(), value) {
        (Some("append"), Some(value)) => Ok(Op::Append { key, value: scalar(value)? }),
        (Some("w" | "write"), Some(value)) => Ok(Op::Write { key, value: scalar(value)? }),
        (Some("r" | "read"), value) => Ok(Op::Read { key, saw: saw(value, committed)? }),
        _ => Err(shape()),
    }
}

/// Returns what a read saw; `None` if that is unknown.
fn saw(value: Option<&Value>, committed: bool) -> Result<Option<Saw>, Expected> {
    Ok(match value.map(Value::untagged) {
        None => None,
        Some(Value::Nil) => committed.then_some(Saw::Null),
        Some(Value::List(elements)) => Some(Saw::List(each(elements.iter(), scalar)?)),
        Some(value) => Some(Saw::Value(scalar(value)?)),
    })
}

fn scalar(value: &Value) -> Result<Scalar, Expected> {
    let value = value.untagged();
    match (value.whole().map(i64::try_from), value) {
        (Some(Ok(number)), _) => Ok(Scalar::Number(number)),
        (_, Value::Nil | Value::List(_) | Value::Set(_) | Value::Map(_)) => {
            Err(Expected(format!("of numbers, strings and keywords; it has {}", value.shown())))
        }
        _ => Ok(Scalar::Text(value.text().unwrap_or_default().into())),
    }
}
