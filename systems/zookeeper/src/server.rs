//! The server: carries out what [`protocol`](crate::protocol) decides.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::admission;
use stormglass_base::requests;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc;
use stormglass_sim::select;
use stormglass_sim::sync::oneshot;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use crate::bugs::{Bug, Bugs};
use crate::message::{Item, Message, Origin, Packet, Request, TICK};
use crate::protocol::{Effects, Record, Server};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Packet -> ();
    Request -> Option<Vec<Item>>;
}

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The addresses of all servers, in the same order at each.
    pub servers: Vec<String>,
    /// The index of this one, which listens at its address.
    pub id: u32,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// How many transactions are kept in memory for servers that lag, besides those after the last snapshot.
    pub keep: usize,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// The only server, port 7000, directory `zookeeper`, a compaction after 1 MiB.
    fn default() -> Self {
        let (servers, directory) = (vec![":7000".into()], "zookeeper".into());
        let (bugs, probe) = (Bugs::NONE, Probe::disabled());
        Config { servers, id: 0, directory, compact_after: 1 << 20, keep: 500, bugs, probe }
    }
}

/// Runs a server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
///
/// # Panics
/// If [`Config::id`] is not an index of [`Config::servers`].
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.servers[config.id as usize].clone();
        let bound = rpc::Server::bind(&address).await;
        let mut server = bound.map_err(|error| ServerError::port(&address, Err(error)))?;
        admission::answer(&mut server, &config.directory);
        let state = Rc::new(RefCell::new(Server::new(
            config.id,
            config.servers.len() as u32,
            config.keep,
            config.bugs,
        )));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        config.probe.observe(|| Observation::Started(state.clone()));
        let running = Rc::new(Running { config, state, journal, waiting: RefCell::default() });
        running.step(Server::look);
        let receiver = running.clone();
        server.on_maybe(move |_, Packet(from, message)| {
            receiver.step(|server| server.receive(from, message));
            async { None }
        });
        let receiver = running.clone();
        server.on(move |_, request: Request| {
            let (reply, replied) = oneshot::channel();
            receiver.waiting.borrow_mut().entry(request.origin).or_default().push(reply);
            receiver.step(|server| server.request(request));
            async move { replied.await.ok().flatten() }
        });
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = running.tick() => match never {},
        }
    })
}

/// A request and its copies, which wait for the same reply.
type Copies = Vec<oneshot::Sender<Option<Vec<Item>>>>;

struct Running {
    config: Config,
    state: Rc<RefCell<Server>>,
    journal: Journal<Record>,
    /// The requests that wait for a reply.
    waiting: RefCell<BTreeMap<Origin, Copies>>,
}

impl Running {
    async fn tick(self: Rc<Self>) -> Infallible {
        loop {
            sleep(TICK).await;
            self.step(Server::tick);
        }
    }

    /// With the planted bug, a crash can separate the records of a step. Returns those that are not written yet.
    fn write_separately(&self, mut records: Vec<Record>) -> Vec<Record> {
        if self.config.bugs.has(Bug::SplitsSync) {
            records.drain(..).for_each(|record| self.journal.append(vec![record]));
        }
        records
    }

    /// Lets the protocol make a step, and carries out its effects.
    fn step(self: &Rc<Self>, step: impl FnOnce(&mut Server)) {
        let (Effects { replies, records, messages, promises }, accepted, history) = {
            let mut server = self.state.borrow_mut();
            step(&mut server);
            (std::mem::take(&mut server.effects), server.accepted, (server.current, server.history.last()))
        };
        self.config.probe.observe(|| Observation::Stepped(self.state.clone()));
        for (origin, reply) in replies {
            let copies = self.waiting.borrow_mut().remove(&origin).unwrap_or_default();
            // Fails if the client no longer waits.
            copies.into_iter().for_each(|waiting| _ = waiting.send(reply.clone()));
        }
        let records = self.write_separately(records);
        if promises.is_empty() {
            self.journal.append(records);
        } else {
            let (running, durable) = (self.clone(), self.journal.force(records));
            drop(spawn(async move {
                if running.config.bugs.has(Bug::AcksBeforeForce) || durable.await.is_some() {
                    running
                        .config
                        .probe
                        .observe(|| Observation::Promised(running.config.id, accepted, history));
                    running.send(promises);
                }
            }));
        }
        self.send(messages);
    }

    fn send(self: &Rc<Self>, messages: Vec<(u32, Message)>) {
        let from = self.config.id;
        for (to, message) in messages {
            if to == from {
                self.step(|server| server.receive(from, message));
                continue;
            }
            let address = self.config.servers[to as usize].clone();
            // There is no reply: the call ends with the time limit.
            let call =
                async move { rpc::call(address, &Packet(from, message), Duration::from_secs(1)).await };
            drop(spawn(call));
        }
    }
}
