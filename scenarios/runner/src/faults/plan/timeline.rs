//! The planner for faults whose times are known in advance: it turns them into steps for the injector.

use std::collections::VecDeque;
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::World;

use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{
    EventPattern, Fault, FaultOrigin, FaultTargets, NodeSelector, PlanStep, ServerOrder, Wait,
};
use crate::support::RandomStream;
use crate::weather::{Kind, Strike, Target};

/// The longest time that a fault waits for its target to sync or to send a message.
const MOMENT_TIMEOUT: Duration = Duration::from_millis(400);

/// The longest time that a fixed sequence waits for a log line.
const LINE_TIMEOUT: Duration = Duration::from_secs(60);

/// A fault with its time in the storm.
#[derive(Clone)]
pub(crate) struct TimedFault {
    pub(super) at: Duration,
    pub(super) fault: Fault,
    /// A text that must be printed first, or an action of the target that the fault briefly waits for.
    pub(super) awaits: Option<EventPattern>,
    /// The time between that event and the fault.
    pub(super) delay: Duration,
}

impl TimedFault {
    pub(super) fn new(at: Duration, fault: Fault) -> Self {
        Self { at, fault, awaits: None, delay: Duration::ZERO }
    }

    pub(super) fn awaiting(self, event: EventPattern) -> Self {
        // Four in five faults give the server time to finish a broadcast. The rest interrupt it.
        let is_patient = event == EventPattern::Send && !self.fault.random.is_multiple_of(5);
        Self { awaits: Some(event), delay: Duration::from_micros(if is_patient { 300 } else { 0 }), ..self }
    }

    /// Converts a fault that the story has listed.
    pub(crate) fn fixed(world: World, strike: Strike) -> Self {
        use Kind::*;
        let Strike { kind, at, lasts, targets, others, command, line, delay, shape, variant, setting } =
            strike;
        let selector = |target| match target {
            Target::Node(node) => NodeSelector::Node(world.name(node)),
            Target::Leader => NodeSelector::Rank(0),
            Target::Follower(nth) => NodeSelector::Rank(nth.saturating_add(1)),
            Target::FormerLeader => NodeSelector::FormerLeader,
            Target::Printer => NodeSelector::Printer,
        };
        let [targets, others] = [targets, others].map(|all| all.into_iter().map(selector).collect());
        let drawn = RandomStream::Weather("details").open(world).next_u64();
        // Unless the story names a variant, these kinds get the simplest, such as a disk that fails every operation.
        let is_plain = matches!(kind, Partitions | Holds | SyncErrors | ReadErrors | WriteErrors);
        let random = variant.unwrap_or(if is_plain { Fault::PLAIN } else { drawn });
        let targets = FaultTargets { nodes: targets, others, ..FaultTargets::default() };
        let plain = Fault::new(kind, targets, lasts, random);
        let fault = Fault { origin: FaultOrigin::Fixed, command, shape, setting, ..plain };
        Self { at, fault, awaits: line.map(EventPattern::Text), delay }
    }

    pub(super) fn end(&self) -> Duration {
        self.at + self.fault.lasts
    }

    fn has_selector(&self, is_wanted: impl Fn(&NodeSelector) -> bool) -> bool {
        self.fault.targets.nodes.iter().chain(&self.fault.targets.others).any(is_wanted)
    }
}

/// A planner that takes two turns for each fault: it first waits for its time and its event, and then begins it.
pub(crate) struct Timeline {
    faults: VecDeque<TimedFault>,
    /// The fault whose wait is in progress.
    due: Option<TimedFault>,
    /// The total time spent waiting for log lines. Later faults are postponed by this much.
    postponed: Duration,
    /// Whether the initial leader must still be looked up, because a later fault targets the former leader.
    needs_first_leader: bool,
}

impl Timeline {
    pub(crate) fn boxed(mut faults: Vec<TimedFault>) -> Box<dyn Planner> {
        faults.order_by_key(|fault| fault.at);
        let needs_first_leader =
            faults.iter().any(|fault| fault.has_selector(|selector| *selector == NodeSelector::FormerLeader));
        Box::new(Timeline { faults: faults.into(), due: None, postponed: Duration::ZERO, needs_first_leader })
    }

    /// Returns the wait for the event that a fault awaits, if it has one.
    fn wait_for(&self, TimedFault { at, fault, awaits, .. }: &TimedFault) -> Option<Wait> {
        let event = awaits.clone()?;
        let timeout = match event {
            EventPattern::Text(_) => {
                return Some(Wait { event: Some(event), ..Wait::for_time(LINE_TIMEOUT) });
            }
            EventPattern::Sync if fault.kind != Kind::Pauses => MOMENT_TIMEOUT,
            _ => MOMENT_TIMEOUT.min(fault.lasts / 2),
        };
        // The wait never delays a later fault.
        let room = self.faults.iter().find(|next| next.at > *at).map_or(fault.lasts, |next| next.at - *at);
        let mut first_target = fault.targets.clone();
        first_target.nodes.truncate(1);
        Some(Wait::for_event(event, first_target, timeout.min(room)))
    }

    /// Returns the steps that begin a fault whose wait has ended. The fault still ends at its planned time.
    fn begin(&mut self, mut due: TimedFault, view: &StormView<'_>) -> Vec<PlanStep> {
        if let Some(EventPattern::Text(_)) = due.awaits {
            self.postponed = (view.now + due.delay).saturating_sub(due.at);
            // Skip the fault if its line was never printed.
            if view.event.is_none() {
                return Vec::new();
            }
        }
        if due.has_selector(|node| matches!(node, NodeSelector::Rank(_) | NodeSelector::FormerLeader)) {
            // Faults of the same time share one order of the servers, which begins with the leader.
            let random = (due.at + self.postponed).as_nanos() as u64;
            let order = ServerOrder { random, is_targeted: true, prefers_connected: false };
            due.fault.targets.order.get_or_insert(order);
        }
        let delay = if view.event.is_some() { due.delay } else { Duration::ZERO };
        due.fault.lasts = (due.end() + self.postponed).saturating_sub(view.now + delay);
        let begin = PlanStep::Begin(due.fault);
        if delay.is_zero() { vec![begin] } else { vec![PlanStep::Sleep(delay), begin] }
    }
}

impl Planner for Timeline {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        if std::mem::take(&mut self.needs_first_leader) {
            return Some(vec![PlanStep::FindLeader]);
        }
        if let Some(due) = self.due.take() {
            return Some(self.begin(due, view));
        }
        let next = self.faults.pop_front()?;
        let mut steps = vec![PlanStep::Until(next.at + self.postponed)];
        steps.extend(self.wait_for(&next).map(PlanStep::Wait));
        self.due = Some(next);
        Some(steps)
    }
}
