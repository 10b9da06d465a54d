//! A package that was split into crates, one in each folder below it: `subcrates = true` in its settings.
//!
//! The subcrates are changed with the package, and have its `exclude` and `ignore`. Each counts as a module with the
//! name of its folder.

use crate::numbering::Crate;
use crate::request::Request;
use crate::workspace::{Workspace, cargo};

/// Leaves out the crates with nothing to change, and the subcrates that the chosen features do not build.
pub(crate) fn retain_built(
    crates: &mut Vec<Crate>,
    workspace: &Workspace,
    request: &Request,
) -> Result<(), String> {
    crates.retain(|of| of.files.iter().any(|file| !file.places.is_empty()));
    if crates.iter().all(|of| of.package.subcrate.is_none()) {
        return Ok(());
    }
    let edges =
        if request.kind == "example" || request.is_test { "--edges=normal,dev" } else { "--edges=normal" };
    let mut command = cargo();
    command.args(["tree", "--prefix=none", edges, "--package", &workspace.with_stories(request)?.name]);
    command.args(request.arguments.iter().filter(|argument| !argument.starts_with("--profile")));
    let output = command.current_dir(&request.folder).output();
    let output = output.map_err(|error| format!("cargo does not start: {error}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    }
    let tree = String::from_utf8_lossy(&output.stdout);
    let is_built = |name: &str| tree.lines().any(|line| line.split(' ').next() == Some(name));
    crates.retain(|of| of.package.subcrate.is_none() || is_built(&of.package.name));
    match crates.is_empty() {
        true => Err("with these features, the program has none of the code to change".to_owned()),
        false => Ok(()),
    }
}
