//! The observer's memory of groups, controllers and clerks.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::RangeInclusive;

use rustc_hash::FxHasher;
use stormglass_base::probe::{self, Violation};

use super::observation::Observation;
use super::operations::{Op, Outcome};
use crate::message::{Config, Gid, Num, RequestId, Shard, Version};
use crate::protocol::{Effect, PutError};

/// Counts of events, by which a story checks that it has tested what it claims to test.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Executed writes.
    pub wrote: u64,
    /// Installed shards.
    pub installed: u64,
    /// Received parts of shards that consisted of several.
    pub parts: u64,
    /// Deleted shards.
    pub deleted: u64,
    /// Configurations that took effect.
    pub configs: u64,
    /// Requests and steps that changed nothing.
    pub refused: u64,
    /// Puts that returned [`PutError::Maybe`].
    pub maybe: u64,
    /// Refused requests to change the configuration.
    pub objections: u64,
    /// Leases taken from a controller that had not released them.
    pub successions: u64,
}

/// What a group has of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Nothing, or no longer anything.
    Absent,
    /// The content. The group serves the shard.
    Serving,
    /// The content, until another group has it.
    Frozen,
}

/// The state of a shard in a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    /// The latest configuration for which the shard has moved here.
    pub num: Num,
    /// What the group has of the shard.
    pub phase: Phase,
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Held { num, phase } = self;
        match phase {
            Phase::Absent if *num == 0 => f.write_str("it never had the shard"),
            Phase::Absent => write!(f, "it gave the shard away in configuration {num}"),
            Phase::Serving => write!(f, "it has served the shard since configuration {num}"),
            Phase::Frozen => write!(f, "it froze the shard in configuration {num}"),
        }
    }
}

/// The latest freeze of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frozen {
    /// The group that froze the shard.
    pub gid: Gid,
    /// The configuration for which the shard was frozen.
    pub num: Num,
    /// The hash of the content.
    pub digest: u64,
}

/// The observer's memory.
#[derive(Debug, Default)]
pub struct Ghost {
    applied: BTreeMap<(Gid, u64), u64>,
    snapshots: BTreeMap<(Gid, u64), u64>,
    held: BTreeMap<(Shard, Gid), Held>,
    arrived: BTreeMap<(Shard, Gid), (Num, u64)>,
    frozen: BTreeMap<Shard, Frozen>,
    installed: BTreeSet<(Shard, Num)>,
    born: BTreeSet<Shard>,
    versions: BTreeMap<String, Version>,
    executed: BTreeSet<RequestId>,
    refused: BTreeSet<RequestId>,
    decreed: BTreeMap<RequestId, Num>,
    objected: BTreeSet<RequestId>,
    configs: BTreeMap<Num, Config>,
    current: Num,
    lease: Option<u64>,
    adopted: BTreeMap<Gid, Num>,
    counts: Counts,
}

impl Ghost {
    /// Returns the hash of what the command at this index did when it was first applied.
    pub fn executed_as(&self, gid: Gid, index: u64) -> Option<u64> {
        self.applied.get(&(gid, index)).copied()
    }

    /// Returns the hash of the group's state after this entry, if a server has taken or restored a snapshot
    /// there.
    pub fn snapshot(&self, gid: Gid, index: u64) -> Option<u64> {
        self.snapshots.get(&(gid, index)).copied()
    }

    /// Returns the state of a shard in a group.
    pub fn held(&self, shard: Shard, gid: Gid) -> Held {
        self.held.get(&(shard, gid)).copied().unwrap_or(Held { num: 0, phase: Phase::Absent })
    }

    /// Returns how many bytes of a shard a group has received for a configuration, or `None` if it has
    /// received parts for a later one.
    pub fn arrived(&self, shard: Shard, gid: Gid, num: Num) -> Option<u64> {
        match self.arrived.get(&(shard, gid)) {
            Some((later, _)) if *later > num => None,
            Some((same, until)) if *same == num => Some(*until),
            _ => Some(0),
        }
    }

    /// Returns the group that serves a shard.
    pub fn serving(&self, shard: Shard) -> Option<Gid> {
        let mut groups = self.held.range((shard, 0)..=(shard, Gid::MAX));
        groups.find(|(_, held)| held.phase == Phase::Serving).map(|((_, gid), _)| *gid)
    }

    /// Returns the latest freeze of a shard.
    pub fn frozen(&self, shard: Shard) -> Option<Frozen> {
        self.frozen.get(&shard).copied()
    }

    /// Returns whether a shard was installed for this configuration.
    pub fn was_installed(&self, shard: Shard, num: Num) -> bool {
        self.installed.contains(&(shard, num))
    }

    /// Returns whether a group has created this shard.
    pub fn was_born(&self, shard: Shard) -> bool {
        self.born.contains(&shard)
    }

    /// Returns the latest version of a key.
    pub fn version(&self, key: &str) -> Version {
        self.versions.get(key).copied().unwrap_or(0)
    }

    /// Returns whether this write was executed.
    pub fn was_executed(&self, by: RequestId) -> bool {
        self.executed.contains(&by)
    }

    /// Returns the first of these requests of a clerk that was executed.
    pub fn executed_of(&self, clerk: u64, numbers: &RangeInclusive<u64>) -> Option<RequestId> {
        let stamp = |number: &u64| RequestId { clerk, number: *number };
        self.executed.range(stamp(numbers.start())..=stamp(numbers.end())).next().copied()
    }

    /// Returns whether a client was told that this write was not executed.
    pub fn was_refused(&self, by: RequestId) -> bool {
        self.refused.contains(&by)
    }

    /// Returns the number of the configuration that this request has created.
    pub fn decreed(&self, by: RequestId) -> Option<Num> {
        self.decreed.get(&by).copied()
    }

    /// Returns whether a client was told that this request changes nothing.
    pub fn was_objected_to(&self, by: RequestId) -> bool {
        self.objected.contains(&by)
    }

    /// Returns the configuration with this number.
    pub fn config(&self, num: Num) -> Option<&Config> {
        self.configs.get(&num)
    }

    /// Returns the number of the current configuration: the one that was stored as current, or the latest one
    /// of the replicated controller.
    pub fn current(&self) -> Num {
        self.current
    }

    /// Returns the holder of the stored lease.
    pub fn lease(&self) -> Option<u64> {
        self.lease
    }

    /// Returns the configuration that a group adopted last.
    pub fn adopted(&self, gid: Gid) -> Num {
        self.adopted.get(&gid).copied().unwrap_or(0)
    }

    /// Returns the counts of events.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    fn remember(&mut self, seen: Observation) {
        match seen {
            Observation::Founded { gid, shards } => {
                for shard in 0..shards {
                    if self.born.insert(shard) {
                        self.hold(shard, gid, 1, Phase::Serving);
                    }
                }
            }
            Observation::Applied { gid, index, seen } => {
                self.applied.insert((gid, index), digest(&seen));
            }
            Observation::Snapshot { gid, index, digest } => {
                self.snapshots.entry((gid, index)).or_insert(digest);
            }
            Observation::Step { gid, seen } => self.remember_step(gid, seen),
            Observation::Configured { by, config, .. } => {
                self.decreed.insert(by, config.num);
                self.current = self.current.max(config.num);
                self.counts.configs = self.current;
                self.configs.insert(config.num, config);
            }
            Observation::Stored { current, config } => {
                if current {
                    self.current = config.num;
                    self.counts.configs += 1;
                }
                self.configs.insert(config.num, config);
            }
            Observation::Refused { clerk, numbers } => {
                self.refused.extend(numbers.map(|number| RequestId { clerk, number }));
            }
            Observation::Decreed { by, told: Err(_), .. } => {
                self.counts.objections += 1;
                self.objected.insert(by);
            }
            Observation::Decreed { .. } | Observation::Queried { .. } | Observation::Works { .. } => {}
            Observation::Leased { holder } => {
                let before = std::mem::replace(&mut self.lease, holder);
                self.counts.successions +=
                    u64::from(holder.is_some() && before.is_some() && before != holder);
            }
            Observation::Returned { outcome, .. } => {
                self.counts.maybe += u64::from(outcome == Outcome::Put(Err(PutError::Maybe)));
            }
        }
    }

    fn remember_step(&mut self, gid: Gid, seen: Effect) {
        match seen {
            Effect::Wrote { key, version, by, .. } => {
                self.counts.wrote += 1;
                self.versions.insert(key, version);
                self.executed.insert(by);
            }
            Effect::Looked { .. } => {}
            Effect::Nothing => self.counts.refused += 1,
            Effect::Born { shard, num } => {
                self.born.insert(shard);
                self.hold(shard, gid, num, Phase::Serving);
            }
            Effect::Froze { shard, num, digest } => {
                self.frozen.insert(shard, Frozen { gid, num, digest });
                self.hold(shard, gid, num, Phase::Frozen);
            }
            Effect::Took { shard, num, until, .. } => {
                self.counts.parts += 1;
                self.arrived.insert((shard, gid), (num, until));
            }
            Effect::Installed { shard, num, .. } => {
                self.counts.installed += 1;
                self.installed.insert((shard, num));
                self.hold(shard, gid, num, Phase::Serving);
            }
            Effect::Deleted { shard, num } => {
                self.counts.deleted += 1;
                self.hold(shard, gid, num, Phase::Absent);
            }
            Effect::Adopted { num } => _ = self.adopted.insert(gid, num),
        }
    }

    fn hold(&mut self, shard: Shard, gid: Gid, num: Num, phase: Phase) {
        self.held.insert((shard, gid), Held { num, phase });
    }
}

/// Returns a hash of what a command did.
pub(super) fn digest(seen: &[Effect]) -> u64 {
    let mut hasher = FxHasher::default();
    seen.hash(&mut hasher);
    hasher.finish()
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Outcome;

    const PROPERTIES: &'static [(&'static str, probe::Property<Ghost>)] = &super::ALL;

    fn observe(&mut self, seen: Observation) -> Result<(), Violation> {
        let (gid, steps) = match &seen {
            Observation::Applied { gid, index, seen } if self.executed_as(*gid, *index).is_none() => {
                (*gid, seen.clone())
            }
            _ => (0, Vec::new()),
        };
        let mut result = self.check(&seen);
        self.record(seen);
        for seen in steps {
            let step = Observation::Step { gid, seen };
            result = result.and(self.check(&step));
            self.record(step);
        }
        result
    }

    fn record(&mut self, seen: Observation) {
        self.remember(seen);
    }

    fn returned(op: &Op, outcome: &Outcome) -> Observation {
        Observation::Returned { op: op.clone(), outcome: outcome.clone() }
    }

    fn describe(op: &Op, outcome: Option<&Outcome>) -> String {
        super::history::describe(op, outcome)
    }
}
