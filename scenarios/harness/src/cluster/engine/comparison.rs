//! The step after the probes that compares the errors of ordinary requests with those without faults. The probes show
//! that a request can succeed; this shows an outage that affects only one *class* of requests, or only a share of them.
//!
//! ```text
//! first pass:   each class again ── no error ──► done
//!                     └─► samples, which `run/passes.rs` compares with those of a rehearsal
//! second pass:  samples until the deadline ── one is no worse ──► done
//!                     └─► a large sample decides
//! ```
//! Before edition 3 a seed sends no further request, since that could fail it. Its first pass only lists the errors
//! that it has seen anyway, and the samples are taken in a run of their own, which yields nothing but warnings.

use std::time::Duration;

use stormglass_sim::time::sleep;

use super::examiner::REHEARSAL_TIMEOUT;
use super::{Examiner, Participants, Phases};
use crate::outcome::{Confidence, LoadSample, MissingEvidence, RequestClass, RunPass};
use crate::recovery::{OpCategory, Outage, Probe, ProbeOp, WantedOp};
use crate::support::SmallRng;

/// The number of requests that every seed sends of each class for which the probes are no ordinary examples.
const RESENT: u64 = 2;

/// The sizes of a sample that looks for errors, and of one that decides about them.
const SMALL_SAMPLE: u64 = 40;
const LARGE_SAMPLE: u64 = 300;

/// The first pause between two samples of a second pass. Each further one is four times as long.
const FIRST_PAUSE: Duration = Duration::from_secs(4);

/// The percentage of errors that the data may explain in a user's model, as when a queue is often empty by chance.
const CUSTOM_PERCENT: u64 = 15;

/// How often a rehearsal tries a class of requests before it reports that none succeeds.
const REHEARSED_TRIES: u64 = 12;

impl Phases {
    /// Samples the load after the probes. Returns an outage if it has more errors than in the rehearsal.
    pub(super) async fn compare_load(
        &self,
        participants: &Participants,
        examiner: &Examiner<'_>,
    ) -> Option<Outage> {
        let may_fail_run = self.stage.context().edition().compares_load;
        if !self.stage.context().switches().samples_load
            || participants.server_nodes().any(|node| self.stage.is_damaged(node))
            || !self.meter.with(|availability| availability.outages().is_empty())
        {
            return None;
        }
        if self.pass == RunPass::First {
            let samples =
                if may_fail_run { examiner.samples_with_errors().await } else { examiner.observed_errors() };
            self.evidence.add_load_samples(samples, !may_fail_run);
        }
        let RunPass::Second(baseline) = &self.pass else { return None };
        for before in &baseline.load {
            let Some(after) = self.lasting_errors(examiner, before).await else { continue };
            let category = self.meter.with(|availability| availability.category_of(&after.class));
            let is_custom = category == Some(OpCategory::Custom);
            if is_custom && after.percent() < CUSTOM_PERCENT {
                continue;
            }
            let missing = MissingEvidence::MoreErrors {
                requests: after.class.to_string(),
                percent: after.percent(),
                percent_before: before.percent(),
            };
            let is_certain = !is_custom && !self.meter.with(|availability| availability.may_have_shrunk);
            let outage = self.outage(missing, is_certain, after.telling_error(before));
            if may_fail_run {
                return Some(outage);
            }
            let error = outage.error.map(|error| format!(": {error}")).unwrap_or_default();
            self.evidence.warn(format!("{}{error}; `edition = 3` fails on this", outage.gap.warning()));
        }
        None
    }

    /// Returns a sample that is worse than `before`, unless the errors cease before the deadline.
    async fn lasting_errors(&self, examiner: &Examiner<'_>, before: &LoadSample) -> Option<LoadSample> {
        let (give_up_at, mut pause) = (self.world.now() + self.recovery_timeout(), FIRST_PAUSE);
        loop {
            let is_over = self.world.now() >= give_up_at;
            // A small sample may fall between two bursts of errors, so only a large one decides.
            let take_small = || examiner.sample(&before.class, SMALL_SAMPLE);
            if is_over || !take_small().await.is_worse_than(before, Confidence::Hint) {
                let after = examiner.sample(&before.class, LARGE_SAMPLE).await;
                let is_worse = after.is_worse_than(before, Confidence::Verdict);
                if is_over || !is_worse {
                    return is_worse.then_some(after);
                }
            }
            sleep(pause.min(give_up_at.saturating_sub(self.world.now()))).await;
            pause *= 4;
            // A role may have moved meanwhile, so find the clients that work now.
            self.expect_recovery();
            examiner.probe(REHEARSAL_TIMEOUT).await;
        }
    }
}

impl Examiner<'_> {
    /// Sends each class of requests again, and returns a sample of each class whose errors do not cease at once.
    async fn samples_with_errors(&self) -> Vec<LoadSample> {
        let classes = self.availability.borrow().load.classes();
        for class in classes {
            let category = self.availability.borrow().category_of(&class);
            if !class.is_small() || category == Some(OpCategory::BuiltIn) {
                self.sample(&class, RESENT).await;
            }
        }
        let (observed, mut samples) = (self.availability.borrow().load.observed.clone(), Vec::new());
        for LoadSample { class, failures, .. } in observed {
            // The first sample uses up the connections from before the faults.
            if failures > 0 && self.sample(&class, SMALL_SAMPLE).await.failures > 0 {
                samples.push(self.sample(&class, SMALL_SAMPLE).await);
            }
        }
        samples.retain(|sample| sample.failures > 0);
        samples
    }

    /// Returns the errors that the run has met anyway. One error of a small request is too common to count.
    pub(super) fn observed_errors(&self) -> Vec<LoadSample> {
        let availability = self.availability.borrow();
        let is_suspect =
            |sample: &&LoadSample| sample.failures >= if sample.class.is_small() { 2 } else { 1 };
        let suspects = availability.load.observed.iter().filter(is_suspect);
        suspects.map(|sample| availability.in_context(sample.clone())).collect()
    }

    /// Takes the samples with which a seed is compared, after `warm_up` requests of any class.
    pub(super) async fn samples_without_faults(
        &self,
        classes: &[RequestClass],
        warm_up: u64,
    ) -> Vec<LoadSample> {
        let clients = self.availability.borrow().recovered_writers();
        self.send(&clients, &WantedOp::ANY, warm_up).await;
        let mut samples = Vec::new();
        for class in classes {
            samples.push(self.sample(class, LARGE_SAMPLE).await);
        }
        samples
    }

    /// Tries each class of requests that the workload can draw, and warns about those that never succeed.
    pub(super) async fn rehearse_classes(&self) {
        let classes = || self.availability.borrow().load.classes();
        let clients = self.availability.borrow().recovered_writers();
        // Discover the classes, by asking for a request of a new one until the workload has none.
        while self.send(&clients, &WantedOp::Except(classes()), 1).await {}
        // The examination has tried the small ones.
        'classes: for class in classes().into_iter().filter(|class| !class.is_small()) {
            let mut error = String::new();
            for _ in 0..REHEARSED_TRIES {
                let sample = self.sample(&class, 1).await;
                let Some(latest) = sample.telling_error(&sample) else { continue 'classes };
                error = latest;
            }
            self.stage.context().evidence.transcribe(&format!("a {class}"), &error, false);
            self.stage.context().evidence.warn(format!("no {class} succeeded without faults: {error}"));
        }
    }

    /// Sends requests of one class through the clients that have recovered.
    async fn sample(&self, class: &RequestClass, size: u64) -> LoadSample {
        let clients = self.availability.borrow().recovered_clients(class);
        let empty = self.availability.borrow().in_context(LoadSample::new(class.clone()));
        let category = self.availability.borrow().category_of(class);
        let wanted = match category {
            // An operation of the user's model may need the others, as a withdrawal needs deposits.
            Some(OpCategory::Custom) => WantedOp::ANY,
            Some(OpCategory::ErasesAll) => return empty,
            _ => WantedOp::Of(class.clone()),
        };
        self.availability.borrow_mut().load.sample = Some(empty);
        self.send(&clients, &wanted, size).await;
        self.availability.borrow_mut().load.sample.take().expect("only one sample is taken at a time")
    }

    /// Sends `count` operations of the workload, one at a time. Returns `false` if it has none that is wanted.
    async fn send(&self, clients: &[String], wanted: &WantedOp, count: u64) -> bool {
        // The order is random, since a fixed one could coincide with errors that have a period.
        let mut rng = SmallRng(self.stage.world().now().as_nanos() as u64);
        let requests = || self.availability.borrow().load.requests;
        for _ in 0..count {
            let before = requests();
            if !clients.is_empty() {
                let client = clients[rng.below(clients.len() as u64) as usize].clone();
                (self.perform)(Probe::new(client, ProbeOp::Drawn(wanted.clone()))).await;
            }
            if requests() == before {
                return false;
            }
        }
        true
    }
}
