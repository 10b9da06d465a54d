//! The clerk: a client's interface to the store. It repeats each request until a group has executed it.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry, Tries};
use stormglass_sim::rand::random_u64;
use stormglass_sim::time::Instant;
use stormglass_sim::{reachable, sometimes};

use super::router::{GroupReply, Router};
use super::{Directory, Unanswered};
use crate::bugs::{Bug, Bugs};
use crate::message::{Change, Get, Rejection, RequestId, Shard, Version, Versioned, Write};
use crate::protocol::{PutCall, PutError};
use crate::spec::{Observation, Op, Outcome, Probe};

/// The configuration of a clerk.
#[derive(Debug, Clone)]
pub struct Config {
    /// Timeouts and pauses.
    pub retry: Retry,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Half a second for a reply, and pauses from 20 ms (how long the move of a small shard takes) to 400 ms,
    /// without a total timeout.
    fn default() -> Self {
        let backoff = Backoff { first: Duration::from_millis(20), most: Duration::from_millis(400) };
        Config { retry: Retry { backoff, ..Retry::default() }, bugs: Bugs::NONE, probe: Probe::disabled() }
    }
}

/// The reason why a set, an append or a compare-and-set has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// Not executed: no group accepted the write in time. If the network duplicates messages, a copy may
    /// still be.
    #[error("not executed: no group accepted the request in time")]
    NotDone,
    /// Not executed: the shard would exceed its maximum size.
    #[error("not executed: the key's shard is full")]
    Full,
    /// No answer in time. The write may have been executed, or may be later.
    #[error("unknown: no answer in time; the request may have been executed, or may be later")]
    Unanswered,
    /// The shard has dropped the clerk from its table since the write was sent, and no longer knows whether
    /// it executed the write. It will not execute it later.
    #[error(
        "unknown: the shard no longer knows whether it executed the request; it will not execute it later"
    )]
    Forgotten,
}

/// A client of the store. It has one operation in progress at a time.
#[derive(Debug)]
pub struct Clerk {
    router: Router,
    last: RequestId,
    /// For each shard, a number of writes that it had executed, and the time of its last answer.
    known: BTreeMap<Shard, (u64, Instant)>,
    config: Config,
}

/// The idle time after which a clerk asks a shard again for its number of writes. The shard may have dropped
/// the clerk from its table since, and the write that finds this out has an unknown outcome.
const TABLE_IDLE_LIMIT: Duration = Duration::from_secs(60);

impl Clerk {
    /// Creates a clerk that finds the configuration in this directory.
    pub fn new(directory: Directory, config: Config) -> Self {
        let last = RequestId { clerk: random_u64(), number: 0 };
        let router = Router::new(directory, config.retry.reply);
        Clerk { router, last, known: BTreeMap::new(), config }
    }

    /// Returns the value of a key and its version, or `None` if the key does not exist.
    ///
    /// # Errors
    /// Returns [`Unanswered`] on timeout.
    pub async fn get(&mut self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        let ticket = self.config.probe.call(self.last.clerk, || Op::Get { key: key.to_owned() });
        let get = Get { key: key.to_owned() };
        let mut tries = Tries::start(self.config.retry);
        loop {
            let reply = self.router.send(key, &get, &tries).await;
            if let GroupReply::Executed(found) = reply {
                self.config.probe.ret(ticket, || Outcome::Found(found.clone()));
                return Ok(found);
            }
            if !self.router.prepare_retry(key, &reply, &mut tries).await {
                return Err(Unanswered);
            }
        }
    }

    /// Sets the value of a key if the key has this version (0: if the key does not exist).
    ///
    /// # Errors
    /// See [`PutError`], which tells *not installed* from *maybe* and *unknown*.
    pub async fn put(&mut self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        let op = || Op::Put { key: key.to_owned(), value: value.to_owned(), version };
        let ticket = self.config.probe.call(self.last.clerk, op);
        let change = Change::Put { value: value.to_owned(), version };
        let mut call = PutCall::new(self.config.bugs);
        let mut write = self.new_write(key, change);
        let first = write.by;
        let mut tries = Tries::start(self.config.retry);
        let result = loop {
            let reply = self.send_write(&write, &tries).await;
            call.sent_to(self.router.last_group());
            match reply {
                GroupReply::Executed(answer) => break call.executed(answer),
                GroupReply::Elsewhere | GroupReply::Refused => {}
                GroupReply::Forgotten { writes } => {
                    let known = self.record_writes(&mut write, writes);
                    if !known && !self.config.bugs.has(Bug::ForgottenPutIsCertain) {
                        call.unanswered();
                    }
                }
                GroupReply::NoReply if write.after.is_none() => {}
                GroupReply::NoReply => {
                    call.unanswered();
                    // The resend gets a new number: its version prevents a second execution.
                    self.last.number += 1;
                    write.by = self.last;
                }
            }
            if !self.router.prepare_retry(key, &reply, &mut tries).await {
                break Err(call.timeout_error());
            }
        };
        sometimes!(result == Err(PutError::Full), "shardkv: a write was refused by a full shard");
        if let Err(PutError::Version | PutError::NoKey | PutError::Full | PutError::NotDone) = result {
            self.report_refusal(first);
        }
        if result != Err(PutError::Unknown) {
            self.config.probe.ret(ticket, || Outcome::Put(result));
        }
        sometimes!(result == Err(PutError::Maybe), "shardkv: a put ended as maybe");
        result
    }

    /// Sets the value of a key, whatever its version. Executed once.
    ///
    /// # Errors
    /// See [`WriteError`], which tells *not executed* from *unknown*.
    pub async fn set(&mut self, key: &str, value: &str) -> Result<(), WriteError> {
        let op = Op::Set { key: key.to_owned(), value: value.to_owned() };
        self.write_once(key, Change::Set(value.to_owned()), op).await.map(drop)
    }

    /// Appends to the value of a key. Executed once.
    ///
    /// # Errors
    /// See [`WriteError`], which tells *not executed* from *unknown*.
    pub async fn append(&mut self, key: &str, value: &str) -> Result<(), WriteError> {
        let op = Op::Append { key: key.to_owned(), value: value.to_owned() };
        self.write_once(key, Change::Append(value.to_owned()), op).await.map(drop)
    }

    /// Compare-and-set: sets the value of a key to `to` if it is `from` (`None`: if the key does not exist).
    /// Returns whether the value was set. Executed once.
    ///
    /// # Errors
    /// See [`WriteError`], which tells *not executed* from *unknown*.
    pub async fn cas(&mut self, key: &str, from: Option<&str>, to: &str) -> Result<bool, WriteError> {
        let from = from.map(str::to_owned);
        let op = Op::Cas { key: key.to_owned(), from: from.clone(), value: to.to_owned() };
        self.write_once(key, Change::Cas { from, to: to.to_owned() }, op).await
    }

    /// Sends a write with one number until it is answered, whichever group has the shard by then. Returns
    /// whether the write changed the key. If the shard has dropped the clerk from its table, the outcome is
    /// unknown even for a write that was sent once, because the network may have made a copy.
    async fn write_once(&mut self, key: &str, change: Change, op: Op) -> Result<bool, WriteError> {
        let ticket = self.config.probe.call(self.last.clerk, || op);
        let swaps = matches!(change, Change::Cas { .. });
        let mut write = self.new_write(key, change);
        let mut doubt = false;
        let mut tries = Tries::start(self.config.retry);
        let result = loop {
            let reply = self.send_write(&write, &tries).await;
            match reply {
                GroupReply::Executed(Err(Rejection::Full)) => break Err(WriteError::Full),
                GroupReply::Executed(answer) => break Ok(answer.is_ok()),
                GroupReply::Forgotten { writes } => {
                    let known = self.record_writes(&mut write, writes);
                    if !known && (doubt || !self.config.bugs.has(Bug::ForgottenIsNotDone)) {
                        reachable!("shardkv: a clerk was forgotten while it sent");
                        break Err(WriteError::Forgotten);
                    }
                }
                GroupReply::NoReply => doubt |= write.after.is_some(),
                GroupReply::Elsewhere | GroupReply::Refused => {}
            }
            if !self.router.prepare_retry(key, &reply, &mut tries).await {
                break Err(self.timeout_error(doubt));
            }
        };
        if let Ok(false) | Err(WriteError::NotDone | WriteError::Full) = result {
            self.report_refusal(write.by);
        }
        match result {
            Ok(done) if swaps => self.config.probe.ret(ticket, || Outcome::Swapped(done)),
            Ok(_) => self.config.probe.ret(ticket, || Outcome::Done),
            Err(WriteError::NotDone | WriteError::Full) => {
                self.config.probe.ret(ticket, || Outcome::NotDone);
            }
            Err(WriteError::Unanswered | WriteError::Forgotten) => {}
        }
        sometimes!(result == Err(WriteError::Full), "shardkv: a write was refused by a full shard");
        result
    }

    /// Returns the error of a write that was not answered. `doubt`: it may have been executed.
    fn timeout_error(&self, doubt: bool) -> WriteError {
        let certain = !doubt || self.config.bugs.has(Bug::TimeoutMeansFailed);
        if certain { WriteError::NotDone } else { WriteError::Unanswered }
    }

    /// Reports to the observer that no message since `first` was or will be executed.
    fn report_refusal(&self, first: RequestId) {
        let (clerk, numbers) = (first.clerk, first.number..=self.last.number);
        self.config.probe.observe(|| Observation::Refused { clerk, numbers });
    }

    /// Creates a write with the next number.
    fn new_write(&mut self, key: &str, change: Change) -> Write {
        self.last.number += 1;
        let recent = |(_, answered): &&(u64, Instant)| answered.elapsed() < TABLE_IDLE_LIMIT;
        let known = self.router.shard_of(key).and_then(|shard| self.known.get(&shard)).filter(recent);
        let after = known.map(|(writes, _)| *writes);
        Write { key: key.to_owned(), change, by: self.last, after }
    }

    /// Sends a write to the group that serves the key, as far as known.
    async fn send_write(&mut self, write: &Write, tries: &Tries) -> GroupReply<Result<(), Rejection>> {
        let reply = self.router.send(&write.key, write, tries).await;
        if let GroupReply::Executed(_) = reply
            && let Some(shard) = self.router.shard_of(&write.key)
            && let Some((_, answered)) = self.known.get_mut(&shard)
        {
            *answered = Instant::now();
        }
        reply
    }

    /// Stores the number of writes that a shard has reported with its refusal. Returns whether the refused
    /// message only asked for that number, so that it is certain that no copy of it was executed.
    fn record_writes(&mut self, write: &mut Write, writes: u64) -> bool {
        if let Some(shard) = self.router.shard_of(&write.key) {
            self.known.insert(shard, (writes, Instant::now()));
        }
        write.after.replace(writes).is_none()
    }
}
