//! Ends a run that has missed a deadline, after asking its programs where they are stuck.

use std::future::pending;

use futures::future::{LocalBoxFuture, OptionFuture, join_all};

use super::RunEvidence;
use crate::outcome::verdict::{Process, ProcessKind, keeps_failing};
use crate::outcome::{Failure, StallCause, StuckNode, Verdict, Violation};

/// A function that gets the claim of a stall, and returns an earlier stall that explains it.
pub(crate) type FindStall = Box<dyn FnOnce(&str) -> LocalBoxFuture<'static, Option<FirstStall>>>;

/// The arguments of [`RunEvidence::stall`] for the stall that has caused another one.
pub(crate) struct FirstStall {
    pub(crate) claim: &'static str,
    pub(crate) witness: String,
    pub(crate) stuck: Vec<String>,
}

impl RunEvidence {
    pub(crate) fn read_last_error_with(&self, process: usize, read: Box<dyn Fn() -> Option<String>>) {
        self.state.borrow_mut().last_errors.insert(process, read);
    }

    /// Sets the error that identifies the failure if this client gets stuck, or forgets it.
    pub(crate) fn set_failing_operation(&self, client: &str, cause: Option<StallCause>) {
        let all = &mut self.state.borrow_mut().failing_operations;
        match cause {
            Some(cause) => all.insert(client.to_owned(), cause),
            None => all.remove(client),
        };
    }

    /// Registers a future that runs if the run stalls. It returns lines for the witness, each preceded by a newline.
    pub fn on_stall(&self, diagnostics: LocalBoxFuture<'static, String>) {
        self.state.borrow_mut().stall_diagnostics.push(diagnostics);
    }

    /// Sets the function that looks for a stall which would explain any other, such as a server that hangs in its start.
    pub(crate) fn find_first_stall_with(&self, find: FindStall) {
        self.state.borrow_mut().find_first_stall = Some(find);
    }

    /// Ends the run with a liveness violation, and never returns. `stuck` names the processes that were awaited.
    pub async fn stall(&self, claim: &str, witness: String, stuck: &[String]) {
        let mut found = failures(claim, witness, self.suspects(stuck));
        let find_first = self.state.borrow_mut().find_first_stall.take();
        if let Some(first) = OptionFuture::from(find_first.map(|find| find(claim))).await.flatten() {
            let effects =
                if self.may_wait_for(stuck, &first.stuck) { std::mem::take(&mut found) } else { Vec::new() };
            let causes = failures(first.claim, first.witness, self.suspects(&first.stuck));
            found.splice(..0, causes.into_iter().map(|cause| cause.in_place_of(&effects)));
        } else if let Some(node) = StuckNode::among(self.world.repeated_lines()) {
            found = node.take_blame_for_stalls(found);
        }
        let diagnostics = std::mem::take(&mut self.state.borrow_mut().stall_diagnostics);
        // Asking a program may kill it, so failures are ignored while this flag is set.
        self.state.borrow_mut().is_diagnosing = true;
        let answers = join_all(diagnostics).await.concat();
        self.state.borrow_mut().is_diagnosing = false;
        for Failure { violation, .. } in &mut found {
            let end_of_headline = violation.witness.find('\n').unwrap_or(violation.witness.len());
            violation.witness.insert_str(end_of_headline, &answers);
        }
        self.end_with(found);
        pending().await
    }

    /// Like [`stall`](Self::stall), but ends the run at once, without asking the programs.
    pub fn stall_now(&self, claim: &str, witness: String, stuck: &[String]) {
        self.end_with(failures(claim, witness, self.suspects(stuck)));
    }

    /// Returns whether all of `stuck` are clients, or have the role of one of `unready`. A server of another role that is
    /// ready may have a bug of its own, which a known failure of the others must not hide.
    fn may_wait_for(&self, stuck: &[String], unready: &[String]) -> bool {
        let processes = &self.state.borrow().collected.facts.processes;
        let is_unready =
            |role| processes.iter().any(|it| unready.contains(&it.name) && it.identity_role == role);
        let mut waiting = processes.iter().filter(|process| stuck.contains(&process.name));
        waiting.all(|it| it.subject == ProcessKind::Client || is_unready(it.identity_role.as_str()))
    }

    /// Returns the processes to blame: those that keep exiting with errors, and those named in `stuck`. If one keeps
    /// exiting, the clients and its replicas are left out, since they probably wait for it.
    fn suspects(&self, stuck: &[String]) -> Vec<StuckProcess> {
        let now = self.world.now();
        let state = &mut *self.state.borrow_mut();
        let processes = &mut state.collected.facts.processes;
        // Update the uptimes, from which `keeps_failing` tells whether a process has recovered.
        for process in processes.iter_mut().filter(|process| process.is_running()) {
            let start = process.current_start(now);
            start.lasted = now - start.at;
        }
        let failing: Vec<_> = processes.iter().filter(|process| keeps_failing(process)).collect();
        let mut suspects = Vec::new();
        for (index, process) in processes.iter().enumerate() {
            let role = process.identity_role.clone();
            let cause = state.failing_operations.get(&process.name).cloned();
            let waits_for =
                |other: &&Process| process.subject == ProcessKind::Client || other.identity_role == role;
            if keeps_failing(process) {
                let (error, last_line) = (process.last_exit_message(), process.last_exit_line());
                suspects.push(StuckProcess { role, error, last_line, cause });
            } else if stuck.contains(&process.name) && !failing.iter().any(waits_for) {
                let mut error = state.last_errors.get(&index).and_then(|read| read());
                if error.is_none() && !process.is_running() {
                    error = process.last_exit_message();
                }
                suspects.push(StuckProcess { role, error, last_line: None, cause });
            }
        }
        // The clients of a Rust test are no processes.
        if processes.is_empty() {
            suspects.extend(stuck.iter().filter_map(|client| {
                let cause = Some(state.failing_operations.get(client)?.clone());
                let role = client.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned();
                Some(StuckProcess { role, error: None, last_line: None, cause })
            }));
        }
        suspects
    }
}

/// The features of a stuck process that become part of its failure's signature.
struct StuckProcess {
    role: String,
    error: Option<String>,
    last_line: Option<String>,
    cause: Option<StallCause>,
}

impl StuckProcess {
    fn has_error(&self) -> bool {
        self.error.is_some() || self.cause.is_some()
    }
}

/// Returns a failure for each stuck process. A process without an error message is left out if a replica has one.
fn failures(claim: &str, witness: String, suspects: Vec<StuckProcess>) -> Vec<Failure> {
    let failure = Failure::new(Verdict::Liveness, Violation::new("converges", claim, witness));
    if suspects.is_empty() {
        return vec![failure];
    }
    let has_error = |role: &str| suspects.iter().any(|suspect| suspect.role == role && suspect.has_error());
    let failure_of = |suspect: &StuckProcess| {
        let failure = failure.clone().stuck(&suspect.role, suspect.error.clone());
        failure.after_line(suspect.last_line.clone()).caused_by(suspect.cause.clone())
    };
    let is_reported = |suspect: &&StuckProcess| suspect.has_error() || !has_error(&suspect.role);
    suspects.iter().filter(is_reported).map(failure_of).collect()
}
