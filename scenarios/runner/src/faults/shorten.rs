//! Edits recorded storms for `shrink`: the length and the rates in their [`Script`], which replays a storm, and the
//! times of their [`AppliedFault`]s, which repeat its faults in another run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::log::AppliedFault;
use super::planner::Planner;
use super::step::{Script, StormLength};
use crate::weather::{FaultPlan, Kind};

impl Script {
    /// Returns the length that the storm had before it was shrunk.
    pub fn planned_length(&self) -> Duration {
        self.shortened_from.map_or(self.lasts, |length| length.lasts)
    }

    /// Ends the storm at this time, but never later than planned. The run does not change before that time.
    pub fn end_at(&mut self, time: Duration) {
        self.shortened_from.get_or_insert(StormLength { lasts: self.lasts, is_own: self.has_own_length });
        self.has_own_length = true;
        self.edit(|script| script.lasts = time.min(script.planned_length()));
    }

    pub fn restore_length(&mut self) {
        if let Some(StormLength { lasts, is_own }) = self.shortened_from.take() {
            self.has_own_length = is_own;
            self.edit(|script| script.lasts = lasts);
        }
    }

    /// Calls `keeps` once for each fault rate and once for all periodic faults, and removes them if it returns false.
    pub fn retain_background(&mut self, mut keeps: impl FnMut() -> bool) {
        self.edit(|Script { rates, .. }| {
            if rates.link.is_some() && !keeps() {
                rates.link = None;
            }
            rates.stragglers.take_if(|_| !keeps());
            rates.disks.retain(|_| keeps());
            rates.recoveries.retain(|_| keeps());
            rates.crash_points.retain(|_| keeps());
        });
        if !keeps() {
            self.tracks.retain(|track| !track.is_periodic());
            self.description = self.lines_without_periodic_faults();
        }
    }

    /// Removes the faults of one kind that occur at a rate. Returns whether there were any.
    pub fn remove_background(&mut self, kind: crate::weather::Kind) -> bool {
        let before = self.rates.clone();
        self.edit(|Script { rates, .. }| {
            rates.disks.retain(|rate| rate.kind != kind);
            rates.recoveries.retain(|rate| rate.kind != kind);
            rates.crash_points.iter_mut().for_each(|point| point.power &= point.kind() != kind);
        });
        self.rates != before
    }

    /// Returns whether it has crashes at a share of all syncs, which only findings of earlier formats do.
    pub fn samples_syncs(&self) -> bool {
        self.rates.crash_points.iter().any(|crashes| crashes.point == stormglass_sim::CrashPoint::Synced)
    }

    /// Removes all crashes at a rate.
    pub fn remove_crash_points(&mut self) {
        self.edit(|script| script.rates.crash_points.clear());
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
        // The first line is the length. The others that were not about rates describe periodic faults.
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
pub struct MaxIntervals {
    pub before_first: Duration,
    pub between_faults: Duration,
    pub during_faults: Duration,
    /// The factor that lengthens the intervals during faults after they are capped. One long fault can replace several.
    pub stretch: u32,
    /// What is added to the timeout of each wait for an event, which may come later in a changed run.
    pub extra_timeout: Duration,
}

/// Moves faults to earlier times, in the same order. The number of writes in a wait scales with the wait's duration.
pub fn close_gaps(faults: &mut [AppliedFault], gaps: MaxIntervals) {
    let times: BTreeSet<_> = faults.iter_mut().flat_map(AppliedFault::times_mut).map(|time| *time).collect();
    let waits: Vec<_> = faults.iter().flat_map(|fault| fault.after.iter().chain(&fault.until)).collect();
    // The new time of each old one.
    let mut moved = BTreeMap::new();
    let [mut old_previous, mut new_previous] = [Duration::ZERO; 2];
    for time in times {
        let interval = time - old_previous;
        new_previous += if old_previous.is_zero() {
            interval.min(gaps.before_first)
        } else if faults.iter().any(|fault| fault.at < time && time <= fault.end) {
            interval.min(gaps.during_faults) * gaps.stretch
        } else {
            interval.min(gaps.between_faults)
        };
        if waits.iter().any(|wait| wait.event.is_some() && wait.from.at < time && wait.to.at == time) {
            new_previous += gaps.extra_timeout;
        }
        moved.insert(time, new_previous);
        old_previous = time;
    }
    let positions = waits.iter().flat_map(|wait| [wait.from, wait.to]);
    let write_times = positions.filter_map(|position| Some((position.writes?, position.at))).collect();
    let writes = scaled_writes(&write_times, &moved);
    for fault in faults {
        for time in fault.times_mut() {
            *time = moved[time];
        }
        for wait in fault.after.iter_mut().chain(&mut fault.until) {
            wait.from.writes = wait.from.writes.map(|count| writes[&count]);
            wait.to.writes = wait.to.writes.map(|count| writes[&count]);
        }
    }
}

/// Returns the new value of each count of writes, given the time of each count and where that has moved.
fn scaled_writes(
    times: &BTreeMap<u64, Duration>,
    moved: &BTreeMap<Duration, Duration>,
) -> BTreeMap<u64, u64> {
    let mut scaled = BTreeMap::new();
    // The previous count and its time, before and after the move.
    let (mut old_count, mut old_at) = (0, Duration::ZERO);
    let (mut new_count, mut new_at) = (0, Duration::ZERO);
    for (&count, &at) in times {
        let (old_interval, new_interval) = (at.abs_diff(old_at), moved[&at].abs_diff(new_at));
        let factor = if at == old_at { 1.0 } else { new_interval.div_duration_f64(old_interval) };
        new_count += ((count - old_count) as f64 * factor).ceil() as u64;
        scaled.insert(count, new_count);
        (old_count, old_at, new_at) = (count, at, moved[&at]);
    }
    scaled
}

/// Extends each fault until `gap` before the next one on its server. The faults that were
/// removed in between may only have kept that server behind. Returns whether any fault has grown.
pub fn extend_to_next_fault(faults: &mut [AppliedFault], gap: Duration) -> bool {
    let mut has_grown = false;
    let mut rest = faults;
    while let [fault, later @ ..] = rest {
        let shares_target = |other: &&AppliedFault| other.targets.iter().any(|at| fault.targets.contains(at));
        let next_start = later.iter().find(shares_target).map_or(Duration::ZERO, |next| next.at);
        if next_start > fault.end + gap && !fault.kind.is_instant() {
            fault.end = next_start - gap;
            fault.until = None;
            has_grown = true;
        }
        rest = later;
    }
    has_grown
}

/// Makes faults depend less on luck. They begin at fixed times instead of at events, only the first one looks up the
/// leader, and all begin `margin` later except for disk faults, which thus get a head start.
pub fn fix_times(faults: &mut [AppliedFault], margin: Duration) {
    for (index, fault) in faults.iter_mut().enumerate() {
        fault.after = None;
        fault.until = None;
        if index > 0 {
            fault.leader = None;
        }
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
            follows_change: false,
            free_blocks: 0,
        }
    }

    #[test]
    fn a_fault_grows_until_shortly_before_the_next_one_on_its_server() {
        let mut faults = [crash(0, 1), crash(1, 4), crash(0, 9)];
        assert!(extend_to_next_fault(&mut faults, SECOND));
        assert!(!extend_to_next_fault(&mut faults, SECOND));
        assert_eq!(faults.map(|it| it.end.as_secs()), [8, 5, 10]);
    }
}
