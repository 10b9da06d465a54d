//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

use crate::message::Part;
use crate::protocol::{Event, VectorClock};

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 6] = [
    ("S1 cuts_are_consistent", cuts_are_consistent),
    ("S2 channels_hold_what_was_on_its_way", channels_hold_what_was_on_its_way),
    ("S3 money_is_conserved", money_is_conserved),
    ("V1 vectors_count_what_happened_before", vectors_count_what_happened_before),
    ("V2 hybrid_times_follow_causes", hybrid_times_follow_causes),
    ("V3 posts_follow_their_causes", posts_follow_their_causes),
];

/// S1: if the receipt of money is in a snapshot, so is its sending.
pub fn cuts_are_consistent(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Event { event: Event::Completed(id, _), .. } = seen else { return Ok(()) };
    past.transfers().try_for_each(|(from, to, number)| {
        let (is_sent, is_received) = past.is_in(*id, from, to, number);
        ensure(is_sent || !is_received, || {
            format!(
                "{id:?} has the receipt of transfer {number} from branch {from} to {to}, but not its sending"
            )
        })
    })
}

/// S2: the state of a channel is what the sender had sent when it recorded its state, without what the receiver had received then.
pub fn channels_hold_what_was_on_its_way(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Event { event: Event::Completed(id, snapshot), .. } = seen else { return Ok(()) };
    for (to, part) in snapshot {
        for from in snapshot.keys().filter(|from| *from != to) {
            let expected = past.transfers().filter(|(sender, receiver, _)| (sender, receiver) == (from, to));
            let expected = expected.map(|(.., number)| number);
            let expected: Vec<u64> =
                expected.filter(|number| past.is_in(*id, *from, *to, *number) == (true, false)).collect();
            let channel = part.channels.get(from).into_iter().flatten();
            let found: Vec<u64> = channel.map(|(number, _)| *number).collect();
            ensure(found == expected, || {
                format!(
                    "{id:?} has transfers {found:?} from branch {from} to {to}; {expected:?} were in flight"
                )
            })?;
        }
    }
    Ok(())
}

/// S3: each snapshot has the money with which the branches began.
pub fn money_is_conserved(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Event { event: Event::Completed(id, snapshot), .. } = seen else { return Ok(()) };
    let found: u64 = snapshot.values().map(Part::total).sum();
    ensure(found == past.opened(), || {
        format!(
            "snapshot {} of branch {} has a total of {found}, but the branches began with {}",
            id.number,
            id.branch,
            past.opened()
        )
    })
}

/// V1: the vector clock of an event has the number of events of each branch that happened before it.
pub fn vectors_count_what_happened_before(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Event { branch, event, .. } = seen else { return Ok(()) };
    let (vector, cause): (&VectorClock, _) = match event {
        Event::Sent { transfer, .. } => (&transfer.vector, None),
        Event::Received { from, number, vector, .. } => (vector, Some((*from, *number))),
        _ => return Ok(()),
    };
    let expected = past.before(*branch, cause);
    let is_right =
        vector.counts().all(|(branch, count)| expected.get(&branch).copied().unwrap_or(0) == count);
    ensure(is_right, || {
        format!("an event of branch {branch} has the clock {vector:?} instead of {expected:?}")
    })
}

/// V2: the hybrid time of an event is later than that of all that happened before it. It is not before the physical clock of its branch,
/// nor after all physical clocks so far.
pub fn hybrid_times_follow_causes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Event { branch, now, event } = seen else { return Ok(()) };
    let (time, cause) = match event {
        Event::Sent { transfer, .. } => (transfer.time, None),
        Event::Received { from, number, time, .. } => (*time, past.time_of(*from, *number)),
        _ => return Ok(()),
    };
    let last = past.last_time(*branch).max(cause);
    let limits = *now..=past.highest_clock().max(*now);
    ensure(last.is_none_or(|last| time > last) && limits.contains(&time.physical), || {
        format!(
            "an event of branch {branch} has the time {time:?}, but must be after {last:?} and within {limits:?}"
        )
    })
}

/// V3: a branch shows each post once, and after all that its author had shown when writing it.
pub fn posts_follow_their_causes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Event { branch, event: Event::Shown(post), .. } = seen else { return Ok(()) };
    let shown = past.shown(*branch);
    ensure(!shown.contains(&post.text), || format!("branch {branch} shows {:?} twice", post.text))?;
    let missing = past.causes(&post.text).iter().find(|cause| !shown.contains(cause));
    ensure(missing.is_none() || post.author == *branch, || {
        format!("branch {branch} shows {:?} before {missing:?}, which its author had seen", post.text)
    })
}
