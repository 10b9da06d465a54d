//! Replaces the server for debuggers on platforms without executables.

use stormglass_harness::internal::{CommandError, DebugRequest, RunResult};

pub(crate) fn serve(_: DebugRequest<'_>) -> Result<RunResult, CommandError> {
    Err(CommandError::usage(stormglass_sim::process::NO_EXECUTABLES))
}
