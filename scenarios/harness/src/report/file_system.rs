//! Tells the user which file system model (POSIX or ext4) a failed run used.

use stormglass_sim::fs::FileSystem;

use crate::outcome::RunResult;

/// Returns the `file system: …` line of a failure report. Returns `None` unless the run failed
/// after losing unsynced changes or after a failed sync.
pub(crate) fn file_system_line(outcome: &RunResult) -> Option<String> {
    if !outcome.verdict.is_failure() {
        return None;
    }
    let model = outcome.tested.file_system()?;
    Some(match model {
        FileSystem::Ext4 => format!("file system: {model}, with its default mount options"),
        _ => format!("file system: {model}, which allows more than ext4 does (`shrink` also tries ext4)"),
    })
}
