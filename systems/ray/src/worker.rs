//! The process of a worker: it executes tasks, owns the objects that they create, and answers questions about these.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::sync::Notify;
use stormglass_sim::task::{JoinHandle, spawn};
use stormglass_sim::time::{Instant, sleep, sleep_until, timeout};

use crate::bugs::Bugs;
use crate::message::{
    Borrow, Execute, Fetch, Finish, Free, Heartbeat, Locate, Location, Members, ObjectId, ReportMissing,
    Value, WorkerId,
};
use crate::object::{Context, Functions};
use crate::protocol::table::{Effect, Table};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Execute -> bool;
    Finish -> bool;
    Locate -> Location;
    Fetch -> Option<Value>;
    ReportMissing -> ();
    Borrow -> bool;
    Free -> ();
}

/// The time for a reply.
pub(super) const REPLY: Duration = Duration::from_millis(500);

/// The pause before a request is repeated.
pub(super) const PAUSE: Duration = Duration::from_millis(50);

/// The time after which an owner answers that an object is pending.
pub(super) const WAIT: Duration = Duration::from_secs(1);

/// The configuration of a worker.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address by which the others reach it.
    pub name: String,
    /// The address of the control store.
    pub control: String,
    /// The functions, the same at all workers.
    pub functions: Functions,
    /// The number of tasks that it executes at the same time. Those that wait for a value do not count.
    pub slots: usize,
    /// Values of at most this length are sent to the owner. Others stay where they were computed.
    pub small: usize,
    /// The time for which a request occupies the worker, which handles one at a time. Zero except in experiments.
    pub work: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the configuration of a worker at port 7000 that executes two tasks at the same time.
    pub fn new(name: String, control: String, functions: Functions) -> Config {
        let (address, bugs, probe) = (":7000".into(), Bugs::NONE, Probe::disabled());
        Config { address, name, control, functions, slots: 2, small: 100, work: Duration::ZERO, bugs, probe }
    }
}

/// A running worker.
pub(super) struct Worker {
    pub(super) config: Config,
    pub(super) id: WorkerId,
    pub(super) table: RefCell<Table>,
    pub(super) effects: RefCell<Vec<Effect>>,
    /// Wakes the task that carries out effects.
    pub(super) has_effects: Notify,
    /// Wakes the tasks that wait for a value.
    pub(super) changed: Notify,
    pub(super) executors: RefCell<Vec<WorkerId>>,
    /// The workers that have not answered a request yet.
    pub(super) awaited: RefCell<Vec<Weak<WorkerId>>>,
    /// Workers that were heard of after they had failed, until the control store knows it.
    survivors: RefCell<BTreeSet<WorkerId>>,
    /// The number of tasks that do not wait.
    pub(super) running: Cell<isize>,
    pub(super) tasks: RefCell<BTreeMap<ObjectId, (u64, JoinHandle<()>)>>,
    has_ended: Cell<bool>,
    /// When the worker has done the requests that have arrived.
    busy: Cell<Instant>,
}

/// Runs a worker until it fails. It never returns `Ok`.
///
/// # Errors
/// If its port fails, or if the control store has taken it for failed. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let (worker, server) = Worker::bind(config).await?;
        Err(ServerError::port(&address, worker.live(server).await))
    })
}

/// Starts a worker beside the caller, which creates tasks with the returned context.
///
/// # Errors
/// If its port cannot be opened.
pub async fn start(config: Config) -> Result<Context, ServerError> {
    let (worker, server) = Worker::bind(config).await?;
    drop(spawn(worker.clone().live(server)));
    Ok(Context(worker))
}

impl Context {
    /// Returns the worker that runs the function.
    pub fn worker(&self) -> &WorkerId {
        &self.0.id
    }

    /// Returns whether the worker has failed. Its objects are then lost.
    pub fn has_ended(&self) -> bool {
        self.0.has_ended.get()
    }
}

impl Worker {
    async fn bind(config: Config) -> Result<(Rc<Worker>, Server), ServerError> {
        let address = &config.address;
        let mut server =
            Server::bind(address).await.map_err(|error| ServerError::port(address, Err(error)))?;
        let id = WorkerId { address: config.name.clone(), number: random_u64() };
        let worker = Rc::new(Worker {
            table: RefCell::new(Table::new(id.clone(), config.bugs)),
            config,
            id,
            effects: RefCell::default(),
            has_effects: Notify::new(),
            changed: Notify::new(),
            executors: RefCell::default(),
            awaited: RefCell::default(),
            survivors: RefCell::default(),
            running: Cell::default(),
            tasks: RefCell::default(),
            has_ended: Cell::default(),
            busy: Cell::new(Instant::now()),
        });
        worker.config.probe.observe(|| Observation::Started(worker.id.clone()));
        worker.serve(&mut server);
        Ok((worker, server))
    }

    fn serve(self: &Rc<Self>, server: &mut Server) {
        on(server, self, async |worker, request: Execute| worker.execute(request));
        on(server, self, async |worker, request: Finish| worker.finish(request).await);
        on(server, self, async |worker, request: Locate| worker.locate(&request.object).await);
        on(server, self, async |worker, request: Fetch| {
            worker.table.borrow().computed(&request.object).map(|(_, value)| value.clone())
        });
        on(server, self, async |worker, request: ReportMissing| {
            worker.miss(&request.object, &request.executor);
        });
        on(server, self, async |worker, request: Borrow| worker.change(|table| table.lend(request)));
        on(server, self, async |worker, Free { object, attempt }| worker.free(&object, attempt));
    }

    /// Serves requests until the port fails or the control store has taken this worker for failed.
    async fn live(self: Rc<Self>, server: Server) -> std::io::Result<()> {
        let ended = select! {
            closed = server.serve() => closed,
            () = self.report() => Err(std::io::Error::other("the control store has taken this worker for failed")),
            () = self.carry_out() => Ok(()),
        };
        self.has_ended.set(true);
        // Its tasks belong to a worker that exists no longer.
        self.tasks.take().into_values().for_each(|(_, task)| task.abort());
        ended
    }

    /// Sends heartbeats until the control store has taken this worker for failed.
    async fn report(&self) {
        loop {
            let (executes, known) = (self.config.slots > 0, self.known().into_iter().collect());
            let failed = self.survivors.borrow().iter().cloned().collect();
            let heartbeat = Heartbeat { worker: self.id.clone(), executes, known, failed };
            if let Ok(Members { executors, failed }) =
                rpc::call(&*self.config.control, &heartbeat, REPLY).await
            {
                if failed.contains(&self.id) {
                    return;
                }
                self.survivors.borrow_mut().retain(|worker| !heartbeat.failed.contains(worker));
                executors.iter().for_each(|worker| self.hear_of(worker));
                *self.executors.borrow_mut() = executors;
                failed.iter().for_each(|worker| self.fail(worker));
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Notes that a worker runs. If it has failed, it gets no answers from this one, and must be told to end.
    pub(super) fn hear_of(&self, worker: &WorkerId) {
        if self.table.borrow().has_failed(worker) {
            self.survivors.borrow_mut().insert(worker.clone());
        }
    }

    /// Returns the workers of whose failure this one must learn: also the owners of its tasks, and those that do not answer.
    fn known(&self) -> BTreeSet<WorkerId> {
        let mut known: BTreeSet<WorkerId> = self.table.borrow().known().into_iter().collect();
        known.extend(self.tasks.borrow().keys().map(|object| object.owner.clone()));
        self.awaited.borrow_mut().retain(|worker| worker.strong_count() > 0);
        known.extend(self.awaited.borrow().iter().filter_map(Weak::upgrade).map(Rc::unwrap_or_clone));
        known
    }

    /// Notes that another worker has failed, and gives up its tasks.
    fn fail(&self, worker: &WorkerId) {
        self.change(|table| table.fail(worker));
        let tasks = self.tasks.borrow();
        let orphans: Vec<ObjectId> = tasks.keys().filter(|object| object.owner == *worker).cloned().collect();
        drop(tasks);
        orphans.iter().for_each(|object| self.free(object, u64::MAX));
    }

    /// Gives up the task of an object and forgets its value, if they are of this attempt or an earlier one.
    fn free(&self, object: &ObjectId, attempt: u64) {
        let is_needless = |(begun, _): &(u64, _)| *begun <= attempt;
        if self.tasks.borrow().get(object).is_some_and(is_needless) {
            let task = self.tasks.borrow_mut().remove(object);
            task.into_iter().for_each(|(_, task)| task.abort());
        }
        self.change(|table| table.forget(object, attempt));
    }

    /// Returns whether a worker has failed. This one has if it has ended.
    pub(super) fn has_failed(&self, worker: &WorkerId) -> bool {
        self.has_ended.get() || self.table.borrow().has_failed(worker)
    }

    /// Changes the table, and carries out what follows.
    pub(super) fn change<T>(&self, act: impl FnOnce(&mut Table) -> T) -> T {
        let (result, effects, freed) = {
            let mut table = self.table.borrow_mut();
            (act(&mut table), table.take_effects(), table.take_freed())
        };
        let probe = &self.config.probe;
        for effect in &effects {
            if let Effect::Return(Borrow { object, .. }) = effect {
                probe.observe(|| Observation::refers(&self.id, object, false));
            }
        }
        for object in freed {
            probe.observe(|| Observation::Freed(object));
        }
        self.observe_size();
        if !effects.is_empty() {
            self.effects.borrow_mut().extend(effects);
            self.has_effects.notify_one();
        }
        result
    }

    /// Changes the number of tasks that do not wait.
    pub(super) fn count(&self, change: isize) {
        self.running.set(self.running.get() + change);
        self.observe_size();
    }

    /// Reports how much the worker keeps: nothing if no program runs.
    pub(super) fn observe_size(&self) {
        let size =
            || self.table.borrow().size() + self.tasks.borrow().len() + self.running.get().unsigned_abs();
        self.config.probe.observe(|| Observation::Size(self.id.clone(), size()));
    }

    /// Returns where the value of an object of this worker is. If it is pending, waits for a while.
    pub(super) async fn locate(&self, object: &ObjectId) -> Location {
        if object.owner != self.id {
            return Location::Unknown;
        }
        let located = async {
            loop {
                let changed = self.changed.notified();
                match self.change(|table| table.locate(object.number)) {
                    Location::Pending => changed.await,
                    location => return location,
                }
            }
        };
        timeout(WAIT, located).await.unwrap_or(Location::Pending)
    }

    pub(super) fn miss(&self, object: &ObjectId, executor: &WorkerId) {
        if object.owner == self.id {
            self.change(|table| table.miss(object.number, executor));
        }
    }
}

/// Lets a worker answer requests of one type.
fn on<R: Request>(
    server: &mut Server,
    worker: &Rc<Worker>,
    answer: impl AsyncFn(Rc<Worker>, R) -> R::Reply + Copy + 'static,
) {
    let worker = worker.clone();
    server.on(move |_, request: R| {
        let worker = worker.clone();
        async move {
            if !worker.config.work.is_zero() {
                worker.busy.set(worker.busy.get().max(Instant::now()) + worker.config.work);
                sleep_until(worker.busy.get()).await;
            }
            answer(worker, request).await
        }
    });
}
