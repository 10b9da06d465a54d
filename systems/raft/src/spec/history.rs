//! The history of the clients of [`list`](crate::list), for the linearizability checker.

use stormglass_base::probe::Operation;
use stormglass_checker as checker;
use stormglass_checker::models::append_list::{AppendList, Input, Output};

use super::Probe;

pub use stormglass_checker::{Budget, Verdict};

/// An operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Appends a value to the list.
    Append(String),
    /// Reads the whole list.
    Read,
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The value was appended.
    Appended,
    /// The whole list.
    List(Vec<String>),
}

/// An operation as the checker's model has it.
pub type Checkable = checker::Operation<Input, Output>;

/// Checks whether the history is linearizable: explained by one list that executes one operation at a time.
pub fn linearizable(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    stormglass_base::history::check(&AppendList, &history, &checkable(&history), budget)
}

/// Converts a history for the checker. Clients are numbered in order of appearance.
pub fn checkable(history: &[Operation<Op, Outcome>]) -> Vec<Checkable> {
    let input = |op: &Op| match op {
        Op::Append(value) => Input::Append { key: "log".into(), value: value.as_str().into() },
        Op::Read => Input::Read { key: "log".into() },
    };
    let output = |outcome: &Outcome| match outcome {
        Outcome::Appended => Output::Done,
        Outcome::List(values) => Output::Elements(values.iter().map(|value| value.as_str().into()).collect()),
    };
    stormglass_base::history::checkable(history, |op| Some(input(op)), |_, outcome| Some(output(outcome)))
}

/// Describes an operation, and its result if there is one.
pub(super) fn describe(op: &Op, outcome: Option<&Outcome>) -> String {
    stormglass_base::history::describe(&AppendList, checkable, op, outcome).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;
    use std::time::Duration;

    use super::*;

    /// Creates a probe whose clock advances by a nanosecond at each reading.
    fn probe() -> Probe {
        let now = Rc::new(Cell::new(0));
        Probe::new(move || Duration::from_nanos(now.replace(now.get() + 1)))
    }

    fn append(probe: &Probe, client: u64, value: &str) {
        let ticket = probe.call(client, || Op::Append(value.into()));
        probe.ret(ticket, || Outcome::Appended);
    }

    fn read(probe: &Probe, client: u64, values: &[&str]) {
        let ticket = probe.call(client, || Op::Read);
        probe.ret(ticket, || Outcome::List(values.iter().map(|&value| value.into()).collect()));
    }

    #[test]
    fn growing_list_is_linearizable() {
        let probe = probe();
        append(&probe, 7, "a");
        _ = probe.call(8, || Op::Append("open".into()));
        read(&probe, 7, &["a"]);
        append(&probe, 9, "b");
        read(&probe, 7, &["a", "open", "b"]);
        assert!(linearizable(&probe, Budget::default()).is_linearizable());
        assert_eq!(
            checkable(&probe.history()).iter().map(|op| op.client).collect::<Vec<_>>(),
            [0, 1, 0, 2, 0]
        );
    }

    #[test]
    fn lost_or_repeated_value_is_not_linearizable() {
        for wrong in [&[][..], &["a", "a"]] {
            let probe = probe();
            append(&probe, 1, "a");
            read(&probe, 2, wrong);
            assert!(linearizable(&probe, Budget::default()).is_violation(), "{wrong:?}");
        }
    }
}
