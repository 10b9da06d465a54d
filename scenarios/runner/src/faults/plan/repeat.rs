//! Plans faults like those that another run has recorded, which may have had another seed, program or kernel.
//!
//! Their waits, beginnings and ends keep their order and the times between them. A wait may take more or less time
//! than it did, which moves everything after it.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::NodeId;

use super::StormPlan;
use crate::faults::log::{AppliedFault, AwaitedEvent, FinishedWait, StormPosition, TOLERANCE};
use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{EventPattern, Fault, FaultTargets, PlanStep, Wait};

#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct TimeStretch {
    /// Multiplies their durations and the times between them.
    pub factor: u32,
    /// How far the faults move towards the beginning of the storm, from 0 (least) to 1000 (most).
    pub per_mille: u64,
}

/// Spreads the faults over a longer time. The storm keeps its length, since the story promises nothing about longer
/// ones, so faults that no longer fit may be dropped.
pub(crate) fn stretch(faults: &mut Vec<AppliedFault>, change: TimeStretch, storm: Duration) {
    let factor = change.factor;
    let share = change.per_mille.min(1000) as f64 / 1000.0;
    let first = faults.iter().map(|fault| fault.at).min().unwrap_or_default();
    let last = faults.iter().map(|fault| fault.at).max().unwrap_or_default();
    let span = faults.iter().map(|fault| fault.end.saturating_sub(first)).max().unwrap_or_default() * factor;
    // The clients need some time to write before the first fault.
    let lead = first.min(storm.saturating_sub(span).max(storm / 10)).mul_f64(1.0 - share * share / 5.0);
    // If the stretched faults outlast the storm, this much is cut from their beginning.
    let skipped = ((last - first) * factor).min(span.saturating_sub(storm)).mul_f64(share);
    for fault in faults.iter_mut() {
        // A wait for a number of writes would not stretch, so replace it with its time.
        if factor > 1 {
            fault.forget_progress();
        }
        for time in fault.times_mut() {
            *time = match time.checked_sub(first) {
                Some(since) => lead + (since * factor).saturating_sub(skipped),
                None => lead.saturating_sub(first - *time),
            };
        }
    }
    faults.retain(|fault| skipped.is_zero() || fault.end > lead);
}

/// One entry of the planner's agenda, at its recorded time. `fault` is an index into `RepeatPlanner::faults`.
struct TimedPart {
    at: Duration,
    fault: usize,
    part: FaultPart,
}

/// A stage in repeating a fault. A *position* is a time of the storm, and perhaps a number of acknowledged writes.
enum FaultPart {
    /// Waits for the position at which a recorded wait or fault began.
    Approach(StormPosition),
    /// Maps the recorded leader to the leader of this run.
    MapLeader,
    Await(FinishedWait),
    /// Notes that this position of the recorded run has been reached. Later times count from it.
    Anchor(StormPosition),
    /// Lets the awaited disk change take effect.
    Complete,
    Begin,
    End,
}

#[derive(Default)]
struct RepeatPlanner {
    faults: Vec<AppliedFault>,
    agenda: VecDeque<TimedPart>,
    /// The server of this run for each recorded index.
    servers: Vec<NodeId>,
    /// The indices of the servers that faults have already targeted.
    struck: BTreeSet<usize>,
    /// The groups of faults (`AppliedFault::episode`) for which the leader has already been mapped.
    episodes: BTreeSet<u64>,
    /// Where the recorded run was at the end of the latest wait, and where this run was.
    recorded: StormPosition,
    actual: StormPosition,
}

impl StormPlan {
    /// Replaces the faults of the strategy with those that another run had.
    pub(crate) fn repeat(&mut self, mut faults: Vec<AppliedFault>, servers: &[NodeId]) {
        // A storm with random crash points causes such crashes by itself.
        faults.retain(|fault| !fault.is_at_crash_point || self.script.rates.crash_points.is_empty());
        let agenda = agenda(&faults);
        let planner = RepeatPlanner { faults, agenda, servers: servers.to_vec(), ..RepeatPlanner::default() };
        self.at_points = None;
        self.planners.retain(|other| other.is_periodic());
        self.planners.push(Box::new(planner));
    }
}

/// Splits the faults into their stages, in the order of their times. At equal times the waits come first.
fn agenda(faults: &[AppliedFault]) -> VecDeque<TimedPart> {
    use FaultPart::*;
    let mut waits = Vec::<TimedPart>::new();
    let mut others = Vec::new();
    for (fault, AppliedFault { after, at, until, end, follows_change, .. }) in faults.iter().enumerate() {
        for wait in after.iter().chain(until) {
            // Several faults may share one wait, which must be repeated only once.
            waits.retain(|entry| entry.at != wait.to.at);
            let parts = [Approach(wait.from), MapLeader, Await(wait.clone()), Anchor(wait.to)];
            waits.extend(parts.map(|part| TimedPart { at: wait.to.at, fault, part }));
        }
        let approach = if *follows_change && after.is_some() {
            Complete
        } else {
            Approach(StormPosition { at: *at, writes: None })
        };
        let parts = [approach, MapLeader, Begin];
        others.extend(parts.map(|part| TimedPart { at: *at, fault, part }));
        others.push(TimedPart { at: *end.max(at), fault, part: End });
    }
    waits.extend(others);
    waits.order_by_key(|entry| entry.at);
    waits.into()
}

impl Planner for RepeatPlanner {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        let TimedPart { at, fault: index, part } = self.agenda.pop_front()?;
        let fault = self.faults[index].clone();
        let mut steps = Vec::new();
        match part {
            FaultPart::Approach(position) => {
                steps.push(self.approach(position, &fault, view));
                if fault.is_leader_named && !self.episodes.contains(&fault.episode) {
                    steps.push(PlanStep::FindLeader);
                }
            }
            FaultPart::Complete => steps.push(PlanStep::Complete),
            FaultPart::MapLeader => self.map_leader(&fault, view),
            FaultPart::Await(wait) => steps.extend(self.repeat_wait(wait, view).map(PlanStep::Wait)),
            FaultPart::Anchor(position) => {
                self.recorded = position;
                self.actual = StormPosition { at: view.now, writes: Some(view.writes) };
            }
            FaultPart::Begin => {
                let AppliedFault { kind, shape, divides_clients, command, free_blocks, .. } = fault;
                let (ranking, targets) = (self.nodes(&fault.ranking), self.nodes(&fault.targets));
                let among = ranking.into_iter().map(|node| view.world.name(node)).collect();
                let targets = FaultTargets { among, ..FaultTargets::at(view.world, &targets) };
                let plain = Fault::new(kind, targets, self.time_until(fault.end, view), fault.random);
                let repeated =
                    Fault { label: Some(index), shape, divides_clients, command, free_blocks, ..plain };
                steps.push(PlanStep::Begin(repeated));
            }
            FaultPart::End => steps = vec![PlanStep::Sleep(self.time_until(at, view)), PlanStep::End(index)],
        }
        Some(steps)
    }
}

impl RepeatPlanner {
    /// Translates a time of the recorded run into one of this run.
    fn time_of(&self, recorded: Duration) -> Duration {
        self.actual.at + recorded.saturating_sub(self.recorded.at)
    }

    fn time_until(&self, recorded: Duration, view: &StormView<'_>) -> Duration {
        self.time_of(recorded).saturating_sub(view.now)
    }

    fn nodes(&self, recorded: &[usize]) -> Vec<NodeId> {
        recorded.iter().filter_map(|index| self.servers.get(*index).copied()).collect()
    }

    /// Returns the step that waits for the writes that are missing until `position`, or else for its time.
    fn approach(&self, position: StormPosition, fault: &AppliedFault, view: &StormView<'_>) -> PlanStep {
        let writes_at = |position: StormPosition| position.writes.unwrap_or_default();
        let further = writes_at(position).saturating_sub(writes_at(self.recorded));
        if further > 0 {
            let missing = writes_at(self.actual).saturating_add(further).saturating_sub(view.writes);
            PlanStep::Wait(Wait { writes: Some(missing), ..Wait::for_time((view.now + view.left) / 5) })
        } else if fault.after.is_some() {
            // Unlike `Until`, `Sleep` keeps the latest event as the fault's trigger.
            PlanStep::Sleep(self.time_until(position.at, view))
        } else {
            PlanStep::Until(self.time_of(position.at))
        }
    }

    /// Returns `None` if the recorded wait was only for writes, which `approach` has awaited.
    fn repeat_wait(&self, recorded: FinishedWait, view: &StormView<'_>) -> Option<Wait> {
        let FinishedWait { from, event, to } = recorded;
        let took = to.at.saturating_sub(from.at);
        if let Some(AwaitedEvent { server, like }) = event {
            let like = if let EventPattern::Shape(shape) = like { EventPattern::Like(shape) } else { like };
            let targets = FaultTargets::at(view.world, &self.nodes(&[server]));
            return Some(Wait::for_event(like, targets, took + TOLERANCE));
        }
        let is_only_for_writes = from.writes.is_some() && from == to;
        (!is_only_for_writes).then(|| Wait::for_time(self.time_until(to.at, view).min(took)))
    }

    /// Maps the recorded leader to the current one, at the first fault of an episode. A server that already had
    /// a fault is not remapped, since the failure may depend on its state, unless the fault targets the leader.
    fn map_leader(&mut self, fault: &AppliedFault, view: &StormView<'_>) {
        if self.episodes.insert(fault.episode)
            && let Some(recorded) = fault.leader.filter(|index| *index < self.servers.len())
            && let Some(leader) = view.leader(&view.topology.possible_leaders(view.world))
            && let Some(present) = self.servers.iter().position(|server| *server == leader)
            && view.topology.are_replicas(self.servers[recorded], leader)
            && (fault.targets.contains(&recorded) || self.struck.is_disjoint(&[recorded, present].into()))
        {
            self.servers.swap(recorded, present);
        }
        self.struck.extend(&fault.targets);
    }
}
