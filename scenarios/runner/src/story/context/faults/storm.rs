//! Runs one storm: takes its plan from the seed or a finding, hands it to the injector, and then begins the recovery.

use std::pin::pin;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, select};
use stormglass_sim::NodeId;
use stormglass_sim::activity::{Phase, include_native_nodes};

use super::FaultControl;
use super::time_scale::WantedScale;
use crate::faults::inject::Injector;
use crate::faults::log::SkipReason;
use crate::faults::plan::ending::{FinalRestart, final_outage};
use crate::faults::plan::repeat::stretch;
use crate::faults::plan::timeline::{TimedFault, Timeline};
use crate::faults::plan::{PlanInputs, StormPlan, UnsuitedStrategy, rare};
use crate::faults::topology::Topology;
use crate::outcome::{MissingEvidence, Remark};
use crate::story::context::ConditionInputs;
use crate::support::{FaultName, is_kept_by_shrinker};
use crate::weather::conditions::{Condition, Dimension};
use crate::weather::{Kind, Strike, Target, Weather};

/// How long a server is down in the restart after the final reads.
const FINAL_DOWNTIME: Duration = Duration::from_millis(10);

impl FaultControl {
    /// Runs a storm: draws the seed's conditions, makes a plan, has the injector follow it, and begins the recovery.
    ///
    /// If there are `dependencies` (servers that the tested application relies on), most seeds inject faults only into
    /// those. The future is boxed, so that it is compiled here and not in each crate of stories.
    pub fn storm_of_application<'a>(
        &'a self,
        weather: Weather,
        servers: &'a [NodeId],
        clients: &'a [NodeId],
        dependencies: &'a [NodeId],
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let (world, topology) = (self.world, &self.topology(servers, clients));
            if !weather.has_faults() {
                self.evidence.note_no_faults_wanted();
            }
            let weather = self.draw_max_down(weather, servers);
            if weather.has(Kind::PowerLosses) {
                self.draw_file_system();
            }
            let actions = &self.with(|storm| storm.actions.all.keys().cloned().collect::<Vec<_>>());
            let mut inputs = PlanInputs {
                world,
                weather,
                topology,
                dependencies,
                weights: self.setup.options.strategy.weights,
                actions,
                has_workload: self.with(|storm| storm.has_workload),
                checks_progress: self.with(|storm| storm.progress.is_checked),
                is_lossy: false,
                has_rare_faults: false,
            };
            let (_, longest_storm) = weather.lasts;
            self.storm_length.set(Some(longest_storm));
            let time_scale = self.draw_conditions(&inputs).await;
            inputs.has_rare_faults = self.conditions.has(Condition::RareFaults);
            inputs.is_lossy = self.conditions.has(Condition::LossyNetwork) && weather.has(Kind::Links);
            self.with(|storm| storm.record.enabled.extend(Kind::all().filter(|kind| weather.has(*kind))));
            let plan = self.plan(&inputs);
            let without_spared = topology.clone().sparing(world, &plan.script.spared);
            let inputs = PlanInputs { topology: &without_spared, ..inputs };
            let restart = plan.script.final_restart.and_then(|first| FinalRestart::new(&inputs, first));
            self.with(|storm| storm.final_restart = restart);
            let storm = self.begin_storm(plan, inputs.topology, Some(&weather));
            if let Some(wanted) = time_scale {
                select(storm, pin!(self.stretch_time(wanted))).await;
            } else if let Some(quiet) = self.draw_quiet_period(&inputs) {
                select(storm, pin!(self.rest_after_restarts(servers, quiet))).await;
            } else {
                storm.await;
            }
            self.storm_length.take();
            // With `minority_stays_down`, the storm ends with one more crash.
            if let Some(outage) = final_outage(&inputs) {
                let mut injector = self.injector(inputs.topology.clone());
                injector.max_down = weather.max_down;
                injector.run(outage).await;
            }
            self.end_storm();
        })
    }

    /// Draws the conditions that depend on a storm, except for those that contradict what the test has set. Returns the
    /// time scale, unless it is the plain one.
    async fn draw_conditions(&self, inputs: &PlanInputs<'_>) -> Option<WantedScale> {
        let PlanInputs { weather, topology, dependencies, has_workload, checks_progress, .. } = inputs;
        if !self.conditions.are_drawn() || !weather.has_faults() || topology.servers.is_empty() {
            return None;
        }
        let facts = ConditionInputs { has_single_server: topology.servers.len() == 1, excluded: None };
        let conditions = &self.conditions;
        // An application has strategies of its own, which decide about the pace and the network.
        let application = (!dependencies.is_empty()).then_some("the story tests an `application`");
        // The check `progress` needs clients that keep trying.
        let progress = checks_progress.then_some("the story checks `progress`");
        conditions.draw_unless(
            application.or(self.obstacle_to_rare_faults(weather)),
            Dimension::FaultPace,
            facts,
        );
        let no_links = (!weather.has(Kind::Links)).then_some("the faults do not include `links`");
        conditions.draw_unless(application.or(no_links), Dimension::Network, facts);
        let own_work = (!has_workload).then_some("the clients perform no generated operations");
        conditions.draw_unless(own_work, Dimension::Cancellation, facts);
        // Clients that can vary their load draw it at their first step, which withdraws this.
        conditions.skip(
            Dimension::Load,
            "the clients have a pace or a model of their own, or the workload is steady",
        );
        let obstacle = match progress {
            Some(reason) => Some(reason.to_owned()),
            None if conditions.set_by_user(Dimension::TimeScale).is_some() => None,
            None if !weather.may_stretch => Some("the story sets the length of its storm".to_owned()),
            None => self.obstacle_to_idle_periods(&topology.clients),
        };
        if let Some(reason) = obstacle {
            conditions.skip(Dimension::TimeScale, &reason);
            return None;
        }
        let (_, longest_storm) = weather.lasts;
        self.draw_time_scale(longest_storm, facts).await
    }

    fn obstacle_to_rare_faults(&self, weather: &Weather) -> Option<&'static str> {
        if !weather.allows_any(rare::KINDS) {
            Some("none of the kinds of faults suits it")
        } else if weather.every_kind {
            Some("every kind of fault must strike in each run")
        } else if weather.may_outlast_clients {
            Some("the clients may finish before the storm ends")
        } else {
            self.setup.options.strategy.weighs_rare_faults().then_some("--strategy chooses the faults")
        }
    }

    /// Draws the plan of a storm. A script or faults from a finding, which the run's options hold, replace it.
    fn plan(&self, inputs: &PlanInputs<'_>) -> StormPlan {
        let (PlanInputs { world, weather, topology, .. }, options) = (inputs, &self.setup.options);
        // Fault strategies wait for events, which native nodes emit only on request.
        include_native_nodes();
        let final_restart = FinalRestart::draw(inputs, options.strategy);
        // Draw a plan even if a script replaces it below, since the runs that verify a fix may copy these decisions.
        let mut plan = StormPlan::draw(inputs);
        plan.script.final_restart = if plan.script.has_own_length { None } else { final_restart };
        // The index of this storm among those with random faults, each of which records a script.
        let number = self.with(|storm| storm.record.scripts.len());
        if let Some(script) = options.scripts.get(number) {
            plan = StormPlan::of_script(script.clone(), weather);
            if !inputs.is_lossy {
                plan.script.remove_lasting_loss();
            }
        }
        // Faults copied from another run replace the planned ones, as far as this weather allows them.
        if let Some(mut faults) = options.steps.clone() {
            faults.retain(|fault| fault.storm == number && weather.may_repeat(fault.kind));
            options.stretch.inspect(|by| stretch(&mut faults, *by, plan.script.lasts));
            let servers = (*topology).clone().sparing(*world, &plan.script.spared).servers;
            plan.repeat(faults, &servers);
        }
        plan
    }

    /// Runs a storm that consists of these fixed faults.
    pub(crate) async fn inject(&self, strikes: Vec<Strike>, servers: &[NodeId], clients: &[NodeId]) {
        if strikes.iter().any(|strike| strike.kind == Kind::PowerLosses) {
            self.draw_file_system();
        }
        let plan = StormPlan::of_timeline(self.fixed_faults(strikes));
        self.begin_storm(plan, &self.topology(servers, clients), None).await;
        self.end_storm();
    }

    fn fixed_faults(&self, strikes: Vec<Strike>) -> Vec<TimedFault> {
        strikes.into_iter().map(|strike| TimedFault::fixed(self.world, strike)).collect()
    }

    fn topology(&self, servers: &[NodeId], clients: &[NodeId]) -> Topology {
        Topology { servers: servers.into(), clients: clients.into(), ..self.storm.borrow().topology.clone() }
    }

    fn injector(&self, topology: Topology) -> Injector {
        if let Some(operator) = self.operator() {
            operator.watch(&topology.servers);
        }
        Injector::new(self.world, &self.storm, topology)
    }

    fn begin_storm<'a>(
        &self,
        plan: StormPlan,
        topology: &Topology,
        weather: Option<&'a Weather>,
    ) -> LocalBoxFuture<'a, ()> {
        self.clients.assign_roles(&topology.servers, &topology.clients);
        self.world.note("the storm begins");
        self.world.enter_phase(Phase::Storm);
        for line in &plan.script.description {
            self.evidence.add_weather(line.clone());
        }
        if let Some(UnsuitedStrategy { wanted, need, got }) = plan.remark {
            self.evidence.note(Remark::StrategyUnsuited { wanted, need, got });
        }
        let injector = self.injector(topology.clone());
        Box::pin(injector.storm(plan, weather))
    }

    fn end_storm(&self) {
        // A fault whose log line or target role never appeared is missing evidence.
        for missed in self.with(|storm| std::mem::take(&mut storm.record.missed)) {
            let missing = match missed {
                SkipReason::Line(text) => MissingEvidence::TriggerUnmatched { text },
                SkipReason::Role(role) => MissingEvidence::RoleVacant { role: role.into() },
            };
            self.evidence.add_gap(missing);
        }
        self.world.note("the storm ends");
        self.world.enter_phase(Phase::Calm);
        let earlier = self.storm_ended_at.replace(Some(self.world.now()));
        assert!(earlier <= self.storm_ended_at.get(), "storms end in order");
        self.clients.note_storm_end();
        self.clients.use_fair_schedule();
    }

    /// Injects faults into explicitly named nodes immediately, and returns when all the faults have
    /// ended. This is for front ends that plan their own faults.
    pub async fn strike_now(&self, strikes: Vec<Strike>, servers: &[NodeId]) {
        self.injector(self.topology(servers, &[])).run(Timeline::boxed(self.fixed_faults(strikes))).await;
    }

    /// Returns the restart that is planned after the final reads, unless `shrink` has removed it.
    pub(crate) fn take_final_restart(&self) -> Option<FinalRestart> {
        let restart = self.with(|storm| storm.final_restart.take())?;
        // Skip the restart if a fault has destroyed data of a server.
        let is_intact = self.with(|storm| storm.losses.servers().is_empty());
        (is_intact && is_kept_by_shrinker(self.world, FaultName::FINAL_RESTART)).then_some(restart)
    }

    /// Restarts the running servers of one batch.
    pub(crate) async fn restart_finally(&self, restart: &FinalRestart, batch: &[NodeId]) {
        let world = self.world;
        assert!(restart.storm_began <= world.now(), "the final restart follows its storm");
        let targets = batch.iter().copied().filter(|node| world.is_up(*node)).map(Target::Node);
        let strike = Strike::new(restart.kind, world.now() - restart.storm_began, FINAL_DOWNTIME, targets);
        let mut injector = self.injector(self.topology(batch, &[]));
        injector.began = restart.storm_began;
        injector.run(Timeline::boxed(self.fixed_faults(vec![strike]))).await;
        self.clients.note_storm_end();
    }

    /// Makes the storm end, and its faults heal, as soon as `event` resolves.
    pub fn end_storm_at(&self, event: LocalBoxFuture<'static, ()>) {
        self.storm.borrow_mut().early_end = Some(event.shared());
    }

    /// Runs `storm`, and also ends it as soon as `event` resolves. Returns whether another storm may
    /// follow, which is not so once the event of [`end_storm_at`](Self::end_storm_at) has resolved.
    pub async fn interrupt_storm_at(&self, event: LocalBoxFuture<'static, ()>, storm: impl Future) -> bool {
        let shared = self.storm.clone();
        let final_end = shared.borrow().early_end.clone();
        self.end_storm_at(match final_end.clone() {
            Some(end) => select(end, event).map(drop).boxed_local(),
            None => event,
        });
        storm.await;
        shared.borrow_mut().early_end.clone_from(&final_end);
        final_end.is_none_or(|end| end.peek().is_none())
    }
}
