//! Turns faults with planned times into steps.

use std::collections::VecDeque;
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::World;

use crate::faults::planner::{Planner, View};
use crate::faults::step::{Aim, Fault, Origin, Pattern, Roles, Step, Wait, Whom};
use crate::support::streams::RandomStream;
use crate::weather::{Kind, Strike, Target};

/// The longest time that a fault waits for its target to sync or to send a message.
const MOMENT_TIMEOUT: Duration = Duration::from_millis(400);

/// The longest time that a fixed sequence waits for a log line.
const LINE_TIMEOUT: Duration = Duration::from_secs(60);

/// A fault with its time in the storm.
#[derive(Clone)]
pub(crate) struct Timed {
    pub(super) at: Duration,
    pub(super) fault: Fault,
    /// A text that must be printed first, or an action of the target that the fault briefly waits for.
    pub(super) awaits: Option<Pattern>,
    /// The time between that event and the fault.
    pub(super) delay: Duration,
}

impl Timed {
    pub(super) fn new(at: Duration, fault: Fault) -> Timed {
        Timed { at, fault, awaits: None, delay: Duration::ZERO }
    }

    pub(super) fn awaiting(self, awaits: Option<Pattern>) -> Timed {
        // Four in five faults give the server time to finish a broadcast. The rest interrupt it.
        let is_patient = awaits == Some(Pattern::Send) && !self.fault.random.is_multiple_of(5);
        Timed { awaits, delay: Duration::from_micros(if is_patient { 300 } else { 0 }), ..self }
    }

    /// Converts a fault that the story has listed.
    pub(crate) fn fixed(world: World, strike: Strike) -> Timed {
        let Strike { kind, at, lasts, targets, others, command, line, delay, shape, variant, setting } =
            strike;
        let whom = |target| match target {
            Target::Node(node) => Whom::Node(world.name(node)),
            Target::Leader => Whom::Rank(0),
            Target::Follower(nth) => Whom::Rank(nth.saturating_add(1)),
            Target::FormerLeader => Whom::FormerLeader,
            Target::Printer => Whom::Printer,
        };
        let [targets, others] = [targets, others].map(|all| all.into_iter().map(whom).collect());
        let drawn = RandomStream::Weather("details").open(world).next_u64();
        let is_plain = matches!(
            kind,
            Kind::Partitions | Kind::Holds | Kind::SyncErrors | Kind::ReadErrors | Kind::WriteErrors
        );
        let random = variant.unwrap_or(if is_plain { Fault::PLAIN } else { drawn });
        let fault = Fault::new(kind, Aim { targets, others, ..Aim::default() }, lasts, random);
        Timed {
            at,
            fault: Fault { origin: Origin::Fixed, command, shape, setting, ..fault },
            awaits: line.map(Pattern::Text),
            delay,
        }
    }

    pub(super) fn end(&self) -> Duration {
        self.at + self.fault.lasts
    }

    fn names(&self, is_wanted: impl Fn(&Whom) -> bool) -> bool {
        self.fault.aim.targets.iter().chain(&self.fault.aim.others).any(is_wanted)
    }
}

pub(crate) struct Timeline {
    faults: VecDeque<Timed>,
    /// The fault whose wait is in progress.
    due: Option<Timed>,
    /// The total time spent waiting for log lines. Later faults are postponed by this much.
    postponed: Duration,
    needs_first_leader: bool,
}

impl Timeline {
    pub(crate) fn boxed(mut faults: Vec<Timed>) -> Box<dyn Planner> {
        faults.order_by_key(|it| it.at);
        let needs_first_leader = faults.iter().any(|it| it.names(|whom| *whom == Whom::FormerLeader));
        Box::new(Timeline { faults: faults.into(), due: None, postponed: Duration::ZERO, needs_first_leader })
    }

    fn wait_for(&self, Timed { at, fault, awaits, .. }: &Timed) -> Option<Wait> {
        let event = awaits.clone();
        let most = match awaits.as_ref()? {
            Pattern::Text(_) => return Some(Wait { event, timeout: LINE_TIMEOUT, ..Wait::default() }),
            Pattern::Sync if fault.kind != Kind::Pauses => MOMENT_TIMEOUT,
            _ => MOMENT_TIMEOUT.min(fault.lasts / 2),
        };
        // The wait never delays a later fault.
        let room = self.faults.iter().find(|next| next.at > *at).map_or(fault.lasts, |next| next.at - *at);
        let mut aim = fault.aim.clone();
        aim.targets.truncate(1);
        Some(Wait { writes: None, event, aim, timeout: most.min(room) })
    }

    fn begin(&mut self, mut due: Timed, view: &View<'_>) -> Vec<Step> {
        if let Some(Pattern::Text(_)) = due.awaits {
            self.postponed = (view.now + due.delay).saturating_sub(due.at);
            if view.event.is_none() {
                return Vec::new();
            }
        }
        if due.names(|whom| matches!(whom, Whom::Rank(_) | Whom::FormerLeader)) {
            let random = (due.at + self.postponed).as_nanos() as u64;
            due.fault.aim.roles.get_or_insert(Roles { random, is_aimed: true, prefers_connected: false });
        }
        let delay = if view.event.is_some() { due.delay } else { Duration::ZERO };
        due.fault.lasts = (due.end() + self.postponed).saturating_sub(view.now + delay);
        (!delay.is_zero()).then_some(Step::Sleep(delay)).into_iter().chain([Step::Begin(due.fault)]).collect()
    }
}

impl Planner for Timeline {
    fn next(&mut self, view: &View<'_>) -> Option<Vec<Step>> {
        if std::mem::take(&mut self.needs_first_leader) {
            return Some(vec![Step::FindLeader]);
        }
        if let Some(due) = self.due.take() {
            return Some(self.begin(due, view));
        }
        let next = self.faults.pop_front()?;
        let mut steps = vec![Step::Until(next.at + self.postponed)];
        steps.extend(self.wait_for(&next).map(Step::Wait));
        self.due = Some(next);
        Some(steps)
    }
}
