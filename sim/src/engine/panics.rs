//! Panics in a world. They are recorded as findings and not printed.

use std::any::Any;
use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::panic::PanicHookInfo;

use crate::engine::place::place;
use crate::engine::{CONTEXT, is_simulated};
use crate::guard;
use crate::guard::panic_hook::{self, Recorder};

/// The message, location and backtrace of a panic, recorded by the panic hook.
pub(crate) struct Note {
    pub(crate) message: String,
    pub(crate) location: String,
    pub(crate) backtrace: String,
    /// The thread's previous panic, which may still be unwinding.
    previous: Option<Box<Note>>,
}

impl Note {
    /// Turns the panic of a destructor into the panic whose unwinding ran it, with both messages.
    fn into_cause(self) -> Note {
        let Some(first) = self.previous else { return self };
        let message = format!(
            "{}\na destructor then panicked at {}: {}\nwhile the thread unwound from the first panic",
            first.message, self.location, self.message
        );
        Note { message, ..*first }
    }
}

const DOUBLE_PANIC: &str = "panic in a destructor during cleanup";
const ABORTS: [&str; 2] = [DOUBLE_PANIC, "panic in a function that cannot unwind"];

thread_local! {
    static NOTE: RefCell<Option<Note>> = const { RefCell::new(None) };
}

/// Makes the panics of worlds findings.
pub(crate) fn install() {
    panic_hook::record_with(Recorder { applies: is_simulated, record });
}

fn record(info: &PanicHookInfo<'_>) {
    guard::Needs::record(|needs| needs.has_panicked = true);
    let message = message(info.payload());
    guard::trial::abandon_if(
        || lacks_runtime(&message) || lacks_driver(&message),
        &"a timer or a socket of tokio",
    );
    // std panics again before it aborts. The first panic is the reason.
    if ABORTS.contains(&message.as_str()) && NOTE.with_borrow(Option::is_some) {
        if message == DOUBLE_PANIC {
            put(take().map(Note::into_cause));
        }
        return;
    }
    let location = info.location().map_or_else(|| "an unknown place".to_owned(), |at| place(at));
    let capture = || guard::without_forks(|| Backtrace::force_capture().to_string());
    let backtrace = CONTEXT.with(|context| context.has_backtraces.get()).then(capture).unwrap_or_default();
    let previous = take().map(|note| Box::new(Note { previous: None, ..note }));
    let note = Note { message, location, backtrace, previous };
    guard::unguarded(|| super::caught::record(&note));
    put(Some(note));
}

/// Takes the record of the panic that was just caught.
pub(crate) fn take() -> Option<Note> {
    NOTE.with(RefCell::take)
}

/// Restores the record of a panic that was caught on another thread and continues on this one.
pub(crate) fn put(record: Option<Note>) {
    NOTE.with(|note| note.replace(record));
}

/// Returns the message of a panic.
pub(crate) fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| payload.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "a panic without a message".to_owned())
}

/// Returns whether a message is what tokio says outside of a runtime.
pub(crate) fn lacks_runtime(message: &str) -> bool {
    ["context of a Tokio", "context of Tokio"].iter().any(|text| message.contains(text))
}

/// Returns whether a message is what tokio says in a runtime without timers and sockets.
fn lacks_driver(message: &str) -> bool {
    message.contains("Tokio 1.x context was found")
}
