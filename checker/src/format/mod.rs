//! Histories as files: [JSON lines](jsonl), and the [events] that Jepsen, Maelstrom and Porcupine write.

mod detect;
pub mod edn;
mod error;
pub mod events;
pub(crate) mod export;
mod failed;
mod fast_line;
pub mod fields;
mod import;
#[doc(hidden)]
pub mod join;
pub mod jsonl;
mod line_ends;
mod line_reader;
mod lines;
mod object;
mod objects;
pub(crate) mod porcupine;
mod porcupine_events;
mod stream;
pub mod value;

pub use detect::Format;
pub(crate) use detect::begin;
pub use error::Error;
#[doc(hidden)]
pub use failed::FailedOperation;
pub use import::{FailedCas, Imported, Options, Recorded, read};
pub(crate) use object::{is_absent, is_misspelling, nanoseconds, process_of, unknown_field, whole};
pub(crate) use objects::{Object, Objects};
pub use stream::{Followed, Step};
