//! The promises of the system, one function per property. The history of the clients is checked as that of
//! `twopc`: it must be strictly serializable, and without strict reads serializable.

mod ghost;
mod observation;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};
use stormglass_checker::transactions::{self, Level};

use crate::message::{Decision, Epoch, Lock};
use crate::protocol::Command;

pub use ghost::{Counts, Ghost};
pub use observation::{Observation, Steps};
pub use stormglass_base::transactions::spec::{
    Budget, Transaction, Verdict, checkable, strictly_serializable,
};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 18] = [
    ("C1 epochs_do_not_decrease", epochs_do_not_decrease),
    ("C1 epochs_are_stored", epochs_are_stored),
    ("C1 epochs_survive_restarts", epochs_survive_restarts),
    ("C2 epochs_follow_conflicts", epochs_follow_conflicts),
    ("C3 snapshots_do_not_change", snapshots_do_not_change),
    ("C4 snapshots_are_exact", snapshots_are_exact),
    ("C5 decisions_are_final", decisions_are_final),
    ("C5 commits_have_all_votes", commits_have_all_votes),
    ("C5 ranges_follow_the_decision", ranges_follow_the_decision),
    ("C6 commits_are_remembered", commits_are_remembered),
    ("C7 waits_are_ordered", waits_are_ordered),
    ("C8 leases_are_disjoint", leases_are_disjoint),
    ("C8 terms_have_one_leader", terms_have_one_leader),
    ("C8 commits_are_within_leases", commits_are_within_leases),
    ("C8 leases_are_extended", leases_are_extended),
    ("C10 replicas_agree", replicas_agree),
    ("C9 writes_are_locked", writes_are_locked),
    ("C9 promises_are_kept", promises_are_kept),
];

/// Checks whether the clients saw what they would see if all transactions were executed one by one, in any order.
pub fn serializable(probe: &Probe, budget: Budget) -> Verdict {
    transactions::check(&checkable(&probe.history()), Level::Serializable, budget)
}

/// C1: who reads the epoch finds none that is earlier than one which another reader had before.
pub fn epochs_do_not_decrease(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::EpochRead { floor, epoch } = seen else { return Ok(()) };
    ensure(epoch >= floor, || format!("the epoch went back from {floor} to {epoch}"))
}

/// C1: an epoch is followed by the next one only when a majority of the servers has stored it. Otherwise a server that is cut off
/// would run ahead.
pub fn epochs_are_stored(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::EpochSpread { servers, epoch } = seen else { return Ok(()) };
    let copies = past.copies(*epoch);
    ensure(copies > servers / 2, || format!("epoch {epoch} is stored at only {copies} of {servers} servers"))
}

/// C1: a server that restarts has all epochs for which it has answered.
pub fn epochs_survive_restarts(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::EpochFound { server, epoch } = seen else { return Ok(()) };
    let stored = past.stored(*server);
    ensure(*epoch >= stored, || {
        format!("server {server} had stored epoch {stored}, but now has epoch {epoch}")
    })
}

/// C2: a transaction commits in no earlier epoch than those whose writes it has read or overwritten, and those that have read
/// what it writes.
pub fn epochs_follow_conflicts(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((tid, epoch)) = past.committed(seen) else { return Ok(()) };
    let latest = past.floor(tid);
    ensure(epoch >= latest, || {
        format!("{tid} committed in epoch {epoch}, after a conflicting transaction of epoch {latest}")
    })
}

/// C3: nothing is committed in an epoch of which a snapshot was read.
pub fn snapshots_do_not_change(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((tid, epoch)) = past.committed(seen) else { return Ok(()) };
    let changed = past.appends(tid).find(|(key, _)| past.last_read(key) > epoch);
    changed.map_or(Ok(()), |(key, _)| {
        let before = past.last_read(key);
        Err(format!(
            "{tid} changed {key:?} in epoch {epoch}, after a read of the snapshot before epoch {before}"
        ))
    })
}

/// C4: a snapshot has all commits of earlier epochs, and no others.
pub fn snapshots_are_exact(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { before, key, found } = seen else { return Ok(()) };
    let expected = past.list(key, *before);
    ensure(*found == expected, || {
        format!("a read of {key:?} before epoch {before} found {found:?}, not {expected:?}")
    })
}

/// C5: the state store does not replace a decision that it knows.
pub fn decisions_are_final(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((tid, decision)) = past.decided(seen) else { return Ok(()) };
    let before = past.decision(tid).unwrap_or(decision);
    ensure(before == decision || past.is_forgotten(tid), || {
        format!("the decision on {tid} changed from {before:?} to {decision:?}")
    })
}

/// C5: a transaction commits only if it is prepared in each range in which it writes.
pub fn commits_have_all_votes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((tid, _)) = past.committed(seen) else { return Ok(()) };
    let (promised, needed) = past.promises(tid);
    ensure(promised >= needed, || format!("{tid} was committed with {promised} of {needed} promises"))
}

/// C5: a range ends a prepared transaction as the state store says. It may abort one that is not decided.
pub fn ranges_follow_the_decision(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((range, Command::Finish { tid, decision })) = past.command(seen) else { return Ok(()) };
    let decided = past.decision(*tid).unwrap_or(Decision::Abort);
    ensure(decided == *decision, || {
        format!("range {range} ended {tid} with {decision:?}, but the decision was {decided:?}")
    })
}

/// C6: the state store forgets no commit that a range may ask for.
pub fn commits_are_remembered(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Decided { ended, .. } = seen else { return Ok(()) };
    match ended.iter().find(|tid| past.is_in_doubt(**tid)) {
        None => Ok(()),
        Some(tid) => Err(format!("the commit of {tid} was forgotten before every range had learned of it")),
    }
}

/// C7: a transaction waits only for locks of later keys than all that it has, so no two can wait for each other.
pub fn waits_are_ordered(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Locks(Lock { tid, keys, may_wait: true }) = seen else { return Ok(()) };
    let mut last = past.last_lock(*tid);
    for (key, _) in keys {
        ensure(last < Some(key), || format!("{tid} requested locks out of order: {key:?} after {last:?}"))?;
        last = Some(key);
    }
    Ok(())
}

/// C8: a leader acts only when the lease of the one before it has ended.
pub fn leases_are_disjoint(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Acted { range, from } = seen else { return Ok(()) };
    let epoch: Epoch = past.epoch();
    ensure(*from <= epoch, || {
        format!("a leader of range {range} acted in epoch {epoch}, but its lease begins with {from}")
    })
}

/// C8: a server that gives up its lease never has the same one again. Requests that are still in progress rely on the locks that
/// it had.
pub fn terms_have_one_leader(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Leads { range, term } = seen else { return Ok(()) };
    ensure(!past.has_leader(*range, *term), || format!("range {range} has two leaders in term {term}"))
}

/// C8: a transaction commits in an epoch of all leases under which it has its locks. Later ones may belong to another leader, which
/// does not know of them.
pub fn commits_are_within_leases(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((tid, epoch)) = past.committed(seen) else { return Ok(()) };
    match past.leases(tid).find(|(_, end)| epoch >= *end) {
        None => Ok(()),
        Some((range, end)) => {
            Err(format!("{tid} committed in epoch {epoch}, but its lease in range {range} ended with {end}"))
        }
    }
}

/// C8: a leader asks for a longer lease when it needs one. It may repeat a request of which it does not know that it was executed.
pub fn leases_are_extended(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((range, Command::Lease { holder, until, .. })) = past.command(seen) else { return Ok(()) };
    let vain = past.vain(range, *holder, *until);
    ensure(vain < 3, || {
        format!("range {range} renewed its lease {vain} times without extending it past epoch {until}")
    })
}

/// C10: all servers of a range have the same state after the same command, also if they have read it from a snapshot.
pub fn replicas_agree(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Executed { range, index, has_effect, lease, prepared } = seen else { return Ok(()) };
    let Some((other_has_effect, other_lease, other_prepared)) = past.executed(*range, *index) else {
        return Ok(());
    };
    ensure(*has_effect == other_has_effect, || {
        format!("command {index} of range {range} took effect on one server, but not on another")
    })?;
    ensure(*prepared == other_prepared, || {
        format!(
            "after command {index} of range {range}, the number of prepared transactions is {prepared} on one \
             server and {other_prepared} on another"
        )
    })?;
    ensure(*lease == other_lease, || {
        let [one, other] = [*lease, other_lease].map(|it| {
            format!(
                "server {} (id {}) in term {}, from {} until {}",
                it.server, it.holder, it.term, it.from, it.until
            )
        });
        format!(
            "after command {index} of range {range}, one server gives the lease to {one}, and another to {other}"
        )
    })
}

/// C9: the leader of a range knows all transactions that are prepared there, and keeps others from what they have locked.
pub fn promises_are_kept(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Keeps { range, lost } = seen else { return Ok(()) };
    ensure(lost.is_empty(), || format!("the leader of range {range} has lost the locks of {lost:?}"))
}

/// C9: a transaction that asks to commit has locked for writing all that it appends to.
pub fn writes_are_locked(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Asked { tid, parts, .. } = seen else { return Ok(()) };
    let unlocked = parts.iter().find_map(|part| {
        let mut appends = part.appends.iter();
        appends.find(|(key, _)| !part.keys.contains(&(key.clone(), true)))
    });
    match unlocked {
        None => Ok(()),
        Some((key, _)) => Err(format!("{tid} appends to {key:?}, which it has not locked for writing")),
    }
}
