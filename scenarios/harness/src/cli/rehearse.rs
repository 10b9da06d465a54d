//! `stormglass rehearse`: tries each part of a test without faults, and prints the answers.

use std::time::Duration;

use clap::Args;

use super::CommandResult;
use super::subject::RunArgs;
use crate::campaign::batch::run_one;
use crate::campaign::{Limits, RunRequest};
use crate::outcome::{PinnedSettings, RunPass, RunResult, Verdict};
use crate::report;
use crate::run::Catalog;
use crate::run::passes::REHEARSAL_SEED;
use crate::support::{CommandError, print_line, printable, real_time, shell_word, wrapped};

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
        let seed = self.run.subject_or(stories, Some(REHEARSAL_SEED))?.request;
        let plain = RunRequest::new(&seed.story, seed.seed, seed.bug.as_deref()).under(seed.schedule);
        let rules = seed.rules.clone();
        let request = RunRequest { pass: RunPass::REHEARSAL, shows_logs: self.logs, rules, ..plain };
        let outcome = run_one(request, self.limits)?;
        let (examination, story) = (&outcome.examination, shell_word(&seed.story));
        // A story that supports no rehearsal ignores the request for one, and leaves `has_begun` unset.
        if !examination.has_begun && outcome.violation().is_none() {
            let run = report::command(&format!("run {story}"));
            return Err(CommandError::usage(format!(
                "{story} scripts its own steps, so it has no rehearsal; try:\n  {run}"
            )));
        }
        print_line(&format!(
            "rehearsing {} without faults\n{}",
            printable(&seed.story),
            report::transcript(&outcome)
        ))?;
        let warnings = examination.warnings.iter().map(|it| printable(&format!("warning: {it}")));
        warnings
            .chain(report::remark_lines(&outcome.tested))
            .try_for_each(|it| print_line(&wrapped(&it, 2)))?;
        if outcome.violation().is_some() {
            print_line(&report::verdict(&outcome, false))?;
            if !self.logs {
                print_line(&report::command_line(
                    "next",
                    &format!("rehearse {} --logs", outcome.reference()),
                ))?;
            }
            return Ok(outcome.verdict.exit_code());
        }
        if let Some(obstacle) = &examination.obstacle {
            print_line(&wrapped(
                &printable(&format!("result: UNDECIDED. The test cannot work: {obstacle}")),
                0,
            ))?;
            return Ok(Verdict::Undecided.exit_code());
        }
        let pins = PinnedSettings::arguments(&seed.rules.settings.pinned);
        print_line(&format!("  one seed with faults takes {} of CPU time", real_time(self.cost(seed)?)))?;
        print_line(&report::command_line("next", &format!("fuzz {story}{pins} --time 1m")))?;
        print_line(&conclusion(&outcome))?;
        Ok(Verdict::Holds.exit_code())
    }

    fn cost(&self, seed: RunRequest) -> Result<Duration, CommandError> {
        let mut pool = self.limits.pool(1);
        // A first pass alone is the seed with its faults, without a comparison with the rehearsal.
        pool.run_all(vec![RunRequest { pass: RunPass::First, ..seed }])?;
        Ok(Duration::from_secs_f64(pool.cpu_seconds().get()))
    }
}

fn conclusion(outcome: &RunResult) -> String {
    let steps = &outcome.examination.transcript;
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
