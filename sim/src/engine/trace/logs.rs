//! Adds the events of `tracing` and the records of `log` to the trace, for programs without a subscriber or logger of their own.
//! What those print arrives as [output](super::output).
//!
//! A thread of a process may be preempted in any of its code, so it must run the same code with and without a trace. There,
//! messages are always formatted, down to the level `DEBUG`.

use std::cell::{Cell, RefCell};
use std::fmt::{Debug, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::dispatcher::{self, DefaultGuard};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, NoSubscriber};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

use super::is_written;
use crate::engine::{CONTEXT, events, is_simulated};
use crate::{NodeId, guard};

thread_local! {
    /// Keeps a [`Capture`] the subscriber of this thread.
    static INSTALLED: RefCell<Option<DefaultGuard>> = const { RefCell::new(None) };
    static IS_IN_PROCESS: Cell<bool> = const { Cell::new(false) };
    /// Whether this thread is creating a [`Capture`].
    static IS_CREATING: Cell<bool> = const { Cell::new(false) };
}

/// Captures the logs of the thread on which a world runs, until [`end_on_world_thread`].
pub(crate) fn begin_on_world_thread() {
    if has_no_subscriber() {
        install(&dispatch(LevelFilter::TRACE));
    }
    // There is no way to replace a logger, so this one is only for executables that contain no other.
    if !guard::may_have_logger() && log::set_logger(&Logger).is_ok() {
        log::set_max_level(log::LevelFilter::Debug);
    }
}

pub(crate) fn end_on_world_thread() {
    drop(INSTALLED.take());
}

/// The subscriber that the threads of a process share.
#[derive(Default)]
pub(crate) struct OfProcess(std::cell::OnceCell<Dispatch>);

impl OfProcess {
    /// Captures the logs of the running thread, which has just begun.
    pub(crate) fn begin_thread(&self) {
        IS_IN_PROCESS.set(true);
        if !has_no_subscriber() {
            return;
        }
        // Another thread may run in between.
        if self.0.get().is_none() {
            _ = self.0.set(dispatch(LevelFilter::DEBUG));
        }
        self.0.get().filter(|dispatch| !is_replaced(dispatch)).inspect(|dispatch| install(dispatch));
    }
}

/// Leaves this thread to the program's own subscriber, if it has created one.
pub(crate) fn give_way() {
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

fn dispatch(level: LevelFilter) -> Dispatch {
    IS_CREATING.set(true);
    let dispatch = Dispatch::new(Capture { level, is_replaced: AtomicBool::new(false) });
    IS_CREATING.set(false);
    dispatch
}

fn install(dispatch: &Dispatch) {
    INSTALLED.set(Some(dispatcher::set_default(dispatch)));
}

fn is_wanted() -> bool {
    IS_IN_PROCESS.get() || is_written() || events::are_awaited_of_native_nodes()
}

fn write(level: &str, target: &str, message: &str) {
    guard::suspend(|| {
        CONTEXT.if_used(|context| {
            // The simulator may log while it borrows the state of the world; such events are dropped.
            let Ok(mut world) = context.world.try_borrow_mut() else { return };
            world.annotate("log", context.node.get(), |line| {
                line.text("level", level).text("target", target).text("message", message);
            });
            drop(world);
            // Other threads format their messages only for a trace, which must not change the run.
            let is_heard = IS_IN_PROCESS.get() || level != "TRACE" && events::are_awaited_of_native_nodes();
            if is_heard && context.node.get() != NodeId::WORLD && events::are_awaited() {
                events::announce_line(context.node.get(), message.as_bytes());
            }
        })
    });
}

/// A subscriber that ignores spans.
struct Capture {
    level: LevelFilter,
    /// Whether the program has created a subscriber of its own.
    is_replaced: AtomicBool,
}

impl Subscriber for Capture {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        // The answer is cached for the whole process, including later worlds.
        Interest::sometimes()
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
        metadata.is_event() && *metadata.level() <= self.level && is_wanted()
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
        write(Level::as_str(event.metadata().level()), event.metadata().target(), &message.0);
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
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
        is_wanted()
    }

    fn log(&self, record: &log::Record<'_>) {
        if is_wanted() {
            let mut message = String::new();
            _ = message.write_fmt(*record.args());
            write(record.level().as_str(), record.target(), &message);
        }
    }

    fn flush(&self) {}
}
