//! Chooses the fault strategy for a run. No strategy is best for all bugs, so a campaign mixes them.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::chance::Ratio;
use stormglass_sim::{NodeId, World};

use super::fault_plan::Chain;
use super::inject::walk::Walk;
use super::reactions::Rule;
use super::storm::stream;
use super::{FaultPlan, Kind, Mix, Strike, Weather, catch_up, elections, rotation};
use crate::support::dice::Dice;
use crate::support::streams::{STRATEGY, WALK};

/// Fault timings grow with the length of the storm. If the clients may finish much earlier, they stop growing at this length.
const MAX_SCALE: Duration = Duration::from_secs(40);

/// What the choice of a strategy depends on, besides the weather.
pub(crate) struct Planning {
    pub(crate) mix: Mix,
    /// The servers that get faults, grouped by the data that they replicate. It is empty without a generated
    /// workload, whose progress a walk needs.
    pub(crate) groups: Vec<Vec<NodeId>>,
    pub(crate) is_before_format_6: bool,
}

/// The method by which a run's faults are planned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// Each fault waits for progress or for an event, and may change the quorum at the same instant.
    Walk,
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
            Strategy::Walk => "walk",
            Strategy::Episodes => "episodes",
            Strategy::Events => "events",
            Strategy::Rotation => "rotation",
            Strategy::CatchUp => "catch-up",
            Strategy::Elections => "elections",
        }
    }
}

/// Returns whether no other strategy plans such a fault.
fn is_only_of_episodes(strike: &Strike) -> bool {
    matches!(strike.kind, Kind::Upgrades | Kind::Commands | Kind::Failovers | Kind::ClientPauses)
        || strike.kind.destroys_data()
}

impl FaultPlan {
    /// Replaces the episodes with a walk, if this seed gets one. Returns whether it does.
    fn apply_walk(
        &mut self,
        weather: &Weather,
        world: World,
        Planning { mix, groups, .. }: &Planning,
    ) -> bool {
        if mix.walk == 0 || !Walk::is_possible(weather, groups) {
            return false;
        }
        let share = Ratio::new(mix.walk, mix.walk + mix.episodes + mix.reactive());
        let Some(mut dice) = stream(world, WALK).rarely_below(share, 1 << 52).map(Dice) else { return false };
        let Some(walk) = Walk::draw(weather, groups, &mut dice) else { return false };
        (self.strategy, self.chain) = (Some(Strategy::Walk), Some(Chain::Walk(walk)));
        self.strikes.retain(is_only_of_episodes);
        self.crash_points.clear();
        // Background faults slow the cluster down, and with it the walk.
        self.link.take_if(|_| dice.percent(85));
        self.clocks.take_if(|_| dice.percent(70));
        self.disks.retain(|_| dice.percent(30));
        true
    }

    /// Replaces the planned faults with `strikes`, unless that list is empty. Keeps upgrades,
    /// commands, failovers, client pauses and data-destroying faults, which other strategies do not plan.
    fn replace_episodes(&mut self, strategy: Strategy, strikes: Vec<Strike>) {
        if strikes.is_empty() {
            return;
        }
        self.strategy = Some(strategy);
        self.strikes.retain(is_only_of_episodes);
        self.strikes.extend(strikes);
        self.strikes.order_by_key(|strike| strike.at);
    }

    /// Picks a random strategy, and adds to or replaces the already planned faults accordingly.
    pub(super) fn apply_strategy(
        &mut self,
        weather: &Weather,
        world: World,
        servers: usize,
        planning: &Planning,
    ) {
        if world.is_before_format_5() || self.apply_walk(weather, world, planning) {
            return;
        }
        self.strategy = Some(Strategy::Episodes);
        let mix = planning.mix.for_other_seeds(Walk::is_possible(weather, &planning.groups));
        let share = Ratio::new(mix.reactive(), mix.episodes + mix.reactive());
        let Some(random) = stream(world, STRATEGY).rarely_below(share, 1 << 52) else { return };
        let dice = &mut Dice(random);
        let is_capped = weather.may_outlast_clients || planning.is_before_format_6;
        let scale = if is_capped { self.lasts.min(MAX_SCALE) } else { self.lasts };
        let onset = self.strikes.first().map_or(scale / 10, |first| first.at);
        let has_elections = servers > 2 && weather.leader_line.is_some();
        let wanted = match mix.draw_reactive(dice) {
            _ if weather.every_kind => Strategy::Events,
            Strategy::Elections if !has_elections => Strategy::Events,
            drawn => drawn,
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
            Strategy::Walk | Strategy::Episodes | Strategy::Events => {}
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
