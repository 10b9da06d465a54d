//! A rustc wrapper that compiles the mutated copy of a crate instead of the crate.
//!
//! Cargo starts this program in place of rustc (`RUSTC_WRAPPER`).

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

/// The environment variable with the [`Copied`] crates, as JSON.
pub(crate) const VARIABLE: &str = "STORMGLASS_MUTANTS_CRATES";

/// A crate with its copy.
#[derive(Serialize, Deserialize)]
pub(crate) struct Copied {
    /// The root file, `src/lib.rs`.
    pub(crate) source: PathBuf,
    /// The folder of the workspace.
    pub(crate) folder: PathBuf,
    /// The copy of that folder.
    pub(crate) copy: PathBuf,
}

/// Returns whether cargo has started this program in place of rustc.
pub(crate) fn is_wanted() -> bool {
    env::var_os(VARIABLE).is_some()
}

/// Executes rustc with cargo's arguments.
pub(crate) fn compile(arguments: &[OsString]) -> Result<(), String> {
    let crates = env::var(VARIABLE).map_err(|error| format!("{VARIABLE}: {error}"))?;
    let crates: Vec<Copied> =
        serde_json::from_str(&crates).map_err(|error| format!("{VARIABLE}: {error}"))?;
    let folder = env::current_dir().map_err(|error| error.to_string())?;
    let mut command = Command::new(&arguments[0]);
    command.args(replace(&arguments[1..], &crates, &folder));
    Err(format!("{} does not start: {}", arguments[0].display(), command.exec()))
}

/// Returns the arguments with the copy's root file in place of the crate's. Messages still name the original files.
fn replace(arguments: &[OsString], crates: &[Copied], folder: &Path) -> Vec<OsString> {
    let mut changed = arguments.to_vec();
    for argument in &mut changed {
        let Some(copied) = crates.iter().find(|copied| folder.join(&*argument) == copied.source) else {
            continue;
        };
        let Ok(inner) = copied.source.strip_prefix(&copied.folder) else { continue };
        // The same folder as cargo spells it.
        let shown =
            Path::new(&*argument).ancestors().nth(inner.components().count()).unwrap_or(Path::new(""));
        let mut remap = OsString::from("--remap-path-prefix=");
        remap.extend([copied.copy.as_os_str(), "=".as_ref(), shown.as_os_str()]);
        *argument = copied.copy.join(inner).into();
        changed.push(remap);
        // The crate may forbid unsafe code, which the switch needs, and warnings would be about the changes.
        if !arguments.iter().any(|argument| argument.to_string_lossy().starts_with("--cap-lints")) {
            changed.push("--cap-lints=allow".into());
        }
        return changed;
    }
    changed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_root_file_is_that_of_the_copy() {
        let copied =
            Copied { source: "/ws/kv/src/lib.rs".into(), folder: "/ws/kv".into(), copy: "/t/kv".into() };
        let replaced = |line: &str| {
            let arguments: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let copied = Copied {
                source: copied.source.clone(),
                folder: copied.folder.clone(),
                copy: copied.copy.clone(),
            };
            let changed = replace(&arguments, &[copied], Path::new("/ws"));
            changed.iter().map(|it| it.to_string_lossy()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            replaced("--crate-name kv kv/src/lib.rs --cap-lints warn"),
            "--crate-name kv /t/kv/src/lib.rs --cap-lints warn --remap-path-prefix=/t/kv=kv"
        );
        assert!(replaced("kv/src/lib.rs").ends_with("--cap-lints=allow"));
        assert_eq!(replaced("-vV"), "-vV");
        assert_eq!(replaced("other/src/lib.rs"), "other/src/lib.rs");
    }
}
