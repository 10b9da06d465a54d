//! The client of registers (Attiya, Bar-Noy and Dolev, 1995; for several writers Lynch and Shvartsman, 1997).

use std::cell::Cell;

use futures::future::select_all;
use stormglass_base::objects::{Change, Update};
use stormglass_base::retry::{Retry, Tries, Unanswered};
use stormglass_base::rsm::WriteId;
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::{below, random_u64};

use crate::bugs::{Bug, Bugs};
use crate::configurations::{Configurations, catch_up};
use crate::message::{Configuration, Query, Store, Tagged};
use crate::protocol::{majority, registers};
use crate::spec::{Observation, Op, Probe};

/// How many replicas an operation needs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Quorums {
    /// A majority for each step. Reads write back what they return.
    #[default]
    Majority,
    /// This many random replicas, and no others. Reads write nothing back, and may return old values: for measurements.
    Partial {
        /// The number for a read.
        read: usize,
        /// The number for a write.
        write: usize,
    },
}

/// A client, which has one operation at a time.
#[derive(Debug)]
pub struct Client {
    configurations: Configurations,
    configuration: Option<Configuration>,
    id: u64,
    /// The highest number that this client has written with.
    last: u64,
    writes: u64,
    quorums: Quorums,
    retry: Retry,
    bugs: Bugs,
    probe: Probe,
}

impl Client {
    /// Creates a client of the registers whose configuration is kept there.
    pub fn new(configurations: Configurations, retry: Retry, bugs: Bugs, probe: Probe) -> Client {
        let (id, quorums) = (random_u64(), Quorums::default());
        Client { configurations, configuration: None, id, last: 0, writes: 0, quorums, retry, bugs, probe }
    }

    /// Replaces the quorums.
    #[must_use]
    pub fn with_quorums(self, quorums: Quorums) -> Client {
        Client { quorums, ..self }
    }

    /// Returns the value of a register, `None` if it was never written.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn get(&mut self, key: &str) -> Result<Option<String>, Unanswered> {
        let ticket = self.probe.call(self.id, || Op::Get(key.to_owned()));
        let mut tries = Tries::start(self.retry);
        let (latest, is_everywhere) = self.query(key, &mut tries).await?;
        if self.writes_back(is_everywhere) {
            // Otherwise a later read could miss it, and return an older value.
            self.store(key, &latest, &mut tries).await?;
        }
        self.probe.ret(ticket, || latest.value.clone());
        Ok(latest.value)
    }

    /// Writes a register.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The register may then be written or not, also later.
    pub async fn put(&mut self, key: &str, value: &str) -> Result<(), Unanswered> {
        self.writes += 1;
        let id = WriteId { session: self.id, number: self.writes };
        let change = || Change::Put(value.to_owned());
        let ticket =
            self.probe.call(self.id, || Op::Update(Update { id, key: key.to_owned(), change: change() }));
        let mut tries = Tries::start(self.retry);
        let (mut latest, _) = self.query(key, &mut tries).await?;
        if !self.bugs.has(Bug::ForgetsOwnWrites) {
            // An earlier write that this client has given up may be at a few replicas, with the number after the latest.
            latest.timestamp.number = self.last.max(latest.timestamp.number);
        }
        let timestamp = registers::next(latest.timestamp, self.id);
        self.last = timestamp.number;
        let tagged = Tagged { timestamp, value: Some(value.to_owned()) };
        self.probe.observe(|| Observation::Written { key: key.to_owned(), tagged: tagged.clone() });
        self.store(key, &tagged, &mut tries).await?;
        self.probe.ret(ticket, || None);
        Ok(())
    }

    /// Returns whether a read must store what it returns, because a part of its quorum has something older.
    fn writes_back(&self, is_everywhere: bool) -> bool {
        let is_needed = !is_everywhere || self.bugs.has(Bug::AlwaysWritesBack);
        is_needed && self.quorums == Quorums::Majority && !self.bugs.has(Bug::NeverWritesBack)
    }

    /// Returns the latest content that a quorum has, and whether all of its replicas have it.
    async fn query(&mut self, key: &str, tries: &mut Tries) -> Result<(Tagged, bool), Unanswered> {
        let size = |quorums, replicas| match quorums {
            Quorums::Majority => majority(replicas),
            Quorums::Partial { read, .. } => read,
        };
        let request = |epoch| Query { epoch, key: key.to_owned() };
        let found = self.repeat(size, request, |reply| reply, tries).await?;
        Ok(registers::latest(found))
    }

    /// Stores a content at a quorum.
    async fn store(&mut self, key: &str, tagged: &Tagged, tries: &mut Tries) -> Result<(), Unanswered> {
        let is_half = self.bugs.has(Bug::StoresAtHalf);
        let size = |quorums, replicas| match quorums {
            Quorums::Majority => majority(replicas) - usize::from(is_half),
            Quorums::Partial { write, .. } => write,
        };
        let request = |epoch| Store { epoch, key: key.to_owned(), tagged: tagged.clone() };
        self.repeat(size, request, |is_kept| is_kept.then_some(()), tries).await.map(drop)
    }

    /// Sends a request to the replicas of the present configuration until a quorum has accepted it.
    async fn repeat<R: Request, T>(
        &mut self,
        size: impl Fn(Quorums, usize) -> usize,
        request: impl Fn(u64) -> R,
        accept: impl Fn(R::Reply) -> Option<T>,
        tries: &mut Tries,
    ) -> Result<Vec<T>, Unanswered> {
        let mut may_be_outdated = self.configuration.is_none();
        let is_refused = Cell::new(false);
        let accept = |reply| {
            let accepted = accept(reply);
            is_refused.set(is_refused.get() || accepted.is_none());
            accepted
        };
        loop {
            // Without an answer of the store the client goes on with what it knows.
            if may_be_outdated && let Some(current) = self.configurations.current(tries.reply()).await {
                if is_refused.take() && self.configuration.as_ref() == Some(&current) {
                    catch_up(&current, tries.reply()).await;
                }
                self.configuration = Some(current);
            }
            if let Some(Configuration { epoch, replicas }) = &self.configuration {
                let wanted = size(self.quorums, replicas.len());
                let mut targets: Vec<(&str, R)> =
                    replicas.iter().map(|(address, _)| (&**address, request(*epoch))).collect();
                if self.quorums != Quorums::Majority {
                    while targets.len() > wanted {
                        targets.swap_remove(below(targets.len() as u64) as usize);
                    }
                }
                if let Some(accepted) = ask(targets, wanted, &accept, tries.reply()).await {
                    return Ok(accepted);
                }
            }
            may_be_outdated = true;
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }
}

/// Sends requests to several replicas at once. Returns the first accepted replies, as soon as there are as many as wanted,
/// or `None` if there will not be.
pub(super) async fn ask<R: Request, T>(
    targets: Vec<(&str, R)>,
    wanted: usize,
    accept: impl Fn(R::Reply) -> Option<T>,
    patience: std::time::Duration,
) -> Option<Vec<T>> {
    let call = async |(target, request): (&str, R)| rpc::call(target, &request, patience).await;
    let mut calls: Vec<_> = targets.into_iter().map(|target| Box::pin(call(target))).collect();
    let mut accepted = Vec::new();
    while accepted.len() < wanted {
        if accepted.len() + calls.len() < wanted {
            return None;
        }
        let (reply, _, others) = select_all(calls).await;
        accepted.extend(reply.ok().and_then(&accept));
        calls = others;
    }
    Some(accepted)
}
