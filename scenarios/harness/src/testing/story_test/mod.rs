//! A story as a test of `cargo test`: what `#[stormglass::story]` expands to.
//!
//! The test is a small campaign. It re-executes the test binary for its workers: see [`crate::support::test_program`].

mod failure;
mod function;
mod profile;
mod progress;
mod registry;
mod runtime;
mod seeds;
mod settings;

use std::ffi::OsString;
use std::sync::OnceLock;

pub use self::function::TestFunction;
pub use self::settings::Settings;
use crate::Story;
use crate::outcome::Verdict;
use crate::support::ci_log::inert;
use crate::support::test_program::TestProgram;
use crate::support::{CommandError, CommandResult, print_note};

/// A test that `#[stormglass::story]` has declared.
#[derive(Debug)]
pub struct StoryTest {
    /// Its name and place.
    pub program: TestProgram,
    /// Whether it is expected to fail.
    pub should_panic: bool,
    /// Applies the arguments of the attribute.
    pub settings: fn(Settings) -> Settings,
    /// The function of the test.
    pub function: TestFunction,
    /// Runs a command line with the stories of the program.
    pub command: fn(Vec<Story>, &[OsString]) -> CommandResult,
    /// The test that was registered before it.
    pub next: OnceLock<&'static StoryTest>,
}

/// The message of a test that does not pass.
enum Complaint {
    /// The code under test has violated safety or liveness.
    Violation(String),
    /// The test is undecided or broken.
    NoVerdict(String),
}

/// The types that the function of a test may return.
#[diagnostic::on_unimplemented(message = "a story returns `()` or `Result<(), E>`, where `E` is `Debug`")]
pub trait StoryOutput {
    /// Panics if this is an error, so that its message and its test identify the failure.
    #[track_caller]
    fn expect_success(self);
}

impl StoryOutput for () {
    fn expect_success(self) {}
}

impl<E: std::fmt::Debug> StoryOutput for Result<(), E> {
    fn expect_success(self) {
        if let Err(error) = self {
            panic!("the story returned an error: {error:?}");
        }
    }
}

impl StoryTest {
    /// Runs the test, or the command that this program was started for.
    ///
    /// # Panics
    /// If the test fails.
    #[track_caller]
    pub fn run(&'static self) {
        use CommandError::{Internal, NoStory, StdoutClosed, Usage};
        // Make this test the entry point of workers, unless another test already is.
        self.program.adopt();
        // This does not return if the program was started as a worker or for another command.
        registry::run_command(self);
        let message = match self.check() {
            Ok(None) => return,
            Ok(Some(Complaint::Violation(message))) => panic!("{}", inert(&message)),
            Ok(Some(Complaint::NoVerdict(message))) => message,
            Err(Usage(text) | Internal(text) | NoStory { text, .. }) => {
                format!("the test could not run: {text}")
            }
            Err(StdoutClosed) => "the test could not run: a pipe was closed".to_owned(),
        };
        // A panic would make a `#[should_panic]` test pass, so such a test has to return normally in order to fail.
        assert!(self.should_panic, "{}", inert(&message));
        print_note(format!("{message}\n`#[should_panic]` needs a violation, and none was found"));
    }

    /// Returns why the test does not pass, if it does not.
    fn check(&self) -> Result<Option<Complaint>, CommandError> {
        let settings = (self.settings)(Settings::default()).with_budget_of_environment();
        let settings = &settings.map_err(CommandError::Usage)?;
        settings.validate(self.function).map_err(CommandError::Usage)?;
        let failure = match seeds::run(&self.to_story(settings), settings)? {
            seeds::TestResult::Holds => return Ok(None),
            seeds::TestResult::Undecided(why) => {
                return Ok(Some(Complaint::NoVerdict(format!("UNDECIDED: {why}"))));
            }
            seeds::TestResult::Fails(failure) => failure,
        };
        if let Some(why) = crate::run::unsupported::reason(&failure.outcome) {
            return Err(CommandError::usage(why));
        }
        let has_wrong_setting = settings.process.is_native && failure.outcome.lacks_isolation();
        let is_violation =
            matches!(failure.outcome.verdict, Verdict::Safety | Verdict::Liveness) && !has_wrong_setting;
        let message = failure.report(self, settings)?;
        Ok(Some(if is_violation { Complaint::Violation(message) } else { Complaint::NoVerdict(message) }))
    }

    fn to_story(&self, settings: &Settings) -> Story {
        let (function, test, process) = (self.function, self.program.test(), settings.process);
        let function = move |stage| function.run(stage, process);
        let claim = test.rsplit("::").next().unwrap_or(test).replace('_', " ");
        let story = Story::new(story_name(self.program.path).leak(), claim.leak(), function);
        settings.apply(story)
    }
}

/// Returns `store/tests/one_copy` for `store::tests::one_copy`. Other characters than those of a story's name become their codes.
fn story_name(path: &str) -> String {
    let valid = |c: char| match c {
        'a'..='z' | '0'..='9' | '_' | '/' => c.to_string(),
        _ => format!("_{:x}", u32::from(c)),
    };
    path.replace("::", "/").replace("r#", "").chars().map(valid).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_tests_are_different_stories() {
        let names = ["a::b_c", "a::b::c", "a::r#match", "a::B", "a::é"].map(story_name);
        assert_eq!(names, ["a/b_c", "a/b/c", "a/match", "a/_42", "a/_e9"]);
    }
}
