//! The corpus: findings of earlier campaigns, which a campaign replays before its own seeds as regression tests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::tally::known::is_same_story;
use super::verify::FINDING_BUDGET;
use super::{
    Attachments, Campaign, FixRecord, FixStatus, KnownFailures, Pool, SavedRun, measure_recorded,
    stored_rate, verify_kept,
};
use crate::outcome::{Failure, Remark, names_story_file};
use crate::run::Catalog;
use crate::run::inputs::{self, TrustedStories};
use crate::story::Story;
use crate::support::claims::resolve;
use crate::support::{CommandError, counted, print_wrapped_note};

#[derive(Default)]
pub(super) struct Corpus {
    folder: PathBuf,
    pub(super) findings: Vec<(PathBuf, SavedRun)>,
    /// The number of findings whose story this program does not have.
    without_story: usize,
    /// The number of findings of planted bugs, which are expected to fail.
    planted: usize,
    /// Whether a finding names a story that no longer exists. Findings of existing stories outside this campaign are no
    /// problem, since several campaigns may share a corpus.
    pub(super) has_orphan: bool,
    /// The stories with a finding that passes, but is not shown to be fixed.
    pub(super) undecided_stories: BTreeSet<String>,
    /// The findings that did not run, or that passed without being shown to be fixed: the reason for each file.
    pub(super) unverified: BTreeMap<String, String>,
    /// Whether a finding that is shown to be fixed gets a note too.
    is_verbose: bool,
}

impl Campaign {
    /// Sets how much the corpus prints. Returns its folder, if it has yet to run.
    pub(crate) fn prepare_corpus(&mut self, is_verbose: bool) -> Option<PathBuf> {
        let corpus = self.corpus.as_mut()?;
        corpus.is_verbose = is_verbose;
        Some(corpus.folder.clone())
    }
}

impl Corpus {
    /// Reads the findings of `folder` that belong to one of the `chosen` stories. Prints a note for each finding whose
    /// story is not among `all`. Each shard reads all of them, since the jobs of a matrix may test different builds.
    pub(super) fn read(folder: &Path, all: &[Story], chosen: &[&Story]) -> Result<Corpus, CommandError> {
        let mut corpus = Corpus { folder: folder.to_owned(), ..Corpus::default() };
        for path in json_files(folder)? {
            let mut finding = SavedRun::load(&path).map_err(CommandError::Usage)?;
            let name = story_near(&path, &finding.recipe.story);
            let story = chosen.iter().find(|story| is_same_story(story.name(), &name));
            let is_file = names_story_file(&name) && Path::new(&name).is_file();
            let is_gone = !is_file && all.iter().all(|story| story.name() != finding.recipe.story);
            let is_planted = finding.recipe.bug.is_some();
            let why = if is_planted {
                corpus.planted += 1;
                "it is of a planted bug".to_owned()
            } else if let Some(story) = story {
                finding.recipe.story = story.name().into();
                corpus.findings.push((path, finding));
                continue;
            } else if is_gone {
                corpus.without_story += 1;
                corpus.has_orphan = true;
                let why = format!(
                    "there is no story `{}`; if it was renamed, change `story` in this file",
                    finding.recipe.story
                );
                print_wrapped_note(format!("{}: not run: {why}", path.display()));
                why
            } else {
                format!("its story `{}` is not in this campaign", finding.recipe.story)
            };
            corpus
                .unverified
                .insert(path.display().to_string(), Remark::FindingNotRun { why: &why }.to_string());
        }
        Ok(corpus)
    }

    /// Returns whether the corpus holds fixed bugs. It does not if the campaign saves all its `findings` there.
    pub(super) fn has_fixed_bugs(&self, findings: &Path) -> bool {
        resolve(&self.folder) != resolve(findings)
    }

    /// Replays the findings, and returns a summary. Calls `on_failure` with the finding and each run of it that fails.
    ///
    /// A replay that lacks the finding's failure proves little if the program has changed, since the seed then gives
    /// another run. In that case, runs that are similar to the finding decide whether it is fixed.
    pub(super) fn run(
        &mut self,
        stories: &Catalog,
        pool: &mut Pool,
        known: &KnownFailures,
        has_fixed_bugs: bool,
        on_failure: &mut dyn FnMut(&SavedRun, SavedRun) -> Result<(), CommandError>,
    ) -> Result<String, CommandError> {
        for (_, finding) in &mut self.findings {
            continue_past_known(finding, known);
        }
        let replays = pool.run_all(self.findings.iter().map(|(_, finding)| finding.replay()).collect())?;
        let mut failing = BTreeSet::new();
        let mut undecided = BTreeMap::new();
        for ((path, finding), replay) in self.findings.iter().zip(replays) {
            // The build that saved a finding must fail again. If it does not, the cause cannot be a fix.
            if let Some(why) = finding.why_unexplained(path, &replay) {
                undecided.insert(path.display().to_string(), why);
                self.undecided_stories.insert(finding.recipe.story.clone());
            }
            let recurs = !replay.failures.is_empty() && finding.is_repeated_by(&replay);
            let fails =
                recurs || replay.failures.iter().any(|failure| is_unexpected(failure, finding, known));
            if fails {
                FixRecord::withdraw_if_back(finding, path, &replay);
                failing.insert(path);
                on_failure(finding, finding.renewed(replay))?;
            }
            // A bug that is listed as open needs no proof of a fix.
            let is_listed = |failure: &&Failure| known.entry(failure, &finding.recipe.story).is_some();
            let is_open = !has_fixed_bugs && finding.failures().iter().all(is_listed);
            if !recurs && may_be_stale(finding) {
                if is_open && lacks_rate(finding, path) {
                    let why = "its similar runs, since it is listed as known and has no failure rate";
                    self.unverified
                        .insert(path.display().to_string(), Remark::FindingNotRun { why }.to_string());
                    continue;
                }
                let status = try_similar_runs(finding, path, stories, pool)?;
                let is_fixed = status.is_fixed();
                if self.is_verbose || !is_fixed {
                    print_wrapped_note(status.in_corpus(path, str::to_owned));
                }
                if let Some(failed_run) = status.finding() {
                    failing.insert(path);
                    on_failure(finding, failed_run.clone())?;
                } else if !is_fixed {
                    undecided.insert(path.display().to_string(), status.to_string());
                    if !is_open {
                        self.undecided_stories.insert(finding.recipe.story.clone());
                    }
                }
            } else if !fails {
                warn_of_unused_streams(finding, path, pool)?;
            }
        }
        let summary = self.summary(failing.len(), undecided.len());
        self.unverified.extend(undecided);
        Ok(summary)
    }

    fn summary(&self, failing: usize, undecided: usize) -> String {
        let mut summary =
            format!("{} run, {failing} still failing", counted(self.findings.len() as u64, "finding"));
        for (count, what) in [
            (undecided, "pass, but are not shown to be fixed"),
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

fn json_files(folder: &Path) -> Result<Vec<PathBuf>, CommandError> {
    let shown = folder.display();
    let entries = std::fs::read_dir(folder).map_err(|error| {
        CommandError::usage(format!("--corpus {shown}: {error}; correct the path, or create the folder"))
    })?;
    let mut paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<Vec<_>, _>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    paths.sort();
    Ok(paths)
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

/// Returns whether a failure in the replay of `finding` must be reported.
fn is_unexpected(failure: &Failure, finding: &SavedRun, known: &KnownFailures) -> bool {
    // After a fix, a shrunk run may test too little to pass. That is left to the similar runs.
    let is_only_undecided = !failure.verdict.is_failure() && may_be_stale(finding);
    !is_only_undecided && known.entry(failure, &finding.recipe.story).is_none()
}

fn try_similar_runs(
    finding: &SavedRun,
    path: &Path,
    stories: &Catalog,
    pool: &mut Pool,
) -> Result<FixStatus, CommandError> {
    let programs = Attachments::read(path).programs;
    // With the same programs, a pass shows only that this build simulates other runs than the one that saved it.
    let is_only_upgraded = !finding.is_of_this_build()
        && finding.profile().is_loaded_from_file()
        && (programs.is_none() || programs.as_ref() == stories.hashes(&finding.recipe.story));
    let baseline = |pool: &Pool| {
        let stored = stored_rate(finding, path);
        // Whatever another build has measured, this one may not find the failure at all.
        let is_upgraded = !finding.is_of_this_build();
        if is_only_upgraded || !is_upgraded && !stored.is_vague() {
            return Ok(stored);
        }
        // The recorded story came with the finding, so it may run commands on the host only if the user has it too.
        let trust = TrustedStories::of_finding(path, Path::new(&finding.recipe.story));
        let measured =
            inputs::with_trust(trust, || measure_recorded(path, || pool.another(), FINDING_BUDGET))?;
        Ok(measured.filter(|rate| is_upgraded || rate.tries > stored.tries).unwrap_or(stored))
    };
    let mut record = FixRecord::read(finding, path, stories).unless(is_only_upgraded);
    // `drop` discards the progress notes.
    let status = verify_kept(finding, &mut record, baseline, pool, &drop)?;
    Ok(if is_only_upgraded { status.into_unchanged() } else { status })
}

/// Makes the runs of a finding continue past the failures in `known`, except for the finding's own. If `known` lists
/// only some of the finding's failures, the finding keeps only the unlisted ones.
pub(crate) fn continue_past_known(finding: &mut SavedRun, known: &KnownFailures) {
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
