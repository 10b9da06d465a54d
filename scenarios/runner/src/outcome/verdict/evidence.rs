//! Collects the facts that a front end records about a run for its verdict. A *gap* is one `MissingEvidence`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_sim::activity::Activity;

use super::answers::AnswerSummary;
use super::rust_story::RustStory;
use super::{MissingEvidence, Process, ProcessKind, exits};
use crate::outcome::{ActionCounts, ErrorCounts, Operations, Tested};

/// The recorded facts about a run, from which its verdict is computed.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) processes: Vec<Process>,
    /// The nodes and histories of a story in Rust.
    pub(crate) rust: RustStory,
    pub(crate) sanitizers: super::SanitizerReports,
    pub(crate) swept_fault: Option<crate::outcome::SweptFault>,
    pub(crate) project: crate::outcome::Project,
    /// The virtual time at the end of the run.
    pub(crate) ended_at: Duration,
    /// For each check that the story has requested, whether it ran.
    pub(crate) checks: BTreeMap<String, bool>,
    /// The missing evidence that only a front end can detect, such as a fault command that failed every time.
    pub(crate) gaps: Vec<MissingEvidence>,
    pub(crate) notes: BTreeSet<String>,
    /// The events that this run has lacked, and that some run of a campaign must have.
    pub(crate) missed: BTreeSet<String>,
    /// The summary of the clients' operations, if the story records them.
    pub(crate) answers: Option<AnswerSummary>,
    /// The outcomes of the requests to each server, if the front end knows them.
    pub(crate) servers: BTreeMap<String, Operations>,
    pub(crate) actions: BTreeMap<String, ActionCounts>,
    /// For each kind of operation of the workload, whether one was answered.
    pub(crate) operations: BTreeMap<String, bool>,
    /// The errors of the operations and actions.
    pub(crate) errors: ErrorCounts,
    /// The error that the system returned for a request that no longer works after the faults.
    pub(crate) outage_error: Option<String>,
    /// The programs that have run. The list is empty until the run is over.
    pub(crate) executed: Vec<stormglass_sim::process::Usage>,
    /// The longest time for which a thread was stalled, if the front end measures it.
    pub(crate) longest_stall: Duration,
    /// Whether the story asks for faults.
    pub(crate) expects_faults: bool,
    /// Whether the story says that it has no faults on purpose.
    pub(crate) wants_no_faults: bool,
    /// Whether a node of a Rust story has listened, or has been given a role.
    pub(crate) has_servers: bool,
    /// The time at which the clients finished their work. Servers may shut down after that.
    pub(crate) clients_finished_at: Option<Duration>,
    /// Whether the last probes have found everything working.
    pub(crate) has_seen_health: bool,
    /// The time from which the servers were watched for minutes, in a seed that does so.
    pub(crate) watched_from: Option<Duration>,
    /// The programs' last output lines, shown to explain an undecided run. Each line is preceded by a newline.
    pub(crate) last_output: String,
}

impl Evidence {
    /// Adds the checks that ran, the tolerated exits and the notes to the statistics in `tested`.
    pub(super) fn summarize(&self, tested: &mut Tested) {
        let tolerated = |process| exits::tolerated(process).chain(exits::tolerated_children(process));
        for exit in self.processes.iter().flat_map(tolerated) {
            exit.add_to(tested);
        }
        let checks_that_ran = self.checks.iter().filter(|(_, ran)| **ran);
        tested.checks.extend(checks_that_ran.map(|(check, _)| (check.clone(), 1)));
        tested.notes.extend(self.notes.iter().map(|note| (note.clone(), 1)));
        tested.missed.extend(self.missed.iter().map(|event| (event.clone(), 1)));
        tested.errors.clone_from(&self.errors);
        tested.servers.clone_from(&self.servers);
        tested.actions.clone_from(&self.actions);
        tested.longest_stall_ns = self.longest_stall.as_nanos() as u64;
        tested.unread_writes = self.answers.map_or(0, |answers| answers.unread_writes);
    }

    /// Returns the clients whose failure a refusal could explain, by the roles that the signatures of failures name.
    pub(crate) fn refused_clients(&self) -> BTreeSet<String> {
        if self.has_seen_health {
            return BTreeSet::new();
        }
        let all = self.processes.iter().chain(self.rust.nodes.iter().map(|node| &node.process));
        let clients = all.filter(|process| process.subject == ProcessKind::Client);
        clients.map(|process| process.identity_role.clone()).collect()
    }

    fn skipped_checks(&self) -> impl Iterator<Item = MissingEvidence> {
        let skipped = self.checks.iter().filter(|(_, ran)| !**ran);
        skipped.map(|(check, _)| MissingEvidence::CheckSkipped { check: check.clone() })
    }

    /// Returns the evidence that a run lacks if it has ended before its last phase.
    pub(super) fn gaps_of_early_end(&self) -> Vec<MissingEvidence> {
        std::iter::once(MissingEvidence::StoryUnfinished).chain(self.skipped_checks()).collect()
    }

    /// Returns the evidence that a completed run lacks, such as answered operations, requested
    /// checks or injected faults. Causes are listed before their effects.
    pub(super) fn gaps(&self, activity: &Activity) -> Vec<MissingEvidence> {
        let has_faults = !activity.faults.is_empty();
        let of_answers =
            self.answers.and_then(|summary| summary.gap(activity, self.expects_faults && has_faults));
        let mut gaps: Vec<_> = of_answers.into_iter().collect();
        gaps.extend(self.gaps.iter().cloned());
        gaps.extend(self.skipped_checks());
        let lacks_faults = self.expects_faults && !has_faults;
        if lacks_faults && activity.has_unnoticed_partition() {
            gaps.push(MissingEvidence::NoTrafficBlocked);
        } else if lacks_faults {
            gaps.push(MissingEvidence::NoFault);
        }
        gaps
    }
}
