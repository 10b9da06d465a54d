//! `stormglass rehearse`: tries each part of a test without faults, and prints the answers. A result's `examination`
//! holds them: a *transcript* with one step for each operation or action, warnings, and any *obstacle* to the test.

use std::time::Duration;

use clap::Args;

use super::subject::RunArgs;
use crate::campaign::batch::run_one;
use crate::campaign::{Limits, Recipe};
use crate::outcome::{RunResult, Verdict, pinning_options};
use crate::report;
use crate::run::Catalog;
use crate::runner::REHEARSAL_SEED;
use crate::support::{CommandError, CommandResult, print_line, printable, real_time, shell_word, wrapped};

#[derive(Args)]
#[command(mut_arg("seed", |it| it.help("Seed of the rehearsal, which also chooses the settings [default: 1]")))]
#[command(mut_arg("what", |it| it.index(1).value_name("STORY").help("A story file, or the name of a cluster test")))]
#[command(mut_arg("rest", |it| it.index(2)))]
pub(crate) struct RehearseCommand {
    #[command(flatten)]
    run: RunArgs,
    /// Show on stderr what the nodes print and do, with virtual times
    #[arg(long, help_heading = "Output")]
    logs: bool,
    #[command(flatten)]
    limits: Limits,
}

impl RehearseCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let with_faults = self.run.select(stories, Some(REHEARSAL_SEED))?.recipe;
        let rehearsal = Recipe {
            schedule: with_faults.schedule,
            rules: with_faults.rules.clone(),
            ..Recipe::of_seed(&with_faults.story, with_faults.seed, with_faults.bug.as_deref())
        };
        let outcome = run_one(rehearsal.into_rehearsal().request().with_logs(self.logs), self.limits)?;
        let examination = &outcome.examination.rehearsal;
        let story = shell_word(&with_faults.story);
        // A story that supports no rehearsal ignores the request for one, and leaves `has_begun` unset.
        if !examination.has_begun && outcome.violation().is_none() {
            let run = report::command(&format!("run {story}"));
            return Err(CommandError::usage(format!(
                "{story} scripts its own steps, so it has no rehearsal; try:\n  {run}"
            )));
        }
        let transcript = report::transcript(&outcome);
        print_line(&format!("rehearsing {} without faults\n{transcript}", printable(&with_faults.story)))?;
        let warnings = examination.warnings.iter().map(|warning| printable(&format!("warning: {warning}")));
        for line in warnings.chain(report::remark_lines(&outcome.tested)) {
            print_line(&wrapped(&line, 2))?;
        }
        if outcome.violation().is_some() {
            print_line(&report::verdict(&outcome, false))?;
            if !self.logs {
                let command = format!("rehearse {} --logs", outcome.reference());
                print_line(&report::command_line("next", &command))?;
            }
            return Ok(outcome.verdict.exit_code());
        }
        if let Some(obstacle) = &examination.obstacle {
            let text = printable(&format!("result: UNDECIDED. The test cannot work: {obstacle}"));
            print_line(&wrapped(&text, 0))?;
            return Ok(Verdict::Undecided.exit_code());
        }
        let settings = pinning_options(&with_faults.rules.settings.pinned);
        let cpu_time = real_time(
            self.measure_cpu_time(Recipe { controls: Some(outcome.as_controls()), ..with_faults })?,
        );
        print_line(&format!("  one seed with faults takes {cpu_time} of CPU time"))?;
        print_line(&report::command_line("next", &format!("fuzz {story}{settings} --time 1m")))?;
        print_line(&conclusion(&outcome))?;
        Ok(Verdict::Holds.exit_code())
    }

    fn measure_cpu_time(&self, recipe: Recipe) -> CommandResult<Duration> {
        let mut pool = self.limits.pool(1);
        pool.run(recipe)?;
        Ok(Duration::from_secs_f64(pool.cpu_seconds().get()))
    }
}

fn conclusion(outcome: &RunResult) -> String {
    let steps = &outcome.examination.rehearsal.transcript;
    match steps.iter().filter(|step| !step.ok).count() {
        0 if steps.len() == 1 => {
            "result: ok. The test passes without faults, and has no generated operation or action to try"
                .to_owned()
        }
        0 => "result: ok. Each step works".to_owned(),
        errors => format!(
            "result: ok, but {errors} of {} steps gave an error, so these need not work after faults",
            steps.len()
        ),
    }
}
