//! The lease that a controller holds while it works. The protocol is in
//! [`protocol`](crate::protocol), module `lease`.

use std::cell::RefCell;
use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, pending, select};
use stormglass_base::retry::Unanswered;
use stormglass_kv::client::VersionedKv;
use stormglass_sim::rand::random_u64;
use stormglass_sim::sync::Notify;
use stormglass_sim::time::{Instant, sleep};
use stormglass_sim::{reachable, state};

use crate::bugs::{Bug, Bugs};
use crate::message::Version;
use crate::protocol::{Grant, Lease, LeaseConfig, LeaseStep};
use crate::spec::{Observation, Probe};

/// The key of the lease.
pub const LEASE: &str = "lease";

/// The lease, from when it is acquired until it is released or lost.
pub(super) struct HeldLease<'a, K> {
    store: &'a K,
    lease: RefCell<Lease>,
    /// The time 0 of `lease`.
    start: Instant,
    renewed: Notify,
    /// The pause between two looks at another's lease. It is short, so that a released lease is soon taken.
    pause: Duration,
    probe: &'a Probe,
    bugs: Bugs,
}

impl<'a, K: VersionedKv> HeldLease<'a, K> {
    /// Waits until the lease is acquired. Returns `None` if the store does not answer.
    pub(super) async fn acquire(
        store: &'a K,
        config: LeaseConfig,
        probe: &'a Probe,
        bugs: Bugs,
    ) -> Option<Self> {
        let lease = RefCell::new(Lease::new(random_u64(), config, bugs));
        let (start, renewed, pause) = (Instant::now(), Notify::new(), config.duration / 8);
        let held = HeldLease { store, lease, start, renewed, pause, probe, bugs };
        held.follow(LeaseStep::Look).await.then_some(held)
    }

    /// Runs `work` while renewing the lease. Returns `None` if the lease was lost or the store does not
    /// answer; then `work` was cancelled.
    pub(super) async fn during<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        match select(pin!(work), pin!(self.renew())).await {
            Either::Left((done, _)) => Some(done),
            Either::Right(_) => {
                reachable!("shardkv: a controller has lost its lease");
                None
            }
        }
    }

    /// Waits until the lease is valid. If it has run out, this takes a renewal.
    pub(super) async fn wait_until_valid(&self) {
        if self.is_ignored() {
            return;
        }
        while !self.lease.borrow().is_valid(self.start.elapsed()) {
            self.renewed.notified().await;
        }
        self.probe.observe(|| Observation::Works { holder: self.lease.borrow().holder() });
    }

    /// Releases the lease, unless another controller has taken it.
    pub(super) async fn release(self) {
        state!("lease", "");
        let (holder, release) = (self.lease.borrow().holder(), self.lease.borrow().release());
        let Some((free, mut version)) = release else { return };
        while self.store.put(LEASE, &text(&free), version).await.is_err() {
            // A renewal that was still on its way may have arrived first.
            match self.read().await {
                Ok(Some((found, latest))) if found.holder == Some(holder) => version = latest,
                _ => return,
            }
        }
    }

    /// Renews the lease until it is lost.
    async fn renew(&self) {
        if self.is_ignored() {
            pending::<()>().await;
        }
        loop {
            let due = self.lease.borrow().renewal_due();
            sleep(due.saturating_sub(self.start.elapsed())).await;
            let next = self.lease.borrow().renew();
            if !self.follow(next).await {
                return;
            }
            self.renewed.notify_waiters();
        }
    }

    /// Returns whether the lease is neither renewed nor checked.
    fn is_ignored(&self) -> bool {
        self.bugs.has(Bug::TrustsItsLease) || self.bugs.has(Bug::LooksAtItsLeaseOnce)
    }

    /// Carries out the steps of the protocol. Returns whether the lease is held in the end.
    async fn follow(&self, mut next: LeaseStep) -> bool {
        loop {
            next = match next {
                LeaseStep::Look => {
                    let Ok(found) = self.read().await else { return false };
                    self.lease.borrow_mut().after_read(found, self.start.elapsed())
                }
                LeaseStep::Wait(left) => {
                    sleep(left.min(self.pause)).await;
                    LeaseStep::Look
                }
                LeaseStep::Put(grant, version) => {
                    let sent = self.start.elapsed();
                    let outcome = self.store.put(LEASE, &text(&grant), version).await;
                    self.lease.borrow_mut().after_put(version, sent, self.start.elapsed(), outcome)
                }
                LeaseStep::Held => {
                    state!("lease", "holds the lease");
                    return true;
                }
                LeaseStep::Lost => {
                    state!("lease", "");
                    return false;
                }
            }
        }
    }

    /// Reads the lease. A value that is no lease counts as a free one.
    async fn read(&self) -> Result<Option<(Grant, Version)>, Unanswered> {
        const FREE: Grant = Grant { holder: None, duration: Duration::ZERO };
        let found = self.store.get(LEASE).await?;
        Ok(found.map(|found| (parse_lease(&found.value).unwrap_or(FREE), found.version)))
    }
}

/// Encodes a lease for the store.
fn text(grant: &Grant) -> String {
    serde_json::to_string(grant).expect("plain data")
}

/// Decodes a lease that is stored under [`LEASE`]. Returns `None` if the text is not one.
#[must_use]
pub fn parse_lease(text: &str) -> Option<Grant> {
    serde_json::from_str(text).ok()
}
