//! Which syncs report a failed write-back. These are the rules of Linux's `errseq_t`.
//!
//! The failure belongs to the file, not to the descriptor whose sync met it, because all descriptors share the pages
//! that were dropped. So each open file description reports it once. One that is opened later does so only if none has
//! reported it before.

/// The failed write-backs of a file, or of a whole disk.
#[derive(Debug, Default)]
pub(super) struct WriteBackErrors {
    count: u64,
    /// The value of `count` at the last report.
    reported: u64,
}

/// The number of failures that an open file description need not report any more.
#[derive(Debug, Clone, Copy)]
pub(super) struct ErrorCursor(u64);

impl WriteBackErrors {
    pub(super) fn add(&mut self) {
        self.count += 1;
    }

    /// Returns the cursor of a new description.
    pub(super) fn cursor(&self) -> ErrorCursor {
        ErrorCursor(self.reported)
    }

    /// Returns whether a description has a failure to report, which it then no longer has.
    pub(super) fn take(&mut self, cursor: &mut ErrorCursor) -> bool {
        self.reported = self.count;
        std::mem::replace(&mut cursor.0, self.count) != self.count
    }
}
