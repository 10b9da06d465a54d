//! One failure of a run, and the rule for when two failures are the same. Used throughout the harness.

use super::signature::id_of;
use super::{Clue, FailureDetails, FailureSignature, Verdict, Violation, code_site};
use crate::support::printable;

/// The length in bytes to which earlier versions cut the last line of a stored failure.
const FORMER_LINE_LENGTH: usize = 300;

/// One reason why a run does not pass. A violation with several signatures, such as a test runner's exit, is one
/// failure for each. Failures are compared by their *keys*, and users list one by the hash of its key, its *id*.
#[derive(Clone, Debug, PartialEq)]
pub struct Failure {
    /// The verdict that the run would have with this failure alone.
    pub verdict: Verdict,
    /// The violated claim and its witness.
    pub violation: Violation,
    /// The signature, which distinguishes this failure from others.
    pub identity: FailureSignature,
    /// The anomaly that the checker has named, if this failure is the loss that has caused it.
    pub former: Option<FailureSignature>,
    pub details: FailureDetails,
}

/// The program's own error that explains a lack of progress.
#[derive(Clone, Debug)]
pub struct StallCause {
    pub(crate) error: String,
    /// The operation that keeps failing with it, or `None` if a program keeps exiting with it.
    pub(crate) operation: Option<String>,
}

/// What may have changed between two runs whose failures are compared.
#[derive(Clone, Copy, PartialEq)]
pub enum Tolerance {
    /// Nothing but the faults and the schedule.
    SameBuild,
    /// Lines may have moved, and the earlier failure may be from an earlier version of Stormglass.
    OtherBuild,
    /// Like `OtherBuild`, and a program that failed silently may now print an error message.
    EditedProgram,
    /// The later run was on the real kernel, where neither the stack of a crash nor the sockets are examined.
    RealKernel,
}

impl Failure {
    /// Creates a failure that is identified by its check and its claim.
    pub fn new(verdict: Verdict, violation: Violation) -> Failure {
        let identity = FailureSignature::Check { verdict, violation: violation.clone() };
        Failure { verdict, violation, identity, former: None, details: FailureDetails::default() }
    }

    /// Returns the text by which failures are compared and counted.
    pub fn key(&self) -> String {
        let mut key = self.portable_identity().key();
        if let Some(output) = self.details.masked_output() {
            key.extend([if self.output_is_message() { ": " } else { "; output: " }, &output]);
        }
        match self.place() {
            // The lines of a dependency change only with its version, and `code` is that of its caller.
            Some(place) if self.is_in_dependency() => key.extend([" at ", code_site::portable(place)]),
            Some(place) if self.details.code.is_none() => {
                let place = if code_site::is_in_std(place) { code_site::file_of(place) } else { place };
                key.extend([" at ", code_site::portable(place)]);
            }
            _ => {}
        }
        key + &self.details.key()
    }

    /// Returns the id that this failure has before a sweep adds its fault.
    pub fn id_without_fault(&self) -> String {
        let details = FailureDetails { fault: None, site: None, ..self.details.clone() };
        Failure { details, ..self.clone() }.id()
    }

    /// Returns the short name by which users refer to this failure.
    pub fn id(&self) -> String {
        id_of(&self.key())
    }

    /// Returns the failure of an invariant that `always` has stated. Its claim alone identifies it.
    pub(crate) fn of_invariant(claim: &str, witness: &str) -> Failure {
        let (claim, text) = (printable(claim), printable(&format!("{claim}: {witness}")));
        Failure::new(Verdict::Safety, Violation::new("claim", &claim, text))
            .identified_as(FailureSignature::Assertion { message: claim })
    }

    /// Returns the failure with another signature.
    pub fn identified_as(self, identity: FailureSignature) -> Failure {
        Failure { identity, ..self }
    }

    /// Identifies a lack of progress by the role that is stuck, and by the last error that its program printed.
    pub(crate) fn stuck(self, role: &str, error: Option<String>) -> Failure {
        let (claim, role) = (self.violation.claim.clone(), role.to_owned());
        self.identified_as(FailureSignature::Stall {
            claim,
            role,
            error,
            last_line: None,
            operation: None,
            superseded: None,
        })
    }

    /// Replaces the error of a `Stall` signature by a more telling one.
    pub(crate) fn caused_by(mut self, cause: Option<StallCause>) -> Failure {
        if let FailureSignature::Stall { error, last_line, operation, .. } = &mut self.identity
            && let Some(cause) = cause
        {
            *error = Some(cause.error);
            *last_line = None;
            *operation = cause.operation;
        }
        self
    }

    /// Adds the signatures of the stalls that this stall has caused, so that findings of those still match it.
    pub(crate) fn in_place_of(self, effects: &[Failure]) -> Failure {
        let is_stall = |signature: &FailureSignature| matches!(signature, FailureSignature::Stall { .. });
        if !is_stall(&self.identity) {
            return self;
        }
        let all = self.identities().chain(effects.iter().flat_map(Failure::identities));
        let stalls: Vec<_> = all.filter(is_stall).collect();
        let chain = stalls.into_iter().rfold(None, |rest, mut stall| {
            if let FailureSignature::Stall { superseded, .. } = &mut stall {
                *superseded = rest.map(Box::new);
            }
            Some(stall)
        });
        self.identified_as(chain.expect("it has its own signature"))
    }

    /// Adds the last output line of a program that keeps exiting to a `Stall` signature that has no error message.
    pub(crate) fn after_line(mut self, line: Option<String>) -> Failure {
        if let FailureSignature::Stall { error: None, last_line, .. } = &mut self.identity {
            *last_line = line;
        }
        self
    }

    /// Returns a copy of this failure for each signature, or the unchanged failure if `identities` is empty.
    pub fn split(self, identities: impl IntoIterator<Item = FailureSignature>) -> Vec<Failure> {
        let each = |identity| self.clone().identified_as(identity);
        let failures: Vec<_> = identities.into_iter().map(each).collect();
        if failures.is_empty() { vec![self] } else { failures }
    }

    /// Returns whether this is a misbehaviour of the system under test, rather than a limit or a
    /// mistake of the test. Only such a failure can be known, or verified as fixed.
    pub fn is_of_system(&self) -> bool {
        matches!(self.verdict, Verdict::Safety | Verdict::Liveness)
            || matches!(self.identity, FailureSignature::Stall { .. })
    }

    /// Returns its signature, followed by those of the stalls that it stands for.
    fn identities(&self) -> impl Iterator<Item = FailureSignature> {
        std::iter::successors(Some(self.identity.clone()), FailureSignature::effect)
    }

    /// Returns its id, followed by those of the stalls that it stands for.
    pub fn ids(&self) -> impl Iterator<Item = String> {
        std::iter::once(self.id()).chain(self.identities().skip(1).map(|effect| id_of(&effect.key())))
    }

    /// Returns the less specific ids under which stored files may list it. Other bugs may have them too.
    pub fn former_ids(&self) -> impl Iterator<Item = String> {
        self.identities().chain(self.coarse_identities()).map(|signature| signature.former_id())
    }

    /// Returns the signatures that it has where its cause is unknown.
    pub(crate) fn coarse_identities(&self) -> impl Iterator<Item = FailureSignature> {
        self.identity.without_cause().into_iter().chain(self.former.clone())
    }

    /// Returns the id by which a file of known failures can accept this failure.
    pub fn listable_id(&self) -> Option<String> {
        let is_listable =
            self.is_of_system() && !matches!(self.identity, FailureSignature::Unexplained { .. });
        is_listable.then(|| self.id())
    }

    /// Returns whether this failure may be `later` as an earlier version has stored it: without details, and with a
    /// last line that is cut short.
    pub(super) fn is_predecessor_of(&self, later: &Failure) -> bool {
        let is_cut = |line: &String| line.len() <= FORMER_LINE_LENGTH;
        let line = match &self.identity {
            FailureSignature::Stall { error, last_line, .. } => last_line.as_ref().or(error.as_ref()),
            other => other.origin().and_then(|origin| origin.last_line.as_ref().or(origin.message.as_ref())),
        };
        self.details == FailureDetails::default()
            && (self.identity.key() == later.identity.key()
                || line.is_some_and(is_cut) && self.identity.former_key() == later.identity.former_key())
    }

    /// Returns whether `later` is this failure again.
    pub fn recurs_as(&self, later: &Failure, tolerance: Tolerance) -> bool {
        if self.verdict != later.verdict {
            return false;
        }
        if tolerance == Tolerance::SameBuild {
            // Shrinking may show that the failure needs no fault.
            let mut own = self.clone();
            if later.details.fault.is_none() {
                (own.details.fault, own.details.site) = (None, None);
            }
            return own.key() == later.key();
        }
        let key = self.identity.key();
        match (&self.identity, tolerance) {
            _ if !self.details.agree_with(&later.details, tolerance != Tolerance::RealKernel) => false,
            // Findings up to format 3 have no signatures, so they also take this branch.
            (FailureSignature::Check { .. }, _) => {
                key == later.identity.key()
                    || key == Failure::new(later.verdict, later.violation.clone()).identity.key()
            }
            _ if later.identities().any(|signature| signature.key() == key) => true,
            _ if later.coarse_identities().any(|signature| signature.key() == key) => true,
            _ if self.is_predecessor_of(later) => true,
            (FailureSignature::History { .. } | FailureSignature::Anomaly { .. }, Tolerance::RealKernel) => {
                self.coarse_identities().any(|signature| signature.key() == later.identity.key())
            }
            (_, Tolerance::SameBuild | Tolerance::OtherBuild) => false,
            (_, Tolerance::EditedProgram) => later.identities().any(|own| own.without_message().key() == key),
            (simulated, Tolerance::RealKernel) => on_real_kernel(simulated.clone()).is_some_and(|real| {
                self.clone().identified_as(real).recurs_as(later, Tolerance::EditedProgram)
            }),
        }
    }
}

/// Returns a signature without what only the simulator observes, or `None` if it has no such part.
fn on_real_kernel(mut identity: FailureSignature) -> Option<FailureSignature> {
    match &mut identity {
        // A shell exits with 128 + N if signal N killed its child.
        FailureSignature::Signal { origin, .. } | FailureSignature::Exit { code: 129.., origin, .. } => {
            origin.frames.clear()
        }
        FailureSignature::Exit { code: Clue::STOPPED | Clue::LATE, origin, .. } => origin.context = None,
        _ => return None,
    }
    Some(identity)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::ErrorOrigin;

    #[test]
    fn a_stall_is_identified_by_its_cause_alone() {
        let stall =
            Failure::new(Verdict::Liveness, Violation::new("converges", "it ends", "")).stuck("c", None);
        let cause = StallCause { error: "bad line \"07c37dfeb2 spare".into(), operation: None };
        let ids = Vec::from_iter(stall.caused_by(Some(cause)).ids());
        assert_eq!(ids, [id_of("stall: it ends: c: bad line #")]);
    }

    #[test]
    fn a_stall_is_not_known_by_the_id_of_its_effect() {
        let stall = |claim, error: &str| {
            Failure::new(Verdict::Liveness, Violation::new("converges", claim, ""))
                .stuck("db", Some(error.into()))
        };
        let effect = stall("the backup ends", "refused");
        let cause = stall("it is ready", r#"{"error":"no log"}"#).in_place_of(std::slice::from_ref(&effect));
        assert_ne!(cause.id(), stall("it is ready", r#"{"error":"no index"}"#).id());
        assert_ne!(cause.listable_id(), effect.listable_id());
        assert!(cause.former_ids().any(|id| id == effect.id()));
        assert!(effect.recurs_as(&cause, Tolerance::OtherBuild));
    }

    #[test]
    fn only_a_real_run_repeats_a_stop_without_its_cause() {
        let [simulated, later] = [Some("half-open".to_owned()), None].map(|context| {
            let origin = ErrorOrigin { context, ..ErrorOrigin::of("stopped") };
            Failure::new(Verdict::Safety, Violation::new("claim", "", ""))
                .identified_as(FailureSignature::Exit { role: "audit".into(), code: Clue::STOPPED, origin })
        });
        assert!(simulated.recurs_as(&later, Tolerance::RealKernel));
        assert!(!simulated.recurs_as(&later, Tolerance::EditedProgram));
        assert!(!later.recurs_as(&simulated, Tolerance::EditedProgram));
    }
}
