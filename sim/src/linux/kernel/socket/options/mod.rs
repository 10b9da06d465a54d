//! The options of sockets: their values, and what they mean for the network. [`table`] lists them, and [`calls`] reads
//! and sets them.

mod calls;
mod table;

pub(in crate::linux::kernel) use calls::{get, set};
pub(super) use table::Name;

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::time::Duration;

use super::groups::Groups;
use super::{Protocol, Socket};
use crate::model::network::Reuse;
use crate::model::network::tcp::{Keepalive, Settings};

const SECOND: u64 = 1_000_000_000;

/// The options that a program has set.
#[derive(Clone, Default)]
pub(super) struct Options {
    numbers: BTreeMap<Name, c_int>,
    pub(super) receive_timeout: Option<Duration>,
    pub(super) send_timeout: Option<Duration>,
    lingers: bool,
    linger_seconds: c_int,
    pub(super) groups: Groups,
}

impl Options {
    pub(super) fn get(&self, name: Name) -> c_int {
        self.numbers.get(&name).copied().unwrap_or(name.default())
    }

    pub(super) fn is_on(&self, name: Name) -> bool {
        self.get(name) != 0
    }

    /// Returns the options of a connection that a listener with these accepts.
    pub(super) fn inherited(&self) -> Options {
        let mut options = self.clone();
        options.numbers.retain(|name, _| !matches!(name, Name::DeferAccept | Name::FastOpen));
        options
    }

    /// Returns the defaults, but for one option.
    pub(super) fn only(&self, name: Name) -> Options {
        Options { numbers: [(name, self.get(name))].into(), ..Options::default() }
    }

    pub(super) fn queues_errors(&self) -> bool {
        self.is_on(Name::ReceiveErrors) || self.is_on(Name::ReceiveErrorsV6)
    }

    pub(super) fn takes_all_groups(&self) -> [bool; 2] {
        [Name::MulticastAll, Name::MulticastAllV6].map(|name| self.is_on(name))
    }

    pub(super) fn reuse(&self) -> Reuse {
        Reuse { address: self.is_on(Name::ReuseAddress), port: self.is_on(Name::ReusePort) }
    }

    /// Returns for how long `close` waits, if `SO_LINGER` is on. With zero it resets the connection.
    pub(super) fn linger(&self) -> Option<Duration> {
        self.lingers.then(|| Duration::from_secs(u64::from(self.linger_seconds as u32)))
    }

    pub(super) fn unsent_limit(&self) -> Option<usize> {
        usize::try_from(self.get(Name::UnsentLowMark)).ok().filter(|&limit| limit > 0)
    }

    pub(super) fn datagram_buffer(&self) -> usize {
        self.get(Name::ReceiveBuffer) as usize
    }

    /// Returns whether a datagram that is larger than the MTU is an error.
    pub(super) fn forbids_fragments(&self, is_v4: bool) -> bool {
        let discovery = self.get(if is_v4 { Name::Discovery } else { Name::DiscoveryV6 });
        // `IP_PMTUDISC_DO`, `IP_PMTUDISC_PROBE` and `IP_PMTUDISC_INTERFACE`.
        (2..=4).contains(&discovery) || (!is_v4 && self.is_on(Name::DontFragment))
    }

    /// Converts the socket options to TCP connection settings. Buffer sizes that the program has
    /// not set get Linux's initial values.
    pub(super) fn settings(&self, is_within_node: bool) -> Settings {
        let size = |name, default| self.numbers.get(&name).map_or(default, |&size| size as u64);
        let number = |name| self.get(name) as u64;
        let keepalive = self.is_on(Name::Keepalive).then(|| Keepalive {
            idle: number(Name::KeepaliveIdle) * SECOND,
            interval: number(Name::KeepaliveInterval) * SECOND,
            probes: number(Name::KeepaliveProbes) as u32,
        });
        Settings {
            send_buffer: size(Name::SendBuffer, if is_within_node { 2_626_560 } else { 87_040 }),
            // Linux makes room for the low mark.
            receive_buffer: size(Name::ReceiveBuffer, 131_072)
                .max(2 * number(Name::ReceiveLowMark).min(1 << 22)),
            grows_send_buffer: !self.numbers.contains_key(&Name::SendBuffer),
            grows_receive_buffer: !self.numbers.contains_key(&Name::ReceiveBuffer),
            nodelay: self.is_on(Name::NoDelay),
            keepalive,
            user_timeout: Some(number(Name::UserTimeout) * (SECOND / 1000)).filter(|&limit| limit > 0),
            syn_retries: number(Name::SynRetries) as u32,
            defer_accept: number(Name::DeferAccept) * SECOND,
            reuse: self.reuse(),
            aborts: self.linger().is_some_and(|time| time.is_zero()),
        }
    }
}

impl Socket {
    /// Passes the options on to where they take effect.
    pub(super) fn apply_options(&self) {
        let options = self.options.borrow();
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.configure(&options),
            Protocol::Udp(udp) => udp.configure(&options),
            Protocol::Local(local) => local.set_send_buffer(options.get(Name::SendBuffer) as usize),
            Protocol::Route(_) => {}
        }
    }
}
