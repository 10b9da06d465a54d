//! Linked processes and executables: unmodified programs on simulated nodes.
//!
//! [`World::process`] runs a program that uses tokio, threads and sockets directly. It gets a
//! real tokio runtime on the node's clock, and a simulated kernel answers its system calls:
//!
//! | what the program uses | in a world |
//! | --- | --- |
//! | TCP and UDP sockets, `epoll`, `poll` | the simulated network with its faults |
//! | names | those of the nodes, and `localhost` |
//! | clocks, sleeping, timeouts | the node's clocks. Time passes while all wait, not while code runs |
//! | random bytes | the node's random stream |
//! | threads, `spawn_blocking`, locks, condition variables, channels | threads take turns: one runs until it waits, or is preempted at an atomic operation. The seed decides which is next |
//! | `exit`, `abort`, the end of `main` | ends the process: the node is down until it is restarted |
//! | static variables | each process has its own, from its start on |
//! | files | on the node's disk, which lies over system folders such as `/etc` and `/usr` |
//! | signals | [`World::terminate`] sends SIGTERM |
//!
//! A crash ends a process where it is: no destructor runs, and its memory stays valid until the run ends. Therefore a
//! world with processes needs an operating system process of its own, which [`guard::in_fork`]
//! provides. The harness `stormglass` does this by itself.
//!
//! [`World::process`] says with which static variables a process starts. The standard output has no buffer.
//!
//! A feature that is not simulated fails as on a Linux without it, and the run lists it. A call for which no error would be
//! true, such as `fork`, ends the run with a finding that names it.

#[doc(hidden)]
pub mod branch;
#[doc(hidden)]
pub mod debugger;
pub(crate) mod exec;
pub(crate) mod options;
mod parker;
#[doc(hidden)]
pub mod probes;
mod wait;

pub use crate::engine::executables::{AbsentFeature, EndlessLoop, Report, Resource, Timing, Usage};
pub use exec::{
    ChildEnd, Exit, Job, MappedCode, PipeEvent, Plumbing, Program, Stream, ThreadState, check_tracing,
    write_cores_to,
};
#[doc(hidden)]
pub use exec::{External, Guest, Launch, ProcessCode, REPORTS, container};
pub(crate) use linked::stacks;
pub use options::Options;

use std::future::Future;
use std::sync::Arc;

use crate::engine::property::found;
use crate::engine::{panics, with_world, workers};
use crate::linux::linked;
use crate::world::IntoExit;
use crate::{FindingKind, NodeId, World, guard};

/// The message of the finding for a process in a world that has no operating system process of its own.
pub const NEEDS_FORK: &str =
    "a world with processes needs an operating system process of its own: run it in `guard::in_fork`";

/// The main function of a process: an async function, or an ordinary one that creates its own runtime.
///
/// `Kind` tells the two apart; the compiler infers it.
#[diagnostic::on_unimplemented(
    message = "this cannot be the main function of a process",
    note = "it needs to be `Fn() -> T + Send + Sync + 'static`, async or not, where `T` is `()` or `Result<(), E>`"
)]
pub trait Main<Kind>: Send + Sync + 'static {
    /// Runs the program until its main function returns.
    ///
    /// # Errors
    /// The error of the main function, as text.
    fn run(&self) -> Result<(), String>;
}

/// Marks async main functions.
#[derive(Debug)]
pub enum Async {}

/// Marks main functions that are not async.
#[derive(Debug)]
pub enum Blocking {}

impl<F, T> Main<(Async, T)> for F
where
    F: Fn() -> T + Send + Sync + 'static,
    T: Future<Output: IntoExit>,
{
    fn run(&self) -> Result<(), String> {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.enable_all().build().map_err(|error| format!("no tokio runtime: {error}"))?;
        let mut main = Box::pin(self());
        runtime.block_on(async move { parker::parking(main.as_mut()).await }).into_exit()
    }
}

impl<F, T> Main<(Blocking, T)> for F
where
    F: Fn() -> T + Send + Sync + 'static,
    T: IntoExit,
{
    fn run(&self) -> Result<(), String> {
        self().into_exit()
    }
}

/// Runs a test, and the tasks of all nodes of its world, on threads of their own. There they may do what a process may:
/// call tokio, block, start threads, and use the files and sockets of std.
///
/// This takes longer than tasks on one thread. `#[stormglass::story]` does it for the seeds that need it.
///
/// # Panics
/// In a world that has no operating system process of its own.
pub fn on_threads<F>(test: F) -> impl Future<Output = F::Output>
where
    F: Future<Output: 'static> + 'static,
{
    assert!(guard::is_fork(), "{NEEDS_FORK}");
    guard::trial::abandon(&"a call of `on_threads`");
    linked::on_threads(test)
}

/// Returns whether the message of a finding is about a call that nodes may make [on threads](on_threads) of their own.
pub fn needs_threads(message: &str) -> bool {
    let calls = [
        "std::thread",
        "a wait with a time limit",
        "std::net",
        "std::fs",
        "std::process::exit",
        "epoll_create1",
        "it would change the host; create the node",
    ];
    guard::COVERED && (panics::lacks_runtime(message) || calls.iter().any(|call| message.contains(call)))
}

/// The message of the finding that ends a run with a linked process on a platform that has none.
#[doc(hidden)]
pub const NO_PROCESSES: &str = "linked processes need Linux on x86-64 or arm64, and a libc that is linked \
    dynamically. Run this test there, for example in a container or in WSL 2";

/// The same for executables.
#[doc(hidden)]
pub const NO_EXECUTABLES: &str = "executables as nodes need Linux on x86-64 or arm64, and a libc that is linked \
    dynamically. Run them there, for example in a container or in WSL 2";

/// A preemption point, as `stormglass cargo` inserts them.
#[doc(hidden)]
pub use linked::point;
#[doc(hidden)]
pub use linked::{dismiss_threads, prepare_fork_server};

/// The prefix of the line that lists the unsupported features that a failed executable tried to
/// use. The simulator appends this line to the executable's output.
#[doc(hidden)]
pub const UNSUPPORTED_NOTE: &str = "stormglass: it has asked for what is not simulated: ";

/// A main function of any kind.
pub(crate) type AnyMain = Arc<dyn Fn() -> Result<(), String> + Send + Sync>;

impl World {
    /// Creates a linked process, a node that runs unmodified Rust code, and starts it. The [module](self) says what is
    /// simulated.
    ///
    /// `main` is the async function under `#[tokio::main]`, or the whole `main` function. It is called again
    /// at every restart. The process ends when it returns.
    ///
    /// An async `main` runs on tokio's multi-thread runtime with 1 to 4 workers, as the seed draws. The story's
    /// `workers` or the environment variable `TOKIO_WORKER_THREADS` fixes that number.
    ///
    /// ```standalone_crate
    /// use std::time::Duration;
    /// use stormglass_sim::{Seed, Sim, guard, time};
    /// use tokio::io::{AsyncReadExt, AsyncWriteExt};
    /// use tokio::net::{TcpListener, TcpStream};
    ///
    /// async fn greeter() -> std::io::Result<()> {
    ///     let listener = TcpListener::bind("0.0.0.0:7").await?;
    ///     loop {
    ///         let (mut stream, _) = listener.accept().await?;
    ///         tokio::spawn(async move { stream.write_all(b"hello").await });
    ///     }
    /// }
    ///
    /// let greeting = guard::in_fork(Duration::from_secs(10), || {
    ///     let outcome = Sim::new(Seed(1)).run(|world| async move {
    ///         world.process("greeter", greeter);
    ///         let (sender, receiver) = std::sync::mpsc::channel();
    ///         world.process("client", move || {
    ///             let sender = sender.clone();
    ///             async move {
    ///                 let mut greeting = Vec::new();
    ///                 TcpStream::connect("greeter:7").await?.read_to_end(&mut greeting).await?;
    ///                 sender.send(greeting).map_err(std::io::Error::other)
    ///             }
    ///         });
    ///         time::sleep(Duration::from_secs(1)).await;
    ///         receiver.try_recv().unwrap_or_else(|_| panic!("{:?}", world.errors()))
    ///     });
    ///     outcome.unwrap()
    /// });
    /// assert_eq!(greeting.unwrap(), b"hello");
    /// ```
    ///
    /// The process's only command-line argument is its name. To pass more, use
    /// [`process_with`](World::process_with).
    ///
    /// # Static variables
    /// Each time a process starts, it gets its own copy of the static variables, with the values
    /// that they had when the test created its first process. A variable that owned heap memory at
    /// that point cannot be copied, because the memory would have two owners. The run finds such
    /// variables in the executable's symbol table, and lists them on standard error:
    ///
    /// | variable that owned memory | in a process |
    /// | --- | --- |
    /// | a `OnceLock` of the test's own crate; one that the closure `main` borrows from; one of C code | is shared with the test |
    /// | any other: a logger, a `LazyLock`, a `Mutex<Vec<_>>`, a panic hook | starts as in a new program. In a library, so do the variables of its module |
    ///
    /// An allocator's own state must not be copied. So if the global allocator is mimalloc, jemalloc, snmalloc or tcmalloc, all
    /// processes share the static variables of C code; if it is an unknown one, they share all static variables. The run says so.
    ///
    /// # Limits of one address space
    /// A program that these affect needs an executable of its own.
    ///
    /// - A reference into a static variable means the variable of the process that uses it. Sent to the test or to another process,
    ///   it may point to a value that does not exist there, and reading it is undefined behaviour. Send a clone.
    /// - In an executable without symbols, no static variable may own memory when the first process is created.
    /// - Do not rename the test executable: its file name tells which static variables belong to the test's own crate.
    /// - The variables of shared libraries are common to all processes.
    /// - What a crashed process has allocated is not freed, since others may have it. At the restart, blocks of a megabyte or more
    ///   move from RAM to a temporary file, if they are glibc's.
    ///   That memory does not count against `--memory`, but a run is undecided if it fills more RAM than that.
    /// - Descriptors are numbered from 128, and no two processes use the same number: values that they exchange may contain one.
    ///
    /// On platforms where [`guard::COVERED`] is false, the run ends with a finding that says so.
    ///
    /// # Panics
    /// If a node with this name exists.
    #[track_caller]
    pub fn process<Kind>(self, name: &str, main: impl Main<Kind>) -> NodeId {
        self.process_with(name, Options::new(), main)
    }

    /// Does the same as [`process`](World::process), for a program with arguments, environment variables or files.
    ///
    /// ```standalone_crate
    /// use std::time::Duration;
    /// use stormglass_sim::process::Options;
    /// use stormglass_sim::{Seed, Sim, guard, time};
    ///
    /// fn server() -> std::io::Result<()> {
    ///     let path = std::env::args().nth(2).unwrap();
    ///     assert_eq!(std::fs::read_to_string(path)?, "port = 80");
    ///     assert_eq!(std::env::var("ZONE").unwrap(), "west");
    ///     Ok(())
    /// }
    ///
    /// guard::in_fork(Duration::from_secs(10), || {
    ///     let outcome = Sim::new(Seed(1)).run(|world| async move {
    ///         let options = Options::new()
    ///             .args(["--config", "/srv/server.toml"])
    ///             .env("ZONE", "west")
    ///             .file("/srv/server.toml", "port = 80");
    ///         world.process_with("server", options, server);
    ///         time::sleep(Duration::from_secs(1)).await;
    ///         assert_eq!(world.errors(), [""; 0]);
    ///         Vec::new()
    ///     });
    ///     outcome.unwrap()
    /// })
    /// .unwrap();
    /// ```
    ///
    /// # Panics
    /// As [`process`](World::process), and if a file cannot be written to the node's disk.
    #[track_caller]
    pub fn process_with<Kind>(self, name: &str, mut options: Options, main: impl Main<Kind>) -> NodeId {
        if !guard::COVERED {
            return self.refuse_node(name, NO_PROCESSES);
        }
        if !guard::is_fork() {
            guard::Needs::record(|needs| needs.fork = true);
            std::panic::panic_any(NEEDS_FORK);
        }
        guard::trial::abandon(&"a linked process");
        if let Some(count) = with_world(|world| world.workers.fixed()) {
            options.set_default(workers::VARIABLE, count.to_string());
        }
        let command_line = options.command_line(name);
        let (program, files) = (name.to_owned(), std::mem::take(&mut options.files));
        let captured = linked::space::words_of(&main);
        let main: AnyMain = Arc::new(move || {
            linked::space::begin(&program, &options);
            main.run()
        });
        // The process runs once the caller waits.
        let node = linked::add_process(name, command_line, main);
        with_world(|world| world.nodes[node.index()].observed.is_linked = true);
        with_world(|world| world.nodes[node.index()].observed.captured = captured);
        with_world(|world| world.add_file_system(node));
        for file in files {
            if let Err(error) = self.disk(node, |disk| file.write(disk)) {
                panic!("cannot write {} to the disk of '{name}': {error}", file.path.display());
            }
        }
        node
    }

    /// Ends the run, because this platform lacks a kind of node. Returns an idle node, with which the caller can
    /// finish its step.
    #[track_caller]
    fn refuse_node(self, name: &str, why: &str) -> NodeId {
        found(FindingKind::Refused, why.to_owned(), None);
        self.node(name, std::future::pending::<()>)
    }
}
