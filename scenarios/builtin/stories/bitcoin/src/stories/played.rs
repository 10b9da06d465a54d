//! Blocks and peers that a story plays itself, so that it knows the only right answer of a node.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::rc::Rc;
use std::time::Duration;

use stormglass_bitcoin::message::{Block, Header, Message, OutPoint, Output, Packet, Transaction};
use stormglass_bitcoin::protocol::{Body, Rules};
use stormglass_bitcoin::spec::Ledger;
use stormglass_signature::{Digest, SecretKey};
use stormglass_sim::net::rpc;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Config, World};

/// The time after which a node that does not have to wait has answered, also if it writes to its disk.
const ANSWER: Duration = Duration::from_millis(30);

/// Makes the blocks that the specification demands.
pub(super) struct Author {
    pub(super) rules: Rules,
    pub(super) key: SecretKey,
    pub(super) ledger: Ledger,
}

impl Author {
    /// Creates an author who owns the rewards of its blocks.
    pub(super) fn new(rules: &Rules, key: SecretKey) -> Author {
        let mut ledger = Ledger::default();
        ledger.begin(rules);
        Author { rules: rules.clone(), key, ledger }
    }

    /// Returns the block after this one, with payments whose fees are known.
    pub(super) fn next(&self, previous: Digest, time: u64, payments: Vec<Transaction>, fees: u64) -> Block {
        let height = self.height(previous) + 1;
        let value = (self.rules.subsidy >> (height / self.rules.halve_every)) + fees;
        let outputs = vec![Output { value, owner: self.key.public() }];
        let reward = Transaction { reward_of: Some(height), inputs: Vec::new(), outputs };
        let difficulty = self.ledger.difficulty(&self.rules, previous);
        let header = Header { previous, time, difficulty, ..Header::default() };
        let transactions = std::iter::once(reward).chain(payments).collect();
        let mut block = Block { header, transactions };
        self.rules.complete(&mut block);
        block
    }

    /// Notes that a block is in the ledger, and returns its hash.
    pub(super) fn keep(&mut self, block: &Block) -> Digest {
        let ids = block.transactions.iter().map(Transaction::id).collect();
        self.ledger.add(&self.rules, &Body { block: block.clone(), ids });
        block.header.id()
    }

    pub(super) fn height(&self, id: Digest) -> u64 {
        self.ledger.get(id).map_or(0, |account| account.height)
    }

    /// Returns what the author can spend in the block after this one, the most first.
    pub(super) fn coins(&self, tip: Digest) -> Vec<(OutPoint, u64)> {
        let mut coins = self.ledger.coins_of(&self.rules, tip, self.key.public());
        coins.sort_by_key(|(place, value)| (Reverse(*value), *place));
        coins
    }

    /// Returns the reward that is this many blocks old in the block after this one.
    pub(super) fn reward(&self, tip: Digest, age: u64) -> (OutPoint, u64) {
        let (_, account) = self.ledger.chain(tip).nth(age as usize - 1).expect("the chain is long enough");
        let (id, reward) = &account.transactions[0];
        (OutPoint { transaction: *id, index: 0 }, reward.outputs[0].value)
    }

    /// Makes a payment to the author itself.
    pub(super) fn pay(&self, spends: Vec<OutPoint>, values: &[u64]) -> Transaction {
        let owner = self.key.public();
        Transaction::new(
            &self.key,
            spends,
            values.iter().map(|value| Output { value: *value, owner }).collect(),
        )
    }
}

/// Returns the time by a right clock, in milliseconds since 1970.
pub(super) fn now(world: World) -> u64 {
    (Config::default().epoch + world.now()).as_millis() as u64
}

/// A peer of one node. It sends what the story says, and keeps what it gets. It tells the node at once that it has no further headers,
/// unless it is silent.
#[derive(Clone)]
pub(super) struct Peer {
    name: String,
    node: String,
    got: Rc<RefCell<Got>>,
}

#[derive(Default)]
struct Got {
    messages: Vec<Message>,
    /// The questions for headers.
    questions: Vec<Vec<Digest>>,
    is_silent: bool,
}

impl Peer {
    /// Starts a peer of this node. It listens at the address `name`.
    pub(super) async fn start(name: &str, node: &str) -> Peer {
        let mut server = rpc::Server::bind(name).await.expect("no other program listens here");
        let peer = Peer { name: name.to_owned(), node: node.to_owned(), got: Rc::default() };
        let receiver = peer.clone();
        server.on_maybe(move |_, Packet { messages, .. }| {
            messages.into_iter().for_each(|message| receiver.receive(message));
            async { None }
        });
        drop(spawn(server.serve()));
        peer
    }

    fn receive(&self, message: Message) {
        let mut got = self.got.borrow_mut();
        match message {
            Message::GetHeaders(known) => {
                got.questions.push(known);
                if !got.is_silent {
                    self.send(vec![Message::Headers(Vec::new())]);
                }
            }
            message => got.messages.push(message),
        }
    }

    /// Sends messages to the node together.
    pub(super) fn send(&self, messages: Vec<Message>) {
        let (packet, node) = (Packet { from: self.name.clone(), messages }, self.node.clone());
        drop(spawn(async move { rpc::call(node, &packet, ANSWER).await }));
    }

    /// Returns what has arrived since the last call, without the questions for headers.
    pub(super) fn take(&self) -> Vec<Message> {
        std::mem::take(&mut self.got.borrow_mut().messages)
    }

    /// Returns the questions for headers since the last call.
    pub(super) fn questions(&self) -> Vec<Vec<Digest>> {
        std::mem::take(&mut self.got.borrow_mut().questions)
    }

    /// Chooses whether the peer answers questions for headers.
    pub(super) fn be_silent(&self, is_silent: bool) {
        self.got.borrow_mut().is_silent = is_silent;
    }
}

/// Waits until a node has answered.
pub(super) async fn answer() {
    sleep(ANSWER).await;
}
