//! Checks how much machine code the framework's libraries compile to.
//!
//! Code size is a proxy for build time that does not depend on the host's load. The check reuses
//! the libraries that were already built for the tests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use serde::{Deserialize, Serialize};

use crate::program::{self, stdout};
use crate::root;
use crate::workspace::Workspace;

const RECORD: &str = "xtask/code-size.json";

const UPDATE: &str = "UPDATE_GOLDENFILES=1 cargo xtask ci size";

/// A library may exceed its recorded size by this percentage plus [`SLACK_KB`].
const SLACK_PERCENT: u64 = 5;
const SLACK_KB: u64 = 100;

#[derive(Serialize, Deserialize)]
struct Sizes {
    /// The version and target of the compiler. Sizes from different compilers are not comparable.
    compiler: String,
    kilobytes: BTreeMap<String, u64>,
}

/// The line of `cargo --message-format json` that describes a built target.
#[derive(Deserialize)]
struct Artifact {
    manifest_path: PathBuf,
    filenames: Vec<PathBuf>,
}

/// Compares the code size of each library listed in cargo's JSON `messages` with its recorded size.
pub(super) fn check(messages: &str, skipped: &mut Vec<String>) -> Result<(), String> {
    let path = root().join(RECORD);
    let compiler = compiler()?;
    if env::var_os("UPDATE_GOLDENFILES").is_some() {
        let text = serde_json::to_string_pretty(&Sizes { compiler, kilobytes: measure(messages)? });
        return program::write(&path, &(text.map_err(|error| error.to_string())? + "\n"));
    }
    let text = fs::read_to_string(path).map_err(|error| format!("{RECORD}: {error}"))?;
    let recorded: Sizes = serde_json::from_str(&text).map_err(|error| format!("{RECORD}: {error}"))?;
    if recorded.compiler != compiler {
        skipped.push(format!("the size of the code, since it was recorded with Rust {}", recorded.compiler));
        return Ok(());
    }
    compare(&measure(messages)?, &recorded.kilobytes)
}

fn compare(measured: &BTreeMap<String, u64>, recorded: &BTreeMap<String, u64>) -> Result<(), String> {
    let mut problems = Vec::new();
    for (name, size) in measured {
        let limit = recorded.get(name).unwrap_or(&0) * (100 + SLACK_PERCENT) / 100 + SLACK_KB;
        println!("  {name:<22}{size:>7} kB of at most {limit}");
        if *size > limit {
            problems.push(format!("{name} has {size} kB of machine code, but its limit is {limit} kB."));
        }
    }
    let missing = recorded.keys().filter(|name| !measured.contains_key(*name));
    problems.extend(missing.map(|name| format!("{name} is listed in {RECORD}, but was not built.")));
    if problems.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{}\nLook for generic code that is compiled for many types. If the change is intended, run: {UPDATE}",
        problems.join("\n")
    ))
}

fn measure(messages: &str) -> Result<BTreeMap<String, u64>, String> {
    let workspace = Workspace::read()?;
    let mut kilobytes = BTreeMap::new();
    for artifact in messages.lines().filter_map(|line| serde_json::from_str::<Artifact>(line).ok()) {
        let package =
            workspace.packages.iter().find(|package| package.manifest_path == artifact.manifest_path);
        let library = artifact.filenames.iter().find(|file| file.extension() == Some("rlib".as_ref()));
        if let (Some(package), Some(library)) = (package.filter(|package| !package.is_built_in()), library) {
            kilobytes.insert(package.name.clone(), code_bytes(library)? / 1000);
        }
    }
    Ok(kilobytes)
}

/// Sums the code sections of an archive or program with `size`, which is installed with the linker.
fn code_bytes(file: &Path) -> Result<u64, String> {
    let sections = stdout(Command::new("size").arg("-A").arg(file))?;
    let code = sections.lines().filter(|line| line.starts_with(".text"));
    Ok(code.filter_map(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok()).sum())
}

fn compiler() -> Result<String, String> {
    let text = stdout(Command::new("rustc").arg("-vV").current_dir(root()))?;
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    Ok(format!("{} for {}", field("release: "), field("host: ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_beyond_the_slack_and_unmeasured_libraries_fail() {
        let sim = |size| BTreeMap::from([("sim".to_owned(), size)]);
        assert_eq!(compare(&sim(2200), &sim(2000)), Ok(()));
        assert!(compare(&sim(2201), &sim(2000)).unwrap_err().contains("its limit is 2200 kB"));
        assert!(compare(&sim(2000), &BTreeMap::new()).is_err());
        assert!(compare(&BTreeMap::new(), &sim(2000)).unwrap_err().contains("was not built"));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn only_the_libraries_of_the_framework_are_measured() {
        let folder = tempfile::tempdir().unwrap();
        let library = folder.path().join("a.rlib");
        let source = folder.path().join("a.rs");
        fs::write(&source, r#"std::arch::global_asm!(".text", ".zero 7000", ".data", ".zero 9000");"#)
            .unwrap();
        stdout(Command::new("rustc").args(["--crate-type=rlib", "-o"]).args([&library, &source])).unwrap();
        let messages = ["sim", "systems/raft", "elsewhere"].map(|package| {
            let manifest = root().join(package).join("Cargo.toml");
            serde_json::json!({ "manifest_path": manifest, "filenames": [library] }).to_string()
        });
        assert_eq!(measure(&messages.join("\n")), Ok([("stormglass-sim".to_owned(), 7)].into()));
    }
}
