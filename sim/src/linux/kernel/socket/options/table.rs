//! Lists the integer-valued socket options, and the unsupported options.

use std::ffi::c_int;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};

use crate::linux::kernel::failure::{Result, absent};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::linux::kernel::socket) enum Name {
    ReuseAddress,
    ReusePort,
    Keepalive,
    SendBuffer,
    ReceiveBuffer,
    ReceiveLowMark,
    /// Orders the queue of an interface that has several. Those of nodes have one.
    Priority,
    /// Concerns urgent data, which nothing can send.
    InlineUrgent,
    Broadcast,
    NoDelay,
    Cork,
    KeepaliveIdle,
    KeepaliveInterval,
    KeepaliveProbes,
    UserTimeout,
    SynRetries,
    DeferAccept,
    UnsentLowMark,
    /// Turning it off allows Linux to delay acknowledgements, which the model never does.
    QuickAck,
    /// Has no effect on Linux either with the default of `net.ipv4.tcp_fastopen`, and no client can ask for it.
    FastOpen,
    FreeBind,
    TimeToLive,
    Service,
    Discovery,
    ReceiveInfo,
    ReceiveTimeToLive,
    ReceiveService,
    V6Only,
    Hops,
    Class,
    DiscoveryV6,
    DontFragment,
    ReceiveInfoV6,
    ReceiveHops,
    ReceiveClass,
    PassCredentials,
    ReceiveErrors,
    ReceiveErrorsV6,
    MulticastTimeToLive,
    MulticastLoop,
    MulticastAll,
    MulticastHops,
    MulticastLoopV6,
    MulticastAllV6,
}

/// The values that an option takes.
#[derive(Clone, Copy)]
pub(super) enum Values {
    /// Any but 0 means 1.
    Flag,
    /// Others are an error.
    Range(c_int, c_int),
    /// The same, and -1 restores the default.
    RangeOrDefault(c_int, c_int),
    /// Others become the nearest of these.
    Clamped(c_int, c_int),
    /// The size of a buffer, which Linux doubles for its bookkeeping. The result is at least this.
    Buffer(c_int),
}

impl Name {
    pub(super) fn find(level: c_int, number: c_int) -> Option<Name> {
        Some(match (level, number) {
            (SOL_SOCKET, libc::SO_REUSEADDR) => Name::ReuseAddress,
            (SOL_SOCKET, libc::SO_REUSEPORT) => Name::ReusePort,
            (SOL_SOCKET, libc::SO_KEEPALIVE) => Name::Keepalive,
            (SOL_SOCKET, libc::SO_SNDBUF) => Name::SendBuffer,
            (SOL_SOCKET, libc::SO_RCVBUF) => Name::ReceiveBuffer,
            (SOL_SOCKET, libc::SO_RCVLOWAT) => Name::ReceiveLowMark,
            (SOL_SOCKET, libc::SO_PRIORITY) => Name::Priority,
            (SOL_SOCKET, libc::SO_OOBINLINE) => Name::InlineUrgent,
            (SOL_SOCKET, libc::SO_BROADCAST) => Name::Broadcast,
            (IPPROTO_TCP, libc::TCP_NODELAY) => Name::NoDelay,
            (IPPROTO_TCP, libc::TCP_CORK) => Name::Cork,
            (IPPROTO_TCP, libc::TCP_KEEPIDLE) => Name::KeepaliveIdle,
            (IPPROTO_TCP, libc::TCP_KEEPINTVL) => Name::KeepaliveInterval,
            (IPPROTO_TCP, libc::TCP_KEEPCNT) => Name::KeepaliveProbes,
            (IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => Name::UserTimeout,
            (IPPROTO_TCP, libc::TCP_SYNCNT) => Name::SynRetries,
            (IPPROTO_TCP, libc::TCP_DEFER_ACCEPT) => Name::DeferAccept,
            (IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT) => Name::UnsentLowMark,
            (IPPROTO_TCP, libc::TCP_QUICKACK) => Name::QuickAck,
            (IPPROTO_TCP, libc::TCP_FASTOPEN) => Name::FastOpen,
            (IPPROTO_IP, libc::IP_FREEBIND) => Name::FreeBind,
            (IPPROTO_IP, libc::IP_TTL) => Name::TimeToLive,
            (IPPROTO_IP, libc::IP_TOS) => Name::Service,
            (IPPROTO_IP, libc::IP_MTU_DISCOVER) => Name::Discovery,
            (IPPROTO_IP, libc::IP_PKTINFO) => Name::ReceiveInfo,
            (IPPROTO_IP, libc::IP_RECVTTL) => Name::ReceiveTimeToLive,
            (IPPROTO_IP, libc::IP_RECVTOS) => Name::ReceiveService,
            (IPPROTO_IPV6, libc::IPV6_V6ONLY) => Name::V6Only,
            (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS) => Name::Hops,
            (IPPROTO_IPV6, libc::IPV6_TCLASS) => Name::Class,
            (IPPROTO_IPV6, libc::IPV6_MTU_DISCOVER) => Name::DiscoveryV6,
            (IPPROTO_IPV6, libc::IPV6_DONTFRAG) => Name::DontFragment,
            (IPPROTO_IPV6, libc::IPV6_RECVPKTINFO) => Name::ReceiveInfoV6,
            (IPPROTO_IPV6, libc::IPV6_RECVHOPLIMIT) => Name::ReceiveHops,
            (IPPROTO_IPV6, libc::IPV6_RECVTCLASS) => Name::ReceiveClass,
            (SOL_SOCKET, libc::SO_PASSCRED) => Name::PassCredentials,
            (IPPROTO_IP, libc::IP_RECVERR) => Name::ReceiveErrors,
            (IPPROTO_IPV6, libc::IPV6_RECVERR) => Name::ReceiveErrorsV6,
            (IPPROTO_IP, libc::IP_MULTICAST_TTL) => Name::MulticastTimeToLive,
            (IPPROTO_IP, libc::IP_MULTICAST_LOOP) => Name::MulticastLoop,
            (IPPROTO_IP, libc::IP_MULTICAST_ALL) => Name::MulticastAll,
            (IPPROTO_IPV6, libc::IPV6_MULTICAST_HOPS) => Name::MulticastHops,
            (IPPROTO_IPV6, libc::IPV6_MULTICAST_LOOP) => Name::MulticastLoopV6,
            (IPPROTO_IPV6, libc::IPV6_MULTICAST_ALL) => Name::MulticastAllV6,
            _ => return None,
        })
    }

    pub(super) fn default(self) -> c_int {
        match self {
            Name::SendBuffer | Name::ReceiveBuffer => 212_992,
            Name::ReceiveLowMark | Name::QuickAck | Name::Discovery | Name::DiscoveryV6 => 1,
            Name::MulticastTimeToLive | Name::MulticastLoop | Name::MulticastAll => 1,
            Name::MulticastHops | Name::MulticastLoopV6 | Name::MulticastAllV6 => 1,
            Name::KeepaliveIdle => 7200,
            Name::KeepaliveInterval => 75,
            Name::KeepaliveProbes => 9,
            Name::SynRetries => 6,
            Name::TimeToLive | Name::Hops => 64,
            _ => 0,
        }
    }

    pub(super) fn values(self) -> Values {
        match self {
            Name::SendBuffer => Values::Buffer(4608),
            Name::ReceiveBuffer => Values::Buffer(2304),
            Name::ReceiveLowMark => Values::Clamped(1, c_int::MAX),
            Name::Priority | Name::UnsentLowMark | Name::Service => Values::Clamped(c_int::MIN, c_int::MAX),
            Name::DeferAccept => Values::Clamped(0, 30_000),
            Name::KeepaliveIdle | Name::KeepaliveInterval => Values::Range(1, 32_767),
            Name::KeepaliveProbes | Name::SynRetries => Values::Range(1, 127),
            Name::UserTimeout | Name::FastOpen => Values::Range(0, c_int::MAX),
            Name::Discovery | Name::DiscoveryV6 => Values::Range(0, 5),
            Name::TimeToLive => Values::RangeOrDefault(1, 255),
            Name::Hops | Name::Class | Name::MulticastTimeToLive | Name::MulticastHops => {
                Values::RangeOrDefault(0, 255)
            }
            _ => Values::Flag,
        }
    }
}

/// Returns whether an option is one that older versions of Linux lack, so that programs do without it.
pub(super) fn is_optional(level: c_int, number: c_int) -> bool {
    /// `SO_ZEROCOPY`, `UDP_SEGMENT`, `UDP_GRO`, `IP_BIND_ADDRESS_NO_PORT`, `IP_LOCAL_PORT_RANGE`, `TCP_FASTOPEN_CONNECT` and
    /// `SO_INCOMING_NAPI_ID`.
    const OPTIONAL: [(c_int, c_int); 7] = [
        (SOL_SOCKET, 60),
        (IPPROTO_UDP, 103),
        (IPPROTO_UDP, 104),
        (IPPROTO_IP, 24),
        (IPPROTO_IP, 51),
        (IPPROTO_TCP, 30),
        (SOL_SOCKET, 56),
    ];
    OPTIONAL.contains(&(level, number))
}

/// Returns whether an option that is not simulated is a flag that is off by default. It can be read and turned off.
pub(super) fn is_always_off(level: c_int, number: c_int) -> bool {
    use libc::*;
    match level {
        SOL_SOCKET => {
            matches!(number, SO_DEBUG | SO_DONTROUTE | SO_MARK | SO_TIMESTAMP)
        }
        _ => (level, number) == (IPPROTO_IP, IP_TRANSPARENT),
    }
}

/// Fails for an option that is not simulated, and names it.
pub(super) fn absent_option<T>(level: c_int, number: c_int) -> Result<T> {
    macro_rules! name_among {
        ($($name:ident),+) => { [$((libc::$name, stringify!($name))),+].iter().find(|it| it.0 == number).map(|it| it.1) };
    }
    let name = match level {
        SOL_SOCKET => name_among!(
            SO_ATTACH_FILTER,
            SO_BINDTODEVICE,
            SO_BUSY_POLL,
            SO_DEBUG,
            SO_DONTROUTE,
            SO_MARK,
            SO_PEERSEC,
            SO_INCOMING_CPU,
            SO_PEEK_OFF,
            SO_TIMESTAMP,
            SO_TIMESTAMPING,
            SO_TIMESTAMPNS
        ),
        IPPROTO_IP => name_among!(IP_HDRINCL, IP_OPTIONS, IP_ADD_SOURCE_MEMBERSHIP, IP_TRANSPARENT),
        IPPROTO_IPV6 => name_among!(IPV6_TRANSPARENT),
        IPPROTO_TCP => name_among!(TCP_INQ, TCP_LINGER2, TCP_MAXSEG, TCP_MD5SIG, TCP_ULP, TCP_WINDOW_CLAMP),
        _ => None,
    };
    let name = name.map_or_else(|| format!("{number} of level {level}"), str::to_owned);
    absent(format!("the socket option {name}"), libc::ENOPROTOOPT)
}
