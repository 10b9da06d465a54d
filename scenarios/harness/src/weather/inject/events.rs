//! Waits for the events that trigger faults.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, OptionFuture, join, join_all, select};
use futures::stream::{self, StreamExt};
use stormglass_sim::NodeId;
use stormglass_sim::activity::{
    Action, DiskOperation, Event, LogLevel, Occurrence, include_native_nodes, next_event, next_event_down_to,
};
use stormglass_sim::chance::Ratio;

use super::{Cause, Due, Injector};
use crate::support::streams::{REACTIONS, RandomStream};
use crate::support::terminal::printable;
use crate::support::units::span;
use crate::weather::reactions::Rule;
use crate::weather::strike::{Moment, Trigger};
use crate::weather::{Kind, Strike, Target, storm};

/// The maximum time that a planned fault waits for its target to sync or send a message.
const MOMENT_TIMEOUT: Duration = Duration::from_millis(400);

/// The maximum time that a fault sequence waits for a log line.
const TRIGGER_TIMEOUT: Duration = Duration::from_secs(60);

/// The maximum number of times that one rule injects faults.
const MAX_RESPONSES: usize = 20;

/// Tracks the faults that a rule has injected for one group of similar events (`Event::shape`).
#[derive(Default)]
struct Responses {
    count: u64,
    /// The servers on which such an event has triggered a fault that is still active or cooling
    /// down.
    busy: Vec<NodeId>,
}

impl Injector<'_> {
    /// Awaits `future`, or returns `None` once `time` has passed since the storm began.
    pub(super) async fn before<T>(&self, time: Duration, future: impl Future<Output = T>) -> Option<T> {
        match select(pin!(future), pin!(self.until(time))).await {
            Either::Left((value, _)) => Some(value),
            Either::Right(_) => None,
        }
    }

    /// Briefly delays a planned fault until its target syncs or sends a message. The wait never
    /// delays a later fault or the end of the storm, and uses at most half the duration of a pause.
    pub(super) async fn wait_for_moment(&self, due: &Due, all: &[Strike]) -> Option<Cause> {
        let strike = &due.strike;
        let moment = strike.drawn?.awaits?;
        let node = *due.nodes(&strike.targets).first()?;
        let next = all.iter().map(|other| other.at).find(|at| *at > strike.at).unwrap_or(strike.end());
        let is_halved = strike.kind == Kind::Pauses || moment == Moment::Send;
        let timeout = if is_halved { MOMENT_TIMEOUT.min(strike.lasts / 2) } else { MOMENT_TIMEOUT };
        let latest = next.min(strike.at + timeout);
        if moment == Moment::Sync {
            self.before(latest, self.world.next_sync(node)).await?;
            return self.world.is_up(node).then_some(Cause::Sync);
        }
        let servers = self.targets.servers.clone();
        let sends = move |it: &Event| {
            it.node == node && matches!(it.action, Action::Sent { to, .. } if servers.contains(&to))
        };
        self.prompt_client(due.random >> 8);
        let event = self.before(latest, next_event(Box::new(sends))).await?.event;
        let at = self.now();
        // Four in five faults give the server time to finish a broadcast. The rest interrupt it.
        self.until(at + Duration::from_micros(300) * u32::from(!due.random.is_multiple_of(5))).await;
        Some(Cause::Event { event, at })
    }

    /// Waits for the log line that triggers a fault in a fixed sequence, and postpones the later
    /// faults by the time spent waiting. Returns `None` on timeout.
    pub(super) async fn wait_for_trigger(&self, strike: &Strike, trigger: &Trigger) -> Option<Cause> {
        let began = self.now();
        let text = trigger.text.clone();
        include_native_nodes();
        let has_text = move |it: &Event| matches!(&it.action, Action::Printed(line) if line.contains(&text));
        let printed = next_event_down_to(LogLevel::Debug, Box::new(has_text));
        let occurrence = self.before(began + TRIGGER_TIMEOUT, printed).await;
        self.printer.set(occurrence.as_ref().map(|it| it.event.node));
        let holds_printer =
            strike.kind == Kind::Holds && strike.targets == [Target::Printer] && trigger.delay.is_zero();
        let cause = occurrence.map(|it| match holds_printer {
            true => Cause::HeldAtLine(it),
            false => Cause::Event { event: it.event, at: self.now() },
        });
        self.until(self.now() + trigger.delay).await;
        self.postponed.update(|earlier| earlier + self.now() - began);
        cause
    }

    /// Watches the servers' events until `end`, and injects faults for those that `rule` selects.
    pub(super) async fn follow(&self, rule: &Rule, end: Duration) {
        let is_enabled = storm::stream(self.world, REACTIONS).chance(Ratio::ONE);
        let history = Rc::new(RefCell::new(BTreeMap::<u64, Responses>::new()));
        let (past, known, servers) = (self.past.clone(), history.clone(), self.targets.servers.clone());
        let only_new = rule.only_new;
        let learn = move |event: &Event| {
            if servers.contains(&event.node) {
                past.borrow_mut().add(event, &servers);
                if only_new {
                    known.borrow_mut().entry(event.shape).or_default().count = u64::MAX;
                }
            }
            false
        };
        self.before(rule.from.min(end), next_event(Box::new(learn))).await;
        let subject = OptionFuture::from(rule.subject.map(|roles| self.ranking(roles))).await;
        let subject = subject.and_then(|ranking| ranking.first().copied());
        let level = rule.log_level();
        let next = |_| {
            let (rule, history, servers) = (rule.clone(), history.clone(), self.targets.servers.clone());
            let past = self.past.clone();
            let is_selected = move |event: &Event| {
                let has_room = |it: &Responses| it.count < rule.repeats && !it.busy.contains(&event.node);
                if !servers.contains(&event.node) {
                    return false;
                }
                past.borrow_mut().add(event, &servers);
                // A rule that targets one server handles one event at a time. Otherwise it could
                // suspend the very threads that are meant to run while the first is suspended.
                let is_free =
                    |node| node == event.node && history.borrow().values().all(|it| it.busy.is_empty());
                rule.selects(event, &past.borrow(), &servers)
                    && subject.is_none_or(is_free)
                    && history.borrow().get(&event.shape).is_none_or(has_room)
            };
            next_event_down_to(level, Box::new(is_selected))
        };
        let respond = |occurrence: Occurrence| {
            let Event { node, shape, .. } = occurrence.event;
            let history = &history;
            let mut all = history.borrow_mut();
            let responses = all.entry(shape).or_default();
            responses.count += 1;
            responses.busy.push(node);
            let nth = responses.count;
            async move {
                self.respond(rule, occurrence, nth, end, is_enabled).await;
                history.borrow_mut().entry(shape).or_default().busy.retain(|other| *other != node);
            }
        };
        stream::iter(0..MAX_RESPONSES)
            .then(next)
            .take_until(self.until(end))
            .for_each_concurrent(None, respond)
            .await;
    }

    async fn respond(&self, rule: &Rule, occurrence: Occurrence, nth: u64, end: Duration, is_enabled: bool) {
        let (event, at) = (occurrence.event.clone(), self.now());
        let Some(response) = rule.respond(&event, nth, &self.targets.servers) else { return };
        let occurrence = response.delay.is_zero().then_some(occurrence);
        let inject = async |strike: &Strike| {
            let (drawn, fault) = (strike.drawn?, strike.kind.name());
            let ranking = self.ranking(drawn.roles).await;
            let left =
                end.checked_sub(self.now()).filter(|left| !left.is_zero() && !self.has_ended_early())?;
            let is_target = |node: &NodeId| strike.targets.contains(&Target::Node(*node));
            if strike.kind.restarts() && self.past.borrow().at_spared_file.iter().any(is_target) {
                return None;
            }
            // Use a separate random stream for each group of similar events, so that `shrink` can
            // remove one group's faults without changing the decisions for the others.
            let decisions =
                self.world.stream(&format!("{}/{:08x}", RandomStream::Happens(fault), event.shape as u32));
            if decisions.chance(if is_enabled { Ratio::ONE } else { Ratio::ZERO }) {
                let strike = Strike { at: self.now(), lasts: strike.lasts.min(left), ..strike.clone() };
                let cause = Some(Cause::Event { event: event.clone(), at });
                self.strike(Due::new(strike, ranking, drawn.roles.random, cause)).await;
            }
            Some(())
        };
        if let Some(peer) = response.awaits {
            let sender = event.node;
            let answers = move |it: &Event| {
                it.node == peer && matches!(it.action, Action::Sent { to, .. } if to == sender)
            };
            self.before(end.min(at + MOMENT_TIMEOUT), next_event(Box::new(answers))).await;
        }
        self.until(end.min(at + response.delay)).await;
        let (holds, others): (Vec<_>, Vec<_>) =
            response.hold.iter().chain(&response.strikes).partition(|it| it.kind == Kind::Holds);
        join_all(holds.into_iter().map(&inject)).await;
        // Dropping `occurrence` resumes the thread that caused the event, so start the faults
        // first.
        join(join_all(others.into_iter().map(&inject)), async { drop(occurrence) }).await;
        if rule.subject.is_none() {
            self.until(end.min(self.now() + response.rest)).await;
        }
    }

    /// Describes the event that triggered a fault, such as ", right after db1 connected to db2".
    pub(super) fn describe(&self, cause: &Cause) -> String {
        let (event, at) = match cause {
            Cause::Sync => return ", as it began a sync".to_owned(),
            Cause::Event { event, at } => (event, *at),
            Cause::HeldAtLine(occurrence) => (&occurrence.event, self.now()),
        };
        let action = match &event.action {
            Action::Printed(line) => format!("printed \"{line:.160}\""),
            Action::Connects(to) => format!("connected to {}", self.world.name(*to)),
            Action::Sent { to, bytes } => format!("sent {bytes} bytes to {}", self.world.name(*to)),
            Action::Changes { operation, path } => {
                let verb = match operation {
                    DiskOperation::Create => "create",
                    DiskOperation::Write => "write",
                    DiskOperation::Truncate => "truncate",
                    DiskOperation::Sync => "sync",
                    DiskOperation::Rename => "rename",
                    DiskOperation::Remove => "remove",
                };
                return printable(&format!(", before {} could {verb} {path}", self.world.name(event.node)));
            }
        };
        let delay = self.now() - at;
        let when = if delay.is_zero() { "right".to_owned() } else { span(delay) };
        printable(&format!(", {when} after {} {action}", self.world.name(event.node)))
    }
}
