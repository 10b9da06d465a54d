//! The receiving direction of a connection: orders the received data and tracks the free space.

use std::collections::{BTreeMap, VecDeque};

use super::BUFFER;

#[derive(Debug)]
pub(crate) struct Receiving {
    /// The sequence number of the peer's first byte.
    start: u64,
    /// The next expected sequence number.
    next: u64,
    /// Data that is in order and unread.
    ready: VecDeque<u8>,
    /// Out-of-order data, by its first sequence number.
    early: BTreeMap<u64, Vec<u8>>,
    /// The sequence number of the peer's FIN, once it has arrived.
    fin: Option<u64>,
    /// The end of the window that was last advertised to the peer.
    advertised: u64,
    /// The size of the buffer.
    pub(super) capacity: u64,
}

impl Receiving {
    pub(crate) fn new(start: u64) -> Receiving {
        let (ready, early) = (VecDeque::new(), BTreeMap::new());
        Receiving { start, next: start, ready, early, fin: None, advertised: start, capacity: BUFFER }
    }

    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// Returns the right edge of the window. It never decreases.
    pub(crate) fn edge(&self) -> u64 {
        self.advertised.max(self.next + self.capacity.saturating_sub(self.ready.len() as u64))
    }

    /// Returns the window to advertise, and records that it is sent to the peer.
    pub(crate) fn advertise(&mut self) -> u32 {
        self.advertised = self.edge();
        (self.advertised - self.next) as u32
    }

    /// Returns whether a sequence number can belong to this connection, and not to an earlier one on the same
    /// port.
    pub(crate) fn is_plausible(&self, seq: u64) -> bool {
        (self.start..=self.advertised.max(self.next + self.capacity) + 1).contains(&seq)
    }

    /// Returns whether a reset with this sequence number ends the connection: it must follow all that has arrived
    /// (RFC 5961 §3.2). Linux also accepts the number of the FIN.
    pub(crate) fn is_reset_by(&self, seq: u64) -> bool {
        seq == self.next || self.is_at_end() && seq + 1 == self.next
    }

    /// Returns whether all data and the FIN have arrived.
    pub(crate) fn is_at_end(&self) -> bool {
        self.fin.is_some_and(|fin| self.next > fin)
    }

    pub(crate) fn has_unread(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(crate) fn available(&self) -> usize {
        self.ready.len()
    }

    /// Accepts the content of a segment.
    pub(crate) fn accept(&mut self, seq: u64, data: &[u8], fin: bool) {
        if fin {
            self.fin = Some(seq + data.len() as u64);
        }
        // Only the part from `next` to the end of the window is new and has space.
        let edge = self.edge();
        let skip = self.next.saturating_sub(seq).min(data.len() as u64) as usize;
        let keep = edge.saturating_sub(seq).min(data.len() as u64) as usize;
        if skip < keep {
            let (seq, data) = (seq + skip as u64, &data[skip..keep]);
            if seq == self.next {
                self.append(data);
            } else {
                // Of two segments with the same start, keep the first. If the second is longer, the peer
                // retransmits the rest.
                self.early.entry(seq).or_insert_with(|| data.to_vec());
            }
        }
        while let Some(entry) = self.early.first_entry().filter(|entry| *entry.key() <= self.next) {
            let (seq, data) = entry.remove_entry();
            let skip = (self.next - seq).min(data.len() as u64) as usize;
            self.append(&data[skip..]);
        }
        if self.fin == Some(self.next) {
            self.next += 1;
        }
    }

    fn append(&mut self, data: &[u8]) {
        self.ready.extend(data);
        self.next += data.len() as u64;
    }

    /// Returns the unread data, in at most two slices.
    pub(crate) fn unread(&self) -> (&[u8], &[u8]) {
        self.ready.as_slices()
    }

    /// Removes bytes that were read. Returns whether to send a window update: once the window has grown by
    /// half the buffer, which avoids the silly window syndrome (RFC 1122 §4.2.3.3).
    pub(crate) fn consume(&mut self, count: usize) -> bool {
        self.ready.drain(..count);
        !self.is_at_end() && self.edge() - self.advertised >= self.capacity / 2
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Accepts pieces that overlap, in any order and repeatedly. Once they cover all data, exactly that
        /// data can be read, and the end of the stream is detected neither earlier nor later.
        #[test]
        fn pieces_in_any_order_are_reassembled(
            length in 1_usize..400,
            pieces in prop::collection::vec((0_usize..400, 1_usize..60), 0..60),
            fin_first: bool,
        ) {
            let whole: Vec<u8> = (0..length).map(|i| (i * 7 % 251) as u8).collect();
            let start = 1000;
            let mut receiving = Receiving::new(start);
            if fin_first {
                receiving.accept(start + length as u64, &[], true);
            }
            let cover = (0..length).step_by(50).map(|from| (from, 50));
            for (from, size) in pieces.into_iter().chain(cover) {
                prop_assert_eq!(receiving.is_at_end(), fin_first && receiving.available() == length);
                let (from, to) = (from.min(length), (from + size).min(length));
                receiving.accept(start + from as u64, &whole[from..to], false);
            }
            receiving.accept(start + length as u64, &[], true);
            prop_assert!(receiving.is_at_end());
            let (one, two) = receiving.unread();
            prop_assert_eq!([one, two].concat(), whole);
        }
    }

    #[test]
    fn excess_data_is_dropped_and_the_window_reopens_by_half() {
        let mut receiving = Receiving::new(0);
        receiving.advertise();
        receiving.accept(0, &vec![1; BUFFER as usize + 100], false);
        assert_eq!((receiving.available() as u64, receiving.advertise()), (BUFFER, 0));
        assert!(!receiving.consume(BUFFER as usize / 2 - 1));
        assert!(receiving.consume(1));
        assert_eq!(u64::from(receiving.advertise()), BUFFER / 2);
    }
}
