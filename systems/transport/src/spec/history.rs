//! The history of the clients' calls, in the checker's form.

use stormglass_base::history;
use stormglass_base::probe::Operation;
use stormglass_checker as checker;
use stormglass_checker::models::counter::{Counter, Input, Output};

use super::{Probe, Request};
use crate::message::Call;

pub use stormglass_checker::{Budget, Verdict};

/// One call in the checker's form.
pub type Checkable = checker::Operation<Input, Output>;

/// Checks whether the results are those of counters that execute the calls one by one. Calls at least once need not have such
/// results.
pub fn linearizable(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    history::check(&Counter, &history, &checkable(&history), budget)
}

/// Converts a history.
pub fn checkable(history: &[Operation<Call, i64>]) -> Vec<Checkable> {
    let input = |call: &Call| match &call.request {
        Request::Add { counter, by } => Input::Inc { key: counter.into(), by: *by },
        Request::Read { counter } => Input::Read { key: counter.into() },
    };
    let output = |call: &Call, total: &i64| match call.request {
        Request::Add { .. } => Output::Done,
        Request::Read { .. } => Output::Value(*total),
    };
    history::checkable(history, |call| Some(input(call)), |call, total| Some(output(call, total)))
}

/// Describes a call, and its result if there is one.
pub(super) fn describe(call: &Call, total: Option<&i64>) -> String {
    history::describe(&Counter, checkable, call, total).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::message::Semantics;

    #[test]
    fn a_history_is_checked() {
        let check = |seen: i64| {
            let probe = Probe::new(|| Duration::ZERO);
            let counter = || "a".to_owned();
            let requests = [
                (Request::Add { counter: counter(), by: 2 }, 2),
                (Request::Read { counter: counter() }, seen),
            ];
            for (number, (request, total)) in (1..).zip(requests) {
                let call = Call { client: 7, number, semantics: Semantics::ExactlyOnce, request };
                let ticket = probe.call(7, || call);
                probe.ret(ticket, || total);
            }
            linearizable(&probe, Budget::default())
        };
        assert!(check(2).is_linearizable());
        assert!(check(4).is_violation(), "added twice");
    }
}
