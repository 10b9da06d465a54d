//! Warns when one failure has ended a large share of the runs, which then tested little else, and says how to get past it.

use super::disk_errors::edit_without;
use crate::campaign::{FailureReport, StoryTally};
use crate::outcome::{MissingEvidence, Remark, RunFeature, RunOrigin, StoryKind};
use crate::support::{Kind, counted, shell_word};
use crate::weather::conditions::Condition;

/// A smaller campaign says too little about what its failed runs have in common.
const MIN_RUNS: u64 = 6;

/// Returns the warning about a failure that has ended more than a third of a story's runs before their last checks.
pub(super) fn warning(report: &FailureReport<'_>, tally: &StoryTally) -> Option<String> {
    let (group, run) = (report.runs?, report.outcome);
    let has_ended_runs =
        report.failure.is_of_system() && run.gaps.contains(&MissingEvidence::StoryUnfinished);
    // The user of a planted bug wants to see it, and the failure of one trial of a sweep hides no other.
    if run.profile == StoryKind::Command && run.lineage == RunOrigin::Altered
        || !has_ended_runs
        || tally.runs < MIN_RUNS
        || 3 * group.count <= tally.runs
        || run.bug.is_some()
    {
        return None;
    }
    // The rarest of the common features is the one that is most likely needed.
    let all = tally.tested.exercised.features();
    let candidates = group.common.iter().filter_map(|feature| {
        let runs = *all.get(feature)?;
        let others = all.keys().filter(|other| *other != feature);
        Some((runs, way_around(feature, others, run.profile)?))
    });
    // If the rehearsal fails too, the runs may have a feature in common by chance.
    let advice = &match candidates.min().filter(|_| tally.rehearsal_failure().is_none()) {
        Some((_, way)) => format!("All its runs had {way}"),
        None => "`shrink` shows what it needs".to_owned(),
    };
    let (id, runs) = (&report.failure.id(), &counted(tally.runs, "run"));
    let [count, checked] =
        &[group.count, tally.runs.saturating_sub(tally.ended_early)].map(|it| it.to_string());
    Some(Remark::DominantFailure { id, count, runs, checked, advice }.to_string())
}

/// Names a feature, and the edit with which no run has it. `others` are the features that other runs had.
fn way_around<'a>(
    feature: &RunFeature,
    mut others: impl Iterator<Item = &'a RunFeature>,
    profile: StoryKind,
) -> Option<String> {
    let (name, edit) = match feature {
        RunFeature::Fault(name) => {
            (name.clone(), edit_without(&[Kind::all().find(|kind| kind.written() == *name)?], profile)?)
        }
        RunFeature::Condition { dimension, value } => {
            let condition = Condition::named(dimension, value).ok()?;
            let plain = Some(condition.dimension().values()[0]).filter(|plain| *plain != condition)?;
            (
                format!("the condition {dimension} = {value}"),
                format!("add `--setting conditions.{dimension}={}`", plain.name()),
            )
        }
        RunFeature::Setting { name, value } => {
            let other = others.find_map(|other| match other {
                RunFeature::Setting { name: other_name, value } if other_name == name => Some(value),
                _ => None,
            })?;
            (
                format!("the setting {name} = {value}"),
                format!("add `--setting {}`", shell_word(&format!("{name}={other}"))),
            )
        }
    };
    Some(format!("{name}; to test the rest until it is fixed, {edit}"))
}
