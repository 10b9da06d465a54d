//! The encoding of a segment: a checksum, the other header fields, and the data.

/// The length of the header.
pub(crate) const HEADER: usize = 33;

pub(crate) const SYN: u8 = 1;
pub(crate) const ACK: u8 = 2;
pub(crate) const FIN: u8 = 4;
pub(crate) const RST: u8 = 8;
/// A zero-window probe: requests an acknowledgement with the current window.
pub(crate) const PROBE: u8 = 16;
/// Says in the encoding that the header has an `echo`.
const ECHO: u8 = 32;

const MILLISECOND: u64 = 1_000_000;

/// A timestamp (RFC 7323). It counts milliseconds, as on Linux, and wraps after 65 s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stamp(u16);

impl Stamp {
    pub(crate) fn at(now: u64) -> Stamp {
        Stamp((now / MILLISECOND) as u16)
    }

    /// Returns the nanoseconds that have passed since this timestamp.
    pub(super) fn age(self, now: u64) -> u64 {
        u64::from(Stamp::at(now).0.wrapping_sub(self.0)) * MILLISECOND
    }
}

/// The header of a segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) source: u16,
    pub(crate) target: u16,
    pub(crate) flags: u8,
    /// The number of bytes after `ack` for which the sender of this segment has space.
    pub(crate) window: u32,
    /// The sequence number of the first byte of data, or of the SYN or FIN.
    pub(crate) seq: u64,
    /// The next sequence number that the sender of this segment expects.
    pub(crate) ack: u64,
    /// The time at which this segment was sent.
    pub(crate) stamp: Stamp,
    /// The `stamp` of the segment to which this one is the immediate answer.
    pub(crate) echo: Option<Stamp>,
}

impl Header {
    pub(crate) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Appends the segment to an empty buffer.
    pub(crate) fn encode<'a>(&self, buffer: &mut Vec<u8>, data: impl IntoIterator<Item = &'a [u8]>) {
        debug_assert!(buffer.is_empty());
        buffer.extend_from_slice(&[0; HEADER]);
        buffer[4..6].copy_from_slice(&self.stamp.0.to_le_bytes());
        buffer[6..8].copy_from_slice(&self.echo.unwrap_or_default().0.to_le_bytes());
        buffer[8..10].copy_from_slice(&self.source.to_le_bytes());
        buffer[10..12].copy_from_slice(&self.target.to_le_bytes());
        buffer[12] = self.flags | if self.echo.is_some() { ECHO } else { 0 };
        buffer[13..17].copy_from_slice(&self.window.to_le_bytes());
        buffer[17..25].copy_from_slice(&self.seq.to_le_bytes());
        buffer[25..HEADER].copy_from_slice(&self.ack.to_le_bytes());
        data.into_iter().filter(|slice| !slice.is_empty()).for_each(|slice| buffer.extend_from_slice(slice));
        let sum = checksum(&buffer[4..]);
        buffer[..4].copy_from_slice(&sum.to_le_bytes());
    }

    /// Decodes the header of a segment; `None` if the segment is corrupted.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Header> {
        let (sum, rest) = bytes.split_first_chunk()?;
        if u32::from_le_bytes(*sum) != checksum(rest) {
            return None;
        }
        let (stamp, rest) = rest.split_first_chunk()?;
        let (echo, rest) = rest.split_first_chunk()?;
        let (source, rest) = rest.split_first_chunk()?;
        let (target, rest) = rest.split_first_chunk()?;
        let (flags, rest) = rest.split_first()?;
        let (window, rest) = rest.split_first_chunk()?;
        let (seq, rest) = rest.split_first_chunk()?;
        let (ack, _) = rest.split_first_chunk()?;
        Some(Header {
            source: u16::from_le_bytes(*source),
            target: u16::from_le_bytes(*target),
            flags: flags & !ECHO,
            window: u32::from_le_bytes(*window),
            seq: u64::from_le_bytes(*seq),
            ack: u64::from_le_bytes(*ack),
            stamp: Stamp(u16::from_le_bytes(*stamp)),
            echo: (flags & ECHO != 0).then_some(Stamp(u16::from_le_bytes(*echo))),
        })
    }

    /// Returns the name of the segment's type in counters, rules and traces.
    pub(crate) fn kind(&self, data: u64) -> &'static str {
        match self.flags & !ACK {
            RST => "tcp rst",
            SYN if self.has(ACK) => "tcp syn-ack",
            SYN => "tcp syn",
            FIN => "tcp fin",
            PROBE => "tcp probe",
            _ if data > 0 => "tcp data",
            _ => "tcp ack",
        }
    }
}

/// Computes a checksum, which misses one of about 2³² corruptions.
fn checksum(bytes: &[u8]) -> u32 {
    let add =
        |sum: u64, word| (sum ^ u64::from_le_bytes(word)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    let (words, rest) = bytes.as_chunks();
    let sum = words.iter().fold(bytes.len() as u64, |sum, word| add(sum, *word));
    let last = rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)).to_le_bytes();
    let sum = add(sum, last);
    (sum ^ sum >> 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_round_trips_and_every_flipped_bit_is_detected() {
        let header = Header {
            source: 7,
            target: 0xfff9,
            flags: ACK,
            window: 65_536,
            seq: 1 << 41,
            ack: u64::MAX - 5,
            stamp: Stamp(0xfffe),
            echo: Some(Stamp(0)),
        };
        let mut bytes = Vec::new();
        header.encode(&mut bytes, [&b"some "[..], b"data"]);
        assert_eq!(bytes.len(), HEADER + 9);
        assert_eq!(Header::decode(&bytes), Some(header));
        assert_eq!(&bytes[HEADER..], b"some data");
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Header::decode(&bytes), None, "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        assert_eq!(Header::decode(&bytes[..HEADER - 1]), None);
        assert_eq!(Header::decode(&[]), None);
    }

    #[test]
    fn the_age_of_a_timestamp_is_right_when_it_wraps() {
        assert_eq!(Stamp::at(65_500 * MILLISECOND).age(65_600 * MILLISECOND), 100 * MILLISECOND);
    }
}
