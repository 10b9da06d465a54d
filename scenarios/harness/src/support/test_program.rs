//! Lets a test binary act as the Stormglass command line for its own stories.
//!
//! Rust's test runner owns `main`, so the command is passed in an environment variable. The runner
//! is told to run one story test, which sees the variable and executes the command instead.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use super::cargo_build::CargoBuild;
use super::os::os_string;
use super::shell_word;
use crate::runner::CRATES_UNDER_TEST;

/// The environment variable that passes a Stormglass command's arguments to the test binary.
const VARIABLE: &str = "STORMGLASS_COMMAND";

const ARGUMENT_SEPARATOR: u8 = 0x1f;

/// The first argument of a test program that is to run a command.
pub(crate) const KEYWORD: &str = "stormglass";

/// [`KEYWORD`] as an option, which printed commands use. In a build without stories, the test runner would treat the
/// plain word as a filter and pass, whereas it rejects an unknown option.
pub(crate) const OPTION: &str = "--stormglass";

static CURRENT: OnceLock<&'static TestProgram> = OnceLock::new();

/// What the compiler knows about a test and its program.
#[derive(Debug)]
pub struct TestProgram {
    /// The test's path, beginning with the name of its crate.
    pub path: &'static str,
    /// Its file, within the workspace.
    pub file: &'static str,
    /// The name of its package.
    pub package: Option<&'static str>,
    /// The name of the binary target, if the test is one of its unit tests.
    pub binary: Option<&'static str>,
    /// Whether it is in the folder `tests`.
    pub is_integration: bool,
}

pub(crate) struct CargoTarget {
    pub(crate) kind: &'static str,
    pub(crate) name: &'static str,
}

impl TestProgram {
    /// Returns the test that has started workers or commands, if this is a test program.
    pub(crate) fn current() -> Option<&'static TestProgram> {
        CURRENT.get().copied()
    }

    /// Registers this test as the entry point for workers and commands, unless another test is registered already.
    pub(crate) fn adopt(&'static self) {
        CURRENT.get_or_init(|| {
            let own = [self.crate_name().to_owned(), self.package.unwrap_or_default().replace('-', "_")];
            let is_under_test = |name: &String| !name.is_empty() && !name.starts_with("stormglass_");
            _ = CRATES_UNDER_TEST.set(own.into_iter().filter(is_under_test).collect());
            self
        });
    }

    fn crate_name(&self) -> &'static str {
        self.path.split("::").next().unwrap_or(self.path)
    }

    /// Returns the name by which the test runner knows the test.
    pub(crate) fn test(&self) -> &'static str {
        self.path.split_once("::").map_or(self.path, |(_, test)| test)
    }

    pub(crate) fn target(&self) -> CargoTarget {
        let of_crate = self.crate_name();
        // The name of a crate has underscores where that of its file has hyphens.
        let of_file = self.file.split(['/', '\\', '.']).rfind(|part| part.replace('-', "_") == of_crate);
        match self.binary {
            _ if self.is_integration => CargoTarget { kind: "test", name: of_file.unwrap_or(of_crate) },
            Some(name) => CargoTarget { kind: "bin", name },
            None => CargoTarget { kind: "lib", name: of_crate },
        }
    }

    /// Returns the command line with which cargo runs a command of this program.
    pub(crate) fn command(&self, arguments: &str) -> String {
        // A wrong guess does no harm, since the command fails without its story.
        let build = CargoBuild::of_this_program().unwrap_or_else(|| CargoBuild {
            options: if cfg!(debug_assertions) { "" } else { " --release" }.to_owned(),
            ..CargoBuild::default()
        });
        format!("{} -- {OPTION} {arguments}", self.cargo_test_of(build))
    }

    fn cargo_test_of(&self, mut build: CargoBuild) -> String {
        // Cargo runs a test in its package's folder, but `file` is relative to the workspace. If the file is not found,
        // the package is not the workspace's root and needs `-p`.
        if !Path::new(self.file).exists() {
            build.package = self.package.map(str::to_owned);
        }
        let options = build.all_options();
        match self.target() {
            CargoTarget { kind: "lib", .. } => format!("{CARGO} test{options} --lib"),
            CargoTarget { kind, name } => format!("{CARGO} test{options} --{kind} {name}"),
        }
    }

    /// Sets up `command`, which starts this test binary, to run the Stormglass command with these arguments.
    pub(crate) fn pass(&self, command: &mut Command, arguments: &[OsString]) {
        let arguments = arguments.join(&os_string(&[ARGUMENT_SEPARATOR]));
        let only = [self.test(), "--exact", "--include-ignored", "--nocapture", "--test-threads=1"];
        command.args(only).env(VARIABLE, arguments);
    }
}

/// The cargo command that built this program. Suggested commands must use it too, because `stormglass cargo` inserts
/// preemption points, which change the run of a seed.
pub(crate) const CARGO: &str =
    if option_env!("STORMGLASS_POINTS_FOLDER").is_some() { "stormglass cargo" } else { "cargo" };

/// Returns the command line that runs one test of this program, or all of them.
///
/// The test runner passes if it finds no such test, so a guessed cargo command could pass by mistake. Without
/// `cargo_test`, the command that is known to build this program, the line therefore uses the program's path.
pub(crate) fn test_command(cargo_test: Option<String>, test: Option<&str>) -> String {
    let selection = test.map(|test| format!(" {test} --exact --include-ignored"));
    match cargo_test {
        Some(cargo) => cargo + &selection.map(|words| format!(" --{words}")).unwrap_or_default(),
        None => spelled(&std::env::current_exe().unwrap_or_default()) + &selection.unwrap_or_default(),
    }
}

/// Returns the path of a program as the first word of a command line.
pub(crate) fn spelled(program: &Path) -> String {
    let path = program.to_string_lossy();
    if cfg!(windows) { path.into_owned() } else { shell_word(&path) }
}

/// Passes Stormglass arguments to `command`, which starts a build of this program, be it a test binary or not.
pub(crate) fn pass_arguments(command: &mut Command, arguments: &[OsString]) {
    match TestProgram::current() {
        Some(program) => program.pass(command, arguments),
        None => _ = command.args(arguments),
    }
}

/// Returns the arguments of the command that this test program was started for.
pub(crate) fn passed() -> Option<Vec<OsString>> {
    let arguments = std::env::var_os(VARIABLE)?;
    Some(arguments.as_encoded_bytes().split(|byte| *byte == ARGUMENT_SEPARATOR).map(os_string).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_target_is_named_as_cargo_does() {
        let command = |path, file, binary, is_integration| {
            let program = TestProgram { path, file, package: Some("store"), binary, is_integration };
            program.cargo_test_of(CargoBuild::default())
        };
        assert_eq!(command("store::tests::x", "src/lib.rs", None, false), "cargo test --lib");
        assert_eq!(command("my_db::x", "src/lib.rs", Some("my-db"), false), "cargo test --bin my-db");
        let in_workspace = command("two_words::a::x", "store/tests/two-words/a.rs", None, true);
        assert_eq!(in_workspace, "cargo test -p store --test two-words");
        assert_eq!(command("two_words::x", r"store\tests\two-words.rs", None, true), in_workspace);
    }

    /// This program has no stories, like one that was built without their feature.
    #[test]
    fn a_printed_command_fails_in_a_program_without_stories() {
        let program =
            TestProgram { path: "a::b", file: "", package: None, binary: None, is_integration: false };
        let line = program.command("replay a/b:1");
        let arguments = line.split(' ').skip_while(|word| *word != "--").skip(1);
        let mut this = Command::new(std::env::current_exe().unwrap());
        assert!(!this.args(arguments).arg("--exact").output().unwrap().status.success(), "{line}");
    }

    #[test]
    fn a_test_of_an_unknown_build_is_run_without_cargo() {
        let known = test_command(Some("cargo test --lib".into()), Some("a::b"));
        assert_eq!(known, "cargo test --lib -- a::b --exact --include-ignored");
        let program = spelled(&std::env::current_exe().unwrap());
        assert_eq!(test_command(None, Some("a::b")), program + " a::b --exact --include-ignored");
    }
}
