//! Remembers what was written to a disk, and which of that a power loss has dropped. It has no effect on a run.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use super::tree::{Ino, Tree};
use crate::model::patterns::Patterns;

/// The log stops at this size, which bounds its memory and the cost of a search.
const MAX_BYTES: usize = 16 << 20;

/// A handle to the log of one disk, which stays valid after the run.
#[derive(Clone, Debug, Default)]
pub struct WriteLog(Rc<RefCell<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    now: u64,
    bytes: Vec<u8>,
    writes: Vec<Entry>,
    /// The number of writes that a power loss has examined.
    examined: usize,
}

#[derive(Debug)]
struct Entry {
    at: u64,
    ino: Ino,
    offset: u64,
    bytes: Range<usize>,
    /// What the file had in their place after a power loss that has changed them.
    remains: Option<Vec<u8>>,
}

/// The first write of some bytes to a disk.
#[derive(Clone, Copy, Debug)]
pub struct FirstCopy {
    /// When it was made.
    pub at: Duration,
    /// Whether a power loss has taken the bytes.
    pub is_dropped: bool,
}

impl WriteLog {
    /// Finds the first write in this time that contains one of the patterns.
    #[must_use]
    pub fn first_copy(&self, patterns: &[Vec<u8>], during: Range<Duration>) -> Option<FirstCopy> {
        let (log, patterns) = (self.0.borrow(), Patterns::new(patterns));
        let is_in = |bytes: &[u8]| patterns.end_in(&[], bytes).is_some();
        let mut writes = log.writes.iter().filter(|write| during.contains(&Duration::from_nanos(write.at)));
        let first = writes.find(|write| is_in(&log.bytes[write.bytes.clone()]))?;
        let is_dropped = first.remains.as_ref().is_some_and(|remains| !is_in(remains));
        Some(FirstCopy { at: Duration::from_nanos(first.at), is_dropped })
    }

    /// Returns whether nothing was written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.borrow().writes.is_empty()
    }

    pub(crate) fn advance_to(&self, now: u64) {
        self.0.borrow_mut().now = now;
    }

    pub(super) fn add(&self, ino: Ino, offset: u64, data: &[u8]) {
        let log = &mut *self.0.borrow_mut();
        let bytes = log.bytes.len()..log.bytes.len() + data.len();
        if bytes.start < MAX_BYTES {
            log.bytes.extend_from_slice(data);
            log.writes.push(Entry { at: log.now, ino, offset, bytes, remains: None });
        }
    }

    /// Returns the new writes that the files still have, before a power loss. The program has replaced the others.
    pub(super) fn intact(&self, tree: &Tree) -> Vec<usize> {
        let log = &mut *self.0.borrow_mut();
        let new = std::mem::replace(&mut log.examined, log.writes.len())..log.writes.len();
        new.filter(|index| log.changed(*index, tree).is_none()).collect()
    }

    /// Records what a power loss has left of the writes that were `intact` before it.
    pub(super) fn compare(&self, intact: Vec<usize>, tree: &Tree) {
        let log = &mut *self.0.borrow_mut();
        for index in intact {
            log.writes[index].remains = log.changed(index, tree);
        }
    }
}

impl Entries {
    /// Returns the bytes in the place of a write, unless they are the written ones.
    fn changed(&self, index: usize, tree: &Tree) -> Option<Vec<u8>> {
        let Entry { ino, offset, bytes, .. } = &self.writes[index];
        let has_name = tree.nodes.get(ino).is_some_and(|node| !node.places.is_empty());
        let mut content = vec![0; bytes.len()];
        let file = if has_name { tree.file(*ino).ok() } else { None };
        let length = file.map_or(0, |pages| pages.peek(*offset, &mut content));
        content.truncate(length);
        (content != self.bytes[bytes.clone()]).then_some(content)
    }
}
