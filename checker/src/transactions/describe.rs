//! Descriptions of micro-operations.

use super::facts::At;
use super::history::{Op, Saw, Scalar, Transaction};
use crate::difference::{first_difference, list_around};

/// The length of the longest list that is shown in full.
const LONGEST: usize = 12;

/// Returns a description such as "T3 read x = [1 2]".
pub(super) fn did(history: &[Transaction], at: At) -> String {
    format!("T{} {}", at.txn(), what(&history[at.txn()].ops[at.op()]))
}

/// Like [`did`], but shows a long list around the last occurrence of `value`.
pub(super) fn read_with(history: &[Transaction], at: At, value: &Scalar) -> String {
    let op = &history[at.txn()].ops[at.op()];
    format!("T{} {}", at.txn(), around(op, |list| list.iter().rposition(|it| it == value).unwrap_or(0)))
}

/// Like [`what`], but shows a long list around its first difference from `other`.
pub(super) fn read_unlike(history: &[Transaction], at: At, other: &[Scalar]) -> String {
    around(&history[at.txn()].ops[at.op()], |list| first_difference(list, other))
}

fn around(op: &Op, position: impl Fn(&[Scalar]) -> usize) -> String {
    match op {
        Op::Read { key, saw: Some(Saw::List(list)) } if list.len() > LONGEST => {
            format!("read {key} = {}", list_around(list, position(list)))
        }
        _ => what(op),
    }
}

/// Returns a description such as "appended 3 to x".
pub(super) fn what(op: &Op) -> String {
    match op {
        Op::Append { key, value } => format!("appended {value} to {key}"),
        Op::Write { key, value } => format!("wrote {key} = {value}"),
        Op::Read { key, saw: None } => format!("read {key}"),
        Op::Read { key, saw: Some(Saw::Null) } => format!("read {key} = null"),
        Op::Read { key, saw: Some(Saw::Value(value)) } => format!("read {key} = {value}"),
        Op::Read { key, saw: Some(Saw::List(elements)) } => format!("read {key} = {}", list(elements)),
    }
}

/// Returns a description in the past perfect, such as "written x = 1".
pub(super) fn had_done(op: &Op) -> String {
    match op {
        Op::Write { key, value } => format!("written {key} = {value}"),
        op => what(op),
    }
}

/// Formats a list; a long one without its middle.
fn list(elements: &[Scalar]) -> String {
    const END: usize = 4;
    let spaced = |part: &[Scalar]| part.iter().map(Scalar::to_string).collect::<Vec<_>>().join(" ");
    if elements.len() <= LONGEST {
        return format!("[{}]", spaced(elements));
    }
    let (head, tail) = (&elements[..END], &elements[elements.len() - END..]);
    format!("[{} … {}] ({} elements)", spaced(head), spaced(tail), elements.len())
}
