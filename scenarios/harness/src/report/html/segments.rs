//! Classifies the TCP segments of a trace, so that a report shows only data, its answers and failed connections.

use rustc_hash::{FxHashMap, FxHashSet};

use super::trace::EventDetail;

/// What a message is to a reader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum MessageRole {
    /// A typed call, or its reply.
    #[default]
    Call,
    /// Bytes of a stream or a datagram.
    Data,
    /// Data that was sent before.
    Resent,
    Connect,
    Refusal,
    Reset,
    /// An acknowledgement, the rest of a handshake, or the end of a stream.
    Control,
}

/// One direction of a connection. Each end is a node and a port.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct TcpFlow {
    pub(super) from: (usize, u64),
    pub(super) to: (usize, u64),
}

/// The connections of a run so far.
#[derive(Default)]
pub(super) struct TcpConnections {
    /// The direction from each client to its server, with whether the server has accepted.
    opened: FxHashMap<TcpFlow, bool>,
    /// For each direction from a client to its server, the index of the latest data message without an answer.
    unanswered: FxHashMap<TcpFlow, usize>,
    /// The sequence numbers sent so far, by which retransmissions are recognised.
    sent: FxHashSet<(TcpFlow, u64)>,
}

/// A message that was classified.
pub(super) struct TcpSegment {
    pub(super) role: MessageRole,
    /// The index of the message that this one answers.
    pub(super) answers: Option<usize>,
    /// The index of an earlier, unanswered message that this one continues.
    pub(super) continues: Option<usize>,
}

impl TcpConnections {
    /// Classifies the message with this index, and remembers it. Messages must be passed in the order of sending.
    pub(super) fn classify(
        &mut self,
        message: usize,
        from: usize,
        to: usize,
        detail: &EventDetail<'_>,
    ) -> TcpSegment {
        let flow = TcpFlow { from: (from, detail.from_port), to: (to, detail.to_port) };
        let back = TcpFlow { from: flow.to, to: flow.from };
        let (mut answers, mut continues) = (None, None);
        let role = match &*detail.kind {
            "udp" => MessageRole::Data,
            "tcp syn" => {
                self.opened.insert(flow, false);
                self.unanswered.remove(&flow);
                MessageRole::Connect
            }
            "tcp syn-ack" => {
                self.opened.insert(back, true);
                MessageRole::Control
            }
            // A reset before the server has accepted refuses the connection.
            "tcp rst" if self.opened.get(&back) == Some(&false) => MessageRole::Refusal,
            "tcp rst" => MessageRole::Reset,
            "tcp data" if detail.seq.is_some_and(|seq| !self.sent.insert((flow, seq))) => MessageRole::Resent,
            "tcp data" => {
                // Data from the side that connected is a request, and data from the other side answers it.
                if self.opened.contains_key(&flow) {
                    continues = self.unanswered.insert(flow, message);
                } else {
                    answers = self.unanswered.remove(&back);
                }
                MessageRole::Data
            }
            "tcp ack" | "tcp fin" | "tcp probe" | "icmp" => MessageRole::Control,
            _ => MessageRole::Call,
        };
        TcpSegment { role, answers, continues }
    }
}

/// Returns the name by which a message is grouped with others: for text, its first word.
pub(super) fn kind(role: MessageRole, detail: &EventDetail<'_>) -> String {
    let word =
        detail.payload.trim_start_matches('"').split(|c: char| !c.is_ascii_alphabetic() && c != '_').next();
    let is_dump = detail.payload.split(' ').next().is_some_and(|first| u8::from_str_radix(first, 16).is_ok());
    match role {
        MessageRole::Data | MessageRole::Resent => {
            word.filter(|word| (2..20).contains(&word.len()) && !is_dump).unwrap_or(&detail.kind)
        }
        MessageRole::Connect => "failed connection",
        MessageRole::Refusal => "refused connection",
        MessageRole::Reset => "reset",
        MessageRole::Call | MessageRole::Control => &detail.kind,
    }
    .to_owned()
}
