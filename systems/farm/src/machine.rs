//! The process of a machine. Here is what all its parts share, and one-sided access to its memory.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::requests;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::sync::Notify;
use stormglass_sim::task::spawn;
use stormglass_sim::time::{Instant, sleep, timeout};

use crate::bugs::{Bug, Bugs};
use crate::message::{
    Configuration, Decide, Execute, Executed, Found, Lease, LockReply, NeedRecovery, NewConfig,
    NewConfigCommit, Object, Probe, Probed, Read, ReadRegion, Recover, RegionLog, RenewLease,
    ReplicateTxState, RequestVote, TruncateRecovery, Vote, Write,
};
use crate::protocol::{Change, Coordinator, Leases, LockResult, Memory};
use crate::spec::{self, Observation};

pub use stormglass_base::server_error::ServerError;

requests! {
    Execute -> Executed;
    Read -> Option<Found>;
    Write -> ();
    LockReply -> ();
    RenewLease -> Lease;
    Probe -> Option<Probed>;
    NewConfig -> ();
    NewConfigCommit -> ();
    NeedRecovery -> RegionLog;
    ReplicateTxState -> ();
    Recover -> ();
    RequestVote -> Vote;
    Decide -> ();
    TruncateRecovery -> ();
    ReadRegion -> Vec<(String, Object)>;
}

/// The configuration of a machine.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index in `machines`.
    pub index: u32,
    /// The addresses of all machines that there can be, in the same order at each.
    pub machines: Vec<String>,
    /// The addresses of the configuration service.
    pub config_service: Vec<String>,
    /// The number of regions.
    pub regions: u32,
    /// The number of replicas of each region, which are called f + 1 in the paper.
    pub replicas: usize,
    /// The length of a lease.
    pub lease: Duration,
    /// How long the processor may take before it looks at the logs.
    pub poll: Duration,
    /// The number of objects that a new backup reads at once.
    pub block: usize,
    /// The directory of the memory's image, created if necessary.
    pub directory: PathBuf,
    /// The image is written again after this many bytes of changes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// Whether a battery saves the memory when the power fails. Without one each change is forced to disk.
    pub has_battery: bool,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: spec::Probe,
}

impl Default for Config {
    /// Port 7000, a configuration service at `config1:7000`, eight regions with two replicas, leases of
    /// 200 ms, directory `farm`, a new image after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            index: 0,
            machines: Vec::new(),
            config_service: vec!["config1:7000".into()],
            regions: 8,
            replicas: 2,
            lease: Duration::from_millis(200),
            poll: Duration::ZERO,
            block: 64,
            directory: "farm".into(),
            compact_after: 1 << 20,
            has_battery: true,
            bugs: Bugs::NONE,
            probe: spec::Probe::disabled(),
        }
    }
}

/// Runs a machine until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let memory = Rc::new(RefCell::new(Memory::new(config.index, config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &memory).await?;
        config.probe.observe(|| Observation::Started { machine: config.index, memory: memory.clone() });
        let machine = Rc::new(Machine {
            boot: random_u64(),
            memory,
            journal,
            changed: Notify::new(),
            start: Instant::now(),
            leases: RefCell::new(Leases::new(config.lease, config.bugs)),
            coordinator: RefCell::new(Coordinator::new(config.index)),
            recovery: RefCell::default(),
            is_over: Cell::new(false),
            config,
        });
        machine.serve(&mut server);
        let ended = select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = machine.execute_logs() => match never {},
            never = machine.truncate_logs() => match never {},
            never = machine.keep_lease() => match never {},
        };
        // Its tasks may go on, beside those of the next machine in this process.
        machine.is_over.set(true);
        ended
    })
}

/// A running machine.
pub(super) struct Machine {
    pub(super) config: Config,
    /// A number that tells this process from earlier ones of the machine.
    pub(super) boot: u64,
    pub(super) memory: Rc<RefCell<Memory>>,
    journal: Journal<Change>,
    /// Wakes the tasks that wait for a change.
    changed: Notify,
    start: Instant,
    pub(super) leases: RefCell<Leases>,
    pub(super) coordinator: RefCell<Coordinator>,
    pub(super) recovery: RefCell<crate::recovery::Progress>,
    is_over: Cell<bool>,
}

impl Machine {
    fn serve(self: &Rc<Self>, server: &mut Server) {
        self.on(server, Machine::execute);
        self.on(server, Machine::read);
        self.on(server, Machine::write);
        self.on(server, Machine::lock_reply);
        self.on(server, Machine::renew_lease);
        self.on(server, Machine::probe);
        self.on(server, Machine::new_config);
        self.on(server, Machine::new_config_commit);
        self.on_begun(server, |request| request.config, Machine::need_recovery);
        self.on_begun(server, |request| request.config, Machine::replicate_tx_state);
        self.on_begun(server, |request| request.config, Machine::recover);
        self.on_begun(server, |request| request.config, Machine::request_vote);
        self.on_begun(server, |request| request.config, Machine::decide);
        self.on_begun(server, |request| request.config, Machine::truncate_recovery);
        self.on_begun(server, |request| request.config, Machine::read_region);
    }

    /// Lets the machine answer requests of one type.
    fn on<R: Request, F>(
        self: &Rc<Self>,
        server: &mut Server,
        handle: impl Fn(Rc<Machine>, R) -> F + Copy + 'static,
    ) where
        F: Future<Output = Option<R::Reply>> + 'static,
    {
        let machine = self.clone();
        server.on_maybe(move |_, request| {
            let machine = machine.clone();
            async move { if machine.is_over.get() { None } else { handle(machine, request).await } }
        });
    }

    /// Lets the machine answer requests of one type that belong to a configuration: not before it works in this one, and not
    /// before what it says is certain to survive.
    fn on_begun<R: Request, F>(
        self: &Rc<Self>,
        server: &mut Server,
        config: fn(&R) -> u64,
        handle: fn(Rc<Machine>, R) -> F,
    ) where
        F: Future<Output = Option<R::Reply>> + 'static,
    {
        self.on(server, move |machine, request| async move {
            machine.begun(config(&request)).await?;
            let reply = handle(machine.clone(), request).await;
            machine.stored().await?;
            reply
        });
    }

    /// Starts a task that belongs to this machine.
    pub(super) fn spawn<F: Future<Output = ()> + 'static>(
        self: &Rc<Self>,
        task: impl FnOnce(Rc<Machine>) -> F,
    ) {
        drop(spawn(task(self.clone())));
    }

    /// Returns the time since the process started.
    pub(super) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Returns the configuration that this machine knows.
    pub(super) fn configuration(&self) -> Configuration {
        self.memory.borrow().configuration().clone()
    }

    /// Returns whether the machine still works in this configuration.
    pub(super) fn is_in(&self, config: u64) -> bool {
        let current = self.memory.borrow().configuration().id;
        !self.is_over.get() && (config == current || self.config.bugs.has(Bug::AcceptsLateAcks))
    }

    /// Returns whether the machine certainly belongs to the current configuration.
    pub(super) fn is_member(&self) -> bool {
        let memory = self.memory.borrow();
        let me = (self.config.index, self.boot);
        self.leases.borrow().is_valid(memory.configuration(), me, self.now())
    }

    /// Changes the memory. The change is written to disk later, in order.
    pub(super) fn change(&self, change: Change) -> Option<LockResult> {
        self.journal.append(vec![change.clone()]);
        let (applied, executing) = self.memory.borrow_mut().change(change);
        let config = self.memory.borrow().configuration().id;
        for applied in applied {
            self.config.probe.observe(|| Observation::Applied {
                machine: self.config.index,
                applied,
                config,
            });
        }
        self.notify();
        executing
    }

    /// Wakes the tasks that wait in [`until`](Machine::until).
    pub(super) fn notify(&self) {
        self.changed.notify_waiters();
    }

    /// Waits until all changes survive what the memory has to survive. Returns `None` if the machine has ended.
    pub(super) async fn stored(&self) -> Option<()> {
        if self.config.has_battery {
            self.journal.write(Vec::new()).await
        } else {
            self.journal.force(Vec::new()).await
        }
    }

    /// Waits until `ask` returns a value, and returns it.
    pub(super) async fn until<T>(&self, ask: impl Fn() -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            match ask() {
                Some(answer) => return answer,
                None => changed.await,
            }
        }
    }

    /// Sends a message once.
    pub(super) async fn call<R: Request>(&self, to: u32, message: &R) -> Option<R::Reply> {
        let address = self.config.machines.get(to as usize)?.as_str();
        rpc::call(address, message, self.config.lease).await.ok()
    }

    /// Sends a message until it is answered. Returns `None` if the configuration is another then.
    pub(super) async fn deliver<R: Request>(&self, config: u64, to: u32, message: &R) -> Option<R::Reply> {
        while self.is_in(config) {
            if let Some(reply) = self.call(to, message).await {
                return self.is_in(config).then_some(reply);
            }
            sleep(self.config.lease / 10).await;
        }
        None
    }

    /// Sends a message to several machines until all have answered. Returns `None` if the configuration is another then.
    pub(super) async fn deliver_all<R: Request>(
        &self,
        config: u64,
        to: impl IntoIterator<Item = u32>,
        message: &R,
    ) -> Option<Vec<R::Reply>> {
        let replies = to.into_iter().map(|to| self.deliver(config, to, message));
        join_all(replies).await.into_iter().collect()
    }

    /// One-sided: the processor takes no part.
    async fn read(self: Rc<Self>, Read { key }: Read) -> Option<Option<Found>> {
        Some(self.memory.borrow().read(&key))
    }

    /// One-sided: the processor takes no part.
    async fn write(self: Rc<Self>, write: Write) -> Option<()> {
        let seen = (self.config.index, write.config, write.record.clone());
        self.change(Change::Write(write));
        self.stored().await?;
        let (machine, config, record) = seen;
        if config >= self.memory.borrow().drained() {
            self.config.probe.observe(|| Observation::Written { machine, record });
        }
        Some(())
    }

    /// Executes the records that other machines write to the logs of this one.
    async fn execute_logs(self: &Rc<Self>) -> Infallible {
        loop {
            let ready =
                self.until(|| Some(self.memory.borrow().ready()).filter(|ready| !ready.is_empty())).await;
            // A record must not take effect before it is certain to survive.
            if !matches!(timeout(self.config.lease, self.stored()).await, Ok(Some(()))) {
                sleep(self.config.lease / 10).await;
                continue;
            }
            sleep(self.config.poll).await;
            let executed: Vec<LockResult> =
                ready.into_iter().filter_map(|from| self.change(Change::Execute(from))).collect();
            if !executed.is_empty() {
                self.spawn(|machine| async move { machine.reply_locks(executed).await });
            }
        }
    }

    /// Tells coordinators whether their transactions have the locks.
    async fn reply_locks(&self, executed: Vec<LockResult>) {
        if self.stored().await.is_some() {
            let machine = self.config.index;
            join_all(executed.into_iter().map(|LockResult { tid, is_locked }| async move {
                self.deliver(tid.config, tid.machine, &LockReply { tid, machine, is_locked }).await
            }))
            .await;
        }
    }
}
