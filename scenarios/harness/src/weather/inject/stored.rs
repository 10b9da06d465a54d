//! Injects the stored steps of another run, which may have had another seed, program or kernel.
//!
//! The waits, beginnings and ends of all steps keep their order and the times between them. A wait may
//! take more or less time than it did, which moves everything after it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::channel::mpsc::UnboundedSender;
use stormglass_checker::Sort;
use stormglass_sim::NodeId;
use stormglass_sim::activity::{Action, Event, LogLevel, Occurrence, next_event_down_to};

use super::record::TOLERANCE;
use super::{Active, Cause, Due, Injector};
use crate::support::streams::of_stored_steps;
use crate::weather::step::{Pattern, Step, Wait};
use crate::weather::strike::{Drawn, Roles};
use crate::weather::{Kind, Strike, Target};

/// The date and time words to ignore when comparing two log lines.
const DATE_WORDS: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun AM PM";

/// Returns the first 12 words of a log line, skipping numbers and dates, which vary between runs.
fn constant_words(line: &str) -> impl Iterator<Item = &str> {
    let varies = |word: &str| word.contains(char::is_numeric) || DATE_WORDS.split(' ').any(|it| it == word);
    line.split(|c: char| !c.is_alphanumeric()).filter(move |word| !word.is_empty() && !varies(word)).take(12)
}

/// A part of a step, at its recorded time.
struct Entry<'a> {
    at: Duration,
    step: usize,
    part: Part<'a>,
}

enum Part<'a> {
    Wait(&'a Wait),
    Begin,
    End,
}

/// Returns the parts of all steps in the order in which they took place.
fn timeline(steps: &[Step]) -> Vec<Entry<'_>> {
    let mut entries = Vec::new();
    for (step, Step { after, at, until, end, .. }) in steps.iter().enumerate() {
        let waits = after.iter().chain(until);
        entries.extend(waits.map(|wait| Entry { at: wait.to.at, step, part: Part::Wait(wait) }));
        entries.push(Entry { at: *at, step, part: Part::Begin });
        entries.push(Entry { at: *end.max(at), step, part: Part::End });
    }
    entries.order_by_key(|entry| (entry.at, !matches!(entry.part, Part::Wait(_))));
    // Several steps may have waited for the same thing.
    entries.dedup_by(|one, other| match [&one.part, &other.part] {
        [Part::Wait(one), Part::Wait(other)] => one.event == other.event && one.to == other.to,
        _ => false,
    });
    entries
}

/// The state of a storm that follows stored steps.
struct Follower<'a> {
    injector: &'a Injector<'a>,
    end: Duration,
    /// The server of this run for each recorded index.
    servers: Vec<NodeId>,
    /// The indices of the servers that faults have already targeted.
    struck: BTreeSet<usize>,
    episodes: BTreeSet<u64>,
    /// Where the recorded run was at the end of the latest wait, and where this run was.
    recorded: Anchor,
    actual: Anchor,
    /// The event that ended the latest wait.
    event: Option<Event>,
    /// Keeps the thread of that event suspended.
    occurrence: Option<Occurrence>,
    /// The step that holds this thread while time passes.
    holder: Option<usize>,
}

#[derive(Clone, Copy, Default)]
struct Anchor {
    at: Duration,
    writes: u64,
}

impl Injector<'_> {
    /// Sends each step to `faults` when it is due, until the time `end`.
    pub(super) async fn follow_steps(&self, steps: &[Step], end: Duration, faults: UnboundedSender<Due>) {
        let mut follower = Follower {
            injector: self,
            end,
            servers: self.targets.servers.to_vec(),
            struck: BTreeSet::new(),
            episodes: BTreeSet::new(),
            recorded: Anchor::default(),
            actual: Anchor::default(),
            event: None,
            occurrence: None,
            holder: None,
        };
        let mut active = BTreeMap::<usize, Active>::new();
        for Entry { at, step: index, part } in timeline(steps) {
            let step = &steps[index];
            match part {
                Part::Wait(wait) => follower.wait(wait, step).await,
                Part::Begin | Part::End => follower.until(at).await,
            }
            if self.is_over(end) {
                break;
            }
            match part {
                Part::Begin if self.world.stream(&of_stored_steps(step.kind.name())).happens() => {
                    follower.align(step).await;
                    let due = follower.due(step);
                    if step.kind == Kind::Holds && due.cause.is_some() {
                        follower.holder = Some(index);
                    }
                    self.shared.borrow_mut().steps.push(step.clone());
                    active.insert(index, due.begin(&faults));
                }
                Part::End => {
                    follower.holder.take_if(|holder| *holder == index);
                    active.remove(&index);
                }
                Part::Begin | Part::Wait(_) => {}
            }
        }
    }
}

impl Follower<'_> {
    /// Converts a time of the recorded run to one of this run.
    fn time_of(&self, recorded: Duration) -> Duration {
        self.end.min(self.actual.at + recorded.saturating_sub(self.recorded.at))
    }

    async fn until(&mut self, recorded: Duration) {
        let time = self.time_of(recorded);
        self.occurrence.take_if(|_| self.holder.is_none() && time > self.injector.now());
        self.injector.until(time).await;
    }

    async fn wait(&mut self, wait: &Wait, step: &Step) {
        let injector = self.injector;
        self.occurrence.take_if(|_| self.holder.is_none());
        self.event = None;
        match wait.from.writes.map(|writes| writes.saturating_sub(self.recorded.writes)) {
            Some(writes @ 1..) => {
                let left = self.actual.writes.saturating_add(writes).saturating_sub(injector.writes());
                injector.make_progress(left, self.end).await;
            }
            _ => self.until(wait.from.at).await,
        }
        // Faults that began or ended in the meantime have used up a part of the wait.
        let usual = wait.to.at.saturating_sub(wait.from.at);
        let planned = self.time_of(wait.to.at).clamp(injector.now(), injector.now() + usual);
        match &wait.event {
            Some(awaited) => {
                if step.after.as_ref() == Some(wait) {
                    self.align(step).await;
                }
                let latest = self.end.min(injector.now() + usual + TOLERANCE);
                if let Some(&server) = self.servers.get(awaited.server) {
                    self.wait_for_event(server, awaited.like.clone(), latest).await;
                }
            }
            None => injector.until(planned).await,
        }
        self.recorded = Anchor { at: wait.to.at, writes: wait.to.writes.unwrap_or_default() };
        self.actual = Anchor { at: injector.now(), writes: injector.writes() };
    }

    async fn wait_for_event(&mut self, server: NodeId, like: Pattern, latest: Duration) {
        let injector = self.injector;
        let level = match like {
            Pattern::Sync => {
                injector.before(latest, injector.world.next_sync(server)).await;
                return;
            }
            Pattern::Line(_) => LogLevel::Debug,
            Pattern::Shape(_) => LogLevel::Info,
        };
        let is_alike = move |event: &Event| match (&like, &event.action) {
            _ if event.node != server => false,
            (Pattern::Line(text), Action::Printed(line)) => constant_words(line).eq(constant_words(text)),
            _ => like == Pattern::Shape(event.shape),
        };
        self.occurrence = injector.before(latest, next_event_down_to(level, Box::new(is_alike))).await;
        self.event = self.occurrence.as_ref().map(|it| it.event.clone());
        self.holder = None;
    }

    /// Maps the recorded leader to the current one, at the first step of an episode. A server that already had
    /// a fault is not remapped, since the failure may depend on its state, unless the step targets the leader.
    async fn align(&mut self, step: &Step) {
        if self.episodes.insert(step.episode)
            && let Some(recorded) = step.leader.filter(|it| *it < self.servers.len())
            && let Some(leader) =
                self.injector.find_leader(step.is_leader_named, &self.injector.possible_leaders()).await
            && let Some(present) = self.servers.iter().position(|server| *server == leader)
            && self.injector.shared.borrow().are_replicas(self.servers[recorded], leader)
            && (step.targets.contains(&recorded) || self.struck.is_disjoint(&[recorded, present].into()))
        {
            self.servers.swap(recorded, present);
        }
        self.struck.extend(&step.targets);
    }

    fn due(&self, step: &Step) -> Due {
        let nodes =
            |all: &[usize]| Vec::from_iter(all.iter().filter_map(|at| self.servers.get(*at).copied()));
        let targets = |all| nodes(all).into_iter().map(Target::Node);
        let drawn = Drawn {
            shape: step.shape,
            divides_clients: step.divides_clients,
            ..Drawn::plain(Roles { random: step.episode, is_aimed: false, prefers_connected: false })
        };
        let now = self.injector.now();
        let lasts = self.time_of(step.end).saturating_sub(now);
        let strike = Strike::new(step.kind, now, lasts, targets(&step.targets)).from(targets(&step.others));
        let has_waited = step.after.as_ref().is_some_and(|wait| wait.to.at == self.recorded.at);
        let cause =
            self.event.clone().filter(|_| has_waited).map(|event| Cause::Event { event, at: self.actual.at });
        Due::new(strike.drawn(drawn), nodes(&step.ranking), step.random, cause)
    }
}
