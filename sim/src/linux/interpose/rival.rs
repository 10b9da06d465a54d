//! Runs the [built-in race](crate::race) against a *rival*, which changes the counter at every preemption point.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

use super::points::LEFT;
use crate::guard::role::{Restored, ThreadRole};
use crate::race::RACE;

static COUNT: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// How often the rival has added 1, while the race runs.
    static ADDED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Checks that the race loses an update, if the program has one. The points must be in place, and no other thread may run.
///
/// # Errors
/// What may keep such races hidden.
pub(super) fn check_points() -> Result<(), &'static str> {
    let Some(race) = RACE.get() else { return Ok(()) };
    COUNT.store(0, Ordering::Relaxed);
    ADDED.set(Some(0));
    // This role counts points, and needs no world.
    let (role, left) = (Restored::after(ThreadRole::Ended), LEFT.replace(1));
    race(&COUNT);
    drop(role);
    LEFT.set(left);
    if ADDED.take() >= Some(COUNT.load(Ordering::Relaxed)) {
        return Ok(());
    }
    Err(if cfg!(is_optimised) {
        "a built-in race between an atomic load and a store was missed, though locks may have points. Optimised code needs \
         `debug = \"line-tables-only\"`, and compressed line tables need libz or libzstd"
    } else {
        "a built-in race between an atomic load and a store was missed, though locks may have points. If the test is \
         optimised, `stormglass-sim` must be too"
    })
}

/// Takes the rival's turn at a point. Returns false unless the race is running.
pub(super) fn takes_turn() -> bool {
    let Some(added) = ADDED.get() else { return false };
    ADDED.set(Some(added + 1));
    COUNT.fetch_add(1, Ordering::Relaxed);
    true
}
