//! A controller of one server that restarts without its volume, and an operator who joins the groups again.

use std::cell::Cell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::rsm::encode;
use stormglass_harness::Stage;
use stormglass_raft as raft;
use stormglass_raft::server::{Config, ProposalQueue};
use stormglass_shardkv::message::{ChangeConfig, ConfigChange, RequestId};
use stormglass_shardkv::server::{ControllerConfig, ControllerMachine};
use stormglass_shardkv::spec::{Ghost, Probe};
use stormglass_sim::rand::random_u64;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{reachable, select};

use super::plan::Plan;

/// The time after which the operator mounts the volume, unless the empty controller has stopped by then.
pub(super) const MOUNTED_AFTER: Duration = Duration::from_millis(1500);

/// Starts the controller with an empty directory, at most once in a run. Clones share the flag that it has happened.
#[derive(Clone)]
pub(super) struct Unmounted {
    stage: Stage,
    plan: Rc<Plan>,
    controller: ControllerConfig,
    has_happened: Rc<Cell<bool>>,
}

impl Unmounted {
    pub(super) fn new(stage: &Stage, plan: &Rc<Plan>, controller: &ControllerConfig) -> Unmounted {
        let (stage, plan, controller) = (stage.clone(), plan.clone(), controller.clone());
        Unmounted { stage, plan, controller, has_happened: Rc::default() }
    }

    /// Runs the controller's server. If the volume is missing at this start, first runs it with an empty directory for
    /// up to [`MOUNTED_AFTER`].
    pub(super) async fn run(self, server: Config<ControllerMachine>) -> Result<(), raft::server::Error> {
        // A group that has never had a configuration cannot tell which controller is its own.
        let all_follow = |ghost: &Ghost| self.plan.groups.iter().all(|gid| ghost.adopted(*gid) > 0);
        if self.plan.is_controller_unmounted
            && self.controller.probe.ghost(all_follow) == Some(true)
            && !self.has_happened.replace(true)
            && self.stage.fault_enabled("unmounted controller")
        {
            reachable!("shardkv: the controller starts without its directory");
            let empty = self.without_directory(&server);
            let door = empty.door.clone();
            let both = async {
                select! {
                    _ = raft::server::run(empty) => {}
                    () = self.join_again(&door) => {}
                }
            };
            _ = timeout(MOUNTED_AFTER, both).await;
        }
        raft::server::run(server).await
    }

    /// Returns the configuration of a controller with an empty directory. Its probe is disabled, so if a group follows
    /// it, the observer sees that group adopt configurations that do not exist.
    fn without_directory(&self, server: &Config<ControllerMachine>) -> Config<ControllerMachine> {
        let controller = ControllerConfig { probe: Probe::disabled(), ..self.controller.clone() };
        let mut empty = controller.server(server.protocol.clone(), server.peers.clone());
        empty.storage.directory = "unmounted".into();
        let serve = empty.serve.clone();
        // Ignore the story's other operators. They expect their changes to persist, and this directory is discarded.
        empty.serve = Rc::new(move |port, door| {
            serve(port, door);
            port.on_maybe(|_, _: ChangeConfig| async { None });
        });
        empty
    }

    /// Joins the groups in another order, and moves a shard until there are many configurations.
    async fn join_again(&self, door: &ProposalQueue) {
        let (groups, clerk) = (&self.plan.groups, random_u64());
        let joins =
            groups.iter().rev().map(|&gid| ConfigChange::Join([(gid, self.plan.addresses(gid))].into()));
        let moves = groups.iter().cycle().take(8).map(|&gid| ConfigChange::Move(0, gid));
        for (rule, number) in joins.chain(moves).zip(1..) {
            let command = encode(&ChangeConfig { rule, by: RequestId { clerk, number } });
            while door.submit(command.clone()).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        }
        pending().await
    }
}
