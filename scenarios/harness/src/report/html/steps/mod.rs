//! Describes a run as a list of steps, each with a sentence and an importance score. The HTML report initially shows
//! only the most important steps.
//!
//! Scores are heuristic, and only their order matters. This module and its children give each step a base score, from
//! [`ROUTINE`] to about 20, and [`relevance`] then raises those that are related to the failure.

pub(crate) mod disks;
pub(crate) mod exchanges;
pub(crate) mod preemptions;
pub(crate) mod relevance;
pub(crate) mod retries;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_checker::Sort;

use self::disks::disk_steps;
use self::exchanges::exchange_steps;
use self::preemptions::preemption_steps;
use super::spans::FAULT_NOTE;
use super::words::{cut, first_word, list, time};
use super::{EventKind, Messages, OutageKind, Span, SpanEnd, SpanKind, TEST_NODE, Trace, TracedFailure};
use crate::outcome::Violation;
use crate::report::with_aliases;
use crate::support::value_text::{sentence, without_runs};

/// The highest score of a step that explains nothing, and that of any step after the failure.
const ROUTINE: f64 = 0.3;
const AFTER_FAILURE: f64 = 0.1;

/// The score of a fault. In a shrunk run it is higher, because the failure needs every fault that remains.
const FAULT: f64 = 4.0;
const FAULT_OF_SHRUNK_RUN: f64 = 9.0;

/// The score of a step that shrinking has proved necessary. It exceeds that of any guess.
const NEEDED: f64 = 100.0;

/// If more faults, or more late and lost messages, remain in a shrunk run, none of them stands out as needed. The
/// shrinking was cut short, or a partition has held many messages back.
pub(super) const MAX_NEEDED: usize = 8;

/// The kind of a step, which decides how it is drawn. Steps of one event are listed in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum StepKind {
    #[default]
    Message,
    Fault,
    /// What a power loss took from a disk.
    Loss,
    Disk,
    State,
    Operation,
    Note,
    /// The test called into a node.
    Call,
    /// The first event that differs from another run.
    Difference,
    Violation,
}

/// Something that happened, in one sentence. Events are given by index.
#[derive(Default)]
pub(super) struct ReportStep {
    pub(super) first: usize,
    pub(super) last: usize,
    /// The event at which a list of lines shows it. That is the end of an operation, whose result follows its messages.
    pub(super) listed_at: usize,
    pub(super) node: usize,
    /// If this step is a partition, the other nodes on the same side as `node`.
    pub(super) other_nodes: Vec<usize>,
    pub(super) text: String,
    /// The shortened payloads of its request and the answers. If the answers differ, each has a line.
    pub(super) payloads: String,
    pub(super) score: f64,
    pub(super) kind: StepKind,
    /// A short label for an interval.
    pub(super) label: String,
    /// The lane in which it is drawn. States with different names have different lanes.
    pub(super) lane: usize,
    /// The messages of an exchange.
    pub(super) messages: Vec<usize>,
    /// The number of other steps with similar messages, or 0 if the report does not mention them.
    pub(super) alike: usize,
    /// The position of an operation in the linearization, from 1, and the event after which it took effect.
    pub(super) linearized: Option<(usize, usize)>,
    /// Whether it is an operation that contradicts others.
    pub(super) is_wrong: bool,
    /// Whether it is a fault, or a late, lost or duplicated message, that remains in a shrunk run.
    pub(super) is_needed: bool,
    pub(super) outage: Option<OutageKind>,
    /// The files that this step accesses or, for a power loss, that lose data.
    pub(super) files: Vec<FileUse>,
}

pub(super) struct FileUse {
    pub(super) path: String,
    pub(super) is_created: bool,
}

impl ReportStep {
    pub(super) fn new(kind: StepKind, first: usize, node: usize, text: String, score: f64) -> Self {
        Self { first, last: first, listed_at: first, node, text, score, kind, ..Self::default() }
    }
}

/// A trace with all that was derived from it: the input of every part of a report.
pub(super) struct ParsedRun<'a> {
    pub(super) trace: &'a Trace<'a>,
    pub(super) messages: &'a Messages,
    pub(super) spans: &'a [Span],
    pub(super) failure: &'a TracedFailure,
    pub(super) violation: Option<&'a Violation>,
    /// The lines of the violation's witness, shortened for display.
    pub(super) witness: &'a [String],
    /// Whether `shrink` has removed all faults that the failure does not need.
    pub(super) is_shrunk: bool,
}

impl<'a> ParsedRun<'a> {
    /// Returns the faults that began up to the failure, in order.
    pub(super) fn faults(&self) -> impl DoubleEndedIterator<Item = &'a Span> + use<'a> {
        let end = self.failure.event;
        self.spans.iter().filter(move |span| span.is_fault() && span.first <= end)
    }

    fn fault_score(&self) -> f64 {
        if self.is_shrunk { FAULT_OF_SHRUNK_RUN } else { FAULT }
    }
}

/// Returns the steps in the order of their first events.
pub(super) fn steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let mut steps = exchange_steps(run);
    steps.extend(span_steps(run));
    steps.extend(note_steps(run));
    steps.extend(disk_steps(run));
    steps.extend(preemption_steps(run));
    steps.extend(calls_of_the_test(run));
    if let Some(violation) = run.violation {
        let text = cut(run.witness.first().unwrap_or(&violation.claim), 240);
        steps.push(ReportStep::new(StepKind::Violation, run.failure.event, run.failure.node, text, f64::MAX));
    }
    steps.order_by_key(|step| (step.first, step.kind));
    // For a violated history, use the same short names of values as its witness, such as `v12`.
    if run.failure.dispute.is_some() {
        for step in &mut steps {
            (step.text, step.payloads) = (with_aliases(&step.text), with_aliases(&step.payloads));
        }
    }
    relevance::rescore(run, &mut steps);
    raise_needed(run, &mut steps);
    steps
}

/// Puts the faults, the disturbed messages and the unanswered operations of a shrunk run first.
fn raise_needed(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let is_disturbed = |index: &usize| {
        let message = &run.messages.all[*index];
        message.is_lost_at_random() || message.is_copy || run.messages.is_late(message)
    };
    // A step without a label is a note, such as the end of an action.
    let is_fault = |step: &ReportStep| step.kind == StepKind::Fault && !step.label.is_empty();
    let has_disturbed_message = |step: &ReportStep| step.messages.iter().any(is_disturbed);
    // A request whose client gave up may have left something behind. A violated history names its own operations.
    let unknown = run.spans.iter().filter(|span| span.is_operation() && span.outcome == SpanEnd::Unknown);
    let calls = BTreeSet::from_iter(unknown.filter(|_| run.failure.dispute.is_none()).map(|span| span.first));
    let is_unanswered = |step: &ReportStep| step.kind == StepKind::Operation && calls.contains(&step.first);
    for is_candidate in [&is_fault as &dyn Fn(&ReportStep) -> bool, &has_disturbed_message, &is_unanswered] {
        let earlier = steps.iter_mut().filter(|step| run.is_shrunk && step.first <= run.failure.event);
        let candidates = Vec::from_iter(earlier.filter(|step| is_candidate(step)));
        if candidates.len() <= MAX_NEEDED {
            candidates.into_iter().for_each(|step| (step.is_needed, step.score) = (true, NEEDED));
        }
    }
}

/// Returns a weight that falls from 1 towards 0 as `times`, the number of repetitions, grows. It is 0.5 at `usual`.
pub(super) fn rarity(times: usize, usual: f64) -> f64 {
    1.0 / (1.0 + (1.0 + times as f64 / usual).log2())
}

/// Returns `weight` for rank 0, and less for later ranks: half of it at `half_rank`.
fn faded(weight: f64, rank: usize, half_rank: f64) -> f64 {
    weight / (1.0 + rank as f64 / half_rank)
}

/// Returns a step for each fault, exit, state and operation. Rare states and late operations score higher.
fn span_steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let ParsedRun { trace, spans, failure, .. } = run;
    let linearization = linearization(run);
    let mut state_counts: BTreeMap<&str, usize> = BTreeMap::new();
    for span in spans.iter().filter(|span| span.kind == SpanKind::State) {
        *state_counts.entry(&span.text).or_default() += 1;
    }
    let operations = spans.iter().filter(|span| span.is_operation()).count();
    let mut operations_so_far = 0;
    let mut steps: Vec<ReportStep> = Vec::new();
    for (index, span) in spans.iter().enumerate() {
        let name = trace.name_of(span.node);
        let its_dispute = failure.dispute.as_ref().filter(|dispute| dispute.contradiction.contains(&index));
        let (kind, text, score) = match span.kind {
            SpanKind::Fault => (StepKind::Fault, describe_fault(run, span), run.fault_score()),
            SpanKind::Exit => (StepKind::Note, format!("{name} {}", span.text), 2.0),
            SpanKind::State => {
                let score = 3.0 * rarity(state_counts[&*span.text] - 1, 2.0) + state_bonus(&span.text);
                (StepKind::State, format!("{name}: {}", span.text), score)
            }
            SpanKind::Operation => {
                operations_so_far += 1;
                let evidence_bonus = if its_dispute.is_some() { 12.0 } else { 0.0 };
                let score = 0.8 + 3.7 * faded(1.0, operations - operations_so_far, 1.5) + evidence_bonus;
                let label = its_dispute.map(|dispute| dispute.label(index)).unwrap_or_default();
                (StepKind::Operation, format!("{name}: {label}{}", describe_operation(span)), score)
            }
        };
        // The nodes on one side of a partition share a step.
        let mut simultaneous = steps.iter_mut().rev().take_while(|other| other.first == span.first);
        if let Some(shared) = simultaneous.find(|other| other.text == text) {
            shared.other_nodes.push(span.node);
            continue;
        }
        let score = if span.first <= failure.event { score } else { AFTER_FAILURE };
        steps.push(ReportStep {
            last: span.last.unwrap_or(trace.events.len() - 1),
            listed_at: span.listed_at(),
            label: span.label.clone(),
            lane: span.lane,
            outage: span.outage,
            linearized: linearization.get(&index).copied(),
            is_wrong: its_dispute.is_some(),
            ..ReportStep::new(kind, span.first, span.node, text, score)
        });
    }
    steps
}

pub(super) fn describe_operation(span: &Span) -> String {
    let remark = match span.outcome {
        SpanEnd::Returned => "",
        SpanEnd::Failed => ", without effect",
        SpanEnd::Unknown => ", without an answer",
    };
    cut(&sentence(&span.text), 160) + remark
}

/// Describes a fault with its duration. The nodes on one side of a partition share a sentence.
pub(super) fn describe_fault(run: &ParsedRun<'_>, span: &Span) -> String {
    let from = run.spans.partition_point(|other| other.first < span.first);
    let simultaneous = run.spans[from..].iter().take_while(|other| other.first == span.first);
    let same = simultaneous.filter(|other| other.text == span.text);
    let names: Vec<&str> = same.map(|other| run.trace.name_of(other.node)).collect();
    let plural = span.text.replace("is cut", "are cut").replace("does not", "do not");
    let predicate = if names.len() == 1 { &span.text } else { &plural };
    format!("{} {predicate}{}", list(&names), describe_duration(run.trace, span))
}

/// Maps the span of each operation to its [`ReportStep::linearized`]. Each takes effect as early as it can.
fn linearization(run: &ParsedRun<'_>) -> BTreeMap<usize, (usize, usize)> {
    let mut positions = BTreeMap::new();
    let mut latest_call = 0;
    for (number, &span) in run.failure.dispute.iter().flat_map(|dispute| &dispute.order).enumerate() {
        latest_call = run.spans[span].first.max(latest_call);
        positions.insert(span, (number + 1, latest_call));
    }
    positions
}

/// Returns how informative a state is: leading or holding something ranks above following.
fn state_bonus(state: &str) -> f64 {
    let is_notable = ["leader", "holds", "primary", "master"].iter().any(|word| state.contains(word));
    if is_notable { 3.0 } else { 0.0 }
}

pub(super) fn describe_duration(trace: &Trace<'_>, span: &Span) -> String {
    let start = trace.at(span.first);
    match span.last {
        // A note states its own duration.
        _ if trace.events[span.first].kind == EventKind::Note => String::new(),
        None => " until the end".into(),
        Some(last) if last == span.first => String::new(),
        Some(last) if trace.at(last) == start => " and starts again at once".into(),
        Some(last) => format!(" for {}", time(trace.at(last) - start)),
    }
}

/// Returns the words with a digit: ids, values, addresses.
fn words_with_digits(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !(c.is_alphanumeric() || c == '.' || c == '-' || c == '_'));
    words.filter(|word| word.contains(|c: char| c.is_ascii_digit())).collect()
}

/// Returns the text of a log line, an error, a reached property, or a note of the test that is not a span already.
fn note_text(trace: &Trace<'_>, index: usize) -> Option<String> {
    let logged = || without_runs(without_date(&trace.detail(index).logged()));
    match trace.events[index].kind {
        EventKind::Property => Some(format!("for the first time: {}", trace.detail(index).name)),
        EventKind::Error => Some(format!("ends with an error: {}", trace.detail(index).exit_reason())),
        EventKind::Log => Some(logged()),
        EventKind::Note => Some(logged()).filter(|text| !text.starts_with(FAULT_NOTE)),
        _ => None,
    }
}

/// Returns a step for each [`note_text`]. A line scores higher if its first word is rare, and if it is recent, severe,
/// on the chain of causes, or shares a number with the witness.
fn note_steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let trace = run.trace;
    let notes: Vec<_> =
        (0..trace.events.len()).filter_map(|index| Some((index, note_text(trace, index)?))).collect();
    let mut first_words: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, text) in &notes {
        *first_words.entry(first_word(text)).or_default() += 1;
    }
    let of_witness = words_with_digits(run.violation.map_or("", |violation| &violation.witness));
    let on_chain: BTreeSet<usize> = run.failure.chain.iter().copied().collect();
    let mut steps = Vec::new();
    for (number, (index, text)) in notes.iter().enumerate() {
        let event = &trace.events[*index];
        let rare = rarity(first_words[first_word(text)] - 1, 2.0);
        let shared_words = words_with_digits(text).intersection(&of_witness).count().min(2) as f64;
        let mut score = rare * (0.5 + 1.5 * faded(1.0, notes.len() - number, 10.0)) + shared_words;
        if event.cause.is_some_and(|cause| on_chain.contains(&cause)) {
            score += 1.5;
        }
        if event.kind == EventKind::Error {
            score += 6.0;
        } else if ["WARN", "ERROR", "FATAL", "panicked"].iter().any(|word| text.contains(word)) {
            score += 4.0 * rare;
        } else if !text.starts_with("DEBUG") && !text.starts_with("TRACE") {
            score += 1.5 * rare;
        }
        let (kind, separator, score) = match event.kind {
            // What the test does to a node is a fault. The node is the subject, unless the note has its own.
            EventKind::Note if event.node != TEST_NODE => {
                (StepKind::Fault, if text.starts_with("the ") { ": " } else { " " }, run.fault_score())
            }
            EventKind::Note | EventKind::Property => (StepKind::Note, ": ", ROUTINE),
            _ => (StepKind::Note, ": ", score),
        };
        let text = format!("{}{separator}{}", trace.name_of(event.node), cut(text, 200));
        steps.push(ReportStep::new(kind, *index, event.node, text, score));
    }
    steps
}

/// Returns a line of a log without the date with which a logger begins it: the step has the true time.
fn without_date(line: &str) -> &str {
    let is_date = |word: &str| {
        word.len() >= 20
            && word.ends_with('Z')
            && word.chars().all(|c| c.is_ascii_digit() || "-:.TZ".contains(c))
    };
    line.split_once(' ').filter(|(first, _)| is_date(first)).map_or(line, |(_, rest)| rest.trim_start())
}

/// Returns the test's direct calls into a node that led to the violation. They are not messages.
fn calls_of_the_test(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let ParsedRun { trace, failure, messages, .. } = run;
    let mut steps = Vec::new();
    for pair in failure.chain.windows(2) {
        let (last, first) = (pair[0], pair[1]);
        let (caller, callee) = (&trace.events[first], &trace.events[last]);
        let is_call = [caller.kind, callee.kind] == [EventKind::Run; 2]
            && caller.node == TEST_NODE
            && callee.node != TEST_NODE;
        // Setting up the run, or starting a node, does not count as a call.
        let mut between = trace.events[first..last].iter();
        if !is_call
            || caller.at == 0
            || between.any(|event| event.kind == EventKind::Node && event.node == callee.node)
        {
            continue;
        }
        let mut text = format!("the test calls {}", trace.name_of(callee.node));
        if callee.at - caller.at > messages.usual_delay {
            text += &format!(", which gets to it {} later", time(callee.at - caller.at));
        }
        steps.push(ReportStep { last, ..ReportStep::new(StepKind::Call, first, TEST_NODE, text, 8.0) });
    }
    steps
}

/// Returns the words that probably identify one thing, such as `#7`, `v12` or a long number.
fn values(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !(c.is_alphanumeric() || matches!(c, '.' | '-' | '_' | '#')));
    let is_value = |word: &&str| {
        let digits = word.chars().filter(char::is_ascii_digit).count();
        word.starts_with('#') || digits >= 5 || digits > 0 && word.starts_with(char::is_alphabetic)
    };
    words.map(|word| word.trim_end_matches('.')).filter(is_value).collect()
}
