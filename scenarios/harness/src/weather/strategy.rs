//! Chooses how a seed of executables plans its faults. No strategy is best for all bugs, so a
//! campaign mixes them.

use std::time::Duration;

use stormglass_sim::World;
use stormglass_sim::chance::Ratio;

use super::reactions::Rule;
use super::storm::stream;
use super::{FaultPlan, Kind, Strike, Weather, catch_up, rotation};
use crate::support::dice::Dice;
use crate::support::streams::STRATEGY;

/// The length of a storm beyond which it no longer says how slow the system is.
const MAX_SCALE: Duration = Duration::from_secs(40);

/// A way to plan the faults of a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// Episodes, with random faults of messages, disks and clocks.
    Episodes,
    /// Episodes, and faults right after events.
    Events,
    /// A changing minority is always away, and faults follow events.
    Rotation,
    /// One server falls far behind, and faults follow the events of its return.
    CatchUp,
}

impl Strategy {
    /// Returns the name in reports and in JSON.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Strategy::Episodes => "episodes",
            Strategy::Events => "events",
            Strategy::Rotation => "rotation",
            Strategy::CatchUp => "catch-up",
        }
    }
}

impl FaultPlan {
    /// Replaces the episodes by these strikes, if there are any. Kinds that only episodes plan are kept.
    fn replace_episodes(&mut self, strategy: Strategy, strikes: Vec<Strike>) {
        if strikes.is_empty() {
            return;
        }
        self.strategy = Some(strategy);
        self.strikes.retain(|it| {
            matches!(it.kind, Kind::Upgrades | Kind::Commands | Kind::ClientPauses) || it.kind.destroys_data()
        });
        self.strikes.extend(strikes);
        self.strikes.sort_by_key(|strike| strike.at);
    }

    /// Draws a strategy, and adapts this plan of episodes to it.
    pub(super) fn apply_strategy(&mut self, weather: &Weather, world: World, servers: usize) {
        if world.is_before_format_5() {
            return;
        }
        self.strategy = Some(Strategy::Episodes);
        let Some(random) = stream(world, STRATEGY).rarely_below(Ratio::percent(80), 1 << 52) else { return };
        let dice = &mut Dice(random);
        let scale = self.lasts.min(MAX_SCALE);
        let onset = self.strikes.first().map_or(scale / 10, |first| first.at);
        // A restart repairs whatever is wrong in a server's memory, so some seeds have none.
        let keeps_memory = |kind: Kind| {
            !kind.is_outage() && kind != Kind::CrashPoints || matches!(kind, Kind::Pauses | Kind::Upgrades)
        };
        let mut weather = *weather;
        if dice.percent(35)
            && !weather.every_kind
            && self.strikes.iter().any(|it| matches!(it.kind, Kind::Partitions | Kind::Pauses))
        {
            weather = Kind::all().filter(|kind| !keeps_memory(*kind)).fold(weather, Weather::without);
            self.strikes.retain(|strike| keeps_memory(strike.kind));
        }
        let weather = &weather;
        self.rules = Rule::draw_some(weather, dice, onset, scale);
        if self.rules.is_empty() {
            return;
        }
        self.strategy = Some(Strategy::Events);
        if self.strikes.is_empty() {
            return;
        }
        // The planned faults end early, so that the rules can also strike the recovery from them.
        let healed = onset + (self.lasts - onset) * 9 / 10;
        match dice.below(8) {
            _ if weather.every_kind => {}
            0..3 => self.replace_episodes(
                Strategy::Rotation,
                rotation::draw(weather, dice, onset..healed, scale, servers),
            ),
            3..5 => {
                let strikes = catch_up::draw(weather, dice, onset / 2, scale, servers);
                if let Some(away) = strikes.first() {
                    self.rules = Vec::from_iter(Rule::for_return(weather, dice, away.end(), scale));
                }
                self.replace_episodes(Strategy::CatchUp, strikes);
            }
            _ => {}
        }
        for strike in self.strikes.iter_mut().filter(|strike| strike.at < healed) {
            strike.lasts = strike.lasts.min(healed - strike.at);
        }
        // A cluster that makes little progress has few events.
        self.crash_points.clear();
        if dice.percent(70) {
            self.link = None;
            self.disks.clear();
            self.clocks.take_if(|_| !weather.every_kind);
        }
    }
}
