//! Runs this test binary as the command under test.

use std::path::Path;
use std::process::{Command, Output, Stdio};

pub(crate) use stormglass_harness::internal::RemarkKind;

/// Variable that is set for a process that is the command under test.
pub(crate) const AS_COMMAND: &str = "STORMGLASS_TEST_AS_COMMAND";

/// The exit code and the output of a command.
pub(crate) struct Finished {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// Returns a command line, to run in `folder`.
pub(crate) fn command(folder: &Path, line: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(line.split_whitespace()).current_dir(folder);
    command.env(AS_COMMAND, "1").env_remove("CARGO").env_remove("CLICOLOR_FORCE");
    command.stdin(Stdio::null()).env("STORMGLASS_CACHE", concat!(env!("CARGO_TARGET_TMPDIR"), "/cache"));
    command
}

/// Runs a command line in `folder`.
pub(crate) fn call(folder: &Path, line: &str) -> Finished {
    finish(&mut command(folder, line))
}

/// Runs a command.
pub(crate) fn finish(command: &mut Command) -> Finished {
    let Output { status, stdout, stderr } = command.output().unwrap();
    // The name of a test binary ends in a hash.
    let name = std::env::current_exe().unwrap().file_stem().unwrap().to_string_lossy().into_owned();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap().replace(&name, "rough");
    Finished { code: status.code(), out: text(stdout), err: text(stderr) }
}

/// Runs a command line in an empty folder.
pub(crate) fn alone(line: &str) -> Finished {
    call(tempfile::tempdir().unwrap().path(), line)
}

/// Returns whether an output has a text, which may be wrapped.
pub(crate) fn has(output: &str, text: &str) -> bool {
    output.contains(text)
        || output.split("\n    ").map(str::trim_start).collect::<Vec<_>>().join(" ").contains(text)
}

impl Finished {
    /// Expects this exit code.
    #[track_caller]
    pub(crate) fn code(self, code: i32) -> Finished {
        assert_eq!(self.code, Some(code), "stdout:\n{}\nstderr:\n{}", self.out, self.err);
        self
    }

    /// Expects this text on stdout.
    /// Asserts that the command has passed, and has made this remark.
    #[track_caller]
    pub(crate) fn remark(self, kind: RemarkKind) -> Finished {
        let ran = self.code(0);
        kind.assert_in(&format!("{}{}", ran.out, ran.err));
        ran
    }

    #[track_caller]
    pub(crate) fn stdout(self, text: &str) -> Finished {
        assert!(has(&self.out, text), "no {text:?} in stdout:\n{}\nstderr:\n{}", self.out, self.err);
        self
    }

    /// Expects this text on stderr.
    #[track_caller]
    pub(crate) fn stderr(self, text: &str) -> Finished {
        assert!(has(&self.err, text), "no {text:?} in stderr:\n{}\nstdout:\n{}", self.err, self.out);
        self
    }
}
