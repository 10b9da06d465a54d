//! `cargo xtask new-system NAME`: adds a built-in system, as a copy of `counter`.

use std::fs;
use std::io;
use std::path::Path;

use crate::root;

/// The system whose folders are copied.
const TEMPLATE: &str = "counter";

/// A system that depends on no other and that can be left out. Each line that names it is copied for the new one.
const MODEL: &str = "swim";

/// The files that list the systems.
const LISTS: [&str; 5] = [
    "Cargo.toml",
    "systems/Cargo.toml",
    "systems/src/lib.rs",
    "scenarios/Cargo.toml",
    "scenarios/src/registry.rs",
];

/// Add a built-in system: its two folders, as copies of `counter`, and its lines in the manifests and the registry
#[derive(clap::Args)]
pub(crate) struct NewSystem {
    /// Its name: lower-case letters and digits
    name: String,
}

impl NewSystem {
    pub(crate) fn run(&self) -> Result<(), String> {
        let name = &self.name;
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        if !name.starts_with(|c: char| c.is_ascii_lowercase()) || !name.chars().all(is_allowed) {
            return Err(format!("`{name}` is no name of a system: use lower-case letters and digits"));
        }
        let manifest = fs::read_to_string(root().join(LISTS[0])).map_err(|error| error.to_string())?;
        if root().join("systems").join(name).exists() || manifest.contains(&format!("\nstormglass-{name} ")) {
            return Err(format!("the name `{name}` is taken"));
        }
        add(name).map_err(|error| format!("{name} cannot be added: {error}"))?;
        println!(
            "added systems/{name} and scenarios/builtin/stories/{name}; `cargo xtask test {name}` tests them"
        );
        Ok(())
    }
}

fn add(name: &str) -> io::Result<()> {
    for parent in ["systems", "scenarios/builtin/stories"].map(|folder| root().join(folder)) {
        copy(&parent.join(TEMPLATE), &parent.join(name), name)?;
    }
    for list in LISTS.map(|file| root().join(file)) {
        fs::write(&list, with_lines_for(name, &fs::read_to_string(&list)?))?;
    }
    Ok(())
}

fn copy(from: &Path, to: &Path, name: &str) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        match entry.file_type()? {
            kind if kind.is_dir() => copy(&from, &to, name)?,
            #[cfg(unix)]
            kind if kind.is_symlink() => std::os::unix::fs::symlink(fs::read_link(from)?, to)?,
            _ => fs::write(to, fs::read_to_string(from)?.replace(TEMPLATE, name))?,
        }
    }
    Ok(())
}

/// Repeats each line that names [`MODEL`], with the new name.
fn with_lines_for(name: &str, text: &str) -> String {
    // A new system has no experiment yet.
    let (lists, experiments) = text.split_at(text.find("[[bench]]").unwrap_or(text.len()));
    let mut extended = String::new();
    for line in lists.split_inclusive('\n') {
        extended += line;
        if line.contains(MODEL) {
            extended += &line.replace(MODEL, name);
        }
    }
    extended + experiments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_list_gets_lines_for_the_new_system() {
        let added = LISTS.map(|list| {
            let text = fs::read_to_string(root().join(list)).unwrap();
            with_lines_for("pingpong", &text).lines().filter(|line| line.contains("pingpong")).count()
        });
        // Two dependencies and a profile; a feature, its place in the default and a dependency; a line of a macro.
        assert_eq!(added, [3, 3, 1, 3, 1]);
    }
}
