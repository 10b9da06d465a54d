//! Admission control (Elhemali et al., section 4): token buckets of a partition, of the table, and of a router. A token is
//! half a capacity unit: an eventually consistent read costs one, a consistent read or a write two.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::bugs::{Bug, Bugs};

/// How fast a bucket is filled, and how much it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    /// Tokens per second.
    pub tokens: u64,
    /// The bucket holds the tokens of this many seconds: unused capacity is kept that long for bursts.
    pub burst: u64,
}

/// A token bucket. Its first tokens are those of one second.
#[derive(Debug, Clone, Default)]
pub struct TokenBucket {
    /// The tokens in it, in billionths.
    level: u128,
    filled: Option<Duration>,
}

const TOKEN: u128 = 1_000_000_000;

impl TokenBucket {
    /// Fills the bucket up to this time, and returns the number of tokens in it.
    pub fn fill(&mut self, now: Duration, rate: Rate) -> u64 {
        let elapsed = self.filled.map_or(Duration::from_secs(1), |filled| now.saturating_sub(filled));
        self.filled = Some(now.max(self.filled.unwrap_or_default()));
        let most = u128::from(rate.tokens) * u128::from(rate.burst) * TOKEN;
        self.level = (self.level + u128::from(rate.tokens) * elapsed.as_nanos()).min(most);
        (self.level / TOKEN) as u64
    }

    /// Takes tokens that are in the bucket.
    fn take(&mut self, tokens: u64) {
        self.level -= u128::from(tokens) * TOKEN;
    }
}

/// The admission control of a partition, at its storage nodes.
#[derive(Debug, Default)]
pub struct PartitionAdmission {
    provisioned: TokenBucket,
    physical: TokenBucket,
}

impl PartitionAdmission {
    /// Admits a request, or refuses it. `provisioned` is the partition's part of the table's throughput, or `None` if only
    /// global admission control limits that; `physical` is what a storage node can do for one partition.
    pub fn admits(&mut self, now: Duration, tokens: u64, provisioned: Option<Rate>, physical: Rate) -> bool {
        let own = provisioned.map_or(u64::MAX, |rate| self.provisioned.fill(now, rate));
        if tokens > own.min(self.physical.fill(now, physical)) {
            return false;
        }
        self.physical.take(tokens);
        if provisioned.is_some() {
            self.provisioned.take(tokens);
        }
        true
    }
}

/// The time for which a router may use its tokens, and for which demand counts.
const PERIOD: Duration = Duration::from_secs(1);

/// The admission control of the whole table. Its state may be lost.
#[derive(Debug, Default)]
pub struct GlobalAdmission {
    bucket: TokenBucket,
    /// What each router asked for last, and when.
    demands: BTreeMap<u32, (Duration, u64)>,
}

impl GlobalAdmission {
    /// Returns the number of tokens that a router gets: a part of those left that corresponds to its part of the demand.
    pub fn grant(&mut self, now: Duration, router: u32, wanted: u64, rate: Rate, bugs: Bugs) -> u64 {
        if bugs.has(Bug::RefillsBucket) {
            self.bucket = TokenBucket::default();
        }
        self.demands.retain(|_, (at, _)| now.saturating_sub(*at) < PERIOD);
        self.demands.insert(router, (now, wanted));
        let demand: u64 = self.demands.values().map(|(_, wanted)| wanted).sum();
        let left = self.bucket.fill(now, rate);
        // All that it wanted, if there is enough for all.
        let granted = left.min(demand) * wanted / demand.max(1);
        self.bucket.take(granted);
        granted
    }
}

/// The tokens that a router has received.
#[derive(Debug, Default)]
pub struct LocalTokens {
    tokens: u64,
    /// When they expire.
    until: Duration,
    /// The demand of this period.
    demand: u64,
    /// That of the period before.
    last_demand: u64,
    /// The router does not ask for more before this time: it got less than it wanted.
    ask_after: Duration,
}

impl LocalTokens {
    /// Takes tokens for a request.
    ///
    /// # Errors
    /// If there are too few: returns how many to ask for, or `None` if that is not worth it yet.
    pub fn take(&mut self, now: Duration, tokens: u64) -> Result<(), Option<u64>> {
        if now >= self.until {
            (self.tokens, self.until) = (0, now + PERIOD);
            self.last_demand = std::mem::take(&mut self.demand);
        }
        self.demand += tokens;
        if self.tokens >= tokens {
            self.tokens -= tokens;
            return Ok(());
        }
        // Few at a time, because those that expire are lost to the table.
        let wanted = (self.demand.max(self.last_demand) / 8).max(tokens);
        Err((now >= self.ask_after).then_some(wanted))
    }

    /// Adds tokens that the router has received after it asked for `wanted`, and takes those for the request that needed
    /// them. Returns whether there were enough.
    pub fn add(&mut self, now: Duration, granted: u64, wanted: u64, tokens: u64) -> bool {
        self.tokens += granted;
        if granted < wanted {
            self.ask_after = now + PERIOD / 20;
        }
        let is_enough = self.tokens >= tokens;
        self.tokens -= if is_enough { tokens } else { 0 };
        is_enough
    }
}
