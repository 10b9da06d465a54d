//! The files that the rules read.

use std::fs;
use std::io;
use std::path::Path;

/// Folders with generated files.
const SKIPPED: [&str; 6] = [".git", "target", "findings", "corpus", "artifacts", "coverage"];

/// Larger files, in bytes, are skipped: they hold recorded data.
const LARGE: u64 = 1 << 20;

/// A text file.
pub(super) struct File {
    /// Relative to the workspace, with `/` between its parts.
    pub(super) path: String,
    pub(super) text: String,
}

/// All text files, by path.
pub(super) struct Tree {
    files: Vec<File>,
    /// The paths of binary and large files, whose content is not read.
    others: Vec<String>,
}

impl Tree {
    /// Reads every UTF-8 file in the folder and its subfolders.
    pub(super) fn read(root: &Path) -> io::Result<Self> {
        let mut tree = Self { files: Vec::new(), others: Vec::new() };
        read_folder(root, "", &mut tree)?;
        tree.files.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(tree)
    }

    #[cfg(test)]
    pub(super) fn of(files: &[(&str, &str)]) -> Self {
        let file = |&(path, text): &(&str, &str)| File { path: path.to_owned(), text: text.to_owned() };
        Self { files: files.iter().map(file).collect(), others: Vec::new() }
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &File> {
        self.files.iter()
    }

    /// Returns whether a file of any kind, or a folder, has this path.
    pub(super) fn contains(&self, path: &str) -> bool {
        let mut paths = self.files().map(|file| &file.path).chain(&self.others);
        paths.any(|known| Path::new(known).starts_with(path))
    }

    /// Returns whether the path of any file or folder in the tree ends with `path`.
    pub(super) fn contains_anywhere(&self, path: &str) -> bool {
        let mut paths = self.files().map(|file| &file.path).chain(&self.others);
        paths.any(|known| Path::new(known).ancestors().any(|it| it.ends_with(path)))
    }

    /// Returns the Rust files.
    pub(super) fn rust(&self) -> impl Iterator<Item = &File> {
        self.files().filter(|file| file.path.ends_with(".rs"))
    }
}

fn read_folder(folder: &Path, prefix: &str, tree: &mut Tree) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        if SKIPPED.contains(&name.as_str()) {
            continue;
        }
        let path = format!("{prefix}{name}");
        let kind = entry.file_type()?;
        if kind.is_dir() {
            read_folder(&entry.path(), &format!("{path}/"), tree)?;
        } else if kind.is_file()
            && entry.metadata()?.len() <= LARGE
            && let Ok(text) = String::from_utf8(fs::read(entry.path())?)
        {
            tree.files.push(File { path, text });
        } else {
            tree.others.push(path);
        }
    }
    Ok(())
}

impl File {
    pub(super) fn lines(&self) -> usize {
        self.text.lines().count()
    }

    /// Returns the file name without its extension: `tree` of `tidy/tree.rs`.
    pub(super) fn stem(&self) -> &str {
        let name = self.path.rsplit_once('/').map_or(self.path.as_str(), |(_, name)| name);
        name.split_once('.').map_or(name, |(stem, _)| stem)
    }

    /// Returns the system that the file belongs to, and its path in that system's folder.
    pub(super) fn in_system(&self) -> Option<(&str, &str)> {
        let (system, rest) = self.path.strip_prefix("systems/")?.split_once('/')?;
        Some((system, rest.strip_prefix("src/")?))
    }

    /// Returns whether the file is one of these parts of its system, or in a folder of that name.
    pub(super) fn is_part_of_system(&self, parts: &[&str]) -> bool {
        let Some((_, rest)) = self.in_system() else { return false };
        let part =
            rest.split_once('/').map_or_else(|| rest.strip_suffix(".rs").unwrap_or(rest), |(part, _)| part);
        parts.contains(&part)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_belongs_to_a_system() {
        let tree =
            Tree::of(&[("systems/raft/src/protocol/election.rs", ""), ("systems/raft/src/spec.rs", "")]);
        let files: Vec<_> = tree.files().collect();
        assert_eq!((files[0].stem(), files[1].stem()), ("election", "spec"));
        assert_eq!(files[0].in_system(), Some(("raft", "protocol/election.rs")));
        assert!(
            files[0].is_part_of_system(&["protocol"]) && !files[0].is_part_of_system(&["spec", "election"])
        );
        assert!(files[1].is_part_of_system(&["spec"]));
    }

    #[test]
    fn generated_files_are_skipped() {
        let tree = Tree::read(crate::root()).unwrap();
        let paths: Vec<_> = tree.files().map(|file| file.path.as_str()).collect();
        assert!(paths.is_sorted() && paths.contains(&"xtask/src/tidy/tree.rs") && paths.contains(&".ci/run"));
        assert!(!paths.iter().any(|path| path.starts_with("target/") || path.starts_with(".git/")));
    }
}
