//! The options of a connection, and the timers that only they start.

use super::connection::Growth;
use super::{BUFFER, SECOND};
use crate::model::network::Reuse;

/// The options of a socket that affect its connection. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) send_buffer: u64,
    pub(crate) receive_buffer: u64,
    /// Whether the send buffer may grow. False once the program has set the size explicitly.
    pub(crate) grows_send_buffer: bool,
    /// Whether the receive buffer may grow. False once the program has set the size explicitly.
    pub(crate) grows_receive_buffer: bool,
    pub(crate) nodelay: bool,
    pub(crate) keepalive: Option<Keepalive>,
    /// `TCP_USER_TIMEOUT`: the time without progress after which the connection breaks, even if the peer answers.
    pub(crate) user_timeout: Option<u64>,
    /// The maximum number of retransmissions of a SYN.
    pub(crate) syn_retries: u32,
    /// `TCP_DEFER_ACCEPT`: for how long a connection without data is hidden from `accept`.
    pub(crate) defer_accept: u64,
    pub(crate) reuse: Reuse,
    /// Whether closing sends RST, because `SO_LINGER` has a time of zero.
    pub(crate) aborts: bool,
}

impl Settings {
    /// Those of a connection that has no options.
    pub(crate) const PLAIN: Settings = Settings {
        send_buffer: BUFFER,
        receive_buffer: BUFFER,
        grows_send_buffer: false,
        grows_receive_buffer: false,
        nodelay: false,
        keepalive: None,
        user_timeout: None,
        syn_retries: 6,
        defer_accept: 0,
        reuse: Reuse::NONE,
        aborts: false,
    };
}

/// When an idle connection is probed (RFC 1122 §4.2.3.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Keepalive {
    pub(crate) idle: u64,
    pub(crate) interval: u64,
    pub(crate) probes: u32,
}

/// The time for which Linux retransmits by default (`tcp_retries2`).
pub(super) const LINUX_TIMEOUT: u64 = 924_600 * (SECOND / 1000);

/// The time for which Linux retransmits once the socket is closed (`tcp_orphan_retries`).
pub(super) const ORPHAN_TIMEOUT: u64 = 102_200 * (SECOND / 1000);

/// The state of a connection that has options.
#[derive(Debug)]
pub(super) struct Tuned {
    pub(super) settings: Settings,
    /// When the peer was last heard, or keepalive was turned on.
    pub(super) heard: u64,
    /// The number of unanswered keepalive probes.
    pub(super) probes: u32,
    /// Until when the connection is hidden from `accept`.
    pub(super) deferred_until: Option<u64>,
    /// The state of buffer autotuning, or `None` if the buffers have a fixed size.
    pub(super) growth: Option<Growth>,
}

impl Tuned {
    pub(super) fn keepalive_deadline(&self) -> Option<u64> {
        let Keepalive { idle, interval, .. } = self.settings.keepalive?;
        Some(self.heard + idle + u64::from(self.probes) * interval)
    }

    /// Handles the keepalive deadline. Returns whether to send another probe; if not, the peer is dead.
    pub(super) fn probe(&mut self, now: u64) -> bool {
        let is_dead = match self.settings.user_timeout {
            Some(limit) => self.probes > 0 && now - self.heard >= limit,
            None => self.settings.keepalive.is_some_and(|it| self.probes >= it.probes),
        };
        self.probes += 1;
        !is_dead
    }
}
