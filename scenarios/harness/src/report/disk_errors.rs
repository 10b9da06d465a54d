//! Names the disk errors of a failed run. Once shrinking has kept one, it also says how to leave that kind out.

use crate::outcome::{Failure, FailureSignature, RunOrigin, RunResult, StoryKind};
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
    let errors = DiskError::all_of(outcome);
    if errors.is_empty() || !outcome.verdict.is_failure() {
        return power_loss_lines(outcome);
    }
    let names = errors.iter().map(DiskError::describe).collect::<Vec<_>>().join(" and ");
    if !matches!(outcome.lineage, RunOrigin::Shrunk { .. }) {
        return vec![format!(
            "disk errors: the run had {names}; `shrink` shows which faults the failure needs"
        )];
    }
    let mut lines = vec![format!("disk errors: shrinking could not remove {names}")];
    if errors.iter().any(|error| error.kind == Kind::SyncErrors) {
        let why = "Linux may drop the data, and still serve it from the page cache";
        lines.push(format!("  many stores do not survive a failed sync: {why}"));
    }
    // The failure needs all of these kinds, so it is enough to leave out one. Failed syncs are the first.
    lines.extend(errors.first().and_then(|error| way_to_leave_out(error, outcome.profile)));
    lines
}

/// Returns the way forward if a program of a story file does not recover from a power loss. Many servers want to be
/// repaired by hand then. A wrong answer gets no such advice, since that is what the fault is there to find.
fn power_loss_lines(outcome: &RunResult) -> Vec<String> {
    use FailureSignature::{Exit, Signal, Stall};
    let is_outage =
        |failure: &Failure| matches!(failure.identity, Exit { .. } | Signal { .. } | Stall { .. });
    let is_drawn =
        outcome.tested.exercised.faults.get(&Kind::PowerLosses.written()).is_some_and(|runs| *runs > 0);
    let is_shrunk = matches!(outcome.lineage, RunOrigin::Shrunk { .. });
    if !(is_shrunk
        && is_drawn
        && outcome.profile == StoryKind::StoryFile
        && outcome.failures.first().is_some_and(is_outage))
    {
        return Vec::new();
    }
    let edit = way_to_leave_out(&DiskError { kind: Kind::PowerLosses, is_drawn }, outcome.profile);
    ["shrinking could not remove a power loss".to_owned()].into_iter().chain(edit).collect()
}

fn way_to_leave_out(error: &DiskError, story_kind: StoryKind) -> Option<String> {
    let name = error.kind.written();
    let edit = match (story_kind, error.is_drawn) {
        (StoryKind::StoryFile, true) => format!("add to [faults]: `except = [\"{name}\"]`"),
        (StoryKind::StoryFile, false) => {
            format!("remove it from the `sequence`; for random faults, write `except = [\"{name}\"]`")
        }
        (StoryKind::Linked | StoryKind::Executables, true) => {
            format!("add to the weather: `.without(weather::Kind::{:?})`", error.kind)
        }
        _ => return None,
    };
    Some(format!("  if your system need not survive this, {edit}"))
}
