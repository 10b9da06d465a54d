//! The promises of the system, one function per property: Z1 to Z5 are those of Zab (Junqueira et al., section 3), S1 to S3
//! those to clients (Hunt et al., section 2.3).

mod ghost;
mod model;
#[cfg(test)]
mod tests;
mod words;

use std::cell::Ref;
use std::collections::BTreeMap;

use stormglass_base::probe::{self, Property, ensure};

use self::words::zxid as number;
use crate::message::{Op, Part, Zxid};
use crate::protocol::Server;

pub use ghost::{Ghost, Observation};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 8] = [
    ("Z1 logs_match", logs_match),
    ("Z2 commits_are_final", commits_are_final),
    ("Z3 promises_survive_crashes", promises_survive_crashes),
    ("Z4 epochs_include_commits", epochs_include_commits),
    ("Z5 trees_are_right", trees_are_right),
    ("S1 answers_are_recent", answers_are_recent),
    ("S2 answers_are_right", answers_are_right),
    ("S3 events_come_first", events_come_first),
];

/// Describes operations as their callers see them.
#[doc(hidden)]
pub fn describe(ops: &[Op]) -> String {
    ops.iter().map(words::op).collect::<Vec<_>>().join(", then ")
}

/// Returns the server that has started or made a step.
fn server(seen: &Observation) -> Option<Ref<'_, Server>> {
    match seen {
        Observation::Started(server) | Observation::Stepped(server) => Some(server.borrow()),
        _ => None,
    }
}

/// Z1: logs have writes that clients have called, each once, and those of a client in its order. A transaction follows on
/// the same one in all logs.
pub fn logs_match(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some(server) = server(seen).filter(|server| !past.has_seen(server)) else { return Ok(()) };
    let (mut before, mut last) = (server.history.start, BTreeMap::new());
    for txn in server.history.after(before) {
        let is_closing = txn.origin.connection == 0;
        let is_next = is_closing || last.insert(txn.origin.session, txn.origin) < Some(txn.origin);
        let is_known = match past.txns.get(&txn.zxid) {
            Some(known) => known.before == before && known.txn == *txn,
            None => is_closing || past.calls.contains_key(&txn.origin),
        };
        ensure(before < txn.zxid && is_next && is_known, || {
            let why = match past.txns.get(&txn.zxid) {
                _ if before >= txn.zxid => "the zxids do not increase".to_owned(),
                _ if !is_next => "it repeats or reorders a write of its session".to_owned(),
                Some(known) if known.before != before => {
                    format!("in another log it follows {}", number(known.before))
                }
                Some(known) if known.txn.origin != txn.origin => {
                    format!("another log has {}", words::txn(&known.txn))
                }
                Some(_) => "in another log it has another effect".to_owned(),
                None => "no client has called it".to_owned(),
            };
            format!("after {}, server {} has {}, but {why}", number(before), server.id, words::txn(txn))
        })?;
        before = txn.zxid;
    }
    Ok(())
}

/// Z2: servers apply transactions in one order, after a quorum has them on disk.
pub fn commits_are_final(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some(server) = server(seen) else { return Ok(()) };
    let (applied, committed) = (server.history.applied, past.committed());
    let copies = past.promises.values().filter(|(_, (_, last))| *last >= applied).count();
    let is_right = match applied > committed {
        true => copies >= server.quorum && past.chain(applied).any(|zxid| zxid == committed),
        false => applied == Zxid::default() || past.order.contains(&applied),
    };
    ensure(is_right, || {
        let why = match () {
            () if applied <= committed => {
                format!("the others skipped it and committed {}", number(committed))
            }
            () if copies < server.quorum => {
                format!("it is on the disks of {copies} servers, and a quorum is {}", server.quorum)
            }
            () => format!("it does not follow from {}, which is committed", number(committed)),
        };
        format!("server {} has applied transaction {}, although {why}", server.id, number(applied))
    })
}

/// Z3: a restarted server has what it had on disk when it sent a promise, and the epoch that it had accepted. If it was
/// to lead that epoch, this holds as soon as any server has accepted it.
pub fn promises_survive_crashes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (Observation::Started(_), Some(server)) = (seen, server(seen)) else { return Ok(()) };
    let (accepted, history) = past.promises.get(&server.id).copied().unwrap_or_default();
    let now = (server.current, server.history.last());
    let is_own = |epoch: &u64| epoch % u64::from(server.count) == u64::from(server.id);
    let led = past.promises.values().map(|(epoch, _)| *epoch).filter(is_own).max();
    ensure(server.accepted >= accepted.max(led.unwrap_or_default()) && now >= history, || {
        let id = server.id;
        if now >= history {
            let needed = accepted.max(led.unwrap_or_default());
            return format!(
                "server {id} restarts with epoch {} as its last, and has forgotten epoch {needed}",
                server.accepted
            );
        }
        let log = |(epoch, last): (u64, Zxid)| {
            format!("the log of epoch {epoch} up to transaction {}", number(last))
        };
        format!("server {id} restarts with {}, although it had acknowledged {}", log(now), log(history))
    })
}

/// Z4: the leader of an epoch has all that was committed before, and its followers have what it had.
pub fn epochs_include_commits(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some(server) = server(seen) else { return Ok(()) };
    let (epoch, history, committed) = (server.current, &server.history, past.committed());
    let is_right = match past.begun.get(&epoch) {
        Some(begun) => history.last() >= *begun,
        None if past.begun.range(epoch..).next().is_some() => true,
        None => {
            committed <= history.start || history.after(history.start).iter().any(|txn| txn.zxid == committed)
        }
    };
    ensure(is_right, || {
        let (id, last) = (server.id, number(history.last()));
        match past.begun.get(&epoch) {
            Some(begun) => format!(
                "server {id} joins epoch {epoch} with a log that ends at transaction {last}, although the leader began with {}",
                number(*begun)
            ),
            None => format!(
                "server {id} begins epoch {epoch} without transaction {}, which is committed; its log ends at {last}",
                number(committed)
            ),
        }
    })
}

/// Z5: the tree of a server that has clients is what one process without faults would have.
pub fn trees_are_right(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some(server) = server(seen).filter(|server| server.is_serving) else { return Ok(()) };
    let (applied, tree) = (server.history.applied, &server.history.tree);
    ensure(past.tree(applied) == Some(tree), || {
        let wrong = past.tree(applied).map_or_else(
            || "serves clients, although no log has had that transaction".to_owned(),
            |expected| words::difference(tree, expected),
        );
        format!("after transaction {}, server {} {wrong}", number(applied), server.id)
    })
}

/// S1: a write comes after everything that any client had seen when it was called; so `sync` and a read see that. A client
/// never sees an older state than before, also at another server.
pub fn answers_are_recent(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Returned((origin, op), (zxid, _)) = seen else { return Ok(()) };
    let (last, called) = past.sessions.get(&origin.session).copied().unwrap_or_default();
    ensure(*zxid >= last && (matches!(op, Op::Read(..)) || *zxid > called), || {
        let (who, seen) = if *zxid < last { ("the session", last) } else { ("a client", called) };
        format!(
            "session {} asks to {} and is answered as of transaction {}, although {who} had seen {} before",
            origin.session,
            words::op(op),
            number(*zxid),
            number(seen)
        )
    })
}

/// S2: each outcome is that of one process without faults, after the transaction that the reply names.
pub fn answers_are_right(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Returned((origin, op), (zxid, outcome)) = seen else { return Ok(()) };
    let expected = match (op, past.txns.get(zxid)) {
        (Op::Read(part, _), _) => past.tree(*zxid).map(|tree| model::read(tree, part)),
        (_, known) => known.filter(|known| known.txn.origin == *origin).map(|known| known.outcome.clone()),
    };
    // Without servers there is nothing to compare with.
    ensure(past.lasts.is_empty() || expected.as_ref() == Some(outcome), || {
        let right = match &expected {
            Some(expected) if words::outcome(expected) == words::outcome(outcome) => {
                format!("its counters or its owner are wrong: {outcome:?} instead of {expected:?}")
            }
            Some(expected) => format!("the result there is {}", words::outcome(expected)),
            None => "that transaction does not fit this call".to_owned(),
        };
        let (session, asked, got) = (origin.session, words::op(op), words::outcome(outcome));
        format!(
            "session {session} asks to {asked} and gets {got} as of transaction {}, but {right}",
            number(*zxid)
        )
    })
}

/// S3: a client is notified once of a change that it watches, before it sees this or a later state.
pub fn events_come_first(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let has_changed =
        |part: &Part, since, at| past.tree(at).is_some_and(|tree| model::modified(tree, part) != since);
    match seen {
        Observation::Notified(session, part) if !past.lasts.is_empty() => {
            let since = past.watches.get(&(*session, part.clone()));
            let may_come =
                since.is_some_and(|since| since.is_none() || has_changed(part, *since, past.committed()));
            ensure(may_come, || {
                let why = if since.is_some() { "there was none" } else { "it does not watch that" };
                format!("session {session} is notified of a change of {}, although {why}", words::part(part))
            })
        }
        Observation::Returned((origin, _), (zxid, _)) => {
            let is_missed = |((session, part), since): &(&(u64, Part), &Option<Zxid>)| {
                *session == origin.session && has_changed(part, **since, *zxid)
            };
            let Some(((session, part), _)) = past.watches.iter().find(is_missed) else { return Ok(()) };
            Err(format!(
                "session {session} sees transaction {} before it is notified of the change of {}, which it watches",
                number(*zxid),
                words::part(part)
            ))
        }
        _ => Ok(()),
    }
}
