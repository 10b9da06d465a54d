//! The candidates for the next event, from which a scheduling strategy chooses.

use super::context::ThreadContext;
use super::executor::{Executor, TaskKey};
use super::state::WorldState;
use crate::NodeId;
use crate::model::random::{DecisionKind, StreamId, mix, scale};
use crate::model::timers::clock::NEVER;
use crate::model::timers::{self, Planned};
use crate::schedule::strategy::{Dice, Event, Kind, Lateness, Strategy};

/// The number of choices after which the oldest candidate is forced. Otherwise a task that never blocks could
/// stop the clock.
const MAX_PASSED_OVER: u32 = 1000;

/// The candidates for the next event, and the strategy that chooses among them.
pub(crate) struct Candidates {
    strategy: Box<dyn Strategy>,
    /// The maximum delay in nanoseconds; `None` for [`Lateness::Any`].
    lateness: Option<u64>,
    stream: StreamId,
    /// All candidates by time. At equal times tasks come first, and otherwise the order is that of their
    /// appearance.
    all: Vec<Event>,
    /// The task or the planned event of each one in `all`.
    sources: Vec<Source>,
    /// The part of `all` that the strategy may choose from. Valid only while `are_all_enabled` is false.
    enabled: Vec<Event>,
    /// Whether the strategy may choose any of `all`, which saves the copy to `enabled`.
    are_all_enabled: bool,
    appeared: u64,
    /// For each event that happened, the number of trace events before it, and its id. This determines the
    /// cause of a candidate.
    history: Vec<(u64, u64)>,
    /// The chosen candidate, if it is a planned event and not a task, and its time.
    chosen: Option<(u64, Planned)>,
    /// The id of the oldest candidate, and how often it was passed over.
    oldest: (u64, u32),
}

#[derive(Clone, Copy)]
enum Source {
    Task(TaskKey),
    Planned(Planned),
}

impl Candidates {
    pub(crate) fn shorten_delays(&mut self) {
        self.lateness = self.lateness.map(|nanos| nanos >> 6);
    }

    pub(crate) fn new(world: &mut WorldState, strategy: Box<dyn Strategy>) -> Candidates {
        let stream = world.schedule_stream();
        let lateness = match strategy.lateness() {
            Lateness::Any => None,
            Lateness::AtMost(nanos) => Some(nanos),
            Lateness::Drawn => Some(world.chance.decide(stream, DecisionKind::Lateness, 0, draw_lateness)),
        };
        Candidates {
            strategy,
            lateness,
            stream,
            all: Vec::new(),
            sources: Vec::new(),
            enabled: Vec::new(),
            are_all_enabled: true,
            appeared: 0,
            history: Vec::new(),
            chosen: None,
            oldest: (0, 0),
        }
    }

    /// Adds the tasks that have become ready and the planned events that are near enough. Removes candidates
    /// that have become stale.
    fn update(&mut self, exec: &mut Executor, world: &mut WorldState) {
        let is_stale = |source: &Source| match *source {
            Source::Task(key) => !exec.is_queued(key),
            Source::Planned(planned) => world.timers.is_stale(planned),
        };
        let mut unchecked = self.sources.len();
        while let Some(place) = self.sources[..unchecked].iter().rposition(is_stale) {
            if let Source::Planned(_) = self.remove(place) {
                world.queue.skipped();
            }
            unchecked = place;
        }
        let now = world.now;
        while let Some((key, node, cause)) = exec.next_ready() {
            self.add(Source::Task(key), Kind::Task, node, node, now, cause);
        }
        loop {
            let oldest = self.all.first().map(|event| event.at);
            let latest = match (self.lateness, oldest) {
                (None, _) => NEVER,
                (_, None) => NEVER - 1,
                (Some(lateness), Some(oldest)) => oldest.saturating_add(lateness).min(NEVER - 1),
            };
            let timers = &world.timers;
            let Some((at, planned)) = world.queue.pop_until(latest, |planned| timers.is_stale(planned))
            else {
                break;
            };
            self.add_planned(world, at, planned);
        }
    }

    fn remove(&mut self, place: usize) -> Source {
        self.all.remove(place);
        self.sources.remove(place)
    }

    fn add_planned(&mut self, world: &mut WorldState, at: u64, planned: Planned) {
        let (kind, node, from, cause) = match planned.kind() {
            timers::Kind::Timer => {
                let Some((node, cause)) = world.timers.whose(planned) else { return world.queue.skipped() };
                (Kind::Timer, node, node, cause)
            }
            timers::Kind::Message => {
                let message = world.net.messages.get(planned.index()).header;
                (Kind::Message, message.to, message.from, message.sent)
            }
            timers::Kind::Stream => (Kind::Timer, NodeId::WORLD, NodeId::WORLD, 0),
        };
        self.add(Source::Planned(planned), kind, node, from, at, cause);
    }

    fn add(&mut self, source: Source, kind: Kind, node: NodeId, from: NodeId, at: u64, cause: u64) {
        self.appeared += 1;
        let event = Event { id: self.appeared, kind, node, from, at, cause: self.id_of_cause(cause) };
        let order = |event: &Event| (event.at, event.kind != Kind::Task);
        let place =
            self.all.iter().rposition(|other| order(other) <= order(&event)).map_or(0, |last| last + 1);
        self.all.insert(place, event);
        self.sources.insert(place, source);
    }

    /// Returns the id of the candidate that was running when trace event number `cause` was recorded.
    fn id_of_cause(&self, cause: u64) -> Option<u64> {
        // Most causes are recent, so search from the end of the history.
        let mut recent = 4;
        while recent < self.history.len() && self.history[self.history.len() - recent].0 >= cause {
            recent *= 8;
        }
        let recent = &self.history[self.history.len().saturating_sub(recent)..];
        recent[..recent.partition_point(|(events, _)| *events < cause)].last().map(|(_, id)| *id)
    }

    /// Determines which candidates may be chosen, the oldest first.
    fn enable(&mut self, world: &mut WorldState) {
        self.are_all_enabled = self.lateness.is_some() && !world.net.has_fifo();
        if !self.are_all_enabled {
            self.enable_some(world);
        }
        let enabled = if self.are_all_enabled { &self.all } else { &self.enabled };
        let Some(&first) = enabled.first() else { return };
        match &mut self.oldest {
            (id, passed) if *id == first.id => *passed += 1,
            oldest => *oldest = (first.id, 0),
        }
        if self.oldest.1 > MAX_PASSED_OVER && self.lateness.is_some() {
            (self.are_all_enabled, self.enabled) = (false, vec![first]);
        }
    }

    /// Disables timers that must wait, and messages behind another on a `fifo` link. Advances time if nothing
    /// else is enabled.
    fn enable_some(&mut self, world: &mut WorldState) {
        self.enabled.clear();
        let mut in_order: Vec<(NodeId, NodeId)> = Vec::new();
        for event in &self.all {
            if self.lateness.is_none() && event.kind == Kind::Timer && event.at > world.now {
                continue;
            }
            if event.kind == Kind::Message && world.net.wire(event.from, event.node).config.fifo {
                if in_order.contains(&(event.from, event.node)) {
                    continue;
                }
                in_order.push((event.from, event.node));
            }
            self.enabled.push(*event);
        }
        if let (true, Some(first)) = (self.enabled.is_empty(), self.all.first()) {
            world.now = first.at;
            self.enabled.extend(self.all.iter().filter(|event| event.at == first.at));
        }
    }

    /// Removes the enabled candidate at this position, and tells the strategy that it happens.
    fn begin(&mut self, place: usize) -> Option<(Event, Source)> {
        if self.are_all_enabled {
            let (event, source) = (self.all[place], self.remove(place));
            self.strategy.happens(&event, &self.all);
            return Some((event, source));
        }
        let event = self.enabled.remove(place);
        let source = self.remove(self.all.iter().position(|other| other.id == event.id)?);
        self.strategy.happens(&event, &self.enabled);
        Some((event, source))
    }
}

/// Maps 64 uniform bits to a log-uniform number from 2¹⁷ to 2²⁸, which is 0.13 to 268 ms.
fn draw_lateness(raw: u64) -> u64 {
    let bit = 1_u64 << (17 + scale(raw, 11));
    bit + scale(mix(raw), bit)
}

/// Lets the strategy choose the next event. Returns the task, if it can run; `None` if the choice is a planned event (see
/// [`take`]) or there is none.
pub(crate) fn pick(context: &ThreadContext) -> Option<Option<TaskKey>> {
    let mut candidates = context.candidates.borrow_mut();
    let candidates = candidates.as_mut()?;
    {
        let (exec, world) = (&mut *context.executor.borrow_mut(), &mut *context.world.borrow_mut());
        candidates.update(exec, world);
        if !world.wakers.is_empty() && candidates.all.iter().all(|event| event.kind != Kind::Task) {
            // The wakers will make a task ready.
            return None;
        }
        candidates.enable(world);
    }
    if !candidates.history.is_empty() {
        candidates.strategy.happened(context.shared_access.replace(false));
    }
    let enabled = if candidates.are_all_enabled { &candidates.all } else { &candidates.enabled };
    let wanted = match enabled.len() {
        0 => return None,
        1 => 0,
        _ => {
            let drawn = context.world.borrow().chance.ahead(candidates.stream);
            // The strategy may be user code, so no borrow is held.
            candidates.strategy.choose(enabled, &mut Dice::new(drawn))
        }
    };
    let (exec, world) = (&mut *context.executor.borrow_mut(), &mut *context.world.borrow_mut());
    let place = match enabled.len() {
        1 => 0,
        many => (world.chance.decide(candidates.stream, DecisionKind::Event, 0, |_| wanted as u64) as usize)
            .min(many - 1),
    };
    let (event, source) = candidates.begin(place)?;
    candidates.history.push((world.events, event.id));
    match source {
        Source::Task(key) => Some(exec.runnable(key.slot() as u32).map(|slot| slot.key)),
        Source::Planned(planned) => {
            let time = if candidates.lateness.is_some() { event.at.max(world.now) } else { world.now };
            candidates.chosen = Some((time, planned));
            None
        }
    }
}

/// Takes the chosen planned event and its time.
pub(crate) fn take(context: &ThreadContext) -> Option<(u64, Planned)> {
    context.candidates.borrow_mut().as_mut()?.chosen.take()
}

/// Changes to the schedule for which the last step has stopped the main loop. Returns whether there is one.
pub(crate) fn begin_next_schedule(context: &ThreadContext) -> bool {
    let world = &mut *context.world.borrow_mut();
    let Some(schedule) = world.executables.next_schedule.take() else { return false };
    world.schedule = schedule;
    let candidates = schedule.strategy().map(|strategy| Candidates::new(world, strategy));
    context.has_strategy.set(candidates.is_some());
    context.candidates.replace(candidates);
    context.stop.set(!world.findings.is_empty());
    true
}

/// Hands over to the default schedule: from now on events happen at their times, in the default order.
/// Returns false if no strategy is in control, or if it uses [`Lateness::Any`]. Under that model time only
/// passes when nothing else can happen, which is fair already.
pub(crate) fn end_strategy(context: &ThreadContext) -> bool {
    if context.candidates.borrow().as_ref().is_none_or(|candidates| candidates.lateness.is_none()) {
        return false;
    }
    let Some(candidates) = context.candidates.borrow_mut().take() else { return false };
    context.has_strategy.set(false);
    let (exec, world) = (&mut *context.executor.borrow_mut(), &mut *context.world.borrow_mut());
    world.end_strategy(candidates.stream);
    for (event, source) in candidates.all.iter().zip(&candidates.sources) {
        match *source {
            Source::Task(key) => exec.put_in_line(key),
            Source::Planned(planned) => world.queue.push(event.at.max(world.now), planned),
        }
    }
    true
}
