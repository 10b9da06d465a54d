//! The corpus: findings of earlier campaigns, which a campaign runs before its own seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::tally::known::is_same_story;
use super::{Attachments, Campaign, FixStatus, KnownFailures, Pool, SavedRun, Shard, TimeBudget, verify};
use crate::outcome::{Failure, names_story_file};
use crate::run::Catalog;
use crate::story::Story;
use crate::support::claims::resolve;
use crate::support::{CommandError, counted, print_wrapped_note};

/// The time for checking that one saved finding is fixed, by making runs similar to it.
pub(crate) const SEARCH_TIME: TimeBudget = TimeBudget::Cpu(Duration::from_secs(60));

/// The findings of a folder that a campaign runs again.
pub(super) struct Corpus {
    folder: PathBuf,
    findings: Vec<(PathBuf, SavedRun)>,
    /// The number of findings whose story this program does not have.
    without_story: usize,
    /// The number of findings of planted bugs, which are expected to fail.
    planted: usize,
    /// Whether no shard can run any of the findings, and at least one names a story that no longer exists. Findings of
    /// existing stories outside this campaign are no problem, since several campaigns may share a corpus.
    pub(super) is_orphaned: bool,
    /// The findings that did not run or are undecided: the reason for each file.
    pub(super) skipped: BTreeMap<String, String>,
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
    /// Reads the findings of `folder` that belong to this shard of the campaign and to one of the `chosen`
    /// stories. Prints a note for each finding whose story is not among `all`.
    pub(super) fn read(
        folder: &Path,
        all: &[Story],
        chosen: &[&Story],
        shard: Shard,
    ) -> Result<Corpus, CommandError> {
        let shown = folder.display();
        let entries = std::fs::read_dir(folder).map_err(|error| {
            CommandError::usage(format!("--corpus {shown}: {error}; correct the path, or create the folder"))
        })?;
        let mut paths = Vec::new();
        for entry in entries {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                paths.push(path);
            }
        }
        paths.sort();
        let mut corpus = Corpus {
            folder: folder.to_owned(),
            findings: Vec::new(),
            without_story: 0,
            planted: 0,
            is_verbose: false,
            is_orphaned: false,
            skipped: BTreeMap::new(),
        };
        let mut has_runnable = false;
        let mut has_orphan = false;
        for (n, path) in (0..).zip(paths) {
            let finding = SavedRun::load(&path).map_err(CommandError::Usage)?;
            let name = story_near(&path, &finding.story);
            let story = chosen.iter().find(|story| is_same_story(story.name(), &name));
            let is_gone = !is_existing_file(&name) && all.iter().all(|story| story.name() != finding.story);
            has_runnable |= finding.bug.is_none() && story.is_some();
            has_orphan |= finding.bug.is_none() && is_gone;
            if !shard.has(n) {
                continue;
            }
            let why = if finding.bug.is_some() {
                corpus.planted += 1;
                "it is of a planted bug".to_owned()
            } else if let Some(story) = story {
                corpus.findings.push((path, SavedRun { story: story.name().into(), ..finding }));
                continue;
            } else if is_gone {
                corpus.without_story += 1;
                let why = format!(
                    "there is no story `{}`; if it was renamed, change `story` in this file",
                    finding.story
                );
                print_wrapped_note(format!("{}: not run: {why}", path.display()));
                why
            } else {
                format!("its story `{}` is not in this campaign", finding.story)
            };
            corpus.skipped.insert(path.display().to_string(), format!("not run: {why}"));
        }
        Ok(Corpus { is_orphaned: has_orphan && !has_runnable, ..corpus })
    }

    /// Returns whether the findings are those of fixed bugs. They are not if the corpus is the
    /// folder into which the campaign saves all its failures.
    pub(super) fn has_fixed_bugs(&self, findings: &Path) -> bool {
        resolve(&self.folder) != resolve(findings)
    }

    /// Replays the findings, and returns a summary. If one passes and the program has changed, similar runs are tried
    /// too. For each run that fails, calls `done` with the original finding and the new one.
    pub(super) fn run(
        &mut self,
        stories: &Catalog,
        pool: &mut Pool,
        known: &KnownFailures,
        done: &mut dyn FnMut(&SavedRun, SavedRun) -> Result<(), CommandError>,
    ) -> Result<String, CommandError> {
        self.findings.iter_mut().for_each(|(_, finding)| tolerate(finding, known));
        let findings = &self.findings;
        let outcomes = pool.run_all(findings.iter().map(|(_, finding)| finding.request()).collect())?;
        let mut failures = BTreeSet::new();
        let mut undecided = 0;
        for ((path, finding), outcome) in findings.iter().zip(outcomes) {
            let recurs = !outcome.failures.is_empty() && finding.is_repeated_by(&outcome);
            // After a bug is fixed, its shrunk run may test too little to count as a pass. In that
            // case, similar runs decide whether the bug is gone.
            let counts = |it: &Failure| {
                (it.verdict.is_failure() || !may_be_stale(finding))
                    && known.entry(it, &finding.story).is_none()
            };
            if let Some(why) = finding.why_unexplained(path, &outcome) {
                undecided += 1;
                self.skipped.insert(path.display().to_string(), why);
            }
            if recurs || outcome.failures.iter().any(counts) {
                failures.insert(path);
                let again = SavedRun::new(outcome, finding.overrides.clone());
                done(
                    finding,
                    SavedRun { summary: finding.summary.clone(), until_ns: finding.until_ns, ..again },
                )?;
                if recurs || !may_be_stale(finding) {
                    continue;
                }
            }
            if may_be_stale(finding) {
                let answer = search_around(finding, path, stories, pool)?;
                if self.is_verbose || !matches!(answer, FixStatus::NotSeen { .. }) {
                    print_wrapped_note(format!("{}: {answer}", path.display()));
                }
                if let FixStatus::Undecided { .. } | FixStatus::Unchanged { .. } = answer {
                    undecided += 1;
                    self.skipped.insert(path.display().to_string(), answer.to_string());
                }
                if let Some(fresh) = answer.finding() {
                    failures.insert(path);
                    done(finding, fresh.clone())?;
                }
                continue;
            }
            let streams = unused_streams(finding, pool)?;
            if !streams.is_empty() {
                print_wrapped_note(format!(
                    "{}: passes, but no longer repeats the run that failed: the program does not use the random streams {} \
                     any more",
                    path.display(),
                    streams.join(", ")
                ));
            }
        }
        let mut summary =
            format!("{} run, {} still failing", counted(findings.len() as u64, "finding"), failures.len());
        if undecided > 0 {
            summary.push_str(&format!("; {undecided} pass, but are not shown to be fixed"));
        }
        if self.without_story > 0 {
            summary.push_str(&format!("; {} not run, of stories that do not exist", self.without_story));
        }
        if self.planted > 0 {
            summary.push_str(&format!("; {} not run, of planted bugs", self.planted));
        }
        Ok(summary)
    }
}

/// Verifies the fix of a finding whose replay has passed, by making similar runs.
fn search_around(
    finding: &SavedRun,
    path: &Path,
    stories: &Catalog,
    pool: &mut Pool,
) -> Result<FixStatus, CommandError> {
    let Attachments { reproduction, programs, .. } = Attachments::read(path);
    // `None` lets the stored reproduction rate decide how many runs must pass, and `drop` discards the progress notes.
    let answer = verify(finding, &reproduction, None, pool, SEARCH_TIME, &drop)?;
    let is_unchanged = programs.is_some() && programs.as_ref() == stories.hashes(&finding.story);
    // An old finding without fault scripts may pass only because its faults differ now. If the programs are the same,
    // that shows no fix, so the answer becomes undecided.
    Ok(if finding.lacks_scripts() && is_unchanged { answer.without_change() } else { answer })
}

/// Makes the runs of a finding continue past the failures in `known`, except for the finding's own. If `known` lists
/// only some of the finding's failures, the finding keeps only the unlisted ones.
pub(crate) fn tolerate(finding: &mut SavedRun, known: &KnownFailures) {
    let mut own = Vec::from_iter(finding.failures().into_iter().cloned());
    let is_unlisted = |failure: &Failure| known.entry(failure, &finding.story).is_none();
    if own.iter().any(is_unlisted) {
        own.retain(is_unlisted);
    }
    let Some(expected) = &mut finding.expected else { return };
    expected.rules.known = known.rules(&finding.story).known;
    expected.rules.known.retain(|id| own.iter().flat_map(Failure::ids).all(|own| own != *id));
    expected.failures = own;
}

/// Returns whether replaying a finding could pass although its bug is still there, because this
/// build, or an executable that the story runs, may have changed since the finding was saved.
fn may_be_stale(finding: &SavedRun) -> bool {
    finding.is_of_bug() && !finding.is_of_this_program()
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

fn is_existing_file(name: &str) -> bool {
    names_story_file(name) && Path::new(name).is_file()
}

/// Returns the streams that the finding overrides but its run does not use, a sign that the program has
/// changed.
pub(crate) fn unused_streams(finding: &SavedRun, pool: &mut Pool) -> Result<Vec<String>, CommandError> {
    if finding.overrides.points.is_empty() {
        return Ok(Vec::new());
    }
    let (_, decisions) = pool.record(finding.request())?;
    let used: BTreeSet<&str> = decisions.iter().map(|decision| decision.stream.as_str()).collect();
    let replaced = finding.request().overrides.points.into_keys();
    Ok(replaced
        .filter(|stream| !used.contains(stream.as_str()))
        .map(|stream| format!("`{stream}`"))
        .collect())
}
