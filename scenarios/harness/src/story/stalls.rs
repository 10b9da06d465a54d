//! Ends a run that has missed a deadline, after asking its programs where they are stuck.

use std::collections::BTreeMap;
use std::future::pending;

use futures::future::{LocalBoxFuture, join_all};

use super::stage::Stage;
use crate::outcome::{Failure, Verdict, Violation};
use crate::verdict::{Subject, keeps_failing};

#[derive(Default)]
pub(super) struct Stalls {
    inquiries: Vec<LocalBoxFuture<'static, String>>,
    /// For each process of the evidence, what returns the last error of its current execution.
    pub(super) last_errors: BTreeMap<usize, Box<dyn Fn() -> Option<String>>>,
    /// Whether diagnostics are being collected from the stuck programs. Collecting them may kill a
    /// program, and such an exit must not change the verdict.
    pub(super) is_inquiring: bool,
}

impl Stage {
    /// Registers a future that collects diagnostics if the run stalls. The future returns lines for
    /// the witness, each preceded by a newline.
    #[doc(hidden)]
    pub fn on_stall(&self, inquiry: LocalBoxFuture<'static, String>) {
        self.record.borrow_mut().stalls.inquiries.push(inquiry);
    }

    /// Ends the run with a liveness violation, and never returns. `stuck` names the processes that
    /// the story has waited for.
    #[doc(hidden)]
    pub async fn stall(&self, claim: &str, mut witness: String, stuck: &[String]) {
        let suspects = self.suspects(stuck);
        let inquiries = std::mem::take(&mut self.record.borrow_mut().stalls.inquiries);
        self.record.borrow_mut().stalls.is_inquiring = true;
        let answers = join_all(inquiries).await.concat();
        self.record.borrow_mut().stalls.is_inquiring = false;
        witness.insert_str(witness.find('\n').unwrap_or(witness.len()), &answers);
        self.end_with(failures(claim, witness, suspects));
        pending().await
    }

    /// Like [`stall`](Stage::stall), but ends the run at once, without asking the programs.
    #[doc(hidden)]
    pub fn stall_now(&self, claim: &str, witness: String, stuck: &[String]) {
        self.end_with(failures(claim, witness, self.suspects(stuck)));
    }

    /// Returns the nodes that keep failing, and the processes with these names. Clients and the
    /// replicas of a failing node are left out, since they probably wait for it.
    fn suspects(&self, stuck: &[String]) -> Vec<Suspect> {
        let now = self.world().now();
        let record = &mut *self.record.borrow_mut();
        for process in record.evidence.processes.iter_mut().filter(|it| it.is_running()) {
            let start = process.current_start(now);
            start.lasted = now - start.at;
        }
        let failing = Vec::from_iter(record.evidence.processes.iter().filter(|it| keeps_failing(it)));
        let mut suspects = Vec::new();
        for (index, process) in record.evidence.processes.iter().enumerate() {
            let is_explained = failing
                .iter()
                .any(|it| process.subject == Subject::Client || it.identity_role == process.identity_role);
            let error = if keeps_failing(process) {
                process.last_exit_message()
            } else if stuck.contains(&process.name) && !is_explained {
                let of_exit = || process.last_exit_message().filter(|_| !process.is_running());
                record.stalls.last_errors.get(&index).and_then(|read| read()).or_else(of_exit)
            } else {
                continue;
            };
            let last_line = process.last_exit_line().filter(|_| keeps_failing(process));
            suspects.push(Suspect { role: process.identity_role.clone(), error, last_line });
        }
        suspects
    }
}

/// A process that is stuck.
struct Suspect {
    role: String,
    error: Option<String>,
    last_line: Option<String>,
}

/// Returns a failure for each suspect. One that printed no error is left out if another of its role did.
fn failures(claim: &str, witness: String, suspects: Vec<Suspect>) -> Vec<Failure> {
    let failure = Failure::new(Verdict::Liveness, Violation::new("converges", claim, witness));
    if suspects.is_empty() {
        return vec![failure];
    }
    let has_error = |role: &str| suspects.iter().any(|it| it.role == role && it.error.is_some());
    let telling = suspects.iter().filter(|it| it.error.is_some() || !has_error(&it.role));
    telling
        .map(|it| failure.clone().stuck(&it.role, it.error.clone()).after_line(it.last_line.clone()))
        .collect()
}
