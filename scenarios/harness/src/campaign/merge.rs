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
    /// The number of completed runs if the shard is running or was interrupted; `None` if it has
    /// finished.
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
        let content = path.is_file().then(|| from_bytes::<Value>(&fs::read(path).ok()?).ok()).flatten();
        if content.is_some_and(|content| !content["shard"].is_null()) {
            return Err(CommandError::usage(format!(
                "--json {}: this is the result of a shard, so it is not replaced; to print the merged result, put --json after the files",
                path.display()
            )));
        }
        Ok(())
    }

    fn shard(&self) -> Shard {
        self.result.plan.shard.unwrap_or(Shard::WHOLE)
    }

    /// Returns an error unless both shards belong to the same campaign. They must also come from
    /// the same build, unless `mixed_builds` is set.
    fn ensure_same_campaign(&self, first: &Self, mixed_builds: bool) -> Result<(), CommandError> {
        let (own, other) = (&self.result.plan, &first.result.plan);
        let whole = |plan: &CampaignPlan| CampaignPlan {
            shard: None,
            stormglass: String::new(),
            programs: None,
            variables: None,
            ..plan.clone()
        };
        let (file, first_file) = (&self.file, &first.file);
        let error = if whole(own) != whole(other) {
            format!(
                "{file} and {first_file} are shards of different campaigns.\n\
                 The stories, --from, --seeds, --time, --cpu, --bug, --setting, --coverage, --strategy and --schedule must be the same."
            )
        } else if self.shard().of != first.shard().of {
            let of = first.shard().of;
            format!(
                "{file} belongs to a campaign in {} shards, {first_file} to one in {of} shards",
                self.shard().of
            )
        } else if own.stormglass != other.stormglass && !mixed_builds {
            format!(
                "{file} and {first_file} come from different builds, {} and {}.\n\
                 Build the program once for all shards, or pass --mixed-builds.",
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
    let first = parts.first().ok_or_else(|| CommandError::usage("no results to merge"))?;
    let mut present: BTreeMap<Shard, &ShardResult> = BTreeMap::new();
    for part in parts {
        part.ensure_same_campaign(first, mixed_builds)?;
        if !part.result.is_complete() && part.unfinished.is_none() {
            let text =
                format!("{}: a merged result in which shards are missing; merge its shards", part.file);
            return Err(CommandError::Usage(text));
        }
        match present.get(&part.shard()) {
            // Prefer a shard's final result to its state file. Both exist if the shard was killed
            // just after writing the result.
            Some(known) if known.unfinished.is_none() && part.unfinished.is_some() => {}
            // An interrupted shard leaves a result and a state.
            Some(known) if part.unfinished.is_some() && known.unfinished >= part.unfinished => {}
            Some(known) if known.unfinished.is_none() => {
                let text = format!("{}: shard {} occurs twice", part.file, part.shard());
                return Err(CommandError::Usage(text));
            }
            _ => _ = present.insert(part.shard(), part),
        }
    }
    let mut merged: Option<CampaignResult> = None;
    for part in present.values() {
        let Some(sum) = &mut merged else {
            merged = Some(part.result.clone());
            continue;
        };
        sum.plan.stormglass = both_builds(&sum.plan.stormglass, &part.result.plan.stormglass);
        sum.corpus_skipped.extend(part.result.corpus_skipped.clone());
        sum.cpu_ms += part.result.cpu_ms;
        for (tally, other) in sum.stories.iter_mut().zip(&part.result.stories) {
            tally.merge(other);
        }
    }
    let CampaignResult { plan, stories, cpu_ms, corpus_skipped, .. } =
        merged.unwrap_or_else(|| first.result.clone());
    let of = first.shard().of;
    let missing = (1..=of).map(|index| Shard { index, of }).filter(|shard| !present.contains_key(shard));
    let unfinished = present.iter().filter_map(|(shard, part)| Some((*shard, part.unfinished?)));
    let sum = CampaignResult::new(CampaignPlan { shard: None, ..plan }, stories, cpu_ms);
    let is_nondeterministic = present.values().any(|part| part.result.is_nondeterministic);
    let coverage =
        present.values().filter_map(|part| part.result.coverage.clone()).reduce(SourceCoverage::merged);
    // `without` records the missing and unfinished shards, which keep the campaign from passing.
    Ok(CampaignResult { corpus_skipped, coverage, is_nondeterministic, ..sum }
        .without(missing.collect(), unfinished.collect()))
}
