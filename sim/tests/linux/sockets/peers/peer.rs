//! Makes the calls of a script, on a socket or on the stream of a native node, and words their results alike.

use std::io::{self, ErrorKind};

use futures::FutureExt;
use libc::{IPPROTO_TCP, SHUT_RD, SHUT_RDWR, SHUT_WR, SO_LINGER, SOL_SOCKET, TCP_NODELAY, TCP_QUICKACK};
use stormglass_sim::net::TcpStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::script::Call;
use crate::calls::Errno;
use crate::sockets::socket::Socket;

pub(super) enum Stream {
    Socket(Socket),
    Native(TcpStream),
}

fn kind(errno: Errno) -> ErrorKind {
    io::Error::from_raw_os_error(errno.0).kind()
}

fn at_once<T>(call: impl Future<Output = io::Result<T>>) -> Result<T, ErrorKind> {
    call.now_or_never().map_or(Err(ErrorKind::WouldBlock), |result| result.map_err(|error| error.kind()))
}

impl Stream {
    /// Turns off Nagle's algorithm, so that no data waits for an acknowledgement.
    pub(super) fn of(socket: Socket) -> Stream {
        Stream::Socket(socket.with(IPPROTO_TCP, TCP_NODELAY, 1).nonblocking())
    }

    fn send(&mut self, length: usize) -> Result<(), ErrorKind> {
        let bytes = vec![b'x'; length];
        match self {
            Stream::Socket(socket) => {
                socket.send(bytes, 0).map(|sent| assert_eq!(sent, length)).map_err(kind)
            }
            Stream::Native(stream) => at_once(stream.write_all(&bytes)),
        }
    }

    fn receive(&mut self) -> String {
        let mut total = 0;
        loop {
            let count = match self {
                Stream::Socket(socket) => socket.receive(1 << 14, 0).map(|text| text.len()).map_err(kind),
                Stream::Native(stream) => at_once(stream.read(&mut [0; 1 << 14])),
            };
            match count {
                Ok(0) => return format!("{total} bytes and the end"),
                Ok(count) => total += count,
                Err(error) => return format!("{total} bytes and {error:?}"),
            }
        }
    }
}

/// One end of a connection, and the results of its calls.
pub(super) struct Peer {
    /// `None` once it is closed.
    stream: Option<Stream>,
    /// Whether to leave out the errors of `shutdown`, which native nodes, like tokio, do not report.
    is_like_native: bool,
    results: Vec<String>,
}

impl Peer {
    pub(super) fn new(stream: Stream, is_like_native: bool) -> Peer {
        Peer { stream: Some(stream), is_like_native, results: Vec::new() }
    }

    pub(super) fn make(&mut self, calls: &[Call]) {
        for &call in calls {
            let Some(stream) = &mut self.stream else { return };
            let result = match (call, stream) {
                (Call::Send(length), stream) => format!("{:?}", stream.send(length)),
                (Call::Receive, stream) => stream.receive(),
                // What it receives is left out: only with a delay can two peers both miss the other's FIN.
                (Call::Finish, stream) => {
                    stream.receive();
                    String::new()
                }
                (Call::Close, _) => String::new(),
                (Call::ShutWrite, Stream::Native(stream)) => format!("{:?}", at_once(stream.shutdown())),
                (Call::ShutWrite, Stream::Socket(socket)) => {
                    let result = socket.shutdown(SHUT_WR).map(drop);
                    format!("{:?}", if self.is_like_native { Ok(()) } else { result })
                }
                (_, Stream::Native(_)) => unreachable!("native nodes have no {call:?}"),
                (Call::ShutRead, Stream::Socket(socket)) => format!("{:?}", socket.shutdown(SHUT_RD)),
                (Call::ShutBoth, Stream::Socket(socket)) => format!("{:?}", socket.shutdown(SHUT_RDWR)),
                (Call::Abort, Stream::Socket(socket)) => {
                    format!("{:?}", socket.set(SOL_SOCKET, SO_LINGER, [1, 0]))
                }
                (Call::Poll, Stream::Socket(socket)) => {
                    format!("{} {:?}", socket.events(), socket.peer().map(drop))
                }
                (Call::TakeError, Stream::Socket(socket)) => format!("{:?}", socket.error()),
            };
            self.results.push(format!("{call:?} {result}"));
            if matches!(call, Call::Close | Call::Finish | Call::Abort) {
                self.stream = None;
            }
        }
    }

    /// Sends the acknowledgement that Linux would delay.
    pub(super) fn acknowledge(&self) {
        if let Some(Stream::Socket(socket)) = &self.stream {
            socket.set(IPPROTO_TCP, TCP_QUICKACK, 1).unwrap();
        }
    }

    pub(super) fn results(self) -> String {
        self.results.join(", ")
    }
}
