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
    if !outcome.verdict.is_failure() {
        return Vec::new();
    }
    let (mut errors, mut lines) = (DiskError::all_of(outcome), Vec::new());
    let names = errors.iter().map(DiskError::describe).collect::<Vec<_>>().join(" and ");
    if !matches!(outcome.lineage, RunOrigin::Shrunk { .. }) {
        let line = format!("disk errors: the run had {names}; `shrink` shows which faults the failure needs");
        return if errors.is_empty() { lines } else { vec![line] };
    }
    if !errors.is_empty() {
        lines.push(format!("disk errors: shrinking could not remove {names}"));
    }
    if errors.iter().any(|error| error.kind == Kind::SyncErrors) {
        let why = "Linux may drop the data, and still serve it from the page cache";
        lines.push(format!("  many stores do not survive a failed sync: {why}"));
    }
    if is_down_after_power_loss(outcome) {
        lines.push("shrinking could not remove a power loss".to_owned());
        errors.push(DiskError { kind: Kind::PowerLosses, is_drawn: true });
    }
    lines.extend(way_to_leave_out(&errors, outcome.profile));
    lines
}

/// Returns whether a program of a story file does not recover after a power loss. Many servers want to be repaired by
/// hand then. A wrong answer gets no advice to leave that fault out, since it is what the fault is there to find.
fn is_down_after_power_loss(outcome: &RunResult) -> bool {
    use FailureSignature::{Exit, Signal, Stall};
    let is_outage =
        |failure: &Failure| matches!(failure.identity, Exit { .. } | Signal { .. } | Stall { .. });
    outcome.tested.exercised.faults.get(&Kind::PowerLosses.written()).is_some_and(|runs| *runs > 0)
        && outcome.profile == StoryKind::StoryFile
        && outcome.failures.first().is_some_and(is_outage)
}

/// Returns the edit that leaves out all these kinds. One may not be enough, since shrinking may have run out of time.
fn way_to_leave_out(errors: &[DiskError], story_kind: StoryKind) -> Option<String> {
    let kinds = Vec::from_iter(errors.iter().map(|error| error.kind));
    let edit = match (story_kind, errors.first()?.is_drawn) {
        (_, true) => edit_without(&kinds, story_kind)?,
        (StoryKind::StoryFile, false) => {
            format!("remove it from the `sequence`; for random faults, write {}", except(&kinds))
        }
        _ => return None,
    };
    Some(format!("  if your system need not survive this, {edit}"))
}

/// Returns the edit with which a test's random faults lack these kinds.
pub(super) fn edit_without(kinds: &[Kind], story_kind: StoryKind) -> Option<String> {
    match story_kind {
        StoryKind::StoryFile => Some(format!("add to [faults]: {}", except(kinds))),
        StoryKind::Linked | StoryKind::Executables => {
            let calls = kinds.iter().map(|kind| format!(".without(weather::Kind::{kind:?})"));
            Some(format!("add to the weather: `{}`", String::from_iter(calls)))
        }
        _ => None,
    }
}

fn except(kinds: &[Kind]) -> String {
    format!(
        "`except = [{}]`",
        Vec::from_iter(kinds.iter().map(|kind| format!("\"{}\"", kind.written()))).join(", ")
    )
}
