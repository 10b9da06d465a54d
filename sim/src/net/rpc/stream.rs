//! Calls over TCP: outside of a world, and in a world with `Config::rpc_over_streams`.
//!
//! A frame consists of the length of what follows (u32), the number of the call (u64), a tag, and a body. For
//! a request the tag is 0 and the body is the method (u64) and the payload. For a reply the tag is the
//! status, from 1, and the body is the payload. Integers are little-endian. All calls from a node to an
//! address share one connection. If it breaks, each of them ends with `Unknown`.
//!
//! A process that [has a token](crate::real::require_token) begins each connection with a frame that holds it, and
//! answers the requests of any other connection with a denial.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::hint::black_box;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::OnceLock;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Mutex, mpsc, oneshot};

use super::Error;
use super::call::{Method, refusal};
use super::server::{RawCall, ReplyTo};
use crate::NodeId;
use crate::engine::executor::{JoinSet, spawn};
use crate::engine::{CONTEXT, is_simulated, with_world};
use crate::model::network::{Buffer, Status};
use crate::net::address::Target;
use crate::net::tcp::{TcpListener, TcpStream};
use crate::time::{self, Sleep, sleep};

const REQUEST: u8 = 0;
const TOKEN: u8 = 254;
const DENIED: u8 = 255;
/// The maximum length of a frame. A longer one is an error of the peer and ends the connection.
const LARGEST: usize = 64 << 20;
/// The number of requests of a connection that may wait for the server before it stops reading.
const BACKLOG: usize = 1024;

/// The secret that this process shares with its peers on real machines.
pub(crate) static OWN_TOKEN: OnceLock<String> = OnceLock::new();

fn own_token() -> Option<&'static [u8]> {
    OWN_TOKEN.get().filter(|_| !is_simulated()).map(String::as_bytes)
}

/// Compares every byte, so that the time taken does not tell how many were right.
fn is_same_token(own: &[u8], given: &[u8]) -> bool {
    let difference = own.iter().zip(given).fold(0, |all, (own, given)| black_box(all | (own ^ given)));
    difference == 0 && own.len() == given.len()
}

/// Returns whether calls travel over TCP here.
#[inline]
pub(super) fn carries_calls() -> bool {
    !is_simulated() || with_world(|world| world.rpc_over_streams)
}

/// Makes a call over the connection to its address, which is opened if necessary. Returns the encoded reply.
pub(super) async fn call(
    to: Target,
    method: &Method,
    payload: Buffer,
    timeout: Duration,
) -> Result<Buffer, Error> {
    let refused = |error: io::Error| Error::Refused(format!("{to}: {error}"));
    // Whether the request may have been sent. Until then a timeout means that it had no effect.
    let sent = std::cell::Cell::new(false);
    let exchange = async {
        let address = to.resolve().await.map_err(refused)?;
        let connection = connection(address).await.map_err(refused)?;
        let (answer, reply) = oneshot::channel();
        sent.set(true);
        connection.send(method.number, &payload, answer);
        let broken = |_| Error::Unknown(format!("the connection to {to} broke"));
        match reply.await.map_err(broken)? {
            Some((Status::Ok, payload)) => Ok(Box::new(payload)),
            Some((other, _)) => Err(refusal(other, &to, method.name)),
            None => Err(Error::Refused(format!("{to} requires another token"))),
        }
    };
    match time::timeout(timeout, exchange).await {
        Ok(result) => result,
        Err(_) if sent.get() => Err(Error::Unknown(format!("no reply from {to} within {timeout:?}"))),
        Err(_) => Err(Error::Refused(format!("no connection to {to} within {timeout:?}"))),
    }
}

/// Receives the reply to a call, or `None` if the call was denied.
type Answer = oneshot::Sender<Option<(Status, Vec<u8>)>>;

type Waiting = Rc<RefCell<BTreeMap<u64, Answer>>>;

/// The client side of a connection.
#[derive(Clone)]
struct Connection {
    frames: mpsc::UnboundedSender<Vec<u8>>,
    waiting: Waiting,
    next: Rc<std::cell::Cell<u64>>,
}

/// Locked while the connection is being opened, so that simultaneous calls share it.
type Slot = Rc<Mutex<Option<Connection>>>;

thread_local! {
    /// The connections of each node to each address. Outside of a world the node is [`NodeId::WORLD`].
    static CONNECTIONS: RefCell<BTreeMap<(NodeId, SocketAddr), Slot>> = const { RefCell::new(BTreeMap::new()) };
}

async fn connection(address: SocketAddr) -> io::Result<Connection> {
    let node = if is_simulated() { CONTEXT.with(|context| context.node.get()) } else { NodeId::WORLD };
    let slot = CONNECTIONS.with(|all| all.borrow_mut().entry((node, address)).or_default().clone());
    let mut slot = slot.lock().await;
    if let Some(connection) = slot.as_ref().filter(|connection| !connection.frames.is_closed()) {
        return Ok(connection.clone());
    }
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (frames, outgoing) = mpsc::unbounded_channel();
    if let Some(token) = own_token() {
        // The receiver is still here.
        let _ = frames.send(frame(0, TOKEN, &[], token));
    }
    let connection = Connection { frames, waiting: Waiting::default(), next: Rc::default() };
    *slot = Some(connection.clone());
    let waiting = connection.waiting.clone();
    drop(spawn(async move {
        let (read, write) = tokio::io::split(stream);
        let replies = async {
            let (mut read, mut was_denied) = (tokio::io::BufReader::new(read), false);
            while let Ok(Some(frame)) = read_frame(&mut read).await {
                let status = status_of(frame.tag);
                if status.is_none() && frame.tag != DENIED {
                    break;
                }
                if status.is_none() && !std::mem::replace(&mut was_denied, true) {
                    tracing::warn!("{address} requires another token");
                }
                if let Some(answer) = waiting.borrow_mut().remove(&frame.call) {
                    // The call may have timed out.
                    let _ = answer.send(status.map(|status| (status, frame.rest)));
                }
            }
        };
        let requests = write_frames(write, outgoing);
        // When either ends, the connection ends: the channel closes, and all calls return an error.
        futures::future::select(std::pin::pin!(replies), std::pin::pin!(requests)).await;
        waiting.borrow_mut().clear();
    }));
    Ok(connection)
}

/// Drops all connections, at the end of a world.
pub(crate) fn forget_connections() {
    let all = CONNECTIONS.try_with(|all| std::mem::take(&mut *all.borrow_mut()));
    drop(all);
}

impl Connection {
    fn send(&self, method: u64, payload: &[u8], answer: Answer) {
        let call = self.next.get();
        self.next.set(call + 1);
        self.waiting.borrow_mut().insert(call, answer);
        if self.frames.send(frame(call, REQUEST, &method.to_le_bytes(), payload)).is_err() {
            self.waiting.borrow_mut().remove(&call);
        }
    }
}

struct Frame {
    call: u64,
    tag: u8,
    rest: Vec<u8>,
}

fn frame(call: u64, tag: u8, head: &[u8], payload: &[u8]) -> Vec<u8> {
    let length = 9 + head.len() + payload.len();
    let mut frame = Vec::with_capacity(4 + length);
    frame.extend_from_slice(&(length as u32).to_le_bytes());
    frame.extend_from_slice(&call.to_le_bytes());
    frame.push(tag);
    frame.extend_from_slice(head);
    frame.extend_from_slice(payload);
    frame
}

/// Reads the next frame; `None` at the end of the stream.
async fn read_frame(stream: &mut (impl tokio::io::AsyncRead + Unpin)) -> io::Result<Option<Frame>> {
    let length = match stream.read_u32_le().await {
        Ok(length) => length as usize,
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(error) => return Err(error),
    };
    if !(9..=LARGEST).contains(&length) {
        let message = format!("a frame has {length} bytes; 9 to {LARGEST} are allowed");
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    let call = stream.read_u64_le().await?;
    let tag = stream.read_u8().await?;
    let mut rest = vec![0; length - 9];
    stream.read_exact(&mut rest).await?;
    Ok(Some(Frame { call, tag, rest }))
}

async fn write_frames(
    mut stream: impl tokio::io::AsyncWrite + Unpin,
    mut frames: mpsc::UnboundedReceiver<Vec<u8>>,
) {
    while let Some(frame) = frames.recv().await {
        if stream.write_all(&frame).await.is_err() || stream.flush().await.is_err() {
            return;
        }
    }
}

fn tag_of(status: Status) -> u8 {
    match status {
        Status::Ok => 1,
        Status::NoListener => 2,
        Status::NoMethod => 3,
        Status::Undecodable => 4,
    }
}

fn status_of(tag: u8) -> Option<Status> {
    [Status::Ok, Status::NoListener, Status::NoMethod, Status::Undecodable]
        .into_iter()
        .find(|&status| tag_of(status) == tag)
}

/// The server side: accepts connections and collects their requests. Dropping it closes the port at once.
pub(super) struct Accepting {
    listener: TcpListener,
    local: SocketAddr,
    connections: JoinSet<()>,
    calls: mpsc::Receiver<RawCall>,
    gather: mpsc::Sender<RawCall>,
    /// The backoff after an accept error, which may persist.
    pause: Option<Pin<Box<Sleep>>>,
}

/// The destination of a reply over a connection.
pub(crate) struct ReplyFrame {
    /// The address of the client.
    pub(super) peer: SocketAddr,
    call: u64,
    frames: mpsc::UnboundedSender<Vec<u8>>,
}

impl ReplyFrame {
    pub(super) fn send(self, status: Status, payload: &[u8]) {
        // If the connection has ended, nothing waits for the reply.
        let _ = self.frames.send(frame(self.call, tag_of(status), &[], payload));
    }
}

impl Accepting {
    pub(super) async fn bind(address: SocketAddr) -> io::Result<Accepting> {
        let listener = TcpListener::bind(address).await?;
        let local = listener.local_addr()?;
        let (gather, calls) = mpsc::channel(BACKLOG);
        Ok(Accepting { listener, local, connections: JoinSet::new(), calls, gather, pause: None })
    }

    pub(super) fn local_addr(&self) -> SocketAddr {
        self.local
    }

    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<RawCall>> {
        while self.pause.as_mut().is_none_or(|pause| pause.as_mut().poll(cx).is_ready()) {
            self.pause = None;
            match self.listener.poll_accept(cx) {
                Poll::Pending => break,
                Poll::Ready(Ok((stream, peer))) => {
                    // Connections that have ended are joined here, so that they do not accumulate.
                    while self.connections.try_join_next().is_some() {}
                    self.connections.spawn(serve(stream, peer, self.gather.clone()));
                }
                Poll::Ready(Err(error)) => {
                    tracing::warn!("accepting a connection failed: {error}");
                    self.pause = Some(Box::pin(sleep(Duration::from_millis(10))));
                }
            }
        }
        self.calls.poll_recv(cx).map(|call| call.ok_or_else(|| io::ErrorKind::BrokenPipe.into()))
    }
}

async fn serve(stream: TcpStream, peer: SocketAddr, gather: mpsc::Sender<RawCall>) {
    // Without this, small replies wait for acknowledgements. It may fail if the connection has ended already.
    let _ = stream.set_nodelay(true);
    let (read, write) = tokio::io::split(stream);
    let (frames, outgoing) = mpsc::unbounded_channel();
    let requests = async {
        let mut read = tokio::io::BufReader::new(read);
        let mut is_admitted = own_token().is_none();
        while let Ok(Some(frame)) = read_frame(&mut read).await {
            if frame.tag == TOKEN {
                is_admitted = own_token().is_none_or(|own| is_same_token(own, &frame.rest));
                continue;
            }
            if !is_admitted {
                // If the connection has ended, nothing waits for the denial.
                let _ = frames.send(self::frame(frame.call, DENIED, &[], &[]));
                continue;
            }
            let (REQUEST, Some((method, payload))) = (frame.tag, frame.rest.split_first_chunk()) else {
                return;
            };
            let (method, payload) = (u64::from_le_bytes(*method), Box::new(payload.to_vec()));
            let frame = ReplyFrame { peer, call: frame.call, frames: frames.clone() };
            let reply = ReplyTo::Stream(Box::new(frame));
            if gather.send(RawCall { method, payload, reply }).await.is_err() {
                return;
            }
        }
    };
    let replies = write_frames(write, outgoing);
    futures::future::select(std::pin::pin!(requests), std::pin::pin!(replies)).await;
}
