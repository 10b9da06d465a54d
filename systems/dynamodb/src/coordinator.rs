//! Transactions: the coordinator, which any router can be, and the recovery manager, which ends what others have begun.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use futures::future::{join, join_all};
use stormglass_sim::task::spawn;
use stormglass_sim::time::{sleep, system_now};
use stormglass_sim::{reachable, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::groups::Groups;
use crate::message::{
    Begin, Command, Complete, Decide, Effect, Item, ItemWrite, NotServed, Outcome, Pending, Refusal, Scan,
    Transaction, Vote, WriteId,
};
use crate::protocol::{TransactionClock, is_snapshot, propose};

/// The coordinator and the recovery manager of one router.
#[derive(Debug)]
pub(super) struct Coordinator {
    pub(super) index: u32,
    pub(super) groups: Groups,
    pub(super) clock: RefCell<TransactionClock>,
    /// Transactions that were in the way of others, each with a key that it holds.
    pub(super) holders: RefCell<BTreeMap<WriteId, String>>,
    pub(super) bugs: Bugs,
}

impl Coordinator {
    /// Executes a transaction, or returns the outcome of its first execution. Returns `None` if servers do not answer; the
    /// transaction may then be executed later.
    pub(super) async fn write(self: &Rc<Self>, id: WriteId, writes: Vec<ItemWrite>) -> Option<Outcome> {
        let timestamp = self.clock.borrow_mut().next(clock(), self.index);
        let begin = Begin { id, timestamp, writes };
        let transaction = self.groups.metadata(&begin).await?;
        if transaction.writes != begin.writes {
            return Some(Outcome::Invalid);
        }
        sometimes!(transaction.timestamp != timestamp, "dynamodb: a transaction has two coordinators");
        self.carry_out(id, transaction).await
    }

    /// Carries out a transaction from the ledger. Others may do the same at the same time: all steps can be repeated, and
    /// the first decision counts.
    async fn carry_out(self: &Rc<Self>, id: WriteId, transaction: Transaction) -> Option<Outcome> {
        let Transaction { timestamp, writes, outcome, is_complete } = transaction;
        if let Some(outcome) = outcome.filter(|_| is_complete) {
            return Some(outcome);
        }
        let outcome = match outcome {
            Some(outcome) => outcome,
            None => {
                let prepare = |write: &ItemWrite| Pending { id, timestamp, write: write.clone() };
                let votes = join_all(writes.iter().map(|write| self.prepare(prepare(write)))).await;
                let outcome = propose(&votes, self.bugs);
                if self.bugs.has(Bug::CommitsEarly) {
                    self.settle(id, &writes, outcome).await?;
                }
                self.groups.metadata(&Decide { id, outcome }).await?
            }
        };
        self.settle(id, &writes, outcome).await?;
        // The client need not wait for this. If it fails, the recovery manager does it.
        let coordinator = self.clone();
        drop(spawn(async move { coordinator.groups.metadata(&Complete { id }).await }));
        Some(outcome)
    }

    /// Asks a storage node for its vote. Returns `None` if it does not answer.
    async fn prepare(&self, pending: Pending) -> Option<Vote> {
        let key = pending.write.key.clone();
        let Ok(Effect::Voted(vote)) = self.groups.execute(&key, Command::Prepare(pending)).await? else {
            return None;
        };
        if let Vote::Conflict { latest, holder } = vote {
            self.clock.borrow_mut().learn(latest, clock());
            self.holders.borrow_mut().extend(holder.map(|holder| (holder, key)));
        }
        Some(vote)
    }

    /// Tells all storage nodes of a transaction the decision. Returns `None` if one does not answer.
    async fn settle(&self, id: WriteId, writes: &[ItemWrite], outcome: Outcome) -> Option<()> {
        let settled = writes.iter().map(|write| self.settle_one(id, &write.key, outcome));
        join_all(settled).await.into_iter().collect()
    }

    async fn settle_one(&self, id: WriteId, key: &str, outcome: Outcome) -> Option<()> {
        let key = key.to_owned();
        let command = match outcome {
            Outcome::Written => Command::Commit(id, key.clone()),
            _ => Command::Cancel(id, key.clone()),
        };
        self.groups.execute(&key, command).await?.ok().map(drop)
    }

    /// Reads items as they were at one moment: twice, until nothing changes between the two rounds.
    pub(super) async fn read(&self, keys: &[String]) -> Result<Vec<Vec<i64>>, Refusal> {
        for _ in 0..READS {
            let first = self.read_all(keys).await?;
            let second =
                if self.bugs.has(Bug::ReadsOnce) { first.clone() } else { self.read_all(keys).await? };
            if is_snapshot(&first, &second, self.bugs) || self.bugs.has(Bug::ReadsOnce) {
                return Ok(second.into_iter().map(|item| item.list).collect());
            }
            reachable!("dynamodb: items changed between two rounds of reads");
            let held = keys.iter().zip(second);
            let held = held.filter_map(|(key, item)| Some((item.pending?.id, key.clone())));
            self.holders.borrow_mut().extend(held);
        }
        Err(Refusal::Unavailable)
    }

    async fn read_all(&self, keys: &[String]) -> Result<Vec<Item>, Refusal> {
        let items = join_all(keys.iter().map(|key| self.groups.read(key, true))).await;
        items.into_iter().map(answer).collect()
    }

    /// Notes the transaction that holds an item, so that it ends although its coordinator may have failed.
    pub(super) async fn note_holder(&self, key: &str) {
        if let Some(Ok(Item { pending: Some(pending), .. })) = self.groups.read(key, true).await {
            self.holders.borrow_mut().insert(pending.id, key.to_owned());
        }
    }

    /// Ends transactions whose coordinators have failed: those that are unfinished in two scans in a row. Also frees items
    /// that a late message has prepared after the end of its transaction.
    pub(super) async fn recover(self: &Rc<Self>, every: Duration) {
        let mut before = BTreeSet::new();
        loop {
            sleep(every).await;
            let holders = std::mem::take(&mut *self.holders.borrow_mut());
            let Some(found) = self.groups.metadata(&Scan { also: holders.keys().copied().collect() }).await
            else {
                self.holders.borrow_mut().extend(holders);
                continue;
            };
            let (open, ended): (Vec<_>, Vec<_>) = found
                .into_iter()
                .partition(|(_, transaction)| transaction.as_ref().is_some_and(|entry| !entry.is_complete));
            let is_old = |id: &WriteId| before.contains(id);
            let old = open.iter().filter(|(id, _)| is_old(id)).cloned();
            let carry_out = old.filter_map(|(id, transaction)| Some(self.carry_out(id, transaction?)));
            // All storage nodes have ended these. If one holds an item, it was prepared later, and cannot be committed.
            let free = ended.iter().filter_map(|(id, _)| Some((*id, holders.get(id)?)));
            let free = free.map(|(id, key)| self.settle_one(id, key, Outcome::Conflict));
            let (recovered, _) = join(join_all(carry_out), join_all(free)).await;
            sometimes!(!recovered.is_empty(), "dynamodb: another router completed a transaction");
            before = open.into_iter().map(|(id, _)| id).collect();
        }
    }
}

/// Returns the wall clock in microseconds since 1970.
fn clock() -> u64 {
    let now = system_now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_micros()).unwrap_or_default()
}

/// How often a router tries to read items that change.
const READS: usize = 5;

/// Converts the answer of a storage node for a client.
pub(super) fn answer<T>(answer: Option<Result<T, NotServed>>) -> Result<T, Refusal> {
    match answer {
        Some(Ok(answer)) => Ok(answer),
        Some(Err(NotServed::Throttled)) => Err(Refusal::Throttled),
        Some(Err(NotServed::WrongPartition)) | None => Err(Refusal::Unavailable),
    }
}
