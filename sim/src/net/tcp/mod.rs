//! Byte streams: TCP, simulated segment by segment.
//!
//! A segment is a message on a link: it may be lost, delayed, duplicated, overtaken or corrupted. Rules,
//! counters and traces name it `tcp syn`, `tcp syn-ack`, `tcp data`, `tcp ack`, `tcp fin`, `tcp rst` or `tcp
//! probe`. It consists of a header of 33 bytes and the data. Streams behave like those of a kernel:
//!
//! * Connecting takes a round trip. If nothing listens, the error is `ConnectionRefused`. If there is no
//!   answer, a SYN is sent after 0, 1, 3, 7, 15, 31 and 63 s, and after 127 s the error is `TimedOut` (as on
//!   Linux).
//! * Bytes arrive in order, once and undamaged. Lost segments are sent again after a timeout that follows the
//!   round trips, from 200 ms to 60 s, and doubles each time (RFC 6298). Timestamps measure the round trips
//!   (RFC 7323), and show when a timeout was needless because the link has become slower (RFC 3522). Slow
//!   start and a congestion window prevent the overload of a slow link (RFC 5681). Data that is not
//!   acknowledged for 120 s breaks the stream with `TimedOut` (RFC 1122 §4.2.3.5 requires at least 100 s).
//! * Closing sends FIN. The peer reads the end of the stream and may continue to write. Closing with unread
//!   data, and writing to a peer that is gone, is answered with RST: `ConnectionReset`. Data that arrived
//!   before can still be read (as on Linux).
//! * The host repeats the data and the FIN of a dropped stream for 102 s. It then answers late segments for a
//!   minute in each of the states FIN-WAIT-2 and TIME-WAIT, so an orderly close causes no reset.
//! * A process crash closes the connections in the same way, so the peer cannot tell it from a close. After a
//!   power loss the peer receives nothing. It notices when a write times out, or when the host has restarted
//!   and answers with RST.
//! * Each side buffers 64 KiB. A writer waits while the buffer is full.
//! * Some reads and writes are short, by decisions of the stream `a>b/tcp`, where `a` is the writing side.
//!
//! Differences from TCP: sequence numbers have 64 bits and do not wrap, so a new connection may replace one
//! in TIME-WAIT. There are no fast retransmits or delayed acknowledgements, and only the sockets of processes
//! have keep-alives. A writer that waits for space at its peer only sends a probe when something has changed,
//! so that an idle or stuck stream causes no events and deadlocks are detected.

mod handle;
mod listener;
mod split;
mod stream;
mod transfer;

pub use listener::TcpListener;
pub use split::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, ReuniteError, WriteHalf};
pub use stream::TcpStream;

/// The default number of connections that wait to be accepted, as in tokio.
const BACKLOG: u32 = 1024;
