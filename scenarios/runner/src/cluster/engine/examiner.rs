//! Sends the probes that [`recovery`](crate::recovery) asks for. One *examination* tries each kind of operation through
//! each client and server. A rehearsal's is the *baseline*, and what falls short of that after a storm is an outage.

use std::cell::RefCell;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_sim::time::sleep;

use super::Strictness;
use crate::Stage;
use crate::outcome::{Baseline, Doubt, Health, Measurement, RehearsalStep, WorkingShare};
use crate::recovery::{Availability, Probe, ProbeOp, ProbeRounds, ProbeStep};

/// A rehearsal repeats its examination until two in a row have the same result, but at most this often.
const MAX_EXAMINATIONS: usize = 5;
/// The pause after an examination in which something has failed, so that an election can finish.
const SETTLING: Duration = Duration::from_secs(2);

/// The time for which one of these examinations waits for a write.
const REHEARSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Performs a probe, and adds it to the [`Availability`]. In a rehearsal it returns what was asked and answered.
type PerformProbe<'a> = Box<dyn Fn(Probe) -> LocalBoxFuture<'a, Option<RehearsalStep>> + 'a>;

/// What an examination needs of a front end.
pub struct Examiner<'a> {
    /// The stage of the run.
    pub stage: &'a Stage,
    /// The outcomes of the run's operations. Its `scope` must already list the clients and servers to probe.
    pub availability: &'a RefCell<Availability>,
    /// Performs the probes.
    pub perform: PerformProbe<'a>,
}

impl Examiner<'_> {
    /// Finds out what works in a rehearsal, and records that as its baseline.
    pub async fn rehearse(&self) {
        let mut transcript = Vec::new();
        let baseline = Baseline { measurements: self.measure(&mut transcript).await, ..Baseline::default() };
        self.availability.borrow_mut().baseline.clone_from(&baseline);
        let mut report = self.stage.context().evidence.rehearsal();
        report.baseline = Some(baseline);
        report.transcript.extend(transcript);
    }

    /// Repeats the examination until its result is stable, and returns the measurements on which the last two agree.
    /// `transcript` gets the requests and answers of the last one.
    pub(super) async fn measure(&self, transcript: &mut Vec<RehearsalStep>) -> Vec<Measurement> {
        // Set the baseline aside, so that it does not decide when the probes stop.
        let baseline = std::mem::take(&mut self.availability.borrow_mut().baseline);
        let (mut previous, mut stable) = (Vec::new(), Vec::new());
        for _ in 0..MAX_EXAMINATIONS {
            self.availability.borrow_mut().begin_recovered(self.stage.world().now());
            *transcript = self.probe(REHEARSAL_TIMEOUT).await;
            let found = self.availability.borrow().measure_recovery();
            stable.clone_from(&found);
            stable.retain(|found| previous.contains(found));
            if stable == found {
                break;
            }
            if found.iter().any(|found| found.share != WorkingShare::All) {
                sleep(SETTLING).await;
            }
            previous = found;
        }
        self.availability.borrow_mut().baseline = baseline;
        stable
    }

    /// Probes until everything works again, and records what does not.
    pub async fn check_recovery(&self, strictness: Strictness, timeout: Duration) -> Health {
        let (context, world) = (self.stage.context(), self.stage.world());
        let (evidence, give_up_at) = (&context.evidence, world.now() + timeout);
        world.note("the clients probe whether everything works again");
        self.probe(timeout).await;
        // The first round has asked everyone briefly. The second waits for what works in the rehearsal.
        if let Some(rehearsed) = &context.setup.controls.baseline
            && self.availability.borrow_mut().adopt_if_better(rehearsed)
        {
            self.probe(give_up_at.saturating_sub(world.now())).await;
        }
        let availability = self.availability.borrow();
        let health = strictness.report_outages(self.stage, availability.outages());
        // A rehearsal adds these results to its baseline, because some requests are only made after the final reads.
        if let Some(baseline) = &mut evidence.rehearsal().baseline {
            baseline.extend(&availability.measure_recovery());
        }
        evidence.raise(availability.doubts().into_iter().map(Doubt::Shortfall));
        evidence.examination().successes.extend(availability.successes_of_failing_operations());
        health
    }

    /// Performs one examination. In a rehearsal, it returns the last answer to each probe, for the transcript.
    pub(super) async fn probe(&self, timeout: Duration) -> Vec<RehearsalStep> {
        let world = self.stage.world();
        let mut probes = ProbeRounds::new(&self.availability.borrow(), world.now(), timeout);
        let (mut asked, mut answers) = (Vec::new(), Vec::new());
        loop {
            let next = probes.next(&self.availability.borrow(), world.now());
            let probe = match next {
                None => return answers,
                Some(ProbeStep::Pause(pause)) => {
                    sleep(pause).await;
                    continue;
                }
                Some(ProbeStep::Probe(probe)) => probe,
            };
            let Some(mut exchange) = (self.perform)(probe.clone()).await else { continue };
            let target = probe.server.as_ref().map(|server| format!(" to {server}")).unwrap_or_default();
            exchange.request.insert_str(0, &format!("{}{target}: ", probe.client));
            match asked.iter().position(|other| *other == probe) {
                Some(index) => answers[index] = exchange,
                // The transcript omits the writes of particular keys that succeed at once.
                None if exchange.ok && matches!(probe.task, ProbeOp::WriteKey(_)) => {}
                None => {
                    asked.push(probe);
                    answers.push(exchange);
                }
            }
        }
    }
}
