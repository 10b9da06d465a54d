//! A package that was split into crates, one in each folder below it: `subcrates = true` in its settings.
//!
//! The subcrates are changed with the package, and have its `exclude` and `ignore`. Each counts as a module with the
//! name of its folder, so the patterns and paths from before the split keep their meaning.

use std::path::{Path, PathBuf};

use crate::numbering::Crate;
use crate::request::Request;
use crate::workspace::{Workspace, cargo};

/// Translates a released path of the form `systems/src/NAME` to the current place of that code: the
/// subcrate `systems/NAME/src`, or the module `NAME` of any subcrate. Other paths are unchanged.
pub(crate) fn moved(crates: &[Crate], path: &Path) -> Vec<PathBuf> {
    let has_places = |path: &PathBuf| {
        let mut files = crates.iter().flat_map(|of| &of.files);
        files.any(|file| !file.places.is_empty() && Path::new(&file.name).starts_with(path))
    };
    let mut as_crate = Vec::new();
    let mut as_module = vec![path.to_owned()];
    for folder in crates.iter().filter_map(|of| of.package.subcrate.as_ref()) {
        let Ok(inner) = path.strip_prefix(folder.with_file_name("src")) else { continue };
        as_module.push(folder.join("src").join(inner));
        if let Ok(inner) = inner.strip_prefix(folder.file_name().unwrap_or_default()) {
            let inner = if inner == Path::new("mod.rs") { Path::new("lib.rs") } else { inner };
            as_crate.push(folder.join("src").join(inner));
        }
    }
    let mut found = if as_crate.is_empty() { as_module } else { as_crate };
    found.retain(has_places);
    if found.is_empty() { vec![path.to_owned()] } else { found }
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::numbering::Source;
    use crate::numbering::tests::source;
    use crate::workspace::Package;

    #[test]
    fn a_path_from_before_the_split_names_the_same_code() {
        let subcrate = |folder: &str, files: &[&str]| {
            let package = r#"{"name": "", "manifest_path": "", "targets": []}"#;
            let mut package: Package = serde_json::from_str(package).unwrap();
            package.subcrate = Some(folder.into());
            let file = |name| Source { name: format!("{folder}/src/{name}"), ..source("fn f() { g(); }") };
            Crate { package, files: files.iter().map(file).collect() }
        };
        let crates = [subcrate("all/base", &["rsm/mod.rs", "raft/a.rs"]), subcrate("all/raft", &["lib.rs"])];
        let check = |path: &str, expected: &[&str]| {
            assert_eq!(moved(&crates, Path::new(path)), expected.iter().map(Path::new).collect::<Vec<_>>());
        };
        check("all/src/raft", &["all/raft/src"]);
        check("all/src/raft/mod.rs", &["all/raft/src/lib.rs"]);
        check("all/src/rsm", &["all/base/src/rsm"]);
        check("all/src", &["all/base/src", "all/raft/src"]);
        check("all/raft", &["all/raft"]);
        check("all/src/gone", &["all/src/gone"]);
    }
}
