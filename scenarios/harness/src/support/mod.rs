//! Small parts that all other modules may use: errors, the terminal, units, real time.

pub mod cache;
pub(crate) mod cargo_build;
pub mod ci_log;
pub(crate) mod claims;
mod error;
pub(crate) mod event_text;
pub(crate) mod exit;
mod fault_table;
mod file_kind;
pub(crate) mod inputs;
pub mod interrupt;
pub(crate) mod json;
mod link;
mod log_line;
pub mod os;
pub(crate) mod prefix;
pub(crate) mod quotes;
mod rng;
pub mod secrets;
mod shell;
mod streams;
mod terminal;
pub(crate) mod test_program;
mod units;
pub(crate) mod value_text;
mod wall;
mod wrap;

pub(crate) use self::error::LIKELY_CAUSE;
pub use self::error::{CommandError, CommandResult};
pub use self::fault_table::Kind;
pub(crate) use self::fault_table::{FaultName, Occurs};
pub use self::file_kind::{FileKind, HISTORY_HEADER};
pub(crate) use self::file_kind::{PCAP_HEADER, begins_with};
pub(crate) use self::json::{from_bytes, is_default, pretty};
pub(crate) use self::link::link;
pub use self::log_line::{LogLevel, LogLine};
pub use self::rng::SmallRng;
pub use self::shell::shell_word;
pub(crate) use self::streams::{
    CANCELLATION, EPISODES, RandomStream, WORKLOAD_PHASES, aims_at_site, cancellation_stream,
    is_kept_by_shrinker, planned_fault_stream, site_stream,
};
pub use self::terminal::{cut, print_data, print_json, print_json_text, print_line, print_note, printable};
pub(crate) use self::terminal::{print_ci_commands, print_wrapped_note, reserve_stdout};
pub use self::units::{bytes, bytes_or_zero, date, duration, duration_or_zero, span};
pub(crate) use self::units::{counted, nanos, pace, plural, real_time};
pub use self::wall::Stopwatch;
pub use self::wrap::wrapped;
pub(crate) use self::wrap::{WIDTH, first_that_fit};
