//! One call of cargo, printed with its duration.

use std::env;
use std::fmt;
use std::process::Command;

use super::now;
use crate::root;

/// A call of cargo with its arguments and environment.
pub(crate) struct Step {
    /// Separated by spaces.
    arguments: String,
    variables: Vec<(&'static str, String)>,
}

impl Step {
    pub(crate) fn new(arguments: impl Into<String>) -> Step {
        Step { arguments: arguments.into(), variables: Vec::new() }
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Step {
        self.variables.push((name, value.into()));
        self
    }

    pub(crate) fn run(&self) -> Result<(), String> {
        timed(self, || {
            let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
            command.args(self.arguments.split_whitespace()).envs(self.variables.clone()).current_dir(root());
            let status = command.status().map_err(|error| format!("cargo does not start: {error}"))?;
            if status.success() { Ok(()) } else { Err(status.to_string()) }
        })
    }
}

/// The command line of the step.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in &self.variables {
            write!(f, "{name}={value:?} ")?;
        }
        write!(f, "cargo {}", self.arguments)
    }
}

/// Runs a step; prints its command before and its duration after.
pub(super) fn timed(
    command: impl fmt::Display,
    run: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    println!("\n$ {command}");
    let start = now();
    let outcome = run();
    let ended = if outcome.is_ok() { "took" } else { "failed after" };
    println!("  {ended} {:.1} s", start.elapsed().as_secs_f64());
    outcome.map_err(|why| format!("{why}\n\nthis fails: {command}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_fails_is_named_with_its_command() {
        let error = Step::new("no-such-subcommand").with("NAME", "a b").run().unwrap_err();
        assert!(error.ends_with("this fails: NAME=\"a b\" cargo no-such-subcommand"), "{error}");
        assert_eq!(Step::new("--version").run(), Ok(()));
    }
}
