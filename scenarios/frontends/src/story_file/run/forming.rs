//! The start of a story file: the nodes become ready, and the setup clients run. In some seeds, faults strike meanwhile.

use std::rc::Rc;

use futures::FutureExt;
use futures::future::join_all;
use stormglass_harness::Weather;
use stormglass_harness::internal::cluster::Server;
use stormglass_harness::internal::{SeedCondition, SetupFaults};
use stormglass_sim::NodeId;
use stormglass_sim::time::timeout;

use super::Run;
use super::clients::{self, Client};
use super::nodes::Node;
use crate::story_file::member::{Announces, Member};
use crate::story_file::schema::Phase;
use crate::story_file::setup::Setup;

const READY: &str = "the nodes become ready";

/// The faults that a seed injects while its cluster forms.
struct EarlyFaults {
    weather: Weather,
    servers: Vec<NodeId>,
}

/// Returns whether some seeds of a story may have faults before the storm.
pub(super) fn allows_early_faults(setup: &Setup) -> bool {
    !setup.conditions.contains(&SeedCondition::FormedCluster) && obstacle_to_early_faults(setup).is_none()
}

pub(super) fn setup_faults(setup: &Setup) -> SetupFaults {
    if !allows_early_faults(setup) || !has_setup(setup) {
        SetupFaults::Never
    } else if setup.conditions.contains(&SeedCondition::FormingCluster) {
        SetupFaults::Always
    } else {
        SetupFaults::InSomeSeeds
    }
}

fn has_setup(setup: &Setup) -> bool {
    setup.clients.iter().any(|client| client.phase == Phase::Setup)
}

fn obstacle_to_early_faults(setup: &Setup) -> Option<&'static str> {
    if !setup.storm.may_begin_early {
        Some("`after` says when the faults begin")
    } else if !setup.application.is_empty() {
        Some("the story tests an `application`")
    } else if setup.nodes.iter().chain(&setup.clients).any(|member| member.announces != Announces::No) {
        Some("a program announces the end of the setup")
    } else if !has_setup(setup) && !can_repeat_first_start(setup) {
        Some("there is no setup client, and a node has `setup` or an image, or none has `ready`")
    } else {
        None
    }
}

/// Returns whether the first start of the nodes is like any other, and is awaited. A `setup` command or the entrypoint
/// of an image may leave a half-initialised folder, which it refuses afterwards.
fn can_repeat_first_start(setup: &Setup) -> bool {
    setup.nodes.iter().all(|node| node.setup.is_none() && node.base.is_none())
        && setup.nodes.iter().any(|node| node.ready.is_some() || node.started.is_some())
}

impl Run {
    /// Returns when the nodes are ready and the setup clients have finished.
    pub(super) async fn form_cluster(self: &Rc<Self>, nodes: &[Rc<Node>], servers: &[Rc<dyn Server>]) {
        let (faults, early) = (&self.stage.context().faults, self.early_faults(nodes));
        if let Some(early) = early.as_ref().filter(|_| can_repeat_first_start(self.setup)) {
            let ready = timeout(self.setup.deadline, join_all(servers.iter().map(|server| server.ready())));
            // No node is ready yet, so none is awaited after its fault.
            faults
                .strike_during(ready.map(drop).boxed_local(), early.weather, &early.servers, async |_| ())
                .await;
        }
        self.phases.wait_until_ready(servers, READY).await;
        self.wait_for_announcement(&self.setup.nodes).await;
        // Adapters keep writing during the storm, so their story settles its disks later. What other clients write
        // before the storm may be all that their story can lose.
        if !self.has_only_adapters() && self.starts_formed() {
            self.settle_disks(nodes);
        }
        for table in self.clients_of(Phase::Setup).chunk_by(|one, next| one.host.group == next.host.group) {
            if let Some(early) =
                early.as_ref().filter(|_| self.stage.context().conditions.may_disturb_setup())
            {
                self.set_up_despite_faults(table, nodes, servers, early).await;
                continue;
            }
            for _ in 0..1 + u8::from(self.stage.context().conditions.repeats_setup()) {
                self.set_up(table, nodes).await;
            }
        }
    }

    /// Returns whether the storm has clients, and all of them perform generated operations.
    pub(super) fn has_only_adapters(&self) -> bool {
        let clients = self.clients_of(Phase::Storm);
        !clients.is_empty() && clients.iter().all(|client| client.adapter.is_some())
    }

    /// Returns whether the story has random faults, and this seed has the condition `formed`.
    pub(super) fn starts_formed(&self) -> bool {
        let storm = &self.setup.storm;
        !storm.kinds.is_empty()
            && storm.sequence.is_empty()
            && self.stage.context().conditions.starts_formed()
    }

    pub(super) fn settle_disks(&self, nodes: &[Rc<Node>]) {
        if !self.setup.tests_first_start {
            self.stage.context().faults.settle_disks(&Vec::from_iter(nodes.iter().map(|node| node.id)));
        }
    }

    fn early_faults(&self, nodes: &[Rc<Node>]) -> Option<EarlyFaults> {
        let storm = &self.setup.storm;
        // A story without random faults has no conditions to miss.
        if storm.kinds.is_empty() || !storm.sequence.is_empty() {
            return None;
        }
        if !allows_early_faults(self.setup) {
            self.stage.context().conditions.skip_forming(obstacle_to_early_faults(self.setup)?);
            return None;
        }
        let weather = storm.weather(storm.lasts);
        let targets = storm.nodes.iter().map(|at| &nodes[*at]).filter(|node| !node.member.is_job);
        let early = EarlyFaults { weather, servers: targets.map(|node| node.id).collect() };
        self.stage.context().faults.draws_early_faults(weather).then_some(early)
    }

    /// Runs the setup clients of one table.
    async fn set_up(self: &Rc<Self>, table: &[&'static Member], nodes: &[Rc<Node>]) {
        self.take_output(table);
        let clients: Vec<_> = table.iter().map(|client| Client::start(self, client, nodes, None)).collect();
        self.phases.setup_finishes(&clients::started(&clients)).await;
    }

    /// Runs the setup clients of one table during faults, and then once more without: even one that exits with 0 may
    /// have ignored an error. If they fail both times, the harness repeats the seed without early faults.
    async fn set_up_despite_faults(
        self: &Rc<Self>,
        table: &[&'static Member],
        nodes: &[Rc<Node>],
        servers: &[Rc<dyn Server>],
        early: &EarlyFaults,
    ) {
        let (context, mut has_succeeded) = (self.stage.context(), false);
        let attempt = async { has_succeeded = self.attempt_setup(table, nodes).await }.boxed_local();
        let recover = async |_| self.phases.wait_until_ready(servers, READY).await;
        if !context.faults.strike_during(attempt, early.weather, &early.servers, recover).await {
            // Without a fault, only an ordinary run reports why the setup fails.
            if !has_succeeded {
                self.set_up(table, nodes).await;
            }
            return;
        }
        let first_output = self.take_output(table);
        if self.attempt_setup(table, nodes).await {
            return;
        }
        if !has_succeeded {
            context.evidence.note_failed_setup();
            self.stage.inconclusive("faults have interrupted a setup that cannot be repeated").await;
        }
        self.outputs.borrow_mut().insert(&table[0].host.group, first_output);
    }

    /// Runs setup clients that may fail, and returns whether all have succeeded.
    async fn attempt_setup(self: &Rc<Self>, table: &[&'static Member], nodes: &[Rc<Node>]) -> bool {
        let clients: Vec<_> = table.iter().map(|client| Client::start_attempt(self, client, nodes)).collect();
        _ = timeout(self.setup.deadline, join_all(clients.iter().map(|client| client.started.end.clone())))
            .await;
        for client in &clients {
            client.stop(self.world);
        }
        clients.iter().all(|client| client.has_succeeded.get())
    }

    /// Removes what an earlier run of a table has printed for `stdin-from`.
    fn take_output(&self, table: &[&'static Member]) -> Vec<u8> {
        self.outputs.borrow_mut().remove(table[0].host.group.as_str()).unwrap_or_default()
    }
}
