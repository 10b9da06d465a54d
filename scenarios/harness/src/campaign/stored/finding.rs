//! The JSON of a finding, its public view, and the migration of findings in earlier formats.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use stormglass_sim::Schedule;
use stormglass_sim::chance::Overrides;

use super::{FINDING_FORMAT, Outcome};
use crate::campaign::{self, Recipe, SavedRun, build, write_atomically};
use crate::faults::Script;
use crate::outcome::{RunResult, is_default};

/// A run that can be repeated: story, seed, bug and overrides, with its outcome.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// The version of the file format.
    pub format: u32,
    /// The version of Stormglass and a hash of the program that wrote the file, as `0.2.0+5f3a9c0d12ab34cd`: a
    /// seed means the same run only in the same build. Files of version 0.1.0 have no hash.
    pub stormglass: String,
    /// The name of the story.
    pub story: String,
    /// The seed.
    pub seed: u64,
    /// The name of the planted bug.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// The schedule; left out of the file if it is the default.
    #[serde(default, skip_serializing_if = "is_default")]
    pub schedule: Schedule,
    /// The decisions that replace those of the seed.
    #[serde(default)]
    pub overrides: Overrides,
    /// Virtual time, in nanoseconds, at which the run is cut off. What happened until then is checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
    /// The signature of the violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<String>,
    /// A description of the run after `shrink` has reduced it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    /// The outcome. A replay is compared with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<Outcome>,
}

impl Finding {
    /// Creates the finding of a run.
    pub fn new(outcome: Outcome, overrides: Overrides) -> Finding {
        Finding {
            format: FINDING_FORMAT,
            stormglass: build().into(),
            story: outcome.story.clone(),
            seed: outcome.seed,
            bug: outcome.bug.clone(),
            schedule: outcome.schedule,
            overrides,
            until_ns: None,
            signature: outcome.signature(),
            summary: None,
            expected: Some(outcome),
        }
    }

    /// Returns `<story>-<seed>[-<bug>][-<schedule>][-<hash>].json`, with dots for the slashes of the story's
    /// name. The hash is of the overrides and of the cut-off time, if the run has any, since they make it
    /// another run of the seed.
    pub fn file_name(&self) -> String {
        let recipe = Recipe::of_seed(&self.story, self.seed, self.bug.as_deref()).under(self.schedule);
        campaign::file_name(&Recipe { overrides: self.overrides.clone(), until_ns: self.until_ns, ..recipe })
    }

    /// Writes the finding into `folder`, which is created if it does not exist. If the usual name is taken by the
    /// finding of another failure, the id of this one is added to it.
    pub fn save(&self, folder: &Path) -> io::Result<PathBuf> {
        let text = crate::support::pretty(self)?;
        let saved: SavedRun = serde_json::from_str(&text)?;
        let path = campaign::free_path(folder.join(self.file_name()), &saved.ids());
        write_atomically(&path, text.as_bytes())?;
        Ok(path)
    }

    /// Reads a finding. The error says which file it is, what is wrong with it and what to do.
    pub fn load(path: &Path) -> Result<Finding, String> {
        campaign::read_finding(path)
    }
}

/// A [`SavedRun`] in its file. The rules, the controls and the lineage of its recipe are stored within `expected`.
#[derive(Serialize, Deserialize)]
struct FindingJson {
    format: u32,
    stormglass: String,
    story: String,
    seed: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    bug: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    schedule: Schedule,
    #[serde(default)]
    overrides: Overrides,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until_ns: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    summary: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expected: Option<RunResult>,
}

impl Serialize for SavedRun {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let SavedRun { format, stormglass, recipe, signature, summary, expected } = self.clone();
        let Recipe { story, seed, bug, schedule, overrides, until_ns, rules, inherited, controls, .. } =
            recipe;
        let controls = controls.unwrap_or_default();
        let expected = expected.map(|run| RunResult { rules, lineage: inherited, controls, ..run });
        FindingJson {
            format,
            stormglass,
            story,
            seed,
            bug,
            schedule,
            overrides,
            until_ns,
            signature,
            summary,
            expected,
        }
        .serialize(to)
    }
}

impl<'de> Deserialize<'de> for SavedRun {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<SavedRun, D::Error> {
        let json = FindingJson::deserialize(from)?;
        let FindingJson {
            format,
            stormglass,
            seed,
            schedule,
            overrides,
            until_ns,
            signature,
            summary,
            expected,
            ..
        } = json;
        let mut recipe = Recipe::of_seed(&json.story, seed, json.bug.as_deref());
        if let Some(run) = &expected {
            recipe = recipe.repeating(run);
        }
        let recipe = Recipe { seed, schedule, overrides, until_ns, ..recipe };
        Ok(SavedRun { format, stormglass, recipe, signature, summary, expected })
    }
}

impl SavedRun {
    /// Returns the recipe, in which all that only earlier formats have is translated.
    pub(crate) fn migrated(&self) -> Recipe {
        let mut recipe = self.recipe.clone();
        // Format 6 stores the faults that took effect. Later formats store scripts, the planners' decisions.
        if let Some(run) = &self.expected
            && run.scripts.is_empty()
            && !run.steps.is_empty()
        {
            recipe = recipe.with_steps(run.steps.clone());
        }
        // Up to format 9, a script may crash servers at random syncs. The faults that took effect say at which.
        if let Some(run) = &self.expected
            && recipe.rules.scripts.iter().any(Script::samples_syncs)
        {
            recipe.rules.scripts.iter_mut().for_each(Script::remove_crash_points);
            let mut steps = run.steps.clone();
            steps.iter_mut().for_each(|step| step.is_at_crash_point = false);
            recipe = recipe.with_steps(steps);
        }
        // Up to format 5, these made-up streams marked a finding that was shrunk from one of an earlier format.
        for marker in ["before format 5", "interleaved starts", "shared start"] {
            recipe.overrides.calm_streams.remove(marker);
        }
        recipe.rules.format = None;
        recipe
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::{Verdict, Violation};

    #[test]
    fn a_finding_is_read_back_and_its_markers_are_removed() {
        let violation = Violation::new("always", "x stays", "x went");
        let outcome = Outcome::lost("kv/lost_reply", 417, Some("late-ack"), Verdict::Safety, violation);
        let mut finding = Finding::new(outcome, Overrides::default());
        let folder = tempfile::tempdir().unwrap();
        let path = finding.save(&folder.path().join("deep/findings")).unwrap();
        assert!(path.ends_with("kv.lost_reply-417-late-ack.json"), "{}", path.display());
        let loaded = Finding::load(&path).unwrap();
        assert_eq!((loaded.seed, loaded.signature.as_deref()), (417, Some("always: x stays")));
        assert_eq!(loaded.expected, finding.expected);
        assert_eq!(
            path.parent().unwrap().read_dir().unwrap().count(),
            1,
            "no half-written file stays behind"
        );

        finding.format = 5;
        finding.overrides.calm("before format 5");
        finding.overrides.calm("interleaved starts");
        let recipe = SavedRun::load(&finding.save(folder.path()).unwrap()).unwrap().replay();
        assert_eq!(recipe.overrides, Overrides::default());
    }
}
