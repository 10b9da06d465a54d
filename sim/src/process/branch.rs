//! What the harness needs to continue one world of executables in several ways. All of it acts on the world of this thread.

use super::{EndlessLoop, Usage};
use crate::chance::Overrides;
use crate::engine::property::found;
use crate::engine::{CONTEXT, with_world};
pub use crate::linux::traced::Snapshot;
use crate::model::random::mix;
use crate::{FindingKind, Schedule, Seed};

/// Makes all further decisions depend on `seed` too, and changes from a schedule without a strategy to `schedule`.
pub async fn reseed(seed: Seed, schedule: Schedule) {
    with_world(|world| {
        world.chance.reseed(seed);
        world.digest = mix(world.digest ^ seed.0);
        world.executables.next_schedule = Some(schedule);
    });
    // The main loop only looks for a strategy when it starts.
    CONTEXT.with(|context| context.stop.set(true));
    crate::task::yield_now().await;
}

/// Lets a new world that has overrides change them later. `before_turn` is called whenever a snapshot can be taken.
pub fn allow_other_overrides(before_turn: fn()) {
    with_world(|world| {
        world.chance.keep_past();
        world.executables.before_turn = Some(before_turn);
    });
}

/// Replaces the overrides, if the run so far would have been the same with them. Returns whether it has.
pub fn replace_overrides(overrides: &Overrides) -> bool {
    with_world(|world| world.chance.replace_overrides(overrides))
}

/// Replaces the endless loops that no thread has entered yet. Returns all loops of the run.
pub fn replace_later_loops(loops: &[EndlessLoop]) -> Vec<EndlessLoop> {
    with_world(|world| {
        let known = &mut world.executables.loops;
        known.retain(|it| it.since < world.events);
        known.extend(loops.iter().filter(|it| it.since >= world.events));
        known.clone()
    })
}

/// Returns the number of decisions so far.
pub fn decisions() -> u64 {
    with_world(|world| world.chance.drawn())
}

/// Calls `read` with what the programs have cost so far.
pub fn with_usage<R>(read: impl FnOnce(&[Usage]) -> R) -> R {
    with_world(|world| read(&world.executables.report.usage))
}

/// Ends the run of a world whose snapshot is no longer needed.
pub fn abandon() {
    found(FindingKind::Refused, "the world has only served as a snapshot".to_owned(), None);
}
