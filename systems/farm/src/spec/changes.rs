//! The promises about changes of the configuration, and the leases on which they depend.

use std::time::Duration;

use stormglass_base::probe::ensure;

use super::{Ghost, Observation};
use crate::message::{Configuration, Replica};

/// F6: a machine leaves out at most half of the members, unless as many others join. So a manager that is cut off from the others
/// does not go on alone.
pub fn the_larger_part_goes_on(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let before = &past.configuration().machines;
    let Observation::Proposed(next) = seen else { return Ok(()) };
    if next.id != past.configuration().id + 1 {
        // One that was not committed may have been between them.
        return Ok(());
    }
    let kept = before.keys().filter(|machine| next.machines.contains_key(machine)).count();
    ensure(2 * kept > before.len() || 2 * next.machines.len() >= before.len(), || {
        format!(
            "too few of the members {:?} remain in the next configuration: {:?}",
            before.keys(),
            next.machines.keys()
        )
    })
}

/// F7: a new replica is at the machine that has the fewest, or in its region already.
pub fn replicas_are_spread(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Proposed(next) = seen else { return Ok(()) };
    let has = |region: &[Replica], machine: u32| region.iter().any(|replica| replica.machine == machine);
    let load = |machine: u32| next.regions.iter().filter(|region| has(region, machine)).count();
    // The last replica that a machine has received.
    let is_right = |machine: u32, region: &[Replica]| {
        let mut others = next.machines.keys().filter(|other| !has(region, **other));
        others.all(|other| load(machine) <= load(*other) + 1)
    };
    let crowded = next.machines.keys().find(|machine| {
        let mut new = new_replicas(next, **machine).peekable();
        new.peek().is_some() && !new.any(|region| is_right(**machine, region))
    });
    ensure(crowded.is_none(), || format!("machine {crowded:?} has too many replicas: {:?}", next.regions))
}

/// Returns the regions of which a machine becomes a replica.
fn new_replicas(next: &Configuration, machine: u32) -> impl Iterator<Item = &[Replica]> {
    let is_new = move |replica: &Replica| replica.machine == machine && replica.since == next.id;
    next.regions.iter().map(Vec::as_slice).filter(move |region| region.iter().any(is_new))
}

/// F8: a configuration is committed when machines that are not in it have no lease: those that the manager has granted are over,
/// and so is every one that the manager before it can have granted.
pub fn leases_are_outwaited(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Outwaited { next, at, lease } = seen else { return Ok(()) };
    // Clocks may run a tenth too fast or too slow.
    let end = |from: Duration| from + *lease * 3 / 2;
    let mut granted = past.granted(next.manager).filter(|(machine, _)| !next.machines.contains_key(machine));
    let left = granted.find(|(_, granted)| *at < end(*granted));
    ensure(left.is_none(), || {
        format!("configuration {} at {at:?} removed a machine whose lease was still valid: {left:?}", next.id)
    })?;
    let heard = past.heard(next.manager);
    ensure(heard.is_none_or(|heard| *at >= end(end(heard))), || {
        format!(
            "configuration {} began too early, at {at:?}: its manager heard from the previous one at {heard:?}",
            next.id
        )
    })
}

/// F9: only a member replaces the configuration, and only by another one that has it, too.
pub fn changes_have_a_reason(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Proposed(next) = seen else { return Ok(()) };
    ensure(next.machines.contains_key(&next.manager), || format!("the manager is not a member: {next:?}"))?;
    let committed = past.configuration();
    if committed.id == 0 || next.id <= committed.id {
        return Ok(());
    }
    let mut before = past.proposed().chain([committed]).filter(|before| before.id + 1 == next.id);
    ensure(before.any(|before| before.machines.contains_key(&next.manager)), || {
        format!("machine {} proposes configuration {}, but is not a member", next.manager, next.id)
    })?;
    let content = |one: &Configuration| (one.manager, one.machines.clone(), one.regions.clone());
    let is_only = past.proposed().next().is_none();
    ensure(!is_only || content(committed) != content(next), || {
        format!("configuration {} is the same as the one before", next.id)
    })
}

/// F10: the configuration service returns no older configuration than the last one that was committed when it was asked.
pub fn the_service_remembers(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Found { stored, committed } = seen else { return Ok(()) };
    ensure(stored >= committed, || {
        format!("the service has configuration {stored}, but {committed} was committed")
    })
}

/// F11: the manager relies on a member only by what it has told it in this configuration.
pub fn members_repeat_stamps(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Renewed { manager, request, lease } = seen else { return Ok(()) };
    let seen = request.seen.filter(|_| request.config == lease.config);
    ensure(seen.is_none_or(|seen| past.has_told(*manager, request, seen)), || {
        format!(
            "machine {} echoed the timestamp {seen:?}, which manager {manager} never sent it",
            request.machine
        )
    })
}
