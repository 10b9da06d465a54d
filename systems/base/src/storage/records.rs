//! The format of log files with records of one type, in frames of [`crate::storage::frames`]. A frame holds a record, a part of a
//! long one, or several that belong together.

use std::borrow::Cow;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::storage::frames::{self, Damaged, HEADER, PART, PAYLOAD_MAX, Unframable};

/// Why a log cannot be written or must not be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WalError {
    /// A synced record is damaged.
    #[error(transparent)]
    Damaged(#[from] Damaged),
    /// A record is empty.
    #[error(transparent)]
    Unframable(#[from] Unframable),
    /// A frame with a valid checksum holds no record: the file is of another program or version.
    #[error("record {index} has a valid checksum but is not a record of this server: {reason}")]
    Foreign {
        /// The index of the record in the file, from 0.
        index: usize,
        /// The error of the decoder.
        reason: String,
    },
    /// The log ends before its [watermark](super::watermark).
    #[error("only {found} bytes are intact, and {synced} had been synced")]
    Short {
        /// The length of the valid part.
        found: u64,
        /// The length that the watermark has recorded.
        synced: u64,
    },
    /// There is a watermark, but no log.
    #[error("the file is missing, although the server had synced it")]
    Missing,
    /// A file that is always written as a whole has no valid record.
    #[error("the file is empty or damaged")]
    NoRecord,
}

/// Encodes records to be appended to a file of `at` bytes, of which `synced` are known to be on stable
/// storage.
pub fn encode<R: Serialize>(
    records: impl IntoIterator<Item = R>,
    at: u64,
    synced: u64,
) -> Result<Vec<u8>, WalError> {
    let mut bytes = Vec::new();
    for record in records {
        let mut payload = plain(&record);
        if payload.len().is_multiple_of(PART) {
            // The last frame must be shorter than a part. The decoder ignores what follows a long record.
            payload.push(0);
        }
        let at = at + bytes.len() as u64;
        frames::encode_parts(&mut bytes, at, synced, &payload)?;
    }
    Ok(bytes)
}

/// Encodes groups of records. A torn write leaves all records of a group or none, unless they are longer than a frame.
pub fn encode_groups<R: Serialize>(groups: &[Vec<R>], at: u64, synced: u64) -> Result<Vec<u8>, WalError> {
    let mut bytes = Vec::new();
    for group in groups.iter().filter(|group| !group.is_empty()) {
        let at = at + bytes.len() as u64;
        let payload: Vec<u8> = group.iter().flat_map(plain).collect();
        match payload.len() {
            ..=PAYLOAD_MAX => frames::encode(&mut bytes, at, synced, &payload)?,
            _ => bytes.extend(encode(group, at, synced)?),
        }
    }
    Ok(bytes)
}

fn plain<R: Serialize>(record: &R) -> Vec<u8> {
    postcard::to_stdvec(record).expect("a record is plain data, which always encodes")
}

/// Returns the records in the valid part of a file, and the length of that part. A tail that a power loss cut
/// short is left out; no reply depended on it.
pub fn decode<R: DeserializeOwned>(bytes: &[u8]) -> Result<(Vec<R>, u64), WalError> {
    let frames::Decoded { payloads, mut length } = frames::decode(bytes)?;
    let (mut records, mut parts) = (Vec::new(), Vec::new());
    for payload in payloads {
        parts.push(payload);
        if payload.len() == PART {
            continue;
        }
        let is_long = parts.len() > 1;
        let whole = if is_long { Cow::Owned(parts.concat()) } else { Cow::Borrowed(payload) };
        let mut rest = &whole[..];
        while !rest.is_empty() {
            let (record, others) = postcard::take_from_bytes(rest)
                .map_err(|error| WalError::Foreign { index: records.len(), reason: error.to_string() })?;
            records.push(record);
            // A long record may have a byte more than it needs.
            rest = if is_long { &[] } else { others };
        }
        parts.clear();
    }
    // The last record lacks its end.
    length -= parts.len() * (HEADER + PART);
    Ok((records, length as u64))
}

/// Returns the record of a file that is always written as a whole.
pub(crate) fn decode_one<R: DeserializeOwned>(bytes: &[u8]) -> Result<R, WalError> {
    decode(bytes)?.0.pop().ok_or(WalError::NoRecord)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_write_leaves_all_records_of_a_group_or_none() {
        let groups = [vec![1_u32, 2], vec![], vec![3, 4, 5]];
        let file = encode_groups(&groups, 0, 0).unwrap();
        let first = encode_groups(&groups[..1], 0, 0).unwrap().len();
        assert_eq!(decode::<u32>(&file), Ok((vec![1, 2, 3, 4, 5], file.len() as u64)));
        for length in first..file.len() {
            assert_eq!(decode::<u32>(&file[..length]), Ok((vec![1, 2], first as u64)));
        }
    }

    #[test]
    fn a_record_may_be_longer_than_a_frame() {
        // With the four bytes of its length, the string is exactly as long as a part.
        let records = ["a".to_owned(), "b".repeat(PART - 4), "c".to_owned()];
        let file = encode(&records, 0, 0).unwrap();
        assert!(decode::<String>(&file).unwrap() == (records[..].to_vec(), file.len() as u64));
        // The end of the long record and the next one are lost.
        let torn = &file[..HEADER + 2 + HEADER + PART];
        assert!(decode::<String>(torn).unwrap() == (records[..1].to_vec(), HEADER as u64 + 2));
    }
}
