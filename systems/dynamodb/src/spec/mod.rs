//! The promises of the system, one function per property.

mod ghost;
mod history;
mod model;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

use crate::message::{Command, Effect, Outcome, Timestamp, Vote, WriteId};

pub use ghost::{Counts, Ghost, ItemRecord, Observation, Op, Range, Returned};
pub use history::{
    Budget, Transaction, TransactionVerdict, Verdict, linearizable, serializable, strictly_serializable,
    transactions,
};
pub use model::{Input, Items, Output};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 12] = [
    ("D1 one_owner", one_owner),
    ("D2 times_increase", times_increase),
    ("D3 written_once", written_once),
    ("D4 ledger_decides", ledger_decides),
    ("D5 decisions_are_final", decisions_are_final),
    ("D6 commits_have_all_votes", commits_have_all_votes),
    ("D7 all_or_nothing", all_or_nothing),
    ("D8 conditions_hold", conditions_hold),
    ("D9 reads_find_earlier_states", reads_find_earlier_states),
    ("D10 grants_within_rate", grants_within_rate),
    ("D11 shares_fit", shares_fit),
    ("D12 changes_are_numbered", changes_are_numbered),
];

/// D1: no key is served by two groups.
pub fn one_owner(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Executed { group, range: Some(range), .. } = seen else { return Ok(()) };
    if !past.is_new(seen) {
        return Ok(());
    }
    match past.overlap(*group, range) {
        None => Ok(()),
        Some((other, theirs)) => {
            Err(format!("group {group} serves the keys {range:?}, which overlap {theirs:?} of group {other}"))
        }
    }
}

/// A write that took effect: its identity, key and time.
fn written<'a>(past: &Ghost, seen: &'a Observation) -> Option<(WriteId, &'a str, Timestamp)> {
    let Observation::Executed { command, effect: Ok(effect), item, .. } = seen else { return None };
    let written = match (command, effect) {
        (Command::Write(request), Effect::Wrote(Outcome::Written)) => {
            (request.id, &*request.write.key, item.timestamp)
        }
        (Command::Commit(id, key), Effect::Settled(true)) => {
            (*id, &**key, past.accepted(*id, key)?.timestamp)
        }
        _ => return None,
    };
    Some(written).filter(|_| past.is_new(seen))
}

/// D2: the writes of an item take effect in the order of their times, which is the serial order.
pub fn times_increase(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((id, key, timestamp)) = written(past, seen) else { return Ok(()) };
    // An answer to the copy of a write has the time of the first execution.
    if past.has_written(id, key) {
        return Ok(());
    }
    let latest = past.item(key).map(|item| item.timestamp).unwrap_or_default();
    ensure(latest < timestamp, || {
        let [own, other] =
            [timestamp, latest].map(|at| format!("{} of coordinator {}", at.time, at.coordinator));
        format!("client {} wrote {key:?} with the time {own}, after a write with {other}", id.session)
    })
}

/// D3: no write takes effect twice, however often it is sent.
pub fn written_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((id, key, _)) = written(past, seen) else { return Ok(()) };
    let Observation::Executed { item, .. } = seen else { return Ok(()) };
    let is_unchanged = past.item(key).is_some_and(|known| known.list() == item.list);
    ensure(!past.has_written(id, key) || is_unchanged, || format!("{id:?} was executed twice on {key:?}"))
}

/// D4: storage nodes end a transaction as the ledger says.
pub fn ledger_decides(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Executed { command, effect: Ok(Effect::Settled(true)), .. } = seen else {
        return Ok(());
    };
    let (id, commits) = match command {
        Command::Commit(id, _) => (id, true),
        Command::Cancel(id, _) => (id, false),
        _ => return Ok(()),
    };
    let decision = past.decision(*id);
    let is_right = decision.is_some_and(|outcome| (outcome == Outcome::Written) == commits);
    ensure(is_right || !past.is_new(seen), || {
        format!("{command:?} was executed; the ledger says {decision:?}")
    })
}

/// D5: the decision on a transaction is never changed.
pub fn decisions_are_final(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Decided { id, outcome, .. } = seen else { return Ok(()) };
    let before = past.decision(*id).filter(|_| past.is_new(seen));
    ensure(before.is_none_or(|before| before == *outcome), || {
        format!("{id:?} was decided as {outcome:?}, after {before:?}")
    })
}

/// D6: a transaction is committed only if each of its writes was accepted.
pub fn commits_have_all_votes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Decided { id, outcome: Outcome::Written, .. } = seen else { return Ok(()) };
    let missing = past.keys(*id).find(|key| past.accepted(*id, key).is_none());
    match missing.filter(|_| past.is_new(seen)) {
        None => Ok(()),
        Some(key) => Err(format!("{id:?} was committed, but its write of {key:?} was never accepted")),
    }
}

/// D7: when a transaction is complete, all its storage nodes have heard of the decision, and if it was committed, each of its
/// writes has taken effect.
pub fn all_or_nothing(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Completed { id, .. } = seen else { return Ok(()) };
    if let Some(key) = past.keys(*id).find(|key| past.is_new(seen) && !past.is_settled(*id, key)) {
        return Err(format!("{id:?} is complete, but the storage nodes of {key:?} have not heard of it"));
    }
    let is_committed = past.decision(*id) == Some(Outcome::Written) && past.is_new(seen);
    match past.keys(*id).find(|key| is_committed && !past.has_written(*id, key)) {
        None => Ok(()),
        Some(key) => Err(format!("{id:?} was committed and is complete, but {key:?} was not written")),
    }
}

/// D8: the condition of a transaction still holds when its write takes effect.
pub fn conditions_hold(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Executed { command: Command::Commit(id, key), .. } = seen else { return Ok(()) };
    let Some(_) = written(past, seen) else { return Ok(()) };
    let expected = past.accepted(*id, key).and_then(|pending| pending.write.expected.as_ref());
    let list = past.item(key).map(|item| item.list().to_vec()).unwrap_or_default();
    ensure(expected.is_none_or(|expected| *expected == list), || {
        format!("{id:?} expects {key:?} to be {expected:?}, but it was {list:?}")
    })
}

/// D9: a read that need not be consistent finds a state that the item had.
pub fn reads_find_earlier_states(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::ReadEarlier { key, list } = seen else { return Ok(()) };
    let is_known = list.is_empty() || past.item(key).is_some_and(|item| item.lists.contains(list));
    ensure(is_known, || format!("a read of {key:?} found {list:?}, a value that the key never had"))
}

/// D10: global admission control gives away no more than the provisioned throughput.
pub fn grants_within_rate(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Granted { now, tokens, rate } = seen else { return Ok(()) };
    let granted = past.granted() + tokens;
    let seconds = now.as_secs_f64() + rate.burst as f64;
    ensure(granted as f64 <= rate.tokens as f64 * seconds + 1.0, || {
        format!("{granted} tokens were granted within {now:?} of the start, at {rate:?}")
    })
}

/// D11: the partitions are entitled to the whole throughput of the table at most, however often they are split.
pub fn shares_fit(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Executed { group, share, .. } = seen else { return Ok(()) };
    let entitled = past.entitled(*group, *share);
    ensure(entitled < 1.001 || !past.is_new(seen), || {
        format!(
            "the partitions have {entitled} times the table's throughput, now that group {group} has 1/{share}"
        )
    })
}

/// D12: each change of an item gives it a later log sequence number, also a deletion. By it, reads of several items notice
/// changes.
pub fn changes_are_numbered(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((id, key, _)) = written(past, seen) else { return Ok(()) };
    let Observation::Executed { item, .. } = seen else { return Ok(()) };
    let (list, lsn) = past.item(key).map_or((&[][..], 0), |known| (known.list(), known.lsn));
    ensure(item.list == list || item.lsn > lsn, || {
        format!("{id:?} changed {key:?}, whose log sequence number was {lsn} and is {}", item.lsn)
    })
}

/// Returns whether a vote promises something.
fn is_promise(effect: &Effect) -> bool {
    *effect == Effect::Voted(Vote::Accepted)
}
