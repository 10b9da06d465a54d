//! Ends a run that has missed a deadline, after asking its programs where they are stuck.

use std::future::pending;

use futures::future::{LocalBoxFuture, join_all};

use super::stage::Stage;
use crate::outcome::{Verdict, Violation};

#[derive(Default)]
pub(super) struct Stalls {
    inquiries: Vec<LocalBoxFuture<'static, String>>,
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
