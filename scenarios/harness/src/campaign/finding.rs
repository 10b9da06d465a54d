//! Findings: failures saved as files that replay.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;
use stormglass_sim::chance::Overrides;

use super::reworded::is_same_failure;
use super::{Baseline, Unit, build, write_atomically};
use crate::outcome::{Identity, Outcome, Profile, Verdict, is_default};
use crate::recording::{self, Store};
use crate::run::catalog::Catalog;
use crate::support::inputs::Hashes;
use crate::support::streams::{EARLY_FAULTS, STYLE};
use crate::support::terminal::print_note;

/// The version of the finding file format. Older files replay with the behaviour of their version:
/// - 1: faults are not grouped into episodes.
/// - Up to 2: seeds do not share a startup phase.
/// - 3: the seeds that share a startup phase are consecutive.
/// - Up to 3: the first fault of a long storm may come late.
/// - Up to 4: all disks use the POSIX model; see [`Overrides::BEFORE_FORMAT_5`].
const FORMAT: u32 = 5;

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

/// The content of a finding's file.
#[derive(Serialize)]
struct Stored<'a> {
    #[serde(flatten)]
    finding: &'a Finding,
    #[serde(flatten)]
    attachments: Attachments,
}

/// Extra data that a finding's JSON file stores next to the fields of [`Finding`]. `programs` and
/// `inputs` are set only if the story comes from a story file.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Attachments {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) programs: Option<Hashes>,
    /// The hash of the manifest of its recorded inputs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) inputs: Option<String>,
    #[serde(default, skip_serializing_if = "Baseline::is_unmeasured")]
    pub(crate) reproduction: Baseline,
}

impl Attachments {
    pub(crate) fn read(finding: &Path) -> Attachments {
        read_text(finding).ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Creates attachments that contain only a reproduction rate.
    pub(crate) fn of(reproduction: Baseline) -> Attachments {
        Attachments { reproduction, ..Attachments::default() }
    }
}

impl Finding {
    /// Creates the finding of a run.
    pub fn new(outcome: Outcome, overrides: Overrides) -> Finding {
        Finding {
            format: FORMAT,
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
        let mut name = self.unit().name();
        if !self.overrides.is_empty() || self.until_ns.is_some() {
            let mut text = serde_json::to_string(&self.overrides).unwrap_or_default();
            if let Some(until) = self.until_ns {
                text.push_str(&until.to_string());
            }
            name.push_str(&format!("-{:08x}", fnv1a(&text)));
        }
        name + ".json"
    }

    pub(crate) fn profile(&self) -> Profile {
        self.expected.as_ref().map_or_else(|| Profile::of_stored_name(&self.story), Outcome::profile)
    }

    /// Returns the run for a worker.
    pub(crate) fn unit(&self) -> Unit {
        let unit = Unit::new(&self.story, self.seed, self.bug.as_deref()).under(self.schedule);
        let mut overrides = self.overrides.clone();
        if self.format == 1 {
            overrides.calm(STYLE.to_string());
        }
        if self.format < 3 && self.profile().is_loaded_from_file() {
            overrides.calm(crate::run::start::SHARED_START);
        }
        if self.format < 4 && self.profile() == Profile::Cluster {
            overrides.calm(crate::run::start::INTERLEAVED_STARTS);
            overrides.calm(EARLY_FAULTS.to_string());
        }
        if self.format < 5 {
            overrides.calm(Overrides::BEFORE_FORMAT_5);
        }
        Unit { overrides, until_ns: self.until_ns, ..unit }
    }

    /// Returns whether this finding records a safety or liveness violation.
    pub(crate) fn is_of_bug(&self) -> bool {
        self.expected.as_ref().is_some_and(|it| matches!(it.verdict, Verdict::Safety | Verdict::Liveness))
    }

    /// Returns whether `outcome`, which may come from another build, has one of this finding's
    /// failures.
    pub(crate) fn recurs_in(&self, outcome: &Outcome) -> bool {
        let identities = self.expected.iter().flat_map(Outcome::identities);
        identities.into_iter().any(|identity| match identity {
            // Findings from older versions, which stored no identities, also take this branch.
            Identity::Check { verdict, violation } => {
                verdict == outcome.verdict
                    && outcome.fall.as_ref().is_some_and(|now| is_same_failure(&violation, now))
            }
            identity => outcome.has_identity(&identity.key()),
        })
    }

    /// Like `recurs_in`, but allows for an edit to the program under test: an exit that was
    /// recorded without an error message also matches the same exit with a message.
    pub(crate) fn recurs_after_edit(&self, outcome: &Outcome) -> bool {
        let was_silent = |identity: Identity| {
            let key = identity.without_message().key();
            self.expected.as_ref().is_some_and(|it| it.verdict == outcome.verdict && it.has_identity(&key))
        };
        self.recurs_in(outcome) || outcome.identities().into_iter().any(was_silent)
    }

    /// Returns whether a replay reproduced this finding's failure. A failure of the same check at
    /// the same event counts even if its text differs, because the claim may have been reworded.
    pub(crate) fn has_failure_of(&self, outcome: &Outcome) -> bool {
        let Some(expected) = &self.expected else { return false };
        match (&expected.fall, &outcome.fall) {
            (Some(stored), Some(now)) => {
                let is_same_event = (expected.at_ns, expected.events) == (outcome.at_ns, outcome.events);
                let is_worded = matches!(expected.identities()[..], [Identity::Check { .. }]);
                self.recurs_in(outcome)
                    || is_worded && stored.oracle == now.oracle && is_same_event && expected.digest.is_some()
            }
            (stored, now) => stored.is_none() && now.is_none(),
        }
    }

    /// Returns whether the run ended like the recorded one. For another build only the times are compared,
    /// since digests cover texts that may have changed.
    pub(crate) fn ends_like(&self, outcome: &Outcome) -> bool {
        let is_same_build = self.stormglass == build();
        self.expected.as_ref().is_some_and(|expected| {
            expected.at_ns == outcome.at_ns && (!is_same_build || expected.digest == outcome.digest)
        })
    }

    /// Writes the finding into `folder`, which is created if it does not exist.
    pub fn save(&self, folder: &Path) -> io::Result<PathBuf> {
        let path = folder.join(self.file_name());
        write_atomically(&path, &self.text(None)?)?;
        Ok(path)
    }

    /// Returns the content of the file.
    pub(crate) fn text(&self, attachments: Option<Attachments>) -> io::Result<Vec<u8>> {
        let stored = Stored { finding: self, attachments: attachments.unwrap_or_default() };
        let mut text = serde_json::to_vec_pretty(&stored)?;
        text.push(b'\n');
        Ok(text)
    }

    /// Returns the content of the file at `path`, and stores the inputs of a story file next to it. A stream gets none.
    #[doc(hidden)]
    pub fn text_with_inputs(&self, stories: &Catalog, path: &Path) -> io::Result<Vec<u8>> {
        self.text_with_baseline(stories, path, Baseline::default())
    }

    /// Serializes the finding together with its measured reproduction rate.
    pub(crate) fn text_with_baseline(
        &self,
        stories: &Catalog,
        path: &Path,
        reproduction: Baseline,
    ) -> io::Result<Vec<u8>> {
        let programs = stories.hashes(&self.story).cloned();
        let is_stream = path == Path::new("-") || fs::symlink_metadata(path).is_ok_and(|it| !it.is_file());
        let save = || recording::save(&self.story, &Store::next_to(path)?);
        // The finding matters more than its inputs.
        let warn =
            |error: &_| print_note(format!("{}: its inputs are not recorded: {error}", path.display()));
        let inputs = (self.profile().is_loaded_from_file() && !is_stream)
            .then(save)
            .and_then(|it| it.inspect_err(warn).ok());
        self.text(Some(Attachments { programs, inputs, reproduction }))
    }

    /// Reads a finding. The error says which file it is, what is wrong with it and what to do.
    pub fn load(path: &Path) -> Result<Finding, String> {
        let shown = path.display();
        let text = read_text(path).map_err(|error| format!("{shown}: {error}"))?;
        let value: serde_json::Value = serde_json::from_str(&text).map_err(|error| {
            format!("{shown}: not JSON ({error}); a replay file is what `fuzz` writes into findings/")
        })?;
        match value.get("format").and_then(serde_json::Value::as_u64) {
            Some(format) if (1..=FORMAT.into()).contains(&format) => {}
            Some(format) => {
                let advice = "replay it with the version of Stormglass that wrote it";
                return Err(format!(
                    "{shown}: format {format}, this version reads format 1 to {FORMAT}; {advice}"
                ));
            }
            None => {
                return Err(format!(
                    "{shown}: not a replay file: its `format` is missing; `fuzz` writes them into findings/"
                ));
            }
        }
        let invalid = |error| format!("{shown}: not a replay file: {error}");
        let Baseline { failed, tries, .. } =
            serde_json::from_str::<Attachments>(&text).map_err(invalid)?.reproduction;
        if failed > tries {
            return Err(format!(
                "{shown}: its `reproduction` is damaged: {failed} of {tries} tries cannot have failed"
            ));
        }
        serde_json::from_str(&text).map_err(invalid)
    }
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

    fn finding() -> Finding {
        let violation = Violation::new("always", "x stays", "x went");
        Finding::new(
            Outcome::lost("kv/lost_reply", 417, Some("late-ack"), Verdict::Safety, violation),
            Overrides::default(),
        )
    }

    #[test]
    fn a_finding_is_read_back() {
        let folder = tempfile::tempdir().unwrap();
        let path = finding().save(&folder.path().join("deep/findings")).unwrap();
        assert!(path.ends_with("kv.lost_reply-417-late-ack.json"), "{}", path.display());
        let loaded = Finding::load(&path).unwrap();
        assert_eq!((loaded.seed, loaded.signature.as_deref()), (417, Some("always: x stays")));
        assert_eq!(loaded.expected, finding().expected);
        assert_eq!(
            fs::read_dir(path.parent().unwrap()).unwrap().count(),
            1,
            "no half-written file stays behind"
        );
    }

    #[test]
    fn each_run_of_a_seed_has_its_own_file() {
        let mut names = std::collections::BTreeSet::from([finding().file_name()]);
        for value in 0..50 {
            let mut other = finding();
            other.overrides.set("a/rand", 0, value);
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
            Finding::load(&path).unwrap_err()
        };
        assert!(error("{").contains("not JSON"));
        assert!(error("{}").contains("`format` is missing"));
        assert!(error("{\"format\":9}").contains("format 9, this version reads format 1"));
        assert!(error("{\"format\":1}").contains("missing field"));
        fs::remove_file(&path).unwrap();
        assert!(Finding::load(&path).unwrap_err().contains("x.json"));
    }
}
