//! The process of a node. All nodes have the same tasks.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;

use crate::bugs::{Bug, Bugs};
use crate::message::{
    CompareRoots, Describe, Description, Fetch, Get, Gossip, HandOff, Hashes, Membership, Missing, Object,
    Offer, Put, Replicate, SetMember, Version,
};
use crate::protocol::{Record, Storage};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Get -> Option<Object>;
    Put -> bool;
    Fetch -> Object;
    Replicate -> ();
    Gossip -> Membership;
    SetMember -> ();
    Offer -> Option<Vec<String>>;
    HandOff -> bool;
    CompareRoots -> Vec<u32>;
    Hashes -> BTreeMap<u32, u64>;
    Missing -> BTreeMap<String, Object>;
    Describe -> Description;
}

/// The configuration of a node. The three numbers N, R and W are the same at all nodes.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address by which the others reach it. It is also its name.
    pub name: String,
    /// Addresses of nodes from which it learns the membership. Its own may be among them.
    pub seeds: Vec<String>,
    /// N: the number of nodes that keep a key.
    pub replicas: usize,
    /// R: the number of nodes that must answer a read.
    pub reads: usize,
    /// W: the number of nodes that must have a put on their disks.
    pub writes: usize,
    /// The time after which another node takes the place of one that does not answer.
    pub timeout: Duration,
    /// The time between two exchanges of the membership, between two comparisons with another node, and between two attempts
    /// to hand objects off.
    pub period: Duration,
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
    /// Port 7000, no seeds, (N, R, W) = (3, 2, 2) as in the paper, 200 ms for an answer, a period of one
    /// second, directory `dynamo`, a compaction after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            name: "127.0.0.1:7000".into(),
            seeds: Vec::new(),
            replicas: 3,
            reads: 2,
            writes: 2,
            timeout: Duration::from_millis(200),
            period: Duration::from_secs(1),
            directory: "dynamo".into(),
            compact_after: 1 << 20,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a node until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let storage = Storage::new(config.name.clone(), random_u64(), config.replicas, config.bugs);
        let storage = Rc::new(RefCell::new(storage));
        let place = Place::new(&config.directory, config.compact_after);
        let (journal, writer) = journal::open(place, &storage).await?;
        let node = Rc::new(Node { config, storage, journal, unreachable: RefCell::default() });
        node.config.probe.observe(|| {
            let storage = node.storage.borrow();
            let contexts = storage.objects().map(|(key, object)| (key.clone(), object.context.clone()));
            Observation::Started {
                node: node.config.name.clone(),
                id: storage.id(),
                contexts: contexts.collect(),
            }
        });
        on(&mut server, &node, Node::get);
        on(&mut server, &node, Node::put);
        on(&mut server, &node, Node::fetch);
        on(&mut server, &node, Node::store);
        on(&mut server, &node, Node::receive_gossip);
        on(&mut server, &node, Node::set_member);
        on(&mut server, &node, Node::consider_offer);
        on(&mut server, &node, Node::receive);
        on(&mut server, &node, Node::compare_roots);
        on(&mut server, &node, Node::hashes);
        on(&mut server, &node, Node::missing);
        on(&mut server, &node, Node::describe);
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = node.clone().gossip() => match never {},
            never = node.clone().hand_off() => match never {},
            never = node.clone().synchronize() => match never {},
        }
    })
}

/// Lets a server answer requests of one type.
fn on<R: Request, F>(server: &mut Server, node: &Rc<Node>, handle: fn(Rc<Node>, R) -> F)
where
    F: Future<Output = Option<R::Reply>> + 'static,
{
    let node = node.clone();
    server.on_maybe(move |_, request| {
        let node = node.clone();
        // The handlers of a server whose log has failed go on, beside those of the next one in this process.
        async move { if node.journal.has_ended() { None } else { handle(node, request).await } }
    });
}

pub(super) struct Node {
    pub(super) config: Config,
    pub(super) storage: Rc<RefCell<Storage>>,
    pub(super) journal: Journal<Record>,
    /// The nodes that have not answered this one lately: its own view, which no other node shares (section 4.8.3).
    pub(super) unreachable: RefCell<BTreeSet<String>>,
}

impl Node {
    /// Sends a request to another node, and notes whether it answers.
    pub(super) async fn call<R: Request>(&self, node: &str, request: &R) -> Option<R::Reply> {
        self.call_within(self.config.timeout, node, request).await
    }

    /// Does the same as [`call`](Node::call) for a request that may take longer.
    pub(super) async fn call_within<R: Request>(
        &self,
        timeout: Duration,
        node: &str,
        request: &R,
    ) -> Option<R::Reply> {
        let reply = rpc::call(node, request, timeout).await.ok();
        match reply {
            Some(_) => _ = self.unreachable.borrow_mut().remove(node),
            None => _ = self.unreachable.borrow_mut().insert(node.to_owned()),
        }
        reply
    }

    pub(super) fn is_reachable(&self, node: &str) -> bool {
        !self.unreachable.borrow().contains(node)
    }

    /// Writes records. The returned future waits until these and all earlier changes are on disk. The node may then say that it
    /// has all that these contexts have.
    pub(super) fn keep(
        self: &Rc<Self>,
        records: Vec<Record>,
        mut contexts: Vec<(String, Version)>,
    ) -> impl Future<Output = Option<()>> + use<> {
        // What it gets later is not on disk then.
        contexts.retain(|(key, context)| self.storage.borrow().has(key, context));
        let (this, durable) = (self.clone(), self.journal.force(records));
        async move {
            if !this.config.bugs.has(Bug::AnswersBeforeFsync) {
                durable.await?;
            }
            for (key, context) in contexts {
                // It may have been handed off meanwhile.
                if this.storage.borrow().has(&key, &context) {
                    let node = this.config.name.clone();
                    this.config.probe.observe(|| Observation::Keeps { node, key, context });
                }
            }
            Some(())
        }
    }

    /// Takes in what other nodes have. The returned future waits until it is on disk.
    pub(super) fn take_in(
        self: &Rc<Self>,
        objects: BTreeMap<String, Object>,
    ) -> impl Future<Output = Option<()>> + use<> {
        let (mut records, mut contexts) = (Vec::new(), Vec::new());
        for (key, object) in objects {
            let record = self.storage.borrow_mut().store(&key, &object);
            if record.is_some() {
                self.observe_object(&key);
            }
            records.extend(record);
            contexts.push((key, object.context));
        }
        self.keep(records, contexts)
    }

    /// Reports what the node has of a key.
    pub(super) fn observe_object(&self, key: &str) {
        self.config.probe.observe(|| Observation::Holds {
            node: self.config.name.clone(),
            key: key.to_owned(),
            object: self.storage.borrow().get(key),
        });
    }

    pub(super) async fn fetch(self: Rc<Self>, Fetch { key }: Fetch) -> Option<Object> {
        let object = self.storage.borrow().get(&key);
        // Otherwise a crash could take back what this reply says.
        self.keep(Vec::new(), vec![(key, object.context.clone())]).await?;
        Some(object)
    }

    async fn store(self: Rc<Self>, Replicate { key, object }: Replicate) -> Option<()> {
        self.take_in([(key, object)].into()).await
    }

    async fn set_member(self: Rc<Self>, request: SetMember) -> Option<()> {
        let record = self.storage.borrow_mut().set_member(request);
        self.keep(record.into_iter().collect(), Vec::new()).await
    }

    async fn describe(self: Rc<Self>, _: Describe) -> Option<Description> {
        let storage = self.storage.borrow();
        let (keys, foreign) = storage.counts();
        Some(Description {
            membership: storage.membership().clone(),
            unreachable: self.unreachable.borrow().iter().cloned().collect(),
            keys: keys as u64,
            handed_off: foreign as u64,
        })
    }
}
