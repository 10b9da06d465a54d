//! The stories of a test program, and the commands for them: `cargo test --test NAME -- stormglass fuzz`.
//!
//! The test runner owns `main`. To run a command, the program therefore starts itself again with only one test
//! selected, and passes the command on the side (`support/test_program.rs`). That test runs it instead of its story.
#![expect(clippy::disallowed_types, reason = "locked outside of worlds")]

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::process::Command;
use std::sync::{Mutex, OnceLock, PoisonError};

use stormglass_checker::Sort;

use super::{Settings, StoryTest};
use crate::Story;
use crate::support::exit::report_error;
use crate::support::test_program::{self, KEYWORD, OPTION};
use crate::support::{CommandError, os};

/// The head of the linked list of tests. The list avoids the heap, which a world's linked processes would share.
static LAST: Mutex<Option<&'static StoryTest>> = Mutex::new(None);

/// The original stdout. It is set aside until a command starts, to hide the test runner's opening lines.
static STDOUT: OnceLock<io::Result<File>> = OnceLock::new();

impl StoryTest {
    /// Registers the test before `main`. If the arguments are `stormglass COMMAND`, the first test to register
    /// re-executes the program to run that command.
    pub fn register(&'static self) {
        if let Some(last) = LAST.lock().unwrap_or_else(PoisonError::into_inner).replace(self) {
            self.next.get_or_init(|| last);
            return;
        }
        if let [name, keyword, command @ ..] = &arguments()[..]
            && (keyword == KEYWORD || keyword == OPTION)
            // Without a command or a request for help after it, the keyword is an ordinary filter for test names.
            && command.first().is_some_and(|word| word == "--help" || word == "-h" || !word.as_encoded_bytes().starts_with(b"-"))
        {
            // `cargo test -q` adds this for the test runner.
            let command = command.strip_suffix(&["--quiet".into()]).unwrap_or(command);
            let mut again = Command::new(std::env::current_exe().unwrap_or_else(|_| name.into()));
            self.program.pass(&mut again, command);
            let error =
                CommandError::Internal(format!("cannot start this program again: {}", os::exec(&mut again)));
            std::process::exit(report_error(Err(error)).into());
        }
        // Only a process that was started for a command has passed arguments.
        if test_program::passed().is_some() {
            STDOUT.get_or_init(hide_stdout);
        }
    }
}

/// Returns the arguments of this program. With musl, std does not have them before `main`.
fn arguments() -> Vec<OsString> {
    if std::env::args_os().len() > 0 {
        return std::env::args_os().collect();
    }
    let line = std::fs::read("/proc/self/cmdline").unwrap_or_default();
    let words = line.strip_suffix(&[0]).unwrap_or(&line).split(|byte| *byte == 0);
    words.map(os::os_string).collect()
}

fn hide_stdout() -> io::Result<File> {
    let stdout = os::duplicate_stdout()?;
    os::redirect_stdout(&os::null_device()?)?;
    Ok(stdout)
}

/// If this program was started for a command, runs it and exits.
pub(super) fn run_command(test: &StoryTest) {
    let Some(arguments) = test_program::passed() else { return };
    let run = || {
        io::stdout().flush()?;
        if let Some(Ok(stdout)) = STDOUT.get() {
            os::redirect_stdout(stdout)?;
        }
        (test.command)(stories(&arguments[0])?, &arguments)
    };
    std::process::exit(report_error(run()).into());
}

/// Returns all `#[stormglass::story]` tests registered in this test binary.
pub(super) fn tests() -> impl Iterator<Item = &'static StoryTest> {
    let last = *LAST.lock().unwrap_or_else(PoisonError::into_inner);
    std::iter::successors(last, |test| test.next.get().copied())
}

/// Returns the stories that a command gets, sorted by name. Only a worker and `replay` get the `#[should_panic]` tests.
/// A worker does not validate settings, since each test reports its own invalid ones.
fn stories(command: &OsString) -> Result<Vec<Story>, CommandError> {
    let mut stories = Vec::new();
    for test in tests() {
        let settings = (test.settings)(Settings::default());
        if test.should_panic && command != "worker" && command != "replay" {
            continue;
        }
        if command != "worker" && !test.should_panic {
            settings
                .validate(test.function)
                .map_err(|why| CommandError::Usage(format!("{}: {why}", test.program.test())))?;
        }
        stories.push(test.to_story(&settings));
    }
    stories.order_by_key(Story::name);
    Ok(stories)
}
