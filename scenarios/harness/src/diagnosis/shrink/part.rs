//! Classifies the random decisions of a run by what they control, such as faults, and counts them as its size.
//!
//! A decision is *calm* if it has its fault-free value, and to calm it is to override it with that value.

use std::collections::BTreeMap;
use std::fmt;

use stormglass_sim::chance::{Decision, DecisionKind, Overrides, StreamName};

use crate::support::{RandomStream, counted, plural};

/// The part of a run that a stream controls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RunPart {
    /// Clients, operations and faults of the story.
    Story,
    /// The kinds and rates of random faults, and whether each takes place.
    Weather,
    /// Faults of single messages, disk operations and `buggify!` calls, lies of Byzantine nodes, and preemptions.
    Fault,
    /// What the story draws for its workload.
    Workload,
    /// What nodes draw: timeouts, pauses.
    Node,
    /// The order of tasks and events.
    Schedule,
}

impl RunPart {
    /// The parts in the order in which they are reduced: first those that make a run hard to understand.
    pub(super) const ALL: [Self; 6] =
        [Self::Weather, Self::Story, Self::Fault, Self::Schedule, Self::Workload, Self::Node];

    pub(super) fn of(stream: &str) -> Self {
        match RandomStream::from(stream) {
            RandomStream::Clients
            | RandomStream::Servers
            | RandomStream::Setting(_)
            | RandomStream::StoryFault(_)
            | RandomStream::Step(_) => Self::Story,
            RandomStream::Kind(_)
            | RandomStream::Happens(_)
            | RandomStream::Timing(_)
            | RandomStream::Weather(_) => Self::Weather,
            RandomStream::Lie { .. } | RandomStream::Switches(_) => Self::Fault,
            RandomStream::Other(name) => match name {
                StreamName::Link { .. }
                | StreamName::Tcp { .. }
                | StreamName::Disk(_)
                | StreamName::Buggify { .. } => Self::Fault,
                StreamName::Random(_) => Self::Node,
                StreamName::Schedule => Self::Schedule,
                StreamName::Named(_) => Self::Workload,
            },
        }
    }

    /// Returns whether the part is an input to the system rather than its own behaviour.
    pub(super) fn is_environment(self) -> bool {
        matches!(self, Self::Story | Self::Weather | Self::Fault)
    }

    /// Returns whether its decisions can be calmed one by one. Those of workloads and nodes only have a joint meaning.
    pub(super) fn has_single_decisions(self) -> bool {
        self.is_environment() || self == Self::Schedule
    }
}

/// Returns whether a decision can be calmed alone, which the choices of the kinds and rates of faults cannot.
pub(super) fn is_independent(decision: &Decision) -> bool {
    match RandomStream::from(decision.stream.as_str()) {
        RandomStream::Kind(_) | RandomStream::Weather(_) => {
            decision.decision_kind() == Some(DecisionKind::Happens)
        }
        _ => true,
    }
}

pub(super) fn is_fault(decision: &Decision) -> bool {
    RunSize::of(std::slice::from_ref(decision)).faults() > 0
}

/// Returns whether a decision is about an operation, or another step of the story.
pub(super) fn is_operation(decision: &Decision) -> bool {
    matches!(RandomStream::from(decision.stream.as_str()), RandomStream::Step(_))
}

pub(super) fn is_preemption(decision: &Decision) -> bool {
    matches!(RandomStream::from(decision.stream.as_str()), RandomStream::Switches(_))
}

/// Returns the overrides of a run without the faults among these decisions.
pub(crate) fn without_faults(overrides: &Overrides, decisions: &[Decision]) -> Overrides {
    let mut calmer = overrides.clone();
    for decision in decisions.iter().filter(|decision| is_fault(decision)) {
        calmer.set(decision.stream.clone(), decision.index, decision.calm);
    }
    calmer
}

/// Returns whether a decision only delays a message or a task.
pub(super) fn is_delay(decision: &Decision) -> bool {
    matches!(decision.decision_kind(), Some(DecisionKind::Latency | DecisionKind::Task | DecisionKind::Event))
}

/// The most delays that are worth removing one by one. Each takes a few runs, but the report gets much shorter.
const MANY_DELAYS: usize = 64;

/// The size of a run: the number of decisions of each kind that are not calm.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunSize {
    /// The number of faults by name: "crash", "lost message".
    faults: BTreeMap<String, usize>,
    clients: usize,
    /// Clients beyond those that always take part.
    extra_clients: usize,
    /// Servers beyond the minimum that the story needs.
    extra_servers: usize,
    /// Operations and other steps of the story.
    pub(crate) operations: usize,
    /// Messages that took longer than the minimum.
    delayed: usize,
    /// Decisions of the schedule that changed the order of events.
    choices: usize,
    switches: usize,
}

impl RunSize {
    pub(super) fn of(decisions: &[Decision]) -> Self {
        let mut size = Self::default();
        for decision in decisions.iter().filter(|decision| decision.value != decision.calm) {
            size.add(decision);
        }
        size
    }

    /// Calls the clients "extra clients" if the test also has fixed ones, which cannot be removed and are not counted.
    pub(super) fn relabelled(&self, has_fixed_clients: bool) -> Self {
        let relabelled = Self { clients: 0, extra_clients: self.clients, ..self.clone() };
        if has_fixed_clients { relabelled } else { self.clone() }
    }

    fn add(&mut self, decision: &Decision) {
        match RandomStream::from(decision.stream.as_str()) {
            RandomStream::Clients => self.clients += 1,
            RandomStream::Servers => self.extra_servers += 1,
            RandomStream::Step(_) => self.operations += 1,
            RandomStream::StoryFault(fault) => self.add_fault(fault),
            RandomStream::Happens(fault) => self.add_fault(fault.noun),
            RandomStream::Lie { .. } => self.add_fault("lie"),
            RandomStream::Switches(_) => self.switches += 1,
            RandomStream::Setting(_) | RandomStream::Kind(_) | RandomStream::Timing(_) => {}
            // A kind of fault that this version does not have.
            RandomStream::Weather(_) if decision.decision_kind() == Some(DecisionKind::Happens) => {
                self.add_fault("fault");
            }
            RandomStream::Weather(_) => {}
            RandomStream::Other(_) => {
                if let Some(kind) = decision.decision_kind() {
                    self.add_kind(kind);
                }
            }
        }
    }

    fn add_kind(&mut self, kind: DecisionKind) {
        match kind {
            DecisionKind::Loss => self.add_fault("lost message"),
            DecisionKind::Duplicate => self.add_fault("duplicated message"),
            DecisionKind::Reorder => self.add_fault("reordered message"),
            DecisionKind::Corrupt => self.add_fault("corrupted message"),
            DecisionKind::BuggifyFires => self.add_fault("`buggify!` fault"),
            DecisionKind::DiskFault(_) => self.add_fault("disk fault"),
            DecisionKind::Latency => self.delayed += 1,
            DecisionKind::Task | DecisionKind::Event => self.choices += 1,
            // The extent of a fault, the limit of what the schedule may do, or data of the program.
            DecisionKind::CorruptedBit
            | DecisionKind::ShortIo
            | DecisionKind::BytesWithheld
            | DecisionKind::BuggifyActive
            | DecisionKind::Lateness
            | DecisionKind::Happens
            | DecisionKind::Below
            | DecisionKind::Chance
            | DecisionKind::LogUniform
            | DecisionKind::U64
            | DecisionKind::SelectBranch
            | DecisionKind::Libc
            | DecisionKind::DiskDetail(_) => {}
        }
    }

    fn add_fault(&mut self, name: &str) {
        *self.faults.entry(name.to_owned()).or_default() += 1;
    }

    /// Returns the line that shows the progress of shrinking.
    pub(crate) fn progress(&self) -> String {
        let faults = counted(self.faults() as u64, "fault");
        format!("shrinking: {faults}, {} left", counted(self.operations as u64, "operation"))
    }

    /// Returns whether removing delays and choices of the schedule one by one would take many runs.
    pub(crate) fn has_many_delays(&self) -> bool {
        self.delayed + self.choices > MANY_DELAYS
    }

    pub(crate) fn faults(&self) -> usize {
        self.faults.values().sum()
    }

    /// Returns whether this run has at least two fewer faults than `other`, and at most three quarters of them.
    pub(super) fn is_much_smaller_than(&self, other: &Self) -> bool {
        self.faults() + 2 <= other.faults() && 4 * self.faults() <= 3 * other.faults()
    }

    /// Describes what has become of this size: "partitions 5 → 1, other faults 9 → 0, operations 139 → 73".
    pub(crate) fn change_to(&self, after: &Self) -> String {
        let mut parts = Vec::new();
        let mut add = |name: &str, before: usize, after: usize| {
            if before + after > 0 {
                parts.push(format!("{name} {before} → {after}"));
            }
        };
        for (fault, left) in &after.faults {
            add(&plural_phrase(fault), self.faults.get(fault).copied().unwrap_or(0), *left);
        }
        let removed = self.faults.iter().filter(|(fault, _)| !after.faults.contains_key(*fault));
        let label = if after.faults.is_empty() { "faults" } else { "other faults" };
        add(label, removed.map(|(_, count)| count).sum(), 0);
        add("extra servers", self.extra_servers, after.extra_servers);
        add("clients", self.clients, after.clients);
        add("extra clients", self.extra_clients, after.extra_clients);
        add("operations", self.operations, after.operations);
        // Timing is worth naming only if a few decisions remain, which are then a part of the cause.
        for (name, before, after) in [
            ("preemptions", self.switches, after.switches),
            ("delayed messages", self.delayed, after.delayed),
            ("reordered events", self.choices, after.choices),
        ] {
            if (1..=MANY_DELAYS).contains(&after) {
                add(name, before, after);
            }
        }
        if parts.is_empty() { after.to_string() } else { parts.join(", ") }
    }
}

impl fmt::Display for RunSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts: Vec<String> =
            self.faults.iter().map(|(fault, number)| count(*number, fault)).collect();
        for (number, noun) in [
            (self.delayed, "delayed message"),
            (self.extra_servers, "extra server"),
            (self.clients, "client"),
            (self.extra_clients, "extra client"),
            (self.operations, "operation"),
            (self.switches, "preemption"),
            (self.choices, "choice of the schedule"),
        ] {
            if number > 0 {
                parts.push(count(number, noun));
            }
        }
        match parts.as_slice() {
            [] => f.write_str("no faults and no optional operations"),
            parts => f.write_str(&parts.join(", ")),
        }
    }
}

/// Returns a number with a noun: "one crash", "17 lost messages".
fn count(number: usize, noun: &str) -> String {
    const WORDS: [&str; 13] = [
        "no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven",
        "twelve",
    ];
    let text = WORDS.get(number).map_or_else(|| number.to_string(), |word| (*word).to_owned());
    match number {
        1 if is_plural(noun) => noun.to_owned(),
        _ if is_plural(noun) => format!("{noun} ({text} times)"),
        1 => format!("{text} {noun}"),
        _ => format!("{text} {}", plural_phrase(noun)),
    }
}

/// Returns whether a name is in the plural already. Stories name their faults freely.
fn is_plural(noun: &str) -> bool {
    noun.ends_with('s') && !noun.ends_with("ss") && !noun.contains(" right ")
}

fn plural_phrase(noun: &str) -> String {
    // The word that gets the plural is the first of "choice of the schedule", and the last of "lost message".
    match [" of ", " right "].iter().find_map(|joint| Some((noun.split_once(joint)?, joint))) {
        _ if is_plural(noun) => noun.to_owned(),
        Some(((noun, rest), joint)) => format!("{}{joint}{rest}", plural(noun)),
        None => plural(noun),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decision(stream: &str, kind: &str, value: u64) -> Decision {
        Decision { stream: stream.into(), index: 0, kind: kind.into(), value, calm: 0, cause: 0 }
    }

    #[test]
    fn a_size_reads_as_a_sentence() {
        let run = [
            decision("weather/crashes/happens", "happens", 1),
            decision("weather/crashes/happens", "happens", 1),
            decision("weather/pauses/happens", "happens", 0),
            decision("a>b/link", "loss", 1),
            decision("a>b/link", "latency", 7),
            decision("story/c1", "happens", 1),
            decision("world/schedule", "task", 2),
            decision("world/schedule", "task", 0),
            decision("server/disk", "bytes not read", 3),
        ];
        let size = RunSize::of(&run);
        assert_eq!(
            size.to_string(),
            "two crashes, one lost message, one delayed message, one operation, one choice of the schedule"
        );
        assert_eq!((size.faults(), size.operations), (3, 1));
        assert_eq!(RunSize::default().to_string(), "no faults and no optional operations");
        let servers =
            RunSize::of(&[decision("story/servers", "happens", 1), decision("story/servers", "happens", 1)]);
        assert_eq!((servers.to_string().as_str(), servers.operations), ("two extra servers", 0));
        assert_eq!(count(17, "choice of the schedule"), "17 choices of the schedule");
        assert_eq!(count(2, "crash right after an fsync"), "two crashes right after an fsync");
    }

    #[test]
    fn the_part_of_a_stream_follows_from_its_name() {
        let parts = [
            ("story/c1", RunPart::Story),
            ("weather/loss", RunPart::Weather),
            ("a>b/link", RunPart::Fault),
            ("lies/a>b", RunPart::Fault),
            ("server/disk", RunPart::Fault),
            ("server/rand", RunPart::Node),
            ("world/schedule", RunPart::Schedule),
            ("workload", RunPart::Workload),
        ];
        for (stream, part) in parts {
            assert_eq!(RunPart::of(stream), part, "{stream}");
        }
    }
}
