//! Tells the user which file system model a failed run used.

use stormglass_sim::fs::FileSystem;

use crate::outcome::{RunResult, StoryKind};

/// Returns the `file system: …` line of a failure report. Returns `None` unless the run failed
/// after losing unsynced changes or after a failed sync.
pub(crate) fn file_system_line(outcome: &RunResult) -> Option<String> {
    if !outcome.verdict.is_failure() {
        return None;
    }
    let model = outcome.tested.file_system()?;
    Some(match model {
        FileSystem::Ext4 => {
            format!("file system: {model} allows this failure, even with its default mount options")
        }
        FileSystem::Xfs => {
            let declaration = match outcome.profile {
                StoryKind::StoryFile => "set `file-system = \"ext4\"`",
                StoryKind::Command => "add `--file-system ext4`",
                _ => "call `world.set_file_system(FileSystem::Ext4)`",
            };
            format!(
                "file system: {model}, where a rename does not write the file's data first; if only ext4 matters, {declaration}"
            )
        }
        _ => format!("file system: {model}, which allows more than ext4 does (`shrink` also tries ext4)"),
    })
}
