//! One call of cargo, printed with its duration.

use std::env;
use std::fmt;
use std::io::{self, BufRead, BufReader, Write};
use std::process::{Command, ExitStatus, Stdio};

use super::{now, skips};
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
        timed(self, || succeeded(self.command().status()))
    }

    /// Runs tests, and adds a note to `skipped` for each one that is skipped or ignored.
    pub(super) fn run_tests(&self, skipped: &mut Vec<String>) -> Result<(), String> {
        timed(self, || succeeded(watch(self.command(), &mut io::stdout(), skipped)))
    }

    /// Runs the step without announcing it, and returns its standard output.
    pub(crate) fn output(&self) -> Result<String, String> {
        let output = self.command().stderr(Stdio::inherit()).output();
        let output = output.map_err(|error| format!("cargo does not start: {error}"))?;
        succeeded(Ok(output.status)).map(|()| String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn command(&self) -> Command {
        let own = self.variables.iter().find(|(name, _)| *name == "CARGO").map(|(_, cargo)| cargo.into());
        let mut command =
            Command::new(own.or_else(|| env::var_os("CARGO")).unwrap_or_else(|| "cargo".into()));
        command.args(self.arguments.split_whitespace()).envs(self.variables.clone()).current_dir(root());
        command
    }
}

fn succeeded(status: io::Result<ExitStatus>) -> Result<(), String> {
    let status = status.map_err(|error| format!("cargo does not start: {error}"))?;
    if status.success() { Ok(()) } else { Err(status.to_string()) }
}

/// Runs a command, copies both of its streams to `shown`, and collects the notes of skipped checks.
fn watch(mut command: Command, shown: &mut dyn Write, skipped: &mut Vec<String>) -> io::Result<ExitStatus> {
    // A server that a failed test has left running keeps the pipe open, so the end of the output is marked.
    const END: &str = "\0end of the step";
    let (reader, mut writer) = io::pipe()?;
    let mut child = command.stdout(writer.try_clone()?).stderr(writer.try_clone()?).spawn()?;
    std::thread::scope(|scope| {
        let status = scope.spawn(move || {
            let status = child.wait();
            writer.write_all(format!("\n{END}\n").as_bytes()).and(status)
        });
        for line in BufReader::new(reader).split(b'\n') {
            let line = String::from_utf8_lossy(&line?).into_owned();
            if line == END {
                break;
            }
            writeln!(shown, "{line}")?;
            skipped.extend(skips::note_in(&line));
        }
        status.join().expect("waiting does not panic")
    })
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
    fn what_tests_skip_is_collected_from_both_streams() {
        let mut command = Command::new("sh");
        command.args([
            "-c",
            "echo 'test a ... SKIPPED: no ptrace'; echo ok; printf 'SKIPPED: no gdb' >&2; exit 3",
        ]);
        let (mut shown, mut skipped) = (Vec::new(), Vec::new());
        assert_eq!(watch(command, &mut shown, &mut skipped).unwrap().code(), Some(3));
        assert_eq!(skipped, ["no ptrace", "no gdb"]);
        assert_eq!(shown.lines().count(), 3);
    }

    #[test]
    fn a_step_that_fails_is_named_with_its_command() {
        let error = Step::new("no-such-subcommand").with("NAME", "a b").run().unwrap_err();
        assert!(error.ends_with("this fails: NAME=\"a b\" cargo no-such-subcommand"), "{error}");
        assert_eq!(Step::new("--version").run(), Ok(()));
    }
}
