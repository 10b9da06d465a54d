//! Distributed sort (§2.3, §5.3): MapReduce sorts each part, and the partition function puts the parts in
//! order.

use super::{Application, Emit, Record};
use crate::message::Bytes;

/// Sorts lines. Each output file is sorted, and its lines come before those of the next one.
#[derive(Debug, Clone)]
pub struct Sort {
    /// The first key of each part except the first one, sorted.
    boundaries: Vec<Vec<u8>>,
}

impl Sort {
    /// Sorts into parts that begin at these keys, which [`boundaries`] computes.
    pub fn new(boundaries: &[Bytes]) -> Sort {
        let mut boundaries: Vec<Vec<u8>> = boundaries.iter().map(|Bytes(key)| key.clone()).collect();
        boundaries.sort_unstable();
        Sort { boundaries }
    }
}

/// Returns the first keys of parts of about equal size, estimated from a sample of the keys (§5.3).
pub fn boundaries(mut sample: Vec<Vec<u8>>, parts: u32) -> Vec<Bytes> {
    sample.sort_unstable();
    let parts = parts as usize;
    let mut found: Vec<Vec<u8>> =
        (1..parts).filter_map(|part| sample.get(part * sample.len() / parts).cloned()).collect();
    found.dedup();
    found.into_iter().map(Bytes).collect()
}

impl Application for Sort {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        out.emit(record.line, b"");
    }

    fn reduce(&self, key: &[u8], _value: &[u8], _state: &mut Vec<u8>, out: &mut Vec<u8>) {
        out.extend_from_slice(key);
        out.push(b'\n');
    }

    fn partition(&self, key: &[u8], parts: u32) -> u32 {
        let part = self.boundaries.partition_point(|boundary| boundary.as_slice() <= key);
        u32::try_from(part).unwrap_or(u32::MAX).min(parts - 1)
    }
}
