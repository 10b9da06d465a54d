//! Matches the servers' log lines against one invariant while a story runs, and fails the run at a violation.
//! Under `Invariant::once_sent`, a line is *public* once its node has sent a message after it. Otherwise all lines are.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use regex_lite::Regex;
use stormglass_sim::NodeId;

use super::{CompiledInvariant, Invariant, InvariantRule, NODE, START};
use crate::Stage;
use crate::outcome::{Failure, FailureSignature, MissingEvidence, Remark, Verdict, Violation};
use crate::story::context::RunEvidence;
use crate::support::{printable, span};

/// A log line that has matched the invariant's pattern.
#[derive(Clone)]
struct MatchedLine {
    node: NodeId,
    /// How often the node had started when it printed the line.
    start: u64,
    /// The number of messages that the node sent between its latest start and this line.
    sends: u64,
    at: Duration,
    text: String,
    /// The captured value that the rule compares between lines. It is empty for `InvariantRule::AtMost`.
    value: String,
}

/// Two lines of different nodes that violate the rule as soon as both nodes have sent a message.
struct ConflictingLines {
    earlier: MatchedLine,
    later: MatchedLine,
}

impl CompiledInvariant {
    /// Returns whether this line alone violates the invariant.
    pub fn forbids(&self, line: &str) -> bool {
        matches!(self.invariant.rule, InvariantRule::AtMost { lines: 0, .. }) && self.pattern.is_match(line)
    }
}

/// The state of one invariant in a run.
pub struct InvariantMonitor {
    stage: Stage,
    evidence: Rc<RunEvidence>,
    name: String,
    pattern: Regex,
    invariant: Invariant,
    /// The earlier lines that a new line may conflict with, grouped by the values named in `per`.
    lines: RefCell<BTreeMap<Vec<String>, VecDeque<MatchedLine>>>,
    /// The conflicts that do not count yet under `once_sent`, because a node has sent nothing since its line.
    unsent: RefCell<Vec<ConflictingLines>>,
    /// Whether any node has printed a line, matching or not.
    has_read: Cell<bool>,
}

impl InvariantMonitor {
    /// Begins to check an invariant.
    pub fn new(stage: &Stage, CompiledInvariant { name, pattern, invariant }: CompiledInvariant) -> Self {
        let monitor = Self {
            stage: stage.clone(),
            evidence: stage.context().evidence.clone(),
            name,
            pattern,
            invariant,
            lines: RefCell::default(),
            unsent: RefCell::default(),
            has_read: Cell::default(),
        };
        if monitor.invariant.is_rare && monitor.needs_match() {
            // Declare the event, so that some run of the campaign must have a matching line.
            monitor.evidence.count_event(&monitor.event_name(), 0);
        }
        monitor
    }

    /// Returns whether the rule has checked nothing unless some line matches.
    fn needs_match(&self) -> bool {
        self.invariant.rule.compared_value().is_some()
    }

    fn event_name(&self) -> String {
        format!("a line for the invariant {}", self.name)
    }

    /// Checks a line that a node has just printed.
    pub fn observe(&self, node: NodeId, text: &str) {
        let Self { name, pattern, invariant: Invariant { per, rule, .. }, .. } = self;
        self.has_read.set(true);
        self.check_unsent();
        let Some(groups) = pattern.captures(text) else { return };
        let world = self.stage.world();
        let start = world.starts(node);
        let value_of = |name: &String| match (groups.name(name), name.as_str()) {
            (Some(group), _) => group.as_str().to_owned(),
            (None, NODE) => world.name(node).to_string(),
            (None, START) => start.to_string(),
            (None, _) => String::new(),
        };
        let value = rule.compared_value().map(value_of).unwrap_or_default();
        let (sends, at, text) = (world.sends(node, start), world.now(), format!("{text:.300}"));
        let line = MatchedLine { node, start, sends, at, text, value };
        let is_number = || compare(&line.value, "0").is_some();
        if matches!(rule, InvariantRule::NeverDecreases(_)) && !is_number() {
            let witness = format!("{:?} is not a number{}", line.value, self.quote(&line));
            return self.evidence.end(Verdict::Undecided, Violation::new("claim", name, witness));
        }
        let mut all = self.lines.borrow_mut();
        if all.is_empty() && self.invariant.is_rare {
            self.stage.sometimes(&self.event_name());
        }
        let earlier = all.entry(per.iter().map(value_of).collect()).or_default();
        if let Some(conflict) = self.conflict(earlier, &line) {
            self.report(&conflict, &line);
        }
        earlier.push_back(line);
    }

    fn report(&self, conflict: &str, line: &MatchedLine) {
        let name = &self.name;
        let violation = Violation::new("claim", name, format!("{name}: {conflict}{}", self.quote(line)));
        let identity = FailureSignature::Assertion { message: name.clone() };
        self.evidence.report(vec![Failure::new(Verdict::Safety, violation).identified_as(identity)]);
    }

    /// Returns whether a line counts for other nodes and for later starts of its own.
    fn is_public(&self, line: &MatchedLine) -> bool {
        !self.invariant.counts_once_sent || self.stage.world().sends(line.node, line.start) > line.sends
    }

    /// Reports the contradictions whose nodes have both sent by now, and forgets those that a restart has resolved.
    fn check_unsent(&self) {
        let Some(name) = self.invariant.rule.compared_value() else { return };
        let may_count =
            |line: &MatchedLine| self.is_public(line) || self.stage.world().starts(line.node) == line.start;
        for ConflictingLines { earlier, later } in self.unsent.take() {
            if self.is_public(&earlier) && self.is_public(&later) {
                self.report(&self.describe_change(name, &earlier, &later), &later);
            } else if may_count(&earlier) && may_count(&later) {
                self.unsent.borrow_mut().push(ConflictingLines { earlier, later });
            }
        }
    }

    fn describe_change(&self, name: &str, earlier: &MatchedLine, later: &MatchedLine) -> String {
        format!("{name} was {:?}, and then {:?}{}", earlier.value, later.value, self.quote(earlier))
    }

    /// Describes how `line` conflicts with the `earlier` lines, and removes those that can no longer cause a conflict.
    fn conflict(&self, earlier: &mut VecDeque<MatchedLine>, line: &MatchedLine) -> Option<String> {
        let name = match &self.invariant.rule {
            InvariantRule::One(name) | InvariantRule::NeverDecreases(name) => name,
            InvariantRule::AtMost { lines, within } => {
                earlier.drain(..earlier.partition_point(|other| line.at - other.at > *within));
                return (earlier.len() >= *lines).then(|| match earlier.front() {
                    None => "this one does".to_owned(),
                    Some(first) => format!(
                        "{} lines match within {}; these are the first and the last{}",
                        earlier.len() + 1,
                        span(line.at - first.at),
                        self.quote(first)
                    ),
                });
            }
        };
        let is_public = |other: &MatchedLine| self.is_public(other);
        let is_own = |other: &MatchedLine| other.node == line.node && other.start == line.start;
        let contradicts = |other: &&MatchedLine| match self.invariant.rule {
            InvariantRule::One(_) => other.value != line.value,
            _ => compare(&line.value, &other.value) == Some(Ordering::Less),
        };
        // A conflict within one start of a node counts at once. Otherwise the earlier line must be public, and between
        // two nodes both lines must be, since a crash may still undo a decision that was never sent.
        let counts_now = |other: &MatchedLine| {
            is_own(other) || is_public(other) && (other.node == line.node || is_public(line))
        };
        let conflict = earlier.iter().filter(|other| counts_now(other)).rfind(contradicts);
        let text = conflict.map(|other| self.describe_change(name, other, line));
        let mut unsent = self.unsent.borrow_mut();
        let may_count_later = |other: &&MatchedLine| !counts_now(other) && other.node != line.node;
        for other in earlier.iter().filter(may_count_later).filter(contradicts) {
            // The first contradiction between two nodes is also the first to count.
            if !unsent.iter().any(|pair| pair.earlier.node == other.node && pair.later.node == line.node) {
                unsent.push(ConflictingLines { earlier: other.clone(), later: line.clone() });
            }
        }
        // The latest public line stands for all before it, and the new line replaces its node's unsent ones.
        earlier.drain(..earlier.iter().rposition(is_public).unwrap_or(0));
        earlier.retain(|other| is_public(other) || other.node != line.node);
        text
    }

    fn quote(&self, MatchedLine { node, start, at, text, .. }: &MatchedLine) -> String {
        format!("\nat {}, {} (start {start}): {}", span(*at), self.stage.world().name(*node), printable(text))
    }

    /// Records at the end of a run whether the invariant had anything to check.
    pub fn finish(&self) {
        self.check_unsent();
        let name = self.name.clone();
        if !self.needs_match() && !self.has_read.get() && !self.invariant.is_rare {
            self.evidence.add_gap(MissingEvidence::NoOutput { name });
        } else if !self.needs_match() || !self.lines.borrow().is_empty() {
            self.evidence.check_ran(&name);
        } else if self.invariant.is_rare || self.stage.context().is_rehearsal() {
            self.evidence.note(Remark::InvariantUnmatched { name: &format!("{name:?}") });
        } else {
            self.evidence.add_gap(MissingEvidence::InvariantUnmatched { name });
        }
    }
}

/// Compares decimal numbers, or hexadecimal ones with `0x`. Integers are compared exactly.
fn compare(one: &str, other: &str) -> Option<Ordering> {
    let integer = |text: &str| {
        text.strip_prefix("0x").map_or_else(|| text.parse(), |hex| i128::from_str_radix(hex, 16)).ok()
    };
    match (integer(one), integer(other)) {
        (Some(one), Some(other)) => Some(one.cmp(&other)),
        _ => one.parse::<f64>().ok()?.partial_cmp(&other.parse().ok()?),
    }
}
