//! Chooses the fault strategy for a run. No strategy is best for all bugs, so a campaign mixes them.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::World;
use stormglass_sim::chance::Ratio;

use super::reactions::Rule;
use super::storm::stream;
use super::{FaultPlan, Kind, Strike, Weather, catch_up, elections, rotation};
use crate::support::dice::Dice;
use crate::support::streams::STRATEGY;

/// Fault timings grow with the length of the storm, up to this length.
const MAX_SCALE: Duration = Duration::from_secs(40);

/// The method by which a run's faults are planned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// Groups of related faults at planned times, plus random message, disk and clock faults.
    Episodes,
    /// Like `Episodes`, plus faults that are triggered by log lines, disk changes or messages.
    Events,
    /// A changing minority of the servers is always unavailable, and events trigger more faults.
    Rotation,
    /// One server falls far behind, and its events trigger faults while it catches up.
    CatchUp,
    /// Faults strike each new leader right after its election.
    Elections,
}

impl Strategy {
    /// Returns the name in reports and in JSON.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Strategy::Episodes => "episodes",
            Strategy::Events => "events",
            Strategy::Rotation => "rotation",
            Strategy::CatchUp => "catch-up",
            Strategy::Elections => "elections",
        }
    }
}

impl FaultPlan {
    /// Replaces the planned faults with `strikes`, unless that list is empty. Keeps upgrades,
    /// commands, failovers, client pauses and data-destroying faults, which other strategies do not plan.
    fn replace_episodes(&mut self, strategy: Strategy, strikes: Vec<Strike>) {
        if strikes.is_empty() {
            return;
        }
        self.strategy = Some(strategy);
        self.strikes.retain(|it| {
            matches!(it.kind, Kind::Upgrades | Kind::Commands | Kind::Failovers | Kind::ClientPauses)
                || it.kind.destroys_data()
        });
        self.strikes.extend(strikes);
        self.strikes.order_by_key(|strike| strike.at);
    }

    /// Picks a random strategy, and adds to or replaces the already planned faults accordingly.
    pub(super) fn apply_strategy(&mut self, weather: &Weather, world: World, servers: usize) {
        if world.is_before_format_5() {
            return;
        }
        self.strategy = Some(Strategy::Episodes);
        let Some(random) = stream(world, STRATEGY).rarely_below(Ratio::percent(80), 1 << 52) else { return };
        let dice = &mut Dice(random);
        let scale = self.lasts.min(MAX_SCALE);
        let onset = self.strikes.first().map_or(scale / 10, |first| first.at);
        let wanted = match dice.below(8) {
            _ if weather.every_kind => Strategy::Events,
            0..3 => Strategy::Rotation,
            3..6 => Strategy::CatchUp,
            6 if servers > 2 && weather.leader_line.is_some() => Strategy::Elections,
            _ => Strategy::Events,
        };
        let weather = &match wanted != Strategy::CatchUp && dice.percent(30) {
            true => self.avoid_restarts(weather),
            false => *weather,
        };
        self.rules = Rule::draw_some(weather, dice, onset, scale, servers);
        if self.rules.is_empty() {
            return;
        }
        self.strategy = Some(Strategy::Events);
        if self.strikes.is_empty() {
            return;
        }
        // The planned faults end early, so that rules can also inject faults during the recovery.
        let healed = onset + (self.lasts - onset) * 9 / 10;
        match wanted {
            Strategy::Rotation => {
                let strikes = rotation::draw(weather, dice, onset..healed, scale, servers);
                self.wants_reads = strikes.iter().any(|it| it.kind == Kind::Pauses)
                    && !strikes.iter().any(|it| it.kind.restarts());
                if self.wants_reads {
                    self.rules.clear();
                }
                self.replace_episodes(wanted, strikes);
            }
            Strategy::CatchUp => {
                let strikes = catch_up::draw(weather, dice, onset / 2, scale, servers);
                if let Some(away) = strikes.first() {
                    self.wants_reads = away.kind == Kind::SlowNodes;
                    self.rules = Vec::from_iter(Rule::for_return(weather, dice, away, scale));
                }
                self.replace_episodes(wanted, strikes);
            }
            Strategy::Elections => {
                let rule = Rule::for_new_leaders(weather, dice, onset, scale);
                let strikes = elections::draw(weather, dice, onset..healed, scale);
                if !strikes.is_empty() {
                    self.rules = vec![rule];
                }
                self.replace_episodes(wanted, strikes);
            }
            Strategy::Episodes | Strategy::Events => {}
        }
        for strike in self.strikes.iter_mut().filter(|strike| strike.at < healed) {
            strike.lasts = strike.lasts.min(healed - strike.at);
        }
        // Remove most background faults. They slow the cluster down, which leaves few events to
        // trigger the rules.
        let is_plain =
            self.strategy == Some(Strategy::Events) && weather.has(Kind::CrashPoints) && servers > 1;
        self.crash_points.retain(|it| is_plain && it.prefers_rare_from.is_some());
        if dice.percent(70) {
            self.link = None;
            self.disks.clear();
            self.clocks.take_if(|_| !weather.every_kind);
        }
    }

    /// Removes the faults that restart a server, because a restart repairs whatever is wrong in its
    /// memory. Returns the weather without them. Changes nothing if too few faults would remain.
    fn avoid_restarts(&mut self, weather: &Weather) -> Weather {
        let keeps_memory = |kind: Kind| {
            !kind.is_outage() && kind != Kind::CrashPoints || matches!(kind, Kind::Pauses | Kind::Upgrades)
        };
        let has_others = self.strikes.iter().any(|it| matches!(it.kind, Kind::Partitions | Kind::Pauses));
        if weather.every_kind || !has_others {
            return *weather;
        }
        self.strikes.retain(|strike| keeps_memory(strike.kind));
        Kind::all().filter(|kind| !keeps_memory(*kind)).fold(*weather, Weather::without)
    }
}
