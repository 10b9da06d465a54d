//! The process of a replica.

use std::cell::RefCell;
use std::convert::Infallible;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::fnv::fnv64;
use stormglass_base::requests;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::rand::{below, random_u64};
use stormglass_sim::select;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use crate::bugs::{Bug, Bugs};
use crate::message::{
    Fetch, Identify, Install, Missing, Pull, Query, Read, Registers, Seal, Store, Tagged, Update, Updated,
    Value, Version,
};
use crate::protocol::registers::Served;
use crate::protocol::{Record, Storage};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Query -> Option<Tagged>;
    Store -> bool;
    Identify -> u64;
    Seal -> Option<Registers>;
    Fetch -> Option<Registers>;
    Install -> bool;
    Update -> Updated;
    Read -> Option<(Value, Version)>;
    Pull -> Missing;
}

/// The configuration of a replica.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address by which the others reach it.
    pub name: String,
    /// The addresses of the replicas with which it exchanges changes of objects. Its own may be among them.
    pub peers: Vec<String>,
    /// The time between two exchanges.
    pub pause: Duration,
    /// The number of changes of objects that it keeps for others. One that lacks more gets all objects.
    pub kept: usize,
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
    /// Port 7000, no peers, an exchange five times a second, 1,000 changes for others, directory `quorum`, a
    /// compaction after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            name: "127.0.0.1:7000".into(),
            peers: Vec::new(),
            pause: Duration::from_millis(200),
            kept: 1000,
            directory: "quorum".into(),
            compact_after: 1 << 20,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a replica until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let id =
            if config.bugs.has(Bug::ReusesNumber) { fnv64(config.name.as_bytes()) } else { random_u64() };
        let storage = Rc::new(RefCell::new(Storage::new(id, config.kept, config.bugs)));
        let place = Place::new(&config.directory, config.compact_after);
        let (journal, writer) = journal::open(place, &storage).await?;
        let replica = Rc::new(Replica { config, storage, journal });
        replica.config.probe.observe(|| {
            let storage = replica.storage.borrow();
            let (registers, state) = (storage.registers.served().registers, storage.objects.state().clone());
            Observation::Started { replica: storage.id, registers, state }
        });
        replica.clone().serve_registers(&mut server);
        replica.clone().serve_epochs(&mut server);
        replica.clone().serve_objects(&mut server);
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = replica.clone().pull_in_turn() => match never {},
        }
    })
}

struct Replica {
    config: Config,
    storage: Rc<RefCell<Storage>>,
    journal: Journal<Record>,
}

impl Replica {
    fn observe(&self) {
        self.config.probe.observe(|| {
            let storage = self.storage.borrow();
            Observation::Objects { replica: storage.id, state: storage.objects.state().clone() }
        });
    }

    /// Writes a change of the registers. The returned future waits until it is durable, and also what earlier requests have
    /// changed.
    fn keep(&self, change: Option<Served>) -> impl Future<Output = Option<()>> + use<> {
        let durable = self.journal.force(change.into_iter().map(Record::Registers).collect());
        let waits = !self.config.bugs.has(Bug::AnswersBeforeFsync);
        async move { if waits { durable.await } else { Some(()) } }
    }

    fn serve_registers(self: Rc<Self>, server: &mut Server) {
        let this = self.clone();
        server.on(move |_, Identify| {
            let id = this.storage.borrow().id;
            async move { id }
        });
        let this = self.clone();
        server.on_maybe(move |_, Query { epoch, key }| {
            let found = this.storage.borrow().registers.query(epoch, &key);
            // Otherwise a crash could take back what this reply says.
            let durable = this.keep(None);
            async move { durable.await.map(|()| found) }
        });
        server.on_maybe(move |_, Store { epoch, key, tagged }| {
            let (is_served, change) =
                self.storage.borrow_mut().registers.store(epoch, key.clone(), tagged.clone());
            let (this, durable) = (self.clone(), self.keep(change));
            async move {
                durable.await?;
                if is_served {
                    this.config.probe.observe(|| {
                        let storage = this.storage.borrow();
                        let content = storage.registers.served().registers.get(&key).cloned();
                        Observation::Kept {
                            replica: storage.id,
                            key,
                            tagged,
                            content: content.unwrap_or_default(),
                        }
                    });
                }
                Some(is_served)
            }
        });
    }

    fn serve_epochs(self: Rc<Self>, server: &mut Server) {
        let this = self.clone();
        server.on_maybe(move |_, Fetch { epoch }| {
            let served = this.storage.borrow().registers.served();
            let durable = this.keep(None);
            async move { durable.await.map(|()| (served.epoch >= epoch).then_some(served.registers)) }
        });
        let this = self.clone();
        server.on_maybe(move |_, Seal { epoch }| {
            let (registers, change) = this.storage.borrow_mut().registers.seal(epoch);
            let durable = this.keep(change);
            async move { durable.await.map(|()| registers) }
        });
        server.on_maybe(move |_, Install { epoch, replica, registers }| {
            let is_meant = self.storage.borrow().id == replica;
            let change = is_meant.then(|| self.storage.borrow_mut().registers.install(epoch, registers));
            let durable = self.keep(change.flatten());
            async move { durable.await.map(|()| is_meant) }
        });
    }

    fn serve_objects(self: Rc<Self>, server: &mut Server) {
        let this = self.clone();
        server.on_maybe(move |_, update: Update| {
            let (reply, durable) = this.update(update);
            async move { durable.await.map(|()| reply) }
        });
        let this = self.clone();
        server.on_maybe(move |_, Read { object, seen }| {
            let storage = this.storage.borrow();
            let version = &storage.objects.state().version;
            let is_behind = !version.includes(&seen) && !this.config.bugs.has(Bug::IgnoresSessions);
            let found = (!is_behind).then(|| (storage.objects.read(&object), version.clone()));
            let durable = this.keep(None);
            async move { durable.await.map(|()| found) }
        });
        server.on_maybe(move |_, Pull { known }| {
            let objects = &self.storage.borrow().objects;
            let missing = objects.missing(&known).map(Missing::Deltas);
            let missing =
                missing.unwrap_or_else(|| Missing::State(objects.state().clone(), objects.recent().clone()));
            // After a crash this replica could otherwise give another change the same number.
            let durable = self.keep(None);
            async move { durable.await.map(|()| missing) }
        });
    }

    /// Executes a request to change an object. Returns the reply, and a future that waits until it may be sent.
    fn update(&self, update: Update) -> (Updated, impl Future<Output = Option<()>> + use<>) {
        let (id, change) = (update.id, update.change.clone());
        let (reply, record) = self.storage.borrow_mut().update(update);
        if let Some(Record::Own(delta, _)) = &record {
            self.config.probe.observe(|| {
                let version = self.storage.borrow().objects.state().version.clone();
                Observation::Changed { dot: delta.dot, id, object: delta.object.clone(), change, version }
            });
            self.observe();
        }
        (reply, self.journal.force(record.into_iter().collect()))
    }

    /// Asks one of the others from time to time for the changes that this replica lacks.
    async fn pull_in_turn(self: Rc<Self>) -> Infallible {
        loop {
            sleep(self.config.pause).await;
            let others: Vec<&String> =
                self.config.peers.iter().filter(|peer| **peer != self.config.name).collect();
            if others.is_empty() {
                continue;
            }
            let peer = others[below(others.len() as u64) as usize].clone();
            // A replica that does not answer delays no other.
            drop(spawn(self.clone().pull(peer)));
        }
    }

    /// Asks another replica for the changes that this one lacks.
    async fn pull(self: Rc<Self>, peer: String) {
        let known = self.storage.borrow().objects.state().version.clone();
        let reply = rpc::call(&peer, &Pull { known }, self.config.pause * 5).await;
        // The log may have failed since, and the next replica may run in this process.
        if let Ok(missing) = reply
            && !self.journal.has_ended()
        {
            self.take_in(missing);
        }
    }

    /// Takes in changes of another replica. They may be lost again: then this replica asks for them again.
    fn take_in(&self, missing: Missing) {
        let records = self.storage.borrow_mut().take_in(missing);
        if records.is_empty() {
            return;
        }
        self.journal.append(records);
        self.observe();
    }
}
