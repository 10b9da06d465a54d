//! The steps of a story file from the storm on, which the shared phases call.

use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_harness::internal::cluster::FrontEnd;
use stormglass_harness::weather::DEFAULT_STORM;
use stormglass_sim::time::sleep;

use super::Run;
use super::clients::{self, Client};
use super::composer::Composer;
use super::nodes::Node;
use crate::story_file::faults::Storm;
use crate::story_file::schema::{Condition, Phase};

/// A story whose nodes are ready, and whose clients of the storm have started.
pub(super) struct Started {
    pub(super) run: Rc<Run>,
    pub(super) nodes: Rc<[Rc<Node>]>,
    pub(super) clients: Vec<Client>,
    pub(super) composer: Option<Rc<Composer>>,
    /// Whether any client or test command works until it is stopped.
    pub(super) has_endless_work: bool,
}

impl FrontEnd for Started {
    fn inject_faults(&self) -> LocalBoxFuture<'_, ()> {
        match &self.run.setup.storm {
            Some(storm) => Box::pin(self.storm(storm)),
            None => Box::pin(sleep(if self.has_endless_work { DEFAULT_STORM } else { Duration::ZERO })),
        }
    }

    fn has_final_phase(&self) -> bool {
        self.has_endless_work || !self.run.clients_of(Phase::Final).is_empty()
    }

    fn end_storm(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            self.clients.iter().filter(|it| it.member.is_workload).for_each(|it| it.stop(self.run.world));
            join_all(self.composer.iter().map(|it| it.end_storm())).await;
        })
    }

    fn allows_early_reads(&self) -> bool {
        self.run.setup.check.as_ref().is_some_and(|check| check.forbids_stale_reads())
            && self.composer.is_none()
            && self.run.clients_of(Phase::Final).is_empty()
    }

    fn is_history_valid(&self) -> bool {
        self.run.log.as_ref().is_some_and(|log| log.is_valid())
    }

    fn final_checks(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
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
        let Started { run, nodes, clients, has_endless_work, .. } = self;
        let own_nodes = clients.iter().filter(|client| !client.started.is_guest);
        let mut hosts = Vec::from_iter(own_nodes.map(|client| client.started.host));
        hosts.extend(nodes.iter().filter(|node| node.service.acts_as_client.get()).map(|node| node.id));
        run.wait_for_announcement(clients.iter().map(|client| client.member)).await;
        sleep(storm.after).await;
        let running = storm.nodes.iter().map(|at| &nodes[*at]).filter(|node| !node.service.is_done.get());
        let servers = Vec::from_iter(running.map(|node| node.id).filter(|id| !hosts.contains(id)));
        if !run.stage.rules().is_before_format_6() {
            let peers = nodes.iter().filter(|node| !node.service.is_done.get()).map(|node| node.id);
            run.stage
                .set_exempt_peers(peers.filter(|id| !servers.contains(id) && !hosts.contains(id)).collect());
        }
        if !storm.sequence.is_empty() {
            let strikes = storm.sequence.iter().map(|fault| fault.strike(run.world)).collect();
            return run.stage.inject(strikes, &servers, &hosts).await;
        }
        let weather = storm.weather().may_outlast_clients(!has_endless_work && !clients.is_empty());
        let leader_line = run.setup.nodes.iter().find_map(|node| match &node.leader {
            Some(Condition::Text(text)) => Some(text.as_str()),
            _ => None,
        });
        run.stage.storm(weather.leader_line(leader_line), &servers, &hosts).await
    }
}
