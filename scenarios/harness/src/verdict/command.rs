//! The failures of a program that `stormglass exec` runs alone.

use std::time::Duration;

use stormglass_sim::process::Exit;

use super::{End, Objection};
use crate::outcome::{Verdict, Violation, ViolationKind};
use crate::support::units::span;

/// What `exec` expects of its program.
pub const COMMAND_CLAIM: &str = "the program exits with 0";

/// The state of a program that did not end.
pub struct Hang {
    /// Why the wait for it was given up.
    pub cause: HangCause,
    /// The virtual time at which that happened.
    pub at: Duration,
    /// Its last lines and its stacks, each line after a line break.
    pub output: String,
}

/// Why the wait for a program was given up.
#[derive(Clone, Copy)]
pub enum HangCause {
    /// Nothing can wake its threads.
    Deadlock,
    /// The program has reached its deadline in virtual time.
    Deadline,
}

impl Hang {
    pub(crate) fn objection(self) -> Objection {
        let (kind, what) = match self.cause {
            HangCause::Deadlock => {
                (ViolationKind::Deadlock, "its threads wait, and nothing can wake them".to_owned())
            }
            HangCause::Deadline => (
                ViolationKind::Converges,
                format!("it still runs after {} (--deadline gives more time)", span(self.at)),
            ),
        };
        Objection {
            verdict: Verdict::Liveness,
            violation: Violation::new(kind.name(), "the program ends", what + &self.output),
        }
    }
}

/// Returns the claim that a failing exit violates.
pub(super) fn claim(end: &End) -> String {
    match (end.symptoms.tests.first(), end.exit) {
        (Some(name), _) => format!("{name} passes"),
        (None, Exit::Signal(_)) => format!("the program does not end with {}", end.exit),
        (None, _) => COMMAND_CLAIM.to_owned(),
    }
}
