//! Runs the user's functions for one client. They get a task of their own, because a timeout cannot interrupt a call
//! that blocks its thread. Such a call is abandoned with its task.

use std::any::Any;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use futures::future::LocalBoxFuture;
use stormglass_sim::task;
use stormglass_sim::time::timeout;

use super::engine::{ErrorSource, OpEnding};
use super::workload::erased::{AnyOp, AnyReply, typed, typed_mut};
use crate::support::span;

/// The extra time that a task gets to report a timeout. If it does not, it counts as blocked.
const GRACE: Duration = Duration::from_millis(1);

type AnyConnection = Box<dyn Any>;
type Connect = Box<dyn Fn(u64) -> LocalBoxFuture<'static, Result<AnyConnection, CallError>>>;
type UserCall = Box<dyn Fn(&mut AnyConnection, AnyOp) -> LocalBoxFuture<'_, Result<AnyReply, CallError>>>;

/// A function of the user's that acts on the server with the given number.
pub(super) type OnServer<T> = Rc<dyn Fn(u64) -> LocalBoxFuture<'static, Result<T, OpError>>>;

pub(super) fn on_server<T>(function: impl AsyncFn(u64) -> Result<T, OpError> + 'static) -> OnServer<T> {
    let function = Rc::new(function);
    Rc::new(move |server| {
        let function = function.clone();
        Box::pin(async move { function(server).await })
    })
}

/// The test's own `connect` and `call`, which all clients share.
pub(super) struct UserFunctions {
    connect: Connect,
    call: UserCall,
    /// Whether a connection is used again after an error.
    keeps_sessions: bool,
    /// The number of connections that all clients have tried to open.
    sessions: Cell<u64>,
}

impl UserFunctions {
    pub(super) fn new<C: 'static, Op: Clone + 'static, Reply: 'static, E: Into<CallError>>(
        connect: impl AsyncFn(u64) -> Result<C, E> + 'static,
        call: impl AsyncFn(&mut C, Op) -> Result<Reply, E> + 'static,
        keeps_sessions: bool,
    ) -> Self {
        let (connect, call) = (Rc::new(connect), Rc::new(call));
        UserFunctions {
            connect: Box::new(move |server| {
                let connect = connect.clone();
                Box::pin(
                    async move { Ok(Box::new(connect(server).await.map_err(E::into)?) as AnyConnection) },
                )
            }),
            call: Box::new(move |connection, op| {
                let (call, connection, op) =
                    (call.clone(), typed_mut(&mut **connection), Op::clone(typed(&*op)));
                Box::pin(
                    async move { Ok(Box::new(call(connection, op).await.map_err(E::into)?) as AnyReply) },
                )
            }),
            keeps_sessions,
            sessions: Cell::new(0),
        }
    }
}

/// Why a function of the user's has no result.
pub(super) enum CallError {
    /// It has returned this error.
    Returned(OpError),
    /// It could not run to its end, and the harness says why.
    Prevented(&'static str),
}

impl From<OpError> for CallError {
    fn from(error: OpError) -> Self {
        Self::Returned(error)
    }
}

impl CallError {
    pub(super) fn into_op_error(self) -> OpError {
        match self {
            Self::Returned(error) => error,
            Self::Prevented(why) => why.into(),
        }
    }

    fn source(&self) -> ErrorSource {
        match self {
            Self::Returned(OpError::Other(_)) => ErrorSource::Program,
            _ => ErrorSource::Simulator,
        }
    }
}

/// Why a request has no reply.
pub(super) struct NoReply {
    pub(super) ending: OpEnding,
    /// What the server did, worded to follow its name, as in "refused the operation".
    pub(super) what: String,
    pub(super) source: ErrorSource,
}

/// The timeouts of the two steps of a request.
#[derive(Clone, Copy)]
pub(super) struct CallLimits {
    pub(super) connect: Duration,
    pub(super) reply: Duration,
}

/// One client's connections, and the task on which it calls the user's functions.
pub(super) struct Caller {
    functions: Rc<UserFunctions>,
    /// The open connections, by server.
    sessions: BTreeMap<u64, ClientSession>,
    /// The number of the session of the latest call.
    pub(super) latest_session: u64,
    worker: CallTask,
}

struct ClientSession {
    connection: AnyConnection,
    number: u64,
}

impl NoReply {
    fn timeout(limit: Duration) -> NoReply {
        let what = format!("did not reply within {}", span(limit));
        NoReply { ending: OpEnding::Unknown, what, source: ErrorSource::Simulator }
    }

    fn of(error: CallError) -> NoReply {
        let source = error.source();
        let (ending, what) = match error.into_op_error() {
            OpError::Refused => (OpEnding::Failed, "refused the operation".into()),
            OpError::Unknown => (OpEnding::Unknown, "left the outcome unknown".into()),
            OpError::Other(why) => (OpEnding::Unknown, format!("failed: {why}")),
        };
        NoReply { ending, what, source }
    }
}

impl Caller {
    pub(super) fn new(functions: Rc<UserFunctions>) -> Self {
        Caller { functions, sessions: BTreeMap::new(), latest_session: 0, worker: CallTask::default() }
    }

    /// Tries an operation on one server, and first connects to it if necessary.
    pub(super) async fn call(
        &mut self,
        server: u64,
        op: AnyOp,
        limits: CallLimits,
    ) -> Result<AnyReply, NoReply> {
        let limit = limits.reply;
        let functions = self.functions.clone();
        let mut session = match self.sessions.remove(&server) {
            Some(session) => session,
            None => {
                self.latest_session = functions.sessions.replace(functions.sessions.get() + 1);
                ClientSession {
                    connection: self.connect(server, limits.connect).await?,
                    number: self.latest_session,
                }
            }
        };
        self.latest_session = session.number;
        let call = async move {
            let result = (functions.call)(&mut session.connection, op).await;
            // After an error, a late reply could be taken for that of a later operation.
            let kept = (result.is_ok() || functions.keeps_sessions).then_some(session);
            (result, kept)
        };
        let (result, kept) = self.worker.within(limit, call).await.ok_or_else(|| NoReply::timeout(limit))?;
        self.sessions.extend(kept.map(|session| (server, session)));
        result.map_err(NoReply::of)
    }

    async fn connect(&mut self, server: u64, limit: Duration) -> Result<AnyConnection, NoReply> {
        let connected = self.worker.within(limit, (self.functions.connect)(server)).await;
        connected.unwrap_or(Err(CallError::Prevented("timed out"))).map_err(|error| {
            let source = error.source();
            let why = match error.into_op_error() {
                OpError::Other(why) => format!(": {why}"),
                _ => String::new(),
            };
            NoReply { ending: OpEnding::Failed, what: format!("accepted no connection{why}"), source }
        })
    }
}

/// The task on which the user's functions run. It serves many calls, since each task may cost a thread.
#[derive(Default)]
pub(super) struct CallTask {
    jobs: Option<mpsc::UnboundedSender<LocalBoxFuture<'static, ()>>>,
}

impl CallTask {
    /// Calls a function of the user's for one server. An error is worded to follow the name of that server.
    pub(super) async fn ask<T: 'static>(
        &mut self,
        function: &OnServer<T>,
        server: u64,
        limit: Duration,
    ) -> Result<T, String> {
        let result =
            self.within(limit, function(server)).await.ok_or_else(|| NoReply::timeout(limit).what)?;
        result.map_err(|error| NoReply::of(error.into()).what)
    }

    /// Runs `work` on the task. Returns `None` after the time `limit`.
    pub(super) async fn within<T: 'static>(
        &mut self,
        limit: Duration,
        work: impl Future<Output = T> + 'static,
    ) -> Option<T> {
        let jobs = self.jobs.take().unwrap_or_else(start_task);
        let (sender, result) = oneshot::channel();
        _ = jobs.unbounded_send(Box::pin(async move { _ = sender.send(timeout(limit, work).await.ok()) }));
        let result = timeout(limit.saturating_add(GRACE), result).await.ok()?.ok()?;
        // Only a task that has reported back is used again.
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

/// Why an operation has no reply.
///
/// `?` converts any other error to [`OpError::Other`], so its outcome counts as unknown, which is always safe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpError {
    /// The operation has certainly had no effect, for example because the server is not the leader. The client tries it
    /// on the next server.
    Refused,
    /// The operation may have taken effect, or may still do so.
    Unknown,
    /// The same as `Unknown`, with a message for the report.
    Other(String),
}

impl<E: Display> From<E> for OpError {
    fn from(error: E) -> OpError {
        OpError::Other(error.to_string())
    }
}
