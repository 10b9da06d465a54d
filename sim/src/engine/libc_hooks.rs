//! The answers of a world to calls of libc by node code: the hooks of the [`guard`].

use std::backtrace::Backtrace;

use crate::engine::property::found;
use crate::engine::{CONTEXT, SPIN_READINGS, ThreadContext, real_files, report, trace};
use crate::guard::{self, Hooks};
use crate::model::random::DecisionKind;
use crate::outcome::{Finding, FindingKind};

/// Installs the hooks, once per process.
pub(crate) fn install() {
    guard::install(Hooks { monotonic_now, wall_now, fill_random, host_name, refused });
    guard::changes::decide_with(real_files::permission);
    guard::output::collect_with(trace::output::collect);
    guard::trial::copy_with(|variables| super::native_statics::copy_thread_locals(variables));
    guard::progress::report_with(report::with_running_step, report::blocks);
}

/// Calls `f` with this thread's context. The simulator never asks libc for time or random bytes while it
/// borrows the state of the world, so `fallback` only applies to a thread that is ending.
fn in_world<R>(fallback: R, f: impl FnOnce(&ThreadContext) -> R) -> R {
    let answer = CONTEXT.try_with(|context| {
        let free = context.world.try_borrow_mut().is_ok();
        free.then(|| f(context))
    });
    answer.ok().flatten().unwrap_or(fallback)
}

/// Counts a call that takes no virtual time. A step that repeats such calls endlessly is busy-waiting for
/// something that cannot happen. Unwinding through the caller's C frame is impossible, so the process aborts.
fn count(context: &ThreadContext) {
    guard::trial::abandon_if(
        || context.untimed_calls.get() > SPIN_READINGS,
        &"a loop that waits for the clock",
    );
    if context.exceeds_untimed_calls() {
        report::never_returns();
    }
}

fn monotonic_now() -> u64 {
    in_world(0, |context| {
        count(context);
        context.world.borrow().local_time(context.node.get())
    })
}

fn wall_now() -> u64 {
    in_world(0, |context| {
        count(context);
        let world = context.world.borrow();
        world.clock(context.node.get()).wall(world.now, world.epoch).as_nanos() as u64
    })
}

pub(crate) fn fill_random(bytes: &mut [u8]) {
    in_world((), |context| {
        let world = &mut *context.world.borrow_mut();
        let stream = world.node_rand(context.node.get());
        for chunk in bytes.chunks_mut(8) {
            let word = world.chance.decide(stream, DecisionKind::Libc, 0, |raw| raw);
            chunk.copy_from_slice(&word.to_le_bytes()[..chunk.len()]);
        }
    });
}

fn host_name(buffer: &mut [u8]) -> usize {
    in_world(0, |context| {
        let world = context.world.borrow();
        let name = world.node_name(context.node.get()).as_bytes();
        let fits = name.len().min(buffer.len());
        buffer[..fits].copy_from_slice(&name[..fits]);
        name.len()
    })
}

/// Records a finding for a refused call, at most one per kind of call: the run ends after this step.
fn refused(what: &'static str) {
    in_world((), |context| {
        count(context);
        let known =
            |finding: &Finding| finding.kind == FindingKind::Refused && finding.message.as_str() == what;
        if context.world.borrow().findings.iter().any(known) {
            return;
        }
        // Recording must not abort the step by unwinding through the caller's C frame.
        let limit = std::mem::replace(&mut context.world.borrow_mut().event_limit, u64::MAX);
        let backtrace = guard::without_forks(|| Backtrace::force_capture().to_string());
        found(FindingKind::Refused, what.to_owned(), Some(backtrace));
        context.world.borrow_mut().event_limit = limit;
    });
}
