//! One endpoint of a connection: the state machine of RFC 9293, without input or output. It takes segments
//! and the time, and returns what to send.

mod buffers;
#[cfg(test)]
mod tests;
mod timers;

pub(super) use buffers::Growth;

use std::io;
use std::ops::Range;

use super::Break;
use super::receiving::Receiving;
use super::segment::{ACK, FIN, Header, PROBE, RST, SYN, Stamp};
use super::sending::Sending;
use super::settings::{LINUX_TIMEOUT, ORPHAN_TIMEOUT, Settings, Tuned};
use super::time_wait::TimeWait;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// A SYN was sent.
    Connecting,
    /// A SYN was received and answered.
    Accepting,
    /// The handshake is complete. `sending` and `receiving` know whether their direction is closed.
    Open,
    Broken(Break),
}

#[derive(Debug)]
pub(crate) struct Connection {
    state: State,
    pub(crate) sending: Sending,
    pub(crate) receiving: Receiving,
    /// The sequence number of this side's SYN.
    syn: u64,
    /// The number of retransmissions of the SYN or SYN-ACK, and the time of the last one.
    tries: u32,
    tried: u64,
    /// The time of the first SYN.
    pub(crate) began: u64,
    /// The times of the last acknowledgement and of the last data from the peer.
    pub(crate) acknowledged_at: u64,
    pub(crate) received_at: u64,
    /// Whether the peer's FIN came before this side was closed.
    pub(crate) is_closed_passively: bool,
    /// The timestamp of the segment that the next one answers.
    echo: Option<Stamp>,
    /// The flags of a segment that must be sent as soon as possible.
    due_flags: u8,
    /// Whether no handle refers to this endpoint any more.
    abandoned: bool,
    /// Whether new data is answered with RST, because nothing will read it.
    refuses_data: bool,
    tuned: Option<Box<Tuned>>,
}

/// A segment to send: the part of the header that the connection determines, and the range of its data in the
/// buffer.
pub(crate) struct Outgoing {
    pub(crate) flags: u8,
    pub(crate) seq: u64,
    pub(crate) bytes: Range<usize>,
}

impl Connection {
    fn new(state: State, syn: u64, peer: u64, now: u64) -> Connection {
        Connection {
            state,
            sending: Sending::new(syn + 1),
            receiving: Receiving::new(peer),
            syn,
            tries: 0,
            tried: now,
            began: now,
            acknowledged_at: now,
            received_at: now,
            is_closed_passively: false,
            echo: None,
            due_flags: SYN,
            abandoned: false,
            refuses_data: false,
            tuned: None,
        }
    }

    /// Creates the endpoint of an active open.
    pub(crate) fn connect(syn: u64, now: u64) -> Connection {
        Connection::new(State::Connecting, syn, 0, now)
    }

    /// Creates the endpoint of a passive open, from a SYN.
    pub(crate) fn answer(syn: u64, header: &Header, now: u64) -> Connection {
        Connection { echo: Some(header.stamp), ..Connection::new(State::Accepting, syn, header.seq + 1, now) }
    }

    /// Applies the options of a socket. With them the connection has the limits of Linux.
    pub(crate) fn configure(&mut self, settings: Settings, now: u64) {
        let defers = self.state == State::Accepting && settings.defer_accept > 0;
        let deferred_until = defers.then_some(now + settings.defer_accept);
        let tuned = self.tuned.get_or_insert_with(|| {
            Box::new(Tuned { settings, heard: now, probes: 0, deferred_until, growth: None })
        });
        if tuned.settings.keepalive.is_none() {
            (tuned.heard, tuned.probes) = (now, 0);
        }
        tuned.settings = settings;
        self.resize_buffers();
        self.sending.nodelay = settings.nodelay;
        self.sending.needs_progress = settings.user_timeout.is_some();
        self.sending.timer.limit = settings.user_timeout.unwrap_or(LINUX_TIMEOUT);
    }

    pub(crate) fn settings(&self) -> Option<&Settings> {
        self.tuned.as_ref().map(|tuned| &tuned.settings)
    }

    /// Returns whether a listener may hand the connection out.
    pub(crate) fn can_be_accepted(&self) -> bool {
        self.is_open()
            && (self.tuned.as_ref().is_none_or(|it| it.deferred_until.is_none()) || self.is_readable())
    }

    /// Returns whether a zero-window probe is all that the next deadline would bring, and no option asks for it.
    pub(crate) fn only_probes(&self) -> bool {
        let watches_peer =
            self.settings().is_some_and(|it| it.keepalive.is_some() || it.user_timeout.is_some());
        self.is_open() && self.sending.is_stalled() && !watches_peer && self.sending.corked_until.is_none()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state == State::Open
    }

    pub(crate) fn broken(&self) -> Option<Break> {
        match self.state {
            State::Broken(why) => Some(why),
            _ => None,
        }
    }

    /// Returns whether both directions have ended in order. On Linux the socket is then closed, and neither sends nor
    /// receives a reset.
    pub(crate) fn has_ended(&self) -> bool {
        self.is_open() && self.sending.is_finished() && self.receiving.is_at_end()
    }

    /// Returns what remains of the connection if its endpoint is removed. Only a side that has sent its FIN before
    /// it received one leaves something.
    pub(crate) fn remains(&self, now: u64) -> Option<TimeWait> {
        let since = if self.has_ended() { self.acknowledged_at } else { now };
        (self.is_open() && self.sending.is_finished() && !self.is_closed_passively).then(|| TimeWait {
            since,
            next: self.receiving.next(),
            top: self.sending.top(),
            has_fin: self.receiving.is_at_end(),
        })
    }

    /// Returns whether the endpoint can be removed.
    pub(crate) fn is_over(&self) -> bool {
        self.abandoned && (self.broken().is_some() || self.sending.is_finished())
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.abandoned
    }

    /// Returns whether a read would not wait.
    pub(crate) fn is_readable(&self) -> bool {
        self.receiving.available() > 0 || self.receiving.is_at_end() || self.broken().is_some()
    }

    /// Returns whether a write would not wait.
    pub(crate) fn is_writable(&self) -> bool {
        match self.state {
            State::Connecting | State::Accepting => false,
            State::Open => self.sending.is_closed() || self.sending.room() > 0,
            State::Broken(_) => true,
        }
    }

    /// Returns the error with which a write must fail, if any.
    pub(crate) fn write_error(&self) -> Option<io::ErrorKind> {
        match self.state {
            _ if self.sending.is_closed() => Some(io::ErrorKind::BrokenPipe),
            // The peer had finished sending before the reset (as on Linux).
            State::Broken(Break::Reset) if self.receiving.is_at_end() => Some(io::ErrorKind::BrokenPipe),
            State::Broken(why) => Some(why.kind()),
            _ => None,
        }
    }

    /// Handles a segment. Returns `false` if it belongs to no connection of this endpoint and must be
    /// answered with RST.
    pub(crate) fn receive(&mut self, header: &Header, data: &[u8], now: u64) -> bool {
        match self.state {
            State::Connecting => return self.receive_connecting(header, now),
            State::Broken(_) => return false,
            State::Accepting | State::Open => {}
        }
        if header.has(RST) {
            self.receive_reset(header.seq);
            return true;
        }
        if header.has(SYN) {
            // A retransmitted SYN whose SYN-ACK was lost, or a SYN of another connection, whose sender will
            // notice the mismatch.
            self.due_flags |= if self.state == State::Accepting { SYN } else { ACK };
            self.echo = (header.seq + 1 == self.receiving.next()).then_some(header.stamp);
            return true;
        }
        if self.state == State::Accepting {
            if header.ack != self.syn + 1 {
                return false;
            }
            self.open(now);
        }
        let known = header.ack <= self.sending.top();
        if !self.receiving.is_plausible(header.seq) || !known {
            self.due_flags |= ACK;
            return true;
        }
        self.acknowledge(header, now);
        if let Some(tuned) = &mut self.tuned {
            (tuned.heard, tuned.probes) = (now, 0);
            self.grow_send_buffer();
        }
        self.acknowledged_at = now;
        if header.has(PROBE) {
            self.due_flags |= ACK;
        }
        if data.is_empty() && !header.has(FIN) {
            return true;
        }
        if self.refuses_data && header.seq + data.len() as u64 > self.receiving.next() {
            self.reset();
            return true;
        }
        self.receiving.accept(header.seq, data, header.has(FIN));
        self.received_at = now;
        self.is_closed_passively |= self.receiving.is_at_end() && !self.sending.is_closed();
        self.due_flags |= ACK;
        self.echo = Some(header.stamp);
        true
    }

    fn acknowledge(&mut self, header: &Header, now: u64) {
        if let Some(echo) = header.echo {
            self.sending.measure(echo, header.ack, now);
        }
        self.sending.acknowledge(header.ack, header.ack + u64::from(header.window), now);
    }

    fn receive_reset(&mut self, seq: u64) {
        if self.has_ended() || !self.receiving.is_plausible(seq) {
            return;
        }
        if self.state == State::Accepting || self.receiving.is_reset_by(seq) {
            self.state = State::Broken(Break::Reset);
        } else if seq > self.receiving.next() {
            // The reset has overtaken data, which can still arrive. The peer answers this acknowledgement with a
            // reset that fits.
            self.due_flags |= ACK;
        }
    }

    fn receive_connecting(&mut self, header: &Header, now: u64) -> bool {
        let answers = header.has(ACK) && header.ack == self.syn + 1;
        match (header.has(RST), header.has(SYN)) {
            (true, _) if answers => self.state = State::Broken(Break::Refused),
            (false, true) if answers => {
                let capacity = self.receiving.capacity;
                self.receiving = Receiving::new(header.seq + 1);
                self.receiving.capacity = capacity;
                self.open(now);
                self.acknowledge(header, now);
                self.due_flags |= ACK;
                self.echo = Some(header.stamp);
            }
            (false, _) => return false,
            (true, _) => {}
        }
        true
    }

    fn open(&mut self, now: u64) {
        self.state = State::Open;
        self.due_flags = 0;
        if let Some(tuned) = &mut self.tuned {
            tuned.heard = now;
        }
    }

    /// Returns the timestamp to echo in the next segment. Later ones have none, since they would add the time for which
    /// they have waited to the round trip.
    pub(crate) fn take_echo(&mut self) -> Option<Stamp> {
        self.echo.take()
    }

    /// Returns the next segment to send, if any.
    pub(crate) fn next(&mut self, now: u64) -> Option<Outgoing> {
        let segment = |flags, seq| Some(Outgoing { flags, seq, bytes: 0..0 });
        match self.state {
            State::Broken(_) => {
                let reset = self.due_flags & RST != 0;
                self.due_flags = 0;
                if reset { segment(RST | ACK, self.sending.top()) } else { None }
            }
            State::Connecting | State::Accepting => {
                let again = self.due_flags & SYN != 0;
                self.due_flags = 0;
                let ack = if self.state == State::Accepting { ACK } else { 0 };
                if again { segment(SYN | ack, self.syn) } else { None }
            }
            State::Open => {
                if let Some(piece) = self.sending.piece(now) {
                    self.due_flags &= !ACK;
                    let fin = if piece.fin { FIN } else { 0 };
                    return Some(Outgoing { flags: ACK | fin, seq: piece.seq, bytes: piece.bytes });
                }
                let flags = std::mem::take(&mut self.due_flags);
                if flags == 0 { None } else { segment(flags | ACK, self.sending.top()) }
            }
        }
    }

    /// Removes bytes that were read. Returns whether to send a window update.
    pub(crate) fn consume(&mut self, count: usize) -> bool {
        let opens = self.receiving.consume(count);
        if opens && self.is_open() {
            self.due_flags |= ACK;
        }
        opens
    }

    /// Handles the loss of the last handle: data that was written is still sent, and data that arrives is
    /// answered with RST.
    pub(crate) fn abandon(&mut self) {
        (self.abandoned, self.refuses_data) = (true, true);
        let Settings { aborts, user_timeout, .. } = *self.settings().unwrap_or(&Settings::PLAIN);
        self.sending.timer.limit = user_timeout.unwrap_or(ORPHAN_TIMEOUT);
        match self.state {
            State::Connecting => self.state = State::Broken(Break::Reset),
            State::Open if !self.receiving.has_unread() && !aborts => self.sending.close(),
            State::Accepting | State::Open => self.reset(),
            State::Broken(_) => {}
        }
    }

    /// Answers further data with RST.
    pub(crate) fn refuse_data(&mut self) {
        self.refuses_data = true;
    }

    /// Ends the connection immediately, with RST, unless it has ended.
    pub(crate) fn reset(&mut self) {
        if self.has_ended() {
            return;
        }
        if matches!(self.state, State::Accepting | State::Open) {
            self.due_flags = RST;
        }
        if self.broken().is_none() {
            self.state = State::Broken(Break::Reset);
        }
    }
}
