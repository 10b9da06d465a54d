//! Describes how a program run by `stormglass exec` failed: by hanging or by an unsuccessful exit.

use std::time::Duration;

use stormglass_sim::process::Exit;

use super::ProcessEnd;
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};
use crate::support::span;

/// The claim that `stormglass exec` checks, as shown in reports.
pub const COMMAND_CLAIM: &str = "the program exits with 0";

/// The state of a program that did not end.
pub struct Hang {
    /// Why the harness stopped waiting for the program.
    pub cause: HangCause,
    /// The virtual time at which the harness stopped waiting.
    pub at: Duration,
    /// The program's last output lines and stack traces. Each line is preceded by a newline.
    pub output: String,
}

/// Why the harness stopped waiting for a program.
#[derive(Clone, Copy)]
pub enum HangCause {
    /// Nothing can wake the program's threads.
    Deadlock,
    /// The program has reached its deadline in virtual time.
    Deadline,
}

impl Hang {
    pub(crate) fn failure(self) -> Failure {
        let (kind, what) = match self.cause {
            HangCause::Deadlock => {
                (ViolationKind::Deadlock, "its threads wait, and nothing can wake them".to_owned())
            }
            HangCause::Deadline => (
                ViolationKind::Converges,
                format!("it still runs after {} (--deadline gives more time)", span(self.at)),
            ),
        };
        Failure::new(Verdict::Liveness, Violation::new(kind.name(), "the program ends", what + &self.output))
    }
}

/// Returns the claim that a failing exit violates.
pub(super) fn claim(end: &ProcessEnd) -> String {
    // `tests` names the failed tests in the program's output.
    match (end.symptoms.tests.first(), end.exit) {
        (Some(name), _) => format!("{name} passes"),
        (None, Exit::Signal(_)) => format!("the program does not end with {}", end.exit),
        (None, _) => COMMAND_CLAIM.to_owned(),
    }
}
