//! Reads histories in which each operation is two events, its call and its completion. Jepsen,
//! Knossos, Maelstrom and Porcupine's tests write this format.
//!
//! ```text
//! {:process 0, :type :invoke, :f :write, :value 1, :time 1000, :index 0}
//! {:process 0, :type :ok,     :f :write, :value 1, :time 2500, :index 1}
//! ```
//!
//! - An event ends the open operation of its process. `:ok`: the operation took effect and answered. `:fail`:
//!   it did not take place, and is left out; for a compare-and-set [`FailedCas`](super::FailedCas) can say
//!   otherwise. A read or a compare-and-set that fails with `:key-does-not-exist` is a read of nothing.
//!   `:info`, or no end: the outcome is unknown.
//! - The order in the file is the order of time, as in Knossos; `:time` gives the distances. Times that go
//!   back by a little keep the order of the file. Where they go back by more, as in logs of several clients
//!   joined one after another, the events are sorted by time. Without `:time`, times count events, and an
//!   `:index` must not go back; nor may the times of a text log.
//! - Events of `:nemesis` are not checked. Every other process is a client. Processes are numbers or names, not
//!   both in one file. Events without `:process` are those of one client.
//! - The key is `:key`, or the first of a pair `[key value]`, tagged `#jepsen.independent.Tuple` or not.
//!   Either all operations have a key, or none; without keys there is one object, called `x`.
//! - An answer must belong to the call: it has the same key and, for a write, the same value or none. An
//!   acquire, a release, a transfer or a compare-and-set may answer `true` or `false` instead, whether it was
//!   done.
//! - A `:drain` is one `:dequeue` for each element that it returned, and one that found the queue empty. Their
//!   order is checked unless other events came between the call of the drain and its end.
//! - A map has no key twice; `:a` and `"a"` are one key, and so are `1` and `"1"`.
//! - Values and keys of different types are different: `4` and `"4"`, and in EDN `4.0`. Where a file has two
//!   types with the same spellings, values of the later one are marked, as in `4(string)`.
//!   [`Options::loose_types`](super::Options::loose_types) treats them alike.
//! - Bytes that are not UTF-8 are an error only in the process, the name, the key or the value of an operation.

mod context;
mod line;
mod log;
mod nemesis;
mod operation;
mod pairs;
mod refusal;
mod source;
mod types;

pub(crate) use context::Context;
pub(crate) use line::is_transaction;
pub use line::{Event, Kind, Process};
pub use log::Log;
pub(crate) use log::{is_event, without_colours};
pub use nemesis::NemesisEvent;
pub(crate) use operation::{can_be_refused, operations};
pub use pairs::{Ended, Pairs};
pub(crate) use refusal::Refusal;
pub(crate) use source::Events;
