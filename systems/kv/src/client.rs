//! The clerk: sends requests until they are answered, and reports what is certain about their effect.

use std::cell::Cell;
use std::rc::Rc;

use stormglass_base::retry::{self, Retry, Unanswered};
use stormglass_sim::rand::random_u64;

use crate::bugs::Bugs;
use crate::message::{Get, Put, Transmission, Version, Versioned};
use crate::protocol::{PutCall, PutError};
use crate::spec::{Op, Outcome, Probe};

/// The configuration of a clerk.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// Time limits.
    pub retry: Retry,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

/// A client of one server. The tasks of a node may share it; each node needs its own.
#[derive(Debug)]
pub struct Clerk {
    target: String,
    id: u64,
    sent: Cell<u64>,
    config: Config,
}

impl Clerk {
    /// Makes a clerk of the server at `target`, "name:port".
    pub fn new(target: impl Into<String>, config: Config) -> Self {
        Clerk { target: target.into(), id: random_u64(), sent: Cell::new(0), config }
    }

    /// Returns the value of a key and its version; `None` if the key does not exist.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        let ticket = self.config.probe.call(self.id, || Op::Get { key: key.to_owned() });
        let request = Get { key: key.to_owned() };
        let found = retry::call(&self.target, request, self.config.retry, |_| ()).await?;
        self.config.probe.ret(ticket, || Outcome::Get(found.clone()));
        Ok(found)
    }

    /// Installs `value` if the key has this version (0: if it does not exist). The new version is the next
    /// one.
    ///
    /// # Errors
    /// See [`PutError`] for what each error says about the effect.
    pub async fn put(&self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        let (key, value) = (key.to_owned(), value.to_owned());
        let probe = &self.config.probe;
        let ticket = probe.call(self.id, || Op::Put { key: key.clone(), value: value.clone(), version });
        let mut call = PutCall::new(self.config.bugs);
        let request = Put { key, value, version, by: self.transmission(call.send()) };
        let resend = |put: &mut Put| put.by = self.transmission(call.send());
        let reply = retry::call(&self.target, request, self.config.retry, resend).await;
        let result = reply.map_or(Err(PutError::Unknown), |reply| call.answered(reply));
        if result != Err(PutError::Unknown) {
            probe.ret(ticket, || Outcome::Put(result));
        }
        result
    }

    fn transmission(&self, resend: bool) -> Transmission {
        self.sent.set(self.sent.get() + 1);
        Transmission { clerk: self.id, number: self.sent.get(), resend }
    }
}

/// A store with versioned Get and Put, as a [`Lock`](crate::lock::Lock) needs it.
#[expect(async_fn_in_trait, reason = "a node has one thread, its futures need not be Send")]
pub trait VersionedKv {
    /// See [`Clerk::get`].
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered>;
    /// See [`Clerk::put`].
    async fn put(&self, key: &str, value: &str, version: Version) -> Result<(), PutError>;
}

impl VersionedKv for Clerk {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        Clerk::get(self, key).await
    }

    async fn put(&self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        Clerk::put(self, key, value, version).await
    }
}

impl<K: VersionedKv> VersionedKv for Rc<K> {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        K::get(self, key).await
    }

    async fn put(&self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        K::put(self, key, value, version).await
    }
}

impl<K: VersionedKv> VersionedKv for &K {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        K::get(self, key).await
    }

    async fn put(&self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        K::put(self, key, value, version).await
    }
}
