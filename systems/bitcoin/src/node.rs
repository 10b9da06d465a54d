//! The node as a process: carries out what [`protocol`] decides, and mines.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use futures::future::LocalBoxFuture;
use stormglass_base::outgoing::Outgoing;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_signature::PublicKey;
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::sync::{Notify, mpsc, oneshot};
use stormglass_sim::task::spawn;
use stormglass_sim::time::{sleep, system_now};

use crate::bugs::Bug;
use crate::message::{Block, GetCoins, GetProof, Message, Packet, Submit};
use crate::protocol::{self, Effects, Event, Node, ProofOfWork, Rules, Strategy, TICK};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

/// The parts into which a real miner divides the hashes of a second, so that it leaves time for other tasks.
const PARTS: u64 = 100;

/// The configuration of a node.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address at which it listens, and by which its peers know it.
    pub name: String,
    /// The addresses of its peers, which must have this node among theirs. Its own may be among them.
    pub peers: Vec<String>,
    /// The rules of the network.
    pub rules: Rules,
    /// How many hashes it computes in a second. With 0 it does not mine.
    pub hash_rate: u64,
    /// Who shares the rewards of its blocks.
    pub owners: Vec<PublicKey>,
    /// When it shows its blocks.
    pub strategy: Strategy,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// What it sends in place of its messages, if it lies.
    pub outgoing: Outgoing<Message>,
    /// What it mines in place of right blocks, if it lies.
    pub mined: Outgoing<Block>,
    /// The observer. That of a lying node is disabled: the properties are those of honest ones.
    pub probe: Probe,
}

impl Config {
    /// Returns the configuration of an honest node that does not mine. Its log is in the directory `bitcoin`, and compacted after 16 MiB.
    pub fn new(name: impl Into<String>, peers: Vec<String>, rules: Rules) -> Config {
        Config {
            name: name.into(),
            peers,
            rules,
            hash_rate: 0,
            owners: Vec::new(),
            strategy: Strategy::Honest,
            directory: "bitcoin".into(),
            compact_after: 1 << 24,
            outgoing: Outgoing::default(),
            mined: Outgoing::default(),
            probe: Probe::disabled(),
        }
    }
}

/// Runs a node until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(mut config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.name.clone();
        let bound = rpc::Server::bind(&address).await;
        let mut server = bound.map_err(|error| ServerError::port(&address, Err(error)))?;
        config.peers.retain(|peer| *peer != address);
        let is_observed = config.probe.ghost(|_| ()).is_some();
        let node = Node::new(config.rules.clone(), config.peers.len(), config.strategy, is_observed);
        let node = Rc::new(RefCell::new(node));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &node).await?;
        let (sender, steps) = mpsc::unbounded_channel();
        let process = Rc::new(Process { config, node, journal, steps: sender, has_new_tip: Notify::new() });
        process.config.probe.observe(|| Observation::Started(process.config.name.clone()));
        process.step(Node::start);
        let receiver = process.clone();
        server.on_maybe(move |_, Packet { from, messages }| {
            receiver.receive(&from, messages);
            async { None }
        });
        process
            .answer(&mut server, |node, Submit(transaction)| node.submit(transaction).map_err(str::to_owned));
        process.answer(&mut server, |node, GetCoins(owner)| node.coins_of(owner));
        process.answer(&mut server, |node, ask: GetProof| node.prove(&ask));
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = process.tick() => match never {},
            never = process.mine() => match never {},
            never = process.carry_out(steps) => match never {},
        }
    })
}

/// Waits until records are durable. `None` if the log has failed.
type Durable = Pin<Box<dyn Future<Output = Option<()>>>>;

/// What others may see of a step when its records are durable.
struct PendingEffects {
    durable: Option<Durable>,
    events: Vec<Event>,
    messages: Vec<(u32, Message)>,
    /// Lets a wallet's reply leave.
    done: oneshot::Sender<()>,
}

struct Process {
    config: Config,
    node: Rc<RefCell<Node>>,
    journal: Journal<Block>,
    steps: mpsc::UnboundedSender<PendingEffects>,
    has_new_tip: Notify,
}

impl Process {
    /// Receives the messages of a peer. Those of other senders are ignored, so that the node sends nothing to an address that only a
    /// message has named.
    fn receive(&self, from: &str, messages: Vec<Message>) {
        if let Some(peer) = self.config.peers.iter().position(|peer| peer == from) {
            let now = now();
            self.step(|node| {
                messages.into_iter().for_each(|message| node.receive(peer as u32, message, now))
            });
        }
    }

    /// Lets the node answer a wallet's requests of one type.
    fn answer<R: Request>(
        self: &Rc<Self>,
        server: &mut rpc::Server,
        answer: impl Fn(&mut Node, R) -> R::Reply + 'static,
    ) {
        let process = self.clone();
        server.on_maybe(move |_, request| {
            let mut reply = None;
            let done = process.step(|node| reply = Some(answer(node, request)));
            async move {
                done.await.ok()?;
                reply
            }
        });
    }

    async fn tick(&self) -> Infallible {
        loop {
            sleep(TICK).await;
            self.step(Node::tick);
        }
    }

    /// Lets the node make a step, and writes its records. The result waits until others may see it.
    fn step(&self, step: impl FnOnce(&mut Node)) -> oneshot::Receiver<()> {
        let (before, after, Effects { records, events, messages }) = {
            let mut node = self.node.borrow_mut();
            let before = node.chain().tip();
            step(&mut node);
            (before, node.chain().tip(), std::mem::take(&mut node.effects))
        };
        if before != after {
            self.has_new_tip.notify_waiters();
        }
        let (done, is_done) = oneshot::channel();
        let records: Vec<Block> = records.into_iter().map(|body| body.block.clone()).collect();
        let durable = (!records.is_empty()).then(|| Box::pin(self.journal.force(records)) as Durable);
        // Fails if the node has ended.
        _ = self.steps.send(PendingEffects { durable, events, messages, done });
        is_done
    }

    /// Carries out the effects of all steps in their order. A node shows only blocks that it cannot lose.
    async fn carry_out(&self, mut steps: mpsc::UnboundedReceiver<PendingEffects>) -> Infallible {
        let is_hasty = self.config.rules.bugs.has(Bug::AnnouncesEarly);
        while let Some(PendingEffects { durable, events, messages, done }) = steps.recv().await {
            if let Some(durable) = durable.filter(|_| !is_hasty)
                && durable.await.is_none()
            {
                break;
            }
            for event in events {
                self.config.probe.observe(|| Observation::Node(self.config.name.clone(), event));
            }
            self.send(messages);
            // Fails if no wallet waits.
            _ = done.send(());
        }
        pending().await
    }

    /// Sends the messages of a step, those to one peer together.
    fn send(&self, messages: Vec<(u32, Message)>) {
        let mut packets: BTreeMap<u32, Vec<Message>> = BTreeMap::new();
        for (to, message) in messages {
            let sent = self.config.outgoing.pass(&self.config.peers[to as usize], message);
            packets.entry(to).or_default().extend(sent);
        }
        for (to, messages) in packets.into_iter().filter(|(_, messages)| !messages.is_empty()) {
            let (address, from) = (self.config.peers[to as usize].clone(), self.config.name.clone());
            // There is no reply: the call ends with the time limit.
            let packet = Packet { from, messages };
            drop(spawn(async move { rpc::call(address, &packet, Duration::from_secs(1)).await }));
        }
    }

    /// Mines as long as the node runs (section 5).
    async fn mine(&self) -> Infallible {
        if self.config.hash_rate == 0 {
            return pending().await;
        }
        loop {
            // Subscribed before the tip is read, so that no change is missed.
            let changed = self.has_new_tip.notified();
            let found = async {
                match self.config.rules.proof {
                    ProofOfWork::Simulated => self.wait_for_block().await,
                    ProofOfWork::Hashes => self.search_block().await,
                }
            };
            let found = select! {
                block = found => Some(block),
                () = changed => None,
            };
            if let Some(block) = found {
                let now = now();
                self.step(|node| node.mined(block, now));
            }
        }
    }

    /// Waits for as long as the hashes would take. What the block contains is decided at the end.
    async fn wait_for_block(&self) -> Block {
        let rules = &self.config.rules;
        loop {
            let difficulty = {
                let node = self.node.borrow();
                node.chain().headers().next_difficulty(node.chain().tip())
            };
            sleep(rules.time_to_block(difficulty, self.config.hash_rate, random_u64)).await;
            if let Some(mut block) = self.config.mined.pass("others", self.candidate()).pop() {
                rules.complete(&mut block);
                return block;
            }
        }
    }

    fn candidate(&self) -> Block {
        self.node.borrow().candidate(&self.config.owners, now())
    }

    /// Computes hashes, as many in a second as the configuration says, until one is small enough.
    async fn search_block(&self) -> Block {
        let rules = &self.config.rules;
        loop {
            let mut block = self.candidate();
            block.header.merkle_root = protocol::root(&block);
            // Other miners may try the same block.
            block.header.nonce = random_u64();
            for _ in 0..PARTS {
                for _ in 0..self.config.hash_rate.div_ceil(PARTS) {
                    if rules.is_proven(&block.header) {
                        return block;
                    }
                    block.header.nonce = block.header.nonce.wrapping_add(1);
                }
                sleep(Duration::from_secs(1) / PARTS as u32).await;
            }
        }
    }
}

/// Returns the time by the node's clock, in milliseconds since 1970.
pub(crate) fn now() -> u64 {
    let since = system_now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
