//! The packages of the workspace, and which depends on which.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::root;

/// The beginning of the name of every crate of stories.
pub(crate) const STORIES: &str = "stormglass-stories-";

/// The answer of `cargo metadata`.
#[derive(Deserialize)]
pub(crate) struct Workspace {
    pub(crate) packages: Vec<Package>,
    pub(crate) target_directory: PathBuf,
}

#[derive(Deserialize)]
pub(crate) struct Package {
    pub(crate) name: String,
    pub(crate) manifest_path: PathBuf,
    /// The registries to which it may go. `None` allows any.
    publish: Option<Vec<String>>,
    description: Option<String>,
    documentation: Option<String>,
    readme: Option<String>,
    keywords: Vec<String>,
    categories: Vec<String>,
    dependencies: Vec<Dependency>,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
    test: bool,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
}

impl Package {
    /// Returns its folder, relative to the workspace.
    pub(crate) fn folder(&self) -> &Path {
        let folder = self.manifest_path.parent().unwrap_or(&self.manifest_path);
        folder.strip_prefix(root()).unwrap_or(folder)
    }

    pub(crate) fn is_published(&self) -> bool {
        self.publish.is_none()
    }

    /// Returns a field that the registry shows, and that its manifest lacks.
    pub(crate) fn missing_metadata(&self) -> Option<&'static str> {
        let fields = [
            ("description", self.description.is_some()),
            ("documentation", self.documentation.is_some()),
            ("readme", self.readme.is_some()),
            ("keywords", !self.keywords.is_empty()),
            ("categories", !self.categories.is_empty()),
        ];
        fields.into_iter().find_map(|(name, is_set)| (!is_set).then_some(name))
    }

    /// Returns whether this package belongs to the built-in systems or their stories, and not to
    /// the framework.
    pub(crate) fn is_built_in(&self) -> bool {
        ["systems", "scenarios/builtin", "scenarios/external/search"]
            .iter()
            .any(|top| self.folder().starts_with(top))
    }

    /// Returns whether `cargo test` builds any test target for this package.
    pub(crate) fn has_tests(&self) -> bool {
        self.targets.iter().any(|target| target.test)
    }

    /// Returns the names of the package's targets that `cargo test` runs. `kind` is a target kind, such as `test` or `bin`.
    pub(crate) fn tested(&self, kind: &str) -> impl Iterator<Item = &str> {
        let targets = self.targets.iter().filter(move |target| target.test && target.kind == [kind]);
        targets.map(|target| target.name.as_str())
    }

    fn depends_on(&self, name: &str) -> bool {
        self.dependencies.iter().any(|dependency| dependency.name == name)
    }
}

impl Workspace {
    pub(crate) fn read() -> Result<Workspace, String> {
        let mut command = Command::new(env!("CARGO"));
        command.args(["metadata", "--format-version=1", "--no-deps"]).current_dir(root());
        let output = command.output().map_err(|error| format!("cargo does not start: {error}"))?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        serde_json::from_slice(&output.stdout).map_err(|error| format!("cargo metadata: {error}"))
    }

    /// Returns the package that a file belongs to. The path is relative to the workspace.
    pub(crate) fn owner(&self, file: &Path) -> Option<&Package> {
        let around = self.packages.iter().filter(|package| file.starts_with(package.folder()));
        around.max_by_key(|package| package.folder().components().count())
    }

    /// Returns these packages and all that depend on them, directly or not.
    pub(crate) fn with_dependents(&self, names: BTreeSet<String>) -> BTreeSet<String> {
        self.closure(names, |known, other| other.depends_on(&known.name))
    }

    /// Returns these packages and all of the workspace on which they depend, directly or not.
    pub(crate) fn with_dependencies(&self, names: BTreeSet<String>) -> BTreeSet<String> {
        self.closure(names, |known, other| known.depends_on(&other.name))
    }

    fn closure(
        &self,
        mut names: BTreeSet<String>,
        leads: fn(&Package, &Package) -> bool,
    ) -> BTreeSet<String> {
        let mut open: Vec<&Package> =
            self.packages.iter().filter(|package| names.contains(&package.name)).collect();
        while let Some(known) = open.pop() {
            let next = self.packages.iter().filter(|other| leads(known, other));
            open.extend(next.filter(|other| names.insert(other.name.clone())));
        }
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every edge here makes a change of one system rebuild another.
    #[test]
    fn a_system_builds_only_those_that_it_runs_on() {
        let workspace = Workspace::read().unwrap();
        let systems = || workspace.packages.iter().filter_map(|package| package.name.strip_prefix(STORIES));
        let mut edges = Vec::new();
        for system in systems() {
            let built = workspace.with_dependencies([format!("stormglass-{system}")].into());
            let others =
                systems().filter(|other| *other != system && built.contains(&format!("stormglass-{other}")));
            edges.extend(others.map(|other| format!("{system} on {other}")));
        }
        edges.sort();
        let expected = "chardonnay on paxos, dynamodb on raft, farm on paxos, grove on paxos, kvraft on raft, \
                        quorum on kv, shardkv on kv, shardkv on raft, spanner on paxos";
        assert_eq!(edges.join(", "), expected);
    }
}
