//! The digest of all events, and the optional trace, which has a line of JSON for each event with its cause.
//!
//! Events are numbered from 1, with or without a trace. Log lines and notes are not events: they refer to the
//! number of an event, and change neither the digest nor the numbers. So adding a log line does not change a
//! run.

mod annotate;
mod debug_lines;
mod line;
pub(crate) mod logs;
pub(crate) mod output;
mod packets;
mod payload;
mod readable;
mod search;

pub use annotate::{is_written, next_message, operation, state};
pub(crate) use line::Line;
pub(crate) use readable::readable;
pub(crate) use search::Search;

use crate::NodeId;
use crate::engine::{CONTEXT, WorldState};

/// The kinds of events. Their names are the values of `"event"` in a trace.
pub(crate) mod code {
    /// A kind of event: its number in the digest and its name in the trace.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) struct Code(pub(crate) u8, pub(crate) &'static str);

    pub(crate) const SPAWN: Code = Code(1, "spawn");
    pub(crate) const RUN: Code = Code(2, "run");
    pub(crate) const EXIT: Code = Code(3, "exit");
    pub(crate) const TIMER: Code = Code(4, "timer");
    pub(crate) const SEND: Code = Code(5, "send");
    pub(crate) const DELIVER: Code = Code(6, "deliver");
    pub(crate) const DROP: Code = Code(7, "drop");
    pub(crate) const NODE: Code = Code(8, "node");
    pub(crate) const CLOCK: Code = Code(9, "clock");
    pub(crate) const LINK: Code = Code(10, "link");
    pub(crate) const STREAM: Code = Code(11, "stream");
    pub(crate) const DISK: Code = Code(12, "disk");
    pub(crate) const PROPERTY: Code = Code(13, "property");
    pub(crate) const FINDING: Code = Code(14, "finding");
    pub(crate) const CLIENT: Code = Code(15, "client");
    pub(crate) const SYSCALL: Code = Code(16, "syscall");
    pub(crate) const SWITCH: Code = Code(40, "switch");
}

use code::Code;

/// The lines written so far.
#[derive(Default)]
pub(crate) struct Trace {
    pub(crate) lines: Vec<u8>,
    pub(crate) has_packets: bool,
    pub(crate) search: Option<Box<Search>>,
    memory: annotate::Memory,
}

impl WorldState {
    /// Adds an event to the digest and, if there is one, to the trace. Returns its number.
    #[inline]
    pub(crate) fn record(
        &mut self,
        code: Code,
        node: NodeId,
        a: u64,
        b: u64,
        detail: impl FnOnce(&mut Line<'_>, &WorldState),
    ) -> u64 {
        let event = self.count_event(code, node, a, b);
        if self.trace.is_some() {
            self.write_event(code, node, detail);
        }
        event
    }

    /// Adds an event to the digest. Returns its number. If there is a trace, the caller writes the event into it.
    #[inline(always)]
    pub(crate) fn count_event(&mut self, code: Code, node: NodeId, a: u64, b: u64) -> u64 {
        if self.events + 1 >= self.event_limit {
            self.events += 1;
            self.abort_step();
        }
        self.digest_event(code, node, a, b)
    }

    /// Like [`count_event`](Self::count_event), for an event between steps, to which the limit per step does
    /// not apply.
    #[inline(always)]
    pub(crate) fn digest_event(&mut self, code: Code, node: NodeId, a: u64, b: u64) -> u64 {
        self.events += 1;
        let what = u64::from(code.0) << 56 | (node.index() as u64) << 32;
        self.digest = fold(fold(self.digest, self.now ^ what), a ^ b.rotate_left(32));
        self.events
    }

    /// Writes the event that was counted last into the trace.
    #[cold]
    #[inline(never)]
    pub(crate) fn write_event(
        &mut self,
        code: Code,
        node: NodeId,
        detail: impl FnOnce(&mut Line<'_>, &WorldState),
    ) {
        let mut detail = Some(detail);
        self.write_event_dyn(code, node, &mut |line, world| detail.take().map_or((), |add| add(line, world)));
    }

    /// The body of `write_event`, which is not generic so that it is compiled only once.
    fn write_event_dyn(
        &mut self,
        code: Code,
        node: NodeId,
        detail: &mut dyn FnMut(&mut Line<'_>, &WorldState),
    ) {
        let cause = CONTEXT.with(|context| context.cause.get());
        // Taken out, so that `detail` can borrow the rest of the state.
        let Some(mut trace) = self.trace.take() else { return };
        let name = self.nodes.get(node.index()).map_or("world", |node| &node.name);
        let mut line = Line::open(&mut trace.lines);
        line.field("id", self.events).field("at", self.now).text("node", name).text("event", code.1);
        if cause != 0 {
            line.field("cause", cause);
        }
        detail(&mut line, self);
        if let (Some(payload), code::SEND) = (trace.memory.payload.take(), code) {
            line.text("payload", &payload);
        }
        if let (Some(readable), code::SEND) = (trace.memory.readable.take(), code) {
            line.text("text", &readable);
        }
        line.close();
        self.trace = Some(trace);
    }

    /// Writes a line that is not an event, such as a log message or a note.
    pub(crate) fn annotate(&mut self, kind: &str, node: NodeId, detail: impl FnOnce(&mut Line<'_>)) {
        let Some(trace) = &mut self.trace else { return };
        let name = self.nodes.get(node.index()).map_or("world", |node| &node.name);
        let mut line = Line::open(&mut trace.lines);
        line.field("at", self.now).text("node", name).text("event", kind);
        line.field("cause", CONTEXT.with(|context| context.cause.get()));
        detail(&mut line);
        line.close();
    }
}

/// Adds a word to the digest. Every bit of it affects all later digests.
#[inline]
fn fold(digest: u64, word: u64) -> u64 {
    let x = (digest ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    x ^ (x >> 29)
}
