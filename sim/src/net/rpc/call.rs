//! The client side of calls.

use std::future::Future;
use std::mem::ManuallyDrop;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use super::{Describe, Error, Request, Undecodable, decode, encode, method_of, stream};
use crate::NodeId;
use crate::engine::executor::Wait;
use crate::engine::{CONTEXT, ThreadContext, WorldState};
use crate::model::link::nanos;
use crate::model::network::{Buffer, CallKey, Content, Host, Status};
use crate::model::timers::TimerKey;
use crate::net::address::Target;

/// Sends `request` and waits for the reply. `timeout` is measured on the clock of the running node.
///
/// Dropping the future abandons the call. The request may still take effect.
///
/// # Errors
/// [`Error::Refused`] if the request certainly had no effect, [`Error::Unknown`] if it may have had one.
pub fn call<R: Request>(
    to: impl Into<Target>,
    request: &R,
    timeout: Duration,
) -> impl Future<Output = Result<R::Reply, Error>> {
    let method = const { &Method { name: R::NAME, number: method_of::<R>() } };
    let (to, stage) = (to.into(), ManuallyDrop::new(Stage::Unsent));
    Typed { request, exchange: Exchange { to, method, timeout: nanos(timeout), stage } }
}

/// Returns the error for a request that the server did not accept.
#[cold]
pub(super) fn refusal(status: Status, to: &dyn std::fmt::Display, name: &str) -> Error {
    Error::Refused(match status {
        Status::Ok | Status::NoListener => format!("nothing listens at {to}"),
        Status::NoMethod => format!("{to} does not serve {name}"),
        Status::Undecodable => format!("{to} could not decode the request"),
    })
}

/// A type of request.
pub(super) struct Method {
    pub(super) name: &'static str,
    /// See [`method_of`].
    pub(super) number: u64,
}

/// The future of [`call`]. It is compiled for each type of request, so it only encodes and decodes.
struct Typed<'a, R> {
    request: &'a R,
    exchange: Exchange,
}

impl<R: Request> Future for Typed<'_, R> {
    type Output = Result<R::Reply, Error>;

    #[inline]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Typed { request, exchange } = self.get_mut();
        let reply = match *exchange.stage {
            Stage::Unsent => {
                let payload = encode(*request).map_err(unencodable)?;
                exchange.send(payload, &|trace| trace.describe_next(*request), cx)
            }
            _ => exchange.poll_reply(cx),
        };
        Poll::Ready(decode(ready!(reply).map_err(|error| *error)?).map_err(undecodable))
    }
}

#[cold]
fn unencodable(error: postcard::Error) -> Error {
    Error::Refused(format!("the request cannot be encoded: {error}"))
}

#[cold]
fn undecodable(why: Undecodable) -> Error {
    Error::Unknown(format!("the reply {why}"))
}

/// A call, from the encoded request to the encoded reply or the timeout.
struct Exchange {
    to: Target,
    method: &'static Method,
    /// In nanoseconds.
    timeout: u64,
    /// Dropped by [`Exchange::abandon`], which `drop` calls if needed. `ManuallyDrop` stops the compiler from inlining
    /// the destructor of `Stage` into every future that makes a call.
    stage: ManuallyDrop<Stage>,
}

enum Stage {
    Unsent,
    Sent(Sent),
    /// The call travels over TCP. Its future is large; the box keeps it out of calls that travel as messages.
    OverStream(Pin<Box<dyn Future<Output = Result<Buffer, Error>>>>),
    Ended,
}

/// A request that was sent as a message.
#[derive(Clone, Copy)]
struct Sent {
    call: CallKey,
    server: NodeId,
    /// On the caller's clock.
    deadline: u64,
    timer: TimerKey,
}

/// An encoded reply. The error is boxed, so that this is returned in registers.
type Reply = Poll<Result<Buffer, Box<Error>>>;

#[cold]
fn failed(error: Error) -> Reply {
    Poll::Ready(Err(Box::new(error)))
}

impl Exchange {
    /// Sends the request, and sets the timer of the call.
    fn send(&mut self, mut payload: Buffer, describe: Describe<'_>, cx: &mut Context<'_>) -> Reply {
        CONTEXT.with(|context| {
            let mut borrowed = context.world.borrow_mut();
            let world = &mut *borrowed;
            if !context.running.get() || world.rpc_over_streams {
                drop(borrowed);
                return self.send_over_stream(payload, cx);
            }
            let node = context.node.get();
            let known = match self.to {
                Target::Address(to) if !context.fenced.get() => {
                    world.node_at(to.ip(), node).zip(Some(to.port()))
                }
                _ => None,
            };
            let (server, port) = match known.map_or_else(|| self.resolve(context, world), Ok) {
                Ok(found) => found,
                Err(error) => return Poll::Ready(Err(error)),
            };
            if let Some(trace) = &mut world.trace {
                describe(trace);
            }
            let call = world.net.calls.open(cx.waker());
            let label = world.net.label(self.method.name, false);
            let host = if server == node { self.own_host() } else { Host::PUBLIC };
            let content = Content::Call { call, host, port, method: self.method.number };
            let size = payload.len() as u64;
            world.transmit_with(node, server, label, content, size, |buffer| {
                std::mem::swap(buffer, &mut payload)
            });
            world.announce_native_send(node, server, size as usize);
            context.buffer.set(Some(payload));
            let deadline = world.local_time(node).saturating_add(self.timeout);
            let timer = world.arm(node, deadline, context.cause.get(), cx.waker());
            context.wait.set(Wait::Reply(server));
            self.stage = ManuallyDrop::new(Stage::Sent(Sent { call, server, deadline, timer }));
            if self.timeout == 0 { self.time_out() } else { Poll::Pending }
        })
    }

    /// Returns the address at which a node calls itself. The target has been resolved.
    #[cold]
    fn own_host(&self) -> Host {
        if let Target::Address(address) = self.to { Host::of(address.ip()) } else { Host::PUBLIC }
    }

    /// Returns the node and the port to which the request goes.
    #[inline(never)]
    fn resolve(&mut self, context: &ThreadContext, world: &WorldState) -> Result<(NodeId, u16), Box<Error>> {
        let refused = |why: String| Box::new(Error::Refused(why));
        if context.fenced.get() {
            return Err(refused("the caller's node has crashed".to_owned()));
        }
        let node = context.node.get();
        let address = world.resolve(&self.to).map_err(|error| refused(error.to_string()))?;
        // Errors name the address.
        self.to = Target::Address(address);
        let server = world.node_at(address.ip(), node);
        let server = server.ok_or_else(|| refused(format!("no node has the address {}", address.ip())))?;
        Ok((server, address.port()))
    }

    #[inline(never)]
    fn send_over_stream(&mut self, payload: Buffer, cx: &mut Context<'_>) -> Reply {
        let timeout = Duration::from_nanos(self.timeout);
        *self.stage =
            Stage::OverStream(Box::pin(stream::call(self.to.clone(), self.method, payload, timeout)));
        self.poll_reply(cx)
    }

    /// Checks for the reply and the timeout.
    fn poll_reply(&mut self, cx: &mut Context<'_>) -> Reply {
        let sent = match &mut *self.stage {
            Stage::Sent(sent) => sent,
            Stage::OverStream(call) => return call.as_mut().poll(cx).map_err(Box::new),
            Stage::Unsent | Stage::Ended => panic!("the call has ended already"),
        };
        // The waker of the timer is user code: it is dropped here, where no borrow is held.
        let (progress, _waker) = CONTEXT.with(|context| look(context, sent, cx.waker()));
        match progress {
            Progress::Waiting => Poll::Pending,
            Progress::TimedOut => self.time_out(),
            Progress::Answered(status, payload) => {
                self.stage = ManuallyDrop::new(Stage::Ended);
                match status {
                    Status::Ok => Poll::Ready(Ok(payload)),
                    _ => failed(refusal(status, &self.to, self.method.name)),
                }
            }
        }
    }

    #[cold]
    fn time_out(&self) -> Reply {
        let timeout = Duration::from_nanos(self.timeout);
        failed(Error::Unknown(format!("no reply from {} within {timeout:?}", self.to)))
    }

    /// Ends a call without a reply.
    #[cold]
    fn abandon(&mut self) {
        let Stage::Sent(sent) = std::mem::replace(&mut *self.stage, Stage::Ended) else { return };
        // The wakers are dropped after the borrow has ended.
        let wakers = CONTEXT.try_with(|context| {
            let world = &mut *context.world.borrow_mut();
            let timer = world.timers.cancel(&mut world.queue, sent.timer);
            let (waker, reply) = world.net.calls.close(sent.call);
            if let Some(index) = reply {
                world.net.messages.release(index);
            }
            (timer, waker)
        });
        drop(wakers);
    }
}

impl Drop for Exchange {
    #[inline]
    fn drop(&mut self) {
        if !matches!(*self.stage, Stage::Ended) {
            self.abandon();
        }
    }
}

/// The state of a call after a poll.
enum Progress {
    Waiting,
    TimedOut,
    Answered(Status, Buffer),
}

/// Checks for the reply and the timeout of a call. Also returns a waker, which must be dropped while no borrow is held.
#[inline(always)]
fn look(context: &ThreadContext, sent: &mut Sent, waker: &Waker) -> (Progress, Option<Waker>) {
    let world = &mut *context.world.borrow_mut();
    let Some(call) = world.net.calls.get(sent.call) else {
        // The world of the call has ended, and with it the server.
        return (Progress::Answered(Status::NoListener, Buffer::default()), None);
    };
    if let Some(index) = call.reply.take() {
        let status = world.net.messages.get(index).status();
        let payload = world.net.messages.exchange_payload(index, context.take_buffer());
        // The waker was consumed when the reply arrived.
        world.net.calls.close(sent.call);
        return (Progress::Answered(status, payload), world.timers.cancel(&mut world.queue, sent.timer));
    }
    let node = context.node.get();
    if world.local_time(node) >= sent.deadline {
        return (Progress::TimedOut, None);
    }
    world.net.calls.set_waker(sent.call, waker);
    if !world.timers.rewake(sent.timer, waker) {
        sent.timer = world.arm(node, sent.deadline, context.cause.get(), waker);
    }
    context.wait.set(Wait::Reply(sent.server));
    (Progress::Waiting, None)
}
