//! The sending direction of a connection: transmission and retransmission.

use std::collections::VecDeque;
use std::ops::Range;

use super::retransmission::RetransmissionTimer;
use super::{BUFFER, SEGMENT, Stamp};

/// The initial congestion window (RFC 6928).
const INITIAL_WINDOW: u64 = 10 * SEGMENT;

/// The state before a timeout, which is restored if the data turns out to be late and not lost (RFC 3522, RFC 4015).
#[derive(Debug)]
struct BeforeTimeout {
    /// The time of the first retransmission.
    at: u64,
    acknowledged: u64,
    congestion: u64,
    threshold: u64,
}

#[derive(Debug)]
pub(crate) struct Sending {
    /// The unacknowledged data, followed by data that was not sent yet.
    buffer: VecDeque<u8>,
    acknowledged: u64,
    /// The next sequence number to send. After a timeout it returns to the first unacknowledged one.
    next: u64,
    /// The highest sequence number sent so far, exclusive.
    top: u64,
    /// The right edge of the peer's window.
    edge: u64,
    /// The sequence number of the FIN, once the direction is closed.
    fin: Option<u64>,
    pub(crate) congestion: u64,
    pub(crate) threshold: u64,
    /// The most data that was in flight since the last timeout. A window that is not used does not grow.
    most_in_flight: u64,
    before_timeout: Option<BeforeTimeout>,
    /// The end of the data that was in flight when the current round trip began.
    round_end: u64,
    /// The number of segments that were sent again, and the time of the last segment.
    pub(crate) retransmitted: u32,
    pub(crate) sent_at: u64,
    pub(crate) timer: RetransmissionTimer,
    /// Whether small segments are sent immediately, even if earlier data is unacknowledged (Nagle's algorithm
    /// is off, RFC 896).
    pub(crate) nodelay: bool,
    /// Whether the peer's window is zero and probes would have no effect.
    probing_stopped: bool,
    /// Whether the answers to zero-window probes do not count as progress.
    pub(super) needs_progress: bool,
    /// Until when a segment that is not full is held back (`TCP_CORK`, `MSG_MORE`).
    pub(crate) corked_until: Option<u64>,
    /// The size of the buffer.
    pub(super) capacity: u64,
}

/// A segment to send.
pub(crate) struct Piece {
    pub(crate) seq: u64,
    /// The range of its data in the buffer.
    pub(crate) bytes: Range<usize>,
    pub(crate) fin: bool,
}

impl Sending {
    pub(crate) fn new(start: u64) -> Sending {
        Sending {
            buffer: VecDeque::new(),
            acknowledged: start,
            next: start,
            top: start,
            edge: start,
            fin: None,
            congestion: INITIAL_WINDOW,
            threshold: u64::MAX,
            most_in_flight: 0,
            before_timeout: None,
            round_end: 0,
            retransmitted: 0,
            sent_at: 0,
            timer: RetransmissionTimer::new(),
            nodelay: false,
            probing_stopped: false,
            needs_progress: false,
            corked_until: None,
            capacity: BUFFER,
        }
    }

    pub(crate) fn room(&self) -> usize {
        (self.capacity as usize).saturating_sub(self.buffer.len())
    }

    /// Returns the number of bytes that were written and not acknowledged.
    pub(crate) fn queued(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the number of bytes that were written and never sent.
    pub(crate) fn unsent(&self) -> usize {
        self.end().saturating_sub(self.top) as usize
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend(bytes);
    }

    /// Closes the direction: no more data can be written.
    pub(crate) fn close(&mut self) {
        self.fin.get_or_insert(self.acknowledged + self.buffer.len() as u64);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.fin.is_some()
    }

    /// Returns whether everything has been acknowledged, including the FIN.
    pub(crate) fn is_finished(&self) -> bool {
        self.fin.is_some_and(|fin| self.acknowledged > fin)
    }

    pub(crate) fn top(&self) -> u64 {
        self.top
    }

    pub(crate) fn edge(&self) -> u64 {
        self.edge
    }

    /// Returns the end of all written data.
    fn end(&self) -> u64 {
        self.acknowledged + self.buffer.len() as u64
    }

    /// Returns whether the sender is blocked by a zero window, with nothing in flight.
    pub(crate) fn is_stalled(&self) -> bool {
        self.acknowledged == self.next && self.next < self.end() && self.edge <= self.next
    }

    /// Returns the data of a segment, in at most two slices.
    pub(crate) fn bytes(&self, range: Range<usize>) -> [&[u8]; 2] {
        let (one, two) = self.buffer.as_slices();
        let split = one.len();
        let clamp = |at: usize, length: usize| at.min(length);
        [
            &one[clamp(range.start, split)..clamp(range.end, split)],
            &two[range.start.saturating_sub(split)..range.end.saturating_sub(split)],
        ]
    }

    /// Returns whether what is left to send is less than a segment, and waits for more.
    fn is_held(&self) -> bool {
        self.corked_until.is_some() && self.end() < self.next + SEGMENT
    }

    /// Returns the next segment to send, if any.
    pub(crate) fn piece(&mut self, now: u64) -> Option<Piece> {
        let limit = self.edge.min(self.acknowledged + self.congestion);
        let length = self.end().min(limit).saturating_sub(self.next).min(SEGMENT);
        let under_way = self.next > self.acknowledged;
        let waits = length < SEGMENT && self.fin.is_none() && (under_way && !self.nodelay || self.is_held());
        let (seq, from) = (self.next, (self.next - self.acknowledged) as usize);
        let fin = if length > 0 && (!waits || self.next < self.top) {
            self.next += length;
            false
        } else if self.fin == Some(self.next) {
            self.next += 1;
            true
        } else {
            if !self.is_stalled() {
                self.probing_stopped = false;
            } else if !self.probing_stopped {
                self.timer.start(now);
            }
            return None;
        };
        if seq < self.top {
            self.retransmitted = self.retransmitted.wrapping_add(1);
        }
        self.most_in_flight = self.most_in_flight.max(self.next - self.acknowledged);
        self.sent_at = now;
        self.top = self.top.max(self.next);
        self.timer.start(now);
        let to = if fin { from } else { from + length as usize };
        Some(Piece { seq, bytes: from..to, fin })
    }

    /// Measures a round trip by the timestamp that the peer has echoed with `ack`. This works for retransmitted data
    /// too, so the timer adapts when the link becomes slower than its interval.
    pub(crate) fn measure(&mut self, echo: Stamp, ack: u64, now: u64) {
        let trip = echo.age(now);
        // As on Linux, only an acknowledgement of new data is a sample. Otherwise each copy of a segment that was held
        // up would count, and the interval would stay long after the link has recovered.
        if ack > self.acknowledged || self.timer.measured.is_none() {
            let ends_round = ack > self.round_end;
            if ends_round {
                self.round_end = self.top;
            }
            self.timer.measure(trip, ends_round);
        }
        if let Some(before) = self.before_timeout.take_if(|before| ack > before.acknowledged)
            && trip > Stamp::at(before.at).age(now)
        {
            // The peer has answered a segment from before the timeout, so the others are probably in flight too.
            self.congestion = self.congestion.max(before.congestion);
            self.threshold = before.threshold;
            self.next = self.top;
            if self.next > self.acknowledged {
                self.timer.start(now);
            }
        }
    }

    /// Records that the peer has received everything below `ack` and has space up to `edge`.
    pub(crate) fn acknowledge(&mut self, ack: u64, edge: u64, now: u64) {
        self.edge = self.edge.max(edge);
        if self.acknowledged == self.next {
            if !self.needs_progress {
                self.timer.heard(now);
            }
            if self.timer.is_running() && !self.is_stalled() {
                self.timer.acknowledged(false, now);
            }
        }
        if ack <= self.acknowledged {
            return;
        }
        let gained = ack - self.acknowledged;
        self.buffer.drain(..gained.min(self.buffer.len() as u64) as usize);
        self.acknowledged = ack;
        self.next = self.next.max(ack);
        self.grow_window(gained);
        self.timer.acknowledged(self.next > ack, now);
    }

    /// Grows the congestion window. Like Linux, it counts acknowledged data and not acknowledgements, most of which
    /// bring nothing new if segments overtake each other.
    fn grow_window(&mut self, gained: u64) {
        if self.congestion >= 2 * self.most_in_flight {
            return;
        }
        self.congestion = if self.congestion < self.threshold {
            (self.congestion + gained).min(self.threshold)
        } else {
            self.congestion + (SEGMENT * gained / self.congestion).clamp(1, SEGMENT)
        };
    }

    /// Starts the timer of a stalled sender, because a probe may have an effect.
    pub(crate) fn nudge(&mut self, now: u64) {
        if self.is_stalled() {
            self.probing_stopped = false;
            self.timer.start(now);
        }
    }

    /// Stops the timer of a stalled sender, because a probe would have no effect.
    pub(crate) fn rest(&mut self) {
        self.probing_stopped = true;
        self.timer.stop();
    }

    /// Handles a timeout: unacknowledged data will be sent again. Returns `false` if the connection must
    /// break.
    pub(crate) fn expire(&mut self, now: u64) -> bool {
        if self.next > self.acknowledged {
            let Sending { acknowledged, congestion, threshold, .. } = *self;
            // Further timeouts of the same segment do not lower the threshold again.
            if self.before_timeout.as_ref().is_none_or(|before| before.acknowledged < acknowledged) {
                self.before_timeout = Some(BeforeTimeout { at: now, acknowledged, congestion, threshold });
                // The factor is that of CUBIC, the default of Linux.
                self.threshold = (congestion * 7 / 10).max(2 * SEGMENT);
            }
            self.congestion = SEGMENT;
            self.most_in_flight = 0;
            self.next = self.acknowledged;
        }
        self.timer.expire(now)
    }
}
