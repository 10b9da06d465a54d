//! The promises of the system: one function per property.
//!
//! A property checks one observation against all earlier ones. The properties of the replicated log are in
//! Raft's [`spec`](stormglass_raft::spec).

mod ghost;
mod history;
mod mixed;
mod moments;
mod operations;
#[cfg(test)]
mod tests;

use stormglass_base::probe::ensure;
use stormglass_raft::spec::digest_bytes;

use crate::message::{Versioned, Write};

pub use ghost::{Counts, Executed, Ghost, Observation};
pub use history::{Budget, Classic, Verdict, Versions, classic, linearizable, versions};
pub use moments::Moments;
pub use operations::{Op, Outcome};

/// The observer of this system.
pub type Probe = stormglass_base::probe::Probe<Ghost>;

/// Checks an observation against the observer's memory. The error describes the violation.
pub type Property = fn(&Ghost, &Observation) -> Result<(), String>;

/// All safety properties that are checked while the system runs. Linearizability is checked afterwards, on
/// the history.
pub const ALL: [(&str, Property); 7] = [
    ("R1 replicas_agree", replicas_agree),
    ("R2 answers_are_own", answers_are_own),
    ("R3 executed_once", executed_once),
    ("R4 snapshots_are_whole", snapshots_are_whole),
    ("R5 refusals_are_certain", refusals_are_certain),
    ("R6 sessions_are_bounded", sessions_are_bounded),
    ("R7 scans_see_one_moment", scans_see_one_moment),
];

/// Returns a hash of the key and the change of a write, without its identity.
pub fn digest(write: &Write) -> u64 {
    digest_bytes(&stormglass_base::rsm::encode(&(&write.key, &write.action)))
}

/// The observer's record of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub struct Fingerprint {
    /// A hash of the value and its version.
    pub hash: u64,
    /// The length of the value.
    pub bytes: usize,
}

/// Returns the fingerprint of a value.
pub fn fingerprint(found: &Versioned) -> Fingerprint {
    Fingerprint { hash: digest_bytes(&stormglass_base::rsm::encode(found)), bytes: found.value.len() }
}

/// R1: all servers apply the entries of the log in order, each once, and with the same effects.
pub fn replicas_agree(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Applied { server, index, digest, .. } = seen else { return Ok(()) };
    let before = past.applied(*server);
    ensure(*index > before, || format!("s{server} applied entry {index} after entry {before}"))?;
    let other = past.effect(*index);
    ensure(other.is_none_or(|other| other == *digest), || {
        format!("entry {index} has other effects on s{server} than on the first server that applied it")
    })
}

/// R2: the result that a client receives for a write is the result of that write.
pub fn answers_are_own(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Told { by, told } = seen else { return Ok(()) };
    let (session, number) = (by.session, by.number);
    match past.executed(*by) {
        None => Err(format!("write {number} of session {session} was answered, but never executed")),
        Some((index, executed)) => ensure(executed == *told, || {
            format!(
                "the client received {told:?} for write {number} of session {session}, but entry {index} executed \
                 {executed:?}"
            )
        }),
    }
}

/// R3: no write is executed twice, or after a later write of its session.
pub fn executed_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Applied { index, used: Some(by), executed: Some(_), .. } = seen else { return Ok(()) };
    let (session, number) = (by.session, by.number);
    if let Some((before, _)) = past.executed(*by) {
        return ensure(before == *index, || {
            format!(
                "write {number} of session {session} was executed by entry {before}, and again by {index}"
            )
        });
    }
    let latest = past.latest(session);
    ensure(number > latest, || {
        format!("write {number} of session {session} was executed by entry {index}, after write {latest}")
    })
}

/// R4: the state after an entry is the same on all servers, including those that got it from a snapshot.
pub fn snapshots_are_whole(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (Observation::Snapshot { server, index, digest, .. }
    | Observation::Restored { server, index, digest }) = seen
    else {
        return Ok(());
    };
    ensure(past.snapshot(*index).is_none_or(|other| other == *digest), || {
        format!(
            "the state of s{server} after entry {index} differs from the state in an earlier snapshot of that entry"
        )
    })
}

/// R5: a write that was reported as not executed is never executed, neither before nor after the report. No
/// system could promise this on a network that duplicates requests; stories in which clients give up have no
/// such network.
pub fn refusals_are_certain(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Refused { by } => match past.executed(*by) {
            None => Ok(()),
            Some((index, _)) => Err(format!(
                "write {} of session {} was reported as not executed, but entry {index} executed it",
                by.number, by.session
            )),
        },
        Observation::Applied { index, used: Some(by), executed: Some(_), .. } => {
            ensure(!past.was_refused(*by), || {
                let (session, number) = (by.session, by.number);
                format!(
                    "entry {index} executed write {number} of session {session}, which was reported as not executed"
                )
            })
        }
        _ => Ok(()),
    }
}

/// R6: the number of sessions does not exceed its maximum, and the least recently used sessions end first.
pub fn sessions_are_bounded(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Applied { server, index, ended, sessions: (open, room), .. } = seen else {
        return Ok(());
    };
    ensure(open <= room, || format!("s{server} has {open} sessions, but at most {room} are allowed"))?;
    // Other servers only repeat what the first one did.
    if past.effect(*index).is_some() || ended.is_empty() {
        return Ok(());
    }
    past.by_use().iter().zip(ended).try_for_each(|((least, used), ended)| {
        ensure(least == ended, || {
            format!(
                "entry {index} ended session {ended}, but session {least} was used less recently, by entry {used}"
            )
        })
    })
}

/// R7: a scan shows its range as it was at one moment, which is no earlier than the last entry that any
/// server had applied when the scan was called; and it returns as many keys as its limits allow. So scans are
/// linearizable together with the writes of all keys. The checker of histories takes keys one by one and
/// cannot detect a violation.
pub fn scans_see_one_moment(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Scanned { clerk, range, page } = seen else { return Ok(()) };
    let since = past.scans_since(*clerk);
    let moments = past.moments().of(range, since);
    ensure(moments.iter().any(|&moment| past.moments().show(range, moment, page)), || {
        let found = page.entries.iter().map(|(key, found)| format!("{key} at version {}", found.version));
        format!(
            "a scan from {:?} returned {}, which matches the state at none of {} moments since entry {since}",
            range.from,
            found.collect::<Vec<_>>().join(", "),
            moments.len()
        )
    })
}
