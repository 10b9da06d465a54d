//! The transmission of a message: sending, link faults, delivery.

use std::collections::VecDeque;
use std::task::Waker;

use crate::engine::lifecycle::NodeStatus;
use crate::engine::trace::{Line, code};
use crate::engine::{ThreadContext, WorldState, mark_shared_access};
use crate::model::link::{Wire, nanos};
use crate::model::network::{Buffer, Content, Envelope, Fate, Header, Label, Message, Status, tcp};
use crate::model::random::{DecisionKind, StreamId, StreamName, mix, scale};
use crate::model::timers::{Kind, Planned};
use crate::{NodeId, text};

/// The latency of a message from a node to itself, in nanoseconds.
const LOOPBACK: u64 = 10_000;

/// The reason why a message did not arrive, for the trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Partition,
    Random,
    Rule,
    QueueFull,
    CutInFlight,
    NodeDown,
    NoListener,
    InboxFull,
    BacklogFull,
    Checksum,
}

impl WorldState {
    /// Sends a payload as a message. This cannot fail, because a lost message is not an error.
    #[inline]
    pub(crate) fn transmit(
        &mut self,
        from: NodeId,
        to: NodeId,
        label: Label,
        content: Content,
        payload: Vec<u8>,
    ) {
        self.transmit_with(from, to, label, content, payload.len() as u64, |buffer| **buffer = payload);
    }

    /// Sends a message with a payload of `size` bytes, which `fill` writes into an empty buffer.
    #[inline(always)]
    pub(crate) fn transmit_with(
        &mut self,
        from: NodeId,
        to: NodeId,
        label: Label,
        content: Content,
        size: u64,
        fill: impl FnOnce(&mut Buffer),
    ) {
        let tally = self.net.tally(label);
        tally.messages += 1;
        tally.bytes += size;
        let to_and_size = (to.index() as u64) << 32 | size;
        let sent = self.count_event(code::SEND, from, to_and_size, label.index() as u64);
        let link = self.net.link_mut(from, to);
        link.messages += 1;
        link.bytes += size;
        let (stream, least, delays) = (link.stream, link.least_delay, link.delays);
        let header = Header { from, to, label, epoch: link.epoch, sent, content };
        let (index, payload) = self.net.messages.add(header);
        let delay = match delays {
            0 => {
                fill(payload);
                return self.apply_link_faults(index);
            }
            1 => least,
            _ => least + scale(self.chance.next_bits(stream), delays),
        };
        self.queue.push(self.now.saturating_add(delay), Planned::new(Kind::Message, 0, index));
        fill(payload);
    }

    /// The slow path of sending: for a link with faults or rules, for its first message, and when tracing.
    fn apply_link_faults(&mut self, index: u32) {
        let Header { from, to, .. } = self.net.messages.get(index).header;
        if self.trace.is_some() {
            self.write_send(index);
        }
        let link = self.net.link_mut(from, to);
        if link.cut {
            return self.drop_message(index, Loss::Partition);
        }
        if from == to {
            if let Some(immediate) = &mut self.net.immediate {
                return immediate.push_back(index);
            }
            return self.plan(index, self.now.saturating_add(LOOPBACK));
        }
        if link.stream == StreamId::NONE {
            // The key depends only on the names of the two nodes, so that additional nodes do not change it.
            let (a, b) = (&self.nodes[from.index()], &self.nodes[to.index()]);
            let id = mix(a.key ^ mix(b.key ^ 0x6c69_6e6b));
            link.stream = self.chance.open(id, || StreamName::Link { from: &a.name, to: &b.name });
        }
        let stream = link.stream;
        // The fast path skips this function, so it must stay off while tracing.
        if !self.chance.is_watched(stream) && self.trace.is_none() {
            self.net.remember_delay(from, to);
        }
        let mut extra = 0;
        if !self.net.rules.is_empty() {
            match self.apply_rules(index) {
                Some(Fate::Drop) => return self.drop_message(index, Loss::Rule),
                Some(Fate::Delay(delay)) => extra = nanos(delay),
                Some(Fate::Duplicate(times)) => {
                    for _ in 0..times {
                        let copy = self.copy(index);
                        self.schedule_arrival(copy, stream, 0);
                    }
                }
                Some(Fate::Corrupt { .. }) | None => {}
            }
        }
        let (loss, duplicate) = {
            let config = &self.net.wire(from, to).config;
            (config.loss, config.duplicate)
        };
        if self.chance.chance(stream, DecisionKind::Loss, loss) {
            return self.drop_message(index, Loss::Random);
        }
        if self.chance.chance(stream, DecisionKind::Duplicate, duplicate) {
            self.activity.add_fault("duplicated message");
            let copy = self.copy(index);
            self.schedule_arrival(copy, stream, 0);
        }
        self.schedule_arrival(index, stream, extra);
    }

    /// Writes the sending of a message into the trace.
    #[cold]
    fn write_send(&mut self, index: u32) {
        self.write_packets(index);
        let Message { header: Header { from, to, label, content, .. }, payload } =
            self.net.messages.get(index);
        let (from, to, label) = (*from, *to, *label);
        let segment = matches!(content, Content::Segment(_)).then(|| tcp::Header::decode(payload)).flatten();
        let data = match content {
            Content::Datagram { .. } | Content::Packet(_) => &payload[..],
            Content::Segment(_) => payload.get(tcp::HEADER..).unwrap_or_default(),
            _ => &[],
        };
        let preview = match content {
            Content::Reply { status: Status::NoListener, .. } => {
                Some("refused: nothing listens on the port".to_owned())
            }
            _ => (!data.is_empty()).then(|| text::preview(data)),
        };
        let readable = preview.as_ref().and_then(|preview| crate::engine::trace::readable(data, preview));
        let size = payload.len() as u64;
        if let (Some(trace), Some(preview)) = (&mut self.trace, preview) {
            trace.describe_bytes(preview, readable);
        }
        self.write_event(code::SEND, from, |line, world| {
            line.text("to", world.node_name(to));
            describe(line, world, label, size);
            if let Some(tcp::Header { source, target, seq, .. }) = segment {
                line.field("from_port", source.into()).field("to_port", target.into()).field("seq", seq);
            }
        });
        self.search_message(index);
    }

    /// Applies the first rule that selects the message. Flips the bit of a corrupted one; other effects are
    /// left to the caller.
    #[cold]
    fn apply_rules(&mut self, index: u32) -> Option<Fate> {
        let Message { header: Header { from, to, label, .. }, payload } = self.net.messages.get(index);
        let (from, to, label) = (*from, *to, *label);
        let kind = self.net.kind_name(label);
        let envelope = Envelope { from, to, kind, reply: label.is_reply(), payload };
        let (fate, shared) = self.net.rules.fate(&envelope);
        if shared {
            mark_shared_access();
        }
        if let Some(Fate::Corrupt { bit }) = fate {
            self.flip(index, bit);
        }
        fate
    }

    /// Returns a copy of a message.
    fn copy(&mut self, index: u32) -> u32 {
        let header = self.net.messages.get(index).header;
        if let Content::Call { call, .. } = header.content
            && let Some(call) = self.net.calls.get(call)
        {
            // With two copies in flight, the refusal of one is not final.
            call.copies += 1;
        }
        let payload = self.net.messages.get(index).payload.clone();
        let (copy, buffer) = self.net.messages.add(header);
        *buffer = payload;
        copy
    }

    /// Determines the arrival time of a message that is not lost.
    #[inline]
    fn schedule_arrival(&mut self, index: u32, stream: StreamId, extra: u64) {
        let message = self.net.messages.get(index);
        let (Header { from, to, .. }, size) = (message.header, message.payload.len() as u64);
        let Wire { config, delay, .. } = self.net.wire(from, to).clone();
        let mut at = self.now;
        if let Some(bandwidth) = config.bandwidth {
            let Some(sent) = self.net.backlog(from, to).send(at, size, bandwidth) else {
                return self.drop_message(index, Loss::QueueFull);
            };
            at = sent;
        }
        at = at.saturating_add(delay.draw(&mut self.chance, stream)).saturating_add(extra);
        let mut corrupted = None;
        if !config.corrupt.is_zero() && self.chance.chance(stream, DecisionKind::Corrupt, config.corrupt) {
            self.activity.add_fault("corrupted message");
            corrupted = Some(self.chance.below(stream, DecisionKind::CorruptedBit, (size * 8).max(1)));
        }
        if self.chance.chance(stream, DecisionKind::Reorder, config.reorder) {
            self.activity.add_fault("reordered message");
            at = at.saturating_add(delay.draw(&mut self.chance, stream).saturating_mul(4));
        } else if config.fifo {
            let backlog = self.net.backlog(from, to);
            at = at.max(backlog.last_arrival);
            backlog.last_arrival = at;
        }
        if let Some(bit) = corrupted {
            self.flip(index, bit);
        }
        self.plan(index, at);
    }

    /// Flips a bit of a message's payload.
    fn flip(&mut self, index: u32, bit: u64) {
        let Message { header, payload } = self.net.messages.get_mut(index);
        if !payload.is_empty() {
            let bit = bit % (payload.len() as u64 * 8);
            payload[bit as usize / 8] ^= 1 << (bit % 8);
        }
        if let Content::Segment(_) = header.content {
            tcp::Header::fail_checksum(payload);
        }
    }

    #[inline(always)]
    fn plan(&mut self, index: u32, at: u64) {
        self.queue.push(at, Planned::new(Kind::Message, 0, index));
    }

    #[cold]
    pub(crate) fn drop_message(&mut self, index: u32, why: Loss) {
        if matches!(why, Loss::Random | Loss::Rule) {
            self.activity.add_fault("lost message");
        }
        let message = self.net.messages.get(index);
        let (Header { from, to, label, sent, .. }, size) = (message.header, message.payload.len() as u64);
        let fault = match why {
            Loss::Partition | Loss::CutInFlight => {
                self.activity.add_blocked_message([from, to]);
                self.cut_event(from, to)
            }
            Loss::NodeDown | Loss::NoListener => self.stop_event(to),
            _ => None,
        };
        self.record(code::DROP, from, sent, why as u64, |line, world| {
            line.text("to", world.node_name(to)).text("why", &format!("{why:?}")).field("sent", sent);
            if let Some(fault) = fault {
                line.field("fault", fault);
            }
            describe(line, world, label, size);
        });
        self.net.messages.release(index);
    }

    /// Delivers a message that is due. Returns the waker of the task that it wakes; if there are several, they are in
    /// `self.wakers` instead.
    #[inline(always)]
    pub(crate) fn arrive(&mut self, context: &ThreadContext, index: u32) -> Option<Waker> {
        let Header { from, to, label, epoch, sent, .. } = self.net.messages.get(index).header;
        let link = self.net.link_mut(from, to);
        if link.epoch != epoch
            || link.held
            || (self.off > 0 && self.nodes[to.index()].life == NodeStatus::Off)
        {
            self.cannot_arrive(index);
            return None;
        }
        link.delivered += 1;
        let last_port = link.port;
        self.net.tally(label).delivered += 1;
        let event = self.digest_event(code::DELIVER, to, sent, 0);
        if self.is_observed {
            self.observe_delivery(index);
        }
        context.cause.set(event);
        match self.net.messages.get(index).header.content {
            Content::Datagram { source, target } => {
                self.datagram_arrives(index, last_port, (from, source), (to, target))
            }
            Content::Packet(packet) => self.packet_arrives(index, from, to, packet),
            Content::Call { host, port, .. } => self.call_arrives(index, last_port, from, host, (to, port)),
            Content::Reply { call, status } => self.reply_arrives(index, call, status),
            Content::Segment(route) => {
                self.segment_arrives(index, route);
                None
            }
            Content::Unreachable(packet) => self.refusal_arrives(index, to, from, packet),
        }
    }

    /// Calls `f`, and delivers at once what it sends from a node to itself, and the answers. On Linux the loopback
    /// interface has done so when a system call returns.
    pub(crate) fn with_immediate_loopback<R>(
        &mut self,
        context: &ThreadContext,
        f: impl FnOnce(&mut WorldState) -> R,
    ) -> R {
        self.net.immediate = Some(VecDeque::new());
        let result = f(self);
        let cause = context.cause.get();
        while let Some(index) = self.net.immediate.as_mut().and_then(VecDeque::pop_front) {
            let waker = self.arrive(context, index);
            self.wakers.extend(waker);
        }
        context.cause.set(cause);
        self.net.immediate = None;
        result
    }

    /// Adds the delivery of a message to the trace and the coverage.
    #[cold]
    fn observe_delivery(&mut self, index: u32) {
        let message = self.net.messages.get(index);
        let (Header { from, to, label, sent, .. }, size) = (message.header, message.payload.len() as u64);
        self.write_event(code::DELIVER, to, |line, world| {
            line.text("from", world.node_name(from)).field("sent", sent);
            describe(line, world, label, size);
        });
        self.net.messages.watch_reads(to);
        self.cover_delivery(from, to, label);
    }

    /// Handles a message that cannot be delivered: queues it if the link is held, drops it if the link was
    /// cut or the receiver is off.
    #[cold]
    fn cannot_arrive(&mut self, index: u32) {
        let Header { from, to, epoch, .. } = self.net.messages.get(index).header;
        let link = self.net.link(from, to);
        if link.epoch != epoch {
            self.drop_message(index, Loss::CutInFlight);
        } else if link.held {
            self.net.waiting.push(index);
        } else {
            self.drop_message(index, Loss::NodeDown);
        }
    }

    /// Cuts or restores a link. Cutting it loses the messages in flight and those that are held.
    pub(crate) fn set_cut(&mut self, from: NodeId, to: NodeId, cut: bool) {
        let link = self.net.link_mut(from, to);
        if link.cut == cut {
            return;
        }
        (link.cut, link.delays) = (cut, 0);
        if cut {
            link.epoch += 1;
            self.activity.add_cut([from, to], self.now);
            self.log_fault("partition", from, Some(to));
        }
        self.record_link(from, to, if cut { "cut" } else { "mend" }, u64::from(cut));
        if cut {
            let lost = self.take_waiting(from, to);
            lost.into_iter().for_each(|index| self.drop_message(index, Loss::CutInFlight));
        }
    }

    /// Holds or releases a link. Messages that were held then arrive immediately, in the order of their
    /// arrival.
    pub(crate) fn set_held(&mut self, from: NodeId, to: NodeId, held: bool) {
        let link = self.net.link_mut(from, to);
        if link.held == held {
            return;
        }
        link.held = held;
        self.record_link(from, to, if held { "hold" } else { "release" }, 2 + u64::from(held));
        if !held {
            for index in self.take_waiting(from, to) {
                self.plan(index, self.now);
            }
        }
    }

    fn take_waiting(&mut self, from: NodeId, to: NodeId) -> Vec<u32> {
        let messages = &self.net.messages;
        let on_link = |index: &mut u32| {
            let header = messages.get(*index).header;
            (header.from, header.to) == (from, to)
        };
        self.net.waiting.extract_if(.., on_link).collect()
    }

    pub(crate) fn record_link(&mut self, from: NodeId, to: NodeId, what: &'static str, number: u64) {
        let event = self.record(code::LINK, from, to.index() as u64, number, |line, world| {
            line.text("to", world.node_name(to)).text("what", what);
        });
        if let (Some(trace), "cut") = (&mut self.trace, what) {
            trace.remember_cut(from, to, event);
        }
    }
}

fn describe(line: &mut Line<'_>, world: &WorldState, label: Label, size: u64) {
    line.text("kind", world.net.kind_name(label)).field("bytes", size);
    if label.is_reply() {
        line.text("reply", "yes");
    }
}
