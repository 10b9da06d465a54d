//! Describes messages as steps of a report: what a node sent, to whom, and whether it was answered or lost.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::Sort as _;

use super::{ParsedRun, ReportStep, StepKind, faded, rarity};
use crate::outcome::{Violation, ViolationKind};
use crate::report::html::messages::{Exchange, LATE_LATENCIES};
use crate::report::html::words::{cut, list, time};
use crate::report::html::{MessageRole, TracedMessage};
use crate::support::value_text::{self, without_runs};

/// Returns a step for each *exchange*: the requests of one kind that a node sent at once, with their answers.
pub(in crate::report) fn exchange_steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let traffic = TrafficStats::of(run);
    (0..run.messages.exchanges.len()).map(|index| traffic.step(index)).collect()
}

/// The statistics of a run's messages from which each exchange gets its score. Exchanges are given by index.
struct TrafficStats<'a> {
    run: &'a ParsedRun<'a>,
    /// The exchanges on the chain of causes, numbered from the violation back.
    chain_ranks: BTreeMap<usize, usize>,
    /// The nodes that call operations.
    callers: BTreeSet<usize>,
    /// For each exchange: 3 if its node had sent none of this kind since the last fault, 1.5 if none of this size.
    novelties: Vec<f64>,
    class_sizes: BTreeMap<ExchangeClass, usize>,
    random_losses: usize,
    /// Whether the violation is one of liveness.
    is_stalled: bool,
}

impl<'a> TrafficStats<'a> {
    fn of(run: &'a ParsedRun<'a>) -> Self {
        use ViolationKind::{Converges, Deadlock, Limit};
        let faults: Vec<_> = run.spans.iter().filter(|span| span.is_fault()).collect();
        let (mut seen_kinds, mut seen_sizes) = (BTreeSet::new(), BTreeSet::new());
        let mut class_sizes = BTreeMap::new();
        let mut novelties = Vec::new();
        for exchange in &run.messages.exchanges {
            let class = ExchangeClass::of(run, exchange);
            *class_sizes.entry(class).or_default() += 1;
            let sent = run.messages.all[exchange.requests[0]].sent;
            let earlier_faults = faults.partition_point(|fault| fault.first < sent);
            let is_new_kind = seen_kinds.insert((class.from, class.kind, earlier_faults));
            let is_new_size = seen_sizes.insert((class.from, class.kind, earlier_faults, class.bytes));
            novelties.push(1.5 * (f64::from(is_new_kind) + f64::from(is_new_size)));
        }
        TrafficStats {
            run,
            chain_ranks: chain_ranks(run),
            callers: run.spans.iter().filter(|span| span.is_operation()).map(|span| span.node).collect(),
            novelties,
            class_sizes,
            random_losses: run.messages.all.iter().filter(|msg| msg.is_lost_at_random()).count(),
            is_stalled: matches!(run.violation.map(Violation::kind), Some(Converges | Limit | Deadlock)),
        }
    }

    /// Describes an exchange. It scores higher if it is novel, rare, recent or a cause of the violation.
    fn step(&self, index: usize) -> ReportStep {
        let run = self.run;
        let exchange = &run.messages.exchanges[index];
        let indices = run.messages.of_exchange(exchange);
        let messages: Vec<&TracedMessage> = indices.iter().map(|msg| &run.messages.all[*msg]).collect();
        let TracedMessage { sent, from, role, .. } = *messages[0];
        let has_loss = messages.iter().any(|msg| msg.is_lost_at_random());
        let is_disturbed = has_loss || messages.iter().any(|msg| msg.is_copy || run.messages.is_late(msg));
        let alike = self.class_sizes[&ExchangeClass::of(run, exchange)] - 1;
        let (novelty, count) = (self.novelties[index], self.novelties.len());
        let chain_rank = self.chain_ranks.get(&index);

        let mut score = novelty * (0.3 + 0.7 * index as f64 / count as f64);
        score += faded(3.0 * rarity(alike, 8.0), count - index, 5.0);
        score += chain_rank.map_or(0.0, |rank| faded(8.0, *rank, 8.0));
        // In a shrunk run every fault matters, unless the story drops all messages of a kind.
        let is_needed = run.is_shrunk && self.random_losses < 6 && has_loss;
        if is_disturbed && (novelty > 0.0 || alike < 3 || is_needed) {
            score += if run.is_shrunk { 5.0 } else { 1.0 };
        }
        // In a stalled run, an unanswered request may be the cause.
        if exchange.wants_answer && novelty > 0.0 && messages.iter().all(|msg| msg.answer.is_none()) {
            score += if self.is_stalled { 5.0 } else { 0.5 };
        }
        // An operation says more than its ordinary request, and a reset only follows from a timeout or a crash.
        let is_redundant = self.callers.contains(&from) && !is_disturbed || role == MessageRole::Reset;
        if sent > run.failure.event {
            score = 0.0;
        } else if is_redundant && chain_rank.is_none() {
            score *= 0.25;
        }

        let ends = messages.iter().flat_map(|msg| msg.events().filter(|event| *event != msg.sent));
        let payloads = payloads(run, exchange);
        let text = sentence(run, exchange, payloads.len() > 1);
        // The answers of several nodes get lines of their own.
        let separator = if exchange.requests.len() > 1 { "\n" } else { " " };
        ReportStep {
            last: ends.max().unwrap_or(sent),
            // Only the first of many similar, uneventful exchanges mentions the others.
            alike: if novelty > 0.0 && alike > 2 && !is_disturbed { alike } else { 0 },
            messages: indices,
            payloads: payloads.join(separator).trim_start().to_owned(),
            ..ReportStep::new(StepKind::Message, sent, from, text, score)
        }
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
        let TracedMessage { from, kind, .. } = run.messages.all[exchange.requests[0]];
        let bytes = exchange.requests.iter().map(|request| run.messages.all[*request].bytes).max();
        Self { from, kind, bytes: bytes.unwrap_or(0), receivers: exchange.requests.len() }
    }
}

fn chain_ranks(run: &ParsedRun<'_>) -> BTreeMap<usize, usize> {
    let mut of_sending = BTreeMap::new();
    for (index, exchange) in run.messages.exchanges.iter().enumerate() {
        for message in run.messages.of_exchange(exchange) {
            of_sending.insert(run.messages.all[message].sent, index);
        }
    }
    let mut ranks = BTreeMap::new();
    for exchange in run.failure.chain.iter().filter_map(|index| of_sending.get(index)) {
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
        text if message.role != MessageRole::Call => cut(&without_runs(&text), most),
        text if text == "null" => String::new(),
        text => essence(&value_text::payload(without_sender(&text), most)).to_owned(),
    }
}

/// Removes a first field such as `by {session 3, number 1}`. The step names the sender, and its details have the rest.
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
fn payloads(run: &ParsedRun<'_>, exchange: &Exchange) -> Vec<String> {
    let mut requests: Vec<&TracedMessage> =
        exchange.requests.iter().map(|request| &run.messages.all[*request]).collect();
    // The one that led to the failure comes first.
    requests.order_by_key(|request| !run.failure.chain.contains(&request.sent));
    if requests[0].role != MessageRole::Call {
        return Vec::new();
    }
    // Each different answer, with the nodes that gave it.
    let mut answers: Vec<(String, Vec<&str>)> = Vec::new();
    for answer in requests.iter().filter_map(|request| run.messages.answer_to(request)) {
        let (text, name) = (payload(run, answer, ANSWER), run.trace.name_of(answer.from));
        match answers.iter_mut().find(|(known, _)| *known == text) {
            Some((_, names)) => names.push(name),
            None => answers.push((text, vec![name])),
        }
    }
    if answers.iter().all(|(text, _)| text.is_empty()) {
        answers.clear();
    }
    answers.truncate(ANSWERS);
    for (_, names) in &mut answers {
        names.order();
    }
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
        MessageRole::Data if !data().is_empty() => match run.messages.answer_to(message) {
            Some(answer) if run.trace.name_of(answer.from) == to => {
                format!("sends {} to {to} → {}", data(), payload(run, answer, ANSWER))
            }
            _ => format!("sends {} to {to}", data()),
        },
        MessageRole::Call | MessageRole::Data => format!("sends {kind} to {to}"),
        MessageRole::Resent => format!("sends {} to {to} again", data()),
        MessageRole::Connect => format!("tries to connect to {to}"),
        MessageRole::Refusal => format!(
            "refuses a connection from {to}: nothing listens on port {}",
            run.trace.detail(message.sent).from_port
        ),
        MessageRole::Reset => format!("resets its connection with {to}"),
        MessageRole::Control => format!("sends a control packet to {to}"),
    }
}

/// Says what was sent to whom, and what became of it. If the step `shows_answers`, they say who has answered.
fn sentence(run: &ParsedRun<'_>, exchange: &Exchange, shows_answers: bool) -> String {
    let (trace, messages) = (run.trace, run.messages);
    let requests: Vec<&TracedMessage> =
        exchange.requests.iter().map(|request| &messages.all[*request]).collect();
    let receivers = |requests: &[&TracedMessage]| {
        let mut names: Vec<&str> = requests.iter().map(|msg| trace.name_of(msg.to)).collect();
        names.order();
        list(&names)
    };
    let requests_where = |test: &dyn Fn(&TracedMessage) -> bool| -> Vec<&TracedMessage> {
        requests.iter().copied().filter(|request| test(request)).collect()
    };
    let copies = requests_where(&|request| request.is_copy);
    let lost = requests_where(&|request| request.lost.is_some());
    let late = requests_where(&|request| messages.is_late(request));
    let answer_lost =
        requests_where(&|request| messages.answer_to(request).is_some_and(|msg| msg.lost.is_some()));
    let answer_late =
        requests_where(&|request| messages.answer_to(request).is_some_and(|msg| messages.is_late(msg)));
    let unanswered = requests_where(&|request| exchange.wants_answer && lacks_answer(run, request));
    let delay = time(late.iter().filter_map(|msg| msg.delay).max().unwrap_or(0));
    let answer_delay =
        time(answer_late.iter().filter_map(|msg| messages.answer_to(msg)?.delay).max().unwrap_or(0));
    // The affected requests, the remark for a single receiver, and the remark before a list of receivers.
    let mishaps: [(_, &str, &str); 6] = [
        (&copies, "it arrives twice", "a copy arrives at"),
        (&lost, describe_loss(&lost), "lost on the way to"),
        (&late, &format!("it arrives after {delay}"), &format!("it takes {delay} to reach")),
        (&answer_lost, "the answer is lost", "the answer is lost from"),
        (
            &answer_late,
            &format!("the answer takes {answer_delay}"),
            &format!("the answer takes {answer_delay} from"),
        ),
        (&unanswered, "no answer", "no answer from"),
    ];
    let first = requests[0];
    let has_one_receiver = requests.iter().all(|request| request.to == first.to);
    let mut remarks = Vec::new();
    for (affected, of_one, of_many) in mishaps.into_iter().filter(|(affected, ..)| !affected.is_empty()) {
        remarks.push(if has_one_receiver {
            of_one.to_owned()
        } else {
            format!("{of_many} {}", receivers(affected))
        });
    }
    let all_answer =
        requests.iter().all(|request| messages.answer_to(request).is_some_and(|msg| msg.arrived.is_some()));
    if remarks.is_empty() && !has_one_receiver && !shows_answers && all_answer {
        remarks.push("all answer".into());
    }
    let text = format!("{} {}", trace.name_of(first.from), action(run, first, &receivers(&requests)));
    if remarks.is_empty() { text } else { format!("{text}: {}", remarks.join(", ")) }
}

fn describe_loss(lost: &[&TracedMessage]) -> &'static str {
    if lost.iter().all(|request| request.role == MessageRole::Data && request.answer.is_some()) {
        // TCP has sent it again.
        "it is lost at first"
    } else if lost.iter().flat_map(|request| &request.lost).all(|loss| loss.why == "NodeDown") {
        "it is lost, because the receiver is down"
    } else {
        "it is lost"
    }
}

/// Returns whether a request should have been answered before the end of the run, and was not.
fn lacks_answer(ParsedRun { trace, messages, .. }: &ParsedRun<'_>, request: &TracedMessage) -> bool {
    let had_time =
        trace.end_time().saturating_sub(trace.at(request.sent)) > LATE_LATENCIES * messages.usual_delay;
    had_time
        && request.answer.is_none()
        && request.lost.is_none()
        && !request.is_copy
        && !request.is_continued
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
