//! Tests a replicated system: you supply a server and a client, and everything else has a default.
//!
//! ```text
//! the cluster answers ► operations and faults ► final reads ► probes ► the history is checked
//! ```
//!
//! A story file runs the same phases, with the same operations and faults. The [crate's page](crate) has an example.

// The API reference lists methods in the order of their modules, so the settings come first.
mod settings;

mod administration;
mod caller;
mod client;
mod embedded;
#[doc(hidden)]
pub mod engine;
mod invariant;
mod library;
mod log_lines;
mod machines;
mod member;
#[doc(hidden)]
pub mod misfits;
mod run;
#[doc(hidden)]
pub mod run_history;
pub(crate) mod workload;

use std::cell::RefCell;
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

pub use stormglass_checker::transactions::Level;
pub use stormglass_checker::workloads::Kind as Anomaly;
use stormglass_sim::process::{Main, Program};
use stormglass_sim::{IntoExit, NodeId};

use self::administration::Administration;
pub use self::administration::Change;
pub use self::caller::OpError;
use self::caller::{OnServer, UserFunctions, on_server};
pub use self::embedded::Embedded;
use self::engine::{DEADLINE, Pace, Strictness};
pub use self::invariant::Invariant;
pub use self::machines::{Input, Io, Machines, Request};
pub use self::workload::built_in::Consistency;
pub use self::workload::custom::Record;
pub use self::workload::{Draw, Workload};
pub use crate::faults::membership::Membership;
pub use crate::history::ScanRule;
pub use crate::recovery::PartialOutages;
pub use crate::workloads::kv::KvOp;
pub use crate::workloads::list::ListOp;
pub use crate::workloads::logs::{LogOp, Message};
pub use crate::workloads::store::{Feature, StoreOp, StoreReply};
pub use crate::workloads::transactions::TxnOp;
use crate::{Stage, Weather};

/// The default time between the storm and the final reads. A story file's is longer, since its nodes start slowly.
const RECOVERY: Duration = Duration::from_secs(1);

/// The claim that is reported as violated if the test itself is set up wrongly.
pub(crate) const VALID: &str = "the cluster test is valid";

/// The file in which the user's servers are spawned. Reports omit the idle tasks that other files of the harness spawn.
pub(crate) const FILE_OF_SERVERS: &str = file!();

/// Marks a [`Cluster`] whose functions get the number of a server, and reach it over the network.
#[derive(Debug)]
pub struct Remote;

/// A test of a replicated system. You supply the servers and a function that performs one operation. The test generates
/// operations, injects faults, reads all data back, and checks the history and the recovery.
///
/// [`Stage::cluster`] creates this builder, and [`run`](Cluster::run) performs the test. Every setting has a default.
///
/// ```
/// use stormglass_runner::cluster::{KvOp, OpError, Workload};
/// use stormglass_runner::Stage;
/// # async fn serve(number: u64) {}
/// # async fn get(server: u64, key: &str) -> std::io::Result<Option<String>> { Ok(None) }
/// # async fn put(server: u64, key: &str, value: &str) -> std::io::Result<()> { Ok(()) }
///
/// async fn client(server: u64, op: KvOp) -> Result<Option<String>, OpError> {
///     match op {
///         KvOp::Get { key } => Ok(get(server, &key).await?),
///         KvOp::Put { key, value } => Ok(put(server, &key, &value).await.map(|()| None)?),
///     }
/// }
///
/// // In a test, this function has the attribute `#[stormglass::story]`.
/// async fn clients_see_one_copy(stage: Stage) {
///     let cluster = stage.cluster().processes("n", 3, serve);
///     cluster.run(Workload::kv(), client).await;
/// }
/// ```
///
/// | to | call |
/// | --- | --- |
/// | start servers that use tokio or std | [`processes`](Cluster::processes) |
/// | test a library that has no server | [`embedded`](Cluster::embedded) |
/// | test a protocol that has no I/O | [`machines`](Cluster::machines) |
/// | perform the test with a [`Workload`], without or with connections | [`run`](Cluster::run), [`run_with`](Cluster::run_with) |
/// | choose the faults | [`weather`](Cluster::weather) |
/// | prepare the system, for example a table | [`setup`](Cluster::setup) |
/// | set the number of clients, and how long they wait | [`clients`](Cluster::clients), [`timeout`](Cluster::timeout) |
/// | add maintenance, or changes of members | [`action`](Cluster::action), [`membership`](Cluster::membership) |
///
/// `run`, `setup`, `action`, `membership` and `converges` are listed several times below. After `embedded` or `machines`,
/// their functions get the handle of the library or the machine in place of a server's number.
///
/// Each call of [`nodes`](Cluster::nodes), [`processes`](Cluster::processes), [`executables`](Cluster::executables) or
/// [`servers`](Cluster::servers) adds a *group* of servers that replicate the same data. All groups get faults, and the
/// clients talk to the first.
#[must_use = "`run` performs the test"]
pub struct Cluster<A = Remote> {
    access: A,
    stage: Stage,
    groups: Vec<ServerGroup>,
    weather: Weather,
    clients: Option<u64>,
    pace: Pace,
    recovery: Duration,
    deadline: Duration,
    progress: Option<Duration>,
    leader_line: Option<&'static str>,
    invariants: Vec<Invariant>,
    strictness: Strictness,
    has_static_state: bool,
    /// Returns a node on which a call of an embedded library still runs.
    pending_call: Rc<dyn Fn() -> Option<NodeId>>,
    /// The names of the servers and groups that are allowed to exchange no message.
    idle: Vec<String>,
    connections: ConnectionMode,
    keeps_sessions: bool,
    setup: Vec<OnServer<()>>,
    /// Returns the state of a server as text, for the check that the replicas converge.
    state: Option<OnServer<String>>,
    administration: Administration,
}

/// How the clients reach the servers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnectionMode {
    /// Through objects of the user's, which may have a state such as a cache.
    Sessions,
    /// By a function that is the same for all clients.
    Stateless,
    /// By direct calls of an embedded library that has no other node to talk to.
    LoneLibrary,
}

struct ServerGroup {
    name: String,
    nodes: Vec<NodeId>,
}

impl Stage {
    /// Begins a [cluster test](crate::cluster).
    pub fn cluster(&self) -> Cluster {
        Cluster {
            stage: self.clone(),
            groups: Vec::new(),
            weather: Weather::default(),
            clients: None,
            pace: Pace::DEFAULT,
            recovery: RECOVERY,
            deadline: DEADLINE,
            progress: None,
            leader_line: None,
            invariants: Vec::new(),
            strictness: Strictness { is_strict: true, partial_outages: PartialOutages::Auto },
            has_static_state: false,
            pending_call: Rc::new(|| None),
            idle: Vec::new(),
            access: Remote,
            connections: ConnectionMode::Sessions,
            keeps_sessions: false,
            setup: Vec::new(),
            state: None,
            administration: Administration::default(),
        }
    }
}

impl<A> Cluster<A> {
    /// Starts `count` linked processes, which run unmodified Rust code. With the `name` `"n"`, their host names are
    /// `n1`, `n2` and so on. `main` gets that number at every start, and may be async or not.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// async fn serve(number: u64) -> std::io::Result<()> {
    ///     let listener = tokio::net::TcpListener::bind("0.0.0.0:7000").await?;
    ///     // Accept connections here.
    /// #   Ok(())
    /// }
    /// let cluster = cluster.processes("n", 3, serve);
    /// # }
    /// ```
    #[track_caller]
    pub fn processes<T: 'static, Kind>(
        self,
        name: &str,
        count: u64,
        main: impl Fn(u64) -> T + Send + Sync + Clone + 'static,
    ) -> Self
    where
        Box<dyn Fn() -> T + Send + Sync>: Main<Kind>,
    {
        let world = self.stage.world();
        self.start_group(name, count, &|name, number| {
            let main = main.clone();
            let main: Box<dyn Fn() -> T + Send + Sync> = Box::new(move || main(number));
            world.process(name, main)
        })
    }

    /// Does the same as [`processes`](Cluster::processes) with native nodes, which are written for the simulator's API.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// # async fn serve(number: u64) {}
    /// let cluster = cluster.nodes("n", 3, serve);
    /// # }
    /// ```
    #[track_caller]
    pub fn nodes<F>(self, name: &str, count: u64, main: impl Fn(u64) -> F + 'static) -> Self
    where
        F: Future<Output: IntoExit> + 'static,
    {
        let (world, main) = (self.stage.world(), Rc::new(main));
        self.start_group(name, count, &|name, number| {
            let main = main.clone();
            world.node(name, move || main(number))
        })
    }

    /// Does the same as [`processes`](Cluster::processes) with executables.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use stormglass_runner::sim::process::Program;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.executables("db", 3, |number| Program::new("./server").arg(number.to_string()));
    /// # }
    /// ```
    #[track_caller]
    pub fn executables(self, name: &str, count: u64, program: impl Fn(u64) -> Program) -> Self {
        let world = self.stage.world();
        self.start_group(name, count, &|name, number| world.exec(name, program(number)))
    }

    /// Adds a group of nodes that the story has started itself. They are numbered from 1 in this order.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use stormglass_runner::sim::World;
    /// # async fn test(cluster: Cluster) {
    /// # let world = World::of_this_thread();
    /// # async fn serve() {}
    /// let cluster = cluster.servers("db", [world.process("primary", serve), world.process("standby", serve)]);
    /// # }
    /// ```
    pub fn servers(mut self, name: &str, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        self.groups.push(ServerGroup { name: name.to_owned(), nodes: nodes.into_iter().collect() });
        self
    }

    fn start_group(self, name: &str, count: u64, start: &dyn Fn(&str, u64) -> NodeId) -> Self {
        self.servers(name, (1..=count).map(|number| start(&format!("{name}{number}"), number)))
    }

    /// Changes the type parameter, which decides whether the user's functions get a server's number or a handle.
    fn with_access<B>(self, access: B) -> Cluster<B> {
        Cluster {
            access,
            stage: self.stage,
            groups: self.groups,
            weather: self.weather,
            clients: self.clients,
            pace: self.pace,
            recovery: self.recovery,
            deadline: self.deadline,
            progress: self.progress,
            leader_line: self.leader_line,
            invariants: self.invariants,
            strictness: self.strictness,
            has_static_state: self.has_static_state,
            pending_call: self.pending_call,
            idle: self.idle,
            connections: self.connections,
            keeps_sessions: self.keeps_sessions,
            setup: self.setup,
            state: self.state,
            administration: self.administration,
        }
    }

    fn with_setup(mut self, step: impl AsyncFn(u64) -> Result<(), OpError> + 'static) -> Self {
        self.setup.push(on_server(step));
        self
    }

    fn with_state<T: PartialEq + Debug + 'static>(
        self,
        state: impl AsyncFn(u64) -> Result<T, OpError> + 'static,
    ) -> Self {
        assert!(size_of::<T>() > 0, "the function of `converges` must return the state of its server");
        // The texts must be equal exactly if the states are, although equal hash maps print differently.
        let seen = RefCell::new(Vec::new());
        let describe = on_server(async move |server| {
            let state = state(server).await?;
            Ok(stormglass_sim::guard::unguarded(|| {
                let mut seen = seen.borrow_mut();
                let index = seen.iter().position(|other| *other == state).unwrap_or(seen.len());
                if index == seen.len() {
                    seen.push(state);
                }
                format!("{:?} (state {})", seen[index], index + 1)
            }))
        });
        // If `converges` is called several times, the results of all its functions are compared.
        let Some(earlier) = self.state.clone() else { return Cluster { state: Some(describe), ..self } };
        let both = async move |server| Ok(format!("{}, {}", earlier(server).await?, describe(server).await?));
        Cluster { state: Some(on_server(both)), ..self }
    }
}

impl Cluster {
    /// Prepares the system before the first operation, for example by creating a table. `step` gets the number of one
    /// server after the other, until it succeeds. An attempt that has failed may still have had its effect.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// # async fn ask(server: u64, request: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// let cluster = cluster.setup(async |server| Ok(ask(server, "INIT").await.map(drop)?));
    /// # }
    /// ```
    pub fn setup(self, step: impl AsyncFn(u64) -> Result<(), OpError> + 'static) -> Self {
        self.with_setup(step)
    }

    /// Adds a check that `state` comes to return the same for all servers of the first group after the final reads. It
    /// gets the number of a server, and should return that server's own copy of the data, or a hash of it.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// # async fn ask(server: u64, request: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// let cluster = cluster.converges(async |server| Ok(ask(server, "CHECKSUM").await?));
    /// # }
    /// ```
    pub fn converges<T: PartialEq + Debug + 'static>(
        self,
        state: impl AsyncFn(u64) -> Result<T, OpError> + 'static,
    ) -> Self {
        self.with_state(state)
    }

    /// Keeps a connection after `call` has returned an error, which tests how a client library recovers. It is still
    /// dropped if a call is cancelled at the [`timeout`](Cluster::timeout).
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::time::Duration;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.keep_sessions().timeout(Duration::from_secs(30));
    /// # }
    /// ```
    pub fn keep_sessions(self) -> Self {
        Cluster { keeps_sessions: true, ..self }
    }

    /// Runs the test. `call` performs one operation on the server with the given number, and runs on a client's node.
    ///
    /// Clients choose among the servers, and try the next one if an operation is refused. So `call` needs neither
    /// retries, nor a timeout, nor a search for the leader.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// # async fn ask(server: u64, request: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// let call = async |server, op| {
    ///     let reply = match op {
    ///         KvOp::Get { key } => ask(server, &format!("GET {key}")).await?,
    ///         KvOp::Put { key, value } => ask(server, &format!("PUT {key} {value}")).await?,
    ///     };
    ///     match reply.as_str() {
    ///         "NOT LEADER" => Err(OpError::Refused),
    ///         "MISSING" => Ok(None),
    ///         _ => Ok(Some(reply)),
    ///     }
    /// };
    /// cluster.run(Workload::kv(), call).await;
    /// # }
    /// ```
    pub async fn run<Op: Clone + 'static, Reply: 'static>(
        self,
        workload: Workload<Op, Reply>,
        call: impl AsyncFn(u64, Op) -> Result<Reply, OpError> + 'static,
    ) {
        Cluster { connections: ConnectionMode::Stateless, ..self }
            .run_with(workload, async |server| Ok(server), async move |server, op| call(*server, op).await)
            .await;
    }

    /// Does the same as [`run`](Cluster::run), for clients that keep a connection or a session. `connect` opens one to
    /// the server with the given number. A client has at most one for each server, and drops it after any error, unless
    /// you call [`keep_sessions`](Cluster::keep_sessions).
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use tokio::net::TcpStream;
    /// # async fn test(cluster: Cluster) {
    /// # async fn call(stream: &mut TcpStream, op: KvOp) -> Result<Option<String>, OpError> { Ok(None) }
    /// let connect = async |server| Ok(TcpStream::connect(format!("n{server}:7000")).await?);
    /// cluster.run_with(Workload::kv(), connect, call).await;
    /// # }
    /// ```
    pub async fn run_with<C: 'static, Op: Clone + 'static, Reply: 'static>(
        self,
        workload: Workload<Op, Reply>,
        connect: impl AsyncFn(u64) -> Result<C, OpError> + 'static,
        call: impl AsyncFn(&mut C, Op) -> Result<Reply, OpError> + 'static,
    ) {
        let functions = UserFunctions::new(connect, call, self.keeps_sessions);
        run::run(self, workload.erased(), functions).await;
    }
}
