//! Decides which `DEBUG` statements a thread of a process evaluates and formats.
//!
//! Formatting all of them can take half of a run, and usually only a trace reads them. But a statement is code of the program: it
//! may read a file or draw a random number, and a trace must not change the run. So every run formats a sample of each statement's
//! lines, and checks whether that has an effect on the world. If it has, every run formats all later lines of the statement.
//! Otherwise the lines outside of the sample are formatted only for a trace, or for a fault that waits for them.
//!
//! Each thread takes its own samples, because formatting may initialise a thread-local variable.

use std::cell::{Cell, RefCell};

use rustc_hash::FxHashMap;

use crate::engine::{CONTEXT, ThreadContext, WorldState};
use crate::guard;
use crate::model::random::StreamId;

thread_local! {
    static STATEMENTS: RefCell<FxHashMap<Site, Statement>> = RefCell::default();
    /// The number of log statements, of any captured level, that this thread has reached.
    static REACHED: Cell<u64> = const { Cell::new(0) };
}

/// The identity of a log statement.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Site {
    /// The address of its metadata, or of the name of its file.
    pub(super) address: usize,
    pub(super) line: u32,
}

#[derive(Default)]
struct Statement {
    /// How often the thread has reached it.
    hits: u64,
    has_effects: bool,
    /// Set between [`begin`] and [`end`].
    in_progress: Option<Formatting>,
}

struct Formatting {
    before: Counters,
    /// The step's number of clock readings, if the line is formatted only for the trace. Its own readings must not count.
    clock_readings: Option<u64>,
}

/// The values that change if a statement has an effect.
#[derive(PartialEq, Eq)]
struct Counters {
    events: u64,
    next_random: Option<u64>,
    log_statements: u64,
}

impl Counters {
    fn now(context: &ThreadContext, world: &WorldState) -> Counters {
        let stream = world.nodes[context.node.get().index()].rand;
        Counters {
            events: world.events,
            next_random: (stream != StreamId::NONE).then(|| world.chance.ahead(stream)),
            log_statements: REACHED.get(),
        }
    }
}

/// Counts a log statement of any level, since the arguments of another one may have called it.
pub(super) fn count_statement() {
    REACHED.set(REACHED.get() + 1);
}

/// Returns whether the sample includes a hit. It has the hits 1, 4, 16 and so on.
fn is_sampled(hit: u64) -> bool {
    hit.is_power_of_two() && hit.ilog2().is_multiple_of(2)
}

/// Returns whether to evaluate and format a statement. If so, call [`end`] afterwards.
pub(super) fn begin(site: Site) -> bool {
    let is_wanted = with_statement(site, |statement, context, world| {
        statement.hits += 1;
        // The previous hit has not ended: its arguments have returned early, or it only asked whether the level is enabled.
        statement.has_effects |= statement.in_progress.take().is_some();
        if statement.has_effects {
            return true;
        }
        let is_in_every_run = is_sampled(statement.hits) || world.event_waiters.want_debug_lines();
        if is_in_every_run || world.trace.is_some() {
            let clock_readings = (!is_in_every_run).then(|| context.untimed_calls.replace(0));
            statement.in_progress =
                Some(Formatting { before: Counters::now(context, world), clock_readings });
        }
        statement.in_progress.is_some()
    });
    is_wanted.unwrap_or(true)
}

/// Checks whether a statement has had an effect since [`begin`]. If only the trace has caused that, a note in it names the statement.
pub(super) fn end(site: Site, file: &str) {
    with_statement(site, |statement, context, world| {
        let Some(Formatting { before, clock_readings }) = statement.in_progress.take() else { return };
        statement.has_effects = before != Counters::now(context, world);
        let Some(clock_readings) = clock_readings else { return };
        context.untimed_calls.set(clock_readings);
        if statement.has_effects {
            let place = format!("{file}:{}", site.line);
            let message = format!(
                "the DEBUG statement at {place} has a side effect, so this trace may have changed the run"
            );
            world.annotate("note", context.node.get(), |line| _ = line.text("message", &message));
        }
    });
}

/// Calls `f`, unless the thread is ending or the world is borrowed.
fn with_statement<R>(
    site: Site,
    f: impl FnOnce(&mut Statement, &ThreadContext, &mut WorldState) -> R,
) -> Option<R> {
    let call = |statements: &RefCell<FxHashMap<Site, Statement>>| {
        let mut statements = statements.borrow_mut();
        let statement = statements.entry(site).or_default();
        CONTEXT.if_used(|context| {
            let mut world = context.world.try_borrow_mut().ok()?;
            Some(f(statement, context, &mut world))
        })?
    };
    // The allocator's system calls must not reach the simulated kernel while the world is borrowed.
    guard::unguarded(|| STATEMENTS.try_with(call).ok()?)
}
