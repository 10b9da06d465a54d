//! The deadlines of a connection: retransmission, keepalive and timeouts.

use super::{Connection, State};
use crate::model::network::tcp::segment::{PROBE, RST, SYN};
use crate::model::network::tcp::{Break, SECOND, Settings};

/// The maximum number of retransmissions of a SYN-ACK, as on Linux.
const SYN_ACK_RETRIES: u32 = 5;

fn earlier(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (only, None) | (None, only) => only,
    }
}

impl Connection {
    /// Returns the time at which [`expire`](Self::expire) must be called.
    pub(crate) fn deadline(&self) -> Option<u64> {
        let own = match self.state {
            State::Connecting | State::Accepting => {
                Some(self.tried + (SECOND << self.tries.min(7)).min(120 * SECOND))
            }
            State::Open => self.sending.timer.deadline(),
            State::Broken(_) => return None,
        };
        let Some(tuned) = &self.tuned else { return own };
        let other = match self.state {
            State::Open => {
                earlier(earlier(self.sending.corked_until, tuned.deferred_until), self.keepalive_deadline())
            }
            _ => self.handshake_limit(),
        };
        earlier(own, other)
    }

    /// Returns when `TCP_USER_TIMEOUT` ends the attempt to connect.
    fn handshake_limit(&self) -> Option<u64> {
        let limit = self.settings()?.user_timeout.filter(|_| self.state == State::Connecting)?;
        Some(self.began + limit)
    }

    /// Returns when the next keepalive probe is due. Only idle connections send probes.
    fn keepalive_deadline(&self) -> Option<u64> {
        self.tuned
            .as_ref()?
            .keepalive_deadline()
            .filter(|_| !self.sending.timer.is_running() && !self.has_ended())
    }

    /// Handles a deadline that an option has set, if one is due.
    fn expire_option(&mut self, now: u64) -> Option<&'static str> {
        let is_due = |at: Option<u64>| at.is_some_and(|at| at <= now);
        let (is_open, keepalive, handshake) =
            (self.is_open(), self.keepalive_deadline(), self.handshake_limit());
        let tuned = self.tuned.as_mut()?;
        if self.sending.corked_until.take_if(|at| *at <= now).is_some() {
            return Some("uncork");
        }
        if is_open && tuned.deferred_until.take_if(|at| *at <= now).is_some() {
            return Some("accept without data");
        }
        if is_open && is_due(keepalive) {
            if tuned.probe(now) {
                self.due_flags |= PROBE;
                return Some("keepalive");
            }
            self.due_flags = RST;
        } else if is_due(handshake) {
            self.due_flags = 0;
        } else {
            return None;
        }
        self.state = State::Broken(Break::TimedOut);
        Some("timed out")
    }

    /// Handles the deadline. Returns a description for the trace.
    pub(crate) fn expire(&mut self, now: u64) -> &'static str {
        if let Some(what) = self.expire_option(now) {
            return what;
        }
        let (continues, what) = match self.state {
            State::Connecting | State::Accepting => {
                let retries = self.settings().unwrap_or(&Settings::PLAIN).syn_retries;
                let limit = if self.state == State::Connecting { retries } else { SYN_ACK_RETRIES };
                self.tries += 1;
                self.tried = now;
                self.due_flags |= SYN;
                (self.tries <= limit, "syn again")
            }
            State::Open if self.sending.is_stalled() => {
                self.due_flags |= PROBE;
                (self.sending.expire(now), "probe")
            }
            State::Open => (self.sending.expire(now), "retransmit"),
            State::Broken(_) => (true, ""),
        };
        if continues {
            return what;
        }
        self.state = State::Broken(Break::TimedOut);
        self.due_flags = 0;
        "timed out"
    }

    /// Returns whether the connection is waiting for a reply to its SYN, and belongs to an
    /// executable or a linked process rather than a native node.
    pub(crate) fn is_socket_connecting(&self) -> bool {
        self.state == State::Connecting && self.tuned.is_some()
    }

    /// Fails the connection attempt because ARP resolution has timed out. Returns the reason as
    /// text.
    pub(crate) fn expire_unreachable(&mut self) -> &'static str {
        self.state = State::Broken(Break::Unreachable);
        "no route to host"
    }
}
