//! The client: drives its transactions, and reads snapshots.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use futures::future::join_all;
use stormglass_base::retry::{Retry, Unanswered};
use stormglass_base::{rsm, transactions};
use stormglass_sim::rand::{below, random_u64};
use stormglass_sim::select;
use stormglass_sim::task::spawn;
use stormglass_sim::time::Instant;

use crate::message::{
    Abort, Commit, Decision, Ending, Locked, Op, Part, Prepare, Read, SnapshotRead, Tid, Timestamp,
};
use crate::protocol::{group_of, nanos};
use crate::spec::{Observation, Probe};
use crate::truetime::TrueTime;

/// For how long a client tries to release locks. Later the servers do it themselves.
const RELEASE: Duration = Duration::from_secs(5);

/// The configuration of a client.
#[derive(Debug, Clone)]
pub struct Config {
    /// For each group the addresses of its servers, in the same order everywhere.
    pub groups: Vec<Vec<String>>,
    /// The bound of the clocks' error, the same at all servers and clients.
    pub uncertainty: Duration,
    /// For how long a transaction that is repeated keeps its age: less than the age at which servers abort it.
    pub keeps_age: Duration,
    /// Time limits. That of the operation is for a whole transaction. That of a reply includes the time for which the
    /// transaction waits for others, so it is as long as a lease.
    pub retry: Retry,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the default settings, which fit those of the servers.
    pub fn new(groups: Vec<Vec<String>>) -> Config {
        Config {
            groups,
            uncertainty: Duration::from_millis(4),
            keeps_age: Duration::from_secs(5),
            retry: Retry { reply: Duration::from_secs(2), ..Retry::default() },
            probe: Probe::disabled(),
        }
    }
}

/// A client, which runs one transaction at a time.
#[derive(Debug)]
pub struct Client {
    config: Config,
    truetime: TrueTime,
    groups: Vec<rsm::Client>,
    /// The last transaction. If it was aborted, the next one has its age, so that it becomes the oldest in time: others wait for it.
    /// Its age is 0 if it was committed.
    last: Tid,
}

/// The parts of a transaction, by group.
type Parts = BTreeMap<u32, Part>;

impl Client {
    /// Creates a client.
    ///
    /// # Panics
    /// Panics if there is no group, or one without servers.
    pub fn new(config: Config) -> Client {
        assert!(!config.groups.is_empty(), "there is no group");
        // A commit waits for up to twice the uncertainty of two clocks.
        let reply = config.retry.reply.max(4 * config.uncertainty);
        let config = Config { retry: Retry { reply, ..config.retry }, ..config };
        let groups = config.groups.iter().cloned().map(rsm::Client::new).collect();
        let last = Tid { begun: 0, client: random_u64(), number: 0 };
        Client { truetime: TrueTime { uncertainty: config.uncertainty }, config, groups, last }
    }

    /// Executes all steps, or none. What it reads is the state before its own appends. Without appends it takes no locks.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The transaction may then be committed or not, also later.
    pub async fn transact(&mut self, steps: &[Op]) -> Result<Ending, Unanswered> {
        // Appends are buffered until the commit.
        let (mut ops, appends): (Vec<Op>, Vec<Op>) = steps.iter().cloned().partition(|op| !op.writes());
        let keys: Vec<String> = ops.iter().map(|op| op.key().to_owned()).collect();
        ops.extend(appends.iter().cloned());
        let ticket = self.config.probe.call(self.last.client, || ops);
        let ending = if appends.is_empty() {
            let at = self.truetime.now().latest;
            self.config.probe.observe(|| Observation::ReadsAt(at));
            Ending::Committed { reads: Some(self.read_at(&keys, at).await?) }
        } else {
            self.read_write(keys, &appends).await?
        };
        self.config.probe.ret(ticket, || ending.clone());
        Ok(ending)
    }

    /// Reads lists as they were at a time (sections 4.1.4 and 4.2.2).
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn read_at(&mut self, keys: &[String], at: Timestamp) -> Result<Vec<Vec<i64>>, Unanswered> {
        read_at(&mut self.groups, keys, at, self.config.retry).await.ok_or(Unanswered)
    }

    /// Reads lists as they were some time ago, at any server that is recent enough.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn read_past(&mut self, keys: &[String], ago: Duration) -> Result<Vec<Vec<i64>>, Unanswered> {
        let at = self.truetime.now().earliest.saturating_sub(nanos(ago));
        // Unlike `self.groups`, these do not know the leaders.
        let mut groups: Vec<rsm::Client> = self.config.groups.iter().cloned().map(rsm::Client::new).collect();
        read_at(&mut groups, keys, at, self.config.retry).await.ok_or(Unanswered)
    }

    async fn read_write(&mut self, keys: Vec<String>, appends: &[Op]) -> Result<Ending, Unanswered> {
        let (tid, started) = (self.next(), Instant::now());
        self.config.probe.observe(|| Observation::Began(tid));
        let (mut parts, mut reads) = (Parts::new(), Vec::new());
        for key in keys {
            let group = group_of(&key, self.groups.len());
            let part = parts.entry(group).or_default();
            let request = Read { tid, term: part.term, key: key.clone() };
            let retry = self.retry(started);
            match self.groups[group as usize].read(&request, retry).await {
                Some(Some(Locked { term, found })) => {
                    (part.term, reads) = (Some(term), [reads, vec![found]].concat());
                    part.reads.push(key);
                }
                refused => {
                    self.release(tid, parts.keys());
                    return refused.map(|_| Ending::Aborted).ok_or(Unanswered);
                }
            }
        }
        for op in appends {
            let part = parts.entry(group_of(op.key(), self.groups.len())).or_default();
            if let Op::Append { key, value } = op {
                part.appends.push((key.clone(), *value));
            }
        }
        let groups: Vec<u32> = parts.keys().copied().collect();
        match self.commit(tid, parts, started).await.flatten().ok_or(Unanswered)? {
            Decision::Commit(timestamp) => {
                self.last.begun = 0;
                self.config.probe.observe(|| Observation::Finished(tid, timestamp));
                Ok(Ending::Committed { reads: Some(reads) })
            }
            Decision::Abort => {
                self.release(tid, groups.iter());
                Ok(Ending::Aborted)
            }
        }
    }

    /// Sends the parts to their groups. One of these decides.
    async fn commit(&mut self, tid: Tid, mut parts: Parts, started: Instant) -> Option<Option<Decision>> {
        let retry = self.retry(started);
        let coordinator = *parts.keys().nth(below(parts.len() as u64) as usize)?;
        let part = parts.remove(&coordinator)?;
        let participants: Vec<u32> = parts.keys().copied().collect();
        self.config.probe.observe(|| Observation::Asked(tid, participants.clone()));
        let mut groups: Vec<(u32, &mut rsm::Client)> = (0..).zip(&mut self.groups).collect();
        let (_, leader) = groups.remove(coordinator as usize);
        let prepare = groups.into_iter().filter_map(|(group, client)| {
            let prepare = Prepare { tid, coordinator, part: parts.remove(&group)? };
            Some(async move { client.read(&prepare, retry).await })
        });
        let prepared = async {
            join_all(prepare).await;
            pending::<Infallible>().await
        };
        let commit = Commit { tid, participants, part };
        select! {
            decision = leader.read(&commit, retry) => decision,
            never = prepared => match never {},
        }
    }

    /// Releases the locks of a transaction that is aborted.
    fn release<'a>(&self, tid: Tid, groups: impl Iterator<Item = &'a u32>) {
        for group in groups {
            let mut leader = rsm::Client::new(vec![self.groups[*group as usize].target().to_owned()]);
            let retry = Retry { patience: Some(RELEASE), ..self.config.retry };
            drop(spawn(async move { leader.read(&Abort { tid }, retry).await }));
        }
    }

    /// Returns the identity of the next transaction.
    fn next(&mut self) -> Tid {
        let (now, Tid { begun, client, number }) = (self.truetime.now().latest, self.last);
        let is_recent = begun > 0 && begun.saturating_add(nanos(self.config.keeps_age)) > now;
        self.last = Tid { begun: if is_recent { begun } else { now }, client, number: number + 1 };
        self.last
    }

    /// Returns the time limits of the next request of a transaction.
    fn retry(&self, started: Instant) -> Retry {
        let Retry { reply, backoff, patience } = self.config.retry;
        Retry { reply, backoff, patience: patience.map(|limit| limit.saturating_sub(started.elapsed())) }
    }
}

/// Reads lists as they were at a time. Returns `None` on timeout.
async fn read_at(
    groups: &mut [rsm::Client],
    keys: &[String],
    at: Timestamp,
    retry: Retry,
) -> Option<Vec<Vec<i64>>> {
    let mut wanted: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for (index, key) in keys.iter().enumerate() {
        wanted.entry(group_of(key, groups.len())).or_default().push(index);
    }
    let reads = groups.iter_mut().zip(0..).filter_map(|(client, group)| {
        let indices = wanted.remove(&group)?;
        let request = SnapshotRead { keys: indices.iter().map(|index| keys[*index].clone()).collect(), at };
        Some(async move { Some((indices, client.read(&request, retry).await?)) })
    });
    let mut found = vec![Vec::new(); keys.len()];
    for read in join_all(reads).await {
        let (indices, lists) = read?;
        indices.into_iter().zip(lists).for_each(|(index, list)| found[index] = list);
    }
    Some(found)
}

impl transactions::Transact for Client {
    async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        Client::transact(self, ops).await
    }
}
