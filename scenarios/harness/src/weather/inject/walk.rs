//! The *walk*: a strategy that draws each step from the state that the earlier ones have left.
//!
//! A deep bug needs lag, a fault at the right moment and a change of the quorum in one chain. Otherwise the leader
//! repairs the damage before a client sees it. So a minority of the servers is *away* for most of a walk, and each round
//!
//! 1. waits for acknowledged writes, for a time, or for an event, preferably a rare one;
//! 2. may hold the thread of that event, and may briefly strike one server, the *victim*;
//! 3. may at the same instant exchange the servers that are away, so that the next quorum needs the victim.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures::channel::mpsc::UnboundedSender;
use futures::future::{Either, select};
use stormglass_checker::Sort;
use stormglass_sim::NodeId;
use stormglass_sim::activity::{Action, Event, Occurrence, next_event};

use super::progress::MANY_WRITES;
use super::{Active, Cause, Due, Injector};
use crate::support::dice::Dice;
use crate::weather::partition::Shape;
use crate::weather::reactions::MAX_HOLD;
use crate::weather::step::{Position, Wait};
use crate::weather::storm::happens;
use crate::weather::strike::{Drawn, Roles};
use crate::weather::{Kind, Strike, Target, Weather};

/// The probability, in percent, of each choice that a round can make.
struct Odds {
    /// Wait for an event if the previous round waited for many writes, since a server is probably catching up.
    event_after_lag: u64,
    /// Sleep instead of waiting for writes, so that timeouts can expire.
    time: u64,
    /// Wait for at least twice [`MANY_WRITES`] while a server is away, so that it falls far behind.
    long_lag: u64,
    /// Choose an event whose kind is new in this run. The `n`th event of a kind has an `n`th of this probability.
    new_event: u64,
    /// Choose an event, however common its kind is.
    common_event: u64,
    /// Consider only the events of the servers that returned most recently.
    returned_server: u64,
    /// Suspend the thread that caused the event.
    hold: u64,
    /// Inject a brief fault into the server that caused the event.
    strike_at_event: u64,
    /// Inject a brief fault into a random server, if the round has no event.
    strike: u64,
    /// With a brief fault, make other servers unavailable, so that the next quorum must include the victim.
    exchange: u64,
    /// Let a partition cut only one direction or some of the links.
    partial_cut: u64,
}

const ODDS: Odds = Odds {
    event_after_lag: 90,
    time: 10,
    long_lag: 30,
    new_event: 18,
    common_event: 4,
    returned_server: 50,
    hold: 45,
    strike_at_event: 85,
    strike: 55,
    exchange: 75,
    partial_cut: 20,
};

/// The faults that keep a server away, and those that strike briefly. Repeating a kind makes it more likely.
///
/// A paused server returns with outdated beliefs and with old messages in its sockets, which shows the most bugs.
const ABSENCES: &[Kind] = {
    use Kind::*;
    &[
        Pauses,
        Pauses,
        Pauses,
        Pauses,
        Pauses,
        Partitions,
        Partitions,
        Partitions,
        Partitions,
        Crashes,
        PowerLosses,
        Restarts,
        SlowNodes,
    ]
};
const BRIEF_FAULTS: &[Kind] = {
    use Kind::*;
    &[
        Crashes,
        Crashes,
        Crashes,
        PowerLosses,
        PowerLosses,
        PowerLosses,
        PowerLosses,
        PowerLosses,
        Resets,
        SyncErrors,
        SyncErrors,
        WriteErrors,
        FullDisks,
        Stalls,
        BitRot,
        Truncations,
    ]
};

/// A round stops waiting for an event after this many writes.
const WRITES_PER_EVENT: u64 = 3;

/// A walk keeps to this many rounds in a storm, but may be [`ROUNDS_AHEAD`] ahead. Restarts are costly, and a
/// cluster that is struck all the time acknowledges nothing.
const ROUNDS_PER_STORM: u32 = 24;
const ROUNDS_AHEAD: u32 = 6;

/// What one seed keeps for its whole walk. It has only a few kinds of faults, so that each strikes often.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Walk {
    weather: Weather,
    /// The replicas that get the faults.
    servers: Vec<NodeId>,
    /// The number of servers that are away together.
    minority: usize,
    absences: Vec<Kind>,
    brief_faults: Vec<Kind>,
    /// The percentage of rounds that wait for an event.
    at_events: u64,
    /// Most rounds wait for fewer writes than two to this power.
    write_bits: u64,
    dice: Dice,
}

impl Walk {
    /// Returns whether the story allows a walk. It needs a group of at least three replicas, and a fault that makes
    /// a server unavailable. A walk uses only a few fault kinds, so it cannot serve a story that demands all of them.
    pub(crate) fn is_possible(weather: &Weather, groups: &[Vec<NodeId>]) -> bool {
        !weather.every_kind && Walk::draw(weather, groups, &mut Dice(0)).is_some()
    }

    pub(crate) fn draw(weather: &Weather, groups: &[Vec<NodeId>], dice: &mut Dice) -> Option<Walk> {
        let servers = dice.pick(&Vec::from_iter(groups.iter().filter(|group| group.len() >= 3)))?.clone();
        let minority = if dice.percent(80) { (servers.len() - 1) / 2 } else { 1 };
        let mut absences = weather.allowed(ABSENCES);
        // Leave room for a brief fault within `max_down`, if partitions can do that.
        absences
            .retain(|it| !it.is_outage() || weather.max_down > minority || !weather.has(Kind::Partitions));
        Some(Walk {
            weather: *weather,
            servers,
            minority,
            absences: vec![dice.pick(&absences)?, dice.pick(&absences)?],
            brief_faults: (0..3).filter_map(|_| dice.pick(&weather.allowed(BRIEF_FAULTS))).collect(),
            at_events: dice.pick(&[40, 60, 85])?,
            write_bits: dice.pick(&[4, 7, 7, 7])?,
            dice: Dice(dice.below(u64::MAX)),
        })
    }
}

/// The state of a walk between its rounds.
struct Walker<'a> {
    injector: &'a Injector<'a>,
    walk: &'a Walk,
    end: Duration,
    faults: UnboundedSender<Due>,
    dice: Dice,
    away: Vec<NodeId>,
    /// The servers that were away before these.
    returned: Vec<NodeId>,
    absences: Vec<Active>,
    /// Whether the latest round has waited for many writes.
    has_lagged: bool,
}

/// A round whose wait is over.
struct Round {
    wait: Wait,
    /// The event that has ended the wait. Its thread continues after the round.
    occurrence: Option<Occurrence>,
    roles: Roles,
}

/// Which servers are away after a round.
#[derive(Clone, Copy, PartialEq)]
enum Away {
    None,
    Same,
    Victim,
    /// The leader, and the others that could repair the victim.
    Others,
}

impl Injector<'_> {
    /// Sends the faults of a walk to `faults`, until the time `end`.
    pub(super) async fn walk(&self, walk: &Walk, end: Duration, faults: UnboundedSender<Due>) {
        let (past, servers) = (self.past.clone(), walk.servers.clone());
        let _counter = next_event(Box::new(move |event| {
            if servers.contains(&event.node) {
                past.borrow_mut().add(event, &servers);
            }
            false
        }));
        let (away, returned, absences) = Default::default();
        let mut walker = Walker {
            injector: self,
            walk,
            end,
            faults,
            dice: walk.dice,
            away,
            returned,
            absences,
            has_lagged: false,
        };
        for number in 0_u32.. {
            self.until(end.min(end / ROUNDS_PER_STORM * number.saturating_sub(ROUNDS_AHEAD))).await;
            let round = walker.wait(number == 0).await;
            if self.is_over(end) || number > ROUNDS_PER_STORM + ROUNDS_AHEAD {
                break;
            }
            walker.strike(round).await;
        }
    }
}

impl Walker<'_> {
    fn present(&self) -> Vec<NodeId> {
        self.walk.servers.iter().copied().filter(|server| !self.away.contains(server)).collect()
    }

    async fn wait(&mut self, is_first: bool) -> Round {
        let (injector, end) = (self.injector, self.end);
        let position = || Position { at: injector.now(), writes: Some(injector.writes()) };
        let roles = Roles { random: self.dice.below(u64::MAX), is_aimed: false, prefers_connected: false };
        let at_events =
            if std::mem::take(&mut self.has_lagged) { ODDS.event_after_lag } else { self.walk.at_events };
        let has_progressed = if is_first {
            injector.make_progress(1 + self.dice.below(8), end).await
        } else if self.dice.percent(at_events) {
            let from = position();
            match select(pin!(self.choose_event()), pin!(injector.make_progress(WRITES_PER_EVENT, end))).await
            {
                Either::Left((occurrence, _)) => {
                    let wait = Wait { from, event: injector.awaited(&occurrence.event), to: position() };
                    return Round { wait, occurrence: Some(occurrence), roles };
                }
                Either::Right((has_progressed, _)) => has_progressed,
            }
        } else if self.dice.percent(ODDS.time) {
            injector.until(end.min(injector.now() + self.dice.duration(end / 2, 2))).await;
            false
        } else {
            let least = match !self.away.is_empty() && self.dice.percent(ODDS.long_lag) {
                true => (2 * MANY_WRITES) << self.dice.below(2),
                false => 1 << self.dice.below(self.walk.write_bits),
            };
            self.has_lagged = least >= MANY_WRITES;
            injector.make_progress(least + self.dice.below(least), end).await
        };
        let to = position();
        let from = Position { writes: to.writes.filter(|_| has_progressed), ..to };
        Round { wait: Wait { from, event: None, to }, occurrence: None, roles }
    }

    /// Waits for a randomly chosen event of an available server. Only the first event of each shape can be chosen.
    fn choose_event(&mut self) -> impl Future<Output = Occurrence> + use<> {
        let is_focused = !self.returned.is_empty() && self.dice.percent(ODDS.returned_server);
        let watched = if is_focused { self.returned.clone() } else { self.present() };
        let (past, salt) = (self.injector.past.clone(), self.dice.below(u64::MAX));
        let tried = RefCell::new(BTreeSet::new());
        next_event(Box::new(move |event: &Event| {
            let past = past.borrow();
            let percent = || (ODDS.new_event / past.count(event).max(1)).max(ODDS.common_event);
            watched.contains(&event.node)
                && !past.spares(event)
                && tried.borrow_mut().insert(event.shape)
                && Dice(salt ^ event.shape).percent(percent())
        }))
    }

    async fn strike(&mut self, round: Round) {
        let (injector, weather) = (self.injector, self.walk.weather);
        let mut present = self.present();
        let turn = self.dice.below(present.len() as u64);
        present.rotate_left(turn as usize);
        // Asking a command for the leader would let the moment pass.
        let leader = injector.find_leader(weather.leader_line.is_some(), &present).await;
        present.order_by_key(|server| Some(*server) != leader);
        let event = round.occurrence.as_ref().map(|it| &it.event);
        let candidates = &present[self.dice.below(2) as usize..];
        let Some(victim) = event.map(|it| it.node).or(self.dice.pick(candidates)) else { return };

        let may_hold = match event.map(|it| &it.action) {
            Some(Action::Changes { .. }) => weather.allows(Kind::Holds),
            Some(Action::Printed(_)) => weather.allows_holds_at_lines(),
            _ => false,
        };
        let lasts = self.dice.duration(MAX_HOLD, 4);
        if may_hold
            && self.dice.percent(ODDS.hold)
            && let Some(hold) = self.due(&round, Kind::Holds, victim, lasts)
        {
            injector.strike(hold).await;
        }

        let strikes = self.dice.percent(if event.is_some() { ODDS.strike_at_event } else { ODDS.strike });
        let brief = self.dice.pick(&self.walk.brief_faults).filter(|_| strikes);
        let choices: &[Away] = match brief {
            Some(_) if self.dice.percent(ODDS.exchange) => &[Away::Others],
            Some(_) => &[Away::Same, Away::Same, Away::None],
            None if self.away.is_empty() => {
                &[Away::Victim, Away::Victim, Away::Victim, Away::Others, Away::Others]
            }
            None => &[Away::Victim, Away::Victim, Away::Others, Away::Others, Away::None],
        };
        let next = self.dice.pick(choices).unwrap_or(Away::Same);
        // Servers return before others leave, to stay within `max_down`.
        if next != Away::Same {
            self.returned = std::mem::take(&mut self.away);
            self.absences.drain(..).for_each(|absence| _ = absence.send(round.wait.clone()));
        }
        if let Some(kind) = brief {
            // A fault of the disk must last until the server uses it.
            let longest = if kind.restarts() { self.end / 160 } else { self.end / 20 };
            let lasts = self.dice.duration(longest, 5);
            if let Some(due) = self.due(&round, kind, victim, lasts) {
                _ = self.faults.unbounded_send(due);
            }
        }
        if let Away::Victim | Away::Others = next {
            present.order_by_key(|server| (*server == victim) != (next == Away::Victim));
            self.send_away(&round, &present[..self.walk.minority]);
        }
    }

    fn send_away(&mut self, round: &Round, servers: &[NodeId]) {
        self.away = servers.to_vec();
        let Some(kind) = self.dice.pick(&self.walk.absences) else { return };
        for &server in servers {
            let due = self.due(round, kind, server, self.end);
            self.absences.extend(due.map(|due| due.begin(&self.faults)));
        }
    }

    /// Returns a fault that begins now, unless `shrink` has removed it or the server is at a spared file.
    fn due(&mut self, round: &Round, kind: Kind, server: NodeId, lasts: Duration) -> Option<Due> {
        let injector = self.injector;
        let partial =
            self.dice.pick(&[Shape::OneWay, Shape::Bridge]).filter(|_| self.dice.percent(ODDS.partial_cut));
        let drawn = Drawn { shape: partial.unwrap_or(Shape::IsolateOne), ..Drawn::plain(round.roles) };
        let lasts = lasts.min(self.end.saturating_sub(injector.now()));
        let strike = Strike::new(kind, injector.now(), lasts, [Target::Node(server)]).drawn(drawn);
        let cause = round
            .occurrence
            .as_ref()
            .map(|it| Cause::Event { event: it.event.clone(), at: round.wait.to.at });
        let due = Due::new(strike, injector.targets.servers.to_vec(), self.dice.below(u64::MAX), cause);
        let is_spared = kind.restarts() && injector.past.borrow().at_spared_file.contains(&server);
        (!is_spared && !lasts.is_zero() && happens(injector.world, kind.name()))
            .then(|| Due { after: Some(round.wait.clone()), ..due })
    }
}
