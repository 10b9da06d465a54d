//! The events of a disk, for traces and digests.

use super::faults::Fault;
use crate::model::os_error;
use std::io;
use std::rc::Rc;

/// An operation that the disk has carried out.
#[derive(Debug, Clone, PartialEq)]
pub struct DiskEvent {
    /// `"open"`, `"read"`, `"write"`, `"set_len"`, `"sync_file"`, `"sync_dir"`, `"rename"`, `"power_loss"` …
    pub op: &'static str,
    /// The current path of the file or directory; for a rename the old one. `"/"` for the whole disk.
    pub path: Rc<str>,
    /// The first byte accessed; 0 for operations without a position.
    pub offset: u64,
    /// The number of bytes requested, the new length of a `set_len`, or the number of blocks, lengths and
    /// directory changes that a power loss destroyed.
    pub len: u64,
    /// The result: a count (of bytes, entries, or synced blocks or changes; otherwise 0), or Linux's `errno`.
    pub result: Result<u64, i32>,
    /// The fault, for events with op `"fault"`. The event of the affected operation follows.
    pub fault: Option<Fault>,
}

/// The events since they were last taken, if recording is on.
#[derive(Debug, Default)]
pub(super) struct Recorder {
    pub(super) on: bool,
    pub(super) events: Vec<DiskEvent>,
    /// Whether events get details.
    pub(super) is_detailed: bool,
    /// The data of a read or write, the effect of an `open`, or the losses of a power loss, by the index of the event.
    pub(super) details: Vec<(usize, String)>,
}

impl Recorder {
    pub(super) fn take(&mut self) -> Vec<DiskEvent> {
        self.details.clear();
        std::mem::take(&mut self.events)
    }

    /// Adds a detail to the next event.
    #[inline]
    pub(super) fn detail(&mut self, text: impl FnOnce() -> String) {
        if self.on && self.is_detailed {
            self.details.push((self.events.len(), text()));
        }
    }

    /// Records a fault, before the operation that it affects.
    pub(super) fn fault(&mut self, fault: Fault, path: &Rc<str>) {
        if self.on {
            let (path, fault) = (Rc::clone(path), Some(fault));
            self.events.push(DiskEvent { op: "fault", path, offset: 0, len: 0, result: Ok(0), fault });
        }
    }

    /// Records an incident that affects the whole disk, with the number of things lost.
    pub(super) fn incident(&mut self, op: &'static str, lost: u64) {
        if self.on {
            let path = Rc::from("/");
            self.events.push(DiskEvent { op, path, offset: 0, len: lost, result: Ok(0), fault: None });
        }
    }

    /// Records an operation and returns its result unchanged.
    pub(super) fn note<T>(
        &mut self,
        op: &'static str,
        path: &Rc<str>,
        (offset, len): (u64, u64),
        result: io::Result<T>,
        count: impl FnOnce(&T) -> u64,
    ) -> io::Result<T> {
        if self.on {
            let outcome = match &result {
                Ok(value) => Ok(count(value)),
                Err(error) => Err(os_error::to_linux(error).unwrap_or(-1)),
            };
            let path = Rc::clone(path);
            self.events.push(DiskEvent { op, path, offset, len, result: outcome, fault: None });
        }
        result
    }
}
