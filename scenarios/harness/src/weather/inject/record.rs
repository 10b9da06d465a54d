//! Records each injected fault: as a step that another run can repeat, and as a line for people.

use std::fmt;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::activity::{Action, Event};

use super::roles::Leader;
use super::{Cause, Due, Injector};
use crate::support::units::span;
use crate::weather::step::{Awaited, Pattern, Position, Step, Wait};

/// How much earlier or later than in the recorded run an event may come.
pub(super) const TOLERANCE: Duration = Duration::from_millis(300);

/// After this many similar events, a step need not begin to wait early: the next one comes soon.
const COMMON: u64 = 20;

/// The most characters of a log line that a step stores.
const MAX_LINE: usize = 400;

/// The description of a fault that has taken place.
pub(crate) struct Struck {
    at: Duration,
    /// Zero for a fault without a duration.
    pub(crate) lasts: Duration,
    pub(crate) noun: &'static str,
    pub(super) text: String,
}

impl fmt::Display for Struck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lasts = if self.lasts.is_zero() { String::new() } else { format!(" for {}", span(self.lasts)) };
        write!(f, "at {}{lasts}: {}", span(self.at), self.text)
    }
}

/// The indices of a fault in the lists of [`Shared`](super::Shared).
#[derive(Default)]
pub(super) struct Records {
    step: Option<usize>,
    struck: Vec<usize>,
    pub(super) injected: Vec<usize>,
}

impl Injector<'_> {
    fn index_of(&self, node: NodeId) -> Option<usize> {
        self.targets.servers.iter().position(|server| *server == node)
    }

    /// Returns what recognises an event in another run.
    pub(super) fn awaited(&self, event: &Event) -> Option<Awaited> {
        let like = match &event.action {
            Action::Printed(line) => Pattern::Line(format!("{line:.MAX_LINE$}")),
            _ => Pattern::Shape(event.shape),
        };
        Some(Awaited { server: self.index_of(event.node)?, like })
    }

    /// Returns the wait of a fault that an event has triggered in a plan that follows the time.
    fn wait_of(&self, due: &Due) -> Option<Wait> {
        let wait = |event, at: Duration, lead| Wait {
            from: Position { at: at.saturating_sub(lead), writes: None },
            event: Some(event),
            to: Position { at, writes: None },
        };
        match due.cause.as_ref()? {
            Cause::Event { event, at } => {
                let is_common = self.past.borrow().count(event) > COMMON;
                Some(wait(self.awaited(event)?, *at, if is_common { Duration::ZERO } else { TOLERANCE }))
            }
            Cause::Sync => {
                let server = self.index_of(*due.nodes(&due.strike.targets).first()?)?;
                Some(wait(Awaited { server, like: Pattern::Sync }, self.now(), Duration::ZERO))
            }
            Cause::HeldAtLine(_) => None,
        }
    }

    /// Adds a fault that a strategy has drawn to the steps of the run.
    fn record_step(&self, due: &Due) {
        let Some((drawn, storm)) = due.strike.drawn.zip(self.recorded_as) else { return };
        let indices = |nodes: &[NodeId]| nodes.iter().filter_map(|node| self.index_of(*node)).collect();
        let named = self.leader.get().filter(|it| it.at >= self.began + due.strike.at).map(|it| it.node);
        let leader = named.or_else(|| self.traffic.dominant(&self.possible_leaders()));
        let step = Step {
            storm,
            kind: due.strike.kind,
            after: due.after.clone().or_else(|| self.wait_of(due)),
            at: self.now(),
            until: None,
            end: self.now() + self.left(&due.strike),
            targets: indices(&due.nodes(&due.strike.targets)),
            others: indices(&due.nodes(&due.strike.others)),
            ranking: indices(&due.ranking),
            leader: leader.and_then(|node| self.index_of(node)),
            is_leader_named: named.is_some(),
            episode: drawn.roles.random,
            random: due.random,
            shape: drawn.shape,
            divides_clients: drawn.divides_clients,
        };
        let steps = &mut self.shared.borrow_mut().steps;
        due.records.borrow_mut().step = Some(steps.len());
        steps.push(step);
    }

    /// Corrects the records of a fault that a later step has ended now.
    pub(super) fn record_end(&self, due: &Due, until: Option<Wait>) {
        let (records, mut shared) = (due.records.borrow(), self.shared.borrow_mut());
        if let Some(step) = records.step.map(|index| &mut shared.steps[index]) {
            step.end = self.now();
            step.until = until;
        }
        for &index in &records.struck {
            shared.struck[index].lasts = self.world.now() - shared.struck[index].at;
        }
        if let Some(injected) = &mut shared.injected {
            records.injected.iter().for_each(|index| injected[*index].end_at(self.now()));
        }
    }

    /// Records that a fault takes effect on `whom`.
    pub(super) fn report(&self, due: &Due, whom: &str) {
        if due.records.borrow().step.is_none() {
            self.record_step(due);
        }
        self.announce_change();
        let strike = &due.strike;
        let event = due.cause.as_ref().map(|cause| self.describe(cause)).unwrap_or_default();
        let role =
            self.leader.get().map_or_else(String::new, |Leader { node, at }| match at == self.world.now() {
                true => format!(" ({} is the leader)", self.world.name(node)),
                false => format!(" ({} was the leader at {})", self.world.name(node), span(at)),
            });
        let struck = &mut self.shared.borrow_mut().struck;
        due.records.borrow_mut().struck.push(struck.len());
        struck.push(Struck {
            at: self.world.now(),
            lasts: if strike.kind.is_instant() { Duration::ZERO } else { self.left(strike) },
            noun: strike.kind.name().noun,
            text: format!("{}: {whom}{event}{role}", strike.kind.name().noun),
        });
    }
}
