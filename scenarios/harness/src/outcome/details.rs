//! What tells apart failures that have one signature: the code of a panic, the output of a check, the fault of a sweep.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::mask::Masking;
use super::{Failure, FailureSignature, Tolerance, ViolationKind, code_site};

/// The parts of a failure's key that its signature lacks. Stored failures may have none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FailureDetails {
    /// The function and the expression of a panic, or of each wait of a deadlock. They take the place of its lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<String>,
    /// The refused call, or the name of a property of which the claim has only a part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    /// The lines that a program has printed, if they say more than the message of its signature.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) output: Vec<String>,
    /// The last child that has failed before a silent exit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) child: Option<String>,
    /// The kind of the fault with which a sweep has caused the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fault: Option<String>,
    /// Where that fault has struck, if the failure is silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) site: Option<String>,
}

/// The fault that a sweep has injected into a run.
#[derive(Clone, Debug)]
pub(crate) struct SweptFault {
    /// The name of its kind in story files.
    pub(crate) kind: String,
    pub(crate) site: String,
}

impl FailureDetails {
    /// Returns the end of a key. Users commit hashes of keys, so the format must not change.
    pub(super) fn key(&self) -> String {
        let mut key = String::new();
        let output = self.masked_output();
        for (label, text) in [
            ("code", &self.code),
            ("name", &self.name),
            ("output", &output),
            ("child", &self.child),
            ("fault", &self.fault),
            ("site", &self.site),
        ] {
            key.extend(text.iter().flat_map(|text| ["; ", label, ": ", text]));
        }
        key
    }

    /// Sorts the lines, since the order of a check's complaints may depend on the seed.
    fn masked_output(&self) -> Option<String> {
        let lines: BTreeSet<_> = self.output.iter().map(|line| Masking::OUTPUT.message(line)).collect();
        (!lines.is_empty()).then(|| Vec::from_iter(lines).join(" | "))
    }

    /// Returns whether a failure with the details `later` can be this one in another build. What only one of them knows
    /// is no difference, and an edit moves sites and replaces children.
    pub(super) fn agree_with(&self, later: &Self, tolerance: Tolerance) -> bool {
        let agree =
            |own: &Option<String>, other: &Option<String>| own.is_none() || other.is_none() || own == other;
        agree(&self.code, &later.code)
            && agree(&self.name, &later.name)
            && agree(&self.fault, &later.fault)
            && (tolerance == Tolerance::RealKernel
                || self.output.is_empty()
                || self.masked_output() == later.masked_output())
    }
}

impl Failure {
    /// Returns the place in the source code that identifies this failure, or the places of a deadlock.
    pub(super) fn place(&self) -> Option<&str> {
        match &self.identity {
            FailureSignature::Check { violation, .. } => violation.place.as_deref(),
            other => other.origin()?.place.as_deref(),
        }
    }

    /// Looks up the failure's place in the source code.
    pub(crate) fn with_code(mut self) -> Failure {
        let Some(places) = self.place() else { return self };
        // The waits of a deadlock are ordered by their lines, and one in a dependency also names its caller.
        let parts = places.split("; ").map(|wait| wait.rsplit(", called from ").next().unwrap_or(wait));
        let names: Option<BTreeSet<_>> = parts.map(code_site::name).collect();
        self.details.code = names.map(|names| Vec::from_iter(names).join("; "));
        self
    }

    /// Adds the output of a program to the failure of its exit, unless a stack or the message already says as much.
    pub(crate) fn with_output(mut self, lines: &[String]) -> Failure {
        let FailureSignature::Exit { origin, .. } = &self.identity else { return self };
        let mut seen = BTreeSet::new();
        let mut lines = lines.to_vec();
        lines.retain(|line| seen.insert(Masking::OUTPUT.message(line)));
        let message = origin.message.iter().chain(&origin.last_line);
        let message: BTreeSet<_> = message.map(|text| Masking::MESSAGE.message(text)).collect();
        if origin.frames.is_empty() && seen != message {
            self.details.output = lines;
        }
        self
    }

    /// Adds the fault of a sweep. What is wrong with a history is told by the fate of its writes instead.
    pub(crate) fn add_fault(&mut self, fault: Option<&SweptFault>) {
        if let Some(SweptFault { kind, site }) = fault
            && self.is_of_system()
            && !self.violation.is_of_history()
        {
            let is_hang = matches!(self.identity, FailureSignature::Check { .. })
                && matches!(self.violation.kind(), ViolationKind::Deadlock | ViolationKind::Converges);
            self.details.site = (self.is_silent() || is_hang).then(|| site.clone());
            self.details.fault = Some(kind.clone());
        }
    }

    /// Returns whether a program has ended without a message or a stack.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(&self.identity, FailureSignature::Exit { origin, .. } | FailureSignature::Signal { origin, .. }
            if origin.is_empty() && self.details.output.is_empty())
    }

    /// Returns whether this is a panic within the standard library, and the function that has called that is unknown.
    pub(crate) fn lacks_caller(&self) -> bool {
        self.violation.kind() == ViolationKind::Panic
            && self.details.code.is_none()
            && self.place().is_some_and(code_site::is_in_std)
    }

    /// Says how the user can get a better id, if this one is not both narrow and stable.
    pub(crate) fn advice_on_id(&self) -> Option<String> {
        if self.is_silent() && matches!(self.identity, FailureSignature::Exit { .. }) {
            return Some(
                "it printed no reason: to tell bugs apart, print one, as in `echo 'the file is empty' >&2`"
                    .into(),
            );
        }
        let place = self.place().filter(|_| self.details.code.is_none());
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

    use super::*;
    use crate::outcome::RunResult;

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
        assert_eq!(new.key(), "exit 1: the check; output: line # is torn; fault: crashes");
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
