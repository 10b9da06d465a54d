//! A lock for the clients of a key/value server: Acquire and Release, built on Get and Put.
//!
//! [`protocol`](crate::protocol) decides about each step; this module sends and waits.

use stormglass_base::retry::Backoff;
use stormglass_sim::rand::random_u64;
use stormglass_sim::state;
use stormglass_sim::time::sleep;

use crate::bugs::Bugs;
use crate::client::VersionedKv;
use crate::message::Versioned;
use crate::protocol::{Acquire, Next, Release};
use crate::spec::{Observation, Probe};

/// The configuration of a lock's clients.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// Pause before a client checks again whether the lock is free.
    pub wait: Backoff,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

/// A lock, kept under the key of its name. Locks with different names are independent.
#[derive(Debug)]
pub struct Lock<K> {
    kv: K,
    name: String,
    config: Config,
}

/// Proof that the lock is held, needed for [`Lock::release`]. Dropping it does not free the lock.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "the lock stays taken until this is given to `Lock::release`"]
pub struct Grant {
    id: String,
}

impl Grant {
    /// Returns the id drawn for this Acquire, which is the value of the lock's key.
    pub fn id(&self) -> &str {
        &self.id
    }
}

impl<K: VersionedKv> Lock<K> {
    /// Makes a handle on the lock called `name` in the store `kv`.
    pub fn new(kv: K, name: impl Into<String>, config: Config) -> Self {
        Lock { kv, name: name.into(), config }
    }

    /// Waits without a time limit until the lock is held. If this future is dropped before it ends, the lock
    /// may stay taken without a holder.
    pub async fn acquire(&self) -> Grant {
        let mut acquire = Acquire::new(fresh_id(), self.config.bugs);
        let (mut next, mut waits) = (Next::Look, 0);
        loop {
            next = match next {
                Next::Look => acquire.saw(self.look().await.as_ref()),
                Next::Put { value, version } => {
                    let outcome = self.kv.put(&self.name, &value, version).await;
                    acquire.tried(outcome, fresh_id)
                }
                Next::Wait => {
                    waits += 1;
                    sleep(self.config.wait.draw(waits)).await;
                    Next::Look
                }
                Next::Done => break,
            }
        }
        let id = acquire.into_id();
        state!("lock", "holds {}", self.name);
        self.config.probe.observe(|| Observation::Acquired { lock: self.name.clone(), holder: id.clone() });
        Grant { id }
    }

    /// Frees the lock.
    pub async fn release(&self, grant: Grant) {
        state!("lock", "");
        let (lock, holder) = (self.name.clone(), grant.id.clone());
        self.config.probe.observe(|| Observation::Releasing { lock, holder });
        let release = Release::new(grant.id.clone(), self.config.bugs);
        let mut next = Next::Look;
        loop {
            next = match next {
                Next::Look | Next::Wait => release.saw(self.look().await.as_ref()),
                Next::Put { value, version } => {
                    let (lock, holder) = (self.name.clone(), grant.id.clone());
                    self.config.probe.observe(|| Observation::Freeing { lock, holder, version });
                    release.tried(self.kv.put(&self.name, &value, version).await)
                }
                Next::Done => return,
            }
        }
    }

    /// Reads the lock's key, and repeats this until the read succeeds.
    async fn look(&self) -> Option<Versioned> {
        loop {
            if let Ok(found) = self.kv.get(&self.name).await {
                return found;
            }
        }
    }
}

fn fresh_id() -> String {
    format!("{:016x}", random_u64())
}
