//! `stormglass determinism`: runs each seed twice, in two processes or in two builds, and compares.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use owo_colors::OwoColorize;

use super::progress::Progress;
use super::run_name::{RunName, names_run};
use super::subject::RunArgs;
use super::trace_diff::{DifferenceReport, TracedRun, trace_diff};
use super::{CommandResult, args, select};
use crate::campaign::{RunRequest, Schedules, Workers};
use crate::faults::StrategyMix;
use crate::outcome::{RunResult, Verdict};
use crate::run::{Catalog, mode};
use crate::story::Story;
use crate::support::{CommandError, LIKELY_CAUSE, counted, print_json, print_line};

#[derive(Args)]
pub(crate) struct DeterminismCommand {
    /// Stories by name or prefix, TOML files, or one run: STORY:SEED[:BUG], STORY with --seed, or a finding
    /// [default: all stories]
    #[arg(value_name = "STORY | RUN")]
    stories: Vec<String>,
    /// Number of seeds per story
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// First seed
    #[arg(long, value_name = "N", default_value = "0", value_parser = args::seed)]
    from: u64,
    /// Run only this seed
    #[arg(long, value_name = "N", value_parser = args::seed, conflicts_with_all = ["seeds", "from"], requires = "stories")]
    seed: Option<u64>,
    /// Switch on a planted bug
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// Order of events: random, fifo, pos or pctcp3 [default: chosen by the seed]
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    schedule: Option<Schedules>,
    /// Fault strategies from which the seed chooses, as for `fuzz` [default: mixed]
    #[arg(long, value_name = "NAMES", hide_short_help = true)]
    strategy: Option<StrategyMix>,
    /// Make the second run with another build of this program, such as one for another platform; may be repeated
    #[arg(long, alias = "beside", value_name = "PROGRAM")]
    against: Vec<PathBuf>,
    /// Folder for the two traces of a run that differs
    #[arg(long, value_name = "DIR", default_value = "findings")]
    findings: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    workers: Workers,
}

/// The number of times that a run which differed is repeated to find the first difference.
const ATTEMPTS: usize = 5;

type RunKey = (String, u64);

impl DeterminismCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let mut requests = self.requests(stories)?;
        // The builds that repeat the runs. `None` stands for this program.
        let others: Vec<Option<&Path>> = match &self.against[..] {
            [] => vec![None],
            given => given.iter().map(|program| Some(program.as_path())).collect(),
        };
        for program in &self.against {
            self.try_out(program, &requests)?;
        }
        let progress = Progress::new(Some(((1 + others.len()) * requests.len()) as u64));
        // Only the first pass may continue from boot snapshots, as a campaign does, so the comparison tests those too.
        let branches =
            Vec::from_iter(requests.iter().map(|request| RunRequest { may_branch: true, ..request.clone() }));
        let first = self.pass(None, &branches, &progress)?;
        // Repeat the runs in reverse order and in new processes, to expose state that leaks from one seed to the next.
        requests.reverse();
        for other in others {
            let second = self.pass(other, &requests, &progress)?;
            let differing = first.iter().zip(second.values()).find(|((_, one), two)| !same(one, two));
            if let Some((((story, seed), one), two)) = differing {
                drop(progress);
                let place = other.map(|program| format!(" in {}", program.display())).unwrap_or_default();
                let differs = "DIFFERS".red().bold().to_string();
                let headline =
                    format!("{}: {differs}{place}\n{}", crate::report::run_name(one), contrast(one, two));
                let request =
                    requests.iter().find(|request| request.story == *story && request.seed == *seed);
                self.explain_difference(other, request.expect("the seed was run"), &headline)?;
                return Ok(1);
            }
        }
        drop(progress);
        if let Some(outcome) = first.values().find(|outcome| !is_comparable(outcome)) {
            self.print_incomparable(outcome)?;
            let is_broken = outcome.verdict == Verdict::Broken;
            return Ok(if is_broken { Verdict::Broken } else { Verdict::Undecided }.exit_code());
        }
        self.print_agreement(first.len(), &digest_of(&first))?;
        Ok(0)
    }

    /// Checks that another build can make the first run, before the long work begins.
    fn try_out(&self, program: &Path, requests: &[RunRequest]) -> Result<(), CommandError> {
        let mut first = requests.first().cloned();
        let mut pool = self.workers.at_any_addresses().one().of_program(Some(program));
        let tried = pool.drive(&mut || first.take(), &mut |_, _| {});
        tried.map_err(|error| CommandError::usage(format!("--against {}: {error}", program.display())))
    }

    fn print_incomparable(&self, outcome: &RunResult) -> Result<(), CommandError> {
        // `json!` would compile another serializer for every type in a result.
        #[derive(serde::Serialize)]
        struct Incomparable<'a> {
            not_compared: &'a RunResult,
        }
        if self.json {
            return Ok(print_json(&Incomparable { not_compared: outcome })?);
        }
        print_line(&crate::report::failure(outcome, &outcome.reference()))?;
        Ok(print_line(&format!("{}: this run did not reach its end", "NOT COMPARED".yellow().bold()))?)
    }

    fn print_agreement(&self, runs: usize, digest: &str) -> Result<(), CommandError> {
        if self.json {
            return Ok(print_json(&serde_json::json!({ "runs": runs, "digest": digest }))?);
        }
        let runs = counted(runs as u64, "run");
        let places = match self.against.len() {
            0 => "twice, in two processes".to_owned(),
            others => format!("in each of {} builds", others + 1),
        };
        Ok(print_line(&format!("{runs} {places}: {}, combined digest {digest}", "no difference".green()))?)
    }

    /// Returns the runs to compare.
    fn requests(&self, stories: &Catalog) -> Result<Vec<RunRequest>, CommandError> {
        let bug = self.bug.as_deref();
        // A seed, in any of its spellings, or a finding selects a single run.
        if let [what, rest @ ..] = &self.stories[..]
            && (self.seed.is_some()
                || rest.iter().any(|word| args::seed(word).is_ok())
                || names_run(what, stories))
        {
            let name =
                RunName { what: what.clone(), rest: rest.to_vec(), seed: self.seed, bug: self.bug.clone() };
            let run =
                RunArgs { name, schedule: self.schedule, strategy: self.strategy, ..RunArgs::default() };
            return Ok(vec![run.subject(stories)?.request]);
        }
        let chosen = select::with_bug(stories, select::stories(stories, &self.stories)?, bug)?;
        let runs = (0..self.seeds).flat_map(|n| chosen.iter().map(move |story| (story, n)));
        let request = |(story, n): (&&Story, u64)| {
            let mut request =
                self.schedule.unwrap_or_default().request(story, self.from.wrapping_add(n), bug);
            request.rules.strategy = self.strategy.unwrap_or_default();
            request
        };
        Ok(runs.map(request).collect())
    }

    /// Runs all requests. Memory addresses differ between passes, which exposes code that depends on them.
    fn pass(
        &self,
        program: Option<&Path>,
        requests: &[RunRequest],
        progress: &Progress,
    ) -> Result<BTreeMap<RunKey, RunResult>, CommandError> {
        let mut outcomes = BTreeMap::new();
        // Runs that need a fork, as linked processes do, are repeated below at fixed addresses.
        let mut with_processes = Vec::new();
        let mut order = requests.iter().cloned();
        let mut done = |request: &RunRequest, outcome: RunResult| {
            if mode::needs_fork(&outcome) {
                with_processes.push(request.clone());
            } else {
                progress.step();
                outcomes.insert((request.story.clone(), request.seed), outcome);
            }
        };
        self.workers.at_any_addresses().pool().of_program(program).drive(&mut || order.next(), &mut done)?;
        let mut order = with_processes.into_iter();
        let mut done = |request: &RunRequest, outcome| {
            progress.step();
            outcomes.insert((request.story.clone(), request.seed), outcome);
        };
        self.workers.pool().of_program(program).drive(&mut || order.next(), &mut done)?;
        Ok(outcomes)
    }

    /// Runs a request in a new process, and returns its trace and decisions.
    fn record(
        &self,
        program: Option<&Path>,
        request: &RunRequest,
        part: &str,
    ) -> Result<(PathBuf, TracedRun), CommandError> {
        let path = std::path::absolute(self.findings.join(format!("{}.{part}.trace.jsonl", request.name())))?;
        let request = RunRequest { trace: Some(path.clone()), ..request.clone() };
        // Remove any trace that an earlier invocation has left, so that it is not mistaken for this run's.
        _ = std::fs::remove_file(&path);
        let (outcome, mut decisions) =
            self.workers.at_any_addresses().one().of_program(program).record(request.clone())?;
        if mode::needs_fork(&outcome) {
            (_, decisions) = self.workers.one().of_program(program).record(request)?;
        }
        let trace = match std::fs::read_to_string(&path) {
            Ok(trace) => trace,
            // The run ended its process before the trace was written.
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            Err(error) => return Err(CommandError::Internal(format!("{}: {error}", path.display()))),
        };
        Ok((path, TracedRun { trace, decisions }))
    }

    /// Prints the first event that differs, and saves the two traces.
    fn explain_difference(
        &self,
        other: Option<&Path>,
        request: &RunRequest,
        headline: &str,
    ) -> Result<(), CommandError> {
        if !self.json {
            print_line(headline)?;
        }
        std::fs::create_dir_all(&self.findings)?;
        let (one, first) = self.record(None, request, "a")?;
        let (mut two, mut found) = (one.clone(), None);
        // Two runs of code that is not deterministic may be equal by chance.
        for _ in 0..ATTEMPTS {
            let (path, second) = self.record(other, request, "b")?;
            (two, found) = (path, trace_diff(&first, &second));
            if found.is_some() {
                break;
            }
        }
        let (diff, traces) = (found, [one, two]);
        if self.json {
            print_json(&DifferenceReport {
                story: &request.story,
                seed: request.seed,
                beside: other,
                diff: diff.as_ref(),
                traces: &traces,
            })?;
            return Ok(());
        }
        let advice = "the difference needs other seeds in the same process:\n  a static variable keeps state from run to run";
        print_line(
            &diff
                .map_or_else(|| format!("  the two traces are equal, so {advice}"), |found| found.describe()),
        )?;
        print_line(&format!(
            "  traces:  {}\n           {}{LIKELY_CAUSE}",
            traces[0].display(),
            traces[1].display()
        ))?;
        Ok(())
    }
}

/// Returns one digest for all runs: builds for other platforms can be compared by it.
fn digest_of(runs: &BTreeMap<RunKey, RunResult>) -> String {
    let digest = runs.values().fold(0_u64, |all, run| {
        (all.rotate_left(5) ^ run.digest.unwrap_or_default()).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    });
    format!("{digest:#018x}")
}

/// Returns whether a run can be used to check determinism. It cannot if it was refused, its process
/// died, or it hit a resource limit on the host.
fn is_comparable(outcome: &RunResult) -> bool {
    outcome.digest.is_some() && outcome.verdict != Verdict::Broken && !outcome.is_cut_short()
}

fn same(one: &RunResult, two: &RunResult) -> bool {
    if one.is_cut_short() && two.is_cut_short() {
        // A resource limit on the host ended these runs, so they are reported as not compared.
        return true;
    }
    (one.digest, one.at_ns, one.verdict, one.signature())
        == (two.digest, two.at_ns, two.verdict, two.signature())
}

fn contrast(one: &RunResult, two: &RunResult) -> String {
    let shown = |run @ RunResult { verdict, digest, events, .. }: &RunResult| match (digest, run.violation())
    {
        (Some(digest), _) => format!("{verdict} with digest {digest:#018x} after {events} events"),
        (None, Some(cause)) => format!("{verdict} with no digest: {}", cause.witness),
        (None, None) => format!("{verdict} with no digest"),
    };
    format!("  first:   {}\n  second:  {}", shown(one), shown(two))
}
