//! Small parts that all other modules may use: errors, the terminal, units, real time.

pub(crate) mod claims;
pub(crate) mod error;
pub(crate) mod event_text;
pub(crate) mod exit;
pub(crate) mod fault_table;
pub(crate) mod file_kind;
pub(crate) mod rng;
pub(crate) mod value_text;

pub(crate) mod inputs;
pub(crate) mod interrupt;
pub(crate) mod json;
pub(crate) mod link;
pub(crate) mod log_line;
pub mod os;
pub(crate) mod prefix;
pub(crate) mod quotes;
pub(crate) mod shell;
pub(crate) mod streams;
pub(crate) mod terminal;
pub(crate) mod test_program;
pub(crate) mod unguarded;
pub(crate) mod units;
pub(crate) mod versions;
pub(crate) mod wall;
pub(crate) mod wrap;
