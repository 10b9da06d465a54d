//! Options of sockets.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::c_int;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET};

/// The options that a program has set, by level and name.
#[derive(Default)]
pub(super) struct Options(RefCell<BTreeMap<(c_int, c_int), c_int>>);

/// Tuning options, which the simulated network ignores. Programs may set and read them.
const TUNING: [(c_int, c_int); 21] = [
    (SOL_SOCKET, libc::SO_REUSEADDR),
    (SOL_SOCKET, libc::SO_REUSEPORT),
    (SOL_SOCKET, libc::SO_KEEPALIVE),
    (SOL_SOCKET, libc::SO_SNDBUF),
    (SOL_SOCKET, libc::SO_RCVBUF),
    (SOL_SOCKET, libc::SO_PRIORITY),
    (SOL_SOCKET, libc::SO_OOBINLINE),
    (SOL_SOCKET, libc::SO_LINGER),
    (IPPROTO_TCP, libc::TCP_NODELAY),
    (IPPROTO_TCP, libc::TCP_KEEPIDLE),
    (IPPROTO_TCP, libc::TCP_KEEPINTVL),
    (IPPROTO_TCP, libc::TCP_KEEPCNT),
    (IPPROTO_TCP, libc::TCP_USER_TIMEOUT),
    (IPPROTO_TCP, libc::TCP_QUICKACK),
    (IPPROTO_TCP, libc::TCP_DEFER_ACCEPT),
    (IPPROTO_TCP, libc::TCP_FASTOPEN),
    (IPPROTO_IP, libc::IP_TTL),
    (IPPROTO_IP, libc::IP_TOS),
    (IPPROTO_IPV6, libc::IPV6_V6ONLY),
    (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS),
    (IPPROTO_IPV6, libc::IPV6_TCLASS),
];

impl Options {
    /// Sets an option. Returns `false` if it is unknown, or would have to change the network's behaviour.
    pub(super) fn set(&self, level: c_int, name: c_int, value: c_int) -> bool {
        let is_known = TUNING.contains(&(level, name));
        if is_known {
            self.0.borrow_mut().insert((level, name), value);
        }
        is_known
    }

    /// Returns the value of an option; `None` if it is not known.
    pub(super) fn get(&self, level: c_int, name: c_int) -> Option<c_int> {
        let set = self.0.borrow().get(&(level, name)).copied();
        set.or_else(|| TUNING.contains(&(level, name)).then(|| default(level, name)))
    }

    pub(super) fn nodelay(&self) -> bool {
        self.get(IPPROTO_TCP, libc::TCP_NODELAY) == Some(1)
    }
}

/// Returns the value that an option has on Linux before it is set.
fn default(level: c_int, name: c_int) -> c_int {
    match (level, name) {
        (SOL_SOCKET, libc::SO_SNDBUF) => 16_384,
        (SOL_SOCKET, libc::SO_RCVBUF) => 131_072,
        (IPPROTO_IP, libc::IP_TTL) | (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS) => 64,
        (IPPROTO_TCP, libc::TCP_KEEPIDLE) => 7200,
        (IPPROTO_TCP, libc::TCP_KEEPINTVL) => 75,
        (IPPROTO_TCP, libc::TCP_KEEPCNT) => 9,
        _ => 0,
    }
}
