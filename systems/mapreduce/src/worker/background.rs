//! Tasks that continue while the application computes: pings, and serving map output.
//!
//! A map or reduce function may compute for any time without an `await`. On a real machine, the background
//! tasks therefore run on their own threads. In a simulation no time passes during a call, and they run on
//! the worker's thread.

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use stormglass_sim::net::rpc;
use stormglass_sim::node::is_simulated;
use stormglass_sim::real;
use stormglass_sim::sync::{Notify, oneshot, watch};
use stormglass_sim::time::{Instant, sleep};

use super::{Config, Ended, Error};
use crate::message::{Attempt, Ping, Pong, Task, WorkerId};

/// Runs the future that `make` returns in the background, until it ends or the returned future is dropped.
///
/// # Errors
/// When the thread cannot be started, or panics.
pub(super) async fn in_background<F: Future>(
    make: impl FnOnce() -> F + Send + 'static,
) -> io::Result<F::Output>
where
    F::Output: Send + 'static,
{
    if is_simulated() {
        return Ok(make().await);
    }
    let (result, ended) = oneshot::channel();
    let (guard, dropped) = oneshot::channel::<()>();
    let main = move || {
        let run = async {
            stormglass_sim::select! {
                value = make() => Some(value),
                _ = dropped => None,
            }
        };
        let value = real::block_on(run);
        // Fails if the caller no longer waits.
        _ = result.send(value.transpose());
    };
    thread::Builder::new().name("background".to_owned()).spawn(main)?;
    let ended = ended.await;
    drop(guard);
    ended.ok().flatten().unwrap_or_else(|| Err(io::Error::other("a thread of the worker has ended")))
}

/// The connection to the coordinator, shared by the worker and its pings, which may be on two threads.
pub(super) struct Heartbeat {
    coordinator: String,
    reply: Duration,
    patience: Duration,
    state: watch::Sender<State>,
    /// Notified when the running attempt is cancelled.
    pub(super) cancelled: Notify,
}

#[derive(Clone, Copy)]
struct State {
    id: WorkerId,
    running: Option<(Task, Attempt)>,
    /// When the last reply of the coordinator arrived.
    last_reply: Instant,
}

impl Heartbeat {
    pub(super) fn new(config: &Config) -> Arc<Heartbeat> {
        let state = State { id: 0, running: None, last_reply: Instant::now() };
        Arc::new(Heartbeat {
            coordinator: config.coordinator.clone(),
            reply: config.reply,
            patience: config.patience,
            state: watch::Sender::new(state),
            cancelled: Notify::new(),
        })
    }

    pub(super) fn id(&self) -> WorkerId {
        self.state.borrow().id
    }

    pub(super) fn set_id(&self, id: WorkerId) {
        self.state.send_modify(|state| state.id = id);
    }

    pub(super) fn set_running(&self, running: Option<(Task, Attempt)>) {
        self.state.send_modify(|state| state.running = running);
    }

    /// Records that a reply of the coordinator has arrived.
    pub(super) fn record_reply(&self) {
        self.state.send_modify(|state| state.last_reply = Instant::now());
    }

    /// Returns an error if the coordinator has not replied for too long.
    pub(super) fn check_timeout(&self) -> Result<(), Error> {
        let timed_out = self.state.borrow().last_reply.elapsed() > self.patience;
        if timed_out { Err(Error::Alone(self.coordinator.clone())) } else { Ok(()) }
    }

    /// Sends pings until the coordinator does not know this worker, or has not replied for too long.
    pub(super) async fn ping(self: Arc<Self>, every: Duration) -> Result<Ended, Error> {
        loop {
            sleep(every).await;
            let State { id, running, .. } = *self.state.borrow();
            let ping = Ping { worker: id, running };
            match rpc::call(&self.coordinator, &ping, self.reply).await {
                Ok(Pong::Continue) => self.record_reply(),
                Ok(Pong::Cancel) => {
                    self.record_reply();
                    if running.is_some() && self.state.borrow().running == running {
                        self.cancelled.notify_waiters();
                    }
                }
                Ok(Pong::UnknownWorker) => return Ok(Ended::Registration),
                Err(_) => self.check_timeout()?,
            }
        }
    }
}
