//! The history of the users' operations, in the checker's form.

use stormglass_base::history;
use stormglass_base::probe::Operation;
use stormglass_checker as checker;
use stormglass_checker::models::kv::{Input, Kv, Output};

use super::{Ghost, Probe};
use crate::message::File;

pub use stormglass_checker::{Budget, Verdict};

/// One operation in the checker's form.
pub type Checkable = checker::Operation<Input, Output>;

/// An operation of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Op {
    /// The file.
    pub file: File,
    /// Its new content; `None` if it is read.
    pub content: Option<Vec<u8>>,
    /// The number of the operation among those of the user.
    pub number: u64,
}

type Done = Operation<Op, Option<Vec<u8>>>;

/// Checks whether the results of all users are those of files that one process reads and changes, one operation after the other. An
/// honest server promises this: *fetch-modify consistency*.
pub fn fetch_modify_consistent(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    check(&history, &history.iter().collect::<Vec<_>>(), budget)
}

/// Checks the same of each history that users believe. This holds whatever the server does: *fork consistency*.
pub fn fork_consistent(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    let mut result = check(&history, &[], budget);
    for operations in probe.ghost(Ghost::histories).unwrap_or_default() {
        let is_in = |done: &&Done| operations.contains(&(done.client as u32, done.op.number));
        let verdict = check(&history, &history.iter().filter(is_in).collect::<Vec<_>>(), budget);
        match verdict {
            Verdict::Linearizable { .. } => {}
            Verdict::NotLinearizable(_) => return verdict,
            Verdict::Undecided { .. } => result = verdict,
        }
    }
    result
}

/// Checks some operations of a history.
fn check(history: &[Done], some: &[&Done], budget: Budget) -> Verdict {
    history::check(&Kv::default(), history, &convert(some.iter().copied()), budget)
}

/// Converts a history.
pub fn checkable(history: &[Done]) -> Vec<Checkable> {
    convert(history)
}

fn convert<'a>(history: impl IntoIterator<Item = &'a Done>) -> Vec<Checkable> {
    let input = |Op { file, content, .. }: &Op| match content {
        None => Input::get(&file.to_string()),
        Some(content) => Input::put(&file.to_string(), &text(content)),
    };
    let output = |op: &Op, found: &Option<Vec<u8>>| match op.content {
        None => Output::value(found.as_deref().map(text).as_deref()),
        Some(_) => Output::Done,
    };
    history::checkable(history, |op| Some(input(op)), |op, found| Some(output(op, found)))
}

/// Returns a text that no other content has.
fn text(content: &[u8]) -> String {
    match str::from_utf8(content) {
        Ok(text) => text.to_owned(),
        Err(_) => format!("{content:?}"),
    }
}

/// Describes an operation, and its result if there is one.
pub(super) fn describe(op: &Op, outcome: Option<&Option<Vec<u8>>>) -> String {
    history::describe(&Kv::default(), checkable, op, outcome).unwrap_or_default()
}
