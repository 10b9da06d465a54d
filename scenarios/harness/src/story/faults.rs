//! The methods of [`Stage`] that inject faults.

use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use stormglass_sim::NodeId;
use stormglass_sim::activity::{Phase, include_native_nodes};

use super::stage::Stage;
use crate::faults::inject::Injector;
use crate::faults::plan::ending::{FinalRestart, final_outage};
use crate::faults::plan::repeat::stretch;
use crate::faults::plan::timeline::{Timed, Timeline};
use crate::faults::plan::{Context, Plan};
use crate::faults::record::Missed;
use crate::faults::shared::{Failover, Shared};
use crate::faults::topology::Topology;
use crate::outcome::Gap;
use crate::support::fault_table::FaultName;
use crate::support::streams::happens;
use crate::weather::{Kind, Strike, Target, Weather};

/// How long a server is down in the restart after the final reads.
const FINAL_DOWNTIME: Duration = Duration::from_millis(10);

impl Stage {
    /// Runs the storm: draws the faults from the seed, injects them, and ends them all. The clients keep
    /// running. In edition 2, and for executables, most seeds also inject faults at the servers' events.
    pub async fn storm(&self, weather: Weather, servers: &[NodeId], clients: &[NodeId]) {
        self.storm_of_application(weather, servers, clients, &[]).await;
    }

    /// Runs a storm in which most seeds strike only the `dependencies`, if there are any. It is boxed, so that it is
    /// compiled here and not in each crate of stories.
    #[doc(hidden)]
    pub fn storm_of_application<'a>(
        &'a self,
        weather: Weather,
        servers: &'a [NodeId],
        clients: &'a [NodeId],
        dependencies: &'a [NodeId],
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let (world, topology) = (self.world(), &self.topology(servers, clients));
            let has_workload = self.shared(|it| it.has_workload);
            let checks_progress = self.shared(|it| it.progress.is_checked);
            let actions = &self.shared(|it| Vec::from_iter(it.actions.all.keys().cloned()));
            let context = Context { world, weather, topology, actions, has_workload, checks_progress };
            self.shared(|storm| storm.record.enabled.extend(Kind::all().filter(|kind| weather.has(*kind))));
            let plan = self.plan(&context, dependencies);
            let context =
                Context { topology: &topology.clone().sparing(world, &plan.script.spared), ..context };
            let restart = plan.script.final_restart.and_then(|first| FinalRestart::new(&context, first));
            self.shared(|storm| storm.final_restart = restart);
            self.follow(plan, context.topology, Some(&weather)).await;
            if let Some(outage) = final_outage(&context) {
                let mut injector = self.injector(context.topology.clone());
                injector.max_down = weather.max_down;
                injector.run(outage).await;
            }
            self.end_storm();
        })
    }

    fn plan(&self, context: &Context<'_>, dependencies: &[NodeId]) -> Plan {
        let (Context { world, weather, topology, .. }, rules) = (context, self.rules());
        if self.edition().has_fault_strategies {
            include_native_nodes();
        }
        let final_restart = FinalRestart::draw(context, rules.strategy);
        if !self.edition().has_fault_strategies && !topology.servers.iter().any(|it| world.is_executable(*it))
        {
            let mut plan = Plan::without_strategy(context);
            plan.script.final_restart = final_restart;
            return plan;
        }
        // A finding makes these draws too, because some of its tries copy them.
        let mut plan = Plan::for_dependencies(context, rules.strategy, dependencies)
            .unwrap_or_else(|| Plan::with_strategy(context, rules.strategy));
        plan.script.final_restart = final_restart.filter(|_| !plan.script.has_own_length);
        let number = self.shared(|storm| storm.record.scripts.len());
        if let Some(script) = rules.scripts.get(number) {
            plan = Plan::of_script(script.clone(), weather);
        }
        if let Some(mut faults) = rules.steps {
            faults.retain(|it| it.storm == number && weather.may_repeat(it.kind));
            rules.stretch.inspect(|by| stretch(&mut faults, *by, plan.script.lasts));
            let servers = (*topology).clone().sparing(*world, &plan.script.spared).servers;
            plan.repeat(faults, &servers);
        }
        plan
    }

    /// Runs a storm of exactly these faults, as a regression test does. It ends with the last of them.
    pub async fn inject(&self, strikes: Vec<Strike>, servers: &[NodeId], clients: &[NodeId]) {
        self.follow(Plan::of_timeline(self.timed(strikes)), &self.topology(servers, clients), None).await;
        self.end_storm();
    }

    fn timed(&self, strikes: Vec<Strike>) -> Vec<Timed> {
        strikes.into_iter().map(|strike| Timed::fixed(self.world(), strike)).collect()
    }

    fn topology(&self, servers: &[NodeId], clients: &[NodeId]) -> Topology {
        Topology { servers: servers.into(), clients: clients.into(), ..self.shared(|it| it.topology.clone()) }
    }

    fn injector(&self, topology: Topology) -> Injector {
        Injector::new(self.world(), &self.record.borrow().storm, topology)
    }

    fn follow<'a>(
        &self,
        plan: Plan,
        topology: &Topology,
        weather: Option<&'a Weather>,
    ) -> LocalBoxFuture<'a, ()> {
        self.assign_roles(&topology.servers, &topology.clients);
        self.world().note("the storm begins");
        self.world().enter_phase(Phase::Storm);
        self.record.borrow_mut().weather.extend(plan.script.description.clone());
        plan.remark.into_iter().for_each(|text| self.evidence(|evidence| evidence.note(text)));
        let injector = self.injector(topology.clone());
        Box::pin(async move { injector.storm(&plan.script, plan.planners, weather).await })
    }

    fn end_storm(&self) {
        for missed in self.shared(|storm| std::mem::take(&mut storm.record.missed)) {
            let gap = match missed {
                Missed::Line(text) => Gap::TriggerUnmatched { text },
                Missed::Role(role) => Gap::RoleVacant { role: role.into() },
            };
            self.evidence(|evidence| evidence.add_gap(gap));
        }
        self.world().note("the storm ends");
        self.world().enter_phase(Phase::Calm);
        self.record.borrow_mut().storm_ended_at = Some(self.world().now());
        self.mark_calm();
        self.use_fair_schedule();
    }

    /// Returns the time at which the latest storm ended, in nanoseconds.
    #[doc(hidden)]
    pub fn storm_ended_at(&self) -> Option<u64> {
        self.record.borrow().storm_ended_at.map(|at| at.as_nanos() as u64)
    }

    /// Names the peers of the storm's servers that are exempt from faults. A network fault of a
    /// server also affects its links to them.
    #[doc(hidden)]
    pub fn set_exempt_peers(&self, peers: Vec<NodeId>) {
        self.shared(|storm| storm.topology.exempt = peers);
    }

    /// Tells the storm how to find the leader, which faults prefer. Without an answer it is the server that has sent most to the
    /// others in the last second.
    pub fn find_leader_by<F: Future<Output = Option<NodeId>> + 'static>(
        &self,
        find: impl Fn() -> F + 'static,
    ) {
        self.shared(|storm| storm.hooks.find_leader = Some(Rc::new(move || find().boxed_local())));
    }

    /// Sets what [`Kind::Upgrades`] does to a server while it is down.
    pub fn on_upgrade(&self, upgrade: impl Fn(NodeId) + 'static) {
        self.shared(|storm| storm.hooks.on_upgrade = Some(Rc::new(upgrade)));
    }

    /// Sets what prepares a server for its restart after [`Kind::Wipes`] has emptied its disk.
    pub fn on_wipe(&self, prepare: impl Fn(NodeId) + 'static) {
        self.shared(|storm| storm.hooks.on_wipe = Some(Rc::new(prepare)));
    }

    /// Sets what a failover does to its target. The function returns `None` if no name can move now.
    #[doc(hidden)]
    pub fn on_failover(&self, move_name: impl Fn(NodeId) -> Option<Failover> + 'static) {
        self.shared(|storm| storm.hooks.on_failover = Some(Rc::new(move_name)));
    }

    /// Returns the strike that keeps a server from working normally now.
    #[doc(hidden)]
    pub fn fault_of(&self, server: NodeId) -> Option<Kind> {
        self.shared(|storm| storm.active.fault_of(server))
    }

    /// Returns whether generated workloads should mostly read during this storm.
    pub(crate) fn storm_wants_reads(&self) -> bool {
        self.shared(|storm| storm.progress.wants_reads)
    }

    /// Injects faults into explicitly named nodes immediately, and returns when all the faults have
    /// ended. This is for front ends that plan their own faults.
    #[doc(hidden)]
    pub async fn strike_now(&self, strikes: Vec<Strike>, servers: &[NodeId]) {
        self.injector(self.topology(servers, &[])).run(Timeline::boxed(self.timed(strikes))).await;
    }

    /// Returns the restart that is planned after the final reads, unless `shrink` has removed it.
    pub(crate) fn take_final_restart(&self) -> Option<FinalRestart> {
        let restart = self.shared(|storm| storm.final_restart.take())?;
        let is_intact = self.shared(|storm| storm.losses.servers().is_empty());
        (is_intact && happens(self.world(), FaultName::FINAL_RESTART)).then_some(restart)
    }

    /// Restarts the running servers of one batch.
    pub(crate) async fn restart_finally(&self, restart: &FinalRestart, batch: &[NodeId]) {
        let world = self.world();
        let targets = batch.iter().copied().filter(|node| world.is_up(*node)).map(Target::Node);
        let strike = Strike::new(restart.kind, world.now() - restart.storm_began, FINAL_DOWNTIME, targets);
        let mut injector = self.injector(self.topology(batch, &[]));
        injector.began = restart.storm_began;
        injector.run(Timeline::boxed(self.timed(vec![strike]))).await;
        self.mark_calm();
    }

    /// Returns a future that completes the next time a fault begins or ends, or when the fault
    /// injector wants a client to send a request.
    pub(crate) fn next_fault_change(&self) -> impl Future<Output = ()> + use<> {
        let (listener, changed) = futures::channel::oneshot::channel();
        self.shared(|storm| {
            storm.progress.listeners.retain(|it| !it.is_canceled());
            storm.progress.listeners.push(listener)
        });
        changed.map(drop)
    }

    /// Returns whether the storm has destroyed synced data of a server. It may then refuse to start. In a
    /// cluster test, a wiped server is only damaged until it is ready again.
    pub fn is_damaged(&self, server: NodeId) -> bool {
        self.shared(|storm| storm.losses.explain(server, self.world().now()))
    }

    /// Notes that a server has been ready since this time, so that an earlier wipe no longer explains its failures.
    #[doc(hidden)]
    pub fn note_ready(&self, server: NodeId, since: Duration) {
        self.shared(|storm| storm.losses.note_ready(server, since..self.world().now()));
    }

    pub(crate) fn shared<R>(&self, act: impl FnOnce(&mut Shared) -> R) -> R {
        act(&mut self.record.borrow().storm.borrow_mut())
    }
}
