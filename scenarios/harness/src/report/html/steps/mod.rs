//! Describes a run as a list of steps, each with a sentence and an importance score. The HTML report initially shows
//! only the most important steps.

pub(crate) mod disks;
pub(crate) mod exchanges;
pub(crate) mod preemptions;
pub(crate) mod relevance;
pub(crate) mod retries;

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::{CollectByInsert, Sort};

use self::disks::disk_steps;
use self::exchanges::exchange_steps;
use self::preemptions::switch_steps;
use self::relevance::weigh;
use super::spans::FAULT_NOTE;
use super::words::{cut, list, time};
use super::{CausalPast, EventKind, Messages, OutageKind, Span, SpanEnd, SpanKind, Trace};
use crate::outcome::Violation;
use crate::report::with_aliases;
use crate::support::value_text::{sentence, without_runs};

/// The kind of a step, which decides how it is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StepKind {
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
#[derive(Debug)]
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
    pub(super) said: String,
    pub(super) score: f64,
    pub(super) look: StepKind,
    /// A short label for an interval.
    pub(super) short: String,
    /// The lane in which it is drawn. States with different names have different lanes.
    pub(super) lane: usize,
    /// The messages of an exchange.
    pub(super) messages: Vec<usize>,
    /// The number of other steps with similar messages, or 0 if the report does not mention them.
    pub(super) alike: usize,
    /// The position of an operation in the linearization, from 1, and the event after which it took effect.
    pub(super) place: Option<(usize, usize)>,
    /// Whether it is an operation that contradicts others.
    pub(super) is_wrong: bool,
    pub(super) outage: Option<OutageKind>,
    /// The files that this step accesses or, for a power loss, that lose data.
    pub(super) files: Vec<FileUse>,
}

#[derive(Debug)]
pub(super) struct FileUse {
    pub(super) path: String,
    pub(super) is_created: bool,
}

impl ReportStep {
    pub(super) fn new(look: StepKind, first: usize, node: usize, text: String, score: f64) -> Self {
        Self {
            first,
            last: first,
            listed_at: first,
            node,
            text,
            other_nodes: Vec::new(),
            said: String::new(),
            score,
            look,
            short: String::new(),
            lane: 0,
            messages: Vec::new(),
            alike: 0,
            place: None,
            is_wrong: false,
            outage: None,
            files: Vec::new(),
        }
    }
}

/// What the steps of a run are made from.
pub(super) struct ParsedRun<'a> {
    pub(super) trace: &'a Trace<'a>,
    pub(super) messages: &'a Messages,
    pub(super) spans: &'a [Span],
    pub(super) past: &'a CausalPast,
    pub(super) violation: Option<&'a Violation>,
    /// The lines of the violation's witness, shortened for display.
    pub(super) witness: &'a [String],
    /// Whether `shrink` has removed all faults that the failure does not need.
    pub(super) is_reduced: bool,
}

/// Returns the steps in the order of their first events.
pub(super) fn steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let mut steps = exchange_steps(run);
    steps.extend(span_steps(run));
    steps.extend(notes(run));
    steps.extend(disk_steps(run));
    steps.extend(switch_steps(run));
    steps.extend(calls_of_the_test(run));
    if let Some(violation) = run.violation {
        let text = cut(run.witness.first().unwrap_or(&violation.claim), 240);
        steps.push(ReportStep::new(StepKind::Violation, run.past.end, run.past.node, text, f64::MAX));
    }
    steps.order_by_key(|step| (step.first, step.look));
    // For a violated history, use the same short names of values as its witness, such as `v12`.
    if run.past.explained.is_some() {
        for step in &mut steps {
            (step.text, step.said) = (with_aliases(&step.text), with_aliases(&step.said));
        }
    }
    // Raise the scores of the steps that are related to the failure.
    weigh(run, &mut steps);
    steps
}

/// Returns a weight that falls from 1 towards 0 as `times`, the number of repetitions, grows. It is 0.5 at `usual`.
pub(super) fn rarity(times: usize, usual: f64) -> f64 {
    1.0 / (1.0 + (1.0 + times as f64 / usual).log2())
}

/// Returns a weight that falls from 1 towards 0 with the distance of `index` from `all`. It is 0.5 at distance `scale`.
fn recency(index: usize, all: usize, scale: f64) -> f64 {
    1.0 / (1.0 + (all - index) as f64 / scale)
}

fn span_steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let ParsedRun { trace, spans, past, .. } = run;
    let places = places(run);
    let mut often: BTreeMap<(SpanKind, &str), usize> = BTreeMap::new();
    for span in *spans {
        *often.entry((span.what, &span.text)).or_default() += 1;
    }
    let operations = spans.iter().filter(|span| span.what == SpanKind::Operation).count();
    let mut seen = 0;
    let step = |(index, span): (usize, &Span)| {
        let name = trace.called(span.node);
        let is_before = span.first <= past.end;
        let explained = past.explained.as_ref();
        let is_wrong = explained.is_some_and(|explained| explained.contradiction.contains(&index));
        let (look, text, score) = match span.what {
            SpanKind::Fault => {
                let score = if run.is_reduced { 9.0 } else { 4.0 };
                (StepKind::Fault, describe_fault(run, span), score)
            }
            SpanKind::Exit => (StepKind::Note, format!("{name} {}", span.text), 2.0),
            SpanKind::State => {
                let rare = rarity(often[&(span.what, &*span.text)] - 1, 2.0);
                (StepKind::State, format!("{name}: {}", span.text), 3.0 * rare + notable(&span.text))
            }
            SpanKind::Operation => {
                seen += 1;
                let result = match span.answer {
                    SpanEnd::Returned => "",
                    SpanEnd::Failed => ", without effect",
                    SpanEnd::Unknown => ", without an answer",
                };
                let evidence = if is_wrong { 12.0 } else { 0.0 };
                let score = 0.8 + 3.7 * recency(seen, operations, 1.5) + evidence;
                let label = match explained {
                    Some(dispute) if is_wrong => dispute.label(index),
                    _ => String::new(),
                };
                (
                    StepKind::Operation,
                    format!("{name}: {label}{}{result}", cut(&sentence(&span.text), 160)),
                    score,
                )
            }
        };
        let mut step =
            ReportStep::new(look, span.first, span.node, text, if is_before { score } else { 0.1 });
        step.last = span.last.unwrap_or(trace.events.len() - 1);
        if span.what == SpanKind::Operation {
            step.listed_at = span.known_end().unwrap_or(span.first);
        }
        step.short.clone_from(&span.short);
        step.lane = span.lane;
        step.outage = span.outage;
        step.place = places.get(&index).copied();
        step.is_wrong = is_wrong;
        step
    };
    let mut steps: Vec<ReportStep> = Vec::new();
    for step in spans.iter().enumerate().map(step) {
        let mut together = steps.iter_mut().rev().take_while(|other| other.first == step.first);
        match together.find(|other| other.text == step.text) {
            Some(same) => same.other_nodes.push(step.node),
            None => steps.push(step),
        }
    }
    steps
}

/// Describes a fault with its duration.
pub(super) fn describe_fault(run: &ParsedRun<'_>, span: &Span) -> String {
    fault(run, span) + &until(run.trace, span)
}

/// Describes a fault. The nodes on one side of a partition share a sentence.
fn fault(run: &ParsedRun<'_>, span: &Span) -> String {
    let from = run.spans.partition_point(|other| other.first < span.first);
    let together = run.spans[from..].iter().take_while(|other| other.first == span.first);
    let names: Vec<&str> =
        together.filter(|other| other.text == span.text).map(|other| run.trace.called(other.node)).collect();
    match names[..] {
        [name] => format!("{name} {}", span.text),
        _ => format!(
            "{} {}",
            list(&names),
            span.text.replace("is cut", "are cut").replace("does not", "do not")
        ),
    }
}

/// Returns the position of each operation in the linearization. Each takes effect as early as it can.
fn places(run: &ParsedRun<'_>) -> BTreeMap<usize, (usize, usize)> {
    let Some(explained) = &run.past.explained else { return BTreeMap::new() };
    let mut latest = 0;
    let place = |(number, span): (usize, &usize)| {
        latest = run.spans[*span].first.max(latest);
        (*span, (number + 1, latest))
    };
    explained.order.iter().enumerate().map(place).collect_by_insert()
}

/// Returns how informative a state is: leading or holding something ranks above following.
fn notable(state: &str) -> f64 {
    let is_notable = ["leader", "holds", "primary", "master"].iter().any(|word| state.contains(word));
    if is_notable { 3.0 } else { 0.0 }
}

/// Describes how long a fault lasts.
pub(super) fn until(trace: &Trace<'_>, span: &Span) -> String {
    let start = trace.events[span.first].at;
    match span.last {
        // A note states its own duration.
        _ if trace.events[span.first].kind == EventKind::Note => String::new(),
        None => " until the end".into(),
        Some(last) if last == span.first => String::new(),
        Some(last) if trace.events[last].at == start => " and starts again at once".into(),
        Some(last) => format!(" for {}", time(trace.events[last].at - start)),
    }
}

/// Returns the words with a digit: ids, values, addresses.
fn clues(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !(c.is_alphanumeric() || c == '.' || c == '-' || c == '_'));
    words.filter(|word| word.contains(|c: char| c.is_ascii_digit())).collect()
}

/// Returns the steps for logs, notes and errors: first those that are rare or share a number with the
/// witness.
fn notes(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let wanted = clues(run.violation.map_or("", |violation| &violation.witness));
    let is_note =
        |kind| matches!(kind, EventKind::Log | EventKind::Note | EventKind::Error | EventKind::Property);
    let events = run.trace.events.iter().enumerate().filter(|(_, event)| is_note(event.kind));
    let read = events.map(|(index, event)| {
        let detail = run.trace.detail(index);
        let text = match event.kind {
            EventKind::Property => format!("for the first time: {}", detail.name),
            EventKind::Error => format!("ends with an error: {}", detail.exit_reason()),
            _ => without_runs(without_date(&detail.logged())),
        };
        (index, event, text)
    });
    let read: Vec<_> = read
        .filter(|(_, event, text)| event.kind != EventKind::Note || !text.starts_with(FAULT_NOTE))
        .collect();
    let mut often: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, _, text) in &read {
        *often.entry(super::words::first_word(text)).or_default() += 1;
    }
    let on_chain: BTreeSet<usize> = run.past.chain.iter().copied().collect();
    let step = |(number, (index, event, text)): (usize, &(usize, &super::trace::TraceEvent, String))| {
        let rare = rarity(often[super::words::first_word(text)] - 1, 2.0);
        let shared = clues(text).intersection(&wanted).count().min(2) as f64;
        let is_caused = event.cause.is_some_and(|cause| on_chain.contains(&cause));
        let mut score = rare * (0.5 + 1.5 * recency(number, read.len(), 10.0)) + shared;
        if is_caused {
            score += 1.5;
        }
        if event.kind == EventKind::Error {
            score += 6.0;
        } else if ["WARN", "ERROR", "FATAL", "panicked"].iter().any(|word| text.contains(word)) {
            score += 4.0 * rare;
        } else if !text.starts_with("DEBUG") && !text.starts_with("TRACE") {
            score += 1.5 * rare;
        }
        if event.kind == EventKind::Note && event.node != 0 {
            // What the test does to a node: a fault.
            let text = format!("{} {}", run.trace.called(event.node), cut(text, 200));
            let score = if run.is_reduced { 9.0 } else { 4.0 };
            return ReportStep::new(StepKind::Fault, *index, event.node, text, score);
        }
        let is_dull = matches!(event.kind, EventKind::Property | EventKind::Note);
        let score = if is_dull { 0.3 } else { score };
        let text = format!("{}: {}", run.trace.called(event.node), cut(text, 200));
        ReportStep::new(StepKind::Note, *index, event.node, text, score)
    };
    read.iter().enumerate().map(step).collect()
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
    let ParsedRun { trace, past, messages, .. } = run;
    let pairs = past.chain.windows(2).filter_map(|pair| {
        let [index, cause] = [pair[0], pair[1]].map(|index| &trace.events[index]);
        let is_call = (index.kind, cause.kind) == (EventKind::Run, EventKind::Run)
            && index.node != 0
            && cause.node == 0;
        let starts_it = || {
            trace.events[pair[1]..pair[0]]
                .iter()
                .any(|event| event.kind == EventKind::Node && event.node == index.node)
        };
        // Setting up the run, or starting a node, does not count as a call.
        if !is_call || cause.at == 0 || starts_it() {
            return None;
        }
        let waited = index.at - cause.at;
        let late = if waited > messages.usual_delay {
            format!(", which gets to it {} later", time(waited))
        } else {
            String::new()
        };
        let text = format!("the test calls {}{late}", trace.called(index.node));
        let mut step = ReportStep::new(StepKind::Call, pair[1], 0, text, 8.0);
        step.last = pair[0];
        Some(step)
    });
    pairs.collect()
}

/// Returns the words that stand for one thing: ids, values, and short strings.
pub(super) fn values(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !(c.is_alphanumeric() || matches!(c, '.' | '-' | '_' | '#')));
    let is_value = |word: &&str| {
        let digits = word.chars().filter(char::is_ascii_digit).count();
        word.starts_with('#') || digits >= 5 || digits > 0 && word.starts_with(char::is_alphabetic)
    };
    words.map(|word| word.trim_end_matches('.')).filter(is_value).collect()
}
