//! The line that names the file system model of a failure.

use stormglass_sim::fs::FileSystem;

use crate::outcome::Outcome;

/// Returns the line, if the run has failed after a loss of unsynced changes or a failed sync.
pub(crate) fn file_system_line(outcome: &Outcome) -> Option<String> {
    let model = outcome.tested().file_system().filter(|_| outcome.verdict.is_failure())?;
    Some(match model {
        FileSystem::Ext4 => format!("file system: {model}, with its default mount options"),
        _ => format!("file system: {model}, which allows more than ext4 does (`shrink` also tries ext4)"),
    })
}
