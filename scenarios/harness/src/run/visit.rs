//! A run that stops at a moment, so that a command can look into its world.

use std::time::Duration;

use stormglass_sim::{Seed, Sim, World, guard};

use super::mode::ExecutionMode;
use super::start::Course;
use super::{STACK, Unit, perform};
use crate::outcome::RunResult;
use crate::story::Story;

/// Runs a unit in this process until a time, or to its end, and then runs `visitor`.
pub(crate) fn visit(
    story: &Story,
    mut unit: Unit,
    time: Duration,
    visitor: impl AsyncFnOnce(World) + Clone + Send + 'static,
) -> RunResult {
    let seed = Course::shared(story, &unit).map_or(unit.seed, |start| start.seed);
    loop {
        let (story, attempt, visitor) = (story.clone(), unit.clone(), visitor.clone());
        let ran = guard::on_fresh_thread(seed, STACK, move || {
            perform(&story, &attempt, &ExecutionMode::Tasks, |config| {
                let mut sim = Sim::with(Seed(seed), config);
                sim.visit_at(time, visitor);
                sim
            })
        });
        match ran.endless_loop.filter(|_| unit.loops.len() < super::MAX_LOOPS) {
            Some(endless) => unit.loops.push(endless),
            None => return ran.attempt.outcome,
        }
    }
}
