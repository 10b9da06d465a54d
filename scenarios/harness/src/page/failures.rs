//! Builds failure headlines from the error messages that executables printed.

use serde::Serialize;

use crate::outcome::{Identity, Outcome};
use crate::report::title;

#[derive(Serialize)]
pub(super) struct Failure {
    title: String,
    /// The failed assertion or the last error.
    message: Option<String>,
}

/// Returns the failed tests of a run, or the error with which a program ended.
pub(super) fn failures(outcome: &Outcome) -> Vec<Failure> {
    let exit = outcome.fall.as_ref().and_then(|violation| violation.witness.lines().next());
    let failure = |mut identity: Identity| match &mut identity {
        Identity::Test { assertion, .. } => {
            let message = assertion.take();
            Some(Failure { title: title(&identity, outcome), message })
        }
        Identity::Exit { origin, .. } | Identity::Signal { origin, .. } => {
            Some(Failure { title: exit?.to_owned(), message: Some(origin.message.take()?) })
        }
        _ => None,
    };
    outcome.identities().into_iter().filter_map(failure).collect()
}
