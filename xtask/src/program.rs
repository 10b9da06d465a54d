//! Programs of the workspace as the development commands use them: built, copied, called.

use std::env::consts::EXE_SUFFIX;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::bench::target_directory;
use crate::root;

/// Builds the command with the profile `release`.
pub(crate) fn build() -> Result<PathBuf, String> {
    build_with(&["--release"]).map(|()| target_directory().join(format!("release/stormglass{EXE_SUFFIX}")))
}

/// Builds the command with the profile `dev`.
pub(crate) fn build_debug() -> Result<PathBuf, String> {
    build_with(&[]).map(|()| target_directory().join("debug/stormglass"))
}

/// Returns the given program, or builds the command without built-in systems with the profile `work`.
pub(crate) fn small(given: Option<&Path>) -> Result<PathBuf, String> {
    match given {
        Some(path) => fs::canonicalize(path).map_err(|error| format!("{}: {error}", path.display())),
        None => build_with(&["--profile", "work", "--no-default-features", "--features", "containers"])
            .map(|()| target_directory().join("work/stormglass")),
    }
}

/// Builds the command with the profile `work`.
fn build_for_measurements() -> Result<PathBuf, String> {
    build_with(&["--profile", "work"])
        .map(|()| target_directory().join(format!("work/stormglass{EXE_SUFFIX}")))
}

/// Builds `scenarios/external/search` with the profile `work`.
pub(crate) fn search() -> Result<PathBuf, String> {
    crate::ci::Step::new("build --package stormglass-search --profile work").run()?;
    Ok(target_directory().join("work/stormglass-search"))
}

fn build_with(options: &[&str]) -> Result<(), String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--package", "stormglass", "--bin", "stormglass"]).args(options).current_dir(root());
    match cargo.status().is_ok_and(|status| status.success()) {
        true => Ok(()),
        false => Err("the command `stormglass` could not be built".to_owned()),
    }
}

/// Runs the program and returns the JSON that it prints, whatever its exit code.
pub(crate) fn json(program: &Path, arguments: &[&str]) -> Result<Value, String> {
    let output = Command::new(program)
        .args(arguments)
        .output()
        .map_err(|error| format!("{}: {error}", program.display()))?;
    serde_json::from_slice(&output.stdout).map_err(|error| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        format!("{} {}: {error}\n{stderr}", program.display(), arguments.join(" "))
    })
}

/// Runs a command that must succeed, and returns its output.
pub(crate) fn stdout(command: &mut Command) -> Result<String, String> {
    match command.output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(output) => Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr))),
        Err(error) => Err(format!("{command:?}: {error}")),
    }
}

/// Writes a file atomically.
pub(crate) fn write(path: &Path, text: &str) -> Result<(), String> {
    let part = path.with_extension("part");
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(&part, text))
        .and_then(|()| fs::rename(&part, path))
        .map_err(|error| format!("{}: {error}", path.display()))
}

/// Copies the given program, or one that it builds, into `folder`, so that a later build does not replace it during a
/// measurement. Returns the copy and a hash that identifies the build: of the committed sources, or else of the program.
pub(crate) fn copy(given: Option<&Path>, folder: &Path) -> Result<(PathBuf, String), String> {
    let built = given.map_or_else(build_for_measurements, |given| Ok(given.to_owned()))?;
    let failed = |error: std::io::Error| format!("{}: {error}", built.display());
    let sources = if given.is_none() { committed_sources() } else { None };
    let identity = match sources {
        Some(sources) => sources.into_bytes(),
        None => fs::read(&built).map_err(failed)?,
    };
    // FNV-1a.
    let hash = identity.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    let copy = std::path::absolute(folder.join("stormglass")).map_err(failed)?;
    // A running executable cannot be overwritten, but it can be replaced.
    _ = fs::remove_file(&copy);
    fs::create_dir_all(folder).and_then(|()| fs::copy(&built, &copy)).map_err(failed)?;
    Ok((copy, format!("{hash:016x}")))
}

/// Returns the git trees from which the command is built; `None` without git or with uncommitted changes in them.
fn committed_sources() -> Option<String> {
    const PATHS: [&str; 6] = ["Cargo.lock", "Cargo.toml", "checker/src", "scenarios", "sim/src", "systems"];
    let git = |arguments: &[&str]| {
        let output = Command::new("git").args(arguments).current_dir(root()).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let trees = PATHS.map(|path| format!("HEAD:{path}"));
    let revisions: Vec<&str> = ["rev-parse"].into_iter().chain(trees.iter().map(String::as_str)).collect();
    let uncommitted = git(&[&["status", "--porcelain", "--"], &PATHS[..]].concat())?;
    uncommitted.is_empty().then(|| git(&revisions)).flatten()
}
