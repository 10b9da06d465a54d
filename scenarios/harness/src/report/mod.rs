//! The text of results: failures, campaigns, and reports for CI servers.

mod aliases;
mod comparison;
mod event;
mod file_system;
mod identity;
mod invocation;
mod junit;
mod overview;
mod publish;
mod rehearsal;
mod standing;
mod summary;
mod tested;
mod text;
pub(crate) mod values;
mod witness;

pub(crate) use aliases::with_aliases;
pub(crate) use comparison::Change;
pub(crate) use event::{event, event_at};
pub(crate) use file_system::file_system_line;
pub use identity::{title, titles};
pub use invocation::command;
pub(crate) use junit::junit;
pub(crate) use overview::{FailureOverview, Overview, StoryOverview};
pub(crate) use publish::{annotations, markdown};
pub(crate) use rehearsal::transcript;
pub(crate) use standing::Counts;
pub(crate) use summary::{Detail, opening};
pub use tested::remark_lines;
pub(crate) use tested::{brief_lines, cost_lines, notes, tested_lines};
pub(crate) use text::{command_line, label, other_failures, run_name, verdict, weather};
pub use text::{details, failure, headline};
pub(crate) use witness::witness;
