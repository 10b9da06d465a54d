//! Identifies one call of `check`, so that a test program that is started again runs that call and no other.
#![expect(clippy::disallowed_types, reason = "locked outside of worlds")]

use std::cell::RefCell;
use std::panic::Location;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use crate::story::StoryDefinition;

/// The name of the thread on which `main` runs.
const MAIN: &str = "main";

/// The names of the threads that have called `check`, once for each thread.
static THREADS: Mutex<Vec<String>> = Mutex::new(Vec::new());

thread_local! {
    /// One entry for each finished `check` call on this thread: its failure message, or `None` if it passed.
    static RESULTS: RefCell<Vec<Option<String>>> = const { RefCell::new(Vec::new()) };
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CheckCall {
    /// The name of its thread. A test harness names the thread after the test.
    pub(super) thread: Option<String>,
    /// The results of the earlier calls on that thread.
    pub(super) earlier: Vec<Option<String>>,
    /// Its place in the source, and the type of its closure.
    pub(super) place: String,
    /// The [fingerprint](super::inputs) of the closure's inputs, if they can be compared across processes.
    pub(super) inputs: Option<u64>,
    /// The story's rules, its limit on virtual time and the start of its clocks, as text for comparison.
    settings: String,
}

impl CheckCall {
    /// Describes the call that is about to run `story`, so that a re-executed test program can recognise it.
    #[track_caller]
    pub(super) fn begin(story: &StoryDefinition) -> Self {
        let path = story.function_path;
        let thread = std::thread::current().name().map(str::to_owned);
        let earlier = RESULTS.with_borrow(Vec::clone);
        if earlier.is_empty() {
            THREADS.lock().unwrap_or_else(PoisonError::into_inner).extend(thread.clone());
        }
        Self {
            thread,
            earlier,
            place: format!("{} {path}", Location::caller()),
            inputs: super::inputs::fingerprint(&*story.run, path),
            settings: format!("{:?} {:?} {:?}", story.rules, story.time_limit(), story.start_of_clocks()),
        }
    }

    /// Keeps the result of this call for the later ones on its thread.
    pub(super) fn end(self, result: &Result<(), String>) {
        RESULTS.with_borrow_mut(|results| results.push(result.as_ref().err().cloned()));
    }

    /// Returns the number of earlier calls on the thread.
    pub(super) fn number(&self) -> usize {
        self.earlier.len()
    }

    /// Returns the name of the test that makes the call, if its thread is that of a test; `None` for the main thread.
    pub(super) fn test(&self) -> Option<&str> {
        self.thread.as_deref().filter(|name| *name != MAIN)
    }

    /// Returns whether the name of the thread tells this call from those of all other threads so far.
    pub(super) fn is_unambiguous(&self) -> bool {
        let threads = THREADS.lock().unwrap_or_else(PoisonError::into_inner);
        threads.iter().filter(|name| Some(*name) == self.thread.as_ref()).count() == 1
    }
}
