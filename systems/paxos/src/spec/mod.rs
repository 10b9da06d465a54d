//! The promises of the system, one function per property. P2c is that of "Paxos Made Simple".
//!
//! The properties of the service, among them that its clients' history is linearizable, are in its own `spec`.

mod ghost;
#[cfg(test)]
mod tests;

use std::time::Duration;

use stormglass_base::probe::{self, Property, ensure};

use crate::message::{Accept, Ballot, Promise, Slot, Value};

pub use ghost::{Ghost, Observation};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 14] = [
    ("A1 decisions_agree", decisions_agree),
    ("A2 proposals_are_valid", proposals_are_valid),
    ("A3 acceptors_keep_promises", acceptors_keep_promises),
    ("A4 proposals_are_safe", proposals_are_safe),
    ("A5 ballots_are_unique", ballots_are_unique),
    ("A6 slots_are_executed_in_order", slots_are_executed_in_order),
    ("A7 results_are_own", results_are_own),
    ("A8 reads_are_current", reads_are_current),
    ("A9 acceptors_remember", acceptors_remember),
    ("A10 promises_are_complete", promises_are_complete),
    ("A11 snapshots_are_rare", snapshots_are_rare),
    ("A12 promises_have_a_reason", promises_have_a_reason),
    ("A13 ballots_rise", ballots_rise),
    ("A14 refusals_name_the_leader", refusals_name_the_leader),
];

/// A1: a server executes only what a majority has accepted in one ballot, and no majority has ever accepted another value in
/// that slot.
pub fn decisions_agree(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Executed { server, slot, value } = seen else { return Ok(()) };
    let mut chosen = past.chosen(*slot).peekable();
    ensure(chosen.peek().is_some(), || {
        format!("s{server} executed {value:?} in slot {slot}, which no majority has accepted in one ballot")
    })?;
    chosen.find(|chosen| *chosen != value).map_or(Ok(()), |other| {
        Err(format!("s{server} executed {value:?} in slot {slot}, but a majority has accepted {other:?}"))
    })
}

/// A2: only no-ops and commands that were submitted are proposed.
pub fn proposals_are_valid(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Proposed { accept } = seen else { return Ok(()) };
    accept.proposals.iter().try_for_each(|(slot, value)| {
        ensure(*value == Value::Noop || past.submitted.contains(value), || {
            format!("{value:?} was proposed in slot {slot}, but never submitted")
        })
    })
}

/// A3: an acceptor takes part in no lower ballot than before. It accepts only what the leader of the ballot has proposed, and
/// keeps it until a snapshot replaces the slot. As long as it runs, it forgets no decision.
pub fn acceptors_keep_promises(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Changed { server, memory, slot_out } = seen else { return Ok(()) };
    let Some(known) = past.known(*server) else { return Ok(()) };
    let (before, compacted) = (&known.memory, memory.snapshot.slot_out);
    ensure(memory.promised >= before.promised, || {
        format!("s{server} lowered its promise from ballot {} to {}", before.promised, memory.promised)
    })?;
    let is_compacted = memory.accepted.range(..compacted).next().is_none();
    let grows = compacted >= before.snapshot.slot_out && *slot_out >= known.slot_out.max(compacted);
    ensure(is_compacted && grows, || {
        format!(
            "s{server} lost decisions or compacted wrongly: its next slot went from {} to {slot_out}, and its snapshot ends before {compacted}",
            known.slot_out
        )
    })?;
    let kept = before.accepted.range(compacted..);
    for (slot, (ballot, _)) in kept {
        let now = memory.accepted.get(slot).map(|(ballot, _)| *ballot);
        ensure(now.is_some_and(|now| now >= *ballot), || {
            format!("s{server} had accepted ballot {ballot} in slot {slot}, but now has {}", shown(now))
        })?;
    }
    let new = memory.accepted.iter().filter(|(slot, accepted)| before.accepted.get(slot) != Some(accepted));
    for (slot, (ballot, value)) in new {
        ensure(before.promised <= *ballot && *ballot <= memory.promised, || {
            format!(
                "s{server} accepted ballot {ballot} in slot {slot}, between its promises {} and {}",
                before.promised, memory.promised
            )
        })?;
        is_proposed(past, *slot, *ballot, value)?;
    }
    Ok(())
}

/// A4 (P2c): a leader proposes a value only if a majority has promised its ballot, and either no server of that majority has
/// accepted anything in a lower one, or the highest such ballot has the same value.
pub fn proposals_are_safe(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Proposed { accept: Accept { ballot, proposals, .. } } = seen else { return Ok(()) };
    let new = proposals.iter().filter(|(slot, _)| past.proposed(*slot, *ballot).is_none());
    new.into_iter().try_for_each(|(slot, value)| {
        ensure(past.is_safe(*slot, *ballot, value), || {
            format!(
                "ballot {ballot} proposes {value:?} in slot {slot}, where another value may have been decided"
            )
        })
    })
}

/// A5: no ballot is begun twice, and each has at most one value for a slot.
pub fn ballots_are_unique(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Prepared { ballot } => {
            ensure(!past.ballots.contains(ballot), || format!("ballot {ballot} was begun twice"))
        }
        Observation::Proposed { accept: Accept { ballot, proposals, .. } } => {
            proposals.iter().try_for_each(|(slot, value)| {
                let before = past.proposed(*slot, *ballot);
                ensure(before.is_none_or(|before| before == value), || {
                    format!("ballot {ballot} proposes {value:?} in slot {slot}, after {before:?}")
                })
            })
        }
        _ => Ok(()),
    }
}

/// A6: a server executes the slots in order, without gaps.
pub fn slots_are_executed_in_order(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let next = |server| past.known(server).map_or(1, |known| known.executed);
    match seen {
        Observation::Executed { server, slot, .. } => ensure(*slot == next(*server), || {
            format!("s{server} executed slot {slot}, but slot {} was the next", next(*server))
        }),
        Observation::Restored { server, slot_out } => ensure(*slot_out > next(*server), || {
            format!("s{server} went back from slot {} to a snapshot before slot {slot_out}", next(*server))
        }),
        _ => Ok(()),
    }
}

/// A7: a service receives the result of its own command.
pub fn results_are_own(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Answered { slot, command } = seen else { return Ok(()) };
    ensure(past.chosen(*slot).any(|chosen| chosen == command), || {
        format!("the caller of {command:?} received the result of slot {slot}, which has another command")
    })
}

/// A8: a query is answered with a state that has all commands whose result was known when it arrived.
pub fn reads_are_current(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { slot_out, answered } = seen else { return Ok(()) };
    ensure(slot_out > answered, || {
        format!("a query shows the state before slot {slot_out}, but slot {answered} had been answered")
    })
}

/// A9: after a restart an acceptor remembers all that its answers said, and nothing that was not proposed.
pub fn acceptors_remember(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Started { server, memory, .. } = seen else { return Ok(()) };
    let Some(known) = past.known(*server) else { return Ok(()) };
    ensure(memory.promised >= known.promised, || {
        format!("s{server} had promised ballot {}, but remembers {}", known.promised, memory.promised)
    })?;
    let limit = Ballot { round: u64::MAX, leader: u64::MAX };
    past.slots().filter(|slot| *slot >= memory.snapshot.slot_out).try_for_each(|slot| {
        let told = past.last_accepted(*server, slot, limit, true);
        let remembered = memory.accepted.get(&slot);
        remembered.map_or(Ok(()), |(ballot, value)| is_proposed(past, slot, *ballot, value))?;
        let remembered = remembered.map(|(ballot, _)| *ballot);
        ensure(remembered >= told, || {
            let (told, remembered) = (shown(told), shown(remembered));
            format!("s{server} had accepted {told} in slot {slot}, but remembers {remembered}")
        })
    })
}

/// A10: a promise reports everything that the acceptor has accepted in lower ballots, as far as the leader may lack it, and a
/// snapshot only if it has something of that.
pub fn promises_are_complete(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Promised { server, prepare, promise: Promise::Granted { snapshot, accepted } } = seen
    else {
        return Ok(());
    };
    let first = snapshot.as_ref().map_or(prepare.slot_out, |snapshot| snapshot.slot_out);
    ensure(snapshot.is_none() || first > prepare.slot_out, || {
        format!(
            "s{server} sent a snapshot that ends before slot {first} to a server that is already at slot {}",
            prepare.slot_out
        )
    })?;
    past.slots().filter(|slot: &Slot| *slot >= first).try_for_each(|slot| {
        let reported = accepted.iter().find(|pvalue| pvalue.slot == slot);
        let has = past.last_accepted(*server, slot, prepare.ballot, false);
        reported.map_or(Ok(()), |pvalue| is_proposed(past, slot, pvalue.ballot, &pvalue.value))?;
        let reported = reported.map(|pvalue| pvalue.ballot);
        ensure(reported >= has, || {
            format!("s{server} had accepted {} in slot {slot}, but reports {}", shown(has), shown(reported))
        })
    })
}

/// A11: a snapshot replaces as many bytes of commands as the server is configured for, and as the last snapshot has.
pub fn snapshots_are_rare(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Compacted { server, least } = seen else { return Ok(()) };
    let bytes = past.known(*server).map_or(0, |known| known.bytes);
    ensure(bytes >= *least, || {
        format!("s{server} took a snapshot after {bytes} bytes of commands, below the threshold of {least}")
    })
}

/// A12: an acceptor promises a ballot if it has promised no higher one and no other server has a lease, and only then.
pub fn promises_have_a_reason(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Asked { server, at, ballot, is_granted } = seen else { return Ok(()) };
    let Some(known) = past.known(*server) else { return Ok(()) };
    let (promised, followed) = (known.memory.promised, known.followed);
    let is_right = if *is_granted {
        let is_other = |(since, leader)| *at < since + past.lease && leader != ballot.leader;
        promised == *ballot && !followed.is_some_and(is_other)
    } else {
        // A restarted acceptor does not know what it has granted.
        let since = followed.map_or(Duration::ZERO, |(since, _)| since);
        promised > *ballot || (*at < since + past.lease && promised.leader != ballot.leader)
    };
    ensure(is_right, || {
        let answer = if *is_granted { "promised" } else { "refused" };
        format!(
            "s{server} {answer} ballot {ballot} at {at:?}; its promise is {promised}, its leader {followed:?}"
        )
    })
}

/// A13: a server begins a ballot only if it follows no other one. The round is higher than all that others have named to it, so
/// that they can follow.
pub fn ballots_rise(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Asked { server, ballot, is_granted, .. } = seen else { return Ok(()) };
    let heard = past.known(*server).map_or(Ballot::default(), |known| known.heard);
    ensure(ballot.leader != *server || (*is_granted && ballot.round > heard.round), || {
        format!("s{server} began ballot {ballot}, which is not above {heard} or lacks its own promise")
    })
}

/// A14: a server that follows another one tells clients which. None sends them to itself.
pub fn refusals_name_the_leader(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Redirected { server, at, leader } = seen else { return Ok(()) };
    let followed = past.known(*server).and_then(|known| known.followed);
    let known = followed.filter(|(since, leader)| *at < *since + past.lease && leader != server);
    ensure(*leader != Some(*server) && known.is_none_or(|(_, known)| *leader == Some(known)), || {
        format!("s{server} sent a client to {leader:?}; its leader is {followed:?}")
    })
}

/// Checks that an acceptor has only what a leader has proposed.
fn is_proposed(past: &Ghost, slot: Slot, ballot: Ballot, value: &Value) -> Result<(), String> {
    ensure(past.proposed(slot, ballot) == Some(value), || {
        format!("an acceptor has {value:?} in slot {slot} of ballot {ballot}, which was not proposed there")
    })
}

fn shown(ballot: Option<Ballot>) -> String {
    ballot.map_or_else(|| "nothing".to_owned(), |ballot| format!("ballot {ballot}"))
}
