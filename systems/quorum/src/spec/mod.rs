//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 6] = [
    ("Q1 timestamps_are_unique", timestamps_are_unique),
    ("Q2 replicas_keep_the_latest", replicas_keep_the_latest),
    ("Q3 objects_follow_from_their_changes", objects_follow_from_their_changes),
    ("Q4 requests_are_executed_once", requests_are_executed_once),
    ("Q5 sessions_go_forward", sessions_go_forward),
    ("Q6 replies_survive_crashes", replies_survive_crashes),
];

/// Q1: no two writes to a register have the same timestamp.
pub fn timestamps_are_unique(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Written { key, tagged } = seen else { return Ok(()) };
    let other = past.written(key, tagged.timestamp);
    ensure(other.is_none(), || format!("{key:?} is written with {tagged:?}, after {other:?}"))
}

/// Q2: a replica never replaces the content of a register by an older one.
pub fn replicas_keep_the_latest(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Kept { replica, key, content, .. } = seen else { return Ok(()) };
    let before = past.kept(*replica).and_then(|kept| kept.get(key));
    ensure(before.is_none_or(|before| before <= content), || {
        format!("replica {replica} has {content:?} for {key:?}, after {before:?}")
    })
}

/// Q3, *strong eventual consistency*: what a replica has follows from the set of changes that it knows, and not from their
/// way. A counter is the sum of its changes. A set has the elements whose insertion no removal has seen. A register has the
/// values that no other write has seen.
pub fn objects_follow_from_their_changes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Objects { replica, state } = seen else { return Ok(()) };
    let wrong = past.objects().find(|object| state.value(object) != past.value(object, &state.version));
    ensure(wrong.is_none(), || {
        let object = wrong.map(String::as_str).unwrap_or_default();
        let (found, expected) = (state.value(object), past.value(object, &state.version));
        format!("replica {replica} has {found:?} for {object:?}, but its changes lead to {expected:?}")
    })
}

/// Q4: a request changes an object once.
pub fn requests_are_executed_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Changed { id, dot, .. } = seen else { return Ok(()) };
    let before = past.executed(*id);
    ensure(before.is_none(), || format!("{id:?} was executed twice, as {before:?} and as {dot:?}"))
}

/// Q5: a client never sees a state without something that it has seen before.
pub fn sessions_go_forward(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Seen { client, version } = seen else { return Ok(()) };
    let before = past.seen(*client);
    ensure(before.is_none_or(|before| version.includes(before)), || {
        format!("client {client} sees {version:?} after {before:?}")
    })
}

/// Q6: a replica that restarts has all that it has said to have: registers that it was to keep, and changes that clients
/// have seen.
pub fn replies_survive_crashes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Started { replica, registers, state } = seen else { return Ok(()) };
    let lost = past.kept(*replica).and_then(|kept| {
        kept.iter().find(|(key, tagged)| registers.get(*key).is_none_or(|now| now < tagged))
    });
    ensure(lost.is_none(), || format!("replica {replica} has lost the register {lost:?}"))?;
    let (own, last) = (state.version.last(*replica), past.last_seen(*replica));
    ensure(own >= last, || {
        format!("replica {replica} has made {own} changes, but clients have seen change {last}")
    })
}
