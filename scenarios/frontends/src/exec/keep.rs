//! The files that a program has written and that outlive its world.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::{env, fs, io};

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::{cache, write_below};
use stormglass_sim::{NodeId, World, guard};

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
    /// The folder on the host to which the files of `paths` are copied, in a subfolder for each seed.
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

/// Returns the host's path for a file of a seed, below `top`.
fn target(top: &Path, file: &Path, cwd: &Path, seed: u64) -> PathBuf {
    let parts = file.strip_prefix(cwd).unwrap_or(file).components();
    let mut target = top.join(seed.to_string());
    target.extend(parts.filter(|it| matches!(it, Component::Normal(_))));
    target
}

impl KeptOutputs {
    /// Returns the folder in the private cache for the files that a program names. Fails if `MAX_SEEDS` other seeds
    /// already have files there. The limit does not apply to the first seed, so `--seed` always works.
    fn private_folder(&self, seed: u64) -> io::Result<PathBuf> {
        let folder = cache::private_folder()?.join(self.folder.file_name().unwrap_or_default());
        let is_full = fs::read_dir(&folder).is_ok_and(|seeds| seeds.count() >= MAX_SEEDS);
        if is_full && seed != self.first_seed && !folder.join(seed.to_string()).exists() {
            let folder = folder.display();
            return Err(io::Error::other(format!(
                "{MAX_SEEDS} seeds have files in {folder}; remove it, or use --seed"
            )));
        }
        Ok(folder)
    }

    /// Copies the files that a failed program has named in its output to the host. Returns a report in which each line
    /// begins with a line break.
    ///
    /// The user has not asked for these copies, and they may hold secrets in any encoding. So they go to the private
    /// cache, and a failed copy does not change the verdict.
    pub(super) fn copy_named(
        &self,
        world: World,
        node: NodeId,
        cwd: &Path,
        seed: u64,
        files: &[PathBuf],
    ) -> String {
        let here = guard::suspend(env::current_dir).unwrap_or_default();
        let (mut saved, mut problem) = (BTreeMap::<_, Vec<_>>::new(), None);
        for file in files.iter().take(MAX_NAMED) {
            let is_kept = self.paths.iter().any(|path| file.starts_with(cwd.join(path)));
            let content = world.disk(node, |disk| disk.content(file));
            let write = || {
                let content = content?;
                if !is_kept && content.len() > MAX_NAMED_SIZE {
                    return Err(io::Error::other("it is large; --keep saves it"));
                }
                let top = if is_kept { self.folder.clone() } else { self.private_folder(seed)? };
                write_within(&top, &target(&top, file, cwd, seed), &content)?;
                Ok(top.strip_prefix(&here).unwrap_or(&top).to_owned())
            };
            match guard::suspend(write) {
                Ok(top) => saved.entry(top).or_default().push(file),
                Err(why) => problem = Some(format!("\n{} is not saved: {why}", file.display())),
            }
        }
        let mut report = String::new();
        for (top, files) in saved {
            if files.len() > MAX_LISTED {
                report +=
                    &format!("\nsaved: {} files in {}", files.len(), top.join(seed.to_string()).display());
            } else {
                report.extend(
                    files.iter().map(|file| format!("\nsaved: {}", target(&top, file, cwd, seed).display())),
                );
            }
        }
        report + &problem.unwrap_or_default()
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
            copy(&file, &target(&self.folder, &file, cwd, seed), &self.folder)?;
        }
        let profile =
            self.profile.as_ref().filter(|path| seed == self.first_seed && !written(path).is_empty());
        profile.map_or(Ok(()), |path| copy(path, path, path))
    }
}
