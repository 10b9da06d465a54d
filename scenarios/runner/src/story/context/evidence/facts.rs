//! Records the facts from which `outcome/verdict/mod.rs` computes a run's verdict. Final checks may record them too.

use std::cell::RefMut;
use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::process::Usage;

use super::RunEvidence;
use crate::outcome::verdict::{self, AnswerSummary, Evidence, NodeRecord, Process, SanitizerReport};
use crate::outcome::{
    ActionCounts, ErrorCounts, ErrorSource, Failure, MissingEvidence, Operations, QuotedError, Remark,
};
use crate::recovery::OpEnding;

impl RunEvidence {
    fn facts(&self) -> RefMut<'_, Evidence> {
        RefMut::map(self.state.borrow_mut(), |state| &mut state.collected.facts)
    }

    /// Adds a note to the result.
    pub fn note(&self, remark: Remark<'_>) {
        self.facts().notes.insert(remark.to_string());
    }

    /// Records a *gap*: evidence that the run lacks for a pass.
    pub fn add_gap(&self, missing: MissingEvidence) {
        self.facts().gaps.push(missing);
    }

    /// Records that the run cannot pass unless this check runs.
    pub fn request_check(&self, check: &str) {
        self.facts().checks.entry(check.to_owned()).or_default();
    }

    pub(crate) fn check_ran(&self, check: &str) {
        self.facts().checks.insert(check.to_owned(), true);
    }

    /// Counts an error of an operation, an action or another `subject`.
    pub fn quote_error(&self, subject: &str, text: &str) {
        self.count_error(subject, text, ErrorSource::Program);
    }

    pub(crate) fn count_error(&self, subject: &str, text: &str, source: ErrorSource) {
        self.facts().errors.add(QuotedError { subject, text, count: 1, source });
    }

    /// Returns whether some node has not recovered yet, but may do so with more time.
    pub fn is_recovering(&self) -> bool {
        verdict::is_recovering(&self.facts())
    }

    /// Returns whether ending the run now would report a failed node. If so, later phases can be skipped.
    pub fn has_failed_node(&self) -> bool {
        verdict::has_failed_node(&self.facts())
    }

    /// Sets whether the last probes have found everything working, so that no refusal explains a failed client.
    pub(crate) fn set_seen_health(&self, has_seen_health: bool) {
        self.facts().has_seen_health = has_seen_health;
    }

    /// Notes that the servers have recovered, and are watched from now on.
    pub(crate) fn begin_watch(&self) {
        self.facts().watched_from = Some(self.world.now());
    }

    /// Returns whether a server that seemed stable has ended with an error since the watch began.
    pub(crate) fn has_exit_in_watch(&self) -> bool {
        verdict::has_exit_in_watch(&self.facts())
    }

    /// Sets whether the story asks for faults. If it does, a run without any fault counts as having tested nothing.
    pub fn expect_faults(&self, expects_faults: bool) {
        self.facts().expects_faults = expects_faults;
    }

    pub(in crate::story) fn note_no_faults_wanted(&self) {
        self.facts().wants_no_faults = true;
    }

    pub(in crate::story) fn note_servers(&self) {
        self.facts().has_servers = true;
    }

    /// Keeps the programs' last lines, to explain an undecided run. Each follows a line break.
    pub fn set_last_output(&self, lines: String) {
        self.facts().last_output = lines;
    }

    /// Sets the summary of the clients' operations, or `None` if the story records none.
    pub fn set_answers(&self, answers: Option<AnswerSummary>) {
        self.facts().answers = answers;
    }

    /// Corrects the number of acknowledged writes whose key was not read afterwards. Call it after `set_answers`.
    pub fn set_unread_writes(&self, count: u64) {
        if let Some(answers) = &mut self.facts().answers {
            answers.unread_writes = count;
        }
    }

    /// Sets the longest time for which the simulator has stalled a thread.
    pub fn set_longest_stall(&self, stall: Duration) {
        self.facts().longest_stall = stall;
    }

    /// Adds what a program's sanitizer has reported.
    pub fn add_sanitizer_report(&self, report: SanitizerReport) {
        self.facts().sanitizers.add(report);
    }

    /// Sets the outcomes of the requests to each server and their errors, for a front end that counts them itself.
    pub fn set_requests(&self, servers: &BTreeMap<String, Operations>, errors: &ErrorCounts) {
        self.facts().servers.clone_from(servers);
        self.facts().errors.clone_from(errors);
    }

    pub(crate) fn count_request(&self, server: String, ending: OpEnding) {
        ending.count_in(self.facts().servers.entry(server).or_default());
    }

    pub(crate) fn set_actions(&self, counts: &BTreeMap<String, ActionCounts>, errors: &ErrorCounts) {
        self.facts().actions.clone_from(counts);
        for quote in errors.all() {
            self.facts().errors.add(quote);
        }
    }

    /// Sets for each kind of operation whether one was answered.
    pub(crate) fn set_operation_kinds(&self, kinds: impl Iterator<Item = (String, bool)>) {
        self.facts().operations.extend(kinds);
    }

    pub(crate) fn note_operation_kind(&self, name: &str, is_answered: bool) {
        *self.facts().operations.entry(name.to_owned()).or_default() |= is_answered;
    }

    /// Notes that a probe has shown a rare operation to work, so that it is only bad luck if the workload's few
    /// attempts all fail.
    pub fn note_probed_operation(&self, name: &str) {
        self.count_event(&Self::event_of_answer(name), 1);
    }

    /// Returns the event that some run of a campaign must have for a rare operation.
    pub(crate) fn event_of_answer(name: &str) -> String {
        format!("the operation `{name}` is answered")
    }

    /// Notes that a probe has shown an action to work.
    pub(crate) fn note_probed_action(&self, name: &str) {
        self.count_event(&Self::event_of_success(name), 1);
    }

    /// Returns the event that some run of a campaign must have for an action.
    pub(crate) fn event_of_success(name: &str) -> String {
        format!("the action `{name}` succeeds")
    }

    /// Notes that this run lacks an event which some run of the campaign must have.
    pub(crate) fn note_missed(&self, event: String) {
        self.facts().missed.insert(event);
    }

    /// Notes that servers may shut down from now on.
    pub(crate) fn note_clients_finished(&self) {
        self.facts().clients_finished_at = Some(self.world.now());
    }

    /// Records that something no longer works. The result quotes the first such error.
    pub(crate) fn add_outage(&self, missing: MissingEvidence, error: Option<String>) {
        let mut facts = self.facts();
        facts.outage_error = facts.outage_error.take().or(error);
        facts.gaps.push(missing);
    }

    pub(crate) fn failure_of_gap(&self, missing: &MissingEvidence) -> Failure {
        verdict::failure_of_gap(missing, &self.facts())
    }

    /// Notes which programs have run on which nodes.
    pub(crate) fn note_executed(&self, usage: &[Usage]) {
        self.facts().executed = usage.to_vec();
        if self.setup.rehearsal.is_some() {
            let paths = &mut self.rehearsal().executed;
            paths.extend(usage.iter().map(|used| used.program.clone()));
            paths.sort();
            paths.dedup();
        }
    }

    /// Returns the programs that have run. The list is empty until the run is over, so call this in a final check.
    pub fn executed(&self) -> Vec<Usage> {
        self.facts().executed.clone()
    }

    /// Says where the programs come from. Call it before the first process is added.
    pub fn set_project(&self, project: crate::outcome::Project) {
        self.facts().project = project;
    }

    /// Adds a process whose exits count for the verdict, and returns its index.
    pub(in crate::story) fn add_process(&self, mut process: Process) -> usize {
        process.project.clone_from(&self.facts().project);
        self.facts().processes.push(process);
        self.facts().processes.len() - 1
    }

    pub(in crate::story) fn with_process<R>(&self, index: usize, f: impl FnOnce(&mut Process) -> R) -> R {
        f(&mut self.facts().processes[index])
    }

    pub(in crate::story) fn failures_of_last_exit(&self, index: usize) -> Option<Vec<Failure>> {
        let facts = self.facts();
        verdict::failures_of_last_exit(&facts, &facts.processes[index])
    }

    /// Returns the nodes of the other processes that are in use and have the same role.
    pub(in crate::story) fn peers_of(&self, index: usize) -> Vec<Option<NodeId>> {
        let all = &self.facts().processes;
        let own = &all[index];
        let peers =
            all.iter().filter(|peer| peer.role == own.role && peer.name != own.name && !peer.is_unused());
        peers.map(|peer| peer.node).collect()
    }

    /// Notes that a Rust story has checked something itself.
    pub fn note_claim(&self) {
        self.facts().rust.has_claim = true;
    }

    pub(in crate::story) fn has_claim(&self) -> bool {
        self.facts().rust.has_claim
    }

    /// Records how the nodes of a Rust story have ended.
    pub(in crate::story) fn set_final_state(
        &self,
        nodes: Vec<NodeRecord>,
        awaits_nodes: bool,
        awaits_answer: bool,
    ) {
        let story = &mut self.facts().rust;
        story.nodes = nodes;
        story.awaits_nodes = awaits_nodes;
        story.awaits_answer = awaits_answer;
    }

    /// Adds the summary of a history that a Rust story has recorded.
    pub(in crate::story) fn add_history(
        &self,
        answers: AnswerSummary,
        has_read_after_fault: bool,
        outage: Option<Duration>,
    ) {
        let story = &mut self.facts().rust;
        story.histories.push(answers);
        story.has_read_after_fault |= has_read_after_fault;
        story.outage = story.outage.max(outage);
    }
}
