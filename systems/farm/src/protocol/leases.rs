//! Leases between the configuration manager and the other members (section 5.1). Every machine measures them by its own clock;
//! clocks may run up to a tenth too fast or too slow.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::bugs::{Bug, Bugs};
use crate::message::{Configuration, Lease, RenewLease};

/// The leases that a machine has, and those that it has granted as the manager. Times are those since its process started.
#[derive(Debug)]
pub struct Leases {
    length: Duration,
    /// The last configuration that the machine knows to be committed.
    pub committed: u64,
    /// The last time at which the manager was alive.
    pub heard: Duration,
    /// The last configuration with another manager that the machine has found at the configuration service.
    found: u64,
    seen: Option<u64>,
    /// The end of its lease.
    until: Duration,
    /// When machines last asked the manager for a lease, with the numbers of their processes.
    asked: BTreeMap<u32, (u64, Duration)>,
    /// When the manager last granted leases.
    granted: BTreeMap<u32, Duration>,
    /// When members certainly took the manager for alive.
    held: BTreeMap<u32, Duration>,
    /// When no lease of an earlier configuration is left.
    quiet: Duration,
    bugs: Bugs,
}

impl Leases {
    /// Creates the leases of a process that has just started.
    pub fn new(length: Duration, bugs: Bugs) -> Leases {
        Leases {
            length,
            committed: 0,
            heard: Duration::ZERO,
            found: 0,
            seen: None,
            until: Duration::ZERO,
            asked: BTreeMap::new(),
            granted: BTreeMap::new(),
            held: BTreeMap::new(),
            quiet: Duration::ZERO,
            bugs,
        }
    }

    /// Returns the time after which a lease is over by any clock, if it began at `from` or before.
    fn end(&self, from: Duration) -> Duration {
        from + self.length * 3 / 2
    }

    /// Returns the request for a lease.
    pub fn request(&self, machine: u32, boot: u64, config: u64) -> RenewLease {
        RenewLease { machine, boot, config, seen: self.seen }
    }

    /// Answers a request for a lease.
    pub fn answer(
        &mut self,
        request: RenewLease,
        configuration: &Configuration,
        (machine, boot): (u32, u64),
        now: Duration,
    ) -> Lease {
        let RenewLease { machine: other, boot: other_boot, config, seen } = request;
        // The next manager may not know that its configuration was stored. Then the members must replace both.
        let is_replaced = self.found > configuration.id;
        let is_manager = configuration.manager == machine && configuration.has(machine, boot) && !is_replaced;
        let is_committed = self.committed == configuration.id;
        let is_member = is_manager && configuration.has(other, other_boot) && config == configuration.id;
        if is_manager {
            self.asked.insert(other, (other_boot, now));
        }
        if let Some(seen) = seen.filter(|_| is_member) {
            self.holds(other, Duration::from_nanos(seen));
        }
        let is_granted = is_member && is_committed && self.holds_all(configuration, machine, now);
        if is_granted {
            self.granted.insert(other, now);
        }
        let stamp = now.as_nanos() as u64;
        Lease { config: configuration.id, is_manager, is_committed, is_granted, stamp }
    }

    /// Notes that another machine has replaced the manager by this configuration, which it may not know.
    pub fn replaced(&mut self, by: u64, now: Duration) {
        (self.found, self.heard) = (by, now);
    }

    /// Notes that a member took this manager for alive at this time.
    pub fn holds(&mut self, member: u32, at: Duration) {
        let held = self.held.entry(member).or_default();
        *held = at.max(*held);
    }

    /// Notes a reply of the manager to a request that was sent at `sent`.
    pub fn renewed(&mut self, lease: Lease, config: u64, sent: Duration, now: Duration) {
        if lease.is_manager {
            self.heard = now;
            // The stamp is a time of this manager, and means nothing to the next one.
            self.seen = (lease.config == config).then_some(lease.stamp);
        }
        if lease.is_granted && lease.config == config {
            let from = if self.bugs.has(Bug::LeasesFromReply) { now } else { sent };
            self.until = self.until.max(from + self.length);
        }
    }

    /// Returns whether the manager relies on all members: none of them lets another machine replace it.
    pub fn holds_all(&self, configuration: &Configuration, machine: u32, now: Duration) -> bool {
        let mut others = configuration.machines.keys().filter(|other| **other != machine);
        others.all(|other| self.held.get(other).is_some_and(|held| now < *held + self.length))
    }

    /// Returns whether this machine certainly belongs to the current configuration.
    pub fn is_valid(
        &self,
        configuration: &Configuration,
        (machine, boot): (u32, u64),
        now: Duration,
    ) -> bool {
        let has_lease = match configuration.manager == machine {
            true => self.holds_all(configuration, machine, now),
            false => now < self.until,
        };
        self.committed == configuration.id && configuration.has(machine, boot) && has_lease
    }

    /// Returns whether the manager has been silent for so long that this machine may replace it. Members try it one after
    /// the other.
    pub fn suspects_manager(&self, configuration: &Configuration, machine: u32, now: Duration) -> bool {
        let rank = configuration.machines.keys().filter(|other| **other < machine).count() as u32;
        now >= self.end(self.heard) + self.length / 2 * rank || configuration.id == 0
    }

    /// Returns whether the manager has to replace the configuration: a member is silent, or another machine wants to join.
    pub fn needs_change(&self, configuration: &Configuration, machine: u32, now: Duration) -> bool {
        // A member that does not hear this manager asks all the same.
        let hears = |other: &u32| self.held.get(other).is_some_and(|held| now < self.end(self.end(*held)));
        let is_silent = |other: &u32| {
            self.asked.get(other).is_none_or(|(_, asked)| now >= self.end(*asked)) || !hears(other)
        };
        let joins = |(other, (boot, asked)): (&u32, &(u64, Duration))| {
            !configuration.has(*other, *boot) && now < *asked + self.length
        };
        let mut others = configuration.machines.keys().filter(|other| **other != machine);
        self.committed != configuration.id || others.any(is_silent) || self.asked.iter().any(joins)
    }

    /// Begins a configuration that is not committed. `was_manager` says whether this machine managed the one before.
    pub fn install(&mut self, was_manager: bool, next: &Configuration, machine: u32, now: Duration) {
        if next.manager == machine {
            let removed = self.granted.iter().filter(|(other, _)| !next.machines.contains_key(other));
            let ends: Vec<Duration> = removed.map(|(_, at)| self.end(*at)).collect();
            // Before this machine suspected the former manager, that one may have granted leases to others.
            let former = (!was_manager).then(|| self.end(self.end(self.heard)));
            self.quiet = ends.into_iter().chain(former).fold(self.quiet, Duration::max);
            // The members have not had the time to ask this manager.
            self.asked = next.machines.iter().map(|(other, boot)| (*other, (*boot, now))).collect();
        }
        (self.heard, self.seen, self.until) = (now, None, Duration::ZERO);
    }

    /// Returns for how long the manager must wait before it commits a configuration.
    pub fn left(&self, now: Duration) -> Duration {
        if self.bugs.has(Bug::IgnoresLeases) { Duration::ZERO } else { self.quiet.saturating_sub(now) }
    }
}
