//! Small parts that all other modules may use: errors, the terminal, units, real time.

pub mod cache;
pub mod ci_log;
pub mod claims;
mod error;
mod fault_table;
mod file_kind;
pub mod inputs;
pub(crate) mod json;
mod log_line;
pub mod os;
pub mod quotes;
mod rng;
pub mod secrets;
mod shell;
mod streams;
mod terminal;
mod units;
mod wall;
mod wrap;

pub use self::error::LIKELY_CAUSE;
pub use self::error::{CommandError, CommandResult};
pub use self::fault_table::Kind;
pub use self::fault_table::{FaultName, Occurs};
pub use self::file_kind::{FileKind, HISTORY_HEADER};
pub use self::file_kind::{PCAP_HEADER, begins_with};
pub use self::json::{from_bytes, is_default, pretty};
pub use self::log_line::{LogLevel, LogLine};
pub use self::rng::SmallRng;
pub use self::shell::shell_word;
pub use self::streams::{
    CANCELLATION, EPISODES, RandomStream, WORKLOAD_PHASES, aims_at_site, cancellation_stream,
    is_kept_by_shrinker, planned_fault_stream, site_stream,
};
pub use self::terminal::{cut, print_data, print_json, print_json_text, print_line, print_note, printable};
pub use self::terminal::{print_ci_commands, print_wrapped_note, reserve_stdout};
pub use self::units::{bytes, bytes_or_zero, date, duration, duration_or_zero, span};
pub use self::units::{counted, nanos, pace, plural, real_time};
pub use self::wall::Stopwatch;
pub use self::wrap::wrapped;
pub use self::wrap::{WIDTH, first_that_fit, wrapped_error};
