//! How this program was invoked, so that a printed command can be copied and run.

use std::path::Path;

use crate::support::cargo_build::CargoBuild;
use crate::support::prefix::prefix;
use crate::support::shell_word;
use crate::support::test_program::{CARGO, KEYWORD, TestProgram};

/// Returns a command line of this program with these arguments: through `cargo run` if cargo started it,
/// since the binary is then not on the path.
pub fn command(arguments: &str) -> String {
    // A test binary acts as the command line if its first argument is `KEYWORD`.
    if let Some(program) = TestProgram::current() {
        return format!("{} -- {KEYWORD} {arguments}", program.cargo_test());
    }
    let program = std::env::args_os().next().unwrap_or_else(|| "stormglass".into());
    let by_cargo = std::env::var_os("CARGO").is_some();
    // These arguments precede the subcommand, and make the program find the same stories.
    let prefix: String = prefix().iter().map(|word| shell_word(&word.to_string_lossy()) + " ").collect();
    let options = by_cargo.then(|| CargoBuild::of_this_program().all_options());
    spell(Path::new(&program), options.as_deref(), &(prefix + arguments))
}

/// Spells the command by the program's path, by its name, or as `cargo run`, whichever the user can copy. There are
/// `cargo_options` if cargo has started it.
fn spell(program: &Path, cargo_options: Option<&str>, arguments: &str) -> String {
    let name =
        program.file_stem().map_or_else(|| "stormglass".into(), |name| name.to_string_lossy().into_owned());
    let folder =
        |up: usize| program.ancestors().nth(up).and_then(Path::file_name).map(|name| name.to_string_lossy());
    let example = folder(1).as_deref() == Some("examples");
    let profile = folder(if example { 2 } else { 1 });
    // A program that was started by a relative path, such as `./mine`, is probably not on the `PATH`.
    let is_relative = program.is_relative() && program.parent().is_some_and(|folder| folder != Path::new(""));
    // With another profile, as in `cargo demo`, a plain `cargo run` would build everything again.
    let has_own_profile = !matches!(profile.as_deref(), Some("debug" | "release"));
    let needs_path = if cargo_options.is_some() { has_own_profile } else { is_relative };
    if needs_path {
        let path = program.to_string_lossy();
        let path = if cfg!(windows) { path.into_owned() } else { shell_word(&path) };
        return format!("{path} {arguments}");
    }
    let Some(options) = cargo_options else { return format!("{name} {arguments}") };
    let target = if example { format!("--example {name} ") } else { String::new() };
    format!("{CARGO} run{options} {target}-- {arguments}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_is_spelled_as_it_was_started() {
        let spelled = |path: &str, by_cargo: bool| {
            let options = if path.contains("release") { " --release" } else { "" };
            spell(Path::new(path), by_cargo.then_some(options), "replay x:1")
        };
        assert_eq!(spelled("/usr/bin/stormglass", false), "stormglass replay x:1");
        assert_eq!(spelled("./mine", false), "./mine replay x:1");
        assert_eq!(spelled("mine", false), "mine replay x:1");
        assert_eq!(spelled("target/release/stormglass", true), "cargo run --release -- replay x:1");
        assert_eq!(spelled("target/debug/stormglass", true), "cargo run -- replay x:1");
        assert_eq!(spelled("target/demo/stormglass", true), "target/demo/stormglass replay x:1");
        assert_eq!(spelled("/builds/demo/stormglass", true), "/builds/demo/stormglass replay x:1");
        assert_eq!(spelled("target/debug/examples/mine", true), "cargo run --example mine -- replay x:1");
        assert_eq!(
            spelled("target/release/examples/mine", true),
            "cargo run --release --example mine -- replay x:1"
        );
    }
}
