//! The steps of a story file from the storm on, which the shared phases call.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_harness::internal::cluster::{ClusterFrontEnd, ProbeLog};
use stormglass_harness::internal::recovery::ProbeScope;
use stormglass_harness::weather::{Kind, Weather};
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::adapter::Workload;
use super::clients::{self, Client};
use super::composer::Composer;
use super::nodes::Node;
use super::{Run, directed};
use crate::story_file::faults::Storm;
use crate::story_file::schema::{Condition, Phase};

/// A story whose nodes are ready, and whose clients of the storm have started.
pub(super) struct Started {
    pub(super) run: Rc<Run>,
    pub(super) nodes: Rc<[Rc<Node>]>,
    pub(super) clients: Vec<Client>,
    pub(super) workload: Option<Rc<Workload>>,
    pub(super) composer: Option<Rc<Composer>>,
    /// Whether any client or test command works until it is stopped.
    pub(super) has_endless_work: bool,
    /// The time by which a long outage has prolonged the storm. The recovery is longer by as much,
    /// since clients that back off exponentially notice the end of an outage that much later.
    pub(super) overtime: Cell<Duration>,
}

impl ClusterFrontEnd for Started {
    fn inject_faults(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(self.storm(&self.run.setup.storm))
    }

    fn weather(&self) -> Option<Weather> {
        let storm = &self.run.setup.storm;
        storm.sequence.is_empty().then(|| storm.weather(storm.lasts))
    }

    fn targets_of(&self, kind: Kind) -> Vec<NodeId> {
        let storm = &self.run.setup.storm;
        if !storm.kinds.contains(&kind) {
            return Vec::new();
        }
        storm.nodes.iter().map(|at| self.nodes[*at].id).collect()
    }

    fn scope(&self, keep: ProbeLog) -> ProbeScope {
        let adapters =
            self.clients.iter().map(|client| client.member).filter(|member| member.adapter.is_some());
        let kinds = self.workload.iter().flat_map(|workload| workload.kinds(&self.run)).collect();
        let has_large_values = self.workload.iter().any(|workload| workload.has_large_values());
        ProbeScope { kinds, has_large_values, ..directed::scope(&self.run, adapters, keep) }
    }

    fn has_final_phase(&self) -> bool {
        self.has_endless_work || !self.run.clients_of(Phase::Final).is_empty()
    }

    fn end_storm(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            self.clients.iter().filter(|it| it.member.is_workload).for_each(|it| it.stop(self.run.world));
            join_all(self.composer.iter().map(|it| it.end_storm())).await;
            if !self.overtime.get().is_zero() {
                sleep(self.overtime.get()).await;
            }
        })
    }

    fn may_change_members(&self) -> bool {
        self.composer.is_some() || self.clients.iter().any(|client| client.member.adapter.is_none())
    }

    fn is_quiet(&self) -> bool {
        self.run.is_quiet()
    }

    fn reopen_history(&self) {
        self.run.log.iter().for_each(|log| log.reopen());
    }

    fn has_final_checks(&self) -> bool {
        self.composer.is_some() || !self.run.clients_of(Phase::Final).is_empty()
    }

    fn is_history_valid(&self) -> bool {
        self.run.log.as_ref().is_some_and(|log| log.history.is_valid())
    }

    fn final_checks(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            if self.has_final_checks() {
                self.run.show_phase("the final checks begin");
            }
            self.run.diagnosis.begin_audit();
            let start = |client| Client::start(&self.run, client, &self.nodes, None);
            let last = Vec::from_iter(self.run.clients_of(Phase::Final).into_iter().map(start));
            self.run.phases.clients_finish(&clients::started(&last)).await;
            join_all(self.composer.iter().map(|it| it.conclude())).await;
        })
    }

    fn record_end(&self) {
        self.run.record_end(&self.nodes, &self.clients);
    }
}

impl Started {
    async fn storm(&self, storm: &Storm) {
        let run = &self.run;
        if !storm.has_operator {
            run.stage.without_operator();
        }
        if storm.allows_silence {
            run.stage.allow_silence_after_disk_errors();
        }
        run.wait_for_announcement(self.clients.iter().map(|client| client.member)).await;
        sleep(storm.after).await;
        let lasts = self.finish_start(storm).await;
        run.show_phase("the storm begins");
        if run.can_stop_faults() {
            run.storm_with_quiet_periods(lasts, async |from| self.storm_from(storm, from..lasts).await).await;
        } else {
            self.storm_from(storm, Duration::ZERO..lasts).await;
        }
        run.show_phase("the storm ends, and the recovery begins");
    }

    /// In a seed with the condition `formed`, waits until the cluster works, and settles its disks. Returns the length of
    /// the storm.
    async fn finish_start(&self, storm: &Storm) -> Duration {
        let (run, mut lasts) = (&self.run, storm.lasts);
        if !run.has_only_adapters() || !run.starts_formed() {
            return lasts;
        }
        if storm.may_begin_early && !self.may_change_members() {
            let factor = run.phases.await_first_answer().await;
            lasts *= if storm.may_stretch { factor } else { 1 };
        }
        run.settle_disks(&self.nodes);
        lasts
    }

    /// Injects the faults of this part of the storm.
    async fn storm_from(&self, storm: &Storm, part: Range<Duration>) {
        let (from, lasts) = (part.start, part.end - part.start);
        let Started { run, nodes, clients, has_endless_work, .. } = self;
        let own_nodes = clients.iter().filter(|client| !client.started.is_guest);
        let mut hosts = Vec::from_iter(own_nodes.map(|client| client.started.host));
        hosts.extend(nodes.iter().filter(|node| node.service.acts_as_client.get()).map(|node| node.id));
        let running = storm.nodes.iter().map(|at| &nodes[*at]).filter(|node| !node.service.is_done.get());
        let servers = Vec::from_iter(running.map(|node| node.id).filter(|id| !hosts.contains(id)));
        let peers = nodes.iter().filter(|node| !node.service.is_done.get()).map(|node| node.id);
        run.stage
            .context()
            .faults
            .set_exempt_peers(peers.filter(|id| !servers.contains(id) && !hosts.contains(id)).collect());
        if !storm.sequence.is_empty() {
            let strikes = storm.sequence.iter().filter_map(|fault| fault.strike(run.world, from)).collect();
            return run.stage.inject(strikes, &servers, &hosts).await;
        }
        let weather = storm.weather(lasts).may_outlast_clients(!has_endless_work && !clients.is_empty());
        let leader_line = run.setup.nodes.iter().find_map(|node| match &node.leader {
            Some(Condition::Text(text)) => Some(text.as_str()),
            _ => None,
        });
        let weather = weather.leader_line(leader_line);
        if run.setup.application.is_empty() {
            return run.stage.storm(weather, &servers, &hosts).await;
        }
        let faults = &run.stage.context().faults;
        let planned_end = faults.busy_time() + lasts;
        let dependencies = &self.dependencies(&servers);
        faults.storm_of_application(weather, &servers, &hosts, dependencies).await;
        self.overtime.set(faults.busy_time().saturating_sub(planned_end));
    }

    /// Returns the servers that `application` does not name. A node without an open port is taken
    /// for a worker of the application.
    fn dependencies(&self, servers: &[NodeId]) -> Vec<NodeId> {
        let is_named = |id| self.run.setup.application.iter().any(|at| self.nodes[*at].id == id);
        servers.iter().copied().filter(|id| !is_named(*id) && self.run.world.has_listened(*id)).collect()
    }
}
