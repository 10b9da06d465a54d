//! The stub of `confirm` for platforms on which it cannot sandbox programs.

use stormglass_harness::internal::RunResult;
use stormglass_harness::internal::{CommandError, CommandResult};

const WHY: &str = "`confirm` needs Linux on x86-64 or arm64";

pub(super) fn run(_: &super::Request) -> Result<RunResult, CommandError> {
    Err(CommandError::usage(WHY))
}

pub(crate) fn serve() -> CommandResult {
    Err(CommandError::usage(WHY))
}
