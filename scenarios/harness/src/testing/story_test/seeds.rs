//! Runs a `#[stormglass::story]` test: first its corpus, the findings that earlier failures have left, then its seeds.

use std::cell::Cell;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use anstream::adapter::strip_str;

use super::failure::FailedRun;
use super::progress::TestProgress;
use super::{Settings, profile, registry, story_name};
use crate::campaign::{
    Campaign, CampaignEvent, CampaignPlan, Corpus, KnownFailures, Pool, Recipe, SavedRun, cores,
};
use crate::cli::single_run::repeat_with_trace;
use crate::report;
use crate::report::html::HtmlReport;
use crate::run::Catalog;
use crate::story::StoryDefinition;
use crate::support::ci_log::inert;
use crate::support::{CommandError, Stopwatch, print_note, printable};
use crate::testing::seeds::{Seeds, is_replay};
use crate::testing::tally::{conclude, fails_test, print_summary, why_undecided};

/// Whether a test of this program has already warned about damaged findings.
static HAS_REPORTED_FILES: AtomicBool = AtomicBool::new(false);

/// The environment variable with which a test prints its rehearsal.
const SHOW_REHEARSAL: &str = "STORMGLASS_REHEARSAL";

pub(super) enum TestResult {
    Holds,
    /// No run has failed, but the evidence is not enough for a pass. The text says why.
    Undecided(String),
    Fails(Box<FailedRun>),
}

/// Runs a story until it fails: its saved findings, its rehearsal, its seeds, and then runs similar to the findings.
pub(super) fn run(story: &StoryDefinition, settings: &Settings) -> Result<TestResult, CommandError> {
    let began = Stopwatch::start();
    let mut pool = settings.limits.pool(cores());
    let known = KnownFailures::default().with_those_of(story);
    let (mut corpus, orphans) =
        if is_replay() { Default::default() } else { read_corpus(&settings.corpus, story)? };
    if let Some((kept, outcome)) = corpus.replay(&mut pool, &known)?.into_iter().next() {
        return Ok(TestResult::Fails(Box::new(FailedRun {
            recipe: kept.finding.replay(),
            outcome,
            kept: Some(kept),
        })));
    }

    let mut campaign = Campaign::in_memory(plan(settings, &corpus), story, None);
    if !is_replay()
        && let [rehearsal] = &campaign.rehearse(&mut pool, &known, report::titles)?[..]
        && (std::env::var_os(SHOW_REHEARSAL).is_some() || campaign.tally().needs_rehearsal())
    {
        print!("{}", strip_str(&inert(&report::transcript(rehearsal))));
    }
    let (progress, cpu_seconds) = (TestProgress::start(story.name()), pool.cpu_seconds());
    let (has_failed, mut first, mut replayed) = (Cell::new(false), None, None);
    campaign.run(&mut pool, &known, &has_failed, &mut |event| {
        let CampaignEvent::Counted(request, outcome, tallies) = event else { return Ok(()) };
        profile::suggest_if_slow(cpu_seconds.get());
        progress.note(format_args!("{} seeds so far", tallies[0].runs));
        replayed = is_replay().then(|| request.recipe.repeating(outcome));
        // The earliest seed that fails is reported, whatever the number of workers.
        if fails_test(outcome) && first.as_ref().is_none_or(|(tag, _)| request.tag < *tag) {
            first = Some((
                request.tag,
                FailedRun { recipe: request.recipe.clone(), outcome: outcome.clone(), kept: None },
            ));
            has_failed.set(true);
        }
        Ok(())
    })?;
    let tally = campaign.tally().clone();
    if let Some((_, failure)) = first {
        corpus.withdraw_fixes(&failure.outcome);
        // Show warnings on failure too: one may report a caught panic that caused the failure.
        if crate::run::unsupported::reason(&failure.outcome).is_none() {
            print_summary(&conclude(tally, &known), story, began.elapsed());
        }
        return Ok(TestResult::Fails(Box::new(failure)));
    }

    if let Some(recipe) = replayed {
        print_log(recipe, settings)?;
    }
    if let Some(result) = verify_fixes(&mut corpus, &mut pool, &progress)? {
        return Ok(result);
    }
    if !orphans.is_empty() {
        return Ok(TestResult::Undecided(orphans.join("\n")));
    }
    if let Some((path, why)) = corpus.unverified.first_key_value() {
        let advice = "restore what differs, or delete the file if the difference is the fix";
        return Ok(TestResult::Undecided(format!("{path}: {why}\n  {advice}")));
    }
    let result = conclude(tally, &known);
    print_summary(&result, story, began.elapsed());
    Ok(why_undecided(&result).map_or(TestResult::Holds, TestResult::Undecided))
}

/// Repeats a run and prints its log. This uses `println!`, so that `cargo test` shows the log only on request.
fn print_log(recipe: Recipe, settings: &Settings) -> Result<(), CommandError> {
    if let (outcome, Some(trace)) = repeat_with_trace(recipe, settings.limits)? {
        let log = HtmlReport { trace: &trace, ..HtmlReport::of(&outcome) }
            .log(false)
            .map_err(CommandError::Internal)?;
        log.iter().for_each(|line| println!("{}", strip_str(&inert(line))));
    }
    Ok(())
}

/// Returns the result of the first finding whose similar runs do not show it to be fixed.
fn verify_fixes(
    corpus: &mut Corpus,
    pool: &mut Pool,
    progress: &TestProgress<'_>,
) -> Result<Option<TestResult>, CommandError> {
    while let Some((kept, status)) =
        corpus.verify_next(&Catalog::default(), pool, &|text| progress.note(text))?
    {
        let line = status.in_corpus(&kept.path, report::command);
        if let Some(failed @ SavedRun { expected: Some(outcome), .. }) = status.finding() {
            print_note(line);
            let failure = FailedRun { recipe: failed.replay(), outcome: outcome.clone(), kept: None };
            return Ok(Some(TestResult::Fails(Box::new(failure))));
        }
        if !status.is_fixed() {
            return Ok(Some(TestResult::Undecided(line)));
        }
        println!("{line}");
    }
    Ok(None)
}

/// Returns the seeds of a test. After a code change, the original seed of a finding may still fail although its shrunk
/// run passes, so these come first.
fn plan(settings: &Settings, corpus: &Corpus) -> CampaignPlan {
    let count = settings.max_seeds();
    let seeds = settings.from.map_or_else(|| Seeds::fresh(count), |from| Seeds::counted(from, count));
    let Seeds { from, count } = seeds.or_from_environment();
    let time_ms = settings.time.map(|time| time.as_millis().try_into().unwrap_or(u64::MAX));
    let first_seeds = corpus.findings.iter().map(|kept| kept.finding.recipe.seed).collect();
    CampaignPlan { from, seeds: Some(count), first_seeds, time_ms, ..CampaignPlan::default() }
}

/// Reads the findings of a story from a folder that all tests share. Also returns a message for each finding of
/// this program that no test replays. Warns of damaged files.
fn read_corpus(folder: &Path, story: &StoryDefinition) -> Result<(Corpus, Vec<String>), CommandError> {
    let paths = match Corpus::files(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        paths => paths.map_err(|error| CommandError::Usage(format!("{}: {error}", folder.display())))?,
    };
    let (mut corpus, mut notes, mut orphans) = (Corpus::default(), Vec::new(), Vec::new());
    corpus.retries_own_findings = true;
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let has_own_name = is_named_after(&name, story.name());
        match SavedRun::load(&path) {
            // If only the name matches, the test was renamed, and its files with it.
            Ok(finding) if finding.recipe.story == story.name() || has_own_name => {
                corpus.add(path, finding, story)
            }
            Ok(finding) if is_orphan(&name, &finding, story) => orphans.push(format!(
                "{}: not run: there is no test `{}`; if it was renamed, change `story` in this file",
                path.display(),
                finding.recipe.story
            )),
            Ok(_) => {}
            Err(why) if has_own_name => return Err(CommandError::Usage(why)),
            Err(why) => notes.push(why),
        }
    }
    if !notes.is_empty() && !HAS_REPORTED_FILES.swap(true, Relaxed) {
        notes.iter().for_each(|note| print_note(printable(note)));
    }

    Ok((corpus, orphans))
}

fn is_named_after(file_name: &str, story: &str) -> bool {
    file_name.starts_with(&format!("{}-", story.replace('/', ".")))
}

/// Returns whether a saved finding belongs to the same test program as `story`, but to none of its tests.
fn is_orphan(file_name: &str, finding: &SavedRun, story: &StoryDefinition) -> bool {
    let is_its_test = |name: String| name == finding.recipe.story || is_named_after(file_name, &name);
    finding.recipe.story.split('/').next() == story.name().split('/').next()
        && !registry::tests().any(|test| is_its_test(story_name(test.program.path)))
}
