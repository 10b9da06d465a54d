//! The HTML report that explains a run: a single file that loads nothing else.
//!
//! This module reads the trace and decides what matters; the scripts only draw. [`trace`] reads the events,
//! [`messages`] and [`spans`] join them into messages and intervals, [`past`] follows the causes of the violation, and
//! [`steps`] says in words what happened and how important it is. [`data`] chooses the steps for the report, and
//! [`cause`] those for the terminal. [`history`] builds the report of a history without a trace. All texts reach the
//! report as JSON, and the scripts insert them as text, never as HTML.

mod breakpoint;
mod campaign;
mod cause;
mod cluster;
mod comparison;
mod data;
mod document;
mod drawn;
mod explained;
mod failures;
mod files;
mod history;
pub(crate) mod key_lines;
mod log;
pub(crate) mod log_entries;
mod messages;
mod past;
mod segments;
mod silence;
mod spans;
mod steps;
#[cfg(test)]
mod tests;
mod trace;
mod trail;
mod words;

use serde::Serialize;

use self::breakpoint::debug_options;
pub(crate) use self::campaign::CampaignPage;
use self::cluster::ClusterView;
use self::comparison::{first_difference, mark_difference, passing_run_data};
use self::data::{MAX_EVENTS, run_data};
use self::drawn::RunData;
use self::failures::{PrintedFailure, failures};
pub use self::history::{HistoryPage, Operation, circle};
use self::log_entries::LogEntry;
use self::messages::{Messages, TracedMessage};
use self::past::TracedFailure;
use self::segments::MessageRole;
use self::spans::{OutageKind, Span, SpanEnd, SpanKind, spans};
use self::steps::{ParsedRun, ReportStep, steps};
use self::trace::{EventKind, TEST_NODE, Trace};
use self::trail::TrailSubject;
use self::words::{cut, time};
use crate::diagnosis::explain::{DecisiveStep, Explanation, FailureEstimate};
use crate::outcome::{Clue, RunResult, Violation, ViolationKind};
use crate::report;
use crate::report::headlines::failing_operation;

/// If only a trace is given, this many log lines make the report treat it as a run of executables.
const MANY_LOG_LINES: usize = 30;

/// The most characters of the unabridged witness, and of the description of a waiting task.
const MAX_WITNESS: usize = 20_000;
const MAX_WAIT: usize = 400;

/// The input for a run's HTML report. Only `trace` is required.
#[derive(Default)]
#[doc(hidden)]
pub struct HtmlReport<'a> {
    /// The trace, as JSON lines.
    pub trace: &'a str,
    /// The name of the trace's file, if the run is not known.
    pub title: &'a str,
    pub outcome: Option<&'a RunResult>,
    /// What the story claims.
    pub claim: Option<&'a str>,
    /// A description of what remains after `shrink`, or `None` if the run was not shrunk.
    pub summary: Option<&'a str>,
    /// The command that replays the run.
    pub replay: Option<&'a str>,
    /// The arguments that name the run in other commands, such as `kv/x:417`.
    pub reference: Option<&'a str>,
    pub explanation: Option<&'a Explanation>,
    /// The label and the trace of a passing run, for comparison.
    pub other: Option<(&'a str, &'a str)>,
    /// Whether the other run is hidden until the reader asks for it.
    pub hides_other: bool,
}

impl<'a> HtmlReport<'a> {
    pub(crate) fn of(outcome: &'a RunResult) -> Self {
        Self { outcome: Some(outcome), ..Self::default() }
    }
}

/// What the terminal shows of a run's trace.
#[derive(Default)]
pub(crate) struct TraceExcerpt {
    pub(crate) text: String,
    debug_options: Option<String>,
}

impl TraceExcerpt {
    /// Returns the arguments of the command that debugs the failure, if its server is known.
    pub(crate) fn debug(&self, run_arguments: &str) -> Option<String> {
        self.debug_options.as_ref().map(|options| format!("debug {run_arguments} {options}"))
    }

    pub(crate) fn debug_line(&self, run_arguments: &str) -> Option<String> {
        self.debug(run_arguments).map(|arguments| report::command_line("debug", &arguments))
    }
}

/// The data that is embedded in the HTML report as JSON, for its scripts to display.
#[derive(Default, Serialize)]
struct EmbeddedJson<'a> {
    title: String,
    verdict: String,
    failed: bool,
    /// The failed tests or program exits. If there are any, they replace the first line of `witness` as the headline.
    failures: Vec<PrintedFailure>,
    /// The titles of the failures that this report does not explain.
    other_failures: Vec<String>,
    /// The evidence, the most important line first.
    witness: &'a [String],
    /// The evidence as it was reported, if `witness` is shorter.
    whole_witness: Option<String>,
    clues: &'a [Clue],
    /// What the tasks of a stalled run wait for.
    waits: Vec<String>,
    /// The failed check, and what the story claims.
    violated: Option<&'a str>,
    claim: Option<&'a str>,
    /// The line below the headline, which identifies the run.
    about: String,
    /// What the run needs to fail, after `shrink`.
    summary: Option<&'a str>,
    replay: Option<&'a str>,
    /// The command that debugs the failure.
    debug: Option<String>,
    /// A sentence that names the peers from which the node at fault had received nothing.
    silence: Option<String>,
    /// What else the reader should know.
    remarks: &'a [String],
    /// Whether it is a history without messages, and whether its times are only event numbers.
    is_history: bool,
    untimed: bool,
    /// Whether the second run is hidden at first.
    hides_other: bool,
    /// From `explain`: how likely the failure was at each point of the run, and the step that made it likely.
    curve: &'a [FailureEstimate],
    decision: Option<&'a DecisiveStep>,
    /// The failed run, and the one with which it is compared.
    runs: Vec<RunData>,
    /// The view of a run of executables: a row, or *lane*, for each node, with its faults and logs.
    cluster: Option<ClusterView>,
    /// The lanes of a run that has operations but no `cluster`.
    timeline: Option<ClusterView>,
}

impl HtmlReport<'_> {
    /// Returns the HTML, or an error if the text is not a trace.
    pub(crate) fn html(&self) -> Result<String, String> {
        self.with_run(|run| {
            let passing = self.other.map(|(_, trace)| Trace::read(trace)).transpose()?;
            // If an operation keeps failing, the report says so before the witness.
            let stall = self.outcome.and_then(|outcome| failing_operation(outcome.failures.first()?));
            let witness: Vec<_> = stall.into_iter().chain(run.witness.iter().cloned()).collect();
            Ok(self.render(&ParsedRun { witness: &witness, ..*run }, passing.as_ref()))
        })?
    }

    /// Scores the steps of `run`, compares it with the `passing` run, and embeds the result in the HTML document.
    fn render(&self, run: &ParsedRun<'_>, passing: Option<&Trace<'_>>) -> String {
        let ParsedRun { trace, violation, witness, .. } = *run;
        let mut steps = steps(run);
        let cluster = self.cluster_view(run, passing, &mut steps);
        let mut passing_data = None;
        if let (Some((name, _)), Some(passing)) = (self.other, passing) {
            let difference = first_difference(trace, passing);
            mark_difference(&mut steps, trace, passing, difference);
            passing_data = Some(passing_run_data(name, passing, run, difference));
        }
        let silent_peers = silence::silent_peers(run, passing);
        let mut runs = vec![run_data("this run", run, steps, &silent_peers, MAX_EVENTS)];
        runs.extend(passing_data);
        let needs_timeline = cluster.is_none() && run.spans.iter().any(Span::is_operation);
        let title = self.outcome.map_or_else(|| self.title.to_owned(), report::run_name);
        let verdict_of_trace = if violation.is_some() { "VIOLATED" } else { "TRACE" };
        let abridged = violation.filter(|violation| !witness.join("\n").ends_with(&violation.witness));
        let data = EmbeddedJson {
            verdict: self.outcome.map_or_else(|| verdict_of_trace.to_owned(), report::label),
            failed: violation.is_some(),
            failures: if cluster.is_some() { self.outcome.map_or(vec![], failures) } else { vec![] },
            other_failures: self.outcome.into_iter().flat_map(report::other_failures).collect(),
            witness,
            whole_witness: abridged.map(|violation| cut(&violation.witness, MAX_WITNESS)),
            clues: self.outcome.map_or(&[], |outcome| &outcome.clues),
            waits: waits(run),
            violated: violation.map(check_name),
            claim: self.claim,
            about: self.about(&title, trace),
            summary: self.summary,
            replay: self.replay,
            debug: self.debug_command(run),
            silence: silence::describe(run, &silent_peers),
            curve: self.explanation.map_or(&[], |explanation| &explanation.curve),
            decision: self.explanation.and_then(|explanation| explanation.step.as_ref()),
            timeline: needs_timeline.then(|| ClusterView::without_logs(run, self.outcome)),
            title,
            runs,
            cluster,
            hides_other: self.hides_other,
            ..EmbeddedJson::default()
        };
        document::page(&data.title, &data, document::ReportKind::Run)
    }

    fn debug_command(&self, run: &ParsedRun<'_>) -> Option<String> {
        Some(report::command(&format!("debug {} {}", self.reference?, debug_options(run, self.outcome)?)))
    }

    /// Formats the steps most relevant to the failure as terminal lines, such as
    /// `[248 ms a] power loss: …`. The HTML report initially shows the same steps.
    pub(crate) fn cause(&self) -> Result<TraceExcerpt, String> {
        self.with_run(|run| {
            let mut steps = steps(run);
            let text = match self.cluster_view(run, None, &mut steps) {
                Some(cluster) => cause::of_cluster(run, &steps, &cluster),
                None => {
                    let timeline = ClusterView::without_logs(run, self.outcome);
                    cause::of_linked_run(run, &steps, &waits(run), timeline.trail(TrailSubject::Dispute))
                }
            };
            TraceExcerpt { text, debug_options: debug_options(run, self.outcome) }
        })
    }

    /// Parses and analyses the trace, and passes the result to `use_run`. Fails if the text is not a trace.
    fn with_run<T>(&self, use_run: impl FnOnce(&ParsedRun<'_>) -> T) -> Result<T, String> {
        let trace = Trace::read(self.trace)?;
        let traced_violation = violation_in(&trace);
        let violation = self.outcome.and_then(|outcome| outcome.violation()).or(traced_violation.as_ref());
        let mut messages = Messages::of(&trace);
        if self.summary.is_some() {
            messages.notice_remaining_delays(steps::MAX_NEEDED);
        }
        let spans = spans(&trace);
        let failure = TracedFailure::of(&trace, &spans, violation, messages.usual_delay);
        let witness = violation.map(report::witness).unwrap_or_default();
        let run = ParsedRun {
            trace: &trace,
            messages: &messages,
            spans: &spans,
            failure: &failure,
            violation,
            witness: &witness,
            is_shrunk: self.summary.is_some(),
        };
        Ok(use_run(&run))
    }

    /// Returns whether the report of this failure should include a passing run for comparison.
    pub(crate) fn needs_comparison(&self) -> bool {
        let Some(outcome) = self.outcome.filter(|outcome| outcome.verdict.is_failure()) else { return false };
        let is_explained =
            |run: &ParsedRun<'_>| ClusterView::of(run, None, self.outcome).is_explained_by_trail;
        // The comparison is left out only if the trail of a value that a client named explains the failure.
        !outcome.profile.is_explained_by_logs()
            || outcome.violation().is_some_and(Violation::is_of_history)
            || self.with_run(is_explained) != Ok(true)
    }

    /// Returns the overview of a run that is explained by its logs, and adjusts the scores of `steps` to match.
    fn cluster_view(
        &self,
        run: &ParsedRun<'_>,
        passing: Option<&Trace<'_>>,
        steps: &mut Vec<ReportStep>,
    ) -> Option<ClusterView> {
        // Without the run's result, the kind of story must be guessed from the trace.
        let has_many_logs = || run.trace.of_kind(EventKind::Log).count() >= MANY_LOG_LINES;
        let is_cluster =
            self.outcome.map_or_else(has_many_logs, |outcome| outcome.profile.is_explained_by_logs());
        if !is_cluster {
            return None;
        }
        let cluster = ClusterView::of(run, passing, self.outcome);
        cluster.rescore(run.trace, steps);
        Some(cluster)
    }

    /// Returns what the nodes printed and did, as lines for a terminal.
    pub(crate) fn log(&self, has_messages: bool) -> Result<Vec<String>, String> {
        self.with_run(|run| log::log(run, has_messages))
    }

    /// Returns the line with the facts of the run.
    fn about(&self, title: &str, trace: &Trace<'_>) -> String {
        let file_system = self.outcome.and_then(|outcome| outcome.tested.file_system());
        let file_system = file_system.map(|model| format!(" · file system {model}")).unwrap_or_default();
        format!("{title}{file_system} · {} events in {} (simulated)", trace.count(), time(trace.end_time()))
    }
}

/// Returns the violation that the trace itself reports, for one whose run is not known.
fn violation_in(trace: &Trace<'_>) -> Option<Violation> {
    let (index, _) = trace.of_kind(EventKind::Finding).next()?;
    let detail = trace.detail(index);
    let message = detail.message.strip_prefix("story: ").unwrap_or(&detail.message);
    let (claim, witness) = message.split_once(": ").unwrap_or((message, message));
    Some(Violation::new(&detail.kind, claim, witness))
}

/// Names the check that has failed. Its claim identifies the failure, but would read like a result.
fn check_name(violation: &Violation) -> &str {
    if violation.kind() == ViolationKind::Linearizable { "linearizability" } else { &violation.claim }
}

/// Returns what the tasks of a stalled run wait for, unless the witness has it.
fn waits(ParsedRun { trace, witness, .. }: &ParsedRun<'_>) -> Vec<String> {
    let describe = |(index, _)| cut(&trace.detail(index).message, MAX_WAIT);
    let waits: Vec<String> = trace.of_kind(EventKind::Wait).map(describe).collect();
    if waits.first().is_some_and(|first| witness.contains(first)) {
        return Vec::new();
    }
    // An idle server or a timer says little, and the story itself only waits for the recovery.
    let idle = ["the test itself", "waits for a request", "waits for a timer", "blocking pool"];
    waits.into_iter().filter(|wait| !idle.iter().any(|words| wait.contains(words))).collect()
}
