//! Counts the similar lines that each node prints or logs, since a stuck program often repeats its error. Counting has
//! no effect on a run.

use std::time::Duration;

use super::WorldState;
use super::events::shape_of_line;
use crate::NodeId;

/// The most kinds of lines that are kept for a node, and the most characters of each.
const MAX_SHAPES: usize = 16;
const MAX_LENGTH: usize = 300;

/// How often a line must have occurred to count as repeated.
const MIN_COUNT: u32 = 3;

/// A line has ceased if it is overdue by this many of its mean intervals. That allows for a growing back-off.
const MAX_INTERVALS: u32 = 8;

/// A line that a node has printed or logged several times since its latest start, apart from its numbers.
#[derive(Clone, Debug)]
pub struct RepeatedLine {
    /// The name of the node.
    pub node: String,
    /// The first of these lines.
    pub text: String,
    /// Whether it was logged with the level `WARN` or `ERROR`, which `text` does not show.
    pub has_high_level: bool,
    /// When it first occurred.
    pub since: Duration,
    /// Whether the node had already repeated such a line before the first fault of the run.
    pub precedes_faults: bool,
}

/// The kinds of lines of one node.
#[derive(Default)]
pub(crate) struct LineCounts {
    since_start: Vec<LineCount>,
    /// The shapes of the lines that were repeated before the first fault.
    before_faults: Vec<u64>,
}

struct LineCount {
    shape: u64,
    text: String,
    has_high_level: bool,
    first_at: Duration,
    last_at: Duration,
    count: u32,
}

impl LineCount {
    fn continues(&self, now: Duration) -> bool {
        self.count >= MIN_COUNT
            && now - self.last_at <= (self.last_at - self.first_at) / (self.count - 1) * MAX_INTERVALS
    }
}

impl WorldState {
    pub(crate) fn count_line(&mut self, node: NodeId, line: &str, has_high_level: bool) {
        let (now, shape) = (Duration::from_nanos(self.now), shape_of_line(line));
        let observed = &mut self.nodes[node.index()].observed;
        let started_at = Duration::from_nanos(observed.started_at);
        let LineCounts { since_start: all, before_faults } = &mut observed.lines;
        all.retain(|line| line.first_at >= started_at);
        // The list is in the order of the latest occurrences, so a full one drops the line that is the most out of date.
        let known = all.iter().position(|line| line.shape == shape).map(|index| all.remove(index));
        let line = known.unwrap_or_else(|| {
            let text = line.trim_end().chars().take(MAX_LENGTH).collect();
            LineCount { shape, text, has_high_level, first_at: now, last_at: now, count: 0 }
        });
        if line.count == MIN_COUNT - 1
            && before_faults.len() < MAX_SHAPES
            && !self.activity.has_injected_fault()
        {
            before_faults.push(shape);
        }
        if all.len() == MAX_SHAPES {
            all.remove(0);
        }
        all.push(LineCount { last_at: now, count: line.count.saturating_add(1), ..line });
    }

    pub(crate) fn repeated_lines(&self) -> Vec<RepeatedLine> {
        let mut found = Vec::new();
        for node in self.nodes.iter().skip(1) {
            let started_at = Duration::from_nanos(node.observed.started_at);
            for line in &node.observed.lines.since_start {
                if line.first_at >= started_at && line.continues(Duration::from_nanos(self.now)) {
                    found.push(RepeatedLine {
                        node: node.name.to_string(),
                        text: line.text.clone(),
                        has_high_level: line.has_high_level,
                        since: line.first_at,
                        precedes_faults: node.observed.lines.before_faults.contains(&line.shape),
                    });
                }
            }
        }
        found
    }
}
