//! The encoding of a segment: whether its checksum fails, the other header fields, and the data.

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
    #[inline]
    pub(crate) fn encode(&self, buffer: &mut Vec<u8>, data: [&[u8]; 2]) {
        debug_assert!(buffer.is_empty());
        let ports = u64::from(self.source) | u64::from(self.target) << 16 | u64::from(self.window) << 32;
        let stamps = u64::from(self.stamp.0) << 32 | u64::from(self.echo.unwrap_or_default().0) << 48;
        buffer.reserve(HEADER + data[0].len() + data[1].len());
        for word in [stamps, ports, self.seq, self.ack] {
            buffer.extend_from_slice(&word.to_le_bytes());
        }
        buffer.push(self.flags | if self.echo.is_some() { ECHO } else { 0 });
        data.into_iter().filter(|slice| !slice.is_empty()).for_each(|slice| buffer.extend_from_slice(slice));
    }

    /// Records in a segment that one of its bits was flipped. A checksum detects every such change, so none is computed.
    pub(crate) fn fail_checksum(segment: &mut [u8]) {
        segment[0] = 1;
    }

    /// Decodes the header of a segment; `None` if the segment is corrupted.
    #[inline]
    pub(crate) fn decode(bytes: &[u8]) -> Option<Header> {
        let (&[stamps, ports, seq, ack], &[flags]) = bytes.get(..HEADER)?.as_chunks() else { return None };
        let [stamps, ports, seq, ack] = [stamps, ports, seq, ack].map(u64::from_le_bytes);
        (stamps as u32 == 0).then_some(Header {
            source: ports as u16,
            target: (ports >> 16) as u16,
            flags: flags & !ECHO,
            window: (ports >> 32) as u32,
            seq,
            ack,
            stamp: Stamp((stamps >> 32) as u16),
            echo: (flags & ECHO != 0).then_some(Stamp((stamps >> 48) as u16)),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_round_trips_unless_the_checksum_fails() {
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
        assert_eq!(Header::decode(&bytes[..HEADER - 1]), None);
        assert_eq!(Header::decode(&[]), None);
        Header::fail_checksum(&mut bytes);
        assert_eq!(Header::decode(&bytes), None);
    }

    #[test]
    fn the_age_of_a_timestamp_is_right_when_it_wraps() {
        assert_eq!(Stamp::at(65_500 * MILLISECOND).age(65_600 * MILLISECOND), 100 * MILLISECOND);
    }
}
