//! One end of a connection: its window of sent messages, and what it has received.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use crate::bugs::{Bug, Bugs};
use crate::message::Content;

/// The parameters of an end. Those of the other end may differ, except for the epoch, which must not be longer than all epochs
/// that this end waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// The time after which messages are repeated and silence is counted.
    pub epoch: Duration,
    /// The connection is lost when this many epochs have ended since the last datagram arrived; at least 2.
    pub epoch_limit: u32,
    /// How far the number of a message may be from that of the oldest one that is not acknowledged, at least 1.
    pub window: u64,
    /// The largest number of epochs that are left out between two copies of a message.
    pub max_back_off: u32,
    /// How many messages may wait for the reader, at least 1, before further ones are not received.
    pub unread: usize,
}

impl Default for Settings {
    /// Epochs of 200 ms, of which 25 without a datagram are the end, and a window of 32 messages.
    fn default() -> Self {
        Settings {
            epoch: Duration::from_millis(200),
            epoch_limit: 25,
            window: 32,
            max_back_off: 8,
            unread: 1024,
        }
    }
}

/// One end of a connection.
#[derive(Debug)]
pub struct Endpoint {
    settings: Settings,
    bugs: Bugs,
    /// Messages that are still outside of the window.
    queued: VecDeque<Bytes>,
    /// The number of the next message that leaves the queue.
    next: u64,
    unacknowledged: BTreeMap<u64, Unacknowledged>,
    /// The number of the next message for the reader.
    expected: u64,
    /// Messages that arrived before their turn.
    early: BTreeMap<u64, Bytes>,
    unread: VecDeque<Bytes>,
    /// The number of epochs since the last datagram.
    silent_epochs: u32,
    is_closing: bool,
    is_lost: bool,
}

#[derive(Debug)]
struct Unacknowledged {
    message: Bytes,
    /// The number of epochs without a copy after the last one.
    back_off: u32,
    /// How many of them are left. The epoch in which the message was sent is one of them: the acknowledgement may be on its way.
    pause: u32,
}

impl Endpoint {
    /// Creates one end of a new connection.
    pub fn new(settings: Settings, bugs: Bugs) -> Endpoint {
        Endpoint {
            settings,
            bugs,
            queued: VecDeque::new(),
            next: 1,
            unacknowledged: BTreeMap::new(),
            expected: 1,
            early: BTreeMap::new(),
            unread: VecDeque::new(),
            silent_epochs: 0,
            is_closing: false,
            is_lost: false,
        }
    }

    /// Accepts a message for the other end. Returns what must be sent now.
    pub fn write(&mut self, message: Bytes) -> Vec<Content> {
        self.queued.push_back(message);
        self.fill_window()
    }

    /// Returns the next message for the reader.
    pub fn read(&mut self) -> Option<Bytes> {
        self.unread.pop_front()
    }

    /// Handles what the other end has sent. Returns the answers.
    pub fn receive(&mut self, content: Content) -> Vec<Content> {
        self.silent_epochs = 0;
        match content {
            Content::Data { number, message } => self.receive_message(number, message),
            Content::Ack { number } => {
                self.unacknowledged.remove(&number);
                self.fill_window()
            }
            Content::Close => {
                self.is_lost = true;
                Vec::new()
            }
            // Late copies.
            Content::Connect { .. } | Content::Accept { .. } => Vec::new(),
        }
    }

    /// Ends an epoch. Returns copies of messages that were not acknowledged, or a reminder, so that the other end knows that
    /// this one exists.
    pub fn end_epoch(&mut self) -> Vec<Content> {
        self.silent_epochs += 1;
        if self.silent_epochs >= self.settings.epoch_limit {
            self.is_lost = true;
            return Vec::new();
        }
        let copies = self.copies();
        if !copies.is_empty() && self.bugs.has(Bug::HearsItself) {
            self.silent_epochs = 0;
        }
        if copies.is_empty() { self.reminder().into_iter().collect() } else { copies }
    }

    /// Ends the connection as soon as the other end has acknowledged all messages.
    pub fn close(&mut self) {
        self.is_closing = true;
    }

    /// Gives the connection up.
    pub fn lose(&mut self) {
        self.is_lost = true;
    }

    /// Returns whether the other end has acknowledged all messages.
    pub fn has_delivered_all(&self) -> bool {
        self.queued.is_empty() && (self.unacknowledged.is_empty() || self.bugs.has(Bug::ClosesAfterSending))
    }

    /// Returns whether the connection was given up, by this end or the other.
    pub fn is_lost(&self) -> bool {
        self.is_lost
    }

    /// Returns whether nothing more is to be sent.
    pub fn has_ended(&self) -> bool {
        self.is_lost || self.is_closing && self.has_delivered_all()
    }

    /// Returns whether a message with this number has been received and kept.
    pub fn has_received(&self, number: u64) -> bool {
        number < self.expected || self.early.contains_key(&number)
    }

    /// Returns the messages whose turn it is to be sent again.
    fn copies(&mut self) -> Vec<Content> {
        let mut copies = Vec::new();
        for (&number, sent) in &mut self.unacknowledged {
            if sent.pause > 0 {
                sent.pause -= 1;
                continue;
            }
            sent.back_off = (2 * sent.back_off).clamp(1, self.settings.max_back_off.max(1));
            sent.pause = sent.back_off.min(self.settings.max_back_off);
            copies.push(Content::Data { number, message: sent.message.clone() });
        }
        copies
    }

    fn reminder(&self) -> Option<Content> {
        (!self.bugs.has(Bug::ForgetsReminders)).then_some(Content::Ack { number: 0 })
    }

    /// Takes messages out of the queue as far as the window allows.
    fn fill_window(&mut self) -> Vec<Content> {
        let mut oldest = self.unacknowledged.keys().next().copied().unwrap_or(self.next);
        if self.bugs.has(Bug::CountsUnacknowledged) {
            oldest = self.next - self.unacknowledged.len() as u64;
        }
        let mut sent = Vec::new();
        while self.next < oldest + self.settings.window {
            let Some(message) = self.queued.pop_front() else { break };
            sent.push(Content::Data { number: self.next, message: message.clone() });
            self.unacknowledged.insert(self.next, Unacknowledged { message, back_off: 0, pause: 1 });
            self.next += 1;
        }
        sent
    }

    fn receive_message(&mut self, number: u64, message: Bytes) -> Vec<Content> {
        let is_copy = self.has_received(number);
        if is_copy && self.bugs.has(Bug::ReadsCopies) {
            self.unread.push_back(message.clone());
        }
        // A copy is acknowledged again, since the first acknowledgement may have been lost.
        let is_kept = is_copy || self.keep(number, message);
        is_kept.then_some(Content::Ack { number }).into_iter().collect()
    }

    /// Keeps a new message for the reader, unless there is no room for it.
    fn keep(&mut self, number: u64, message: Bytes) -> bool {
        let is_within = number < self.expected + self.settings.window;
        if !is_within || self.unread.len() >= self.settings.unread {
            return self.bugs.has(Bug::AcknowledgesDropped);
        }
        self.early.insert(number, message);
        while let Some(message) = self.early.remove(&self.expected) {
            self.unread.push_back(message);
            self.expected += 1;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: Settings =
        Settings { epoch: Duration::ZERO, epoch_limit: 20, window: 3, max_back_off: 4, unread: 2 };

    fn data(number: u64) -> Content {
        Content::Data { number, message: Bytes::from(number.to_string()) }
    }

    fn sender(messages: u64) -> (Endpoint, Vec<Content>) {
        let mut end = Endpoint::new(SETTINGS, Bugs::NONE);
        let sent = (1..=messages).flat_map(|n| end.write(Bytes::from(n.to_string()))).collect();
        (end, sent)
    }

    #[test]
    fn the_window_begins_at_the_oldest_message_that_is_not_acknowledged() {
        let (mut end, sent) = sender(6);
        assert_eq!(sent, [data(1), data(2), data(3)]);
        assert_eq!(end.receive(Content::Ack { number: 2 }), []);
        assert_eq!(end.receive(Content::Ack { number: 1 }), [data(4), data(5)]);
        assert_eq!(end.receive(Content::Ack { number: 1 }), []);
    }

    #[test]
    fn copies_are_sent_at_growing_intervals_and_reminders_between_them() {
        let (mut end, _) = sender(1);
        let copies: Vec<usize> = (1..20).filter(|_| end.end_epoch() == [data(1)]).collect();
        assert_eq!(copies, [2, 4, 7, 12, 17]);
        assert!(!end.is_lost());
        assert_eq!(end.end_epoch(), []);
        assert!(end.is_lost() && end.has_ended());
    }

    #[test]
    fn a_datagram_of_the_other_end_keeps_the_connection() {
        let (mut end, _) = sender(0);
        for _ in 0..5 {
            (0..19).for_each(|_| assert_eq!(end.end_epoch(), [Content::Ack { number: 0 }]));
            end.receive(Content::Ack { number: 0 });
        }
        assert!(!end.is_lost());
    }

    #[test]
    fn messages_are_read_in_order_and_refused_without_room() {
        let mut end = Endpoint::new(SETTINGS, Bugs::NONE);
        let acknowledged = [2, 4, 1, 3, 3, 2].map(|number| !end.receive(data(number)).is_empty());
        assert_eq!(acknowledged, [true, false, true, false, false, true]);
        assert_eq!([end.read(), end.read(), end.read()], [Some("1".into()), Some("2".into()), None]);
        assert_eq!(end.receive(data(3)), [Content::Ack { number: 3 }]);
        assert_eq!(end.read(), Some("3".into()));
    }

    #[test]
    fn an_end_that_closes_waits_for_acknowledgements() {
        let (mut end, _) = sender(1);
        end.close();
        assert!(!end.has_ended());
        end.receive(Content::Ack { number: 1 });
        assert!(end.has_ended() && !end.is_lost());
    }
}
