//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure, or_none};

use crate::message::DiskWrite;
use crate::protocol::{Machine, Role};

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 6] = [
    ("V1 output_waits_for_the_backup", output_waits_for_the_backup),
    ("V2 one_host_goes_on", one_host_goes_on),
    ("V3 replay_is_exact", replay_is_exact),
    ("V4 failures_keep_the_output", failures_keep_the_output),
    ("V5 the_disk_is_of_one_execution", the_disk_is_of_one_execution),
    ("V6 the_clock_goes_on", the_clock_goes_on),
];

/// V1, the Output Rule: what follows from an entry leaves the primary when the backup has the entry, or when there is none.
pub fn output_waits_for_the_backup(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Released { host, entry } = seen else { return Ok(()) };
    let Some(view) = past.host(*host) else { return Ok(()) };
    let received = past.received(view.generation);
    ensure(view.other.is_none() || *entry <= received, || {
        format!("host {host} sent the output of entry {entry}; its backup has entries only up to {received}")
    })
}

/// V2: a host goes on alone only if the shared disk has let it, and it lets one in each generation.
pub fn one_host_goes_on(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Won(test) => {
            let other = past.winner(test.generation).filter(|other| *other != test.host);
            ensure(other.is_none(), || {
                format!(
                    "host {} won generation {}, which host {} had already won",
                    test.host,
                    test.generation,
                    or_none(other)
                )
            })
        }
        Observation::Host { host, state } if state.role == Role::Primary => {
            let winner = state.generation.checked_sub(1).and_then(|generation| past.winner(generation));
            ensure(winner == Some(*host), || {
                format!(
                    "host {host} runs generation {}, but the host chosen for it is {}",
                    state.generation,
                    or_none(winner)
                )
            })
        }
        _ => Ok(()),
    }
}

/// V3: primary and backup have the same memory after the same entry.
pub fn replay_is_exact(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Host { host, state } = seen else { return Ok(()) };
    let other = past.machine(state.generation, state.machine.executed);
    ensure(state.role == Role::Free || other.is_none_or(|other| *other == state.machine), || {
        format!("host {host} has {:?}, but its peer had {other:?} at that entry", state.machine)
    })
}

/// V4: a host that becomes the primary has executed all entries of which the world has seen the output.
pub fn failures_keep_the_output(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Host { host, state } = seen else { return Ok(()) };
    let was_primary = past.host(*host).is_some_and(|view| view.role == Role::Primary);
    let is_new = state.role == Role::Primary && !was_primary;
    ensure(!is_new || state.machine.executed >= past.released(), || {
        let (executed, released) = (state.machine.executed, past.released());
        format!(
            "host {host} resumed from entry {executed}, but the output of entry {released} was already sent"
        )
    })
}

/// V5: the shared disk receives the writes in their order, each as the machine had the object then, and a repeated one is the same. A
/// restarted disk has the last ones.
pub fn the_disk_is_of_one_execution(past: &Ghost, seen: &Observation) -> Result<(), String> {
    if let Observation::Disk((written, objects)) = seen {
        return ensure(*objects == past.objects(*written), || {
            format!("after {written} writes the disk has {objects:?}")
        });
    }
    let Observation::Write(write) = seen else { return Ok(()) };
    let known = past.write(write.number);
    let is_next = write.number == past.written() + 1;
    ensure(known.map_or(is_next, |known| known == write), || {
        format!(
            "{write:?} is out of sequence after {} writes; under its number the disk has {known:?}",
            past.written()
        )
    })?;
    let machine = past.after(write.entry).filter(|_| known.is_none());
    let has_written = |machine: &Machine| {
        let DiskWrite { key, object, .. } = write;
        machine.objects.get(key) == Some(object)
            && [object.clock, object.ticks] == [machine.clock, machine.ticks]
    };
    ensure(machine.is_none_or(has_written), || format!("{write:?} does not match the state {machine:?}"))
}

/// V6: the machine never reads an earlier time than before, whichever host runs it.
pub fn the_clock_goes_on(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Host { host, state } = seen else { return Ok(()) };
    let Some(before) = past.host(*host).map(|view| &view.machine) else { return Ok(()) };
    let goes_back = state.machine.executed > before.executed && state.machine.clock < before.clock;
    ensure(state.role == Role::Free || !goes_back, || {
        format!("on host {host} the clock went from {} back to {} ms", before.clock, state.machine.clock)
    })
}
