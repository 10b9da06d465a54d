//! How this program was invoked, so that a printed command can be copied and run.

use std::path::Path;

use crate::support::cargo_build::{CargoBuild, is_example, profile_folder};
use crate::support::prefix::prefix;
use crate::support::shell_word;
use crate::support::test_program::{CARGO, TestProgram, spelled};

/// Returns a command line of this program with these arguments: through `cargo run` if cargo started it,
/// since the binary is then not on the path.
pub fn command(arguments: &str) -> String {
    if let Some(program) = TestProgram::current() {
        return program.command(arguments);
    }
    let program = std::env::args_os().next().unwrap_or_else(|| "stormglass".into());
    // These arguments precede the subcommand, and make the program find the same stories.
    let prefix: String = prefix().iter().map(|word| shell_word(&word.to_string_lossy()) + " ").collect();
    let start = match std::env::var_os("CARGO") {
        Some(_) => through_cargo(Path::new(&program), CargoBuild::of_this_program()),
        None => without_cargo(Path::new(&program)),
    };
    format!("{start} {prefix}{arguments}")
}

fn name_of(program: &Path) -> String {
    program.file_stem().map_or_else(|| "stormglass".into(), |name| name.to_string_lossy().into_owned())
}

fn without_cargo(program: &Path) -> String {
    // A program that was started by a relative path, such as `./mine`, is probably not on the `PATH`.
    let is_relative = program.is_relative() && program.parent().is_some_and(|folder| folder != Path::new(""));
    if is_relative { spelled(program) } else { name_of(program) }
}

/// Returns the command that starts `program`: `cargo run` if that is known to start the same build, or else its path.
fn through_cargo(program: &Path, build: Option<CargoBuild>) -> String {
    // Use the path for a test, and for other profiles (as in `cargo demo`), where it is shorter than cargo's options.
    let is_usual = profile_folder(program).is_some_and(|it| it.ends_with("debug") || it.ends_with("release"));
    let Some(build) = build.filter(|_| is_usual) else { return spelled(program) };
    let target = if is_example(program) { format!(" --example {}", name_of(program)) } else { String::new() };
    format!("{CARGO} run{}{target} --", build.all_options())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_is_spelled_as_it_was_started() {
        for (path, expected) in
            [("/usr/bin/stormglass", "stormglass"), ("./mine", "./mine"), ("mine", "mine")]
        {
            assert_eq!(without_cargo(Path::new(path)), expected);
        }
        for (profile, options, file, expected) in [
            ("debug", "", "stormglass", "cargo run --"),
            ("release", " --release", "stormglass", "cargo run --release --"),
            ("release", " --release", "examples/mine", "cargo run --release --example mine --"),
            ("demo", " --profile demo", "stormglass", "target/demo/stormglass"),
            ("debug", "", "build/db/01/out/test-01", "target/debug/build/db/01/out/test-01"),
        ] {
            let build = CargoBuild { package: None, options: options.into(), folder: profile.into() };
            assert_eq!(through_cargo(Path::new(&format!("target/{profile}/{file}")), Some(build)), expected);
        }
        assert_eq!(through_cargo(Path::new("target/debug/mine"), None), "target/debug/mine");
    }
}
