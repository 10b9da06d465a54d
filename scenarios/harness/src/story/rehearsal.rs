//! The methods of [`Stage`] that concern the rehearsal of a test.

use stormglass_sim::process::Usage;

use super::stage::{Record, Stage};
use crate::outcome::{Examination, Pass, RoleCounts};

impl Stage {
    /// Returns whether this run is a rehearsal, which has no storm.
    #[doc(hidden)]
    pub fn is_rehearsal(&self) -> bool {
        matches!(self.record.borrow().pass, Pass::Rehearsal { .. })
    }

    /// Notes that the test knows how to rehearse, if this run is to.
    #[doc(hidden)]
    pub fn begin_rehearsal(&self, is_strict: bool) {
        if self.is_rehearsal() {
            self.examination(|it| (it.has_begun, it.is_strict) = (true, is_strict));
        }
    }

    /// Keeps what an action has just printed, for the transcript of a rehearsal.
    #[doc(hidden)]
    pub fn keep_action_output(&self, output: &str) {
        self.shared(|storm| output.clone_into(&mut storm.actions.output));
    }

    pub(crate) fn pass(&self) -> Pass {
        self.record.borrow().pass.clone()
    }

    pub(crate) fn role_counts(&self) -> RoleCounts {
        self.record.borrow().role_counts.clone()
    }

    pub(crate) fn examination<R>(&self, act: impl FnOnce(&mut Examination) -> R) -> R {
        act(&mut self.record.borrow_mut().examination)
    }
}

impl Record {
    /// Notes which programs have run on which nodes.
    pub(crate) fn note_executed(&mut self, usage: &[Usage]) {
        self.evidence.executed = usage.to_vec();
        if let Pass::Rehearsal { .. } = self.pass {
            let paths = &mut self.examination.executed;
            paths.extend(usage.iter().map(|it| it.program.clone()));
            paths.sort();
            paths.dedup();
        }
    }
}
