//! Joins the send, delivery and loss events of a trace into messages, and pairs requests with their answers, for the
//! steps and arrows of a report.

use std::collections::{BTreeMap, VecDeque};

use rustc_hash::FxHashMap;

use super::segments::{self, TcpConnections, TcpSegment};
use super::{EventKind, SegmentRole, Trace};

/// One message. `sent` and `arrived` are indices of events, and `from` and `to` are indices of nodes.
#[derive(Clone, Debug)]
pub(super) struct TracedMessage {
    /// An index into [`Messages::kinds`].
    pub(super) kind: usize,
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) is_answer: bool,
    pub(super) sent: usize,
    pub(super) arrived: Option<usize>,
    pub(super) lost: Option<MessageLoss>,
    /// Whether it is a duplicate that the network has made.
    pub(super) is_copy: bool,
    /// For a request, the index of its answer among all messages.
    pub(super) answer: Option<usize>,
    pub(super) bytes: u64,
    pub(super) role: SegmentRole,
    /// Whether more data followed on its connection, so that it needs no answer of its own.
    pub(super) is_continued: bool,
}

impl TracedMessage {
    /// Returns whether it was lost at random, not by a partition or a node that was down.
    pub(super) fn is_accident(&self) -> bool {
        let causes = ["Random", "Rule", "QueueFull", "InboxFull", "BacklogFull"];
        self.lost.as_ref().is_some_and(|loss| causes.contains(&&*loss.why))
    }

    /// Returns whether the report describes this message in a step; an answer shares the step of its request. A
    /// connection attempt counts only if it was lost, and a control segment or retransmission only if lost at random.
    fn begins_step(&self) -> bool {
        match self.role {
            SegmentRole::Call | SegmentRole::Data => !self.is_answer,
            SegmentRole::Connect => self.lost.is_some(),
            SegmentRole::Refusal | SegmentRole::Reset => true,
            SegmentRole::Control | SegmentRole::Resent => self.is_accident(),
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct MessageLoss {
    pub(super) at: usize,
    pub(super) why: String,
}

/// Requests that a node sent to several others at once, with their answers.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    pub(super) requests: Vec<usize>,
    /// Whether requests of this kind are answered at all.
    pub(super) wants_answer: bool,
}

pub(super) struct Messages {
    pub(super) all: Vec<TracedMessage>,
    pub(super) kinds: Vec<String>,
    pub(super) exchanges: Vec<Exchange>,
    /// The median latency of the run's messages, in nanoseconds. It is the yardstick for long delays and waits.
    pub(super) usual_delay: u64,
}

/// The least value of [`Messages::usual_delay`].
const MIN_DELAY: u64 = 100_000;

impl Messages {
    pub(super) fn of(trace: &Trace<'_>) -> Messages {
        let mut reader = MessageReader {
            trace,
            all: Vec::new(),
            kinds: BTreeMap::new(),
            sent: FxHashMap::default(),
            connections: TcpConnections::default(),
        };
        let mut pairs = ReplyMatcher::default();
        for (index, event) in trace.events.iter().enumerate() {
            match event.kind {
                EventKind::Spawn => _ = pairs.spawned.insert(event.task, index),
                EventKind::Send => {
                    let message = reader.send(index);
                    if reader.all[message].is_answer && reader.all[message].role == SegmentRole::Call {
                        pairs.answer(&mut reader, message);
                    }
                }
                EventKind::Drop => reader.lose(index),
                EventKind::Deliver => {
                    if let Some(message) = reader.arrive(index) {
                        pairs.arrived(&reader, message, index);
                    }
                }
                _ => {}
            }
        }
        reader.name_variants();
        let MessageReader { all, kinds, .. } = reader;
        let mut names = vec![String::new(); kinds.len()];
        for (name, index) in kinds {
            names[index] = name;
        }
        let usual_delay = usual_delay(trace, &all);
        let exchanges = exchanges(trace, &all, usual_delay);
        Messages { all, kinds: names, exchanges, usual_delay }
    }

    /// Returns the messages of an exchange: requests, their copies and answers.
    pub(super) fn of_exchange(&self, exchange: &Exchange) -> Vec<usize> {
        let with_answer = |request: &usize| [Some(*request), self.all[*request].answer];
        exchange.requests.iter().flat_map(with_answer).flatten().collect()
    }

    /// Returns whether a message took much longer than others.
    pub(super) fn is_late(&self, trace: &Trace<'_>, message: &TracedMessage) -> bool {
        self.delay(trace, message).is_some_and(|delay| delay > (8 * self.usual_delay).max(5_000_000))
    }

    /// Returns the time that a message took, in nanoseconds.
    pub(super) fn delay(&self, trace: &Trace<'_>, message: &TracedMessage) -> Option<u64> {
        Some(trace.events[message.arrived?].at.saturating_sub(trace.events[message.sent].at))
    }
}

struct MessageReader<'a, 'b> {
    trace: &'b Trace<'a>,
    all: Vec<TracedMessage>,
    kinds: BTreeMap<String, usize>,
    /// The messages by their send event.
    sent: FxHashMap<usize, usize>,
    connections: TcpConnections,
}

impl MessageReader<'_, '_> {
    fn send(&mut self, index: usize) -> usize {
        let detail = self.trace.detail(index);
        let (from, to) = (self.trace.events[index].node, self.trace.node(&detail.to).unwrap_or(0));
        let (next, own) = (self.kinds.len(), self.all.len());
        let TcpSegment { role, answers, continues } = self.connections.send(own, from, to, &detail);
        if let Some(earlier) = continues {
            self.all[earlier].is_continued = true;
        }
        let kind = match answers {
            Some(request) => {
                self.all[request].answer = Some(own);
                self.all[request].kind
            }
            None => *self.kinds.entry(segments::kind(role, &detail)).or_insert(next),
        };
        let message = TracedMessage {
            kind,
            from,
            to,
            role,
            is_continued: false,
            is_answer: answers.is_some() || !detail.reply.is_empty(),
            sent: index,
            arrived: None,
            lost: None,
            is_copy: false,
            answer: None,
            bytes: detail.bytes,
        };
        self.all.push(message);
        self.sent.insert(index, self.all.len() - 1);
        self.all.len() - 1
    }

    /// Divides each kind of request that is an envelope for several variants: `Packet Vote`, `Packet Ping`.
    fn name_variants(&mut self) {
        let requests =
            self.all.iter().enumerate().filter(|(_, msg)| msg.role == SegmentRole::Call && !msg.is_answer);
        let mut variants: BTreeMap<usize, BTreeMap<String, Vec<usize>>> = BTreeMap::new();
        for (index, request) in requests {
            let detail = self.trace.detail(request.sent);
            if let Some(variant) = variant(&detail.payload) {
                variants
                    .entry(request.kind)
                    .or_default()
                    .entry(format!("{} {variant}", detail.kind))
                    .or_default()
                    .push(index);
            }
        }
        for (name, requests) in variants.into_values().filter(|variants| variants.len() > 1).flatten() {
            let next = self.kinds.len();
            let kind = *self.kinds.entry(name).or_insert(next);
            for request in requests {
                for message in [Some(request), self.all[request].answer].into_iter().flatten() {
                    self.all[message].kind = kind;
                }
            }
        }
    }

    /// Returns the message that a delivery or a loss is about. The cause of such an event is the send.
    fn message(&self, index: usize) -> Option<usize> {
        self.sent.get(&self.trace.events[index].cause?).copied()
    }

    fn lose(&mut self, index: usize) {
        if let Some(message) = self.message(index) {
            let why = self.trace.detail(index).why.into_owned();
            self.all[message].lost = Some(MessageLoss { at: index, why });
        }
    }

    /// Records an arrival. A message that arrives twice has a copy.
    fn arrive(&mut self, index: usize) -> Option<usize> {
        let mut message = self.message(index)?;
        if self.all[message].arrived.is_some() {
            self.all.push(TracedMessage { is_copy: true, answer: None, ..self.all[message].clone() });
            message = self.all.len() - 1;
        }
        self.all[message].arrived = Some(index);
        Some(message)
    }
}

/// Returns the variant of an enum near the beginning of a payload. Unlike fields, variants begin with a capital.
fn variant(payload: &str) -> Option<&str> {
    let start = payload.find(|c: char| c.is_ascii_uppercase()).filter(|start| *start < 40)?;
    let (before, rest) = payload.split_at(start);
    let name = &rest[..rest.find(|c: char| !c.is_ascii_alphanumeric())?];
    let is_key =
        (before.is_empty() || before.ends_with('{')) && before.matches('"').count().is_multiple_of(2);
    is_key.then_some(name)
}

/// Finds the request of an answer.
#[derive(Default)]
struct ReplyMatcher {
    /// The start of each task.
    spawned: FxHashMap<u64, usize>,
    /// The requests without an answer, by client, server and kind, with their arrivals.
    open: FxHashMap<(usize, usize, usize), VecDeque<(usize, usize)>>,
}

impl ReplyMatcher {
    fn arrived(&mut self, reader: &MessageReader<'_, '_>, message: usize, index: usize) {
        let TracedMessage { from, to, kind, is_answer, role, .. } = reader.all[message];
        if !is_answer && role == SegmentRole::Call {
            self.open.entry((from, to, kind)).or_default().push_back((message, index));
        }
    }

    /// Usually the request spawned the replying task; otherwise assume the oldest request.
    fn answer(&mut self, reader: &mut MessageReader<'_, '_>, answer: usize) {
        let TracedMessage { from, to, kind, sent, .. } = reader.all[answer];
        let Some(waiting) = self.open.get_mut(&(to, from, kind)) else { return };
        let events = &reader.trace.events;
        let task = events[sent].cause.map(|cause| events[cause].task);
        let start = task.and_then(|task| self.spawned.get(&task).copied());
        let request = start.and_then(|start| {
            reader.trace.causes(start).take(8).find(|cause| events[*cause].kind == EventKind::Deliver)
        });
        let position = waiting.iter().position(|(_, arrival)| Some(*arrival) == request).unwrap_or(0);
        if let Some((request, _)) = waiting.remove(position) {
            reader.all[request].answer = Some(answer);
        }
    }
}

fn usual_delay(trace: &Trace<'_>, all: &[TracedMessage]) -> u64 {
    let at = |index: usize| trace.events[index].at;
    let delays = all.iter().filter_map(|msg| Some(at(msg.arrived?).saturating_sub(at(msg.sent))));
    let mut delays: Vec<u64> = delays.collect();
    let middle = delays.len() / 2;
    if delays.is_empty() { MIN_DELAY } else { (*delays.select_nth_unstable(middle).1).max(MIN_DELAY) }
}

/// Joins the requests of one kind that a node sends to several others at about the same time.
fn exchanges(trace: &Trace<'_>, all: &[TracedMessage], usual_delay: u64) -> Vec<Exchange> {
    let mut answered = std::collections::BTreeSet::new();
    answered.extend(all.iter().filter(|msg| msg.is_answer).map(|msg| msg.kind));
    let mut exchanges: Vec<Exchange> = Vec::new();
    let mut latest: FxHashMap<(usize, usize), usize> = FxHashMap::default();
    let mut of_sending: FxHashMap<usize, usize> = FxHashMap::default();
    for (index, message) in all.iter().enumerate().filter(|(_, msg)| msg.begins_step()) {
        if message.is_copy {
            // It belongs to the exchange of its original.
            if let Some(exchange) = of_sending.get(&message.sent) {
                exchanges[*exchange].requests.push(index);
            }
            continue;
        }
        let joins = |exchange: &&usize| {
            let requests = &exchanges[**exchange].requests;
            let start = trace.events[all[requests[0]].sent].at;
            let is_near = trace.events[message.sent].at.saturating_sub(start) <= usual_delay;
            is_near && requests.iter().all(|request| all[*request].to != message.to)
        };
        let key = (message.from, message.kind);
        let exchange = latest.get(&key).filter(joins).copied().unwrap_or_else(|| {
            exchanges.push(Exchange { requests: Vec::new(), wants_answer: answered.contains(&message.kind) });
            exchanges.len() - 1
        });
        exchanges[exchange].requests.push(index);
        latest.insert(key, exchange);
        of_sending.insert(message.sent, exchange);
    }
    exchanges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_have_their_answers_copies_and_losses() {
        let text = r#"{"id":1,"at":0,"node":"a","event":"send","to":"b","kind":"Put","bytes":3}
{"id":2,"at":1,"node":"a","event":"send","to":"c","kind":"Put","bytes":3}
{"id":3,"at":2,"node":"a","event":"drop","to":"c","sent":2,"why":"Random"}
{"id":4,"at":9,"node":"b","event":"deliver","from":"a","sent":1}
{"id":5,"at":9,"node":"b","event":"spawn","cause":4,"task":7}
{"id":6,"at":10,"node":"b","event":"deliver","from":"a","sent":1}
{"id":7,"at":10,"node":"b","event":"spawn","cause":6,"task":8}
{"id":8,"at":10,"node":"b","event":"run","cause":7,"task":8}
{"id":9,"at":11,"node":"b","event":"send","cause":8,"to":"a","kind":"Put","reply":"yes"}"#;
        let trace = Trace::read(text).unwrap();
        let messages = Messages::of(&trace);
        let all = &messages.all;
        assert_eq!(messages.kinds, ["Put"]);
        assert_eq!((all[0].arrived, all[1].arrived), (Some(3), None));
        assert_eq!(all[1].lost.as_ref().map(|loss| &*loss.why), Some("Random"));
        assert!(all[2].is_copy && all[2].answer == Some(3), "the copy was answered, not the first");
        assert_eq!(messages.exchanges.len(), 1, "both requests and the copy were sent together");
        assert_eq!(messages.of_exchange(&messages.exchanges[0]), [0, 1, 2, 3]);
    }
}
