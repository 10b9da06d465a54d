//! Records the typed operations of a Rust cluster test in the untyped history that all front ends share.

use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::workloads::Operation;
use stormglass_sim::guard::unguarded;

use super::erased::{AnyOp, AnyReply};
use super::{Classify, OperationClass};
use crate::cluster::VALID;
use crate::cluster::engine::{OpEnding, Purpose};
use crate::cluster::misfits::Misfit;
use crate::cluster::run_history::{OpenCall, RunHistory, attempt_of, ending_of};
use crate::recovery::{Attempt, DataAccess};
use crate::workloads::codec::Codec;
use crate::{Stage, Violation};

impl OperationClass {
    pub(crate) fn of(request: &Operation) -> OperationClass {
        let Attempt { name, mut access, large_bytes, .. } = attempt_of(request, Duration::ZERO);
        if let DataAccess::Write(keys) = &mut access {
            // The keys of a transaction are JSON strings, so remove their quotes.
            for key in keys.iter_mut() {
                key.retain(|c| c != '"');
            }
        }
        OperationClass { name, access, large_bytes }
    }
}

/// The history of a cluster test in Rust, whose operations `codec` converts to those of the checker.
///
/// A client reports each operation with `call`, then with `set_session` for each server that it tries, and at last with
/// `answer` or `fail`, unless the outcome is unknown. A reply of the wrong form ends the run.
pub(crate) struct OpHistory {
    pub(crate) stage: Stage,
    pub(crate) untyped: Rc<RunHistory>,
    pub(crate) codec: Rc<dyn Codec<AnyOp, AnyReply>>,
    pub(crate) classify: Classify<AnyOp>,
}

// `unguarded` runs a closure as code of the simulator, so that no thread is preempted while it borrows the history.
impl OpHistory {
    pub(crate) fn classify(&self, op: &AnyOp) -> OperationClass {
        unguarded(|| (self.classify)(op))
    }

    pub(crate) fn describe_latest(&self, client: &str) -> Option<String> {
        unguarded(|| self.untyped.describe_latest(client))
    }

    pub(crate) fn call(&self, client: &str, op: &AnyOp, purpose: Purpose) -> OpenCall {
        unguarded(|| {
            let mut request = self.codec.request(op);
            // `final_from` is set once the final reads have begun.
            request.is_final =
                purpose == Purpose::Workload && self.untyped.answers.borrow().final_from.is_some();
            let text = self.codec.describe(op, None);
            let call = self.untyped.call(client, request, text, None, purpose);
            // A probe that only the trace shows has no index in the checked history.
            if purpose.is_checked() {
                self.codec.keep(call.index, op, None);
            }
            call
        })
    }

    pub(crate) fn set_session(&self, call: OpenCall, session: u64) {
        unguarded(|| self.untyped.set_session(call, session as u32));
    }

    pub(crate) fn answer(&self, call: OpenCall, op: &AnyOp, reply: AnyReply) -> OpEnding {
        let record = || match self.codec.answered(op, &reply) {
            Ok(answered) => {
                let ending = ending_of(&answered);
                self.untyped.answer(call, answered, self.codec.describe(op, Some(&reply)));
                if call.purpose.is_checked() {
                    self.codec.keep(call.index, op, Some(reply));
                }
                ending
            }
            Err(expected) => {
                let witness = format!("the reply to `{}` must be {expected}", self.codec.describe(op, None));
                self.untyped.misfits.add(Misfit {
                    operation: self.codec.request(op).f,
                    mistake: Violation::new("harness", VALID, &witness),
                    text: witness,
                });
                OpEnding::Unknown
            }
        };
        unguarded(|| {
            let ending = record();
            self.untyped.misfits.end_run_if_decided();
            ending
        })
    }

    pub(crate) fn fail(&self, call: OpenCall) {
        unguarded(|| self.untyped.fail(call));
    }

    pub(crate) fn is_behind(&self, client: &str) -> bool {
        unguarded(|| self.untyped.is_behind(client))
    }

    /// Adds the summary of the history to the evidence.
    pub(crate) fn record_end(&self) {
        // Check now, while the world still runs, so that a panic in the user's check is an ordinary failure.
        if self.untyped.answers.borrow().is_complete() {
            self.untyped.is_valid();
        }
        self.stage.context().evidence.set_answers(Some(self.untyped.evidence()));
    }
}
