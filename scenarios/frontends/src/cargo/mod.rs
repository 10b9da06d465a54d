//! `stormglass cargo`: runs cargo, with a preemption point at each atomic operation of the crates that it builds.

mod rustc;

pub(super) use rustc::Rustc;

use std::env;
use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;
use serde::Deserialize;
use stormglass_harness::internal::{CommandError, CommandResult, os};

/// The environment variable that gives the rustc wrapper the path of this program.
const PROGRAM: &str = "STORMGLASS_POINTS_PROGRAM";
/// The environment variable that gives the rustc wrapper the build folder.
const FOLDER: &str = "STORMGLASS_POINTS_FOLDER";
/// The environment variable that holds the user's own rustc wrapper.
const WRAPPER: &str = "STORMGLASS_POINTS_WRAPPER";

#[derive(Args)]
pub(crate) struct Cargo {
    /// The arguments of cargo, such as `test`, `build --release` or `nextest run`
    #[arg(value_name = "ARGS", required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl Cargo {
    pub(crate) fn execute(self) -> CommandResult {
        if !cfg!(target_os = "linux") {
            return Err(CommandError::usage(os::needs_linux("`stormglass cargo`").to_string()));
        }
        if !self.values_of("--target-dir").is_empty() {
            return Err(CommandError::usage(
                "--target-dir would mix builds with and without preemption points. Set CARGO_TARGET_DIR: \
                 the build is in its subfolder `preempt`",
            ));
        }
        let folder = match env::var_os(FOLDER) {
            // A program that this command has started calls it again.
            Some(outer) if env::var_os("CARGO_TARGET_DIR").as_ref() == Some(&outer) => PathBuf::from(outer),
            _ => self.target_folder()?.join("preempt"),
        };
        fs::create_dir_all(&folder)?;
        rustc::check(self.tool("RUSTC", "rustc"), &folder)?;
        let runtime = rustc::runtime(self.tool("RUSTC", "rustc"), &folder, None)?;

        let mut cargo = self.tool("CARGO", "cargo");
        if env::var_os(FOLDER).is_none() {
            cargo.env(WRAPPER, env::var_os("RUSTC_WRAPPER").unwrap_or_default());
        }
        cargo.env("RUSTC_WRAPPER", write_wrapper(&folder)?).env(PROGRAM, env::current_exe()?);
        for name in [FOLDER, "CARGO_TARGET_DIR", "CARGO_BUILD_BUILD_DIR"] {
            cargo.env(name, &folder);
        }
        link_doctests(&mut cargo, &runtime);
        let error = os::exec(cargo.args(&self.arguments[usize::from(self.toolchain().is_some())..]));
        Err(CommandError::usage(format!("cargo does not start: {error}")))
    }

    /// Returns the toolchain that the first argument selects, as in `+nightly`.
    fn toolchain(&self) -> Option<&str> {
        self.arguments.first()?.to_str()?.strip_prefix('+')
    }

    /// Returns a command that runs the Rust tool `name`. Unless a toolchain is selected, the
    /// environment variable `variable` overrides the tool's path.
    fn tool(&self, variable: &str, name: &str) -> Command {
        let named = env::var_os(variable).filter(|_| self.toolchain().is_none());
        let mut command = Command::new(named.unwrap_or_else(|| name.into()));
        command.envs(self.toolchain().map(|toolchain| ("RUSTUP_TOOLCHAIN", toolchain)));
        command
    }

    /// Returns the values of an option of cargo.
    fn values_of(&self, option: &str) -> Vec<OsString> {
        let end = self.arguments.iter().position(|word| word == "--").unwrap_or(self.arguments.len());
        values_of(&self.arguments[..end], option)
    }

    fn target_folder(&self) -> Result<PathBuf, CommandError> {
        #[derive(Deserialize)]
        struct Metadata {
            target_directory: PathBuf,
        }
        let mut cargo = self.tool("CARGO", "cargo");
        cargo.args(["metadata", "--no-deps", "--format-version", "1"]).stderr(Stdio::piped());
        for option in ["--manifest-path", "--config"] {
            for value in self.values_of(option) {
                cargo.arg(option).arg(value);
            }
        }
        let output =
            cargo.output().map_err(|error| CommandError::usage(format!("cargo does not start: {error}")))?;
        if !output.status.success() {
            return Err(CommandError::usage(String::from_utf8_lossy(&output.stderr).trim()));
        }
        Ok(serde_json::from_slice::<Metadata>(&output.stdout)?.target_directory)
    }
}

/// Returns the values of an option, given as `OPTION VALUE` or `OPTION=VALUE`.
fn values_of(arguments: &[OsString], option: &str) -> Vec<OsString> {
    let value = |(index, word): (usize, &OsString)| match word.to_str()?.strip_prefix(option)? {
        "" => arguments.get(index + 1).cloned(),
        rest => rest.strip_prefix('=').map(OsString::from),
    };
    arguments.iter().enumerate().filter_map(value).collect()
}

/// Writes the script that cargo calls in place of rustc. Cargo asks it for its version again when its name changes.
fn write_wrapper(folder: &Path) -> io::Result<PathBuf> {
    let path = folder.join(format!("rustc-{}", rustc::version()));
    if !path.exists() {
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        writeln!(file, "#!/bin/sh\nexec \"${PROGRAM}\" rustc -- \"$@\"")?;
        os::set_mode(file.path(), 0o755)?;
        file.into_temp_path().persist(&path)?;
    }
    Ok(path)
}

/// Adds the runtime to the flags of rustdoc, which links the examples in documentation without the wrapper.
fn link_doctests(cargo: &mut Command, runtime: &Path) {
    const ENCODED: &str = "CARGO_ENCODED_RUSTDOCFLAGS";
    let flag = format!("-Clink-arg={}", runtime.display());
    let plain =
        || env::var("RUSTDOCFLAGS").map(|flags| flags.split_whitespace().collect::<Vec<_>>().join("\x1f"));
    // Prefer `CARGO_BUILD_RUSTDOCFLAGS`, which keeps the flags in cargo's configuration. Use the
    // encoded variable only if the user already overrides those flags, or `flag` has whitespace.
    match env::var(ENCODED).or_else(|_| plain()) {
        Ok(flags) if flags.contains(&flag) => cargo,
        Ok(flags) if flags.is_empty() => cargo.env(ENCODED, flag),
        Ok(flags) => cargo.env(ENCODED, format!("{flags}\x1f{flag}")),
        Err(_) if flag.contains(char::is_whitespace) => cargo.env(ENCODED, flag),
        Err(_) => {
            let own = env::var("CARGO_BUILD_RUSTDOCFLAGS").unwrap_or_default().replace(&flag, "");
            cargo.env("CARGO_BUILD_RUSTDOCFLAGS", format!("{own} {flag}"))
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_found_in_both_spellings_but_not_those_of_the_program() {
        let words = ["run", "--config", "a", "--config=b", "--configure", "c", "--", "--config", "d"];
        let cargo = Cargo { arguments: words.map(OsString::from).into() };
        assert_eq!(cargo.values_of("--config"), ["a", "b"]);
    }
}
