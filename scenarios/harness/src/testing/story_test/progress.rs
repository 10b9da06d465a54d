//! Notes on the progress of a long test.

use std::cell::Cell;
use std::fmt::Display;
use std::time::Duration;

use crate::support::{Stopwatch, print_note};

/// The least real time between two notes.
const INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct TestProgress<'a> {
    story: &'a str,
    latest_note: Cell<Stopwatch>,
}

impl TestProgress<'_> {
    pub(super) fn start(story: &str) -> TestProgress<'_> {
        TestProgress { story, latest_note: Cell::new(Stopwatch::start()) }
    }

    /// Prints a note, unless the last one is recent.
    pub(super) fn note(&self, text: impl Display) {
        if self.latest_note.get().elapsed() >= INTERVAL {
            self.latest_note.set(Stopwatch::start());
            print_note(format!("{}: {text}", self.story));
        }
    }
}
