//! Fills in the details of a failure, and says what they lack.

use std::collections::BTreeSet;

use super::{Failure, FailureSignature, Project, SweptFault, ViolationKind, code_site};

impl Failure {
    /// Returns the place in the source code that identifies this failure, or the places of a deadlock.
    pub(super) fn place(&self) -> Option<&str> {
        match &self.identity {
            FailureSignature::Check { violation, .. } => violation.place.as_deref(),
            other => other.origin()?.place.as_deref(),
        }
    }

    /// Looks up the place of a failure of this process in the source code.
    pub(crate) fn with_code(self) -> Failure {
        self.with_code_by(&code_site::name)
    }

    /// Adds the details that depend on the project: the failing source code, and its folder if the message names it.
    pub(super) fn within(mut self, project: &Project) -> Failure {
        let names = |folder: &&str| {
            self.identity.origin().is_some_and(|origin| {
                let texts = [&origin.message, &origin.last_line, &origin.context];
                texts.into_iter().flatten().any(|text| text.contains(folder))
            })
        };
        self.details.folder = project.folder().filter(names).map(str::to_owned);
        self.with_code_by(&|place| code_site::name_in(project, place))
    }

    fn with_code_by(mut self, name: &dyn Fn(&str) -> Option<String>) -> Failure {
        let Some(places) = self.place().filter(|_| !self.is_in_dependency()) else { return self };
        // The waits of a deadlock are ordered by their lines, and one in a dependency also names its caller.
        let parts = places.split("; ").map(|wait| wait.rsplit(", called from ").next().unwrap_or(wait));
        let names: Option<BTreeSet<_>> = parts.map(name).collect();
        self.details.code = names.map(|names| Vec::from_iter(names).join("; "));
        self
    }

    /// Returns whether this is a panic within a dependency.
    pub(super) fn is_in_dependency(&self) -> bool {
        self.violation.kind() != ViolationKind::Deadlock
            && self.place().is_some_and(code_site::is_in_dependency)
    }

    /// Returns whether the output replaces the signature's message. With a stack or a failed test, it only adds to it.
    pub fn output_is_message(&self) -> bool {
        !self.details.output.is_empty()
            && matches!(&self.identity, FailureSignature::Exit { origin, .. } | FailureSignature::Signal { origin, .. }
                if origin.frames.is_empty())
    }

    /// Returns the signature without the parts for which the details have more stable ones.
    pub(super) fn portable_identity(&self) -> FailureSignature {
        let mut identity = self.identity.clone();
        if self.output_is_message() {
            return identity.without_message();
        }
        let Some(origin) = identity.origin_mut() else { return identity };
        if let Some(folder) = &self.details.folder {
            for text in
                [&mut origin.message, &mut origin.last_line, &mut origin.context].into_iter().flatten()
            {
                *text = text.replace(folder, ".");
            }
        }
        if self.details.code.is_some()
            && let Some(frame) = origin.frames.first_mut()
        {
            frame.truncate(frame.find(", column ").unwrap_or(frame.len()));
        }
        identity
    }

    /// Adds the fault of a sweep, except to a violation in a history, which the fate of its writes identifies instead.
    pub(crate) fn add_fault(&mut self, fault: Option<&SweptFault>) {
        if let Some(SweptFault { kind, site }) = fault
            && self.is_of_system()
            && !self.violation.is_of_history()
        {
            let is_hang = matches!(self.identity, FailureSignature::Check { .. })
                && matches!(self.violation.kind(), ViolationKind::Deadlock | ViolationKind::Converges);
            self.details.site = if self.is_silent() || is_hang { site.clone() } else { None };
            self.details.fault = Some(kind.clone());
        }
    }

    /// Returns whether a program has ended without a message or a stack.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(&self.identity, FailureSignature::Exit { origin, .. } | FailureSignature::Signal { origin, .. }
            if origin.is_empty() && self.details.output.is_empty()
                || origin.frames.is_empty() && self.details.is_usual)
    }

    /// Returns whether this is a panic within std or a dependency whose caller in the user's code is unknown.
    pub(crate) fn lacks_caller(&self) -> bool {
        self.violation.kind() == ViolationKind::Panic
            && self.details.code.is_none()
            && (self.is_in_dependency() || self.place().is_some_and(code_site::is_in_std))
    }

    /// Says how the user can improve the id, if other bugs may share it or unrelated edits may change it.
    pub fn advice_on_id(&self) -> Option<String> {
        if self.is_silent() && matches!(self.identity, FailureSignature::Exit { .. }) {
            return Some(
                "it printed no reason: to tell bugs apart, print one, as in `echo 'the file is empty' >&2`"
                    .into(),
            );
        }
        let place = self.place().filter(|_| self.details.code.is_none() && !self.is_in_dependency());
        let place = place.filter(|place| {
            self.violation.kind() != ViolationKind::Deadlock && !code_site::is_in_std(place)
        })?;
        Some(format!(
            "the source of {} was not found, so the id changes with the line",
            code_site::file_of(place)
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::outcome::{RunResult, Tolerance};

    /// Reads the result of a check that has exited with 1 and no error message.
    fn stored(details: &Value) -> RunResult {
        let identity = json!({"kind": "exit", "role": "the check", "code": 1});
        let failure = json!({"verdict": "safety_violated", "identity": identity, "details": details});
        let fall = json!({"oracle": "claim", "claim": "the check exits with 0", "witness": ""});
        let run = json!({
            "story": "exec", "seed": 1, "at_ns": 0, "verdict": "safety_violated", "fall": fall, "failures": [failure]
        });
        serde_json::from_value(run).unwrap()
    }

    #[test]
    fn a_stored_failure_without_details_recurs_but_its_id_accepts_nothing() {
        let old = stored(&json!({})).failures.remove(0);
        let mut run = stored(&json!({"output": ["line 7 is torn"], "fault": "crashes"}));
        let new = run.failures[0].clone();
        assert_eq!(old.id(), "75c65995be");
        assert_eq!(new.key(), "exit 1: the check: line # is torn; fault: crashes");
        run.rules.known = [old.id()].into();
        assert!(run.rules.continues_after(&new) && !run.rules.knows(&new));
        run.rules.known = [new.id()].into();
        assert!(run.has(&old, Tolerance::OtherBuild));
    }

    #[test]
    fn another_fault_or_output_is_no_recurrence() {
        let failure = stored(&json!({"output": ["line 7 is torn"], "fault": "crashes"})).failures.remove(0);
        for (output, fault, recurs) in [
            ("line 9 is torn", "crashes", true),
            ("line 7 is lost", "crashes", false),
            ("line 7 is torn", "full-disks", false),
        ] {
            let later = stored(&json!({"output": [output], "fault": fault}));
            assert_eq!(later.has(&failure, Tolerance::SameBuild), recurs);
            assert_eq!(later.has(&failure, Tolerance::OtherBuild), recurs);
        }
    }
}
