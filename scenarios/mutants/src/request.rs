//! The request of the command, and the response.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::compile::Built;
use crate::workspace::Workspace;
use crate::{compile, numbering, since, subcrates};

/// The request of `stormglass mutants`.
#[derive(Deserialize)]
pub(crate) struct Request {
    /// The folder in which cargo runs.
    pub(crate) folder: PathBuf,
    /// The program with the stories: `example`, `bin`, `test` or `lib`, and its name.
    pub(crate) kind: String,
    pub(crate) name: String,
    /// Whether the stories are its tests.
    #[serde(default)]
    pub(crate) is_test: bool,
    /// More arguments for `cargo build`.
    pub(crate) arguments: Vec<String>,
    /// The packages to change; none means those that their manifest names.
    pub(crate) packages: Vec<String>,
    /// The files and folders to change, as paths in the workspace; none means all.
    #[serde(default)]
    pub(crate) paths: Vec<PathBuf>,
    /// Only lines that differ from this commit.
    pub(crate) since: Option<String>,
}

/// The answer: one line of JSON on stdout.
#[derive(Serialize)]
struct Answer {
    /// The program that was built.
    program: PathBuf,
    /// The file that describes its mutants.
    catalogue: PathBuf,
}

/// The content of the catalogue.
#[derive(Serialize)]
struct Catalogue {
    format: u32,
    mutants: Vec<numbering::Mutant>,
    /// The number of changes that do not compile.
    uncompilable: usize,
    /// The number of mutants outside of the requested lines.
    unchanged: usize,
}

/// Builds the program, and prints the answer.
pub(crate) fn answer(request: &str) -> Result<(), String> {
    let request: Request =
        serde_json::from_str(request).map_err(|error| format!("invalid request: {error}"))?;
    let workspace = Workspace::read(&request.folder)?;
    let changed =
        request.since.as_ref().map(|commit| since::changed_lines(workspace.root(), commit)).transpose()?;
    let mut crates = numbering::read(&workspace, &workspace.chosen(&request)?)?;
    numbering::restrict(&mut crates, &request.paths)?;
    subcrates::retain_built(&mut crates, &workspace, &request)?;
    let Built { program, dropped, sources } = compile::program(&request, &workspace, &crates)?;

    // A module can be left out of the build: `#[cfg(feature = "…")]`.
    crates.iter_mut().for_each(|of| of.files.retain(|file| sources.contains(&file.name)));
    let mut mutants: Vec<_> = crates.iter().flat_map(numbering::Crate::mutants).collect();
    let all = mutants.len();
    mutants.retain(|mutant| !dropped.contains(&mutant.number));
    let compiled = mutants.len();
    if let Some(changed) = &changed {
        mutants.retain(|mutant| changed.contain(&mutant.file, mutant.line, mutant.removed.len()));
    }
    let unchanged = compiled - mutants.len();
    let catalogue = workspace.output().join("catalogue.json");
    let content = Catalogue { format: 1, mutants, uncompilable: all - compiled, unchanged };
    let text = serde_json::to_vec(&content).map_err(|error| error.to_string())?;
    std::fs::write(&catalogue, text).map_err(|error| format!("{}: {error}", catalogue.display()))?;
    let answer = serde_json::to_string(&Answer { program, catalogue }).map_err(|error| error.to_string())?;
    println!("{answer}");
    Ok(())
}
