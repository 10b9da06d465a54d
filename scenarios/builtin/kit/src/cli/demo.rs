//! `stormglass demo`: shows how a planted bug is found and replayed.

use clap::Args;
use owo_colors::OwoColorize;
use stormglass_harness::Story;
use stormglass_harness::internal::{
    CommandError, CommandResult, Search, Stopwatch, command_line, failure_text, print_line, repeat, search,
    span,
};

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
        let story = stories.iter().find(|story| story.name() == STORY);
        let story = story.ok_or_else(|| CommandError::Internal(format!("{STORY} is missing")))?;
        print_line(&format!("{}\n{}.\n\n{SCENE}", story.name().bold(), story.claim()))?;
        let clock = Stopwatch::start();
        let Search { runs, events, failure } = search(STORY, None, self.seeds)?;
        if let Some(failure) = failure {
            print_line(&failure_text(&failure, &failure.reference()))?;
            return Ok(failure.verdict.exit_code());
        }
        let (took, holds) = (span(clock.elapsed()), "holds".green());
        print_line(&format!("\n{runs} seeds, {events} events, {took}: the claim {holds}.\n\n{PLANTED}"))?;

        let clock = Stopwatch::start();
        let Search { runs, failure, .. } = search(STORY, Some(BUG), self.seeds)?;
        let took = span(clock.elapsed());
        let Some(failure) = failure else {
            let text = format!("no failure in {runs} seeds with the planted bug; try more with --seeds");
            return Err(CommandError::usage(text));
        };
        print_line(&format!("\n{}", failure_text(&failure, &failure.reference())))?;
        let again = repeat(STORY, Some(BUG), failure.seed)?;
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
            next.map(|(what, arguments)| format!("  {what}:  {}", command_line(arguments))).into();
        print_line(&format!("\n{}", next.join("\n")))?;
        Ok(0)
    }
}
