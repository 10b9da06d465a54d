//! What nodes print. Its lines go into the trace, and to the standard streams of this program.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::{CONTEXT, WorldState, events};
use crate::guard::output::{Standard, print};
use crate::{NodeId, text};

/// The number of bytes after which a line without an end is broken.
const LONGEST: usize = 16 << 10;

/// How the standard streams of this program show what nodes print. A trace has it in any case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Byte for byte.
    #[default]
    Unchanged,
    /// Each line after its virtual time and its node, `[2.67 s a]`, without colours and with control characters escaped. What
    /// the test itself prints is unchanged.
    Labelled,
    /// Not at all.
    Hidden,
}

/// The output of a world.
pub(crate) struct Printed {
    pub(crate) shown: Output,
    /// The lines that have no end yet.
    begun: BTreeMap<(NodeId, Standard), Vec<u8>>,
    complaint: Complaint,
}

/// The latest output on a standard error, with the node and the time of its last write.
struct Complaint {
    node: NodeId,
    at: u64,
    bytes: Vec<u8>,
}

impl Printed {
    pub(crate) const fn new() -> Printed {
        let complaint = Complaint { node: NodeId::WORLD, at: 0, bytes: Vec::new() };
        Printed { shown: Output::Unchanged, begun: BTreeMap::new(), complaint }
    }
}

/// Takes what the running node writes. Returns false if no world runs, or if its state is in use.
pub(crate) fn collect(stream: Standard, bytes: &[u8]) -> bool {
    let collected = CONTEXT.if_used(|context| {
        let mut world = context.world.try_borrow_mut().ok().filter(|_| context.running.get())?;
        let node = context.node.get();
        let is_heard = context.host.get().is_some()
            || world.nodes.get(node.index()).is_some_and(|it| it.observed.is_linked)
            || world.event_waiters.covers_native && world.rules.gets_output_of_own_thread;
        let lines = world.print(node, stream, bytes, is_heard);
        if is_heard && node != NodeId::WORLD {
            lines.iter().for_each(|line| world.count_line(node, &plain(line), false));
        }
        drop(world);
        if is_heard && node != NodeId::WORLD && events::are_awaited() {
            for line in lines {
                events::announce_line(node, line.strip_suffix(b"\n").unwrap_or(&line));
            }
        }
        Some(())
    });
    collected.flatten().is_some()
}

impl WorldState {
    fn is_labelled(&self, node: NodeId) -> bool {
        self.printed.shown == Output::Labelled && node != NodeId::WORLD
    }

    /// Shows and traces output. Returns the lines that it completes, which may be omitted unless `needs_lines` is set.
    fn print(&mut self, node: NodeId, stream: Standard, bytes: &[u8], needs_lines: bool) -> Vec<Vec<u8>> {
        if stream == Standard::Errors {
            let complaint = &mut self.printed.complaint;
            let kept = if complaint.node == node { LONGEST } else { 0 };
            if complaint.bytes.len() > 2 * kept {
                complaint.bytes.drain(..complaint.bytes.len() - kept);
            }
            (complaint.node, complaint.at) = (node, self.now);
            complaint.bytes.extend_from_slice(bytes);
        }
        if !self.is_labelled(node) {
            if self.printed.shown != Output::Hidden {
                print(stream, bytes);
            }
            if self.trace.is_none() && !needs_lines {
                return Vec::new();
            }
        }
        let mut lines = Vec::new();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let line = self.printed.begun.entry((node, stream)).or_default();
            line.extend_from_slice(part);
            if part.ends_with(b"\n") || line.len() > LONGEST {
                lines.extend(self.end_line(node, stream));
            }
        }
        lines
    }

    /// Returns the last line that a node has just written to its standard error, as libc and std do before they abort.
    #[cfg(target_os = "linux")]
    pub(crate) fn complaint_of(&self, node: NodeId) -> Option<String> {
        let complaint = Some(&self.printed.complaint).filter(|it| (it.node, it.at) == (node, self.now))?;
        let text = String::from_utf8_lossy(&complaint.bytes);
        let is_of_backtrace =
            |line: &str| [" ", "note: ", "stack backtrace:"].iter().any(|it| line.starts_with(it));
        let line = text.lines().rfind(|line| !line.is_empty() && !is_of_backtrace(line))?;
        Some(plain(line.as_bytes()))
    }

    /// Ends the lines that a node has begun.
    pub(crate) fn end_lines(&mut self, node: NodeId) {
        self.end_line(node, Standard::Output);
        self.end_line(node, Standard::Errors);
    }

    /// Ends the lines that all nodes have begun.
    pub(crate) fn end_all_lines(&mut self) {
        while let Some(&(node, stream)) = self.printed.begun.keys().next() {
            self.end_line(node, stream);
        }
    }

    fn end_line(&mut self, node: NodeId, stream: Standard) -> Option<Vec<u8>> {
        let line = self.printed.begun.remove(&(node, stream))?;
        if self.is_labelled(node) {
            let name = self.nodes.get(node.index()).map_or("", |node| &node.name);
            let line = format!("[{} {name}] {}\n", text::span(Duration::from_nanos(self.now)), plain(&line));
            print(stream, text::printable(&line).as_bytes());
        }
        self.log_line(node, stream, &line);
        Some(line)
    }

    /// Writes a line of a standard stream into the trace.
    pub(crate) fn log_line(&mut self, node: NodeId, stream: Standard, line: &[u8]) {
        self.annotate("log", node, |entry| {
            let target = if stream == Standard::Output { "stdout" } else { "stderr" };
            entry.text("level", "INFO").text("target", target).text("message", &plain(line));
        });
    }
}

/// Returns a line without its end and its colours.
fn plain(line: &[u8]) -> String {
    text::without_colours(String::from_utf8_lossy(line).trim_end_matches(['\n', '\r']))
}
