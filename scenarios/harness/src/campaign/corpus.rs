//! The corpus: findings of earlier runs, which campaigns and tests replay before their own seeds as regression tests.
//!
//! A replay that lacks the finding's failure proves little if the program has changed, since the seed then gives another
//! run. So [`Corpus::replay`] leaves such findings to [`Corpus::verify_next`], where similar runs decide about the fix.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};

use super::tally::known::is_same_story;
use super::verify::{FINDING_BUDGET, verify_kept};
use super::{
    Attachments, FixRecord, FixStatus, KeptFinding, KnownFailures, Pool, SavedRun, measure_recorded,
    stored_rate,
};
use crate::outcome::{Failure, Remark, RunResult, names_story_file};
use crate::run::Catalog;
use crate::run::inputs::{self, TrustedStories};
use crate::story::StoryDefinition;
use crate::support::{CommandError, counted, print_wrapped_note};

#[derive(Default)]
pub(crate) struct Corpus {
    pub(crate) findings: Vec<KeptFinding>,
    /// Whether the corpus is the folder into which a campaign saves all its findings. Otherwise its bugs count as fixed.
    pub(super) has_open_bugs: bool,
    /// Whether a finding that its own build no longer fails gets similar runs. A campaign, whose corpus may be large,
    /// is only undecided then.
    pub(crate) retries_own_findings: bool,
    /// The number of findings whose story no longer exists. Findings of existing stories outside this campaign are no
    /// problem, since several campaigns may share a corpus.
    without_story: usize,
    /// The number of findings of planted bugs, which are expected to fail.
    planted: usize,
    /// The findings that similar runs have yet to verify, each with whether it is listed as an open bug.
    waiting: VecDeque<(KeptFinding, bool)>,
    failing: BTreeSet<PathBuf>,
    /// The findings that pass, but are not shown to be fixed, and their stories if they keep these from passing.
    undecided: BTreeMap<PathBuf, Option<String>>,
    /// The findings that did not run, or that passed without being shown to be fixed: the reason for each file.
    pub(crate) unverified: BTreeMap<String, String>,
}

impl Corpus {
    /// Returns the paths of the findings in a folder, in order.
    pub(crate) fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
        let mut paths =
            std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
        paths.sort();
        Ok(paths)
    }

    /// Adds a finding of `story`, which it may know by another name.
    pub(crate) fn add(&mut self, path: PathBuf, mut finding: SavedRun, story: &StoryDefinition) {
        finding.recipe.story = story.name().into();
        self.findings.push(KeptFinding { path, finding });
    }

    /// Reads the findings of `folder` that belong to one of the `chosen` stories. Prints a note for each finding whose
    /// story is not among `all`. Each shard reads all of them, since the jobs of a matrix may test different builds.
    pub(super) fn of_campaign(
        folder: &Path,
        all: &[StoryDefinition],
        chosen: &[&StoryDefinition],
    ) -> Result<Corpus, CommandError> {
        let unreadable =
            |error| format!("--corpus {}: {error}; correct the path, or create the folder", folder.display());
        let mut corpus = Corpus::default();
        for path in Self::files(folder).map_err(|error| CommandError::usage(unreadable(error)))? {
            let finding = SavedRun::load(&path).map_err(CommandError::Usage)?;
            let saved_name = &finding.recipe.story;
            let name = story_near(&path, saved_name);
            let is_file = names_story_file(&name) && Path::new(&name).is_file();
            let why = if finding.recipe.bug.is_some() {
                corpus.planted += 1;
                "it is of a planted bug".to_owned()
            } else if let Some(story) = chosen.iter().find(|story| is_same_story(story.name(), &name)) {
                corpus.add(path, finding, story);
                continue;
            } else if !is_file && all.iter().all(|story| story.name() != saved_name) {
                corpus.without_story += 1;
                let why = format!(
                    "there is no story `{saved_name}`; if it was renamed, change `story` in this file"
                );
                print_wrapped_note(format!("{}: not run: {why}", path.display()));
                why
            } else {
                format!("its story `{saved_name}` is not in this campaign")
            };
            corpus.skip(&path, &why);
        }
        Ok(corpus)
    }

    fn skip(&mut self, path: &Path, why: &str) {
        self.unverified.insert(path.display().to_string(), Remark::FindingNotRun { why }.to_string());
    }

    /// Records that a finding passes, but is not shown to be fixed. The first reason stays.
    fn leave_undecided(&mut self, kept: &KeptFinding, why: String, is_open: bool) {
        self.undecided
            .entry(kept.path.clone())
            .or_insert((!is_open).then(|| kept.finding.recipe.story.clone()));
        self.unverified.entry(kept.path.display().to_string()).or_insert(why);
    }

    /// Replays all findings, and returns those that fail, each with its replay.
    pub(crate) fn replay(
        &mut self,
        pool: &mut Pool,
        known: &KnownFailures,
    ) -> Result<Vec<(KeptFinding, RunResult)>, CommandError> {
        self.findings.iter_mut().for_each(|kept| continue_past_known(&mut kept.finding, known));
        let replays = pool.run_all(self.findings.iter().map(|kept| kept.finding.replay()).collect())?;
        let mut failed = Vec::new();
        for (kept, replay) in self.findings.clone().into_iter().zip(replays) {
            let KeptFinding { path, finding } = &kept;
            self.withdraw_fixes(&replay);
            let recurs = !replay.failures.is_empty() && finding.is_repeated_by(&replay);
            let fails = recurs || has_unexpected_failure(&replay, finding, known);
            // The build that saved a finding must fail again. If it does not, the cause cannot be a fix.
            let unexplained = finding.why_unexplained(path, &replay);
            // A bug that is listed as open needs no proof of a fix.
            let is_listed = |failure: &&Failure| known.entry(failure, &finding.recipe.story).is_some();
            let is_open = self.has_open_bugs && finding.failures().iter().all(is_listed);
            // A run that has reached a limit of CPU time or memory may stay below it by chance.
            let is_unrepeatable = finding.is_of_system_failure()
                && finding.expected.as_ref().is_some_and(RunResult::is_cut_short);
            let is_retried = self.retries_own_findings && unexplained.is_some();
            if !recurs && (may_be_stale(finding) || is_unrepeatable || is_retried) {
                if is_open && lacks_rate(finding, path) {
                    self.skip(path, "its similar runs, since it is listed as known and has no failure rate");
                } else {
                    self.waiting.push_back((kept.clone(), is_open));
                }
            }
            if let Some(why) = unexplained {
                self.leave_undecided(&kept, why, false);
            }
            if fails {
                self.failing.insert(path.clone());
                failed.push((kept, replay));
            } else if !may_be_stale(finding) {
                warn_of_unused_streams(finding, path, pool)?;
            }
        }
        Ok(failed)
    }

    /// Makes the similar runs of the next finding whose replay has lacked its failure. Returns what they show.
    pub(crate) fn verify_next(
        &mut self,
        stories: &Catalog,
        pool: &mut Pool,
        progress: &dyn Fn(String),
    ) -> Result<Option<(KeptFinding, FixStatus)>, CommandError> {
        let Some((kept, is_open)) = self.waiting.pop_front() else { return Ok(None) };
        let status = try_similar_runs(&kept, stories, pool, progress)?;
        if status.finding().is_some() {
            self.failing.insert(kept.path.clone());
        } else if !status.is_fixed() {
            self.leave_undecided(&kept, status.to_string(), is_open);
        }
        Ok(Some((kept, status)))
    }

    /// Makes the next fix of each failure that `outcome` has again need a whole verification.
    pub(crate) fn withdraw_fixes(&self, outcome: &RunResult) {
        for kept in self.findings.iter().filter(|kept| kept.finding.recipe.story == outcome.story) {
            FixRecord::withdraw_if_back(&kept.finding, &kept.path, outcome);
        }
    }

    /// Returns the failures of a finding that count as fixed.
    pub(super) fn fixed_bugs<'a>(&self, kept: &'a KeptFinding) -> Vec<&'a Failure> {
        if self.has_open_bugs { Vec::new() } else { kept.finding.failures() }
    }

    /// Returns whether a finding keeps this story from passing, although it does not fail.
    pub(super) fn is_undecided(&self, story: &str) -> bool {
        self.without_story > 0 || self.undecided.values().flatten().any(|name| name == story)
    }

    pub(super) fn summary(&self) -> String {
        let failing = self.failing.len();
        let mut summary =
            format!("{} run, {failing} still failing", counted(self.findings.len() as u64, "finding"));
        for (count, what) in [
            (self.undecided.len(), "pass, but are not shown to be fixed"),
            (self.without_story, "not run, of stories that do not exist"),
            (self.planted, "not run, of planted bugs"),
        ] {
            if count > 0 {
                summary.push_str(&format!("; {count} {what}"));
            }
        }
        summary
    }
}

/// Returns whether a replay could pass although the finding's bug is still there, because the code may have changed.
fn may_be_stale(finding: &SavedRun) -> bool {
    finding.is_of_system_failure() && !finding.is_of_this_program()
}

/// Returns whether a finding would have to be measured before its fix could be verified.
fn lacks_rate(finding: &SavedRun, path: &Path) -> bool {
    stored_rate(finding, path).is_vague()
        || !finding.is_of_this_build() && finding.profile().is_loaded_from_file()
}

/// Returns whether the replay of `finding` has another failure that must be reported.
fn has_unexpected_failure(replay: &RunResult, finding: &SavedRun, known: &KnownFailures) -> bool {
    // After a fix, a shrunk run may test too little to pass. That is left to the similar runs.
    let may_be_undecided = may_be_stale(finding) || replay.tested.untested_runs() > 0;
    let mut unlisted = replay.failures.iter().filter(|it| known.entry(it, &finding.recipe.story).is_none());
    unlisted.any(|failure| failure.verdict.is_failure() || !may_be_undecided)
}

fn try_similar_runs(
    KeptFinding { path, finding }: &KeptFinding,
    stories: &Catalog,
    pool: &mut Pool,
    progress: &dyn Fn(String),
) -> Result<FixStatus, CommandError> {
    let programs = Attachments::read(path).programs;
    // With the same programs, a pass shows only that this build simulates other runs than the one that saved it.
    let is_only_upgraded = !finding.is_of_this_build()
        && finding.profile().is_loaded_from_file()
        && (programs.is_none() || programs.as_ref() == stories.hashes(&finding.recipe.story));
    let baseline = |pool: &Pool| {
        let stored = stored_rate(finding, path);
        // A rate that another build of Stormglass has measured may not apply: this build may never find the failure.
        let is_upgraded = !finding.is_of_this_build();
        let has_recording = finding.profile().is_loaded_from_file();
        if !has_recording || is_only_upgraded || !is_upgraded && !stored.is_vague() {
            return Ok(stored);
        }
        // The recorded story came with the finding, so it may run commands on the host only if the user has it too.
        let trust = TrustedStories::of_finding(path, Path::new(&finding.recipe.story));
        let measured =
            inputs::with_trust(trust, || measure_recorded(path, || pool.another(), FINDING_BUDGET))?;
        Ok(measured.filter(|rate| is_upgraded || rate.tries > stored.tries).unwrap_or(stored))
    };
    let mut record = FixRecord::read(finding, path, stories).unless(is_only_upgraded);

    let status = verify_kept(finding, &mut record, baseline, pool, progress)?;
    Ok(if is_only_upgraded { status.into_unchanged() } else { status })
}

/// Makes the runs of a finding continue past the failures in `known`, except for the finding's own. If `known` lists
/// only some of the finding's failures, the finding keeps only the unlisted ones.
fn continue_past_known(finding: &mut SavedRun, known: &KnownFailures) {
    let mut own: Vec<Failure> = finding.failures().into_iter().cloned().collect();
    let is_unlisted = |failure: &Failure| known.entry(failure, &finding.recipe.story).is_none();
    if own.iter().any(is_unlisted) {
        own.retain(is_unlisted);
    }
    let Some(expected) = &mut finding.expected else { return };
    let own_ids = own.iter().flat_map(Failure::ids).collect();
    expected.rules.known = &known.rules(&finding.recipe.story).known - &own_ids;
    finding.recipe.rules.known.clone_from(&expected.rules.known);
    expected.failures = own;
}

/// Returns the name or path with which to load a finding's story. A story file that is not at its
/// recorded path is looked up relative to each ancestor folder of the finding, since the campaign
/// may have had a different working directory.
pub(crate) fn story_near(finding: &Path, story: &str) -> String {
    if !names_story_file(story) || Path::new(story).is_file() {
        return story.to_owned();
    }
    let finding = std::path::absolute(finding).unwrap_or_default();
    let found = finding.ancestors().skip(1).map(|folder| folder.join(story)).find(|path| path.is_file());
    found.and_then(|path| path.to_str().map(str::to_owned)).unwrap_or_else(|| story.to_owned())
}

fn warn_of_unused_streams(finding: &SavedRun, path: &Path, pool: &mut Pool) -> Result<(), CommandError> {
    let streams = unused_streams(finding, pool)?;
    if !streams.is_empty() {
        print_wrapped_note(format!(
            "{}: passes, but no longer repeats the run that failed: the program does not use the random streams {} \
             any more",
            path.display(),
            streams.join(", ")
        ));
    }
    Ok(())
}

/// Returns the random streams that the finding overrides but its run does not use, a sign that the program has changed.
pub(crate) fn unused_streams(finding: &SavedRun, pool: &mut Pool) -> Result<Vec<String>, CommandError> {
    if finding.recipe.overrides.points.is_empty() {
        return Ok(Vec::new());
    }
    let (_, decisions) = pool.record(finding.replay())?;
    let used: BTreeSet<&str> = decisions.iter().map(|decision| decision.stream.as_str()).collect();
    let replaced = finding.replay().overrides.points.into_keys();
    let unused = replaced.filter(|stream| !used.contains(stream.as_str()));
    Ok(unused.map(|stream| format!("`{stream}`")).collect())
}
