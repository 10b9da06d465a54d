//! Plans faults like those that another run has recorded, which may have had another seed, program or kernel.
//!
//! Their waits, beginnings and ends keep their order and the times between them. A wait may take more or less time
//! than it did, which moves everything after it.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::NodeId;

use super::StormPlan;
use crate::faults::log::{AppliedFault, FinishedWait, StormPosition, TOLERANCE};
use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{EventPattern, Fault, FaultTargets, PlanStep, Wait};

/// A change of the times of faults.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub(crate) struct TimeStretch {
    /// Multiplies their durations and the times between them.
    pub(crate) factor: u32,
    /// How far the faults move towards the beginning of the storm, from 0 (least) to 1000 (most).
    pub(crate) per_mille: u64,
}

/// Spreads the faults over a longer time. The storm keeps its length, since the story promises nothing about longer
/// ones, so faults that no longer fit may be dropped.
pub(crate) fn stretch(
    faults: &mut Vec<AppliedFault>,
    TimeStretch { factor, per_mille }: TimeStretch,
    storm: Duration,
) {
    let share = per_mille.min(1000) as f64 / 1000.0;
    let first = faults.iter().map(|it| it.at).min().unwrap_or_default();
    let last = faults.iter().map(|it| it.at).max().unwrap_or_default();
    let span = faults.iter().map(|it| it.end.saturating_sub(first)).max().unwrap_or_default() * factor;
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
    faults.retain(|it| skipped.is_zero() || it.end > lead);
}

/// One stage in repeating a fault, at its recorded time. `fault` is an index into `RepeatPlanner::faults`.
struct TimedPart {
    at: Duration,
    fault: usize,
    part: FaultPart,
}

enum FaultPart {
    /// Waits for the time or the number of writes at which a recorded wait or fault began.
    Approach(StormPosition),
    /// Maps the recorded leader to the leader of this run.
    Align,
    Await(FinishedWait),
    /// Notes that this position of the recorded run has been reached.
    Anchor(StormPosition),
    Begin,
    End,
}

#[derive(Default)]
struct RepeatPlanner {
    faults: Vec<AppliedFault>,
    entries: VecDeque<TimedPart>,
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
        faults.retain(|it| !it.is_at_crash_point || self.script.rates.crash_points.is_empty());
        let (mut waits, mut others) = (Vec::<TimedPart>::new(), Vec::new());
        for (fault, AppliedFault { after, at, until, end, .. }) in faults.iter().enumerate() {
            for wait in after.iter().chain(until) {
                // Several faults may share one wait, which must be repeated only once.
                waits.retain(|entry| entry.at != wait.to.at);
                let parts = [
                    FaultPart::Approach(wait.from),
                    FaultPart::Align,
                    FaultPart::Await(wait.clone()),
                    FaultPart::Anchor(wait.to),
                ];
                waits.extend(parts.map(|part| TimedPart { at: wait.to.at, fault, part }));
            }
            let position = StormPosition { at: *at, writes: None };
            let parts = [FaultPart::Approach(position), FaultPart::Align, FaultPart::Begin];
            others.extend(parts.map(|part| TimedPart { at: *at, fault, part }));
            others.push(TimedPart { at: *end.max(at), fault, part: FaultPart::End });
        }
        waits.extend(others);
        waits.order_by_key(|entry| entry.at);
        self.planners.retain(|planner| planner.is_periodic());
        self.planners.push(Box::new(RepeatPlanner {
            faults,
            entries: waits.into(),
            servers: servers.to_vec(),
            ..RepeatPlanner::default()
        }));
    }
}

impl Planner for RepeatPlanner {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        let TimedPart { at, fault: index, part } = self.entries.pop_front()?;
        let fault = self.faults[index].clone();
        let time_of = |at: Duration| self.actual.at + at.saturating_sub(self.recorded.at);
        let time_until = |at| time_of(at).saturating_sub(view.now);
        let nodes =
            |all: &[usize]| Vec::from_iter(all.iter().filter_map(|at| self.servers.get(*at).copied()));
        let mut steps = Vec::new();
        match part {
            FaultPart::Approach(position) => {
                let count = |position: StormPosition| position.writes.unwrap_or_default();
                // Wait for the missing writes, or else for the time. Unlike `Until`, `Sleep` keeps the latest event as
                // the fault's trigger.
                steps.push(match count(position).saturating_sub(count(self.recorded)) {
                    0 if fault.after.is_some() => PlanStep::Sleep(time_until(position.at)),
                    0 => PlanStep::Until(time_of(position.at)),
                    more => {
                        let writes =
                            Some(count(self.actual).saturating_add(more).saturating_sub(view.writes));
                        PlanStep::Wait(Wait {
                            writes,
                            timeout: (view.now + view.left) / 5,
                            ..Wait::default()
                        })
                    }
                });
                steps.extend(
                    (fault.is_leader_named && !self.episodes.contains(&fault.episode))
                        .then_some(PlanStep::FindLeader),
                );
            }
            FaultPart::Align => self.align(&fault, view),
            FaultPart::Await(FinishedWait { from, event: Some(awaited), to }) => {
                steps.push(PlanStep::Wait(Wait {
                    writes: None,
                    targets: FaultTargets::at(view.world, &nodes(&[awaited.server])),
                    event: Some(if let EventPattern::Shape(shape) = awaited.like {
                        EventPattern::Like(shape)
                    } else {
                        awaited.like
                    }),
                    timeout: to.at.saturating_sub(from.at) + TOLERANCE,
                }))
            }
            // The wait was only for writes, which `Approach` has awaited.
            FaultPart::Await(FinishedWait { from, to, .. }) if from.writes.is_some() && from == to => {}
            FaultPart::Await(FinishedWait { from, to, .. }) => {
                let timeout = time_until(to.at).min(to.at.saturating_sub(from.at));
                steps.push(PlanStep::Wait(Wait { timeout, ..Wait::default() }));
            }
            FaultPart::Anchor(position) => {
                self.recorded = position;
                self.actual = StormPosition { at: view.now, writes: Some(view.writes) };
            }
            FaultPart::Begin => {
                let AppliedFault { kind, shape, divides_clients, command, .. } = fault;
                let among = nodes(&fault.ranking).into_iter().map(|node| view.world.name(node)).collect();
                let targets = FaultTargets { among, ..FaultTargets::at(view.world, &nodes(&fault.targets)) };
                let plain = Fault::new(kind, targets, time_until(fault.end), fault.random);
                steps.push(PlanStep::Begin(Fault {
                    label: Some(index),
                    shape,
                    divides_clients,
                    command,
                    ..plain
                }));
            }
            FaultPart::End => steps = vec![PlanStep::Sleep(time_until(at)), PlanStep::End(index)],
        }
        Some(steps)
    }
}

impl RepeatPlanner {
    /// Maps the recorded leader to the current one, at the first fault of an episode. A server that already had
    /// a fault is not remapped, since the failure may depend on its state, unless the fault targets the leader.
    fn align(&mut self, fault: &AppliedFault, view: &StormView<'_>) {
        if self.episodes.insert(fault.episode)
            && let Some(recorded) = fault.leader.filter(|it| *it < self.servers.len())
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
