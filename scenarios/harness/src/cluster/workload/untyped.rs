//! Records the typed operations of a Rust cluster test in the untyped history that all front ends share.

use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::workloads::Operation;
use stormglass_sim::guard::unguarded;

use super::{Classify, OpHistory, OperationClass};
use crate::cluster::VALID;
use crate::cluster::engine::{OpEnding, Purpose};
use crate::cluster::misfits::Misfit;
use crate::cluster::run_history::{OpenCall, RunHistory, attempt_of};
use crate::recovery::{Attempt, DataAccess};
use crate::workloads::codec::Codec;
use crate::{Call, Stage, Violation};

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

/// A history whose operations `codec` converts to those of the checker. A `Call` holds the index of its operation.
pub(crate) struct UntypedHistory<Op, Reply> {
    pub(crate) stage: Stage,
    pub(crate) history: Rc<RunHistory>,
    pub(crate) codec: Rc<dyn Codec<Op, Reply>>,
    pub(crate) classify: Classify<Op>,
}

// `unguarded` runs a closure as code of the simulator, so that no thread is preempted while it borrows the history.
impl<Op, Reply> OpHistory<Op, Reply> for UntypedHistory<Op, Reply> {
    fn classify(&self, op: &Op) -> OperationClass {
        unguarded(|| (self.classify)(op))
    }

    fn describe_latest(&self, client: &str, _: Purpose) -> Option<String> {
        unguarded(|| self.history.describe_latest(client))
    }

    fn call(&self, client: &str, op: &Op, purpose: Purpose) -> Call {
        unguarded(|| {
            let mut request = self.codec.request(op);
            // `final_from` is set once the final reads have begun.
            request.is_final =
                purpose == Purpose::Workload && self.history.answers.borrow().final_from.is_some();
            let text = self.codec.describe(op, None);
            let index = self.history.call(client, request, text, None, purpose).index;
            // A probe that only the trace shows has no index in the checked history.
            if purpose.is_checked() {
                self.codec.keep(index, op, None);
            }
            Call(index)
        })
    }

    fn set_session(&self, call: &Call, session: u64, purpose: Purpose) {
        unguarded(|| self.history.set_session(OpenCall { index: call.0, purpose }, session as u32));
    }

    fn answer(&self, Call(index): Call, op: &Op, reply: Reply, purpose: Purpose) -> OpEnding {
        let record = || match self.codec.answered(op, &reply) {
            Ok(answered) => {
                let call = OpenCall { index, purpose };
                self.history.answer(call, answered, self.codec.describe(op, Some(&reply)));
                if purpose.is_checked() {
                    self.codec.keep(index, op, Some(reply));
                }
                self.history.attempt(call).ending
            }
            Err(expected) => {
                let witness = format!("the reply to `{}` must be {expected}", self.codec.describe(op, None));
                self.history.misfits.add(Misfit {
                    operation: self.codec.request(op).f,
                    mistake: Violation::new("harness", VALID, &witness),
                    text: witness,
                });
                OpEnding::Unknown
            }
        };
        unguarded(|| {
            let ending = record();
            self.history.misfits.end_run_if_decided();
            ending
        })
    }

    fn fail(&self, Call(index): Call, purpose: Purpose) {
        unguarded(|| self.history.fail(OpenCall { index, purpose }));
    }

    fn is_behind(&self, client: &str) -> bool {
        unguarded(|| self.history.is_behind(client))
    }

    fn note_overdue(&self) {
        self.history.note_overdue();
    }

    fn reopen(&self) {
        self.history.reopen();
    }

    fn is_valid(&self) -> bool {
        self.history.is_valid()
    }

    fn record_end(&self) {
        // Check now, while the world still runs, so that a panic in the user's check is an ordinary failure.
        if self.history.answers.borrow().is_complete() {
            self.is_valid();
        }
        self.stage.context().evidence.set_answers(Some(self.history.evidence()));
    }
}
