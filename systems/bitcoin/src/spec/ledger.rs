//! What blocks mean: the state after each, computed from all before it as simply as possible, and without the code of the nodes.

use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_base::probe::ensure;
use stormglass_signature::{Digest, PublicKey};

use crate::message::{Block, Header, OutPoint, Place, Transaction};
use crate::protocol::{Body, Coin, Rules};

/// The state after a block.
#[derive(Debug, Clone)]
pub struct Account {
    /// Its header.
    pub header: Header,
    /// The number of blocks before it.
    pub height: u64,
    /// The work of all blocks up to it.
    pub work: u128,
    /// Its transactions with their hashes.
    pub transactions: Vec<(Digest, Transaction)>,
    /// What is not spent.
    pub coins: Rc<BTreeMap<OutPoint, Coin>>,
    /// What its miner could have taken, and has not.
    pub untaken: u128,
}

/// All blocks that a node has ever accepted, with the state after each or the reason why it is invalid. Observed networks are simulated
/// ones.
#[derive(Debug, Default)]
pub struct Ledger(BTreeMap<Digest, Result<Account, String>>);

impl Ledger {
    /// Adds the first block.
    pub fn begin(&mut self, rules: &Rules) {
        let header = rules.genesis();
        let (transactions, coins) = (Vec::new(), Rc::default());
        let account = Account { header, height: 0, work: 0, transactions, coins, untaken: 0 };
        self.0.insert(header.id(), Ok(account));
    }

    /// Adds a block.
    pub fn add(&mut self, rules: &Rules, body: &Body) {
        let id = body.block.header.id();
        if !self.0.contains_key(&id) {
            let account = self.after(rules, &body.block);
            self.0.insert(id, account);
        }
    }

    /// Returns the state after a block.
    pub fn get(&self, id: Digest) -> Option<&Account> {
        self.0.get(&id)?.as_ref().ok()
    }

    /// Returns why a block is invalid, if it is.
    pub fn reason(&self, id: Digest) -> Option<&str> {
        match self.0.get(&id) {
            None => Some("it was never stored"),
            Some(account) => account.as_ref().err().map(String::as_str),
        }
    }

    /// Returns the chain that ends with this block, from its end to the first one.
    pub fn chain(&self, id: Digest) -> impl Iterator<Item = (Digest, &Account)> {
        let first = self.get(id).map(|account| (id, account));
        std::iter::successors(first, |(_, account)| {
            Some((account.header.previous, self.get(account.header.previous)?))
        })
    }

    /// Returns what an owner can spend in the block after this one.
    pub fn coins_of(&self, rules: &Rules, tip: Digest, owner: PublicKey) -> Vec<(OutPoint, u64)> {
        let Some(Account { height, coins, .. }) = self.get(tip) else { return Vec::new() };
        let age = |coin: &Coin| coin.reward_of.map_or(u64::MAX, |reward_of| height + 1 - reward_of);
        let own = coins.iter().filter(|(_, coin)| coin.output.owner == owner && age(coin) >= rules.maturity);
        own.map(|(place, coin)| (*place, coin.output.value)).collect()
    }

    /// Returns the place of a transaction in the chain that ends with this block, with the only right proof.
    pub fn place(&self, tip: Digest, transaction: Digest) -> Option<Place> {
        self.chain(tip).find_map(|(block, account)| {
            let ids: Vec<Digest> = account.transactions.iter().map(|(id, _)| *id).collect();
            let index = ids.iter().position(|id| *id == transaction)?;
            Some(Place { block, index: index as u32, branch: tree(ids, index).1 })
        })
    }

    /// Returns the median of the times of a block and the ten before it, which the next one must exceed.
    pub fn median_time(&self, last: Digest) -> u64 {
        let mut times: Vec<u64> = self.chain(last).take(11).map(|(_, account)| account.header.time).collect();
        times.sort_unstable();
        times[times.len() / 2]
    }

    /// Executes a block.
    fn after(&self, rules: &Rules, block: &Block) -> Result<Account, String> {
        let header = block.header;
        let before = self.get(header.previous).ok_or("the block before it is invalid")?;
        let height = before.height + 1;
        let mut right = block.clone();
        rules.complete(&mut right);
        let ids: Vec<Digest> = block.transactions.iter().map(Transaction::id).collect();
        let is_proven = right == *block && (ids.is_empty() || tree(ids.clone(), 0).0 == header.merkle_root);
        ensure(is_proven, || "its proof of work is invalid, or does not cover its transactions".into())?;
        let difficulty = self.difficulty(rules, header.previous);
        ensure(header.difficulty == difficulty, || {
            format!("its difficulty is {}; expected: {difficulty}", header.difficulty)
        })?;
        let median = self.median_time(header.previous);
        ensure(header.time > median, || {
            format!("its time {} is not after the median time {median}", header.time)
        })?;

        let count = block.transactions.len();
        ensure((1..=rules.max_transactions).contains(&count), || format!("it has {count} transactions"))?;
        let (mut coins, mut created, mut spent) = ((*before.coins).clone(), 0, 0);
        for (index, transaction) in block.transactions.iter().enumerate() {
            ensure(transaction.reward_of == (index == 0).then_some(height), || {
                format!(
                    "transaction {index} claims the reward for the wrong height: {:?}",
                    transaction.reward_of
                )
            })?;
        }
        let transactions: Vec<_> = ids.into_iter().zip(block.transactions.iter().cloned()).collect();
        // The reward is the last one to be executed, since no other transaction of the block can spend it.
        for (id, transaction) in transactions.iter().skip(1).chain(transactions.first()) {
            let (of_inputs, of_outputs) = execute(rules, height, *id, transaction, &mut coins)?;
            ensure(of_inputs >= of_outputs || transaction.reward_of.is_some(), || {
                format!("transaction {id} pays out {of_outputs}, but its inputs total {of_inputs}")
            })?;
            (spent, created) = (spent + of_inputs, created + of_outputs);
        }
        let subsidy = rules.subsidy >> (height / rules.halve_every).min(63);
        let most = spent + u128::from(subsidy);
        ensure(created <= most, || format!("it creates {created} in coins, but at most {most} are allowed"))?;
        let work = before.work + u128::from(header.difficulty);
        Ok(Account { header, height, work, transactions, coins: Rc::new(coins), untaken: most - created })
    }

    /// Returns the difficulty of the next block: that of the last one, or after each period the one with which the period would have
    /// taken the intended time.
    pub fn difficulty(&self, rules: &Rules, last: Digest) -> u64 {
        let chain: Vec<&Account> =
            self.chain(last).take(rules.adjust_every as usize + 1).map(|(_, account)| account).collect();
        let (last, first) = (chain[0], chain[chain.len() - 1]);
        let old = last.header.difficulty;
        // The first period begins with the first block that has a time.
        if first.height == 0 || (first.height - 1) % rules.adjust_every != 0 {
            return old;
        }
        let took = last.header.time.saturating_sub(first.header.time).max(1);
        let new = u128::from(old) * u128::from(rules.adjust_every * rules.interval) / u128::from(took);
        u64::try_from(new).unwrap_or(u64::MAX).clamp((old / 4).max(1), old.saturating_mul(4))
    }
}

/// Executes one transaction. Returns the sums of its inputs and of its outputs.
fn execute(
    rules: &Rules,
    height: u64,
    id: Digest,
    transaction: &Transaction,
    coins: &mut BTreeMap<OutPoint, Coin>,
) -> Result<(u128, u128), String> {
    let (mut spent, mut created) = (0, 0);
    ensure(transaction.inputs.is_empty() == transaction.reward_of.is_some(), || {
        format!("transaction {id} has {} inputs", transaction.inputs.len())
    })?;
    ensure(transaction.reward_of.is_some() || !transaction.outputs.is_empty(), || {
        format!("transaction {id} has no outputs")
    })?;
    for input in &transaction.inputs {
        let coin = coins.remove(&input.spends);
        let coin = coin
            .ok_or_else(|| format!("transaction {id} spends an output that is unknown or already spent"))?;
        let age = coin.reward_of.map_or(u64::MAX, |reward_of| height - reward_of);
        ensure(age >= rules.maturity, || {
            format!("transaction {id} spends a reward that is only {age} blocks old")
        })?;
        let is_signed = rules.verifier.verify(coin.output.owner, &transaction.spending(), &input.signature);
        ensure(is_signed, || format!("transaction {id} is not signed by the owner of what it spends"))?;
        spent += u128::from(coin.output.value);
    }
    for (index, output) in transaction.outputs.iter().enumerate() {
        let place = OutPoint { transaction: id, index: index as u32 };
        coins.insert(place, Coin { output: *output, reward_of: transaction.reward_of });
        created += u128::from(output.value);
    }
    Ok((spent, created))
}

/// Returns the root of the hash tree over these leaves, and the neighbours on the way from one of them to it.
fn tree(mut leaves: Vec<Digest>, index: usize) -> (Digest, Vec<Digest>) {
    if leaves.len() == 1 {
        return (leaves[0], Vec::new());
    }
    if !leaves.len().is_multiple_of(2) {
        leaves.push(leaves[leaves.len() - 1]);
    }
    let neighbour = if index.is_multiple_of(2) { index + 1 } else { index - 1 };
    let above = leaves.chunks(2).map(|pair| Digest::of(&(u64::MAX, pair[0], pair[1]))).collect();
    let (root, mut branch) = tree(above, index / 2);
    branch.insert(0, leaves[neighbour]);
    (root, branch)
}
