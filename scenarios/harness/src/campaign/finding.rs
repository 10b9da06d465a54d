//! Reads and writes findings, the files from which a failure replays, and compares a replay with its finding.

use std::path::Path;
use std::{fs, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::environment::EnvironmentHashes;
use super::reproduction::REVISION;
use super::{Recipe, Reproduction, build};
use crate::outcome::{Failure, FailureSignature, RunResult, StoryKind, Tolerance};
use crate::run::Catalog;
use crate::run::inputs::{self, InputStore, Manifest};
use crate::support::inputs::{Hashes, PRIVATE};
use crate::support::{LIKELY_CAUSE, cache, print_note};

/// The format of the findings that this version writes. It reads all earlier ones.
pub(super) const FINDING_FORMAT: u32 = 10;

/// A finding: the recipe of a run, and how that run has ended. `stored/finding.rs` defines its JSON.
#[derive(Clone, Debug)]
pub struct SavedRun {
    /// The version of the file format.
    pub format: u32,
    /// The build that wrote the file.
    pub stormglass: String,
    /// The run as it was made. [`replay`](Self::replay) adds what that run has drawn.
    pub recipe: Recipe,
    /// The signature of the violation.
    pub signature: Option<String>,
    /// A description of the run after `shrink` has reduced it.
    pub summary: Option<String>,
    /// The outcome. A replay is compared with it.
    pub expected: Option<RunResult>,
}

/// The content of a finding's file.
#[derive(Serialize)]
struct FindingFile<'a> {
    #[serde(flatten)]
    finding: &'a SavedRun,
    #[serde(flatten)]
    attachments: Attachments,
}

/// The data in a finding's file besides the [`SavedRun`]. Only a story file has `programs` and `inputs`.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Attachments {
    /// The hashes of the story file, its programs and their files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) programs: Option<Hashes>,
    /// The hash of the manifest, the file that lists the recorded inputs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) inputs: Option<String>,
    #[serde(default, skip_serializing_if = "Reproduction::is_unmeasured")]
    pub(crate) reproduction: Reproduction,
    /// The [`REVISION`] under which `reproduction` was measured. It is `None` in files older than format 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) revision: Option<u32>,
    /// The name under which the private cache has the run's environment, if all its code is in the test program.
    #[serde(skip_serializing_if = "Option::is_none")]
    environment_id: Option<String>,
}

impl Attachments {
    /// Reads the attachments of a finding. The hashes of private files come from the cache, if it has them.
    pub(crate) fn read(finding: &Path) -> Attachments {
        let mut attachments: Attachments =
            read_text(finding).ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default();
        for hash in attachments.programs.iter_mut().flat_map(Hashes::values_mut) {
            if let Some(name) = hash.strip_prefix(PRIVATE).map(str::trim_start) {
                let kept = inputs::is_hash(name).then(|| fs::read_to_string(cache::private_path(name)).ok());
                *hash = kept.flatten().unwrap_or_else(|| PRIVATE.to_owned());
            }
        }
        attachments
    }
}

impl SavedRun {
    /// Creates the finding of a run that was made from `recipe`.
    pub fn new(recipe: &Recipe, mut outcome: RunResult) -> Self {
        let overrides = &recipe.overrides;
        // A replay follows the fault scripts that the run has recorded, so those of its recipe are not needed. The
        // exception is a run with redraws, which draw all decisions after some point again.
        if !outcome.scripts.is_empty() && !overrides.is_empty() && overrides.redraws.is_empty() {
            outcome.rules.scripts.clear();
        }
        Self {
            format: FINDING_FORMAT,
            stormglass: build().into(),
            recipe: recipe.repeating(&outcome),
            signature: outcome.signature(),
            summary: None,
            expected: Some(outcome),
        }
    }

    /// Returns this finding as one of this build, with the outcome of its replay.
    pub(crate) fn renewed(&self, replay: RunResult) -> Self {
        Self { summary: self.summary.clone(), ..Self::new(&self.recipe, replay) }
    }

    /// Returns the usual name of the finding's file.
    pub fn file_name(&self) -> String {
        file_name(&self.recipe)
    }

    pub(crate) fn profile(&self) -> StoryKind {
        self.expected
            .as_ref()
            .map_or_else(|| StoryKind::of_stored_name(&self.recipe.story), |run| run.profile)
    }

    /// Returns the recipe that replays the finding with its recorded settings and fault *scripts*, which hold all that
    /// the planners decided in each storm.
    pub(crate) fn replay(&self) -> Recipe {
        let Some(run) = &self.expected else { return self.migrated() };
        let recipe = self.migrated().with_scripts(&run.scripts).with_settings(run.settings.clone());
        Recipe { focus: self.ids(), ..recipe }
    }

    /// Returns the failures that this finding stands for.
    pub(crate) fn failures(&self) -> Vec<&Failure> {
        self.expected.as_ref().map(RunResult::main_failures).unwrap_or_default()
    }

    /// Returns the ids of these failures.
    pub(crate) fn ids(&self) -> Vec<String> {
        self.failures().into_iter().map(Failure::id).collect()
    }

    /// Returns whether this finding records a misbehaviour of the system under test, rather than a limit or a mistake
    /// of the test. This is unrelated to the field `bug`, which names a planted bug.
    pub(crate) fn is_of_system_failure(&self) -> bool {
        self.failures().into_iter().any(Failure::is_of_system)
    }

    pub(crate) fn is_of_this_build(&self) -> bool {
        self.stormglass == build()
    }

    /// Returns whether this program saved the finding, and contains all code that it ran.
    pub(super) fn is_of_this_program(&self) -> bool {
        self.is_of_this_build() && self.profile() == StoryKind::Linked
    }

    /// Returns a message if the replay `outcome` lacks the failure although this same build saved the finding at
    /// `path`. No fix can explain that, so the message names the likely cause.
    pub(crate) fn why_unexplained(&self, path: &Path, outcome: &RunResult) -> Option<String> {
        let is_repeatable = self.expected.as_ref().is_some_and(|run| !run.is_cut_short());
        if !self.is_of_system_failure()
            || !self.is_of_this_program()
            || !is_repeatable
            || self.is_repeated_by(outcome)
        {
            return None;
        }
        let environment = Attachments::read(path).environment_id.and_then(|id| EnvironmentHashes::kept(&id));
        let cause = match environment.and_then(|saved| saved.differences(&EnvironmentHashes::current())) {
            Some(differences) => format!("these environment variables differ: {differences}"),
            None => format!(
                "the file, a limit or an input was changed, or the run is not deterministic: `determinism` finds \
                 out{LIKELY_CAUSE}"
            ),
        };
        Some(format!("it no longer fails, although this program saved it, so no fix explains that; {cause}"))
    }

    /// Returns whether a run has one of this finding's failures.
    pub(crate) fn recurs_in(&self, outcome: &RunResult, tolerance: Tolerance) -> bool {
        self.failures().into_iter().any(|failure| outcome.has(failure, tolerance))
    }

    /// Returns whether a replay ended as this finding says. A failure of the same check at the same
    /// event counts even if its text differs, because the claim may have been reworded.
    pub(crate) fn is_repeated_by(&self, outcome: &RunResult) -> bool {
        let Some(expected) = &self.expected else { return false };
        let (Some(stored), Some(now)) = (expected.violation(), outcome.violation()) else {
            return expected.violation().is_none() && outcome.violation().is_none();
        };
        // A run without a digest lost its process, so its last event is unknown.
        let is_same_event =
            expected.digest.is_some() && (expected.at_ns, expected.events) == (outcome.at_ns, outcome.events);
        let is_identified_by_claim = matches!(expected.identities()[..], [FailureSignature::Check { .. }]);
        // If the finding's own failure is fixed, another one of the same run comes first.
        let is_other = expected.failures.iter().skip(1).any(|other| other.violation.claim == now.claim);
        let is_reworded = is_identified_by_claim && stored.oracle == now.oracle && is_same_event && !is_other;
        self.recurs_in(outcome, Tolerance::OtherBuild) || is_reworded
    }

    /// Returns whether the run ended like the recorded one. For another build only the times are compared,
    /// since digests cover texts that may have changed.
    pub(crate) fn ends_like(&self, outcome: &RunResult) -> bool {
        self.expected.as_ref().is_some_and(|expected| {
            expected.at_ns == outcome.at_ns && (!self.is_of_this_build() || expected.digest == outcome.digest)
        })
    }

    /// Returns the JSON to write to `path`. For a story file, it also stores the recorded inputs next to `path`, unless
    /// that is stdout or not a regular file.
    pub fn text_with_inputs(&self, stories: &Catalog, path: &Path) -> io::Result<Vec<u8>> {
        self.text(path, Some(stories), Reproduction::default())
    }

    /// Does the same, but stores no inputs without `stories`. `reproduction` is how often similar runs fail.
    pub(crate) fn text(
        &self,
        path: &Path,
        stories: Option<&Catalog>,
        reproduction: Reproduction,
    ) -> io::Result<Vec<u8>> {
        let mut programs = stories.and_then(|stories| stories.hashes(&self.recipe.story)).cloned();
        let is_stream =
            path == Path::new("-") || fs::symlink_metadata(path).is_ok_and(|file| !file.is_file());
        let mut inputs = None;
        if stories.is_some() && self.profile().is_loaded_from_file() && !is_stream {
            match InputStore::next_to(path).and_then(|store| inputs::save(&self.recipe.story, &store)) {
                Ok(manifest_hash) => inputs = Some(manifest_hash),
                // The finding matters more than its inputs.
                Err(error) => print_note(format!("{}: its inputs are not recorded: {error}", path.display())),
            }
        }
        for hash in programs.iter_mut().flat_map(Hashes::values_mut) {
            if inputs::is_withheld(hash) {
                let kept = cache::keep_private(hash.as_bytes());
                *hash = kept.map_or_else(|_| PRIVATE.to_owned(), |name| format!("{PRIVATE} {name}"));
            }
        }
        let revision = self.is_of_this_build().then_some(REVISION);
        let environment_id = self.is_of_this_program().then(|| EnvironmentHashes::current().keep()).flatten();
        let attachments = Attachments { programs, inputs, reproduction, revision, environment_id };
        Ok(crate::support::pretty(&FindingFile { finding: self, attachments })?.into_bytes())
    }

    /// Reads a finding. The error says which file it is, what is wrong with it and what to do.
    pub fn load(path: &Path) -> Result<Self, String> {
        read_finding(path)
    }
}

/// Returns the manifest of a finding, if this host can replay its recording.
pub(crate) fn replayable_manifest(finding: &Path) -> Option<Manifest> {
    let manifest = manifest_of(finding).ok()??;
    (manifest.lacking.is_empty() && manifest.check_architecture().is_ok() && manifest.verify().is_ok())
        .then_some(manifest)
}

/// Reads the manifest of a finding; `None` if it names none, or the store lacks it.
pub fn manifest_of(finding: &Path) -> io::Result<Option<Manifest>> {
    let Some(hash) = Attachments::read(finding).inputs else { return Ok(None) };
    InputStore::next_to(finding)?.manifest(&hash)
}

/// Returns the name of a finding's file, as the public `Finding::file_name` describes it.
pub(crate) fn file_name(recipe: &Recipe) -> String {
    let (mut name, Recipe { overrides, until_ns, .. }) = (recipe.name(), recipe);
    if !overrides.is_empty() || until_ns.is_some() {
        let mut text = serde_json::to_string(overrides).unwrap_or_default();
        text.extend(until_ns.map(|until| until.to_string()));
        name.push_str(&format!("-{:08x}", fnv1a(&text)));
    }
    name + ".json"
}

/// Reads the file of a finding, and checks its format.
pub(crate) fn read_finding<T: DeserializeOwned>(path: &Path) -> Result<T, String> {
    let text = read_text(path).map_err(|error| error.to_string());
    text.and_then(|text| parse_finding(&text)).map_err(|why| format!("{}: {why}", path.display()))
}

fn parse_finding<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let value: serde_json::Value = serde_json::from_str(text)
        .map_err(|error| format!("not JSON ({error}); a replay file is what `fuzz` writes into findings/"))?;
    let format = value.get("format").and_then(serde_json::Value::as_u64);
    let format =
        format.ok_or("not a replay file: its `format` is missing; `fuzz` writes them into findings/")?;
    if !(1..=FINDING_FORMAT.into()).contains(&format) {
        let advice = "replay it with the version of Stormglass that wrote it";
        return Err(format!("format {format}, this version reads format 1 to {FINDING_FORMAT}; {advice}"));
    }
    let invalid = |error| format!("not a replay file: {error}");
    let attachments: Attachments = serde_json::from_str(text).map_err(invalid)?;
    let Reproduction { failed, tries, .. } = attachments.reproduction;
    if failed > tries {
        return Err(format!("its `reproduction` is damaged: {failed} of {tries} tries cannot have failed"));
    }
    serde_json::from_str(text).map_err(invalid)
}

/// Reads a text file and strips the byte order mark, if there is one.
fn read_text(path: &Path) -> io::Result<String> {
    fs::read_to_string(path).map(|text| text.trim_start_matches('\u{feff}').to_owned())
}

/// Computes the FNV-1a hash, which names files and so must never change.
fn fnv1a(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::{Verdict, Violation};

    fn finding() -> SavedRun {
        let violation = Violation::new("always", "x stays", "x went");
        let run = RunResult::lost("kv/lost_reply", 417, Some("late-ack"), Verdict::Safety, violation);
        SavedRun::new(&Recipe::of(&run), run)
    }

    #[test]
    fn each_run_of_a_seed_has_its_own_file() {
        let mut names = std::collections::BTreeSet::from([finding().file_name()]);
        for value in 0..50 {
            let mut other = finding();
            other.recipe.overrides.set("a/rand", 0, value);
            let name = other.file_name();
            assert!(name.starts_with("kv.lost_reply-417-late-ack-") && name.ends_with(".json"), "{name}");
            assert!(names.insert(name), "{value}");
        }
    }

    #[test]
    fn an_error_names_the_file_and_explains_the_problem() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.json");
        let error = |text: &str| {
            fs::write(&path, text).unwrap();
            SavedRun::load(&path).unwrap_err()
        };
        assert!(error("{").contains("not JSON"));
        assert!(error("{}").contains("`format` is missing"));
        assert!(error("{\"format\":99}").contains("format 99, this version reads format 1"));
        assert!(error("{\"format\":1}").contains("missing field"));
        fs::remove_file(&path).unwrap();
        assert!(SavedRun::load(&path).unwrap_err().contains("x.json"));
    }
}
