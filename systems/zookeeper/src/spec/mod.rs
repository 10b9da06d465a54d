//! The promises of the system, one function per property: Z1 to Z5 are those of Zab (Junqueira et al., section 3), S1 to S3
//! those to clients (Hunt et al., section 2.3).

mod ghost;
mod model;
#[cfg(test)]
mod tests;

use std::cell::Ref;
use std::collections::BTreeMap;

use stormglass_base::probe::{self, Property, ensure};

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
            format!("server {} has {txn:?} after {before:?}, not {:?}", server.id, past.txns.get(&txn.zxid))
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
    ensure(is_right, || format!("server {} applied {applied:?}, committed was {committed:?}", server.id))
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
        format!("server {} had {history:?} and epoch {accepted}, and starts with {now:?}", server.id)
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
    ensure(is_right, || format!("server {} has epoch {epoch} without {committed:?}: {history:?}", server.id))
}

/// Z5: the tree of a server that has clients is what one process without faults would have.
pub fn trees_are_right(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some(server) = server(seen).filter(|server| server.is_serving) else { return Ok(()) };
    let (applied, tree) = (server.history.applied, &server.history.tree);
    ensure(past.tree(applied) == Some(tree), || {
        format!("server {} has {tree:?} after {applied:?}, not {:?}", server.id, past.tree(applied))
    })
}

/// S1: a write comes after everything that any client had seen when it was called; so `sync` and a read see that. A client
/// never sees an older state than before, also at another server.
pub fn answers_are_recent(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Returned((origin, op), (zxid, _)) = seen else { return Ok(()) };
    let (last, called) = past.sessions.get(&origin.session).copied().unwrap_or_default();
    ensure(*zxid >= last && (matches!(op, Op::Read(..)) || *zxid > called), || {
        format!("{op:?} sees {zxid:?}, but its client had seen {last:?}, and others {called:?}")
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
        format!("{op:?} returned {outcome:?} after {zxid:?}, not {expected:?}")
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
                format!("session {session} was notified of {part:?}, watched since {since:?}")
            })
        }
        Observation::Returned((origin, _), (zxid, _)) => {
            let is_missed = |((session, part), since): &(&(u64, Part), &Option<Zxid>)| {
                *session == origin.session && has_changed(part, **since, *zxid)
            };
            let missed = past.watches.iter().find(is_missed);
            ensure(missed.is_none(), || format!("{origin:?} sees {zxid:?} without an event for {missed:?}"))
        }
        _ => Ok(()),
    }
}
