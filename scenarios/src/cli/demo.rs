//! `stormglass demo`: shows how a planted bug is found and replayed.

use clap::Args;
use owo_colors::OwoColorize;

use super::progress::Progress;
use super::run::run_one;
use super::{CommandResult, select};
use crate::campaign::Limits;
use crate::campaign::Unit;
use crate::error::CommandError;
use crate::outcome::{Outcome, Verdict};
use crate::report;
use crate::story::Story;
use crate::terminal::print_line;
use crate::units::span;
use crate::wall::Stopwatch;

const STORY: &str = "kv/two_lock_holders";
const BUG: &str = "maybe-takes-lock";

const SCENE: &str = "\
Three clients share a lock, which is one key on a server: the client whose name is in the key holds the lock. The
network between them loses, duplicates and delays messages, in a different way for every seed.";

const PLANTED: &str = "\
Next, a bug is planted in the clients: they take a put that ended as \"maybe\" for a successful one. (A put ends as
maybe if the client had to send it twice and the second message was refused: the first may have been executed or not.)";

const EXPLAINED: &str = "\
The first message was lost, and another client took the lock before the second arrived, so the refusal meant no. That
takes a lost message, a second client and the right moment. Most seeds do not have all three; this one always does.";

#[derive(Args)]
pub(crate) struct Demo {
    /// Number of seeds to run without the bug, and at most with it
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
}

impl Demo {
    pub(crate) fn execute(self, stories: &[Story]) -> CommandResult {
        let story = select::story(stories, STORY)?;
        print_line(&format!("{}\n{}.\n\n{SCENE}", story.name().bold(), story.claim()))?;
        let clock = Stopwatch::start();
        let (runs, events, failure) = self.search(None)?;
        if let Some(failure) = failure {
            print_line(&report::failure(&failure, &failure.reference()))?;
            return Ok(failure.verdict.exit_code());
        }
        let (took, holds) = (span(clock.elapsed()), "holds".green());
        print_line(&format!("\n{runs} seeds, {events} events, {took}: the claim {holds}.\n\n{PLANTED}"))?;

        let clock = Stopwatch::start();
        let (runs, _, failure) = self.search(Some(BUG))?;
        let took = span(clock.elapsed());
        let Some(failure) = failure else {
            let text = format!("no failure in {runs} seeds with the planted bug; try more with --seeds");
            return Err(CommandError::usage(text));
        };
        print_line(&format!("\n{}", report::failure(&failure, &failure.reference())))?;
        let again = run_one(Unit::new(STORY, failure.seed, Some(BUG)), Limits::default())?;
        if again != failure {
            return Err(CommandError::Internal(format!(
                "{} had another outcome when it was repeated",
                failure.reference()
            )));
        }
        let digest = failure.digest.unwrap_or_default();
        print_line(&format!(
            "\nSeed {} fails, found in {took}. Repeated in another process, the run ends after the same {} events with the same\n\
             digest, {digest:#018x}. So does the command above.\n\n{EXPLAINED}\n",
            failure.seed, failure.events
        ))?;
        let next = [
            ("the stories of this build, with their claims", "list"),
            ("all bugs of this system", "bugs kv"),
        ];
        let next: Vec<String> =
            next.map(|(what, arguments)| format!("  {what}:  {}", report::command(arguments))).into();
        print_line(&format!("\n{}", next.join("\n")))?;
        Ok(0)
    }

    /// Runs seeds from 0 upwards until one fails. Returns the number of runs and of events, and the failure.
    fn search(&self, bug: Option<&str>) -> Result<(u64, u64, Option<Outcome>), CommandError> {
        let progress = Progress::new(Some(self.seeds));
        let failure = std::cell::RefCell::<Option<Outcome>>::default();
        let (mut given, mut runs, mut events) = (0, 0, 0);
        let mut next = || {
            let more = given < self.seeds && failure.borrow().is_none();
            given += u64::from(more);
            more.then(|| Unit::new(STORY, given - 1, bug))
        };
        let mut done = |_: &Unit, outcome: Outcome| {
            progress.step();
            runs += 1;
            events += outcome.events;
            let mut failure = failure.borrow_mut();
            let first = failure.as_ref().is_none_or(|failure| outcome.seed < failure.seed);
            if outcome.verdict > Verdict::Excused && first {
                *failure = Some(outcome);
            }
        };
        Limits::default().pool(crate::campaign::cores()).drive(&mut next, &mut done)?;
        Ok((runs, events, failure.into_inner()))
    }
}
