//! Grows a socket's send and receive buffers with its traffic, approximating Linux's autotuning.

use super::Connection;
use crate::model::network::tcp::Settings;

/// The default maximum of `net.ipv4.tcp_wmem`, in bytes.
const SEND_BUFFER_MAX: u64 = 4 << 20;
/// The default maximum of `net.ipv4.tcp_rmem`, in bytes.
const RECEIVE_BUFFER_MAX: u64 = 6 << 20;

/// The target size of the send buffer, as a multiple of the congestion window.
const SEND_FACTOR: u64 = 3;
/// The size of the receive buffer, as a multiple of what the program reads in one round trip.
const RECEIVE_FACTOR: u64 = 4;

/// The autotuning state: the target buffer sizes, and the bytes read in the current round trip.
#[derive(Debug, Default)]
pub(in crate::model::network::tcp) struct Growth {
    send_buffer: u64,
    receive_buffer: u64,
    round_began: u64,
    read_in_round: u64,
}

impl Connection {
    /// Enables buffer autotuning. Does nothing if the connection has no socket options (`tuned`).
    pub(crate) fn enable_growth(&mut self) {
        if let Some(tuned) = &mut self.tuned {
            tuned.growth = Some(Growth::default());
        }
    }

    /// Raises the buffer sizes in `settings` to the autotuned sizes, except where the program has
    /// set a size explicitly.
    pub(crate) fn add_growth(&self, settings: &mut Settings) {
        let Some(growth) = self.tuned.as_ref().and_then(|it| it.growth.as_ref()) else { return };
        if settings.grows_send_buffer {
            settings.send_buffer = settings.send_buffer.max(growth.send_buffer);
        }
        if settings.grows_receive_buffer {
            settings.receive_buffer = settings.receive_buffer.max(growth.receive_buffer);
        }
    }

    pub(super) fn resize_buffers(&mut self) {
        let Some(mut settings) = self.settings().copied() else { return };
        self.add_growth(&mut settings);
        self.sending.capacity = settings.send_buffer;
        self.receiving.capacity = settings.receive_buffer;
    }

    /// Grows the send buffer after an acknowledgement, if the program is filling it.
    pub(super) fn grow_send_buffer(&mut self) {
        let Some(growth) = self.tuned.as_mut().and_then(|it| it.growth.as_mut()) else { return };
        // Estimate Linux's congestion window from the bytes sent: until the first loss, it grows by
        // every acknowledged byte. The simulated window can be smaller, because it stops
        // growing while the peer's window is the limit.
        let sent = self.sending.top() - self.syn;
        let window = sent.min(self.sending.threshold).max(self.sending.congestion);
        let wanted = (SEND_FACTOR * window).min(SEND_BUFFER_MAX);
        if wanted > growth.send_buffer && self.sending.queued() >= self.sending.room() / 2 {
            growth.send_buffer = wanted;
            self.resize_buffers();
        }
    }

    /// Like [`consume`](Self::consume), but also grows the receive buffer in proportion to how much
    /// the program reads per round trip.
    pub(crate) fn consume_and_grow(&mut self, count: usize, now: u64) -> bool {
        if let Some(growth) = self.tuned.as_mut().and_then(|it| it.growth.as_mut()) {
            let round_trip = self.sending.timer.measured.map_or(0, |(smoothed, _)| smoothed);
            if now > growth.round_began + round_trip {
                growth.round_began = now;
                growth.read_in_round = 0;
            }
            growth.read_in_round += count as u64;
            let wanted = (RECEIVE_FACTOR * growth.read_in_round).min(RECEIVE_BUFFER_MAX);
            growth.receive_buffer = growth.receive_buffer.max(wanted);
            self.resize_buffers();
        }
        self.consume(count)
    }
}
