//! What a change can affect.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use crate::root;
use crate::workspace::{STORIES, Workspace};

/// The packages and systems to check.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Scope {
    /// `None` for the whole workspace.
    pub(super) packages: Option<BTreeSet<String>>,
    /// The systems whose stories and servers are tested; `None` for all.
    pub(super) systems: Option<BTreeSet<String>>,
    /// Whether the tests in `scenarios/external/crates/services/` are affected.
    pub(super) services: bool,
}

impl Scope {
    pub(super) const ALL: Scope = Scope { packages: None, systems: None, services: true };

    /// Returns what the differences between a commit and the working tree can affect.
    pub(super) fn since(reference: &str) -> Result<Scope, String> {
        let changed =
            git(&["diff", "--name-only", "--no-renames", "-z", "--end-of-options", reference, "--"])?;
        let new = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
        let files: Vec<&str> = changed.split_terminator('\0').chain(new.split_terminator('\0')).collect();
        Ok(Scope::of(&Workspace::read()?, &files))
    }

    fn of(workspace: &Workspace, files: &[&str]) -> Scope {
        let mut changed = BTreeSet::new();
        let (mut guides, mut services) = (false, false);
        for file in files {
            match workspace.owner(Path::new(file)) {
                _ if file.starts_with("scenarios/external/crates/services/") => services = true,
                _ if file.starts_with("scenarios/external/crates/protocols/") => {
                    (guides, services) = (true, true)
                }
                // The tests of the commands use the examples and samples of `scenarios/`.
                Some(package) if package.name == "stormglass" && !file.starts_with("scenarios/src/") => {
                    changed.insert("stormglass-frontends".to_owned());
                }
                Some(package) => _ = changed.insert(package.name.clone()),
                None if file.starts_with("docs/") || file.ends_with(".md") => guides = true,
                None => return Scope::ALL,
            }
        }
        let mut packages = workspace.with_dependents(changed.clone());
        let mut systems: BTreeSet<String> =
            packages.iter().filter_map(|name| Some(name.strip_prefix(STORIES)?.to_owned())).collect();
        if guides {
            packages.insert("stormglass".to_owned());
        }
        if systems.is_empty() {
            // The tests of the command need some system.
            systems.insert("counter".to_owned());
        }
        services |= packages.contains("stormglass-frontends")
            || files.iter().any(|file| file.starts_with("docs/examples/"));
        Scope {
            packages: Some(packages),
            systems: (!changed.contains("stormglass")).then_some(systems),
            services,
        }
    }

    pub(super) fn has(&self, package: &str) -> bool {
        self.packages.as_ref().is_none_or(|packages| packages.contains(package))
    }

    /// Returns the arguments with which cargo selects the packages, or `None` if there are none.
    pub(super) fn selection(&self) -> Option<String> {
        let Some(packages) = &self.packages else { return Some("--workspace".to_owned()) };
        let named: Vec<String> = packages.iter().map(|name| format!("-p {name}")).collect();
        (!named.is_empty()).then(|| named.join(" "))
    }
}

fn git(arguments: &[&str]) -> Result<String, String> {
    let output = Command::new("git").args(arguments).current_dir(root()).output();
    let output = output.map_err(|error| format!("git does not start: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(format!("--since: {}", String::from_utf8_lossy(&output.stderr).trim())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(set: Option<&BTreeSet<String>>) -> String {
        set.map_or("all".to_owned(), |set| Vec::from_iter(set.clone()).join(" ").replace("stormglass-", ""))
    }

    #[test]
    fn a_change_affects_its_package_and_what_depends_on_it() {
        let workspace = Workspace::read().unwrap();
        let of = |file| Scope::of(&workspace, &[file]);
        let sundr = of("systems/sundr/src/server.rs");
        assert_eq!(names(sundr.packages.as_ref()), "stormglass stories-sundr sundr systems");
        assert_eq!((names(sundr.systems.as_ref()), sundr.services), ("sundr".to_owned(), false));
        assert_eq!(
            names(of("systems/raft/src/lib.rs").systems.as_ref()),
            "dynamodb kvraft paxos raft shardkv"
        );
        let sim = of("sim/src/lib.rs");
        assert!(sim.services && sim.has("stormglass-gfs") && !sim.has("stormglass-checker"));
        assert_eq!(names(of("scenarios/src/registry.rs").systems.as_ref()), "all");
        assert_eq!(names(of("docs/README.md").packages.as_ref()), "stormglass");
        assert_eq!(of("Cargo.lock"), Scope::ALL);
        assert_eq!(Scope::of(&workspace, &[]).selection(), None);
    }
}
