//! The promises of the system, one function per property. The history of the clients is checked as that of
//! `twopc`: it must be strictly serializable.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

use crate::message::{Decision, Timestamp};
use crate::protocol::{Command, Step};

pub use ghost::{Counts, Ghost, Observation};
pub use stormglass_base::transactions::spec::{
    Budget, Transaction, Verdict, checkable, strictly_serializable,
};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties. S1 is the assumption that clocks are within their uncertainty.
const ALL: [(&str, Property<Ghost>); 11] = [
    ("S2 leases_are_disjoint", leases_are_disjoint),
    ("S3 timestamps_increase", timestamps_increase),
    ("S4 commits_follow_the_votes", commits_follow_the_votes),
    ("S6 timestamps_follow_real_time", timestamps_follow_real_time),
    ("S7 reads_are_exact", reads_are_exact),
    ("S7 snapshots_do_not_change", snapshots_do_not_change),
    ("S8 groups_agree", groups_agree),
    ("S9 decisions_are_remembered", decisions_are_remembered),
    ("S10 promises_are_kept", promises_are_kept),
    ("S11 replicas_agree", replicas_agree),
    ("S12 identities_are_new", identities_are_new),
];

/// S2: after a leader has acted, no earlier leader of the group does.
pub fn leases_are_disjoint(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Acted { group, term } = seen else { return Ok(()) };
    let latest = past.group(*group).acted;
    ensure(*term >= latest, || {
        format!("the leader of term {term} of group {group} acted after that of term {latest}")
    })
}

/// S3: a leader assigns timestamps above all earlier ones of its group, and none after the end of its lease.
pub fn timestamps_increase(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((group, lease, timestamp)) = past.assigned(seen) else { return Ok(()) };
    let last = past.group(group).last;
    ensure(last < timestamp && timestamp <= lease.until, || {
        format!(
            "group {group} assigned the timestamp {timestamp}; the previous one was {last}, and its lease ends at {}",
            lease.until
        )
    })
}

/// S4: a commit needs a prepared participant in each other group, and its timestamp is not below the prepare timestamps.
pub fn commits_follow_the_votes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((tid, timestamp, _)) = past.committed(seen) else { return Ok(()) };
    let transaction = past.transaction(tid);
    if let Some(group) =
        transaction.participants.iter().find(|group| !transaction.prepared.contains_key(group))
    {
        return Err(format!("{tid} was committed, but group {group} is not prepared"));
    }
    let prepared = transaction.prepared.values().map(|(prepared, _)| *prepared).max();
    let Some(prepared) = prepared else { return Ok(()) };
    ensure(prepared <= timestamp, || {
        format!("{tid} was committed at {timestamp}, but a participant had voted for {prepared} or later")
    })
}

/// S6, external consistency: a transaction gets a higher timestamp than each that ended before it began.
pub fn timestamps_follow_real_time(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (what, timestamp, finished) = match (seen, past.committed(seen)) {
        (Observation::ReadsAt(at), _) => ("a read".to_owned(), *at, past.finished().saturating_sub(1)),
        (_, Some((tid, timestamp, _))) => (tid.to_string(), timestamp, past.transaction(tid).floor),
        _ => return Ok(()),
    };
    ensure(timestamp > finished, || {
        format!("{what} has the timestamp {timestamp}, but one with {finished} had ended before it began")
    })
}

/// S7: a read at a timestamp finds what was committed until then, at every server.
pub fn reads_are_exact(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { at, key, found } = seen else { return Ok(()) };
    let expected = past.list(key, *at);
    ensure(*found == expected, || format!("a read of {key:?} at {at} found {found:?}, not {expected:?}"))
}

/// S7: nothing is committed at or before a time at which its key was read.
pub fn snapshots_do_not_change(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((tid, timestamp, appends)) = past.committed(seen) else { return Ok(()) };
    let read = |key: &str| past.last_read(key).filter(|at: &Timestamp| *at >= timestamp);
    match appends.iter().find_map(|(key, _)| Some((key, read(key)?))) {
        None => Ok(()),
        Some((key, at)) => Err(format!("{tid} changed {key:?} at {timestamp}, after a read at {at}")),
    }
}

/// S8: a participant ends a transaction as its coordinator decided.
pub fn groups_agree(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((group, tid, Step::Resolve(decision))) = past.step(seen) else { return Ok(()) };
    let decided = past.transaction(tid).decision;
    ensure(decided == Some(*decision), || {
        let describe = |decision| match decision {
            Decision::Commit(at) => format!("a commit at {at}"),
            Decision::Abort => "an abort".to_owned(),
        };
        let decided = decided.map_or_else(|| "still open".to_owned(), describe);
        format!("group {group} ended {tid} with {}, but the decision was {decided}", describe(*decision))
    })
}

/// S9: a coordinator forgets no commit about which a participant is in doubt.
pub fn decisions_are_remembered(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Applied { group, command: Command::Forget(before), .. } = seen else { return Ok(()) };
    match past.in_doubt_since(*group).filter(|tid| tid.begun < *before) {
        None => Ok(()),
        Some(tid) => Err(format!("the commit of {tid} was forgotten, but a participant is in doubt")),
    }
}

/// S10: the leader of a group knows all transactions that are prepared there, and keeps others from what they have locked.
pub fn promises_are_kept(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Keeps { group, lost } = seen else { return Ok(()) };
    ensure(lost.is_empty(), || {
        let lost = Vec::from_iter(lost.iter().map(ToString::to_string)).join(", ");
        format!("the leader of group {group} has lost the locks of {lost}")
    })
}

/// S11: all servers of a group have the same state after the same command, also if they have read it from a snapshot.
pub fn replicas_agree(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Executed { group, index, has_effect, lease, prepared } = seen else { return Ok(()) };
    let Some((other_has_effect, other_lease, other_prepared)) = past.executed(*group, *index) else {
        return Ok(());
    };
    ensure(*has_effect == other_has_effect, || {
        format!("command {index} of group {group} took effect on one server, but not on another")
    })?;
    ensure(*prepared == other_prepared, || {
        format!(
            "after command {index} of group {group}, the number of prepared transactions is {prepared} on one \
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
            "after command {index} of group {group}, one server gives the lease to {one}, and another to {other}"
        )
    })
}

/// S12: a transaction has an identity that no other one had. Only one that repeats another is as old as that, and not as old as a
/// commit of its client.
pub fn identities_are_new(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Began(tid) = seen else { return Ok(()) };
    let last = past.last_commit(tid.client);
    ensure(!past.has_begun(*tid), || format!("two transactions have the id {tid}"))?;
    ensure(tid.begun > last, || {
        format!(
            "transaction {tid} has the start time {}, but its client had already committed at {last}",
            tid.begun
        )
    })
}
