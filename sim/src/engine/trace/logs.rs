//! Adds the events of `tracing` and the records of `log` to the trace, for programs without a subscriber or logger of their own.
//! What those print arrives as [output](super::output).
//!
//! A trace must not change the run of a process. So its threads format all messages down to the level `INFO` in every run, and
//! [`debug_lines`] decides about those of the level `DEBUG`. A program with preemption points may be preempted in any of its
//! code, so it formats all of these, too.

use std::cell::{Cell, OnceCell, RefCell};
use std::fmt::{Debug, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::dispatcher::{self, DefaultGuard};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, NoSubscriber};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

use super::debug_lines::{self, Site};
use super::is_written;
use crate::engine::events::{self, LogLevel, POINT, Released};
use crate::engine::{CONTEXT, is_simulated};
use crate::{NodeId, guard};

/// Blocks the running thread until those who waited for its line have released it.
type AwaitHolds = fn(Vec<Released>);

thread_local! {
    /// Keeps a [`Capture`] the subscriber of this thread.
    static INSTALLED: RefCell<Option<DefaultGuard>> = const { RefCell::new(None) };
    /// Only the threads of processes have this.
    static AWAIT_HOLDS: Cell<Option<AwaitHolds>> = const { Cell::new(None) };
    /// Whether [`debug_lines`] decides which messages of the level `DEBUG` this thread formats.
    static SAMPLES_DEBUG: Cell<bool> = const { Cell::new(false) };
    /// Whether this thread is creating a [`Capture`].
    static IS_CREATING: Cell<bool> = const { Cell::new(false) };
}

/// Captures the logs of the thread on which a world runs, until [`end_on_world_thread`].
pub(crate) fn begin_on_world_thread() {
    if has_no_subscriber() {
        install(&dispatch(LevelFilter::TRACE, Arc::default()));
    }
    // There is no way to replace a logger, so this one is only for executables that contain no other.
    if !guard::may_have_logger() && log::set_logger(&Logger).is_ok() {
        log::set_max_level(log::LevelFilter::Debug);
    }
}

/// Lowers the level of the world's thread to that of the threads on which all tasks run from now on. `tracing` then skips
/// statements of the level `TRACE` without asking a subscriber.
pub(crate) fn leave_tasks_to_threads() {
    if INSTALLED.take().is_some() && has_no_subscriber() {
        install(&dispatch(LevelFilter::DEBUG, Arc::default()));
    }
}

pub(crate) fn end_on_world_thread() {
    drop(INSTALLED.take());
}

/// The subscriber that the threads of a process share.
#[derive(Default)]
pub(crate) struct OfProcess {
    dispatch: OnceCell<Dispatch>,
    /// Whether the program has created a subscriber of its own.
    is_replaced: Arc<AtomicBool>,
}

impl OfProcess {
    /// Captures the logs of the running thread, which has just begun. `has_points` says whether it has preemption points.
    pub(crate) fn begin_thread(&self, has_points: bool, await_holds: AwaitHolds) {
        AWAIT_HOLDS.set(Some(await_holds));
        SAMPLES_DEBUG.set(!has_points);
        if !has_no_subscriber() {
            return;
        }
        // Another thread may run in between.
        if self.dispatch.get().is_none() {
            _ = self.dispatch.set(dispatch(LevelFilter::DEBUG, self.is_replaced.clone()));
        }
        self.dispatch.get().filter(|dispatch| !is_replaced(dispatch)).inspect(|dispatch| install(dispatch));
    }

    /// Makes the running thread format all messages of the level `DEBUG`, because it has preemption points from now on.
    pub(crate) fn stop_sampling(&self) {
        SAMPLES_DEBUG.set(false);
    }

    /// Leaves the running thread to a subscriber that another thread has created while this one waited.
    #[inline]
    pub(crate) fn continue_thread(&self) {
        if self.is_replaced.load(Ordering::Relaxed) {
            guard::unguarded(give_way);
        }
    }
}

/// Leaves this thread to the program's own subscriber, if it has created one.
fn give_way() {
    // Within a call of a subscriber, `tracing` reports none.
    if dispatcher::get_default(is_replaced) {
        _ = INSTALLED.try_with(RefCell::take);
    }
}

fn has_no_subscriber() -> bool {
    dispatcher::get_default(Dispatch::is::<NoSubscriber>)
}

fn is_replaced(dispatch: &Dispatch) -> bool {
    dispatch.downcast_ref::<Capture>().is_some_and(|capture| capture.is_replaced.load(Ordering::Relaxed))
}

fn dispatch(level: LevelFilter, is_replaced: Arc<AtomicBool>) -> Dispatch {
    IS_CREATING.set(true);
    let dispatch = Dispatch::new(Capture { level, is_replaced });
    IS_CREATING.set(false);
    dispatch
}

fn install(dispatch: &Dispatch) {
    INSTALLED.set(Some(dispatcher::set_default(dispatch)));
}

/// Returns whether a message of this thread can trigger a fault or violate an invariant.
fn is_heard(level: LogLevel) -> bool {
    AWAIT_HOLDS.get().is_some() || level != LogLevel::Trace && events::are_awaited_of_native_nodes()
}

fn is_wanted(level: LogLevel) -> bool {
    is_heard(level) || is_written()
}

/// Returns whether to evaluate and format a statement of a captured level.
fn begin_statement(level: LogLevel, site: Site) -> bool {
    if !SAMPLES_DEBUG.get() {
        return is_wanted(level);
    }
    debug_lines::count_statement();
    level == LogLevel::Info || debug_lines::begin(site)
}

/// Ends a statement that has been formatted.
fn end_statement(level: LogLevel, site: Site, file: Option<&str>) {
    if level == LogLevel::Debug && SAMPLES_DEBUG.get() {
        debug_lines::end(site, file.unwrap_or("an unknown file"));
    }
}

fn write(level: LogLevel, level_name: &str, target: &str, message: &str) {
    let holds = guard::unguarded(|| {
        let point = (target == POINT).then(|| format!("{POINT}: {message}"));
        let message = point.as_deref().unwrap_or(message);
        CONTEXT.if_used(|context| {
            // The simulator may log while it borrows the state of the world; such events are dropped.
            let mut world = context.world.try_borrow_mut().ok()?;
            world.annotate("log", context.node.get(), |line| {
                line.text("level", level_name).text("target", target).text("message", message);
            });
            if is_heard(level) && matches!(level_name, "WARN" | "ERROR") {
                world.count_line(context.node.get(), message, true);
            }
            drop(world);
            // Any other message is formatted only for a trace, which must not change the run.
            (is_heard(level) && context.node.get() != NodeId::WORLD && events::are_awaited()).then(|| {
                events::holds_of_output(|| {
                    events::announce_log(context.node.get(), level, message.as_bytes())
                })
            })
        })
    });
    if let Some((holds, await_holds)) = holds.flatten().filter(|it| !it.is_empty()).zip(AWAIT_HOLDS.get()) {
        await_holds(holds);
    }
}

/// A subscriber that ignores spans.
struct Capture {
    level: LevelFilter,
    /// Whether the program has created a subscriber of its own.
    is_replaced: Arc<AtomicBool>,
}

impl Subscriber for Capture {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        // The answer is cached for the whole process, including later worlds.
        if metadata.is_event() { Interest::sometimes() } else { Interest::never() }
    }

    /// `tracing` asks all subscribers whenever one is created. That of a thread would hide the global one that follows.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        if is_simulated() && !IS_CREATING.get() {
            self.is_replaced.store(true, Ordering::Relaxed);
            give_way();
        }
        Some(if self.is_replaced.load(Ordering::Relaxed) { LevelFilter::OFF } else { self.level })
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event()
            && *metadata.level() <= self.level
            && begin_statement(level_of(metadata), site_of(metadata))
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        // Spans are ignored, so all can share one id.
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut message = Message(String::new());
        event.record(&mut message);
        let metadata = event.metadata();
        end_statement(level_of(metadata), site_of(metadata), metadata.file());
        write(level_of(metadata), metadata.level().as_str(), metadata.target(), &message.0);
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

fn level_of(metadata: &Metadata<'_>) -> LogLevel {
    match *metadata.level() {
        Level::TRACE => LogLevel::Trace,
        Level::DEBUG if metadata.target() != POINT => LogLevel::Debug,
        _ => LogLevel::Info,
    }
}

fn site_of(metadata: &Metadata<'_>) -> Site {
    Site { address: std::ptr::from_ref(metadata).addr(), line: metadata.line().unwrap_or(0) }
}

/// Formats the message of an event, followed by `name=value` for its other fields.
struct Message(String);

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if !self.0.is_empty() {
            self.0.push(' ');
        }
        // A value that fails to format leaves a part of the message.
        _ = match field.name() {
            "message" => write!(self.0, "{value:?}"),
            name => write!(self.0, "{name}={value:?}"),
        };
    }
}

struct Logger;

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        is_wanted(LogLevel::Info)
    }

    fn log(&self, record: &log::Record<'_>) {
        let is_info = record.level() <= log::Level::Info || record.target() == POINT;
        let level = if is_info { LogLevel::Info } else { LogLevel::Debug };
        let address = record.file_static().map_or(0, |file| file.as_ptr().addr());
        let site = Site { address, line: record.line().unwrap_or(0) };
        if begin_statement(level, site) {
            let mut message = String::new();
            _ = message.write_fmt(*record.args());
            end_statement(level, site, record.file());
            write(level, record.level().as_str(), record.target(), &message);
        }
    }

    fn flush(&self) {}
}
