//! `stormglass determinism`: runs each seed twice, in two processes or in two builds, and compares.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use owo_colors::OwoColorize;

use super::progress::Progress;
use super::run_name::{RunName, names_run};
use super::single_run::read_trace;
use super::subject::RunArgs;
use super::trace_diff::{DifferenceReport, TracedRun, trace_diff};
use super::{args, select};
use crate::campaign::{Recipe, RunRequest, Schedules, Workers};
use crate::faults::StrategyMix;
use crate::outcome::{RunResult, Verdict, names_story_file};
use crate::report::{self, run_name};
use crate::run::{Catalog, inputs};
use crate::support::{CommandError, CommandResult, LIKELY_CAUSE, cache, counted, print_json, print_line};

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
    #[arg(long, value_name = "PROGRAM")]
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

/// The outcomes of all runs, by story and seed.
type Outcomes = BTreeMap<(String, u64), RunResult>;

impl DeterminismCommand {
    /// Makes all runs in this program, then again in each other build, and explains the first pair that differs.
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let mut recipes = self.recipes(stories)?;
        // The builds that repeat the runs. `None` stands for this program.
        let others: Vec<Option<&Path>> = match &self.against[..] {
            [] => vec![None],
            given => given.iter().map(|program| Some(program.as_path())).collect(),
        };
        for program in &self.against {
            self.try_out(program, &recipes)?;
        }
        let progress = Progress::new(Some(((1 + others.len()) * recipes.len()) as u64));
        // Only the first pass may continue from boot snapshots, as a campaign does, so the comparison tests those too.

        let first = self.run_all(None, &recipes, true, &progress)?;
        // Repeat the runs in reverse order and in new processes, to expose state that leaks from one seed to the next.
        recipes.reverse();
        for other in others {
            let second = self.run_all(other, &recipes, false, &progress)?;
            for ((story, seed), one) in &first {
                let two = &second[&(story.clone(), *seed)];
                if same(one, two) {
                    continue;
                }
                drop(progress);
                let place = other.map(|program| format!(" in {}", program.display())).unwrap_or_default();
                let differs = "DIFFERS".red().bold().to_string();
                if !self.json {
                    print_line(&format!("{}: {differs}{place}\n{}", run_name(one), contrast(one, two)))?;
                }
                let recipe = recipes.iter().find(|it| it.story == *story && it.seed == *seed);
                self.explain_difference(other, recipe.expect("the seed was run"))?;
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
    fn try_out(&self, program: &Path, recipes: &[Recipe]) -> CommandResult<()> {
        let mut first = recipes.first().cloned().map(Recipe::request);
        let mut pool = self.workers.at_any_addresses().one().of_program(Some(program));
        let tried = pool.drive(&mut || first.take(), &mut |_, _| {});
        tried.map_err(|error| CommandError::usage(format!("--against {}: {error}", program.display())))
    }

    fn print_incomparable(&self, outcome: &RunResult) -> CommandResult<()> {
        // `json!` would compile another serializer for every type in a result.
        #[derive(serde::Serialize)]
        struct Incomparable<'a> {
            not_compared: &'a RunResult,
        }
        if self.json {
            return Ok(print_json(&Incomparable { not_compared: outcome })?);
        }
        print_line(&report::failure(outcome, &outcome.reference()))?;
        Ok(print_line(&format!("{}: this run did not reach its end", "NOT COMPARED".yellow().bold()))?)
    }

    fn print_agreement(&self, runs: usize, digest: &str) -> CommandResult<()> {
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

    fn recipes(&self, stories: &Catalog) -> CommandResult<Vec<Recipe>> {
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
            return Ok(vec![run.subject(stories)?.recipe]);
        }
        let chosen = select::with_bug(stories, select::stories(stories, &self.stories)?, bug)?;
        let mut recipes = Vec::new();
        for n in 0..self.seeds {
            for story in &chosen {
                let mut recipe =
                    self.schedule.unwrap_or_default().recipe(story, self.from.wrapping_add(n), bug);
                recipe.rules.strategy = self.strategy.unwrap_or_default();
                recipes.push(recipe);
            }
        }
        Ok(recipes)
    }

    /// Runs all recipes. Memory addresses differ between passes, which exposes code that depends on them.
    fn run_all(
        &self,
        program: Option<&Path>,
        recipes: &[Recipe],
        may_branch: bool,
        progress: &Progress,
    ) -> CommandResult<Outcomes> {
        let mut outcomes = BTreeMap::new();
        let mut keep = |request: &RunRequest, outcome| {
            progress.step();
            outcomes.insert((request.recipe.story.clone(), request.recipe.seed), outcome);
        };
        // Runs that need a fork, as linked processes do, are set aside and repeated at fixed addresses.
        let mut need_fork = Vec::new();
        let mut sort = |request: &RunRequest, outcome: RunResult| {
            if outcome.lacks_isolation() { need_fork.push(request.clone()) } else { keep(request, outcome) }
        };
        let mut queue = recipes.iter().map(|recipe| recipe.clone().request().branching(may_branch));
        self.workers.at_any_addresses().pool().of_program(program).drive(&mut || queue.next(), &mut sort)?;
        let mut queue = need_fork.into_iter();
        self.workers.pool().of_program(program).drive(&mut || queue.next(), &mut keep)?;
        Ok(outcomes)
    }

    /// Runs a recipe in a new process, and returns its trace and decisions.
    fn record(
        &self,
        program: Option<&Path>,
        recipe: &Recipe,
        label: &str,
    ) -> CommandResult<(PathBuf, TracedRun)> {
        // The folder of findings gets uploaded, and a trace shows what programs pass through pipes and sockets.
        let is_private = names_story_file(&recipe.story) && inputs::has_private(&recipe.story);
        let folder = if is_private { cache::private_folder()? } else { self.findings.clone() };
        let path = folder.join(format!("{}.{label}.trace.jsonl", recipe.name()));
        let path =
            std::path::absolute(super::output::output_or(None, path, crate::support::FileKind::Trace)?)?;
        let request = recipe.clone().request().traced_to(path.clone());
        // Remove any trace that an earlier invocation has left, so that it is not mistaken for this run's.
        _ = std::fs::remove_file(&path);
        let (outcome, mut decisions) =
            self.workers.at_any_addresses().one().of_program(program).record(request.clone())?;
        if outcome.lacks_isolation() {
            (_, decisions) = self.workers.one().of_program(program).record(request)?;
        }
        let trace = read_trace(&path)?.unwrap_or_default();
        Ok((path, TracedRun { trace, decisions }))
    }

    /// Prints the first event that differs, and saves the two traces.
    fn explain_difference(&self, other: Option<&Path>, recipe: &Recipe) -> CommandResult<()> {
        std::fs::create_dir_all(&self.findings)?;
        let (first_path, first) = self.record(None, recipe, "a")?;
        let mut second_path = PathBuf::new();
        let mut diff = None;
        // Two runs of code that is not deterministic may be equal by chance.
        for _ in 0..ATTEMPTS {
            let (path, second) = self.record(other, recipe, "b")?;
            second_path = path;
            diff = trace_diff(&first, &second);
            if diff.is_some() {
                break;
            }
        }
        if self.json {
            let traces = &[first_path, second_path];
            let Recipe { story, seed, .. } = recipe;
            let json = DifferenceReport { story, seed: *seed, beside: other, diff: diff.as_ref(), traces };
            return Ok(print_json(&json)?);
        }
        let advice = "  the two traces are equal, so the difference needs other seeds in the same process:\n  a static variable keeps state from run to run";
        print_line(&diff.map_or(advice.to_owned(), |diff| diff.describe()))?;
        let (first, second) = (first_path.display(), second_path.display());
        Ok(print_line(&format!("  traces:  {first}\n           {second}{LIKELY_CAUSE}"))?)
    }
}

/// Returns one digest for all runs: builds for other platforms can be compared by it.
fn digest_of(runs: &Outcomes) -> String {
    let digest = runs.values().fold(0_u64, |all, run| {
        (all.rotate_left(5) ^ run.digest.unwrap_or_default()).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    });
    format!("{digest:#018x}")
}

/// Returns whether a run has reached its end: it was not refused, its process survived, and no limit cut it short.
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
    let shown = |run: &RunResult| match (run.digest, run.violation()) {
        (Some(digest), _) => {
            format!("{} with digest {digest:#018x} after {} events", run.verdict, run.events)
        }
        (None, Some(cause)) => format!("{} with no digest: {}", run.verdict, cause.witness),
        (None, None) => format!("{} with no digest", run.verdict),
    };
    format!("  first:   {}\n  second:  {}", shown(one), shown(two))
}
