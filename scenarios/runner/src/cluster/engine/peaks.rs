//! Adds short periods of heavy load to a storm.
//!
//! In a *spike*, clients work without pauses, which fills logs and memtables, and keeps operations in flight when a
//! fault strikes. During *contention*, clients act at the same instant, which exposes races. A seed's load has one of
//! the two in all periods, or neither.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use crate::weather::conditions::Condition;

/// A storm is divided into this many periods, unless they would be shorter than `MIN_PERIOD`.
const PERIODS: u32 = 16;
const MIN_PERIOD: Duration = Duration::from_millis(400);

/// The most clients in a round of contention. The checker may have to try each order of their operations.
const CONTENTION_CLIENTS: usize = 6;

/// The operations of a dense load on a single server, which needs many to rotate its log and compact.
const SINGLE_SERVER_OPERATIONS: u64 = 1200;

/// How much work the spikes of one run may add.
#[derive(Clone, Copy, Debug)]
pub struct SpikeLimits {
    /// The clients that take part in one spike.
    pub clients: usize,
    /// The operations of all spikes together. It bounds the CPU time of a seed, however long its storm is.
    pub operations: u64,
    /// Whether the test has only one server.
    pub has_single_server: bool,
}

impl SpikeLimits {
    /// The limits for a built-in workload.
    pub const DEFAULT: SpikeLimits = SpikeLimits { clients: 3, operations: 400, has_single_server: false };

    /// Returns the limits for a test with this many servers.
    #[must_use]
    pub fn for_servers(self, servers: usize) -> SpikeLimits {
        let has_single_server = servers <= 1;
        let operations = if has_single_server { SINGLE_SERVER_OPERATIONS } else { self.operations };
        SpikeLimits { operations, has_single_server, ..self }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LoadPeriod {
    /// It begins with this many operations without pauses.
    Spike(u64),
    Contention,
}

/// The spike of the current period.
#[derive(Default)]
struct Spike {
    period: u32,
    operations: u64,
    clients: Vec<usize>,
}

/// The spikes and rounds of contention of one run.
pub(super) struct LoadPeaks {
    start: Duration,
    period_length: Duration,
    load: LoadPeriod,
    limits: SpikeLimits,
    operations_left: Cell<u64>,
    spike: RefCell<Spike>,
}

impl LoadPeaks {
    /// Returns the peaks of the load that a seed has drawn.
    pub(super) fn of_condition(
        load: Condition,
        start: Duration,
        storm: Duration,
        limits: SpikeLimits,
    ) -> Option<Self> {
        let (load, operations) = match load {
            Condition::DenseLoad => {
                (LoadPeriod::Spike(limits.operations / u64::from(PERIODS)), limits.operations)
            }
            Condition::Lockstep => (LoadPeriod::Contention, 0),
            _ => return None,
        };
        Some(Self {
            start,
            period_length: (storm / PERIODS).max(MIN_PERIOD),
            load,
            limits,
            operations_left: Cell::new(operations),
            spike: RefCell::default(),
        })
    }

    /// Returns whether the clients of a round of contention use one key. They do so only in every other period,
    /// so that the other keys are written too.
    pub(super) fn shares_key(&self, now: Duration) -> bool {
        self.period_at(now).is_multiple_of(2)
    }

    fn period_at(&self, now: Duration) -> u32 {
        ((now - self.start).as_nanos() / self.period_length.as_nanos()) as u32
    }

    /// Returns whether a client skips its next pause, and counts that. `is_wanted` says that the next fault waits for
    /// many writes, which allows a spike in any period.
    pub(super) fn take_spike(&self, client: usize, now: Duration, is_wanted: bool) -> bool {
        let (period, mut spike) = (self.period_at(now), self.spike.borrow_mut());
        if spike.period != period {
            *spike = Spike { period, ..Spike::default() };
        }
        let is_planned = matches!(self.load, LoadPeriod::Spike(length) if spike.operations < length);
        let is_new = !spike.clients.contains(&client);
        let is_full = is_new && spike.clients.len() == self.limits.clients;
        if !(is_planned || is_wanted) || is_full || self.operations_left.get() == 0 {
            return false;
        }
        if is_new {
            spike.clients.push(client);
        }
        spike.operations += 1;
        self.operations_left.update(|left| left - 1);
        true
    }

    /// Returns the time until the next period, if that begins with a spike which this client should not sleep through.
    pub(super) fn until_spike(&self, client: usize, now: Duration) -> Option<Duration> {
        let next = self.period_at(now) + 1;
        let joins = client < self.limits.clients && self.operations_left.get() > 0;
        (joins && matches!(self.load, LoadPeriod::Spike(_)))
            .then(|| self.start + self.period_length * next - now)
    }

    /// Returns the time until a client's next round of contention, if this period has any. They are one mean `pause`
    /// apart, so they do not raise the rate of operations.
    pub(super) fn until_contention(&self, client: usize, now: Duration, pause: Duration) -> Option<Duration> {
        if client >= CONTENTION_CLIENTS || self.load != LoadPeriod::Contention {
            return None;
        }
        // Rounds begin at multiples of `pause`, so that the clients meet. One that is too near is skipped.
        let rest = pause - Duration::from_nanos(now.as_nanos().checked_rem(pause.as_nanos())? as u64);
        Some(if rest < pause / 2 { rest + pause } else { rest })
    }
}
