//! Turns the reports of sanitizers into failures.

use std::time::Duration;

use crate::outcome::{ErrorOrigin, Failure, FailureSignature, Verdict, Violation, without_values};
use crate::support::span;

/// A report that a sanitizer or a race detector has printed.
#[derive(Debug)]
pub struct SanitizerReport {
    /// The name of the node or client.
    pub name: String,
    /// The name that the node shares with its replicas: `db` for `db2`.
    pub role: String,
    /// The virtual time of the first line.
    pub at: Duration,
    /// The name of the sanitizer.
    pub detector: String,
    /// The kind of error, and its frames.
    pub origin: ErrorOrigin,
    /// The message and stack of an exit or a failed test that this report causes, so that it is not reported twice.
    pub origin_of_exit: ErrorOrigin,
    /// The first lines, each preceded by a newline.
    pub output: String,
}

/// The distinct reports of a run.
#[derive(Debug, Default)]
pub struct SanitizerReports(Vec<SanitizerReport>);

impl SanitizerReports {
    /// Records a report. It fails the run, but does not end it.
    pub fn add(&mut self, report: SanitizerReport) {
        if !self.0.iter().any(|other| other.role == report.role && other.origin == report.origin) {
            self.0.push(report);
        }
    }

    /// Adds a failure for each report that is not already the reason of a failed exit or test.
    pub(super) fn check(&self, failures: &mut Vec<Failure>) {
        for report in &self.0 {
            if !failures.iter().any(|failure| report.explains(&failure.identity)) {
                failures.push(report.failure());
            }
        }
    }
}

impl SanitizerReport {
    fn explains(&self, identity: &FailureSignature) -> bool {
        let (FailureSignature::Exit { origin, .. }
        | FailureSignature::Signal { origin, .. }
        | FailureSignature::Test { cause: origin, .. }) = identity
        else {
            return false;
        };
        let own = &self.origin_of_exit;
        let message = |origin: &ErrorOrigin| origin.message.as_deref().map(without_values);
        message(origin) == message(own) && (own.frames.is_empty() || own.frames == origin.frames)
    }

    fn failure(&self) -> Failure {
        let SanitizerReport { name, role, at, detector, origin, output, .. } = self;
        let witness = format!(
            "{detector} reported an error in {name}\nit did so at {}, and the run continued{output}",
            span(*at)
        );
        let violation = Violation::new("claim", format!("{detector} finds no error in {role}"), witness);
        let (role, detector, origin) = (role.clone(), detector.clone(), origin.clone());
        let identity = FailureSignature::Sanitizer { role, detector, origin };
        Failure::new(Verdict::Safety, violation).identified_as(identity)
    }
}
