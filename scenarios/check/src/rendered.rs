//! The result of one history in the forms that the command prints or saves.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::{CaseElement, CaseProblem, TestCase};

use super::Verdict;
use super::result::{FileResult, Outcome};

#[derive(Serialize, Deserialize)]
pub(super) struct Rendered {
    pub(super) outcome: Outcome,
    file: String,
    /// The verdict and the first line of its explanation.
    summary: String,
    /// What remains to be printed of the result, or the error of an unreadable file.
    pub(super) text: String,
    /// The result as compact JSON, if that was asked for.
    pub(super) json: Option<String>,
}

impl Rendered {
    pub(super) fn of(result: &FileResult, wants_json: bool) -> Rendered {
        let sentence = result.sentence.as_deref().and_then(|it| it.lines().next()).unwrap_or_default();
        Rendered {
            outcome: result.outcome,
            file: result.file.clone(),
            summary: format!("{}: {sentence}", result.verdict.replace('_', " ")),
            text: if result.outcome == Outcome::Unreadable { result.error_text() } else { result.text() },
            json: wants_json.then(|| serde_json::to_string(result).expect("a result has only texts as keys")),
        }
    }

    /// Converts the result to a JUnit test case. A history without a verdict counts as a failed case.
    pub(super) fn into_case(self, took: Duration) -> TestCase {
        let case = TestCase { suite: "check".to_owned(), name: self.file, time: took, ..TestCase::default() };
        let problem =
            |element, kind| CaseProblem { element, kind, message: self.summary, content: self.text.clone() };
        let problem = match self.outcome {
            Outcome::Checked(Verdict::Holds) => return TestCase { output: vec![self.text], ..case },
            Outcome::Checked(verdict @ Verdict::Broken) => problem(CaseElement::Error, verdict.to_string()),
            Outcome::Checked(verdict) => problem(CaseElement::Failure, verdict.to_string()),
            Outcome::Unreadable => problem(CaseElement::Error, "unreadable".to_owned()),
        };
        TestCase { problem: Some(problem), ..case }
    }
}
