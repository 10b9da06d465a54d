//! What must work on every platform. `cargo xtask ci platforms` also runs these tests without the simulated
//! kernel, and `cargo xtask platforms` under emulation.
//!
//! The stories are ignored tests, which the other tests run in a child process, as a user would.

extern crate stormglass_harness as stormglass;

mod files;
mod machines;
mod missing;
mod tutorial;
mod workers;

#[path = "../../../../docs/examples/turnstile.rs"]
pub mod turnstile;
#[path = "../../../../docs/examples/turnstile_fixed.rs"]
pub mod turnstile_fixed;

use std::process::Command;

use tempfile::TempDir;

/// The exit code of a test program in which a test has failed.
const FAILED: i32 = 101;

/// An empty folder in which this program runs.
struct Project(TempDir);

impl Project {
    fn new() -> Project {
        Project(tempfile::tempdir().expect("a temporary folder"))
    }

    /// Runs one story from seed 2, checks the exit code, and returns the output.
    #[track_caller]
    fn test(&self, story: &str, code: i32) -> String {
        self.run(&[story, "--exact", "--ignored"], code)
    }

    #[track_caller]
    fn run(&self, arguments: &[&str], code: i32) -> String {
        let mut command = Command::new(std::env::current_exe().expect("the test program"));
        command.args(arguments).current_dir(self.0.path()).env("STORMGLASS_SEED", "2");
        let ran = command.output().expect("the test program starts");
        let output = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
        assert_eq!(ran.status.code(), Some(code), "{output}");
        assert!(!output.contains("running 0 tests"), "{output}");
        output
    }

    /// Returns the paths of the findings in the corpus.
    fn corpus(&self) -> Vec<String> {
        let entries = self.0.path().join("stormglass-corpus").read_dir().into_iter().flatten();
        entries.map(|entry| entry.expect("an entry").path().display().to_string()).collect()
    }
}

#[track_caller]
fn assert_has(output: &str, texts: &[&str]) {
    for text in texts {
        assert!(output.contains(text), "expected {text:?} in:\n{output}");
    }
}
