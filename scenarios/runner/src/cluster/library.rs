//! The process of an embedded library: it opens the handle, performs calls, and closes it on a graceful stop.
#![expect(
    clippy::disallowed_types,
    reason = "the threads of processes take turns, so the lock is never contended"
)]

use std::collections::BTreeMap;
use std::mem::ManuallyDrop;
use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use futures::future::{Either, select};
use stormglass_sim::{World, guard};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};

use super::OpError;

pub(super) type LibraryCall<H> = Box<dyn FnOnce(&H) + Send>;

type CloseHandle<H> = Box<dyn Fn(H) -> Result<(), OpError> + Send + Sync>;

/// The queue of a process whose handle is open.
pub(super) struct CallQueue<H> {
    /// How often the node had started when this process began, which tells it from later processes.
    pub(super) start: u64,
    /// The number of operations that have begun in this process and have not returned.
    pub(super) operations: Arc<AtomicU64>,
    /// The sender of calls. Dropping it would wake the runtime of a process that may have crashed.
    pub(super) jobs: ManuallyDrop<mpsc::UnboundedSender<LibraryCall<H>>>,
}

/// What the processes of a library share with the test.
pub(super) struct Library<H> {
    /// The latest queue of each server, by its number.
    inboxes: Mutex<BTreeMap<u64, Arc<CallQueue<H>>>>,
    /// What a graceful stop does with the handle, if it does not just drop it. It may block.
    pub(super) close: OnceLock<CloseHandle<H>>,
}

impl<H: Send + Sync + 'static> Library<H> {
    pub(super) fn new() -> Self {
        Library { inboxes: Mutex::default(), close: OnceLock::new() }
    }

    /// Calls `act` as code of the simulator, so that a thread is neither preempted nor crashed while it has the lock.
    pub(super) fn inboxes<R>(&self, act: impl FnOnce(&mut BTreeMap<u64, Arc<CallQueue<H>>>) -> R) -> R {
        guard::unguarded(|| act(&mut self.inboxes.lock().unwrap_or_else(PoisonError::into_inner)))
    }

    /// Runs the process of one node: opens the handle, publishes a queue, and gives each call in it a thread. At the
    /// stop signal, it lets the calls finish and closes the handle.
    pub(super) async fn serve(
        self: Arc<Self>,
        host: &str,
        number: u64,
        open: impl Future<Output = Result<H, OpError>>,
    ) -> Result<(), String> {
        // The handler is installed first, so that the signal does not kill the process in the middle of `open`.
        let mut stop = pin!(stop_signal());
        let handle = Arc::new(open.await.map_err(|error| describe("open", error))?);
        let (jobs, mut queue) = mpsc::unbounded_channel::<LibraryCall<H>>();
        self.inboxes(|inboxes| {
            let world = World::of_this_thread();
            let start = world.starts(world.id(host).expect("the node of this process exists"));
            let inbox = CallQueue { start, operations: Arc::default(), jobs: ManuallyDrop::new(jobs) };
            inboxes.insert(number, Arc::new(inbox));
        });
        let mut calls = Vec::<JoinHandle<()>>::new();
        let mut begin = |job: LibraryCall<H>| {
            let handle = handle.clone();
            calls.retain(|call| !call.is_finished());
            calls.push(spawn_blocking(move || job(&handle)));
        };
        while let Either::Right((Some(job), _)) = select(&mut stop, pin!(queue.recv())).await {
            begin(job);
        }
        // New calls are refused from now on, and those that were accepted still finish.
        queue.close();
        while let Some(job) = queue.recv().await {
            begin(job);
        }
        for call in calls {
            _ = call.await;
        }
        let handle = Arc::into_inner(handle).expect("no call has the handle any more");
        // A destructor may block, or drop a runtime of its own, which tokio allows only on such a thread.
        let closed = spawn_blocking(move || self.close.get().map_or(Ok(()), |close| close(handle)));
        // The simulator has already recorded a panic.
        closed.await.unwrap_or(Ok(())).map_err(|error| describe("close", error))
    }
}

fn describe(function: &str, error: OpError) -> String {
    match error {
        OpError::Other(why) => why,
        other => format!("`{function}` returned {other:?}"),
    }
}

#[cfg(unix)]
fn stop_signal() -> impl Future<Output = ()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut signals = signal(SignalKind::terminate()).expect("a linked process can handle SIGTERM");
    async move { _ = signals.recv().await }
}

#[cfg(not(unix))]
fn stop_signal() -> impl Future<Output = ()> {
    std::future::pending()
}
