//! The life of a node with `job = true`: the fault that each seed aims at one of its sites, and the clients that look at its
//! files when it has finished.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use futures::lock::Mutex;
use stormglass_harness::internal::sweep::Sweeper;
use stormglass_sim::process::{Exit, Program};
use stormglass_sim::task;
use stormglass_sim::time::sleep;

use super::{Node, POLL};
use crate::stack;
use crate::story_file::schema::Phase;

/// Held by whatever may still stop or start the node of a job: its sweep, or a client.
pub(super) type JobTurn = Arc<Mutex<()>>;

impl Node {
    /// Begins to follow the disk changes of a job that is about to start for the first time.
    pub(super) fn begin_sweep(self: &Rc<Node>) {
        let (run, id) = (&self.run, self.id);
        let (world, kinds) = (run.world, run.setup.faults_of_job(self.position));
        let Some(turn) = self.turn.try_lock_owned().filter(|_| !kinds.is_empty()) else { return };
        let sweeper = Sweeper::new(&run.stage, id, Path::new(self.member.working_directory()));
        let sweeper = if run.stage.context().is_rehearsal() {
            sweeper.surveying(move || stack::of_disk_change(world, id))
        } else {
            sweeper.with_trial_of_seed(&kinds, !run.clients_of(Phase::Final).is_empty())
        };
        let node = self.clone();
        drop(task::spawn(async move {
            // The storm may stop the job too, and then starts it again.
            let has_succeeded = async {
                loop {
                    match world.wait(id).await {
                        Exit::Stopped => sleep(POLL).await,
                        _ if world.starts(id) == 0 => sleep(POLL).await,
                        exit => break exit.is_success(),
                    }
                }
            };
            let has_struck = sweeper.follow(has_succeeded, &mut || ()).await.is_some();
            if has_struck && !node.service.is_done.get() {
                sleep(POLL).await;
                if node.run.stage.context().faults.fault_of(id).is_none() && !node.service.is_done.get() {
                    world.restart(id);
                }
            }
            drop(turn);
        }));
    }

    /// Runs a client on the node of a job, once that has finished.
    pub(in crate::story_file::run) async fn run_after_job(self: Rc<Node>, program: Program) {
        let (world, id) = (self.run.world, self.id);
        while !self.service.is_done.get() {
            sleep(POLL).await;
        }
        let _turn = self.turn.lock().await;
        // The end of the storm starts every node, even one that has nothing left to run.
        world.stop(id);
        world.replace_program(id, program);
        world.restart(id);
        world.retire(id);
        world.wait(id).await;
    }
}
