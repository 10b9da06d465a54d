//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure, or_none};

pub use ghost::{Ghost, Observation};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 6] = [
    ("Y1 objects_in_use_exist", objects_in_use_exist),
    ("Y2 values_stay_the_same", values_stay_the_same),
    ("Y3 results_are_of_the_last_attempt", results_are_of_the_last_attempt),
    ("Y4 programs_have_their_result", programs_have_their_result),
    ("Y5 workers_keep_their_limit", workers_keep_their_limit),
    ("Y6 only_failures_repeat_tasks", only_failures_repeat_tasks),
];

/// Y1: an owner frees no object to which a worker refers, unless that has failed.
pub fn objects_in_use_exist(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Freed(object) = seen else { return Ok(()) };
    let user = past.users(object).next();
    ensure(user.is_none(), || {
        let user = or_none(user.map(|user| &user.address));
        format!(
            "object {} of {} was freed, although {user} refers to it",
            object.number, object.owner.address
        )
    })
}

/// Y2: all who get the value of an object get the same, also if it was computed again.
pub fn values_stay_the_same(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Got { object, data } = seen else { return Ok(()) };
    let former = past.value(object);
    ensure(former.is_none_or(|former| former == data), || {
        format!("the value of {object:?} was {former:?}, and is now {data:?}")
    })
}

/// Y3: a result is accepted from the last attempt only. References in it would otherwise be those of a worker that has failed.
pub fn results_are_of_the_last_attempt(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Finished { object, attempt, last } = seen else { return Ok(()) };
    ensure(attempt == last, || {
        format!("attempt {attempt} to compute {object:?} was accepted after attempt {last}")
    })
}

/// Y4: a program has the same result as without tasks.
pub fn programs_have_their_result(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Returned(program, result) = seen else { return Ok(()) };
    let expected = program.expected();
    ensure(*result == expected, || {
        format!("{program:?} returned {result:?}, but a sequential run returns {expected:?}")
    })
}

/// Y5: a worker begins no task while as many run there as it executes at the same time.
pub fn workers_keep_their_limit(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Began { object, running, slots } = seen else { return Ok(()) };
    ensure(running < slots, || {
        format!("a worker began to compute {object:?} while running {running} other tasks")
    })
}

/// Y6: a value is computed again, and a program begins again, only if a worker has failed.
pub fn only_failures_repeat_tasks(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let repeated = match seen {
        Observation::Finished { object, attempt, .. } if *attempt > 1 => {
            format!("{object:?} was computed {attempt} times")
        }
        Observation::Repeated(program) => format!("{program:?} has begun again"),
        _ => return Ok(()),
    };
    ensure(past.has_failures(), || format!("{repeated}, although no worker has failed"))
}
