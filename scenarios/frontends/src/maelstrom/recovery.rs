//! Applies the examination of cluster tests to Maelstrom's nodes.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::workloads::Kind;
use stormglass_harness::internal::cluster::{Examiner, Health, Strictness};
use stormglass_harness::internal::recovery::{
    Availability, PROBE_TIMEOUT, PartialOutages, Participant, Probe, ProbeScope,
};
use stormglass_harness::internal::workloads::generator::Generator;
use stormglass_harness::weather::SmallRng;

use super::history::is_answered;
use super::settings::Settings;
use super::story::Test;

pub(super) fn strictness(settings: &Settings) -> Strictness {
    let is_strict = !settings.allowed().contains(&Kind::Unanswered);
    Strictness {
        is_strict,
        partial_outages: if is_strict { PartialOutages::Fail } else { PartialOutages::Warn },
    }
}

impl Test {
    fn availability<R>(&self, act: impl FnOnce(&mut Availability) -> R) -> R {
        act(&mut self.network.journal.borrow().availability.borrow_mut())
    }

    /// Continues the workload until a write succeeds, if the faults have made the latest one fail. The recovery time
    /// only begins then.
    pub(super) async fn wait_for_write(&self, generator: &Rc<RefCell<Generator>>) {
        let world = self.stage.world();
        if self.settings.nemesis.is_empty() || self.availability(|it| it.is_writable()) {
            return;
        }
        let began = world.now();
        let deadline = began + PROBE_TIMEOUT;
        self.availability(|it| it.begin_recovered(world.now()));
        while world.now() < deadline
            && self.availability(|it| it.lacks_write())
            && !self.stage.context().clients.waits_for_removed_steps(began)
        {
            self.operations(generator, world.now() + Duration::from_secs(1)).await;
        }
    }

    /// Probes until everything works again, and records what does not. The history and the figures omit the probes.
    pub(super) async fn probe(&self, generator: &RefCell<Generator>) {
        let world = self.stage.world();
        if self.settings.nemesis.is_empty()
            && !self.stage.context().is_rehearsal()
            && self.network.journal.borrow().history.recorder.operations.iter().all(is_answered)
        {
            return;
        }
        // The first clients have one node each, and go by its name.
        let nodes = Vec::from_iter(
            self.settings.nodes.iter().take(self.workers.len()).map(|it| Participant::new(it, it)),
        );
        let availability = self.network.journal.borrow().availability.clone();
        availability.borrow_mut().scope = ProbeScope {
            clients: nodes.clone(),
            servers: nodes,
            kinds: generator.borrow().kinds(),
            ..ProbeScope::default()
        };
        availability.borrow_mut().begin_recovered(world.now());
        let rng = &RefCell::new(SmallRng(0));
        let perform = move |probe: Probe| async move {
            let worker = self.workers[self.settings.nodes.iter().position(|it| *it == probe.client)?].clone();
            let op = generator.borrow_mut().probe(&probe.task, rng.borrow_mut().below(u64::MAX))?;
            world.spawn_on(worker.client.node, async move { worker.probe(&op).await }).await.ok()
        };
        let perform = Box::new(move |probe| Box::pin(perform(probe)) as _);
        let examiner = Examiner { stage: &self.stage, availability: &availability, perform };
        if self.stage.context().is_rehearsal() {
            examiner.rehearse().await;
        } else if examiner.check_recovery(strictness(&self.settings), PROBE_TIMEOUT).await == Health::Broken {
            let advice = "\nMaelstrom accepts this, and so does `--allow unanswered`";
            self.stage.context().evidence.set_last_output(advice.to_owned());
        }
    }
}
