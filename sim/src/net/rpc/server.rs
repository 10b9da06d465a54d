//! The server side of calls.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use futures::FutureExt;

use super::{Describe, Request, decode, encode, method_of, stream};
use crate::NodeId;
use crate::engine::crash_point::{self, CrashPoint};
use crate::engine::executor::{Wait, spawn};
use crate::engine::net::ports::{close_port, open_port};
use crate::engine::{CONTEXT, WorldState, fenced_error, with_world};
use crate::model::network::{Buffer, CallKey, Content, Header, Host, Label, PortKey, Protocol, Status};
use crate::net::address::{Target, standard_ip};

/// Opens a port for requests of one type, which are received one by one. Unlike [`Server`], this needs no
/// task per request.
///
/// # Errors
/// `AddrInUse` if the port is taken, and those of resolving and binding an address.
pub async fn listen<R: Request>(address: impl Into<Target>) -> io::Result<Listener<R>> {
    Ok(Listener { port: Port::open(address.into()).await?, request: PhantomData })
}

/// A port that receives requests of type `R`. [`listen`] opens one.
pub struct Listener<R> {
    port: Port,
    request: PhantomData<fn() -> R>,
}

impl<R: Request> Listener<R> {
    /// Returns the local address.
    pub fn local_addr(&self) -> SocketAddr {
        self.port.local
    }

    /// Receives the next request. Requests of other types, and those that cannot be decoded, are refused
    /// automatically.
    ///
    /// # Errors
    /// If the port was closed, by a crash or (outside of a world) by an error of the listening socket.
    #[expect(clippy::should_implement_trait, reason = "a request takes time, unlike an iterator's item")]
    #[inline]
    pub fn next(&mut self) -> impl Future<Output = io::Result<Call<R>>> {
        poll_fn(|cx| {
            loop {
                let RawCall { method, payload, reply } = ready!(self.port.poll_next(cx))?;
                if method != method_of::<R>() {
                    reply.refuse(Status::NoMethod);
                    continue;
                }
                match decode(payload) {
                    Ok(request) => return Poll::Ready(Ok(Call { request, reply })),
                    Err(_) => reply.refuse(Status::Undecodable),
                }
            }
        })
    }
}

/// A request that waits for its reply. If it is dropped without one, the call of the client times out.
#[must_use = "dropping the call leaves its client without a reply"]
pub struct Call<R> {
    request: R,
    reply: ReplyTo,
}

impl<R: Request> Call<R> {
    /// Returns the request.
    pub fn request(&self) -> &R {
        &self.request
    }

    /// Returns the address of the client.
    pub fn from(&self) -> SocketAddr {
        self.reply.client()
    }

    /// Sends the reply. This cannot fail, because a lost reply is not an error. If the reply cannot be
    /// encoded, which is a bug in its type, the client gets none.
    #[inline]
    pub fn reply(self, reply: &R::Reply) {
        self.reply.encode(reply);
    }

    /// Replies with the result of `answer`, which takes the request by value. Otherwise like
    /// [`reply`](Call::reply).
    #[inline]
    pub fn answer(self, answer: impl FnOnce(R) -> R::Reply) {
        self.reply.encode(&answer(self.request));
    }
}

/// Starts a task that handles a request.
type Handler = Box<dyn Fn(SocketAddr, Buffer, ReplyTo)>;

/// A port that handles requests of several types. Each request is handled in its own task.
pub struct Server {
    port: Port,
    handlers: BTreeMap<u64, Handler>,
}

impl Server {
    /// Opens the port.
    ///
    /// # Errors
    /// `AddrInUse` if the port is taken, and those of resolving and binding an address.
    pub async fn bind(address: impl Into<Target>) -> io::Result<Server> {
        Ok(Server { port: Port::open(address.into()).await?, handlers: BTreeMap::new() })
    }

    /// Returns the local address.
    pub fn local_addr(&self) -> SocketAddr {
        self.port.local
    }

    /// Sets the handler for requests of type `R`. It receives the client's address and the request.
    pub fn on<R, F, Fut>(&mut self, handler: F)
    where
        R: Request,
        F: Fn(SocketAddr, R) -> Fut + 'static,
        Fut: Future<Output = R::Reply> + 'static,
    {
        self.on_maybe(move |from, request| handler(from, request).map(Some));
    }

    /// Sets a handler that may return `None`, which leaves the request without a reply.
    pub fn on_maybe<R, F, Fut>(&mut self, handler: F)
    where
        R: Request,
        F: Fn(SocketAddr, R) -> Fut + 'static,
        Fut: Future<Output = Option<R::Reply>> + 'static,
    {
        let serve = move |from, payload: Buffer, to: ReplyTo| match decode::<R>(payload) {
            // `map` instead of an async block, which would reserve space for the handler's future twice.
            Ok(request) => drop(spawn(handler(from, request).map(move |reply: Option<R::Reply>| {
                if let Some(reply) = reply {
                    to.encode(&reply);
                }
            }))),
            Err(_) => to.refuse_in_task(),
        };
        self.handlers.insert(method_of::<R>(), Box::new(serve));
    }

    /// Handles requests until the port is closed.
    ///
    /// # Errors
    /// The reason why the port was closed.
    pub async fn serve(mut self) -> io::Result<()> {
        loop {
            let call = poll_fn(|cx| self.port.poll_next(cx)).await?;
            match self.handlers.get(&call.method) {
                Some(handler) => handler(call.reply.client(), call.payload, call.reply),
                None => call.reply.refuse(Status::NoMethod),
            }
        }
    }
}

/// A received request that has not been decoded.
pub(crate) struct RawCall {
    pub(crate) method: u64,
    pub(crate) payload: Buffer,
    pub(crate) reply: ReplyTo,
}

/// The destination of a reply.
pub(crate) enum ReplyTo {
    Message {
        server: NodeId,
        client: NodeId,
        /// The address to which the request was sent.
        host: Host,
        call: CallKey,
        label: Label,
    },
    /// Boxed, so that calls are small in a world.
    Stream(Box<stream::ReplyFrame>),
}

impl ReplyTo {
    /// Returns the address of the client.
    fn client(&self) -> SocketAddr {
        match self {
            ReplyTo::Message { client, host, .. } => {
                let ip = with_world(|world| world.nodes.get(client.index()).map(|node| node.ip));
                SocketAddr::new(host.source().ip(ip.unwrap_or_else(|| standard_ip(*client))), 0)
            }
            ReplyTo::Stream(frame) => frame.peer,
        }
    }

    #[inline]
    fn encode<T: serde::Serialize>(self, reply: &T) {
        crash_point::reach(CrashPoint::Replying);
        match encode(reply) {
            Ok(payload) => self.send(Status::Ok, payload, &|trace| trace.describe_next(reply)),
            Err(error) => log_unencodable(&error),
        }
    }

    /// Answers that the request had no effect.
    #[cold]
    fn refuse(self, why: Status) {
        self.send(why, Buffer::default(), &|_| ());
    }

    /// Replies that the request could not be decoded, from a new task as a handler would.
    #[cold]
    fn refuse_in_task(self) {
        drop(spawn(async move { self.refuse(Status::Undecodable) }));
    }

    fn send(self, status: Status, mut payload: Buffer, describe: Describe<'_>) {
        let (server, client, call, label) = match self {
            ReplyTo::Message { server, client, call, label, .. } => (server, client, call, label),
            ReplyTo::Stream(frame) => return frame.send(status, &payload),
        };
        CONTEXT.with(|context| {
            if context.fenced.get() {
                return;
            }
            let world = &mut *context.world.borrow_mut();
            if let Some(trace) = &mut world.trace {
                describe(trace);
            }
            let (label, content) = (label.reply(), Content::Reply { call, status });
            let size = payload.len() as u64;
            let swap = |buffer: &mut Buffer| std::mem::swap(buffer, &mut payload);
            world.transmit_with(server, client, label, content, size, swap);
            world.announce_native_send(server, client, size as usize);
            context.buffer.set(Some(payload));
        });
    }
}

#[cold]
fn log_unencodable(error: &postcard::Error) {
    tracing::error!("a reply cannot be encoded: {error}; its client gets none");
}

/// An open port, in a world or on a real socket.
struct Port {
    local: SocketAddr,
    inner: Inner,
}

enum Inner {
    Simulated(PortKey),
    Stream(stream::Accepting),
}

impl Port {
    async fn open(address: Target) -> io::Result<Port> {
        let address = address.resolve().await?;
        if stream::carries_calls() {
            let accepting = stream::Accepting::bind(address).await?;
            return Ok(Port { local: accepting.local_addr(), inner: Inner::Stream(accepting) });
        }
        let (port, local) = open_port(Protocol::Call, address)?;
        Ok(Port { local, inner: Inner::Simulated(port) })
    }

    #[inline]
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<RawCall>> {
        let port = match &mut self.inner {
            Inner::Stream(accepting) => return accepting.poll_next(cx),
            Inner::Simulated(port) => *port,
        };
        CONTEXT.with(|context| {
            let world = &mut *context.world.borrow_mut();
            match world.net.receive(port, cx.waker()) {
                Err(_) => Poll::Ready(Err(fenced_error())),
                Ok(Some(index)) => Poll::Ready(Ok(world.take_call(index, context.take_buffer()))),
                Ok(None) => {
                    context.wait.set(Wait::Request(self.local.port()));
                    Poll::Pending
                }
            }
        })
    }
}

impl WorldState {
    /// Takes a request that has arrived, in exchange for an empty buffer.
    #[inline]
    fn take_call(&mut self, index: u32, buffer: Buffer) -> RawCall {
        let Header { from: client, to: server, label, content, .. } = self.net.messages.get(index).header;
        let Content::Call { call, host, method, .. } = content else {
            unreachable!("the inbox of a server only has requests");
        };
        let reply = ReplyTo::Message { server, client, host, call, label };
        RawCall { method, payload: self.net.messages.exchange_payload(index, buffer), reply }
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        if let Inner::Simulated(port) = self.inner {
            close_port(port);
        }
    }
}
