//! The faults of a storm, which are called its weather.
//!
//! A story states with [`Weather`] which kinds of faults it tolerates. Each seed gets only some of these kinds,
//! because one kind can hide the bugs that another would expose.
//!
//! To inject a fixed sequence of faults instead, use a list of [`Strike`]s.

#[doc(hidden)]
pub mod conditions;
mod describe;
mod fault_plan;
mod partition;
mod profile;
mod rates;
mod strike;

use std::time::Duration;

pub use crate::support::Kind;
use crate::support::Occurs;
pub use fault_plan::FaultPlan;
pub(crate) use fault_plan::{ClockFaults, PeriodicFault, about, draw_duration};
pub(crate) use partition::{NetworkCut, PartitionShape};
pub use profile::Profile;
pub(crate) use rates::{DiskRate, FaultRates, PointCrashes, disk_fault, lossy_link};
pub use strike::{Setting, Strike, Target};

#[doc(hidden)]
pub use crate::support::SmallRng;

#[doc(hidden)]
pub const DEFAULT_STORM: Duration = Duration::from_secs(10);

/// The faults of the default storm: all that a correct, durable server must survive. Wrong clocks and
/// paused clients are missing, because a protocol with leases may rely on their absence.
#[doc(hidden)]
#[rustfmt::skip]
pub const DURABLE_KINDS: [Kind; 14] = {
    use Kind::*;
    [
        Links, Partitions, Resets, SlowNodes, Pauses,
        Crashes, CrashPoints, PowerLosses, Restarts,
        FullDisks, WriteErrors, SyncErrors, ReadErrors, Stalls,
    ]
};

const SPARED_FILES: &[&str] = &["*.pid", "*.lock"];

fn bit(kind: Kind) -> u32 {
    1 << kind as u32
}

/// The kinds of faults that a story tolerates during its storm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weather {
    /// The shortest and the longest duration of the storm.
    pub(crate) lasts: (Duration, Duration),
    /// One bit for each [`Kind`].
    kinds: u32,
    /// One bit for each kind that the test has removed on purpose.
    removed: u32,
    /// One bit for each kind that is there only because it is a default.
    implied: u32,
    /// Whether the test began with the default kinds.
    pub(crate) has_defaults: bool,
    /// Whether the test has not chosen the duration, so that a seed may stretch it.
    pub(crate) may_stretch: bool,
    /// Whether clock faults may stop a clock.
    pub(crate) freezes: bool,
    pub(crate) every_kind: bool,
    pub(crate) max_down: usize,
    /// Whether the test has set `max_down`, so that seeds do not draw it.
    pub(crate) has_own_max_down: bool,
    pub(crate) may_outlast_clients: bool,
    /// The duration that `minority_stays_down` has set.
    pub(crate) final_outage: Option<Duration>,
    pub(crate) leader_line: Option<&'static str>,
    /// Whether the servers are known to handle the inputs that have piled up before they act on any.
    pub(crate) has_batches: bool,
    pub(crate) spared_files: &'static [&'static str],
}

impl Default for Weather {
    /// Returns all faults that a durable server must survive. The storm lasts ten seconds,
    /// which some seeds stretch.
    fn default() -> Weather {
        let weather =
            DURABLE_KINDS.into_iter().fold(Weather::lasting(DEFAULT_STORM, DEFAULT_STORM), Weather::with);
        Weather { implied: weather.kinds, has_defaults: true, may_stretch: true, ..weather }
    }
}

impl Weather {
    /// Creates a storm without faults, whose duration is between these two, log-uniformly.
    pub fn lasting(min: Duration, max: Duration) -> Weather {
        Weather {
            lasts: (min, max),
            kinds: 0,
            removed: 0,
            implied: 0,
            has_defaults: false,
            may_stretch: false,
            freezes: false,
            every_kind: false,
            max_down: 1,
            has_own_max_down: false,
            may_outlast_clients: false,
            final_outage: None,
            leader_line: None,
            has_batches: false,
            spared_files: SPARED_FILES,
        }
    }

    /// Returns whether the test has removed this kind with [`without`](Weather::without).
    #[doc(hidden)]
    pub fn has_removed(&self, kind: Kind) -> bool {
        self.removed & bit(kind) != 0
    }

    /// Returns whether the kinds that the test has removed also take this one from the defaults.
    #[doc(hidden)]
    pub fn rules_out_default(&self, kind: Kind) -> bool {
        // A server that must not crash must not be restarted for another reason either.
        let restarts = matches!(kind, Kind::CrashPoints | Kind::Restarts) || kind.fails_disk();
        self.has_removed(kind) || restarts && self.has_removed(Kind::Crashes)
    }

    /// Returns the default kinds that a test which lists its kinds has neither listed nor removed.
    #[doc(hidden)]
    pub fn left_out(&self) -> Vec<Kind> {
        let is_left_out = |kind: &Kind| !self.has(*kind) && !self.rules_out_default(*kind);
        DURABLE_KINDS.into_iter().filter(|kind| !self.has_defaults && is_left_out(kind)).collect()
    }

    /// Sets whether a seed may stretch the storm.
    #[doc(hidden)]
    pub fn may_stretch(self, may_stretch: bool) -> Weather {
        Weather { may_stretch, ..self }
    }

    /// Sets whether the clients may finish long before the storm ends. If so, faults begin early.
    #[doc(hidden)]
    pub fn may_outlast_clients(self, may_outlast_clients: bool) -> Weather {
        Weather { may_outlast_clients, ..self }
    }

    /// Sets the text that a server logs when it becomes the leader, so that it can trigger faults.
    #[doc(hidden)]
    pub fn leader_line(self, leader_line: Option<&'static str>) -> Weather {
        Weather { leader_line, ..self }
    }

    /// Sets the files whose changes trigger no fault. A pattern is a file name, in which `*` stands for any text.
    ///
    /// The default is `*.pid` and `*.lock`: many servers, such as PostgreSQL, need manual repair if a crash leaves such
    /// a file empty, and that failure would hide all others. Faults at random times and at syncs can still hit these
    /// files.
    pub fn spared_files(self, patterns: &'static [&'static str]) -> Weather {
        Weather { spared_files: patterns, ..self }
    }

    /// Keeps a minority of the servers down for this long after all other faults have ended, so that
    /// a story can check that the others make progress alone. It respects [`max_down`](Weather::max_down).
    pub fn minority_stays_down(self, duration: Duration) -> Weather {
        Weather { final_outage: Some(duration), ..self }
    }

    /// Adds a kind of fault. The common kinds also have methods of their own.
    pub fn with(self, kind: Kind) -> Weather {
        match kind {
            Kind::Disks => Kind::that(Occurs::DiskRate).fold(self, Weather::with),
            _ => Weather {
                kinds: self.kinds | bit(kind),
                implied: self.implied & !bit(kind),
                freezes: self.freezes || kind == Kind::Clocks,
                ..self
            },
        }
    }

    /// Removes a kind of fault, as in `Weather::default().without(Kind::SyncErrors)`. This is `except` of story files.
    ///
    /// The warning about default kinds that a test leaves out does not name such a kind. Without `Crashes`, the default
    /// also lacks the other kinds that lead to a restart: crash points, graceful restarts and disk errors.
    pub fn without(self, kind: Kind) -> Weather {
        let mut weather = self.without_only(kind);
        for default in DURABLE_KINDS {
            if weather.rules_out_default(default) {
                weather.kinds &= !(bit(default) & weather.implied);
            }
        }
        weather
    }

    /// Removes a kind of fault, but none of the defaults that depend on it.
    pub(crate) fn without_only(self, kind: Kind) -> Weather {
        match kind {
            Kind::Disks => Kind::that(Occurs::DiskRate).fold(self, Weather::without_only),
            _ => Weather {
                kinds: self.kinds & !bit(kind),
                removed: self.removed | bit(kind),
                freezes: self.freezes && kind != Kind::Clocks,
                ..self
            },
        }
    }

    pub(crate) fn has_faults(&self) -> bool {
        self.kinds != 0
    }

    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.kinds & bit(kind) != 0
    }

    /// Returns whether this fault kind is enabled, either directly or as part of another kind.
    pub(crate) fn allows(&self, kind: Kind) -> bool {
        let is_included = match kind {
            Kind::Holds => self.has(Kind::CrashPoints) || self.has(Kind::Stalls),
            Kind::Delays => self.has(Kind::SlowNodes),
            _ => false,
        };
        (self.has(kind) || is_included && !self.has_removed(kind)) && (self.max_down > 0 || !kind.is_outage())
    }

    /// Returns whether a fault that another run has recorded is allowed here. Crash points are recorded as crashes.
    pub(crate) fn may_repeat(&self, kind: Kind) -> bool {
        self.allows(kind) && kind.can_strike() || kind == Kind::Crashes && self.has(Kind::CrashPoints)
    }

    /// Returns whether a thread may be held at a log line. That acts like both a disk stall and a pause.
    pub(crate) fn allows_holds_at_lines(&self) -> bool {
        self.has(Kind::Holds) || self.has(Kind::Stalls) && self.has(Kind::Pauses) && self.allows(Kind::Holds)
    }

    /// Returns those of the kinds that it `allows`, in their order and with their repetitions.
    pub(crate) fn allowed(&self, kinds: &[Kind]) -> Vec<Kind> {
        kinds.iter().copied().filter(|kind| self.allows(*kind)).collect()
    }

    pub(crate) fn allows_any(&self, kinds: &[Kind]) -> bool {
        kinds.iter().any(|kind| self.allows(*kind))
    }

    /// Adds loss, duplication, reordering and delay of messages.
    pub fn links(self) -> Weather {
        self.with(Kind::Links)
    }

    /// Adds partitions of the network, in one direction or in both.
    pub fn partitions(self) -> Weather {
        self.with(Kind::Partitions)
    }

    /// Adds crashes of servers, which restart later. Their disks keep what they wrote.
    pub fn crashes(self) -> Weather {
        self.with(Kind::Crashes)
    }

    /// Adds power losses of servers: what was not synced may be lost or torn.
    pub fn power_losses(self) -> Weather {
        self.with(Kind::PowerLosses)
    }

    /// Adds pauses of servers that are longer than any timeout.
    pub fn pauses(self) -> Weather {
        self.with(Kind::Pauses)
    }

    /// Adds clocks that are wrong, drift, jump and stop.
    pub fn clocks(self) -> Weather {
        self.with(Kind::Clocks)
    }

    /// Adds clocks that are wrong, jump and drift by up to a tenth, but never stop: a protocol may rely on that bound.
    pub fn running_clocks(self) -> Weather {
        Weather { freezes: self.freezes, ..self.clocks() }
    }

    /// Adds errors, failed fsyncs and stalls of the servers' disks. Data whose fsync succeeded is never lost.
    pub fn disks(self) -> Weather {
        self.with(Kind::Disks)
    }

    /// Adds crashes right before and after changes of the disk, such as an fsync, and right before a reply. If
    /// there are power losses, some of them are power losses.
    pub fn crash_points(self) -> Weather {
        self.with(Kind::CrashPoints)
    }

    /// Makes partitions, crashes, power losses, pauses and wrong clocks occur in every run, as far as they
    /// were added. By default each seed has only some kinds. The rates are random in any case.
    pub fn every_kind(mut self) -> Weather {
        self.every_kind = true;
        self
    }

    /// Sets how many servers may be down or paused at once, which the protocol claims to tolerate.
    ///
    /// The default is 1. But if the rehearsal of a cluster test shows that the servers keep their data on their disks,
    /// some seeds take all of them down.
    pub fn max_down(mut self, servers: usize) -> Weather {
        self.max_down = servers;
        self.has_own_max_down = true;
        self
    }

    /// Returns the number of kinds that each seed turns on or off at random. Links count as three (loss, duplication
    /// and reordering), and crash points as two.
    pub(crate) fn optional_kinds(&self) -> u64 {
        let count = |occurs| Kind::that(occurs).filter(|kind| self.has(*kind)).count() as u64;
        let recurring = if self.every_kind { 0 } else { count(Occurs::Periodic) };
        recurring
            + 3 * u64::from(self.has(Kind::Links))
            + count(Occurs::DiskRate)
            + 2 * u64::from(self.has(Kind::CrashPoints))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_that_was_removed_on_purpose_is_not_reported_as_left_out() {
        let listed = Weather::lasting(DEFAULT_STORM, DEFAULT_STORM).crashes();
        assert!(listed.left_out().contains(&Kind::SyncErrors));
        let left_out = listed.without(Kind::SyncErrors).left_out();
        assert!(!left_out.contains(&Kind::SyncErrors) && left_out.contains(&Kind::WriteErrors));
    }

    #[test]
    fn without_crashes_only_the_restarts_that_the_test_has_named_remain() {
        for weather in [
            Weather::default().crash_points().without(Kind::Crashes),
            Weather::default().without(Kind::Crashes).crash_points(),
        ] {
            assert!(weather.has(Kind::CrashPoints) && weather.has(Kind::Pauses));
            assert!(!weather.has(Kind::Restarts) && !weather.has(Kind::SyncErrors));
        }
    }

    #[test]
    fn a_kind_that_another_includes_can_be_removed() {
        let weather = Weather::default().disks().pauses();
        assert!(weather.allows(Kind::Holds) && weather.allows_holds_at_lines());
        let weather = weather.without(Kind::Holds);
        assert!(!weather.allows(Kind::Holds) && !weather.allows_holds_at_lines());
    }
}
