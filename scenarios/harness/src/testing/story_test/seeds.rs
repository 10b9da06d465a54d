//! Runs a `#[stormglass::story]` test: first its saved failures, then its seeds.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use stormglass_checker::Sort;
use stormglass_sim::Seed;

use super::failure::{CorpusFinding, FailedRun};
use super::progress::TestProgress;
use super::{Settings, profile, registry, story_name};
use crate::campaign::tally::rehearsal::{self, RehearsalSummary};
use crate::campaign::{
    Attachments, FixStatus, KnownFailures, Pool, RunRequest, SEARCH_TIME, SavedRun, Schedules, StoryTally,
    cores, tolerate, verify,
};
use crate::outcome::RunResult;
use crate::story::Story;
use crate::support::{CommandError, Stopwatch, print_note, printable};
use crate::testing::seeds::{Seeds, VARIABLE};
use crate::testing::tally::{conclude, fails_test, print_summary, why_undecided};

/// Whether a test of this program has already warned about saved findings that no test replays.
static HAS_REPORTED_FILES: AtomicBool = AtomicBool::new(false);

/// The environment variable with which a test prints its rehearsal.
const SHOW_REHEARSAL: &str = "STORMGLASS_REHEARSAL";

/// The result of all runs.
pub(super) enum TestResult {
    Holds,
    /// No run has failed, but the evidence is not enough for a pass. The text says why.
    Undecided(String),
    Fails(Box<FailedRun>),
}

/// Runs a story until it fails: its saved findings, its rehearsal, its seeds, and then runs similar to the findings.
pub(super) fn run(story: &Story, settings: &Settings) -> Result<TestResult, CommandError> {
    let began = Stopwatch::start();
    let mut pool = settings.limits.pool(cores());
    let known = KnownFailures::default().with_those_of(story);
    let of_seed = |seed| Schedules::default().request(story, seed, None);
    // `VARIABLE` is `STORMGLASS_SEED`, with which the user replays one seed.
    let is_replay = std::env::var_os(VARIABLE).is_some();
    let mut corpus = if is_replay { Vec::new() } else { read_corpus(&settings.corpus, story)? };
    // Let each finding's run continue past the known failures, except for the one that it was saved for.
    corpus.iter_mut().for_each(|kept| tolerate(&mut kept.finding, &known));
    let reduced = corpus.iter().map(|kept| kept.finding.request());
    // The findings that no longer fail although this same build saved them, each with the likely cause.
    let mut unexplained = BTreeMap::new();
    let mut compare = |request: &RunRequest, outcome: &RunResult| {
        let CorpusFinding { path, finding } = &corpus[request.tag];
        unexplained.extend(finding.why_unexplained(path, outcome).map(|why| (path.clone(), why)));
    };
    if let Some(mut failure) = first_failure(&mut pool, reduced, &mut compare)? {
        failure.kept = Some(corpus.swap_remove(failure.request.tag));
        return Ok(TestResult::Fails(failure));
    }
    // After a code change, a finding's original seed may still fail although its shrunk run passes.
    let whole = corpus.iter().map(|kept| of_seed(kept.finding.seed));
    let requests = whole.chain(seeds(settings).map(of_seed));
    let mut tally = StoryTally::new(story);
    if rehearsal::is_possible(story) && !is_replay {
        let outcome = pool.run_all(vec![rehearsal::request(story)])?.remove(0);
        tally.rehearsal = RehearsalSummary::of(&outcome, crate::report::titles);
        if std::env::var_os(SHOW_REHEARSAL).is_some() || tally.needs_rehearsal() {
            print!("{}", anstream::adapter::strip_str(&crate::report::transcript(&outcome)));
        }
    }
    let requests = requests.take(if tally.cannot_work() { 0 } else { usize::MAX });
    let progress = TestProgress::start(story.name());
    let mut count = |_: &RunRequest, outcome: &RunResult| {
        tally.count(outcome);
        progress.note(format_args!("{} seeds so far", tally.runs));
    };
    if let Some(failure) = first_failure(&mut pool, requests, &mut count)? {
        // Show warnings on failure too: one may report a caught panic that caused the failure.
        if crate::run::unsupported::reason(&failure.outcome).is_none() {
            print_summary(&conclude(tally, &known), story, began.elapsed());
        }
        return Ok(TestResult::Fails(failure));
    }
    // After a code change, a saved finding gives a different run, which may miss a bug that is still there.
    // So similar runs are tried too.
    for CorpusFinding { path, finding } in corpus.iter().filter(|kept| kept.finding.is_of_bug()) {
        // The rate at which similar runs failed before the change decides how many must pass now.
        let (earlier_rate, fixed_tries) = (Attachments::read(path).reproduction, None);
        let answer =
            verify(finding, &earlier_rate, fixed_tries, &mut pool, SEARCH_TIME, &|text| progress.note(text))?;
        match &answer {
            FixStatus::NotSeen { .. } => println!("{}: {answer}", path.display()),
            FixStatus::Undecided { .. } => print_note(format!(
                "{}: {answer}. This does not fail the test, but the fix is not verified: run more seeds with \
                 STORMGLASS_SEEDS",
                path.display()
            )),
            _ => print_note(format!("{}: {answer}", path.display())),
        }
        if let Some(fresh @ SavedRun { expected: Some(outcome), .. }) = answer.finding() {
            return Ok(TestResult::Fails(Box::new(FailedRun {
                request: fresh.request(),
                outcome: outcome.clone(),
                kept: None,
            })));
        }
    }
    if let Some((path, why)) = unexplained.pop_first() {
        let advice = "restore what differs, or delete the file if the difference is the fix";
        return Ok(TestResult::Undecided(format!("{}: {why}\n  {advice}", path.display())));
    }
    let result = conclude(tally, &known);
    print_summary(&result, story, began.elapsed());
    Ok(why_undecided(&result).map_or(TestResult::Holds, TestResult::Undecided))
}

/// Returns the seeds of a test. With the setting `time`, they end when that time is up, but there is at least one.
fn seeds(settings: &Settings) -> impl Iterator<Item = u64> {
    let count = settings.max_seeds();
    let seeds = settings.from.map_or_else(|| Seeds::fresh(count), |from| Seeds::counted(from, count));
    let (time, began) = (settings.time, OnceCell::new());
    let has_time = move |_: &Seed| {
        let is_over = began.get().zip(time).is_some_and(|(began, time)| Stopwatch::elapsed(*began) >= time);
        began.get_or_init(Stopwatch::start);
        !is_over
    };
    seeds.or_from_environment().iter().take_while(has_time).map(|seed| seed.0)
}

/// Returns the failing request with the lowest index, regardless of the number of workers. Its tag is that index.
fn first_failure(
    pool: &mut Pool,
    requests: impl Iterator<Item = RunRequest>,
    count: &mut dyn FnMut(&RunRequest, &RunResult),
) -> Result<Option<Box<FailedRun>>, CommandError> {
    let first = RefCell::<Option<Box<FailedRun>>>::default();
    let mut requests = requests.enumerate().map(|(tag, request)| RunRequest { tag, ..request }).fuse();
    let mut next = || if first.borrow().is_none() { requests.next() } else { None };
    let cpu_seconds = pool.cpu_seconds();
    pool.drive(&mut next, &mut |request, outcome| {
        profile::suggest_if_slow(cpu_seconds.get());
        count(request, &outcome);
        let mut first = first.borrow_mut();
        if fails_test(&outcome) && first.as_ref().is_none_or(|first| request.tag < first.request.tag) {
            *first = Some(Box::new(FailedRun { request: request.clone(), outcome, kept: None }));
        }
    })?;
    Ok(first.into_inner())
}

/// Reads the findings of a story. Their names begin with that of the story.
fn read_corpus(folder: &Path, story: &Story) -> Result<Vec<CorpusFinding>, CommandError> {
    let unreadable = |error| CommandError::Usage(format!("{}: {error}", folder.display()));
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(unreadable)?,
    };
    let own = format!("{}-", story.name().replace('/', "."));
    let mut corpus = Vec::new();
    let mut notes = Vec::new();
    for entry in entries {
        let path = entry.map_err(unreadable)?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_own = name.starts_with(&own);
        match name.ends_with(".json").then(|| SavedRun::load(&path)) {
            Some(Ok(finding)) if finding.story == story.name() => {
                corpus.push(CorpusFinding { path, finding })
            }
            // The test was renamed, and its files with it.
            Some(Ok(finding)) if is_own => {
                let finding = SavedRun { story: story.name().into(), ..finding };
                corpus.push(CorpusFinding { path, finding });
            }
            Some(Err(why)) if is_own => return Err(CommandError::Usage(why)),
            Some(Ok(finding)) if is_orphan(&name, &finding, story) => notes.push(format!(
                "{}: not run: there is no test `{}`; if it was renamed, change `story` in this file",
                path.display(),
                finding.story
            )),
            Some(Err(why)) => notes.push(why),
            _ => {}
        }
    }
    if !notes.is_empty() && !HAS_REPORTED_FILES.swap(true, Relaxed) {
        notes.sort();
        notes.iter().for_each(|note| print_note(printable(note)));
    }
    corpus.order_by_key(|it| it.path.clone());
    Ok(corpus)
}

/// Returns whether a saved finding belongs to the same test program as `story`, but to none of its tests.
fn is_orphan(file_name: &str, finding: &SavedRun, story: &Story) -> bool {
    let is_its_test = |name: String| {
        name == finding.story || file_name.starts_with(&format!("{}-", name.replace('/', ".")))
    };
    finding.story.split('/').next() == story.name().split('/').next()
        && !registry::tests().any(|test| is_its_test(story_name(test.program.path)))
}
