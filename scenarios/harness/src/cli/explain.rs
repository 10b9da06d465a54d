//! `stormglass explain`: finds the decision that made a failure likely.
//!
//! `diagnosis/explain/` continues the failed run from several *moments*, each time with new random decisions. The share
//! of these *futures* that fail gives a *curve*, and the *decisive step* is the decision at which it jumps.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::html::{FaultFreeRun, page_of, write_page, write_page_of_trace};
use super::output::{output_file, write_output};
use super::progress::Progress;
use super::run_text::{Verbosity, excerpt_of_trace};
use super::single_run::repeat_with_trace;
use super::subject::RunArgs;
use crate::campaign::{Recipe, Workers};
use crate::diagnosis::explain::{DecisiveStep, ExplainBudget, Explanation, FailureEstimate, explain, plot};
use crate::report;
use crate::report::html::HtmlReport;
use crate::run::Catalog;
use crate::support::{
    CommandError, CommandResult, FileKind, pretty, print_json, print_line, printable, span, wrapped,
};

#[derive(Args)]
pub(crate) struct ExplainCommand {
    #[command(flatten)]
    run: RunArgs,
    /// Number of moments at which the probability of the failure is estimated
    #[arg(long, value_name = "N", default_value_t = 24, value_parser = clap::value_parser!(u64).range(1..=1000))]
    moments: u64,
    /// Number of runs per moment, with other random decisions after it
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..))]
    futures: u64,
    /// Write the failure probability at each moment to FILE as JSON; - is stdout
    #[arg(long, short, help_heading = "Output", value_name = "FILE", value_parser = output_file(FileKind::Explanation))]
    output: Option<PathBuf>,
    /// Write an HTML report with the decision and a passing run to FILE. RUN may also be a trace
    #[arg(long, help_heading = "Output", value_name = "FILE", alias = "report", value_parser = output_file(FileKind::Html))]
    html: Option<PathBuf>,
    /// Print the failure probability at each moment as JSON
    #[arg(long, help_heading = "Output")]
    json: bool,
    #[command(flatten)]
    verbosity: Verbosity,
    #[command(flatten)]
    workers: Workers,
}

/// The output of `--json`.
#[derive(Serialize)]
struct ExplainJson<'a> {
    story: &'a str,
    seed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    bug: Option<&'a str>,
    signature: Option<String>,
    end_ns: u64,
    #[serde(flatten)]
    explanation: &'a Explanation,
}

impl ExplainCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        if let Some(path) = &self.html
            && self.run.name.what.ends_with(".jsonl")
        {
            write_page_of_trace(path, Path::new(&self.run.name.what))?;
            return Ok(0);
        }
        let subject = self.run.subject(stories)?;
        let recipe = &subject.recipe;
        let budget = ExplainBudget { workers: self.workers, moments: self.moments, futures: self.futures };
        let progress = Progress::searching();
        let found = explain(recipe.clone(), &budget, &mut |runs| progress.message(format!("{runs} runs")))?;
        drop(progress);
        let outcome = &found.outcome;
        let json = ExplainJson {
            story: &outcome.story,
            seed: outcome.seed,
            bug: outcome.bug.as_deref(),
            signature: outcome.signature(),
            end_ns: outcome.at_ns,
            explanation: &found,
        };
        if let Some(path) = &self.output {
            write_output(path, pretty(&json)?.as_bytes())
                .map_err(|error| CommandError::of_file(path, error))?;
        }
        let limits = self.workers.limits();
        let run_arguments = self.run.arguments_to_repeat(stories, subject.file.is_some(), outcome, limits);
        let fault_free = FaultFreeRun::new(recipe, limits, self.html.as_deref())?;
        let (_, trace) = repeat_with_trace(fault_free.logged_request(), limits)?;
        let summary = subject.shrink_summary();
        if self.json {
            print_json(&json)?;
        } else {
            let verdict = report::verdict(outcome, self.verbosity.verbose);
            print_line(&format!(
                "{verdict}\n{}",
                excerpt_of_trace(outcome, summary, trace.as_deref())?.text
            ))?;
            print_curve(&found, self.verbosity)?;
            print_line(&report::command_line("replay", &format!("replay {run_arguments}")))?;
        }
        if let Some(path) = &self.html {
            // Compare with a future that has passed, or else with the run without faults.
            let passing;
            let mut page = if let Some(overrides) = found.holding.clone() {
                (_, passing) = repeat_with_trace(Recipe { overrides, ..recipe.clone() }, limits)?;
                let label = "a passing run that is the same until the decision";
                let other = passing.as_deref().map(|trace| (label, trace));
                HtmlReport { summary, other, ..HtmlReport::of(outcome) }
            } else {
                passing = fault_free.trace()?;
                page_of(outcome, summary, passing.as_deref())
            };
            page.explanation = Some(&found);
            write_page(path, stories, &run_arguments, trace.as_deref(), page)?;
        }
        Ok(outcome.verdict.exit_code())
    }
}

fn print_curve(found: &Explanation, verbosity: Verbosity) -> std::io::Result<()> {
    print_line("  probability of this failure if the run continues at random from each moment:")?;
    print_line(&plot(&found.curve, decisive_moment(found)))?;
    print_line(&wrapped(&describe_step(found), 0))?;
    if verbosity.verbose
        && let Some(DecisiveStep { decision, .. }) = &found.step
    {
        print_line(&format!("  the decision: {} of `{}`", decision.index, printable(&decision.stream)))?;
    }
    Ok(())
}

/// Returns the index of the first moment after the decisive step.
fn decisive_moment(found: &Explanation) -> Option<usize> {
    let step = found.step.as_ref()?;
    // `kept` is the number of decisions before a moment.
    found.curve.iter().position(|moment| moment.kept >= step.after.kept)
}

/// Describes the decisive step, or why there is none.
fn describe_step(found: &Explanation) -> String {
    let percent = |moment: FailureEstimate| format!("{:.0} %", 100.0 * moment.probability());
    let at = |moment: FailureEstimate| span(Duration::from_nanos(moment.at_ns));
    let [from, to] = found.steepest;
    let gradually = format!(
        "it became likely gradually, mostly between {} ({}) and {} ({})\n",
        at(from),
        percent(from),
        at(to),
        percent(to)
    );
    let mut text = match &found.step {
        None if found.curve.first().is_some_and(|start| start.failed == start.futures) => {
            "  no decision made it more likely: the failure was certain from the start\n".to_owned()
        }
        None => format!("  no single decision made the failure likely: {gradually}"),
        Some(DecisiveStep { before, after, sentence, .. }) => format!(
            "  at {}: {} ({} before, {} after)\n",
            at(*after),
            printable(sentence),
            percent(*before),
            percent(*after),
        ),
    };
    // A decision that adds less than 20 percentage points explains only part of the failure.
    let rise = |step: &DecisiveStep| step.after.probability() - step.before.probability();
    if found.step.as_ref().is_some_and(|step| rise(step) < 0.2) {
        text.push_str(&format!("  but {gradually}"));
    }
    text.push_str(&format!("  estimated from {} runs", found.runs));
    text
}

#[cfg(test)]
mod tests {
    use stormglass_sim::chance::Decision;

    use super::*;
    use crate::outcome::{RunResult, Verdict, Violation};

    fn moments(failed: [u64; 3]) -> Vec<FailureEstimate> {
        let moment = |(kept, failed)| FailureEstimate { at_ns: 1_000_000 * kept, kept, futures: 50, failed };
        (0..).zip(failed).map(moment).collect()
    }

    fn found(failed: [u64; 3], step: bool) -> Explanation {
        let curve = moments(failed);
        let steepest = [curve[1], curve[2]];
        let (stream, kind) = ("a/disk".to_owned(), "loss".to_owned());
        let decision = Decision { stream, index: 4, kind, value: 1, calm: 0, cause: 0 };
        let sentence = "a message is lost".to_owned();
        let step = step.then_some(DecisiveStep { before: curve[1], after: curve[2], decision, sentence });
        let outcome = RunResult::lost("kv/x", 1, None, Verdict::Safety, Violation::new("always", "c", "w"));
        Explanation { curve, steepest, step, runs: 150, outcome, holding: None }
    }

    #[test]
    fn a_gradual_rise_is_distinguished_from_a_certain_failure() {
        assert!(describe_step(&found([50, 50, 50], false)).contains("certain from the start"));
        let gradually = "it became likely gradually, mostly between 1 ms (40 %) and 2 ms (100 %)";
        assert!(describe_step(&found([0, 20, 50], false)).contains(gradually));
        let sudden = describe_step(&found([0, 20, 50], true));
        assert!(sudden.contains("a message is lost (40 % before, 100 % after)"), "{sudden}");
        assert!(!sudden.contains("gradually"));
        assert!(describe_step(&found([0, 46, 50], true)).contains("but it became likely gradually"));
    }
}
