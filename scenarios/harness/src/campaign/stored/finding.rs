//! The public view of a finding, and the migration of findings in earlier formats.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;
use stormglass_sim::chance::Overrides;

use super::{FINDING_FORMAT, Outcome};
use crate::campaign::{self, RunRequest, build, write_atomically};
use crate::faults::Script;
use crate::outcome::is_default;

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
        let request = RunRequest::new(&self.story, self.seed, self.bug.as_deref()).under(self.schedule);
        campaign::file_name(&request, &self.overrides, self.until_ns)
    }

    /// Writes the finding into `folder`, which is created if it does not exist. If the usual name is taken by the
    /// finding of another failure, the id of this one is added to it.
    pub fn save(&self, folder: &Path) -> io::Result<PathBuf> {
        let text = crate::support::pretty(self)?;
        let saved: campaign::SavedRun = serde_json::from_str(&text)?;
        let ids = saved.expected.as_ref().map(campaign::ids_of).unwrap_or_default();
        let path = campaign::free_path(folder.join(self.file_name()), &ids);
        write_atomically(&path, text.as_bytes())?;
        Ok(path)
    }

    /// Reads a finding. The error says which file it is, what is wrong with it and what to do.
    pub fn load(path: &Path) -> Result<Finding, String> {
        campaign::read_finding(path)
    }
}

impl campaign::SavedRun {
    /// Translates what only earlier formats have, in the request that replays this run.
    pub(crate) fn migrate(&self, request: &mut RunRequest) {
        // Format 6 stores the faults that took effect. Later formats store scripts, the planners' decisions.
        if let Some(run) = &self.expected
            && run.scripts.is_empty()
            && !run.steps.is_empty()
        {
            *request = request.clone().with_steps(run.steps.clone());
        }
        // Up to format 9, a script may crash servers at random syncs. The faults that took effect say at which.
        if let Some(run) = &self.expected
            && request.rules.scripts.iter().any(Script::samples_syncs)
        {
            request.rules.scripts.iter_mut().for_each(Script::remove_crash_points);
            let mut steps = run.steps.clone();
            steps.iter_mut().for_each(|step| step.is_at_crash_point = false);
            *request = request.clone().with_steps(steps);
        }
        // Up to format 5, these made-up streams marked a finding that was shrunk from one of an earlier format.
        for marker in ["before format 5", "interleaved starts", "shared start"] {
            request.overrides.calm_streams.remove(marker);
        }
        request.rules.format = None;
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
        let request = campaign::SavedRun::load(&finding.save(folder.path()).unwrap()).unwrap().request();
        assert_eq!(request.overrides, Overrides::default());
    }
}
