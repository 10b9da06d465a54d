//! The load of `stormglass client SYSTEM load`: many clients at once, whose history can be checked.

use std::cell::Cell;
use std::fs::File;
use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use stormglass_base::objects::spec;
use stormglass_base::probe::{Ghost, Probe};
use stormglass_checker::format::fields::Lines;
use stormglass_checker::format::jsonl::{self, OperationOf};
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::{
    CommandError, FileKind, Stopwatch, command_line, duration, interrupt, is_stdout, output_file, print_line,
    span, write_output,
};
use stormglass_sim::rand::{below, random_u64};
use stormglass_sim::task::JoinSet;
use stormglass_sim::time::sleep;

/// The options of every load.
#[derive(Args)]
#[group(skip)]
pub struct Load {
    /// Number of clients
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=1000))]
    clients: u64,
    /// Time for which the clients work; Ctrl-C ends the load earlier
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = duration)]
    time: Duration,
    /// Pause of each client before each operation; none by default
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pause: Option<Duration>,
    /// Write the history to FILE, as JSON lines for `stormglass check`; - is stdout
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::History))]
    history: Option<PathBuf>,
}

/// The keys of a load.
#[derive(Args)]
#[group(skip)]
pub struct Keys {
    /// Number of keys. No other load uses the same ones
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    keys: u64,
}

impl Keys {
    /// Returns the keys, and a text that names them.
    pub fn draw(&self) -> (Rc<[String]>, String) {
        let name = unique_name();
        let keys: Rc<[String]> = (0..self.keys).map(|n| format!("{name}-{n}")).collect();
        let range = if let [only] = &*keys { only.clone() } else { format!("{name}-0 to {}", self.keys - 1) };
        (keys, format!("keys {range}"))
    }
}

/// The command `load` of a system with keys.
#[derive(Args)]
pub struct LoadCommand {
    #[command(flatten)]
    /// The number of clients, the duration and the file for the history.
    pub load: Load,
    #[command(flatten)]
    keys: Keys,
}

impl LoadCommand {
    /// Runs the clients that `new_worker` makes from their number, the keys, and the probe that records the history. Returns
    /// how many operations were answered, and the probe.
    pub async fn run<G: Ghost, W: Worker>(
        &self,
        new_worker: impl Fn(u64, &Rc<[String]>, Probe<G>) -> W,
    ) -> Result<(u64, Probe<G>), CommandError> {
        let (keys, subject) = self.keys.draw();
        let probe = recorder();
        let answered = self.load.run(&subject, |client| new_worker(client, &keys, probe.clone())).await?;
        Ok((answered, probe))
    }

    /// Runs clients that get, put and append, and writes their history. Returns how many operations were answered.
    pub async fn run_plain<G, C>(&self, new_clerk: impl Fn(Probe<G>) -> C) -> Result<u64, CommandError>
    where
        G: Ghost<Op = spec::Op, Outcome = Option<String>>,
        C: PlainClerk,
    {
        let worker = |number, keys: &_, probe| PlainWorker::new(new_clerk(probe), number, keys);
        let (answered, probe) = self.run(worker).await?;
        self.load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
        Ok(answered)
    }
}

/// Returns a probe that records a history with timestamps from the host's real clock.
pub fn recorder<G: Ghost>() -> Probe<G> {
    let clock = Stopwatch::start();
    Probe::new(move || clock.elapsed())
}

/// Returns a name that no other load has.
pub fn unique_name() -> String {
    format!("load-{:08x}", random_u64() as u32)
}

/// One client of a load.
pub trait Worker: 'static {
    /// Executes one or two operations, and returns how many were answered.
    async fn work(&mut self) -> u64;
}

impl Load {
    /// Returns the number of clients.
    pub fn clients(&self) -> usize {
        self.clients as usize
    }

    /// Runs the clients that `new_worker` makes, by their number, and returns how many operations were
    /// answered. `subject` says what they work on.
    pub async fn run<W: Worker>(
        &self,
        subject: &str,
        mut new_worker: impl FnMut(u64) -> W,
    ) -> Result<u64, CommandError> {
        if let Some(path) = self.history.as_ref().filter(|path| !is_stdout(path)) {
            ensure_writable(path)?;
        }
        let clients = self.clients;
        print_line(&format!("{clients} clients for {}, {subject}", span(self.time)))?;
        let clock = Stopwatch::start();
        let answered = Rc::new(Cell::new(0));
        let mut workers = JoinSet::new();
        for client in 0..clients {
            let (mut worker, answered) = (new_worker(client), answered.clone());
            let (time, pause) = (self.time, self.pause);
            workers.spawn(async move {
                while clock.elapsed() < time {
                    if let Some(pause) = pause {
                        sleep(pause).await;
                    }
                    let done = worker.work().await;
                    answered.set(answered.get() + done);
                }
            });
        }
        finish(workers).await?;
        let (count, elapsed) = (answered.get(), clock.elapsed());
        let rate = count as f64 / elapsed.as_secs_f64();
        let printed = print_line(&format!(
            "{count} operations of {clients} clients in {}, {rate:.0} per second",
            span(elapsed)
        ));
        // After a hang-up nothing can be printed. The history must be written first, and `write` then reports the error.
        if self.history.is_none() {
            printed?;
        }
        Ok(count)
    }

    /// Writes the history if `--history` is given, and prints the command that checks it.
    pub fn write<M: Lines>(&self, model: &str, history: &[OperationOf<M>]) -> Result<(), CommandError> {
        self.write_lines(model, |lines| jsonl::write::<M>(lines, history))
    }

    /// Like [`write`](Load::write), for a history that `lines` writes.
    pub fn write_lines(
        &self,
        model: &str,
        lines: impl FnOnce(&mut Vec<u8>) -> io::Result<()>,
    ) -> Result<(), CommandError> {
        let Some(path) = &self.history else { return Ok(()) };
        let mut written = Vec::new();
        lines(&mut written)?;
        write_output(path, &written).map_err(|error| unwritable(path, &error))?;
        let path = path.display();
        print_line(&format!("  check it:  {}", command_line(&format!("check {path} --model {model}"))))?;
        Ok(())
    }
}

/// Waits for all workers, or for a signal. Operations in progress then stay open in the history.
async fn finish(mut workers: JoinSet<()>) -> Result<(), CommandError> {
    interrupt::until(join_all(&mut workers)).await.transpose()?;
    workers.shutdown().await;
    Ok(())
}

async fn join_all(workers: &mut JoinSet<()>) -> Result<(), CommandError> {
    while let Some(ended) = workers.join_next().await {
        ended.map_err(|error| CommandError::Internal(format!("a client panicked: {error}")))?;
    }
    Ok(())
}

fn unwritable(path: &Path, error: &io::Error) -> CommandError {
    CommandError::usage(format!("--history {}: {error}", path.display()))
}

/// Fails before the load if its history could not be written after it. An existing file stays as it is.
fn ensure_writable(path: &Path) -> Result<(), CommandError> {
    let open = || {
        if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
            std::fs::create_dir_all(folder)?;
        }
        File::options().create(true).append(true).open(path).map(drop)
    };
    open().map_err(|error| unwritable(path, &error))
}

/// A client of a store with versions.
pub trait VersionedClerk: 'static {
    /// Returns the version of a key, 0 if it does not exist, or `None` without an answer.
    fn version(&mut self, key: &str) -> impl Future<Output = Option<u64>>;

    /// Returns whether the value was installed, or `None` without an answer.
    fn put(&mut self, key: &str, value: &str, version: u64) -> impl Future<Output = Option<bool>>;
}

/// A worker that reads, and puts at the version that it read last.
pub struct VersionedWorker<C> {
    clerk: C,
    client: u64,
    keys: Rc<[String]>,
    /// The version that each key had when it was last read or written.
    versions: Vec<u64>,
    written: u64,
}

impl<C> VersionedWorker<C> {
    /// Creates the worker of client number `client`.
    pub fn new(clerk: C, client: u64, keys: &Rc<[String]>) -> VersionedWorker<C> {
        VersionedWorker { clerk, client, keys: keys.clone(), versions: vec![0; keys.len()], written: 0 }
    }
}

impl<C: VersionedClerk> Worker for VersionedWorker<C> {
    async fn work(&mut self) -> u64 {
        let at = below(self.keys.len() as u64) as usize;
        let (key, mut answered) = (&self.keys[at], 0);
        if below(2) == 0 {
            self.written += 1;
            let value = format!("{}.{}", self.client, self.written);
            let installed = self.clerk.put(key, &value, self.versions[at]).await;
            answered += u64::from(installed.is_some());
            if installed == Some(true) {
                self.versions[at] += 1;
                return answered;
            }
        }
        if let Some(version) = self.clerk.version(key).await {
            self.versions[at] = version;
            answered += 1;
        }
        answered
    }
}

/// A client of a store without versions. The writes return whether there was an answer.
pub trait PlainClerk: 'static {
    /// Returns the value of a key if it exists, or `None` without an answer.
    fn value(&mut self, key: &str) -> impl Future<Output = Option<Option<String>>>;

    /// Replaces the value of a key.
    fn set(&mut self, key: &str, value: &str) -> impl Future<Output = bool>;

    /// Appends to the value of a key. A store that cannot do this sets the value.
    fn add(&mut self, key: &str, value: &str) -> impl Future<Output = bool> {
        self.set(key, value)
    }

    /// Compares and sets. A store that cannot do this sets the value.
    fn swap(&mut self, key: &str, _from: Option<&str>, to: &str) -> impl Future<Output = bool> {
        self.set(key, to)
    }
}

/// A worker that gets, puts, appends, and compares and sets. Puts are frequent enough to keep the values
/// short.
pub struct PlainWorker<C> {
    clerk: C,
    client: u64,
    keys: Rc<[String]>,
    written: u64,
}

impl<C> PlainWorker<C> {
    /// Creates the worker of client number `client`.
    pub fn new(clerk: C, client: u64, keys: &Rc<[String]>) -> PlainWorker<C> {
        PlainWorker { clerk, client, keys: keys.clone(), written: 0 }
    }
}

impl<C: PlainClerk> Worker for PlainWorker<C> {
    async fn work(&mut self) -> u64 {
        let key = &self.keys[below(self.keys.len() as u64) as usize];
        self.written += 1;
        let value = format!("{}.{},", self.client, self.written);
        u64::from(match below(10) {
            0..4 => self.clerk.value(key).await.is_some(),
            4 => self.clerk.set(key, &value).await,
            5 => match self.clerk.value(key).await {
                Some(found) => return 1 + u64::from(self.clerk.swap(key, found.as_deref(), &value).await),
                None => false,
            },
            _ => self.clerk.add(key, &value).await,
        })
    }
}
