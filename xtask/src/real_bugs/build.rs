//! Builds one version of a case.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::measure::Subject;
use super::{Case, folder};
use crate::bench::target_directory;
use crate::{program, root};

pub(super) fn run(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().display().to_string();
    let status = command.status().map_err(|error| format!("{name} does not start: {error}"))?;
    status.success().then_some(()).ok_or(format!("{name} has failed"))
}

/// Builds the command without the built-in systems.
pub(super) fn stormglass() -> Result<PathBuf, String> {
    let mut cargo = Command::new(env!("CARGO"));
    run(cargo.args(["build", "--package", "stormglass", "--no-default-features"]).current_dir(root()))?;
    Ok(target_directory().join("debug/stormglass"))
}

pub(super) fn subject(case: &Case, version: &str, stormglass: &Path) -> Result<Subject, String> {
    let name = format!("{}-{}", case.name, version.replace('.', "_"));
    let target = folder().join("target");
    let scratch = target.join("runs").join(&name);
    let package = target.join("cases").join(&name);
    write_package(case, version, &name, &package)?;
    let mut cargo = Command::new(stormglass);
    run(cargo.args(["cargo", "build", "--quiet"]).current_dir(package).env("CARGO_TARGET_DIR", &target))?;
    Ok(Subject { program: target.join("preempt/debug").join(name), scratch, server: None })
}

fn write_package(case: &Case, version: &str, name: &str, package: &Path) -> Result<(), String> {
    let options = case.options.as_ref().map(|options| format!(", {options}")).unwrap_or_default();
    let manifest = format!(
        r#"[package]
name = "{name}"
edition = "2024"

[workspace]

[[bin]]
name = "{name}"
path = "../../../workloads/{}"

[features]
default = [{}]
faults = []

[profile.dev]
debug = "line-tables-only"

[dependencies]
real-bugs = {{ path = "../../.." }}
{} = {{ version = "={version}"{options} }}
{}
"#,
        case.workload,
        if case.faults { r#""faults""# } else { "" },
        case.package,
        case.dependencies.join("\n"),
    );
    if fs::read_to_string(package.join("Cargo.toml")).is_ok_and(|old| old == manifest) {
        return Ok(());
    }
    // Many faulty versions are yanked, and cargo only takes those from a lock file.
    let lock =
        fs::read_to_string(folder().join("Cargo.lock")).map_err(|error| format!("Cargo.lock: {error}"))?;
    let source = lock.lines().find(|line| line.starts_with("source =")).unwrap_or_default();
    let locked = format!("\n[[package]]\nname = \"{}\"\nversion = \"{version}\"\n{source}\n", case.package);
    program::write(&package.join("Cargo.lock"), &(lock.clone() + &locked))?;
    program::write(&package.join("Cargo.toml"), &manifest)
}
