//! Plans faults that are triggered by a server's events: disk changes, log lines and messages.
//!
//! Similar events have the same hash, called their *shape*. A rule selects a random percentage of
//! the shapes and assigns a fault to each. A rare event, such as renaming a received snapshot, is
//! therefore as likely to be selected as a routine log sync. The choice depends only on the rule
//! and the shape, so it stays the same under another schedule or build.

use std::fmt;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::activity::{Action, DiskOperation, Event, LogLevel};

use super::partition::Shape;
use super::past::Past;
use super::strike::{Drawn, Roles};
use super::{Kind, Strike, Target, Weather};
use crate::support::dice::Dice;
use crate::support::units::span;

const MAX_DELAY: Duration = Duration::from_millis(64);
pub(super) const MAX_HOLD: Duration = Duration::from_millis(400);

/// A message counts as large if it is at least this many times the mean message size.
const LARGE: usize = 4;

/// The percentage of file renames that trigger a fault while a server catches up.
const RENAME_SHARE: u64 = 70;

/// The class of events that can trigger a rule's faults.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    Disk,
    /// The disk changes that a restarted server makes before it sends its first message.
    Recovery,
    Log,
    /// The log line by which a server announces that it has become the leader.
    Leader,
    Network,
    /// Unusually large messages between servers, such as those of a snapshot.
    CatchUp,
}

impl Source {
    /// Returns the fault kinds that these events can trigger and that `weather` allows.
    /// `Kind::CrashPoints` enables crashes for disk events only.
    fn allowed(self, weather: &Weather) -> Vec<Kind> {
        let is_crash_point =
            matches!(self, Source::Disk | Source::Recovery) && weather.has(Kind::CrashPoints);
        let weather = if is_crash_point { weather.crashes() } else { *weather };
        let mut kinds = weather.allowed(self.responses());
        kinds.retain(|kind| self == Source::Disk || *kind != Kind::Holds || weather.allows_holds_at_lines());
        kinds
    }

    /// Returns the fault kinds that these events can trigger. Repeating a kind makes it more
    /// likely.
    fn responses(self) -> &'static [Kind] {
        use Kind::*;
        match self {
            Source::Disk => &[
                Crashes,
                Crashes,
                Crashes,
                PowerLosses,
                PowerLosses,
                PowerLosses,
                Holds,
                WriteErrors,
                SyncErrors,
                FullDisks,
            ],
            Source::Leader => {
                &[Partitions, Partitions, Partitions, Holds, Holds, Pauses, Crashes, PowerLosses]
            }
            Source::Recovery => &[Crashes, PowerLosses],
            Source::CatchUp => &[Partitions, Partitions, Partitions, Pauses, Crashes, PowerLosses, Resets],
            Source::Log => &[
                Crashes,
                Crashes,
                PowerLosses,
                PowerLosses,
                Partitions,
                Partitions,
                Partitions,
                Pauses,
                Delays,
                Stalls,
                Holds,
                Holds,
                Holds,
                Restarts,
                Commands,
            ],
            Source::Network => {
                &[Pauses, Pauses, Partitions, Partitions, Partitions, Delays, Crashes, PowerLosses, Resets]
            }
        }
    }
}

/// A rule that selects which events trigger faults in one run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rule {
    source: Source,
    salt: u64,
    /// The percentage of event shapes (groups of similar events) that trigger a fault.
    share: u64,
    /// When the rule becomes active, measured from the start of the storm.
    pub(super) from: Duration,
    /// Whether the rule ignores events similar to those seen before it became active.
    pub(super) only_new: bool,
    /// If set, the rule only reacts to the first server in this ordering, and to one event at a
    /// time.
    pub(super) subject: Option<Roles>,
    /// The maximum number of times that the rule fires for each group of similar events.
    pub(super) repeats: u64,
    /// The base duration. Fault durations are drawn as fractions of this value.
    scale: Duration,
    weather: Weather,
}

/// The faults to inject in response to one event. Their start times are filled in on injection.
pub(super) struct Response {
    /// If set, the faults wait until this server has replied to the message that triggered them.
    pub(super) awaits: Option<NodeId>,
    /// The delay before the first fault, during which the server runs normally.
    pub(super) delay: Duration,
    /// A fault that suspends the thread that caused the event. `strikes` begin when it ends.
    pub(super) hold: Option<Strike>,
    pub(super) strikes: Vec<Strike>,
    /// The cooldown after the faults, during which similar events on this server are ignored.
    pub(super) rest: Duration,
}

impl Rule {
    /// Draws up to three rules. Returns none if the story allows no fault that an event can
    /// trigger.
    pub(super) fn draw_some(
        weather: &Weather,
        dice: &mut Dice,
        onset: Duration,
        scale: Duration,
        servers: usize,
    ) -> Vec<Rule> {
        let mut sources = vec![Source::Disk, Source::Disk, Source::Recovery, Source::Log, Source::Network];
        sources.push(if servers > 1 { Source::CatchUp } else { Source::Disk });
        sources.retain(|source| !source.allowed(weather).is_empty());
        let count = 1 + dice.below(3);
        let draw = |_| {
            let source = dice.pick(&sources)?;
            sources.retain(|other| *other != source);
            Some(Rule {
                source,
                salt: dice.below(u64::MAX),
                share: match source {
                    // Select more events for a single server. It recovers without an election, so
                    // more crashes fit into one storm.
                    Source::Disk if servers == 1 => 15 << dice.below(3),
                    Source::Disk => 6 << dice.below(3),
                    Source::Log | Source::Network => 10 << dice.below(3),
                    Source::Recovery => 25 << dice.below(2),
                    Source::CatchUp | Source::Leader => 50 << dice.below(2),
                },
                from: onset + dice.duration(scale / 2, 4),
                only_new: false,
                subject: None,
                repeats: dice.pick(&[1, 1, 3, 6])?,
                scale,
                weather: *weather,
            })
        };
        (0..count).filter_map(draw).collect()
    }

    /// Draws a rule that injects a fault into the winner of each of the next few elections.
    pub(super) fn for_new_leaders(
        weather: &Weather,
        dice: &mut Dice,
        from: Duration,
        scale: Duration,
    ) -> Rule {
        Rule {
            source: Source::Leader,
            salt: dice.below(u64::MAX),
            share: 100,
            from,
            only_new: false,
            subject: None,
            repeats: 2 + dice.below(6),
            scale,
            weather: *weather,
        }
    }

    /// Draws a rule that injects faults while a server catches up. `away` is the fault that made
    /// the server fall behind.
    ///
    /// An interrupted catch-up starts again, so one seed can crash the server at several of its
    /// steps.
    pub(super) fn for_return(
        weather: &Weather,
        dice: &mut Dice,
        away: &Strike,
        scale: Duration,
    ) -> Option<Rule> {
        use Source::*;
        let mut sources = vec![CatchUp, CatchUp, CatchUp, Disk, Disk, Disk, Disk, Disk, Log];
        sources.retain(|source| !source.allowed(weather).is_empty());
        let source = dice.pick(&sources)?;
        let only_new = source != CatchUp;
        Some(Rule {
            source,
            salt: dice.below(u64::MAX),
            share: if only_new { 8 << dice.below(3) } else { 100 },
            from: away.end(),
            only_new,
            subject: away.drawn.map(|drawn| drawn.roles).filter(|_| source == Disk),
            repeats: 1,
            scale,
            weather: *weather,
        })
    }

    /// Returns the lowest level of log messages that the rule sees. A text that the user has named may be in any line.
    pub(super) fn log_level(&self) -> LogLevel {
        if self.source == Source::Leader && self.weather.leader_line.is_some() {
            LogLevel::Debug
        } else {
            LogLevel::Info
        }
    }

    pub(super) fn selects(&self, event: &Event, past: &Past, servers: &[NodeId]) -> bool {
        let is_of_source = match (self.source, &event.action) {
            (Source::Disk, Action::Changes { .. })
            | (Source::Log, Action::Printed(_))
            | (Source::Network, Action::Connects(_) | Action::Sent { .. }) => true,
            (Source::Leader, Action::Printed(line)) => {
                self.weather.leader_line.is_some_and(|text| line.contains(text))
            }
            (Source::Recovery, Action::Changes { .. }) => past.recovering.contains(&event.node),
            (Source::CatchUp, Action::Sent { to, bytes }) => {
                servers.contains(to) && bytes * past.messages >= LARGE * past.bytes
            }
            _ => false,
        };
        // Ignore the lagging server while it boots, or crashes would keep it from ever catching up.
        let is_starting = self.subject.is_some() && past.recovering.contains(&event.node);
        // During a catch-up, select renames more often. A rename usually commits a change to
        // several files, so it is where ordering bugs are most likely.
        let share = match event.action {
            Action::Changes { operation: DiskOperation::Rename, .. } if self.only_new => RENAME_SHARE,
            _ => self.share,
        };
        is_of_source && !is_starting && !past.spares(event) && Dice(self.salt ^ event.shape).percent(share)
    }

    fn draw_length(&self, kind: Kind, is_brief: bool, times: &mut Dice) -> Duration {
        match kind {
            Kind::Holds if self.source == Source::Disk => times.duration(MAX_HOLD, 4),
            _ if self.source == Source::Recovery => times.duration(self.scale / 400, 3),
            _ if is_brief => times.duration(self.scale / 50, 6),
            // Give the other servers enough time to make the interrupted transfer outdated.
            _ if self.source == Source::CatchUp => times.duration(self.scale * 3 / 5, 1),
            _ if self.source == Source::Leader => times.duration(self.scale / 4, 1),
            _ => times.duration(self.scale * 2 / 5, 2),
        }
    }

    /// Chooses the faults to inject for `event`, the `nth` similar event that the rule has
    /// selected.
    pub(super) fn respond(&self, event: &Event, nth: u64, servers: &[NodeId]) -> Option<Response> {
        // Similar events get the same kind of fault, with different timings. Only elections draw a
        // new kind each time.
        let variant = if self.source == Source::Leader { nth } else { 0 };
        let choices = &mut Dice(!(self.salt ^ event.shape ^ variant));
        let times = &mut Dice(choices.below(u64::MAX) ^ nth);
        let kind = choices.pick(&self.source.allowed(&self.weather))?;
        let roles = Roles { random: times.below(u64::MAX), is_aimed: false, prefers_connected: true };
        let plain = Drawn::plain(roles);
        let strike =
            |kind, lasts, targets: &[Target]| Strike::new(kind, Duration::ZERO, lasts, targets.to_vec());

        let own = Target::Node(event.node);
        let peer = match event.action {
            Action::Sent { to, .. } | Action::Connects(to) => Some(to).filter(|to| servers.contains(to)),
            _ => None,
        };
        let targets = match peer {
            _ if kind.restarts() && self.source != Source::Recovery && choices.percent(15) => {
                let others = servers.iter().filter(|server| **server != event.node);
                Vec::from_iter([own].into_iter().chain(others.copied().map(Target::Node)))
            }
            Some(peer) if choices.percent(if self.source == Source::CatchUp { 70 } else { 40 }) => {
                vec![Target::Node(peer)]
            }
            _ => vec![own],
        };
        let is_brief = choices.percent(if kind.restarts() || self.source == Source::Disk { 85 } else { 15 });
        let lasts = self.draw_length(kind, is_brief, times);
        let shape = choices.pick(&[
            Shape::IsolateOne,
            Shape::IsolateOne,
            Shape::IsolateOne,
            Shape::Bridge,
            Shape::OneWay,
        ])?;
        let mut strikes = vec![strike(kind, lasts, &targets).drawn(Drawn { shape, ..plain })];
        if kind.restarts() && servers.len() > 2 && self.weather.has(Kind::Partitions) && choices.percent(20) {
            // Also isolate the leader, which would otherwise resend the data that the restarted
            // server has lost.
            let aimed = Drawn::plain(Roles { is_aimed: true, random: !roles.random, ..roles });
            strikes.push(
                strike(Kind::Partitions, times.duration(self.scale / 3, 1), &[Target::Leader]).drawn(aimed),
            );
        }
        let is_held = self.source == Source::Disk
            && kind.restarts()
            && self.weather.allows(Kind::Holds)
            && choices.percent(65);
        let is_delayed = match self.source {
            _ if kind == Kind::Holds => false,
            Source::Log => true,
            Source::Leader | Source::Network => choices.percent(50),
            Source::Disk | Source::Recovery | Source::CatchUp => false,
        };
        Some(Response {
            awaits: peer.filter(|_| {
                !is_delayed && choices.percent(if self.source == Source::CatchUp { 75 } else { 30 })
            }),
            delay: if is_delayed { times.duration(MAX_DELAY, 7) } else { Duration::ZERO },
            hold: is_held.then(|| strike(Kind::Holds, times.duration(MAX_HOLD, 5), &[own]).drawn(plain)),
            strikes,
            rest: times.duration(self.scale / 4, 3),
        })
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let events = match self.source {
            Source::Disk => "disk changes",
            Source::Recovery => "disk changes in a recovery",
            Source::CatchUp => "large messages",
            Source::Log => "log lines",
            Source::Leader => return write!(f, "faults at new leaders, after {}", span(self.from)),
            Source::Network => "messages",
        };
        let new = if self.only_new { "new " } else { "" };
        write!(f, "faults at {} % of the {new}kinds of {events}, after {}", self.share, span(self.from))
    }
}
