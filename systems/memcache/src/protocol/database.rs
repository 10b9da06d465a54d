//! A database: the master, which commits writes, or a replica, which repeats them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_base::shared_state::Recorded;
use stormglass_base::storage::journal::Logged;

use super::mcsqueal::{Batch, Mcsqueal};
use crate::bugs::{Bug, Bugs};
use crate::message::{Commit, Follow, Followed, Row, Update};

/// The bytes after which a batch of commits ends. One that is too long for a message would be asked for again and again.
const LENGTH: usize = 1 << 20;

/// The commit log, which is also the content: the last commit of each key has its value.
#[derive(Debug)]
pub struct Database {
    /// The random number of the log. A replica that has never reached its master has none.
    log: Option<u64>,
    commits: BTreeMap<u64, Commit>,
    /// The last commit of each key.
    rows: BTreeMap<String, u64>,
    /// The other commits.
    superseded: BTreeSet<u64>,
    last: u64,
    /// For each session the number of its last write, and its commit.
    writers: BTreeMap<u64, (u64, u64)>,
    /// Whether no commit before the last one is missing.
    is_complete: bool,
    mcsqueal: Mcsqueal,
    /// The number of commits that are kept for replicas even if their rows were written again.
    kept: u64,
    /// The number of commits in a message.
    batch: usize,
    records: Vec<Record>,
    bugs: Bugs,
}

/// A record on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The random number of the log.
    Log(u64),
    /// The next commit.
    Commit(Commit),
    /// Whether no commit is missing.
    Complete(bool),
    /// The last write of each session.
    Writers(BTreeMap<u64, (u64, u64)>),
    /// All memcached servers have received the deletes of the commits up to this one.
    Delivered(u64),
}

impl Database {
    /// Creates an empty database, a master if it has the random number of a new log. It keeps `kept` commits for replicas, and sends
    /// `batch` in a message.
    pub fn new(log: Option<u64>, (kept, batch): (u64, usize), mcsqueal: Mcsqueal, bugs: Bugs) -> Database {
        let (commits, rows, superseded, writers, records) = Default::default();
        let (last, is_complete) = (0, log.is_some());
        Database {
            log,
            commits,
            rows,
            superseded,
            last,
            writers,
            is_complete,
            mcsqueal,
            kept,
            batch,
            records,
            bugs,
        }
    }

    /// Returns the number of the last commit.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// Returns whether no commit before the last one is missing.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns a row, or `None` if a commit may be missing that wrote it.
    pub fn select(&self, key: &str) -> Option<Row> {
        if !self.is_complete && !self.bugs.has(Bug::AnswersIncomplete) {
            return None;
        }
        let commit = self.rows.get(key).and_then(|number| self.commits.get(number));
        Some(commit.map_or_else(Row::default, |commit| Row {
            version: commit.number,
            value: Some(commit.update.value.clone()),
        }))
    }

    /// Executes a write, unless this or a later one of its session was executed before. Returns the number of the commit, and the
    /// commit if it is new.
    pub fn update(&mut self, update: Update) -> (u64, Option<Commit>) {
        if let Some((number, commit)) = self.writers.get(&update.id.session).copied()
            && number >= update.id.number
            && !self.bugs.has(Bug::ExecutesAgain)
        {
            return (commit, None);
        }
        let commit = Commit { number: self.last + 1, update };
        self.apply(commit.clone());
        (commit.number, Some(commit))
    }

    /// Returns the request by which a replica receives the next commits.
    pub fn follow(&self) -> Follow {
        Follow { log: self.log, after: self.last, waits: self.is_complete }
    }

    /// Returns the commits that a replica lacks, or `None` if it has those of another log.
    pub fn followed(&self, follow: &Follow) -> Option<Followed> {
        let log = self.log.filter(|own| follow.log.is_none_or(|log| log == *own))?;
        let (mut commits, mut length) = (Vec::new(), 0);
        for (_, commit) in self.commits.range(follow.after + 1..).take(self.batch) {
            commits.push(commit.clone());
            length += commit.update.key.len() + commit.update.value.len();
            if length >= LENGTH {
                break;
            }
        }
        Some(Followed { log, commits, is_whole: follow.after + self.kept >= self.last, latest: self.last })
    }

    /// Takes in commits of the master. If some are missing, others must follow before this replica can answer.
    pub fn take_in(&mut self, followed: Followed) {
        if self.log.is_none() {
            self.log = Some(followed.log);
            self.records.push(Record::Log(followed.log));
        }
        if !followed.is_whole {
            self.set_complete(false);
        }
        followed.commits.into_iter().for_each(|commit| self.apply(commit));
        if self.last >= followed.latest {
            self.set_complete(true);
        }
    }

    fn set_complete(&mut self, is_complete: bool) {
        if self.is_complete != is_complete {
            self.is_complete = is_complete;
            self.records.push(Record::Complete(is_complete));
        }
    }

    fn apply(&mut self, commit: Commit) {
        self.records.push(Record::Commit(commit.clone()));
        self.replay_commit(commit);
    }

    fn replay_commit(&mut self, commit: Commit) {
        let Commit { number, update } = &commit;
        self.last = *number;
        self.writers.insert(update.id.session, (update.id.number, *number));
        self.superseded.extend(self.rows.insert(update.key.clone(), *number));
        self.commits.insert(*number, commit);
        self.forget();
    }

    /// Removes commits that neither the content nor the deletes need, nor replicas that are a little behind.
    fn forget(&mut self) {
        let needed = self.last.saturating_sub(self.kept).min(self.mcsqueal.position(self.last));
        while let Some(number) = self.superseded.first().copied().filter(|number| *number <= needed) {
            self.superseded.remove(&number);
            self.commits.remove(&number);
        }
    }

    /// Returns the next deletes for a memcached server, by its index among the targets.
    pub fn next_batch(&self, target: usize) -> Option<Batch> {
        // What is missing could be deleted too early.
        self.is_complete.then(|| self.mcsqueal.next_batch(target, &self.commits, self.last)).flatten()
    }

    /// Notes that a memcached server has received deletes.
    pub fn confirm(&mut self, target: usize, through: u64) {
        let before = self.mcsqueal.position(self.last);
        self.mcsqueal.confirm(target, through);
        let position = self.mcsqueal.position(self.last);
        if position != before {
            // The next commit forgets what is no longer needed.
            self.records.push(Record::Delivered(position));
        }
    }
}

impl Logged for Database {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Log(log) => self.log = Some(log),
            Record::Commit(commit) => self.replay_commit(commit),
            Record::Complete(is_complete) => self.is_complete = is_complete,
            Record::Writers(writers) => self.writers = writers,
            Record::Delivered(position) => self.mcsqueal.start_after(position),
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let mut records: Vec<Record> = self.log.map(Record::Log).into_iter().collect();
        records.extend(self.commits.values().cloned().map(Record::Commit));
        records.push(Record::Complete(self.is_complete));
        records.push(Record::Writers(self.writers.clone()));
        records.push(Record::Delivered(self.mcsqueal.position(self.last)));
        records
    }
}

impl Recorded for Database {
    fn take_records(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }
}
