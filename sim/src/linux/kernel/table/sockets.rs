//! The calls for sockets.

use super::row::calls;
use crate::linux::kernel::memory::Buffer;
use crate::linux::kernel::socket::{calls, messages, options};

calls! { |sys|
    /// Supports TCP, UDP and Unix sockets. Executables can also read links, addresses and routes
    /// with `NETLINK_ROUTE`. Raw sockets and other families and protocols are unsupported.
    Partial socket(family, kind, protocol) => calls::socket(sys, family, kind, protocol);
    Full socketpair(family, kind, protocol, fds) => calls::socketpair(sys, family, kind, protocol, fds);
    Full bind(fd, address, length) => calls::bind(sys, fd, address, length).await;
    Full listen(fd, backlog) => calls::listen(sys, fd, backlog);
    Full accept(fd, address, length) => calls::accept(sys, fd, address, length, 0).await;
    Full accept4(fd, address, length, flags) => calls::accept(sys, fd, address, length, flags).await;
    Full connect(fd, address, length) => calls::connect(sys, fd, address, length).await;
    Full getsockname(fd, address, length) => calls::getsockname(sys, fd, address, length);
    Full getpeername(fd, address, length) => calls::getpeername(sys, fd, address, length);
    Full shutdown(fd, how) => calls::shutdown(sys, fd, how);
    /// Urgent data and TCP Fast Open are unsupported, also in the other calls that send and receive.
    Partial sendto(fd, from, count, flags, address, length) =>
        messages::sendto(sys, fd, Buffer::new(from, count), flags, address, length).await;
    Full recvfrom(fd, to, count, flags, address, length) =>
        messages::recvfrom(sys, fd, Buffer::new(to, count), flags, address, length).await;
    /// Control messages can carry descriptors, credentials, and a datagram's source address,
    /// traffic class and hop limit. Other control messages are unsupported.
    Partial sendmsg(fd, header, flags) => messages::sendmsg(sys, fd, header, flags).await;
    Full recvmsg(fd, header, flags) => messages::recvmsg(sys, fd, header, flags).await;
    Full sendmmsg(fd, entries, count, flags) => messages::sendmmsg(sys, fd, entries, count, flags).await;
    Full recvmmsg(fd, entries, count, flags, timeout) => messages::recvmmsg(sys, fd, entries, count, flags, timeout).await;
    /// The options of `setsockopt`, the socket's kind and error, `SO_PEERCRED`, the MTU, and `TCP_INFO` up to
    /// `tcpi_total_retrans`.
    Partial getsockopt(fd, level, name, value, length) => options::get(sys, fd, level, name, value, length);
    /// Supports address and port reuse, buffer sizes, low-water marks, timeouts, linger, keepalive,
    /// Nagle and cork, deferred accept, credentials, the error queue, and IP header fields. Other
    /// options, such as filters, timestamps and `SO_BINDTODEVICE`, are unsupported (`ENOPROTOOPT`).
    Partial setsockopt(fd, level, name, value, length) => options::set(sys, fd, level, name, value, length);
}
