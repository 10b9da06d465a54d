//! The process of the file server.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::requests;
use stormglass_base::retry::{self, Backoff, Retry};
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::time::{Instant, sleep};
use stormglass_sim::{reachable, select};

use crate::bugs::{Bug, Bugs};
use crate::message::{Action, BreakPromise, ChangeFile, Found, GetAttributes, ReadFile};
use crate::protocol::files::{Files, Record};
use crate::protocol::promises::{PROMISE, Promises};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    GetAttributes -> Option<u64>;
    ReadFile -> Found;
    ChangeFile -> bool;
}

/// How the server repeats a message that breaks a promise.
const BREAK: Retry = Retry {
    reply: Duration::from_millis(200),
    backoff: Backoff { first: Duration::from_millis(20), most: Duration::from_millis(100) },
    patience: None,
};

/// The configuration of the file server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The directory of its log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `dfs`, a compaction after 1 MiB.
    fn default() -> Self {
        let (address, directory) = (":7000".into(), "dfs".into());
        Config { address, directory, compact_after: 1 << 20, bugs: Bugs::NONE, probe: Probe::disabled() }
    }
}

/// Runs the server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let files = Rc::new(RefCell::new(Files::new(config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &files).await?;
        config.probe.observe(|| Observation::Started { last: files.borrow().last() });
        let (promises, start) = (RefCell::default(), Instant::now());
        let running = Rc::new(Running { config, files, promises, journal, start });
        let this = running.clone();
        server.on_maybe(move |_, GetAttributes { path }| {
            let version = this.files.borrow().get(&path).map(|file| file.version);
            // Otherwise a crash could take back what this reply says.
            let durable = this.journal.force(Vec::new());
            async move { durable.await.map(|()| version) }
        });
        let this = running.clone();
        server.on_maybe(move |from, request| this.clone().read(from, request));
        server.on_maybe(move |_, request| running.clone().change(request));
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
        }
    })
}

struct Running {
    config: Config,
    files: Rc<RefCell<Files>>,
    promises: RefCell<Promises<SocketAddr>>,
    journal: Journal<Record>,
    start: Instant,
}

impl Running {
    async fn read(self: Rc<Self>, from: SocketAddr, ReadFile { path, port }: ReadFile) -> Option<Found> {
        let (number, promise) = port.map_or((0, Duration::ZERO), |port| {
            let client = SocketAddr::new(from.ip(), port);
            self.promises.borrow_mut().make(&path, client, self.start.elapsed())
        });
        let file = self.files.borrow().get(&path).cloned();
        self.journal.force(Vec::new()).await?;
        Some(Found { file, promise, number })
    }

    async fn change(self: Rc<Self>, request: ChangeFile) -> Option<bool> {
        let mut paths = vec![request.path.clone()];
        if let Action::Rename(to) = &request.action {
            paths.push(to.clone());
        }
        let breaks_late = self.config.bugs.has(Bug::BreaksLate);
        if !breaks_late {
            self.break_promises(&paths).await;
        }
        // The handlers of a server whose log has failed go on, beside those of the next one in this process.
        if self.journal.has_ended() {
            return None;
        }
        let executed = self.files.borrow().executed(request.id);
        let (result, records) = match executed {
            Some(result) => (result, Vec::new()),
            None => {
                let id = request.id;
                let (result, record) = self.files.borrow_mut().execute(request);
                let last = self.files.borrow().last();
                self.config.probe.observe(|| Observation::Executed { id, record: record.clone(), last });
                (result, vec![record])
            }
        };
        let (durable, last) = (self.journal.force(records), self.files.borrow().last());
        if !self.config.bugs.has(Bug::AnswersBeforeFsync) {
            durable.await?;
        }
        if breaks_late {
            self.break_promises(&paths).await;
        }
        paths.iter().for_each(|path| self.promises.borrow_mut().end_change(path));
        self.config.probe.observe(|| Observation::Replied { last });
        Some(result)
    }

    /// Waits until no client relies on a copy of these files.
    async fn break_promises(&self, paths: &[String]) {
        let mut made = Vec::new();
        for path in paths {
            let promises = self.promises.borrow_mut().begin_change(path, self.start.elapsed());
            made.extend(promises.into_iter().map(|promise| (path.clone(), promise)));
        }
        if !self.config.bugs.has(Bug::ForgetsPromises) {
            // An earlier process may have made promises.
            sleep(PROMISE.saturating_sub(self.start.elapsed())).await;
        }
        join_all(made.into_iter().map(async |(path, (client, number, end))| {
            let left = || end.saturating_sub(self.start.elapsed());
            let retry = Retry { patience: Some(left()), ..BREAK };
            let told = retry::call(&client.to_string(), BreakPromise { path, number }, retry, |_| {}).await;
            if told.is_err() {
                reachable!("dfs: a promise ends without an answer of the client");
                sleep(left()).await;
            }
        }))
        .await;
    }
}
