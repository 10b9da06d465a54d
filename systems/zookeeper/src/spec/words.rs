//! Transactions, operations and trees in the words of a witness.

use crate::message::{Change, Op, Outcome, Part, Tree, Txn, Znode, Zxid};

/// Returns `2.5` for the fifth transaction of epoch 2.
pub(super) fn zxid(Zxid(epoch, counter): Zxid) -> String {
    format!("{epoch}.{counter}")
}

pub(super) fn part(Part(path, is_children): &Part) -> String {
    if *is_children { format!("the children of {path}") } else { path.clone() }
}

pub(super) fn op(op: &Op) -> String {
    match op {
        Op::Read(read, false) => format!("read {}", part(read)),
        Op::Read(read, true) => format!("read and watch {}", part(read)),
        Op::Write(changes) if changes.is_empty() => "sync".to_owned(),
        Op::Write(changes) => changes.iter().map(change).collect::<Vec<_>>().join(" and "),
    }
}

fn change(change: &Change) -> String {
    let condition =
        |version: &Option<u64>| version.map_or_else(String::new, |it| format!(" if at version {it}"));
    match change {
        Change::Create(path, _, is_ephemeral, is_sequential) => {
            let word = |is_set: &bool, word| if *is_set { word } else { "" };
            format!("create {}{}{path}", word(is_ephemeral, "ephemeral "), word(is_sequential, "sequential "))
        }
        Change::Set(path, data, version) => format!("set {path} to {data:?}{}", condition(version)),
        Change::Delete(path, version) => format!("delete {path}{}", condition(version)),
        Change::Open(..) => "open the session".to_owned(),
        Change::Close => "close the session".to_owned(),
    }
}

pub(super) fn outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Done(paths) if paths.is_empty() => "success".to_owned(),
        Outcome::Done(paths) => format!("the new node {}", paths.join(" and ")),
        Outcome::Found(found, children) if children.is_empty() => node(found.as_ref()),
        Outcome::Found(found, children) => {
            format!("{} with the children {}", node(found.as_ref()), children.join(", "))
        }
        Outcome::Failed(failure) => format!("the error {failure:?}"),
    }
}

fn node(node: Option<&Znode>) -> String {
    node.map_or_else(
        || "no node".to_owned(),
        |node| {
            format!("{:?} at version {} from transaction {}", node.data, node.version, zxid(node.modified))
        },
    )
}

/// Names a transaction by its number and the write that it comes from.
pub(super) fn txn(txn: &Txn) -> String {
    let origin = txn.origin;
    match origin.connection {
        0 => format!("transaction {}, the end of session {}", zxid(txn.zxid), origin.session),
        connection => format!(
            "transaction {}, write {} on connection {connection} of session {}",
            zxid(txn.zxid),
            origin.xid,
            origin.session
        ),
    }
}

/// Says what a tree has at the first place where it is not as expected.
pub(super) fn difference(found: &Tree, expected: &Tree) -> String {
    let mut paths = found.nodes.keys().chain(expected.nodes.keys());
    if let Some(path) = paths.find(|path| found.nodes.get(*path) != expected.nodes.get(*path)) {
        let (found, expected) = (found.nodes.get(path), expected.nodes.get(path));
        return match (found, expected) {
            (Some(one), Some(other)) if node(found) == node(expected) => {
                format!("has other counters or another owner for {path}: {one:?} instead of {other:?}")
            }
            _ => format!("has {} for {path}, instead of {}", node(found), node(expected)),
        };
    }
    let mut sessions = found.sessions.keys().chain(expected.sessions.keys());
    let session = sessions.find(|session| found.sessions.get(*session) != expected.sessions.get(*session));
    let state = |tree: &Tree| match session.and_then(|session| tree.sessions.get(session)) {
        None => "unknown".to_owned(),
        Some((None, _)) => "ended".to_owned(),
        Some((Some(_), last)) => format!("open after write {} on connection {}", last.xid, last.connection),
    };
    format!("has session {} as {}, instead of {}", session.unwrap_or(&0), state(found), state(expected))
}
