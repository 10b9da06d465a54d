//! Describes the messages of a trace as steps of a report: what a node sent, to whom, and whether it was answered or
//! lost.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::Sort as _;

use super::{ParsedRun, ReportStep, StepKind, rarity};
use crate::outcome::ViolationKind;
use crate::report::html::messages::Exchange;
use crate::report::html::words::{cut, list, time};
use crate::report::html::{SegmentRole, SpanKind, TracedMessage};
use crate::support::value_text::{self, without_runs};

/// Returns a step for each *exchange*: the requests of one kind that a node sent at once, with their answers.
pub(in crate::report) fn exchange_steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let traffic = TrafficStats::of(run);
    let exchanges = run.messages.exchanges.iter().enumerate();
    exchanges.map(|(index, exchange)| traffic.step(index, exchange)).collect()
}

/// The statistics of a run's messages from which each exchange gets its score.
struct TrafficStats<'a> {
    run: &'a ParsedRun<'a>,
    /// The exchanges on the chain of causes, numbered from the violation back.
    on_chain: BTreeMap<usize, usize>,
    /// The nodes that call operations.
    callers: BTreeSet<usize>,
    /// The class of each exchange and its novelty: 3 if its node had sent none of this kind since the last
    /// fault, 1.5 if none of this size.
    sorts: Vec<(ExchangeClass, f64)>,
    /// The number of exchanges in each class.
    often: BTreeMap<ExchangeClass, usize>,
    /// The number of messages lost at random.
    accidents: usize,
    /// Whether the violation is one of liveness.
    stalls: bool,
}

impl<'a> TrafficStats<'a> {
    fn of(run: &'a ParsedRun<'a>) -> Self {
        let of_sort = |what| run.spans.iter().filter(move |span| span.what == what);
        let faults: Vec<usize> = of_sort(SpanKind::Fault).map(|span| span.first).collect();
        let mut known = BTreeSet::new();
        let mut often: BTreeMap<ExchangeClass, usize> = BTreeMap::new();
        let mut sorts = Vec::new();
        for exchange in &run.messages.exchanges {
            let sort = ExchangeClass::of(run, exchange);
            let era = faults.partition_point(|fault| *fault < run.messages.all[exchange.requests[0]].sent);
            let is_new = known.insert((sort.from, sort.kind, era, None));
            let is_other = known.insert((sort.from, sort.kind, era, Some(sort.bytes)));
            *often.entry(sort).or_default() += 1;
            sorts.push((sort, f64::from(u8::from(is_new) + u8::from(is_other)) * 1.5));
        }
        TrafficStats {
            run,
            on_chain: ranks(run),
            callers: of_sort(SpanKind::Operation).map(|span| span.node).collect(),
            sorts,
            often,
            accidents: run.messages.all.iter().filter(|msg| msg.is_accident()).count(),
            stalls: run.violation.is_some_and(|violation| {
                matches!(
                    violation.kind(),
                    ViolationKind::Converges | ViolationKind::Limit | ViolationKind::Deadlock
                )
            }),
        }
    }

    fn step(&self, index: usize, exchange: &Exchange) -> ReportStep {
        let run = self.run;
        let messages = run.messages.of_exchange(exchange);
        let all: Vec<&TracedMessage> = messages.iter().map(|msg| &run.messages.all[*msg]).collect();
        let is_odd =
            |msg: &&TracedMessage| msg.is_accident() || msg.is_copy || run.messages.is_late(run.trace, msg);
        let is_remarkable = all.iter().any(is_odd);
        let (first, from) = (all[0].sent, all[0].from);
        let score = if first > run.past.end { 0.0 } else { self.score(index, exchange, &all, is_remarkable) };
        let said = said(run, exchange);
        let text = sentence(run, exchange, said.len() > 1);
        let mut step = ReportStep::new(StepKind::Message, first, from, text, score);
        let ends = all.iter().flat_map(|msg| [msg.arrived, msg.lost.as_ref().map(|loss| loss.at)]);
        step.last = ends.flatten().max().unwrap_or(first);
        let (sort, novelty) = self.sorts[index];
        let alike = self.often[&sort] - 1;
        // Only the first of many similar, uneventful exchanges mentions the others.
        step.alike = if novelty > 0.0 && alike > 2 && !is_remarkable { alike } else { 0 };
        step.messages = messages;
        // The answers of several nodes get lines of their own.
        step.said = said.join(if exchange.requests.len() > 1 { "\n" } else { " " }).trim_start().to_owned();
        step
    }

    /// Scores an exchange higher if it is novel, rare, recent or a cause of the violation; the weights are heuristic.
    /// `is_remarkable` means that one of its messages was lost at random, duplicated or late.
    fn score(&self, index: usize, exchange: &Exchange, all: &[&TracedMessage], is_remarkable: bool) -> f64 {
        let ((sort, novelty), count) = (self.sorts[index], self.sorts.len());
        let (alike, is_reduced) = (self.often[&sort] - 1, self.run.is_reduced);
        let mut score = novelty * (0.3 + 0.7 * index as f64 / count as f64);
        score += 3.0 * rarity(alike, 8.0) / (1.0 + (count - index) as f64 / 5.0);
        let rank = self.on_chain.get(&index);
        score += rank.map_or(0.0, |rank| 8.0 / (1.0 + *rank as f64 / 8.0));
        // In a shrunk run every fault matters, unless the story drops all messages of a kind.
        let is_needed = is_reduced && self.accidents < 6 && all.iter().any(|msg| msg.is_accident());
        if is_remarkable && (novelty > 0.0 || alike < 3 || is_needed) {
            score += if is_reduced { 5.0 } else { 1.0 };
        }
        // In a stalled run, an unanswered request may be the cause.
        if exchange.wants_answer && novelty > 0.0 && all.iter().all(|msg| msg.answer.is_none()) {
            score += if self.stalls { 5.0 } else { 0.5 };
        }
        // The operation is more informative than its ordinary request.
        let is_ordinary = self.callers.contains(&all[0].from) && !is_remarkable && rank.is_none();
        // A reset only follows from a timeout or a crash.
        if is_ordinary || all[0].role == SegmentRole::Reset && rank.is_none() { score * 0.25 } else { score }
    }
}

/// A class of exchanges that look the same to a reader.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ExchangeClass {
    from: usize,
    kind: usize,
    bytes: u64,
    receivers: usize,
}

impl ExchangeClass {
    fn of(run: &ParsedRun<'_>, exchange: &Exchange) -> Self {
        let first = &run.messages.all[exchange.requests[0]];
        let bytes = exchange.requests.iter().map(|request| run.messages.all[*request].bytes).max();
        Self {
            from: first.from,
            kind: first.kind,
            bytes: bytes.unwrap_or(0),
            receivers: exchange.requests.len(),
        }
    }
}

/// Returns the exchanges on the chain of causes, numbered from the violation back.
fn ranks(run: &ParsedRun<'_>) -> BTreeMap<usize, usize> {
    let mut of_sending = BTreeMap::new();
    for (index, exchange) in run.messages.exchanges.iter().enumerate() {
        for message in run.messages.of_exchange(exchange) {
            of_sending.insert(run.messages.all[message].sent, index);
        }
    }
    let mut ranks = BTreeMap::new();
    for exchange in run.past.chain.iter().filter_map(|index| of_sending.get(index)) {
        let next = ranks.len();
        ranks.entry(*exchange).or_insert(next);
    }
    ranks
}

/// The most characters of a request and of an answer in a step.
const REQUEST: usize = 150;
const ANSWER: usize = 100;

/// The most different answers in a step.
const ANSWERS: usize = 5;

/// Returns what a message says, in about `most` characters.
fn payload(run: &ParsedRun<'_>, message: &TracedMessage, most: usize) -> String {
    match run.trace.detail(message.sent).payload {
        text if message.role != SegmentRole::Call => cut(&without_runs(&text), most),
        text if text == "null" => String::new(),
        text => essence(&value_text::payload(without_sender(&text), most)).to_owned(),
    }
}

/// Removes a first field such as `by {session 3, number 1}`, since the step names the sender and its details have the
/// rest.
fn without_sender(payload: &str) -> &str {
    let fields = payload.strip_prefix("by {").and_then(|rest| rest.split_once("}, "));
    fields.filter(|(sender, _)| !sender.contains(['{', '"'])).map_or(payload, |(_, others)| others)
}

/// Shortens a bare acknowledgement to `ok`, and `value "9"` to `"9"`.
fn essence(payload: &str) -> &str {
    match only_name(payload) {
        Some("Done" | "Ok") => "ok",
        Some(name) => name,
        None => payload.strip_prefix("value ").filter(|value| value.starts_with('"')).unwrap_or(payload),
    }
}

/// Returns `Done` for a payload without data, such as `Done (Done null)`.
fn only_name(payload: &str) -> Option<&str> {
    let mut words = payload.trim_end_matches(')').strip_suffix(" null")?.split(" (");
    let name = words.next().filter(|word| word.starts_with(char::is_uppercase) && !word.contains(' '))?;
    words.eq([name]).then_some(name)
}

/// Returns what the calls of an exchange said: a request, and the different answers.
fn said(run: &ParsedRun<'_>, exchange: &Exchange) -> Vec<String> {
    let mut requests: Vec<&TracedMessage> =
        exchange.requests.iter().map(|request| &run.messages.all[*request]).collect();
    // The one that led to the failure comes first.
    requests.order_by_key(|request| !run.past.chain.contains(&request.sent));
    if requests[0].role != SegmentRole::Call {
        return Vec::new();
    }
    let mut answers: Vec<(String, Vec<&str>)> = Vec::new();
    for answer in requests.iter().filter_map(|request| request.answer).map(|answer| &run.messages.all[answer])
    {
        let (text, name) = (payload(run, answer, ANSWER), run.trace.called(answer.from));
        match answers.iter_mut().find(|(known, _)| *known == text) {
            Some((_, names)) => names.push(name),
            None => answers.push((text, vec![name])),
        }
    }
    if answers.iter().all(|(text, _)| text.is_empty()) {
        answers.clear();
    }
    answers.truncate(ANSWERS);
    answers.iter_mut().for_each(|(_, names)| names.order());
    answers.order_by_key(|(_, names)| names[0]);
    let answer = |(text, names): &(String, Vec<&str>)| match requests.len() {
        1 => format!("→ {text}"),
        _ => format!("→ {}: {}", list(names), if text.is_empty() { "ok" } else { text }),
    };
    [payload(run, requests[0], REQUEST)].into_iter().chain(answers.iter().map(answer)).collect()
}

/// Says what a node did by sending a message to some others.
fn action(run: &ParsedRun<'_>, message: &TracedMessage, to: &str) -> String {
    let (kind, data) = (&run.messages.kinds[message.kind], || payload(run, message, REQUEST));
    match message.role {
        SegmentRole::Data if !data().is_empty() => {
            match message.answer.map(|answer| &run.messages.all[answer]) {
                Some(answer) if run.trace.called(answer.from) == to => {
                    format!("sends {} to {to} → {}", data(), payload(run, answer, ANSWER))
                }
                _ => format!("sends {} to {to}", data()),
            }
        }
        SegmentRole::Call | SegmentRole::Data => format!("sends {kind} to {to}"),
        SegmentRole::Resent => format!("sends {} to {to} again", data()),
        SegmentRole::Connect => format!("tries to connect to {to}"),
        SegmentRole::Refusal => format!(
            "refuses a connection from {to}: nothing listens on port {}",
            run.trace.detail(message.sent).from_port
        ),
        SegmentRole::Reset => format!("resets its connection with {to}"),
        SegmentRole::Control => format!("sends a control packet to {to}"),
    }
}

/// Says what was sent to whom, and what became of it. If the step `shows_answers`, they say who has answered.
fn sentence(run: &ParsedRun<'_>, exchange: &Exchange, shows_answers: bool) -> String {
    let (trace, messages) = (run.trace, run.messages);
    let requests: Vec<&TracedMessage> =
        exchange.requests.iter().map(|request| &messages.all[*request]).collect();
    let answer = |request: &TracedMessage| request.answer.map(|answer| &messages.all[answer]);
    let names = |some: &[&TracedMessage]| {
        let mut names: Vec<&str> = some.iter().map(|msg| trace.called(msg.to)).collect();
        names.order();
        list(&names)
    };
    let all_that = |test: &dyn Fn(&TracedMessage) -> bool| -> Vec<&TracedMessage> {
        requests.iter().copied().filter(|request| test(request)).collect()
    };
    let is_one = requests.iter().all(|request| request.to == requests[0].to);
    let mut parts = Vec::new();
    let mut say = |some: &[&TracedMessage], one: &str, many: &str| {
        if !some.is_empty() {
            parts.push(if is_one { one.to_owned() } else { format!("{many} {}", names(some)) });
        }
    };
    say(&all_that(&|request| request.is_copy), "it arrives twice", "a copy arrives at");
    let lost = all_that(&|request| request.lost.is_some());
    let is_down = lost.iter().all(|request| request.lost.as_ref().is_some_and(|loss| loss.why == "NodeDown"));
    let one = match () {
        // TCP has sent it again.
        () if lost.iter().all(|request| request.role == SegmentRole::Data && request.answer.is_some()) => {
            "it is lost at first"
        }
        () if is_down => "it is lost, because the receiver is down",
        () => "it is lost",
    };
    say(&lost, one, "lost on the way to");
    let late = all_that(&|request| messages.is_late(trace, request));
    let longest = |some: &[&TracedMessage]| {
        time(some.iter().filter_map(|one| messages.delay(trace, one)).max().unwrap_or(0))
    };
    let took = longest(&late);
    say(&late, &format!("it arrives after {took}"), &format!("it takes {took} to reach"));
    say(
        &all_that(&|request| answer(request).is_some_and(|answer| answer.lost.is_some())),
        "the answer is lost",
        "the answer is lost from",
    );
    let slow = all_that(&|request| answer(request).is_some_and(|answer| messages.is_late(trace, answer)));
    let took = longest(&slow.iter().filter_map(|request| answer(request)).collect::<Vec<_>>());
    say(&slow, &format!("the answer takes {took}"), &format!("the answer takes {took} from"));
    let end = trace.events.last().map_or(0, |event| event.at);
    let silent = all_that(&|request| {
        let had_time = end.saturating_sub(trace.events[request.sent].at) > 8 * messages.usual_delay;
        exchange.wants_answer
            && request.lost.is_none()
            && !request.is_copy
            && !request.is_continued
            && request.answer.is_none()
            && had_time
    });
    say(&silent, "no answer", "no answer from");
    let is_answered =
        |request: &&TracedMessage| answer(request).is_some_and(|answer| answer.arrived.is_some());
    if parts.is_empty() && !is_one && !shows_answers && requests.iter().all(is_answered) {
        parts.push("all answer".into());
    }
    let first = requests[0];
    let rest = if parts.is_empty() { String::new() } else { format!(": {}", parts.join(", ")) };
    format!("{} {}{rest}", trace.called(first.from), action(run, first, &names(&requests)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_keeps_only_its_data() {
        assert_eq!(essence(without_sender(r#"by {session 3, number 1}, value "9""#)), r#""9""#);
        assert_eq!(essence("Done (Done null)"), "ok");
        for whole in ["by {session 3}", r#"by {name "}, "}, key 1"#, "Done (Done 7)", "value 9"] {
            assert_eq!(essence(without_sender(whole)), whole);
        }
    }
}
