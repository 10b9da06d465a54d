//! Counts the servers or clients that work at the same time. Roles move, so their names say little: after an
//! election, another server accepts the writes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::{Attempt, Ending};

/// Two members may seem to share a role that is passing from one to the other. This many really share it.
const BEYOND_HANDOVER: usize = 3;

/// Fewer attempts may all fail by chance.
const MIN_TRIES: u64 = 3;

/// The successes and failures of one server, client or key.
#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) successes: u64,
    /// For each series of successes without a failure, the time from its first answer to its last call.
    series: Vec<Range<Duration>>,
    has_failed_last: bool,
    worked_before_faults: bool,
    /// Whether an attempt has succeeded that began after the recovery.
    pub(super) has_recovered: bool,
    /// The number of attempts that began after the recovery.
    pub(super) tries: u64,
    /// The number of those attempts that failed or had an unknown outcome. A declined compare-and-set does not count.
    failures: u64,
    /// The end of the latest failed attempt that began after the recovery.
    failed_at: Option<Duration>,
}

impl Record {
    pub(super) fn add(&mut self, attempt: &Attempt, recovered_from: Option<Duration>) {
        let Range { start, end } = attempt.during;
        let counts = recovered_from.is_some_and(|from| start >= from);
        self.tries += u64::from(counts);
        match attempt.ending {
            Ending::Answered => {
                match self.series.last_mut() {
                    Some(series) if !self.has_failed_last => series.end = start,
                    _ => self.series.push(end..start),
                }
                self.successes += 1;
                self.has_failed_last = false;
                self.has_recovered |= counts;
            }
            // The state of the data explains it, so it shows neither that writes work nor that they do not.
            Ending::Declined => {}
            Ending::Failed | Ending::Unknown => {
                self.has_failed_last = true;
                self.failures += u64::from(counts);
                self.failed_at = self.failed_at.max(counts.then_some(end));
            }
        }
    }

    pub(super) fn forget_recovery(&mut self) {
        self.has_recovered = false;
        self.tries = 0;
        self.failures = 0;
        self.failed_at = None;
    }

    /// Returns whether its latest attempt has succeeded.
    pub(super) fn works(&self) -> bool {
        self.successes > 0 && !self.has_failed_last
    }

    /// Returns whether it was tried repeatedly after the recovery, always without success.
    pub(super) fn is_fruitless(&self) -> bool {
        self.tries >= MIN_TRIES && !self.has_recovered
    }

    /// Returns whether it has failed since the recovery, and has not succeeded.
    pub(super) fn is_suspect(&self) -> bool {
        self.failed_at.is_some() && !self.has_recovered
    }

    pub(super) fn is_down(&self) -> bool {
        self.failures >= MIN_TRIES && !self.has_recovered
    }

    pub(super) fn has_failed_since(&self, time: Duration) -> bool {
        self.failed_at >= Some(time)
    }
}

/// The members that were asked for one kind of work.
#[derive(Debug, Default)]
pub(super) struct Census {
    pub(super) members: BTreeMap<String, Record>,
    /// The most members that worked at the same time before the first fault.
    baseline: usize,
    /// Whether some member failed before the first fault, as a follower does.
    has_roles: bool,
    /// The most members that are known to have worked at the same time before the recovery.
    known: usize,
}

/// Fewer members work than before.
pub(super) struct Shortfall {
    /// The members that have worked and no longer do.
    pub(super) names: Vec<String>,
    /// Whether a change of roles cannot explain it.
    pub(super) is_certain: bool,
}

impl Census {
    pub(super) fn take_baseline(&mut self) {
        self.members.values_mut().for_each(|member| member.worked_before_faults = member.works());
        self.has_roles = self.count(|member| member.has_failed_last) > 0;
        let working = self.count(Record::works);
        self.baseline = self.peak().max(if working >= BEYOND_HANDOVER { working } else { 0 });
    }

    fn count(&self, is_counted: impl Fn(&Record) -> bool) -> usize {
        self.members.values().filter(|member| is_counted(member)).count()
    }

    /// Returns the most members that have worked at the same time.
    fn peak(&self) -> usize {
        let worked_at = |member: &Record, time: Duration| {
            let begun = &member.series[..member.series.partition_point(|series| series.start <= time)];
            begun.last().is_some_and(|series| time <= series.end)
        };
        let all = self.members.values().flat_map(|member| &member.series);
        all.map(|series| self.count(|member| worked_at(member, series.start))).max().unwrap_or(0)
    }

    /// Prepares for the count after the recovery. The first fault often comes early, so the storm is evidence too,
    /// except for two members out of more: a deposed leader may still serve along with its successor.
    pub(super) fn begin_recovered(&mut self) {
        self.members.values_mut().for_each(Record::forget_recovery);
        let peak = self.peak();
        self.known =
            self.baseline.max(if peak >= BEYOND_HANDOVER.min(self.members.len()) { peak } else { 0 });
    }

    /// Returns how many members must work. If several do and none has shown a role, one that had not been tried
    /// before the faults makes up for no other.
    fn expected(&self) -> usize {
        let is_uniform = !self.has_roles && self.known.max(self.count(|it| it.has_recovered)) > 1;
        self.known.max(self.count(|it| is_uniform && (it.worked_before_faults || it.has_recovered)))
    }

    /// Returns whether enough members have shown that they work after the recovery.
    pub(super) fn has_recovered(&self) -> bool {
        self.count(|member| member.has_recovered) >= self.expected()
    }

    /// Returns whether a member that is needed has worked, and has only failed since the recovery.
    pub(super) fn has_suspect(&self) -> bool {
        self.count(|it| it.successes > 0 && it.is_suspect()) > 0 && !self.has_recovered()
    }

    /// Compares the members that work with those expected. Only a failure since the time `late` is certain.
    pub(super) fn shortfall(&self, late: Duration) -> Option<Shortfall> {
        let is_up = |member: &Record| member.successes > 0 && !member.is_down();
        let (working, expected) = (self.count(is_up), self.expected());
        if working >= expected {
            return None;
        }
        // If all that worked have stopped together, they may have shared a role that has moved to fewer.
        let has_survivor = self.count(|it| it.worked_before_faults && is_up(it)) > 0;
        let has_loss =
            self.count(|it| it.worked_before_faults && it.is_down() && it.has_failed_since(late)) > 0;
        let lost = self.members.iter().filter(|(_, member)| member.successes > 0 && member.is_down());
        Some(Shortfall {
            names: lost.map(|(name, _)| name.clone()).collect(),
            // If not all have worked at once, there may be several roles, and one member may have taken two.
            is_certain: has_survivor && has_loss && self.known == self.members.len(),
        })
    }
}
