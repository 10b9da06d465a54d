//! Builds failure headlines from the error messages that executables printed.

use serde::Serialize;

use crate::outcome::{Identity, RunResult};
use crate::report::title;

#[derive(Serialize)]
pub(super) struct Failure {
    title: String,
    /// The failed assertion or the last error.
    message: Option<String>,
}

/// Returns the failed tests of a run's first violation, or the error with which a program ended.
pub(super) fn failures(outcome: &RunResult) -> Vec<Failure> {
    let describe = |mut failure: crate::outcome::Failure| match &mut failure.identity {
        Identity::Test { assertion, .. } => {
            let message = assertion.take();
            Some(Failure { title: title(&failure, outcome), message })
        }
        Identity::Exit { origin, .. } | Identity::Signal { origin, .. } => Some(Failure {
            title: failure.violation.witness.lines().next()?.to_owned(),
            message: Some(origin.message.take()?),
        }),
        _ => None,
    };
    let own = outcome.failures.iter().filter(|it| outcome.violation() == Some(&it.violation));
    own.cloned().filter_map(describe).collect()
}
