//! Ends a run that has missed a deadline, after asking its programs where they are stuck.

use std::future::pending;

use futures::future::{LocalBoxFuture, join_all};

use super::stage::Stage;
use crate::outcome::{Verdict, Violation};

#[derive(Default)]
pub(super) struct Stalls {
    inquiries: Vec<LocalBoxFuture<'static, String>>,
    /// Whether the programs are being asked where they are stuck. That may end them, which must not change
    /// the verdict.
    pub(super) is_inquiring: bool,
}

impl Stage {
    /// Registers work that runs only if the run stalls. It returns lines for the witness, each of
    /// them after a line break.
    #[doc(hidden)]
    pub fn on_stall(&self, inquiry: LocalBoxFuture<'static, String>) {
        self.record.borrow_mut().stalls.inquiries.push(inquiry);
    }

    /// Ends the run with a liveness violation, and never returns.
    #[doc(hidden)]
    pub async fn stall(&self, claim: &str, mut witness: String) {
        let inquiries = std::mem::take(&mut self.record.borrow_mut().stalls.inquiries);
        self.record.borrow_mut().stalls.is_inquiring = true;
        let answers = join_all(inquiries).await.concat();
        self.record.borrow_mut().stalls.is_inquiring = false;
        witness.insert_str(witness.find('\n').unwrap_or(witness.len()), &answers);
        self.end(Verdict::Liveness, Violation::new("converges", claim, witness));
        pending().await
    }
}
