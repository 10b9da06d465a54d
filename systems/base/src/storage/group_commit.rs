//! Group commit: requests that wait at the same time share one sync of the log.
//!
//! Handlers put requests into one bounded [`Queue`]. A single task takes all that wait ([`Groups::next`]),
//! executes them, makes their records durable with one sync, and only then replies to any of them. Requests
//! that arrive during the sync form the next group, so a slower disk leads to larger groups.
//!
//! A request that finds the queue full is dropped before it has any effect; its client times out and sends it
//! again.

use std::rc::Rc;

use stormglass_sim::net::rpc::{Request, Server};
use stormglass_sim::sync::{mpsc, oneshot};

/// A request type whose requests are executed by one task, as commands of type `C` with replies of type `R`.
pub trait Queued<C, R>: Request {
    /// Converts the request into a command.
    fn into_command(self) -> C;

    /// Converts the reply to its command into the reply to the request. `None`: no reply is sent.
    fn from_reply(reply: R) -> Option<Self::Reply>;
}

/// A command in the queue, and where its reply goes.
pub struct Pending<C, R> {
    /// The command.
    pub command: C,
    /// Where its reply goes.
    pub reply: oneshot::Sender<R>,
}

/// The end of the queue at which requests arrive.
pub struct Queue<C, R>(mpsc::Sender<Pending<C, R>>);

/// The end of the queue from which groups are taken.
pub struct Groups<C, R> {
    pending: mpsc::Receiver<Pending<C, R>>,
    limit: usize,
}

/// Makes a queue for up to `capacity` commands, of which up to `group` are executed together; both are at
/// least 1.
pub fn queue<C, R>(capacity: usize, group: usize) -> (Queue<C, R>, Groups<C, R>) {
    let (queue, pending) = mpsc::channel(capacity.max(1));
    (Queue(queue), Groups { pending, limit: group.max(1) })
}

impl<C: 'static, R: 'static> Queue<C, R> {
    /// Lets `server` put requests of type `T` into the queue. `when_full` returns the reply to one that finds
    /// it full.
    pub fn serve<T: Queued<C, R>>(
        &self,
        server: &mut Server,
        when_full: impl Fn() -> Option<T::Reply> + 'static,
    ) {
        let (queue, when_full) = (self.0.clone(), Rc::new(when_full));
        server.on_maybe(move |_, request: T| {
            let (reply, replied) = oneshot::channel();
            let queued = queue.try_send(Pending { command: request.into_command(), reply }).is_ok();
            let when_full = when_full.clone();
            // A command that is dropped without a reply leaves the client without one, too.
            async move { if queued { T::from_reply(replied.await.ok()?) } else { when_full() } }
        });
    }
}

impl<C, R> Groups<C, R> {
    /// Waits for commands and takes all that are in the queue, up to the limit. Never returns once the server
    /// has ended.
    pub async fn next(&mut self) -> Vec<Pending<C, R>> {
        let mut group = Vec::new();
        if self.pending.recv_many(&mut group, self.limit).await == 0 {
            std::future::pending().await
        }
        group
    }
}
