//! The agent of a worker, from which all functions there get their chunks: from its own memory, from the cache nodes, or from
//! the origin.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use futures::future::select_all;
use stormglass_base::retry;
use stormglass_sim::net::rpc;
use stormglass_sim::sync::{Notify, Semaphore};
use stormglass_sim::task::spawn;

use crate::bugs::Bug;
use crate::message::{Failure, GetChunk, GetStripe, Name, PutStripe, Tiers};
use crate::protocol::chunk;
use crate::protocol::lru::Lru;
use crate::protocol::stripes::{self, ENOUGH, Known};
use crate::spec::Observation;
use crate::worker::Config;

/// The agent of one worker.
pub(super) struct Agent {
    pub(super) config: Config,
    kept: RefCell<Lru<Name>>,
    /// The chunks that are being fetched. Other functions that need them wait.
    fetched: RefCell<BTreeMap<Name, Rc<Notify>>>,
    /// Limits the requests to the origin, which would fail if all caches were empty and all workers asked at once.
    requests: Semaphore,
}

impl Agent {
    pub(super) fn new(config: Config) -> Agent {
        let limit =
            if config.bugs.has(Bug::AsksWithoutLimit) { Semaphore::MAX_PERMITS } else { config.requests };
        let (kept, requests) = (RefCell::new(Lru::new(config.capacity)), Semaphore::new(limit));
        Agent { config, kept, fetched: RefCell::default(), requests }
    }

    /// Returns the encrypted content of a chunk, and counts the tier from which it comes.
    pub(super) async fn chunk(&self, root: u64, name: Name, tiers: &mut Tiers) -> Result<Bytes, Failure> {
        loop {
            if let Some(sealed) = self.kept.borrow_mut().get(name) {
                tiers.worker += 1;
                return Ok(sealed);
            }
            let other = self.fetched.borrow().get(&name).cloned();
            let Some(other) = other else { break };
            other.notified().await;
        }
        let done = Rc::new(Notify::new());
        self.fetched.borrow_mut().insert(name, done.clone());
        let sealed = self.fetch(root, name, tiers).await;
        self.fetched.borrow_mut().remove(&name);
        done.notify_waiters();
        sealed
    }

    async fn fetch(&self, root: u64, name: Name, tiers: &mut Tiers) -> Result<Bytes, Failure> {
        if let Some(sealed) = self.ask_caches(name).await {
            tiers.caches += 1;
            self.keep(name, &sealed);
            return Ok(sealed);
        }
        let Ok(_permit) = self.requests.acquire().await else { return Err(Failure::Unanswered) };
        let request = GetChunk { root, name };
        let found = retry::call(&self.config.origin, request, self.config.retry, |_| {}).await;
        let sealed = found.map_err(|_| Failure::Unanswered)?.ok_or(Failure::Deleted)?;
        if chunk::name(&sealed) != name {
            return Err(Failure::Unanswered);
        }
        tiers.origin += 1;
        self.keep(name, &sealed);
        self.fill_caches(name, &sealed);
        Ok(sealed)
    }

    fn keep(&self, name: Name, sealed: &Bytes) {
        if !self.config.bugs.has(Bug::KeepsNothing) {
            self.config.probe.observe(|| Observation::Kept { name, sealed: sealed.clone() });
            self.kept.borrow_mut().insert(name, sealed.clone());
        }
    }

    /// Asks all cache nodes that may have a stripe of the chunk. The first four are enough.
    async fn ask_caches(&self, name: Name) -> Option<Bytes> {
        let ask = async |(index, cache): (usize, &str)| {
            let request = GetStripe { name, index: index as u8 };
            (index, rpc::call(cache, &request, self.config.cache_patience).await)
        };
        let places = stripes::places(&self.config.caches, name);
        let mut calls: Vec<_> = places.into_iter().enumerate().map(|place| Box::pin(ask(place))).collect();
        let (mut known, mut count) = (Known::default(), 0);
        while !calls.is_empty() && count + calls.len() >= ENOUGH {
            let ((index, reply), _, others) = select_all(calls).await;
            calls = others;
            if let Ok(Some(stripe)) = reply {
                (known[index], count) = (Some(stripe), count + 1);
            }
            if !self.config.bugs.has(Bug::WaitsForAllStripes)
                && let Some(sealed) = self.join(name, &known)
            {
                return Some(sealed);
            }
        }
        self.join(name, &known)
    }

    /// Returns the chunk of these stripes, if there are enough of them, and at most one is wrong.
    fn join(&self, name: Name, known: &Known) -> Option<Bytes> {
        if self.config.bugs.has(Bug::KeepsUnchecked)
            && let Some(sealed) = stripes::decode(known).next()
        {
            self.keep(name, &sealed);
        }
        let trusts = self.config.bugs.has(Bug::TrustsCaches);
        stripes::decode(known).find(|sealed| trusts || chunk::name(sealed) == name)
    }

    /// Gives a chunk to the cache nodes, without waiting for them.
    fn fill_caches(&self, name: Name, sealed: &Bytes) {
        let places = stripes::places(&self.config.caches, name);
        for (index, (stripe, cache)) in stripes::encode(sealed).into_iter().zip(places).enumerate() {
            let (request, patience) =
                (PutStripe { name, index: index as u8, stripe }, self.config.cache_patience);
            let cache = cache.to_owned();
            drop(spawn(async move { rpc::call(cache, &request, patience).await }));
        }
    }
}
