//! The lease by which one controller works at a time. It is kept by versioned puts in the store in which
//! controllers meet.
//!
//! A lease ends by itself (Gray and Cheriton, SOSP 1989, §2). Controllers compare durations, never clocks:
//! the holder counts from the time when it *sent* the put that the store accepted, and a rival from the time
//! when it first *saw* the result of that put, which is later. The holder also subtracts the maximum drift
//! between clocks, so that its lease ends before any rival's wait does. A rival puts at the version for which
//! it has waited, so that the put fails if the holder has renewed the lease.
//!
//! A message that was sent under a lease may arrive after its end. Configuration numbers keep it from doing
//! harm.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_kv::protocol::PutError;

use crate::bugs::{Bug, Bugs};
use crate::message::Version;

/// The configuration of leases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseConfig {
    /// The time after which a rival may take a lease that is not renewed. It must be longer than a round trip
    /// to the store.
    pub duration: Duration,
    /// The maximum drift between any two clocks, in parts per million. Exclusivity rests on it.
    pub drift_ppm: u32,
}

impl Default for LeaseConfig {
    /// Ten seconds, and clocks that drift by at most a thousandth.
    fn default() -> Self {
        LeaseConfig { duration: Duration::from_secs(10), drift_ppm: 1000 }
    }
}

/// The lease as it is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The holder; `None`: the lease was released.
    pub holder: Option<u64>,
    /// The time that rivals have to wait.
    pub duration: Duration,
}

/// The next step of a controller that takes or renews the lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseStep {
    /// Read the stored lease.
    Look,
    /// Another controller holds the lease. Read it again after this time at the latest.
    Wait(Duration),
    /// Store this lease at this version.
    Put(Grant, Version),
    /// The lease is held.
    Held,
    /// Another controller has taken the lease.
    Lost,
}

/// A lease that this controller holds.
#[derive(Debug, Clone, Copy)]
struct Held {
    version: Version,
    from: Duration,
    until: Duration,
}

/// One controller's view of the lease, for one change of the configuration. All times are from its own clock.
#[derive(Debug)]
pub struct Lease {
    /// A random id, drawn for each change, by which the controller recognises its own puts.
    holder: u64,
    config: LeaseConfig,
    held: Option<Held>,
    /// The version of another controller's lease, and the time when it was first seen.
    seen: Option<(Version, Duration)>,
    bugs: Bugs,
}

impl Lease {
    /// Creates a lease that is not held yet. The first step is [`LeaseStep::Look`].
    pub fn new(holder: u64, config: LeaseConfig, bugs: Bugs) -> Self {
        Lease { holder, config, held: None, seen: None, bugs }
    }

    /// Returns the id under which the lease is stored.
    pub fn holder(&self) -> u64 {
        self.holder
    }

    /// Returns the next step after the stored lease was read.
    pub fn after_read(&mut self, found: Option<(Grant, Version)>, now: Duration) -> LeaseStep {
        let Some((grant, version)) = found else { return self.put(0) };
        if grant.holder == Some(self.holder) {
            // An earlier put was accepted at an unknown time. Only a put with an answer counts.
            return self.put(version);
        }
        if self.held.is_some() {
            let takes_back = self.bugs.has(Bug::TakesTheLeaseBack);
            return if takes_back { self.put(version) } else { LeaseStep::Lost };
        }
        if grant.holder.is_none() { self.put(version) } else { self.wait(grant, version, now) }
    }

    /// Returns the next step while another controller holds the lease.
    fn wait(&mut self, grant: Grant, version: Version, now: Duration) -> LeaseStep {
        let since = match self.seen {
            Some((known, since)) if known == version && !self.bugs.has(Bug::CountsAnew) => since,
            _ => now,
        };
        self.seen = Some((version, since));
        let left = (since + grant.duration).saturating_sub(now);
        if left.is_zero() { self.put(version) } else { LeaseStep::Wait(left) }
    }

    /// Returns the next step after a put at this version, which was first sent at `sent`.
    pub fn after_put(
        &mut self,
        version: Version,
        sent: Duration,
        now: Duration,
        outcome: Result<(), PutError>,
    ) -> LeaseStep {
        if outcome.is_err() {
            return LeaseStep::Look;
        }
        let from = if self.bugs.has(Bug::LeaseFromReply) { now } else { sent };
        let until = from + self.usable_time();
        self.held = Some(Held { version: version + 1, from, until });
        LeaseStep::Held
    }

    /// Returns how long the holder may use the lease.
    fn usable_time(&self) -> Duration {
        let drift =
            if self.bugs.has(Bug::LeaseWithoutDrift) { 0 } else { self.config.drift_ppm.min(1_000_000) };
        self.config.duration * (1_000_000 - drift) / 1_000_000
    }

    /// Returns whether the lease is held and no other controller can have taken it yet.
    pub fn is_valid(&self, now: Duration) -> bool {
        self.held.is_some_and(|held| now < held.until)
    }

    /// Returns the time at which the lease should be renewed. It leaves time for two attempts.
    pub fn renewal_due(&self) -> Duration {
        self.held.map_or(Duration::ZERO, |held| held.from + (held.until - held.from) / 2)
    }

    /// Returns the step that renews the lease. It works even after the lease has ended, if no other
    /// controller has taken it.
    pub fn renew(&self) -> LeaseStep {
        self.held.map_or(LeaseStep::Look, |held| self.put(held.version))
    }

    /// Returns the put that releases the lease, and its version, if the lease is held.
    pub fn release(&self) -> Option<(Grant, Version)> {
        self.held.map(|held| (Grant { holder: None, duration: self.config.duration }, held.version))
    }

    /// Returns the step that stores the lease with this controller as the holder.
    fn put(&self, version: Version) -> LeaseStep {
        LeaseStep::Put(Grant { holder: Some(self.holder), duration: self.config.duration }, version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DURATION: Duration = Duration::from_millis(1000);

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn lease(holder: u64, bugs: Bugs) -> Lease {
        Lease::new(holder, LeaseConfig { duration: DURATION, drift_ppm: 100_000 }, bugs)
    }

    fn grant(holder: Option<u64>) -> Grant {
        Grant { holder, duration: DURATION }
    }

    /// A lease that was put at version 4, sent at 100 ms and answered at 150 ms.
    fn held(bugs: Bugs) -> Lease {
        let mut lease = lease(1, bugs);
        let (free, mine) = (grant(None), grant(Some(1)));
        assert_eq!(lease.after_read(Some((free, 4)), millis(90)), LeaseStep::Put(mine, 4));
        assert_eq!(lease.after_put(4, millis(100), millis(150), Ok(())), LeaseStep::Held);
        lease
    }

    #[test]
    fn a_free_lease_is_taken_at_the_version_that_was_read() {
        assert_eq!(lease(1, Bugs::NONE).after_read(None, millis(5)), LeaseStep::Put(grant(Some(1)), 0));
        assert_eq!(held(Bugs::NONE).renew(), LeaseStep::Put(grant(Some(1)), 5));
        assert_eq!(held(Bugs::NONE).release(), Some((grant(None), 5)));
        assert_eq!(lease(1, Bugs::NONE).release(), None, "never held");
    }

    #[test]
    fn the_holder_counts_from_sending_and_uses_the_lease_for_less_than_a_rival_waits() {
        let until = |bugs| (100..2000).find(|&at| !held(bugs).is_valid(millis(at)));
        assert_eq!(until(Bugs::NONE), Some(100 + 900));
        assert_eq!(until(Bugs::only(Bug::LeaseWithoutDrift)), Some(100 + 1000));
        assert_eq!(until(Bugs::only(Bug::LeaseFromReply)), Some(150 + 900));
        assert_eq!(held(Bugs::NONE).renewal_due(), millis(100 + 450));
        assert!(!lease(1, Bugs::NONE).is_valid(millis(0)));
    }

    #[test]
    fn a_rival_counts_from_its_first_look_at_a_version() {
        let theirs = |version| Some((grant(Some(2)), version));
        let mut rival = lease(1, Bugs::NONE);
        assert_eq!(rival.after_read(theirs(7), millis(50)), LeaseStep::Wait(millis(1000)));
        assert_eq!(rival.after_read(theirs(7), millis(450)), LeaseStep::Wait(millis(600)));
        assert_eq!(rival.after_read(theirs(8), millis(950)), LeaseStep::Wait(millis(1000)), "it was renewed");
        assert_eq!(rival.after_read(theirs(8), millis(1950)), LeaseStep::Put(grant(Some(1)), 8));
        let mut rival = lease(1, Bugs::only(Bug::CountsAnew));
        for read in 0..10 {
            assert_eq!(
                rival.after_read(theirs(7), millis(450 * read)),
                LeaseStep::Wait(millis(1000)),
                "never ends"
            );
        }
    }

    #[test]
    fn a_rival_waits_for_the_stored_duration() {
        let longer = Grant { holder: Some(2), duration: DURATION * 3 };
        assert_eq!(
            lease(1, Bugs::NONE).after_read(Some((longer, 7)), millis(50)),
            LeaseStep::Wait(DURATION * 3)
        );
    }

    #[test]
    fn a_put_without_a_clear_answer_is_repeated() {
        for doubt in [PutError::Maybe, PutError::Unknown, PutError::Version] {
            let mut lease = held(Bugs::NONE);
            let until = millis(1000);
            assert_eq!(lease.after_put(5, millis(550), millis(560), Err(doubt)), LeaseStep::Look);
            assert!(!lease.is_valid(until), "a put counts only with its answer");
            let mine = grant(Some(1));
            assert_eq!(lease.after_read(Some((mine, 6)), millis(600)), LeaseStep::Put(mine, 6));
            assert_eq!(lease.after_put(6, millis(610), millis(620), Ok(())), LeaseStep::Held);
            assert!(lease.is_valid(until));
        }
    }

    #[test]
    fn a_lease_that_another_has_taken_is_lost() {
        for holder in [Some(2), None] {
            let taken = Some((grant(holder), 6));
            assert_eq!(held(Bugs::NONE).after_read(taken, millis(3000)), LeaseStep::Lost, "{holder:?}");
            let mut bad = held(Bugs::only(Bug::TakesTheLeaseBack));
            assert_eq!(bad.after_read(taken, millis(3000)), LeaseStep::Put(grant(Some(1)), 6));
        }
    }

    /// For all clock speeds within the bound and all message delays, the holder's lease ends before a rival
    /// may put.
    #[test]
    fn two_leases_do_not_overlap_in_true_time() {
        let overlaps = |bugs: Bugs| {
            let clocks = [1_048_000, 1_000_000, 953_000];
            let times = (0..5).map(|step| step * 100_000);
            let all = clocks.into_iter().flat_map(|mine| clocks.map(|theirs| (mine, theirs)));
            all.flat_map(|clocks| times.clone().map(move |slow| (clocks, slow))).any(
                |((mine, theirs), slow): ((u64, u64), u64)| {
                    // In microseconds of true time: sent at 0, stored and seen at 1000, answered `slow`
                    // later.
                    let local = |at: u64, rate: u64| Duration::from_nanos(at * rate / 1000);
                    let mut holder = lease(1, bugs);
                    holder.after_put(0, local(0, mine), local(1000 + slow, mine), Ok(()));
                    let mut rival = lease(2, bugs);
                    let theirs = |at| local(at, theirs);
                    rival.after_read(Some((grant(Some(1)), 1)), theirs(1000));
                    let put = |at: &u64| {
                        let next = rival.after_read(Some((grant(Some(1)), 1)), theirs(*at));
                        matches!(next, LeaseStep::Put(..))
                    };
                    let taken = (1000..).step_by(1000).find(put).unwrap();
                    holder.is_valid(local(taken, mine))
                },
            )
        };
        assert!(!overlaps(Bugs::NONE));
        assert!(overlaps(Bugs::only(Bug::LeaseWithoutDrift)));
        assert!(overlaps(Bugs::only(Bug::LeaseFromReply)));
    }
}
