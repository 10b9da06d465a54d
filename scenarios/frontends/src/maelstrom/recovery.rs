//! Applies the recovery rule of cluster tests to Maelstrom's nodes.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::cluster::availability::{Availability, Next, PROBE_TIMEOUT, Probes};
use stormglass_harness::internal::workloads::generator::Generator;
use stormglass_harness::weather::Dice;
use stormglass_sim::time::sleep;

use super::history::is_answered;
use super::results::STRICT;
use super::story::Test;

impl Test {
    fn availability<R>(&self, act: impl FnOnce(&mut Availability) -> R) -> R {
        act(&mut self.network.journal.borrow_mut().availability)
    }

    /// Continues the workload until a write succeeds, if the faults have made the latest one fail. The recovery time
    /// only begins then.
    pub(super) async fn wait_for_write(&self, generator: &Rc<RefCell<Generator>>) {
        let world = self.stage.world();
        if self.settings.nemesis.is_empty() || self.availability(|it| it.is_writable()) {
            return;
        }
        let deadline = world.now() + PROBE_TIMEOUT;
        self.availability(|it| it.begin_recovered(world.now()));
        while world.now() < deadline && self.availability(|it| it.lacks_write()) {
            self.operations(generator, world.now() + Duration::from_secs(1)).await;
        }
    }

    /// Probes until everything works again, and records what does not. The history and the figures omit the probes.
    pub(super) async fn probe(&self, generator: &RefCell<Generator>) {
        let world = self.stage.world();
        if self.settings.nemesis.is_empty()
            && self.network.journal.borrow().history.recorder.operations.iter().all(is_answered)
        {
            return;
        }
        world.note("the clients probe whether everything works again");
        self.availability(|it| it.begin_recovered(world.now()));
        // The first clients have one node each, and go by its name.
        let nodes = Vec::from_iter(self.settings.nodes.iter().take(self.workers.len()).cloned());
        let (mut probes, mut dice) = (Probes::new(nodes.clone(), world.now(), PROBE_TIMEOUT), Dice(0));
        while let Some(next) = self.availability(|it| probes.next(it, world.now())) {
            match next {
                Next::Pause(pause) => sleep(pause).await,
                Next::Probe(probe) => {
                    let index =
                        nodes.iter().position(|it| it == probe.server.as_ref().unwrap_or(&probe.client));
                    let op = generator.borrow_mut().probe(&probe.task, dice.below(u64::MAX));
                    let Some((index, op)) = index.zip(op) else { continue };
                    let worker = self.workers[index].clone();
                    _ = world.spawn_on(worker.client.node, async move { worker.probe(&op).await }).await;
                }
            }
        }
        for outage in self.availability(|it| it.outages()) {
            self.stage.evidence(|evidence| outage.record(evidence, STRICT));
        }
    }
}
