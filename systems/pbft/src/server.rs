//! The replica as a process: carries out what [`protocol`](crate::protocol) decides.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::outgoing::Outgoing;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_signature::{PublicKey, SecretKey};
use stormglass_sim::net::rpc;
use stormglass_sim::select;
use stormglass_sim::sync::{mpsc, oneshot};
use stormglass_sim::task::spawn;
use stormglass_sim::time::{sleep, timeout};

use crate::bugs::Bug;
use crate::message::{Message, Packet, Reply, Request, Signed};
use crate::protocol::{Effects, Event, Record, Replica, Settings, TICK};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

/// The time in which a message must reach another replica.
const PATIENCE: Duration = Duration::from_secs(1);

/// The configuration of a replica.
#[derive(Debug, Clone)]
pub struct Config {
    /// The addresses of all replicas, in the same order at each.
    pub servers: Vec<String>,
    /// The index of this one, which listens at its address.
    pub id: u32,
    /// Its key.
    pub key: SecretKey,
    /// What all replicas have in common.
    pub settings: Settings,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// What it sends in place of its messages, if it lies.
    pub outgoing: Outgoing<Message>,
    /// The observer. That of a lying replica is disabled: the properties are those of honest ones.
    pub probe: Probe,
}

impl Config {
    /// Returns the configuration of an honest replica whose log is in the directory `pbft`, and compacted after 1 MiB.
    pub fn new(servers: Vec<String>, id: u32, key: SecretKey, settings: Settings) -> Config {
        let (outgoing, probe) = (Outgoing::default(), Probe::disabled());
        Config {
            servers,
            id,
            key,
            settings,
            directory: "pbft".into(),
            compact_after: 1 << 20,
            outgoing,
            probe,
        }
    }
}

/// Runs a replica until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.servers[config.id as usize].clone();
        let bound = rpc::Server::bind(&address).await;
        let mut server = bound.map_err(|error| ServerError::port(&address, Err(error)))?;
        let replica = Replica::new(config.id, config.key.clone(), config.settings.clone());
        let replica = Rc::new(RefCell::new(replica));
        let place = Place::new(&config.directory, config.compact_after);
        let (journal, writer) = journal::open(place, &replica).await?;
        for event in replica.borrow().recovered() {
            config.probe.observe(|| Observation::Replica(config.id, event));
        }
        let (sender, steps) = mpsc::unbounded_channel();
        let process =
            Rc::new(Process { config, replica, journal, steps: sender, clients: RefCell::default() });
        let receiver = process.clone();
        server.on_maybe(move |_, Packet(messages)| {
            receiver.step(|replica| messages.into_iter().for_each(|message| replica.receive(message)));
            async { None }
        });
        let receiver = process.clone();
        server.on_maybe(move |_, request: Request| {
            let is_valid = receiver.replica.borrow().is_request(&request);
            let replied = is_valid.then(|| receiver.request(request));
            async move { replied?.await.ok() }
        });
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = process.tick() => match never {},
            never = process.carry_out(steps) => match never {},
        }
    })
}

/// A request and its copies, which wait for the same reply.
type Copies = Vec<oneshot::Sender<Signed<Reply>>>;

/// What others may see of a step when its records are durable.
struct PendingOutput {
    durable: Pin<Box<dyn Future<Output = Option<()>>>>,
    events: Vec<Event>,
    messages: Vec<(u32, Message)>,
    replies: Vec<(Reply, Copies)>,
}

struct Process {
    config: Config,
    replica: Rc<RefCell<Replica>>,
    journal: Journal<Record>,
    steps: mpsc::UnboundedSender<PendingOutput>,
    /// The clients that wait, with the numbers of their requests.
    clients: RefCell<BTreeMap<(PublicKey, u64), Copies>>,
}

impl Process {
    async fn tick(&self) -> Infallible {
        loop {
            sleep(TICK).await;
            self.step(Replica::tick);
        }
    }

    /// Takes a client's request. Returns what receives the reply.
    fn request(&self, request: Request) -> oneshot::Receiver<Signed<Reply>> {
        let (reply, replied) = oneshot::channel();
        let key = (request.order.client, request.order.timestamp);
        self.clients.borrow_mut().entry(key).or_default().push(reply);
        self.step(|replica| replica.request(request));
        replied
    }

    /// Lets the protocol make a step, and writes its records.
    fn step(&self, step: impl FnOnce(&mut Replica)) {
        let Effects { events, records, messages } = {
            let mut replica = self.replica.borrow_mut();
            step(&mut replica);
            std::mem::take(&mut replica.effects)
        };
        let replies = self.replies();
        if !(events.is_empty() && records.is_empty() && messages.is_empty() && replies.is_empty()) {
            let durable = Box::pin(self.journal.force(records));
            // Fails if the server has ended.
            _ = self.steps.send(PendingOutput { durable, events, messages, replies });
        }
    }

    /// Carries out the effects of all steps in their order. Nothing leaves the replica before its promises are durable.
    async fn carry_out(&self, mut steps: mpsc::UnboundedReceiver<PendingOutput>) -> Infallible {
        let is_hasty = self.config.settings.bugs.has(Bug::VotesBeforeForce);
        while let Some(PendingOutput { durable, events, messages, replies }) = steps.recv().await {
            if !is_hasty && durable.await.is_none() {
                break;
            }
            for event in events {
                self.config.probe.observe(|| Observation::Replica(self.config.id, event));
            }
            self.send(messages);
            replies.into_iter().for_each(|(reply, copies)| self.reply(reply, copies));
        }
        std::future::pending().await
    }

    /// Returns the replies to the clients whose requests were executed. Those of earlier requests of a client are dropped.
    fn replies(&self) -> Vec<(Reply, Copies)> {
        let (replica, mut replies) = (self.replica.borrow(), Vec::new());
        let executed = &replica.state().replies;
        self.clients.borrow_mut().retain(|(client, timestamp), copies| {
            let Some((last, result)) = executed.get(client).filter(|(last, _)| last >= timestamp) else {
                return true;
            };
            if last == timestamp {
                let reply = Reply { client: *client, timestamp: *timestamp, result: result.clone() };
                replies.push((reply, std::mem::take(copies)));
            }
            false
        });
        replies
    }

    fn reply(&self, reply: Reply, copies: Copies) {
        let reply = Signed::new(self.config.id, &self.config.key, reply);
        for copy in copies {
            for message in self.config.outgoing.pass("client", Message::Reply(reply.clone())) {
                if let Message::Reply(reply) = message {
                    // Fails if the client no longer waits.
                    _ = copy.send(reply);
                    break;
                }
            }
        }
    }

    /// Sends the messages of a step, those to one replica together.
    fn send(&self, messages: Vec<(u32, Message)>) {
        let mut packets: BTreeMap<u32, Vec<Message>> = BTreeMap::new();
        for (to, message) in messages {
            let sent = self.config.outgoing.pass(&self.config.servers[to as usize], message);
            packets.entry(to).or_default().extend(sent);
        }
        packets.retain(|_, messages| !messages.is_empty());
        if !packets.is_empty() {
            let calls = packets.into_iter().map(|(to, messages)| {
                let address = self.config.servers[to as usize].clone();
                async move { rpc::call(address, &Packet(messages), 2 * PATIENCE).await }
            });
            // There are no replies: the calls end with this time limit.
            drop(spawn(timeout(PATIENCE, join_all(calls))));
        }
    }
}
