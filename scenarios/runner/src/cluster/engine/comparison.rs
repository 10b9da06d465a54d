//! The step after the probes that compares the errors of ordinary requests with those without faults. The probes show
//! that a request can succeed; this shows an outage that affects only one *class* of requests, or only a share of them.
//!
//! ```text
//! at first:     each class again ── no error ──► done
//!                     └─► samples, which the runner compares with those of a rehearsal
//! repetition:   samples until the deadline ── one is no worse ──► done
//!                     └─► a large sample decides
//! ```
//! The sparse requests of the [watch](super::watch) are one more class.

use std::time::Duration;

use super::retry::{Backoff, Retry};
use super::{Examiner, Participants, Phases};
use crate::outcome::{Confidence, Doubt, Health, LoadSample, MissingEvidence, Remark, RequestClass};
use crate::recovery::{OpCategory, Probe, ProbeOp, WantedOp};
use crate::support::SmallRng;

/// The number of requests that every seed sends of each class for which the probes are no ordinary examples.
const RESENT: u64 = 2;

/// The sizes of a sample that looks for errors, and of one that decides about them.
const SMALL_SAMPLE: u64 = 40;
const LARGE_SAMPLE: u64 = 300;

/// The size of a deciding sample of sparse requests, which takes minutes.
const SPARSE_SAMPLE: u64 = 100;

/// The first pause between two samples of a repetition. Each further one is four times as long.
const FIRST_PAUSE: Duration = Duration::from_secs(4);

/// How often a rehearsal tries a class of requests before it reports that none succeeds.
const REHEARSED_TRIES: u64 = 12;

impl Phases {
    /// Samples the load after the probes, and records an outage if it has more errors than in the rehearsal.
    pub(super) async fn compare_load(
        &self,
        participants: &Participants,
        examiner: &Examiner<'_>,
        is_watched: bool,
    ) -> Health {
        let is_damaged = participants.server_nodes().any(|node| self.stage.is_damaged(node));
        if is_damaged {
            return Health::NoEvidence;
        }
        let doubted = self.setup.controls.baseline.iter().flat_map(|baseline| &baseline.load);
        for before in doubted.filter(|before| before.class != RequestClass::Sparse) {
            if self.await_fewer_errors(examiner, before, self.world.now()).await == Health::Broken {
                return Health::Broken;
            }
        }
        if self.setup.rehearsal.is_none() {
            let samples = examiner.samples_with_errors().await;
            self.evidence.raise(samples.into_iter().map(Doubt::Errors));
        }
        if is_watched { self.watch_with_requests(participants, examiner).await } else { Health::Healthy }
    }

    /// Finds the clients that work now, since a role may have moved, and records any outage.
    pub(super) async fn probe_again(&self, examiner: &Examiner<'_>) -> Health {
        self.expect_recovery();
        examiner.check_recovery(self.plan.strictness, self.recovery_timeout()).await
    }

    /// Takes samples until one has no more errors than `before`. Records an outage if none has by the deadline, which
    /// counts from the time `since`.
    pub(super) async fn await_fewer_errors(
        &self,
        examiner: &Examiner<'_>,
        before: &LoadSample,
        since: Duration,
    ) -> Health {
        // This gives no deciding sample if the probes or a small sample have already failed.
        let measure = async |retry: &mut Retry| {
            let is_first = retry.next_pause == FIRST_PAUSE;
            if !is_first && self.probe_again(examiner).await == Health::Broken {
                // The probes have recorded their outage, so there is nothing left to wait for.
                retry.deadline = Duration::ZERO;
                return None;
            }
            retry.needs_another = !retry.is_overdue();
            // A small sample may fall between two bursts of errors, so only a large one decides.
            let take_small = || examiner.sample(&before.class, SMALL_SAMPLE);
            if retry.needs_another
                && take_small().await.compared_with(before, Confidence::Hint) == Health::Broken
            {
                return None;
            }
            Some(examiner.deciding_sample(&before.class).await)
        };
        let check = |after: &LoadSample| after.compared_with(before, Confidence::Verdict);
        let mut retry = Retry::new(self.world, self.recovery_timeout(), FIRST_PAUSE, Backoff::Multiply(4));
        retry.deadline = since + self.recovery_timeout();
        let last = retry.run(measure, |after| after.as_ref().map(check) == Some(Health::Healthy)).await;
        last.map_or(Health::Broken, |after| self.report_errors(before, &after, check(&after)))
    }

    /// Records that a class of requests had more errors than without faults, unless it was seen to recover.
    fn report_errors(&self, before: &LoadSample, after: &LoadSample, health: Health) -> Health {
        if health == Health::NoEvidence {
            self.evidence.add_gap(MissingEvidence::UnexaminedErrors);
        }
        if health != Health::Broken {
            return health;
        }
        let missing = MissingEvidence::MoreErrors {
            requests: after.class.to_string(),
            percent: after.percent(),
            percent_before: before.percent(),
        };
        // The data may explain the errors in a user's model, as when a queue is often empty.
        let category = self.meter.with(|availability| availability.category_of(&after.class));
        let is_custom = category == Some(OpCategory::Custom);
        let is_certain = !is_custom && !self.meter.with(|availability| availability.may_have_shrunk);
        self.report_outages([self.outage(missing, is_certain, after.telling_error(before))])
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
            samples.push(self.deciding_sample(class).await);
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
            self.stage
                .context()
                .evidence
                .warn(Remark::NeverSucceeds { request: &class.to_string(), error: &error });
        }
    }

    async fn deciding_sample(&self, class: &RequestClass) -> LoadSample {
        self.sample(class, if *class == RequestClass::Sparse { SPARSE_SAMPLE } else { LARGE_SAMPLE }).await
    }

    /// Sends requests of one class through the clients that have recovered.
    pub(super) async fn sample(&self, class: &RequestClass, size: u64) -> LoadSample {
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
        if *class == RequestClass::Sparse {
            self.send_sparsely(&clients, size).await;
        } else {
            self.send(&clients, &wanted, size).await;
        }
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
