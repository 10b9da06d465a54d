//! Names the disk errors of a failed run. Once shrinking has shown that one is needed, it also says how to leave that kind out.

use crate::outcome::{RunOrigin, RunResult, StoryKind};
use crate::support::Kind;

/// A kind of disk error that a run had.
struct DiskError {
    kind: Kind,
    /// Whether a weather drew it. If not, the test has it among its fixed faults.
    is_drawn: bool,
}

impl DiskError {
    fn all_of(outcome: &RunResult) -> Vec<DiskError> {
        let of_kind = |kind: Kind| match outcome.tested.exercised.faults.get(&kind.written()) {
            Some(&runs) => (runs > 0).then_some(DiskError { kind, is_drawn: true }),
            None => {
                let is_fixed = outcome.faults.iter().any(|fault| fault.kind == kind);
                is_fixed.then_some(DiskError { kind, is_drawn: false })
            }
        };
        Kind::all().filter(|kind| kind.fails_disk()).filter_map(of_kind).collect()
    }

    fn describe(&self) -> String {
        let noun = match self.kind {
            Kind::SyncErrors => "a failed sync",
            Kind::ReadErrors => "a failed read",
            Kind::WriteErrors => "a failed write",
            _ => "a full disk",
        };
        format!("{noun} ({})", self.kind.written())
    }
}

/// Returns the lines about the disk errors of a failed run.
pub(crate) fn disk_error_lines(outcome: &RunResult) -> Vec<String> {
    if !outcome.verdict.is_failure() {
        return Vec::new();
    }
    let errors = DiskError::all_of(outcome);
    let names = errors.iter().map(DiskError::describe).collect::<Vec<_>>().join(" and ");
    let line = match outcome.lineage {
        RunOrigin::Shrunk { .. } => format!("disk errors: the shrunk run has {names}"),
        _ => format!("disk errors: the run had {names}; `shrink` shows which faults the failure needs"),
    };
    Vec::from_iter((!errors.is_empty()).then_some(line))
}

/// Returns the advice for a shrunk run, from which no fault can be removed, and none replaced by a plain crash.
pub(crate) fn needed_fault_lines(outcome: &RunResult) -> Vec<String> {
    let (mut errors, mut lines) = (DiskError::all_of(outcome), Vec::new());
    errors.retain(|error| error.is_drawn);
    if !errors.is_empty() {
        let names = errors.iter().map(DiskError::describe).collect::<Vec<_>>().join(" and ");
        lines.push(format!("shrinking could not remove {names}, or put a crash in its place"));
    }
    if errors.iter().any(|error| error.kind == Kind::SyncErrors) {
        let why = "Linux may drop the data, and still serve it from the page cache";
        lines.push(format!("  many stores do not survive a failed sync: {why}"));
    }
    if outcome.is_down_after_power_loss() {
        lines.push("shrinking could not remove a power loss, or put a crash in its place".to_owned());
        errors.push(DiskError { kind: Kind::PowerLosses, is_drawn: true });
    }
    let kinds = Vec::from_iter(errors.iter().map(|error| error.kind));
    let edit = edit_without(&kinds, outcome.profile).filter(|_| !kinds.is_empty());
    lines.extend(edit.map(|edit| format!("  if your system need not survive this, {edit}")));
    lines
}

/// Returns the edit with which a test's random faults lack these kinds.
pub(super) fn edit_without(kinds: &[Kind], story_kind: StoryKind) -> Option<String> {
    match story_kind {
        StoryKind::StoryFile => {
            let names = Vec::from_iter(kinds.iter().map(|kind| format!("\"{}\"", kind.written())));
            Some(format!("add to [faults]: `except = [{}]`", names.join(", ")))
        }
        StoryKind::Linked | StoryKind::Executables => {
            let calls = kinds.iter().map(|kind| format!(".without(weather::Kind::{kind:?})"));
            Some(format!("add to the weather: `{}`", String::from_iter(calls)))
        }
        _ => None,
    }
}
