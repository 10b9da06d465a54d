//! The promises of a job: one function per property, over the events that an observer sees.
//!
//! As in `kv::spec`, a property checks one observation against everything observed before
//! it. That a job ends (`live`) is checked by the stories.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::ensure;

use crate::message::Task;
use crate::protocol::LogRecord;

pub use ghost::{Counts, Expected, Ghost, Observation};

/// The observer of this system.
pub type Probe = stormglass_base::probe::Probe<Ghost>;

/// A safety property of this system.
pub type Property = stormglass_base::probe::Property<Ghost>;

/// All safety properties. If one observation violates several, the first is reported; so the most specific
/// ones come first.
pub const ALL: [(&str, Property); 9] = [
    ("I1 output_is_sequential", output_is_sequential),
    ("I3 one_winner", one_winner),
    ("I4 full_shuffle", full_shuffle),
    ("I5 work_is_called_for", work_is_called_for),
    ("I6 done_means_published", done_means_published),
    ("I7 temporary_names_stay_temporary", temporary_names_stay_temporary),
    ("I2 atomic_publish", atomic_publish),
    ("I8 counted_once", counted_once),
    ("I9 only_the_silent_are_dead", only_the_silent_are_dead),
];

/// I1: when the job is done, its output is that of a sequential run (§3.3, for deterministic map and reduce
/// functions). Unless the story has touched them, the files are right as soon as the last task is completed, even if the
/// job then stops.
pub fn output_is_sequential(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let is_done = match seen {
        Observation::JobDone { .. } => true,
        Observation::Recorded(LogRecord::Completed { task: Task::Reduce(last), .. })
            if !past.has_replaced_input()
                && (0..past.reduces())
                    .all(|reduce| reduce == *last || past.winner(Task::Reduce(reduce)).is_some()) =>
        {
            false
        }
        _ => return Ok(()),
    };
    let Some(expected) = past.expected() else { return Ok(()) };
    let mut outputs = expected.output.iter().filter(|(reduce, _)| is_done || !past.was_damaged(**reduce));
    outputs.try_for_each(|(reduce, expected)| {
        // A missing output violates I6.
        let found = past.visible(*reduce).unwrap_or(expected);
        ensure(found == expected, || {
            let (found, expected) = (String::from_utf8_lossy(found), String::from_utf8_lossy(expected));
            let differs = found.lines().zip(expected.lines()).find(|(a, b)| a != b);
            let (found, expected) = differs.unwrap_or((found.trim_end(), expected.trim_end()));
            format!("output {reduce} has {found:?} where a sequential run has {expected:?}")
        })
    })
}

/// I2: at any moment an output file is absent or complete: it has exactly the output of one attempt. Once its
/// task is completed, it exists. For a file that the story has damaged, only I6 applies.
pub fn atomic_publish(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Visible { reduce, .. } if past.was_damaged(*reduce) => Ok(()),
        Observation::Visible { reduce, content: Some(content) } => {
            ensure(past.was_made(*reduce, content), || {
                let text = String::from_utf8_lossy(&content[..content.len().min(40)]);
                format!(
                    "output {reduce} has {} bytes, {text:?}…, which is not the output of any attempt",
                    content.len()
                )
            })
        }
        Observation::Visible { reduce, content: None } => {
            ensure(past.winner(Task::Reduce(*reduce)).is_none(), || {
                format!("output {reduce} was removed after its task was completed")
            })
        }
        _ => Ok(()),
    }
}

/// I3: one attempt of each task wins, and it was running at that time. Until its output is lost, reducers
/// fetch the output of this attempt only. After a restart, the coordinator knows only winners that were
/// executed.
pub fn one_winner(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Recorded(LogRecord::Completed { task, attempt, .. }) => {
            ensure(past.is_running(*task, *attempt), || {
                format!("attempt {attempt} of {task} won, but it was not running")
            })
        }
        Observation::Located { map, attempt } => {
            let winner = past.winner(Task::Map(*map));
            ensure(winner == Some(*attempt), || {
                let winner = winner.map_or("no attempt".to_owned(), |winner| format!("attempt {winner}"));
                format!("a reducer was told to fetch attempt {attempt} of map {map}, but {winner} has won")
            })
        }
        Observation::Started { memory, .. } => memory.winners.iter().try_for_each(|(task, attempt, _)| {
            ensure(past.was_carried_out(*task, *attempt), || {
                format!(
                    "after a restart, the coordinator treats attempt {attempt} of {task} as completed, which it is not"
                )
            })
        }),
        _ => Ok(()),
    }
}

/// I4: a reducer merges one part of every map task.
pub fn full_shuffle(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::CarriedOut { task: Task::Reduce(reduce), attempt, consumed, .. } = seen else {
        return Ok(());
    };
    let mut maps: Vec<u32> = consumed.iter().map(|(map, _)| *map).collect();
    maps.sort_unstable();
    let all: Vec<u32> = (0..past.maps()).collect();
    ensure(maps == all, || {
        format!(
            "attempt {attempt} of reduce {reduce} merged the parts of maps {maps:?}, but there are {} maps",
            all.len()
        )
    })?;
    consumed.iter().try_for_each(|(map, attempt)| {
        ensure(past.was_carried_out(Task::Map(*map), *attempt), || {
            format!("reduce {reduce} used attempt {attempt} of map {map}, which was not executed")
        })
    })
}

/// I5: a task is assigned only when it is idle, or once more as a backup task. A completed map task becomes
/// idle only when its worker dies, a completed reduce task only when its output is lost, and a restart of the
/// coordinator changes neither. So no work is repeated without a reason. Each attempt has an id of its own.
pub fn work_is_called_for(past: &Ghost, seen: &Observation) -> Result<(), String> {
    if let Observation::Started { memory, .. } = seen {
        return past.winners().try_for_each(|(task, attempt, worker)| {
            let is_lost = match task {
                Task::Map(_) => memory.buried.contains(&worker),
                Task::Reduce(reduce) => past.was_found_lost(reduce),
            };
            ensure(is_lost || memory.winners.contains(&(task, attempt, worker)), || {
                format!(
                    "after a restart, the coordinator does not know that attempt {attempt} of {task} was completed"
                )
            })
        });
    }
    let Observation::Recorded(LogRecord::Assigned { task, attempt, .. }) = seen else { return Ok(()) };
    ensure(!past.was_assigned(*attempt), || {
        format!("attempt {attempt} of {task} has the id of an earlier one")
    })?;
    ensure(past.winner(*task).is_none(), || format!("{task} was assigned although it is completed"))?;
    let running = past.running(*task);
    ensure(running < 2, || format!("{task} was assigned a third time while two attempts were running"))?;
    ensure(running == 0 || past.may_back_up(), || {
        format!("{task} was assigned a second time, but backup tasks are not allowed")
    })
}

/// I6: when the coordinator reports that the job is done, every output file exists and has the output of an attempt.
pub fn done_means_published(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::JobDone { .. } = seen else { return Ok(()) };
    let missing = (0..past.reduces()).find(|reduce| past.visible(*reduce).is_none());
    ensure(missing.is_none(), || {
        format!("the job is done, and output {} is missing", missing.unwrap_or_default())
    })?;
    // I2 has checked the others.
    (0..past.reduces()).filter(|reduce| past.was_damaged(*reduce)).try_for_each(|reduce| {
        ensure(past.visible(reduce).is_some_and(|content| past.was_made(reduce, content)), || {
            format!("the job is done, and output {reduce} is still damaged")
        })
    })
}

/// I7: an output file exists only after an attempt has committed it.
pub fn temporary_names_stay_temporary(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Visible { reduce, content: Some(content) } = seen else { return Ok(()) };
    ensure(past.was_committed(*reduce), || {
        format!("output {reduce} has {} bytes, but no attempt has committed its output", content.len())
    })
}

/// I8: the job's counters are those of a sequential run, however often tasks were executed (§4.9).
pub fn counted_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (Observation::JobDone { counters }, Some(expected)) = (seen, past.expected()) else { return Ok(()) };
    expected.counters.iter().try_for_each(|(name, expected)| {
        let found = counters.get(name).copied().unwrap_or(0);
        ensure(found == *expected, || format!("counter `{name}` is {found}, but should be {expected}"))
    })
}

/// I9: a worker is declared dead for its silence only after the time limit, by the coordinator's monotonic
/// clock.
pub fn only_the_silent_are_dead(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::GivenUp { worker, at } = seen else { return Ok(()) };
    let silent = past.heard(*worker).map(|heard| at.saturating_sub(heard));
    ensure(silent.is_none_or(|silent| silent >= past.dead_after()), || {
        let silent = silent.unwrap_or_default();
        format!(
            "worker {worker:016x} was declared dead {silent:?} after its last message; the time limit is {:?}",
            past.dead_after()
        )
    })
}
