//! The files that a program has written and that outlive its world.

use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::write_below;
use stormglass_sim::{NodeId, World, guard};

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

impl KeptOutputs {
    pub(super) fn copy(
        &self,
        world: World,
        node: NodeId,
        cwd: &Path,
        seed: u64,
        has_failed: bool,
    ) -> Result<(), String> {
        // Copies the node's file `from` to the host path `to`, without following a symbolic link at
        // or below the host path `top`.
        let copy = |from: &Path, to: &Path, top: &Path| {
            let content = world.disk(node, |disk| disk.content(from));
            let folder = top.parent().unwrap_or(top);
            guard::suspend(|| write_below(folder, to.strip_prefix(folder).unwrap_or(to), &content?))
                .map_err(|error| format!("{}: {error}", to.display()))
        };
        let written = |path: &PathBuf| world.files_under(node, &cwd.join(path));
        for file in self.paths.iter().filter(|_| has_failed || seed == self.first_seed).flat_map(written) {
            let mut target = self.folder.join(seed.to_string());
            target.extend(
                file.strip_prefix(cwd)
                    .unwrap_or(&file)
                    .components()
                    .filter(|it| matches!(it, Component::Normal(_))),
            );
            copy(&file, &target, &self.folder)?;
        }
        let profile =
            self.profile.as_ref().filter(|path| seed == self.first_seed && !written(path).is_empty());
        profile.map_or(Ok(()), |path| copy(path, path, path))
    }
}
