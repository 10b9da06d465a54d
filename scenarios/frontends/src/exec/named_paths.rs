//! Advises on the paths that the output of a failed program names: a file that it has written, or one that it could not see.

use std::path::Path;

use stormglass_harness::internal::shell_word;
use stormglass_sim::{NodeId, World, guard};

use super::story::Command;

/// Returns at most one line for each option that may help, after a line break.
pub(super) fn hints(command: &Command, world: World, node: NodeId, output: &str) -> String {
    let words = output.split(|c: char| c.is_whitespace() || "'\"`:,()".contains(c));
    let paths = words.map(|word| word.strip_prefix("//").unwrap_or(word)).filter(|word| word.contains('/'));
    let is_written = |path: &&str| {
        let path = command.folder.join(path);
        let is_kept =
            command.keep.iter().flat_map(|it| &it.paths).any(|it| path.starts_with(command.folder.join(it)));
        !is_kept && world.disk(node, |disk| disk.metadata(&path)).is_ok_and(|it| it.is_file())
    };
    let is_hidden = |path: &&str| {
        let is_outside =
            |real: &Path| !command.readable.iter().chain([&command.folder]).any(|it| real.starts_with(it));
        path.starts_with("../")
            && guard::suspend(|| command.folder.join(path).canonicalize()).is_ok_and(|real| is_outside(&real))
    };
    let written = paths.clone().find(is_written).map(|path| {
        // The name of a temporary file differs from seed to seed.
        let folder = Path::new(path).parent().map(|it| it.to_string_lossy()).unwrap_or_default();
        format!("\n{path} exists only in the simulation: --keep {} saves it", shell_word(&folder))
    });
    let hidden = { paths }
        .find(is_hidden)
        .map(|path| format!("\nthe program does not see {path}: --readable {} shows it", shell_word(path)));
    written.into_iter().chain(hidden).collect()
}
