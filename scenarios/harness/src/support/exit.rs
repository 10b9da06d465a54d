//! Turns the result of a command into an exit code.

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use super::{CommandError, CommandResult, wrapped_error};

/// Exit code for invalid arguments or input.
pub const USAGE: u8 = 64;

/// Exit code for an error of Stormglass itself.
pub(crate) const INTERNAL: u8 = 70;

/// Returns the exit code of the process, and prints the error if there is one.
pub fn exit_code(result: CommandResult) -> ExitCode {
    ExitCode::from(report_error(result))
}

/// Prints the error if there is one, and returns the exit code as a number, as `std::process::exit` needs it.
pub(crate) fn report_error(result: CommandResult) -> u8 {
    // After Ctrl-C, SIGTERM or SIGHUP, the process ends here by that signal.
    super::interrupt::end_unless_accepted();
    let (code, text) = match result {
        Ok(code) => return code,
        // The code that a shell shows for a process ended by SIGPIPE.
        Err(CommandError::StdoutClosed) => return 141,
        Err(CommandError::Usage(text) | CommandError::NoStory { text, .. }) => (USAGE, text),
        Err(CommandError::Internal(text)) => (INTERNAL, text),
    };
    let text = format!("stormglass: {}", super::secrets::mask(&text));
    // In a log, an error stays on one line, where scripts can search for it.
    let text = if io::stderr().is_terminal() { wrapped_error(&text) } else { text };
    // Stderr may be closed.
    _ = writeln!(anstream::stderr().lock(), "{}", super::ci_log::inert(&text));
    code
}
