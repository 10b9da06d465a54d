//! Libraries without a server: the user's functions run in the process of a node, against its handle.
#![expect(
    clippy::disallowed_types,
    reason = "the threads of processes take turns, so the lock is never contended"
)]

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::mem::ManuallyDrop;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use stormglass_sim::time::timeout;
use stormglass_sim::{NodeId, World, guard};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

use super::{Change, Cluster, Membership, OpError, Remote, Workload};
use crate::Stage;

/// The interval at which a caller looks whether the process has died.
const POLL: Duration = Duration::from_millis(50);

type Job<H> = Box<dyn FnOnce(&H) + Send>;

/// The queue of a process whose handle is open.
struct Inbox<H> {
    /// The number of the node's start.
    start: u64,
    /// The number of operations that have begun in this process and have not returned.
    operations: Arc<AtomicU64>,
    /// It is never dropped, because that would wake the runtime of a process that may have crashed.
    jobs: ManuallyDrop<mpsc::UnboundedSender<Job<H>>>,
}

/// The latest queue of each server, by its number.
struct Inboxes<H>(Mutex<BTreeMap<u64, Arc<Inbox<H>>>>);

impl<H> Inboxes<H> {
    /// Calls `act` as code of the simulator, so that a thread is neither preempted nor crashed while it has the lock.
    fn with<R>(&self, act: impl FnOnce(&mut BTreeMap<u64, Arc<Inbox<H>>>) -> R) -> R {
        guard::unguarded(|| act(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

/// Marks a [`Cluster`] whose functions get a handle of the type `H`. [`Cluster::embedded`] creates one.
pub struct Embedded<H> {
    stage: Stage,
    nodes: Vec<NodeId>,
    inboxes: Arc<Inboxes<H>>,
}

impl<H> Clone for Embedded<H> {
    fn clone(&self) -> Self {
        Embedded { stage: self.stage.clone(), nodes: self.nodes.clone(), inboxes: self.inboxes.clone() }
    }
}

impl Cluster {
    /// Starts `count` linked processes for a library that has no server. At every start, `open` gets the number of the
    /// node and returns a handle, such as an open database. They become the first group.
    ///
    /// The functions of `run`, `setup`, `action` and so on then run in that process, and get the handle. Each call has a
    /// thread of its own, so it may block. If the process dies during an operation, the outcome is unknown.
    #[track_caller]
    pub fn embedded<H: Send + Sync + 'static>(
        self,
        name: &str,
        count: u64,
        open: impl AsyncFn(u64) -> Result<H, OpError> + Send + Sync + 'static,
    ) -> Cluster<Embedded<H>> {
        let (open, inboxes) = (Arc::new(open), Arc::new(Inboxes(Mutex::default())));
        let (group, shared) = (name.to_owned(), inboxes.clone());
        let mut cluster = self.processes(name, count, move |number| {
            let (open, inboxes, host) = (open.clone(), shared.clone(), format!("{group}{number}"));
            async move {
                let handle = open(number).await.map_err(|error| match error {
                    OpError::Other(why) => why,
                    other => format!("`open` returned {other:?}"),
                })?;
                serve(Arc::new(handle), &host, number, &inboxes).await;
                Ok::<(), String>(())
            }
        });
        cluster.groups.rotate_right(1);
        let access =
            Embedded { stage: cluster.stage.clone(), nodes: cluster.groups[0].nodes.clone(), inboxes };
        cluster.with_access(access)
    }
}

async fn serve<H: Send + Sync + 'static>(handle: Arc<H>, host: &str, number: u64, inboxes: &Inboxes<H>) {
    let (jobs, mut queue) = mpsc::unbounded_channel::<Job<H>>();
    inboxes.with(|inboxes| {
        let world = World::of_this_thread();
        let start = world.starts(world.id(host).expect("the node of this process exists"));
        inboxes.insert(
            number,
            Arc::new(Inbox { start, operations: Arc::default(), jobs: ManuallyDrop::new(jobs) }),
        );
    });
    while let Some(job) = queue.recv().await {
        let handle = handle.clone();
        drop(tokio::task::spawn_blocking(move || job(&handle)));
    }
}

impl<H: Send + Sync + 'static> Cluster<Embedded<H>> {
    /// Prepares the system before the first operation. `step` is tried on one node after the other, until it succeeds.
    pub fn setup(self, step: impl AsyncFn(&H) -> Result<(), OpError> + Send + Sync + 'static) -> Self {
        let step = self.access.clone().remote(async move |handle: &H, ()| step(handle).await);
        self.with_setup(async move |server| step(server, ()).await)
    }

    /// Adds work that an operator may start at any time, such as a compaction. It follows the rules for a remote action.
    pub fn action(
        self,
        name: &str,
        action: impl AsyncFn(&H) -> Result<(), OpError> + Send + Sync + 'static,
    ) -> Self {
        let action = self.access.clone().remote(async move |handle: &H, ()| action(handle).await);
        self.with_action(name, async move |server| action(server, ()).await)
    }

    /// Lets the nodes leave and join during the storm. `change` gets the handle of one member after the other. It must
    /// return `Ok` only when the change is committed, and also if an earlier attempt has already made it.
    pub fn membership(
        self,
        rules: Membership,
        change: impl AsyncFn(&H, Change) -> Result<(), OpError> + Send + Sync + 'static,
    ) -> Self {
        let change = self.access.clone().remote(change);
        self.with_membership(rules, change)
    }

    /// Adds a check that `state` comes to return the same on all nodes after the final reads.
    pub fn converges<T: PartialEq + Debug + Send + 'static>(
        self,
        state: impl AsyncFn(&H) -> Result<T, OpError> + Send + Sync + 'static,
    ) -> Self {
        let state = self.access.clone().remote(async move |handle: &H, ()| state(handle).await);
        self.with_state(async move |server| state(server, ()).await)
    }

    /// Runs the test. `call` performs one operation with the handle of a node.
    pub async fn run<Op: Clone + Send + 'static, Reply: Send + 'static>(
        self,
        workload: Workload<Op, Reply>,
        call: impl AsyncFn(&H, Op) -> Result<Reply, OpError> + Send + Sync + 'static,
    ) {
        let call = Arc::new(async move |handle: &H, Counted { op, operations }| {
            let _running = Running::begin(operations);
            call(handle, op).await
        });
        let (access, observer) = (self.access.clone(), self.access.clone());
        let opener = access.clone();
        // A session ends with its process.
        let connect = async move |server| opener.connect(server);
        let call = async move |link: &mut Link<H>, op| {
            access.call(link, call.clone(), Counted { op, operations: link.inbox.operations.clone() }).await
        };
        let pending_call = Rc::new(move || observer.pending_call());
        let cluster = Cluster { keeps_sessions: false, pending_call, ..self.with_access(Remote) };
        cluster.run_with(workload, connect, call).await;
    }
}

/// An operation, with the count of those that run in its process.
struct Counted<Op> {
    op: Op,
    operations: Arc<AtomicU64>,
}

/// Counts an operation until it returns or panics.
struct Running(Arc<AtomicU64>);

impl Running {
    fn begin(operations: Arc<AtomicU64>) -> Running {
        operations.fetch_add(1, Relaxed);
        Running(operations)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// The way to one process.
struct Link<H> {
    node: NodeId,
    inbox: Arc<Inbox<H>>,
}

impl<H> Link<H> {
    fn is_alive(&self, world: World) -> bool {
        world.is_up(self.node) && world.starts(self.node) == self.inbox.start
    }
}

impl<H: Send + Sync + 'static> Embedded<H> {
    /// Turns a function of a handle into one of a server's number.
    fn remote<A: Send + 'static, T: Send + 'static>(
        self,
        function: impl AsyncFn(&H, A) -> Result<T, OpError> + Send + Sync + 'static,
    ) -> impl AsyncFn(u64, A) -> Result<T, OpError> + 'static {
        let function = Arc::new(function);
        async move |server, argument| self.call(&self.connect(server)?, function.clone(), argument).await
    }

    fn pending_call(&self) -> Option<NodeId> {
        let mut links = (1..=self.nodes.len() as u64).filter_map(|server| self.connect(server).ok());
        links.find(|link| link.inbox.operations.load(Relaxed) > 0).map(|link| link.node)
    }

    fn connect(&self, server: u64) -> Result<Link<H>, OpError> {
        let inbox = self.inboxes.with(|inboxes| inboxes.get(&server).cloned());
        let link = inbox.map(|inbox| Link { node: self.nodes[server as usize - 1], inbox });
        Ok(link
            .filter(|link| link.is_alive(self.stage.world()))
            .ok_or("it is down, or `open` has not returned")?)
    }

    async fn call<A: Send + 'static, T: Send + 'static>(
        &self,
        link: &Link<H>,
        function: Arc<impl AsyncFn(&H, A) -> Result<T, OpError> + Send + Sync + 'static>,
        argument: A,
    ) -> Result<T, OpError> {
        let (world, node) = (self.stage.world(), link.node);
        let (called_at, (sender, mut reply)) = (world.now(), oneshot::channel());
        let job: Job<H> =
            Box::new(move |handle| _ = sender.send(Handle::current().block_on(function(handle, argument))));
        if !link.is_alive(world) || link.inbox.jobs.send(job).is_err() {
            return Err(OpError::Refused);
        }
        let result = loop {
            match timeout(POLL, &mut reply).await {
                Ok(result) => break result.unwrap_or(Err(OpError::Unknown)),
                Err(_) if link.is_alive(world) => {}
                Err(_) => return Err("the process has died during the call".into()),
            }
        };
        match result {
            Ok(_) => self.stage.note_ready(node, called_at),
            // Many storage engines fail all work after a disk error, until they are opened again.
            Err(OpError::Other(_) | OpError::Unknown)
                if link.is_alive(world)
                    && world.had_disk_fault(node)
                    && self.stage.fault_of(node).is_none() =>
            {
                super::run::restart(world, node);
            }
            Err(_) => {}
        }
        result
    }
}
