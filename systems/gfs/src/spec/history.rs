//! The history of the clients' operations, in the checker's form.

use bytes::Bytes;
use stormglass_base::history;
use stormglass_base::probe::Operation;
use stormglass_checker as checker;
use stormglass_checker::models::kv;
use stormglass_checker::{Model, Next};

use super::Probe;
use crate::message::ChunkHandle;
use crate::protocol::{Record, decode};

pub use stormglass_checker::{Budget, Verdict};

/// An operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Creates a file, empty or as a snapshot.
    Create {
        /// Its path.
        path: String,
        /// Its number.
        file: u64,
    },
    /// Deletes a file, if the path has it.
    Delete {
        /// Its path.
        path: String,
        /// Its number.
        file: u64,
    },
    /// Looks for a file.
    Open {
        /// Its path.
        path: String,
    },
    /// Writes data, or appends a record.
    Mutate {
        /// The file.
        file: u64,
        /// The offset in the file, when it is known.
        at: Option<u64>,
        /// The data.
        bytes: Bytes,
    },
    /// Reads the record at an offset.
    Find {
        /// The file.
        file: u64,
        /// The offset.
        at: u64,
    },
}

/// What a client has received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Whether the operation has taken place.
    Done(bool),
    /// The number of the file with the path.
    File(Option<u64>),
    /// All replicas of this chunk have the data at this offset.
    Mutated {
        /// The chunk.
        chunk: ChunkHandle,
        /// The offset in the chunk.
        offset: u64,
    },
    /// The record at the offset.
    Record(Option<Record>),
}

/// The names of the files: for each path a file, or none.
#[derive(Debug, Clone, Copy, Default)]
pub struct Namespace;

impl Model for Namespace {
    type State = Option<u64>;
    type Input = Op;
    type Output = Outcome;

    fn init(&self) -> Option<u64> {
        None
    }

    fn step(&self, state: &Option<u64>, op: &Op, outcome: Option<&Outcome>) -> Next<Option<u64>> {
        match (op, outcome) {
            (Op::Create { file, .. }, None | Some(Outcome::Done(true))) => {
                Next::when(state.is_none(), || Some(*file))
            }
            (Op::Create { .. }, Some(_)) => Next::when(state.is_some(), || *state),
            (Op::Delete { file, .. }, _) => Next::One(state.filter(|own| own != file)),
            (Op::Open { .. }, Some(Outcome::File(found))) => Next::when(found == state, || *state),
            _ => Next::One(*state),
        }
    }

    fn key<'a>(&self, op: &'a Op) -> Option<&'a str> {
        match op {
            Op::Create { path, .. } | Op::Delete { path, .. } | Op::Open { path } => Some(path),
            Op::Mutate { .. } | Op::Find { .. } => None,
        }
    }
}

/// Checks whether files were created, found and deleted as if the master did so one by one.
pub fn linearizable(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    let is_name = |op: &Op| !matches!(op, Op::Mutate { .. } | Op::Find { .. });
    let converted = history::checkable(
        &history,
        |op| is_name(op).then(|| op.clone()),
        |op, outcome| is_name(op).then(|| outcome.clone()),
    );
    history::check(&Namespace, &history, &converted, budget)
}

/// Converts the records that were appended and read to puts and gets, by their offsets. An append without an answer is left out:
/// its offset is unknown.
pub fn checkable(history: &[Operation<Op, Outcome>]) -> Vec<checker::Operation<kv::Input, kv::Output>> {
    let key = |file: &u64, at: &u64| format!("{file:x}+{at}");
    let text = |record: &Record| String::from_utf8_lossy(&record.payload).into_owned();
    let input = |op: &Op| match op {
        Op::Mutate { file, at: Some(at), bytes } => {
            Some(kv::Input::put(&key(file, at), &text(&decode(bytes).pop()?.1)))
        }
        Op::Find { file, at } => Some(kv::Input::get(&key(file, at))),
        _ => None,
    };
    let output = |_: &Op, outcome: &Outcome| match outcome {
        Outcome::Mutated { .. } => Some(kv::Output::Done),
        Outcome::Record(record) => Some(kv::Output::value(record.as_ref().map(text).as_deref())),
        _ => None,
    };
    history::checkable(history, input, output)
}
