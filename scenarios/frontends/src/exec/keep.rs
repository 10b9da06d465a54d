//! The files that a program has written and that outlive its world.

use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};
use std::{env, fs, io};

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::{secrets, write_below, write_private};
use stormglass_sim::{NodeId, World, guard};

use super::named_paths::relative;

/// The most files, and the most bytes of each, that are kept because a failed program names them.
const MAX_NAMED: usize = 16;
const MAX_NAMED_SIZE: usize = 32 << 20;
/// The most seeds whose named files are kept, so that a night of failures does not fill the disk.
const MAX_SEEDS: usize = 20;
/// With more named files than this, only their folder is shown.
const MAX_LISTED: usize = 3;

/// What is kept of the first seed and of each that fails.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KeptOutputs {
    pub(super) paths: Vec<PathBuf>,
    /// It gets a folder for each seed.
    pub(super) folder: PathBuf,
    pub(super) first_seed: u64,
    /// The coverage profile that `go test` expects from its hook. It is that of the first seed.
    pub(super) profile: Option<PathBuf>,
}

/// Writes a file of the host, without following a symbolic link at or below `top`.
fn write_within(top: &Path, path: &Path, content: &[u8]) -> io::Result<()> {
    let folder = top.parent().unwrap_or(top);
    write_below(folder, path.strip_prefix(folder).unwrap_or(path), content)
}

/// Returns the content of a file without the user's secrets, or the reason why it is not kept.
fn without_secrets(file: &Path, cwd: &Path, content: Vec<u8>) -> io::Result<Vec<u8>> {
    let refuse = |why: &str| Err(io::Error::other(format!("{why}; --keep saves it as it is")));
    let mut names = file.strip_prefix(cwd).unwrap_or(file).iter().map(OsStr::to_string_lossy);
    if names.any(|name| name.starts_with('.') || secrets::is_secret_file(&name)) {
        return refuse("its name suggests a secret");
    }
    if file.exists() {
        return refuse("it is a changed copy of your file, which may be private");
    }
    if content.len() > MAX_NAMED_SIZE {
        return refuse("it is large");
    }
    let text = String::from_utf8_lossy(&content);
    match secrets::mask(&text) {
        masked if masked == text => Ok(content),
        masked if text.as_bytes() == content => Ok(masked.into_owned().into_bytes()),
        // A replacement would damage a binary file.
        _ => refuse("it contains the value of a variable"),
    }
}

impl KeptOutputs {
    /// Returns the host's path for a file of a seed.
    fn target(&self, file: &Path, cwd: &Path, seed: u64) -> PathBuf {
        let parts = file.strip_prefix(cwd).unwrap_or(file).components();
        let mut target = self.folder.join(seed.to_string());
        target.extend(parts.filter(|it| matches!(it, Component::Normal(_))));
        target
    }

    /// Fails if too many other seeds have their files in the folder. The first seed, as that of `--seed`, always has room.
    fn ensure_room(&self, seed: u64) -> io::Result<()> {
        let is_full = fs::read_dir(&self.folder).is_ok_and(|seeds| seeds.count() >= MAX_SEEDS);
        if is_full && seed != self.first_seed && !self.folder.join(seed.to_string()).exists() {
            return Err(io::Error::other(format!("{MAX_SEEDS} seeds have saved files; --seed saves it")));
        }
        Ok(())
    }

    /// Copies the files that a failed program has named in its output to the host. Returns a report in which each line
    /// begins with a line break.
    ///
    /// The user has not asked for these copies. So files that may hold secrets are skipped, and a failed copy does not
    /// change the verdict.
    pub(super) fn copy_named(
        &self,
        world: World,
        node: NodeId,
        cwd: &Path,
        seed: u64,
        files: &[PathBuf],
    ) -> String {
        let here = guard::suspend(env::current_dir).unwrap_or_default();
        let (mut saved, mut problem) = (Vec::new(), None);
        for file in files.iter().take(MAX_NAMED) {
            let target = self.target(file, cwd, seed);
            let is_kept = self.paths.iter().any(|path| file.starts_with(cwd.join(path)));
            let content = world.disk(node, |disk| disk.content(file));
            let write = || {
                if is_kept {
                    return write_within(&self.folder, &target, &content?);
                }
                self.ensure_room(seed)?;
                let content = without_secrets(file, cwd, content?)?;
                // The first write refuses links on the way. The second hides the content from other users.
                write_within(&self.folder, &target, &[])?;
                write_private(&target, &content)
            };
            match guard::suspend(write) {
                Ok(()) => saved.push(format!("\nsaved: {}", relative(&target, &here).display())),
                Err(why) => problem = Some(format!("\n{} is not saved: {why}", file.display())),
            }
        }
        if saved.len() > MAX_LISTED {
            let folder = relative(&self.folder.join(seed.to_string()), &here);
            saved = vec![format!("\nsaved: {} files in {}", saved.len(), folder.display())];
        }
        saved.into_iter().chain(problem).collect()
    }

    pub(super) fn copy(
        &self,
        world: World,
        node: NodeId,
        cwd: &Path,
        seed: u64,
        has_failed: bool,
    ) -> Result<(), String> {
        let copy = |from: &Path, to: &Path, top: &Path| {
            let content = world.disk(node, |disk| disk.content(from));
            guard::suspend(|| write_within(top, to, &content?))
                .map_err(|error| format!("{}: {error}", to.display()))
        };
        let written = |path: &PathBuf| world.files_under(node, &cwd.join(path));
        for file in self.paths.iter().filter(|_| has_failed || seed == self.first_seed).flat_map(written) {
            copy(&file, &self.target(&file, cwd, seed), &self.folder)?;
        }
        let profile =
            self.profile.as_ref().filter(|path| seed == self.first_seed && !written(path).is_empty());
        profile.map_or(Ok(()), |path| copy(path, path, path))
    }
}
