//! The wallet: spends and receives money without the blocks (section 8).
//!
//! It keeps the headers of the chain with the most work, and believes a payment when it has the proof that the transaction is in a block
//! of that chain, with enough blocks after it.

use std::cmp::Reverse;
use std::time::Duration;

use futures::future::join_all;
use stormglass_base::retry::{Retry, Unanswered};
use stormglass_signature::{Digest, PublicKey, SecretKey};
use stormglass_sim::net::rpc;
use stormglass_sim::time::{Instant, sleep};

use crate::bugs::Bug;
use crate::message::{GetCoins, GetProof, OutPoint, Output, Place, Submit, Transaction};
use crate::node::now;
use crate::protocol::{FULL, Headers, MAX_HEADERS, Rules, root_of_branch};
use crate::spec::{Observation, Op, Probe};

/// After how many questions without success the wallet sends its transactions again.
const RESEND: u32 = 10;

/// After how many attempts in a row that all nodes refuse a payment is given up.
const ATTEMPTS: u32 = 4;

/// Why a payment was not made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PayError {
    /// The wallet has less. It has sent nothing.
    #[error("the wallet has only {0}")]
    Poor(u64),
    /// The payment is not confirmed in time. It may be, later.
    #[error("the payment was not confirmed in time")]
    Unconfirmed,
    /// The nodes that answer refuse the payment again and again, as when it spends the reward of a block that has lost against
    /// another one. This is not final: a node that does not answer may still have it, and put it into a block.
    #[error("the payment spends what no longer exists")]
    Void,
}

/// A wallet with one key.
#[derive(Debug)]
pub struct Wallet {
    nodes: Vec<String>,
    rules: Rules,
    key: SecretKey,
    /// How deep a transaction must be: z in section 11.
    confirmations: u64,
    retry: Retry,
    probe: Probe,
    /// A number by which the observer knows the wallet.
    number: u64,
    headers: Headers,
    /// The end of the chain with the most work.
    tip: Digest,
    /// The node that is asked next.
    next: usize,
    /// Its transactions that are not confirmed, each with the number of attempts in a row that all nodes have refused.
    sent: Vec<(Transaction, u32)>,
}

impl Wallet {
    /// Creates a wallet that asks these nodes.
    pub fn new(
        nodes: Vec<String>,
        rules: Rules,
        key: SecretKey,
        confirmations: u64,
        retry: Retry,
        probe: Probe,
    ) -> Wallet {
        let (tip, headers) = (rules.genesis().id(), Headers::new(rules.clone()));
        let number = stormglass_sim::rand::random_u64();
        let (next, sent) = (0, Vec::new());
        Wallet { nodes, rules, key, confirmations, retry, probe, number, headers, tip, next, sent }
    }

    /// Returns the key to which others pay.
    pub fn owner(&self) -> PublicKey {
        self.key.public()
    }

    /// Returns how much the wallet can spend now.
    ///
    /// # Errors
    /// When no node answers in time ([`Retry::patience`]).
    pub async fn balance(&mut self) -> Result<u64, Unanswered> {
        Ok(self.coins().await?.iter().map(|(_, value)| value).sum())
    }

    /// Returns its coins, without those that it has already spent.
    async fn coins(&mut self) -> Result<Vec<(OutPoint, u64)>, Unanswered> {
        let start = Instant::now();
        while self.retry.patience.is_none_or(|patience| start.elapsed() < patience) {
            let node = self.next_node();
            if let Ok(mut coins) = rpc::call(node, &GetCoins(self.owner()), self.retry.reply).await {
                let inputs: Vec<_> = self.sent.iter().flat_map(|(sent, _)| &sent.inputs).collect();
                coins.retain(|(place, _)| inputs.iter().all(|input| input.spends != *place));
                return Ok(coins);
            }
            sleep(self.retry.backoff.first).await;
        }
        Err(Unanswered)
    }

    /// Pays, and waits until the payment is confirmed. The fee goes to the miner.
    ///
    /// # Errors
    /// See [`PayError`].
    pub async fn pay(&mut self, to: PublicKey, value: u64, fee: u64) -> Result<Digest, PayError> {
        let transaction = self.sign(to, value, fee).await?;
        let waiting = || self.sent.iter().map(|(sent, _)| sent.clone()).collect();
        self.probe.observe(|| Observation::Sent { payment: transaction.clone(), waiting: waiting() });
        let (id, ticket) = (transaction.id(), self.probe.call(self.number, || Op { to, value }));
        self.sent.push((transaction, 0));
        self.confirm(id).await?;
        self.probe.ret(ticket, || id);
        Ok(id)
    }

    /// Makes a transaction of as few coins as possible, without sending it. What is too much goes back to the owner (section 9).
    ///
    /// # Errors
    /// See [`PayError`].
    pub async fn sign(&mut self, to: PublicKey, value: u64, fee: u64) -> Result<Transaction, PayError> {
        let mut coins = self.coins().await.map_err(|Unanswered| PayError::Unconfirmed)?;
        coins.sort_by_key(|(place, value)| (Reverse(*value), *place));
        let (needed, mut spends, mut spent) = (value.saturating_add(fee), Vec::new(), 0_u64);
        for (place, value) in coins {
            if !spends.is_empty() && spent >= needed {
                break;
            }
            spends.push(place);
            spent = spent.saturating_add(value);
        }
        let rest = spent.checked_sub(needed).filter(|_| !spends.is_empty()).ok_or(PayError::Poor(spent))?;
        let mut outputs = vec![Output { value, owner: to }];
        if rest > 0 {
            outputs.push(Output { value: rest, owner: self.owner() });
        }
        Ok(Transaction::new(&self.key, spends, outputs))
    }

    /// Waits until a transaction is deep enough. Meanwhile the wallet repeats its own ones, since nodes may have forgotten them.
    ///
    /// # Errors
    /// See [`PayError`].
    pub async fn confirm(&mut self, id: Digest) -> Result<(), PayError> {
        let (start, is_own) = (Instant::now(), self.has_sent(id));
        while self.retry.patience.is_none_or(|patience| start.elapsed() < patience) {
            self.send_all().await;
            if is_own && !self.has_sent(id) {
                return Err(PayError::Void);
            }
            for _ in 0..RESEND {
                if self.is_deep(id).await {
                    self.probe.observe(|| Observation::Accepted(id, self.confirmations));
                    return Ok(());
                }
                sleep(Duration::from_millis(self.rules.interval / 4)).await;
            }
            for (other, _) in self.sent.clone() {
                self.is_deep(other.id()).await;
            }
        }
        Err(PayError::Unconfirmed)
    }

    fn has_sent(&self, id: Digest) -> bool {
        self.sent.iter().any(|(sent, _)| sent.id() == id)
    }

    /// Sends its unconfirmed transactions to all nodes, and gives up those that no node has accepted for some time.
    async fn send_all(&mut self) {
        for index in 0..self.sent.len() {
            let submit = Submit(self.sent[index].0.clone());
            let calls = self.nodes.iter().map(|node| rpc::call(&**node, &submit, self.retry.reply));
            let replies: Vec<_> = join_all(calls).await.into_iter().flatten().collect();
            let attempts = &mut self.sent[index].1;
            if replies.iter().any(Result::is_ok) {
                *attempts = 0;
            } else if !replies.is_empty() && !replies.contains(&Err(FULL.to_owned())) {
                *attempts += 1;
            }
        }
        self.sent.retain(|(_, attempts)| *attempts < ATTEMPTS);
    }

    /// Returns whether a transaction is deep enough. If it is one of its own, the wallet need not repeat it any longer.
    async fn is_deep(&mut self, id: Digest) -> bool {
        let is_deep = self.depth(id).await.is_some_and(|depth| depth >= self.confirmations);
        if is_deep {
            self.sent.retain(|(sent, _)| sent.id() != id);
        }
        is_deep
    }

    /// Returns how deep a transaction is in the chain with the most work, by what the next node can prove: 1 in the last block.
    async fn depth(&mut self, id: Digest) -> Option<u64> {
        let node = self.next_node();
        // The node's chain may need several replies before it has more work than that of the wallet.
        let (mut last, mut height) = (self.tip, 0);
        loop {
            let ask = GetProof { transaction: id, known: self.headers.locator(last) };
            let proof = rpc::call(&node, &ask, self.retry.reply).await.ok()?;
            let count = proof.headers.len();
            for header in proof.headers {
                last = self.headers.add(header, now()).ok()?;
                if self.headers.work(last) > self.headers.work(self.tip) {
                    self.tip = last;
                }
            }
            if count < MAX_HEADERS || self.headers.height(last) <= height {
                return self.proven_depth(id, &proof.place?);
            }
            height = self.headers.height(last);
        }
    }

    /// Returns the depth of a transaction if the place is proven.
    fn proven_depth(&self, id: Digest, place: &Place) -> Option<u64> {
        let block = self.headers.get(place.block)?;
        let is_in_block = root_of_branch(id, place.index, &place.branch) == block.header.merkle_root;
        let mut later = self.headers.chain(self.tip).take_while(|(_, link)| link.height >= block.height);
        let is_in_chain = later.any(|(id, _)| id == place.block) || self.rules.bugs.has(Bug::CountsAnyChain);
        let depth = (self.headers.height(self.tip) + 1).checked_sub(block.height)?;
        (is_in_block && is_in_chain).then_some(depth)
    }

    fn next_node(&mut self) -> String {
        self.next = (self.next + 1) % self.nodes.len();
        self.nodes[self.next].clone()
    }
}
