//! Captures the history that other code checks, as JSON lines.
//!
//! A story converts its history and calls the checker in a function of its own, so only the checker sees the result of
//! that conversion.

use std::cell::RefCell;

#[doc(hidden)]
pub use crate::callers::with_callers;
use crate::client_names::ClientNames;

/// A history that was checked.
#[non_exhaustive]
pub struct Export {
    /// The arguments with which `stormglass check` repeats the check; `None` if the model is not built in.
    pub arguments: Option<Vec<String>>,
    /// One line for each operation.
    pub lines: String,
    /// The time at which each operation was called.
    pub calls: Vec<u64>,
    /// The names of the clients, which the lines number.
    pub clients: ClientNames,
    /// Whether its check has found a violation.
    pub is_violated: bool,
}

thread_local! {
    /// The histories that each active call of [`capture`] has seen. Without a destructor, a check registers nothing
    /// with its thread, which may be a simulated one.
    static CAPTURED: RefCell<std::mem::ManuallyDrop<Vec<Vec<Export>>>> =
        const { RefCell::new(std::mem::ManuallyDrop::new(Vec::new())) };
}

/// Calls `checks`. Of the histories that it checks, returns the longest violated one, or else the longest.
pub fn capture(checks: impl FnOnce()) -> Option<Export> {
    CAPTURED.with_borrow_mut(|captures| captures.push(Vec::new()));
    checks();
    let histories = CAPTURED.with_borrow_mut(|captures| captures.pop())?;
    histories.into_iter().max_by_key(|it| (it.is_violated, it.calls.len()))
}

/// Names the clients of the history that was checked last, if it is being captured.
#[doc(hidden)]
pub fn name_clients(names: &ClientNames) {
    CAPTURED.with_borrow_mut(|captures| {
        if let Some(export) = captures.last_mut().and_then(|histories| histories.last_mut()) {
            export.clients.clone_from(names);
        }
    });
}

pub(crate) fn note(export: &dyn Fn() -> Export) {
    if CAPTURED.with_borrow(|captures| !captures.is_empty()) {
        let export = export();
        CAPTURED.with_borrow_mut(|captures| captures.last_mut().map(|histories| histories.push(export)));
    }
}
