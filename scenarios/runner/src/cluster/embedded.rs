//! Libraries without a server: the user's functions run in the process of a node, against its handle.
//! A Rust test chooses this with `Cluster::embedded`. This file is the caller's side: it puts each call into the queue
//! of the process, its *inbox*, and waits for the reply. `library.rs` is the side of the process.

use std::fmt::Debug;
use std::future::pending;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::{Either, select};
use stormglass_sim::time::timeout;
use stormglass_sim::{NodeId, World, guard};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::caller::{CallError, UserFunctions};
use super::library::{CallQueue, Library, LibraryCall};
use super::{Change, Cluster, ConnectionMode, Membership, OpError, Remote, Workload};
use crate::outcome::Remark;
use crate::weather::Kind;
use crate::{Stage, Weather};

/// The interval at which a caller looks whether the process has died.
const POLL: Duration = Duration::from_millis(50);

/// The faults that cannot affect a node without any peer.
const NETWORK_FAULTS: [Kind; 4] = [Kind::Links, Kind::Partitions, Kind::Resets, Kind::Delays];

/// Marks a [`Cluster`] whose functions get a handle of the type `H`. [`Cluster::embedded`] creates one.
pub struct Embedded<H> {
    stage: Stage,
    nodes: Vec<NodeId>,
    library: Arc<Library<H>>,
}

impl<H> Clone for Embedded<H> {
    fn clone(&self) -> Self {
        Embedded { stage: self.stage.clone(), nodes: self.nodes.clone(), library: self.library.clone() }
    }
}

impl Cluster {
    /// Starts `count` linked processes for a library that has no server. At every start, `open` gets the number of the
    /// node and returns a handle, such as an open database. They become the first group.
    ///
    /// The functions of `run`, `setup`, `action` and so on then run in that process, and get the handle. Each call has
    /// a thread of its own, so it may block. If the process dies during an operation, the outcome is unknown. A
    /// [graceful restart](Kind::Restarts) waits for the calls, and then drops or [closes](Cluster::close) the handle.
    /// The tokio runtime then shuts down, so a thread that still uses its timers panics.
    ///
    /// All these functions return an [`OpError`], to which `?` converts any other error. So write `Ok(open()?)`.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::fs::File;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.embedded("n", 1, async |_| Ok(File::options().create(true).append(true).open("log")?));
    /// # }
    /// ```
    #[track_caller]
    pub fn embedded<H: Send + Sync + 'static>(
        self,
        name: &str,
        count: u64,
        open: impl AsyncFn(u64) -> Result<H, OpError> + Send + Sync + 'static,
    ) -> Cluster<Embedded<H>> {
        let (open, library) = (Arc::new(open), Arc::new(Library::new()));
        let (group, shared) = (name.to_owned(), library.clone());
        let mut cluster = self.processes(name, count, move |number| {
            let (open, library, host) = (open.clone(), shared.clone(), format!("{group}{number}"));
            async move { library.serve(&host, number, open(number)).await }
        });
        if count == 1 && cluster.groups.len() == 1 {
            cluster.stage.world().count_as_one_process();
        }
        // Move the new group to the front, since clients talk to the first.
        cluster.groups.rotate_right(1);
        let access =
            Embedded { stage: cluster.stage.clone(), nodes: cluster.groups[0].nodes.clone(), library };
        cluster.stage.context().faults.add_libraries(&access.nodes);
        cluster.with_access(access)
    }
}

impl<H: Send + Sync + 'static> Cluster<Embedded<H>> {
    /// Sets how a graceful stop closes the handle, and adds [`Kind::Restarts`] to the faults. An error fails the run.
    /// The process is killed if its calls and `close` take more than ten seconds.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::fs::File;
    /// # async fn test(cluster: Cluster<Embedded<File>>) {
    /// let cluster = cluster.close(async |log| Ok(log.sync_all()?));
    /// # }
    /// ```
    #[track_caller]
    pub fn close(self, close: impl AsyncFn(H) -> Result<(), OpError> + Send + Sync + 'static) -> Self {
        let close = Box::new(move |handle| Handle::current().block_on(close(handle)));
        assert!(self.access.library.close.set(close).is_ok(), "a cluster test has only one `close`");
        self
    }

    /// Prepares the system before the first operation. `step` is tried on one node after the other, until it succeeds.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::fs::File;
    /// # async fn test(cluster: Cluster<Embedded<File>>) {
    /// let cluster = cluster.setup(async |log| Ok(log.set_len(0)?));
    /// # }
    /// ```
    pub fn setup(self, step: impl AsyncFn(&H) -> Result<(), OpError> + Send + Sync + 'static) -> Self {
        let step = self.access.clone().remote(async move |handle: &H, ()| step(handle).await);
        self.with_setup(async move |server| step(server, ()).await)
    }

    /// Adds work that an operator may start at any time, such as a compaction. It follows the rules for a remote
    /// action.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::fs::File;
    /// # async fn test(cluster: Cluster<Embedded<File>>) {
    /// let cluster = cluster.action("sync", async |log| Ok(log.sync_data()?));
    /// # }
    /// ```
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
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::fs::File as Node;
    /// # async fn test(cluster: Cluster<Embedded<Node>>) {
    /// # async fn reconfigure(node: &Node, change: Change) -> Result<(), OpError> { Ok(()) }
    /// let cluster = cluster.membership(Membership::default(), async |node, change| reconfigure(node, change).await);
    /// # }
    /// ```
    pub fn membership(
        self,
        rules: Membership,
        change: impl AsyncFn(&H, Change) -> Result<(), OpError> + Send + Sync + 'static,
    ) -> Self {
        let change = self.access.clone().remote(change);
        self.with_membership(rules, change)
    }

    /// Adds a check that `state` comes to return the same on all nodes after the final reads.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::fs::File;
    /// # async fn test(cluster: Cluster<Embedded<File>>) {
    /// let cluster = cluster.converges(async |log| Ok(log.metadata()?.len()));
    /// # }
    /// ```
    pub fn converges<T: PartialEq + Debug + Send + 'static>(
        self,
        state: impl AsyncFn(&H) -> Result<T, OpError> + Send + Sync + 'static,
    ) -> Self {
        let state = self.access.clone().remote(async move |handle: &H, ()| state(handle).await);
        self.with_state(async move |server| state(server, ()).await)
    }

    /// Runs the test. `call` performs one operation with the handle of a node.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::{collections::BTreeMap, sync::Mutex};
    /// # async fn test(cluster: Cluster<Embedded<Mutex<BTreeMap<String, String>>>>) {
    /// let run = cluster.run(Workload::kv(), async |map, op| match op {
    ///     KvOp::Get { key } => Ok(map.lock()?.get(&key).cloned()),
    ///     KvOp::Put { key, value } => Ok(map.lock()?.insert(key, value)),
    /// });
    /// run.await;
    /// # }
    /// ```
    pub async fn run<Op: Clone + Send + 'static, Reply: Send + 'static>(
        self,
        workload: Workload<Op, Reply>,
        call: impl AsyncFn(&H, Op) -> Result<Reply, OpError> + Send + Sync + 'static,
    ) {
        let call = Arc::new(async move |handle: &H, CountedOp { op, operations }| {
            let _running = RunningOp::begin(operations);
            call(handle, op).await
        });
        let (access, observer, opener) = (self.access.clone(), self.access.clone(), self.access.clone());
        // A session ends with its process.
        let connect = async move |server| opener.connect(server);
        let call = async move |link: &mut LibraryLink<H>, op| {
            let op = CountedOp { op, operations: link.inbox.operations.clone() };
            let is_cancellable = access.stage.context().faults.abandons_calls();
            access.call(link, call.clone(), op, is_cancellable).await
        };
        let pending_call = Rc::new(move || observer.pending_call());
        let has_peers = self.stage.world().all_nodes().count() > 1;
        let connections = if has_peers { ConnectionMode::Stateless } else { ConnectionMode::LoneLibrary };
        let weather = self.effective_weather(has_peers);
        let cluster = Cluster { connections, weather, pending_call, ..self.with_access(Remote) };
        let keeps_sessions = false;
        super::run::run(cluster, workload.erased(), UserFunctions::new(connect, call, keeps_sessions)).await;
    }

    /// Adds graceful restarts if the test has a `close`, and removes network faults if there is only one node.
    fn effective_weather(&self, has_peers: bool) -> Weather {
        let closes = self.access.library.close.get().is_some();
        let weather = if closes { self.weather.with(Kind::Restarts) } else { self.weather };
        let local = NETWORK_FAULTS.into_iter().fold(weather, Weather::without);
        // If only faults of the network were asked for, they stay, so that the result says that nothing was tested.
        if !has_peers && local.has_faults() { local } else { weather }
    }
}

/// An operation, with the count of those that run in its process.
struct CountedOp<Op> {
    op: Op,
    operations: Arc<AtomicU64>,
}

/// Counts an operation until it returns or panics.
struct RunningOp(Arc<AtomicU64>);

impl RunningOp {
    fn begin(operations: Arc<AtomicU64>) -> Self {
        operations.fetch_add(1, Relaxed);
        Self(operations)
    }
}

impl Drop for RunningOp {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// A connection to the process of a library. It is valid until that process ends.
struct LibraryLink<H> {
    node: NodeId,
    inbox: Arc<CallQueue<H>>,
}

impl<H> LibraryLink<H> {
    fn is_alive(&self, world: World) -> bool {
        world.is_up(self.node) && world.starts(self.node) == self.inbox.start
    }
}

/// Tells a call in the process of a library that its caller has gone.
struct CancelOnDrop<'a, H> {
    world: World,
    link: &'a LibraryLink<H>,
    cancel: Option<oneshot::Sender<()>>,
}

impl<H> Drop for CancelOnDrop<'_, H> {
    fn drop(&mut self) {
        // The thread of a process that has crashed must not be woken.
        if !self.link.is_alive(self.world) {
            std::mem::forget(self.cancel.take());
        }
    }
}

impl<H: Send + Sync + 'static> Embedded<H> {
    /// Wraps `function` so that it takes the number of a server, and runs in that server's process with its handle.
    fn remote<A: Send + 'static, T: Send + 'static>(
        self,
        function: impl AsyncFn(&H, A) -> Result<T, OpError> + Send + Sync + 'static,
    ) -> impl AsyncFn(u64, A) -> Result<T, OpError> + 'static {
        let function = Arc::new(function);
        async move |server, argument| {
            let link = self.connect(server).map_err(CallError::into_op_error)?;
            let is_cancellable = false;
            let result = self.call(&link, function.clone(), argument, is_cancellable).await;
            result.map_err(CallError::into_op_error)
        }
    }

    /// Returns a node in whose process an operation still runs.
    fn pending_call(&self) -> Option<NodeId> {
        let mut links = (1..=self.nodes.len() as u64).filter_map(|server| self.connect(server).ok());
        links.find(|link| link.inbox.operations.load(Relaxed) > 0).map(|link| link.node)
    }

    fn connect(&self, server: u64) -> Result<LibraryLink<H>, CallError> {
        let inbox = self.library.inboxes(|inboxes| inboxes.get(&server).cloned());
        let link = inbox.map(|inbox| LibraryLink { node: self.nodes[server as usize - 1], inbox });
        link.filter(|link| link.is_alive(self.stage.world()))
            .ok_or(CallError::Prevented("it is down, or `open` has not returned"))
    }

    /// Runs `function` in the process. With `is_cancellable`, its future is dropped when this one is.
    async fn call<A: Send + 'static, T: Send + 'static>(
        &self,
        link: &LibraryLink<H>,
        function: Arc<impl AsyncFn(&H, A) -> Result<T, OpError> + Send + Sync + 'static>,
        argument: A,
        is_cancellable: bool,
    ) -> Result<T, CallError> {
        let (world, node) = (self.stage.world(), link.node);
        let called_at = world.now();
        let (sender, mut reply) = oneshot::channel();
        let (cancel, cancelled) = oneshot::channel::<()>();
        let _cancels = is_cancellable.then(|| CancelOnDrop { world, link, cancel: Some(cancel) });
        let job: LibraryCall<H> = Box::new(move |handle| {
            let cancelled = if is_cancellable { Either::Left(cancelled) } else { Either::Right(pending()) };
            let call = pin!(function(handle, argument));
            // A preempted thread runs on briefly while its node crashes, and then gets errors that no living one would.
            if let Either::Left((result, _)) = Handle::current().block_on(select(call, cancelled))
                && guard::unguarded(|| World::of_this_thread().is_up(node))
            {
                _ = sender.send(result);
            }
        });
        if !link.is_alive(world) || link.inbox.jobs.send(job).is_err() {
            return Err(OpError::Refused.into());
        }
        let result = loop {
            match timeout(POLL, &mut reply).await {
                Ok(result) => break result.unwrap_or(Err(OpError::Unknown)),
                Err(_) if link.is_alive(world) => {}
                Err(_) => return Err(CallError::Prevented("the process has died during the call")),
            }
        };
        let context = self.stage.context();
        let operator = context.faults.operator();
        match result {
            Ok(_) => {
                context.faults.note_ready(node, called_at);
                operator.inspect(|operator| operator.note_successful_call(node));
            }
            Err(OpError::Other(_) | OpError::Unknown) => {
                if link.is_alive(world) && operator.is_some_and(|operator| operator.note_failed_call(node)) {
                    context.evidence.note_outage(Remark::OnlyRestartCures { servers: &world.name(node) });
                }
            }
            Err(OpError::Refused) => {}
        }
        Ok(result?)
    }
}
