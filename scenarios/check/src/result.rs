//! The result of checking one file, as text and as JSON.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use owo_colors::OwoColorize;
use serde::{Deserialize, Serialize};
use stormglass_checker::decide::{Conclusion, Decision};
use stormglass_harness::internal::{Remark, history, wrapped};

use super::Level;
use super::objects::WIDTH;
use super::{USAGE, Verdict, printable};

/// The verdict on one file.
#[derive(Default, Serialize)]
pub(super) struct FileResult {
    pub(super) file: String,
    /// The files of a joined history.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) joined: Vec<super::join::JoinedFile>,
    /// Whether the headline has been printed already.
    #[serde(skip)]
    pub(super) is_announced: bool,
    /// `linearizable` or `not_linearizable`, at another level `holds` or `violated`; or `undecided`,
    /// `unreadable`.
    pub(super) verdict: &'static str,
    /// The consistency level, as on the command line.
    pub(super) level: String,
    /// The format of the file: `jsonl`, `edn`, `json` or `log`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) format: Option<String>,
    /// The number of operations, or transactions.
    pub(super) operations: usize,
    /// The number of those whose outcome is unknown.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) unknown_outcomes: usize,
    /// The number of keys by what decided them; of a violation, what found it.
    pub(super) decided_by: BTreeMap<String, usize>,
    /// The counts in the headline.
    #[serde(skip)]
    pub(super) remark: String,
    /// Operations are counted from 0: in JSON lines in the order of the file, in events in the order of their calls.
    #[serde(flatten)]
    pub(super) decision: Decision,
    /// Why the history could not have shown a violation. Simulated runs have rules of their own for that.
    #[serde(skip)]
    pub(super) missing_evidence: Option<String>,
    /// The outcomes at each address of a recording.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) addresses: Vec<super::recording::Outcomes>,
    /// The workload, and what its check found.
    #[serde(flatten)]
    pub(super) summary: Option<super::workloads::Summary>,
    /// Of a history that Stormglass has recorded: the signatures of its failures, as a run would have them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) signatures: Vec<String>,
    /// The reads and writes of such a history, if it is not linearizable.
    #[serde(skip)]
    pub(super) entries: Vec<history::IndexedOp>,
    /// The model or workload, if the file names one.
    #[serde(skip)]
    pub(super) stored_subject: Option<String>,
    /// The content of the HTML report, if one is wanted.
    #[serde(skip)]
    pub(super) page: Option<super::page::Page>,
    #[serde(skip)]
    pub(super) drawing: Option<String>,
    #[serde(skip)]
    pub(super) outcome: Outcome,
    #[serde(skip)]
    pub(super) adjective: &'static str,
}

impl Deref for FileResult {
    type Target = Decision;

    fn deref(&self) -> &Decision {
        &self.decision
    }
}

impl DerefMut for FileResult {
    fn deref_mut(&mut self) -> &mut Decision {
        &mut self.decision
    }
}

/// The contribution of one file to the exit code. The greatest decides.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Outcome {
    Checked(Verdict),
    #[default]
    Unreadable,
}

impl Outcome {
    pub(super) fn exit_code(self) -> u8 {
        match self {
            Outcome::Checked(verdict) => verdict.exit_code(),
            Outcome::Unreadable => USAGE,
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl FileResult {
    pub(super) fn of(file: &str, level: Level, decision: Decision) -> Self {
        let (verdict, outcome) = match (decision.conclusion, level) {
            (Conclusion::Holds, Level::Linearizable) => ("linearizable", Verdict::Holds),
            (Conclusion::Holds, _) => ("holds", Verdict::Holds),
            (Conclusion::Violated, Level::Linearizable) => ("not_linearizable", Verdict::Safety),
            (Conclusion::Violated, _) => ("violated", Verdict::Safety),
            (Conclusion::Undecided, _) => ("undecided", Verdict::Undecided),
        };
        Self {
            file: file.to_owned(),
            verdict,
            level: level.name(),
            decision,
            outcome: Outcome::Checked(outcome),
            adjective: level.adjective(),
            ..Self::default()
        }
    }

    pub(super) fn violated(file: &str, level: Level, sentence: String) -> Self {
        Self::of(file, level, Decision::violated(sentence))
    }

    pub(super) fn undecided(file: &str, level: Level, why: String) -> Self {
        Self::of(file, level, Decision::undecided(why))
    }

    /// Returns the result of a history in which no `unit`, such as an operation, has succeeded.
    pub(super) fn without_success(file: &str, level: Level, unit: &str) -> Self {
        Self::undecided(file, level, format!("no {unit} succeeded, so there is nothing to check"))
    }

    pub(super) fn unreadable(file: &str, level: Level, error: String) -> Self {
        Self { verdict: "unreadable", outcome: Outcome::Unreadable, ..Self::undecided(file, level, error) }
    }

    pub(super) fn with_remarks(mut self, remarks: impl IntoIterator<Item = String>) -> Self {
        self.remarks.extend(remarks);
        self
    }

    /// Turns the pass of a history that could not have failed into an undecided result.
    pub(super) fn require_evidence(&mut self) {
        if let (Some(why), Outcome::Checked(Verdict::Holds)) = (self.missing_evidence.take(), self.outcome) {
            (self.verdict, self.outcome) = ("undecided", Outcome::Checked(Verdict::Undecided));
            self.sentence = Some(format!("{why}\nif that is intended, add --allow no-read"));
        }
    }

    /// Warns that times were too coarse. That can hide a violation, and never causes one.
    pub(super) fn warn_of_coarse_times(&mut self) {
        let instants = self.coarse_instants;
        if instants > 0 && self.outcome == Outcome::Checked(Verdict::Holds) {
            let times = if instants == 1 { "1 instant".to_owned() } else { format!("{instants} instants") };
            let consequence = match self.keeps_client_order {
                true => "the order that was found keeps that of each client",
                false => "a violation there may be missed",
            };
            self.sentence = Some(Remark::CoarseTimes { instants: &times, consequence }.to_string());
        }
    }

    /// Returns the remarks, followed by the outcomes at each address.
    pub(super) fn all_remarks(&self) -> Vec<String> {
        self.remarks.iter().cloned().chain(self.addresses.iter().map(ToString::to_string)).collect()
    }

    /// Returns the result as text. No line can be taken for a command to a terminal or a CI service.
    pub(super) fn text(&self) -> String {
        let verdict = match self.outcome {
            Outcome::Checked(Verdict::Holds) => self.adjective.green().to_string(),
            Outcome::Checked(Verdict::Undecided | Verdict::Broken) => "undecided".yellow().to_string(),
            _ => format!("NOT {}", self.adjective.to_uppercase()).red().bold().to_string(),
        };
        let file = match self.file.starts_with(':') || self.file.contains(char::is_control) {
            true => format!("{:?}", self.file),
            false => printable(&self.file),
        };
        let details = Vec::from_iter(
            [&self.remark]
                .into_iter()
                .chain(&self.stored_subject)
                .filter(|it| !it.is_empty())
                .map(|it| printable(it)),
        )
        .join(", ");
        let width = file.chars().count()
            + self.adjective.len().max("undecided".len())
            + details.len()
            + "  NOT   ()".len();
        let headline = match details {
            details if details.is_empty() => format!("{file}  {verdict}"),
            details if width > WIDTH => format!("{file}  {verdict}\n{}", indented(&format!("({details})"))),
            details => format!("{file}  {verdict}  ({details})"),
        };
        let advice = self.limit.map(|option| format!(". Raise --{option}.")).unwrap_or_default();
        let sentence = self.sentence.clone().map(|sentence| sentence + &advice);
        let mut lines = Vec::from_iter((!self.is_announced).then_some(headline));
        lines.extend(sentence.iter().chain(&self.lost_writes).map(|text| indented(text)));
        lines.extend(
            self.drawing.iter().flat_map(|it| it.lines()).map(|line| format!("  {}", printable(line))),
        );
        lines.extend(self.all_remarks().iter().map(|text| indented(text)));
        lines.join("\n")
    }

    /// Returns why the file is unreadable, and what might help.
    pub(super) fn error_text(&self) -> String {
        // Escape line breaks, so that text quoted from the file cannot pose as a line of output.
        let error = printable(&self.sentence.as_deref().unwrap_or_default().replace('\n', "\\n"));
        // The blanks make room for the name of the program.
        let error = indented(&format!("{:10}{error}", "")).trim_start().to_owned();
        self.remarks.iter().fold(error, |text, remark| text + "\n" + &indented(remark))
    }
}

/// Indents a text, and wraps its long lines.
fn indented(text: &str) -> String {
    // A parenthesis such as "(line 3)" stays with what it describes. A printable text has no control character.
    let text = wrapped(&printable(text).replace(" (", "\u{1}("), 2).replace('\u{1}', " ");
    text.trim_end_matches('\n').to_owned()
}
