//! The server: executes requests on the [`Store`], in groups that share one sync of the log.
//!
//! See `group_commit.rs` for the queue. No reply leaves before the records of its group are durable.

use std::convert::Infallible;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::storage::group_commit::{Groups, Pending, Queued, queue};
use stormglass_sim::net::rpc;
use stormglass_sim::sync::oneshot;
use stormglass_sim::{reachable, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::log::{self, Log, LogError};
use crate::message::{Command, Get, GetReply, Put, PutReply, Rejection, Reply};
use crate::protocol::{Record, Store};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError as Error;

requests! {
    Get -> GetReply;
    Put -> PutReply;
}

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Whether the data survives a crash.
    pub storage: Storage,
    /// Maximum number of waiting requests, at least 1. Further ones are dropped.
    pub queue: usize,
    /// Maximum number of requests that share a sync, at least 1.
    pub group: usize,
    /// Number of clerks whose last message is remembered, see [`Store::new`].
    pub clerks: usize,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            storage: Storage::Volatile,
            queue: 1024,
            group: 128,
            clerks: 4096,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Where the data is kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Storage {
    /// In memory only, as in the lab, whose server never crashes.
    Volatile,
    /// In a log on disk. What was answered survives a crash.
    Durable(log::Config),
}

/// Runs a server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`Error`]. The caller should start the server again: after a failed sync, only a new process can find
/// out what is on the disk.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        // The port is opened first. Opening the log rewrites it; a second server started by mistake must not do
        // that to the log of a running one.
        let mut server = rpc::Server::bind(&config.address)
            .await
            .map_err(|error| Error::port(&config.address, Err(error)))?;
        let mut store = Store::new(config.clerks, config.bugs);
        let log = match &config.storage {
            Storage::Volatile => None,
            Storage::Durable(log) => {
                let opened = Log::open(log.clone(), config.bugs, &mut store).await;
                if let Err(error @ LogError::Content { .. }) = &opened {
                    config.probe.observe(|| Observation::Unreadable { reason: error.to_string() });
                }
                Some(opened?)
            }
        };
        config.probe.observe(|| started(&store));

        let bugs = config.bugs;
        let (queue, groups) = queue(config.queue, config.group);
        queue.serve::<Get>(&mut server, || when_full(None));
        let rejection = bugs.has(Bug::RefusesWhenFull).then_some(Err(Rejection::Version));
        queue.serve::<Put>(&mut server, move || when_full(rejection));
        let committer = Committer { store, log, groups, bugs, probe: config.probe.clone() };
        stormglass_sim::select! {
            failed = committer.run() => Err(failed.map_or_else(Error::Log, |never| match never {})),
            closed = server.serve() => Err(Error::port(&config.address, closed)),
        }
    })
}

fn when_full<T>(reply: Option<T>) -> Option<T> {
    reachable!("kv: a request found the queue full");
    reply
}

impl Queued<Command, Reply> for Get {
    fn into_command(self) -> Command {
        Command::Get(self)
    }

    fn from_reply(reply: Reply) -> Option<GetReply> {
        if let Reply::Get(reply) = reply { Some(reply) } else { None }
    }
}

impl Queued<Command, Reply> for Put {
    fn into_command(self) -> Command {
        Command::Put(self)
    }

    fn from_reply(reply: Reply) -> Option<PutReply> {
        if let Reply::Put(reply) = reply { Some(reply) } else { None }
    }
}

/// The results of a group: its records, and the replies with the channels to send them to.
type Results = (Vec<Record>, Vec<(oneshot::Sender<Reply>, Reply)>);

/// The only task that changes the store.
struct Committer {
    store: Store,
    log: Option<Log>,
    groups: Groups<Command, Reply>,
    bugs: Bugs,
    probe: Probe,
}

impl Committer {
    async fn run(mut self) -> Result<Infallible, LogError> {
        loop {
            let group = self.groups.next().await;
            sometimes!(group.len() > 1, "kv: several requests share one sync");
            self.commit(group).await?;
        }
    }

    /// Executes a group, syncs its records, then sends its replies.
    async fn commit(&mut self, group: Vec<Pending<Command, Reply>>) -> Result<(), LogError> {
        let (records, replies) = self.execute(group);
        let mut results = Some((records.clone(), replies));
        if self.bugs.has(Bug::AckBeforeFsync) {
            self.announce(results.take());
        }
        if let Some(log) = &mut self.log {
            log.persist(records).await?;
        }
        self.announce(results);
        if let Some(log) = self.log.as_mut().filter(|log| log.is_long()) {
            log.compact(&self.store).await?;
            reachable!("kv: the log was compacted");
        }
        Ok(())
    }

    fn execute(&mut self, group: Vec<Pending<Command, Reply>>) -> Results {
        let (mut records, mut replies) = (Vec::new(), Vec::new());
        for Pending { command, reply: to } in group {
            let effects = self.store.step(&command);
            records.extend(effects.persist);
            match effects.reply {
                Some(reply @ Reply::Get(_)) if self.bugs.has(Bug::ReadsBeforeFsync) => _ = to.send(reply),
                Some(reply) => replies.push((to, reply)),
                None => {}
            }
        }
        (records, replies)
    }

    /// Reports installed values to the observer, then sends the replies.
    fn announce(&self, results: Option<Results>) {
        let (records, replies) = results.unwrap_or_default();
        for record in records {
            if let Record::Installed { key, value, version, .. } = record {
                self.probe.observe(|| Observation::Installed { key, value, version });
            }
        }
        for (to, reply) in replies {
            // Fails if the client no longer waits.
            _ = to.send(reply);
        }
    }
}

fn started(store: &Store) -> Observation {
    let contents = store.contents().map(|(key, entry)| (key.to_owned(), entry.clone()));
    Observation::Started { contents: contents.collect() }
}
