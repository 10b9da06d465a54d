//! Joins the send, delivery and loss events of a trace into messages, and pairs requests with their answers, for the
//! steps and arrows of a report.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rustc_hash::FxHashMap;

use super::segments::{self, TcpConnections, TcpSegment};
use super::{EventKind, MessageRole, TEST_NODE, Trace};

/// One message. `sent` and `arrived` are indices of events, and `from` and `to` are indices of nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct TracedMessage {
    /// An index into [`Messages::kinds`].
    pub(super) kind: usize,
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) is_answer: bool,
    pub(super) sent: usize,
    pub(super) arrived: Option<usize>,
    /// The nanoseconds from `sent` to `arrived`.
    pub(super) delay: Option<u64>,
    pub(super) lost: Option<MessageLoss>,
    /// Whether it is a duplicate that the network has made.
    pub(super) is_copy: bool,
    /// For a request, the index of its answer among all messages.
    pub(super) answer: Option<usize>,
    pub(super) bytes: u64,
    pub(super) role: MessageRole,
    /// Whether more data followed on its connection, so that it needs no answer of its own.
    pub(super) is_continued: bool,
}

impl TracedMessage {
    /// Returns the events of its sending, arrival and loss.
    pub(super) fn events(&self) -> impl Iterator<Item = usize> {
        [Some(self.sent), self.arrived, self.lost.as_ref().map(|loss| loss.event)].into_iter().flatten()
    }

    /// Returns whether it was lost at random, not by a partition or a node that was down.
    pub(super) fn is_lost_at_random(&self) -> bool {
        let causes = ["Random", "Rule", "QueueFull", "InboxFull", "BacklogFull"];
        self.lost.as_ref().is_some_and(|loss| causes.contains(&&*loss.why))
    }

    /// Returns whether the report describes this message in a step; an answer shares the step of its request. A
    /// connection attempt counts only if it was lost, and a control segment or retransmission only if lost at random.
    fn begins_step(&self) -> bool {
        match self.role {
            MessageRole::Call | MessageRole::Data => !self.is_answer,
            MessageRole::Connect => self.lost.is_some(),
            MessageRole::Refusal | MessageRole::Reset => true,
            MessageRole::Control | MessageRole::Resent => self.is_lost_at_random(),
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct MessageLoss {
    pub(super) event: usize,
    /// The simulator's reason, such as `Partition`.
    pub(super) why: String,
}

/// Requests that a node sent to several others at once, with their answers.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    pub(super) requests: Vec<usize>,
    /// Whether requests of this kind are answered at all.
    pub(super) wants_answer: bool,
}

/// The messages of a run. Other types refer to a message by its index in `all`.
pub(super) struct Messages {
    pub(super) all: Vec<TracedMessage>,
    pub(super) kinds: Vec<String>,
    pub(super) exchanges: Vec<Exchange>,
    /// The median latency of the run's messages, in nanoseconds. It is the yardstick for long delays and waits.
    pub(super) usual_delay: u64,
    /// A message with a longer latency is late.
    late_after: u64,
}

/// The least value of [`Messages::usual_delay`].
const MIN_DELAY: u64 = 100_000;

/// A message is late after this many median latencies, but not before `MIN_LATE` nanoseconds.
pub(super) const LATE_LATENCIES: u64 = 8;
const MIN_LATE: u64 = 5_000_000;

/// The number of a task's causes that are searched for the request that spawned it.
const MAX_SPAWN_CAUSES: usize = 8;

impl Messages {
    pub(super) fn of(trace: &Trace<'_>) -> Messages {
        let mut reader = MessageReader::default();
        for (index, event) in trace.events.iter().enumerate() {
            match event.kind {
                EventKind::Spawn => _ = reader.spawn_of_task.insert(event.task, index),
                EventKind::Send => reader.send(trace, index),
                EventKind::Drop => reader.lose(trace, index),
                EventKind::Deliver => reader.deliver(trace, index),
                _ => {}
            }
        }
        reader.split_kinds_by_variant(trace);
        let MessageReader { all, kinds, .. } = reader;
        let mut names = vec![String::new(); kinds.len()];
        for (name, index) in kinds {
            names[index] = name;
        }
        let usual_delay = median_delay(&all);
        let exchanges = exchanges(trace, &all, usual_delay);
        let late_after = (LATE_LATENCIES * usual_delay).max(MIN_LATE);
        Messages { all, kinds: names, exchanges, usual_delay, late_after }
    }

    /// Shrinking gives each message the least latency that the failure allows. If at most `few` are slower than the
    /// rest, they count as late, however short their delays are.
    pub(super) fn notice_remaining_delays(&mut self, few: usize) {
        let noticeable = self.usual_delay + self.usual_delay / 2;
        if self.all.iter().filter(|message| message.delay > Some(noticeable)).count() <= few {
            self.late_after = noticeable;
        }
    }

    pub(super) fn answer_to(&self, request: &TracedMessage) -> Option<&TracedMessage> {
        request.answer.map(|answer| &self.all[answer])
    }

    /// Returns the messages of an exchange: requests, their copies and answers.
    pub(super) fn of_exchange(&self, exchange: &Exchange) -> Vec<usize> {
        let with_answer = |request: &usize| [Some(*request), self.all[*request].answer];
        exchange.requests.iter().flat_map(with_answer).flatten().collect()
    }

    pub(super) fn is_late(&self, message: &TracedMessage) -> bool {
        message.delay.is_some_and(|delay| delay > self.late_after)
    }
}

/// The state of [`Messages::of`] while it passes over the events.
#[derive(Default)]
struct MessageReader {
    all: Vec<TracedMessage>,
    /// The index of each kind, by its name.
    kinds: BTreeMap<String, usize>,
    message_of_send: FxHashMap<usize, usize>,
    spawn_of_task: FxHashMap<u64, usize>,
    /// The typed requests that have arrived and have no answer yet, by client, server and kind.
    unanswered: FxHashMap<(usize, usize, usize), VecDeque<usize>>,
    connections: TcpConnections,
}

impl MessageReader {
    fn kind_index(&mut self, name: String) -> usize {
        let next = self.kinds.len();
        *self.kinds.entry(name).or_insert(next)
    }

    fn send(&mut self, trace: &Trace<'_>, event: usize) {
        let detail = trace.detail(event);
        let (from, to) = (trace.events[event].node, trace.node(&detail.to).unwrap_or(TEST_NODE));
        let index = self.all.len();
        let TcpSegment { role, answers, continues } = self.connections.classify(index, from, to, &detail);
        if let Some(earlier) = continues {
            self.all[earlier].is_continued = true;
        }
        let kind = match answers {
            Some(request) => {
                self.all[request].answer = Some(index);
                self.all[request].kind
            }
            None => self.kind_index(segments::kind(role, &detail)),
        };
        let is_answer = answers.is_some() || !detail.reply.is_empty();
        let bytes = detail.bytes;
        self.all.push(TracedMessage {
            kind,
            from,
            to,
            role,
            is_answer,
            sent: event,
            bytes,
            ..Default::default()
        });
        self.message_of_send.insert(event, index);
        if is_answer && role == MessageRole::Call {
            self.pair_with_request(trace, index);
        }
    }

    /// Finds the request of a typed reply. Usually the request spawned the replying task; otherwise assume the oldest.
    fn pair_with_request(&mut self, trace: &Trace<'_>, answer: usize) {
        let TracedMessage { from, to, kind, sent, .. } = self.all[answer];
        let Some(requests) = self.unanswered.get_mut(&(to, from, kind)) else { return };
        let events = &trace.events;
        let spawn = events[sent].cause.and_then(|poll| self.spawn_of_task.get(&events[poll].task));
        let mut causes = spawn.into_iter().flat_map(|spawn| trace.causes(*spawn)).take(MAX_SPAWN_CAUSES);
        let delivery = causes.find(|cause| events[*cause].kind == EventKind::Deliver);
        let position = requests.iter().position(|request| self.all[*request].arrived == delivery);
        if let Some(request) = requests.remove(position.unwrap_or(0)) {
            self.all[request].answer = Some(answer);
        }
    }

    /// Returns the message that a delivery or a loss is about. The cause of such an event is the send.
    fn message_of(&self, trace: &Trace<'_>, event: usize) -> Option<usize> {
        self.message_of_send.get(&trace.events[event].cause?).copied()
    }

    fn lose(&mut self, trace: &Trace<'_>, event: usize) {
        if let Some(index) = self.message_of(trace, event) {
            self.all[index].lost = Some(MessageLoss { event, why: trace.detail(event).why.into_owned() });
        }
    }

    /// Records an arrival. A message that arrives twice gets a copy.
    fn deliver(&mut self, trace: &Trace<'_>, event: usize) {
        let Some(mut index) = self.message_of(trace, event) else { return };
        if self.all[index].arrived.is_some() {
            self.all.push(TracedMessage { is_copy: true, answer: None, ..self.all[index].clone() });
            index = self.all.len() - 1;
        }
        let message = &mut self.all[index];
        message.arrived = Some(event);
        message.delay = Some(trace.at(event).saturating_sub(trace.at(message.sent)));
        if !message.is_answer && message.role == MessageRole::Call {
            self.unanswered.entry((message.from, message.to, message.kind)).or_default().push_back(index);
        }
    }

    /// Divides each kind of request that is an envelope for several variants: `Packet Vote`, `Packet Ping`.
    fn split_kinds_by_variant(&mut self, trace: &Trace<'_>) {
        // For each kind, the requests of each of its variants.
        let mut variants: BTreeMap<usize, BTreeMap<String, Vec<usize>>> = BTreeMap::new();
        for (index, request) in self.all.iter().enumerate() {
            if request.role != MessageRole::Call || request.is_answer {
                continue;
            }
            let detail = trace.detail(request.sent);
            if let Some(variant) = variant(&detail.payload) {
                let name = format!("{} {variant}", detail.kind);
                variants.entry(request.kind).or_default().entry(name).or_default().push(index);
            }
        }
        for (name, requests) in variants.into_values().filter(|variants| variants.len() > 1).flatten() {
            let kind = self.kind_index(name);
            for request in requests {
                for message in [request].into_iter().chain(self.all[request].answer) {
                    self.all[message].kind = kind;
                }
            }
        }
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

fn median_delay(all: &[TracedMessage]) -> u64 {
    let mut delays: Vec<u64> = all.iter().filter_map(|msg| msg.delay).collect();
    let middle = delays.len() / 2;
    if delays.is_empty() { MIN_DELAY } else { (*delays.select_nth_unstable(middle).1).max(MIN_DELAY) }
}

/// Joins the requests of one kind that a node sends to several others at about the same time.
fn exchanges(trace: &Trace<'_>, all: &[TracedMessage], usual_delay: u64) -> Vec<Exchange> {
    let answered_kinds: BTreeSet<_> = all.iter().filter(|msg| msg.is_answer).map(|msg| msg.kind).collect();
    let mut exchanges: Vec<Exchange> = Vec::new();
    // The latest exchange of each sender and kind, and the exchange of each send event.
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
        let belongs_to = |Exchange { requests, .. }: &Exchange| {
            let is_near =
                trace.at(message.sent).saturating_sub(trace.at(all[requests[0]].sent)) <= usual_delay;
            is_near && requests.iter().all(|request| all[*request].to != message.to)
        };
        let key = (message.from, message.kind);
        let exchange = match latest.get(&key) {
            Some(&exchange) if belongs_to(&exchanges[exchange]) => exchange,
            _ => {
                let wants_answer = answered_kinds.contains(&message.kind);
                exchanges.push(Exchange { requests: Vec::new(), wants_answer });
                exchanges.len() - 1
            }
        };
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
