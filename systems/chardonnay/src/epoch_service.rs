//! The epoch service: a few servers that keep a counter. One of them advances it, and the majority of them is right.

use std::cell::RefCell;
use std::convert::Infallible;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use stormglass_base::admission;
use stormglass_base::requests;
use stormglass_base::retry::{Backoff, Retry, Tries};
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::sync::Notify;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{reachable, select, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::message::{Advance, Epoch, ReadEpoch};
use crate::protocol::{Counter, majority};
use crate::spec::{Ghost, Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    ReadEpoch -> Epoch;
    Advance -> ();
}

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The addresses of all servers, in the same order everywhere.
    pub servers: Vec<String>,
    /// The index of this server among them.
    pub index: usize,
    /// The length of an epoch.
    pub period: Duration,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the default settings of a server: port 7000, epochs of 10 ms, as in the paper, and the directory
    /// `epochs`.
    pub fn new(index: usize, servers: Vec<String>) -> Config {
        Config {
            address: ":7000".into(),
            servers,
            index,
            period: Duration::from_millis(10),
            directory: "epochs".into(),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        admission::answer(&mut server, &config.directory);
        let counter = Rc::new(RefCell::new(Counter::default()));
        let (journal, writer) = journal::open(Place::new(&config.directory, 1 << 16), &counter).await?;
        let found = counter.borrow().stored();
        config.probe.observe(|| Observation::EpochFound { server: config.index, epoch: found });
        let running = Rc::new(Running { config, counter, journal, changed: Notify::new() });
        let reader = running.clone();
        server.on(move |_, ReadEpoch { after }| {
            let reader = reader.clone();
            async move { reader.read(after).await }
        });
        let replica = running.clone();
        server.on_maybe(move |_, Advance { to }| {
            let replica = replica.clone();
            async move { replica.store(to).await }
        });
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = running.advance() => match never {},
        }
    })
}

struct Running {
    config: Config,
    counter: Rc<RefCell<Counter>>,
    journal: Journal<Epoch>,
    /// Wakes all readers that wait for a later epoch.
    changed: Notify,
}

impl Running {
    /// Returns the stored epoch once it is later than `after`.
    async fn read(&self, after: Epoch) -> Epoch {
        loop {
            let (changed, stored) = (self.changed.notified(), self.counter.borrow().stored());
            if stored > after {
                return stored;
            }
            changed.await;
        }
    }

    /// Stores an epoch. Returns `None` if the server has ended.
    async fn store(&self, to: Epoch) -> Option<()> {
        self.counter.borrow_mut().receive(to);
        match self.config.bugs.has(Bug::AnswersWithoutForce) {
            true => self.journal.append(vec![to]),
            false => self.journal.force(vec![to]).await?,
        }
        self.counter.borrow_mut().store(to);
        let server = self.config.index;
        self.config.probe.observe(|| Observation::EpochStored { server, epoch: to });
        self.changed.notify_waiters();
        Some(())
    }

    /// Begins a new epoch in each period, unless another server does. The servers wait for different times before they take over.
    async fn advance(self: Rc<Self>) -> Infallible {
        let Config { period, index, .. } = self.config;
        let mut leads = false;
        loop {
            let before = self.counter.borrow().latest();
            sleep(if leads { period } else { period * (5 + 5 * index as u32) }).await;
            let is_alone = self.counter.borrow().latest() == before;
            sometimes!(is_alone && !leads, "chardonnay: another server advances the epoch");
            leads = is_alone;
            if leads {
                self.spread(before + 1).await;
            }
        }
    }

    /// Stores an epoch at a majority of the servers. Only then may the next one follow: servers that are cut off must not run ahead.
    async fn spread(self: &Rc<Self>, to: Epoch) {
        let Config { servers, period, .. } = &self.config;
        let limit = *period * 10;
        let mut tries = Tries::start(Retry {
            reply: limit,
            backoff: Backoff { first: *period, most: limit },
            patience: None,
        });
        loop {
            let send = |(index, server): (usize, &String)| {
                let (running, server) = (self.clone(), server.clone());
                let is_own = index == self.config.index;
                // A task goes on when the others are the majority.
                let sent = spawn(async move {
                    match is_own {
                        true => running.store(to).await,
                        false => rpc::call(server.as_str(), &Advance { to }, limit).await.ok(),
                    }
                });
                async move { sent.await.ok().flatten() }
            };
            let mut answers: FuturesUnordered<_> = servers.iter().enumerate().map(send).collect();
            let mut count = 0;
            while let Some(answer) = answers.next().await {
                count += usize::from(answer.is_some());
                if count > servers.len() / 2 {
                    let servers = servers.len();
                    self.config.probe.observe(|| Observation::EpochSpread { servers, epoch: to });
                    return;
                }
            }
            _ = tries.pause().await;
        }
    }
}

/// A reader of the epoch.
#[derive(Debug, Clone)]
pub struct Epochs {
    servers: Vec<String>,
    bugs: Bugs,
    probe: Probe,
}

impl Epochs {
    /// Creates a reader of the epoch that these servers keep.
    pub fn new(servers: Vec<String>, bugs: Bugs, probe: Probe) -> Epochs {
        Epochs { servers, bugs, probe }
    }

    /// Returns the epoch once it is later than `after`: asks all servers until a majority agrees. It is not earlier than any epoch
    /// that a reader had when this one began.
    pub async fn read(&self, after: Epoch) -> Epoch {
        let floor = self.probe.ghost(Ghost::epoch).unwrap_or_default();
        let backoff = Backoff { first: Duration::from_millis(10), most: Duration::from_millis(500) };
        let retry = Retry { backoff, ..Retry::default() };
        let mut tries = Tries::start(retry);
        loop {
            let ask = |server: &String| {
                let server = server.clone();
                async move { rpc::call(server.as_str(), &ReadEpoch { after }, retry.reply).await.ok() }
            };
            let mut calls: FuturesUnordered<_> = self.servers.iter().map(ask).collect();
            let mut answers = Vec::new();
            while let Some(answer) = calls.next().await {
                answers.extend(answer);
                if let Some(epoch) = majority(&answers, self.servers.len(), self.bugs) {
                    self.probe.observe(|| Observation::EpochRead { floor, epoch });
                    return epoch;
                }
            }
            if answers.len() > self.servers.len() / 2 {
                reachable!("chardonnay: a new epoch is on its way to the servers");
                sleep(Duration::from_millis(1)).await;
            } else {
                _ = tries.pause().await;
            }
        }
    }
}
