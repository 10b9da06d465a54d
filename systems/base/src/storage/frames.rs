//! The format of log files: frames with a length and a checksum, and the distinction of damage from a torn
//! tail.
//!
//! ```text
//! | length u32 | checksum u32 | synced u64 | payload |        little-endian; length is the payload's
//! ```
//! The checksum (CRC-32C) covers the frame's own offset, its length, `synced` and the payload. So a frame is
//! valid only at the offset for which it was written, and a misplaced write is not taken for a frame.
//!
//! `synced` is the length of the file that was known to be on stable storage when the frame was written. It
//! answers a question that a checksum alone cannot (Alagappan et al., "Protocol-Aware Recovery for
//! Consensus-Based Storage", FAST 2018): is an invalid frame the tail of a write that a power loss cut short,
//! or damage to durable data? An invalid frame at offset `p` is damage if a later frame says that more than
//! `p` bytes had been synced. Otherwise no reply depended on the data at or after `p`, and the tail can be
//! removed. Damage to the last synced frames, which no frame follows, is left to the
//! [`watermark`](super::watermark).

use crc32c::crc32c_append;

/// The length of a frame without its payload.
pub const HEADER: usize = 16;

/// The maximum length of a payload: 64 MiB. A greater length in a file is damage, except for that of a payload that continues in the next frame.
pub const PAYLOAD_MAX: usize = 64 << 20;

/// The length of a payload that continues in the next frame.
#[doc(hidden)]
pub const PART: usize = PAYLOAD_MAX + 1;

/// The error for a payload that is empty or too long. It holds the length.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot write a record of {0} bytes: the length must be between 1 and {PAYLOAD_MAX}")]
pub struct Unframable(pub usize);

/// The error for damage to durable data. The file must not be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the frame at byte {at} is damaged, and the one at byte {witness} shows that it had been synced")]
pub struct Damaged {
    /// The offset of the first invalid frame.
    pub at: u64,
    /// The offset of a later frame, which shows that the invalid one had been synced.
    pub witness: u64,
}

/// The valid part of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decoded<'a> {
    /// The payloads, in the order in which they were written.
    pub payloads: Vec<&'a [u8]>,
    /// The length of the valid part in bytes. The rest of the file is a torn tail.
    pub length: usize,
}

/// Appends a frame with `payload` to `out`, for offset `at` of a file of which `synced` bytes are on stable
/// storage.
pub fn encode(out: &mut Vec<u8>, at: u64, synced: u64, payload: &[u8]) -> Result<(), Unframable> {
    check_length(payload)?;
    append(out, at, synced, payload);
    Ok(())
}

/// Writes the header into the first [`HEADER`] bytes of `frame`; the rest is the payload. Unlike [`encode`], this does
/// not copy the payload.
#[doc(hidden)]
pub fn fill_header(frame: &mut [u8], at: u64, synced: u64) -> Result<(), Unframable> {
    let (room, payload) = frame.split_at_mut(HEADER);
    check_length(payload)?;
    room.copy_from_slice(&header(at, synced, payload));
    Ok(())
}

fn check_length(payload: &[u8]) -> Result<(), Unframable> {
    if payload.is_empty() || payload.len() > PAYLOAD_MAX {
        return Err(Unframable(payload.len()));
    }
    Ok(())
}

/// Appends the frames of a payload that may be longer than the maximum.
#[doc(hidden)]
pub fn encode_parts(
    out: &mut Vec<u8>,
    mut at: u64,
    synced: u64,
    mut payload: &[u8],
) -> Result<(), Unframable> {
    while payload.len() > PART {
        let (part, rest) = payload.split_at(PART);
        append(out, at, synced, part);
        (at, payload) = (at + (HEADER + PART) as u64, rest);
    }
    encode(out, at, synced, payload)
}

fn append(out: &mut Vec<u8>, at: u64, synced: u64, payload: &[u8]) {
    out.reserve(HEADER + payload.len());
    out.extend_from_slice(&header(at, synced, payload));
    out.extend_from_slice(payload);
}

fn header(at: u64, synced: u64, payload: &[u8]) -> [u8; HEADER] {
    let length = u32::try_from(payload.len()).expect("PART fits in 32 bits");
    let mut header = [0; HEADER];
    header[..4].copy_from_slice(&length.to_le_bytes());
    header[4..8].copy_from_slice(&checksum(at, synced, payload).to_le_bytes());
    header[8..].copy_from_slice(&synced.to_le_bytes());
    header
}

/// Decodes the frames of a file up to the first invalid one. Returns an error if that one is damage to
/// durable data.
pub fn decode(bytes: &[u8]) -> Result<Decoded<'_>, Damaged> {
    let mut payloads = Vec::new();
    let mut length = 0;
    while let Some((_, payload)) = frame_at(bytes, length) {
        payloads.push(payload);
        length += HEADER + payload.len();
    }
    let proves_sync = |at: &usize| frame_at(bytes, *at).is_some_and(|(synced, _)| synced > length as u64);
    match (length + 1..bytes.len()).find(proves_sync) {
        Some(witness) => Err(Damaged { at: length as u64, witness: witness as u64 }),
        None => Ok(Decoded { payloads, length }),
    }
}

/// Returns `synced` and the payload of the frame at offset `at`, if there is a valid one.
fn frame_at(bytes: &[u8], at: usize) -> Option<(u64, &[u8])> {
    let (header, rest) = bytes.get(at..)?.split_at_checked(HEADER)?;
    let word = |i: usize| u32::from_le_bytes([header[i], header[i + 1], header[i + 2], header[i + 3]]);
    let synced = u64::from(word(8)) | u64::from(word(12)) << 32;
    let length = word(0) as usize;
    if length == 0 || length > PART || synced > at as u64 {
        return None;
    }
    let payload = rest.get(..length)?;
    (checksum(at as u64, synced, payload) == word(4)).then_some((synced, payload))
}

/// Returns the CRC-32C of a frame, without the final inversion.
fn checksum(at: u64, synced: u64, payload: &[u8]) -> u32 {
    let mut header = [0; 24];
    for (field, value) in header.chunks_exact_mut(8).zip([at, payload.len() as u64, synced]) {
        field.copy_from_slice(&value.to_le_bytes());
    }
    !crc32c_append(crc32c_append(0, &header), payload)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The checksum was computed without this code, by the definition in RFC 3720, B.4. Existing files depend
    /// on it.
    #[test]
    fn the_format_is_unchanged() {
        let mut file = vec![];
        encode(&mut file, 32, 16, b"123456789").unwrap();
        assert_eq!(file[4..8], 0xec5e_9a1c_u32.to_le_bytes());
    }

    #[test]
    fn damage_to_synced_frames_is_distinguished_from_a_torn_tail() {
        let mut file = Vec::new();
        encode(&mut file, 0, 0, b"first").unwrap();
        let second = file.len();
        encode(&mut file, second as u64, second as u64, b"second").unwrap();

        let mut damaged = file.clone();
        damaged[HEADER] ^= 1;
        assert_eq!(decode(&damaged), Err(Damaged { at: 0, witness: second as u64 }));

        let mut torn = file.clone();
        torn[second + HEADER] ^= 1;
        assert_eq!(decode(&torn), Ok(Decoded { payloads: vec![b"first".as_slice()], length: second }));
    }

    #[test]
    fn a_hole_in_an_unsynced_group_is_a_torn_tail() {
        let mut file = Vec::new();
        encode(&mut file, 0, 0, b"first").unwrap();
        let second = file.len() as u64;
        encode(&mut file, second, 0, b"second").unwrap();
        file[HEADER] ^= 1;
        assert_eq!(decode(&file), Ok(Decoded { payloads: vec![], length: 0 }));
    }

    #[test]
    fn a_frame_is_valid_only_where_it_was_written() {
        let mut file = vec![];
        encode(&mut file, 0, 0, b"first").unwrap();
        let moved = [file.clone(), file.clone()].concat();
        assert_eq!(decode(&moved).unwrap().payloads, [b"first"]);
    }

    #[test]
    fn an_empty_payload_is_an_error() {
        assert_eq!(encode(&mut vec![], 0, 0, b""), Err(Unframable(0)));
        assert!(decode(&[0; 4096]).unwrap().payloads.is_empty(), "zeros are not a frame");
    }
}
