//! The data that clients have pushed to a chunkserver, until a mutation names them.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::message::{PushData, RequestId};

/// A buffer that keeps data until they are used, and drops the oldest parts when it is full.
#[derive(Debug)]
pub struct Buffer {
    capacity: usize,
    size: usize,
    pushed: VecDeque<PushData>,
}

impl Buffer {
    /// Creates a buffer for this many bytes.
    pub fn new(capacity: usize) -> Buffer {
        Buffer { capacity, size: 0, pushed: VecDeque::new() }
    }

    /// Adds a part, unless it is there.
    pub fn insert(&mut self, push: PushData) {
        if self.pushed.iter().any(|other| (other.data, other.part) == (push.data, push.part)) {
            return;
        }
        self.size += push.bytes.len();
        self.pushed.push_back(push);
        while self.size > self.capacity {
            self.size -= self.pushed.pop_front().map_or(0, |oldest| oldest.bytes.len());
        }
    }

    /// Returns data if all parts are there.
    pub fn get(&self, data: RequestId) -> Option<Bytes> {
        let mut parts: Vec<_> = self.pushed.iter().filter(|push| push.data == data).collect();
        parts.sort_unstable_by_key(|push| push.part);
        let is_whole = parts.first()?.parts as usize == parts.len();
        let parts: Vec<&[u8]> = parts.into_iter().map(|push| &push.bytes[..]).collect();
        is_whole.then(|| parts.concat().into())
    }

    /// Removes data that were used.
    pub fn remove(&mut self, data: RequestId) {
        self.pushed.retain(|push| push.data != data);
        self.size = self.pushed.iter().map(|push| push.bytes.len()).sum();
    }
}
