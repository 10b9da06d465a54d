//! Performs a planner's waits for acknowledged writes and for the events that trigger faults. Each wait is also
//! recorded, as a [`FinishedWait`], so that a run with another seed can wait for a similar moment.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::pending;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::channel::oneshot;
use futures::future::{Either, join, select};
use stormglass_sim::NodeId;
use stormglass_sim::activity::{
    Action, Event, LogLevel, include_native_nodes, next_event, next_event_down_to,
};

use super::{Injector, TrackState, before};
use crate::faults::log::{AwaitedEvent, FinishedWait, SkipReason, StormPosition, TOLERANCE};
use crate::faults::planner::Planner;
use crate::faults::sites::is_site;
use crate::faults::step::{EventPattern, FaultTargets, PlanStep, Wait};

/// A wait for at least this many writes asks the clients for a burst.
const BURST: u64 = 16;

/// An event is common once more than this many similar ones have occurred. A run that repeats a fault begins to wait
/// early for a rare event, so as not to miss it. For a common event that is unnecessary.
const COMMON: u64 = 20;

/// The time from the beginning of a sync until its end, unless the disk has a fault.
const USUAL_SYNC: Duration = Duration::from_millis(3);

/// The most characters of a log line that the record stores.
const MAX_LINE: usize = 400;

/// The date and time words to ignore when comparing two log lines.
const DATE_WORDS: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun AM PM";

/// Returns the first 12 words of a log line, skipping numbers and dates, which vary between runs.
fn constant_words(line: &str) -> impl Iterator<Item = &str> {
    let is_date = |word: &str| DATE_WORDS.split(' ').any(|date| date == word);
    let varies = move |word: &str| word.contains(char::is_numeric) || is_date(word);
    line.split(|c: char| !c.is_alphanumeric()).filter(move |word| !word.is_empty() && !varies(word)).take(12)
}

#[derive(Clone)]
pub(super) enum FaultTrigger {
    /// This server has begun a sync.
    Sync(NodeId),
    /// A server has crashed right before a reply.
    Reply,
    /// A log line, disk change, connection or message, with its virtual time.
    Event { event: Event, at: Duration },
    /// This disk change has just taken effect.
    Completed(Event),
}

impl FaultTrigger {
    pub(super) fn event(&self) -> Option<&Event> {
        if let Self::Event { event, .. } | Self::Completed(event) = self { Some(event) } else { None }
    }
}

impl Injector {
    /// Returns the number of writes that were acknowledged during this storm.
    pub(super) fn writes(&self) -> u64 {
        self.shared.borrow().progress.writes - self.earlier_writes
    }

    /// Performs a wait. If it was for a random event, returns a wait for the chosen event, which replays use instead.
    pub(super) async fn wait(self: &Rc<Self>, wait: Wait, track: &mut TrackState) -> Option<Wait> {
        track.forget_wait();
        track.round = self.world.now();
        // Once a planner has waited for writes, its positions in the storm have a count of writes as well as a time.
        track.counts_writes |= wait.writes.is_some();
        let (counts_writes, deadline) = (track.counts_writes, self.now() + wait.timeout);
        let position = || StormPosition { at: self.now(), writes: counts_writes.then(|| self.writes()) };
        let nodes = self.resolve(&wait.targets, track).await?.targets;
        let (from, goal) = (position(), wait.writes.map(|count| self.writes().saturating_add(count)));
        let limit = async {
            match goal {
                Some(goal) => self.reach_writes(goal, wait.timeout).await,
                None => self.sleep_until(deadline).await,
            }
        };
        track.trigger = before(limit, self.next_trigger(&wait, nodes, track)).await.flatten();
        let (to, event) = (position(), track.trigger.as_ref().and_then(FaultTrigger::event));
        let awaited = track.trigger.as_ref().and_then(|trigger| self.as_awaited_event(trigger));
        // Choose where a run that repeats this fault will begin to wait.
        let from = match event {
            // An event of a planner that counts writes: where this wait began.
            Some(_) if counts_writes => from,
            // A rare event: a little before it came, in case it comes earlier in that run.
            Some(event) if self.past.borrow().count(event) <= COMMON => {
                StormPosition { at: to.at.saturating_sub(TOLERANCE), ..to }
            }
            // The awaited writes were acknowledged: at the same count of writes.
            _ if goal.is_some_and(|goal| self.writes() >= goal) => to,
            // A common event, a sync or a timeout: at the time at which this wait ended.
            _ => StormPosition { writes: None, ..to },
        };
        // A wait for time alone needs no record, since the fault has its own time.
        track.waited =
            (counts_writes || awaited.is_some()).then_some(FinishedWait { from, event: awaited, to });
        match wait.event? {
            // A fixed sequence has awaited a log line.
            EventPattern::Text(text) if self.random_storm_length.is_none() => {
                track.printer = event.map(|event| event.node);
                if event.is_none() {
                    self.shared.borrow_mut().record.missed.push(SkipReason::Line(text));
                }
                None
            }
            EventPattern::Any(_) | EventPattern::Site(_) => {
                let targets = FaultTargets::at(self.world, event.map(|event| event.node).as_slice());
                Some(Wait { event: event.map(|event| EventPattern::Like(event.shape)), targets, ..wait })
            }
            _ => None,
        }
    }

    /// Awaits `storm`. If a server reaches a named point meanwhile, `planner` gets a track, which begins with a wait for that visit.
    pub(super) async fn with_planner_at_points(
        self: &Rc<Self>,
        storm: impl Future,
        planner: Option<Box<dyn Planner>>,
    ) {
        let (Some(planner), Some(number)) = (planner, self.script_index) else {
            storm.await;
            return;
        };
        let this = self.clone();
        let is_point = move |event: &Event| {
            event.action.point().is_some()
                && this.topology.servers.contains(&event.node)
                && !this.is_suspended()
        };
        let storm = pin!(storm);
        let Either::Right((visit, storm)) = select(storm, pin!(next_event(Box::new(is_point)))).await else {
            return;
        };
        let (event, at) = (visit.event.clone(), self.world.now());
        let targets = FaultTargets::at(self.world, &[event.node]);
        let wait = Wait::for_event(EventPattern::Like(event.shape), targets, self.now() + TOLERANCE);
        let index = {
            let tracks = &mut self.shared.borrow_mut().record.scripts[number].tracks;
            tracks.push(vec![PlanStep::Wait(wait)]);
            tracks.len() - 1
        };
        let trigger = Some(FaultTrigger::Event { event, at });
        let track = TrackState { trigger, occurrence: Some(visit), round: at, ..TrackState::default() };
        join(storm, self.follow(index, planner, track)).await;
    }

    /// Lets the disk change that a track has awaited take effect, and keeps its thread suspended.
    pub(super) async fn complete(&self, track: &mut TrackState) {
        let Some(change) = track.occurrence.take() else { return };
        track.occurrence =
            before(self.sleep_until(self.now() + TOLERANCE), change.complete()).await.flatten();
        if let Some(completed) = &track.occurrence {
            track.trigger = Some(FaultTrigger::Completed(completed.event.clone()));
        }
    }

    /// Waits until the storm has `goal` acknowledged writes, or until none has come for `timeout`.
    async fn reach_writes(&self, goal: u64, timeout: Duration) {
        let is_burst = goal - self.writes() >= BURST;
        self.shared.borrow_mut().progress.wants_writes = is_burst;
        while self.writes() < goal {
            let (listener, written) = oneshot::channel();
            self.shared.borrow_mut().progress.next_write = Some(listener);
            if before(self.sleep_until(self.now() + timeout), written).await.is_none() {
                break;
            }
        }
        self.shared.borrow_mut().progress.wants_writes = false;
    }

    /// Awaits the event of `wait` on `nodes`, where an empty list means all. Without an event it never ends.
    async fn next_trigger(
        self: &Rc<Self>,
        wait: &Wait,
        nodes: Vec<NodeId>,
        track: &mut TrackState,
    ) -> Option<FaultTrigger> {
        let Some(pattern) = wait.event.clone() else { return pending().await };
        let awaits_line = matches!(pattern, EventPattern::Text(_) | EventPattern::Line(_));
        let level = if awaits_line { LogLevel::Debug } else { LogLevel::Info };
        match pattern {
            EventPattern::Sync => {
                let node = *nodes.first()?;
                self.world.next_sync(node).await;
                return self.world.is_up(node).then_some(FaultTrigger::Sync(node));
            }
            // Let a random client send a request now, so that the servers soon exchange messages.
            EventPattern::Send => {
                self.shared.borrow_mut().progress.prompt_client(wait.targets.order?.random >> 8)
            }
            // By default only linked processes and executables emit events.
            EventPattern::Text(_) => include_native_nodes(),
            _ => {}
        }
        let (this, tried) = (self.clone(), RefCell::new(BTreeSet::new()));
        let matches = move |event: &Event| {
            let (past, servers) = (this.past.borrow(), &this.topology.servers);
            let is_of_target = nodes.is_empty() || nodes.contains(&event.node);
            // No fault may begin at a change of a spared file, or while the check `progress` waits for the servers.
            if !is_of_target || past.changes_spared_file(event) || this.is_suspended() {
                return false;
            }
            match (&pattern, &event.action) {
                (EventPattern::Text(text), Action::Printed(line)) => line.contains(text),
                (EventPattern::Line(text), Action::Printed(line)) => {
                    constant_words(line).eq(constant_words(text))
                }
                (EventPattern::Send, Action::Sent { to, .. }) => servers.contains(to),
                // Similar events share a hash, their shape. Each shape gets one chance on each node.
                (EventPattern::Any(odds), _) => {
                    tried.borrow_mut().insert((event.node, event.shape))
                        && past.draw_is_trigger(odds, event, servers)
                }
                (EventPattern::Site(odds), action) => is_site(action) && odds.admits(event.shape),
                (EventPattern::Like(shape) | EventPattern::Shape(shape), _) => *shape == event.shape,
                _ => false,
            }
        };
        // The thread of the event stays suspended while `track` keeps the occurrence.
        let occurrence = track.occurrence.insert(next_event_down_to(level, Box::new(matches)).await);
        Some(FaultTrigger::Event { event: occurrence.event.clone(), at: self.world.now() })
    }

    /// Returns the wait with which another run finds a server's latest disk change.
    pub(super) fn wait_for_last_change(&self, server: NodeId) -> Option<FinishedWait> {
        let past = self.past.borrow();
        let shape = *past.last_changes.get(&server)?;
        let to = StormPosition { at: self.now().saturating_sub(USUAL_SYNC), writes: None };
        let event = Some(AwaitedEvent { server: self.index_of(server)?, like: EventPattern::Shape(shape) });
        // A rare change is awaited from the beginning of the storm, and a common one only from its time.
        let from = if past.counts[&shape] <= COMMON { StormPosition::default() } else { to };
        Some(FinishedWait { from, event, to })
    }

    /// Returns the server and the pattern by which another run can recognise this trigger.
    fn as_awaited_event(&self, trigger: &FaultTrigger) -> Option<AwaitedEvent> {
        if let FaultTrigger::Sync(node) = trigger {
            return Some(AwaitedEvent { server: self.index_of(*node)?, like: EventPattern::Sync });
        }
        let event = trigger.event()?;
        let like = match &event.action {
            Action::Printed(line) => EventPattern::Line(format!("{line:.MAX_LINE$}")),
            _ => EventPattern::Shape(event.shape),
        };
        Some(AwaitedEvent { server: self.index_of(event.node)?, like })
    }
}
