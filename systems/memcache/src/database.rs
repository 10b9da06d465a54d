//! The process of a database: the master, or the replica of another region.

use std::cell::RefCell;
use std::convert::Infallible;
use std::future::pending;
use std::ops::Deref;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::shared_state::{SharedState, on};
use stormglass_base::storage::journal;
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::time::{sleep, timeout};

use crate::bugs::{Bug, Bugs};
use crate::mcsqueal::Mcsqueal;
use crate::message::{Follow, Followed, Row, Select, Update};
use crate::protocol::database::Database;
use crate::protocol::mcsqueal::{self, Region};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Select -> Option<Row>;
    Update -> u64;
    Follow -> Option<Followed>;
}

/// The time for which the master waits for a commit before it answers a replica that has all.
pub(crate) const WAIT: Duration = Duration::from_secs(1);

/// The pause of a replica whose master does not answer.
pub(crate) const PAUSE: Duration = Duration::from_millis(200);

/// The configuration of a database.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address of the master; `None` if this is the master.
    pub master: Option<String>,
    /// The number of its region, for the observer.
    pub region: u32,
    /// The memcached servers of its region.
    pub caches: Region,
    /// The number of commits that are kept for replicas even if their rows were written again.
    pub kept: u64,
    /// The number of commits or deletes in a message, at least 1.
    pub batch: usize,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// A master without caches, at port 7000. It keeps 10,000 commits, and sends 200 in a
    /// message. Its directory is `memcache`, and its log is compacted after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            master: None,
            region: 0,
            caches: Region::default(),
            kept: 10_000,
            batch: 200,
            directory: "memcache".into(),
            compact_after: 1 << 20,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a database and its mcsqueal until it fails. It never returns `Ok`. With an empty directory it starts as a new
/// database, even if it has lost its data. [`run_database`](crate::admission::run_database) guards against that.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let daemon = mcsqueal::Mcsqueal::new(&config.caches, config.batch, config.bugs);
        let (targets, log) = (daemon.count(), config.master.is_none().then(random_u64));
        let state =
            Rc::new(RefCell::new(Database::new(log, (config.kept, config.batch), daemon, config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        config.probe.observe(|| {
            let (region, database) = (config.region, state.borrow());
            Observation::Opened { region, last: database.last(), is_complete: database.is_complete() }
        });
        let shared = SharedState::new(state, journal, Duration::ZERO, |_| ());
        let running = Rc::new(Running { config, shared });
        on(&mut server, &running, Running::select);
        on(&mut server, &running, Running::followed);
        if running.config.master.is_none() {
            on(&mut server, &running, Running::update);
        }
        let Config { region, bugs, probe, .. } = &running.config;
        let mcsqueal = Mcsqueal { database: &running.shared, region: *region, bugs: *bugs, probe };
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = mcsqueal.run(targets) => match never {},
            never = running.follow() => match never {},
        }
    })
}

struct Running {
    config: Config,
    shared: SharedState<Database>,
}

impl Deref for Running {
    type Target = SharedState<Database>;

    fn deref(&self) -> &Self::Target {
        &self.shared
    }
}

impl Running {
    /// Waits until all commits so far are on disk. A power loss could otherwise take back what a reply says.
    async fn sync(&self) -> Option<()> {
        self.journal.force(Vec::new()).await
    }

    async fn select(self: Rc<Self>, Select { key }: Select) -> Option<Option<Row>> {
        let row = self.state.borrow().select(&key);
        self.sync().await?;
        Some(row)
    }

    async fn update(self: Rc<Self>, update: Update) -> Option<u64> {
        let (number, commit) = self.change(|database| database.update(update));
        if let Some(commit) = commit {
            self.config.probe.observe(|| Observation::Committed(commit));
        }
        if !self.config.bugs.has(Bug::AnswersBeforeFsync) {
            self.sync().await?;
        }
        Some(number)
    }

    /// Answers a replica, when there is a commit that it lacks or after a while.
    async fn followed(self: Rc<Self>, follow: Follow) -> Option<Option<Followed>> {
        if follow.waits {
            let next = self.until(|database| (database.last() > follow.after).then_some(()));
            _ = timeout(WAIT, next).await;
        }
        let followed = self.state.borrow().followed(&follow);
        self.sync().await?;
        Some(followed)
    }

    /// Repeats the commits of the master, if this is a replica.
    async fn follow(&self) -> Infallible {
        let Some(master) = &self.config.master else { return pending().await };
        loop {
            let follow = self.state.borrow().follow();
            let Ok(Some(followed)) = rpc::call(master, &follow, 2 * WAIT).await else {
                sleep(PAUSE).await;
                continue;
            };
            for commit in &followed.commits {
                let region = self.config.region;
                self.config.probe.observe(|| Observation::Applied { region, commit: commit.clone() });
            }
            self.change(|database| database.take_in(followed));
        }
    }
}
