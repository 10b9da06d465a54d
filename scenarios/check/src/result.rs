//! The result of checking one file, as text and as JSON.

use std::collections::BTreeMap;

use owo_colors::OwoColorize;
use serde::{Deserialize, Serialize};
use stormglass_checker::{Counterexample, Why};
use stormglass_harness::internal::{Remark, history, wrapped};

use super::Level;
use super::objects::WIDTH;
use super::{AnomalyClass, USAGE, Verdict, printable};

/// The verdict on one file.
#[derive(Serialize)]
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
    /// Violated: what is wrong, in words. Undecided: what ran out. Unreadable: what was expected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sentence: Option<String>,
    /// What the user should know about how the file was read, and what might explain a violation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) remarks: Vec<String>,
    /// Why the history could not have shown a violation. Simulated runs have rules of their own for that.
    #[serde(skip)]
    pub(super) missing_evidence: Option<String>,
    /// The outcomes at each address of a recording.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) addresses: Vec<super::recording::Outcomes>,
    /// The key whose operations are wrong, or too hard to check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<String>,
    /// The smallest part that is still wrong. Operations are counted from 0: in JSON lines in the order of
    /// the file, in events in the order of their calls.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) contradiction: Vec<usize>,
    /// The lines of the file, from 1, on which the operations of `contradiction` begin.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) lines: Vec<u64>,
    /// Whether every operation of `contradiction` is known to be needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) minimal: Option<bool>,
    /// The number of instants at which several clients received replies and called again, so that their order
    /// is unknown.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) coarse_instants: usize,
    /// Whether `order` keeps the order of each client at those instants, too.
    #[serde(skip)]
    pub(super) keeps_client_order: bool,
    /// The anomalies of transactions, most severe first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) anomalies: Vec<Anomaly>,
    /// The workload, and what its check found.
    #[serde(flatten)]
    pub(super) summary: Option<super::workloads::Summary>,
    /// An order that explains the history, or the longest prefix that can be explained.
    pub(super) order: Vec<usize>,
    /// The operations that the HTML report shows first if there is no set of conflicting
    /// operations, or in place of a large one that is not minimal.
    #[serde(skip)]
    pub(super) focus: Vec<usize>,
    /// The classes of the violations found, most serious first. Only some checks classify
    /// violations.
    #[serde(skip)]
    pub(super) classes: Vec<AnomalyClass>,
    /// The anomalies that the workload allows.
    #[serde(skip)]
    pub(super) allowed: Vec<history::FoundAnomaly>,
    /// Of a history that Stormglass has recorded: the signatures of its failures, as a run would have them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) signatures: Vec<String>,
    /// The reads and writes of such a history, if it is not linearizable.
    #[serde(skip)]
    pub(super) entries: Vec<history::IndexedOp>,
    /// The model or workload, if the file names one.
    #[serde(skip)]
    pub(super) stored_subject: Option<String>,
    /// The option whose limit has ended the search.
    #[serde(skip)]
    pub(super) limit: Option<&'static str>,
    /// The evidence that the history is not linearizable.
    #[serde(skip)]
    pub(super) counterexample: Option<Box<Counterexample>>,
    /// A line of text that lists the lost writes in the counterexample.
    #[serde(skip)]
    pub(super) lost_writes: Option<String>,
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

/// An anomaly of transactions.
#[derive(Serialize)]
pub(super) struct Anomaly {
    pub(super) name: String,
    pub(super) sentence: String,
    /// The transactions that take part, counted as in `contradiction`, and the lines on which they begin.
    pub(super) transactions: Vec<usize>,
    pub(super) lines: Vec<u64>,
    /// The cycle, in which each edge begins where the one before ended; empty if the anomaly is not a cycle.
    pub(super) cycle: Vec<Edge>,
}

/// The reason why one transaction stands before another.
#[derive(Serialize)]
pub(super) struct Edge {
    pub(super) from: usize,
    pub(super) to: usize,
    /// `ww`, `wr`, `rw`, `process` or `realtime`.
    pub(super) dependency: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<String>,
    pub(super) sentence: String,
}

/// The contribution of one file to the exit code. The greatest decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Outcome {
    Checked(Verdict),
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
    pub(super) fn holds(file: &str, level: Level, order: Vec<usize>) -> Self {
        let verdict = if level == Level::Linearizable { "linearizable" } else { "holds" };
        Self { order, ..Self::new(file, level, verdict, Outcome::Checked(Verdict::Holds)) }
    }

    pub(super) fn violated(file: &str, level: Level, sentence: String) -> Self {
        let verdict = if level == Level::Linearizable { "not_linearizable" } else { "violated" };
        let sentence = Some(sentence);
        Self { sentence, ..Self::new(file, level, verdict, Outcome::Checked(Verdict::Safety)) }
    }

    pub(super) fn undecided(file: &str, level: Level, why: String) -> Self {
        let outcome = Outcome::Checked(Verdict::Undecided);
        Self { sentence: Some(why), ..Self::new(file, level, "undecided", outcome) }
    }

    /// Returns the result of a search that has ended without a verdict.
    pub(super) fn stopped(file: &str, level: Level, why: Why, explored: u64) -> Self {
        let limit = match why {
            Why::States => Some("budget"),
            Why::Memo => Some("memory"),
            _ => None,
        };
        Self { limit, ..Self::undecided(file, level, why.after(explored)) }
    }

    /// Returns the result of a history in which no `unit`, such as an operation, has succeeded.
    pub(super) fn without_success(file: &str, level: Level, unit: &str) -> Self {
        Self::undecided(file, level, format!("no {unit} succeeded, so there is nothing to check"))
    }

    pub(super) fn unreadable(file: &str, level: Level, error: String) -> Self {
        Self { sentence: Some(error), ..Self::new(file, level, "unreadable", Outcome::Unreadable) }
    }

    fn new(file: &str, level: Level, verdict: &'static str, outcome: Outcome) -> Self {
        Self {
            file: file.to_owned(),
            joined: Vec::new(),
            is_announced: false,
            verdict,
            level: level.name(),
            format: None,
            operations: 0,
            unknown_outcomes: 0,
            decided_by: BTreeMap::new(),
            remark: String::new(),
            sentence: None,
            remarks: Vec::new(),
            missing_evidence: None,
            addresses: Vec::new(),
            key: None,
            contradiction: Vec::new(),
            lines: Vec::new(),
            minimal: None,
            coarse_instants: 0,
            keeps_client_order: false,
            anomalies: Vec::new(),
            summary: None,
            order: Vec::new(),
            focus: Vec::new(),
            classes: Vec::new(),
            allowed: Vec::new(),
            signatures: Vec::new(),
            entries: Vec::new(),
            stored_subject: None,
            limit: None,
            counterexample: None,
            lost_writes: None,
            page: None,
            drawing: None,
            outcome,
            adjective: level.adjective(),
        }
    }

    /// Turns the pass of a history that could not have failed into an undecided result.
    pub(super) fn require_evidence(&mut self) {
        if let (Some(why), Outcome::Checked(Verdict::Holds)) = (self.missing_evidence.take(), self.outcome) {
            (self.verdict, self.outcome) = ("undecided", Outcome::Checked(Verdict::Undecided));
            self.sentence = Some(format!("{why}\nif that is intended, add --allow no-read"));
        }
    }

    /// Warns that times were too coarse. That can hide a violation, and never causes one.
    pub(super) fn warn_of_coarse_times(&mut self, instants: usize) {
        self.coarse_instants = instants;
        if instants > 0 && self.outcome == Outcome::Checked(Verdict::Holds) {
            let times = if instants == 1 { "1 instant".to_owned() } else { format!("{instants} instants") };
            let consequence = match self.keeps_client_order {
                true => "the order that was found keeps that of each client",
                false => "a violation there may be missed",
            };
            self.sentence = Some(Remark::CoarseTimes { instants: &times, consequence }.to_string());
        }
    }

    /// Returns the operations that reports mark as contradicting each other.
    pub(super) fn named_operations(&self) -> Vec<usize> {
        match self.anomalies.first() {
            Some(anomaly) => anomaly.transactions.clone(),
            None if self.minimal == Some(false) && !self.focus.is_empty() => self.focus.clone(),
            None if self.contradiction.is_empty() && self.outcome == Outcome::Checked(Verdict::Safety) => {
                self.focus.clone()
            }
            None => self.contradiction.clone(),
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

/// Returns a number of things with its unit: "1 operation", "7 transactions, 2 of unknown outcome".
pub(super) fn count(unit: &str, count: usize, unknown: usize) -> String {
    let plural = if count == 1 { "" } else { "s" };
    match unknown {
        0 => format!("{count} {unit}{plural}"),
        unknown => format!("{count} {unit}{plural}, {unknown} of unknown outcome"),
    }
}
