//! Presents results: as text for the terminal, as files for CI servers, and as HTML.

mod aliases;
mod comparison;
mod disk_errors;
mod dominant;
mod file_system;
mod headlines;
pub(crate) mod html;
mod invocation;
pub(crate) mod junit;
mod overview;
mod publish;
mod rehearsal;
mod status;
mod summary;
mod tested;
mod text;
mod witness;

pub use self::headlines::{title, titles};
pub(crate) use self::overview::FailureChange;
pub(crate) use self::status::VerdictCounts;
pub(crate) use crate::outcome::result::run_name;
pub(crate) use crate::support::event_text::{event, event_at};
pub(crate) use aliases::with_aliases;
pub(crate) use disk_errors::{disk_error_lines, needed_fault_lines};
pub(crate) use file_system::file_system_line;
pub use invocation::command;
pub(crate) use junit::junit;
pub(crate) use overview::{FailureOverview, Overview, StoryOverview};
pub(crate) use publish::{annotations, markdown};
pub(crate) use rehearsal::transcript;
pub(crate) use summary::{SummaryDetail, opening};
pub use tested::remark_lines;
pub(crate) use tested::{brief_lines, cost_lines, notes, tested_lines};
pub(crate) use text::{clue_lines, command_line, label, other_failures, verdict, weather};
pub use text::{details, failure, headline};
pub(crate) use witness::witness;
