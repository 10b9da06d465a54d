//! The methods of [`Stage`] that inject faults.

use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use stormglass_sim::NodeId;
use stormglass_sim::activity::{Phase, include_native_nodes};

use super::stage::Stage;
use crate::outcome::Gap;
use crate::support::fault_table::FaultName;
use crate::weather::{
    FaultPlan, FinalRestart, Kind, Missed, Mix, Planning, Shared, Strike, Target, Weather, happens,
    strike_now,
};

/// How long a server is down in the restart after the final reads.
const FINAL_DOWNTIME: Duration = Duration::from_millis(10);

impl Stage {
    /// Runs the storm: draws the faults from the seed, injects them, and ends them all. The clients keep
    /// running. In edition 2, and for executables, most seeds also inject faults at the servers' events.
    pub async fn storm(&self, weather: Weather, servers: &[NodeId], clients: &[NodeId]) {
        let (world, rules) = (self.world(), self.rules());
        let is_before_format_6 = rules.is_before_format_6();
        let covers_rust_nodes = self.is_strict() && !is_before_format_6;
        if covers_rust_nodes {
            include_native_nodes();
        }
        let has_strategies = covers_rust_nodes || servers.iter().any(|it| world.is_executable(*it));
        let mix = if is_before_format_6 { Mix::FORMAT_5 } else { rules.strategy };
        let mut groups = Vec::new();
        if self.shared(|storm| storm.has_workload) {
            groups = self.shared(|storm| storm.groups.clone());
            groups.iter_mut().for_each(|group| group.retain(|node| servers.contains(node)));
            self.shared(|storm| storm.final_restart = FinalRestart::draw(&weather, mix, world, servers));
        }
        let planning = has_strategies.then_some(Planning { mix, groups, is_before_format_6 });
        let mut plan = FaultPlan::for_servers(&weather, world, servers.len(), planning.as_ref());
        let number = self.shared(|storm| storm.storms);
        self.shared(|storm| storm.storms += 1);
        match rules.steps.filter(|_| has_strategies) {
            Some(steps) => plan.follow(&steps, number, &weather),
            None => plan.recorded_as = has_strategies.then_some(number),
        }
        if self.record.borrow().shifts_faults {
            plan.shift(self.world());
        }
        self.follow(plan, servers, clients).await;
    }

    /// Runs a storm of exactly these faults, as a regression test does. It ends with the last of them.
    pub async fn inject(&self, strikes: Vec<Strike>, servers: &[NodeId], clients: &[NodeId]) {
        self.follow(FaultPlan::of(strikes), servers, clients).await;
    }

    /// Boxed, so that the storm is compiled here and not in each crate of stories.
    fn follow<'a>(
        &'a self,
        plan: FaultPlan,
        servers: &'a [NodeId],
        clients: &'a [NodeId],
    ) -> futures::future::LocalBoxFuture<'a, ()> {
        let (world, shared) = (self.world(), self.record.borrow().storm.clone());
        Box::pin(async move {
            self.assign_roles(servers, clients);
            world.note("the storm begins");
            world.activity(|activity| activity.phase = Phase::Storm);
            self.record.borrow_mut().weather.extend(plan.lines());
            self.record.borrow_mut().strategies.extend(plan.strategy.iter().map(|it| it.name()));
            plan.run(world, &shared, servers, clients).await;
            for missed in self.shared(|storm| std::mem::take(&mut storm.missed)) {
                let gap = match missed {
                    Missed::Line(text) => Gap::TriggerUnmatched { text },
                    Missed::Role(Target::Printer) => Gap::RoleVacant { role: "printer".into() },
                    Missed::Role(_) => Gap::RoleVacant { role: "former-leader".into() },
                };
                self.evidence(|evidence| evidence.add_gap(gap));
            }
            world.note("the storm ends");
            world.activity(|activity| activity.phase = Phase::Calm);
            self.record.borrow_mut().storm_ended_at = Some(world.now());
            self.mark_calm();
            self.use_fair_schedule();
        })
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
        self.shared(|storm| storm.exempt = peers);
    }

    /// Tells the storm how to find the leader, which faults prefer. Without an answer it is the server that has sent most to the
    /// others in the last second.
    pub fn find_leader_by<F: Future<Output = Option<NodeId>> + 'static>(
        &self,
        find: impl Fn() -> F + 'static,
    ) {
        self.shared(|storm| storm.find_leader = Some(Rc::new(move || find().boxed_local())));
    }

    /// Sets what [`Kind::Upgrades`] does to a server while it is down.
    pub fn on_upgrade(&self, upgrade: impl Fn(NodeId) + 'static) {
        self.shared(|storm| storm.on_upgrade = Some(Rc::new(upgrade)));
    }

    /// Sets what prepares a server for its restart after [`Kind::Wipes`] has emptied its disk.
    pub fn on_wipe(&self, prepare: impl Fn(NodeId) + 'static) {
        self.shared(|storm| storm.on_wipe = Some(Rc::new(prepare)));
    }

    /// Adds a command for [`Kind::Commands`]. It gets a server that is up, and starts its work without waiting for it.
    pub fn add_command(&self, name: &str, command: impl Fn(NodeId) + 'static) {
        self.shared(|storm| storm.commands.insert(name.to_owned(), Rc::new(command)));
    }

    /// Returns the strike that keeps a server from working normally now.
    #[doc(hidden)]
    pub fn fault_of(&self, server: NodeId) -> Option<Kind> {
        let now = self.world().now();
        self.shared(|storm| {
            let stall = storm.stalls.get(&server).filter(|end| now < **end).map(|_| Kind::Stalls);
            storm
                .active
                .outage_of(server)
                .or(stall)
                .or(storm.active.is_slow(server).then_some(Kind::SlowNodes))
        })
    }

    /// Returns whether generated workloads should mostly read during this storm.
    pub(crate) fn storm_wants_reads(&self) -> bool {
        self.shared(|storm| storm.wants_reads)
    }

    /// Injects faults into explicitly named nodes immediately, and returns when all the faults have
    /// ended. This is for front ends that plan their own faults.
    #[doc(hidden)]
    pub async fn strike_now(&self, strikes: Vec<Strike>, servers: &[NodeId]) {
        let shared = self.record.borrow().storm.clone();
        strike_now(self.world(), &shared, strikes, servers, self.world().now()).await;
    }

    /// Returns the restart that is planned after the final reads, unless `shrink` has removed it.
    pub(crate) fn take_final_restart(&self) -> Option<FinalRestart> {
        let restart = self.shared(|storm| storm.final_restart.take())?;
        let is_intact = self.shared(|storm| storm.losses.servers().is_empty());
        (is_intact && happens(self.world(), FaultName::FINAL_RESTART)).then_some(restart)
    }

    /// Restarts the running servers of one batch.
    pub(crate) async fn restart_finally(&self, restart: &FinalRestart, batch: &[NodeId]) {
        let (world, shared) = (self.world(), self.record.borrow().storm.clone());
        let targets = batch.iter().copied().filter(|node| world.is_up(*node)).map(Target::Node);
        let strike = Strike::new(restart.kind, world.now() - restart.storm_began, FINAL_DOWNTIME, targets);
        strike_now(world, &shared, vec![strike], batch, restart.storm_began).await;
        self.mark_calm();
    }

    /// Returns a future that completes the next time a fault begins or ends, or when the fault
    /// injector wants a client to send a request.
    pub(crate) fn next_fault_change(&self) -> impl Future<Output = ()> + use<> {
        let (listener, changed) = futures::channel::oneshot::channel();
        self.shared(|storm| {
            storm.listeners.retain(|it| !it.is_canceled());
            storm.listeners.push(listener)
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
