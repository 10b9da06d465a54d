//! What `debug` and `inspect` need to make a run in the command's own process, which `runner/visit.rs` does.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::RunRequest;
use crate::story::StoryDefinition;

/// What `debug` asks of the front end that serves debuggers. Most fields are the options of that command.
#[doc(hidden)]
pub struct DebugRequest<'a> {
    pub run: ObservedRun,
    /// Returns the story for a rehearsal of the run.
    pub story_of: &'a dyn Fn(&RunRequest) -> Option<StoryDefinition>,
    pub node: Option<String>,
    pub at: Duration,
    pub process: Option<String>,
    pub listen: Option<SocketAddr>,
    pub gdb_arguments: &'a [OsString],
    /// The folder with the recorded libraries, if those of the host differ.
    pub libraries: Option<PathBuf>,
}

/// A run that this process makes, such as one whose executables a debugger follows.
#[derive(Clone)]
pub struct ObservedRun {
    pub story: StoryDefinition,
    pub request: RunRequest,
}
