//! The ledger, which consists of transactions in blocks, and the messages about it.

use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_base::requests;
use stormglass_signature::{Digest, PublicKey, SecretKey, Signature, Signed};

/// The place of an output: all coins are outputs of transactions that no other transaction has spent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OutPoint {
    /// The transaction.
    pub transaction: Digest,
    /// The index among its outputs.
    pub index: u32,
}

/// A value with its owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    /// The value.
    pub value: u64,
    /// Who may spend it.
    pub owner: PublicKey,
}

/// An output that is spent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Input {
    /// The output.
    pub spends: OutPoint,
    /// The signature of its owner under the transaction's [`Spending`].
    pub signature: Signature,
}

/// A transaction, which spends outputs and creates others. What it creates less than it spends is the fee.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// The height of its block, for the first transaction of a block, which creates the miner's reward from nothing. `None` for all
    /// others.
    pub reward_of: Option<u64>,
    /// What it spends.
    pub inputs: Vec<Input>,
    /// What it creates.
    pub outputs: Vec<Output>,
}

/// What the owners of spent outputs sign.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spending {
    /// What is spent.
    pub spends: Vec<OutPoint>,
    /// What it becomes.
    pub outputs: Vec<Output>,
}

impl Signed for Spending {
    const NAME: &'static str = "Spending";
}

impl Transaction {
    /// Creates a transaction that spends outputs of one owner.
    pub fn new(key: &SecretKey, spends: Vec<OutPoint>, outputs: Vec<Output>) -> Transaction {
        let spending = Spending { spends, outputs };
        let signature = key.sign(&spending);
        let inputs = spending.spends.into_iter().map(|spends| Input { spends, signature }).collect();
        Transaction { reward_of: None, inputs, outputs: spending.outputs }
    }

    /// Returns the hash by which others name the transaction.
    pub fn id(&self) -> Digest {
        Digest::of(self)
    }

    /// Returns what its inputs must sign.
    pub fn spending(&self) -> Spending {
        let spends = self.inputs.iter().map(|input| input.spends).collect();
        Spending { spends, outputs: self.outputs.clone() }
    }

    /// Returns the outputs with their places. `id` is that of the transaction.
    pub fn created(&self, id: Digest) -> impl Iterator<Item = (OutPoint, Output)> {
        (0..).zip(&self.outputs).map(move |(index, output)| (OutPoint { transaction: id, index }, *output))
    }
}

/// The head of a block. Its hash proves the work, and names the block.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The block before it.
    pub previous: Digest,
    /// The root of the hash tree over its transactions.
    pub merkle_root: Digest,
    /// When it was mined, in milliseconds since 1970 by the miner's clock.
    pub time: u64,
    /// How many hashes a miner needs on average to find such a block.
    pub difficulty: u64,
    /// The number that makes the hash small enough.
    pub nonce: u64,
}

impl Header {
    /// Returns the hash by which others name the block.
    pub fn id(&self) -> Digest {
        Digest::of(self)
    }
}

/// A block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    /// Its head.
    pub header: Header,
    /// Its transactions. The first one is the miner's reward.
    pub transactions: Vec<Transaction>,
}

/// A message between nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks for the headers that the sender lacks. It has these blocks: its last one, and earlier ones in growing distances.
    GetHeaders(Vec<Digest>),
    /// Headers that follow each other: an announcement of new blocks, or the reply to `GetHeaders`.
    Headers(Vec<Header>),
    /// Announces transactions.
    Inv(Vec<Digest>),
    /// Asks for blocks and transactions.
    GetData(Vec<Digest>),
    /// A block.
    Block(Block),
    /// A transaction.
    Transaction(Transaction),
}

/// The messages of one step to one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packet {
    /// The address of the sender. Only packets of peers are read.
    pub from: String,
    /// The messages.
    pub messages: Vec<Message>,
}

/// Wallet to node: asks for the outputs of an owner that can be spent in the next block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetCoins(pub PublicKey);

/// Wallet to node: a new transaction. The reply says why it is refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submit(pub Transaction);

/// Wallet to node: asks for the headers that the wallet lacks, and for the proof that a transaction is in a block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetProof {
    /// The transaction.
    pub transaction: Digest,
    /// Blocks that the wallet knows, as in `GetHeaders`.
    pub known: Vec<Digest>,
}

/// The reply to `GetProof`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// Headers that the wallet lacks.
    pub headers: Vec<Header>,
    /// Where the transaction is, if it is in a block of the active chain.
    pub place: Option<Place>,
}

/// The place of a transaction, with the hashes that prove it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The block.
    pub block: Digest,
    /// The index among its transactions.
    pub index: u32,
    /// The neighbours on the way from the transaction to the root of the hash tree.
    pub branch: Vec<Digest>,
}

requests! {
    Packet -> ();
    GetCoins -> Vec<(OutPoint, u64)>;
    Submit -> Result<(), String>;
    GetProof -> Proof;
}

/// Names the message with its most important fields.
impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::GetHeaders(known) => write!(f, "GetHeaders after {:?}", known.first()),
            Message::Headers(headers) => {
                write!(f, "{} headers up to {:?}", headers.len(), headers.last().map(Header::id))
            }
            Message::Inv(ids) => write!(f, "Inv of {ids:?}"),
            Message::GetData(ids) => write!(f, "GetData for {ids:?}"),
            Message::Block(block) => block.fmt(f),
            Message::Transaction(transaction) => write!(f, "transaction {}", transaction.id()),
        }
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Header { previous, .. } = self.header;
        write!(f, "block {} after {previous} with {} transactions", self.header.id(), self.transactions.len())
    }
}
