//! Merges the results of a campaign's shards, including shards that are still running.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;

use super::program::both_builds;
use super::state::CampaignState;
use super::{CampaignPlan, CampaignResult, Shard};
use crate::run::source_coverage::SourceCoverage;
use crate::support::{CommandError, from_bytes};

/// The result of one shard, loaded from its result file or, if it is unfinished, its state file.
pub(crate) struct ShardResult {
    file: String,
    pub(crate) result: CampaignResult,
    /// The number of completed runs, if the shard is running or was interrupted.
    unfinished: Option<u64>,
}

impl ShardResult {
    /// Reads a result of `fuzz --json`, or the state of a campaign that has not finished.
    pub(crate) fn load(path: &Path) -> Result<Self, CommandError> {
        let file = path.display().to_string();
        let text = fs::read(path).map_err(|error| CommandError::usage(format!("{file}: {error}")))?;
        let (result, unfinished) = read(&text).map_err(|error| {
            CommandError::usage(format!("{file}: not a result of `fuzz --json` ({error})"))
        })?;
        Ok(Self { file, result: result.with_coverage(path), unfinished })
    }

    /// Fails if the file is the result of a shard, of which there may be no other copy.
    pub(crate) fn refuse_as_output(path: &Path) -> Result<(), CommandError> {
        if path.is_file()
            && let Ok(text) = fs::read(path)
            && let Ok(content) = from_bytes::<Value>(&text)
            && !content["shard"].is_null()
        {
            return Err(CommandError::usage(format!(
                "--json {}: this is the result of a part, so it is not replaced; to print the merged result, put --json after the files",
                path.display()
            )));
        }
        Ok(())
    }

    fn shard(&self) -> Shard {
        self.result.plan.shard_or_whole()
    }

    /// Checks that both shards belong to one campaign and, unless `mixed_builds` is set, to one build.
    fn ensure_same_campaign(&self, first: &Self, mixed_builds: bool) -> Result<(), CommandError> {
        let (own, other) = (&self.result.plan, &first.result.plan);
        let shared_options = |plan: &CampaignPlan| CampaignPlan {
            shard: None,
            stormglass: String::new(),
            programs: None,
            variables: None,
            ..plan.clone()
        };
        let (file, first_file) = (&self.file, &first.file);
        let error = if shared_options(own) != shared_options(other) {
            format!(
                "{file} and {first_file} are parts of different campaigns.\n\
                 The stories, --from, --seeds, --time, --cpu, --bug, --setting, --coverage, --strategy and --schedule must be the same."
            )
        } else if self.shard().of != first.shard().of {
            let (of, first_of) = (self.shard().of, first.shard().of);
            format!("{file} belongs to a campaign in {of} parts, {first_file} to one in {first_of} parts")
        } else if own.stormglass != other.stormglass && !mixed_builds {
            format!(
                "{file} and {first_file} come from different builds, {} and {}.\n\
                 Build the program once for all parts, or pass --mixed-builds.",
                own.stormglass, other.stormglass
            )
        } else if own.programs != other.programs && !mixed_builds {
            format!(
                "{file} and {first_file} ran different story files or programs.\n\
                 Pass --mixed-builds to merge them anyway."
            )
        } else if own.variables != other.variables && !mixed_builds {
            format!(
                "{file} and {first_file} ran with different values of the environment variables\n\
                 that their Compose files use. Pass --mixed-builds to merge them anyway."
            )
        } else {
            return Ok(());
        };
        Err(CommandError::Usage(error))
    }
}

/// Reads a result, or a state with the number of runs that are done.
fn read(text: &[u8]) -> Result<(CampaignResult, Option<u64>), String> {
    let content: Value = from_bytes(text).map_err(|error| error.to_string())?;
    // Only a state has the key `tallies`.
    if content.get("tallies").is_none() {
        let result = CampaignResult::read(text)?;
        let done = result.incomplete.is_some().then(|| result.unfinished.values().sum());
        return Ok((result, done));
    }
    let state = CampaignState::read(text)?;
    Ok((state.result(), Some(state.done())))
}

/// Merges the shards of a campaign. The result names those that are missing or not finished.
///
/// # Errors
/// If they are shards of different campaigns, or one occurs twice.
pub(crate) fn merge(parts: &[ShardResult], mixed_builds: bool) -> Result<CampaignResult, CommandError> {
    let shards = best_of_each_shard(parts, mixed_builds)?;
    let mut results = shards.values().map(|part| &part.result);
    let first = results.next().ok_or_else(|| CommandError::usage("no results to merge"))?;
    let CampaignResult { mut plan, mut stories, mut cpu_ms, mut corpus_skipped, .. } = first.clone();
    for result in results {
        plan.stormglass = both_builds(&plan.stormglass, &result.plan.stormglass);
        corpus_skipped.extend(result.corpus_skipped.clone());
        cpu_ms += result.cpu_ms;
        for (tally, other) in stories.iter_mut().zip(&result.stories) {
            tally.merge(other);
        }
    }
    let of = plan.shard_or_whole().of;
    let missing = (1..=of).map(|index| Shard { index, of }).filter(|shard| !shards.contains_key(shard));
    let unfinished = shards.iter().filter_map(|(shard, part)| Some((*shard, part.unfinished?)));
    let coverages = shards.values().filter_map(|part| part.result.coverage.clone());
    let merged = CampaignResult {
        corpus_skipped,
        coverage: coverages.reduce(SourceCoverage::merged),
        is_nondeterministic: shards.values().any(|part| part.result.is_nondeterministic),
        ..CampaignResult::new(CampaignPlan { shard: None, ..plan }, stories, cpu_ms)
    };
    Ok(merged.lacking_shards(missing.collect(), unfinished.collect()))
}

/// Chooses the file with the most progress for each shard. An interrupted shard leaves both a result and a state, and
/// so does one that was killed just after writing its final result.
fn best_of_each_shard(
    parts: &[ShardResult],
    mixed_builds: bool,
) -> Result<BTreeMap<Shard, &ShardResult>, CommandError> {
    let mut best: BTreeMap<Shard, &ShardResult> = BTreeMap::new();
    for part in parts {
        let invalid = |why: &str| Err(CommandError::Usage(format!("{}: {why}", part.file)));
        part.ensure_same_campaign(&parts[0], mixed_builds)?;
        if !part.result.is_complete() && part.unfinished.is_none() {
            return invalid("a merged result in which parts are missing; merge its parts");
        }
        if let Some(chosen) = best.get(&part.shard()) {
            match (chosen.unfinished, part.unfinished) {
                (None, None) => return invalid(&format!("part {} occurs twice", part.shard())),
                (None, Some(_)) => continue,
                (Some(chosen_runs), Some(runs)) if chosen_runs >= runs => continue,
                (Some(_), _) => {}
            }
        }
        best.insert(part.shard(), part);
    }
    Ok(best)
}
