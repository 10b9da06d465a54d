//! Runs the user's functions for one client. They get a task of their own, because a timeout cannot interrupt a
//! call that blocks its thread. Such a call is abandoned with its task.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use futures::future::LocalBoxFuture;
use stormglass_sim::task;
use stormglass_sim::time::timeout;

use super::OpError;
use super::engine::Ending;
use crate::support::units::span;

/// The time that a task has after the timeout to show that it is not blocked.
const GRACE: Duration = Duration::from_millis(1);

pub(super) type Connect<C> = Box<dyn Fn(u64) -> LocalBoxFuture<'static, Result<C, OpError>>>;
pub(super) type Call<C, Op, Reply> = Box<dyn Fn(&mut C, Op) -> LocalBoxFuture<'_, Result<Reply, OpError>>>;

pub(super) struct Functions<C, Op, Reply> {
    pub(super) connect: Connect<C>,
    pub(super) call: Call<C, Op, Reply>,
}

/// Why a request has no reply.
pub(super) struct NoReply {
    pub(super) ending: Ending,
    /// What the server did, as the predicate of a sentence.
    pub(super) what: String,
}

pub(super) struct Caller<C, Op, Reply> {
    functions: Rc<Functions<C, Op, Reply>>,
    /// The connections whose latest operation has succeeded, by server. In any other, a late reply could be taken for
    /// that of a later operation.
    connections: BTreeMap<u64, C>,
    /// The queue of the task. It serves many calls, since each task may cost a thread.
    jobs: Option<mpsc::UnboundedSender<LocalBoxFuture<'static, ()>>>,
}

impl<C: 'static, Op: 'static, Reply: 'static> Caller<C, Op, Reply> {
    pub(super) fn new(functions: Rc<Functions<C, Op, Reply>>) -> Self {
        Caller { functions, connections: BTreeMap::new(), jobs: None }
    }

    /// Tries an operation on one server.
    pub(super) async fn call(&mut self, server: u64, op: Op, limit: Duration) -> Result<Reply, NoReply> {
        let mut connection = match self.connections.remove(&server) {
            Some(connection) => connection,
            None => self.connect(server, limit).await?,
        };
        let functions = self.functions.clone();
        let call = async move {
            let result = (functions.call)(&mut connection, op).await;
            result.map(|reply| (reply, connection))
        };
        let unknown = |what| NoReply { ending: Ending::Unknown, what };
        Err(match self.within(limit, call).await {
            Some(Ok((reply, connection))) => {
                self.connections.insert(server, connection);
                return Ok(reply);
            }
            Some(Err(OpError::Refused)) => {
                NoReply { ending: Ending::Failed, what: "refused the operation".into() }
            }
            Some(Err(OpError::Unknown)) => unknown("left the outcome unknown".to_owned()),
            Some(Err(OpError::Other(why))) => unknown(format!("failed: {why}")),
            None => unknown(format!("did not reply within {}", span(limit))),
        })
    }

    async fn connect(&mut self, server: u64, limit: Duration) -> Result<C, NoReply> {
        let connected = self.within(limit, (self.functions.connect)(server)).await;
        connected.unwrap_or_else(|| Err("timed out".into())).map_err(|error| {
            let why = if let OpError::Other(why) = error { format!(": {why}") } else { String::new() };
            NoReply { ending: Ending::Failed, what: format!("accepted no connection{why}") }
        })
    }

    /// Runs `work` on the task. Returns `None` after the time `limit`.
    async fn within<T: 'static>(
        &mut self,
        limit: Duration,
        work: impl Future<Output = T> + 'static,
    ) -> Option<T> {
        let jobs = self.jobs.take().unwrap_or_else(start_task);
        let (sender, result) = oneshot::channel();
        _ = jobs.unbounded_send(Box::pin(async move { _ = sender.send(timeout(limit, work).await.ok()) }));
        let result = timeout(limit.saturating_add(GRACE), result).await.ok()?.ok()?;
        self.jobs = Some(jobs);
        result
    }
}

/// Starts a task that runs one job after the other, until its queue is dropped.
fn start_task() -> mpsc::UnboundedSender<LocalBoxFuture<'static, ()>> {
    let (jobs, queue) = mpsc::unbounded();
    drop(task::spawn(queue.for_each(|job| job)));
    jobs
}
