//! The clerk: a client's interface to the store.

use stormglass_base::retry::Retry;
use stormglass_base::rsm::{Client, Numbering, Written};
use stormglass_sim::rand::random_u64;

use crate::bugs::{self, Bugs};
use crate::message::{Action, Answer, Get, Page, Range, ReadPath, Scan, Version, Versioned, Write, WriteId};
use crate::protocol::{PutError, put_result};
use crate::spec::{self, Executed, Observation, Op, Outcome, Probe};

pub use stormglass_base::retry::Unanswered;
pub use stormglass_base::rsm::WriteError;

/// The configuration of a clerk.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// Timeouts and pauses.
    pub retry: Retry,
    /// How reads are made linearizable.
    pub reads: ReadPath,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

/// A client of the store. It has one operation in progress at a time.
#[derive(Debug)]
pub struct Clerk {
    client: Client,
    id: u64,
    /// The numbering of writes that are executed once.
    numbering: Numbering,
    config: Config,
}

impl Clerk {
    /// Creates a clerk of the servers at these addresses, "name:port".
    ///
    /// # Panics
    /// Panics if there are no servers.
    pub fn new(servers: Vec<String>, config: Config) -> Self {
        let client = Client::new(servers);
        let numbering = bugs::numbering(config.bugs).unwrap_or(Numbering::Operation);
        Clerk { client, id: random_u64(), numbering, config }
    }

    /// Returns the value of a key and its version, or `None` if the key does not exist.
    ///
    /// # Errors
    /// Returns [`Unanswered`] on timeout.
    pub async fn get(&mut self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        let ticket = self.config.probe.call(self.id, || Op::Get { key: key.to_owned() });
        let get = Get { key: key.to_owned(), path: self.config.reads };
        let found = self.client.read(&get, self.config.retry).await.ok_or(Unanswered)?;
        self.config.probe.ret(ticket, || Outcome::Found(found.clone()));
        Ok(found)
    }

    /// Returns at most `limit` keys, from `from` up to but not including `to` (`None`: unbounded), all as they were at one
    /// moment between call and return. If they do not fit into one [`Page`], the page names the key to continue from.
    ///
    /// # Errors
    /// Returns [`Unanswered`] on timeout.
    pub async fn scan(&mut self, from: &str, to: Option<&str>, limit: usize) -> Result<Page, Unanswered> {
        let range = Range { from: from.to_owned(), to: to.map(str::to_owned), limit };
        self.config.probe.observe(|| Observation::ScanBegins { clerk: self.id });
        let scan = Scan { range, path: self.config.reads };
        let page = self.client.read(&scan, self.config.retry).await.ok_or(Unanswered)?;
        let (clerk, range) = (self.id, scan.range);
        self.config.probe.observe(|| Observation::Scanned { clerk, range, page: page.clone() });
        Ok(page)
    }

    /// Sets the value of a key. Executed once.
    ///
    /// # Errors
    /// See [`WriteError`], which tells *not executed* from *unknown*.
    pub async fn put(&mut self, key: &str, value: &str) -> Result<(), WriteError> {
        self.write_once(key, Action::Put(value.to_owned())).await.map(drop)
    }

    /// Appends to the value of a key. Executed once.
    ///
    /// # Errors
    /// See [`WriteError`], which tells *not executed* from *unknown*.
    pub async fn append(&mut self, key: &str, value: &str) -> Result<(), WriteError> {
        self.write_once(key, Action::Append(value.to_owned())).await.map(drop)
    }

    /// Compare-and-set: sets the value of a key to `to` if it is `from` (`None`: if the key does not exist). Returns
    /// whether the value was set. Executed once.
    ///
    /// # Errors
    /// See [`WriteError`], which tells *not executed* from *unknown*.
    pub async fn cas(&mut self, key: &str, from: Option<&str>, to: &str) -> Result<bool, WriteError> {
        let answer = self.write_once(key, Action::Cas(from.map(str::to_owned), to.to_owned())).await?;
        Ok(answer == Answer::Done)
    }

    /// Sets the value of a key if the key has this version (0: if the key does not exist).
    ///
    /// # Errors
    /// See [`PutError`], which tells *not installed* from *maybe* and *unknown*.
    pub async fn put_at(&mut self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        let action = Action::PutAt(value.to_owned(), version);
        let ticket = self.config.probe.call(self.id, || Op::write(key, &action));
        let (server, first) = (self.client.target().to_owned(), self.client.number + 1);
        let written = self.write(Numbering::Message, key, &action).await;
        let result = match bugs::put_at(self.config.bugs, written, self.client.target() != server) {
            Ok(Written { result, doubt }) => put_result(result, doubt),
            Err(WriteError::NotDone) => Err(PutError::NotDone),
            Err(WriteError::Unknown | WriteError::Expired) => Err(PutError::Unknown),
        };
        if result == Err(PutError::NotDone) {
            // Each message had its own number.
            let numbers = first..=self.client.number;
            numbers
                .for_each(|number| self.observe(|id| Observation::Refused { by: WriteId { number, ..id } }));
        }
        if result != Err(PutError::Unknown) {
            self.config.probe.ret(ticket, || Outcome::PutAt(result));
        }
        result
    }

    async fn write_once(&mut self, key: &str, action: Action) -> Result<Answer, WriteError> {
        let ticket = self.config.probe.call(self.id, || Op::write(key, &action));
        let written = self.write(self.numbering, key, &action).await.map(|written| written.result);
        let result = bugs::write_once(self.config.bugs, written, &mut self.client);
        match result {
            Ok(answer) => self.config.probe.ret(ticket, || Outcome::Written(answer)),
            Err(WriteError::NotDone) => {
                self.observe(|by| Observation::Refused { by });
                self.config.probe.ret(ticket, || Outcome::NotDone);
            }
            Err(WriteError::Unknown | WriteError::Expired) => {}
        }
        result
    }

    async fn write(
        &mut self,
        numbering: Numbering,
        key: &str,
        action: &Action,
    ) -> Result<Written<Answer>, WriteError> {
        let write = |by| Write { by, key: key.to_owned(), action: action.clone() };
        let mut written = self.client.write(numbering, self.config.retry, write).await;
        if bugs::repeats(self.config.bugs, &written) {
            written = self.client.write(numbering, self.config.retry, write).await;
        }
        let written = written?;
        self.observe(|by| Observation::Told {
            by,
            told: Executed { what: spec::digest(&write(by)), answer: written.result },
        });
        Ok(written)
    }

    /// Shows the observer something about the last write.
    fn observe(&self, seen: impl FnOnce(WriteId) -> Observation) {
        if let Some(id) = self.client.last() {
            self.config.probe.observe(|| seen(id));
        }
    }
}
