//! The parts of the harness that the built-in systems and their commands use. Not a stable interface.

pub use crate::campaign::cores;
pub use crate::cli::search::{Search, repeat, search};
pub use crate::cli::{Harness, execute, exit_code, parse};
pub use crate::error::{CommandError, CommandResult};
pub use crate::history::violation;
pub use crate::output::{is_stdout, output_file, write_output};
pub use crate::report::{command as command_line, failure as failure_text};
pub use crate::story_test::{Settings, StoryTest};
pub use crate::terminal::{print_json, print_line, print_note};
pub use crate::test_program::TestProgram;
pub use crate::units::{bytes, duration, span};
pub use crate::wall::Stopwatch;
