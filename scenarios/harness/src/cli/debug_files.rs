//! Gives gdb the recorded programs and libraries when the host's versions differ.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use stormglass_sim::inputs::{Answer, Kind};

use super::subject::InputSource;
use crate::run::inputs::Manifest;
use crate::support::os;

/// A flat folder with copies of the recorded ELF files, each under its hash and under its base name. Recorded
/// directories are ignored, so that a finding cannot cause a write outside of the folder.
pub(super) struct DebugFiles<'a> {
    manifest: &'a Manifest,
    pub(super) folder: PathBuf,
}

fn is_elf(path: &Path) -> bool {
    let mut start = [0; 4];
    File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == *b"\x7fELF"
}

impl<'a> DebugFiles<'a> {
    /// Copies the files to a new folder within `parent`. Returns `None` if gdb can use the host's own files.
    pub(super) fn provide(source: &'a InputSource, parent: &Path) -> io::Result<Option<DebugFiles<'a>>> {
        let InputSource { manifest: Some(manifest), changes, .. } = source else { return Ok(None) };
        let files = Vec::from_iter(manifest.contents().filter(|it| is_elf(&manifest.store.path(it.hash))));
        let differs = |path: PathBuf| changes.edited.contains(&path) || changes.missing.contains(&path);
        if !files.iter().any(|file| differs(file.query.path())) {
            return Ok(None);
        }
        let folder = std::path::absolute(parent.join("recorded"))?;
        fs::create_dir(&folder)?;
        for file in &files {
            fs::copy(manifest.store.path(file.hash), folder.join(file.hash))?;
        }
        // If two files have the same base name, linking the second one fails, which is ignored.
        let link = |path: PathBuf, target: &str| {
            let target = folder.join(Path::new(target).file_name()?);
            fs::hard_link(target, folder.join(path.file_name()?)).ok()
        };
        files.iter().for_each(|file| _ = link(file.query.path(), file.hash));
        // Also provide each file under the names of the recorded symbolic links to it.
        for (query, answer) in &manifest.answers {
            if let (Kind::Link | Kind::Canonical, Answer::Text(target)) = (query.kind, answer) {
                link(query.path(), target);
            }
        }
        Ok(Some(DebugFiles { manifest, folder }))
    }

    /// Points the link to a program at its copy.
    pub(super) fn redirect(&self, link: &Path) -> io::Result<()> {
        let program = fs::read_link(link)?;
        // If the host lacks the program, the simulator has saved it next to the link. That duplicate is removed below.
        let saved = link.with_extension("elf");
        let content = fs::read(&saved).ok();
        let found = self.manifest.contents().find(|it| match &content {
            Some(content) => fs::read(self.folder.join(it.hash)).is_ok_and(|copy| copy == *content),
            None => it.query.path() == program,
        });
        let Some(file) = found else { return Ok(()) };
        if content.is_some() {
            fs::remove_file(saved)?;
        }
        fs::remove_file(link)?;
        os::symlink(&self.folder.join(file.hash), link)
    }

    pub(super) fn gdb_arguments(&self) -> Vec<String> {
        let set = |name| ["-iex".to_owned(), format!("set {name} {}", self.folder.display())];
        ["sysroot", "solib-search-path"].map(set).concat()
    }
}
