//! Gives gdb the recorded programs and libraries when the host's versions differ.
//!
//! A finding is saved with a *manifest*, which lists each query that its run made to the host, such as for a file's
//! content or a link's target, with the answer. The contents are kept in a store, under their hashes.

use std::path::{Path, PathBuf};
use std::{fs, io};

use stormglass_sim::inputs::{Answer, Kind};

use super::subject::InputSource;
use crate::run::inputs::Manifest;
use crate::support::{begins_with, os};

/// A flat folder with copies of the recorded ELF files, each under its hash and under its base name. Recorded
/// directories are ignored, so that a finding cannot cause a write outside of the folder.
pub(super) struct DebugFiles<'a> {
    manifest: &'a Manifest,
    pub(super) folder: PathBuf,
}

impl<'a> DebugFiles<'a> {
    /// Copies the files to a new folder within `parent`. Returns `None` if gdb can use the host's own files.
    pub(super) fn provide(source: &'a InputSource, parent: &Path) -> io::Result<Option<DebugFiles<'a>>> {
        let InputSource { recording: Some(manifest), changes, .. } = source else { return Ok(None) };
        let is_elf = |hash| begins_with(&manifest.path_of(hash), b"\x7fELF");
        let files: Vec<_> = manifest.contents().filter(|file| is_elf(file.hash)).collect();
        let differs_on_host =
            |path: PathBuf| changes.edited.contains(&path) || changes.missing.contains(&path);
        if !files.iter().any(|file| differs_on_host(file.query.path())) {
            return Ok(None);
        }
        let folder = std::path::absolute(parent.join("recorded"))?;
        fs::create_dir(&folder)?;
        for file in &files {
            fs::copy(manifest.path_of(file.hash), folder.join(file.hash))?;
        }
        // If a base name is taken already, linking fails, which is ignored.
        let add_name = |new: PathBuf, existing: &str| {
            if let (Some(new), Some(existing)) = (new.file_name(), Path::new(existing).file_name()) {
                _ = fs::hard_link(folder.join(existing), folder.join(new));
            }
        };
        for file in &files {
            add_name(file.query.path(), file.hash);
        }
        // Add the names of symbolic links, such as `libz.so.1`. The answer to `readlink` or `realpath` is the target.
        for (query, answer) in &manifest.answers {
            if let (Kind::Link | Kind::Canonical, Answer::Text(target)) = (query.kind, answer) {
                add_name(query.path(), target);
            }
        }
        Ok(Some(DebugFiles { manifest, folder }))
    }

    /// Makes gdb load the recorded version of a core file's program.
    ///
    /// Next to `NAME.core`, the simulator (`sim/src/linux/traced/cores.rs`) creates `link`, called `NAME.program`. It
    /// points to the program on the host or, if the host lacks that, to a copy `NAME.elf`, which is then redundant.
    pub(super) fn relink_program(&self, link: &Path) -> io::Result<()> {
        let host_path = fs::read_link(link)?;
        let simulator_copy = link.with_extension("elf");
        let copied_content = fs::read(&simulator_copy).ok();
        let program = self.manifest.contents().find(|file| match &copied_content {
            Some(content) => fs::read(self.folder.join(file.hash)).is_ok_and(|recorded| recorded == *content),
            None => file.query.path() == host_path,
        });
        let Some(program) = program else { return Ok(()) };
        if copied_content.is_some() {
            fs::remove_file(simulator_copy)?;
        }
        fs::remove_file(link)?;
        os::symlink(&self.folder.join(program.hash), link)
    }

    /// Returns the arguments that make gdb look for libraries in this folder.
    pub(super) fn gdb_arguments(&self) -> Vec<String> {
        let set = |name| ["-iex".to_owned(), format!("set {name} {}", self.folder.display())];
        ["sysroot", "solib-search-path"].map(set).concat()
    }
}
