//! The history of the clients' operations, in the checker's form.

use stormglass_base::history;
use stormglass_base::probe::Operation;
use stormglass_checker as checker;
use stormglass_checker::models::kv::{Input, Kv, Output};

use super::Probe;
use crate::message::Command;

pub use stormglass_checker::{Budget, Verdict};

/// One operation in the checker's form.
pub type Checkable = checker::Operation<Input, Output>;

/// Checks whether the clients' results are those of one map that executes operations one by one.
pub fn linearizable(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    history::check(&Kv::lab(), &history, &checkable(&history), budget)
}

/// Converts a history.
pub fn checkable(history: &[Operation<Command, String>]) -> Vec<Checkable> {
    let input = |command: &Command| match command {
        Command::Get(get) => Input::get(&get.key),
        Command::Put(put) => Input::put(&put.key, &put.value),
        Command::Append(append) => Input::append(&append.key, &append.value),
    };
    let output = |command: &Command, reply: &String| match command {
        Command::Put(_) => Output::Done,
        Command::Get(_) | Command::Append(_) => Output::value(Some(reply)),
    };
    history::checkable(history, |command| Some(input(command)), |command, reply| Some(output(command, reply)))
}

/// Describes an operation, and its result if there is one.
pub(super) fn describe(command: &Command, reply: Option<&String>) -> String {
    history::describe(&Kv::lab(), checkable, command, reply).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::message::{Append, Get, RequestId};

    fn by(sequence: u64) -> RequestId {
        RequestId { clerk: 7, sequence, resend: false }
    }

    fn append(value: &str, sequence: u64) -> Command {
        Command::Append(Append { key: "k".into(), value: value.into(), by: by(sequence) })
    }

    #[test]
    fn a_history_is_checked() {
        let check = |replies: [&str; 3]| {
            let probe = Probe::new(|| Duration::ZERO);
            let commands = [append("a", 1), append("b", 2), Command::Get(Get { key: "k".into(), by: by(3) })];
            for (command, reply) in commands.into_iter().zip(replies) {
                let ticket = probe.call(7, || command);
                probe.ret(ticket, || reply.into());
            }
            linearizable(&probe, Budget::default())
        };
        assert!(check(["", "a", "ab"]).is_linearizable());
        assert!(check(["", "a", "abb"]).is_violation(), "appended twice");
        assert!(check(["", "", "ab"]).is_violation(), "the wrong value before");
    }
}
