//! What durable servers have in common whose handlers and tasks share one state: each change is logged and observed, and wakes the
//! tasks that wait for it.

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::rpc::{Request, Server};
use stormglass_sim::sync::Notify;
use stormglass_sim::time::{Instant, sleep_until};

use crate::storage::journal::{Journal, Logged};

/// A state that collects the records of its changes.
pub trait Recorded: Logged {
    /// Returns the records that must be appended to the log, once.
    fn take_records(&mut self) -> Vec<Self::Record>;
}

/// The state with its log.
pub struct SharedState<S: Logged> {
    /// The state in memory.
    pub state: Rc<RefCell<S>>,
    /// The journal of its changes.
    pub journal: Journal<S::Record>,
    changed: Notify,
    observe: Box<dyn Fn(&S)>,
    /// When the process started.
    pub start: Instant,
    /// The time for which a request occupies the server, which handles one at a time. Zero except in experiments.
    work: Duration,
    /// When the server has done the requests that have arrived.
    busy: Cell<Instant>,
}

impl<S: Recorded> SharedState<S> {
    /// Creates it, and lets `observe` see the state, now and after each change.
    pub fn new(
        state: Rc<RefCell<S>>,
        journal: Journal<S::Record>,
        work: Duration,
        observe: impl Fn(&S) + 'static,
    ) -> Self {
        observe(&state.borrow());
        let start = Instant::now();
        let (changed, observe, busy) = (Notify::new(), Box::new(observe), Cell::new(start));
        SharedState { state, journal, changed, observe, start, work, busy }
    }

    /// Changes the state.
    pub fn change<T>(&self, act: impl FnOnce(&mut S) -> T) -> T {
        let (result, records) = {
            let mut state = self.state.borrow_mut();
            (act(&mut state), state.take_records())
        };
        self.journal.append(records);
        (self.observe)(&self.state.borrow());
        self.changed.notify_waiters();
        result
    }

    /// Waits until `ask` returns a value, and returns it.
    pub async fn until<T>(&self, ask: impl Fn(&S) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            let answer = ask(&self.state.borrow());
            match answer {
                Some(answer) => return answer,
                None => changed.await,
            }
        }
    }
}

/// Lets a server answer requests of one type.
pub fn on<P, S, R, F>(server: &mut Server, process: &Rc<P>, handle: fn(Rc<P>, R) -> F)
where
    P: Deref<Target = SharedState<S>> + 'static,
    S: Recorded + 'static,
    R: Request,
    F: Future<Output = Option<R::Reply>> + 'static,
{
    let process = process.clone();
    server.on_maybe(move |_, request| {
        let process = process.clone();
        async move {
            if !process.work.is_zero() {
                process.busy.set(process.busy.get().max(Instant::now()) + process.work);
                sleep_until(process.busy.get()).await;
            }
            // The handlers of a server whose log has failed go on, beside those of the next one in this process.
            if process.journal.has_ended() { None } else { handle(process, request).await }
        }
    });
}
