//! A stub for the `cli` module in the `stormglass-test` crate, which has no subcommands except the
//! internal `worker` command.

use std::ffi::OsString;

use crate::campaign::{Limits, serve};
use crate::run::catalog::Catalog;
use crate::story::Story;
use crate::support::error::{CommandError, CommandResult};
use crate::support::units::{bytes, duration};

/// Runs a worker, and refuses every other command.
pub fn test_command(stories: Vec<Story>, arguments: &[OsString]) -> CommandResult {
    let limits = worker_limits(arguments).ok_or(CommandError::usage(
        "the crate stormglass-test has no commands; to get them, run `cargo remove --dev stormglass`, and add \
         stormglass-harness (in scenarios/harness) under the same name",
    ))?;
    serve(&Catalog::new(stories), limits)
}

/// Parses the arguments with which a pool starts a worker.
fn worker_limits(arguments: &[OsString]) -> Option<Limits> {
    let mut limits = Limits::default();
    for option in arguments.strip_prefix(&["worker".into()])? {
        match option.to_str()?.split_once('=') {
            Some(("--memory", size)) => limits.memory = bytes(size).ok()?,
            Some(("--patience", time)) => limits.timeout = Some(duration(time).ok()?),
            None if option == "--any-addresses" => limits.any_addresses = true,
            _ => return None,
        }
    }
    Some(limits)
}
