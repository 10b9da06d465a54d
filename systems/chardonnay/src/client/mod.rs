//! The client library: runs programs as transactions, and coordinates their commits.

mod commit;
mod transaction;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use commit::Ended;
use futures::future::join_all;
use stormglass_base::probe::Ticket;
use stormglass_base::retry::{Retry, Tries, Unanswered};
use stormglass_base::{rsm, transactions};
use stormglass_sim::rand::random_u64;
use stormglass_sim::time::{Instant, timeout};
use stormglass_sim::{reachable, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::epoch_service::Epochs;
use crate::message::{Ending, Epoch, Op, SnapshotRead, Tid};
use crate::protocol::range_of;
use crate::spec::{Probe, Steps};

pub use transaction::{Interrupted, Transaction};

/// The configuration of a client.
#[derive(Debug, Clone)]
pub struct Config {
    /// The addresses of the epoch service.
    pub epochs: Vec<String>,
    /// The addresses of the transaction state store.
    pub store: Vec<String>,
    /// For each range its first key and the addresses of its servers, in ascending order. The first range begins with the empty
    /// key.
    pub ranges: Vec<(String, Vec<String>)>,
    /// Whether a transaction runs once without locks, so that all that it needs is in memory when it takes them.
    pub has_dry_runs: bool,
    /// Whether transactions that only read see all that ended before they began. For this they wait until the next epoch. Otherwise
    /// they see an earlier state, the same in all ranges.
    pub reads_are_strict: bool,
    /// Time limits. That of the operation is for a whole transaction.
    pub retry: Retry,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the default settings.
    pub fn new(epochs: Vec<String>, store: Vec<String>, ranges: Vec<(String, Vec<String>)>) -> Config {
        Config {
            epochs,
            store,
            ranges,
            has_dry_runs: true,
            reads_are_strict: true,
            retry: Retry::default(),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// A client, which runs one transaction at a time.
#[derive(Debug)]
pub struct Client {
    config: Config,
    epochs: Epochs,
    store: rsm::Client,
    ranges: Vec<rsm::Client>,
    /// The first key of each range.
    starts: Vec<String>,
    last: Tid,
    ended: Rc<RefCell<Ended>>,
}

/// What is known of a transaction before it takes its locks.
#[derive(Debug, Default)]
struct Guess {
    epoch: Option<Epoch>,
    /// The keys, and whether it writes them.
    keys: BTreeMap<String, bool>,
    lists: BTreeMap<String, Vec<i64>>,
}

impl Client {
    /// Creates a client.
    ///
    /// # Panics
    /// Panics if a service has no servers, or there is no range.
    pub fn new(config: Config) -> Client {
        assert!(!config.ranges.is_empty(), "there is no range");
        Client {
            epochs: Epochs::new(config.epochs.clone(), config.bugs, config.probe.clone()),
            store: rsm::Client::new(config.store.clone()),
            ranges: config.ranges.iter().map(|(_, servers)| rsm::Client::new(servers.clone())).collect(),
            starts: config.ranges.iter().map(|(start, _)| start.clone()).collect(),
            last: Tid { client: random_u64(), number: 0 },
            ended: Rc::default(),
            config,
        }
    }

    fn has(&self, bug: Bug) -> bool {
        self.config.bugs.has(bug)
    }

    /// Executes all steps, or none. Without appends it takes no locks.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The transaction may then be committed or not, also later.
    pub async fn transact(&mut self, steps: &[Op]) -> Result<Ending, Unanswered> {
        if !steps.iter().any(Op::writes) {
            let keys: Vec<String> = steps.iter().map(|op| op.key().to_owned()).collect();
            return Ok(Ending::Committed { reads: Some(self.read(&keys).await?) });
        }
        let program = async |transaction: &mut Transaction<'_>| {
            let mut reads = Vec::new();
            for op in steps {
                match op {
                    Op::Read { key } => reads.push(transaction.read(key).await?),
                    Op::Append { key, value } => transaction.append(key, *value).await?,
                }
            }
            Ok(reads)
        };
        let reads = self.observed(steps.to_vec(), program).await?;
        Ok(reads.map_or(Ending::Aborted, |reads| Ending::Committed { reads: Some(reads) }))
    }

    /// Reads lists as they were at one moment, without locks (section 6.2).
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn read(&mut self, keys: &[String]) -> Result<Vec<Vec<i64>>, Unanswered> {
        let ops = || keys.iter().map(|key| Op::Read { key: key.clone() }).collect();
        let (ticket, started) = (self.config.probe.call(self.last.client, ops), Instant::now());
        let waits = self.config.reads_are_strict && !self.has(Bug::ReadsAtOnce);
        let epochs = async {
            let present = self.epochs.read(0).await;
            // What ended before has an epoch up to this one, and more may follow in it.
            let last = present + Epoch::from(self.has(Bug::WaitsForTwoEpochs));
            if waits { self.epochs.read(last).await } else { present }
        };
        let before = within(self.config.retry.patience, epochs).await.ok_or(Unanswered)?;
        let retry = self.retry(started);
        let found = self.read_before(keys, before, retry).await.ok_or(Unanswered)?;
        self.config.probe.ret(ticket, || Ending::Committed { reads: Some(found.clone()) });
        Ok(found)
    }

    /// Reads lists as they were before an epoch. Returns `None` on timeout.
    async fn read_before(&mut self, keys: &[String], before: Epoch, retry: Retry) -> Option<Vec<Vec<i64>>> {
        let mut wanted: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (index, key) in keys.iter().enumerate() {
            wanted.entry(range_of(&self.starts, key)).or_default().push(index);
        }
        let reads = self.ranges.iter_mut().enumerate().filter_map(|(range, client)| {
            let indices = wanted.remove(&range)?;
            let request =
                SnapshotRead { keys: indices.iter().map(|index| keys[*index].clone()).collect(), before };
            Some(async move { Some((indices, client.read(&request, retry).await?)) })
        });
        let mut found = vec![Vec::new(); keys.len()];
        for read in join_all(reads).await {
            let (indices, lists) = read?;
            indices.into_iter().zip(lists).for_each(|(index, list)| found[index] = list);
        }
        Some(found)
    }

    /// Runs a program as a transaction, and repeats it until it commits. It runs once before, without locks and without an effect:
    /// then its keys are known, and in memory. Returns `None` if the time limit ended before it could commit.
    ///
    /// # Errors
    /// When the time limit ends during the commit. The transaction may then be committed or not, also later.
    pub async fn execute<T>(
        &mut self,
        program: impl AsyncFnMut(&mut Transaction<'_>) -> Result<T, Interrupted>,
    ) -> Result<Option<T>, Unanswered> {
        self.observed(Vec::new(), program).await
    }

    /// Executes a program, and records it as one operation. `steps` is what it probably does.
    async fn observed<T>(
        &mut self,
        steps: Vec<Op>,
        program: impl AsyncFnMut(&mut Transaction<'_>) -> Result<T, Interrupted>,
    ) -> Result<Option<T>, Unanswered> {
        let (probe, client) = (self.config.probe.clone(), self.last.client);
        let ticket = probe.call(client, || steps);
        let committed = self.repeat(&ticket, program).await?;
        let (result, reads) = committed.unzip();
        probe.ret(ticket, || match reads {
            Some(reads) => Ending::Committed { reads: Some(reads) },
            None => Ending::Aborted,
        });
        Ok(result)
    }

    /// Runs a program without locks, and then with them until it commits. Returns its result and what it has read.
    async fn repeat<T>(
        &mut self,
        ticket: &Ticket,
        mut program: impl AsyncFnMut(&mut Transaction<'_>) -> Result<T, Interrupted>,
    ) -> Result<Option<(T, Vec<Vec<i64>>)>, Unanswered> {
        let (started, mut tries) = (Instant::now(), Tries::start(self.config.retry));
        let mut known = Guess::default();
        if self.config.has_dry_runs && !self.has(Bug::SkipsTheDryRun) {
            let epoch = within(self.config.retry.patience, self.epochs.read(0)).await;
            let Some(epoch) = epoch else { return Ok(None) };
            let mut dry_run = self.begin(started, Some(epoch));
            // Whatever it returns is only a guess.
            _ = program(&mut dry_run).await;
            known = Guess { epoch: Some(epoch), keys: dry_run.wanted, lists: dry_run.lists };
        }
        loop {
            let mut transaction = self.begin(started, None);
            if transaction.client.has(Bug::TrustsTheDryRun) {
                transaction.lists = known.lists.clone();
            }
            let result = match transaction.lock(known.keys.clone().into_iter().collect()).await {
                Ok(()) => program(&mut transaction).await,
                Err(interrupted) => Err(interrupted),
            };
            let mut has_learnt = false;
            for (key, writes) in &transaction.wanted {
                has_learnt |= known.keys.get(key).is_none_or(|known| *writes && !known);
                *known.keys.entry(key.clone()).or_default() |= writes;
            }
            match result {
                Err(Interrupted) => transaction.abort(),
                Ok(result) => {
                    if let Some(reads) = transaction.commit(ticket, known.epoch).await? {
                        return Ok(Some((result, reads)));
                    }
                }
            }
            reachable!("chardonnay: a transaction is repeated");
            sometimes!(has_learnt, "chardonnay: a transaction needs other locks than its dry run");
            if (!has_learnt && !tries.pause().await) || tries.are_over() {
                return Ok(None);
            }
        }
    }

    /// Begins a transaction, or a dry run that reads before an epoch.
    fn begin(&mut self, started: Instant, before: Option<Epoch>) -> Transaction<'_> {
        self.last.number += u64::from(before.is_none());
        Transaction {
            tid: self.last,
            client: self,
            before,
            started,
            wanted: BTreeMap::new(),
            keys: BTreeMap::new(),
            terms: BTreeMap::new(),
            lists: BTreeMap::new(),
            appends: Vec::new(),
            steps: Steps::default(),
        }
    }

    /// Returns the time limits of the next request of a transaction.
    fn retry(&self, started: Instant) -> Retry {
        let Retry { reply, backoff, patience } = self.config.retry;
        Retry { reply, backoff, patience: patience.map(|limit| limit.saturating_sub(started.elapsed())) }
    }
}

/// Returns the result of a step, or `None` if it takes longer than `limit`.
async fn within<T>(limit: Option<Duration>, step: impl Future<Output = T>) -> Option<T> {
    match limit {
        None => Some(step.await),
        Some(limit) => timeout(limit, step).await.ok(),
    }
}

impl transactions::Transact for Client {
    async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        Client::transact(self, ops).await
    }
}
