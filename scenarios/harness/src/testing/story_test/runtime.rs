//! The tokio runtime of a test of one process, what seeds do to it, and the experiments that tell whether a failure needs that.

use std::future::poll_fn;

use futures::future::LocalBoxFuture;
use stormglass_sim::{Ratio, World};
use tokio::runtime::Builder;
use tokio::task::LocalSet;

use crate::campaign::{Pool, Recipe};
use crate::outcome::Verdict;
use crate::support::CommandResult;

/// The random streams of two faults. Shrinking names them by their last parts.
pub(super) const DELAY: &str = "story/faults/delayed thread";
const SPURIOUS_POLLS: &str = "story/faults/spurious polls";

/// The stream that chooses one of [`ALTERNATIVES`]. Only an experiment does so, never a seed.
const CHOICE: &str = "runtime";
const ALTERNATIVES: [(Runtime, &str); 3] = [
    (Runtime::CurrentThread, "flavor = \"current_thread\""),
    (Runtime::Local, "flavor = \"local\""),
    (Runtime::Paused, "start_paused = true"),
];

/// The stream by which an experiment allows all panics that the test catches. No seed does so.
const SUPERVISION: &str = "supervision";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Runtime {
    MultiThread,
    CurrentThread,
    /// One thread, on which `spawn_local` works.
    Local,
    /// The same, with a clock that starts paused.
    Paused,
}

impl Runtime {
    pub(super) fn unless_overridden(world: World) -> Runtime {
        let chosen = world.stream(CHOICE).rarely_below(Ratio::percent(0), ALTERNATIVES.len() as u64);
        chosen.map_or(Runtime::MultiThread, |index| ALTERNATIVES[index as usize].0)
    }

    /// Runs `main` on a runtime with one thread.
    pub(super) fn block_on(self, main: LocalBoxFuture<'static, ()>) -> std::io::Result<()> {
        let runtime =
            Builder::new_current_thread().enable_all().start_paused(self == Runtime::Paused).build()?;
        match self {
            Runtime::Local | Runtime::Paused => LocalSet::new().block_on(&runtime, main),
            _ => runtime.block_on(main),
        }
        Ok(())
    }
}

pub(super) fn supervise_panics_if_overridden(world: World) {
    if world.stream(SUPERVISION).chance(Ratio::percent(0)) {
        world.supervise_all_panics();
    }
}

pub(super) fn draw_spurious_polls(world: World) -> bool {
    world.stream(SPURIOUS_POLLS).chance(Ratio::percent(12))
}

/// Wakes a future for nothing each time that it begins to wait.
pub(super) fn with_spurious_polls(mut future: LocalBoxFuture<'static, ()>) -> LocalBoxFuture<'static, ()> {
    let mut is_spurious = true;
    Box::pin(poll_fn(move |context| {
        is_spurious = !is_spurious;
        let poll = future.as_mut().poll(context);
        if poll.is_pending() && !is_spurious {
            context.waker().wake_by_ref();
        }
        poll
    }))
}

/// Repeats a failed run with one change at a time, and returns a line about the first that makes it pass.
pub(super) fn remedy(failed: &Recipe, may_choose: bool, pool: &mut Pool) -> CommandResult<Option<String>> {
    let mut passes_with = |stream: &str, value: u64| {
        let mut recipe = failed.clone();
        recipe.overrides.set(stream, 0, value);
        pool.run(recipe).map(|run| run.verdict == Verdict::Holds)
    };
    // This changes nothing. If it passes, the failure does not repeat, and no experiment would prove anything.
    if passes_with(CHOICE, 0)? {
        return Ok(None);
    }
    if passes_with(DELAY, 0)? {
        let text = "This needs a thread to be delayed, as on an overloaded machine. If the test's timeouts are not \
            meant to expire, add the argument `max_delay = \"0s\"`.";
        return Ok(Some(text.to_owned()));
    }
    if passes_with(SPURIOUS_POLLS, 0)? {
        return Ok(Some(
            "This run passes if no future is polled without a wake-up, which any future must tolerate."
                .to_owned(),
        ));
    }
    for (value, (_, argument)) in (1..).zip(ALTERNATIVES).filter(|_| may_choose) {
        if passes_with(CHOICE, value)? {
            return Ok(Some(format!(
                "This run passes with the argument `{argument}`. Add it only if the test assumes that."
            )));
        }
    }
    let text = "The test catches this panic. If it is meant to happen, add the argument `supervised_panics = [\"its text\"]`.";
    Ok(passes_with(SUPERVISION, 1)?.then(|| text.to_owned()))
}
