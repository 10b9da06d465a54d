//! The format of appended records. Readers must tell them from padding and from the remains of failed appends (section 2.7.2).
//!
//! ```text
//! | length u32 | checksum u32 | id u64 | payload |        little-endian; length is the payload's
//! ```

use bytes::Bytes;
use crc32c::{crc32c, crc32c_append};

/// The length of a record without its payload.
pub const HEADER: usize = 16;

/// A record that was appended to a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// A random number, by which readers recognise duplicates.
    pub id: u64,
    /// What the client has appended.
    pub payload: Bytes,
}

/// Encodes a record.
pub fn encode(id: u64, payload: &[u8]) -> Bytes {
    let length = u32::try_from(payload.len()).expect("a record is shorter than a chunk").to_le_bytes();
    let mut bytes = Vec::with_capacity(HEADER + payload.len());
    bytes.extend_from_slice(&length);
    bytes.extend_from_slice(&checksum(length, id, payload).to_le_bytes());
    bytes.extend_from_slice(&id.to_le_bytes());
    bytes.extend_from_slice(payload);
    bytes.into()
}

/// Returns the records in a chunk with their offsets, and skips everything else.
pub fn decode(bytes: &Bytes) -> Vec<(u64, Record)> {
    let (mut records, mut at) = (Vec::new(), 0);
    while at + HEADER <= bytes.len() {
        match record_at(bytes, at) {
            Some(record) => {
                let length = HEADER + record.payload.len();
                records.push((at as u64, record));
                at += length;
            }
            None => at += 1,
        }
    }
    records
}

fn record_at(bytes: &Bytes, at: usize) -> Option<Record> {
    let (length, rest) = bytes[at..].split_first_chunk::<4>()?;
    let (sum, rest) = rest.split_first_chunk::<4>()?;
    let id = u64::from_le_bytes(*rest.first_chunk::<8>()?);
    let start = at + HEADER;
    let end = start.checked_add(u32::from_le_bytes(*length) as usize)?;
    let payload = bytes.get(start..end)?;
    let is_whole = checksum(*length, id, payload).to_le_bytes() == *sum;
    is_whole.then(|| Record { id, payload: bytes.slice(start..end) })
}

fn checksum(length: [u8; 4], id: u64, payload: &[u8]) -> u32 {
    crc32c_append(crc32c_append(crc32c(&length), &id.to_le_bytes()), payload)
}
