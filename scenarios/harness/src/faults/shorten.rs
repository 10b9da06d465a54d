//! Edits recorded storms for `shrink`: their length, their rates, and the times of their faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::log::{AppliedFault, StormPosition};
use super::planner::Planner;
use super::step::{Script, StormLength};
use crate::weather::{FaultPlan, Kind};

impl Script {
    /// Returns the length that the storm had before it was shrunk.
    pub(crate) fn planned_length(&self) -> Duration {
        self.shortened_from.map_or(self.lasts, |it| it.lasts)
    }

    /// Ends the storm at this time, but never later than planned. The run does not change before that time.
    pub(crate) fn end_at(&mut self, time: Duration) {
        self.shortened_from.get_or_insert(StormLength { lasts: self.lasts, is_own: self.has_own_length });
        self.has_own_length = true;
        self.edit(|script| script.lasts = time.min(script.planned_length()));
    }

    pub(crate) fn restore_length(&mut self) {
        if let Some(StormLength { lasts, is_own }) = self.shortened_from.take() {
            self.has_own_length = is_own;
            self.edit(|script| script.lasts = lasts);
        }
    }

    /// Calls `keeps` once for each fault rate and once for all periodic faults, and removes them if it returns false.
    pub(crate) fn retain_background(&mut self, mut keeps: impl FnMut() -> bool) {
        self.edit(|Script { rates, .. }| {
            rates.link.take_if(|_| !keeps());
            rates.disks.retain(|_| keeps());
            rates.crash_points.retain(|_| keeps());
        });
        if !keeps() {
            self.tracks.retain(|track| !track.is_periodic());
            self.description = self.lines_without_periodic_faults();
        }
    }

    /// Removes the loss of a lossy network, for a run that no longer has that condition.
    pub(crate) fn remove_lasting_loss(&mut self) {
        if self.rates.link == Some(crate::weather::lossy_link()) {
            self.edit(|script| script.rates.link = None);
        }
    }

    /// Changes the length or the rates, and keeps the description true.
    fn edit(&mut self, change: impl FnOnce(&mut Script)) {
        let outdated = self.lines_without_periodic_faults();
        change(self);
        let periodic_faults =
            self.description.iter().skip(1).filter(|line| !outdated.contains(line)).cloned();
        self.description = self.lines_without_periodic_faults().into_iter().chain(periodic_faults).collect();
    }

    fn lines_without_periodic_faults(&self) -> Vec<String> {
        FaultPlan { rates: self.rates.clone(), ..FaultPlan::calm(self.lasts) }.lines()
    }
}

/// The longest intervals between the moments at which faults begin or end.
#[derive(Clone, Copy)]
pub(crate) struct MaxIntervals {
    pub(crate) before_first: Duration,
    pub(crate) between_faults: Duration,
    pub(crate) during_faults: Duration,
    /// The factor that lengthens the intervals during faults after they are capped. One long fault can replace several.
    pub(crate) stretch: u32,
    /// What is added to the timeout of each wait for an event, which may come later in a changed run.
    pub(crate) extra_timeout: Duration,
}

/// Moves faults to earlier times, in the same order. The number of writes in a wait scales with the wait's duration.
pub(crate) fn close_gaps(faults: &mut [AppliedFault], gaps: MaxIntervals) {
    let times = BTreeSet::from_iter(faults.iter_mut().flat_map(AppliedFault::times_mut).map(|time| *time));
    let waits = Vec::from_iter(faults.iter().flat_map(|it| it.after.iter().chain(&it.until)));
    let mut moved = BTreeMap::<Duration, Duration>::new();
    for time in times {
        // The previous moment, before and after it was moved.
        let (old, new) = moved.last_key_value().map(|(old, new)| (*old, *new)).unwrap_or_default();
        let length = time - old;
        let length = match faults.iter().any(|it| it.at < time && time <= it.end) {
            _ if old.is_zero() => length.min(gaps.before_first),
            true => length.min(gaps.during_faults) * gaps.stretch,
            false => length.min(gaps.between_faults),
        };
        let is_awaited = waits.iter().any(|it| it.event.is_some() && it.from.at < time && it.to.at == time);
        moved.insert(time, new + length + gaps.extra_timeout * u32::from(is_awaited));
    }
    let counts = waits.iter().flat_map(|it| [it.from, it.to]).filter_map(|it| Some((it.writes?, it.at)));
    let writes = scaled_writes(&counts.collect(), &moved);
    for fault in faults {
        fault.times_mut().for_each(|time| *time = moved[time]);
        for wait in fault.after.iter_mut().chain(&mut fault.until) {
            wait.from.writes.iter_mut().chain(&mut wait.to.writes).for_each(|count| *count = writes[count]);
        }
    }
}

/// Returns the new value of each count of writes, given the time of each count and where that has moved.
fn scaled_writes(
    times: &BTreeMap<u64, Duration>,
    moved: &BTreeMap<Duration, Duration>,
) -> BTreeMap<u64, u64> {
    let mut scaled = BTreeMap::new();
    let [mut old, mut new] = [StormPosition::default(); 2];
    for (&count, &at) in times {
        let share = if at == old.at {
            1.0
        } else {
            moved[&at].abs_diff(new.at).div_duration_f64(at.abs_diff(old.at))
        };
        let more = (count - old.writes.unwrap_or(0)) as f64 * share;
        let writes = new.writes.unwrap_or(0) + more.ceil() as u64;
        scaled.insert(count, writes);
        old = StormPosition { at, writes: Some(count) };
        new = StormPosition { at: moved[&at], writes: Some(writes) };
    }
    scaled
}

/// Extends each fault until `gap` before the next one on its server. The faults that were
/// removed in between may only have kept that server behind. Returns whether any fault has grown.
pub(crate) fn bridge(faults: &mut [AppliedFault], gap: Duration) -> bool {
    let mut has_grown = false;
    let mut rest = faults;
    while let [fault, later @ ..] = rest {
        let next = later.iter().find(|it| it.targets.iter().any(|target| fault.targets.contains(target)));
        if let Some(next) = next.filter(|it| it.at > fault.end + gap && !fault.kind.is_instant()) {
            fault.end = next.at - gap;
            fault.until = None;
            has_grown = true;
        }
        rest = later;
    }
    has_grown
}

/// Makes faults depend less on luck. They begin at fixed times instead of at events, only the first one looks up the
/// leader, and all begin `margin` later except for disk faults, which thus get a head start.
pub(crate) fn widen(faults: &mut [AppliedFault], margin: Duration) {
    for (index, fault) in faults.iter_mut().enumerate() {
        fault.after = None;
        fault.until = None;
        fault.leader.take_if(|_| index > 0);
        fault.end += margin;
        if !matches!(fault.kind, Kind::WriteErrors | Kind::SyncErrors | Kind::Stalls | Kind::FullDisks) {
            fault.at += margin;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::weather::PartitionShape;

    const SECOND: Duration = Duration::from_secs(1);

    fn crash(server: usize, at: u32) -> AppliedFault {
        AppliedFault {
            storm: 0,
            kind: Kind::Crashes,
            after: None,
            at: SECOND * at,
            until: None,
            end: SECOND * (at + 1),
            targets: vec![server],
            ranking: Vec::new(),
            leader: None,
            is_leader_named: false,
            episode: 0,
            random: 0,
            shape: PartitionShape::default(),
            divides_clients: false,
            command: None,
            is_at_crash_point: false,
        }
    }

    #[test]
    fn a_fault_grows_until_shortly_before_the_next_one_on_its_server() {
        let mut faults = [crash(0, 1), crash(1, 4), crash(0, 9)];
        assert!(bridge(&mut faults, SECOND));
        assert!(!bridge(&mut faults, SECOND));
        assert_eq!(faults.map(|it| it.end.as_secs()), [8, 5, 10]);
    }
}
